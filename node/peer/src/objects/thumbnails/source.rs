//! Reads the file of which a thumbnail is made.

use std::ops::Range;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use node_runtime::env::{Env, StoredFile};
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault, Kind};

use crate::objects::{Download, ObjectContext, Root, download};

/// A committed file in the cluster.
pub(super) struct SourceFile<'a, E: Env> {
    pub(super) context: &'a ObjectContext<E>,
    pub(super) root: Cid,
    pub(super) size: u64,
}

/// A read in progress. Its download starts when the first piece is requested.
struct RangeRead {
    remaining: Range<u64>,
    pieces: Option<Download>,
}

impl<E: Env> SourceFile<'_, E> {
    async fn advance(&self, read: RangeRead) -> Result<Option<(Bytes, RangeRead)>, Fault> {
        let RangeRead { mut remaining, pieces } = read;
        if remaining.is_empty() {
            return Ok(None);
        }
        let range = ByteRange { start: remaining.start, end: Some(remaining.end) };
        let mut pieces = match pieces {
            Some(pieces) => pieces,
            None => download(self.context, Root::Named(self.root), range).await?,
        };
        // A short read must fail, or the file would be cached as corrupt.
        let piece = pieces.next().await.ok_or_else(|| {
            Fault::new(Kind::Unavailable, format!("the read of {} ended early", self.root))
        })??;
        remaining.start += piece.len() as u64;
        Ok(Some((piece, RangeRead { remaining, pieces: Some(pieces) })))
    }
}

impl<E: Env> StoredFile for SourceFile<'_, E> {
    fn size(&self) -> u64 {
        self.size
    }

    fn root(&self) -> Option<Cid> {
        Some(self.root)
    }

    fn read(&self, range: Range<u64>) -> BoxStream<'_, Result<Bytes, Fault>> {
        let read = RangeRead { remaining: range, pieces: None };
        Box::pin(stream::try_unfold(read, move |read| self.advance(read)))
    }
}
