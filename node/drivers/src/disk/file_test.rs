//! Direct and buffered I/O must leave and return the same bytes.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use bytes::Bytes;
use protocol_base::Prng;

use super::direct::DirectFile;
use super::file::{read_part, read_uncached, write_parts};

fn random(prng: &mut Prng, length: u64) -> Bytes {
    let words = (0..length.div_ceil(8)).flat_map(|_| prng.next_u64().to_le_bytes());
    words.take(usize::try_from(length).unwrap()).collect()
}

/// Returns a file in the build directory, because `/tmp` is often a tmpfs without direct I/O.
fn file_on_disk() -> File {
    tempfile::tempfile_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap()
}

fn open_direct(file: &File) -> DirectFile {
    DirectFile::reopen(file).expect("the build directory's file system must support direct I/O")
}

#[test]
fn unaligned_appends_read_back_with_and_without_direct_io() {
    let openers: [fn(&File) -> Option<DirectFile>; 2] = [|file| Some(open_direct(file)), |_| None];
    for open in openers {
        let mut prng = Prng::new(1);
        let file = file_on_disk();
        let mut expected = Vec::new();
        let groups: [&[u64]; 6] = [
            &[1 << 20],
            &[80, 70_000],
            &[80, 1 << 20],
            &[80, 2 << 20, 0, 80, 2 << 20, 80, 1 << 20],
            &[80, 330_000],
            &[1],
        ];
        for lengths in groups {
            let parts: Vec<Bytes> =
                lengths.iter().map(|length| random(&mut prng, *length)).collect();
            write_parts(&file, expected.len() as u64, &parts, open).unwrap();
            expected.extend(parts.concat());
            // Reading caches the last page, which the next write shares.
            assert!(read_part(&file, 0, expected.len() + 1).unwrap() == expected);
        }
        let size = expected.len();
        for (offset, len) in [(0, 0), (0, 65_536), (81, 1 << 20), (size - 5, 80), (size + 9, 80)] {
            let wanted = &expected[offset.min(size)..(offset + len).min(size)];
            let read = read_uncached(&file, offset as u64, len, open).unwrap();
            assert!(read == wanted, "{len} bytes at {offset}");
        }
        file.write_all_at(b"changed", 100).unwrap();
        assert_eq!(read_uncached(&file, 100, 7, open).unwrap(), &b"changed"[..]);
    }
}

#[test]
fn direct_writes_and_unaligned_direct_reads_need_no_fallback() {
    let file = file_on_disk();
    let bytes = random(&mut Prng::new(2), 2 << 20);
    let direct = open_direct(&file);
    assert!(direct.write(0, std::slice::from_ref(&bytes)).unwrap(), "the write was refused");
    for (offset, len) in [(0, 80), (4_095, 70_000), (81, 1 << 20)] {
        let read = direct.read(offset as u64, len).unwrap();
        assert!(read == Some(bytes.slice(offset..offset + len)), "{len} bytes at {offset}");
    }
}
