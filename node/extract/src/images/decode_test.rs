//! Renders images whose left half is red and whose right half is blue.

use std::io::Cursor;

use image_webp::{ColorType, EncoderParams, WebPDecoder, WebPEncoder};
use node_runtime::env::MemoryBudget;
use protocol_base::Prng;
use tokio_util::sync::CancellationToken;

use super::decode::{render, render_within, working_bytes};
use super::{BlockAverages, isolated};

const RED: [u8; 4] = [255, 0, 0, 255];
const BLUE: [u8; 4] = [0, 0, 255, 255];

/// 128 by 64 pixels, like the generated images.
const BASELINE: &[u8] = include_bytes!("../../../tests/fixtures/images/baseline.jpg");
const PROGRESSIVE: &[u8] = include_bytes!("../../../tests/fixtures/images/progressive.jpg");
/// The same coefficients, with a scan for each component and a restart marker after every three blocks.
const SEPARATE_SCANS: &[u8] = include_bytes!("../../../tests/fixtures/images/separate-scans.jpg");
const INTERLACED: &[u8] = include_bytes!("../../../tests/fixtures/images/interlaced.png");

/// Orientation 6: the stored image must be turned clockwise.
const EXIF: &[u8] = b"MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0";

fn halves<T: Copy>(left: T, right: T) -> Vec<T> {
    [[left; 64], [right; 64]].concat().repeat(64)
}

fn png_file(right: [u8; 4], exif: Option<&[u8]>) -> Vec<u8> {
    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, 128, 64);
    encoder.set_color(png::ColorType::Rgba);
    let mut writer = encoder.write_header().unwrap();
    if let Some(exif) = exif {
        writer.write_chunk(png::chunk::eXIf, exif).unwrap();
    }
    writer.write_image_data(halves(RED, right).as_flattened()).unwrap();
    writer.finish().unwrap();
    file
}

fn gif_file() -> Vec<u8> {
    let mut encoder = gif::Encoder::new(Vec::new(), 128, 64, &[255, 0, 0, 0, 0, 255]).unwrap();
    let frame = gif::Frame::from_indexed_pixels(128, 64, halves(0_u8, 1), None);
    encoder.write_frame(&frame).unwrap();
    encoder.into_inner().unwrap()
}

fn lossless_webp(exif: &[u8]) -> Vec<u8> {
    let mut file = Vec::new();
    let mut encoder = WebPEncoder::new(&mut file);
    encoder.set_exif_metadata(exif.to_vec());
    encoder.encode(halves(RED, BLUE).as_flattened(), 128, 64, ColorType::Rgba8).unwrap();
    file
}

fn lossy_webp(profile: &[u8]) -> Vec<u8> {
    let mut params = EncoderParams::default();
    params.use_lossy = true;
    params.lossy_quality = 85;
    let mut file = Vec::new();
    let mut encoder = WebPEncoder::new(&mut file);
    encoder.set_params(params);
    encoder.set_icc_profile(profile.to_vec());
    let pixels = halves([255_u8, 0, 0], [0, 0, 255]);
    encoder.encode(pixels.as_flattened(), 128, 64, ColorType::Rgb8).unwrap();
    file
}

fn every_format() -> [Vec<u8>; 7] {
    [
        BASELINE.to_vec(),
        PROGRESSIVE.to_vec(),
        png_file(BLUE, None),
        INTERLACED.to_vec(),
        gif_file(),
        lossless_webp(&[]),
        lossy_webp(&[]),
    ]
}

/// Returns the memory for an image that the daemon of a large machine decodes itself.
fn daemon_bytes(file: &[u8], edge: usize) -> Result<Option<u32>, String> {
    Ok(working_bytes(file, edge)?.filter(|it| *it <= MemoryBudget::default().image_bytes))
}

fn try_thumbnail(file: &[u8], edge: usize) -> Result<Vec<u8>, String> {
    isolated(|| {
        daemon_bytes(file, edge)?.ok_or("it needs the sandbox")?;
        render(file, edge, &CancellationToken::new())
    })
}

/// Returns a thumbnail's size, and its first and last pixels rounded to pure colours.
fn corners(file: &[u8], edge: usize) -> ((u32, u32), [u8; 4], [u8; 4]) {
    corners_of(try_thumbnail(file, edge).unwrap())
}

fn corners_of(webp: Vec<u8>) -> ((u32, u32), [u8; 4], [u8; 4]) {
    let mut decoder = WebPDecoder::new(Cursor::new(webp)).unwrap();
    let mut samples = vec![0; decoder.output_buffer_size().unwrap()];
    decoder.read_image(&mut samples).unwrap();
    let channels = if decoder.has_alpha() { 4 } else { 3 };
    let rounded = |pixel: &[u8]| -> [u8; 4] {
        std::array::from_fn(|channel| match pixel.get(channel).copied().unwrap_or(255) {
            0..80 => 0,
            176.. => 255,
            between => between,
        })
    };
    let last = &samples[samples.len() - channels..];
    (decoder.dimensions(), rounded(&samples[..channels]), rounded(last))
}

fn patched(mut file: Vec<u8>, marker: &[u8], offset: usize, bytes: &[u8]) -> Vec<u8> {
    let at = file.windows(marker.len()).position(|window| window == marker).unwrap() + offset;
    file[at..at + bytes.len()].copy_from_slice(bytes);
    file
}

#[test]
fn shrinks_every_format_and_enlarges_none() {
    for (number, file) in every_format().iter().enumerate() {
        for (edge, size) in [(16, (16, 8)), (42, (42, 22)), (100, (100, 50)), (400, (128, 64))] {
            assert_eq!(corners(file, edge), (size, RED, BLUE), "format {number} at {edge}");
        }
    }
}

