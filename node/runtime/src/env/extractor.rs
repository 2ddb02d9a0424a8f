//! The interface through which a peer extracts the text of documents.

use std::fmt::Debug;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use protocol_base::Fault;
use protocol_federation::text::{Extraction, Tools};

/// Parses files where they cannot harm the peer.
pub trait Extractor: Debug + Send + Sync {
    /// Returns the optional programs that this peer can use.
    fn tools(&self) -> Tools;

    /// Parses one file in bounded time, and may stop reading `content` early. Dropping the future
    /// stops the parser.
    ///
    /// An error says nothing about the file: `content` failed, or the parser could not run.
    fn extract<'a>(
        &'a self,
        content: BoxStream<'a, Result<Bytes, Fault>>,
    ) -> BoxFuture<'a, Result<Extraction, Fault>>;
}
