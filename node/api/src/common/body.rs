//! Streams request and response bodies. A request body has a stall timeout, and is drained if the
//! handler abandons it.

use std::time::Duration;

use axum::body::{Body, BodyDataStream, HttpBody};
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use node_peer::objects::Download;
use node_runtime::env::Env;
use protocol_base::{Fault, Kind};

/// How long a client may send nothing in the middle of a body. It outlasts a brief Wi-Fi outage.
const STALL_MAX: Duration = Duration::from_secs(60);

/// How long to read and discard the rest of a rejected body. Closing a connection with unread input
/// resets it, and the client would never see the error.
const DRAIN_MAX: Duration = Duration::from_secs(30);

/// A request body that, when dropped, is drained for up to [`DRAIN_MAX`].
struct Unread<E: Env> {
    env: E,
    // `None` once the body has ended or failed.
    data: Option<BodyDataStream>,
}

impl<E: Env> Unread<E> {
    /// Marks the body as finished, so that it is not drained.
    fn end(&mut self) {
        self.data = None;
    }
}

impl<E: Env> Drop for Unread<E> {
    fn drop(&mut self) {
        let Some(mut data) = self.data.take() else { return };
        let env = self.env.clone();
        self.env.spawn("http.drain", async move {
            let enough = env.sleep_until(env.now().after(DRAIN_MAX));
            let rest = async { while let Some(Ok(_)) = data.next().await {} };
            tokio::select! {
                biased; // buffered bytes are free to read
                () = rest => {}
                () = enough => {}
            }
        });
    }
}

/// Returns a body as a stream, which ends in an error if the body is cut off or stalls. If the
/// stream is dropped early, the rest is drained in the background while the response is sent.
pub(crate) fn pieces<E: Env>(
    env: E,
    body: Body,
) -> impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static {
    let data = (!body.is_end_stream()).then(|| body.into_data_stream());
    let unread = Unread { env, data };
    Box::pin(stream::unfold(unread, |mut unread| async {
        let stalled = unread.env.sleep_until(unread.env.now().after(STALL_MAX));
        let data = unread.data.as_mut()?;
        let fault = tokio::select! {
            biased; // buffered bytes beat the deadline
            piece = data.next() => match piece {
                Some(Ok(bytes)) => {
                    return Some((Ok(bytes), unread));
                }
                Some(Err(error)) => format!("cannot read the request body: {error}"),
                None => {
                    unread.end();
                    return None;
                }
            },
            () = stalled => format!("the request body stalled for {} s", STALL_MAX.as_secs()),
        };
        unread.end();
        Some((Err(Fault::new(Kind::Invalid, fault)), unread))
    }))
}

/// Returns a download as a response body. An error closes the connection before the last byte,
/// which is how HTTP signals a truncated body.
pub(crate) fn of_download(download: Download) -> Body {
    Body::from_stream(stream::unfold(Some(download), |state| async {
        let mut download = state?;
        let piece = download.next().await?;
        let rest = piece.is_ok().then_some(download);
        Some((piece, rest))
    }))
}

/// Collects a small body in memory.
///
/// # Errors
/// [`Kind::Invalid`] if it exceeds `max` bytes, is cut off or stalls.
pub(crate) async fn whole(
    mut pieces: impl Stream<Item = Result<Bytes, Fault>> + Unpin,
    max: usize,
) -> Result<Bytes, Fault> {
    let mut bytes = Vec::new();
    while let Some(piece) = pieces.next().await {
        let piece = piece?;
        if bytes.len() + piece.len() > max {
            return Err(Fault::new(
                Kind::Invalid,
                format!("the request body is longer than {max} bytes"),
            ));
        }
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes.into())
}
