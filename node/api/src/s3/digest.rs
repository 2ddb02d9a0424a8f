//! Computes the MD5 and checksum of a body as it streams, and verifies what the client declared.

use axum::http::HeaderMap;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use protocol_metadata::metadata::s3::{Algorithm, Attributes, Checksum, ChecksumType};
use s3s::checksum::ChecksumHasher;
use s3s::dto;

use super::error::{Result, error};
use super::fields::header;
use crate::common::body_hasher::Absorb;

/// Sets the `checksum_*` field of an `s3s` output from an optional algorithm and text.
macro_rules! set_checksum {
    ($output:expr, $checksum:expr) => {
        if let Some((algorithm, text)) = $checksum {
            use protocol_metadata::metadata::s3::Algorithm;
            *match algorithm {
                Algorithm::Crc32 => &mut $output.checksum_crc32,
                Algorithm::Crc32c => &mut $output.checksum_crc32c,
                Algorithm::Crc64Nvme => &mut $output.checksum_crc64nvme,
                Algorithm::Sha1 => &mut $output.checksum_sha1,
                Algorithm::Sha256 => &mut $output.checksum_sha256,
            } = Some(text);
        }
    };
}

/// Returns the algorithm and text of the first `checksum_*` field that is set.
macro_rules! get_checksum {
    ($input:expr) => {
        protocol_metadata::metadata::s3::Algorithm::ALL
            .into_iter()
            .zip([
                &$input.checksum_crc32,
                &$input.checksum_crc32c,
                &$input.checksum_crc64nvme,
                &$input.checksum_sha1,
                &$input.checksum_sha256,
            ])
            .find_map(|(algorithm, text)| Some((algorithm, text.clone()?)))
    };
}
pub(super) use {get_checksum, set_checksum};

pub(super) const fn header_name(algorithm: Algorithm) -> &'static str {
    match algorithm {
        Algorithm::Crc32 => "x-amz-checksum-crc32",
        Algorithm::Crc32c => "x-amz-checksum-crc32c",
        Algorithm::Crc64Nvme => "x-amz-checksum-crc64nvme",
        Algorithm::Sha1 => "x-amz-checksum-sha1",
        Algorithm::Sha256 => "x-amz-checksum-sha256",
    }
}

pub(super) fn algorithm(name: &str) -> Result<Algorithm> {
    let found = Algorithm::ALL.into_iter().find(|each| each.name().eq_ignore_ascii_case(name));
    found.ok_or_else(|| error!(NotImplemented, "checksum algorithm {name:?} is not supported"))
}

/// Returns the algorithm that a request asks for by name.
pub(super) fn requested_algorithm(headers: &HeaderMap) -> Result<Option<Algorithm>> {
    let name = header(headers, "x-amz-checksum-algorithm")?;
    name.or(header(headers, "x-amz-sdk-checksum-algorithm")?).map(algorithm).transpose()
}

pub(super) fn type_name(kind: ChecksumType) -> dto::ChecksumType {
    dto::ChecksumType::from_static(match kind {
        ChecksumType::FullObject => dto::ChecksumType::FULL_OBJECT,
        ChecksumType::Composite => dto::ChecksumType::COMPOSITE,
    })
}

pub(super) fn text_of(checksum: &Checksum) -> (Algorithm, String) {
    (checksum.algorithm, STANDARD.encode(&checksum.digest))
}

/// Decodes a Base64 checksum. Invalid Base64 yields an empty digest, which never matches.
pub(super) fn parse((algorithm, text): (Algorithm, String)) -> Checksum {
    Checksum { algorithm, digest: STANDARD.decode(text).unwrap_or_default() }
}

/// Returns an object's checksum. A composite one ends with the number of parts.
pub(super) fn object_checksum(attributes: &Attributes) -> Option<(Algorithm, String)> {
    let (algorithm, text) = text_of(attributes.checksum.as_ref()?);
    match attributes.assembly.filter(|_| attributes.checksum_type == ChecksumType::Composite) {
        Some(assembly) => Some((algorithm, format!("{text}-{}", assembly.parts))),
        None => Some((algorithm, text)),
    }
}

pub(super) fn object_checksum_type(attributes: &Attributes) -> Option<dto::ChecksumType> {
    attributes.checksum.as_ref().map(|_| type_name(attributes.checksum_type))
}

