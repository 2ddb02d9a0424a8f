//! Reads the input of an upload on a blocking thread, as a stream of hashed chunks.
//!
//! The last chunk is released only after the input is known to be complete and unchanged. A peer
//! therefore never receives a complete request body from a failed read.
#![expect(clippy::disallowed_methods, reason = "the client is not simulated")]

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use cli_base::chunk_hash;
use cli_base::failure::io_fault;
use cli_base::platform::{self, FileFacts, open_regular};
use cli_base::target::Name;
use protocol_api::{FileAttributes, Object};
use protocol_base::dag::{Block, Chunker, FileBuilder, Root, Splitter};
use protocol_base::sha256::{self, Digest};
use protocol_base::{Cid, Codec, Fault, Kind};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::resumable::RESUMABLE_BYTES_MIN;
use crate::symlink::{self, Signer};
use crate::{blocking, preserve};

/// Bytes per read. This equals the fixed chunk size, so the fixed chunker does not have to copy.
const PIECE_BYTES: usize = 1 << 20;
/// Blocks read ahead of the network.
const BLOCKS_AHEAD: usize = 2;
/// The most chunks to hold so that they can share vector lanes.
const BATCH_CHUNKS_MAX: usize = 8;

fn batch_chunks() -> usize {
    sha256::lanes().min(BATCH_CHUNKS_MAX)
}

/// An open input.
#[derive(Clone, Debug)]
pub struct Source {
    path: PathBuf,
    /// The state of a regular file when it was opened.
    opened: Option<Arc<Metadata>>,
    /// Replaces the mode and time in `opened`.
    attributes: Option<FileAttributes>,
    /// An entry of user metadata to store with the attributes.
    entry: Option<(&'static str, String)>,
    /// The media type of a symlink or folder, whose name says nothing about it.
    pub(crate) content_type: Option<&'static str>,
    /// The CID that an earlier read found, with the fixed chunker.
    known_cid: Option<Cid>,
    input: Input,
}

#[derive(Clone, Debug)]
enum Input {
    /// A regular file, which can be read repeatedly.
    File { file: Arc<File>, bytes: u64 },
    /// A pipe or standard input. `head` is the first piece, which has already been read. `rest` is
    /// `None` if the input ended within that piece.
    Stream { head: Bytes, rest: Option<Arc<File>> },
}

/// A read in progress.
#[derive(Debug)]
pub struct SourceReader {
    /// The leaves in file order, with the DAG's nodes between them. An error is the last item.
    pub blocks: mpsc::Receiver<Result<Block, Fault>>,
    /// The read error, if any. The reader thread sets it before sending the error to `blocks`.
    pub failed: Arc<OnceLock<Fault>>,
    /// Resolves to the root of the DAG, or to `None` if the read failed or `blocks` was dropped.
    pub root: JoinHandle<Option<Root>>,
}

impl Source {
    /// Opens a regular file, a pipe, or `-` for standard input.
    pub async fn open(path: &Path) -> Result<Self, Fault> {
        let path = path.to_owned();
        blocking(move || {
            let failed = |error| io_fault("cannot read", &path, &error);
            let file = if path == Path::new("-") {
                platform::stdin_file().map_err(failed)?
            } else {
                let metadata = std::fs::metadata(&path).map_err(failed)?;
                if metadata.is_file() {
                    return Self::file(&path);
                }
                if !platform::is_pipe(&metadata) {
                    let detail = format!("cannot read {}: not a file or pipe", path.display());
                    return Err(Fault::new(Kind::Invalid, detail));
                }
                File::open(&path).map_err(failed)?
            };
            let metadata = file.metadata().map_err(failed)?;
            let opened = metadata.is_file().then(|| Arc::new(metadata));
            let head = read_piece(&mut &file, PIECE_BYTES).map_err(failed)?;
            let file = Arc::new(file);
            let rest = (head.len() == PIECE_BYTES).then(|| Arc::clone(&file));
            let source = Self {
                path,
                opened,
                attributes: None,
                entry: None,
                content_type: None,
                known_cid: None,
                input: Input::Stream { head, rest },
            };
            source.check_unchanged(&file)?;
            Ok(source)
        })
        .await
    }

