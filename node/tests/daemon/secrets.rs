//! Secrets stay out of logs and error messages, and exposed secret files are reported.

use std::fs;

use protocol_api::Invited;

use super::process::{Daemon, shoald};

#[test]
fn tokens_and_tickets_never_reach_logs_or_errors() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let flags = ["--log", "trace,openraft=debug"];
    let founder = Daemon::start(first.path(), "true", &flags);
    let response = founder.retry("POST /api/v1/cluster/invites", "{}");
    let Invited { ticket, .. } =
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();

    let dir = second.path();
    fs::write(dir.join("join.toml"), format!("join = '{ticket}'")).unwrap();
    let joiner =
        Daemon::start(dir, "chmod 644 join.toml", &["--config", "join.toml", "--log", "trace"]);
    assert!(joiner.output().contains("path=join.toml mode=644"));
    let mut output = founder.output() + &joiner.output();

    fs::write(dir.join("unquoted.toml"), format!("join = {ticket}")).unwrap();
    fs::write(dir.join("array.toml"), format!("join = ['{ticket}']")).unwrap();
    let token = founder.token();
    let mistakes: [&[&str]; 7] = [
        &["--config", "unquoted.toml"],
        &["--config", "array.toml"],
        &[&ticket],
        &["--bootstrap", &ticket],
        &["--allow-clusters", &ticket],
        &["--print-admin-token", &token],
        &["--tls-cert=c", "--tls-key=-----BEGIN KEY----- keymaterial"],
    ];
    for mistake in mistakes {
        let result = shoald(dir, "true").arg("config").args(mistake).output().unwrap();
        assert_eq!(result.status.code(), Some(2));
        output += &String::from_utf8_lossy(&result.stderr);
    }
    for secret in [&token[6..26], &ticket[6..26], "keymaterial"] {
        assert_eq!(output.lines().find(|line| line.contains(secret)), None);
    }
}

#[test]
fn the_token_is_printed_only_on_request_and_exposed_files_draw_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "true", &["--print-admin-token=true"]);
    daemon.wait_for(&format!("\n{}\n", daemon.token()));
    assert!(!daemon.output().contains("accessible to other users"));
    drop(daemon);

    let setup = "chmod 644 data/key && chmod 640 data/admin-token";
    let output = Daemon::start(dir.path(), setup, &[]).output();
    for expected in ["path=data/key mode=644", "path=data/admin-token mode=640"] {
        assert!(output.contains(expected), "{output}");
    }
}

#[test]
fn an_empty_token_file_does_not_become_the_admin_token() {
    let dir = tempfile::tempdir().unwrap();
    let mut daemon = Daemon::spawn(dir.path(), "mkdir data && touch data/admin-token", &[]);
    daemon.wait_for("admin-token is empty");
    assert_eq!(daemon.child.wait().unwrap().code(), Some(1));
}
