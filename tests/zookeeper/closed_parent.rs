//! The owner of an ensemble has made a znode for the gateways, and has closed it to others.

use oncegate_testing::{Home, Upstream, post};

use crate::{
    production::{serve, shell, succeeds},
    support::Ensemble,
};

const OWNER: &str = "owner:of-the-ensemble";

/// Runs commands in zkCli as the owner, and returns its output.
async fn as_owner(home: &Home, ensemble: &Ensemble, commands: &str) -> String {
    let script = format!(
        "java -XX:TieredStopAtLevel=1 -cp /usr/share/java/zookeeper.jar:/usr/share/java/commons-cli.jar \
         org.apache.zookeeper.ZooKeeperMain -server {} <<'END'\naddauth digest {OWNER}\n{commands}\nEND",
        ensemble.servers()[0]
    );
    succeeds(home, &script).await
}

/// Writes a production file whose servers end with `chroot`.
async fn init(home: &Home, ensemble: &Ensemble, upstream: &Upstream, chroot: &str) {
    let command = format!(
        "\"$PROGRAM\" init --production --recipe keys --upstream http://{} --path /v1/charges \
         --caller X-Api-Key --ledger zookeeper --store {}{chroot} --heap 64MiB",
        upstream.address,
        ensemble.servers()[0]
    );
    succeeds(home, &command).await;
}

/// Checks that each command that needs the ledger's place says these words, and no secret.
async fn is_refused(home: &Home, words: &str) {
    let login = std::fs::read_to_string(home.path().join("private/zookeeper-login")).unwrap();
    let (_, password) = login.trim().split_once(':').unwrap();
    for command in ["ledger init", "ledger init --importing", "doctor"] {
        let (has_succeeded, said) = shell(home, &format!("\"$PROGRAM\" {command}")).await;
        assert!(!has_succeeded && said.contains(words), "{command}: {said}");
        assert!(!said.contains("were made with") && !said.contains(password), "{command}: {said}");
    }
}

/// The code block of the manual's section that contains `word`.
fn block_of_the_manual(word: &str) -> &'static str {
    let page = include_str!("../../docs/stores/zookeeper-reference.md");
    let (_, section) = page.split_once("### A znode that the owner has closed").unwrap();
    let block = section.split("```").skip(1).step_by(2).find(|block| block.contains(word));
    block.unwrap().split_once('\n').unwrap().1
}

#[tokio::test]
async fn a_closed_parent_is_named_and_the_manual_opens_it_without_the_password() {
    let (upstream, ensemble, home) =
        (Upstream::start(), Ensemble::single("tickTime=2000").await, Home::new());
    let closing = "create /payments x auth::cdrwa\ngetAcl /payments";
    let listed = as_owner(&home, &ensemble, closing).await;
    let owner = listed.lines().find_map(|line| line.strip_prefix("'digest,'")).expect(&listed);
    init(&home, &ensemble, &upstream, "/payments").await;

    is_refused(&home, "create nodes in /payments;").await;

    let identity = succeeds(&home, block_of_the_manual("openssl")).await;
    let grant = block_of_the_manual("setAcl").lines().find(|it| it.starts_with("setAcl")).unwrap();
    let grant = grant.replace("owner:HASH", owner).replace("digest:oncegate:HASH", identity.trim());
    let listed = as_owner(&home, &ensemble, &format!("{grant}\ngetAcl /payments")).await;
    assert!(listed.contains(owner), "the owner keeps the znode: {listed}");
    succeeds(&home, "\"$PROGRAM\" ledger init\n\"$PROGRAM\" doctor").await;
    let mut gateway = serve(&home);
    gateway.learn_addresses().await;
    gateway.ready().await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.executions("k"), 1);
}

#[tokio::test]
async fn a_closed_root_is_named_and_no_right_on_the_top_node_is_asked_for() {
    let (upstream, ensemble) = (Upstream::start(), Ensemble::single("tickTime=2000").await);
    let homes = [Home::new(), Home::new()];
    let closing = "create /payments x\ncreate /payments/dedup x auth::cdrwa\n\
                   setAcl / auth::cdrwa,world:anyone:r";
    as_owner(&homes[0], &ensemble, closing).await;

    init(&homes[0], &ensemble, &upstream, "/payments").await;
    is_refused(&homes[0], "create nodes in /payments/dedup;").await;

    init(&homes[1], &ensemble, &upstream, "").await;
    is_refused(&homes[1], "create nodes in /; ask the ensemble's owner for a znode").await;
}
