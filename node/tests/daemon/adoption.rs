//! A peer that has lost its data directory adopts its blocks disks.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use bytes::Bytes;
use protocol_metadata::backup::{BackupDecoder, Rows, appended};
use protocol_metadata::metadata::{UserName, accounts, https, query};

use super::blocks_dir::{
    ON_HDD, assert_command_refused, assert_serves_objects, assert_start_refused, offline,
    peer_with_objects, tree,
};
use super::damage::{check_objects, json, put_objects, stop};
use super::encryption::{WITH_KEY, workspace};
use super::export::{names_files, start_appending};
use super::login::{Laptop, address};
use super::process::Daemon;

const RECOVER: &[&str] = &["recover", "--from=hdd", "--yes"];

/// Leaves only the admin token, which the client has too.
fn lose_data_dir(dir: &Path) {
    fs::rename(dir.join("data"), dir.join("lost")).unwrap();
    fs::create_dir(dir.join("data")).unwrap();
    fs::copy(dir.join("lost/admin-token"), dir.join("data/admin-token")).unwrap();
}

fn post(daemon: &Daemon, route: &str, body: &str, field: &str) -> String {
    json(&daemon.retry(&format!("POST /api/v1/{route}"), body))[field].as_str().unwrap().to_owned()
}

fn join_flag(founder: &Daemon) -> String {
    format!("--join={}", post(founder, "cluster/invites", "{}", "ticket"))
}

