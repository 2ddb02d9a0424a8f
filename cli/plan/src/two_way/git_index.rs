//! Reads the paths in a Git index of version 2 to 4, in a repository that uses SHA-1.

use std::io::{BufRead, Read};

/// The bytes of an entry before its flags: ten 32-bit attributes and an object id.
const ATTRIBUTE_BYTES: usize = 60;
/// The flag that announces two more bytes of flags.
const EXTENDED: u16 = 0x4000;
/// The flags that hold the length of the path.
const LENGTH_MASK: u16 = 0x0fff;
/// The most bytes of paths to keep in memory.
const TOTAL_BYTES_MAX: usize = 64 << 20;
const ENTRIES_MAX: u32 = 1_000_000;

fn read<const N: usize>(index: &mut impl Read) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    index.read_exact(&mut bytes).ok().map(|()| bytes)
}

/// Returns `None` if the index is unreadable, damaged, too large or of another format.
pub fn paths(mut index: impl BufRead) -> Option<Vec<String>> {
    let signature = read(&mut index)?;
    let version = u32::from_be_bytes(read(&mut index)?);
    let count = u32::from_be_bytes(read(&mut index)?);
    if signature != *b"DIRC" || !(2..=4).contains(&version) || count > ENTRIES_MAX {
        return None;
    }
    let mut paths = Vec::new();
    let mut path = Vec::new();
    let mut room = TOTAL_BYTES_MAX;
    for _ in 0..count {
        read::<ATTRIBUTE_BYTES>(&mut index)?;
        let flags = u16::from_be_bytes(read(&mut index)?);
        let mut header_bytes = ATTRIBUTE_BYTES + size_of::<u16>();
        if flags & EXTENDED != 0 {
            header_bytes += read::<2>(&mut index)?.len();
        }
        // Version 4 stores only what differs from the previous path, and has no padding.
        let dropped = if version == 4 { dropped_bytes(&mut index)? } else { path.len() };
        path.truncate(path.len().checked_sub(dropped)?);
        index.by_ref().take(LENGTH_MASK.into()).read_until(0, &mut path).ok()?;
        if path.pop() != Some(0) || path.len() != usize::from(flags & LENGTH_MASK) {
            return None;
        }
        if version < 4 {
            index.read_exact(&mut [0; 7][(header_bytes + path.len()) % 8..]).ok()?;
        }
        room = room.checked_sub(path.len())?;
        paths.extend(String::from_utf8(path.clone()).ok());
    }
    Some(paths)
}

/// Reads a variable-length number. Two bytes cover the length of any path.
fn dropped_bytes(index: &mut impl Read) -> Option<usize> {
    let [first] = read(index)?.map(usize::from);
    if first < 0x80 {
        return Some(first);
    }
    let [second] = read(index)?.map(usize::from);
    (second < 0x80).then_some((first - 0x7f) * 0x80 + second)
}