#[test]
fn applies_the_exif_orientation() {
    let length = u16::try_from(EXIF.len() + 8).unwrap().to_be_bytes();
    let jpeg = [&b"\xff\xd8\xff\xe1"[..], &length, b"Exif\0\0", EXIF, &BASELINE[2..]].concat();
    for file in [jpeg, png_file(BLUE, Some(EXIF)), lossless_webp(EXIF)] {
        assert_eq!(corners(&file, 32), ((16, 32), RED, BLUE));
    }
}

#[test]
fn a_progressive_jpeg_that_does_not_fit_is_reduced_to_its_first_scans() {
    let length = u16::try_from(EXIF.len() + 8).unwrap().to_be_bytes();
    let turned = [&b"\xff\xd8\xff\xe1"[..], &length, b"Exif\0\0", EXIF, &PROGRESSIVE[2..]].concat();
    for (file, memory_bytes, size) in [
        (PROGRESSIVE, 1 << 30, (128, 64)),
        (PROGRESSIVE, 0, (16, 8)),
        (&turned[..], 0, (8, 16)),
        (BASELINE, 0, (128, 64)),
    ] {
        let webp = render_within(None, file, 400, memory_bytes).unwrap();
        assert_eq!(corners_of(webp), (size, RED, BLUE));
    }
}

#[test]
fn first_scans_are_read_across_restarts_and_separate_scans_and_survive_damage() {
    let rows = |file: &[u8]| {
        let image = BlockAverages::read(file)?;
        let row = |y| {
            let mut row = Vec::new();
            image.row(y, &mut row);
            row
        };
        Some((0..image.size.1.div_ceil(8)).map(row).collect::<Vec<_>>())
    };
    assert_eq!(rows(SEPARATE_SCANS).unwrap(), rows(PROGRESSIVE).unwrap());
    for at in 0..SEPARATE_SCANS.len() {
        rows(&SEPARATE_SCANS[..at]);
        for bit in [0, 3, 4, 7] {
            let mut damaged = SEPARATE_SCANS.to_vec();
            damaged[at] ^= 1 << bit;
            rows(&damaged);
        }
    }
}

#[test]
fn keeps_transparency() {
    let (_, first, last) = corners(&png_file([0; 4], None), 32);
    assert_eq!((first, last[3]), (RED, 0));
}

#[test]
fn headers_decide_which_images_are_refused_and_which_need_the_sandbox() {
    let jpeg = |file: &[u8], marker: &[u8], side: u16| {
        patched(file.to_vec(), marker, 5, &side.to_be_bytes().repeat(2))
    };
    let png = |file: Vec<u8>, side: u32| {
        let file = patched(file, b"IHDR", 4, &side.to_be_bytes().repeat(2));
        let checksum = crc32fast::hash(&file[12..29]);
        patched(file, b"IHDR", 17, &checksum.to_be_bytes())
    };
    let pixels = "210 megapixels";
    let frame = b"\x2c\0\0\0\0\x80\0\x40\0";
    let start_code = b"\x9d\x01\x2a";
    for (file, reason) in [
        (jpeg(BASELINE, b"\xff\xc0", 15_000), pixels),
        (png(png_file(BLUE, None), 100_000), pixels),
        (patched(gif_file(), frame, 5, &[0xff; 4]), pixels),
        (patched(lossy_webp(&[]), start_code, 3, &[0x3f; 4]), pixels),
        (patched(lossy_webp(b"a profile"), start_code, 3, &[0x3f; 4]), "larger than its canvas"),
        (b"<svg/>".to_vec(), "not a JPEG"),
    ] {
        let error = working_bytes(&file, 400).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
    for file in [
        jpeg(PROGRESSIVE, b"\xff\xc2", 6_000),
        png(INTERLACED.to_vec(), 10_000),
        patched(gif_file(), frame, 5, &[0x20; 4]),
        b"II*\0".to_vec(),
    ] {
        assert_eq!(daemon_bytes(&file, 400), Ok(None));
    }
    assert!(daemon_bytes(&jpeg(BASELINE, b"\xff\xc0", 10_000), 1500).unwrap().is_some());
    assert!(daemon_bytes(&jpeg(PROGRESSIVE, b"\xff\xc2", 3_500), 400).unwrap().is_some());
}

#[test]
fn a_cancelled_request_gets_no_thumbnail() {
    let cancelled = CancellationToken::new();
    cancelled.cancel();
    for file in every_format() {
        assert!(render(&file, 16, &cancelled).is_err());
    }
}

#[test]
fn a_damaged_file_gives_an_error_or_a_valid_thumbnail() {
    let mut prng = Prng::new(42);
    let mut below = |limit: usize| usize::try_from(prng.next_u64() % limit as u64).unwrap();
    for file in every_format() {
        for round in 0..40 {
            let mut damaged = file.clone();
            let at = below(file.len());
            if round % 2 == 0 {
                damaged.truncate(at);
            } else {
                damaged[at] ^= 1 << below(8);
            }
            match try_thumbnail(&damaged, 16) {
                Ok(webp) => {
                    let (width, height) = WebPDecoder::new(Cursor::new(webp)).unwrap().dimensions();
                    assert!(width <= 16 && height <= 16);
                }
                Err(reason) => assert!(!reason.contains('\n'), "{reason}"),
            }
        }
    }
}

#[test]
fn an_invalid_profile_is_ignored() {
    for model in ["RGB ", "GRAY", "CMYK"] {
        let file = lossy_webp(model.repeat(50).as_bytes());
        assert_eq!(corners(&file, 32), ((32, 16), RED, BLUE));
    }
}

#[test]
fn a_panic_becomes_an_error() {
    assert!(isolated::<()>(|| panic!("a decoder bug")).is_err());
}