    /// Opens a regular file.
    pub fn file(path: &Path) -> Result<Self, Fault> {
        let (file, metadata) =
            open_regular(path).map_err(|error| io_fault("cannot read", path, &error))?;
        Ok(Self::of_open_file(path, file, metadata))
    }

    /// Wraps a regular file. `path` only names it.
    pub fn of_open_file(path: &Path, file: File, metadata: Metadata) -> Self {
        let input = Input::File { file: Arc::new(file), bytes: metadata.len() };
        Self {
            path: path.to_owned(),
            opened: Some(Arc::new(metadata)),
            attributes: None,
            entry: None,
            content_type: None,
            known_cid: None,
            input,
        }
    }

    /// Opens an entry of a tree, which is a symlink if there is a signer for it.
    pub fn entry(path: &Path, signer: Option<&Signer>) -> Result<Self, Fault> {
        signer.map_or_else(|| Self::file(path), |signer| Self::symlink(path, signer))
    }

    /// Reads a symlink, whose object contains its target.
    pub fn symlink(path: &Path, signer: &Signer) -> Result<Self, Fault> {
        let failed = |error| io_fault("cannot read", path, &error);
        let metadata = path.symlink_metadata().map_err(failed)?;
        let target = symlink::local_target(path).map_err(failed)?;
        let mark = signer.mark(&target);
        let source = Self::of_bytes(path, &metadata, target.into(), "application/octet-stream");
        Ok(source.with_entry(symlink::MARK_ENTRY, Some(mark)))
    }

    /// Opens a file, or the target of a symlink as its content. It suits no upload of an object.
    pub fn content_of(path: &Path) -> Result<Self, Fault> {
        let Ok(target) = symlink::local_target(path) else { return Self::file(path) };
        let metadata = path.symlink_metadata().map_err(|it| io_fault("cannot read", path, &it))?;
        Ok(Self::of_bytes(path, &metadata, target.into(), "application/octet-stream"))
    }

    /// Describes a directory, whose object is an empty marker.
    pub fn folder(path: &Path) -> Result<Self, Fault> {
        let metadata = path.metadata().map_err(|error| io_fault("cannot read", path, &error))?;
        Ok(Self::of_bytes(path, &metadata, Bytes::new(), "application/x-directory"))
    }

    fn of_bytes(path: &Path, metadata: &Metadata, head: Bytes, content_type: &'static str) -> Self {
        Self {
            path: path.to_owned(),
            opened: None,
            attributes: Some(preserve::of_file(metadata)),
            entry: None,
            content_type: Some(content_type),
            known_cid: None,
            input: Input::Stream { head, rest: None },
        }
    }

    /// Uploads the file with this mode and time instead of its own.
    pub fn with_attributes(self, attributes: FileAttributes) -> Self {
        Self { attributes: Some(attributes), ..self }
    }

    pub fn with_entry(self, name: &'static str, value: Option<String>) -> Self {
        Self { entry: value.map(|value| (name, value)), ..self }
    }

    /// Saves the read that names the file before it is sent. The peer verifies the CID.
    pub fn with_known_cid(self, cid: Cid) -> Self {
        Self { known_cid: Some(cid), ..self }
    }

    pub(crate) fn known_cid(&self, chunker: Chunker) -> Option<Cid> {
        self.known_cid.filter(|_| chunker == Chunker::Fixed)
    }

    pub(crate) fn user_metadata(&self) -> BTreeMap<String, String> {
        let mut metadata = self.attributes().unwrap_or_default().to_metadata();
        metadata.extend(self.entry.clone().map(|(name, value)| (name.to_owned(), value)));
        metadata
    }

    /// Returns the state of a regular file when it was opened.
    pub fn metadata(&self) -> Option<&Metadata> {
        self.opened.as_deref()
    }

    /// Hashes the input with the fixed chunker, on the calling thread.
    pub fn root(&self) -> Result<Root, Fault> {
        self.root_with(Chunker::Fixed)
    }

