//! The requests of an upload that a draft keeps open until its commit.

use std::time::Duration;

use bytes::Bytes;
use cli_base::output::Progress;
use cli_base::target::{Name, segment};
use cli_client::endpoint::Routing;
use cli_client::request::ApiRequest;
use cli_client::response::body;
use cli_transfer::upload::lease::Lease;
use cli_transfer::upload::store::Uploader;
use protocol_base::dag::Block;
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Fault, Kind};
use reqwest::Method;

use super::Remote;
use super::store::hash;
use crate::error::Result;
use crate::volume::sides::Uploads;

/// The longest that a peer grants. It must outlast a suspended laptop.
const LEASE_TIME: Duration = Duration::from_secs(7 * 24 * 3600);

impl Remote {
    pub(super) async fn put_block(&self, lease: &str, name: &Name, block: &Block) -> Result<()> {
        let lease = Lease::with_id(lease.to_owned()).for_object(Some(name));
        let (endpoints, operation) = (&self.link.endpoints, format!("write {name}"));
        let uploader =
            Uploader { endpoints, storage: Default::default(), progress: &Progress::hidden() };
        let put = async || lease.put(uploader, block, &operation).await;
        Box::pin(self.link.with_retries(put)).await?;
        self.blocks.cache.put(block.cid, &block.bytes);
        Ok(())
    }
}

impl Uploads for Remote {
    async fn begin_upload(&self, path: &str) -> Result<String> {
        let operation = format!("write {}", self.name(path));
        let begin = async || Lease::begin(&self.link.endpoints, &operation, Some(LEASE_TIME)).await;
        Ok(Box::pin(self.link.with_retries(begin)).await?.id)
    }

    async fn send_leaf(&self, lease: &str, path: &str, bytes: Vec<u8>) -> Result<Cid> {
        let block = hash(bytes).await?;
        let key = (lease.to_owned(), block.cid);
        if self.sent_leaves.borrow_mut().get(&key).is_none() {
            self.put_block(lease, &self.name(path), &block).await?;
            self.sent_leaves.borrow_mut().put(key, ());
        }
        Ok(block.cid)
    }

    async fn read_leaf(&self, lease: &str, cid: Cid) -> Result<Bytes> {
        if let Some(block) = self.read_back.borrow().as_ref().filter(|block| block.cid == cid) {
            return Ok(block.bytes.clone());
        }
        let request =
            ApiRequest::get(format!("blocks/{cid}"), "read back a part of an unsent file");
        let (request, endpoints) = (request.parameter("upload", lease), &self.link.endpoints);
        let fetch = async || {
            let response = endpoints.with_failover(Routing::RoundRobin, async |peer| {
                body(peer, request.send_to(endpoints, peer).await?, CHUNK_BYTES as usize).await
            });
            response.await
        };
        let block = hash(Box::pin(self.link.with_retries(fetch)).await?.to_vec()).await?;
        if block.cid != cid {
            return Err(Fault::new(
                Kind::Corrupt,
                format!("a peer sent wrong bytes for block {cid}"),
            )
            .into());
        }
        self.read_back.replace(Some(block.clone()));
        Ok(block.bytes)
    }

    /// Storing any block renews a lease.
    async fn renew_upload(&self, lease: &str) -> Result<()> {
        self.put_block(lease, &self.name(""), &hash(vec![0]).await?).await
    }

    async fn end_upload(&self, lease: &str) -> Result<()> {
        let path = format!("uploads/{}", segment(lease));
        let request = ApiRequest::write(Method::DELETE, path, "end an upload");
        Ok(Box::pin(request.no_unavailable_retries().execute(&self.link.endpoints)).await?)
    }
}
