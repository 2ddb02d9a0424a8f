//! `backup::BackupDecoder`: the result does not depend on how the input is split, and
//! compressed pages round-trip. `backup::appended`: additions round-trip, and a cut one is ignored.
#![no_main]

use protocol_base::record::checksum;
use protocol_metadata::backup::appended::{self, Additions, Changes};
use protocol_metadata::backup::{
    BackupDecoder, BackupEncoder, BackupError, BackupHeader, MAGIC, Rows,
};

fn read(file: &[u8], chunk_bytes: usize) -> Result<BackupHeader, BackupError> {
    let mut decoder = BackupDecoder::default();
    file.chunks(chunk_bytes).try_for_each(|chunk| decoder.push(chunk).map(drop))?;
    decoder.finish()
}

/// Frames the pieces between 0xfe bytes, because the fuzzer cannot guess a checksum.
fn sealed(input: &[u8]) -> Vec<u8> {
    let (mut file, mut sum) = (MAGIC.to_vec(), 0_u64);
    for payload in input.split(|byte| *byte == 0xfe) {
        sum = checksum(&[sum.to_be_bytes(), checksum(payload).to_be_bytes()].concat());
        file.extend([&(payload.len() as u32).to_be_bytes(), payload, &sum.to_be_bytes()].concat());
    }
    file
}

/// The payload of a header at feature level 4, and the separator that follows it.
const HEADER: &[u8] = b"\x01\x00\x04cluster-id-bytes\x04reef\x01\x01\x01\xfe";

/// Compresses the pieces between 0xfe bytes as keys and values.
fn round_trip(input: &[u8]) {
    let mut pieces = input.split(|byte| *byte == 0xfe).map(<[u8]>::to_vec);
    let mut rows = Rows::new();
    while let Some((key, value)) = pieces.next().zip(pieces.next()) {
        rows.push((key.into(), value.into()));
    }
    let header = read(&sealed(&[HEADER, &[1, 2]].concat()), usize::MAX).unwrap();
    let (mut encoder, start) = BackupEncoder::start(header).unwrap();
    let Ok(page) = encoder.compressed_rows(rows.clone()) else { return };
    rows.sort();
    assert_eq!(BackupDecoder::default().push(&[start, page].concat()), Ok(rows));
}

/// Appends the pieces between 0xfe bytes as keys and values, where an empty value is a removal.
fn append(input: &[u8]) {
    let base = read(&sealed(&[HEADER, &[1, 2]].concat()), usize::MAX).unwrap();
    let added = |bytes: &[u8]| -> Option<Rows> {
        let (_, pages) = Additions::decode(bytes, None).finish(base.clone(), Some(0)).ok()?;
        Some(pages.flatten().collect())
    };
    let mut pieces = input.split(|byte| *byte == 0xfe);
    let mut changes = Changes::new();
    while let Some((key, value)) = pieces.next().zip(pieces.next()) {
        changes.insert(
            [b"o", key].concat().into(),
            (!value.is_empty()).then(|| value.to_vec().into()),
        );
    }
    let part = appended::encode(base.index, base.clone(), changes.clone(), None).unwrap();
    let rows: Rows = changes.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    assert_eq!(added(&part), Some(rows.clone()));
    assert_eq!(added(&[&part[..], &part[..input.len() % part.len()]].concat()), Some(rows));
    added(input);
    for page in [[1, 1], [1, 3]] {
        let backup = sealed(&[HEADER, &page, input, &[0xfe, 1, 2]].concat());
        added(&[&part[..], &(backup.len() as u64).to_be_bytes(), &backup].concat());
    }
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    append(input);
    round_trip(input);
    let compressed_page = sealed(&[HEADER, &[1, 3], input].concat());
    for file in [input, &[MAGIC, input].concat(), &sealed(input), &compressed_page] {
        assert_eq!(read(file, 3), read(file, usize::MAX));
    }
});
