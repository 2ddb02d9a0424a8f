//! Golden vectors for S3 commands, results and rows. They must never change.

use protocol_base::WallTime;
use protocol_metadata::metadata::s3::*;
use protocol_metadata::metadata::{
    Actor, Command, Content, Due, DueEntry, Op, Precondition, Refusal, RequestId, Tags,
    encode_answer, upload_in,
};

use super::store::{change, configure, create, delete, key};
use crate::cluster::{Cluster, assert_golden, name, root};

fn commands(cluster: &Cluster) -> Vec<S3Op> {
    let pairs = || [("k".to_owned(), "v".to_owned())].into();
    let texts = |text: &str| vec![text.to_owned()];
    let (tags, metadata) = (Tags::new(pairs()).unwrap(), UserMetadata::new(pairs()).unwrap());
    let until = WallTime::from_unix_millis(86_400_000);
    let retention = Some(Retention { mode: RetentionMode::Governance, until });
    let checksum = Some(Checksum { algorithm: Algorithm::Crc32c, digest: vec![1, 2, 3, 4] });
    let attributes = Attributes {
        id: None,
        md5: Some([5; 16]),
        checksum: checksum.clone(),
        checksum_type: ChecksumType::Composite,
        assembly: Some(Assembly { upload_id: 300, parts: 2, manifest: root("m") }),
        headers: [("expires".to_owned(), "0".to_owned())].into(),
        metadata: metadata.clone(),
        public_read: true,
        retention,
        legal_hold: false,
    };
    let object = NewObject { content_type: name("a/b"), tags: tags.clone(), attributes };
    let condition = Condition {
        if_match: Some(EtagMatch::OneOf(texts("e"))),
        if_none_match: Some(EtagMatch::Any),
        size: Some(1),
        modified_s: Some(2),
    };
    let (upload_id, id) = (cluster.index + 2, VersionId(cluster.index + 4));
    let (upload, modified) = (upload_in(2, 900), WallTime::default());
    let part =
        Part { number: 3, root: root("p"), size: 4, upload, md5: [6; 16], checksum, modified };
    let cors = CorsRule {
        id: Some("c".to_owned()),
        origins: texts("*"),
        methods: texts("GET"),
        headers: texts("h"),
        expose: texts("e"),
        max_age_s: Some(3),
    };
    let rule = LifecycleRule {
        id: "l".to_owned(),
        enabled: true,
        filter: RuleFilter {
            prefix: "p".to_owned(),
            tags: pairs(),
            larger_than: Some(1),
            smaller_than: Some(9),
        },
        has_bare_prefix: false,
        expiration: Some(Expiration::Date(until)),
        noncurrent_days: Some(2),
        noncurrent_kept: Some(3),
        abort_days: None,
    };
    let default = DefaultRetention { mode: RetentionMode::Compliance, period: Period::Years(1) };
    let content =
        Content { root: root("n"), size: 1, content_type: name("a/b"), upload: upload_in(2, 901) };
    let put = |origin| S3Op::Put(Box::new(PutObject { origin, ..cluster.new_put("c", 1) }));
    vec![
        create(true),
        S3Op::CreateMultipart {
            name: key("a"),
            object: Box::new(object.clone()),
            checksum: Some((Algorithm::Sha256, ChecksumType::Composite)),
        },
        S3Op::PutPart { name: key("a"), id: upload_id, part },
        S3Op::Put(Box::new(PutObject { object, ..cluster.new_put("a", 1) })),
        change("a", id, VersionChange::Tags(tags.clone())),
        change("a", id, VersionChange::PublicRead(false)),
        change("a", id, VersionChange::Retention { retention, bypass: true }),
        change("a", id, VersionChange::LegalHold(true)),
        configure(BucketChange::Versioning { enabled: true }),
        configure(BucketChange::ObjectLock(Some(default))),
        configure(BucketChange::PublicRead(true)),
        configure(BucketChange::Cors(vec![cors])),
        configure(BucketChange::Lifecycle(vec![rule])),
        configure(BucketChange::Tags(tags.clone())),
        S3Op::NativePut(Box::new(NativePut {
            name: key("b"),
            content,
            tags,
            public: false,
            precondition: Precondition::absent(),
            create_bucket: true,
            metadata,
        })),
        put(Origin::Copy { name: key("a"), version: 1, is_current: true }),
        put(Origin::Multipart(300)),
        delete("a", None, false),
        S3Op::Delete { name: key("a"), version: Some(id), condition, bypass: true },
        S3Op::AbortMultipart { name: key("a"), id: 300 },
        S3Op::Expire {
            name: key("a"),
            revision: 300,
            expiry: Expiry::Version { version: 1, newest: 2 },
        },
        S3Op::Expire { name: key("a"), revision: 300, expiry: Expiry::Multipart(1) },
    ]
}

#[test]
fn encodings_are_unchanged() {
    let (mut cluster, mut lines) = (Cluster::at_level(2), Vec::new());
    cluster.now = WallTime::from_unix_millis(300);
    let due = DueEntry { at: cluster.now, due: Due::Multipart { name: key("a"), id: 300 } };
    let purge = Op::Purge { entries: vec![due] };
    for op in commands(&cluster).into_iter().map(Op::S3).chain([purge]) {
        let result = cluster.run("admin", op.clone());
        let command =
            Command { request: RequestId([3; 16]), at: cluster.now, actor: Actor::System, op };
        lines.push(format!("command {}", hex::encode(command.encode().unwrap())));
        lines.push(format!("result {}", hex::encode(encode_answer(&result).unwrap())));
    }
    for refusal in [
        S3Refusal::Locked,
        S3Refusal::LockNotEnabled,
        S3Refusal::LockNeedsVersioning,
        S3Refusal::NoVersion,
        S3Refusal::DeleteMarker,
        S3Refusal::TooManyUploads,
    ] {
        lines.push(format!("refusal {}", hex::encode(Refusal::S3(refusal).encode().unwrap())));
    }
    for (key, value) in cluster.s3_rows() {
        lines.push(format!(
            "row {} {} {}",
            char::from(key[0]),
            hex::encode(&key[1..]),
            hex::encode(value)
        ));
    }
    let checksum = Some(Checksum { algorithm: Algorithm::Sha1, digest: vec![9; 20] });
    let manifest = Manifest(vec![PartSummary { size: 300, checksum }]);
    let block = manifest.encode().unwrap();
    assert_eq!(Manifest::decode(&block), Ok(manifest));
    lines.push(format!("manifest {}", hex::encode(&block)));
    assert_golden(&lines, include_str!("golden.txt"));
}
