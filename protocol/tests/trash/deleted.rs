//! Trash periods, listings, and restoring or discarding a deleted object.

use protocol_base::limits::{NEW_TRASH_MS, PURGE_STEP, TRASH_SCAN_KEYS};
use protocol_metadata::metadata::s3::{
    BucketChange, Expiration, LifecycleRule, S3Refusal, VersionChange,
};
use protocol_metadata::metadata::trash::{self, Deleted, Page, Scope, TrashOp, TrashRefusal};
use protocol_metadata::metadata::{Access, BucketSetting, Op, Outcome, Refusal, SettingOp, query};

use super::{cluster, delete, everything, keep_deleted, limit, run, versions, write};
use crate::cluster::{Cluster, LATEST, grant, name, object};
use crate::s3::store::{DAY_MS, change, configure};

fn page(cluster: &Cluster, bucket: &str, scope: &Scope, delimiter: Option<&str>) -> Page<Deleted> {
    trash::list(&cluster.state, &name(bucket), scope, delimiter, cluster.now).unwrap()
}

/// Returns the milliseconds left for each deleted object.
fn left(cluster: &Cluster, bucket: &str) -> Vec<Option<u64>> {
    let rows = page(cluster, bucket, &everything(), None).rows.into_iter();
    rows.map(|(_, it)| it.left.map(|left| left.as_millis().try_into().unwrap())).collect()
}

fn trashed(cluster: &mut Cluster, target: &str) -> (u64, u64) {
    (write(cluster, target, "one"), delete(cluster, target))
}

#[test]
fn a_deleted_object_is_kept_for_exactly_the_period_of_its_bucket() {
    let mut cluster = cluster();
    keep_deleted(&mut cluster, "docs", Some(30 * DAY_MS)).unwrap();
    let upload = cluster.upload();
    trashed(&mut cluster, "docs/a");
    cluster.pass(30 * DAY_MS - 1);
    assert_eq!(left(&cluster, "docs"), [Some(1)]);
    let contents = query::contents(&cluster.state, None, None, (10, 100)).unwrap().entries;
    assert!(!contents[0].is_deleted, "fsck and loss reports cover it");
    cluster.pass(1);
    assert!(versions(&cluster, "docs/a").is_empty() && cluster.is_freed(upload));
}

#[test]
fn a_longer_period_protects_the_trash_and_a_shorter_one_spares_it() {
    let mut cluster = Cluster::at_level(2);
    trashed(&mut cluster, "docs/from-level-2");
    cluster.raise_level(LATEST);
    cluster.pass(400);
    trashed(&mut cluster, "docs/later");
    keep_deleted(&mut cluster, "docs", Some(10_000)).unwrap();
    assert_eq!(left(&cluster, "docs"), [Some(9600), Some(10_000)]);
    cluster.pass(5000);
    keep_deleted(&mut cluster, "docs", Some(2000)).unwrap();
    trashed(&mut cluster, "docs/newest");
    assert_eq!(left(&cluster, "docs"), [Some(4600), Some(5000), Some(2000)]);
    cluster.pass(4600);
    assert_eq!(left(&cluster, "docs"), [Some(400)]);
}

#[test]
fn blocks_outlast_the_grace_period_even_if_the_trash_does_not() {
    let mut cluster = cluster();
    cluster.admin(Op::SetCluster { name: None, replicas: None, grace_ms: Some(5000) });
    keep_deleted(&mut cluster, "docs", Some(1000)).unwrap();
    let upload = cluster.upload();
    trashed(&mut cluster, "docs/a");
    cluster.pass(1000);
    assert!(versions(&cluster, "docs/a").is_empty() && !cluster.is_freed(upload));
    cluster.pass(5000);
    assert!(cluster.is_freed(upload));
}

#[test]
fn time_left_runs_between_ticks_and_ignores_a_jump_of_the_wall_clock() {
    let mut cluster = cluster();
    keep_deleted(&mut cluster, "docs", Some(DAY_MS)).unwrap();
    trashed(&mut cluster, "docs/a");
    cluster.now = cluster.now.after_millis(60_000);
    assert_eq!(left(&cluster, "docs"), [Some(DAY_MS - 60_000)]);
    cluster.now = cluster.now.after_millis(400 * DAY_MS);
    assert_eq!(left(&cluster, "docs"), [Some(DAY_MS - protocol_base::limits::CLOCK_TICK_MS)]);
}

