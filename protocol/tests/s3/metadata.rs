//! Tests of replacing an object's user metadata.

use protocol_base::format::encode;
use protocol_metadata::metadata::s3::{S3Op, S3Refusal, UserMetadata, VersionChange};
use protocol_metadata::metadata::{Op, Precondition, Refusal};

use super::store::{change, key};
use crate::cluster::Cluster;

fn set(value: &str) -> S3Op {
    let metadata = UserMetadata::new([("k".to_owned(), value.to_owned())].into()).unwrap();
    S3Op::SetMetadata { name: key("a"), metadata, precondition: Precondition::default() }
}

#[test]
fn a_version_keeps_its_id_and_etag_and_is_protected_by_its_lock() {
    let mut cluster = Cluster::new().with_bucket(true);
    let id = cluster.write("a");
    let before = cluster.find("a", None).unwrap();
    assert!(cluster.run("ann", Op::S3(set("v"))).is_err());
    cluster.s3(set("v")).unwrap();
    let after = cluster.find("a", Some(id)).unwrap();
    assert_eq!(after.attributes.metadata.as_map()["k"], "v");
    assert_eq!((after.etag(), after.object.version), (before.etag(), cluster.index));
    assert_eq!(cluster.ids("a"), [id]);

    cluster.s3(change("a", id, VersionChange::LegalHold(true))).unwrap();
    assert_eq!(cluster.s3(set("w")), Err(Refusal::S3(S3Refusal::Locked)));
}

#[test]
fn the_encoding_is_unchanged() {
    let bytes = encode("a command", &set("v"), 100).unwrap();
    assert_eq!(bytes[..], *b"\x01\x0a\x03box\x01a\x01\x01k\x01v\0\0");
}
