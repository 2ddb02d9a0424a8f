//! Upgrades the cluster of version 0.5, and follows the changelog's steps.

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