#[test]
fn only_the_owner_of_a_native_bucket_sets_a_period() {
    let mut cluster = cluster();
    let refusal = keep_deleted(&mut cluster, "box", Some(DAY_MS));
    assert_eq!(refusal, Err(TrashRefusal::Unversioned(name("box")).into()));
    cluster.set_versioning(true);
    let refusal = keep_deleted(&mut cluster, "box", Some(DAY_MS));
    assert_eq!(refusal, Err(TrashRefusal::Versioned(name("box")).into()));
    for period in [999, 3651 * DAY_MS] {
        let refusal = keep_deleted(&mut cluster, "docs", Some(period));
        assert!(matches!(refusal, Err(Refusal::Invalid { .. })), "{period}");
    }
    cluster.admin(grant("docs", "ann", Access::Write));
    let setting = BucketSetting::KeepDeleted(Some(1000));
    let refusal =
        cluster.run("ann", Op::Setting(SettingOp::Bucket { name: name("docs"), setting }));
    assert!(matches!(refusal, Err(Refusal::Denied { .. })), "{refusal:?}");
}

#[test]
fn a_versioned_trash_has_a_deadline_only_by_a_lifecycle_rule() {
    let mut cluster = cluster();
    cluster.set_versioning(true);
    trashed(&mut cluster, "box/a");
    write(&mut cluster, "box/live", "one");
    assert_eq!(left(&cluster, "box"), [None]);
    let rule =
        LifecycleRule { enabled: true, noncurrent_days: Some(2), ..LifecycleRule::default() };
    cluster.s3(configure(BucketChange::Lifecycle(vec![rule]))).unwrap();
    cluster.pass(DAY_MS);
    assert_eq!(left(&cluster, "box"), [Some(DAY_MS)]);
}

#[test]
fn pages_list_each_key_and_folder_once() {
    let mut cluster = cluster();
    cluster.set_versioning(true);
    for bucket in ["docs", "box"] {
        for key in ["a", "a/", "a/b/c", "a/d", "ab", "z/y"] {
            trashed(&mut cluster, &format!("{bucket}/{key}"));
        }
        for key in ["live/x", "z/"] {
            write(&mut cluster, &format!("{bucket}/{key}"), "one");
        }
        for (prefix, delimiter, expected) in [
            ("", None, "a a/ a/b/c a/d ab z/y"),
            ("", Some("/"), "a a/ ab z/"),
            ("a/", Some("/"), "a/ a/b/ a/d"),
            ("a\0", None, ""),
        ] {
            let (mut listed, mut next) = (Vec::new(), Some(String::new()));
            while let Some(start) = next {
                let scope = Scope { prefix: prefix.to_owned(), start, limit: 1 };
                let page = page(&cluster, bucket, &scope, delimiter);
                listed
                    .extend(page.rows.iter().map(|(key, _)| key.to_string()).chain(page.prefixes));
                next = page.next;
            }
            assert_eq!(listed.join(" "), expected, "{bucket}/{prefix}");
        }
    }
}

#[test]
fn a_page_of_a_versioned_bucket_examines_a_bounded_number_of_keys() {
    let mut cluster = cluster();
    cluster.set_versioning(true);
    for number in 0..TRASH_SCAN_KEYS {
        write(&mut cluster, &format!("box/{number:05}"), "one");
    }
    trashed(&mut cluster, "box/last");
    let first = page(&cluster, "box", &everything(), None);
    assert_eq!((first.rows.len(), first.next.as_deref()), (0, Some("last")));
}

#[test]
fn undeleting_needs_no_quota_and_replaces_nothing() {
    let mut cluster = cluster();
    let older = write(&mut cluster, "docs/a", "older");
    let (version, _) = trashed(&mut cluster, "docs/a");
    let before = versions(&cluster, "docs/a").split_off(1);
    limit(&mut cluster, None, Some(2));
    let undelete = |version| TrashOp::Undelete { name: object("docs/a"), version };
    assert_eq!(run(&mut cluster, undelete(older)), Err(TrashRefusal::Changed.into()));
    run(&mut cluster, undelete(version)).unwrap();
    let again = run(&mut cluster, undelete(version));
    assert!(matches!(again, Err(Refusal::PreconditionFailed { .. })), "{again:?}");
    cluster.pass(DAY_MS);
    assert_eq!(versions(&cluster, "docs/a"), before);
}

