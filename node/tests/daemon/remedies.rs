//! Follows the remedies for a failing disk and for a full cluster word for word.

use std::fs;

use serde_json::Value;

use super::blocks_dir::{offline, peer_with_objects};
use super::damage::{flip, json, stop};
use super::login::{Laptop, address};
use super::process::Daemon;

fn logged_in(daemon: &Daemon) -> Laptop {
    let laptop = Laptop::new();
    laptop.log_in(daemon, &address(daemon), 1);
    laptop
}

fn status(daemon: &Daemon) -> Value {
    json(&daemon.retry("GET /api/v1/status", ""))
}

fn remedy(daemon: &Daemon, check: &str) -> Option<String> {
    let status = status(daemon);
    let finding = status["findings"].as_array()?.iter().find(|it| it["check"] == check)?;
    Some(finding["remedy"].as_str()?.to_owned())
}

/// Waits for a finding, and returns the arguments of each command in its remedy.
fn commands(daemon: &Daemon, check: &str) -> Vec<String> {
    daemon.wait_until(check, || remedy(daemon, check).is_some());
    let remedy = remedy(daemon, check).unwrap();
    remedy.split('`').filter_map(|part| part.strip_prefix("shoal ")).map(str::to_owned).collect()
}

#[test]
#[ignore = "long"]
fn a_failing_disk_is_reported_until_it_is_acknowledged_or_replaced() {
    let dir = peer_with_objects(&["--blocks-dir", "hdd"]);
    let dir = dir.path();
    // The blocks of the large object are 1 MiB apart.
    let segment = dir.join("hdd/segments/0000000001.segment");
    let length = fs::read(&segment).unwrap().len();
    (0..3).for_each(|block| flip(&segment, length - 1000 - (block << 20)));
    let daemon = Daemon::start(dir, "true", &["--blocks-dir", "hdd"]);
    daemon.retry("POST /api/v1/repair/scrub", "");
    let found = commands(&daemon, "disk-errors");
    assert!(found[1].starts_with("cluster replace") && found[1].ends_with("/hdd"), "{found:?}");
    let counts = dir.join("data/disk-errors.json");
    let has_count = |text| fs::read_to_string(&counts).is_ok_and(|saved| saved.contains(text));
    daemon.wait_until("the saved counts", || has_count(r#""corrupt_blocks":3"#));
    stop(daemon);
    let saved = fs::read(&counts).unwrap();

    let daemon = Daemon::start(dir, "true", &["--blocks-dir", "hdd"]);
    logged_in(&daemon).retry(&daemon, &commands(&daemon, "disk-errors")[0]);
    assert_eq!(remedy(&daemon, "disk-errors"), None);
    daemon.wait_until("the saved reset", || !has_count(r#""corrupt_blocks":3"#));
    stop(daemon);

    fs::write(&counts, saved).unwrap();
    offline(dir, &["move-blocks", "--to=empty"]).unwrap();
    let daemon = Daemon::start(dir, "true", &["--blocks-dir", "empty"]);
    let errors = || status(&daemon)["peers"][0]["stats"]["disks"][0]["errors"].take();
    daemon.wait_until("the new disk", || !errors().is_null());
    assert_eq!(errors()["corrupt_blocks"], 0);
}

#[test]
#[ignore = "long"]
fn the_advice_of_a_full_cluster_frees_its_space() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "true", &["--capacity", "16MiB", "--grace", "1s"]);
    let laptop = logged_in(&daemon);
    laptop.retry(&daemon, "bucket create secret --keep-deleted 30d");
    let body = |number: u32| format!("{number:08}").repeat(1 << 17);
    let put = |key: u32, number: u32| {
        let line = format!("PUT /api/v1/objects/secret/{key}");
        daemon.request(daemon.connect(), &line, &body(number))
    };
    for (key, number) in (0..4).flat_map(|key| [(key, key), (key, 10 + key)]) {
        assert!(put(key, number).0 < 300);
    }
    laptop.retry(&daemon, "rm secret/0 secret/1");
    let refusal = (100..120).map(|key| put(key, key)).find(|(code, _)| *code == 507).unwrap().1;
    let advice = "delete the trash (4.0 MiB) and old versions (2.0 MiB) for good with `shoal rm";
    assert!(refusal.contains(advice) && !refusal.contains("secret"), "{refusal}");

    let found = commands(&daemon, "trash");
    for check in ["capacity", "disk-space"] {
        daemon.wait_until(check, || remedy(&daemon, check).is_some_and(|it| it.contains(advice)));
    }
    assert!(status(&daemon)["safety"]["summary"].as_str().unwrap().contains(advice));
    found.iter().for_each(|command| drop(laptop.retry(&daemon, command)));
    for key in 200..205 {
        daemon.retry(&format!("PUT /api/v1/objects/secret/{key}"), &body(key));
    }
    assert!(daemon.retry("GET /api/v1/objects/secret/2", "").ends_with(&body(12)));
}
