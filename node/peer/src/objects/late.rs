//! A write whose terms, meaning everything that it commits besides the content, are decided after its body
//! has arrived.
//!
//! A front end can then check conditions that the state machine does not know, such as a WebDAV lock, just
//! before the commit. The check overlaps the sync of the last blocks.

use std::task::Poll;

use bytes::Bytes;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use node_runtime::env::Env;
use protocol_base::Fault;
use protocol_metadata::metadata::s3::UserMetadata;
use protocol_metadata::metadata::{
    Actor, Content, ContentType, ObjectName, Op, Precondition, Tags, Written,
};
use tokio::sync::oneshot;

use super::staged::Staged;
use super::upload::{LeafForm, Piece, UploadOptions};
use super::write::written;
use super::{ObjectContext, new_request};

/// What a write commits besides its content.
#[derive(Clone, Debug, Default)]
pub struct WriteTerms {
    pub precondition: Precondition,
    pub content_type: ContentType,
    pub tags: Tags,
    pub metadata: UserMetadata,
}

/// Stores content and commits it as an object in an existing bucket. `terms` is first polled when
/// `source` has ended. If it fails, the blocks are released.
///
/// # Errors
/// The source or `terms` fails, a block lacks its write quorum, or the commit is refused.
pub async fn put_object_late<E: Env, R: From<Fault>>(
    context: &ObjectContext<E>,
    actor: Actor,
    ObjectName { bucket, key }: ObjectName,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    terms: impl Future<Output = Result<WriteTerms, R>>,
) -> Result<Written, R> {
    let (reading, ended) = oneshot::channel::<()>();
    let mut reading = Some(reading);
    let source = source.chain(stream::poll_fn(move |_| {
        drop(reading.take());
        Poll::Ready(None)
    }));
    let form = LeafForm::of_bucket(context, &bucket).await?;
    let store = Staged::store(context, source.map_ok(Piece::Bytes), UploadOptions::default(), form);
    let decide = async {
        // The sender signals by being dropped.
        ended.await.ok();
        Ok::<_, Fault>(terms.await)
    };
    let (staged, terms) = futures::future::try_join(store, decide).await?;
    let WriteTerms { precondition, content_type, tags, metadata } = match terms {
        Ok(terms) => terms,
        Err(error) => {
            staged.roll_back(context).await;
            return Err(error);
        }
    };
    let root = staged.root();
    let size = staged.size();
    let upload = staged.owner();
    let content = Content { root, size, content_type, upload };
    let op =
        Op::Put { bucket, key, content, tags, public: false, precondition, create_bucket: false };
    let request = new_request(&context.env);
    let outcome = staged.commit(context, request, op.with_metadata(metadata), actor).await?;
    Ok(written(outcome.map_err(Fault::from)?)?)
}
