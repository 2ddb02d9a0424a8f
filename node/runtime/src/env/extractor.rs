//! The interface through which a peer extracts the text of documents and makes thumbnails.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use protocol_base::{Cid, Fault};
use protocol_federation::text::{Extraction, Tools};

/// A file of which any part can be read.
pub trait StoredFile: Send + Sync {
    /// Returns the length in bytes.
    fn size(&self) -> u64;

    /// Returns the CID of the content, if it has one.
    fn root(&self) -> Option<Cid> {
        None
    }

    /// Streams all of `range`, which must lie within the file, or ends with an error.
    fn read(&self, range: Range<u64>) -> BoxStream<'_, Result<Bytes, Fault>>;
}

/// Yields a WebP image, or the reason why a file has no thumbnail. A fault says nothing about the file.
pub type ThumbnailFuture<'a> = BoxFuture<'a, Result<Result<Vec<u8>, String>, Fault>>;

/// Parses files where they cannot harm the peer.
pub trait Extractor: Debug + Send + Sync {
    /// Returns the optional programs that this peer can use. They change as programs break or are repaired.
    fn tools(&self) -> Tools;

    /// Parses one file in bounded time, and may stop reading `content` early. Dropping the future
    /// stops the parser.
    ///
    /// An error says nothing about the file: `content` failed, or the parser could not run.
    fn extract<'a>(
        &'a self,
        content: BoxStream<'a, Result<Bytes, Fault>>,
    ) -> BoxFuture<'a, Result<Extraction, Fault>>;

    /// Makes a thumbnail whose sides have at most `edge` pixels, in bounded time and memory. Dropping
    /// the future stops the decoder.
    fn thumbnail<'a>(&'a self, _file: &'a dyn StoredFile, _edge: usize) -> ThumbnailFuture<'a> {
        Box::pin(std::future::ready(Ok(Err("this peer has no decoder for the file".to_owned()))))
    }

    /// Returns which kinds of file get no thumbnails for lack of a program, and what to do.
    fn thumbnail_problems(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the remedy for each program that does not work, by its name.
    fn broken_programs(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }
}