    /// Like [`Self::root`] for each source. The chunks of different files share vector lanes.
    pub fn roots(sources: &[&Self]) -> Vec<Result<Root, Fault>> {
        let mut builders: Vec<_> = sources.iter().map(|_| FileBuilder::new()).collect();
        let mut pending: Vec<(usize, Bytes)> = Vec::new();
        let mut hash = |pending: &mut Vec<(usize, Bytes)>| {
            let chunks = Vec::from_iter(pending.iter().map(|(_, chunk)| chunk.as_ref()));
            let digests = chunk_hash::digests(&chunks);
            for ((number, chunk), digest) in pending.drain(..).zip(digests) {
                let length = u32::try_from(chunk.len()).expect("a chunk is at most 1 MiB");
                builders[number].leaf(
                    Cid::from_digest(Codec::Raw, digest),
                    length,
                    &mut Vec::new(),
                );
            }
        };
        // Several jobs may each hash one large file, so those hold fewer chunks.
        let batch = if sources.len() > 1 { sha256::lanes() } else { batch_chunks() };
        let mut reads = Vec::new();
        for (number, source) in sources.iter().enumerate() {
            let (mut splitter, mut chunks) = (Splitter::new(Chunker::Fixed), Vec::new());
            let mut queue = |chunks: &mut Vec<Bytes>| {
                pending.extend(chunks.drain(..).map(|chunk| (number, chunk)));
                if pending.len() >= batch {
                    hash(&mut pending);
                }
            };
            reads.push(source.for_each_piece(|piece| {
                splitter.push(piece, &mut chunks);
                queue(&mut chunks);
                true
            }));
            splitter.finish(&mut chunks);
            queue(&mut chunks);
        }
        hash(&mut pending);
        let finish = |(read, builder): (Result<bool, Fault>, FileBuilder)| {
            read.map(|_| builder.finish(&mut Vec::new()))
        };
        reads.into_iter().zip(builders).map(finish).collect()
    }

    fn root_with(&self, chunker: Chunker) -> Result<Root, Fault> {
        Ok(self.build(chunker, batch_chunks(), |_| true)?.expect("every block was accepted"))
    }

    /// Returns the size of a regular file.
    pub fn bytes(&self) -> Option<u64> {
        match self.input {
            Input::File { bytes, .. } => Some(bytes),
            Input::Stream { .. } => None,
        }
    }

    /// Returns the mode and modification time, which a pipe lacks.
    fn attributes(&self) -> Option<FileAttributes> {
        self.attributes.or_else(|| self.metadata().map(preserve::of_file))
    }

    /// Whether the input is a pipe or standard input that had no bytes, as after a failed command.
    pub fn is_empty_stream(&self) -> bool {
        matches!(&self.input, Input::Stream { head, .. } if head.is_empty())
    }

    /// A command that fails writes nothing to its pipe, which must not replace the file that it was to renew.
    pub fn check_replaces(&self, name: &Name, current: &Object) -> Result<(), Fault> {
        if !self.is_empty_stream() || current.size == 0 {
            return Ok(());
        }
        let detail =
            format!("cannot replace {name}: the input is empty; add --force to empty the file");
        Err(Fault::new(Kind::Conflict, detail))
    }

