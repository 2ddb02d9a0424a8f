//! The container's health check and entry point, run as plain processes.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use super::process::Daemon;

const DEPLOY: &str = "deploy/docker";

fn entrypoint(dir: &Path) -> Command {
    let bin = Path::new(env!("CARGO_BIN_EXE_shoald")).parent().unwrap();
    let mut command = Command::new("/bin/sh");
    command.arg(fs::canonicalize(DEPLOY).unwrap().join("entrypoint")).current_dir(dir);
    command.env("PATH", format!("{}:{}", bin.display(), std::env::var("PATH").unwrap()));
    command
}

fn health(dir: &Path) -> Output {
    entrypoint(dir).arg("health").env("SHOAL_HEALTH_SOCKET", "health.sock").output().unwrap()
}

#[test]
fn the_health_check_works_with_tls_private_metrics_and_any_port() {
    let dockerfile = fs::read_to_string(format!("{DEPLOY}/Dockerfile")).unwrap();
    assert!(dockerfile.contains(r#"CMD ["entrypoint", "health"]"#));
    assert!(dockerfile.contains("SHOAL_HEALTH_SOCKET="));
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let pair = rcgen::generate_simple_self_signed(["shoal.example".to_owned()]).unwrap();
    fs::write(dir.join("cert.pem"), pair.cert.pem()).unwrap();
    fs::write(dir.join("key.pem"), pair.key_pair.serialize_pem()).unwrap();
    let flags = ["--private-metrics", "true", "--tls-cert", "cert.pem", "--tls-key", "key.pem"];
    // The second start finds the socket that the killed daemon left.
    for _ in 0..2 {
        assert_eq!(health(dir).status.code(), Some(1));
        let daemon = Daemon::start(dir, "export SHOAL_HEALTH_SOCKET=health.sock", &flags);
        daemon.wait_until("the health check to pass", || health(dir).status.success());
    }
}

#[test]
fn the_health_socket_never_replaces_another_file() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("notes"), "keep").unwrap();
    Daemon::spawn(dir.path(), "true", &["--health-socket", "notes"])
        .wait_for("set by --health-socket");
    assert_eq!(fs::read_to_string(dir.path().join("notes")).unwrap(), "keep");
}

#[test]
fn a_member_needs_no_ticket_when_a_flag_sets_its_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    // The running daemon makes the second one exit as soon as the entry point starts it.
    let _daemon = Daemon::start(dir.path(), "true", &[]);
    let mut command = entrypoint(dir.path());
    command.args(["--data-dir", "data"]).env("SHOAL_DATA_DIR", "unused");
    let output = command.env("JOIN_TICKET_FILE", "missing").output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("another daemon"), "{error}");
}
