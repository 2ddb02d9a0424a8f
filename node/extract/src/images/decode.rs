//! Decodes JPEG, PNG, GIF, WebP and TIFF files into thumbnails. The content decides the format.
//!
//! Opening a file reads only its header, from which the limits are checked.

use std::fmt::Display;
use std::io::Cursor;

use node_parsers::media::exif::{self, UPRIGHT};
use node_parsers::media::webp_chunks;
use tokio_util::sync::CancellationToken;
use zune_jpeg::JpegDecoder;
use zune_jpeg::zune_core::bytestream::ZCursor;
use zune_jpeg::zune_core::colorspace::ColorSpace;
use zune_jpeg::zune_core::options::{DecoderOptions, JpegScale};

use super::colour::InkConverter;
use super::picture::{Picture, Scaler};
use super::{BlockAverages, ColourSpace, MediaFormat, sniff, tiff_file};

/// The most pixels in a source image. This bounds the time that an image takes, and admits the 200-megapixel
/// photos of phones.
const PIXELS_MAX: usize = 210_000_000;
/// The maximum width or height of a source image. This bounds the memory for one row.
const SIDE_MAX: usize = 32_768;

/// Memory for the decoders' tables and row buffers.
const OVERHEAD_BYTES: usize = 8 << 20;
/// Memory per pixel of the largest thumbnail: the picture, its turned copy and the encoder's planes.
const OUTPUT_BYTES_PER_PIXEL: usize = 12;
/// Ten bytes of lossless WebP data can declare Huffman tables of about 10 KiB.
const WEBP_TABLE_BYTES_PER_BYTE: usize = 1024;
/// The memory estimate for an image whose header does not bound it.
pub(super) const UNBOUNDED: usize = usize::MAX;

/// What a decoder needs in order to deliver its rows.
pub(super) struct DecodeTarget<'a> {
    pub(super) scaler: &'a mut Scaler,
    pub(super) colours: Option<&'a ColourSpace>,
    cancelled: &'a CancellationToken,
}

pub(super) type Decode<'a> = Box<dyn FnOnce(DecodeTarget<'_>) -> Result<(), String> + 'a>;

/// An image whose header has been read.
pub(super) struct Image<'a> {
    /// The size at which `decode` produces rows.
    pub(super) width: usize,
    pub(super) height: usize,
    /// An upper estimate of what `decode` allocates.
    pub(super) buffer_bytes: usize,
    pub(super) orientation: u16,
    pub(super) colours: Option<ColourSpace>,
    pub(super) decode: Decode<'a>,
}

impl Image<'_> {
    fn working_bytes(&self, edge: usize) -> usize {
        let table_bytes = self.colours.as_ref().map_or(0, ColourSpace::table_bytes);
        let bytes = OVERHEAD_BYTES + OUTPUT_BYTES_PER_PIXEL * edge * edge + table_bytes;
        self.buffer_bytes.saturating_add(bytes)
    }
}

/// Returns the memory that [`render`] needs, or `None` if only the sandbox can bound it.
pub fn working_bytes(file: &[u8], edge: usize) -> Result<Option<u32>, String> {
    if sniff(file)?.needs_sandbox() {
        return Ok(None);
    }
    Ok(u32::try_from(open(file, edge)?.working_bytes(edge)).ok())
}

/// Returns an upright WebP image in sRGB whose sides are at most `edge`. Call [`working_bytes`] first.
pub fn render(file: &[u8], edge: usize, cancelled: &CancellationToken) -> Result<Vec<u8>, String> {
    decode_upright(open(file, edge)?, edge, cancelled)?.encode()
}

/// Like [`render`], but takes a file that declares no colour space to be in `assumed`. It reads
/// only the first scans of a progressive JPEG if they are large enough, or if `memory_bytes` allows no more.
pub(crate) fn render_within(
    assumed: Option<ColourSpace>,
    file: &[u8],
    edge: usize,
    memory_bytes: usize,
) -> Result<Vec<u8>, String> {
    let mut image = open(file, edge)?;
    // The rest is for the process itself.
    let fits = image.working_bytes(edge) <= memory_bytes / 8 * 7;
    if let Some(reduced) = open_first_scans(file, if fits { edge } else { 0 }) {
        image = Image { orientation: image.orientation, colours: image.colours, ..reduced };
    }
    image.colours = image.colours.or(assumed);
    decode_upright(image, edge, &CancellationToken::new())?.encode()
}

