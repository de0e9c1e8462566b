//! Writes values for the Helm chart, and the commands that install it.

use std::path::Path;

use super::{
    CONFIG_FOLDER, Target, chart::Chart, command, needs::Needs, with_line, with_listen_address,
    wrote,
};
use crate::init::{
    error::InitError,
    files::NewFiles,
    printout::Printout,
    recipe::{FirstStore, is_keyword},
    shell::shell_word,
};

const ONE_GATEWAY: &str = "\
replicas: 1 # an embedded ledger serves one gateway
persistence: { enabled: true } # without its volume, retries would run again
";

pub(super) fn write(
    text: &str,
    needs: &Needs,
    chart: &Chart,
    files: NewFiles<'_>,
) -> Result<Printout, InitError> {
    if let Some(host) = needs.local_host() {
        return Err(InitError::Mistake { flag: "--for helm", mistake: unreachable(host) });
    }
    // Helm splits the value of `--values` at commas, and kubectl also refuses `=` in a path.
    if files.configuration().to_string_lossy().contains(',')
        || files.private().to_string_lossy().contains('=')
    {
        let mistake =
            "Helm and kubectl can't read this path; name one without `,` and `=`".to_owned();
        return Err(InitError::Mistake { flag: "--config", mistake });
    }
    let word = |path: &Path| shell_word(&path.to_string_lossy());
    let mut secret = vec!["kubectl create secret generic oncegate".to_owned()];
    secret.extend(files.secrets().map(|path| {
        let key = path.file_name().unwrap_or_default().display();
        format!("--from-file={key}={}", word(path))
    }));
    secret.extend(
        needs.variables.iter().map(|name| format!("--from-literal={name}=\"${{{name}:?}}\"")),
    );
    let release = format!("oncegate charts/oncegate --values {}", word(files.configuration()));
    let registry =
        if chart.has_image() { "" } else { "write your registry into `image.repository`, and " };
    let steps = format!(
        "{registry}install the gateway at http://oncegate in the current namespace;\nthe chart is the \
         folder charts/oncegate of oncegate's source, or the archive of a release:\n\n{}{}",
        command(&secret),
        install(&release, needs),
    );
    let result = wrote(&files);
    files.finish(&values(text, needs, chart))?;
    Ok(Printout { result, steps, ..Printout::default() })
}

/// The steps from `helm install` until the ledger exists.
fn install(release: &str, needs: &Needs) -> String {
    // A pod that doesn't start can't run a command.
    if !needs.waits_for_ledger {
        return format!(
            "  helm install {release} --set initLedger=true --wait

its pods create the ledger; upgrade at once, so that no later pod creates an empty one after a wipe:

  helm upgrade {release} --set initLedger=false --wait
"
        );
    }
    let (program, file) = (Target::Helm.program(), Target::FILE);
    format!(
        "  helm install {release}

when a pod runs, create the ledger once:

  {program} ledger init --config {file}
"
    )
}

pub(super) fn unreachable(host: &str) -> String {
    format!("in a pod, {host} is the pod itself; write the name of the server's Service instead")
}

fn values(text: &str, needs: &Needs, chart: &Chart) -> String {
    let (private, token) = (FirstStore::PRIVATE, FirstStore::ADMIN_TOKEN);
    let text = with_listen_address(text, |line| {
        let is_nested = line.starts_with(' ');
        if is_nested { "  address: 0.0.0.0:8080" } else { "listen: { address: 0.0.0.0:8080 }" }
            .to_owned()
    });
    let text = with_line(&text, "admin:", |_| {
        format!("admin: {{ address: 0.0.0.0:9090, token: \"${{file:{private}/{token}}}\" }}")
    });
    let text = with_line(&text, "  - name:", with_text_value);
    let text = with_line(&text, "      namespace:", with_text_value);
    // `config` takes the place of the empty line after the title. `check` can't read values.
    let (title, text) = text.split_once("\n\n").unwrap_or(("", &text));
    let title = title.split(" After a change").next().unwrap_or(title);
    let mut values = format!(
        "{title}\nconfig: # the gateway's file; the chart's README shows how to check it\n"
    );
    for line in text.lines() {
        values.extend([if line.is_empty() { "" } else { "  " }, line, "\n"]);
    }
    values.extend(["\n", &chart.values()]);
    if !needs.is_shared {
        values += ONE_GATEWAY;
    }
    values.extend([format!(
        "secretFiles: [{{ secret: oncegate, path: {CONFIG_FOLDER}/{private} }}]\n"
    )]);
    if !needs.variables.is_empty() {
        values += "secretEnvironment:\n";
    }
    for name in &needs.variables {
        values.extend([format!("  {name}: {{ secret: oncegate, key: {name} }}\n")]);
    }
    values
}

/// Quotes a name that Helm, with YAML 1.1, could read as a boolean or a number.
fn with_text_value(line: &str) -> String {
    let value = line.split_once(": ").and_then(|(_, rest)| rest.split(' ').next());
    let value = value.unwrap_or_default();
    if is_keyword(value) || value.starts_with(char::is_numeric) {
        return line.replacen(&format!(": {value}"), &format!(": \"{value}\""), 1);
    }
    line.to_owned()
}
