//! Streams the pieces of an edited file to an upload, one at a time.
//!
//! Untouched leaves are reused by CID. Touched leaves are rechunked from old and new bytes. If the
//! old file used fixed 1 MiB chunks, the result has the same CID as a fresh upload.

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, stream};
use node_runtime::env::Env;
use protocol_base::dag::{ByteRange, Leaf, LeafStep, Leaves};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Fault, Kind};
use tokio::sync::mpsc;
use tracing::Instrument;

use crate::objects::coded::SharedLeaves;
use crate::objects::upload::Piece;
use crate::objects::{ObjectContext, Root, block, download};

/// Pieces buffered for the upload: one in use and one ready.
const PIECES_MAX: usize = 2;

/// An overwrite starting at `offset`. The file grows if the new bytes extend past its end.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edit {
    /// The old file.
    pub(super) root: Cid,
    /// Size in bytes.
    pub(super) size: u64,
    /// Start of the new bytes. Equal to `size` for an append.
    pub(super) offset: u64,
}

/// Returns the pieces of the new version.
///
/// # Errors
/// [`Kind::Invalid`] if the offset is past the end.
pub(super) fn pieces<E: Env>(
    context: &ObjectContext<E>,
    edit: Edit,
    shared: Option<SharedLeaves>,
    body: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
) -> Result<BoxStream<'static, Result<Piece, Fault>>, Fault> {
    if edit.offset > edit.size {
        return Err(Fault::new(
            Kind::Invalid,
            format!("offset {} is beyond the end of the object ({} bytes)", edit.offset, edit.size),
        ));
    }
    let (out, pieces) = mpsc::channel(PIECES_MAX);
    let editor = Editor {
        context: context.clone(),
        edit,
        leaves: Leaves::new(edit.root, edit.size),
        shared,
        out,
    };
    context.env.spawn("edit", editor.run(body).in_current_span());
    Ok(Box::pin(stream::unfold(pieces, |mut pieces| async {
        let piece = pieces.recv().await?;
        Some((piece, pieces))
    })))
}

/// The upload stopped reading.
struct UploadClosed;

/// Why an edit ends early.
enum EditError {
    Fault(Fault),
    UploadClosed,
}

impl From<Fault> for EditError {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl From<UploadClosed> for EditError {
    fn from(_: UploadClosed) -> Self {
        Self::UploadClosed
    }
}

struct Editor<E: Env> {
    context: ObjectContext<E>,
    edit: Edit,
    leaves: Leaves,
    shared: Option<SharedLeaves>,
    out: mpsc::Sender<Result<Piece, Fault>>,
}

impl<E: Env> Editor<E> {
    async fn run(mut self, body: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin) {
        if let Err(EditError::Fault(fault)) = self.edit(body).await {
            // The upload may have stopped reading.
            drop(self.out.send(Err(fault)).await);
        }
    }

    async fn edit(
        &mut self,
        mut body: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin,
    ) -> Result<(), EditError> {
        let mut at = self.edit.offset;
        let mut touched = None;
        while let Some(leaf) = self.next_leaf().await? {
            let is_full = leaf.bytes_len >= CHUNK_BYTES;
            if leaf.end() < at || (leaf.end() == at && is_full) {
                self.keep(leaf).await?;
            } else {
                touched = Some(leaf);
                break;
            }
        }
        if let Some(leaf) = touched {
            self.copy(leaf.start, at).await?;
        }
        while let Some(bytes) = body.next().await {
            let bytes = bytes?;
            at += bytes.len() as u64;
            self.send(Piece::Bytes(bytes)).await?;
        }
        while let Some(leaf) = touched {
            if leaf.start >= at {
                self.keep(leaf).await?;
            } else if leaf.end() > at {
                self.copy(at, leaf.end()).await?;
            }
            touched = self.next_leaf().await?;
        }
        Ok(())
    }

    async fn next_leaf(&mut self) -> Result<Option<Leaf>, EditError> {
        let to_fault =
            |error: protocol_base::dag::DagError| Fault::new(error.kind(), error.to_string());
        loop {
            match self.leaves.step().map_err(to_fault)? {
                LeafStep::Leaf(leaf) => return Ok(Some(leaf)),
                LeafStep::End => return Ok(None),
                LeafStep::Fetch(cid) => {
                    let bytes = block(&self.context, Root::Named(cid)).await?;
                    self.leaves.supply(&bytes).map_err(to_fault)?;
                }
            }
        }
    }

    async fn keep(&self, leaf: Leaf) -> Result<(), EditError> {
        let bytes_len = leaf.bytes_len;
        match leaf.cid {
            Some(cid) if self.shared.as_ref().is_some_and(|all| all.contains(&cid, bytes_len)) => {
                Ok(self.send(Piece::Shared { cid, bytes_len }).await?)
            }
            Some(cid) => Ok(self.send(Piece::Leaf { cid, bytes_len }).await?),
            None => self.copy(leaf.start, leaf.end()).await,
        }
    }

    /// Forwards a range of the old file.
    async fn copy(&self, start: u64, end: u64) -> Result<(), EditError> {
        if start >= end {
            return Ok(());
        }
        let range = ByteRange { start, end: Some(end) };
        let mut old = download(&self.context, Root::Named(self.edit.root), range).await?;
        while let Some(bytes) = old.next().await {
            self.send(Piece::Bytes(bytes?)).await?;
        }
        Ok(())
    }

    async fn send(&self, piece: Piece) -> Result<(), UploadClosed> {
        self.out.send(Ok(piece)).await.map_err(|_| UploadClosed)
    }
}
