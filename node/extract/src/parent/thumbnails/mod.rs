//! Makes thumbnails in child processes.
//!
//! A system program first turns a HEIC photo, a video or a PDF into a PNG image. The built-in
//! decoders then scale that like any other image, which also drops its metadata.

mod heif;
mod video;

use std::num::NonZero;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use lru::LruCache;
use node_runtime::env::StoredFile;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::limits::{EXTRACT_FILE_BYTES_MAX, EXTRACT_MEMORY_BYTES_MAX};
use protocol_base::{Cid, Fault, Kind};
use protocol_federation::text::SkipReason;

use super::Failure;
use super::input::{Input, Spool};
use super::process::Parser;
use super::programs::{Program, Programs};
use crate::images::{self, MediaFormat};

/// The largest file for the built-in decoders. It fits an uncompressed 16-bit TIFF of 44 megapixels.
const IMAGE_FILE_BYTES_MAX: u64 = 256 << 20;

/// The start of a file, which decides its format.
const HEAD_BYTES: u64 = images::SNIFF_BYTES as u64;

/// The top-level boxes that are searched for a video's index or a photo's description. Each costs one read.
const BOXES_MAX: usize = 64;

/// The [`images::exposure`] below which a video frame is nearly black or white.
const EXPOSURE_MIN: usize = 40;

/// The seconds into a video that are tried if its first frame is blank. Most fades end within two.
const LATER_FRAMES: [&str; 4] = ["2", "0.5", "6", "15"];

/// The most that a program prints per pixel: four 16-bit channels, uncompressed.
const OUTPUT_BYTES_PER_PIXEL: usize = 8;

/// A person is waiting, so decoders must progress on a busy machine. They still yield to the daemon.
const NICENESS: i32 = 5;

/// The standard streams, for programs that take only paths. Landlock does not apply to pipes and
/// memory files, so they need no rule.
const STDIN: &str = "/proc/self/fd/0";
const STDOUT: &str = "/proc/self/fd/1";

/// The thumbnails that a small peer remembers as needing too much memory.
const OVERSIZED_MAX: NonZero<usize> = NonZero::new(1024).unwrap();

/// Why a file got no thumbnail.
enum ThumbnailError {
    Refused(String),
    OutOfMemory,
    Retry(Fault),
}

impl From<Failure> for ThumbnailError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Retry(fault) => Self::Retry(fault),
            Failure::Skip(SkipReason::Damaged | SkipReason::Crashed) => {
                Self::Refused("the file is corrupt or unsupported".to_owned())
            }
            Failure::Skip(SkipReason::OutOfMemory) => Self::OutOfMemory,
            Failure::Skip(reason) => Self::Refused(reason.to_string()),
        }
    }
}

#[derive(Debug)]
pub(super) struct Thumbnailer {
    programs: Programs,
    /// CPU time for all steps of one thumbnail together.
    time_limit: Duration,
    /// The refusals, by file and edge, that would recur. Each further attempt would fill the memory and delay other jobs.
    oversized: Mutex<LruCache<(Cid, usize), Fault>>,
}

impl Thumbnailer {
    pub(super) fn new(time_limit: Duration, programs: Programs) -> Self {
        Self { programs, time_limit, oversized: Mutex::new(LruCache::new(OVERSIZED_MAX)) }
    }

    fn oversized(&self) -> MutexGuard<'_, LruCache<(Cid, usize), Fault>> {
        self.oversized.lock()
    }

    fn job(&self, edge: usize) -> RenderJob<'_> {
        RenderJob { programs: &self.programs, edge, time_left: self.time_limit, is_urgent: true }
    }

    /// Returns the main image of a HEIF file as an upright PNG image, at background priority.
    pub(super) async fn heif_png(
        &self,
        file: Input<'_>,
        edge: usize,
        time_left: &mut Duration,
    ) -> Result<Vec<u8>, Failure> {
        let file = Spool::fill(file, &self.programs.memory).await?;
        heif::prepare(&file)?;
        let mut job = RenderJob { time_left: *time_left, is_urgent: false, ..self.job(edge) };
        let png = job.heif_image(&["-p", "-s", &edge.to_string()], &file).await;
        *time_left = job.time_left;
        png
    }

    pub(super) async fn render(
        &self,
        file: &dyn StoredFile,
        edge: usize,
    ) -> Result<Result<Vec<u8>, String>, Fault> {
        let key = file.root().map(|root| (root, edge));
        if let Some(refusal) = key.and_then(|key| self.oversized().get(&key).cloned()) {
            return Err(refusal);
        }
        let memory = &self.programs.memory;
        let _turn = memory.turn().await;
        let has_whole_share = !memory.holds_files();
        match Box::pin(self.job(edge).render(file)).await {
            Ok(webp) => Ok(Ok(webp)),
            Err(ThumbnailError::Refused(reason)) => Ok(Err(reason)),
            Err(ThumbnailError::Retry(fault)) => Err(fault),
            Err(ThumbnailError::OutOfMemory) => match memory.parser_bytes() {
                bytes @ EXTRACT_MEMORY_BYTES_MAX => {
                    Ok(Err(format!("decoding the file takes more than {} MiB", bytes >> 20)))
                }
                // A fault, because another peer may succeed, or this one once it holds no other files.
                bytes => {
                    let detail = format!(
                        "cannot make a thumbnail: decoding the file takes more than the {} MiB that this peer can spare; ask a peer with more memory, or lower this one's --memory",
                        bytes >> 20
                    );
                    let refusal = Fault::new(Kind::Unavailable, detail);
                    if let Some(key) = key.filter(|_| has_whole_share && !memory.holds_files()) {
                        self.oversized().put(key, refusal.clone());
                    }
                    Err(refusal)
                }
            },
        }
    }
}

