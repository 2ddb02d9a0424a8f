//! A directory tree of large and small files in one bucket, and the space that it takes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;

use anyhow::{Context, ensure};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use protocol_base::{Cid, Codec};
use reqwest::Method;

use crate::chaos::client::shoal;
use crate::chaos::context::{Ctx, TestCluster};
use crate::chaos::outcome::call;
use crate::chaos::scale::scaled;
use crate::content::Content;

pub(super) const BUCKET: &str = "coded";

const MIB: u64 = 1 << 20;

/// Files of this size or more are coded in both classes.
const LARGE_BYTES: u64 = 256 << 10;

/// Files of this size or more are in segment files.
const SEGMENT_BYTES: u64 = 64 << 10;

const REPLICAS: u64 = 3;

const CONCURRENCY: usize = 16;

/// The files by key.
pub(super) struct Tree(BTreeMap<String, Content>);

impl Tree {
    /// Writes the files and uploads them with the CLI, while the bucket is replicated.
    pub(super) async fn upload(cluster: &TestCluster) -> anyhow::Result<Self> {
        let videos = [scaled(40, 400) * MIB + 123, 17 * MIB, 3 * MIB + 70_000];
        let videos = videos.into_iter().map(|size| ("video", size));
        let photos = (0..30).map(|number| ("photos/2024", 300_000 + number * 23_456));
        let notes = (0..60).map(|number| ("notes/old/drafts", number * number * 30));
        let (folder, mut files) = (cluster.files()?, BTreeMap::new());
        for ((directory, size), seed) in videos.chain(photos).chain(notes).zip(1..) {
            let (key, content) = (format!("tree/{directory}/{seed}"), Content { seed, size });
            fs::create_dir_all(folder.join("tree").join(directory))?;
            fs::write(folder.join(&key), content.slice(0, size))?;
            files.insert(key, content);
        }
        let upload = ["upload", "tree", "--to", &format!("shoal://{BUCKET}/tree")];
        shoal(&folder, &[&cluster.url("a0")?], &upload).await?.expect(0)?;
        Ok(Self(files))
    }

    pub(super) async fn add(
        &mut self,
        ctx: &Ctx,
        url: &str,
        content: Content,
    ) -> anyhow::Result<()> {
        let key = format!("new/{}", content.seed);
        ctx.http.put(url, &format!("{BUCKET}/{key}"), content).await?;
        self.0.insert(key, content);
        Ok(())
    }

    /// Returns the disk space that the file system has allocated for the large files, over their size.
    pub(super) fn overhead(&self, cluster: &TestCluster) -> anyhow::Result<f64> {
        let mut allocated = 0;
        for name in cluster.names() {
            for entry in fs::read_dir(cluster.node(&name)?.data_dir.join("segments"))? {
                // Compaction may just have deleted the file.
                allocated += entry?.metadata().map_or(0, |file| file.blocks() * 512);
            }
        }
        let sizes = || self.0.values().map(|content| content.size);
        let large: u64 = sizes().filter(|size| *size >= LARGE_BYTES).sum();
        let others: u64 = sizes().filter(|size| (SEGMENT_BYTES..LARGE_BYTES).contains(size)).sum();
        Ok(allocated.saturating_sub(REPLICAS * others) as f64 / large as f64)
    }

    /// Reads every file, and of the large ones also a range and a leaf from the IPFS gateway.
    pub(super) async fn verify(&self, ctx: &Ctx, url: &str) -> anyhow::Result<()> {
        let verify = async |(key, content): (&String, &Content)| {
            read(ctx, url, key, *content).await.with_context(|| key.clone())?;
            if content.size < 2 * MIB {
                return Ok(());
            }
            let range = ctx.http.request(Method::GET, &object_url(url, key));
            let range = call(range.header("range", "bytes=1000000-1100000")).await.done()?;
            ensure!(range.body == content.slice(1_000_000, 1_100_001), "a range of {key} differs");
            let leaf = content.slice(MIB, 2 * MIB);
            let gateway = format!("{url}/ipfs/{}?format=raw", Cid::of(Codec::Raw, &leaf));
            let block = call(ctx.http.request(Method::GET, &gateway)).await.done()?;
            ensure!(block.body == leaf, "a leaf of {key} differs");
            anyhow::Ok(())
        };
        stream::iter(&self.0).map(verify).buffer_unordered(CONCURRENCY).try_collect().await
    }

    /// Returns the keys that do not read back.
    pub(super) async fn unreadable(&self, ctx: &Ctx, url: &str) -> BTreeSet<String> {
        let failed = async |(key, content): (&String, &Content)| {
            read(ctx, url, key, *content).await.err().map(|_| key.clone())
        };
        let reads = stream::iter(&self.0).map(failed).buffer_unordered(CONCURRENCY);
        reads.filter_map(async |key| key).collect().await
    }

    /// Returns whether `keys` include some of the coded files, but not all.
    pub(super) fn splits_coded_files(&self, keys: &BTreeSet<String>) -> bool {
        let coded = self.0.iter().filter(|(_, content)| content.size >= LARGE_BYTES);
        coded.map(|(key, _)| keys.contains(key)).collect::<BTreeSet<bool>>().len() == 2
    }
}

fn object_url(url: &str, key: &str) -> String {
    format!("{url}/api/v1/objects/{BUCKET}/{key}")
}

async fn read(ctx: &Ctx, url: &str, key: &str, content: Content) -> anyhow::Result<()> {
    let response = call(ctx.http.request(Method::GET, &object_url(url, key))).await.done()?;
    ensure!(response.body == content.slice(0, content.size), "the bytes differ");
    Ok(())
}
