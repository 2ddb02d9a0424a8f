//! Public names that clusters are given, many for one small content, and taken.
//!
//! Which one a number stands for is the same as in the benchmark of searches. Never: waits until somebody has heard of one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use futures::future::try_join_all;
use protocol::api::{ObjectOp, Source};
use protocol::catalog::{Entry, SIGNATURE_BYTES};
use protocol::metadata::{BucketName, ContentType, ObjectKey, Tags};
use protocol::{Cid, Codec, WallTime};
use reqwest::Method;

use crate::bench::search;
use crate::chaos::wait::pause;
use crate::http::Http;

/// Where all of them are, and the name that has the content first.
const BUCKET: &str = "names";
/// See [`BUCKET`].
const SOURCE: &str = "source";
/// What all of them are names of.
const CONTENT: &[u8] = b"content";

/// Clients that give names to one cluster at a time.
const CLIENTS: usize = 16;

/// How often a request is repeated that a busy peer refuses, and the pause before.
const TRIES: u32 = 100;
/// See [`TRIES`].
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// A public name: its number, and a tag that it has beside its own.
pub(super) type Name = (u64, Option<&'static str>);

/// Gives and takes names. `clusters`: the addresses of the peers of each.
#[derive(Clone, Debug)]
pub(super) struct Names {
    http: Http,
    clusters: Vec<Vec<String>>,
}

impl Names {
    /// Stores the content in every cluster.
    ///
    /// # Errors
    /// One did not take it.
    pub(super) async fn new(http: &Http, clusters: Vec<Vec<String>>) -> anyhow::Result<Self> {
        for urls in &clusters {
            let url = urls.first().context("the cluster has no peers")?;
            let url = format!("{url}/api/v1/objects/{BUCKET}/{SOURCE}");
            let answer = http.request(Method::PUT, &url).body(CONTENT).send().await?;
            ensure!(answer.status().is_success(), "no content: {}", answer.status());
        }
        Ok(Self { http: http.clone(), clusters })
    }

    /// Has a cluster publish names, by many clients at a time.
    ///
    /// # Errors
    /// One was not taken.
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

    /// Has a cluster take back names that it published.
    ///
    /// # Errors
    /// As [`Self::publish`].
    pub(super) async fn withdraw(&self, cluster: usize, names: &[Name]) -> anyhow::Result<()> {
        self.for_each(names, async |client, (number, _)| {
            self.act((cluster, client), &search::entry(number).key, &set_public(false)).await
        })
        .await
    }

    /// Has a cluster change the tags of names that it published to those that they have here.
    ///
    /// # Errors
    /// As [`Self::publish`].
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
            let answer = self.http.request(Method::POST, &url).json(op).send().await?;
            let status = answer.status();
            if status.is_success() {
                // Read, so that the connection is used again.
                answer.bytes().await?;
                return Ok(());
            }
            let text = answer.text().await?;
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

/// Returns the bytes of a name's entry in a catalog of `sequence` changes, its signature included.
///
/// # Errors
/// It can have no entry.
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
