//! Manages a multi-request upload. The cluster keeps its blocks until the lease expires.

use std::time::Duration;

use cli_base::target::{Name, segment};
use cli_client::endpoint::{BLOCK_TIMEOUT, Endpoints};
use cli_client::request::ApiRequest;
use protocol_api::{BUCKET_HEADER, UploadBegun};
use protocol_base::dag::{Block, Root};
use protocol_base::{Cid, Fault};
use reqwest::Method;

use super::journal::RESUME_WINDOW;
use super::send::StreamUpload;
use super::source::Source;
use super::store::Uploader;

/// Returns the timeout for a commit, during which the peer adds a reference to every block.
pub fn commit_timeout(blocks: u64) -> Duration {
    Duration::from_secs(60 + blocks / 20)
}

#[derive(Clone, Debug)]
pub struct Lease {
    pub id: String,
    /// The bucket that the content is for, so that peers can store it in that bucket's class.
    bucket: Option<String>,
}

impl Lease {
    pub const fn with_id(id: String) -> Self {
        Self { id, bucket: None }
    }

    /// Sets the object that the content is for. Content that will be pinned has none.
    pub fn for_object(self, name: Option<&Name>) -> Self {
        Self { bucket: name.map(|name| name.bucket.clone()), ..self }
    }

    fn with_bucket(&self, request: ApiRequest) -> ApiRequest {
        match &self.bucket {
            Some(bucket) => request.header(BUCKET_HEADER, bucket),
            None => request,
        }
    }

    /// Begins an upload that expires `ttl` after its last request. If `ttl` is `None`, the peer
    /// uses its default, unless uploads are limited: a block may then wait hours for its turn.
    pub async fn begin(
        endpoints: &Endpoints,
        operation: &str,
        ttl: Option<Duration>,
    ) -> Result<Self, Fault> {
        let ttl = ttl.or(endpoints.has_upload_limit().then_some(RESUME_WINDOW));
        let request = ApiRequest::write(Method::POST, "uploads", operation)
            .parameter_if("ttl_ms", ttl.map(|ttl| ttl.as_millis()));
        let response: UploadBegun = request.send(endpoints).await?;
        Ok(Self::with_id(response.upload))
    }

    /// Streams a source into the upload and verifies the CID that the peer computed.
    pub async fn stream(&self, uploader: Uploader<'_>, source: &Source) -> Result<Root, Fault> {
        let Uploader { endpoints, storage, progress } = uploader;
        let request =
            ApiRequest::write(Method::POST, "content", format!("upload {}", source.name()))
                .header("content-type", "application/octet-stream")
                .parameter("upload", &self.id);
        let request = self.with_bucket(request);
        let (request, chunker) = (&storage.apply(request), Some(storage.chunker));
        let sent = StreamUpload { endpoints, source, request, chunker, progress }.run().await?;
        Ok(sent.root.expect("a chunker was given"))
    }

    pub async fn put(
        &self,
        uploader: Uploader<'_>,
        block: &Block,
        operation: &str,
    ) -> Result<(), Fault> {
        let request = ApiRequest::write(Method::PUT, format!("blocks/{}", block.cid), operation)
            .parameter("upload", &self.id)
            .parameter_if("replicas", uploader.storage.replicas)
            .timeout(BLOCK_TIMEOUT)
            .bytes(block.bytes.clone());
        uploader.endpoints.pace_upload(block.bytes.len()).await;
        uploader.endpoints.put_block(&self.with_bucket(request)).await
    }

    /// Returns the request that pins `cid` with the blocks of this upload.
    pub fn pin(&self, cid: Cid, size: u64, operation: &str) -> ApiRequest {
        ApiRequest::write(Method::PUT, format!("content/{cid}"), operation)
            .parameter("upload", &self.id)
            .parameter("size", size)
    }

    /// Frees uncommitted blocks. If the request fails, they are freed when the lease expires.
    pub async fn end(&self, endpoints: &Endpoints) {
        let path = format!("uploads/{}", segment(&self.id));
        drop(ApiRequest::write(Method::DELETE, path, "end the upload").execute(endpoints).await);
    }
}
