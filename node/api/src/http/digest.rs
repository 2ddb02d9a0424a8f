//! Verifies a request body against its digest headers while it streams.

use std::collections::BTreeMap;

use axum::BoxError;
use axum::body::Body;
use axum::http::HeaderMap;
use futures::{TryStreamExt, stream};
use node_drivers::env::real::RealEnv;
use protocol_api::{DigestAlgorithm, parse_digests};
use protocol_base::sha256;
use sha2::Digest as _;

use crate::common::body_hasher::{Absorb, BodyHasher};
use crate::common::headers::list;
use crate::common::problem::Failure;

/// Digest headers, each with the prefix that turns its items into `ALGORITHM=VALUE`.
const DIGEST_HEADERS: [(&str, &str); 4] =
    [("content-digest", ""), ("repr-digest", ""), ("digest", ""), ("content-md5", "md5=")];

struct BodyChecksum {
    header: &'static str,
    expected: Vec<u8>,
    hasher: Hasher,
}

/// The checksums that a body must match, one per algorithm.
pub(super) struct Verifier(BTreeMap<DigestAlgorithm, BodyChecksum>);

impl Verifier {
    /// Returns `None` if the request has no digest header.
    pub(super) fn of(headers: &HeaderMap) -> Result<Option<Self>, Failure> {
        let mut checksums = BTreeMap::new();
        for (header, prefix) in DIGEST_HEADERS {
            if list(headers, "trailer").any(|name| name.eq_ignore_ascii_case(header)) {
                return Err(Failure::invalid(format!(
                    "{header} is not supported as a trailer; send it as a header"
                )));
            }
            if !headers.contains_key(header) {
                continue;
            }
            let items: Vec<_> =
                list(headers, header).map(|item| format!("{prefix}{item}")).collect();
            let digests = parse_digests(&items.join(","))
                .map_err(|error| Failure::invalid(format!("invalid {header} header: {error}")))?;
            for (algorithm, expected) in digests {
                let checksum = BodyChecksum {
                    header,
                    expected: expected.clone(),
                    hasher: Hasher::new(algorithm),
                };
                if checksums
                    .insert(algorithm, checksum)
                    .is_some_and(|other| other.expected != expected)
                {
                    return Err(Failure::invalid(format!(
                        "{header} conflicts with another {} checksum in the request",
                        algorithm.name()
                    )));
                }
            }
        }
        Ok((!checksums.is_empty()).then_some(Self(checksums)))
    }

    /// Returns a body that ends in an error on a mismatch, so that the handler commits nothing.
    pub(super) fn wrap(self, env: RealEnv, body: Body) -> Body {
        let state = (BodyHasher::new(env, self), body.into_data_stream());
        Body::from_stream(stream::try_unfold(state, |(hasher, mut data)| async move {
            let Some(bytes) = data.try_next().await? else {
                return hasher.finish().await.finish().map(|()| None).map_err(BoxError::from);
            };
            Ok(Some((bytes.clone(), (hasher.update(bytes).await, data))))
        }))
    }

    /// Compares the checksums of the bytes seen so far.
    pub(super) fn finish(self) -> Result<(), String> {
        for (algorithm, BodyChecksum { header, expected, hasher }) in self.0 {
            if hasher.finish() != expected {
                return Err(format!(
                    "the body does not match the {} checksum in {header}; send it again",
                    algorithm.name()
                ));
            }
        }
        Ok(())
    }
}

impl Absorb for Verifier {
    fn absorb(&mut self, bytes: &[u8]) {
        for checksum in self.0.values_mut() {
            match &mut checksum.hasher {
                Hasher::Md5(hasher) => hasher.update(bytes),
                Hasher::Sha256(hasher) => hasher.update(bytes),
                Hasher::Sha512(hasher) => hasher.update(bytes),
            }
        }
    }
}

enum Hasher {
    Md5(md5::Md5),
    Sha256(sha256::Hasher),
    Sha512(sha2::Sha512),
}

impl Hasher {
    fn new(algorithm: DigestAlgorithm) -> Self {
        match algorithm {
            DigestAlgorithm::Md5 => Self::Md5(md5::Md5::new()),
            DigestAlgorithm::Sha256 => Self::Sha256(sha256::Hasher::default()),
            DigestAlgorithm::Sha512 => Self::Sha512(sha2::Sha512::new()),
        }
    }

    fn finish(self) -> Vec<u8> {
        match self {
            Self::Md5(hasher) => hasher.finalize().to_vec(),
            Self::Sha256(hasher) => hasher.finish().to_vec(),
            Self::Sha512(hasher) => hasher.finalize().to_vec(),
        }
    }
}
