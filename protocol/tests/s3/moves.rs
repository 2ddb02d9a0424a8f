//! Tests of object moves and shared content.

use protocol_metadata::metadata::s3::{Assembly, VersionChange, VersionId};
use protocol_metadata::metadata::{ObjectName, Op, Precondition, Refusal, query};
use protocol_samples::ops;

use super::store::{DAY_MS, change, delete};
use crate::cluster::{Applied, Cluster, LATEST, name, object, root};

impl Cluster {
    fn rename(&mut self, from: &str, to: &str) -> Applied {
        let (from, to) = (object(from), object(to));
        self.run("bob", ops::rename(from, to))
    }

    /// Returns the version numbers of an object, newest first.
    fn numbers(&self, target: &str) -> Vec<u64> {
        let ObjectName { bucket, key } = object(target);
        let versions = query::versions(&self.state, &bucket, &key, None, 1000).unwrap();
        versions.iter().map(|version| version.version).collect()
    }

    fn put_numbered(&mut self, target: &str) -> u64 {
        self.put("bob", target).unwrap();
        self.index
    }

    /// Returns a bucket's objects, versions and bytes.
    fn counts(&self, bucket: &str) -> (u64, u64, u64) {
        let bucket = query::bucket(&self.state, &name(bucket)).unwrap().unwrap();
        (bucket.objects, bucket.versions, bucket.bytes)
    }
}

#[test]
fn a_rename_keeps_the_histories_of_both_names() {
    let mut cluster = Cluster::new().with_bucket(false);
    let uploads_and_numbers = ["docs/a", "docs/c", "docs/a", "docs/a"]
        .map(|target| (cluster.upload(), cluster.put_numbered(target)));
    let [first, other, second, _] = uploads_and_numbers.map(|(_, number)| number);
    cluster.rename("docs/a", "docs/c").unwrap();
    let expected = [cluster.index, second, other, first];
    cluster.pass(DAY_MS);
    assert_eq!(cluster.numbers("docs/c"), expected);
    assert!(cluster.numbers("docs/a").is_empty());
    assert_eq!(cluster.counts("docs"), (1, 4, 4));
    assert!(uploads_and_numbers.iter().all(|(upload, _)| !cluster.is_freed(*upload)));
}

#[test]
fn a_history_with_a_marker_from_an_earlier_level_moves_back_whole() {
    let mut cluster = Cluster::at_level(2).with_bucket(false);
    let first = cluster.put_numbered("docs/a");
    cluster.rename("docs/a", "docs/c").unwrap();
    let moved = cluster.index;
    cluster.raise_level(LATEST);
    cluster.put_numbered("docs/c");
    cluster.rename("docs/c", "docs/a").unwrap();
    let expected = [cluster.index, moved, first];
    cluster.pass(DAY_MS);
    assert_eq!(cluster.numbers("docs/a"), expected);
    assert_eq!(cluster.counts("docs"), (1, 3, 3));
}

#[test]
fn a_move_that_would_discard_versions_is_refused() {
    let mut cluster = Cluster::new().with_bucket(false);
    let numbers = [cluster.put_numbered("docs/a"), cluster.put_numbered("docs/a")];
    cluster.put_numbered("few/other");
    cluster.admin(ops::keep_versions(name("few"), Some(1)));
    for target in ["box/a", "few/a"] {
        let refusal = cluster.rename("docs/a", target).unwrap_err();
        assert!(matches!(&refusal, Refusal::Invalid { detail } if detail.contains("keeps 1")));
        assert_eq!(cluster.numbers("docs/a"), [numbers[1], numbers[0]]);
    }
}

#[test]
fn a_move_is_refused_if_newer_versions_in_another_bucket_would_displace_its_own() {
    let mut cluster = Cluster::new().with_bucket(false);
    let targets = ["few/older", "docs/a", "docs/a", "few/newer"];
    let [_, first, second, _] = targets.map(|target| cluster.put_numbered(target));
    cluster.admin(ops::keep_versions(name("few"), Some(2)));
    let refusal = cluster.rename("docs/a", "few/newer").unwrap_err();
    assert!(matches!(&refusal, Refusal::Invalid { detail } if detail.contains("keeps 2")));
    assert_eq!(cluster.numbers("docs/a"), [second, first]);
    cluster.rename("docs/a", "few/older").unwrap();
    assert_eq!(cluster.numbers("few/older"), [cluster.index, first]);
}

#[test]
fn moved_versions_keep_their_ids_and_become_private() {
    let mut cluster = Cluster::new().with_bucket(false);
    cluster.write("a");
    let null = VersionId(cluster.index);
    cluster.set_versioning(true);
    let public = cluster.write("a");
    cluster.s3(change("a", public, VersionChange::PublicRead(true))).unwrap();
    cluster.write("a");
    cluster.set_versioning(false);
    cluster.rename("box/a", "box/c").unwrap();
    assert_eq!(cluster.ids("c"), [VersionId::NULL, public, null]);
    let moved = cluster.find("c", Some(public)).unwrap().attributes;
    assert!(!moved.public_read && moved.md5.is_some());
    assert_eq!(cluster.ids("a"), []);
}

#[test]
fn a_history_with_a_locked_version_stays_under_its_name() {
    let mut cluster = Cluster::new().with_bucket(true);
    let held = cluster.write("a");
    cluster.s3(change("a", held, VersionChange::LegalHold(true))).unwrap();
    let before = cluster.find("a", Some(held));
    cluster.write("a");
    cluster.rename("box/a", "box/c").unwrap();
    cluster.pass(DAY_MS);
    assert_eq!((cluster.ids("a").len(), cluster.ids("c").len()), (3, 1));
    assert_eq!(cluster.find("a", Some(held)), before);
}

#[test]
fn the_last_reference_to_go_sets_the_deadline() {
    let mut cluster = Cluster::new().with_bucket(false);
    let upload = cluster.upload();
    cluster.put("bob", "docs/a").unwrap();
    let copy = ops::copy(object("docs/a"), object("box/a"));
    cluster.run("bob", copy).unwrap();
    let precondition = Precondition::default();
    cluster.run("bob", Op::Delete { bucket: name("docs"), key: name("a"), precondition }).unwrap();
    cluster.pass(800);
    cluster.s3(delete("a", None, false)).unwrap();
    cluster.pass(999);
    assert!(cluster.numbers("docs/a").is_empty() && !cluster.is_freed(upload));
    cluster.pass(1);
    assert!(cluster.is_freed(upload));
}

#[test]
fn the_part_list_is_a_root_of_its_version_and_of_its_upload() {
    let mut cluster = Cluster::at_level(2).with_bucket(false);
    let (mut put, manifest) = (cluster.new_put("a", 1), root("parts"));
    put.object.attributes.assembly = Some(Assembly { upload_id: 1, parts: 2, manifest });
    let id = put.upload;
    cluster.submit(put).unwrap();
    let entry = query::contents(&cluster.state, None, None, (1, 100)).unwrap().entries.remove(0);
    assert_eq!(query::roots_of(&cluster.state, &entry).unwrap().manifest, Some(manifest));

    cluster.raise_level(LATEST);
    cluster.rename("box/a", "box/c").unwrap();
    let upload = query::committed_upload(&cluster.state, id).unwrap().unwrap();
    assert_eq!(query::upload_roots(&cluster.state, id, &upload).unwrap().manifest, Some(manifest));
    cluster.s3(delete("c", None, false)).unwrap();
    cluster.pass(DAY_MS);
    assert!(!cluster.state.keys().any(|key| key[0] == b'#'));
}
