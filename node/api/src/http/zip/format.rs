//! The entries of an archive, how they are written, and the length that results.

use std::io::Write;

use protocol_base::Cid;
use rawzip::extra_fields::ExtraFieldId;
use rawzip::time::UtcDateTime;
use rawzip::{CompressionMethod, Error, Header, ZipArchiveWriter, ZipEntryWriter};

use super::deflate::{self, Framer};

const REGULAR_FILE: u32 = 0o100_000;
const DIRECTORY: u32 = 0o040_755;

/// A file or an empty folder.
#[derive(Debug)]
pub(super) struct ArchiveEntry {
    /// The path in the archive. A folder's path ends in a slash.
    pub(super) path: String,
    pub(super) root: Cid,
    pub(super) size: u64,
    /// The modification time in Unix seconds.
    pub(super) modified: u32,
    /// A file's permission bits.
    pub(super) mode: u32,
}

impl ArchiveEntry {
    pub(super) fn is_folder(&self) -> bool {
        self.path.ends_with('/')
    }

    fn time(&self) -> UtcDateTime {
        UtcDateTime::from_unix(self.modified.into())
    }

    /// The library writes the exact time only to the central directory, but `unzip` reads it from
    /// the local header.
    fn timestamp_field(&self) -> [u8; 5] {
        let [a, b, c, d] = self.modified.to_le_bytes();
        [1, a, b, c, d]
    }
}

pub(super) fn add_folder<W: Write>(
    archive: &mut ZipArchiveWriter<W>,
    entry: &ArchiveEntry,
) -> Result<(), Error> {
    let builder = archive.new_dir(entry.path.as_str()).last_modified(entry.time());
    builder
        .unix_permissions(DIRECTORY)
        .extra_field(ExtraFieldId::EXTENDED_TIMESTAMP, &entry.timestamp_field(), Header::LOCAL)?
        .create()
        .map(drop)
}

/// Writes the header of a file, and returns the writer for its content.
pub(super) fn start_file<'a, W: Write>(
    archive: &'a mut ZipArchiveWriter<W>,
    entry: &ArchiveEntry,
) -> Result<Framer<ZipEntryWriter<'a, W>>, Error> {
    let builder = archive.new_file(entry.path.as_str()).last_modified(entry.time());
    let (writer, _) = builder
        .compression_method(CompressionMethod::DEFLATE)
        .unix_permissions(REGULAR_FILE | entry.mode)
        .extra_field(ExtraFieldId::EXTENDED_TIMESTAMP, &entry.timestamp_field(), Header::LOCAL)?
        .start()?;
    Ok(Framer::new(writer, entry.size))
}

/// Returns the size of the archive. The records are those of APPNOTE.TXT, section 4.3.
pub(super) fn length(entries: &[ArchiveEntry]) -> u64 {
    const LOCAL_HEADER: u64 = 30;
    const CENTRAL_HEADER: u64 = 46;
    const TIMESTAMP_FIELD: u64 = 9;
    const END_RECORD: u64 = 22;
    const ZIP64_END_RECORDS: u64 = 56 + 20;
    let needs_zip64 = |value: u64| value >= u64::from(u32::MAX);

    let mut offset = 0_u64;
    let mut directory = 0;
    for entry in entries {
        let variable = entry.path.len() as u64 + TIMESTAMP_FIELD;
        let framed = if entry.is_folder() { 0 } else { deflate::length(entry.size) };
        let wide_values =
            [entry.size, framed, offset].into_iter().filter(|it| needs_zip64(*it)).count() as u64;
        let zip64_field = if wide_values > 0 { 4 + 8 * wide_values } else { 0 };
        directory += CENTRAL_HEADER + variable + zip64_field;
        let descriptor = match (entry.is_folder(), needs_zip64(framed)) {
            (true, _) => 0,
            (false, false) => 16,
            (false, true) => 24,
        };
        offset = offset.saturating_add(framed);
        offset = offset.saturating_add(LOCAL_HEADER + variable + descriptor);
    }
    let is_zip64 = entries.len() >= usize::from(u16::MAX) || needs_zip64(offset);
    offset.saturating_add(directory + END_RECORD + if is_zip64 { ZIP64_END_RECORDS } else { 0 })
}

#[cfg(test)]
mod tests {
    use std::io::{self, Write};

    use protocol_base::{Cid, Codec};
    use rawzip::{DataDescriptorOutput, ZipArchiveWriter};

    use super::{ArchiveEntry, add_folder, deflate, length, start_file};

    struct Counter(u64);

    impl Write for Counter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 += bytes.len() as u64;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn assert_length(sizes: &[(&str, u64)]) {
        let root = Cid::of(Codec::Raw, b"");
        let zeros = vec![0; 1 << 20];
        let entry = |(path, size): &(&str, u64)| ArchiveEntry {
            path: (*path).to_owned(),
            root,
            size: *size,
            modified: 1_700_000_001,
            mode: 0o644,
        };
        let entries: Vec<ArchiveEntry> = sizes.iter().map(entry).collect();
        let mut archive = ZipArchiveWriter::new(Counter(0));
        for entry in &entries {
            if entry.is_folder() {
                add_folder(&mut archive, entry).unwrap();
                continue;
            }
            let mut file = start_file(&mut archive, entry).unwrap();
            for start in (0..entry.size).step_by(zeros.len()) {
                let left = usize::try_from(entry.size - start).unwrap();
                file.append(&zeros[..left.min(zeros.len())]).unwrap();
            }
            file.finish().unwrap().finish(DataDescriptorOutput::new(0, entry.size)).unwrap();
        }
        assert_eq!(length(&entries), archive.finish().unwrap().0, "{:?}", sizes.first());
    }

    #[test]
    fn the_length_is_exact_around_every_zip64_threshold() {
        assert_length(&[]);
        assert_length(&[("a", 0), ("empty/", 0), ("ä/日本.txt", 12_345)]);
        let limit = u64::from(u32::MAX);
        let edge = (limit - (1 << 20)..).find(|size| deflate::length(*size) >= limit).unwrap();
        assert!(deflate::length(edge) > limit);
        // The first entry adds 56 bytes and its last block 5, so these also move the second one's offset
        // past the limit.
        for size in [edge - 51, edge, limit].into_iter().flat_map(|size| size - 1..size + 2) {
            assert_length(&[("a", size)]);
            assert_length(&[("a", size), ("b/", 0), ("c", 5 << 30), ("d", 1)]);
        }
        for count in [65_534, 65_535] {
            assert_length(&vec![("a", 1); count]);
        }
    }
}
