//! Tests of the commands for passwords, invitations, sessions and groups.

use std::fs::{self, File};
use std::path::Path;
use std::process::Output;

use serde_json::json;

use crate::fake::FakePeer;
use crate::login::peer;
use crate::{assert_exit, command, home, shoal, text};

fn with_input(peer: &FakePeer, args: &[&str], input: &str, home: &Path) -> Output {
    let file = home.join("input");
    fs::write(&file, input).unwrap();
    command(&[&peer.url], args, home).stdin(File::open(file).unwrap()).output().unwrap()
}

#[test]
fn login_exchanges_a_password_for_a_token_and_saves_only_that() {
    let (peer, home) = (peer(), home());
    let login = || with_input(&peer, &["login", "--user", "ann"], " pass word \r\n", home.path());
    peer.script("POST /api/v1/login", &[(401, r#"{"kind":"denied","detail":"it is wrong"}"#)]);
    assert_exit(&login(), 5, "it is wrong\n");
    peer.script("POST /api/v1/login", &[(429, r#"{"kind":"busy","detail":"try again in 59 s"}"#)]);
    let earlier = peer.recorded("POST /api/v1/login").len();
    assert_exit(&login(), 6, "try again in 59 s");
    assert_eq!(peer.recorded("POST /api/v1/login").len(), earlier + 1);
    peer.script("POST /api/v1/login", &[(201, r#"{"id":"7","user":"ann","token":"issued"}"#)]);
    assert_exit(&login(), 0, "");
    assert_eq!(peer.last_body("POST /api/v1/login")["password"], " pass word ");
    let saved = fs::read_to_string(home.path().join("config-home/shoal/profiles.toml")).unwrap();
    assert!(saved.contains("issued") && !saved.contains("pass word"), "{saved}");
}

#[test]
fn passwd_takes_one_or_two_lines_and_no_argument() {
    let (peer, home) = (peer(), home());
    let (put, passwd) = ("PUT /api/v1/users/ann/password", ["user", "passwd"]);
    peer.script("GET /api/v1/users/ann", &[(200, r#"{"name":"ann","role":"user","created":""}"#)]);
    peer.script(put, &[(204, "")]);
    for input in ["", "a\nb\nc\n"] {
        assert_exit(&with_input(&peer, &passwd, input, home.path()), 2, "must have one line");
    }
    assert_exit(&shoal(&[&peer.url], &["user", "passwd", "ann", "secret"], home.path()), 2, "");
    assert!(peer.recorded(put).is_empty());
    let phone = r#"{"tokens":[{"id":"7","user":"ann","label":"phone","created":""}]}"#;
    peer.script("GET /api/v1/tokens", &[(200, phone)]);
    assert_exit(&with_input(&peer, &passwd, "new one\n", home.path()), 0, "--revoke-keys");
    assert_eq!(peer.last_body(put), json!({ "password": "new one" }));
    assert_exit(&with_input(&peer, &passwd, "old\nnew", home.path()), 0, "");
    assert_eq!(peer.last_body(put), json!({ "password": "new", "current_password": "old" }));
    peer.script("DELETE /api/v1/users/ann/tokens", &[(200, phone)]);
    peer.script("GET /api/v1/tokens", &[(200, phone), (200, r#"{"tokens":[]}"#)]);
    let output = with_input(&peer, &["user", "passwd", "--revoke-keys"], "new\n", home.path());
    assert_exit(&output, 0, "ended token 7");
}

#[test]
fn disable_lists_the_keys_that_still_work() {
    let peer = peer();
    let user =
        json!({ "name": "ann", "role": "admin", "created": "", "disabled_by": "administrator" });
    let key = json!({ "id": "7", "user": "nas", "label": "backup", "created": "" });
    let state = json!({ "user": user, "issued_keys": [key] });
    peer.script("POST /api/v1/users/ann/disable", &[(200, &state.to_string())]);
    let printed = text(&shoal(&[&peer.url], &["user", "disable", "ann"], home().path()));
    assert!(
        printed.starts_with("user ann is disabled\n") && printed.contains("backup"),
        "{printed}"
    );
}

#[test]
fn invite_prints_only_the_link() {
    let (peer, home) = (peer(), home());
    let post = "POST /api/v1/users/ann/invitation";
    let link = r#"{"user":"ann","expires":"2026","secret":"s","path":"/#/invitation?secret=s"}"#;
    peer.script(post, &[(201, link)]);
    let run =
        |time| shoal(&[&peer.url], &["user", "invite", "ann", "--expires", time], home.path());
    assert_exit(&run("31d"), 2, "at most 30d");
    let base = peer.url.trim_end_matches('/');
    assert_eq!(text(&run("1h")), format!("{base}/#/invitation?secret=s\n"));
    assert_eq!(peer.last_body(post), json!({ "expires_in_ms": 3_600_000 }));
    peer.script("GET /api/v1/cluster/options", &[(200, r#"{"url":"https://files.example"}"#)]);
    assert_eq!(text(&run("1h")), "https://files.example/#/invitation?secret=s\n");
}

#[test]
fn group_and_session_commands_reach_their_routes() {
    let (peer, home) = (peer(), home());
    let run = |line: &str| shoal(&[&peer.url], &line.split(' ').collect::<Vec<_>>(), home.path());
    for (line, route, count) in [
        ("group add-user team ann bob", "PUT /api/v1/groups/team/members/", 2),
        ("group remove-user team ann", "DELETE /api/v1/groups/team/members/ann", 1),
        ("grant docs --group team --revoke", "DELETE /api/v1/grants/docs/", 1),
        ("session revoke 12", "DELETE /api/v1/sessions/12", 1),
        ("session revoke --all", "DELETE /api/v1/sessions?user=ann", 1),
    ] {
        peer.script(route, &[(204, "")]);
        assert_exit(&run(line), 0, "");
        assert_eq!(peer.recorded(route).len(), count, "{line}");
    }
    let revoked = peer.recorded("DELETE /api/v1/grants/docs/").remove(0).line;
    assert!(revoked.replace("%40", "@").contains("/docs/@team"), "{revoked}");
    for line in ["session revoke", "session revoke 1 --all", "grant b --user a --group g --read"] {
        assert_exit(&run(line), 2, "");
    }
}

#[test]
fn creating_an_unrestricted_user_says_what_they_can_read() {
    for restricted in [false, true] {
        let peer = peer();
        let user =
            json!({ "name": "ann", "role": "user", "created": "", "restricted": restricted });
        peer.script("POST /api/v1/users", &[(201, &user.to_string())]);
        let output = with_input(&peer, &["user", "create", "ann"], "", home().path());
        assert_exit(&output, 0, if restricted { "" } else { "ann can read every bucket" });
        assert_eq!(output.stderr.is_empty(), restricted);
    }
}