#[derive(Clone, Debug)]
pub(super) struct Digests {
    pub(super) md5: [u8; 16],
    pub(super) checksum: Option<Checksum>,
}

pub(super) struct Hasher {
    md5: Md5,
    checksum: Box<ChecksumHasher>,
}

impl Hasher {
    pub(super) fn new(algorithm: Option<Algorithm>) -> Self {
        let mut checksum = Box::<ChecksumHasher>::default();
        match algorithm {
            Some(Algorithm::Crc32) => _ = checksum.crc32.get_or_insert_default(),
            Some(Algorithm::Crc32c) => _ = checksum.crc32c.get_or_insert_default(),
            Some(Algorithm::Crc64Nvme) => _ = checksum.crc64nvme.get_or_insert_default(),
            Some(Algorithm::Sha1) => _ = checksum.sha1.get_or_insert_default(),
            Some(Algorithm::Sha256) => _ = checksum.sha256.get_or_insert_default(),
            None => {}
        }
        Self { md5: Md5::new(), checksum }
    }

    pub(super) fn finish(self) -> Digests {
        let checksums = self.checksum.finalize();
        Digests { md5: self.md5.finalize().into(), checksum: get_checksum!(checksums).map(parse) }
    }

    pub(super) fn digest(algorithm: Option<Algorithm>, bytes: &[u8]) -> Digests {
        let mut hasher = Self::new(algorithm);
        hasher.absorb(bytes);
        hasher.finish()
    }
}

impl Absorb for Hasher {
    fn absorb(&mut self, bytes: &[u8]) {
        self.md5.update(bytes);
        self.checksum.update(bytes);
    }
}

/// The MD5 and checksum that a client declared for a request body.
#[derive(Clone, Debug, Default)]
pub(super) struct Declared {
    md5: Option<[u8; 16]>,
    /// The checksum to compute, even if the client gave no value to compare it with.
    pub(super) algorithm: Option<Algorithm>,
    checksum: Option<Checksum>,
    is_in_trailer: bool,
}

impl Declared {
    /// Reads `Content-MD5` only.
    pub(super) fn md5_of(headers: &HeaderMap) -> Result<Self> {
        let parse = |value| {
            let md5 = STANDARD.decode(value).ok().and_then(|bytes| bytes.try_into().ok());
            md5.ok_or_else(|| error!(InvalidDigest, "Content-MD5 must be 16 bytes in Base64"))
        };
        Ok(Self { md5: headers.get("content-md5").map(parse).transpose()?, ..Self::default() })
    }

    pub(super) fn of(headers: &HeaderMap) -> Result<Self> {
        let mut declared = Self::md5_of(headers)?;
        let mut algorithms = Vec::from_iter(requested_algorithm(headers)?);
        for name in headers.keys() {
            if let Some(suffix) = name.as_str().strip_prefix("x-amz-checksum-")
                && !["algorithm", "mode", "type"].contains(&suffix)
                && let Some(text) = header(headers, name.as_str())?
            {
                let algorithm = algorithm(suffix)?;
                algorithms.push(algorithm);
                declared.checksum = Some(parse((algorithm, text.to_owned())));
            }
        }
        if let Some(name) = header(headers, "x-amz-trailer")? {
            let name = name.to_ascii_lowercase();
            algorithms.push(algorithm(name.trim_start_matches("x-amz-checksum-"))?);
            declared.is_in_trailer = true;
        }
        algorithms.dedup();
        if algorithms.len() > 1 {
            return Err(error!(InvalidRequest, "a request can use only one checksum algorithm"));
        }
        Ok(Self { algorithm: algorithms.pop(), ..declared })
    }

    pub(super) fn verify(&self, actual: &Digests, trailers: &HeaderMap) -> Result<()> {
        if self.md5.is_some_and(|md5| md5 != actual.md5) {
            return Err(error!(BadDigest, "the body does not match Content-MD5"));
        }
        let Some(algorithm) = self.algorithm else { return Ok(()) };
        let name = header_name(algorithm);
        let trailer = header(trailers, name)?.map(|text| parse((algorithm, text.to_owned())));
        if self.is_in_trailer && trailer.is_none() {
            return Err(error!(InvalidRequest, "the announced trailer {name} is missing"));
        }
        if self.checksum.iter().chain(&trailer).any(|each| Some(each) != actual.checksum.as_ref()) {
            return Err(error!(BadDigest, "the body does not match {name}"));
        }
        Ok(())
    }
}
