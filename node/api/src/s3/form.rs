//! Serves a browser upload (`PostObject`). It bypasses `s3s`, which would hold the file in memory.

use std::future::ready;

use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use protocol_api::s3::{Form, FormReader, Head, Policy, Signature, encode_path, encode_query};
use s3s::dto::{PostObjectInput, PostResponse};
use s3s::xml::{Serialize as _, Serializer};
use s3s::{S3 as _, S3Request};

use super::backend::Backend;
use super::error::{Error, Result, error};
use super::fields::insert_header;
use super::handoff::Received;
use super::intake::{self, Pieces};
use super::{OperationName, auth, screen, wanted};

const OPERATION: &str = "PostObject";

const NOT_IN_URL: &AsciiSet = &CONTROLS.add(b' ');

/// Authenticates the form and checks its policy, then streams its file into the bucket.
pub(super) async fn post(
    node: &Node<RealEnv>,
    mut parts: Parts,
    head: &Head,
    mut reader: FormReader,
    mut pieces: Pieces,
) -> Result<s3s::HttpResponse> {
    if let Some(name) = parts.extensions.get::<OperationName>() {
        name.set(OPERATION);
    }
    let bucket = head.bucket.as_ref().ok_or_else(Received::missing)?;
    let received = Received::of(head, &parts.extensions)?;
    screen::check_request(OPERATION, &received.headers, &received.params)?;
    let (form, rest) = read_fields(&mut reader, &mut pieces).await?;
    let signature = Signature::of_form(&form)?;
    let (caller, _) = auth::authenticate(node, head, &signature).await?;
    wanted::add_signature(&mut parts.extensions, &signature, head, node.env().wall());
    let sizes = Policy::of_form(&form)?.check(&form, bucket, node.env().wall())?;
    let key = form.key()?;
    let success = Success::of(&form)?;
    let url = format!("{}/{}", received.bucket_url, encode_path(&key));

    let pieces = stream::once(ready(Ok(rest))).chain(pieces).boxed();
    let file =
        intake::streamed(node.env(), pieces, reader.into_file(sizes), received.trailers.clone());
    parts.extensions.insert(received);
    parts.extensions.insert(caller);
    parts.extensions.insert(form);
    let request = S3Request {
        input: PostObjectInput {
            bucket: bucket.to_string(),
            key: key.clone(),
            body: Some(file.into()),
            ..Default::default()
        },
        method: parts.method,
        uri: parts.uri,
        headers: HeaderMap::new(),
        extensions: parts.extensions,
        credentials: None,
        region: None,
        service: None,
        trailing_headers: None,
    };
    let stored = Backend { node: node.clone() }.post_object(request).await.map_err(Error)?;
    let etag = stored.output.e_tag.as_ref().map(|etag| format!("\"{}\"", etag.value()));
    let mut response = success.respond(bucket.as_str(), &key, &etag.unwrap_or_default(), url)?;
    response.headers_mut().extend(stored.headers);
    Ok(response)
}

/// Returns the fields, and the first bytes of the file.
async fn read_fields(reader: &mut FormReader, pieces: &mut Pieces) -> Result<(Form, Bytes)> {
    loop {
        let piece = pieces.try_next().await.map_err(|fault| Error::of_body(fault.into()))?;
        let mut piece = piece.ok_or_else(FormReader::missing_file)?;
        if let Some(form) = reader.read_fields(&mut piece)? {
            return Ok((form, piece));
        }
    }
}

/// The response that a form requests for a successful upload. It is validated before the file is
/// stored.
enum Success {
    Redirect(String),
    Status(StatusCode),
}

impl Success {
    fn of(form: &Form) -> Result<Self> {
        let field =
            |name: &str| form.fields.get(name).map(String::as_str).filter(|text| !text.is_empty());
        if let Some(url) = field("success_action_redirect").or(field("redirect")) {
            if !url.contains("://") || url.contains(char::is_control) {
                return Err(error!(InvalidArgument, "the form's redirect is not an absolute URL"));
            }
            return Ok(Self::Redirect(utf8_percent_encode(url, NOT_IN_URL).to_string()));
        }
        Ok(Self::Status(match field("success_action_status") {
            Some("200") => StatusCode::OK,
            Some("201") => StatusCode::CREATED,
            _ => StatusCode::NO_CONTENT,
        }))
    }

    fn respond(
        self,
        bucket: &str,
        key: &str,
        etag: &str,
        url: String,
    ) -> Result<s3s::HttpResponse> {
        let mut response = s3s::HttpResponse::default();
        let (status, location) = match self {
            Self::Redirect(page) => {
                let (page, fragment) = page.split_at(page.find('#').unwrap_or(page.len()));
                let separator = if page.contains('?') { '&' } else { '?' };
                let params = [("bucket", bucket), ("key", key), ("etag", etag)];
                let query = params.map(|param| encode_query([param])).join("&");
                (StatusCode::SEE_OTHER, format!("{page}{separator}{query}{fragment}"))
            }
            Self::Status(status) => (status, url),
        };
        if status == StatusCode::CREATED {
            let document = PostResponse { location: &location, bucket, key, etag };
            let mut bytes = Vec::new();
            let mut serializer = Serializer::new(&mut bytes);
            let written = serializer.decl().and_then(|()| document.serialize(&mut serializer));
            written.map_err(|cause| error!(InternalError, "{cause}"))?;
            *response.body_mut() = bytes.into();
            insert_header(response.headers_mut(), "content-type", "application/xml")?;
        }
        *response.status_mut() = status;
        insert_header(response.headers_mut(), "location", &location)?;
        Ok(response)
    }
}
