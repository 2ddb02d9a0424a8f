//! Tests of published folders.

use std::collections::BTreeSet;

use protocol_base::Prng;
use protocol_base::limits::BUCKET_SCAN_STEP;
use protocol_metadata::metadata::policy::PublicAccessBlock;
use protocol_metadata::metadata::{Access, BucketSetting, SettingRefusal};
use protocol_samples::ops;

use super::*;
use crate::cluster::grant;

/// No key outside `published` may be listed or readable, and after the scan all others must be.
/// Returns the listed keys.
fn check_catalog(cluster: &Cluster, keys: &[String], published: &[&str]) -> BTreeSet<String> {
    let state = &cluster.state;
    let rows = query::published(state, None, 1000).unwrap().into_iter();
    let rows = rows.filter(|(_, row)| query::is_listed(state, row).unwrap());
    let listed: BTreeSet<String> = rows.map(|(_, row)| row.name.key.into()).collect();
    assert_eq!(listed.len() as u64, query::catalog(state).unwrap().entries);
    let is_scanning = query::is_scanning(state, &name("docs")).unwrap();
    for key in keys {
        let is_published = published.iter().any(|prefix| key.starts_with(prefix));
        if !(is_published && is_scanning) {
            let is_readable = query::is_public(state, &root(&format!("docs/{key}"))).unwrap();
            assert_eq!([listed.contains(key), is_readable], [is_published; 2], "{key}");
        }
    }
    listed
}

#[test]
fn nested_folders_match_a_model_during_and_after_their_scans() {
    const FOLDERS: [&str; 4] = ["", "a/", "a/b/", "ab/"];
    let mut cluster = Cluster::new();
    let keys = (0..2 * BUCKET_SCAN_STEP + 40).map(|it| format!("{}{it}", FOLDERS[it % 4]));
    let keys: Vec<String> = keys.collect();
    for key in &keys {
        cluster.put("bob", &format!("docs/{key}")).unwrap();
    }
    let mut prng = Prng::new(1);
    let mut published: Vec<&str> = Vec::new();
    let mut listed = BTreeSet::<String>::new();
    for _ in 0..100 {
        let folder = FOLDERS[prng.index(4).unwrap()];
        let is_nested = published.iter().any(|it| *it != folder && folder.starts_with(it));
        match prng.below(5) {
            0 => {
                cluster.admin(publish(folder, true));
                published.push(folder);
            }
            1 | 2 => {
                assert_eq!(cluster.run("bob", publish(folder, false)).is_err(), is_nested);
                published.retain(|it| is_nested || !it.starts_with(folder));
                listed.retain(|it| is_nested || !it.starts_with(folder));
            }
            3 => _ = cluster.admin(Op::ScanBucket { bucket: name("docs") }),
            _ => {
                let key = &keys[prng.index(keys.len()).unwrap()];
                cluster.put("bob", &format!("docs/{key}")).unwrap();
            }
        }
        let before = std::mem::replace(&mut listed, check_catalog(&cluster, &keys, &published));
        assert!(before.is_subset(&listed), "followers would see a withdrawal");
    }
}

#[test]
fn a_file_is_public_only_while_it_is_in_the_folder() {
    let mut cluster = Cluster::new();
    cluster.admin(publish("a/", true));
    cluster.put("bob", "docs/x").unwrap();
    for (from, to, is_public) in [("docs/x", "docs/a/x", true), ("docs/a/x", "docs/a", false)] {
        let to = object(to);
        cluster.admin(ops::rename(object(from), to.clone()));
        let current = query::object(&cluster.state, &to.bucket, &to.key).unwrap().unwrap();
        assert_eq!(query::is_object_public(&cluster.state, &to, &current), Ok(is_public));
        let withdrawal = cluster.run("bob", ops::set_public(to.bucket, to.key, false));
        assert_eq!(withdrawal.is_err(), is_public);
    }
}

#[test]
fn a_later_folder_with_the_name_of_a_moved_or_deleted_one_is_private() {
    let delete = |key: &str| Op::Delete {
        bucket: name("docs"),
        key: name(key),
        precondition: Default::default(),
    };
    let rename =
        |key: &str| ops::rename(object(&format!("docs/{key}")), object(&format!("docs/z{key}")));
    for remove in [delete, rename] {
        let mut cluster = Cluster::new();
        for folder in ["a/b/", "a/"] {
            cluster.admin(publish(folder, true));
        }
        let keys = [("a/x", 2), ("a/b/x", 1), ("a/", 0)];
        for (key, _) in keys {
            cluster.put("bob", &format!("docs/{key}")).unwrap();
        }
        for (key, folders_left) in keys {
            cluster.admin(remove(key));
            assert_eq!(
                query::public_folders(&cluster.state, &name("docs")).unwrap().len(),
                folders_left
            );
        }
        cluster.put("bob", "docs/a/b/x").unwrap();
        check_catalog(&cluster, &["a/b/x".to_owned()], &[]);
    }
}

#[test]
fn the_owner_publishes_unless_public_access_is_blocked() {
    let mut cluster = Cluster::new();
    cluster.admin(grant("docs", "ann", Access::Write));
    assert_eq!(cluster.run("ann", publish("a/", true)).unwrap_err().kind(), Kind::Denied);
    for bad in ["a", &"a/".repeat(17)] {
        assert_eq!(cluster.run("bob", publish(bad, true)).unwrap_err().kind(), Kind::Invalid);
    }
    cluster.run("bob", publish("a/", true)).unwrap();
    let block = PublicAccessBlock { block_public_acls: true, ..PublicAccessBlock::default() };
    let setting = BucketSetting::PublicAccessBlock(Some(block));
    let block = Op::Setting(SettingOp::Bucket { name: name("docs"), setting });
    assert_refused(&mut cluster, block.clone(), SettingRefusal::Published);
    // A new bucket of the same name has no published folder.
    cluster.admin(Op::RemoveBucket { name: name("docs") });
    cluster.admin(Op::CreateBucket { name: name("docs") });
    cluster.admin(block);
    let refusal = SettingRefusal::PublicAccessBlocked;
    assert_eq!(cluster.run("admin", publish("a/", true)), Err(refusal.into()));
}
