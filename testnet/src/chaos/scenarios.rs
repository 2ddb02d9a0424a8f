//! The table of scenarios.

use futures::FutureExt;
use futures::future::LocalBoxFuture;

use super::context::Ctx;
use super::mid_upload::Role;
use super::real_disks::disk::FileSystem;
use super::*;

pub(super) struct Scenario {
    pub(super) name: &'static str,
    /// The description that `--list` prints.
    pub(super) shows: &'static str,
    pub(super) run: for<'a> fn(&'a Ctx) -> LocalBoxFuture<'a, anyhow::Result<()>>,
}

/// Builds the table. The one-line comment above each row is its description.
macro_rules! scenarios {
    ($ctx:ident: $(#[doc = $shows:literal] $name:literal => $run:expr,)*) => {
        &[$(Scenario { name: $name, shows: $shows.trim_ascii(), run: |$ctx| $run.boxed_local() }),*]
    };
}

/// Ordered so that the odd and even entries take equally long, because checks run two shards in
/// parallel.
pub(super) const SCENARIOS: &[Scenario] = scenarios! { ctx:
    /// the CLI computes the expected CID for every test vector
    "vectors" => vectors::run(ctx),
    /// twenty peers discover each other, and do so again without their bootstrap peer
    "twenty" => twenty::run(ctx),
    /// killed peers lose no acknowledged write, and interrupted clients get an error
    "crash" => crash::run(ctx),
    /// a lost voter is replaced, the cluster resizes under load, and a rolled-back peer is rejected
    "members" => members::run(ctx),
    /// uploads through a joining peer are fully replicated, and a wiped peer can rejoin
    "joins" => joins::run(ctx),
    /// writes resume soon after the leader is killed, and none is lost
    "leader" => leader::run(ctx),
    /// a webhook receives all of 10,000 events across its own restart and a leader kill
    "notifications" => notifications::run(ctx),
    /// client histories are linearizable under faults
    "histories" => histories::run(ctx),
    /// scrub finds corrupt replicas and repairs them from the last intact one
    "scrub" => scrub::run(ctx),
    /// disk corruption is detected, counted and never served
    "rot" => rot::run(ctx),
    /// search works through every peer, including after restarts and index corruption
    "search" => search::run(ctx),
    /// running peers rebuild corrupt indexes of local objects and remote catalogs
    "reindex" => reindex::run(ctx),
    /// fsck names exactly the unreadable objects, and reads and health report the loss
    "fsck" => fsck::run(ctx),
    /// a peer rebuilds its corrupt block index, frees deleted data and can be drained
    "rebuild" => rebuild::run(ctx),
    /// other clusters can find and fetch only currently published objects
    "catalogs" => catalogs::run(ctx),
    /// another cluster follows a public bucket across a leader change, and imports a directory
    "publishing" => publishing::run(ctx),
    /// public content is readable by CID without a catalog entry; private content is not
    "unlisted" => unlisted::run(ctx),
    /// a remote fetch succeeds when most clusters that list the content are unresponsive
    "silent" => silent::run(ctx),
    /// forged gossip, catalogs and blocks are rejected, and their senders are limited and disconnected
    "liars" => liars::run(ctx),
    /// a non-member that records all its traffic sees no private data and cannot probe for it
    "privacy" => privacy::run(ctx),
    /// a cluster whose catalog exceeds the quota is queried when its summary matches
    "asked" => asked::run(ctx),
    /// permanently failed jobs are listed with a reason and can be retried or discarded
    "letters" => letters::run(ctx),
    /// a full peer rejects writes clearly, keeps serving reads and reuses freed space
    "full" => full::run(ctx),
    /// concurrent uploads make progress when they exceed the memory budget
    "crowd" => crowd::run(ctx),
    /// repeated reads hit the cache, which stays within its limit and survives a large download
    "cached" => cached::run(ctx),
    /// the gateway sends a large upload once, and replicas forward it to each other
    "steal" => steal::run(ctx),
    /// idle peers steal from a long queue, and each job takes effect once despite crashes
    "backlog" => backlog::run(ctx),
    /// idle peers steal the repair jobs of a busy peer, and each job takes effect once
    "thieves" => backlog::run_without_crashes(ctx),
    /// a mixed workload sees no errors or data loss while peers are killed
    "stress" => stress::run(ctx),
    /// stalled downloads use little memory and do not delay other clients
    "unread" => unread::run(ctx),
    /// lost replicas are restored automatically, and a brief outage moves no data
    "heal" => heal::run(ctx),
    /// surplus replicas are deleted only after the assigned peers have the block
    "drops" => drops::run(ctx),
    /// a paused replica does not block other peers
    "paused" => paused::run(ctx),
    /// invalid input causes no crash, memory growth or log flood
    "hostile" => hostile::run(ctx),
    /// invalid settings are reported at startup, the data directory is locked, and shutdown is clean
    "settings" => settings::run(ctx),
    /// the CLI uploads and downloads over HTTPS, and rejects an untrusted certificate
    "https" => https::run(ctx),
    /// exactly one conditional writer wins a race for a key, and all peers return its content
    "winners" => winners::run(ctx),
    /// concurrent changes to one object each apply once despite crashes and retries
    "appends" => appends::run(ctx),
    /// a lock has one holder, is granted in FIFO order, and is released when its holder dies
    "locks" => locks::run(ctx),
    /// requests need a valid token, and users cannot write to each other's buckets
    "users" => users::run(ctx),
    /// a restricted user can do everything in granted buckets through the CLI, and nothing elsewhere
    "permissions" => permissions::run(ctx),
    /// invalid tickets are rejected clearly, and non-members and removed peers get no access
    "tickets" => tickets::run(ctx),
    /// a small edit to a large object stores little data, and readers see a complete version
    "edit" => edit::run(ctx),
    /// deleting objects frees space on every peer without further writes
    "space" => space::run(ctx),
    /// class 2+1 on three peers halves the space, and survives any loss and a replacement
    "erasure" => erasure::three_peers(ctx),
    /// class 4+2 on seven peers survives any zone, and fsck names what a third loss takes
    "erasure-zones" => erasure::three_zones(ctx),
    /// under load, peers restart one at a time and a bucket is coded
    "rolling-restart" => drills::reconfigure::rolling_restart(ctx),
    /// the replication factor goes from 2 to 3 and back under load
    "replicas" => drills::reconfigure::replicas(ctx),
    /// one of three peers serves stale reads, is recovered, and ignores the old majority
    "survivor" => drills::disaster::survivor(ctx),
    /// a 2+1 bucket loses two of three peers and is restored from its folder
    "resync-folder" => drills::resync::from_folder(ctx),
    /// a 2+1 bucket loses two of three peers and is restored from a second cluster
    "resync-cluster" => drills::resync::from_cluster(ctx),
    /// two of five peers are recovered, and fsck names exactly the unreadable objects
    "minority" => drills::disaster::minority(ctx),
    /// a backup restores a cluster that lost all metadata and its admin token
    "restore" => drills::disaster::restore(ctx),
    /// a 2+1 bucket loses every system disk, is exported from any two others, and recovers
    "system-disks" => drills::system_disks::all(ctx),
    /// a reinstalled peer adopts its disk, and moves under 2% of its bytes
    "adoption" => drills::system_disks::one(ctx),
    /// after a lost majority, uploads and deletions end the loss and free the space
    "lost-objects" => drills::lost_objects::run(ctx),
    /// a peer with corrupt metadata is not ready, and rejoins with its blocks
    "rejoin" => drills::disaster::rejoin(ctx),
    /// a cluster converts to encryption peer by peer, and restores an encrypted backup
    "encryption" => drills::encryption::convert_and_restore(ctx),
    /// three voters on 300 ms, 2 Mbit/s links keep one leader, and a peer that was down catches up
    "wan" => wan::run(ctx),
    /// a directory tree survives a round trip with a peer killed, and large uploads resume
    "folders" => folders::run(ctx),
    /// peers behind NAT join, repair and lead through a relay, punch holes, and survive an address change
    "nat" => nat::run(ctx),
    /// every dashboard query returns data from a real Prometheus, and failures raise alerts
    "monitoring" => monitoring::run(ctx),
    /// no request fails while a peer's disks fail, fill up, return, join and drain
    "disks" => disks::run(ctx),
    /// another peer takes over when the leader's disk fills up or freezes, and nothing is lost
    "stuck-leader" => real_disks::stuck_leader::run(ctx),
    /// a single peer serves reads from a frozen or full disk, and starts on a full one
    "stuck-single" => real_disks::full_disk::filled_by_others(ctx),
    /// all blocks disks of one peer fail and return, and no byte is lost
    "cable-one" => real_disks::loose_cable::run(ctx, 1),
    /// all blocks disks of two peers with a witness fail and return, and no byte is lost
    "cable-pair" => real_disks::loose_cable::run(ctx, 2),
    /// all blocks disks of a 2+1 bucket fail and return, and no byte is lost
    "cable-coded" => real_disks::loose_cable::run(ctx, 3),
    /// deleting objects lets writes resume on a full ext4 disk
    "delete-ext4" => real_disks::deletion::run(ctx, FileSystem::Ext4),
    /// deleting objects lets writes resume on a full xfs disk
    "delete-xfs" => real_disks::deletion::run(ctx, FileSystem::Xfs),
    /// deleting objects lets writes resume on a full btrfs disk
    "delete-btrfs" => real_disks::deletion::run(ctx, FileSystem::Btrfs),
    /// a peer that filled its disk with small objects can delete, and starts after a power cut
    "self-filled" => real_disks::full_disk::filled_by_peer(ctx),
    /// an emulated power cut loses unsynced data, and a full thin pool fails syncs
    "disk-controls" => real_disks::controls::run(ctx),
    /// a restart without a reboot after a failed sync loses nothing
    "failed-syncs" => real_disks::failed_syncs::run(ctx),
    /// starts and offline commands can be repeated after a power cut
    "setup-cuts" => real_disks::setup_cuts::run(ctx),
    /// a disk that is mounted read-only is served and reported
    "read-only-disk" => real_disks::mounts::read_only(ctx),
    /// a peer on mergerfs warns, searches and survives a remount
    "mergerfs" => real_disks::mounts::mergerfs(ctx),
    /// power cuts under load on ext4, xfs and btrfs lose no acknowledged write
    "power-cuts" => real_disks::power_cuts::run(ctx),
    /// watches keep two clusters current while leaders and watches are killed, and the first is restored
    "watch-crashes" => sync_watch::crashes(ctx),
    /// watches converge after the kernel's queue and the feed overflow, and an unmount deletes nothing
    "watch-overflows" => sync_watch::overflows(ctx),
    /// uploads continue and nothing is lost while two storage peers and a witness are killed in turn
    "witness" => witness::run(ctx),
    /// five peers share the extraction of 5,000 documents while two are killed, and each finds them all
    "contents" => contents::local::run(ctx),
    /// another cluster finds a PDF by its text only when asked to, and only while it is published
    "remote-contents" => contents::remote::run(ctx),
    /// no CLI, S3 or WebDAV request fails when a forwarding peer is killed in mid-upload
    "forwarder-killed" => mid_upload::run(ctx, Role::Forwarder),
    /// no request fails when a fragment's holder is killed in mid-upload, and all data ends up coded
    "holder-killed" => mid_upload::run(ctx, Role::Holder),
    /// writes resume after the leader dies, although each sync on each peer takes a second
    "slow-election" => real_disks::stuck_leader::slow_election(ctx),
    /// under load, released peers upgrade one at a time, a bucket is coded, and one peer returns to the release
    "upgrade" => drills::reconfigure::upgrade(ctx),
    /// peers upgrade one at a time and one returns, under deletes and uploads in replicated and 2+1 buckets
    "upgrade-uploads" => drills::upgrade_data::under_uploads(ctx),
    /// the same from feature level 3, which the cluster raises to 7 by itself
    "upgrade-level-3" => drills::upgrade_data::from_level_3(ctx),
    /// backups and automatic snapshots from before and after an upgrade restore the cluster
    "upgrade-restores" => drills::upgrade_data::restores(ctx),
    /// no request fails when a peer that distributes fragments for the gateway is killed
    "distributor-killed" => mid_upload::run(ctx, Role::Distributor),
};
