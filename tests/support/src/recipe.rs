//! Starts a gateway with a recipe from `config/recipes`.

use super::{Gateway, Home, Upstream, allowing, run};

const HEAD: &str = "listen: { address: '127.0.0.1:0' }
admin: { address: '127.0.0.1:0' }
ledger: { kind: embedded, embedded: { durability: memory } }
";

/// The file of this recipe, with `upstream` in place of the real API.
pub fn recipe_file(name: &str, upstream: &Upstream) -> String {
    let file = crate::in_repository(&format!("config/recipes/{name}.yaml"));
    let recipe = std::fs::read_to_string(file).unwrap().replacen("https://", "http://", 1);
    // The type of a problem is only compared.
    let urls = recipe.matches("://").count() - recipe.matches("/type: \"https://").count();
    assert_eq!(urls, 1, "a test must not call a real API");
    let (before, endpoint) = recipe.split_once("http://").unwrap();
    let after = &endpoint[endpoint.find(['/', '"']).unwrap()..];
    format!("{before}http://{}{after}", upstream.address)
}

// === impl Gateway ===

impl Gateway {
    /// Runs this recipe, with `upstream` in place of the real API. A webhook's secret is `whsec_test`.
    pub async fn from_recipe(name: &str, upstream: &Upstream) -> (Self, Home) {
        let home = Home::new();
        let recipe = recipe_file(name, upstream).replace("${WEBHOOK_SECRET}", "whsec_test");
        let file = allowing(&format!("{HEAD}{recipe}"), "admin-without-token");
        let gateway = home.start_with(&file).await;

        let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        let said = String::from_utf8([checked.stdout, checked.stderr].concat()).unwrap();
        assert!(checked.status.success(), "{said}");
        let mut warnings = said.lines().filter(|line| line.contains("warning:"));
        assert!(warnings.all(|line| line.contains("[ledger-")), "{said}");
        (gateway, home)
    }
}
