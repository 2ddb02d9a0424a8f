//! Tests `shoal login` against real peers: login links, learned endpoints and a replaced CA.

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use protocol_api::certificate_fingerprint;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::Value;
use tempfile::TempDir;

use super::process::Daemon;

/// A computer that has only the client and its profiles.
pub(super) struct Laptop {
    pub(super) home: TempDir,
}

impl Laptop {
    pub(super) fn new() -> Self {
        Self { home: tempfile::tempdir().unwrap() }
    }

    pub(super) fn command(&self, line: &str) -> Command {
        let mut command =
            Command::new(Path::new(env!("CARGO_BIN_EXE_shoald")).with_file_name("shoal"));
        command.args(line.split(' ')).env_clear().env("HOME", self.home.path());
        command.current_dir(self.home.path()).stdin(Stdio::null());
        command
    }

    pub(super) fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    /// Repeats a command until it succeeds, and returns its output.
    pub(super) fn retry(&self, daemon: &Daemon, line: &str) -> String {
        let mut stdout = Vec::new();
        daemon.wait_until(line, || {
            let output = self.run(line);
            stdout = output.stdout;
            output.status.success()
        });
        String::from_utf8(stdout).unwrap().trim().to_owned()
    }

    pub(super) fn json(&self, daemon: &Daemon, line: &str) -> Value {
        serde_json::from_str(&self.retry(daemon, &format!("{line} --json"))).unwrap()
    }

    /// Logs in until the profile has `count` endpoints.
    pub(super) fn log_in(&self, founder: &Daemon, url: &str, count: usize) {
        let line = format!("login {url} --token {}", founder.token());
        founder.wait_until("every endpoint", || {
            self.json(founder, &line)["endpoints"].as_array().unwrap().len() == count
        });
    }

    pub(super) fn wait_for_three_voters(&self, daemon: &Daemon) {
        daemon.wait_until("three voters", || {
            self.json(daemon, "top")["health"]["voters_online"] == 3
        });
    }
}

pub(super) fn address(daemon: &Daemon) -> String {
    daemon.connect().peer_addr().unwrap().to_string()
}

#[track_caller]
pub(super) fn assert_fails(output: &Output, status: i32, message: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(status) && stderr.contains(message), "{output:?}");
}

fn login_link(daemon: &Daemon) -> String {
    let response = daemon.retry("GET /ca.crt", "");
    let pem = response.split_once("\r\n\r\n").unwrap().1;
    let root = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    format!("https://{}/#ca={}", address(daemon), certificate_fingerprint(&root))
}

#[test]
fn saved_logins_follow_a_replaced_ca_but_its_link_ends() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "true", &["--tls", "auto"]);
    let link = login_link(&daemon);
    let admin = Laptop::new();
    let other = Laptop::new();
    admin.log_in(&daemon, &link, 1);
    other.log_in(&daemon, &link, 1);
    assert_eq!(admin.retry(&daemon, "cluster ca --link"), link);
    let page = format!("http://{}/trust", address(&daemon));
    let fingerprint = link.split_once("#ca=").unwrap().1;
    daemon.wait_until("the trust page in an invitation", || {
        let notice = String::from_utf8(admin.run("user invite admin").stderr).unwrap();
        notice.contains(&page) && notice.contains(fingerprint)
    });
    let backup = String::from_utf8(admin.run("cluster backup plain").stderr).unwrap();
    assert!(backup.contains("shoal cluster ca --replace"), "{backup}");

    // The other laptop misses two replacements, of which the second adds a name.
    admin.retry(&daemon, "cluster ca --replace --yes");
    let ticket = admin.retry(&daemon, "cluster invite");
    let shed_dir = tempfile::tempdir().unwrap();
    let flags = ["--tls=auto", "--tls-name=nas.test", "--join", &ticket];
    let _shed = Daemon::start(shed_dir.path(), "true", &flags);
    daemon
        .wait_until("the new name", || admin.json(&daemon, "top").to_string().contains("nas.test"));

    assert_fails(&admin.run("cluster ca --replace"), 2, "--yes");
    let replaced = admin.json(&daemon, "cluster ca --replace --yes");
    assert!(admin.run("ls").status.success());
    assert_eq!(replaced["fingerprint"], admin.retry(&daemon, "cluster ca --fingerprint"));
    assert!(other.run("ls").status.success());
    let saved = fs::read_to_string(other.home.path().join(".config/shoal/learned.toml")).unwrap();
    assert_eq!(
        saved.parse::<toml::Table>().unwrap()["default"]["cluster-ca"].as_str(),
        replaced["pem"].as_str()
    );
    assert_fails(&other.run(&format!("login {link} --token t")), 5, "does not match the link");
    other.log_in(&daemon, replaced["link"].as_str().unwrap(), 2);
}

#[test]
fn a_login_works_without_its_learned_entry() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "true", &["--tls", "auto"]);
    let laptop = Laptop::new();
    laptop.log_in(&daemon, &login_link(&daemon), 1);
    laptop.retry(&daemon, "cluster ca --replace --yes");
    let config = laptop.home.path().join(".config/shoal");
    let saved: toml::Table =
        fs::read_to_string(config.join("profiles.toml")).unwrap().parse().unwrap();
    let mut keys: Vec<_> = saved["default"].as_table().unwrap().keys().collect();
    keys.sort();
    assert_eq!(keys, ["ca-cert", "endpoints", "token"]);
    assert_eq!(fs::read_dir(config.join("learned-roots")).unwrap().count(), 1);
    fs::remove_file(config.join("learned.toml")).unwrap();
    laptop.retry(&daemon, "ls");
}

#[test]
#[ignore = "long"]
fn a_login_through_one_peer_survives_its_loss() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let founder = Daemon::start(dirs[0].path(), "true", &["--tls", "auto"]);
    let link = login_link(&founder);
    let laptop = Laptop::new();
    laptop.log_in(&founder, &link, 1);
    let others = [&dirs[1], &dirs[2]].map(|dir| {
        let ticket = laptop.retry(&founder, "cluster invite");
        Daemon::start(dir.path(), "true", &["--tls", "auto", "--join", &ticket])
    });
    laptop.retry(&founder, "cluster config --replicas 3");
    laptop.wait_for_three_voters(&founder);
    laptop.log_in(&founder, &link, 3);
    // A later login would also learn this URL, which leads nowhere.
    laptop.retry(&founder, "cluster config --url https://files.example");
    fs::write(laptop.home.path().join("file"), "content").unwrap();
    laptop.retry(&founder, "upload file --to shoal://box/file");

    drop(founder);
    assert_eq!(laptop.retry(&others[0], "cat box/file"), "content");
    let shared = laptop.retry(&others[0], "share create box/file");
    assert!(shared.starts_with("https://files.example/s/"), "{shared}");
}

#[test]
fn a_peer_that_was_started_with_a_flag_is_administered_through_its_data_directory() {
    let laptop = Laptop::new();
    let daemon = Daemon::start(laptop.home.path(), "true", &[]);
    daemon.retry("GET /readyz", "");
    // Without the socket, the client would contact whatever listens at its default endpoint.
    assert!(laptop.home.path().join("data/admin.sock").exists());
    let output = laptop.command("user ls").env("SHOAL_DATA_DIR", "data").output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