    pub fn is_rereadable(&self) -> bool {
        self.bytes().is_some()
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the name to use in messages.
    pub fn name(&self) -> String {
        self.path.display().to_string()
    }

    /// Whether the input is a stream that is too long to buffer, so that it can be read only once.
    pub(crate) const fn is_long_stream(&self) -> bool {
        matches!(self.input, Input::Stream { rest: Some(_), .. })
    }

    /// Copies a stream to an unnamed temporary file, which can be read repeatedly.
    pub(crate) async fn spooled(&self) -> Result<Self, Fault> {
        let source = self.clone();
        blocking(move || {
            let failed = |error| {
                let mut fault =
                    io_fault("cannot buffer the input in", &std::env::temp_dir(), &error);
                fault.detail += "; set TMPDIR to a directory with room for it, or use https://";
                fault
            };
            let mut file = tempfile::tempfile().map_err(failed)?;
            let (mut bytes, mut written) = (0, Ok(()));
            source.for_each_piece(|piece| {
                bytes += piece.len() as u64;
                written = file.write_all(&piece);
                written.is_ok()
            })?;
            written.map_err(failed)?;
            let (attributes, input) =
                (source.attributes(), Input::File { file: Arc::new(file), bytes });
            Ok(Self { opened: None, attributes, input, ..source })
        })
        .await
    }

    /// Returns the SHA-256 of the input.
    pub async fn sha256(&self) -> Result<Digest, Fault> {
        let source = self.clone();
        blocking(move || {
            let mut hasher = sha256::Hasher::default();
            source.for_each_piece(|piece| {
                hasher.update(&piece);
                true
            })?;
            Ok(hasher.finish())
        })
        .await
    }

    /// Hashes the input on a blocking thread.
    pub async fn hash(&self, chunker: Chunker) -> Result<Root, Fault> {
        let source = self.clone();
        blocking(move || source.root_with(chunker)).await
    }

    /// Starts reading from the first byte.
    pub fn read(&self, chunker: Chunker) -> SourceReader {
        let (sender, blocks) = mpsc::channel(BLOCKS_AHEAD);
        let failed = Arc::new(OnceLock::new());
        let (source, failure) = (self.clone(), Arc::clone(&failed));
        // A smaller file has been hashed before it is sent, and a pipe may deliver slowly.
        let batch = if self.bytes() >= Some(RESUMABLE_BYTES_MIN) { batch_chunks() } else { 1 };
        let root = tokio::task::spawn_blocking(move || {
            let built =
                source.build(chunker, batch, |block| sender.blocking_send(Ok(block)).is_ok());
            built.unwrap_or_else(|fault| {
                drop(sender.blocking_send(Err(failure.get_or_init(|| fault).clone())));
                None
            })
        });
        SourceReader { blocks, failed, root }
    }

    /// Passes every block of the input to `emit`. Returns `None` if `emit` returns false. Chunks
    /// are hashed once there are `batch` of them.
    fn build(
        &self,
        chunker: Chunker,
        batch: usize,
        mut emit: impl FnMut(Block) -> bool,
    ) -> Result<Option<Root>, Fault> {
        let (mut splitter, mut builder) = (Splitter::new(chunker), FileBuilder::new());
        let (mut chunks, mut nodes) = (Vec::new(), Vec::new());
        let mut emit_chunks = |chunks: &mut Vec<Bytes>| {
            let digests = chunk_hash::digests(&Vec::from_iter(chunks.iter().map(Bytes::as_ref)));
            chunks.drain(..).zip(digests).all(|(bytes, digest)| {
                let cid = Cid::from_digest(Codec::Raw, digest);
                let length = u32::try_from(bytes.len()).expect("a chunk is at most 1 MiB");
                builder.leaf(cid, length, &mut nodes);
                emit(Block { cid, bytes }) && nodes.drain(..).all(&mut emit)
            })
        };
        let is_complete = self.for_each_piece(|piece| {
            splitter.push(piece, &mut chunks);
            chunks.len() < batch || emit_chunks(&mut chunks)
        })?;
        splitter.finish(&mut chunks);
        if !is_complete || !emit_chunks(&mut chunks) {
            return Ok(None);
        }
        let root = builder.finish(&mut nodes);
        // Ignore the result: a receiver that uploads only the leaves may already have closed.
        nodes.into_iter().all(emit);
        Ok(Some(root))
    }

    /// Passes the input to `take` piece by piece, and stops if `take` returns false. Returns
    /// whether `take` accepted the whole input.
    fn for_each_piece(&self, mut take: impl FnMut(Bytes) -> bool) -> Result<bool, Fault> {
        let failed = |error| io_fault("cannot read", &self.path, &error);
        match &self.input {
            Input::Stream { head, rest } => {
                let mut piece = head.clone();
                loop {
                    let is_last = piece.len() < PIECE_BYTES;
                    if !take(piece) {
                        return Ok(false);
                    }
                    let Some(file) = rest.as_deref().filter(|_| !is_last) else { return Ok(true) };
                    piece = read_piece(&mut &*file, PIECE_BYTES).map_err(failed)?;
                    self.check_unchanged(file)?;
                }
            }
            Input::File { file, bytes } => {
                let mut reader = ReadAt { file, offset: 0 };
                loop {
                    let unread_bytes = usize::try_from(bytes - reader.offset).unwrap_or(usize::MAX);
                    let expected = unread_bytes.min(PIECE_BYTES);
                    let piece = read_piece(&mut reader, expected).map_err(failed)?;
                    if piece.len() != expected {
                        return Err(self.changed());
                    }
                    self.check_unchanged(file)?;
                    let is_taken = take(piece);
                    if !is_taken || unread_bytes == expected {
                        return Ok(is_taken);
                    }
                }
            }
        }
    }

    /// Whether the file was modified since it was opened.
    pub fn has_changed(&self) -> bool {
        matches!(&self.input, Input::File { file, .. } if self.check_unchanged(file).is_err())
    }

    fn check_unchanged(&self, file: &File) -> Result<(), Fault> {
        let Some(before) = &self.opened else { return Ok(()) };
        let now = file.metadata().map_err(|error| io_fault("cannot read", &self.path, &error))?;
        let old = FileFacts::of(before);
        let new = FileFacts::of(&now);
        // A changed ctime reveals a writer that restored the mtime. Unlinking the file also changes
        // ctime but is harmless, so ignore ctime if the link count changed.
        let is_touched = old.changed != new.changed && old.links == new.links;
        if before.len() != now.len() || old.modified != new.modified || is_touched {
            return Err(self.changed());
        }
        Ok(())
    }

    pub(crate) fn changed(&self) -> Fault {
        let detail = format!("{} changed while it was read; upload it again", self.name());
        Fault::new(Kind::Conflict, detail)
    }
}

/// A reader that tracks its own offset instead of using the shared file position, because a retry
/// can run while an abandoned read is still in progress.
struct ReadAt<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for ReadAt<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let count = platform::read_at(self.file, out, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

fn read_piece(input: &mut impl Read, expected: usize) -> io::Result<Bytes> {
    let mut piece = Vec::with_capacity(expected);
    input.take(PIECE_BYTES as u64).read_to_end(&mut piece)?;
    Ok(piece.into())
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::time::SystemTime;

    use protocol_base::Kind;
    use protocol_base::dag::Chunker;

    use super::{PIECE_BYTES, Source};

    #[test]
    fn a_file_that_changes_never_yields_its_last_byte() {
        let changes: [fn(&File); 3] = [
            |file| file.set_len(5).unwrap(),
            |file| file.set_len(9 << 20).unwrap(),
            |file| file.set_modified(SystemTime::UNIX_EPOCH).unwrap(),
        ];
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("file");
        for size in [PIECE_BYTES + 1, 2 * PIECE_BYTES] {
            for change in changes {
                fs::write(&path, vec![1; size]).unwrap();
                let mut released = 0;
                let built = Source::file(&path).unwrap().build(Chunker::Fixed, 1, |block| {
                    released += block.bytes.len();
                    change(&File::options().write(true).open(&path).unwrap());
                    true
                });
                assert_eq!(built.unwrap_err().kind, Kind::Conflict);
                assert!(released < size);
            }
        }
    }

    #[test]
    fn files_that_share_lanes_keep_their_own_roots_and_errors() {
        let home = tempfile::tempdir().unwrap();
        let sources = [0, PIECE_BYTES, 7, 2 * PIECE_BYTES + 1, 9].map(|size| {
            let path = home.path().join(size.to_string());
            fs::write(&path, vec![1; size]).unwrap();
            Source::file(&path).unwrap()
        });
        fs::write(sources[2].path(), "changed!").unwrap();
        let roots = Source::roots(&sources.each_ref());
        assert_eq!(roots, sources.each_ref().map(Source::root));
        assert!(roots[2].is_err());
    }

    #[test]
    fn an_empty_file_that_grows_yields_nothing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let source = Source::file(file.path()).unwrap();
        fs::write(file.path(), "grown").unwrap();
        let built = source.build(Chunker::Fixed, 1, |_| panic!("a block was released"));
        assert_eq!(built.unwrap_err().kind, Kind::Conflict);
    }
}