#[test]
#[ignore = "long"]
fn a_lone_peer_is_recovered_from_its_disk_with_or_without_a_backup() {
    for (from, key) in [("--from=hdd", WITH_KEY), ("--from=backup", &[][..])] {
        let (dir, flags) = (workspace(), [ON_HDD, key].concat());
        let dir = dir.path();
        let daemon = Daemon::start(dir, "true", &flags);
        put_objects(&daemon, "box");
        daemon.use_lasting_token();
        let laptop = Laptop::new();
        laptop.log_in(&daemon, &address(&daemon), 1);
        if key.is_empty() {
            laptop.retry(&daemon, &format!("cluster backup {}", dir.join("backup").display()));
        }
        stop(daemon);
        lose_data_dir(dir);

        assert_start_refused(dir, &flags, "shoald recover --from hdd");
        let other_key = if key.is_empty() { WITH_KEY } else { &[] };
        assert_command_refused(dir, &[RECOVER, ON_HDD, other_key].concat(), "encrypted");
        let before = tree(dir);
        offline(dir, &[&["recover", from], &flags[..]].concat()).unwrap();
        assert_eq!(tree(dir), before);
        offline(dir, &[&["recover", from, "--yes"], &flags[..]].concat()).unwrap();
        assert_command_refused(dir, &["move-blocks", "--to=ssd"], "may have the only copy");

        let daemon = Daemon::start(dir, "true", &flags);
        daemon.retry("PUT /api/v1/cluster/gc", r#"{"paused": false}"#);
        daemon.wait_for("freed_blocks=0");
        check_objects(&daemon, "box");
        stop(daemon);

        fs::remove_dir_all(dir.join("data")).unwrap();
        fs::rename(dir.join("lost"), dir.join("data")).unwrap();
        assert_start_refused(dir, &flags, "belongs to another peer");
    }
}

/// Returns the rows in each part of a file with names, including the rows that later parts replace.
fn parts_of(file: &[u8]) -> Vec<Rows> {
    let (mut rest, mut parts) = (file.strip_prefix(appended::MAGIC).unwrap(), Vec::new());
    while let Some((length, after)) = rest.split_first_chunk() {
        let part;
        (part, rest) = after.split_at(u64::from_be_bytes(*length).try_into().unwrap());
        parts.push(BackupDecoder::default().push(part).unwrap());
    }
    parts
}

fn assert_has_no_secrets(dir: &Path, secrets: &[&str]) {
    let files = tree(&dir.join("hdd/rescue")).into_keys();
    let mut stored: String = files.map(|path| hex::encode(fs::read(path).unwrap())).collect();
    let mut state = BTreeMap::<Bytes, Bytes>::new();
    for rows in names_files(dir).iter().flat_map(|(path, _)| parts_of(&fs::read(path).unwrap())) {
        stored.extend(rows.iter().map(|(key, value)| hex::encode(key) + &hex::encode(value)));
        // The table of S3 keys, and a removal from it.
        assert!(!rows.iter().any(|(key, _)| matches!(key[..], [b'3', ..] | [0, b'3', ..])));
        state.extend(rows);
        assert_eq!(query::catalog_key(&state), Ok(Some([0; 32])));
        assert_eq!(https::authority(&state), Ok(None));
        assert_eq!(accounts::query::password(&state, &UserName::admin()), Ok(None));
    }
    for secret in secrets {
        assert!(!stored.contains(secret), "{secret}");
    }
}

#[test]
fn a_plain_disk_has_no_secrets_and_a_recovery_issues_new_ones() {
    let dir = workspace();
    let dir = dir.path();
    let daemon = start_appending(dir, ON_HDD);
    put_objects(&daemon, "box");
    daemon.use_lasting_token();
    let s3_secret = post(&daemon, "s3-keys", r#"{"user": "admin"}"#, "secret_key");
    let revoked = post(&daemon, "s3-keys", r#"{"user": "admin"}"#, "id");
    daemon.retry(&format!("DELETE /api/v1/tokens/{revoked}"), "");
    let link = post(&daemon, "shares", r#"{"bucket": "box", "key": "small"}"#, "path");
    let webhook = format!(r#"{{"name": "hook", "url": "http://{}/credential"}}"#, address(&daemon));
    daemon.retry("POST /api/v1/webhooks", &webhook);
    daemon.retry("PUT /api/v1/users/admin/password", r#"{"password": "long enough words"}"#);
    stop(daemon);
    let link_secret = link.split('/').max_by_key(|part| part.len()).unwrap();
    let peer_key = hex::encode(fs::read(dir.join("data/key")).unwrap());
    let secrets = [link_secret, &s3_secret, &hex::encode(b"/credential"), &peer_key];
    assert!(parts_of(&fs::read(&names_files(dir)[0].0).unwrap()).len() > 1);
    assert_has_no_secrets(dir, &secrets);
    stop(Daemon::start(dir, "true", &[ON_HDD, &["--tls=auto"]].concat()));
    assert_has_no_secrets(dir, &secrets);

    lose_data_dir(dir);
    assert!(offline(dir, &[RECOVER, ON_HDD].concat()).unwrap().contains("has no secrets"));
    let daemon = Daemon::start(dir, "true", ON_HDD);
    check_objects(&daemon, "box");
    let links = json(&daemon.retry("GET /api/v1/shares", ""));
    let status = |path: &str| daemon.request(daemon.connect(), &format!("GET {path}"), "").0;
    assert_eq!(status(links["shares"][0]["path"].as_str().unwrap()), 200);
    assert_eq!(status(&link), 404);
    assert_eq!(status(&link.replace(link_secret, &"0".repeat(32))), 404);
    daemon.retry("POST /api/v1/webhooks", &webhook);
    stop(daemon);
    stop(Daemon::start(dir, "true", &[ON_HDD, &["--tls=auto"]].concat()));
}

#[test]
#[ignore = "long"]
fn a_reinstalled_member_gets_its_identity_back_only_with_an_open_ticket_of_its_cluster() {
    let dirs = [workspace(), workspace(), workspace()];
    let [founder, foreign] = [0, 1].map(|index| Daemon::start(dirs[index].path(), "true", &[]));
    let (dir, used) = (dirs[2].path(), join_flag(&founder));
    let member = Daemon::start(dir, "true", &[ON_HDD, WITH_KEY, &[used.as_str()]].concat());
    fs::write(dir.join("data/admin-token"), founder.token()).unwrap();
    put_objects(&member, "box");
    let id_of = |daemon: &Daemon| {
        let output = daemon.output();
        let started = output.lines().find(|line| line.contains("daemon started")).unwrap();
        started.split(' ').find(|word| word.starts_with("peer=")).unwrap().to_owned()
    };
    let id = id_of(&member);
    stop(member);
    lose_data_dir(dir);

    for (flag, reason) in [(join_flag(&foreign), "belongs to cluster"), (used, "cannot adopt")] {
        assert_start_refused(dir, &[ON_HDD, WITH_KEY, &[flag.as_str()]].concat(), reason);
    }
    let member =
        Daemon::start(dir, "true", &[ON_HDD, WITH_KEY, &[join_flag(&founder).as_str()]].concat());
    assert_eq!(id_of(&member), id);
    check_objects(&founder, "box");
}

#[test]
fn an_adoption_waits_for_a_disk_that_is_not_mounted() {
    let both = ["--blocks-dir=hdd,empty"];
    let dir = peer_with_objects(&both);
    let dir = dir.path();
    lose_data_dir(dir);
    fs::rename(dir.join("empty"), dir.join("unmounted")).unwrap();
    fs::create_dir(dir.join("empty")).unwrap();
    offline(dir, &[RECOVER, &both].concat()).unwrap();
    Daemon::spawn(dir, "true", &both).wait_for("needs every disk");
    assert!(tree(&dir.join("empty")).is_empty());
    fs::rename(dir.join("unmounted"), dir.join("empty")).unwrap();
    assert_serves_objects(dir, &both);
}

#[test]
fn a_lost_index_gets_its_small_blocks_back() {
    let dir = peer_with_objects(ON_HDD);
    fs::remove_dir_all(dir.path().join("data/index")).unwrap();
    assert_command_refused(dir.path(), &["move-blocks", "--to=empty"], "may have the only copy");
    assert_serves_objects(dir.path(), ON_HDD);
}

#[test]
fn a_recovery_takes_the_newest_intact_names_and_warns_of_an_older_backup() {
    let both = ["--blocks-dir=hdd,ssd"];
    let dir = workspace();
    let dir = dir.path();
    let daemon = Daemon::start(dir, "true", &both);
    daemon.retry("PUT /api/v1/objects/box/early", "early");
    daemon.use_lasting_token();
    stop(daemon);
    let daemon = Daemon::start(dir, "mv hdd away", &both);
    put_objects(&daemon, "box");
    stop(daemon);
    fs::rename(dir.join("away"), dir.join("hdd")).unwrap();
    lose_data_dir(dir);
    let names_on = |disk: &str| {
        let mut paths = tree(&dir.join(disk).join("rescue")).into_keys();
        paths.find(|path| path.extension().is_some_and(|it| it == "backup")).unwrap()
    };
    let older = format!("--from={}", names_on("hdd").display());
    let described = offline(dir, &["recover", &older, both[0]]).unwrap();
    assert!(described.contains("is newer than this backup"), "{described}");

    fs::write(names_on("ssd"), "damage").unwrap();
    offline(dir, &["export", "hdd", "ssd", "--to=out"]).unwrap();
    offline(dir, &[RECOVER, &both].concat()).unwrap();
    check_objects(&Daemon::start(dir, "true", &both), "box");
}
