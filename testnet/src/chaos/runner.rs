//! The list of scenarios, and the runner that executes them in sequence and prints their results.
#![expect(clippy::print_stdout, reason = "prints the command's output")]

use std::panic::AssertUnwindSafe;

use anyhow::{anyhow, bail};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::signal::unix::{SignalKind, signal};

use super::context::Ctx;
use super::mid_upload::{self, Role};
use super::real_disks::disk::FileSystem;
use super::wait::Stopwatch;
use super::{
    appends, asked, backlog, cached, catalogs, crash, crowd, drops, edit, folders, full, heal,
    histories, hostile, joins, leader, letters, liars, locks, members, paused, permissions,
    privacy, publishing, rot, scrub, search, settings, silent, space, steal, stress, tickets,
    twenty, unlisted, unread, users, vectors, winners,
};

struct Scenario {
    name: &'static str,
    /// The description that `--list` prints.
    shows: &'static str,
    run: for<'a> fn(&'a Ctx) -> LocalBoxFuture<'a, anyhow::Result<()>>,
}

/// Ordered so that the odd and even entries take equally long, because checks run two shards in
/// parallel.
const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "vectors",
        shows: "the CLI computes the expected CID for every test vector",
        run: |ctx| vectors::run(ctx).boxed_local(),
    },
    Scenario {
        name: "twenty",
        shows: "twenty peers discover each other, and do so again without their bootstrap peer",
        run: |ctx| twenty::run(ctx).boxed_local(),
    },
    Scenario {
        name: "crash",
        shows: "killed peers lose no acknowledged write, and interrupted clients get an error",
        run: |ctx| crash::run(ctx).boxed_local(),
    },
    Scenario {
        name: "members",
        shows: "a lost voter is replaced, the cluster resizes under load, and a rolled-back peer is rejected",
        run: |ctx| members::run(ctx).boxed_local(),
    },
    Scenario {
        name: "joins",
        shows: "uploads through a joining peer are fully replicated, and a wiped peer can rejoin",
        run: |ctx| joins::run(ctx).boxed_local(),
    },
    Scenario {
        name: "leader",
        shows: "writes resume soon after the leader is killed, and none is lost",
        run: |ctx| leader::run(ctx).boxed_local(),
    },
    Scenario {
        name: "notifications",
        shows: "a webhook receives all of 10,000 events across its own restart and a leader kill",
        run: |ctx| super::notifications::run(ctx).boxed_local(),
    },
    Scenario {
        name: "histories",
        shows: "client histories are linearizable under faults",
        run: |ctx| histories::run(ctx).boxed_local(),
    },
    Scenario {
        name: "scrub",
        shows: "scrub finds corrupt replicas and repairs them from the last intact one",
        run: |ctx| scrub::run(ctx).boxed_local(),
    },
    Scenario {
        name: "rot",
        shows: "disk corruption is detected, counted and never served",
        run: |ctx| rot::run(ctx).boxed_local(),
    },
    Scenario {
        name: "search",
        shows: "search works through every peer, including after restarts and index corruption",
        run: |ctx| search::run(ctx).boxed_local(),
    },
    Scenario {
        name: "reindex",
        shows: "running peers rebuild corrupt indexes of local objects and remote catalogs",
        run: |ctx| super::reindex::run(ctx).boxed_local(),
    },
    Scenario {
        name: "fsck",
        shows: "fsck names exactly the unreadable objects, and reads and health report the loss",
        run: |ctx| super::fsck::run(ctx).boxed_local(),
    },
    Scenario {
        name: "rebuild",
        shows: "a peer rebuilds its corrupt block index, frees deleted data and can be drained",
        run: |ctx| super::rebuild::run(ctx).boxed_local(),
    },
    Scenario {
        name: "catalogs",
        shows: "other clusters can find and fetch only currently published objects",
        run: |ctx| catalogs::run(ctx).boxed_local(),
    },
    Scenario {
        name: "publishing",
        shows: "another cluster follows a public bucket across a leader change, and imports a directory",
        run: |ctx| publishing::run(ctx).boxed_local(),
    },
    Scenario {
        name: "unlisted",
        shows: "public content is readable by CID without a catalog entry; private content is not",
        run: |ctx| unlisted::run(ctx).boxed_local(),
    },
    Scenario {
        name: "silent",
        shows: "a remote fetch succeeds when most clusters that list the content are unresponsive",
        run: |ctx| silent::run(ctx).boxed_local(),
    },
    Scenario {
        name: "liars",
        shows: "forged gossip, catalogs and blocks are rejected, and their senders are limited and disconnected",
        run: |ctx| liars::run(ctx).boxed_local(),
    },
    Scenario {
        name: "privacy",
        shows: "a non-member that records all its traffic sees no private data and cannot probe for it",
        run: |ctx| privacy::run(ctx).boxed_local(),
    },
    Scenario {
        name: "asked",
        shows: "a cluster whose catalog exceeds the quota is queried when its summary matches",
        run: |ctx| asked::run(ctx).boxed_local(),
    },
    Scenario {
        name: "letters",
        shows: "permanently failed jobs are listed with a reason and can be retried or discarded",
        run: |ctx| letters::run(ctx).boxed_local(),
    },
    Scenario {
        name: "full",
        shows: "a full peer rejects writes clearly, keeps serving reads and reuses freed space",
        run: |ctx| full::run(ctx).boxed_local(),
    },
    Scenario {
        name: "crowd",
        shows: "concurrent uploads make progress when they exceed the memory budget",
        run: |ctx| crowd::run(ctx).boxed_local(),
    },
    Scenario {
        name: "cached",
        shows: "repeated reads hit the cache, which stays within its limit and survives a large download",
        run: |ctx| cached::run(ctx).boxed_local(),
    },
    Scenario {
        name: "steal",
        shows: "the gateway sends a large upload once, and replicas forward it to each other",
        run: |ctx| steal::run(ctx).boxed_local(),
    },
    Scenario {
        name: "backlog",
        shows: "idle peers steal from a long queue, and each job takes effect once despite crashes",
        run: |ctx| backlog::run(ctx).boxed_local(),
    },
    Scenario {
        name: "stress",
        shows: "a mixed workload sees no errors or data loss while peers are killed",
        run: |ctx| stress::run(ctx).boxed_local(),
    },
    Scenario {
        name: "unread",
        shows: "stalled downloads use little memory and do not delay other clients",
        run: |ctx| unread::run(ctx).boxed_local(),
    },
    Scenario {
        name: "heal",
        shows: "lost replicas are restored automatically, and a brief outage moves no data",
        run: |ctx| heal::run(ctx).boxed_local(),
    },
    Scenario {
        name: "drops",
        shows: "surplus replicas are deleted only after the assigned peers have the block",
        run: |ctx| drops::run(ctx).boxed_local(),
    },
    Scenario {
        name: "paused",
        shows: "a paused replica does not block other peers",
        run: |ctx| paused::run(ctx).boxed_local(),
    },
    Scenario {
        name: "hostile",
        shows: "invalid input causes no crash, memory growth or log flood",
        run: |ctx| hostile::run(ctx).boxed_local(),
    },
    Scenario {
        name: "settings",
        shows: "invalid settings are reported at startup, the data directory is locked, and shutdown is clean",
        run: |ctx| settings::run(ctx).boxed_local(),
    },
    Scenario {
        name: "https",
        shows: "the CLI uploads and downloads over HTTPS, and rejects an untrusted certificate",
        run: |ctx| super::https::run(ctx).boxed_local(),
    },
    Scenario {
        name: "winners",
        shows: "exactly one conditional writer wins a race for a key, and all peers return its content",
        run: |ctx| winners::run(ctx).boxed_local(),
    },
    Scenario {
        name: "appends",
        shows: "concurrent changes to one object each apply once despite crashes and retries",
        run: |ctx| appends::run(ctx).boxed_local(),
    },
    Scenario {
        name: "locks",
        shows: "a lock has one holder, is granted in FIFO order, and is released when its holder dies",
        run: |ctx| locks::run(ctx).boxed_local(),
    },
    Scenario {
        name: "users",
        shows: "requests need a valid token, and users cannot write to each other's buckets",
        run: |ctx| users::run(ctx).boxed_local(),
    },
    Scenario {
        name: "permissions",
        shows: "a restricted user can do everything in granted buckets through the CLI, and nothing elsewhere",
        run: |ctx| permissions::run(ctx).boxed_local(),
    },
    Scenario {
        name: "tickets",
        shows: "invalid tickets are rejected clearly, and non-members and removed peers get no access",
        run: |ctx| tickets::run(ctx).boxed_local(),
    },
    Scenario {
        name: "edit",
        shows: "a small edit to a large object stores little data, and readers see a complete version",
        run: |ctx| edit::run(ctx).boxed_local(),
    },
    Scenario {
        name: "space",
        shows: "deleting objects frees space on every peer without further writes",
        run: |ctx| space::run(ctx).boxed_local(),
    },
    Scenario {
        name: "erasure",
        shows: "class 2+1 on three peers halves the space, and survives any loss and a replacement",
        run: |ctx| super::erasure::three_peers(ctx).boxed_local(),
    },
    Scenario {
        name: "erasure-zones",
        shows: "class 4+2 on seven peers survives any zone, and fsck names what a third loss takes",
        run: |ctx| super::erasure::three_zones(ctx).boxed_local(),
    },
    Scenario {
        name: "rolling-restart",
        shows: "under load, peers restart one at a time and a bucket is coded",
        run: |ctx| super::drills::reconfigure::rolling_restart(ctx).boxed_local(),
    },
    Scenario {
        name: "replicas",
        shows: "the replication factor goes from 2 to 3 and back under load",
        run: |ctx| super::drills::reconfigure::replicas(ctx).boxed_local(),
    },
    Scenario {
        name: "survivor",
        shows: "one of three peers serves stale reads, is recovered, and ignores the old majority",
        run: |ctx| super::drills::disaster::survivor(ctx).boxed_local(),
    },
    Scenario {
        name: "resync-folder",
        shows: "a 2+1 bucket loses two of three peers and is restored from its folder",
        run: |ctx| super::drills::resync::from_folder(ctx).boxed_local(),
    },
    Scenario {
        name: "resync-cluster",
        shows: "a 2+1 bucket loses two of three peers and is restored from a second cluster",
        run: |ctx| super::drills::resync::from_cluster(ctx).boxed_local(),
    },
    Scenario {
        name: "minority",
        shows: "two of five peers are recovered, and fsck names exactly the unreadable objects",
        run: |ctx| super::drills::disaster::minority(ctx).boxed_local(),
    },
    Scenario {
        name: "restore",
        shows: "a backup restores a cluster that lost all metadata and its admin token",
        run: |ctx| super::drills::disaster::restore(ctx).boxed_local(),
    },
    Scenario {
        name: "system-disks",
        shows: "a 2+1 bucket loses every system disk, is exported from any two others, and recovers",
        run: |ctx| super::drills::system_disks::all(ctx).boxed_local(),
    },
    Scenario {
        name: "adoption",
        shows: "a reinstalled peer adopts its disk, and moves under 2% of its bytes",
        run: |ctx| super::drills::system_disks::one(ctx).boxed_local(),
    },
    Scenario {
        name: "lost-objects",
        shows: "after a lost majority, uploads and deletions end the loss and free the space",
        run: |ctx| super::drills::lost_objects::run(ctx).boxed_local(),
    },
    Scenario {
        name: "rejoin",
        shows: "a peer with corrupt metadata is not ready, and rejoins with its blocks",
        run: |ctx| super::drills::disaster::rejoin(ctx).boxed_local(),
    },
    Scenario {
        name: "encryption",
        shows: "a cluster converts to encryption peer by peer, and restores an encrypted backup",
        run: |ctx| super::drills::encryption::convert_and_restore(ctx).boxed_local(),
    },
    Scenario {
        name: "wan",
        shows: "three voters on 300 ms, 2 Mbit/s links keep one leader, and a peer that was down catches up",
        run: |ctx| super::wan::run(ctx).boxed_local(),
    },
    Scenario {
        name: "folders",
        shows: "a directory tree survives a round trip with a peer killed, and large uploads resume",
        run: |ctx| folders::run(ctx).boxed_local(),
    },
    Scenario {
        name: "nat",
        shows: "peers behind NAT join, repair and lead through a relay, punch holes, and survive an address change",
        run: |ctx| super::nat::run(ctx).boxed_local(),
    },
    Scenario {
        name: "monitoring",
        shows: "every dashboard query returns data from a real Prometheus, and failures raise alerts",
        run: |ctx| super::monitoring::run(ctx).boxed_local(),
    },
    Scenario {
        name: "disks",
        shows: "no request fails while a peer's disks fail, fill up, return, join and drain",
        run: |ctx| super::disks::run(ctx).boxed_local(),
    },
    Scenario {
        name: "stuck-leader",
        shows: "another peer takes over when the leader's disk fills up or freezes, and nothing is lost",
        run: |ctx| super::real_disks::stuck_leader::run(ctx).boxed_local(),
    },
    Scenario {
        name: "stuck-single",
        shows: "a single peer serves reads from a frozen or full disk, and starts on a full one",
        run: |ctx| super::real_disks::full_disk::filled_by_others(ctx).boxed_local(),
    },
    Scenario {
        name: "cable-one",
        shows: "all blocks disks of one peer fail and return, and no byte is lost",
        run: |ctx| super::real_disks::loose_cable::run(ctx, 1).boxed_local(),
    },
    Scenario {
        name: "cable-pair",
        shows: "all blocks disks of two peers with a witness fail and return, and no byte is lost",
        run: |ctx| super::real_disks::loose_cable::run(ctx, 2).boxed_local(),
    },
    Scenario {
        name: "cable-coded",
        shows: "all blocks disks of a 2+1 bucket fail and return, and no byte is lost",
        run: |ctx| super::real_disks::loose_cable::run(ctx, 3).boxed_local(),
    },
    Scenario {
        name: "delete-ext4",
        shows: "deleting objects lets writes resume on a full ext4 disk",
        run: |ctx| super::real_disks::deletion::run(ctx, FileSystem::Ext4).boxed_local(),
    },
    Scenario {
        name: "delete-xfs",
        shows: "deleting objects lets writes resume on a full xfs disk",
        run: |ctx| super::real_disks::deletion::run(ctx, FileSystem::Xfs).boxed_local(),
    },
    Scenario {
        name: "delete-btrfs",
        shows: "deleting objects lets writes resume on a full btrfs disk",
        run: |ctx| super::real_disks::deletion::run(ctx, FileSystem::Btrfs).boxed_local(),
    },
    Scenario {
        name: "self-filled",
        shows: "a peer that filled its disk with small objects can delete, and starts after a power cut",
        run: |ctx| super::real_disks::full_disk::filled_by_peer(ctx).boxed_local(),
    },
    Scenario {
        name: "disk-controls",
        shows: "an emulated power cut loses unsynced data, and a full thin pool fails syncs",
        run: |ctx| super::real_disks::controls::run(ctx).boxed_local(),
    },
    Scenario {
        name: "failed-syncs",
        shows: "a restart without a reboot after a failed sync loses nothing",
        run: |ctx| super::real_disks::failed_syncs::run(ctx).boxed_local(),
    },
    Scenario {
        name: "setup-cuts",
        shows: "starts and offline commands can be repeated after a power cut",
        run: |ctx| super::real_disks::setup_cuts::run(ctx).boxed_local(),
    },
    Scenario {
        name: "read-only-disk",
        shows: "a disk that is mounted read-only is served and reported",
        run: |ctx| super::real_disks::mounts::read_only(ctx).boxed_local(),
    },
    Scenario {
        name: "mergerfs",
        shows: "a peer on mergerfs warns, searches and survives a remount",
        run: |ctx| super::real_disks::mounts::mergerfs(ctx).boxed_local(),
    },
    Scenario {
        name: "power-cuts",
        shows: "power cuts under load on ext4, xfs and btrfs lose no acknowledged write",
        run: |ctx| super::real_disks::power_cuts::run(ctx).boxed_local(),
    },
    Scenario {
        name: "watch-crashes",
        shows: "watches keep two clusters current while leaders and watches are killed, and the first is restored",
        run: |ctx| super::sync_watch::crashes(ctx).boxed_local(),
    },
    Scenario {
        name: "watch-overflows",
        shows: "watches converge after the kernel's queue and the feed overflow, and an unmount deletes nothing",
        run: |ctx| super::sync_watch::overflows(ctx).boxed_local(),
    },
    Scenario {
        name: "witness",
        shows: "uploads continue and nothing is lost while two storage peers and a witness are killed in turn",
        run: |ctx| super::witness::run(ctx).boxed_local(),
    },
    Scenario {
        name: "contents",
        shows: "five peers share the extraction of 5,000 documents while two are killed, and each finds them all",
        run: |ctx| super::contents::local::run(ctx).boxed_local(),
    },
    Scenario {
        name: "remote-contents",
        shows: "another cluster finds a PDF by its text only when asked to, and only while it is published",
        run: |ctx| super::contents::remote::run(ctx).boxed_local(),
    },
    Scenario {
        name: "forwarder-killed",
        shows: "no CLI, S3 or WebDAV request fails when a forwarding peer is killed in mid-upload",
        run: |ctx| mid_upload::run(ctx, Role::Forwarder).boxed_local(),
    },
    Scenario {
        name: "holder-killed",
        shows: "no request fails when a fragment's holder is killed in mid-upload, and all data ends up coded",
        run: |ctx| mid_upload::run(ctx, Role::Holder).boxed_local(),
    },
    Scenario {
        name: "slow-election",
        shows: "writes resume after the leader dies, although each sync on each peer takes a second",
        run: |ctx| super::real_disks::stuck_leader::slow_election(ctx).boxed_local(),
    },
    Scenario {
        name: "upgrade",
        shows: "under load, released peers upgrade one at a time, the feature level rises and a bucket is coded",
        run: |ctx| super::drills::reconfigure::upgrade(ctx).boxed_local(),
    },
    Scenario {
        name: "upgrade-uploads",
        shows: "peers upgrade one at a time under large and small uploads to replicated and 2+1 buckets",
        run: |ctx| super::drills::upgrade_data::under_uploads(ctx).boxed_local(),
    },
    Scenario {
        name: "upgrade-restores",
        shows: "backups and automatic snapshots from before and after an upgrade restore the cluster",
        run: |ctx| super::drills::upgrade_data::restores(ctx).boxed_local(),
    },
    Scenario {
        name: "distributor-killed",
        shows: "no request fails when a peer that distributes fragments for the gateway is killed",
        run: |ctx| mid_upload::run(ctx, Role::Distributor).boxed_local(),
    },
];

