//! Serves stored bytes. Every route that returns user content goes through [`Entity::serve`], which
//! applies preconditions and ranges and keeps browsers from running the content.

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use node_peer::objects::Root;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use protocol_api::RangeHeader;
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault, Kind, WallTime};
use protocol_metadata::metadata::{Content, ObjectName};

use super::conditions::Validators;
use super::headers::insert;
use super::params::Params;
use super::problem::{self, Failure};
use super::text_preview::TextPreview;
use super::{Api, body};

/// The Content Security Policy for stored content. It runs no scripts, submits no forms, loads nothing, and
/// gives the document an opaque origin.
const SANDBOX: &str = "sandbox; default-src 'none'; img-src data:; style-src 'unsafe-inline'";

/// The Content Security Policy for audio and video. A browser's built-in player fetches the file again and
/// needs its origin for that. Scripts stay off.
const MEDIA_SANDBOX: &str =
    "sandbox allow-same-origin; default-src 'none'; media-src 'self'; style-src 'unsafe-inline'";

/// The usual file system limit on a name.
const FILE_NAME_BYTES_MAX: usize = 255;

/// Where the bytes of a response come from.
pub(crate) enum Payload {
    File(Root),
    /// A file that is fetched only from other clusters.
    Remote(Cid),
    Block(Bytes),
}

impl Payload {
    /// Returns the total size and a body with the bytes of a range, which must lie within the payload.
    async fn open(&self, api: &Api, start: u64, end: Option<u64>) -> Result<(u64, Body), Fault> {
        match self {
            Self::File(root) => {
                let download = api.node.download(*root, ByteRange { start, end }).await?;
                Ok((download.size(), body::of_download(download)))
            }
            Self::Remote(root) => {
                let download = api.node.download_remote(*root, ByteRange { start, end }).await?;
                Ok((download.size(), body::of_download(download)))
            }
            Self::Block(bytes) => {
                let index = |offset| usize::try_from(offset).unwrap_or(bytes.len());
                let part = bytes.slice(index(start)..end.map_or(bytes.len(), index));
                Ok((bytes.len() as u64, part.into()))
            }
        }
    }

    async fn size(&self, api: &Api) -> Result<u64, Fault> {
        Ok(self.open(api, 0, Some(0)).await?.0)
    }
}

/// Stored bytes and the metadata to serve them with.
pub(crate) struct Entity {
    payload: Payload,
    /// `BUCKET/KEY` or a CID.
    name: String,
    content_type: String,
    pub(crate) validators: Validators,
    pub(crate) cache_control: &'static str,
    pub(crate) headers: Vec<(HeaderName, String)>,
    /// Whether browsers may run the content. Only the website listener, which has no other content, sets
    /// this.
    pub(crate) is_runnable: bool,
    /// Set if the response is the start of the content as text.
    text: Option<TextPreview>,
}

impl Entity {
    /// Returns an entity that is addressed by its CID.
    pub(crate) fn immutable(cid: Cid, payload: Payload, content_type: &str) -> Self {
        Self {
            payload,
            name: cid.to_string(),
            content_type: content_type.to_owned(),
            validators: Validators { cid: Some(cid), version: None, modified: None },
            cache_control: "private, max-age=31536000, immutable",
            headers: Vec::new(),
            is_runnable: false,
            text: None,
        }
    }

    /// Returns an entity that is addressed by name, and so may be replaced at any time.
    pub(crate) fn object(name: &ObjectName, content: &Content, modified: WallTime) -> Self {
        Self {
            payload: Payload::File(Root::Named(content.root)),
            name: format!("{}/{}", name.bucket, name.key),
            content_type: content.content_type.to_string(),
            validators: Validators {
                cid: Some(content.root),
                version: None,
                modified: Some(modified),
            },
            cache_control: "private, no-cache",
            headers: Vec::new(),
            is_runnable: false,
            text: None,
        }
    }

    /// Replaces `BUCKET/KEY` in error messages and in the default download name.
    pub(crate) fn known_as(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }

    /// Applies the `download` query parameter.
    pub(crate) fn with_download_name(mut self, params: &mut Params) -> Result<Self, Failure> {
        let Some(name) = params.take("download")? else { return Ok(self) };
        let default = self.name.rsplit('/').find(|segment| !segment.is_empty());
        let value = match name.as_str() {
            "" => disposition(default.unwrap_or_default()),
            name => attachment("download", name)?,
        };
        self.headers.push((header::CONTENT_DISPOSITION, value));
        Ok(self)
    }

    /// Applies the `text` and `type` query parameters.
    pub(crate) fn with_preview_type(self, params: &mut Params) -> Result<Self, Failure> {
        if let Some(label) = params.take("text")? {
            let content_type = "text/plain; charset=utf-8".to_owned();
            return Ok(Self { content_type, text: Some(TextPreview::new(&label)?), ..self });
        }
        let Some(content_type) = params.take("type")? else { return Ok(self) };
        let is_token = |text: &str| {
            (1..128).contains(&text.len())
                && text.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
        };
        match content_type.split_once('/') {
            Some(("image" | "audio" | "video", subtype)) if is_token(subtype) => {}
            Some(("application", "pdf") | ("text", "plain")) => {}
            Some(_) | None => {
                return Err(Failure::invalid(
                    "type must be an image, audio or video type, application/pdf or text/plain",
                ));
            }
        }
        Ok(Self { content_type, ..self })
    }

