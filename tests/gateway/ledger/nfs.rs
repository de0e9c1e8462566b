//! An embedded ledger on NFS, where `flock` locks the bytes of a file.
#![cfg(target_os = "linux")]

use oncegate_testing::{Config, Home, Upstream, post, preload_library, run_with};
use rustix::process::Signal;

#[tokio::test]
async fn doctor_reads_a_closed_file_and_a_hot_restart_waits_for_its_lock() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let library = preload_library("nfs", home.path());
    let file = Config::to(upstream.address).durable().text(home.ledger().to_str().unwrap());
    let doctor = async || {
        let file = home.file();
        let words = ["doctor", "--config", file.to_str().unwrap()];
        let done = run_with(&words, &[("LD_PRELOAD", &library)], "").await;
        (done.status.code().unwrap(), String::from_utf8(done.stdout).unwrap())
    };
    let gateway = home.start_under(&file, &[("LD_PRELOAD", library.clone())]).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert!(doctor().await.1.contains("in use"));

    let replacement = gateway.replace().await;
    gateway.process_ended().await;
    gateway.ready().await;
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert!(!gateway.log_text().contains("can't be opened"), "{}", gateway.log_text());
    replacement.signal(Signal::TERM);
    gateway.exit_code().await;

    let (code, said) = doctor().await;
    assert!(code == 0 && !said.contains("in use"), "{said}");
    home.change("scope: [X-Api-Key]", "scope: [X-Tenant]");
    let (code, said) = doctor().await;
    assert!(code == 1 && said.contains("scope"), "{said}");
    assert_eq!(upstream.count(), 1);
}
