//! Tests of `shoal login` and saved profiles.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use crate::fake::{CLUSTER, FakePeer, LOST};
use crate::{assert_exit, command, home, json, shoal, text};

const FILE: &str = "config-home/shoal/profiles.toml";

/// Starts a peer that accepts any token.
pub(crate) fn peer() -> FakePeer {
    let peer = FakePeer::start();
    peer.script("GET /api/v1/whoami", &[(200, r#"{"name":"ann","role":"user","created":"2026"}"#)]);
    peer
}

fn last_token(peer: &FakePeer) -> Option<String> {
    let request = peer.recorded("GET /api/v1/cluster").pop().unwrap();
    request.headers.get("authorization").map(|header| header.replace("Bearer ", ""))
}

#[test]
fn a_login_is_saved_privately_and_used_until_logout() {
    let (peer, home) = (peer(), home());
    let run = |args: &[&str]| shoal(&[], args, home.path());
    let (file, input) = (home.path().join(FILE), home.path().join("token"));
    fs::write(&input, "\u{feff}secret\r\n").unwrap();
    let mut login = command(&[], &["login", &peer.url, "--json"], home.path());
    assert_eq!(json(&login.stdin(File::open(input).unwrap()).output().unwrap())["user"], "ann");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_exit(&run(&["cluster", "status"]), 0, "");
    assert_eq!(last_token(&peer).unwrap(), "secret");
    for listing in [text(&run(&["profiles"])), text(&run(&["profiles", "--json"]))] {
        assert!(listing.contains(&peer.url) && !listing.contains("secret"), "{listing}");
    }
    fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    assert_exit(&run(&["cluster", "status"]), 0, "chmod 600");
    assert_exit(&run(&["logout"]), 0, "");
    assert!(!fs::read_to_string(file).unwrap().contains("secret"));
    assert_exit(&run(&["logout"]), 2, "no profile \"default\"");
}

#[test]
fn a_failed_login_changes_nothing() {
    let (peer, home) = (peer(), home());
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    assert_exit(&run(&["login", "--token", "good"]), 0, "");
    let before = fs::read(home.path().join(FILE)).unwrap();
    assert_exit(&run(&["login"]), 2, "the token is empty");
    peer.script("GET", &[(401, "")]);
    assert_exit(&run(&["login", "--token", "bad"]), 5, "invalid or revoked");
    assert_exit(&run(&["ls"]), 5, "run `shoal login` again");
    assert_eq!(fs::read(home.path().join(FILE)).unwrap(), before);
}

#[test]
fn a_saved_token_goes_only_to_its_own_endpoints() {
    let (own, other, home) = (peer(), peer(), home());
    assert_exit(&shoal(&[&own.url], &["login", "--token", "secret"], home.path()), 0, "");
    let both = format!("{},{}", other.url, own.url);
    for (peer, options, expected) in [
        (&other, &[other.url.as_str()][..], None),
        (&other, &[&other.url, "--profile", "default"], None),
        (&other, &[&both], None),
        (&own, &[&format!("{}/", own.url)], Some("secret")),
        (&own, &[&own.url, "--token", "given"], Some("given")),
    ] {
        let args = [&["cluster", "status", "--endpoint"], options].concat();
        assert_exit(&shoal(&[], &args, home.path()), 0, "");
        assert_eq!(last_token(peer).as_deref(), expected, "{options:?}");
    }
}

#[test]
fn the_profile_flag_overrides_variables_for_another_cluster() {
    let (lab, other, home) = (peer(), peer(), home());
    let run = |args: &[&str]| {
        command(&[&other.url], args, home.path()).env("SHOAL_TOKEN", "other").output().unwrap()
    };
    assert_exit(&run(&["login", &lab.url, "--profile", "lab", "--token", "secret"]), 0, "");
    for args in
        [["--profile", "lab", "cluster", "status"], ["cluster", "status", "--profile", "lab"]]
    {
        assert_exit(&run(&args), 0, "");
        assert_eq!(last_token(&lab).unwrap(), "secret");
    }
    assert_exit(&run(&["ls", "--profile", "lba"]), 2, "the saved profiles are: lab");
    assert_eq!(other.requests_with(""), 0);
}

#[test]
fn concurrent_logins_are_all_saved() {
    let (peer, home) = (peer(), home());
    let logins = ["a", "b.c", "d e", "f", "g", "h"].map(|name| {
        let args = ["login", "--token", "t", "--profile", name];
        command(&[&peer.url], &args, home.path()).stdout(Stdio::null()).spawn().unwrap()
    });
    for mut login in logins {
        assert!(login.wait().unwrap().success());
    }
    let listed = json(&shoal(&[], &["profiles", "--json"], home.path()));
    assert_eq!(listed["profiles"].as_array().unwrap().len(), 6);
}

#[test]
fn parses_edited_profiles_without_leaking_the_token() {
    let (peer, home) = (peer(), home());
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    assert_exit(&run(&["login", "--token", "secret"]), 0, "");
    let file = home.path().join(FILE);
    let saved = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("\u{feff}{}", saved.replace('\n', " \r\n"))).unwrap();
    assert_exit(&run(&["cluster", "status"]), 0, "");
    assert_eq!(last_token(&peer).unwrap(), "secret");
    for (edited, message) in [
        (saved.replace("token", "tokn"), "line 3: unknown field `tokn`"),
        (saved.replace("\"secret\"", "secret"), "line 3"),
        (saved.replace(&peer.url, ""), "`endpoints` is empty"),
        ("token = \"secret\"".to_owned(), "expected a table"),
    ] {
        fs::write(&file, edited).unwrap();
        let refused = run(&["cluster", "status"]);
        assert_exit(&refused, 2, message);
        assert!(!String::from_utf8_lossy(&refused.stderr).contains("secret"));
        assert_exit(&run(&["cluster", "status", "--token", "given"]), 0, "");
    }
}

/// Makes `peer` list these endpoints, and an offline member.
pub(crate) fn list_endpoints(peer: &FakePeer, urls: &[&str], fingerprint: Option<&str>) {
    let mut peers: Vec<_> = urls.iter().map(|url| serde_json::json!({ "url": url })).collect();
    peers.push(serde_json::json!({ "name": "attic" }));
    let listing = serde_json::json!({ "peers": peers, "ca_fingerprint": fingerprint });
    peer.script("GET /api/v1/endpoints", &[(200, &listing.to_string())]);
}

#[test]
fn learned_endpoints_are_used_only_during_an_outage() {
    let [given, other] = [peer(), peer()];
    let home = home();
    let run = |args: &[&str]| shoal(&[], args, home.path());
    list_endpoints(&given, &[&other.url, &given.url], None);
    let login = run(&["login", &given.url, "--token", "secret", "--json"]);
    assert_exit(&login, 0, "no endpoint for attic");
    assert_eq!(json(&login)["endpoints"], serde_json::json!([given.url, other.url]));

    let file = given.add_file(&crate::bytes_of(1, 3 * crate::MIB));
    assert_exit(&run(&["cat", &file.cid.to_string()]), 0, "");
    assert_exit(&run(&["user", "show", "nobody"]), 3, "");
    given.script("GET /api/v1/cluster", &[(429, ""), (200, CLUSTER)]);
    assert_exit(&run(&["cluster", "peers"]), 0, "");
    assert_eq!(other.requests_with(""), 0);

    given.script("GET", &[(LOST, "")]);
    assert_exit(&run(&["cluster", "peers"]), 0, "");
    assert_eq!(last_token(&other).unwrap(), "secret");

    // The user edits the login. Its token must not go to the endpoints of the previous one.
    let file = home.path().join(FILE);
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("secret", "another")).unwrap();
    assert!(!text(&run(&["profiles"])).contains(&other.url));
}

#[test]
fn nothing_is_learned_on_request_from_several_urls_or_through_a_proxy() {
    let [given, other, proxy] = [peer(), peer(), peer()];
    let home = home();
    list_endpoints(&given, &[&given.url, &other.url], None);
    list_endpoints(&proxy, &[&given.url, &other.url], None);
    for args in [
        &[given.url.as_str(), "--no-discover"][..],
        // A login without a URL keeps the previous choice.
        &[],
        &[&given.url, &proxy.url],
        &[&proxy.url],
    ] {
        let args = [&["login", "--token", "t", "--json"], args].concat();
        let saved = json(&shoal(&[], &args, home.path()));
        assert!(saved["endpoints"].as_array().unwrap().iter().all(|url| *url != other.url));
    }
}
