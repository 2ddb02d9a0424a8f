//! Arguments of the lock, bucket, user, token and cluster commands.

use std::ffi::OsString;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser as _};
use clap::{ArgGroup, Args, Subcommand};
use cli_base::value::{Limit, byte_limit, bytes, count_limit, duration, identifier};
use protocol_base::erasure::StorageClass;
use protocol_base::limits::TOKEN_TTL_MS_MAX;
use protocol_base::timeouts::TimeoutPreset;
use protocol_metadata::metadata::address::parse_base_url;

use super::access::AccountCommand;
use super::bucket_settings::SettingCommand;
use super::sync::Location;

/// The shortest and longest lease of a lock. A shorter one would not survive a leader election,
/// which takes a second or two. A longer one would let a crashed holder block the lock for too
/// long.
const TTL_MIN: Duration = Duration::from_secs(1);
const TTL_MAX: Duration = Duration::from_secs(24 * 3600);
/// The server's limit, checked here so that the error names the flag.
const TICKET_LIFETIME_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

#[derive(Debug, Args)]
pub(crate) struct Lock {
    /// Lock name
    #[arg(value_name = "NAME", value_parser = identifier)]
    pub(crate) name: String,
    /// Lease duration: how long the lock outlives a crashed holder, in seconds or with a unit
    #[arg(long, value_name = "TIME", default_value = "30", value_parser = ttl)]
    pub(crate) ttl: Duration,
    /// Maximum time to wait, in seconds or with a unit [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) wait: Option<Duration>,
    /// Command to run while holding the lock
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct Top {
    /// Time between refreshes, in seconds or with a unit
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = interval)]
    pub(crate) interval: Duration,
    /// Print this many snapshots instead of opening the live view
    #[arg(short = 'n', long, value_name = "N", allow_negative_numbers = true, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) count: Option<u32>,
}

fn interval(text: &str) -> Result<Duration, String> {
    let interval = duration(text)?;
    if interval < Duration::from_millis(100) {
        return Err("expected at least 100ms".to_owned());
    }
    Ok(interval)
}

fn token_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = duration(text)?;
    if lifetime.is_zero() || lifetime > Duration::from_millis(TOKEN_TTL_MS_MAX) {
        return Err("expected more than 0 and at most 3650d".to_owned());
    }
    Ok(lifetime)
}

/// Requires a unit, because reading days as seconds would purge deleted data at once.
fn grace_period(text: &str) -> Result<Duration, String> {
    match text.trim().parse::<u64>() {
        Ok(1..) => Err("expected a duration with a unit, such as 90s, 12h or 7d".to_owned()),
        Ok(0) | Err(_) => duration(text),
    }
}

pub(super) fn ticket_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = duration(text)?;
    if lifetime.is_zero() || lifetime > TICKET_LIFETIME_MAX {
        return Err("expected more than 0 and at most 30d".to_owned());
    }
    Ok(lifetime)
}

fn ttl(text: &str) -> Result<Duration, String> {
    let ttl = duration(text)?;
    if (TTL_MIN..=TTL_MAX).contains(&ttl) {
        return Ok(ttl);
    }
    Err("expected 1 second to 24 hours".to_owned())
}

