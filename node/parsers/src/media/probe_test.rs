//! Tests that a probe finds the date of each format within its limits.
//!
//! The samples were made with FFmpeg, libheif and ExifTool. Each image also has a later edit date.

use super::{DateProbe, PROBE_READ_BYTES, PROBE_READS_MAX, ProbeStep, Taken};

const JPEG: &[u8] = include_bytes!("samples/dated.jpg");
const PNG: &[u8] = include_bytes!("samples/dated.png");
const WEBP: &[u8] = include_bytes!("samples/dated.webp");
const TIFF: &[u8] = include_bytes!("samples/dated.tiff");
const HEIC: &[u8] = include_bytes!("samples/dated.heic");
const MOV: &[u8] = include_bytes!("samples/dated.mov");
const MP4: &[u8] = include_bytes!("samples/utc.mp4");

const LOCAL_TIME: Option<Taken> = Some(Taken(20_240_714_180_322));

/// Returns a file's date, and the number of reads that it took.
fn probe(file: &[u8]) -> (Option<Taken>, usize) {
    let mut probe = DateProbe::new(file.len() as u64);
    let mut reads = 0;
    loop {
        let range = match probe.step() {
            ProbeStep::Done(taken) => return (taken, reads),
            ProbeStep::Read(range) => range,
        };
        reads += 1;
        assert!(reads <= PROBE_READS_MAX && range.end - range.start <= PROBE_READ_BYTES);
        let [start, end] = [range.start, range.end].map(|at| usize::try_from(at).unwrap());
        probe.supply(range.start, file[start..end].to_vec());
    }
}

/// Returns a box that is longer than one read, with a 64-bit size.
fn large_box() -> Vec<u8> {
    let mut bytes = [&b"\0\0\0\x01mdat"[..], &200_000_u64.to_be_bytes()].concat();
    bytes.resize(200_000, 0);
    bytes
}

#[test]
fn every_format_gives_the_time_on_the_cameras_clock() {
    for (number, file) in [JPEG, PNG, WEBP, TIFF, HEIC, MOV].into_iter().enumerate() {
        assert_eq!(probe(file), (LOCAL_TIME, 1), "sample {number}");
    }
    assert_eq!(probe(MP4), (Some(Taken(20_240_714_160_322)), 1), "it records only UTC");
}

#[test]
fn a_date_at_the_end_of_a_large_file_takes_two_reads() {
    assert_eq!(probe(&[&large_box()[..], MOV].concat()), (LOCAL_TIME, 2));
    let pixels = b"\0\0\0\x04IDATdatacrc ".repeat(100_000);
    assert_eq!(probe(&[&PNG[..8], &pixels[..], &PNG[8..]].concat()), (LOCAL_TIME, 2));
}

#[test]
fn a_probe_gives_up_after_too_many_reads_or_fields() {
    assert_eq!(probe(&[&large_box().repeat(20)[..], MOV].concat()), (None, PROBE_READS_MAX));
    assert_eq!(probe(&[&b"\0\0\0\x08free".repeat(10_000)[..], MOV].concat()), (None, 1));
}

#[test]
fn an_unset_date_gives_way_to_the_next_one() {
    let mut file = JPEG.to_vec();
    let at = file.windows(10).position(|text| text == b"2024:07:14").unwrap();
    file[at..at + 10].copy_from_slice(b"0000:00:00");
    assert_eq!(probe(&file).0, Some(Taken(20_250_101_000_000)));
}

#[test]
fn truncated_and_damaged_files_stay_within_the_limits() {
    for file in [JPEG, PNG, WEBP, TIFF, HEIC, MOV, MP4] {
        for at in 0..file.len() {
            assert!(probe(&file[..at]).1 <= 1);
            for byte in [0, 1, 0xff] {
                let mut damaged = file.to_vec();
                damaged[at] = byte;
                assert_eq!(probe(&damaged).1, 1);
            }
        }
    }
}
