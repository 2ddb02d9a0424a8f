//! A folder's activity, and the plan that undoes one of its rows.

use protocol_metadata::metadata::trash::activity::{self, Activity, Changes, Counts, Verdict};
use protocol_metadata::metadata::{Access, query};

use super::{cluster, delete, everything, keep_deleted, limit, rename, write, write_as};
use crate::cluster::{Cluster, grant, name, root};

fn changes(cluster: &Cluster, bucket: &str) -> Changes {
    let bucket = query::bucket(&cluster.state, &name(bucket)).unwrap().unwrap();
    let page = activity::changes(&cluster.state, &bucket, &everything(), cluster.now).unwrap();
    page.rows.into_iter().map(|(key, changes)| (key.into(), changes)).collect()
}

/// Describes each row as its user, and its added, changed, renamed and deleted files.
fn rows(activity: &Activity<'_>) -> Vec<String> {
    let describe = |row| {
        let Counts { added, changed, renamed, deleted, .. } = activity.count(row);
        let user = row.first().user.as_ref().map_or("unknown", |user| user.as_str());
        format!("{user} {added} {changed} {renamed} {deleted}")
    };
    activity.rows().iter().map(describe).collect()
}

#[test]
fn an_undo_keeps_the_work_before_and_after_its_row() {
    for bucket in ["docs", "box"] {
        let cluster = &mut cluster();
        cluster.set_versioning(true);
        cluster.admin(grant(bucket, "ann", Access::Write));
        keep_deleted(cluster, "docs", Some(86_400_000)).unwrap();
        cluster.pass(1000);
        let at = |key: &str| format!("{bucket}/{key}");
        let keys = ["a", "b", "c", "d", "e"];
        for key in keys {
            write(cluster, &at(key), key);
        }
        cluster.pass(120_000);
        write(cluster, &at("a"), "edited");
        cluster.pass(1000);
        let attack = keys.map(|key| write(cluster, &at(key), &format!("encrypted {key}")))[0];
        rename(cluster, &at("c"), &at("c.locked"));
        delete(cluster, &at("d"));
        cluster.pass(1000);
        write_as(cluster, "ann", &at("b"), "typed again");

        let changes = changes(cluster, bucket);
        let activity = Activity::new(&changes);
        let expected = ["ann 0 1 0 0", "bob 0 5 1 1", "bob 0 1 0 0", "bob 5 0 0 0"];
        assert_eq!(rows(&activity), expected, "{bucket}");
        let verdicts = activity.undo_row(attack).unwrap().verdicts;
        let restored = |key| {
            let Verdict::Revert { change, .. } = verdicts[key] else { panic!("{key} stays") };
            change.before
        };
        let contents = [Some("edited"), Some("c"), None, Some("d"), Some("e")];
        assert_eq!(["a", "c", "c.locked", "d", "e"].map(restored), contents.map(|it| it.map(root)));
        assert!(matches!(verdicts["b"], Verdict::Keep(_)));
    }
}

#[test]
fn edits_do_not_divide_the_upload_before_them() {
    let cluster = &mut cluster();
    for (count, text) in [(20, "new"), (3, "edited")] {
        cluster.pass(3000);
        for number in 0..count {
            write(cluster, &format!("docs/{number}"), text);
        }
    }
    assert_eq!(rows(&Activity::new(&changes(cluster, "docs"))), ["bob 0 3 0 0", "bob 20 0 0 0"]);
}

#[test]
fn a_change_is_listed_after_its_version_is_gone() {
    let cluster = &mut cluster();
    cluster.admin(grant("docs", "ann", Access::Write));
    limit(cluster, Some(1), None);
    for (user, text) in [("bob", "one"), ("ann", "two"), ("bob", "three")] {
        write_as(cluster, user, "docs/a", text);
        cluster.pass(120_000);
    }
    assert_eq!(
        rows(&Activity::new(&changes(cluster, "docs")))[..2],
        ["bob 0 1 0 0", "unknown 0 1 0 0"]
    );
}