/// Shard K of N: every N-th scenario, starting with the K-th.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    first: usize,
    every: usize,
}

impl std::str::FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers =
            text.split_once('/').and_then(|(k, n)| Some((k.parse().ok()?, n.parse().ok()?)));
        match numbers {
            Some((k, every)) if (1..=every).contains(&k) => Ok(Self { first: k - 1, every }),
            Some(_) | None => Err("expected K/N, with K from 1 to N".to_owned()),
        }
    }
}

/// Prints the name and description of every scenario.
pub fn list() {
    for scenario in SCENARIOS {
        println!("{:<9} {}", scenario.name, scenario.shows);
    }
}

/// Runs a share of the named scenarios, or of all if `only` is empty, and prints each result.
/// Returns whether all passed; a skipped scenario did not. `operations` is the length of the client
/// histories. An interrupt stops the current scenario's network and ends the run.
///
/// # Errors
/// A name is unknown, or the run was interrupted.
pub async fn run(only: &[String], share: Share, operations: u64) -> anyhow::Result<bool> {
    run_with(only, share, operations, false).await
}

/// Like [`run`]. With `allow_skips`, scenarios that this system cannot run do not fail the run.
///
/// # Errors
/// As [`run`].
pub async fn run_with(
    only: &[String],
    share: Share,
    operations: u64,
    allow_skips: bool,
) -> anyhow::Result<bool> {
    if let Some(name) = only.iter().find(|name| !SCENARIOS.iter().any(|one| one.name == **name)) {
        let names: Vec<&str> = SCENARIOS.iter().map(|one| one.name).collect();
        bail!("unknown scenario {name} (available: {})", names.join(", "));
    }
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let (mut passed, mut failed, mut skipped) = (0_usize, 0_usize, 0_usize);
    let chosen =
        |scenario: &&Scenario| only.is_empty() || only.iter().any(|name| name == scenario.name);
    for scenario in SCENARIOS.iter().filter(chosen).skip(share.first).step_by(share.every) {
        let watch = Stopwatch::start();
        let ctx = Ctx::new(operations)?;
        let outcome = tokio::select! {
            biased; // signals take priority
            _ = interrupt.recv() => bail!("interrupted"),
            _ = terminate.recv() => bail!("interrupted"),
            outcome = perform(scenario, &ctx) => outcome,
        };
        let seconds = watch.elapsed().as_secs_f64();
        for note in ctx.notes() {
            println!("   {}: {note}", scenario.name);
        }
        let skips = ctx.skips();
        match outcome {
            Ok(()) if !skips.is_empty() => {
                skipped += 1;
                println!("SKIPPED {}: {} ({seconds:.1} s)", scenario.name, skips.join("; "));
            }
            Ok(()) => {
                passed += 1;
                println!("ok {} ({seconds:.1} s)", scenario.name);
            }
            Err(error) => {
                failed += 1;
                for tail in ctx.log_tails() {
                    println!("{tail}");
                }
                println!("FAILED {}: {error:#} ({seconds:.1} s)", scenario.name);
            }
        }
    }
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    let has_forbidden_skips = skipped > 0 && !allow_skips;
    if has_forbidden_skips {
        println!("Skipped scenarios fail the run. Pass --allow-skips to accept them.");
    }
    Ok(failed == 0 && !has_forbidden_skips)
}

/// Runs one scenario. It fails if it panics or leaves a network running.
async fn perform(scenario: &Scenario, ctx: &Ctx) -> anyhow::Result<()> {
    let outcome = AssertUnwindSafe((scenario.run)(ctx)).catch_unwind().await;
    outcome.unwrap_or_else(|_| Err(anyhow!("the scenario panicked")))?;
    match ctx.leftovers().first() {
        Some(leftover) => bail!("cannot shut down the network: {leftover}"),
        None => Ok(()),
    }
}
