//! Golden vectors of the encrypted formats, and tests that every alteration is detected.
//!
//! A separate implementation of the specification computed the vectors.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{BackupDecryptor, BackupEncryptor, Cipher, DataKey, DecryptError, KeyError, Secret};
use crate::record::{RecordError, RecordHeader, StoredHeader, checksum};
use crate::{Cid, Codec, OwnerId};

const DATA_KEY: DataKey = DataKey::from_bytes([1; 32]);
const SALT: [u8; 32] = [2; 32];
const CHUNK_BYTES: usize = 64 << 10;
const BACKUP_HEADER_BYTES: usize = 58;

fn secret() -> Secret {
    Secret::parse(b"0123456789abcdef0123456789abcdef").unwrap()
}

fn other_secret() -> Secret {
    Secret::parse(&[9; 32]).unwrap()
}

fn cipher() -> Cipher {
    Cipher::new(DATA_KEY, [3; 16])
}

/// Returns a copy of `bytes` for each bit, with that bit flipped.
fn flips(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (0..8 * bytes.len()).map(|bit| {
        let mut altered = bytes.to_vec();
        altered[bit / 8] ^= 1 << (bit % 8);
        altered
    })
}

#[test]
fn a_secret_needs_32_bytes_and_ignores_final_line_breaks() {
    let digits = "a".repeat(64);
    for ending in ["\n", "\r\n", "\n\n"] {
        let file = format!("{digits}{ending}");
        assert_eq!(Secret::parse(file.as_bytes()), Secret::parse(digits.as_bytes()));
    }
    assert_ne!(Secret::parse(format!("{digits} ").as_bytes()), Secret::parse(digits.as_bytes()));
    // A binary key can end with the byte of a line break.
    assert_eq!(Secret::parse(&[b'\n'; 33]).unwrap().0, [b'\n'; 32]);
    assert_eq!(Secret::parse(&[7; 31]), Err(KeyError::TooShort(31)));
    assert_eq!(Secret::parse(&vec![7; (64 << 10) + 1]), Err(KeyError::TooLong));
}

#[test]
fn keys_are_not_printed() {
    assert_eq!(
        format!("{:?} {DATA_KEY:?} {:?}", secret(), cipher()),
        "Secret(..) DataKey(..) Cipher(..)"
    );
}

#[test]
fn a_wrapped_key_matches_its_golden_vector() {
    let file = DATA_KEY.wrap(&secret(), SALT);
    let golden = [
        "53484f414c4b455901",
        &"02".repeat(32),
        "3615976fd585d6a88356fc4216b2504ba9fb268aee06989a7d9daee2d79fa314",
        "60d7c278708809383173acdce5821d32",
        "d4129214a1ac6d3e",
    ];
    assert_eq!(hex::encode(&file), golden.concat());
    assert_eq!(DataKey::from_wrapped(&file, &secret()), Ok(DATA_KEY));
}

#[test]
fn a_wrong_secret_differs_from_a_damaged_file() {
    let file = DATA_KEY.wrap(&secret(), SALT);
    assert_eq!(DataKey::from_wrapped(&file, &other_secret()), Err(KeyError::WrongSecret));
    for altered in flips(&file).chain((0..file.len()).map(|end| file[..end].to_vec())) {
        assert_eq!(DataKey::from_wrapped(&altered, &secret()), Err(KeyError::Damaged));
    }
    let mut newer = b"SHOALKEY\x02 and more".to_vec();
    newer.extend(checksum(&newer).to_be_bytes());
    assert_eq!(DataKey::from_wrapped(&newer, &secret()), Err(KeyError::Version(2)));
}