    /// Responds to a `GET` or `HEAD` request.
    pub(crate) async fn serve(
        self,
        api: &Api,
        method: &Method,
        headers: &HeaderMap,
    ) -> Result<Response, Failure> {
        if !self.is_runnable && is_loaded_as_code(headers) {
            let detail = format!("{} is uploaded content and cannot run on this origin", self.name);
            return Err(Fault::new(Kind::Denied, detail).into());
        }
        if self.validators.is_not_modified(headers, &self.name)? {
            if matches!(self.payload, Payload::File(Root::Bare(_)) | Payload::Remote(_)) {
                // Nothing has checked yet that this CID exists.
                self.payload.size(api).await?;
            }
            return Ok(self.with_headers(StatusCode::NOT_MODIFIED.into_response()));
        }
        if let Some(preview) = self.text {
            let size = self.payload.size(api).await?;
            let start = self.payload.open(api, 0, Some(size.min(TextPreview::BYTES_MAX))).await?.1;
            return Ok(self.with_headers(preview.respond(start, size).await?));
        }
        let range = self.validators.range(headers);
        if let (Payload::File(root), RangeHeader::All) = (&self.payload, range) {
            node_peer::objects::loss::ensure_not_lost(api.node.objects(), *root).await?;
        }
        if method != Method::HEAD && range == RangeHeader::All {
            let (size, body) = self.payload.open(api, 0, None).await?;
            return Ok(self.with_headers(([(header::CONTENT_LENGTH, size)], body).into_response()));
        }
        let size = self.payload.size(api).await?;
        let Some(part) = range.within(size) else {
            let detail = format!("the range is outside the {size} bytes of {}", self.name);
            let fault = Fault::new(Kind::Invalid, detail);
            let mut response = problem::at_status(StatusCode::RANGE_NOT_SATISFIABLE, &fault);
            insert(&mut response, header::CONTENT_RANGE, &format!("bytes */{size}"));
            return Ok(response);
        };
        let body = if method == Method::HEAD {
            Body::empty()
        } else {
            self.payload.open(api, part.first, Some(part.end)).await?.1
        };
        let mut response =
            ([(header::CONTENT_LENGTH, part.end - part.first)], body).into_response();
        if range != RangeHeader::All {
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            let content_range = format!("bytes {}-{}/{size}", part.first, part.end - 1);
            insert(&mut response, header::CONTENT_RANGE, &content_range);
        }
        Ok(self.with_headers(response))
    }

    fn with_headers(mut self, mut response: Response) -> Response {
        let is_media = ["audio/", "video/"].iter().any(|kind| self.content_type.starts_with(kind));
        for (name, value) in [
            (header::ACCEPT_RANGES, if self.text.is_some() { "none" } else { "bytes" }),
            (header::CACHE_CONTROL, self.cache_control),
            (header::CONTENT_TYPE, &self.content_type),
        ] {
            insert(&mut response, name, value);
        }
        if !self.is_runnable {
            insert(&mut response, header::X_CONTENT_TYPE_OPTIONS, "nosniff");
            let policy = if is_media { MEDIA_SANDBOX } else { SANDBOX };
            insert(&mut response, header::CONTENT_SECURITY_POLICY, policy);
        }
        let modified = self.validators.last_modified().map(httpdate::fmt_http_date);
        self.headers.extend(modified.map(|date| (header::LAST_MODIFIED, date)));
        self.headers.extend(self.validators.etag().map(|etag| (header::ETAG, etag)));
        for (name, value) in self.headers {
            if let Ok(value) = HeaderValue::try_from(value) {
                response.headers_mut().append(name, value);
            }
        }
        response
    }
}

/// Returns the `Content-Disposition` for a file name from the query parameter `parameter`.
pub(crate) fn attachment(parameter: &str, name: &str) -> Result<String, Failure> {
    if name.len() > FILE_NAME_BYTES_MAX
        || name.contains(['/', '\\'])
        || name.contains(char::is_control)
    {
        return Err(Failure::invalid(format!(
            "{parameter} must be a file name of at most {FILE_NAME_BYTES_MAX} bytes, without slashes or control characters"
        )));
    }
    Ok(disposition(name))
}

/// Returns the `Content-Disposition` for any file name.
pub(crate) fn disposition(name: &str) -> String {
    let ascii = name.replace(|c: char| !(' '..='~').contains(&c) || "\"\\%;".contains(c), "_");
    let encoded = utf8_percent_encode(name, NON_ALPHANUMERIC);
    format!("attachment; filename=\"{ascii}\"; filename*=UTF-8''{encoded}")
}

/// Uploads share the console's origin, so its `script-src 'self'` would otherwise cover them.
fn is_loaded_as_code(headers: &HeaderMap) -> bool {
    let code = ["script", "worker", "sharedworker", "serviceworker"];
    headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin")
        && headers.get("sec-fetch-dest").is_some_and(|dest| code.iter().any(|code| dest == code))
}
