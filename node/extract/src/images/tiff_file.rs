//! Decodes the first page of a TIFF file. Only the sandbox limits its memory.

use std::io::Cursor;
use std::num::NonZeroUsize;

use node_parsers::media::exif::UPRIGHT;
use tiff::ColorType;
use tiff::decoder::{Decoder, DecodingResult, Limits};
use tiff::tags::Tag;

use super::ColourSpace;
use super::colour::InkConverter;
use super::decode::{DecodeTarget, Image, UNBOUNDED, check_size, unreadable};

pub(super) fn open(file: &[u8]) -> Result<Image<'_>, String> {
    let decoder = Decoder::new(Cursor::new(file)).map_err(unreadable)?;
    let mut decoder = decoder.with_limits(Limits::unlimited());
    let (width, height) = decoder.dimensions().map_err(unreadable)?;
    let width = width as usize;
    let height = height as usize;
    check_size(width, height)?;
    let model = decoder.colortype().map_err(unreadable)?;
    let orientation = decoder.get_tag_unsigned::<u16>(Tag::Orientation).unwrap_or(UPRIGHT);
    let colours = decoder.get_tag_u8_vec(Tag::IccProfile).ok().map(ColourSpace::Icc);

    let decode = move |target: DecodeTarget<'_>| -> Result<(), String> {
        let unsupported = || unreadable(format!("it is a TIFF with pixels of type {model:?}"));
        if matches!(model, ColorType::Lab(_) | ColorType::Multiband { num_samples: 3.., .. }) {
            return Err(unsupported());
        }
        let mut samples = DecodingResult::U8(Vec::new());
        let layout = decoder.read_image_to_buffer(&mut samples).map_err(unreadable)?;
        let row_bits = layout.row_stride.map_or(0, NonZeroUsize::get) * 8;
        let depth = usize::from(model.bit_depth());
        let stored_channels = usize::from(model.num_samples());
        // The distances in bits to a sample's neighbours in the next pixel and in the next channel.
        let (pixel_bits, channel_bits) = match layout.plane_stride {
            Some(stride) if layout.planes > 1 => (depth, stride.get() * 8),
            _ => (depth * stored_channels, depth),
        };
        // This drops the transparency of a CMYK image.
        let channels = stored_channels.min(4);
        let is_cmyk = matches!(model, ColorType::CMYK(_) | ColorType::CMYKA(_));
        let mut inks = is_cmyk.then(|| InkConverter::new(target.colours));
        let mut row = vec![0_u8; width * channels];
        for y in 0..height {
            for (x, pixel) in row.chunks_exact_mut(channels).enumerate() {
                for (channel, value) in pixel.iter_mut().enumerate() {
                    let bit = y * row_bits + x * pixel_bits + channel * channel_bits;
                    *value = sample(&samples, bit, depth).ok_or_else(unsupported)?;
                }
            }
            if matches!(model, ColorType::YCbCr(_)) {
                row.as_chunks_mut::<3>().0.iter_mut().for_each(ycbcr_to_rgb);
            }
            match &mut inks {
                Some(inks) => target.scaler.push(inks.convert(&row), 3),
                None => target.scaler.push(&row, channels),
            }
        }
        Ok(())
    };
    let decode = Box::new(decode);
    Ok(Image { width, height, buffer_bytes: UNBOUNDED, orientation, colours, decode })
}

/// Returns the sample of `depth` bits at the offset `bit`, scaled to a byte.
fn sample(samples: &DecodingResult, bit: usize, depth: usize) -> Option<u8> {
    match (samples, depth) {
        (DecodingResult::U8(bytes), 8) => bytes.get(bit / 8).copied(),
        (DecodingResult::U8(bytes), 1 | 2 | 4) => {
            let value = (*bytes.get(bit / 8)? << (bit % 8)) >> (8 - depth);
            Some(value * (u8::MAX / (u8::MAX >> (8 - depth))))
        }
        (DecodingResult::U16(words), 16) => Some(words.get(bit / 16)?.to_be_bytes()[0]),
        (DecodingResult::F32(floats), 32) => Some(to_byte(*floats.get(bit / 32)? * 255.0)),
        _ => None,
    }
}

/// Applies the full-range matrix of JFIF.
pub(super) fn ycbcr_to_rgb(pixel: &mut [u8; 3]) {
    let luma = f32::from(pixel[0]);
    let blue = f32::from(pixel[1]) - 128.0;
    let red = f32::from(pixel[2]) - 128.0;
    let green = luma - 0.344 * blue - 0.714 * red;
    *pixel = [luma + 1.402 * red, green, luma + 1.772 * blue].map(to_byte);
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
fn to_byte(value: f32) -> u8 {
    (value + 0.5) as u8
}