#[test]
fn a_value_matches_its_golden_vector_and_opens_only_under_its_key() {
    let stored = cipher().seal_value("metadata", b"key", b"value");
    let golden = ["3fb9a4b103", &"03".repeat(16), "83e3dd199e35ca9354c235be1dcbd7ae"];
    assert_eq!(hex::encode(&stored), golden.concat());

    let restarted = Cipher::new(DATA_KEY, [4; 16]);
    let open =
        |table, key: &[u8], stored: &[u8]| restarted.open_value(table, key, stored.to_vec().into());
    assert_eq!(open("metadata", b"key", &stored).unwrap(), "value");
    assert_eq!(open("metadata", b"kez", &stored), None);
    assert_eq!(open("raft_log", b"key", &stored), None);
    for altered in flips(&stored).chain((0..stored.len()).map(|end| stored[..end].to_vec())) {
        assert_eq!(open("metadata", b"key", &altered), None);
    }
    let other_peer = Cipher::new(DataKey::from_bytes([5; 32]), [3; 16]);
    assert_eq!(other_peer.open_value("metadata", b"key", stored), None);
    assert_eq!(open("jobs", b"", &cipher().seal_value("jobs", b"", b"")), Some(Bytes::new()));
}

#[test]
fn numbers_do_not_repeat_across_clones_a_key_change_or_a_wrap() {
    let cipher = Cipher::new(DATA_KEY, (u128::MAX - 2).to_be_bytes());
    let clones = [cipher.clone(), cipher.clone()];
    let stored: Vec<Bytes> =
        (0..6).map(|at| clones[at % 2].seal_value("t", b"k", &[0; 16])).collect();
    let distinct = |range: std::ops::Range<usize>| {
        stored.iter().map(|value| value.slice(range.clone())).collect::<BTreeSet<_>>().len()
    };
    assert_eq!((distinct(0..16), distinct(16..32)), (6, 6));
    for value in stored {
        assert_eq!(cipher.open_value("t", b"k", value).unwrap(), [0; 16][..]);
    }
}

#[test]
fn values_of_more_processes_than_the_cache_holds_all_open() {
    let reader = cipher();
    for process in (0..1_100_u128).chain(0..1) {
        let stored =
            Cipher::new(DATA_KEY, (process << 64).to_be_bytes()).seal_value("t", b"k", b"v");
        assert_eq!(reader.open_value("t", b"k", stored).unwrap(), "v");
    }
}

fn record(original_bytes: Option<u32>) -> (StoredHeader, Bytes) {
    let cid = Cid::of(Codec::Raw, b"shoal");
    let owner = OwnerId::from_bytes([7; 16]);
    let (payload, seal) = cipher().seal_record(&cid, original_bytes, b"shoal");
    (StoredHeader::of(cid, owner, true, &payload, original_bytes, Some(seal)).unwrap(), payload)
}

#[test]
fn a_record_matches_its_golden_vector() {
    let (header, payload) = record(None);
    let golden = [
        "5368426b010201550000000500000000",
        "888696c38e895dd742b8494f449219c12a256a16d0841b93813c841a298df92c",
        &"07".repeat(16),
        "8206377e353c4866a4176c1e12f85441",
        &"03".repeat(16),
        "cf4f0f5495f92a52d84b2d3c2452c5f3",
    ];
    assert_eq!(
        (hex::encode(header.encode()), hex::encode(&payload)),
        (golden.concat(), "3ab0a7a50a".to_owned())
    );
    assert_eq!(header.record_bytes(), 112 + 5);
    assert_eq!(cipher().open_record(&header, payload).unwrap(), "shoal");
    assert_eq!(RecordHeader::decode(&header.encode()), Err(RecordError::Field { field: "kind" }));
}

#[test]
fn an_altered_swapped_or_plain_record_does_not_open() {
    for original_bytes in [None, Some(9)] {
        let (header, payload) = record(original_bytes);
        let encoded = header.encode();
        assert_eq!(StoredHeader::decode(&encoded), Ok(header));
        assert!(flips(&encoded).all(|altered| StoredHeader::decode(&altered).is_err()));
        assert!(StoredHeader::decode(&encoded[..111]).is_err());
        assert!(
            flips(&payload).all(|altered| cipher().open_record(&header, altered.into()).is_none())
        );

        let changes: [fn(&mut StoredHeader); 4] = [
            |header| header.record.cid = Cid::of(Codec::Raw, b"other"),
            |header| header.record.cid = Cid::of(Codec::DagPb, b"shoal"),
            |header| header.original_bytes = Some(10),
            |header| header.seal = None,
        ];
        for change in changes {
            let mut altered = header;
            change(&mut altered);
            assert_eq!(cipher().open_record(&altered, payload.clone()), None);
        }
    }
}

