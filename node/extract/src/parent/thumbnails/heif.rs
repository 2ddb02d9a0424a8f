//! Has libheif turn a HEIC or AVIF photo into an upright PNG image.

use node_parsers::media::{BoxHeader, heif, remove_png_exif};
use protocol_base::limits::EXTRACT_FILE_BYTES_MAX;
use protocol_federation::text::SkipReason;

use super::{BOXES_MAX, RenderJob, STDIN, STDOUT, png_edge};
use crate::parent::Failure;
use crate::parent::input::Spool;
use crate::parent::programs::Program;

/// How much is read of the box that describes a file's images.
const META_BYTES_MAX: usize = 256 << 10;

/// libheif scales by dropping pixels, so it is asked for a multiple of the size, up to a limit.
const OVERSAMPLING: usize = 3;
pub(super) const EDGE_MAX: usize = 2048;

/// The longer side of the smallest preview within a HEIF file that is used instead of its main image.
const PREVIEW_EDGE_MIN: usize = 320;
/// The largest thumbnail for which such a preview is used.
const PREVIEW_SERVES_EDGE: usize = 400;

/// Edits a file so that older versions of libheif accept it, and returns its `colr` box's content.
pub(super) fn prepare(file: &Spool) -> Result<Vec<u8>, Failure> {
    let mut offset = 0;
    for _ in 0..BOXES_MAX {
        let mut bytes = file.read(offset, META_BYTES_MAX)?;
        let Some(header) = BoxHeader::parse(&bytes, EXTRACT_FILE_BYTES_MAX) else { break };
        if header.kind == *b"meta" {
            heif::hide_shared_references(&mut bytes);
            file.overwrite(offset, &bytes)?;
            return Ok(heif::colour(&bytes).unwrap_or_default().to_vec());
        }
        offset += header.size;
    }
    Ok(Vec::new())
}

impl RenderJob<'_> {
    pub(super) async fn heif_thumbnail(&mut self, file: &Spool) -> Result<Vec<u8>, Failure> {
        let size = (OVERSAMPLING * self.edge).min(EDGE_MAX).to_string();
        if self.edge <= PREVIEW_SERVES_EDGE {
            // Without -p, the program decodes the file's preview if there is one.
            match self.heif_image(&["-s", &size], file).await {
                Ok(png) if png_edge(&png).is_ok_and(|edge| edge >= PREVIEW_EDGE_MIN) => {
                    return Ok(png);
                }
                Ok(_) | Err(Failure::Skip(SkipReason::Damaged)) => {}
                Err(failure) => return Err(failure),
            }
        }
        match self.heif_image(&["-p", "-s", &size], file).await {
            // A preview of any size is better than nothing.
            Err(failure @ Failure::Skip(SkipReason::OutOfMemory)) => {
                self.heif_image(&["-s", &size], file).await.or(Err(failure))
            }
            outcome => outcome,
        }
    }

    pub(super) async fn heif_image(
        &mut self,
        options: &[&str],
        file: &Spool,
    ) -> Result<Vec<u8>, Failure> {
        let arguments = [options, &[STDIN, STDOUT]].concat();
        let mut png = self.convert(Program::Heif, &arguments, file).await?;
        // libheif turns the pixels upright, but some versions also pass on the EXIF orientation.
        remove_png_exif(&mut png);
        Ok(png)
    }
}
