//! Commands on a machine that setup made: they need no login, and its token ends with its removal.

use std::io::{Read, Write};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::json;

use super::home::{CONFIG, Home, TIMEOUT};
use super::{CLUSTER_ID, founder, secret};

/// Repeats a command until it exits with `status` and prints `expected`, and returns what it printed.
pub(super) fn expect(command: &mut Command, status: i32, expected: &str) -> String {
    let start = Instant::now();
    loop {
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.code() == Some(status) && text.contains(expected) {
            return text;
        }
        assert!(start.elapsed() < TIMEOUT, "{command:?}: {}: {text}", output.status);
        std::thread::sleep(Duration::from_millis(250));
    }
}

#[test]
fn a_witness_resets_the_password_and_diagnoses_a_lost_quorum() {
    let first = founder();
    expect(&mut first.shoal("doctor"), 0, "endpoints");
    let witness = Home::new();
    let long_path = "d".repeat(150);
    witness.set_up(&[
        "--join",
        &first.ticket(),
        "--witness",
        "--no-service",
        "--data-dir",
        &long_path,
    ]);
    assert_eq!(
        witness.path(&long_path).join("admin.sock").metadata().unwrap().mode() & 0o777,
        0o600
    );

    let link =
        expect(&mut witness.shoal("user invite admin"), 0, &format!("https://{}/#/", first.http));
    let accept = json!({ "secret": secret(&link), "password": "a long walk by the sea" });
    first.request("POST /api/v1/invitation/accept", &accept.to_string());
    expect(witness.shoal("ls").env("SHOAL_ENDPOINT", first.http.to_string()), 2, "serves HTTPS");

    let profile = format!(
        "[default]\nendpoints = ['https://{}']\ntoken = 'revoked'\nca-cert = '~/ca.pem'",
        first.http
    );
    first.write("ca.pem", &expect(&mut first.shoal("cluster ca"), 0, "BEGIN"));
    first.write("config/shoal/profiles.toml", &profile);
    expect(&mut first.shoal("ls"), 5, "shoal logout");
    expect(&mut first.shoal("logout"), 0, "");

    first.kill();
    expect(&mut first.shoal("doctor"), 6, "Start the peer");
    expect(&mut first.shoal("ls"), 6, "the peer is stopped");
    expect(&mut witness.shoal("doctor"), 8, "FAILURE  quorum");
    expect(&mut witness.shoal("cluster status"), 0, "cluster home");
    expect(&mut witness.shoal("user invite admin"), 6, "quorum");
    witness.kill();
    expect(witness.shoald().arg("config"), 0, &long_path);
}

#[test]
fn removing_the_first_machine_revokes_its_token_even_if_it_was_configured_by_hand() {
    for is_by_hand in [false, true] {
        let [first, second] = [Home::new(), Home::new()];
        if is_by_hand {
            let listeners =
                format!("http = '{}'\ns3 = 'off'\nlisten = '/ip4/127.0.0.1/tcp/0'", first.http);
            first.write(CONFIG, &format!("name = 'attic'\ntls = 'auto'\n{listeners}"));
        }
        first.set_up(&["--cluster=home", "--name=attic"]);
        second.set_up(&["--join", &first.ticket()]);
        second.write("ca.pem", &expect(&mut second.shoal("cluster ca"), 0, "BEGIN"));
        let token = first.read("data/shoal/admin-token");
        let mut script = second.shoal(&format!(
            "ls --endpoint https://{} --token {}",
            second.http,
            token.trim()
        ));
        expect(script.env("SHOAL_CA_CERT", second.path("ca.pem")), 0, "");

        expect(&mut second.shoal("cluster drain attic"), 0, "drained");
        let said = expect(&mut second.shoal("cluster remove attic"), 0, "revoked the admin-token");
        assert!(said.contains("shoal cluster ca --replace"), "{said}");
        expect(&mut script, 5, "");
        assert!(!expect(&mut second.shoal("doctor"), 0, "").contains("admin-token"));
        expect(&mut second.shoal("user invite admin"), 0, "invitation");
    }
}

#[test]
fn the_socket_refuses_excess_connections() {
    let home = founder();
    let connect = || UnixStream::connect(home.path("data/shoal/admin.sock")).unwrap();
    let idle: Vec<_> = std::iter::repeat_with(connect).take(128).collect();
    let mut excess = connect();
    excess.write_all(b"GET /readyz HTTP/1.0\r\n\r\n").unwrap();
    let mut response = String::new();
    excess.read_to_string(&mut response).unwrap();
    assert!(response.contains("too many open connections"), "{response}");
    drop(idle);
    expect(&mut home.shoal("ls"), 0, "");
}

#[test]
fn uninstalling_removes_the_service_and_keeps_the_data() {
    let home = founder();
    home.request("PUT /api/v1/objects/box/note", "kept");
    let uninstall = ["uninstall", "--user"];
    expect(home.shoald().args(uninstall).arg("--dry-run"), 0, "Nothing was changed");
    expect(home.shoald().args(uninstall).arg("--data-dir=other"), 2, "omit settings");
    assert!(home.pid().is_some());
    for _ in 0..2 {
        expect(home.shoald().args(uninstall), 0, "root certificate");
    }
    assert!(home.pid().is_none() && home.path(CLUSTER_ID).exists());
    for name in ["enabled", "config/systemd/user/shoald.service", "data/shoal/admin.sock"] {
        assert!(!home.path(name).exists(), "{name}");
    }
    home.set_up(&[]);
    expect(&mut home.shoal("cat box/note"), 0, "kept");
}
