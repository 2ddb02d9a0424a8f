//! CLI uploads produce the root CIDs that other implementations computed.
//!
//! The vectors are in `protocol/tests/vectors`, whose test describes how their content is
//! generated. Only one large file is on disk at a time.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::Path;

use anyhow::{Context, ensure};
use protocol_samples::trees;
use serde::Deserialize;

use super::client::shoal;
use super::context::{Ctx, TestCluster};
use crate::content::Content;
use crate::harness::UpOptions;

const VECTORS: &str = include_str!("../../../protocol/tests/vectors/unixfs-v1-2025.jsonl");

const PIECE_BYTES: u64 = 4 << 20;

/// One line of the vector file.
#[derive(Debug, Deserialize)]
struct Vector {
    name: String,
    cid: String,
    #[serde(default)]
    size: u64,
    seed: Option<u32>,
    #[serde(default)]
    entries: usize,
    #[serde(default)]
    name_len: usize,
    #[serde(default)]
    last_name_len: usize,
}

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::peers(1).replicas(1)).await?;
    let (mut files, mut directories) = (0, 0);
    for line in VECTORS.lines() {
        let vector: Vector = serde_json::from_str(line)?;
        match vector.seed {
            Some(seed) => {
                files += 1;
                file(ctx, &cluster, &vector, Content { seed, size: vector.size }).await
            }
            None => {
                directories += 1;
                directory(&cluster, &vector).await
            }
        }
        .with_context(|| vector.name.clone())?;
    }
    ensure!((files, directories) == (13, 8), "{files} files, {directories} directories");
    Ok(())
}

async fn file(
    ctx: &Ctx,
    cluster: &TestCluster,
    vector: &Vector,
    content: Content,
) -> anyhow::Result<()> {
    let (folder, url) = (cluster.files()?, cluster.url("a0")?);
    let path = folder.join(&vector.name);
    write(&path, content)?;
    let uploaded = shoal(&folder, &[&url], &["upload", "--pin", &vector.name]).await?.expect(0)?;
    std::fs::remove_file(&path)?;
    ensure!(uploaded.cid()? == vector.cid, "{} instead of {}", uploaded.cid()?, vector.cid);
    // Spot-check a few ranges, then delete the content, because the largest would fill a small
    // disk.
    for first in [0, content.size / 2, content.size.saturating_sub(5)] {
        let last = (first + 99).min(content.size.saturating_sub(1));
        if first <= last && content.size > 0 {
            ctx.http.check_range(&url, &vector.cid, content, Some((first, last))).await?;
        }
    }
    Ok(ctx.http.delete(&url, &vector.cid).await?)
}

async fn directory(cluster: &TestCluster, vector: &Vector) -> anyhow::Result<()> {
    let (folder, url) = (cluster.files()?, cluster.url("a0")?);
    let path = folder.join(&vector.name);
    std::fs::create_dir(&path)?;
    for (number, (name, size)) in (1000..).zip(tree(vector)?) {
        let file = path.join(name);
        std::fs::create_dir_all(file.parent().context("the path has no parent directory")?)?;
        write(&file, Content { seed: number, size })?;
    }
    let uploaded = shoal(&folder, &[&url], &["upload", "--pin", &vector.name]).await?.expect(0)?;
    ensure!(uploaded.cid()? == vector.cid, "{} instead of {}", uploaded.cid()?, vector.cid);
    let copy = folder.join("copy");
    shoal(&folder, &[&url], &["download", &vector.cid, "-o", "copy"]).await?.expect(0)?;
    ensure!(read(&path)? == read(&copy)?, "the downloaded tree differs");
    std::fs::remove_dir_all(&path)?;
    std::fs::remove_dir_all(&copy)?;
    Ok(())
}

pub(crate) fn write(path: &Path, content: Content) -> anyhow::Result<()> {
    let mut file = File::create(path)?;
    let mut position = 0;
    while position < content.size {
        file.write_all(&content.slice(position, position + PIECE_BYTES))?;
        position += PIECE_BYTES;
    }
    Ok(())
}

/// Returns the path and size of each file in a directory vector, in seed order.
fn tree(vector: &Vector) -> anyhow::Result<Vec<(String, u64)>> {
    let tree = trees::tree(&vector.name, vector.entries, vector.name_len, vector.last_name_len);
    let tree = tree.context("the directory is not known")?;
    ensure!(tree.len() == vector.entries, "{} entries instead of {}", tree.len(), vector.entries);
    Ok(tree)
}

/// Reads a tree into a map from relative path to content. Directories map to `None`.
fn read(root: &Path) -> anyhow::Result<BTreeMap<String, Option<Vec<u8>>>> {
    let mut found = BTreeMap::new();
    let mut waiting = vec![root.to_owned()];
    while let Some(folder) = waiting.pop() {
        for entry in std::fs::read_dir(&folder)? {
            let entry = entry?;
            let path = entry.path();
            let name = path.strip_prefix(root)?.to_str().context("a name is not UTF-8")?.to_owned();
            if entry.file_type()?.is_dir() {
                found.insert(name, None);
                waiting.push(path);
            } else {
                found.insert(name, Some(std::fs::read(&path)?));
            }
        }
    }
    Ok(found)
}
