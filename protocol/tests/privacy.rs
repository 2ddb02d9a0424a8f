//! The defaults of feature level 8: private buckets, the first publication, and history and deleted
//! files that must gain no reader.

use protocol_base::limits::NEW_TRASH_MS;
use protocol_metadata::metadata::accounts::AccountOp;
use protocol_metadata::metadata::accounts::credential::{NewCredential, Scope, Secret};
use protocol_metadata::metadata::friends::{self, Audience, FriendRefusal};
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, BucketSetting, ObjectName, Op, SettingOp, query, trash,
};
use protocol_samples::ops;

use crate::cluster::{Cluster, assert_golden, command_line, grant, name, object, root};

fn set(bucket: &str, setting: BucketSetting) -> Op {
    Op::Setting(SettingOp::Bucket { name: name(bucket), setting })
}

fn publish_folder(prefix: &str) -> Op {
    Op::Setting(SettingOp::PublishFolder {
        bucket: name("docs"),
        prefix: name(prefix),
        public: true,
    })
}

fn versions(cluster: &Cluster, target: &str) -> usize {
    let ObjectName { bucket, key } = object(target);
    let all = query::versions(&cluster.state, &bucket, &key, None, 10).unwrap();
    all.iter().filter(|version| !version.is_delete_marker()).count()
}

fn catalog(cluster: &Cluster) -> Vec<String> {
    let rows = query::published(&cluster.state, None, 10).unwrap();
    assert_eq!(query::catalog(&cluster.state).unwrap().entries, rows.len() as u64);
    rows.into_iter().map(|(_, row)| row.name.key.into()).collect()
}

#[test]
fn an_unrestricted_user_reads_a_new_bucket_only_while_it_is_open() {
    let mut cluster = Cluster::new();
    let reads =
        |cluster: &Cluster| cluster.principal("bob").may_read(&cluster.state, &name("scans"));
    cluster.put("ann", "scans/a").unwrap();
    assert_eq!(reads(&cluster), Ok(false));
    cluster.run("bob", set("scans", BucketSetting::Open)).unwrap_err();
    cluster.run("ann", set("scans", BucketSetting::Open)).unwrap();
    assert_eq!(reads(&cluster), Ok(true));
    assert_eq!(cluster.principal("bob").may_read_root(&cluster.state, &root("scans/a")), Ok(false));
    cluster.run("ann", set("scans", BucketSetting::Private)).unwrap();
    assert_eq!(reads(&cluster), Ok(false));
    cluster.run("ann", Op::Setting(SettingOp::CreateHome)).unwrap();
    cluster.run("admin", set("home-ann", BucketSetting::Open)).unwrap_err();
}

#[test]
fn the_first_publication_needs_an_audience_unless_the_cluster_published_before() {
    let mut start = Cluster::at_level(7);
    start.put("bob", "docs/a/x").unwrap();
    start.pin("bob", "pinned");
    let publications = [
        ops::set_public(name("docs"), name("a/x"), true),
        publish_folder("empty/"),
        Op::Access(AccessOp::SetBucketPublic { bucket: name("docs"), public: true }),
        Op::SetPin { root: root("pinned"), public: true },
    ];
    for op in publications {
        let (mut silent, mut publisher) = (start.clone(), start.clone());
        publisher.run("bob", op.clone()).unwrap();
        publisher.raise_level(8);
        assert_eq!(friends::query::is_audience_pending(&publisher.state), Ok(false), "{op:?}");

        silent.raise_level(8);
        assert_eq!(silent.run("bob", op.clone()), Err(FriendRefusal::NoAudience.into()));
        // Only a cluster with this audience passes on the catalogs of others.
        assert_eq!(friends::query::audience(&silent.state), Ok(Audience::Everyone));
        silent.admin(Op::Setting(SettingOp::Audience(Audience::Friends)));
        silent.run("bob", op).unwrap();
    }
}