/// Like [`render`], but returns a binary PGM image for text recognition.
pub(crate) fn grey(file: &[u8], edge: usize) -> Result<Vec<u8>, String> {
    Ok(decode_upright(open(file, edge)?, edge, &CancellationToken::new())?.encode_grey())
}

/// Returns how far the pixels of a PNG image are from both black and white, on average, out of 255.
/// It reads a sample of them, and returns `None` unless they are 8-bit RGB.
pub(crate) fn exposure(png: &[u8]) -> Option<usize> {
    let limits = png::Limits { bytes: OVERHEAD_BYTES / 2 };
    let mut reader = png::Decoder::new_with_limits(Cursor::new(png), limits).read_info().ok()?;
    if reader.output_color_type() != (png::ColorType::Rgb, png::BitDepth::Eight) {
        return None;
    }
    let (mut sum, mut count) = (0_usize, 0);
    while let Some(row) = reader.next_row().ok()? {
        for &[r, g, b] in row.data().as_chunks::<3>().0.iter().step_by(8) {
            sum += usize::from(r.max(g).max(b).min(u8::MAX - r.min(g).min(b)));
            count += 1;
        }
    }
    sum.checked_div(count)
}

fn decode_upright(
    image: Image<'_>,
    edge: usize,
    cancelled: &CancellationToken,
) -> Result<Picture, String> {
    let colours = image.colours;
    let mut scaler = Scaler::new(image.width, image.height, edge);
    (image.decode)(DecodeTarget { scaler: &mut scaler, colours: colours.as_ref(), cancelled })?;
    if cancelled.is_cancelled() {
        return Err("the request was cancelled".to_owned());
    }
    let mut picture = scaler.finish().ok_or_else(|| unreadable("it ends early"))?;
    if let Some(colours) = colours {
        colours.convert(&mut picture.pixels);
    }
    Ok(picture.upright(image.orientation))
}

fn open(file: &[u8], edge: usize) -> Result<Image<'_>, String> {
    match sniff(file)? {
        MediaFormat::Jpeg => open_jpeg(file, edge),
        MediaFormat::Png => open_png(file),
        MediaFormat::Gif => open_gif(file),
        MediaFormat::Webp => open_webp(file),
        MediaFormat::Tiff => tiff_file::open(file),
        MediaFormat::Heif | MediaFormat::Pdf | MediaFormat::Mp4 | MediaFormat::Stream(_) => {
            Err(unreadable("it has no built-in decoder"))
        }
    }
}

pub(super) fn unreadable(reason: impl Display) -> String {
    let reason: String = reason.to_string().trim().replace('\n', " ").chars().take(200).collect();
    format!("the image is corrupt or unsupported: {reason}")
}

/// Returns the number of pixels if it is within the limits.
pub(super) fn check_size(width: usize, height: usize) -> Result<usize, String> {
    let is_allowed = |side| (1..=SIDE_MAX).contains(&side);
    if is_allowed(width) && is_allowed(height) && width * height <= PIXELS_MAX {
        return Ok(width * height);
    }
    let megapixels = PIXELS_MAX / 1_000_000;
    Err(format!(
        "the image has {width} by {height} pixels; the limits are {megapixels} megapixels and 1 to {SIDE_MAX} per side"
    ))
}

/// Scales a whole decoded image.
fn push_all(scaler: &mut Scaler, samples: &[u8], width: usize, channels: usize) {
    for row in samples.chunks_exact(width * channels) {
        scaler.push(row, channels);
    }
}

fn jpeg_options() -> DecoderOptions {
    let any_size = usize::from(u16::MAX);
    DecoderOptions::default().set_max_width(any_size).set_max_height(any_size)
}

