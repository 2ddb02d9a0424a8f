//! An authenticated request, and its access to the metadata.

use std::sync::Arc;

use axum::http::request::Parts;
use axum::http::{HeaderMap, Method};
use node_peer::objects::{new_request, propose};
use node_services::meta::Freshness;
use protocol_api::dav::{DavPath, DavUrl, IfHeader};
use protocol_base::{Kind, WallTime};
use protocol_metadata::metadata::{Op, Outcome, Source};

use super::error::{DavError, Result};
use crate::common::auth::{Caller, GUARDED};
use crate::common::{Api, Services};

/// The value of the `Depth` header.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    Zero,
    One,
    Infinity,
}

#[derive(Clone)]
pub(super) struct DavRequest {
    pub(super) caller: Caller,
    pub(super) method: Method,
    url: DavUrl,
    /// The path in its stored spelling, once the call is [prepared](Call::prepared).
    pub(super) path: DavPath,
    /// The path in the client's spelling.
    sent_path: DavPath,
    pub(super) received: WallTime,
    pub(super) headers: HeaderMap,
    pub(super) if_header: IfHeader,
}

impl DavRequest {
    pub(super) fn new(
        Parts { method, uri, headers, .. }: Parts,
        caller: Caller,
        received: WallTime,
    ) -> Result<Self> {
        // A write with an unescaped question mark would go to another file than the client means.
        let url = match uri.path_and_query() {
            Some(url) if !method.is_safe() => url.as_str(),
            Some(_) | None => uri.path(),
        };
        let url = DavUrl::parse(url).map_err(|fault| path_error(&method, fault.into()))?;
        let path = if let DavUrl::Path(path) = &url { path.clone() } else { DavPath::default() };
        let mut request = Self {
            caller,
            method,
            url,
            sent_path: path.clone(),
            path,
            received,
            headers,
            if_header: IfHeader::default(),
        };
        request.if_header =
            request.header("if")?.map(IfHeader::parse).transpose()?.unwrap_or_default();
        Ok(request)
    }

    /// Returns a header that may appear once.
    pub(super) fn header(&self, name: &'static str) -> Result<Option<&str>> {
        let mut values = self.headers.get_all(name).iter();
        let Some(value) = values.next() else { return Ok(None) };
        match str::from_utf8(value.as_bytes()) {
            Ok(text) if values.next().is_none() => Ok(Some(text.trim())),
            Ok(_) | Err(_) => {
                Err(DavError::new(Kind::Invalid, format!("header {name} is repeated or not UTF-8")))
            }
        }
    }

    /// Returns the request's path, or that of a member, in the spelling that the client expects.
    pub(super) fn as_sent(&self, path: &DavPath) -> DavPath {
        match path.key().strip_prefix(self.path.key()) {
            Some(rest) => path.with_key(format!("{}{rest}", self.sent_path.key())),
            None => path.clone(),
        }
    }

    pub(super) fn depth(&self) -> Result<Depth> {
        match self.header("depth")?.map(str::to_ascii_lowercase).as_deref() {
            Some("0") => Ok(Depth::Zero),
            Some("1") => Ok(Depth::One),
            Some("infinity") | None => Ok(Depth::Infinity),
            Some(_) => Err(DavError::new(Kind::Invalid, "Depth must be 0, 1 or infinity")),
        }
    }
}

/// Reports a path that cannot exist as forbidden, if the request would create it.
fn path_error(method: &Method, error: DavError) -> DavError {
    match method.as_str() {
        "PUT" | "MKCOL" | "LOCK" => error.with_kind(Kind::NotFound, Kind::Denied),
        _ => error,
    }
}

/// A request and one snapshot of the metadata.
pub(super) struct DavView<'a> {
    pub(super) state: &'a dyn Source,
    pub(super) request: &'a DavRequest,
}

#[derive(Clone)]
pub(super) struct Call {
    pub(super) api: Arc<Api>,
    pub(super) services: Arc<Services>,
    pub(super) request: Arc<DavRequest>,
}

impl Call {
    /// Finds the stored key of the path, and marks a request that may be a step of a save.
    pub(super) async fn prepared(mut self) -> Result<Self> {
        let method = self.request.method.clone();
        let is_literal = matches!(&self.request.url, DavUrl::Path(path) if path.key().is_ascii());
        if !is_literal && method != Method::OPTIONS {
            // Every method but PUT has already caught up with the leader.
            let freshness = if method == Method::PUT { Freshness::Latest } else { GUARDED };
            let resolve = |view: &DavView<'_>| -> Result<[DavPath; 2]> {
                let sent = view.resolve(&view.request.url)?;
                Ok([view.stored_path(&sent)?, sent])
            };
            let resolved = self.read(freshness, resolve).await;
            let [stored, sent] = resolved.map_err(|error| path_error(&method, error))?;
            let request = Arc::make_mut(&mut self.request);
            request.path = stored;
            request.sent_path = sent;
        }
        // MKCOL is left out, so that a new folder does not get the links of a deleted one.
        if ["PUT", "LOCK", "COPY", "MOVE", "DELETE"].contains(&method.as_str()) {
            let caller = &mut Arc::make_mut(&mut self.request).caller;
            *caller = caller.clone().on_drive();
        }
        Ok(self)
    }

    pub(super) async fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        query: impl Fn(&DavView<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let request = Arc::clone(&self.request);
        let read = move |state: &dyn Source| match query(&DavView { state, request: &request }) {
            Err(DavError::Unreadable(error)) => Err(error),
            result => Ok(result),
        };
        self.api.node.meta().read(freshness, read).await?
    }

    /// Proposes a command as the caller. The request was well-formed, so a command that the state
    /// machine finds invalid conflicts with the stored state.
    pub(super) async fn propose(&self, op: Op) -> Result<Outcome> {
        let meta = self.request.caller.meta(&self.api);
        let actor = self.request.caller.actor();
        let outcome = propose(&meta, new_request(self.api.node.env()), op, actor).await;
        outcome.map_err(|fault| DavError::Fault(fault).with_kind(Kind::Invalid, Kind::Conflict))
    }
}