/// The making of one thumbnail.
struct RenderJob<'a> {
    programs: &'a Programs,
    edge: usize,
    time_left: Duration,
    /// Whether a person is waiting for the result.
    is_urgent: bool,
}

impl RenderJob<'_> {
    async fn render(&mut self, file: &dyn StoredFile) -> Result<Vec<u8>, ThumbnailError> {
        let head = read_range(file, 0..HEAD_BYTES).await?;
        let format = images::sniff(&head).map_err(ThumbnailError::Refused)?;
        let memory = &self.programs.memory;
        let mut colour = Vec::new();
        let mut png = match format {
            MediaFormat::Jpeg
            | MediaFormat::Png
            | MediaFormat::Gif
            | MediaFormat::Webp
            | MediaFormat::Tiff => {
                let input = whole(file, IMAGE_FILE_BYTES_MAX)?;
                return self.scale(input, file.size()).await;
            }
            MediaFormat::Heif => {
                self.require(Program::Heif)?;
                let file = Spool::fill(whole(file, EXTRACT_FILE_BYTES_MAX)?, memory).await?;
                colour = heif::prepare(&file)?;
                self.heif_thumbnail(&file).await?
            }
            MediaFormat::Pdf => self.first_page(whole(file, EXTRACT_FILE_BYTES_MAX)?).await?,
            MediaFormat::Mp4 => {
                self.require(Program::Ffmpeg)?;
                self.best_frame("mov", &video::mp4_excerpt(file, memory).await?).await?
            }
            MediaFormat::Stream(demuxer) => {
                self.require(Program::Ffmpeg)?;
                self.best_frame(demuxer, &video::stream_excerpt(file, memory).await?).await?
            }
        };
        // ffmpeg can report success without having found a frame.
        png_edge(&png)?;
        let png_bytes = png.len() as u64;
        // libheif passes on only an ICC profile, and only that of the image that it decoded.
        png.extend(colour);
        self.scale(Input::from_bytes(png), png_bytes).await
    }

    /// A missing or broken program is a fault, so that no cache records it against the file.
    fn require(&self, program: Program) -> Result<PathBuf, Failure> {
        self.programs.path(program).map_err(|problem| {
            Failure::Retry(Fault::new(Kind::Invalid, format!("cannot make a thumbnail: {problem}")))
        })
    }

    async fn first_page(&mut self, input: Input<'_>) -> Result<Vec<u8>, Failure> {
        let size = self.edge.to_string();
        let arguments = ["-l", "1", "-cropbox", "-scale-to", &size, "-png", "-"];
        let parser = Parser::program(&self.require(Program::Pdftoppm)?, &arguments);
        self.run(Some(Program::Pdftoppm), parser, input).await
    }

    /// Returns the first frame tried that is not blank, or else the least blank one.
    async fn best_frame(&mut self, demuxer: &str, excerpt: &Spool) -> Result<Vec<u8>, Failure> {
        let edge = self.edge;
        // The daemon reads the pixels, so it checks their number first.
        let exposure = |png: &[u8]| {
            png_edge(png).ok().filter(|it| *it <= 2 * edge).and_then(|_| images::exposure(png))
        };
        let mut best = self.frame(&format!("-f {demuxer}"), excerpt).await?;
        let mut best_exposure = exposure(&best);
        // Later frames are optional, so they must leave time for scaling.
        let reserved = self.time_left / 2;
        self.time_left -= reserved;
        for seconds in LATER_FRAMES {
            if best_exposure.is_none_or(|it| it >= EXPOSURE_MIN) {
                break;
            }
            let frame = match self.frame(&format!("-f {demuxer} -ss {seconds}"), excerpt).await {
                Ok(frame) => frame,
                // The video or its excerpt may end earlier.
                Err(Failure::Skip(_)) => continue,
                Err(failure) => return Err(failure),
            };
            let frame_exposure = exposure(&frame);
            if frame_exposure > best_exposure {
                (best, best_exposure) = (frame, frame_exposure);
            }
        }
        self.time_left += reserved;
        Ok(best)
    }

    /// `options` must name the demuxer, or ffmpeg may treat the file as a playlist that refers to others.
    async fn frame(&mut self, options: &str, excerpt: &Spool) -> Result<Vec<u8>, Failure> {
        let edge = self.edge;
        // ffmpeg applies the rotation first. The scale filter also makes the pixels square.
        let arguments = format!(
            "-v error -nostdin -threads 1 -filter_threads 1 -protocol_whitelist file \
             {options} -i {STDIN} -map 0:V:0 -frames:v 1 \
             -vf scale=w='max(1,min(iw*sar,{edge}*min(1,dar)))':h='max(1,ow/dar)' \
             -threads 1 -pix_fmt rgb24 -c:v png -compression_level 0 -f image2pipe pipe:1"
        );
        let arguments: Vec<&str> = arguments.split(' ').collect();
        self.convert(Program::Ffmpeg, &arguments, excerpt).await
    }

    /// Runs the built-in decoders on the first `image_bytes` of `input`.
    async fn scale(
        &mut self,
        input: Input<'_>,
        image_bytes: u64,
    ) -> Result<Vec<u8>, ThumbnailError> {
        let printed = self.run(None, Parser::thumbnail(self.edge, image_bytes), input).await?;
        match postcard::from_bytes::<Result<&[u8], &str>>(&printed) {
            Ok(Ok(webp)) => Ok(webp.to_vec()),
            Ok(Err(reason)) => {
                let reason = reason.chars().filter(|c| !c.is_control()).take(300);
                Err(ThumbnailError::Refused(reason.collect()))
            }
            Err(_) => Err(Failure::Skip(SkipReason::Crashed).into()),
        }
    }

    async fn convert(
        &mut self,
        program: Program,
        arguments: &[&str],
        spool: &Spool,
    ) -> Result<Vec<u8>, Failure> {
        let parser = Parser::media_program(&self.require(program)?, arguments, spool.sealed()?);
        self.run(Some(program), parser, Input::from_bytes(Vec::new())).await
    }

    /// Runs a system program or, without one, the built-in decoders.
    async fn run(
        &mut self,
        program: Option<Program>,
        mut parser: Parser,
        input: Input<'_>,
    ) -> Result<Vec<u8>, Failure> {
        parser.output_bytes_max = self.edge.max(heif::EDGE_MAX).pow(2) * OUTPUT_BYTES_PER_PIXEL;
        if self.is_urgent {
            parser.niceness = NICENESS;
        }
        let mut printed =
            Box::pin(parser.run(input, &self.programs.memory, &mut self.time_left)).await;
        if let Some(program) = program {
            printed = Box::pin(self.programs.verify(program, printed)).await;
        }
        Ok(printed?.bytes)
    }
}

