//! Publishes, retags and unpublishes many objects, all copies of one small source object.
//!
//! Keys and tags come from the generator of the search benchmark.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use futures::future::try_join_all;
use protocol_api::{ObjectOp, Source};
use protocol_base::{Cid, Codec, WallTime};
use protocol_federation::catalog::{Entry, SIGNATURE_BYTES};
use protocol_metadata::metadata::{BucketName, ContentType, ObjectKey, Tags};
use reqwest::Method;

use crate::bench::search;
use crate::chaos::wait::pause;
use crate::http::Http;

/// The bucket of all objects, and the key of the source object.
const BUCKET: &str = "names";
const SOURCE: &str = "source";
const CONTENT: &[u8] = b"content";

/// Concurrent clients per cluster.
const CLIENTS: usize = 16;

/// Attempts for a request that a busy peer rejects.
const TRIES: u32 = 100;
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// An object's number and an optional extra tag.
pub(super) type Name = (u64, Option<&'static str>);

/// A client for all clusters. `clusters` holds the peer URLs of each.
#[derive(Clone, Debug)]
pub(super) struct Names {
    http: Http,
    clusters: Vec<Vec<String>>,
}

impl Names {
    /// Stores the source object in every cluster.
    pub(super) async fn new(http: &Http, clusters: Vec<Vec<String>>) -> anyhow::Result<Self> {
        for urls in &clusters {
            let url = urls.first().context("the cluster has no peers")?;
            let url = format!("{url}/api/v1/objects/{BUCKET}/{SOURCE}");
            let response = http.request(Method::PUT, &url).body(CONTENT).send().await?;
            ensure!(response.status().is_success(), "no content: {}", response.status());
        }
        Ok(Self { http: http.clone(), clusters })
    }

    /// Creates and publishes objects in one cluster.
    pub(super) async fn publish(&self, cluster: usize, names: &[Name]) -> anyhow::Result<()> {
        self.for_each(names, async |client, name| {
            let entry = search::entry(name.0);
            let from = Source { bucket: BUCKET.into(), key: SOURCE.into(), version: None };
            let (tags, content_type) = (Some(tags(name)), Some(entry.content_type));
            let copy = ObjectOp::Copy { from, tags, content_type };
            self.act((cluster, client), &entry.key, &copy).await?;
            self.act((cluster, client), &entry.key, &set_public(true)).await
        })
        .await
    }

    /// Unpublishes objects.
    pub(super) async fn withdraw(&self, cluster: usize, names: &[Name]) -> anyhow::Result<()> {
        self.for_each(names, async |client, (number, _)| {
            self.act((cluster, client), &search::entry(number).key, &set_public(false)).await
        })
        .await
    }

    /// Replaces the tags of published objects.
    pub(super) async fn change(&self, cluster: usize, names: &[Name]) -> anyhow::Result<()> {
        self.for_each(names, async |client, name| {
            let set = ObjectOp::Set { tags: Some(tags(name)), content_type: None, public: None };
            self.act((cluster, client), &search::entry(name.0).key, &set).await
        })
        .await
    }

    async fn for_each(
        &self,
        names: &[Name],
        what: impl AsyncFn(usize, Name) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let next = AtomicU64::new(0);
        let client = async |client: usize| {
            loop {
                let at = usize::try_from(next.fetch_add(1, Ordering::Relaxed))?;
                let Some(name) = names.get(at) else { return anyhow::Ok(()) };
                what(client, *name).await?;
            }
        };
        try_join_all((0..CLIENTS).map(client)).await.map(drop)
    }

    async fn act(
        &self,
        (cluster, client): (usize, usize),
        key: &str,
        op: &ObjectOp,
    ) -> anyhow::Result<()> {
        let urls = self.clusters.get(cluster).context("the cluster does not exist")?;
        let url = urls.get(client % urls.len().max(1)).context("the cluster has no peers")?;
        let url = format!("{url}/api/v1/objects/{BUCKET}/{key}");
        for _ in 0..TRIES {
            let response = self.http.request(Method::POST, &url).json(op).send().await?;
            let status = response.status();
            if status.is_success() {
                // Read the body, so that the connection can be reused.
                response.bytes().await?;
                return Ok(());
            }
            let text = response.text().await?;
            ensure!(matches!(status.as_u16(), 429 | 503), "{key} was refused: {status} {text}");
            pause(BUSY_PAUSE).await;
        }
        bail!("{key} was refused {TRIES} times: the peer is busy")
    }
}

const fn set_public(public: bool) -> ObjectOp {
    ObjectOp::Set { tags: None, content_type: None, public: Some(public) }
}

fn tags((number, tag): Name) -> BTreeMap<String, String> {
    let own = search::entry(number).tags;
    own.into_iter().chain(tag.map(|tag| (tag.to_owned(), "yes".to_owned()))).collect()
}

/// Returns the size of an object's catalog entry at `sequence`, including its signature.
pub(super) fn entry_bytes(name: Name, sequence: u64) -> anyhow::Result<u64> {
    let object = search::entry(name.0);
    let entry = Entry {
        epoch: 0,
        sequence,
        bucket: BucketName::new(BUCKET)?,
        key: ObjectKey::new(&object.key)?,
        root: Cid::of(Codec::Raw, CONTENT),
        size: CONTENT.len() as u64,
        content_type: ContentType::new(&object.content_type)?,
        tags: Tags::new(tags(name))?,
        modified: WallTime::from_unix_millis(object.modified_ms),
    };
    Ok((entry.bytes().len() + SIGNATURE_BYTES) as u64)
}
