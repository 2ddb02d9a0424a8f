//! Upgrades the cluster of version 0.5, and follows the changelog's steps.

use protocol_base::limits::NEW_TRASH_MS;

use super::Home;
use crate::daemon::upgrade::released_directory;

/// What setup wrote into the configuration file and the unit.
const SETUP: &str = "printf 'print-admin-token = false\\ntls = \"manual\"\\n' >shoald.toml";
const FLAGS: [&str; 4] =
    ["--config=shoald.toml", "--print-admin-token", "false", "--blocks-dir=data/hdd"];

#[test]
fn accounts_keep_what_they_had_and_findings_say_how_to_end_it() {
    let home = Home::start(&format!("{} && {SETUP}", released_directory(7)), &FLAGS);
    // At level 7, these store what version 0.5 stored without an option.
    home.ok("user create wide --restricted=false");
    home.ok("user passwd wide <<< first secret");
    home.log_in("old", "wide", "first secret");
    home.ok("key create --s3 --admin --label backup");
    let wide = home.ok("key create --user wide");
    let access = || {
        ["user ls", "grant docs", "share ls", "share ls --people", "ls --public album"]
            .map(|it| home.ok(it))
    };

    // The API protects a cluster that is still at level 7, or refuses.
    home.ok("upload file --to shoal://early/file");
    assert_eq!(home.status("/api/v1/objects/early/file", &wide), 404);
    home.fails("key create --s3", "shoal cluster upgrade");
    assert_eq!([home.status("/metrics", ""), home.status("/metrics", &wide)], [401, 200]);

    home.ok("cluster remove desk --force");
    let before = access();
    home.ok("cluster upgrade");
    assert_eq!(access(), before);
    assert_eq!(home.json("cluster config")["audience"], "friends");
    home.ok("publish early/file");
    home.ok("key create --s3");
    assert_eq!(home.status("/metrics", &wide), 401);

    // An older login has no record of its password, so only the changelog's step ends it.
    home.ok("user passwd wide <<< second secret");
    home.ok("stat docs/note.txt --profile old");
    let findings = home.findings("access");
    assert!(
        findings.contains("wide can read") && findings.contains("\\\"backup\\\""),
        "{findings}"
    );
    home.ok("user set wide --restricted");
    home.fails("stat docs/note.txt --profile old", "docs");
    home.daemon.wait_until("its end", || !home.findings("access").contains("wide can read"));
    home.ok("user passwd wide --revoke-keys <<< third secret");
    home.fails("ls --profile old", "token");
}

#[test]
fn a_new_bucket_has_thirty_days_of_trash_at_both_levels_and_an_old_one_is_a_finding() {
    let home = Home::start(&format!("{} && {SETUP}", released_directory(7)), &FLAGS);
    let period =
        |bucket: &str| home.json(&format!("bucket show {bucket}"))["trash_period_ms"].take();
    for level in [7, 8] {
        home.ok(&format!("bucket create made{level}"));
        home.daemon.retry(&format!("PUT /api/v1/objects/written{level}/file"), "words");
        home.daemon.retry(&format!("MKCOL /dav/drive{level}"), "");
        for bucket in ["made", "written", "drive"].map(|it| format!("{it}{level}")) {
            assert_eq!(period(&bucket), NEW_TRASH_MS, "{bucket}");
        }
        home.ok(&format!("bucket create brief{level} --keep-deleted default"));
        assert_eq!(period(&format!("brief{level}")), 3_600_000);
        if level == 7 {
            home.ok("cluster remove desk --force");
            home.ok("cluster upgrade");
        }
    }
    home.daemon.wait_until("the finding", || home.findings("trash-period").contains("brief8"));
    let findings = home.findings("trash-period");
    assert!(findings.contains("brief7") && !findings.contains("made"), "{findings}");
    for command in findings.split('`').filter_map(|it| it.strip_prefix("shoal ")) {
        home.ok(command);
    }
    home.daemon.wait_until("its end", || home.findings("trash-period").is_empty());
}
