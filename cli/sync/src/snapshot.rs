//! Copies a file that changes too often to be uploaded in place, such as a growing log.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use cli_base::failure::io_fault;
use cli_base::platform::{open_regular, read_exact_at};
use cli_transfer::upload::source::Source;
use cli_transfer::{blocking, cache, preserve, room};
use protocol_base::{Fault, Kind};

const PIECE_BYTES: u64 = 1 << 20;

/// Copies the file, up to its present length, to an unnamed file in the cache directory. Fails
/// unless a second read returns the same bytes, so the copy does not mix old and new content.
pub(crate) async fn take(path: &Path) -> Result<Source, Fault> {
    let path = path.to_owned();
    blocking(move || copy_start(&path, u64::MAX)).await
}

/// Like [`take`], but blocks, and copies at most `bytes_max`.
pub(crate) fn copy_start(path: &Path, bytes_max: u64) -> Result<Source, Fault> {
    let failed = |error: io::Error| io_fault("cannot make a temporary copy of", path, &error);
    let directory = cache::directory().map_err(failed)?;
    cache::create_private(&directory).map_err(failed)?;
    let (original, metadata) = open_regular(path).map_err(failed)?;
    let bytes = metadata.len().min(bytes_max);
    if bytes > room::usable_bytes(&directory).max(PIECE_BYTES) {
        return Err(failed(io::ErrorKind::StorageFull.into()));
    }
    let mut copy = tempfile::tempfile_in(&directory).map_err(failed)?;
    io::copy(&mut (&original).take(bytes), &mut copy).map_err(failed)?;
    if !have_same_start(&original, &copy, bytes).map_err(failed)? {
        let detail = format!(
            "{} was overwritten while it was read; it is uploaded once it stops changing",
            path.display()
        );
        return Err(Fault::new(Kind::Conflict, detail));
    }
    preserve::apply(preserve::of_file(&metadata), &copy).map_err(failed)?;
    let metadata = copy.metadata().map_err(failed)?;
    Ok(Source::of_open_file(path, copy, metadata))
}

/// Whether both files have at least `bytes` bytes, and agree in them.
fn have_same_start(first: &File, second: &File, bytes: u64) -> io::Result<bool> {
    let mut offset = 0;
    while offset < bytes {
        let length = (bytes - offset).min(PIECE_BYTES);
        let read = |file: &File| -> io::Result<Option<Vec<u8>>> {
            let mut piece = vec![0; usize::try_from(length).map_err(io::Error::other)?];
            match read_exact_at(file, &mut piece, offset) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
                outcome => outcome.map(|()| Some(piece)),
            }
        };
        let piece = read(first)?;
        if piece.is_none() || piece != read(second)? {
            return Ok(false);
        }
        offset += length;
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::have_same_start;

    #[test]
    fn accepts_growth_but_not_an_overwrite_or_a_truncation() {
        let file = |content: &str| {
            let mut file = tempfile::tempfile().unwrap();
            file.write_all(content.as_bytes()).unwrap();
            file
        };
        for (original, copy, expected) in [
            ("abc", "abc", true),
            ("abcd", "abc", true),
            ("abX", "abc", false),
            ("ab", "abc", false),
            ("ab", "ab", false),
        ] {
            let found = have_same_start(&file(original), &file(copy), 3).unwrap();
            assert_eq!(found, expected, "{original} {copy}");
        }
    }
}