fn whole(file: &dyn StoredFile, bytes_max: u64) -> Result<Input<'_>, ThumbnailError> {
    if file.size() > bytes_max {
        let reason = format!("the file is larger than {} MiB", bytes_max >> 20);
        return Err(ThumbnailError::Refused(reason));
    }
    Ok(Input::with_limit(file.read(0..file.size()), bytes_max))
}

/// Reads as much of `range` as the file has.
async fn read_range(file: &dyn StoredFile, range: Range<u64>) -> Result<Vec<u8>, Failure> {
    Input::new(file.read(range.start..range.end.min(file.size()))).into_bytes().await
}

/// Returns the longer side of a PNG image.
fn png_edge(image: &[u8]) -> Result<usize, Failure> {
    let side = |at: usize| Some(u32::from_be_bytes(*image.get(at..)?.first_chunk::<4>()?) as usize);
    side(16).max(side(20)).ok_or(Failure::Skip(SkipReason::Damaged))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::stream::{self, BoxStream, StreamExt};

    use super::*;
    use crate::parent::memory::Memory;

    struct OversizedJpeg;

    impl StoredFile for OversizedJpeg {
        fn size(&self) -> u64 {
            IMAGE_FILE_BYTES_MAX + 1
        }

        fn read(&self, range: Range<u64>) -> BoxStream<'_, Result<Bytes, Fault>> {
            assert_eq!(range, 0..HEAD_BYTES);
            stream::iter([Ok(Bytes::from_static(&[0xff, 0xd8, 0xff]))]).boxed()
        }
    }

    #[tokio::test]
    async fn an_oversized_image_is_refused_unread() {
        let programs = Programs::new(None, Vec::new(), Memory::new(0)).await.unwrap();
        let thumbnailer = Thumbnailer::new(Duration::ZERO, programs);
        let rendered = thumbnailer.render(&OversizedJpeg, 400).await.unwrap();
        assert_eq!(rendered.unwrap_err(), "the file is larger than 256 MiB");
    }
}
