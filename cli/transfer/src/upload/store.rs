//! Stores one source as an object or as pinned content.
//!
//! The content is always verified before the commit. A short input goes in one request that
//! names its CID. A large file or a long stream is staged first and committed by its CID. An upload
//! that sets its replica count cannot be staged, so it always goes in one request.

use std::path::Path;

use cli_base::output::Progress;
use cli_base::target::Name;
use cli_base::value::Tag;
use cli_client::endpoint::Endpoints;
use cli_client::request::{ApiRequest, Preconditions};
use futures::FutureExt;
use protocol_api::{Object, ObjectOp, ObjectRequest};
use protocol_base::dag::Root;
use protocol_base::{Cid, Fault, Kind};
use reqwest::Method;
use serde_json::Value;

use super::checked::{hashable, send_current};
pub use super::delta::Basis;
use super::lease::{Lease, commit_timeout};
use super::resumable;
use super::send::StreamUpload;
use super::source::Source;
use crate::FILE_ATTEMPTS_MAX;
use crate::upload::options::{Labels, Storage};

/// Where and how content is stored.
#[derive(Clone, Copy, Debug)]
pub struct Uploader<'a> {
    pub endpoints: &'a Endpoints,
    pub storage: Storage,
    pub progress: &'a Progress,
}

impl Uploader<'_> {
    /// Stores and pins content without a name.
    pub async fn pin(self, source: &Source) -> Result<Root, Fault> {
        let operation = &format!("upload {}", source.name());
        let request = ApiRequest::write(Method::POST, "content", operation)
            .header("content-type", "application/octet-stream");
        let (root, _) = match self.send_whole(source, request).await? {
            Some(stored) => stored,
            None => {
                let commit = |lease: &Lease, root: Root| {
                    Ok(lease
                        .pin(root.cid, root.size, operation)
                        .timeout(commit_timeout(root.size >> 20)))
                };
                self.stage_and_commit(source, None, operation, commit).boxed_local().await?
            }
        };
        Ok(root)
    }

    /// Stores an object.
    pub async fn put(
        self,
        source: &Source,
        name: &Name,
        labels: &Labels,
        conditions: &Preconditions,
    ) -> Result<(Root, Object), Fault> {
        let operation = &format!("upload {} to {name}", source.name());
        let content_type = labels.content_type.clone().unwrap_or_else(|| guess_type(source, name));
        let mut request = ApiRequest::write(Method::PUT, name.path("objects"), operation)
            .header("content-type", &content_type)
            .conditions(conditions);
        for Tag { name, value } in &labels.tags {
            request = request.parameter("tag", format!("{name}={value}"));
        }
        for (name, value) in source.user_metadata() {
            request = request.parameter("metadata", format!("{name}={value}"));
        }
        let request = request.parameter_if("public", labels.public.then_some(true));
        let commit = |lease: &Lease, root: Root| {
            Ok(lease.name(root, source, name, labels).conditions(conditions))
        };
        let (root, response) = match self.send_whole(source, request).await? {
            Some(stored) => stored,
            None => {
                self.preflight(name, conditions, operation).await?;
                self.stage_and_commit(source, Some(name), operation, commit).boxed_local().await?
            }
        };
        let object = serde_json::from_value(response).map_err(|error| {
            Fault::new(Kind::Internal, format!("cannot parse the response for {name}: {error}"))
        })?;
        Ok((root, object))
    }

    /// Stores the marker of a local directory, unless the marker exists or the directory has vanished.
    pub async fn put_folder(self, path: &Path, name: &Name) -> Result<(), Fault> {
        let (labels, conditions) = (Labels::default(), Preconditions::absent());
        let put = async |source: &Source| self.put(source, name, &labels, &conditions).await;
        match with_live_file(|| Source::folder(path), put).await {
            Err(fault) if fault.kind != Kind::Precondition => Err(fault),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Sends `source` as the body of `request`. Returns `None` if it has to be staged instead.
    async fn send_whole(
        self,
        source: &Source,
        request: ApiRequest,
    ) -> Result<Option<(Root, Value)>, Fault> {
        let Self { endpoints, storage, progress } = self;
        if resumable::applies(self, source)
            || (source.is_long_stream() && storage.replicas.is_none())
        {
            return Ok(None);
        }
        let hashable = hashable(endpoints, source).await?;
        let source = hashable.as_ref().unwrap_or(source);
        let send = async |request: ApiRequest| {
            let (request, chunker) = (&request, Some(storage.chunker));
            let upload = StreamUpload { endpoints, source, request, chunker, progress };
            let sent = upload.run().boxed_local().await?;
            Ok(Some((sent.root.expect("a chunker was given"), sent.response)))
        };
        let request = storage.apply(request);
        if hashable.is_none() {
            return send(request).await;
        }
        // The peer computes the CID anyway, and refuses a body that has another.
        let send_as = async |cid: Cid| send(request.clone().parameter("cid", cid)).await;
        let hash = async || source.hash(storage.chunker).await.map(|root| root.cid);
        let sent = send_current(source.known_cid(storage.chunker), hash, send_as).await?;
        sent.ok_or_else(|| source.changed())
    }

    /// Checks the name, the permission and the preconditions with an update that changes nothing.
    pub(crate) async fn preflight(
        self,
        name: &Name,
        conditions: &Preconditions,
        operation: &str,
    ) -> Result<(), Fault> {
        let op = ObjectOp::Set { tags: None, content_type: None, public: None };
        let request = ApiRequest::on_object(name, &op, operation).conditions(conditions);
        match request.execute(self.endpoints).await {
            Err(fault) if fault.kind == Kind::NotFound => match conditions.if_match {
                Some(_) => Err(Fault::new(Kind::Precondition, fault.detail)),
                None => Ok(()),
            },
            checked => checked,
        }
    }

    async fn stage_and_commit(
        self,
        source: &Source,
        name: Option<&Name>,
        operation: &str,
        request: impl Fn(&Lease, Root) -> Result<ApiRequest, Fault>,
    ) -> Result<(Root, Value), Fault> {
        let commit = async |lease: &Lease, root: Root| {
            let request = request(lease, root)?;
            Ok((root, request.send(self.endpoints).await?))
        };
        if !source.is_rereadable() {
            let lease = Lease::begin(self.endpoints, operation, None).await?.for_object(name);
            let committed = async { commit(&lease, lease.stream(self, source).await?).await }.await;
            lease.end(self.endpoints).await;
            return committed;
        }
        let mut may_restart = true;
        loop {
            let staged = resumable::stage(self, source, name, operation).await?;
            let response = staged.commit::<Value>(self.endpoints, operation, &request).await;
            let committed = response.map(|response| (staged.root, response));
            let is_outdated =
                staged.is_resumed && committed.as_ref().is_err_and(resumable::is_missing_block);
            staged.finish(self, committed.as_ref().err()).await;
            // The journal named blocks that the cluster has lost since. It is gone now, so all are sent.
            if !is_outdated || !std::mem::take(&mut may_restart) {
                return committed;
            }
            self.progress.subtract(source.bytes().unwrap_or_default());
        }
    }
}

impl Lease {
    /// Returns the request that commits `source`, whose blocks are in this upload, as an object.
    pub fn name(&self, root: Root, source: &Source, name: &Name, labels: &Labels) -> ApiRequest {
        let op = ObjectOp::Name {
            cid: root.cid.to_string(),
            upload: self.id.clone(),
            size: root.size,
            tags: labels.tags.iter().map(|tag| (tag.name.clone(), tag.value.clone())).collect(),
            content_type: labels.content_type.clone().or_else(|| Some(guess_type(source, name))),
            public: labels.public,
        };
        let metadata = Some(source.user_metadata()).filter(|entries| !entries.is_empty());
        let operation = format!("upload {} to {name}", source.name());
        let request = ApiRequest::write(Method::POST, name.path("objects"), operation);
        request.json(&ObjectRequest { op, metadata }).timeout(commit_timeout(root.size >> 20))
    }
}

/// Uploads a file of a tree that may be in use. Starts over if the file changes while it is read,
/// and returns `None` if it was deleted after the scan.
pub async fn with_live_file<T>(
    open: impl Fn() -> Result<Source, Fault>,
    upload: impl AsyncFn(&Source) -> Result<T, Fault>,
) -> Result<Option<T>, Fault> {
    let mut attempt = 1;
    loop {
        let source = match open() {
            Err(fault) if fault.kind == Kind::NotFound => return Ok(None),
            source => source?,
        };
        let uploaded = upload(&source).boxed_local().await;
        let is_conflict = uploaded.as_ref().is_err_and(|fault| fault.kind == Kind::Conflict);
        if !is_conflict || !source.has_changed() || attempt == FILE_ATTEMPTS_MAX {
            return uploaded.map(Some);
        }
        attempt += 1;
    }
}

/// Guesses the media type from the file name, or else from the key.
fn guess_type(source: &Source, name: &Name) -> String {
    let guess = |name: &str| mime_guess::from_path(name).first_raw();
    let guessed =
        source.content_type.or_else(|| guess(&source.name())).or_else(|| guess(&name.key));
    guessed.unwrap_or("application/octet-stream").to_owned()
}
