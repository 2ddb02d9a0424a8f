//! Makes thumbnails in child processes.
//!
//! A system program first turns a HEIC photo, a video or a PDF into a PNG image. The built-in
//! decoders then scale that like any other image, which also drops its metadata.

mod video;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use node_runtime::env::StoredFile;
use protocol_base::Fault;
use protocol_base::limits::{EXTRACT_FILE_BYTES_MAX, EXTRACT_MEMORY_BYTES_MAX};
use protocol_federation::text::SkipReason;
use tracing::warn;

use super::input::{Input, Spool};
use super::process::Parser;
use super::{Failure, programs};
use crate::images::{self, MediaFormat, boxes};

/// The largest file for the built-in decoders. It fits an uncompressed 16-bit TIFF of 44 megapixels.
const IMAGE_FILE_BYTES_MAX: u64 = 256 << 20;

/// The start of a file, in which a HEIF file's description of its images is expected.
const HEAD_BYTES: u64 = 256 << 10;

/// libheif scales by dropping pixels, so it is asked for a multiple of the size, up to a limit.
const HEIF_OVERSAMPLING: usize = 3;
const HEIF_EDGE_MAX: usize = 2048;

/// The longer side of the smallest preview within a HEIF file that is used instead of its main image.
const HEIF_PREVIEW_EDGE_MIN: usize = 320;
/// The largest thumbnail for which such a preview is used.
const HEIF_PREVIEW_SERVES_EDGE: usize = 400;

/// The output of a child process: the largest image, uncompressed, with four 16-bit channels.
const OUTPUT_BYTES_MAX: usize = HEIF_EDGE_MAX * HEIF_EDGE_MAX * 8;

/// A person is waiting, so decoders must progress on a busy machine. They still yield to the daemon.
const NICENESS: i32 = 5;

/// The standard streams, for programs that take only paths. Landlock does not apply to pipes and
/// memory files, so they need no rule.
const STDIN: &str = "/proc/self/fd/0";
const STDOUT: &str = "/proc/self/fd/1";

/// Why a file got no thumbnail.
enum ThumbnailError {
    Refused(String),
    Retry(Fault),
}

impl From<Failure> for ThumbnailError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Retry(fault) => Self::Retry(fault),
            Failure::Skip(SkipReason::Damaged | SkipReason::Crashed) => {
                Self::Refused("the file is corrupt or unsupported".to_owned())
            }
            Failure::Skip(SkipReason::OutOfMemory) => Self::Refused(format!(
                "decoding the file takes more than {} MiB",
                EXTRACT_MEMORY_BYTES_MAX >> 20
            )),
            Failure::Skip(reason) => Self::Refused(reason.to_string()),
        }
    }
}

/// The path of a system program, or why it cannot be used and what to do.
#[derive(Debug)]
struct Tool(Result<PathBuf, String>);

impl Tool {
    fn find(name: &str, package: &str, subject: &str, private_paths: &[PathBuf]) -> Self {
        Self(match programs::find(name, private_paths) {
            Ok(Some(path)) => Ok(path),
            Ok(None) => {
                Err(format!("{subject} need the package {package}; install it and restart shoald"))
            }
            // The error can name private paths, and link visitors see the returned text.
            Err(err) => {
                warn!(%err, "{subject} will have no thumbnails");
                Err(format!("{subject} need {name}, which cannot be confined; see shoald's log"))
            }
        })
    }

    fn path(&self) -> Result<&Path, ThumbnailError> {
        self.0.as_deref().map_err(|problem| ThumbnailError::Refused(problem.clone()))
    }
}

#[derive(Debug)]
pub(super) struct Thumbnailer {
    heif: Tool,
    ffmpeg: Tool,
    pdftoppm: Tool,
    /// CPU time for all steps of one thumbnail together.
    time_limit: Duration,
}

impl Thumbnailer {
    pub(super) fn new(time_limit: Duration, private_paths: &[PathBuf]) -> Self {
        Self {
            heif: Tool::find("heif-thumbnailer", "heif-thumbnailer", "HEIC photos", private_paths),
            ffmpeg: Tool::find("ffmpeg", "ffmpeg", "videos", private_paths),
            pdftoppm: Tool::find("pdftoppm", "poppler-utils", "PDFs", private_paths),
            time_limit,
        }
    }

    pub(super) fn problems(&self) -> Vec<String> {
        let tools = [&self.heif, &self.ffmpeg, &self.pdftoppm];
        tools.into_iter().filter_map(|tool| tool.0.as_ref().err().cloned()).collect()
    }

    pub(super) async fn render(
        &self,
        file: &dyn StoredFile,
        edge: usize,
    ) -> Result<Result<Vec<u8>, String>, Fault> {
        let mut job = RenderJob { file, edge, time_left: self.time_limit };
        match Box::pin(job.render(self)).await {
            Ok(webp) => Ok(Ok(webp)),
            Err(ThumbnailError::Refused(reason)) => Ok(Err(reason)),
            Err(ThumbnailError::Retry(fault)) => Err(fault),
        }
    }
}

/// The making of one thumbnail.
struct RenderJob<'a> {
    file: &'a dyn StoredFile,
    edge: usize,
    time_left: Duration,
}

