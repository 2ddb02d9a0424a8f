//! Verifies a request body against its digest headers while it streams.

use std::collections::BTreeMap;

use axum::BoxError;
use axum::body::Body;
use axum::http::HeaderMap;
use futures::{TryStreamExt, stream};
use protocol_api::{DigestAlgorithm, parse_digests};
use sha2::digest::DynDigest;

use crate::common::headers::list;
use crate::common::problem::Failure;

/// Digest headers, each with the prefix that turns its items into `ALGORITHM=VALUE`.
const DIGEST_HEADERS: [(&str, &str); 4] =
    [("content-digest", ""), ("repr-digest", ""), ("digest", ""), ("content-md5", "md5=")];

struct BodyChecksum {
    header: &'static str,
    expected: Vec<u8>,
    hasher: Box<dyn DynDigest + Send>,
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
                let checksum =
                    BodyChecksum { header, expected: expected.clone(), hasher: hasher(algorithm) };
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
    pub(super) fn wrap(self, body: Body) -> Body {
        let state = (self, body.into_data_stream());
        Body::from_stream(stream::try_unfold(state, |(mut verifier, mut data)| async move {
            let Some(bytes) = data.try_next().await? else {
                return verifier.finish().map(|()| None).map_err(BoxError::from);
            };
            for checksum in verifier.0.values_mut() {
                checksum.hasher.update(&bytes);
            }
            Ok(Some((bytes, (verifier, data))))
        }))
    }

    /// Compares the checksums of the bytes seen so far.
    pub(super) fn finish(self) -> Result<(), String> {
        for (algorithm, BodyChecksum { header, expected, mut hasher }) in self.0 {
            let mut actual = vec![0; algorithm.bytes()];
            if hasher.finalize_into_reset(&mut actual).is_err() || actual != expected {
                return Err(format!(
                    "the body does not match the {} checksum in {header}; send it again",
                    algorithm.name()
                ));
            }
        }
        Ok(())
    }
}

fn hasher(algorithm: DigestAlgorithm) -> Box<dyn DynDigest + Send> {
    match algorithm {
        DigestAlgorithm::Md5 => Box::new(md5::Md5::default()),
        DigestAlgorithm::Sha256 => Box::new(sha2::Sha256::default()),
        DigestAlgorithm::Sha512 => Box::new(sha2::Sha512::default()),
    }
}