fn encrypt(mut encryptor: BackupEncryptor, plain: &[u8], step: usize) -> Vec<u8> {
    let mut file: Vec<u8> = plain.chunks(step).flat_map(|part| encryptor.push(part)).collect();
    file.extend(encryptor.finish());
    file
}

fn decrypt(file: &[u8], step: usize) -> Result<Vec<u8>, DecryptError> {
    let mut decryptor = BackupDecryptor::new(Some(secret()), Some(DATA_KEY));
    let mut plain = Vec::new();
    for part in file.chunks(step) {
        plain.extend(decryptor.push(part)?);
    }
    plain.extend(decryptor.finish()?);
    Ok(plain)
}

fn backup(plain: &[u8]) -> Vec<u8> {
    encrypt(BackupEncryptor::with_secret(&secret(), SALT), plain, usize::MAX)
}

fn snapshot(plain: &[u8]) -> Vec<u8> {
    encrypt(BackupEncryptor::with_data_key(&DATA_KEY, SALT), plain, usize::MAX)
}

#[test]
fn backups_match_their_golden_vectors() {
    let golden = |kind, rest| ["53484f414c454e4301", kind, &"02".repeat(32), rest].concat();
    let under_secret = "bb8fb7b5a0219423c57ace26571e86fd5ca8a6ad970a2d5c686ef58525d7d2c5c7e67520";
    let under_data_key = "1e1c11fd8370825ca41c884aba338b2133c69fd1ffecc458733cc6cdb91524fdc50436a1";
    assert_eq!(hex::encode(backup(b"rows")), golden("01", under_secret));
    assert_eq!(hex::encode(snapshot(b"rows")), golden("02", under_data_key));
    assert_eq!(
        hex::encode(Cid::of(Codec::Raw, &snapshot(&vec![0; CHUNK_BYTES + 1])).digest()),
        "3ba012b4c50277c35724e193d4e08c7c6783aa3d35172527f29d8a1eac65f26b"
    );
}

#[test]
fn a_backup_reads_back_however_it_is_split() {
    for length in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 7] {
        let plain: Vec<u8> = (0..=250).cycle().take(length).collect();
        for step in [57, CHUNK_BYTES, usize::MAX] {
            let file = encrypt(BackupEncryptor::with_secret(&secret(), SALT), &plain, step);
            assert!(file == backup(&plain), "{length} bytes in steps of {step}");
            assert!(decrypt(&file, step).unwrap() == plain, "{length} bytes in steps of {step}");
        }
    }
}

#[test]
fn a_cut_extended_reordered_or_altered_backup_is_refused() {
    let short = backup(b"rows");
    assert!(flips(&short).all(|altered| decrypt(&altered, 7).is_err()));
    assert!((0..short.len()).all(|end| decrypt(&short[..end], 7).is_err()));
    assert!(decrypt(&[&short[..], &[0]].concat(), 7).is_err());

    let long = backup(&vec![0; 2 * CHUNK_BYTES]);
    let (header, rest) = long.split_at(BACKUP_HEADER_BYTES);
    let chunks: Vec<&[u8]> = rest.chunks(CHUNK_BYTES + 16).collect();
    for order in [&[][..], &[0], &[0, 1], &[0, 2], &[1, 0, 2], &[0, 0, 1, 2], &[0, 1, 2, 2]] {
        let parts: Vec<&[u8]> =
            [header].into_iter().chain(order.iter().map(|at| chunks[*at])).collect();
        let decrypted = decrypt(&parts.concat(), usize::MAX);
        assert!(matches!(decrypted, Err(DecryptError::Altered { .. })), "{order:?}");
    }
}

#[test]
fn a_missing_or_wrong_key_is_named() {
    let other_key = DataKey::from_bytes([5; 32]);
    for (file, secret, data_key, error) in [
        (backup(b""), None, Some(DATA_KEY), DecryptError::NoSecret),
        (backup(b""), Some(other_secret()), None, DecryptError::WrongSecret),
        (snapshot(b""), Some(secret()), None, DecryptError::WrongDataKey),
        (snapshot(b""), None, Some(other_key), DecryptError::WrongDataKey),
    ] {
        assert_eq!(BackupDecryptor::new(secret, data_key).push(&file), Err(error));
    }
}