#[test]
fn an_undeleted_object_is_private_and_outlives_the_rule_that_expired_it() {
    let mut cluster = cluster();
    cluster.set_versioning(true);
    let id = cluster.write("a");
    cluster.s3(change("a", id, VersionChange::PublicRead(true))).unwrap();
    let undelete = TrashOp::Undelete { name: object("box/a"), version: id.0 };
    delete(&mut cluster, "box/a");
    run(&mut cluster, undelete.clone()).unwrap();
    let restored = cluster.find("a", None).unwrap();
    assert!(restored.id() == id && !restored.attributes.public_read);

    let expiration = Some(Expiration::Days(1));
    let rule = LifecycleRule { enabled: true, expiration, ..LifecycleRule::default() };
    cluster.s3(configure(BucketChange::Lifecycle(vec![rule]))).unwrap();
    cluster.pass(2 * DAY_MS);
    delete(&mut cluster, "box/a");
    run(&mut cluster, undelete).unwrap();
    assert_eq!(cluster.find("a", None).unwrap().object.modified, cluster.now);
}

#[test]
fn discarding_frees_the_quota_and_lets_the_bucket_go() {
    let mut cluster = cluster();
    keep_deleted(&mut cluster, "docs", Some(DAY_MS)).unwrap();
    let upload = cluster.upload();
    let (_, stale) = trashed(&mut cluster, "docs/a");
    let live = (0..PURGE_STEP).map(|_| write(&mut cluster, "docs/a", "one")).max().unwrap();
    let discard = |marker| TrashOp::Discard { name: object("docs/a"), marker };
    assert_eq!(run(&mut cluster, discard(live)), Err(TrashRefusal::Changed.into()));
    let marker = delete(&mut cluster, "docs/a");
    assert_eq!(run(&mut cluster, discard(stale)), Err(TrashRefusal::Changed.into()));
    let remove = Op::RemoveBucket { name: name("docs") };
    assert!(matches!(cluster.run("bob", remove.clone()), Err(Refusal::BucketNotEmpty { .. })));
    for expected in [true, false] {
        let outcome = run(&mut cluster, discard(marker));
        assert!(matches!(outcome, Ok(Outcome::Purged { more, .. }) if more == expected));
    }
    assert_eq!(cluster.run("bob", remove), Ok(Outcome::Done));
    assert!(!cluster.is_freed(upload));
    cluster.pass(1000);
    assert!(cluster.is_freed(upload));
    write(&mut cluster, "docs/b", "one");
    assert_eq!(trash::own_period(&cluster.state, &name("docs")), Ok(Some(NEW_TRASH_MS)));
}

#[test]
fn a_new_native_bucket_stores_thirty_days_from_level_8_and_an_older_one_is_reported() {
    for (level, stored) in [(7, None), (8, Some(NEW_TRASH_MS))] {
        let mut cluster = Cluster::at_level(level).with_bucket(false);
        cluster.run("bob", Op::CreateBucket { name: name("made") }).unwrap();
        trashed(&mut cluster, "written/a");
        cluster.pass(2000);
        assert_eq!(versions(&cluster, "written/a").is_empty(), stored.is_none());
        // `docs` dates from level 1, and `box` was created over S3.
        let periods = ["made", "written", "docs", "box"]
            .map(|bucket| trash::own_period(&cluster.state, &name(bucket)).unwrap());
        assert_eq!(periods, [stored, stored, None, None]);

        let short = |cluster: &Cluster| trash::short_periods(&cluster.state, 2, 10).unwrap();
        let expected = if stored.is_some() { &["docs"][..] } else { &["docs", "made"] };
        assert_eq!(short(&cluster), Vec::from_iter(expected.iter().map(|it| name(it))));
        keep_deleted(&mut cluster, "docs", Some(1000)).unwrap();
        assert!(!short(&cluster).contains(&name("docs")), "its owner chose a period");
        cluster.admin(Op::SetCluster { name: None, replicas: None, grace_ms: Some(NEW_TRASH_MS) });
        assert_eq!(short(&cluster), []);
    }
}

#[test]
fn a_locked_version_cannot_be_discarded() {
    let mut cluster = Cluster::new().with_bucket(true);
    let held = cluster.write("a");
    cluster.s3(change("a", held, VersionChange::LegalHold(true))).unwrap();
    let marker = delete(&mut cluster, "box/a");
    let refusal = run(&mut cluster, TrashOp::Discard { name: object("box/a"), marker });
    assert_eq!(refusal, Err(S3Refusal::Locked.into()));
}
