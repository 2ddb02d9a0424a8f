//! Tests of usage errors, suggestions and shell completions.

use crate::fake::FakePeer;
use crate::{DeadPeer, assert_exit, command, home, shoal, text};

#[test]
fn a_usage_error_names_its_subject_or_suggests_a_fix() {
    let (peer, home) = (FakePeer::start(), home());
    for (line, message) in [
        ("uplaod f", "did you mean `shoal upload`?"),
        ("sl", "`shoal ls`"),
        ("push f", "`shoal upload`"),
        ("peers", "`shoal cluster peers`"),
        ("machine stauts", "`shoal cluster status`"),
        ("sync . docs/a", "`shoal folder add . shoal://docs/a`"),
        ("trash empty shoal://docs", "in docs/; add --yes"),
        ("cluster stauts", "`shoal cluster status`"),
        ("user quota ann 50GB", "example: `shoal user quota ann --bytes 50GB`"),
        ("--profile ls user add", "example: `shoal user add ann`"),
        ("uplaod f", "example: `shoal upload photo.jpg`"),
        ("backup in Photos", "example: `shoal backup ~/Photos --to "),
        ("mkdir /home/ann/Family", "example: `shoal mkdir Family`"),
        ("ls --recursiv", "'--recursive'"),
        ("restore a.txt --to out", "'--to' found; example:"),
        ("rm --quick a.txt", "'--quick' found; example:"),
        ("upload f --replicas -1", "'-1' for '--replicas"),
        ("lock n --ttl -5s -- true", "'-5s' for '--ttl"),
        ("cat b/k --range -500", "'-500' for '--range"),
        ("bucket set b --quota -1GB", "'-1GB' for '--quota"),
        ("cluster invite --valid-for 31d", "'31d' for '--valid-for"),
        ("bucket rm ..", "'..' for '<BUCKET>'"),
        ("friend add ticket", "needs --as NAME"),
        ("key revoke ", "'' for '<ID>'"),
        ("ls --token=", "--token is empty"),
        ("ls --profile=", "--profile is empty"),
        ("ls --endpoint=", "--endpoint or SHOAL_ENDPOINT"),
    ] {
        let args: Vec<_> = line.split(' ').collect();
        assert_exit(&shoal(&[&peer.url], &args, home.path()), 2, message);
    }
    assert_eq!(peer.requests_with(""), 0);
}

#[test]
fn endpoints_before_and_after_the_command_are_all_used() {
    let (peer, dead, home) = (FakePeer::start(), DeadPeer::bind(), home());
    for (first, second) in [(&peer.url, &dead.url), (&dead.url, &peer.url)] {
        let args = ["--endpoint", first, "cluster", "status", &format!("--endpoint={second}")];
        assert_exit(&shoal(&[], &args, home.path()), 0, "");
    }
}

#[test]
fn a_misspelled_variable_is_reported_and_an_empty_one_is_unset() {
    let (peer, home) = (FakePeer::start(), home());
    let mut status = command(&[&peer.url], &["cluster", "status"], home.path());
    status.envs([("SHOAL_CACERT", "x"), ("SHOAL_TOKEN", ""), ("SHOAL_PROFILE", "")]);
    assert_exit(&status.output().unwrap(), 0, "SHOAL_CACERT; did you mean SHOAL_CA_CERT?");
}

#[test]
fn completions_cover_nested_commands_and_options() {
    let home = home();
    for shell in ["bash", "zsh", "fish", "powershell", "elvish"] {
        let script = text(&shoal(&[], &["completions", shell], home.path()));
        assert!(script.contains("uninvite") && script.contains("keep-versions"), "{shell}");
    }
}

#[test]
fn man_pages_cover_nested_commands_and_need_an_existing_directory() {
    let home = home();
    assert_exit(&shoal(&[], &["man", home.path().to_str().unwrap()], home.path()), 0, "");
    let page = std::fs::read_to_string(home.path().join("shoal-cluster-invite.1")).unwrap();
    assert!(page.contains("valid\\-for"), "{page}");
    let missing = home.path().join("missing");
    assert_exit(
        &shoal(&[], &["man", missing.to_str().unwrap()], home.path()),
        3,
        "cannot write to",
    );
}
