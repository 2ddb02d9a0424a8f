//! Serves drop boxes, the share links that accept uploads. The checks here only reject an upload early if it
//! cannot succeed; the commit decides.

use std::future::ready;

use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use node_peer::objects::{s3, within_quota};
use node_services::meta::Freshness;
use protocol_api::s3::{BodyDecoder, FormReader, Rejection};
use protocol_base::limits::S3_FORM_FIELDS_BYTES_MAX;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::s3::UserMetadata;
use protocol_metadata::metadata::share::{self, ShareOp, ShareRefusal, Volume};
use protocol_metadata::metadata::{Actor, Content, Op, Refusal, Source, query};
use tracing::debug;

use super::{Pieces, Visit, pages, path_of, see_other, unavailable};
use crate::common::client::context_of;
use crate::common::file_details;
use crate::common::problem::Failure;

/// The most that a form adds to its file: fields before it and after it.
const FORM_OVERHEAD_BYTES: u64 = 2 * S3_FORM_FIELDS_BYTES_MAX as u64;

/// Returns the content type of a request whose body is a form with a file.
pub(super) fn form_type(headers: &HeaderMap) -> Option<&str> {
    let content_type = headers.get(header::CONTENT_TYPE)?.to_str().ok()?;
    content_type.starts_with("multipart/form-data").then_some(content_type)
}

pub(super) fn page(visit: &Visit, room: Volume) -> Result<Response, Failure> {
    let mut params = visit.params();
    if !visit.path.is_empty() || params.take("download")?.is_some() {
        return Err(unavailable());
    }
    Ok(pages::drop_box(visit, room, params.take("sent")?.is_some()).respond(StatusCode::OK))
}

/// Stores the body of a `PUT` under the name in its path. The response does not say whether that
/// name was taken.
pub(super) async fn from_body(visit: &Visit, pieces: Pieces) -> Result<Response, Failure> {
    store(visit, &visit.path, declared_length(visit), pieces).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Stores the file of a form, which is how a browser without JavaScript uploads.
pub(super) async fn from_form(
    visit: &Visit,
    content_type: &str,
    mut pieces: Pieces,
) -> Result<Response, Failure> {
    let mut reader = FormReader::of_content_type(content_type).map_err(malformed)?;
    let (form, rest) = loop {
        let piece = pieces.try_next().await?;
        let mut piece = piece.ok_or_else(|| malformed(FormReader::missing_file()))?;
        if let Some(form) = reader.read_fields(&mut piece).map_err(malformed)? {
            break (form, piece);
        }
    };
    let file = FormFile { pieces, input: rest, decoder: reader.into_file(0..=u64::MAX) };
    let content = stream::try_unfold(file, FormFile::next).boxed();
    let bytes_min = declared_length(visit).saturating_sub(FORM_OVERHEAD_BYTES);
    store(visit, &form.filename, bytes_min, content).await?;
    Ok(see_other(&format!("{}?sent", path_of(&visit.share))))
}

/// The rest of a form, from the first byte of its file.
struct FormFile {
    pieces: Pieces,
    input: Bytes,
    decoder: BodyDecoder,
}

impl FormFile {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, Fault> {
        loop {
            if let Some(content) = self.decoder.decode(&mut self.input).map_err(malformed)? {
                return Ok(Some((content, self)));
            }
            let Some(piece) = self.pieces.try_next().await? else { break };
            self.input = piece;
        }
        self.decoder.finish().map(|_| None).map_err(malformed)
    }
}

fn malformed(rejection: Rejection) -> Fault {
    Fault::new(Kind::Invalid, rejection.message)
}

/// Returns `Content-Length`, or 0 for a chunked body.
fn declared_length(visit: &Visit) -> u64 {
    let length = visit.request.headers.get(header::CONTENT_LENGTH);
    length.and_then(|length| length.to_str().ok()?.parse().ok()).unwrap_or(0)
}

/// Stores a file that has at least `bytes_min` bytes.
async fn store(visit: &Visit, name: &str, bytes_min: u64, content: Pieces) -> Result<(), Failure> {
    let share = &visit.share;
    share.check_upload(name, bytes_min).map_err(|refusal| for_visitor(refusal.into()))?;
    let date = file_details::date_entry(&visit.request.headers);
    let metadata = UserMetadata::new(date?)?;
    let creator = share.creator.clone();
    let bucket = share.bucket.clone();
    let fits =
        move |state: &dyn Source| query::check_size(state, &creator, Some(&bucket), bytes_min);
    visit.api.node.meta().read(Freshness::Local, fits).await?.map_err(for_visitor)?;

    let objects = visit.api.node.objects().for_client(&context_of(&visit.request.extensions));
    let actor = Actor::User(share.creator.clone());
    let content = limited(content, share.room().unwrap_or_default().bytes);
    let content = within_quota(&objects, &actor, Some(share.bucket.clone()), content);
    let staged = s3::stage_for(&objects, &share.bucket, |_| content).await?;
    // A visitor's own media type could disguise the file.
    let content_type = file_details::guess_type(name);
    let root = staged.root();
    let size = staged.size();
    let upload = staged.owner();
    let content = Content { root, size, content_type, upload };
    let name = name.to_owned();
    let op = Op::Share(match metadata.is_empty() {
        true => ShareOp::Receive { id: share.id, name, content },
        false => ShareOp::ReceiveWithMetadata { id: share.id, name, content, metadata },
    });
    // The link may have been handed over during a long upload.
    let id = share.id;
    let read = move |state: &dyn Source| share::query::share(state, id);
    let link = visit.api.node.meta().read(Freshness::Latest, read).await?;
    let actor = Actor::User(link.map_or_else(|| share.creator.clone(), |link| link.creator));
    s3::commit(&objects, actor, op, Some(staged)).await?.map_err(for_visitor)?;
    Ok(())
}

/// Fails a stream once it exceeds `bytes_max`.
fn limited(content: Pieces, bytes_max: u64) -> Pieces {
    let mut size = 0;
    let checked = content.and_then(move |piece| {
        size += piece.len() as u64;
        let is_over = size > bytes_max;
        ready(if is_over { Err(Refusal::from(ShareRefusal::Full).into()) } else { Ok(piece) })
    });
    checked.boxed()
}

/// Replaces the refusals that name users, buckets or policies. The caller hides those of quotas.
fn for_visitor(refusal: Refusal) -> Failure {
    debug!(err = %refusal, "a drop box refused a file");
    match refusal.kind() {
        Kind::Invalid | Kind::Full => Failure(refusal.into()),
        Kind::NotFound => unavailable(),
        Kind::Denied => Fault::new(Kind::Denied, "this link does not accept this file").into(),
        Kind::Conflict
        | Kind::Busy
        | Kind::Unavailable
        | Kind::Corrupt
        | Kind::Internal
        | Kind::Precondition => Fault::new(Kind::Unavailable, refusal.to_string()).into(),
    }
}
