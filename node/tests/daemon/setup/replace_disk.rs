//! `shoald setup --replace-disk`, for healthy and failed disks.

use std::fs;

use super::home::{CONFIG, Home};
use crate::daemon::blocks_dir::tree;
use crate::daemon::process::shoald;

const REPLACE: &[&str] = &["--replace-disk", "old", "--with", "new", "--yes"];

/// Large enough to be stored in a segment.
fn content() -> String {
    "letter".repeat(50_000)
}

fn peer_with_object(flag: &str) -> Home {
    let home = Home::new();
    home.set_up(&["--cluster=home", "--replicas=1", flag]);
    home.request("PUT /api/v1/objects/files/letter", &content());
    home
}

/// The object is on `old`, because `other` is added later.
fn peer_with_two_disks() -> Home {
    let home = peer_with_object("--blocks-dir=old");
    home.kill();
    fs::create_dir(home.path("other")).unwrap();
    let both = format!("blocks-dir = [\n  {:?},\n  ", home.path("other"));
    home.write(CONFIG, &home.read(CONFIG).replace("blocks-dir = [", &both));
    home.set_up(&[]);
    home
}

fn assert_replaced(home: &Home) {
    assert!(home.request("GET /api/v1/objects/files/letter", "") == content());
    assert!(home.path("new/blocks-id").exists());
    let config = home.read(CONFIG);
    assert!(!config.contains("/old\"") && !config.contains("drain-dir"), "{config}");
}

#[test]
fn the_only_disk_is_replaced_and_other_lines_keep_their_bytes() {
    let home = peer_with_object("--blocks-dir=old");
    home.kill();
    let edited = format!("\u{feff}{}", home.read(CONFIG))
        .replace("/old\"]", "/old\"] # größer")
        .replace('\n', "\r\n");
    home.write(CONFIG, &edited);
    home.assert_refused(&[REPLACE, &["--lost"]].concat(), "omit --lost");
    home.assert_refused(&["--replace-disk", "typo", "--with=new"], "not a blocks directory");
    home.assert_refused(&["--replace-disk", "old", "--with=config"], "is not empty");
    home.assert_refused(&["--replace-disk", "old", "--with=old/new"], "contain each other");

    home.fail_to_write(REPLACE, CONFIG);
    assert!(tree(&home.path("old")).is_empty());
    home.set_up(REPLACE);
    assert_replaced(&home);
    assert_eq!(home.read(CONFIG), edited.replace("/old\"", "/new\""));
    let pid = home.pid().unwrap();
    home.set_up(REPLACE);
    assert_eq!(home.pid(), Some(pid));
}

#[test]
fn blocks_move_out_of_the_data_directory() {
    let home = peer_with_object("--no-service");
    home.set_up(&["--replace-disk", "data/shoal", "--with=new"]);
    assert_replaced(&home);
}

#[test]
fn one_of_several_disks_is_drained_despite_an_interruption_at_each_step() {
    let home = peer_with_two_disks();
    // The actions are stop, reload and start for the drain, and again for the removal.
    for actions in 1..=5 {
        assert!(home.interrupt(REPLACE, actions));
    }
    home.set_up(REPLACE);
    assert_replaced(&home);
    assert!(tree(&home.path("old")).is_empty());
}

#[test]
fn the_daemon_may_claim_the_new_disk_while_setup_is_planning() {
    const RECORDS: &str = "data/shoal/blocks-dir";
    let home = peer_with_two_disks();
    let records_before = home.read(RECORDS);
    assert!(home.interrupt(REPLACE, 4));
    assert!(home.path("new/blocks-id").exists());
    home.write("late-records", &home.read(RECORDS));
    home.write(RECORDS, &records_before);
    home.set_up(REPLACE);
    assert_replaced(&home);
}

#[test]
fn a_failed_disk_is_given_up_only_with_confirmation() {
    for new in ["new", "old"] {
        for home in [peer_with_object("--blocks-dir=old"), peer_with_two_disks()] {
            home.kill();
            let old_id = home.read("old/blocks-id");
            fs::rename(home.path("old"), home.path("unmounted")).unwrap();
            home.assert_refused(
                &["--replace-disk", "old", "--with=unmounted", "--lost"],
                "is now at",
            );
            home.assert_refused(&["--replace-disk", "old", "--with", new, "--yes"], "with --lost");
            let confirmed = ["--replace-disk", "old", "--with", new, "--lost"];
            assert!(home.interrupt(&confirmed, 2));
            home.set_up(&confirmed);
            let records = home.read("data/shoal/blocks-dir");
            assert!(records.contains(home.read(&format!("{new}/blocks-id")).trim()));
            assert!(!records.contains(old_id.trim()));
        }
    }
}

#[test]
fn giving_up_a_disk_names_the_files_that_only_it_had() {
    let lost = [REPLACE, &["--lost"]].concat();
    let (stopped, running) = (peer_with_object("--blocks-dir=old"), peer_with_two_disks());
    for (home, estimate) in [(stopped, "cannot tell how many files"), (running, "without it: 1")] {
        home.kill();
        fs::rename(home.path("old/blocks-id"), home.path("marker")).unwrap();
        for command in [REPLACE, &lost] {
            home.assert_refused(command, "has segments, but its file blocks-id is missing");
        }
        fs::rename(home.path("old"), home.path("unmounted")).unwrap();
        // Only a peer with another disk can run without this one.
        if home.path("other").exists() {
            home.set_up(&[]);
        }
        let printed = home.set_up(&lost);
        for expected in [estimate, "  lost: \"files/letter\"", "`shoald export "] {
            assert!(printed.contains(expected), "{printed}");
        }
    }
}

#[test]
fn reinstalled_machines_are_set_up_with_their_old_disks() {
    let reinstall = |old: Home| {
        let pid = old.pid().unwrap();
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
        // The daemon holds this lock until it has stopped.
        fs::File::open(old.path("data/shoal/lock")).unwrap().lock().unwrap();
        let new = Home::new();
        fs::rename(old.path("hdd"), new.path("hdd")).unwrap();
        (new, old.read("data/shoal/cluster-id"))
    };
    let [first, second] = [Home::new(), Home::new()];
    first.set_up(&["--cluster=home", "--blocks-dir=hdd"]);
    second.set_up(&["--join", &first.ticket(), "--blocks-dir=hdd"]);
    first.request("PUT /api/v1/objects/box/note", "kept");
    // The token in `admin-token` ends with the lost disk. Others stay valid.
    let key = first.json("POST /api/v1/tokens", r#"{"user": "admin"}"#);
    let [(second, _), (first, cluster)] = [second, first].map(reinstall);

    first.assert_refused(&["--cluster=home", "--blocks-dir=hdd"], "shoald recover --from");
    let recover = ["recover", "--data-dir=data/shoal", "--blocks-dir=hdd", "--from=hdd", "--yes"];
    let output = shoald(&first.path(""), "true").args(recover).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    first.write("data/shoal/admin-token", key["token"].as_str().unwrap());
    first.set_up(&["--blocks-dir=hdd"]);
    assert!(second.set_up(&["--join", &first.ticket(), "--blocks-dir=hdd"]).contains("adopts"));
    assert_eq!(second.read("data/shoal/cluster-id"), cluster);
    assert!(first.request("GET /api/v1/objects/box/note", "").ends_with("kept"));
}
