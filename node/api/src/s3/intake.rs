//! Reads the body of an authenticated request. Object data is streamed. An XML document is read and
//! checked first, within a memory budget that all requests share.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Body;
use axum::http::HeaderMap;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use node_drivers::env::real::RealEnv;
use node_runtime::env::{Env as _, HASH_BATCH_BYTES};
use protocol_api::s3::{BodyDecoder, Head, expand_references};
use protocol_base::Fault;
use protocol_base::limits::{POLICY_BYTES_MAX, S3_XML_BYTES_MAX};
use protocol_metadata::metadata::s3::check_schema;
use s3s::StdError;

use super::digest::{Declared, Hasher};
use super::error::{Error, Result, error};
use super::fields::insert_header;
use super::handoff::{Received, TrailerSlot};

/// The memory budget for the XML bodies of all requests. Once it is exhausted, the peer rejects
/// bodies larger than [`GUARANTEED_BYTES`].
const TOTAL_BYTES_MAX: usize = 256 << 20;

/// XML bytes that one request may hold even when the shared budget is exhausted.
const GUARANTEED_BYTES: usize = 256 << 10;

/// Chunks that are decoded in one thread handoff.
const DECODED_MAX: usize = 64;

/// The subresources of an object that take an XML body.
const OBJECT_DOCUMENTS: [&str; 4] = ["acl", "tagging", "retention", "legal-hold"];

/// The raw stream of a request body. It fails if the client stalls. If it is dropped early, the
/// rest of the body is drained.
pub(super) type Pieces = BoxStream<'static, std::result::Result<Bytes, Fault>>;

/// A decoded body. It ends without an error only if the decoder has verified all of it.
type DecodedBody = BoxStream<'static, std::result::Result<Bytes, StdError>>;

/// One request's share of the memory budget. It is released on drop.
pub(super) struct Reservation<'a> {
    own: usize,
    total: &'a AtomicUsize,
}

impl<'a> Reservation<'a> {
    pub(super) const fn new(total: &'a AtomicUsize) -> Self {
        Self { own: 0, total }
    }

    fn grow(&mut self, bytes: usize) -> Result<()> {
        self.own += bytes;
        let total = self.total.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if self.own > S3_XML_BYTES_MAX {
            return Err(error!(MaxMessageLengthExceeded, "an XML body can have at most 4 MiB"));
        }
        if self.own > GUARANTEED_BYTES && total > TOTAL_BYTES_MAX {
            return Err(error!(SlowDown, "this peer is buffering too many requests; retry later"));
        }
        Ok(())
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.own, Ordering::Relaxed);
    }
}

/// Returns the body to pass to `s3s`, and its length if that is known.
pub(super) async fn prepare(
    env: &RealEnv,
    head: &Head,
    received: &Received,
    pieces: Pieces,
    decoder: BodyDecoder,
    reservation: &mut Reservation<'_>,
) -> Result<(s3s::Body, Option<u64>)> {
    let is_put = head.method == "PUT";
    let length = decoder.length();
    let is_document = OBJECT_DOCUMENTS.iter().any(|name| head.param(name).is_some());
    if is_put && !head.key.is_empty() && !is_document {
        return Ok((streamed(env, pieces, decoder, received.trailers.clone()), length));
    }
    let mut content = decode(env, pieces, decoder, received.trailers.clone());
    let mut bytes = Vec::new();
    while let Some(piece) = content.try_next().await.map_err(Error::of_body)? {
        reservation.grow(piece.len())?;
        bytes.extend_from_slice(&piece);
    }
    if is_put || !bytes.is_empty() {
        // On completion of a multipart upload, the checksum headers describe the object.
        let declared = match head.param("uploadId") {
            Some(_) => Declared::md5_of(&received.headers)?,
            None => Declared::of(&received.headers)?,
        };
        let trailers = received.trailers.get().cloned().unwrap_or_default();
        declared.verify(&Hasher::digest(declared.algorithm, &bytes), &trailers)?;
    }
    let is_json = is_put && head.key.is_empty() && head.param("policy").is_some();
    let document = Bytes::from(if is_json { bytes } else { expand_references(&bytes) });
    if !is_json {
        check_schema(&document)?;
    } else if document.len() > POLICY_BYTES_MAX || !document.trim_ascii_start().starts_with(b"{") {
        // Another parameter could select an operation that would parse it as unchecked XML.
        return Err(error!(
            MalformedPolicy,
            "a policy must be a JSON object of up to 20 KiB, without a byte order mark"
        ));
    }
    received.document.get_or_init(|| document.clone());
    let length = document.len() as u64;
    Ok((document.into(), Some(length)))
}

/// Returns a body that is decoded and verified as an operation reads it.
pub(super) fn streamed(
    env: &RealEnv,
    pieces: Pieces,
    decoder: BodyDecoder,
    trailers: TrailerSlot,
) -> s3s::Body {
    s3s::Body::http_body_unsync(Body::from_stream(decode(env, pieces, decoder, trailers)))
}

fn decode(
    env: &RealEnv,
    pieces: Pieces,
    decoder: BodyDecoder,
    trailers: TrailerSlot,
) -> DecodedBody {
    let input = Bytes::new();
    let decoded = VecDeque::new();
    let pieces = pieces.fuse().boxed();
    let reader = BodyReader { env: env.clone(), pieces, input, decoded, decoder, trailers };
    stream::try_unfold(reader, BodyReader::next).boxed()
}

struct BodyReader {
    env: RealEnv,
    pieces: Pieces,
    input: Bytes,
    decoded: VecDeque<Bytes>,
    decoder: BodyDecoder,
    trailers: TrailerSlot,
}

impl BodyReader {
    /// Returns more input. Small pieces of a signed body are joined, so that another thread hashes them.
    async fn read(&mut self) -> std::result::Result<Option<Bytes>, Fault> {
        let Some(first) = self.pieces.try_next().await? else { return Ok(None) };
        if !self.decoder.is_signed() || first.len() >= HASH_BATCH_BYTES / 4 {
            return Ok(Some(first));
        }
        let mut joined = Vec::from(first);
        while joined.len() < HASH_BATCH_BYTES
            && let Some(piece) = self.pieces.try_next().await?
        {
            joined.extend_from_slice(&piece);
        }
        Ok(Some(joined.into()))
    }

    async fn next(mut self) -> std::result::Result<Option<(Bytes, Self)>, StdError> {
        loop {
            if let Some(content) = self.decoded.pop_front() {
                return Ok(Some((content, self)));
            }
            if self.input.is_empty() {
                let Some(piece) = self.read().await? else { break };
                self.input = piece;
            }
            let hashed_bytes = if self.decoder.is_signed() { self.input.len() } else { 0 };
            let mut decoder = self.decoder;
            let mut input = self.input;
            let step = move || {
                let contents = std::iter::from_fn(|| decoder.decode(&mut input).transpose());
                (contents.take(DECODED_MAX).collect::<std::result::Result<_, _>>(), decoder, input)
            };
            let decoded;
            (decoded, self.decoder, self.input) = self.env.hash(hashed_bytes, step).await;
            self.decoded = decoded?;
        }
        let mut trailers = HeaderMap::new();
        for (name, value) in self.decoder.finish()? {
            insert_header(&mut trailers, &name, &value).map_err(|_| "a trailer is not a header")?;
        }
        self.trailers.get_or_init(|| trailers);
        Ok(None)
    }
}
