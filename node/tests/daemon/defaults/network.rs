//! What leaves a machine: its scheme, its metrics, its backups, and the messages of a drill.

use std::fs::File;
use std::net::TcpListener;
use std::path::Path;
use std::process::Child;

use super::Home;
use crate::daemon::login::address;
use crate::daemon::process::{Daemon, shoald};
use crate::daemon::upgrade::released_directory;

const KEY: &str = "umask 077 && printf %032d 7 >secret";

struct Killed(Child);

impl Drop for Killed {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// Starts a peer that listens on every address, and returns whether it serves HTTPS.
fn serves_https(dir: &Path, setup: &str, flags: &[&str]) -> bool {
    let log = dir.join("network.log");
    let mut command = shoald(dir, setup);
    command.args(["--data-dir=data", "--mdns=false", "--s3=off", "--http=0.0.0.0:0"]);
    command.arg("--listen=/ip4/127.0.0.1/tcp/0").args(flags);
    let mut peer = Killed(command.stderr(File::create(&log).unwrap()).spawn().unwrap());
    loop {
        let text = std::fs::read_to_string(&log).unwrap();
        if let Some(line) = text.lines().find(|line| line.contains("daemon started")) {
            return line.contains("tls=true");
        }
        assert!(peer.0.try_wait().unwrap().is_none(), "{text}");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
}

#[test]
fn a_new_founder_on_a_network_serves_https_unless_its_owner_chose_otherwise() {
    for (setup, flags, expected) in [
        ("true", &[][..], true),
        ("true", &["--tls=manual"], false),
        ("true", &["--trusted-proxy=127.0.0.1"], false),
        (&released_directory(1), &[], false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(serves_https(dir.path(), setup, flags), expected, "{setup} {flags:?}");
        assert_eq!(serves_https(dir.path(), "true", flags), expected, "{setup} {flags:?} again");
    }
}

#[test]
fn a_joining_peer_takes_the_scheme_of_its_cluster() {
    for has_ca in [false, true] {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        // The founder keeps its CA when it returns to plain HTTP, which this test can speak.
        drop(has_ca.then(|| Daemon::start(dirs[0].path(), "true", &["--tls=auto"])));
        let founder = Daemon::start(dirs[0].path(), "true", &[]);
        let invited =
            crate::daemon::damage::json(&founder.retry("POST /api/v1/cluster/invites", "{}"));
        let join = ["--join", invited["ticket"].as_str().unwrap()];
        assert_eq!(serves_https(dirs[1].path(), "true", &join), has_ca);
    }
}

#[test]
fn metrics_need_a_token_that_can_do_nothing_else_and_health_checks_none() {
    let home = Home::new();
    let token = home.ok("key create --metrics");
    assert_eq!(
        ["/metrics", "/healthz", "/readyz"].map(|path| home.status(path, "")),
        [401, 200, 200]
    );
    assert_eq!(["/metrics", "/api/v1/status"].map(|path| home.status(path, &token)), [200, 401]);
    assert_eq!(Home::start("true", &["--private-metrics=false"]).status("/metrics", ""), 200);
}

#[test]
fn a_cluster_that_was_founded_with_a_key_stores_nothing_in_clear() {
    let home = Home::start(KEY, &["--encryption-key-file=secret"]);
    home.fails("cluster backup clear.backup", "--encryption-key-file");
    let key = home.dir.path().join("secret");
    home.ok(&format!("cluster backup sealed.backup --encryption-key-file {}", key.display()));
    let dir = tempfile::tempdir().unwrap();
    Daemon::spawn(dir.path(), "true", &["--join", &home.ok("cluster invite")])
        .wait_for("this cluster requires encryption");
}

#[test]
fn a_restored_cluster_holds_its_webhooks_until_an_administrator_releases_them() {
    let receiver = TcpListener::bind("127.0.0.1:0").unwrap();
    receiver.set_nonblocking(true).unwrap();
    let real = Home::new();
    real.ok(&format!("webhook create hook http://{}/", receiver.local_addr().unwrap()));
    real.ok("bucket create docs");
    real.ok("bucket notification add docs --webhook hook --event created");
    real.ok("cluster backup saved");
    let backup = real.laptop.home.path().join("saved");
    let Home { laptop, daemon, .. } = real;
    drop(daemon);
    let recover =
        format!("\"$0\" recover --data-dir data --from {} --yes >recovered", backup.display());
    let drill = Home::start(&recover, &["--reset-admin-token"]);
    drop(laptop);
    assert!(
        drill.findings("deliveries").contains("--hold-deliveries false"),
        "{}",
        address(&drill.daemon)
    );
    drill.ok("upload file --to shoal://docs/file");
    // The sender polls at least every two seconds.
    std::thread::sleep(std::time::Duration::from_secs(3));
    assert!(receiver.accept().is_err());
    drill.ok("cluster config --hold-deliveries false");
    drill.daemon.wait_until("the event", || receiver.accept().is_ok());
}