#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Create a bucket
    #[command(after_help = "Example: shoal bucket create photos --keep-versions 10 --quota 500GB")]
    Create {
        /// Bucket name: 3 to 63 lower-case letters, digits, dots and dashes
        #[arg(value_name = "BUCKET", value_parser = identifier)]
        name: String,
        #[command(flatten)]
        settings: BucketSettings,
    },
    /// List buckets
    #[command(after_help = "Example: shoal bucket ls\n\n\
                      PUBLIC is `yes` if the cluster's audience can download every object, `listing` if anyone can list the \
                      bucket over S3, and `access` if its policy or ACL gives everyone or all users other access. It appears if any bucket is public or has an S3 VERSIONING mode. \
                      CLASS and TO-CONVERT appear if any bucket is erasure-coded or being converted. \
                      CONTENTS appears if any bucket has --index-contents.")]
    Ls,
    /// Show a bucket's usage, storage class and visibility, and summarise its settings
    #[command(after_help = "Example: shoal bucket show photos")]
    Show {
        /// Bucket name
        #[arg(value_name = "BUCKET", value_parser = identifier)]
        name: String,
    },
    /// Remove an empty bucket
    #[command(after_help = "Example: shoal bucket rm photos")]
    Rm {
        /// Bucket name
        #[arg(value_name = "BUCKET", value_parser = identifier)]
        name: String,
    },
    /// Change the given settings of a bucket; 0 removes a limit
    #[command(
        after_help = "Examples:\n  shoal bucket set photos --owner ann --quota 0\n  shoal bucket set photos --class 2+1\n  \
                      shoal bucket set papers --index-contents true\n\n\
                      A new class converts the existing data in the background; follow it with `shoal bucket wait`. \
                      A coded class may tolerate fewer losses than replicas do, so see `shoal bucket classes` first."
    )]
    Set {
        /// Bucket name
        #[arg(value_name = "BUCKET", value_parser = identifier)]
        name: String,
        #[command(flatten)]
        settings: BucketSettings,
    },
    /// Show the overhead of each storage class that this cluster can use, and the losses it tolerates
    #[command(after_help = "Examples:\n  shoal bucket classes\n  shoal bucket classes 4+2\n\n\
                      OVERHEAD is the space that a large file takes, as a multiple of its size. The losses are how \
                      many peers or zones can fail at once without losing data.")]
    Classes {
        /// Describe only this class; the exit status is 4 if the cluster cannot use it
        #[arg(value_name = "CLASS")]
        class: Option<StorageClass>,
    },
    /// Wait until all data of a bucket is in its storage class
    #[command(after_help = "Example: shoal bucket wait photos --timeout 2h\n\n\
                      The conversion continues after Ctrl-C or a timeout. The exit status is 6 after a timeout.")]
    Wait {
        /// Bucket name
        #[arg(value_name = "BUCKET", value_parser = identifier)]
        name: String,
        /// Maximum time to wait, in seconds or with a unit [default: no limit]
        #[arg(long, value_name = "TIME", value_parser = duration)]
        timeout: Option<Duration>,
    },
    #[command(flatten)]
    Setting(SettingCommand),
}

