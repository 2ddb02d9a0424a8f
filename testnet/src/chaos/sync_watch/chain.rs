//! A chain of watches: from the directory `in` to one cluster, on to a second, and down to `out`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_api::Listing;
use protocol_base::{Cid, Codec};
use tempfile::TempDir;

use super::client::{Client, Watch};
use crate::chaos::context::{Ctx, TestCluster};
use crate::chaos::wait::{TIMEOUT, pause, until};
use crate::harness::UpOptions;

pub(super) const PUSH: &str = "in shoal://files --to-profile first --delete --settle 50ms";
pub(super) const MIRROR: &str =
    "shoal://files shoal://files --from-profile first --to-profile second --delete";
pub(super) const PULL: &str = "shoal://files out --from-profile second --delete";

/// Up to this size, a file's CID is that of one raw block with any chunker.
const SMALL_BYTES: u64 = 4 << 10;
/// The line that ends a pass.
pub(super) const SUMMARY: &str = " unchanged, ";

/// File contents by relative path.
pub(super) type Tree = BTreeMap<String, Vec<u8>>;

pub(in crate::chaos) fn read_tree(root: &Path) -> anyhow::Result<Tree> {
    let (mut tree, mut directories) = (Tree::new(), vec![root.to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            // The client keeps its own trash there.
            if path == root.join(".shoal") {
                continue;
            }
            if path.is_dir() {
                directories.push(path);
            } else {
                tree.insert(path.strip_prefix(root)?.display().to_string(), fs::read(&path)?);
            }
        }
    }
    Ok(tree)
}

/// Fails with the first paths at which two maps differ.
pub(in crate::chaos) fn ensure_equal<T: PartialEq>(
    found: &BTreeMap<String, T>,
    expected: &BTreeMap<String, T>,
) -> anyhow::Result<()> {
    let paths = found.keys().chain(expected.keys());
    let wrong: Vec<_> = paths.filter(|at| found.get(*at) != expected.get(*at)).take(5).collect();
    ensure!(wrong.is_empty(), "these paths differ: {wrong:?}");
    Ok(())
}

/// Fails unless the bucket has exactly the files of `tree`. Large ones are compared only by size.
pub(super) async fn ensure_stored(
    ctx: &Ctx,
    cluster: &TestCluster,
    tree: &Tree,
) -> anyhow::Result<()> {
    let url = format!("{}/api/v1/objects/files?limit=1000", cluster.url("a0")?);
    let listing: Listing = serde_json::from_str(&ctx.http.get(&url).await?)?;
    ensure!(listing.next.is_none(), "the bucket has more than one page");
    let mark = |size: u64, cid: Option<String>| (size, cid.filter(|_| size <= SMALL_BYTES));
    let found: BTreeMap<_, _> = (listing.objects.into_iter())
        .map(|object| (object.key.unwrap_or_default(), mark(object.size, object.cid)))
        .collect();
    let expected = tree.iter().map(|(path, bytes)| {
        (path.clone(), mark(bytes.len() as u64, Some(Cid::of(Codec::Raw, bytes).to_string())))
    });
    ensure_equal(&found, &expected.collect())
}

pub(super) async fn three_peers(ctx: &Ctx, flags: &[&str]) -> anyhow::Result<TestCluster> {
    let flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    ctx.start_cluster(&UpOptions { flags, ..UpOptions::peers(3) }).await
}

/// The fields are dropped in order, so the watches end before their clusters and directory.
pub(super) struct Chain {
    pub(super) push: Watch,
    pub(super) mirror: Watch,
    pub(super) pull: Watch,
    pub(super) first: TestCluster,
    pub(super) second: TestCluster,
    pub(super) client: Client,
}

impl Chain {
    /// Starts the chain in `home`, which must have a directory `in` with files. `flags` are for the
    /// peers of the first cluster.
    pub(super) async fn start(ctx: &Ctx, home: &TempDir, flags: &[&str]) -> anyhow::Result<Self> {
        let first = three_peers(ctx, flags).await?;
        let second = three_peers(ctx, &[]).await?;
        let mut client = Client::new(home.path())?;
        client.login("first", &first.urls())?;
        client.login("second", &second.urls())?;
        let start = async |name: &str, arguments: &str| {
            let watch = client.watch(name, arguments)?;
            watch.wait_for(SUMMARY, TIMEOUT).await?;
            anyhow::Ok(watch)
        };
        let push = start("push", PUSH).await?;
        let mirror = start("mirror", MIRROR).await?;
        let pull = start("pull", PULL).await?;
        Ok(Self { push, mirror, pull, first, second, client })
    }

    /// Waits until both clusters and `out` have exactly the files of `tree`.
    pub(super) async fn reach(&self, ctx: &Ctx, tree: &Tree) -> anyhow::Result<()> {
        let reached = until(3 * TIMEOUT, async || {
            pause(Duration::from_millis(100)).await;
            self.ensure_at(ctx, tree).await
        });
        reached.await.map(drop).with_context(|| {
            let [push, mirror, pull] = [&self.push, &self.mirror, &self.pull].map(Watch::log);
            format!("--- push\n{push}--- mirror\n{mirror}--- pull\n{pull}")
        })
    }

    /// Waits until every copy equals `in`, and returns its files.
    pub(super) async fn converge(&self, ctx: &Ctx) -> anyhow::Result<Tree> {
        let tree = read_tree(&self.client.path("in"))?;
        self.reach(ctx, &tree).await?;
        Ok(tree)
    }

    async fn ensure_at(&self, ctx: &Ctx, tree: &Tree) -> anyhow::Result<()> {
        ensure_stored(ctx, &self.first, tree).await.context("the first cluster")?;
        ensure_stored(ctx, &self.second, tree).await.context("the second cluster")?;
        ensure_equal(&read_tree(&self.client.path("out"))?, tree).context("the downloaded copy")
    }
}