/// Returns a grey or YCbCr progressive JPEG at an eighth of its size, unless that is below `edge_min`.
fn open_first_scans(file: &[u8], edge_min: usize) -> Option<Image<'static>> {
    let mut decoder = JpegDecoder::new_with_options(ZCursor::new(file), jpeg_options());
    decoder.decode_headers().ok()?;
    let info = decoder.info()?;
    let size = (usize::from(info.width), usize::from(info.height));
    let (width, height) = (size.0.div_ceil(8), size.1.div_ceil(8));
    let channels = usize::from(info.components);
    let model = (decoder.input_colorspace()?, channels);
    let is_supported = matches!(model, (ColorSpace::Luma, 1) | (ColorSpace::YCbCr, 3));
    if !info.sof.is_progressive() || !is_supported || width.max(height) < edge_min {
        return None;
    }
    let averages = BlockAverages::read(file).filter(|it| it.size == size)?;

    let decode = move |target: DecodeTarget<'_>| -> Result<(), String> {
        let mut row = Vec::new();
        for y in 0..height {
            averages.row(y, &mut row);
            if channels == 3 {
                row.as_chunks_mut::<3>().0.iter_mut().for_each(tiff_file::ycbcr_to_rgb);
            }
            push_all(target.scaler, &row, width, channels);
        }
        Ok(())
    };
    let decode = Box::new(decode);
    Some(Image { width, height, buffer_bytes: 0, orientation: UPRIGHT, colours: None, decode })
}

/// Decodes at the smallest scale that covers `edge`, which skips most of the work.
fn open_jpeg(file: &[u8], edge: usize) -> Result<Image<'_>, String> {
    let options = jpeg_options();
    let mut decoder = JpegDecoder::new_with_options(ZCursor::new(file), options);
    decoder.decode_headers().map_err(unreadable)?;
    let info = decoder.info().ok_or_else(|| unreadable("it has no header"))?;
    if info.sof.is_lossless() {
        return Err(unreadable("it is a lossless JPEG"));
    }
    let full_size = (usize::from(info.width), usize::from(info.height));
    let pixels = check_size(full_size.0, full_size.1)?;
    let scales = [JpegScale::Eighth, JpegScale::Quarter, JpegScale::ThreeEighths, JpegScale::Half];
    let reduced = scales.into_iter().find_map(|scale| {
        let (width, height) = decoder.scaled_dimensions(scale)?;
        (width.max(height) >= edge).then_some((scale, (width, height)))
    });
    let (width, height) = reduced.map_or(full_size, |(_, size)| size);

    // Samples take two bytes. A progressive file keeps a coefficient and a flag bit for each.
    let components = usize::from(info.components);
    let is_buffered = decoder.buffers_all_coefficients() != Some(false);
    let coefficient_bytes = if is_buffered { pixels * components / 8 * 17 } else { 0 };
    let plane_bytes = if reduced.is_some() { width * height * components * 2 } else { 0 };
    let orientation = decoder.exif().map_or(UPRIGHT, |exif| exif::orientation(exif));
    let is_adobe_rgb = decoder.exif().is_some_and(|exif| exif::is_adobe_rgb(exif));
    let profile = decoder.icc_profile().map(ColourSpace::Icc);
    let colours = profile.or_else(|| is_adobe_rgb.then_some(ColourSpace::AdobeRgb));
    let is_cmyk = components == 4;
    if is_cmyk {
        decoder.set_options(options.jpeg_set_out_colorspace(ColorSpace::CMYK));
    }
    let channels = if is_cmyk { 4 } else { 3 };
    let sample_bytes = width * height * channels;

    let decode = move |target: DecodeTarget<'_>| -> Result<(), String> {
        let cancelled = target.cancelled.clone();
        decoder.set_cancel(move || cancelled.is_cancelled());
        let mut samples = vec![0_u8; sample_bytes];
        let decoded = match reduced {
            Some((scale, _)) => decoder.decode_scaled_into(scale, &mut samples),
            None => decoder.decode_into(&mut samples),
        };
        decoded.map_err(unreadable)?;
        if !is_cmyk {
            push_all(target.scaler, &samples, width, 3);
            return Ok(());
        }
        let mut inks = InkConverter::new(target.colours);
        for row in samples.chunks_exact_mut(width * 4) {
            // JPEG files store the amounts of ink inverted.
            row.iter_mut().for_each(|sample| *sample = !*sample);
            target.scaler.push(inks.convert(row), 3);
        }
        Ok(())
    };
    let buffer_bytes = coefficient_bytes + plane_bytes + sample_bytes;
    Ok(Image { width, height, buffer_bytes, orientation, colours, decode: Box::new(decode) })
}

