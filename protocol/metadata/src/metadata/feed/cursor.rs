//! The text that a follower holds between requests.
//!
//! A cursor is not a credential: every request is authorised by itself. It is signed so that a user
//! cannot make up an earlier one and see the names of files deleted before they had access.
//!
//! A *follower* here is a client that polls the change feed, not a Raft follower.

use core::fmt;
use core::str::FromStr;

use aws_lc_rs::{constant_time, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use protocol_base::cluster_key::ClusterSeed;
use protocol_base::{Cid, ClusterId, Codec};

use super::reset::Reset;
use super::ring::{Mark, Position};
use crate::metadata::policy::Rights;
use crate::metadata::{Source, SourceError, UserName, path_grant, query};

const VERSION: u8 = 1;

/// Separates these signatures from other uses of the cluster's secret.
const PURPOSE: &[u8] = b"shoal change feed cursor";

type Fingerprint = [u8; 8];
type Signature = [u8; 12];

/// Issues and accepts the cursors of one user in one bucket.
#[derive(Clone, Copy, Debug)]
pub struct Scope {
    terms: Terms,
    secret: ClusterSeed,
}

/// The values that must stay the same for a feed client's earlier listing to remain valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Terms {
    cluster: [u8; 16],
    /// The number of disaster recoveries.
    generation: u64,
    bucket: Fingerprint,
    rights: Fingerprint,
}

impl Scope {
    /// Returns the scope of `user`, who has `rights`.
    pub fn of(
        source: &dyn Source,
        cluster: ClusterId,
        user: &UserName,
        rights: &Rights,
    ) -> Result<Self, SourceError> {
        let bucket = rights.bucket();
        let settings = rights.settings();
        let policy = settings.policy.as_ref().map_or(0, |stored| stored.index);
        let is_restricting = settings.block.is_some_and(|block| block.restrict_public_buckets);
        // Read and write access show the same objects.
        let is_granted = rights.base_access().is_some();
        let mut access = format!("{policy} {is_restricting} {is_granted} {user}");
        if !is_granted && rights.has_shares() {
            // A path that is shared again has a new id, which hides the changes in between.
            for id in path_grant::query::received_ids(source, user, &bucket.name)? {
                access.push(' ');
                access.push_str(&id.to_string());
            }
            access.extend(rights.shared_paths().into_iter().flat_map(|path| ["\0", path]));
        }
        let terms = Terms {
            cluster: *cluster.as_bytes(),
            generation: query::recovery(source)?.map_or(0, |last| last.generation),
            bucket: fingerprint(&format!("{} {}", bucket.created.as_unix_millis(), bucket.name)),
            rights: fingerprint(&access),
        };
        // The secret is missing only while the cluster is being founded.
        Ok(Self { terms, secret: ClusterSeed(query::catalog_key(source)?.unwrap_or_default()) })
    }

    fn sign(&self, position: Position) -> Signature {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.secret.0);
        let tag = hmac::sign(&key, &[PURPOSE, &encode(&self.terms, position)].concat());
        core::array::from_fn(|at| tag.as_ref()[at])
    }
}

fn fingerprint(text: &str) -> Fingerprint {
    let [a, b, c, d, e, f, g, h, ..] = *Cid::of(Codec::Raw, text.as_bytes()).digest();
    [a, b, c, d, e, f, g, h]
}

/// A position in the log, and the scope in which it was issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    terms: Terms,
    position: Position,
    signature: Signature,
}

impl Cursor {
    #[must_use]
    pub fn new(scope: Scope, position: Position) -> Self {
        Self { terms: scope.terms, position, signature: scope.sign(position) }
    }

    /// Returns the position, if the cursor is valid in `scope`.
    ///
    /// # Errors
    /// [`Reset`] with the first difference.
    pub fn position_in(&self, scope: &Scope) -> Result<Position, Reset> {
        let own = &self.terms;
        let now = &scope.terms;
        let signature = scope.sign(self.position);
        let is_forged =
            constant_time::verify_slices_are_equal(&signature, &self.signature).is_err();
        let differences = [
            (own.cluster != now.cluster, Reset::OtherCluster),
            (own.generation != now.generation, Reset::ClusterRecovered),
            (own.bucket != now.bucket, Reset::BucketReplaced),
            (own.rights != now.rights, Reset::RightsChanged),
            (is_forged, Reset::OtherCluster),
        ];
        let first = differences.into_iter().find(|(differs, _)| *differs);
        first.map_or(Ok(self.position), |(_, reset)| Err(reset))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut rest, checksum) = bytes.split_last_chunk::<4>()?;
        if crc32c::crc32c(rest).to_be_bytes() != *checksum || take::<1>(&mut rest)? != [VERSION] {
            return None;
        }
        let terms = Terms {
            cluster: take(&mut rest)?,
            generation: u64::from_be_bytes(take(&mut rest)?),
            bucket: take(&mut rest)?,
            rights: take(&mut rest)?,
        };
        let next = u64::from_be_bytes(take(&mut rest)?);
        let index = u64::from_be_bytes(take(&mut rest)?);
        let last = Mark { index, tag: u32::from_be_bytes(take(&mut rest)?) };
        let signature = take(&mut rest)?;
        rest.is_empty().then_some(Self { terms, position: Position { next, last }, signature })
    }
}