#[derive(Debug, Args)]
pub(crate) struct BucketSettings {
    /// User who owns the bucket and can write to it
    #[arg(long, value_name = "NAME")]
    pub(crate) owner: Option<String>,
    /// Versions to keep per object, 1 to 100; an unversioned S3 bucket always keeps one [default: all]
    #[arg(long, value_name = "N")]
    pub(crate) keep_versions: Option<u32>,
    /// How long a native bucket keeps deleted objects, such as 30d; `default` is the cluster's grace period
    #[arg(long, value_name = "TIME", value_parser = super::object::trash_period)]
    pub(crate) keep_deleted: Option<u64>,
    /// Remove some old versions automatically, and count only current files against quotas
    #[arg(long, value_name = "BOOL")]
    pub(crate) thin_history: Option<bool>,
    /// Maximum total size, such as 500GB
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub(crate) quota: Option<u64>,
    /// Maximum number of objects
    #[arg(long, value_name = "N")]
    pub(crate) quota_objects: Option<u64>,
    /// Storage class: `replicated`, or K+M to store K+M fragments of which any M may be lost, such as 2+1
    #[arg(long, value_name = "CLASS")]
    pub(crate) class: Option<StorageClass>,
    /// Let search find words inside the bucket's documents, including the existing ones
    #[arg(long, value_name = "BOOL")]
    pub(crate) index_contents: Option<bool>,
    /// With --private=false, let unrestricted users read the bucket without a grant [default for a new bucket: true]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) private: Option<bool>,
    /// Make it its owner's home (My files), as after a restore or migration. Needs an administrator
    #[arg(long)]
    pub(crate) home: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a restricted user and print the invitation to send them
    #[command(
        after_help = "Example: shoal user add ann\n\nThey get a home when they accept, and see only that and what is shared with them."
    )]
    Add {
        /// User name: 1 to 64 letters, digits, `.`, `_` or `-`
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
        /// Make the user an administrator instead
        #[arg(long)]
        admin: bool,
    },
    /// Create a user; let them sign in with `shoal user invite` or `shoal key create --user NAME`
    #[command(
        after_help = "Example: shoal user create scanner\n\nThe user sees only what they own or what is shared with them."
    )]
    Create {
        /// User name: 1 to 64 letters, digits, `.`, `_` or `-`
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
        /// Make the user an administrator
        #[arg(long)]
        admin: bool,
        /// With --restricted=false, also let the user read every bucket that is not private [default: true]
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", conflicts_with = "admin")]
        restricted: Option<bool>,
    },
    /// Restrict a user, lift the restriction, or set their display name
    #[command(after_help = "Example: shoal user set ann --restricted")]
    #[command(group(ArgGroup::new("change").required(true)))]
    Set {
        /// User name
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
        /// Show the user only what they own or what is shared with them
        #[arg(long, group = "change")]
        restricted: bool,
        /// Also let the user read every bucket that is not private
        #[arg(long, group = "change")]
        unrestricted: bool,
        /// The name that people see, such as "Ann Lee"; an empty one removes it
        #[arg(long, value_name = "TEXT", group = "change")]
        display_name: Option<String>,
    },
    /// Show what a user stores, or limit it
    #[command(
        after_help = "Example: shoal user quota ann --bytes 50GB\n\nThe user's buckets, pins and unfinished uploads count. A limit of 0 allows nothing."
    )]
    Quota {
        /// User name [default: the authenticated user]
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: Option<String>,
        /// Maximum total size, such as 50GB, or `none`
        #[arg(long, value_name = "BYTES", value_parser = byte_limit, requires = "name")]
        bytes: Option<Limit>,
        /// Maximum number of owned buckets, or `none`
        #[arg(long, value_name = "N", value_parser = count_limit, requires = "name")]
        buckets: Option<Limit>,
    },
    #[command(flatten)]
    Account(AccountCommand),
    /// List users
    #[command(after_help = "Example: shoal user ls")]
    Ls,
    /// Remove a user and revoke their tokens and grants
    #[command(
        after_help = "Example: shoal user rm ann --to bob\n\nWithout --to, their shares and links end, and the command fails if they own buckets. Repeat an interrupted command to finish it."
    )]
    Rm {
        /// User name
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
        /// First pass their buckets, pins, follows, shares and links to this user
        #[arg(long, value_name = "OTHER", value_parser = identifier)]
        to: Option<String>,
    },
    /// Show the authenticated user
    #[command(after_help = "Example: shoal user whoami")]
    Whoami,
}

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Create a token or an S3 key and print it; it cannot be shown again
    #[command(
        after_help = "Examples:\n  shoal key create --user ann --label laptop --expires 30d\n  export $(shoal key create --s3 --bucket backups)\n  shoal key create --user laptop --keep-history docs"
    )]
    Create {
        /// User that the token authenticates [default: the current user]
        #[arg(long, value_name = "NAME")]
        user: Option<String>,
        /// Label that identifies the token in listings
        #[arg(long, value_name = "TEXT", default_value = "")]
        label: String,
        /// Token lifetime, in seconds or with a unit, up to 3650d [default: no expiry]
        #[arg(long, value_name = "TIME", value_parser = token_lifetime)]
        expires: Option<Duration>,
        /// Create an S3 access key, printed as the variables that S3 clients read
        #[arg(long)]
        s3: bool,
        /// Limit the S3 key to the objects of this bucket
        #[arg(long, value_name = "BUCKET", value_parser = identifier, requires = "s3")]
        bucket: Option<String>,
        /// Give an administrator's S3 key their powers; otherwise it reaches only their own files
        #[arg(long, requires = "s3", conflicts_with = "bucket")]
        admin: bool,
        /// Create a token that can only read /metrics; requires an administrator
        #[arg(long, conflicts_with_all = ["s3", "keep_history"])]
        metrics: bool,
        /// Let the user write to this bucket, but never remove its versions or change its settings
        ///
        /// Creates the user if needed. Enables the bucket's versioning, which cannot be undone, and
        /// removes its version limit.
        #[arg(long, value_name = "BUCKET", value_parser = identifier, requires = "user")]
        keep_history: Option<String>,
    },
    /// List tokens and S3 keys, without their secrets
    #[command(after_help = "Example: shoal key ls")]
    Ls,
    /// Revoke a token or an S3 key
    #[command(after_help = "Example: shoal key revoke 4711\n\n\
                      Revoking a password login or a device password also ends the keys, tickets and \
                      invitations that were made with it. The command lists them first.")]
    Revoke {
        /// Token ID from `shoal key ls`
        #[arg(value_name = "ID", value_parser = identifier)]
        id: String,
        /// Only list what would end
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum RepairCommand {
    /// Show under-replicated blocks and the estimated repair time
    #[command(after_help = "Example: shoal repair status --json\n\n\
                      Repair runs automatically. Repair figures cover the cluster; scrub figures cover the peer \
                      selected with --endpoint.")]
    Status,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ScrubCommand {
    /// Start a scrub on the peer selected with --endpoint
    #[command(after_help = "Example: shoal scrub start --endpoint http://127.0.0.1:4790\n\n\
                      Peers also scrub automatically, on the schedule set by `scrub-within`.")]
    Start,
    /// Show a peer's scrub progress and the corruption found
    #[command(after_help = "Example: shoal scrub status --json")]
    Status,
    /// Reset a disk's counts of read errors and corrupt blocks, once their cause is fixed
    #[command(after_help = "Example: shoal scrub acknowledge attic --disk /mnt/usb/shoal")]
    Acknowledge {
        /// Name, ID or ID prefix of the peer
        #[arg(value_name = "PEER")]
        peer: String,
        /// The blocks directory [default: the data directory]
        #[arg(long, value_name = "DIR", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        disk: Option<String>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// Retry jobs that failed permanently
    #[command(after_help = "Example: shoal queue retry --all --endpoint http://127.0.0.1:4790\n\n\
                      A job that is no longer needed completes immediately.")]
    Retry(JobSelection),
    /// Discard failed jobs; anti-entropy detects missing replicas and fragments again
    #[command(after_help = "Example: shoal queue forget 17 --endpoint http://127.0.0.1:4790")]
    Forget(JobSelection),
}

#[derive(Debug, Args)]
pub(crate) struct JobSelection {
    /// Job numbers from `shoal queue`
    #[arg(value_name = "JOB", required_unless_present = "all", conflicts_with = "all")]
    pub(crate) jobs: Vec<u64>,
    /// All failed jobs that `shoal queue` lists
    #[arg(long)]
    pub(crate) all: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the cluster's health and peers
    #[command(after_help = "Example: shoal cluster status")]
    Status,
    /// List peers with their full IDs and addresses
    #[command(after_help = "Example: shoal cluster peers --json")]
    Peers,
    /// Create a single-use join ticket and print it
    #[command(after_help = "Example: shoal cluster invite --label attic --valid-for 1h\n\n\
                      On the new machine: sudo shoald setup --join TICKET")]
    Invite(Invite),
    /// List unused join tickets
    #[command(after_help = "Example: shoal cluster invites")]
    Invites,
    /// Revoke a join ticket
    #[command(after_help = "Example: shoal cluster uninvite 9f86d081")]
    Uninvite {
        /// Ticket ID from `shoal cluster invites`
        #[arg(value_name = "ID", value_parser = identifier)]
        id: String,
    },
    /// Move all data off a peer and wait until it is safe to shut down
    #[command(after_help = "Example: shoal cluster drain attic\n\n\
                      Draining continues after Ctrl-C or a --wait timeout; run the command again to keep waiting. \
                      It cannot be undone. To reuse the machine, remove the peer and join with an empty data directory.")]
    Drain {
        /// Peer name, ID or ID prefix
        #[arg(value_name = "PEER")]
        peer: String,
        /// Maximum time to wait, in seconds or with a unit [default: no limit]
        #[arg(long, value_name = "TIME", value_parser = duration)]
        wait: Option<Duration>,
        /// Start even if the other peers seem to lack the space
        #[arg(long)]
        force: bool,
    },
    /// Remove a drained or dead peer from the cluster
    #[command(after_help = "Example: shoal cluster remove attic")]
    Remove {
        /// Peer name, ID or ID prefix
        #[arg(value_name = "PEER")]
        peer: String,
        /// Remove it although it is online and not drained, or files would be lost
        #[arg(long)]
        force: bool,
    },
    /// Replace a machine or a disk, and wait until the files are safe again
    #[command(
        after_help = "Examples:\n  shoal cluster replace attic\n  shoal cluster replace attic --disk /mnt/hdd1/shoal\n\n\
                      It shows what to run on the new machine, waits for that to join, and drains and removes the old one. \
                      It removes an offline peer only if the others have every file. After Ctrl-C, run it again to continue."
    )]
    Replace(ReplaceArgs),
    /// Print or replace the root certificate of the cluster's own CA
    #[command(after_help = "Examples:\n  shoal cluster ca > shoal.crt\n  shoal cluster ca --link")]
    Ca(CaArgs),
    /// Change the zone or the capacity of a peer, or mark it as part-time
    #[command(after_help = "Example: shoal cluster set attic --zone house --capacity 2TB")]
    Set {
        /// Peer name, ID or ID prefix
        #[arg(value_name = "PEER")]
        peer: String,
        #[command(flatten)]
        change: PeerChange,
    },
    /// Show or change the cluster's settings, such as its replication factor and its URL
    #[command(after_help = "Example: shoal cluster config --replicas 3 --grace 7d\n\n\
                      Existing data gains or loses replicas in the background; watch `shoal repair status`.")]
    Config {
        /// Replication factor, from 1 to 8
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=8))]
        replicas: Option<u8>,
        /// How long data deleted from now on can be restored, unless its bucket sets --keep-deleted; at most 30d
        #[arg(long, value_name = "TIME", value_parser = grace_period)]
        grace: Option<Duration>,
        /// Timeout preset: lan, or wan for slow or distant links
        #[arg(long, value_name = "PRESET")]
        timeouts: Option<TimeoutPreset>,
        /// Admit only peers that encrypt their data, and accept S3's encryption requests; every member must encrypt already
        #[arg(long, value_name = "BOOL")]
        require_encryption: Option<bool>,
        /// Base URL of share links, public links and invitations, or `none` for the endpoint in use
        #[arg(long, value_name = "URL", value_parser = cluster_url)]
        url: Option<String>,
        /// Accept uploads with one copy while one of two storage peers is offline
        #[arg(long, value_name = "BOOL")]
        degraded_writes: Option<bool>,
        /// Make uploads wait for a slow zone; with false they are faster, but can be at one site only for a while
        #[arg(long, value_name = "BOOL")]
        wait_for_zones: Option<bool>,
        /// Who can search and fetch what you publish: friends, which lists what remains open, or everyone, which first lists what is published
        #[arg(long, value_name = "WHO", value_parser = super::friend::audience)]
        audience: Option<protocol_api::Audience>,
        /// Widen the audience without asking
        #[arg(long, requires = "audience")]
        yes: bool,
        /// Let the users whom an administrator added see each other's names when they share
        #[arg(long, value_name = "BOOL")]
        list_people: Option<bool>,
        /// Send no alerts or webhooks; a recovery turns this on, in case it is a drill
        #[arg(long, value_name = "BOOL")]
        hold_deliveries: Option<bool>,
    },
    /// Enable new features once every peer runs the current version
    #[command(after_help = "Example: shoal cluster upgrade\n\n\
                      This raises the cluster's feature level. Every member must be online. Afterwards, no peer can \
                      return to an older version.")]
    Upgrade,
    /// Save a snapshot of the cluster's metadata to a file
    #[command(after_help = "Example: shoal cluster backup metadata.backup\n\n\
                      The file holds names, versions, users and secrets, but no content. It is encrypted only \
                      with --encryption-key-file, which a cluster that requires encryption needs. Restore it with `shoald recover --from FILE`.")]
    Backup {
        /// File to write
        #[arg(value_name = "FILE")]
        file: std::path::PathBuf,
        /// Replace an existing file
        #[arg(long)]
        force: bool,
        /// Encrypt the backup with the key in this file, a random secret of 32 bytes or more
        #[arg(long, value_name = "FILE")]
        encryption_key_file: Option<std::path::PathBuf>,
    },
}

