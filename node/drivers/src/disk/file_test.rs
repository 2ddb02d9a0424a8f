//! Tests that direct and buffered I/O leave and return the same bytes, and which errors are fatal.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use bytes::Bytes;
use node_runtime::env::DiskError;
use protocol_base::Prng;
use rustix::io::Errno;

use super::direct::DirectFile;
use super::file::{free_error, read_part, read_uncached, write_parts};
use super::thread_pool::Health;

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

#[test]
fn a_damaged_file_that_cannot_be_freed_does_not_fail_its_disk() {
    let health = Health::default();
    for errno in [Errno::BADMSG, Errno::UCLEAN, Errno::IO] {
        assert!(matches!(free_error(&health, "free", &errno.into()), DiskError::Corrupt { .. }));
    }
    assert!(health.check().is_ok());
    assert!(matches!(free_error(&health, "free", &Errno::ROFS.into()), DiskError::Failed { .. }));
    assert!(health.check().is_err());
}
