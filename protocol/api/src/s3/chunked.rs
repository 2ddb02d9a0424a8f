//! Decodes the `aws-chunked` framing.
//!
//! A chunk is `SIZE[;chunk-signature=HEX]\r\nDATA\r\n`, with the size in hexadecimal. The last
//! chunk has size zero and no data, and trailer lines may follow it.

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol_base::sha256::Hasher;

use super::{ChunkSigner, Rejection, Result, Trailers};

/// Longest line before a chunk. A 16-digit size with a signature takes 99 bytes.
const LINE_BYTES_MAX: usize = 256;

const TRAILER_BYTES_MAX: usize = 16 << 10;

enum ChunkState {
    Size,
    Data { remaining: u64 },
    DataEnd,
    Trailer,
}

pub(super) struct Chunked {
    state: ChunkState,
    /// The incomplete line or trailer.
    pending: Vec<u8>,
    /// Bytes of the declared length that no chunk has announced yet.
    unannounced: u64,
    signer: Option<ChunkSigner>,
    /// The running hash and the provided signature of the current chunk, if it is signed.
    chunk: Option<(Hasher, String)>,
    /// The value of `x-amz-trailer`, or `None` if the mode has no trailer.
    announced: Option<String>,
}

impl Chunked {
    pub(super) fn new(length: u64, signer: Option<ChunkSigner>, announced: Option<&str>) -> Self {
        Self {
            state: ChunkState::Size,
            pending: Vec::new(),
            unannounced: length,
            signer,
            chunk: None,
            announced: announced.map(str::to_ascii_lowercase),
        }
    }

    pub(super) const fn is_signed(&self) -> bool {
        self.signer.is_some()
    }

    /// Consumes at least one byte of `input`. Returns the content among them, which may be empty.
    pub(super) fn step(&mut self, input: &mut Bytes) -> Result<Bytes> {
        match self.state {
            ChunkState::Size => {
                if let Some(line) = self.line(input)? {
                    self.begin_chunk(&line)?;
                }
            }
            ChunkState::Data { remaining } => {
                let count = usize::try_from(remaining).unwrap_or(usize::MAX).min(input.len());
                let content = input.split_to(count);
                if let Some((hash, _)) = &mut self.chunk {
                    hash.update(&content);
                }
                self.state = match remaining - count as u64 {
                    0 => ChunkState::DataEnd,
                    remaining => ChunkState::Data { remaining },
                };
                return Ok(content);
            }
            ChunkState::DataEnd => match self.line(input)?.as_deref() {
                Some("") => self.end_chunk(ChunkState::Size)?,
                Some(_) => return Err(malformed("a chunk is longer than its size")),
                None => {}
            },
            ChunkState::Trailer => {
                if self.pending.len() + input.len() > TRAILER_BYTES_MAX {
                    return Err(malformed("the trailer is too long"));
                }
                self.pending.extend_from_slice(&core::mem::take(input));
            }
        }
        Ok(Bytes::new())
    }

    /// Returns a line without its CRLF, once it is complete.
    fn line(&mut self, input: &mut Bytes) -> Result<Option<String>> {
        let end = memchr::memchr(b'\n', input).map_or(input.len(), |index| index + 1);
        if self.pending.len() + end > LINE_BYTES_MAX {
            return Err(malformed("expected a chunk size or the end of a chunk"));
        }
        self.pending.extend_from_slice(&input.split_to(end));
        if !self.pending.ends_with(b"\n") {
            return Ok(None);
        }
        let line = core::mem::take(&mut self.pending);
        let line = line.strip_suffix(b"\r\n").ok_or_else(|| malformed("a line lacks its CR"))?;
        Ok(Some(String::from_utf8_lossy(line).into_owned()))
    }

    fn begin_chunk(&mut self, line: &str) -> Result<()> {
        let (digits, provided) = match (line.split_once(";chunk-signature="), &self.signer) {
            (Some((digits, provided)), Some(_)) => (digits, Some(provided)),
            (None, None) => (line, None),
            (None, Some(_)) => return Err(malformed("a chunk lacks its signature")),
            (Some(_), None) => return Err(malformed("an unsigned body has a signed chunk")),
        };
        let size = u64::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'));
        let size = size.ok_or_else(|| malformed("a chunk size is not hexadecimal"))?;
        self.unannounced = (self.unannounced.checked_sub(size))
            .ok_or_else(|| malformed("the chunks exceed x-amz-decoded-content-length"))?;
        self.chunk = provided.map(|provided| (Hasher::default(), provided.to_owned()));
        if size == 0 {
            return self.end_chunk(ChunkState::Trailer);
        }
        self.state = ChunkState::Data { remaining: size };
        Ok(())
    }

    fn end_chunk(&mut self, next: ChunkState) -> Result<()> {
        if let (Some(signer), Some((hash, provided))) = (&mut self.signer, self.chunk.take()) {
            signer.verify_chunk(&hash.finish(), &provided)?;
        }
        self.state = next;
        Ok(())
    }

    pub(super) fn finish(self) -> Result<Trailers> {
        if !matches!(self.state, ChunkState::Trailer) {
            return Err(malformed("it ends before the last chunk"));
        }
        if self.unannounced > 0 {
            return Err(malformed("the chunks fall short of x-amz-decoded-content-length"));
        }
        let mut trailers = parse_trailers(&self.pending)?;
        if let (Some(mut signer), Some(_)) = (self.signer, &self.announced) {
            let provided = trailers.remove("x-amz-trailer-signature").unwrap_or_default();
            let lines: Vec<_> =
                trailers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
            signer.verify_trailer(&lines.concat(), &provided)?;
        }
        let announced = self.announced.unwrap_or_default();
        let announced: BTreeSet<&str> = announced.split(',').map(str::trim).collect();
        match trailers.keys().find(|name| !announced.contains(name.as_str())) {
            Some(name) => Err(reject!(InvalidRequest, "x-amz-trailer does not announce {name:?}")),
            None => Ok(trailers),
        }
    }
}

/// Clients end these lines with LF or CRLF, and some put empty lines between them.
fn parse_trailers(bytes: &[u8]) -> Result<Trailers> {
    let text = core::str::from_utf8(bytes).map_err(|_| malformed("the trailer is not UTF-8"))?;
    let mut trailers = Trailers::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        let (name, value) = (line.split_once(':').filter(|(name, _)| !name.is_empty()))
            .ok_or_else(|| malformed("data follows the last chunk"))?;
        if trailers.insert(name.to_ascii_lowercase(), value.trim().to_owned()).is_some() {
            return Err(malformed("a trailer appears more than once"));
        }
    }
    Ok(trailers)
}

fn malformed(reason: &str) -> Rejection {
    reject!(IncompleteBody, "the aws-chunked body is malformed: {reason}")
}