/// Returns the signed part of a cursor.
fn encode(terms: &Terms, position: Position) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    bytes.extend(terms.cluster);
    bytes.extend(terms.generation.to_be_bytes());
    bytes.extend(terms.bucket);
    bytes.extend(terms.rights);
    bytes.extend(position.next.to_be_bytes());
    bytes.extend(position.last.index.to_be_bytes());
    bytes.extend(position.last.tag.to_be_bytes());
    bytes
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*first)
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = encode(&self.terms, self.position);
        bytes.extend(self.signature);
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend(checksum.to_be_bytes());
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

/// Text that no peer has issued as a cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the cursor is damaged; pass the value from an earlier response unchanged")]
pub struct InvalidCursor;

impl FromStr for Cursor {
    type Err = InvalidCursor;

    fn from_str(text: &str) -> Result<Self, InvalidCursor> {
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| InvalidCursor)?;
        Self::decode(&bytes).ok_or(InvalidCursor)
    }
}

#[cfg(test)]
mod tests {
    use super::{ClusterSeed, Cursor, Mark, Position, Reset, Scope, Terms};

    const TERMS: Terms = Terms { cluster: [1; 16], generation: 2, bucket: [3; 8], rights: [4; 8] };
    const SCOPE: Scope = Scope { terms: TERMS, secret: ClusterSeed([8; 32]) };
    const POSITION: Position = Position { next: 6, last: Mark { index: 5, tag: 7 } };
    const GOLDEN: &str = "AQEBAQEBAQEBAQEBAQEBAQEAAAAAAAAAAgMDAwMDAwMDBAQEBAQEBAQAAAAAAAAABgAAAA\
        AAAAAFAAAAB9nqx6s7jkk17Pd9nBlQZLM";

    #[test]
    fn the_text_is_stable_and_damage_is_detected() {
        let cursor = Cursor::new(SCOPE, POSITION);
        assert_eq!(cursor.to_string(), GOLDEN);
        assert_eq!(GOLDEN.parse::<Cursor>(), Ok(cursor));
        for at in 0..GOLDEN.len() {
            let (head, tail) = GOLDEN.split_at(at);
            let other = if tail.starts_with('A') { 'B' } else { 'A' };
            assert!(head.parse::<Cursor>().is_err());
            assert!(format!("{head}{other}{}", &tail[1..]).parse::<Cursor>().is_err());
        }
    }

    #[test]
    fn each_difference_in_scope_has_its_own_reason() {
        let cursor = Cursor::new(SCOPE, POSITION);
        assert_eq!(cursor.position_in(&SCOPE), Ok(POSITION));
        for (terms, reset) in [
            (Terms { cluster: [0; 16], ..TERMS }, Reset::OtherCluster),
            (Terms { generation: 3, ..TERMS }, Reset::ClusterRecovered),
            (Terms { bucket: [0; 8], ..TERMS }, Reset::BucketReplaced),
            (Terms { rights: [0; 8], ..TERMS }, Reset::RightsChanged),
        ] {
            assert_eq!(cursor.position_in(&Scope { terms, ..SCOPE }), Err(reset));
        }
    }

    #[test]
    fn a_cursor_that_the_cluster_did_not_issue_is_refused() {
        let issued = Cursor::new(SCOPE, POSITION);
        let other_user = Scope { terms: Terms { rights: [0; 8], ..TERMS }, ..SCOPE };
        for forged in [
            Cursor { position: Position { next: 1, ..POSITION }, ..issued },
            Cursor { terms: TERMS, ..Cursor::new(other_user, POSITION) },
            Cursor::new(Scope { secret: ClusterSeed([0; 32]), ..SCOPE }, POSITION),
        ] {
            assert_eq!(forged.position_in(&SCOPE), Err(Reset::OtherCluster));
        }
    }
}
