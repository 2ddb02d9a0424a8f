//! Tests that a compressed backup recognises the rows that the state machine writes for an object.

use bytes::Bytes;
use protocol_base::format::encode;
use protocol_base::{ClusterId, Prng};

use super::keys::table;
use super::s3::{self, Attributes, VersionId};
use super::testing::{World, object, put, upload};
use super::{DisplayName, FeatureLevel, Precondition};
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
        level: FeatureLevel::FILES,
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