/// Decodes one row at a time, unless the file is interlaced.
fn open_png(file: &[u8]) -> Result<Image<'_>, String> {
    let limits = png::Limits { bytes: OVERHEAD_BYTES / 2 };
    let mut decoder = png::Decoder::new_with_limits(Cursor::new(file), limits);
    decoder.set_transformations(png::Transformations::normalize_to_color8());
    decoder.set_ignore_text_chunk(true);
    let header = decoder.read_header_info().map_err(unreadable)?;
    let width = header.width as usize;
    let height = header.height as usize;
    let is_interlaced = header.interlaced;
    let pixels = check_size(width, height)?;
    let mut reader = decoder.read_info().map_err(unreadable)?;
    let channels = reader.output_color_type().0.samples();
    let orientation = reader.info().exif_metadata.as_deref().map_or(UPRIGHT, exif::orientation);
    let colours = ColourSpace::from_png(reader.info());
    let buffer_bytes = if is_interlaced { pixels * channels } else { 0 };

    let decode = move |target: DecodeTarget<'_>| -> Result<(), String> {
        if is_interlaced {
            let mut samples = vec![0; buffer_bytes];
            reader.next_frame(&mut samples).map_err(unreadable)?;
            push_all(target.scaler, &samples, width, channels);
            return Ok(());
        }
        while !target.cancelled.is_cancelled()
            && let Some(row) = reader.next_row().map_err(unreadable)?
        {
            push_all(target.scaler, row.data(), width, channels);
        }
        Ok(())
    };
    let decode = Box::new(decode);
    Ok(Image { width, height, buffer_bytes, orientation, colours, decode })
}

/// Decodes the first frame.
fn open_gif(file: &[u8]) -> Result<Image<'_>, String> {
    let mut options = gif::DecodeOptions::new();
    options.set_color_output(gif::ColorOutput::RGBA);
    let mut decoder = options.read_info(file).map_err(unreadable)?;
    let frame = decoder.next_frame_info().map_err(unreadable)?;
    let frame = frame.ok_or_else(|| unreadable("it has no frame"))?;
    let width = usize::from(frame.width);
    let height = usize::from(frame.height);
    let pixels = check_size(width, height)?;

    let decode = move |target: DecodeTarget<'_>| -> Result<(), String> {
        let mut rgba = vec![0; pixels * 4];
        decoder.read_into_buffer(&mut rgba).map_err(unreadable)?;
        push_all(target.scaler, &rgba, width, 4);
        Ok(())
    };
    // The decoder also holds the palette index of each pixel.
    let buffer_bytes = pixels * 5;
    let decode = Box::new(decode);
    Ok(Image { width, height, buffer_bytes, orientation: UPRIGHT, colours: None, decode })
}

/// Decodes the first frame. The decoder does not limit its own allocations, so they are estimated
/// from the chunks.
fn open_webp(file: &[u8]) -> Result<Image<'_>, String> {
    let chunks = webp_chunks(file);
    let mut decoder = image_webp::WebPDecoder::new(Cursor::new(file)).map_err(unreadable)?;
    decoder.set_memory_limit(OVERHEAD_BYTES / 2);
    let (width, height) = decoder.dimensions();
    let width = width as usize;
    let height = height as usize;
    let pixels = check_size(width, height)?;
    if chunks.lossy_size.0 > width || chunks.lossy_size.1 > height {
        return Err(unreadable("its frame is larger than its canvas"));
    }
    let exif = decoder.exif_metadata().ok().flatten();
    let orientation = exif.as_deref().map_or(UPRIGHT, exif::orientation);
    let colours = decoder.icc_profile().ok().flatten().map(ColourSpace::Icc);
    let channels = if decoder.has_alpha() { 4 } else { 3 };
    // Besides the result, the decoder holds two copies of the file and the image in its coded form.
    let coded_bytes = match chunks.lossless_bytes {
        0 => pixels * 2,
        bytes => pixels * 8 + bytes.saturating_mul(WEBP_TABLE_BYTES_PER_BYTE),
    };
    let still_bytes = pixels * channels + file.len() * 2 + coded_bytes;
    let buffer_bytes = if chunks.is_animated { UNBOUNDED } else { still_bytes };

    let decode = move |target: DecodeTarget<'_>| -> Result<(), String> {
        let mut samples = vec![0; pixels * channels];
        decoder.read_image(&mut samples).map_err(unreadable)?;
        push_all(target.scaler, &samples, width, channels);
        Ok(())
    };
    let decode = Box::new(decode);
    Ok(Image { width, height, buffer_bytes, orientation, colours, decode })
}
