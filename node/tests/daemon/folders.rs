//! Moves, copies, deletes and restores folders with the CLI, with and without the cluster's record.

use serde_json::Value;

use super::friends::Home;
use super::upgrade::{FIXTURE_DISK, released_directory};

/// Returns a new cluster, and one at feature level 7.
fn clusters() -> [Home; 2] {
    [Home::start(), Home::after(&released_directory(7), &[FIXTURE_DISK])]
}

fn fill(home: &Home, keys: &[&str]) {
    keys.iter().for_each(|key| home.put(&format!("ops/{key}"), key));
}

fn json(home: &Home, line: &str) -> Value {
    home.laptop.json(&home.daemon, line)
}

/// Returns the keys in a list of JSON rows, separated by spaces.
fn keys_of(rows: &Value) -> String {
    Vec::from_iter(rows.as_array().unwrap().iter().map(|row| row["key"].as_str().unwrap()))
        .join(" ")
}

fn keys(home: &Home) -> String {
    keys_of(&json(home, "ls -r shoal://ops")["objects"])
}

#[test]
fn folders_are_copied_and_moved_unless_they_overlap_or_would_merge() {
    for home in clusters() {
        fill(&home, &["p/x", "p/p/x"]);
        home.run("share create ops/p/");
        home.fails("mv -r ops/p ops/p/inner", 2, "inside it");
        home.fails("mv -r ops/p ops/", 2, "is the source");
        home.fails("mv -r --merge ops/p/ ops/", 2, "inside its own folder");
        home.fails("cp -r ops/typo ops/q", 3, "ops/typo does not exist");
        assert_eq!(keys_of(&json(&home, "cp -r ops/p ops/pp")), "pp/p/x pp/x");
        home.run("cp -r ops/p ops/q/");
        assert_eq!(home.run("mv -r ops/p/ ops/r/").matches("  version ").count(), 2);
        assert_eq!(keys(&home), "pp/p/x pp/x q/p/p/x q/p/x r/p/x r/x");
        assert!(home.run("share ls ops/r/").contains("ops/r/"));

        home.fails("mv -r ops/pp ops/q", 4, "--merge");
        home.fails(
            "mv -r ops/pp ops/q --if-none-match *",
            4,
            "cannot move ops/pp/p/x: its new name is taken",
        );
        assert_eq!(home.run("cat ops/q/p/x"), "p/x");
        home.run("mv -r --merge ops/pp ops/q");
        assert_eq!(
            (keys(&home), home.run("cat ops/q/p/x")),
            ("q/p/p/x q/p/x q/x r/p/x r/x".into(), "p/p/x".into())
        );
    }
}

#[test]
fn a_folder_is_deleted_restored_and_purged() {
    for home in clusters() {
        fill(&home, &["p", "p/..%2Fk", "p/a", "pq"]);
        assert_eq!(keys_of(&json(&home, "rm -r ops/p")), "p p/../k p/a");
        home.fails("rm -r ops/p/", 3, "");
        assert_eq!(
            json(&home, "restore -r ops/p/")["restored"],
            serde_json::json!(["p/../k", "p/a"])
        );
        home.fails("restore -r ops/p/", 3, "the trash holds nothing there");
        let mut unread = home.laptop.command("rm -r ops/p/");
        assert!(unread.stdout(std::io::pipe().unwrap().1).status().unwrap().success());
        assert_eq!(keys_of(&json(&home, "trash empty ops --yes")), "p p/../k p/a");
        assert_eq!(keys(&home), "pq");
    }
}

#[test]
fn an_operation_is_recorded_in_the_trash_and_can_be_undone() {
    let home = Home::start();
    fill(&home, &["p/a", "p/b", "p/earlier"]);
    home.run("rm ops/p/earlier");
    home.run("rm -r ops/p");
    let id = json(&home, "operation ls")[0]["id"].clone();
    let trash = json(&home, "trash ls ops");
    let deletions = trash["objects"].as_array().unwrap().iter().map(|it| &it["deletion"]);
    assert_eq!(Vec::from_iter(deletions), [&id, &id, &Value::Null]);
    assert!(
        home.run(&format!("operation undo {}", id.as_str().unwrap())).contains("finished, 2 files")
    );
    assert_eq!(keys(&home), "p/a p/b");
    home.run("rm -r ops/p");
    assert!(home.run("restore ops/p").contains("1 file from earlier deletions"));
    assert_eq!(keys(&home), "p/a p/b");
    home.run("mv -r ops/p ops/q");
    home.put("ops/q/a", "edited");
    let id = json(&home, "operation ls")[0]["id"].clone();
    home.fails(&format!("operation undo {}", id.as_str().unwrap()), 4, "left out 1 file");
    assert_eq!(keys(&home), "p/b q/a");
    home.fails("operation stop 1", 3, "there is no operation 1");
}

#[test]
fn a_moved_file_keeps_its_date_and_survives_a_restore_of_its_new_folder() {
    let home = Home::start();
    fill(&home, &["old/photo", "w/plan"]);
    let [saved, at] = ["old/photo", "w/plan"]
        .map(|key| json(&home, &format!("stat ops/{key}"))["modified"].clone());
    home.run("mv -r --merge ops/old/ ops/w/");
    let moved = home.daemon.retry("GET /api/v1/objects/ops/w/photo?meta", "");
    assert!(moved.contains(&format!("\"saved\":{saved}")), "{moved}");
    home.put("ops/w/newer", "newer");
    let said = home.run(&format!("restore -r ops/w --at {}", at.as_str().unwrap()));
    assert!(said.contains("ops/w/photo stays"), "{said}");
    assert_eq!(keys(&home), "w/photo w/plan");
}
