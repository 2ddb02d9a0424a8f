//! A machine that was removed while it was off says so, and cannot split the cluster by a recovery.

use std::fs;

use super::blocks_dir::offline;
use super::login::{Laptop, address};
use super::process::Daemon;

#[test]
#[ignore = "long"]
fn a_removed_peer_says_so_and_rejoins_instead_of_recovering() {
    let dirs = [(); 4].map(|()| tempfile::tempdir().unwrap());
    let [first, second, stale, empty] = dirs.each_ref().map(|dir| dir.path());
    let founder = Daemon::start(first, "true", &["--name=attic"]);
    let laptop = Laptop::new();
    laptop.log_in(&founder, &address(&founder), 1);
    let ticket = || laptop.retry(&founder, "cluster invite");
    let _barn = Daemon::start(second, "true", &["--name=barn", "--join", &ticket()]);
    let shed = Daemon::start(stale, "true", &["--name=shed", "--join", &ticket()]);
    fs::write(stale.join("data/admin-token"), founder.token()).unwrap();
    laptop.wait_for_three_voters(&founder);
    shed.retry("GET /readyz", "");
    drop(shed);
    laptop.retry(&founder, "cluster remove shed --force");

    let shed = Daemon::start(stale, "true", &["--name=shed"]);
    shed.wait_for("this peer was removed");
    for line in ["GET /readyz", "GET /api/v1/status"] {
        let (_, response) = shed.request(shed.connect(), line, "");
        assert!(response.contains("was removed") && !response.contains("recover"), "{response}");
    }
    let doctor = format!("doctor --json --endpoint {} --token {}", address(&shed), founder.token());
    let findings = String::from_utf8(laptop.run(&doctor).stdout).unwrap();
    assert!(findings.contains("--rejoin") && !findings.contains("recover"), "{findings}");
    drop(shed);

    laptop.retry(&founder, "cluster backup saved");
    let from = format!("--from={}", laptop.home.path().join("saved").display());
    for arguments in [&["recover", "--yes"][..], &["recover", "--yes", &from]] {
        let error = offline(stale, arguments).unwrap_err();
        assert!(error.contains("still running") && error.contains("attic"), "{error}");
    }
    let rehearsal = offline(empty, &["recover", "--yes", &from]).unwrap();
    assert!(rehearsal.contains("still running"), "{rehearsal}");

    Daemon::start(stale, "true", &["--name=shed", "--rejoin", &ticket()]).retry("GET /readyz", "");
}
