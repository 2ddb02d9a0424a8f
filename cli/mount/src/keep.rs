//! Holds the content of some folders on the local disk, for reading offline.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::collections::BTreeMap;
use std::time::Duration;

use cli_base::output;
use futures::{StreamExt as _, stream};
use protocol_base::Cid;
use tokio::time::sleep;

use crate::error::{Error, Result};
use crate::session::Mount;
use crate::state::Entry;
use crate::volume::sides::Computer as _;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(30);
const FILES_AT_ONCE: usize = 4;

/// Follows the listing for as long as the mount runs. Each path is a file or a folder without its slash, or is empty.
pub(crate) async fn run(mount: &Mount, paths: &[String]) {
    // Blocks that an earlier mount has kept are released only when they could be fetched again.
    while mount.volume.is_offline() {
        sleep(POLL_INTERVAL).await;
    }
    if paths.is_empty() {
        return mount.volume.cluster.blocks.cache.keep_only(&[].into());
    }
    let (mut kept, mut generation, mut is_complete) = (BTreeMap::new(), None, false);
    loop {
        let current = Some(mount.volume.listing().generation);
        if generation != current {
            let passed = Box::pin(pass(mount, paths, &mut kept)).await;
            match &passed {
                Ok(0) => {}
                Ok(files) if !is_complete => {
                    output::warning(&format!("{files} files are kept for reading offline"))
                }
                Ok(_) => {}
                Err(error) => {
                    mount.volume.computer.warn(format!("some files are not kept yet: {error}"));
                    sleep(RETRY_DELAY).await;
                }
            }
            (generation, is_complete) = (current.filter(|_| passed.is_ok()), passed.is_ok());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Fetches what is missing, and returns the number of files. `kept` has the blocks of each root that is complete.
async fn pass(
    mount: &Mount,
    paths: &[String],
    kept: &mut BTreeMap<Cid, Vec<Cid>>,
) -> Result<usize> {
    let (remote, mut wanted) = (&mount.volume.cluster, BTreeMap::new());
    for path in paths {
        let (listing, before) = (mount.volume.listing(), wanted.len());
        let folder = if path.is_empty() { String::new() } else { format!("{path}/") };
        let found = listing.below(&folder).chain(listing.entries().get_key_value(path));
        wanted.extend(found.map(|(path, entry)| (path.clone(), *entry)));
        if wanted.len() == before && listing.below(&folder).next().is_none() {
            mount
                .volume
                .computer
                .warn(format!("--keep {path} names nothing in the mounted folder"));
        }
    }
    wanted.retain(|path, entry| !path.ends_with('/') && !path.is_empty() && entry.is_readable);
    let mut earlier = std::mem::take(kept);
    let mut missing = Vec::new();
    for (path, entry) in &wanted {
        let is_intact =
            |blocks: &Vec<Cid>| blocks.iter().all(|cid| remote.blocks.cache.is_kept(cid));
        kept.extend(earlier.remove_entry(&entry.cid).filter(|(_, blocks)| is_intact(blocks)));
        missing.extend((!kept.contains_key(&entry.cid)).then_some((path, entry)));
    }
    let has_changed = !missing.is_empty();
    let fetch = async |(path, entry): (&String, &Entry)| {
        (entry.cid, remote.blocks.keep(&remote.name(path), entry).await)
    };
    let mut fetches = stream::iter(missing).map(fetch).buffer_unordered(FILES_AT_ONCE);
    let mut result = Ok(wanted.len());
    while let Some((root, blocks)) = fetches.next().await {
        match blocks {
            Ok(blocks) => drop(kept.insert(root, blocks)),
            Err(error) if error.is_outage() || matches!(error, Error::Local(..)) => {
                return Err(error);
            }
            Err(error) => result = Err(error),
        }
    }
    // A start without the cluster must not list a version whose blocks were released.
    if has_changed || !earlier.is_empty() {
        mount.save_listing();
    }
    // An incomplete pass does not know all blocks that are still wanted.
    result.inspect(|_| remote.blocks.cache.keep_only(&kept.values().flatten().copied().collect()))
}