impl RenderJob<'_> {
    async fn render(&mut self, tools: &Thumbnailer) -> Result<Vec<u8>, ThumbnailError> {
        let file = self.file;
        let mut head = read_range(file, 0..HEAD_BYTES).await?;
        let format = images::sniff(&head).map_err(ThumbnailError::Refused)?;
        let mut png = match format {
            MediaFormat::Jpeg
            | MediaFormat::Png
            | MediaFormat::Gif
            | MediaFormat::Webp
            | MediaFormat::Tiff => {
                let input = whole(file, IMAGE_FILE_BYTES_MAX)?;
                return self.scale(input, file.size()).await;
            }
            MediaFormat::Heif => self.heif_image(tools.heif.path()?, &mut head).await?,
            MediaFormat::Pdf => self.first_page(tools.pdftoppm.path()?).await?,
            MediaFormat::Mp4 => {
                let ffmpeg = tools.ffmpeg.path()?;
                let excerpt = video::mp4_excerpt(file).await?;
                self.first_frame(ffmpeg, "mov", &excerpt).await?
            }
            MediaFormat::Stream(demuxer) => {
                let ffmpeg = tools.ffmpeg.path()?;
                let excerpt = video::stream_excerpt(file).await?;
                self.first_frame(ffmpeg, demuxer, &excerpt).await?
            }
        };
        // ffmpeg can report success without having found a frame.
        png_edge(&png)?;
        let png_bytes = png.len() as u64;
        if format == MediaFormat::Heif {
            // libheif passes on only an ICC profile, and only that of the image that it decoded.
            png.extend_from_slice(boxes::heif_colour(&head).unwrap_or_default());
        }
        self.scale(Input::from_bytes(png), png_bytes).await
    }

    async fn heif_image(
        &mut self,
        tool: &Path,
        head: &mut [u8],
    ) -> Result<Vec<u8>, ThumbnailError> {
        let spool = Spool::fill(whole(self.file, EXTRACT_FILE_BYTES_MAX)?).await?;
        boxes::hide_shared_references(head);
        spool.overwrite(0, head)?;
        let size = (HEIF_OVERSAMPLING * self.edge).min(HEIF_EDGE_MAX).to_string();
        if self.edge <= HEIF_PREVIEW_SERVES_EDGE {
            // Without -p, the program decodes the file's preview if there is one.
            match self.convert(tool, &["-s", &size, STDIN, STDOUT], &spool).await {
                Ok(png) if png_edge(&png).is_ok_and(|edge| edge >= HEIF_PREVIEW_EDGE_MIN) => {
                    return Ok(png);
                }
                Ok(_) | Err(Failure::Skip(SkipReason::Damaged)) => {}
                Err(failure) => return Err(failure.into()),
            }
        }
        Ok(self.convert(tool, &["-p", "-s", &size, STDIN, STDOUT], &spool).await?)
    }

    async fn first_page(&mut self, pdftoppm: &Path) -> Result<Vec<u8>, ThumbnailError> {
        let size = self.edge.to_string();
        let arguments = ["-l", "1", "-cropbox", "-scale-to", &size, "-png", "-"];
        let input = whole(self.file, EXTRACT_FILE_BYTES_MAX)?;
        Ok(self.run(Parser::program(pdftoppm, &arguments), input).await?)
    }

    /// Naming the demuxer keeps ffmpeg from treating the file as a playlist that refers to others.
    async fn first_frame(
        &mut self,
        ffmpeg: &Path,
        demuxer: &str,
        excerpt: &Spool,
    ) -> Result<Vec<u8>, Failure> {
        let edge = self.edge;
        // ffmpeg applies the rotation first. The scale filter also makes the pixels square.
        let arguments = format!(
            "-v error -nostdin -threads 1 -filter_threads 1 -protocol_whitelist file \
             -f {demuxer} -i {STDIN} -map 0:V:0 -frames:v 1 \
             -vf scale=w='max(1,min(iw*sar,{edge}*min(1,dar)))':h='max(1,ow/dar)' \
             -threads 1 -pix_fmt rgb24 -c:v png -compression_level 0 -f image2pipe pipe:1"
        );
        let arguments: Vec<&str> = arguments.split(' ').collect();
        self.convert(ffmpeg, &arguments, excerpt).await
    }

    /// Runs the built-in decoders on the first `image_bytes` of `input`.
    async fn scale(
        &mut self,
        input: Input<'_>,
        image_bytes: u64,
    ) -> Result<Vec<u8>, ThumbnailError> {
        let printed = self.run(Parser::thumbnail(self.edge, image_bytes), input).await?;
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
        tool: &Path,
        arguments: &[&str],
        spool: &Spool,
    ) -> Result<Vec<u8>, Failure> {
        let parser = Parser::media_program(tool, arguments, spool.sealed()?);
        self.run(parser, Input::from_bytes(Vec::new())).await
    }

    async fn run(&mut self, mut parser: Parser, input: Input<'_>) -> Result<Vec<u8>, Failure> {
        parser.output_bytes_max = OUTPUT_BYTES_MAX;
        parser.niceness = NICENESS;
        Ok(Box::pin(parser.run(input, &mut self.time_left)).await?.bytes)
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

    struct OversizedJpeg;

    impl StoredFile for OversizedJpeg {
        fn size(&self) -> u64 {
            IMAGE_FILE_BYTES_MAX + 1
        }

        fn read(&self, range: Range<u64>) -> BoxStream<'_, Result<Bytes, Fault>> {
            assert_eq!(range, 0..HEAD_BYTES);
            stream::iter([Ok(Bytes::from_static(&[0xff, 0xd8]))]).boxed()
        }
    }

    #[tokio::test]
    async fn an_oversized_image_is_refused_unread() {
        let thumbnailer = Thumbnailer::new(Duration::ZERO, &[]);
        let rendered = thumbnailer.render(&OversizedJpeg, 400).await.unwrap();
        assert_eq!(rendered.unwrap_err(), "the file is larger than 256 MiB");
    }
}
