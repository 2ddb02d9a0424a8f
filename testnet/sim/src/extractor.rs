//! A document parser for simulated peers. Its result depends only on a file's bytes and its tools,
//! unless it is overloaded.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use node_peer::objects::ImageDecoder;
use node_runtime::env::{Extractor, StoredFile, ThumbnailFuture};
use parking_lot::Mutex;
use protocol_base::{Fault, Kind, Prng};
use protocol_federation::text::{Extraction, SkipReason, Text, Tools};
use tokio_util::sync::CancellationToken;

use crate::{Clock, World};

/// The parser of one machine. Clones share it.
#[derive(Clone, Debug)]
pub struct FakeExtractor {
    clock: Clock,
    tools: Tools,
    state: Arc<Mutex<ParserState>>,
}

#[derive(Debug)]
struct ParserState {
    prng: Prng,
    delay: Duration,
    failure_percent: u64,
    is_overloaded: bool,
    started: usize,
    finished: usize,
}

impl FakeExtractor {
    /// Starts a file that has no text without [`Tools::OCR`].
    pub const SCAN: &str = "%scan ";
    /// Starts a file of which a peer without [`Tools::PDFTOTEXT`] reads only the first line.
    pub const PDF: &str = "%pdf ";
    /// Marks a file of which a peer without [`Tools::CURRENT_PARSERS`] reads only the first line.
    pub const MAIL: &str = "%mail ";
    /// Starts a file that has no text without [`Tools::AMPLE_MEMORY`].
    pub const LARGE: &str = "%large ";
    /// Starts a file on which an overloaded parser runs out of time.
    pub const SLOW: &str = "%slow ";

    #[must_use]
    pub fn new(world: &World, tools: Tools) -> Self {
        let delay = Duration::from_millis(20);
        let state = ParserState {
            prng: world.prng(),
            delay,
            failure_percent: 0,
            is_overloaded: false,
            started: 0,
            finished: 0,
        };
        Self { clock: world.clock(), tools, state: Arc::new(Mutex::new(state)) }
    }

    /// Returns what a parser with `tools` makes of a file. Plain UTF-8 is its own text.
    #[must_use]
    pub fn expected(content: &[u8], tools: Tools) -> Extraction {
        let text = |body: &str| Ok(Text { body: body.to_owned(), is_truncated: false });
        let (outcome, lacked) = match str::from_utf8(content) {
            Err(_) => (Err(SkipReason::Damaged), Tools::NONE),
            Ok(body) if body.trim().is_empty() => (Err(SkipReason::NoText), Tools::NONE),
            Ok(body) if body.starts_with(Self::SCAN) && !tools.contains(Tools::OCR) => {
                (Err(SkipReason::NeedsOcr), Tools::OCR)
            }
            Ok(body) if body.starts_with(Self::LARGE) && !tools.contains(Tools::AMPLE_MEMORY) => {
                (Err(SkipReason::OutOfMemory), Tools::AMPLE_MEMORY)
            }
            Ok(body) if body.starts_with(Self::PDF) && !tools.contains(Tools::PDFTOTEXT) => {
                (text(body.lines().next().unwrap_or(body)), Tools::PDFTOTEXT)
            }
            Ok(body) if body.contains(Self::MAIL) && !tools.contains(Tools::CURRENT_PARSERS) => {
                (text(body.lines().next().unwrap_or(body)), Tools::CURRENT_PARSERS)
            }
            Ok(body) => (text(body), Tools::NONE),
        };
        Extraction { outcome, lacked }
    }

    /// Sets about how long a file takes.
    pub fn set_delay(&self, delay: Duration) {
        self.state.lock().delay = delay;
    }

    /// Sets how often the parser cannot run.
    pub fn set_failure_percent(&self, percent: u64) {
        self.state.lock().failure_percent = percent;
    }

    /// Sets whether [`Self::SLOW`] files time out.
    pub fn set_overloaded(&self, is_overloaded: bool) {
        self.state.lock().is_overloaded = is_overloaded;
    }

    /// Returns how many extractions have started.
    #[must_use]
    pub fn started(&self) -> usize {
        self.state.lock().started
    }

    /// Returns how many extractions have given a result.
    #[must_use]
    pub fn finished(&self) -> usize {
        self.state.lock().finished
    }

    /// Counts an extraction, and draws its duration or its failure.
    fn start(&self) -> Result<Duration, Fault> {
        let mut state = self.state.lock();
        let ParserState { prng, delay, failure_percent, started, .. } = &mut *state;
        *started += 1;
        if prng.chance(*failure_percent, 100) {
            return Err(Fault::new(Kind::Unavailable, "cannot start the simulated parser"));
        }
        Ok(prng.about(*delay))
    }
}

impl Extractor for FakeExtractor {
    fn tools(&self) -> Tools {
        self.tools
    }

    fn extract<'a>(
        &'a self,
        mut content: BoxStream<'a, Result<Bytes, Fault>>,
    ) -> BoxFuture<'a, Result<Extraction, Fault>> {
        Box::pin(async move {
            let delay = self.start()?;
            let mut file = Vec::new();
            while let Some(piece) = content.next().await {
                file.extend_from_slice(&piece?);
            }
            self.clock.sleep(delay).await;
            self.state.lock().finished += 1;
            if self.state.lock().is_overloaded && file.starts_with(Self::SLOW.as_bytes()) {
                return Ok(Extraction { outcome: Err(SkipReason::Timeout), lacked: Tools::NONE });
            }
            Ok(Self::expected(&file, self.tools))
        })
    }

    /// Returns the file itself, so that a check can tell which file a thumbnail shows.
    fn thumbnail<'a>(&'a self, file: &'a dyn StoredFile, _edge: usize) -> ThumbnailFuture<'a> {
        Box::pin(async move {
            let pieces: Vec<Bytes> = file.read(0..file.size()).try_collect().await?;
            Ok(Ok(pieces.concat()))
        })
    }
}

/// An image decoder for simulated peers. Like [`FakeExtractor`], it returns the file as its own thumbnail.
#[derive(Clone, Copy, Debug)]
pub struct FakeDecoder;

impl ImageDecoder for FakeDecoder {
    fn working_bytes(&self, file: &[u8], _edge: usize) -> Result<Option<u32>, String> {
        node_parsers::media::sniff(file).map(|format| (!format.needs_sandbox()).then_some(1))
    }

    fn render(&self, file: &[u8], _: usize, _: &CancellationToken) -> Result<Vec<u8>, String> {
        Ok(file.to_vec())
    }
}
