//! The ciphers for customer keys. Stored objects depend on the known answers, which were computed
//! with OpenSSL's AES and Python's HMAC.

use protocol_api::s3::customer_key::{CustomerKey, Nonce, ObjectKey, SealedManifest};
use protocol_base::{OwnerId, Prng};
use protocol_metadata::metadata::s3::{Algorithm, Checksum, Manifest, PartSummary};

const CUSTOMER: CustomerKey = CustomerKey::new([1; 32]);
const SEALED: &str =
    "AwMDAwMDAwMDAwMD+mMWmP2GNWuv/uRlzhsmqroxo0+FzcCwrhK/RKhIhHEZYB3KEtuCYS+fGD3pQPHf";
const PART: Nonce = Nonce::of_part(OwnerId::from_bytes([4; 16]));

fn object_key() -> ObjectKey {
    CUSTOMER.open(SEALED).unwrap()
}

#[test]
fn known_answers_are_unchanged() {
    let (created, sealed) = CUSTOMER.seal([2; 32], [3; 12]).unwrap();
    assert_eq!(sealed, SEALED);
    for key in [created, object_key()] {
        // The last offset carries the counter beyond 32 bits.
        for (nonce, offset, expected) in [
            (Nonce::WHOLE, 0, "4eb7505f905e99657cac2bcebe1454bbde519b0d503aeca7745d5f84bac33716"),
            (PART, 0, "314f74ba74b9af28cca9660a6485169dfd1e2d95c0236460774e0541959fea88"),
            (
                Nonce::WHOLE,
                (1 << 36) - 7,
                "d18efee819c781fc979c539395836cf1dacf9e03a256e97643b31e3878b1328b",
            ),
        ] {
            assert_eq!(
                hex::encode(key.apply(nonce, offset, b"the quick brown fox jumps over t").unwrap()),
                expected
            );
        }
        assert_eq!(hex::encode(key.etag(&[5; 16])), "1f647a228678bff12645de82dcb61001");
        let mut checksum = Some(Checksum { algorithm: Algorithm::Sha256, digest: vec![6; 32] });
        key.mask(Nonce::WHOLE, &mut checksum);
        let masked = "36355a469ce3c8e6b75c8d5589b147c28f8d9d5c2c148b3e60284316f57f20af";
        assert_eq!(hex::encode(&checksum.unwrap().digest), masked);
    }
}

#[test]
fn every_range_decrypts_on_its_own() {
    let (key, mut prng) = (object_key(), Prng::new(1));
    let plain: Vec<u8> = (0..70).map(|_| prng.next_u64().to_le_bytes()[0]).collect();
    let stored = key.apply(PART, 0, &plain).unwrap();
    for start in 0..=plain.len() {
        for end in start..=plain.len() {
            let range = key.apply(PART, start as u64, &stored[start..end]).unwrap();
            assert_eq!(range, plain[start..end], "{start}..{end}");
        }
    }
}

#[test]
fn only_the_customer_key_opens_an_unaltered_object_key() {
    assert!(CustomerKey::new([2; 32]).open(SEALED).is_none());
    for at in 0..SEALED.len() {
        let (head, tail) = SEALED.split_at(at);
        let altered =
            format!("{head}{}{}", if tail.starts_with('A') { 'B' } else { 'A' }, &tail[1..]);
        assert!(CUSTOMER.open(head).is_none() && CUSTOMER.open(&altered).is_none(), "{at}");
    }
    assert_eq!(format!("{CUSTOMER:?} {:?}", object_key()), "CustomerKey ObjectKey");
}

#[test]
fn a_part_list_needs_one_nonce_for_each_part() {
    let parts = Manifest(vec![PartSummary { size: 1, checksum: None }; 2]);
    SealedManifest::decode(&parts.encode().unwrap()).unwrap_err();
    for count in 0..4 {
        let manifest = SealedManifest { parts: parts.clone(), nonces: vec![PART; count] };
        let decoded = SealedManifest::decode(&manifest.encode().unwrap()).ok();
        assert_eq!(decoded, (count == 2).then_some(manifest));
    }
}