/// Parses `none` as the empty string, with which the API removes the URL.
fn cluster_url(text: &str) -> Result<String, String> {
    if text == "none" { Ok(String::new()) } else { parse_base_url(text) }
}

#[derive(Debug, Args)]
pub(crate) struct ReplaceArgs {
    /// Name, ID or ID prefix of the old peer
    #[arg(value_name = "PEER")]
    pub(crate) peer: String,
    /// The new peer, if it has joined already
    #[arg(long, value_name = "PEER", conflicts_with = "disk")]
    pub(crate) with: Option<String>,
    /// Replace only this blocks directory of the peer
    #[arg(long, value_name = "DIR")]
    pub(crate) disk: Option<String>,
    /// Remove an offline peer without asking
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CaArgs {
    /// Print only the root's SHA-256 fingerprint
    #[arg(long, conflicts_with_all = ["link", "replace"])]
    pub(crate) fingerprint: bool,
    /// Print a link for `shoal login`, which holds no secret
    #[arg(long, conflicts_with = "replace")]
    pub(crate) link: bool,
    /// Create a new CA, whose root every device must then trust
    #[arg(long)]
    pub(crate) replace: bool,
    /// Replace the CA without asking
    #[arg(long, requires = "replace")]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Invite {
    /// Label that identifies the ticket in listings
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub(crate) label: String,
    /// Ticket lifetime, in seconds or with a unit, up to 30d [default: 1d]
    #[arg(long, value_name = "TIME", value_parser = ticket_lifetime)]
    pub(crate) valid_for: Option<Duration>,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct PeerChange {
    /// Failure domain, such as a rack or site; empty for none
    #[arg(long, value_name = "NAME")]
    pub(crate) zone: Option<String>,
    /// Placement weight, such as 500GB; 0 makes the peer a gateway. The peer's own `capacity` setting still limits what it stores
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub(crate) capacity: Option<u64>,
    /// Whether the machine is regularly off, such as a desktop at night. It may then be off for four days
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) part_time: Option<bool>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CatalogCommand {
    /// List known clusters with the size and age of their catalogs
    #[command(after_help = "Example: shoal catalog clusters --json")]
    Clusters,
}

#[derive(Debug, Args)]
pub(crate) struct Fsck {
    /// Check only this bucket [default: all buckets and pins]
    #[arg(value_name = "BUCKET", value_parser = identifier)]
    pub(crate) bucket: Option<String>,
    /// Supply lost content from a copy: a local directory or shoal://REMOTE
    #[arg(long, value_name = "SOURCE", value_parser = OsStringValueParser::new().try_map(Location::parse_source))]
    pub(crate) repair_from: Option<Location>,
    /// Profile for a remote SOURCE, if that is in another cluster
    #[arg(long, value_name = "NAME", requires = "repair_from")]
    pub(crate) from_profile: Option<String>,
    /// Permanently remove the lost versions and pins. First bring back every peer and disk that survived
    #[arg(long, conflicts_with = "repair_from")]
    pub(crate) delete_lost: bool,
}
