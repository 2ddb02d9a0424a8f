//! Tests that a compressed backup and the rescue copy recognise the rows that the state machine writes.

use bytes::Bytes;
use protocol_base::format::encode;
use protocol_base::{ClusterId, Prng};

use super::keys::table;
use super::name::ContentType;
use super::rescue::is_revealing;
use super::s3::{self, Attributes, VersionId};
use super::testing::{World, object, put, upload, user};
use super::{DisplayName, FeatureLevel, Op, Precondition};
use crate::backup::{
    BackupDecoder, BackupEncoder, BackupHeader, OBJECT_TABLES, Rows, take_aligned,
};

const OBJECTS: usize = 1_000;

fn world_with_s3_objects() -> World {
    let (mut world, session) = World::founded();
    let mut prng = Prng::new(1);
    for number in 0..OBJECTS as u64 {
        let name = object("docs", &format!("file-{}", number * 7_919 % 100_000));
        world.pass(3);
        world.user("ann", put(&name, upload(session, number), Precondition::default())).unwrap();
        let version = world.version(&name).unwrap();
        let md5 = Some(std::array::from_fn(|_| prng.next_u64().to_le_bytes()[0]));
        let attributes = Attributes { id: Some(VersionId::NULL), md5, ..Attributes::default() };
        let key = s3::keys::attributes(&name.bucket, &name.key, version);
        world.map.insert(Bytes::from(key), encode("a row", &attributes, usize::MAX).unwrap());
        let key = s3::keys::alias(&name.bucket, &name.key, VersionId::NULL);
        world.map.insert(Bytes::from(key), encode("a row", &version, usize::MAX).unwrap());
    }
    world
}

#[test]
fn an_object_takes_little_more_than_its_hashes() {
    let world = world_with_s3_objects();
    let rows_of = |table: u8| -> Rows {
        world.map.clone().into_iter().filter(|(key, _)| key[0] == table).collect()
    };
    let mut pages = vec![rows_of(table::UPLOAD), rows_of(table::OWNED)];
    let mut tables = OBJECT_TABLES.map(rows_of);
    let mut expected = [pages.concat(), tables.concat()].concat();
    assert_eq!(expected.len(), 6 * OBJECTS);
    while tables.iter().any(|rows| !rows.is_empty()) {
        pages.push(take_aligned(&mut tables));
    }

    let header = BackupHeader {
        level: FeatureLevel::LATEST,
        cluster: ClusterId::from_bytes([7; 16]),
        name: DisplayName::new("reef").unwrap(),
        index: world.index,
        created: world.at,
        grace_ms: 0,
    };
    let (mut encoder, start) = BackupEncoder::start(header).unwrap();
    let mut file = start.to_vec();
    for page in pages {
        file.extend_from_slice(&encoder.compressed_rows(page).unwrap());
    }
    // The root is stored twice and the MD5 once, which makes 80 bytes.
    assert!(file.len() < 110 * OBJECTS, "{} bytes", file.len());
    let mut decoded = BackupDecoder::default().push(&file).unwrap();
    decoded.sort();
    expected.sort();
    assert!(decoded == expected);
}

#[test]
fn whatever_discards_a_name_or_a_version_removes_a_revealing_row() {
    let (mut world, session) = World::founded();
    let name = object("docs", "file");
    let write = |number| put(&name, upload(session, number), Precondition::default());
    let relabel = Op::SetObject {
        bucket: name.bucket.clone(),
        key: name.key.clone(),
        tags: None,
        content_type: Some(ContentType::new("text/plain").unwrap()),
        public: None,
        precondition: Precondition::default(),
    };
    let keep_one = Op::SetBucket {
        name: name.bucket.clone(),
        owner: None,
        keep_versions: Some(Some(1)),
        quota_bytes: None,
        quota_objects: None,
    };
    for (case, op, reveals) in [
        ("a setting", keep_one, false),
        ("a new object", write(1), false),
        ("an overwrite", write(2), true),
        ("new labels", relabel, true),
        ("a closed session", Op::CloseSession { session }, false),
        ("a removed user", Op::RemoveUser { name: user("bob") }, true),
    ] {
        let before = world.map.clone();
        if matches!(op, Op::Put { .. } | Op::SetObject { .. }) {
            world.user("ann", op).unwrap();
        } else {
            world.system(op).unwrap();
        }
        let mut removed = before.keys().filter(|key| !world.map.contains_key(*key));
        assert_eq!(removed.any(|key| is_revealing(key)), reveals, "{case}");
    }
}
