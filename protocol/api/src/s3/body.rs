//! Extracts the content of a request body as it streams, and verifies its framing and signatures.

use core::fmt;
use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::sha256::Hasher;

use super::chunked::Chunked;
use super::form::FileReader;
use super::v4::{UNSIGNED_PAYLOAD, declared_payload};
use super::{ChunkSigner, Head, Result, number};

/// The headers that follow an `aws-chunked` body, by lower-case name.
pub type Trailers = BTreeMap<String, String>;

/// Decodes a body in constant memory.
///
/// Content is returned before the hash or signature that covers it has arrived. The caller must
/// commit nothing until [`Self::finish`] succeeds.
pub struct BodyDecoder {
    framing: Framing,
    length: Option<u64>,
}

enum Framing {
    Plain,
    Hashed { hash: Box<Hasher>, expected: String },
    Chunked(Box<Chunked>),
    Form(FileReader),
}

impl BodyDecoder {
    /// Returns the decoder that `x-amz-content-sha256` selects. `signer` comes from
    /// [`super::Signature::verify`].
    ///
    /// # Errors
    /// If that header is invalid, or an `aws-chunked` body lacks its length or a signer.
    pub fn of_request(head: &Head, signer: Option<ChunkSigner>) -> Result<Self> {
        let plain =
            |framing| Self { framing, length: head.header("content-length").and_then(number) };
        let (is_signed, has_trailer) = match declared_payload(head) {
            UNSIGNED_PAYLOAD => return Ok(plain(Framing::Plain)),
            "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => (false, true),
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" => (true, false),
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER" => (true, true),
            hash if hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
                let expected = hash.to_ascii_lowercase();
                let hash = Box::new(Hasher::default());
                return Ok(plain(Framing::Hashed { hash, expected }));
            }
            _ => {
                return Err(reject!(
                    InvalidArgument,
                    "x-amz-content-sha256 must be a SHA-256 in hexadecimal, {UNSIGNED_PAYLOAD} or \
                     a streaming mode of Signature Version 4"
                ));
            }
        };
        if is_signed && signer.is_none() {
            return Err(reject!(InvalidRequest, "signed chunks need Signature Version 4"));
        }
        let length =
            head.header("x-amz-decoded-content-length").and_then(number).ok_or_else(|| {
                reject!(
                    MissingContentLength,
                    "an aws-chunked body needs x-amz-decoded-content-length"
                )
            })?;
        let announced = has_trailer.then(|| head.header("x-amz-trailer").unwrap_or_default());
        let chunked = Chunked::new(length, signer.filter(|_| is_signed), announced);
        Ok(Self { framing: Framing::Chunked(Box::new(chunked)), length: Some(length) })
    }

    /// Returns a decoder for the rest of a form, from the first byte of its file.
    pub(super) fn of_file(delimiter: Bytes, sizes: RangeInclusive<u64>) -> Self {
        Self { framing: Framing::Form(FileReader::new(delimiter, sizes)), length: None }
    }

    /// Returns the declared length of the content.
    #[must_use]
    pub const fn length(&self) -> Option<u64> {
        self.length
    }

    /// Returns whether decoding hashes the content with SHA-256.
    #[must_use]
    pub fn is_signed(&self) -> bool {
        match &self.framing {
            Framing::Hashed { .. } => true,
            Framing::Chunked(chunked) => chunked.is_signed(),
            Framing::Plain | Framing::Form(_) => false,
        }
    }

    /// Consumes bytes from `input` and returns the next piece of content, or `None` once `input`
    /// is empty.
    ///
    /// # Errors
    /// If the framing is malformed, a signature is wrong or the content is too long.
    pub fn decode(&mut self, input: &mut Bytes) -> Result<Option<Bytes>> {
        while !input.is_empty() {
            let content = match &mut self.framing {
                Framing::Plain => core::mem::take(input),
                Framing::Hashed { hash, .. } => {
                    hash.update(input);
                    core::mem::take(input)
                }
                Framing::Chunked(chunked) => chunked.step(input)?,
                Framing::Form(file) => file.step(input)?,
            };
            if !content.is_empty() {
                return Ok(Some(content));
            }
        }
        Ok(None)
    }

    /// Verifies the body after its last byte, and returns its trailers.
    ///
    /// # Errors
    /// If the body is incomplete, or its hash or the signature of its trailer is wrong.
    pub fn finish(self) -> Result<Trailers> {
        match self.framing {
            Framing::Plain => {}
            Framing::Hashed { hash, expected } => {
                if hex::encode(hash.finish()) != expected {
                    return Err(reject!(
                        XAmzContentSHA256Mismatch,
                        "the body does not match x-amz-content-sha256"
                    ));
                }
            }
            Framing::Chunked(chunked) => return chunked.finish(),
            Framing::Form(file) => file.finish()?,
        }
        Ok(Trailers::new())
    }
}

impl fmt::Debug for BodyDecoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BodyDecoder").field("length", &self.length).finish_non_exhaustive()
    }
}
