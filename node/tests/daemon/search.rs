//! Tests when a restarted daemon trusts its search index, and that deferred commits are invisible.

use std::path::Path;

use serde_json::Value;

use super::damage::stop;
use super::process::Daemon;

fn put(daemon: &Daemon, key: &str) {
    daemon.retry(&format!("PUT /api/v1/objects/docs/{key}"), "x");
}

fn search(daemon: &Daemon) -> Value {
    let response = daemon.retry("GET /api/v1/search?q=note", "");
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// Starts the daemon, and checks its first complete search and how often it compared the index.
#[track_caller]
fn restart(dir: &Path, setup: &str, keys: &[&str], comparisons: u64) -> Daemon {
    let daemon = Daemon::start(dir, setup, &[]);
    daemon.wait_until("the index", || search(&daemon)["clusters"][0]["state"] == "searched");
    let found = search(&daemon);
    let hits = found["hits"].as_array().unwrap().iter();
    let mut found: Vec<_> = hits.map(|hit| hit["key"].as_str().unwrap()).collect();
    found.sort_unstable();
    assert_eq!(found, keys);
    assert_eq!(daemon.metric("shoal_search_index_comparisons_total"), comparisons);
    daemon
}

#[test]
fn only_an_index_that_was_sealed_at_the_current_state_skips_the_comparison() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let daemon = restart(dir, "true", &[], 1);
    put(&daemon, "note-a");
    put(&daemon, "note-b");
    // The last changes are indexed during the shutdown.
    stop(daemon);

    let copy = "cp -r data/names old-names && cp -r data/metadata old-metadata";
    let daemon = restart(dir, copy, &["note-a", "note-b"], 0);
    daemon.retry("DELETE /api/v1/objects/docs/note-a", "");
    // A crash leaves the old seal, or none.
    drop(daemon);

    let daemon = restart(dir, "true", &["note-b"], 1);
    put(&daemon, "note-c");
    stop(daemon);

    let older_index = "rm -r data/names && mv old-names data/names";
    stop(restart(dir, older_index, &["note-b", "note-c"], 1));
    stop(restart(dir, "true", &["note-b", "note-c"], 0));
    let older_metadata = "rm -r data/metadata && mv old-metadata data/metadata";
    restart(dir, older_metadata, &["note-a", "note-b"], 1);
}

#[test]
fn a_search_finds_what_was_written_just_before() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = restart(dir.path(), "true", &[], 1);
    for written in 1..=10 {
        put(&daemon, &format!("note-{written}"));
        // On a slow machine, the search may give up waiting after two seconds.
        let found = search(&daemon);
        assert!(found["total"] == written || found["took_ms"].as_u64() >= Some(2_000), "{found}");
    }
}

#[test]
fn the_first_search_during_continuous_writes_finds_every_indexed_object() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "true", &[]);
    let commits = || daemon.metric("shoal_search_index_commits_total");
    let indexed = || daemon.metric("shoal_search_indexed_objects_total");
    daemon.wait_until("the initial build", || commits() >= 2);
    let (mut written, mut batches, mut searchable, mut last) = (0, 0, 0, 0);
    while batches < 3 {
        put(&daemon, &format!("note-{written}"));
        written += 1;
        let now = indexed();
        if now > last {
            // The batch before this one is complete.
            (batches, searchable, last) = (batches + 1, last, now);
        }
    }
    // On a slow machine, the search may give up waiting. It must then report the index's age.
    let found = search(&daemon);
    let is_late = found["clusters"][0]["age_ms"].as_u64().unwrap() >= 4_000;
    assert!(found["total"].as_u64().unwrap() >= searchable || is_late, "{found}");
}