#[test]
fn a_move_leaves_the_history_for_30_days_if_it_would_gain_a_reader() {
    let read = |bucket| grant(bucket, "bob", Access::Read);
    for (settings, stays) in [
        (vec![], false),
        (vec![read("team")], true),
        (vec![read("team"), read("drafts")], false),
        (vec![set("team", BucketSetting::Open)], true),
        (vec![set("team", BucketSetting::Open), set("drafts", BucketSetting::Open)], false),
    ] {
        let mut cluster = Cluster::new();
        for target in ["drafts/offer", "drafts/offer", "team/other"] {
            cluster.put("ann", target).unwrap();
        }
        for op in settings.iter().cloned().chain([set("drafts", BucketSetting::KeepDeleted(None))])
        {
            cluster.run("ann", op).unwrap();
        }
        cluster.run("ann", ops::rename(object("drafts/offer"), object("team/offer"))).unwrap();
        let found = (versions(&cluster, "drafts/offer"), versions(&cluster, "team/offer"));
        assert_eq!(found, if stays { (2, 1) } else { (0, 2) }, "{settings:?}");
        let scope = trash::Scope { prefix: String::new(), start: String::new(), limit: 10 };
        let page = trash::list(&cluster.state, &name("drafts"), &scope, None, cluster.now).unwrap();
        let left = page.rows.first().and_then(|(_, deleted)| deleted.left);
        assert_eq!(left.map(|it| it.as_millis()), stays.then_some(NEW_TRASH_MS.into()));
        let checked = query::contents(&cluster.state, None, None, (10, u64::MAX)).unwrap().entries;
        assert!(checked.iter().all(|it| !it.is_deleted), "fsck must cover that history");
    }
}

#[test]
fn the_catalog_omits_a_desktops_trash_also_after_an_upgrade() {
    let mut cluster = Cluster::at_level(7);
    let trashed = "album/.Trash-1000/files/old";
    cluster.put("bob", &format!("docs/{trashed}")).unwrap();
    cluster.put("bob", "docs/album/kept").unwrap();
    cluster.run("bob", publish_folder("album/")).unwrap();
    assert_eq!(catalog(&cluster).len(), 2);
    cluster.raise_level(8);
    cluster.apply(Actor::System, Op::ScanBucket { bucket: name("docs") }).unwrap();
    assert_eq!(catalog(&cluster), ["album/kept"]);
    let (kept, deleted) = (object("docs/album/kept"), object("docs/album/.Trashes/kept"));
    cluster.run("bob", ops::rename(kept.clone(), deleted.clone())).unwrap();
    assert_eq!(catalog(&cluster), [""; 0]);
    cluster.run("bob", ops::rename(deleted, kept)).unwrap();
    assert_eq!(catalog(&cluster), ["album/kept"]);
}

#[test]
fn golden_encodings() {
    let issue = |secret, scope| {
        let new =
            NewCredential { user: name("admin"), secret, label: name("k"), ttl_ms: Some(5), scope };
        Op::from(AccountOp::Issue(Box::new(new)))
    };
    let mut cluster = Cluster::at_level(7);
    cluster.raise_level(8);
    let before = cluster.state.clone();
    let applied = [
        issue(Secret::Device([1; 32]), Some(Scope::OwnFiles)),
        set("docs", BucketSetting::Open),
        Op::Setting(SettingOp::HoldDeliveries(true)),
    ];
    let others = [
        issue(Secret::Login([2; 32]), Some(Scope::Admin)),
        issue(Secret::Token([3; 32]), Some(Scope::Metrics)),
        issue(Secret::Token([4; 32]), Some(Scope::Bucket(name("docs")))),
        AccountOp::LogOut.into(),
    ];
    let mut lines: Vec<_> = applied.iter().chain(&others).cloned().map(command_line).collect();
    for op in applied {
        cluster.admin(op);
    }
    let is_new = |key: &[u8]| !before.contains_key(key) && key.len() <= 10;
    let rows = cluster.state.iter().filter(|(key, _)| is_new(key) && !key[0].is_ascii_alphabetic());
    lines.extend(
        rows.map(|(key, value)| format!("row {} {}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("vectors/privacy.txt"));
}
