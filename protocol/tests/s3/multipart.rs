//! Tests of when the parts of a multipart upload are kept and when they are freed.

use protocol_base::limits::{S3_PART_BYTES_MIN, S3_UPLOAD_IDLE_MS};
use protocol_base::{OwnerId, WallTime};
use protocol_metadata::metadata::s3::{
    ListedPart, Origin, Part, PutObject, S3Op, S3Refusal, query, select_parts,
};
use protocol_metadata::metadata::{Op, Refusal};
use protocol_samples::ops;

use super::store::key;
use crate::cluster::{Cluster, name, root};

impl Cluster {
    pub(crate) fn start(&mut self, target: &str) -> u64 {
        self.s3(S3Op::CreateMultipart {
            name: key(target),
            object: Box::default(),
            checksum: None,
        })
        .unwrap();
        self.index
    }

    fn part(&mut self, id: u64, number: u32, size: u64) -> Result<OwnerId, Refusal> {
        let (upload, modified) = (self.upload(), WallTime::default());
        let part =
            Part { number, root: root("p"), size, upload, md5: [7; 16], checksum: None, modified };
        self.s3(S3Op::PutPart { name: key("a"), id, part }).map(|_| upload)
    }
}

#[test]
fn parts_outlive_their_session_until_they_are_replaced_or_the_upload_ends() {
    let mut cluster = Cluster::new().with_bucket(false);
    let (aborted, abandoned) = (cluster.start("a"), cluster.start("a"));
    let replaced = cluster.part(aborted, 1, 5).unwrap();
    let parts: Vec<_> =
        (1..=1100).map(|number| cluster.part(aborted, number, 5).unwrap()).collect();
    cluster.pass(S3_UPLOAD_IDLE_MS - 1);
    let idle = cluster.part(abandoned, 1, 5).unwrap();
    cluster.admin(Op::CloseSession { session: 2 });
    assert!(cluster.is_freed(replaced) && !cluster.is_freed(parts[0]));

    cluster.s3(S3Op::AbortMultipart { name: key("a"), id: aborted }).unwrap();
    cluster.pass(S3_UPLOAD_IDLE_MS - 1);
    assert!(parts.iter().all(|part| cluster.is_freed(*part)) && !cluster.is_freed(idle));
    cluster.pass(1);
    assert!(cluster.is_freed(idle));
    assert_eq!(cluster.s3_rows().len(), 1, "only the bucket's settings remain");
}

#[test]
fn completion_ends_the_upload_once() {
    let mut cluster = Cluster::new().with_bucket(false);
    let id = cluster.start("a");
    let (part, whole) = (cluster.part(id, 1, 10).unwrap(), cluster.upload());
    let put = PutObject { origin: Origin::Multipart(id), ..cluster.new_put("a", 1) };
    cluster.submit(put.clone()).unwrap();
    assert_eq!(cluster.submit(put), Err(Refusal::S3(S3Refusal::NoUpload)));
    assert_eq!(cluster.part(id, 2, 10), Err(Refusal::S3(S3Refusal::NoUpload)));
    cluster.pass(0);
    assert!(cluster.is_freed(part) && !cluster.is_freed(whole));
}

#[test]
fn parts_count_against_the_quota_and_go_with_their_bucket() {
    let mut cluster = Cluster::new().with_bucket(false);
    cluster.admin(ops::quota_bytes(name("box"), Some(100)));
    let (first, second) = (cluster.start("a"), cluster.start("a"));
    cluster.part(first, 1, 60).unwrap();
    let part = cluster.part(first, 1, 70).unwrap();
    assert!(matches!(cluster.part(second, 1, 31), Err(Refusal::QuotaExceeded { .. })));
    cluster.admin(Op::RemoveBucket { name: name("box") });
    cluster.pass(0);
    assert!(cluster.is_freed(part) && cluster.s3_rows().is_empty());
}

#[test]
fn the_listed_parts_must_be_ordered_uploaded_and_large_enough() {
    let mut cluster = Cluster::new().with_bucket(false);
    let id = cluster.start("a");
    for (number, size) in [(9, 1), (2, S3_PART_BYTES_MIN), (5, 1)] {
        cluster.part(id, number, size).unwrap();
    }
    let stored = query::parts(&cluster.state, id, 0, 10).unwrap();
    let select = |numbers: &[u32], md5| {
        let listed = |number: &u32| ListedPart {
            number: *number,
            etag: hex::encode([md5; 16]),
            checksum: None,
        };
        select_parts(&stored, &numbers.iter().map(listed).collect::<Vec<_>>())
            .map(|parts| parts.len())
    };
    assert_eq!(select(&[2, 9], 7), Ok(2));
    assert_eq!(select(&[2, 2], 7), Err(S3Refusal::InvalidPartOrder));
    assert_eq!(select(&[2, 3], 7), Err(S3Refusal::InvalidPart(3)));
    assert_eq!(select(&[2], 8), Err(S3Refusal::InvalidPart(2)));
    assert_eq!(select(&[2, 5, 9], 7), Err(S3Refusal::PartTooSmall(5)));
}
