//! Arguments of the commands that transfer, list and change objects.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args, ValueEnum};
use cli_base::moment::Moment;
use cli_base::pattern::Pattern;
use cli_base::target::RemotePath;
use cli_base::value::{Match, Range, Tag};
use cli_client::request::Preconditions;
use cli_transfer::upload::options::{Labels, Storage};
use protocol_base::dag::Chunker;
use protocol_base::limits::{KEEP_DELETED_MS_MAX, KEEP_DELETED_MS_MIN, REPLICAS_MAX};

#[derive(Debug, Args)]
pub(crate) struct Upload {
    /// Files, directories, or `-` for standard input
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// New name, or a folder in which each PATH keeps its name [default: your home]
    #[arg(long, value_name = "REMOTE")]
    pub(crate) to: Option<RemotePath>,
    /// Store by CID alone, without a name
    #[arg(long, conflicts_with_all = ["to", "tags", "public", "content_type", "preserve", "if_match", "if_none_match", "force"])]
    pub(crate) pin: bool,
    /// Store one directory as a single object, without modes or times [default: one object per file]
    #[arg(long, requires = "to", conflicts_with_all = ["content_type", "preserve"])]
    pub(crate) tree: bool,
    /// Replace different files in a folder, and let empty standard input replace a file
    #[arg(long)]
    pub(crate) force: bool,
    /// Continue after a file fails; failures are listed and the exit status is non-zero
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Leave out matching paths inside directories, such as '*.tmp' or /build/ (repeatable)
    #[arg(long, value_name = "GLOB")]
    pub(crate) exclude: Vec<Pattern>,
    /// Leave out names inside directories that start with a dot [default: include them, like `ipfs add -H`]
    #[arg(long)]
    pub(crate) no_hidden: bool,
    /// Upload the targets of symlinks instead of the links
    #[arg(long)]
    pub(crate) follow_symlinks: bool,
    #[command(flatten)]
    pub(crate) labels: LabelArgs,
    #[command(flatten)]
    pub(crate) conditions: PreconditionArgs,
    #[command(flatten)]
    pub(crate) storage: StorageArgs,
}

/// Object metadata.
#[derive(Clone, Debug, Args)]
pub(crate) struct LabelArgs {
    /// Tag to set (repeatable)
    #[arg(long = "tag", value_name = "K=V")]
    pub(crate) tags: Vec<Tag>,
    /// Publish the object, so that other clusters can find and read it
    #[arg(long)]
    pub(crate) public: bool,
    /// Who may find and read what this cluster publishes: friends or everyone. Its first publication needs this
    #[arg(long, value_name = "WHO", value_parser = super::friend::audience, requires = "public")]
    pub(crate) audience: Option<protocol_api::Audience>,
    /// Media type [default: guessed from the file's name]
    #[arg(long, value_name = "TYPE")]
    pub(crate) content_type: Option<String>,
    /// Record the mode and modification time of every folder, as well as of every file
    #[arg(long)]
    pub(crate) preserve: bool,
}

impl From<&LabelArgs> for Labels {
    fn from(args: &LabelArgs) -> Self {
        let LabelArgs { tags, public, content_type, .. } = args.clone();
        Self { tags, public, content_type }
    }
}

/// What must be true of the object that is written to.
#[derive(Clone, Debug, Args)]
pub(crate) struct PreconditionArgs {
    /// Require this current version or CID at the destination; `*` requires that it exists
    #[arg(long, value_name = "V")]
    pub(crate) if_match: Option<Match>,
    /// Fail if the destination has this version or CID; `*` requires that it does not exist
    #[arg(long, value_name = "V")]
    pub(crate) if_none_match: Option<Match>,
}

impl From<&PreconditionArgs> for Preconditions {
    fn from(args: &PreconditionArgs) -> Self {
        Self {
            if_match: args.if_match.clone(),
            if_none_match: args.if_none_match.clone(),
            edit_of: None,
        }
    }
}

/// How content is stored.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct StorageArgs {
    /// Replicas to write now; repair later restores the cluster's replication factor. Disables resuming [default: the cluster's factor]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=i64::from(REPLICAS_MAX)))]
    pub(crate) replicas: Option<u8>,
    /// How to split files into blocks; `fastcdc` deduplicates better between versions but gives different CIDs
    #[arg(long, value_enum)]
    pub(crate) chunker: Option<ChunkerName>,
}

impl From<StorageArgs> for Storage {
    fn from(args: StorageArgs) -> Self {
        let chunker = match args.chunker {
            None | Some(ChunkerName::Fixed) => Chunker::Fixed,
            Some(ChunkerName::Fastcdc) => Chunker::FastCdc,
        };
        Self { replicas: args.replicas, chunker }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ChunkerName {
    /// 1 MiB blocks, with the same CIDs as IPFS tools
    Fixed,
    /// Content-defined block boundaries
    Fastcdc,
}

#[derive(Debug, Args)]
pub(crate) struct Download {
    /// File or folder to download
    #[arg(value_name = "REMOTE")]
    pub(crate) target: RemotePath,
    /// The same as --output
    #[arg(value_name = "PATH", conflicts_with_all = ["output", "to", "import"])]
    destination: Option<PathBuf>,
    /// Take the folder, even if a file has the same name
    #[arg(short, long, conflicts_with_all = ["range", "version", "import"])]
    pub(crate) recursive: bool,
    /// Output file or directory; `-` is standard output [default: the last part of the key, or the CID]
    #[arg(short, long, value_name = "PATH")]
    output: Option<PathBuf>,
    /// Directory to put the file or folder in, under its own name
    #[arg(long, value_name = "DIR", conflicts_with_all = ["output", "import"])]
    pub(crate) to: Option<PathBuf>,
    /// Inclusive byte range, starting at 0; `A-` reads to the end
    #[arg(long, value_name = "A-B")]
    pub(crate) range: Option<Range>,
    /// Object version [default: the current one]
    #[arg(long, value_name = "V")]
    pub(crate) version: Option<String>,
    /// Replace existing files, keeping their permissions
    #[arg(long)]
    pub(crate) force: bool,
    /// Restore exact modes and modification times [default: the recorded modes, narrowed by the umask]
    #[arg(long, conflicts_with_all = ["range", "import"])]
    pub(crate) preserve: bool,
    /// Store another cluster's public file or directory as this object instead of writing a file
    #[arg(long, value_name = "REMOTE", conflicts_with_all = ["output", "range", "version", "force"])]
    pub(crate) import: Option<RemotePath>,
}

impl Download {
    pub(crate) fn output(&self) -> Option<&Path> {
        self.output.as_deref().or(self.destination.as_deref())
    }
}

#[derive(Debug, Args)]
pub(crate) struct Cat {
    /// File to read
    #[arg(value_name = "REMOTE")]
    pub(crate) target: RemotePath,
    /// Inclusive byte range, starting at 0; `A-` reads to the end
    #[arg(long, value_name = "A-B")]
    pub(crate) range: Option<Range>,
    /// Object version [default: the current one]
    #[arg(long, value_name = "V")]
    pub(crate) version: Option<String>,
    /// Write the text of a PDF, Office file or other document; its bucket needs --index-contents
    #[arg(long, conflicts_with_all = ["range", "version"])]
    pub(crate) text: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Stat {
    /// File or folder to describe
    #[arg(value_name = "REMOTE")]
    pub(crate) target: RemotePath,
    /// Object version [default: the current one]
    #[arg(long, value_name = "V")]
    pub(crate) version: Option<String>,
    /// Ask every machine for the object's blocks, also for a pipe or --json [default: on a terminal]
    #[arg(long)]
    pub(crate) holders: bool,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Folder or file to list; `.` is your home [default: list the buckets]
    #[arg(value_name = "REMOTE")]
    pub(crate) place: Option<RemotePath>,
    /// List every name that starts with REMOTE, such as run1 and run10
    #[arg(long, requires = "place")]
    pub(crate) prefix: bool,
    /// List only objects written by this user, in all buckets unless one is given
    #[arg(long, value_name = "NAME")]
    pub(crate) owner: Option<String>,
    /// List content that was uploaded without a name
    #[arg(long, conflicts_with_all = ["place", "owner", "recursive"])]
    pub(crate) pinned: bool,
    /// List only what can be read without a token, and why. Implies --recursive
    #[arg(long, conflicts_with = "limit")]
    pub(crate) public: bool,
    /// List the trash: deleted objects, with the time for which each is still kept. Without a bucket, all of yours
    #[arg(long, conflicts_with_all = ["owner", "pinned", "public"])]
    pub(crate) deleted: bool,
    /// List all keys instead of grouping them by folder
    #[arg(short, long)]
    pub(crate) recursive: bool,
    /// Maximum number of rows
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// Continue from the `next` value of an earlier listing
    #[arg(long, value_name = "NEXT")]
    pub(crate) after: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Search {
    /// Any text, prefix*, "a phrase", -not, tag:NAME, tag:NAME=VALUE, type:image, size:>1MB, owner:NAME, bucket:NAME,
    /// cluster:NAME, taken:2024-07
    #[arg(required_unless_present = "tags", value_name = "QUERY")]
    pub(crate) query: Vec<String>,
    /// Rank names and text together, with word forms, typos and partial matches; with --best=false, every term must match [default: true on a terminal]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) best: Option<bool>,
    /// As an administrator, include other people's homes and private buckets
    #[arg(long)]
    pub(crate) all_homes: bool,
    /// Show only the results in this bucket or folder of the local cluster
    #[arg(long = "in", value_name = "REMOTE", conflicts_with_all = ["cluster", "fold"])]
    pub(crate) folder: Option<RemotePath>,
    /// Search only this cluster, by name or ID
    #[arg(long, value_name = "NAME", conflicts_with = "local")]
    pub(crate) cluster: Option<String>,
    /// Search only the local cluster, so that no other cluster sees the query
    #[arg(long)]
    pub(crate) local: bool,
    /// Also send the query to strangers whose catalogs are too large to search here
    #[arg(long, conflicts_with = "local")]
    pub(crate) ask_strangers: bool,
    /// Also search inside the published documents of other clusters, which then see the query
    #[arg(long, conflicts_with = "names_only")]
    pub(crate) contents: bool,
    /// Search only names and tags, and not the text of documents
    #[arg(long)]
    pub(crate) names_only: bool,
    /// Show equal content once, with the other places that have it [default: true on a terminal]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) fold: Option<bool>,
    /// Require this tag (repeatable)
    #[arg(long = "tag", value_name = "K=V")]
    pub(crate) tags: Vec<Tag>,
    /// Maximum number of results
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: u64,
    /// Continue from the `next` value of an earlier search
    #[arg(long, value_name = "NEXT")]
    pub(crate) after: Option<String>,
    /// Do not highlight matches
    #[arg(long, value_name = "ANY", env = "NO_COLOR", num_args = 0..=1, require_equals = true, default_missing_value = "1")]
    pub(crate) no_color: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Freeze {
    /// The folder or bucket
    pub(crate) folder: RemotePath,
    /// A new name for the tree [default: keep it as a pin]
    #[arg(long, value_name = "NAME")]
    pub(crate) to: Option<RemotePath>,
}

#[derive(Debug, Args)]
pub(crate) struct Publish {
    #[command(flatten)]
    pub(crate) targets: PublishTargets,
    /// Who may find and read what this cluster publishes: friends or everyone. Its first publication needs this
    #[arg(long, value_name = "WHO", value_parser = super::friend::audience)]
    pub(crate) audience: Option<protocol_api::Audience>,
    /// Allow the target to be a whole home
    #[arg(long)]
    pub(crate) whole_home: bool,
}

#[derive(Debug, Args)]
pub(crate) struct PublishTargets {
    /// File, folder or bucket, or the CID of a pin
    #[arg(required = true, value_name = "REMOTE")]
    pub(crate) names: Vec<RemotePath>,
    /// Change each file that is in the folder now, and no name that is added later
    #[arg(short, long)]
    pub(crate) recursive: bool,
    /// Take the path as a folder, even if it has no files yet
    #[arg(long, conflicts_with_all = ["recursive", "bucket"])]
    pub(crate) folder: bool,
    /// Take the path as a whole bucket
    #[arg(long, conflicts_with = "recursive")]
    pub(crate) bucket: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Remove {
    /// File, the CID of a pin, or with --recursive a folder
    #[arg(required = true, value_name = "REMOTE")]
    pub(crate) targets: Vec<RemotePath>,
    /// Permanently remove only this version
    #[arg(long, value_name = "V", conflicts_with = "recursive")]
    pub(crate) version: Option<String>,
    /// Permanently remove objects that are in the trash, with all their versions
    #[arg(long, conflicts_with_all = ["version", "if_match"])]
    pub(crate) deleted: bool,
    /// Permanently remove the older versions of objects, and keep the current ones and the trash
    #[arg(long, conflicts_with_all = ["version", "if_match", "deleted"])]
    pub(crate) old_versions: bool,
    /// Remove a folder and everything in it
    #[arg(short, long)]
    pub(crate) recursive: bool,
    /// Do not ask before removing a folder from a bucket that keeps no deleted files
    #[arg(long)]
    pub(crate) yes: bool,
    /// Require this current version or CID; with --version, the check applies to that version
    #[arg(long, value_name = "V", conflicts_with = "recursive")]
    pub(crate) if_match: Option<Match>,
}

#[derive(Debug, Args)]
pub(crate) struct Copy {
    /// File, or with --recursive a folder
    #[arg(value_name = "FROM")]
    pub(crate) from: RemotePath,
    /// New name, or a folder in which FROM keeps its name
    #[arg(value_name = "TO")]
    pub(crate) to: RemotePath,
    /// Copy a folder and everything in it
    #[arg(short, long, conflicts_with = "version")]
    pub(crate) recursive: bool,
    /// With --recursive, merge into a folder that has files, and replace those of the same names
    #[arg(long, requires = "recursive")]
    pub(crate) merge: bool,
    /// Object version [default: the current one]
    #[arg(long, value_name = "V")]
    pub(crate) version: Option<String>,
    /// Tag for the copy, replacing the source's tags (repeatable)
    #[arg(long = "tag", value_name = "K=V")]
    pub(crate) tags: Vec<Tag>,
    /// Media type of the copy
    #[arg(long, value_name = "TYPE")]
    pub(crate) content_type: Option<String>,
    #[command(flatten)]
    pub(crate) conditions: PreconditionArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Move {
    /// File, or with --recursive a folder
    #[arg(value_name = "FROM")]
    pub(crate) from: RemotePath,
    /// New name, or a folder in which FROM keeps its name
    #[arg(value_name = "TO")]
    pub(crate) to: RemotePath,
    /// Move a folder and everything in it
    #[arg(short, long)]
    pub(crate) recursive: bool,
    /// With --recursive, merge into a folder that has files, and replace those of the same names
    #[arg(long, requires = "recursive")]
    pub(crate) merge: bool,
    #[command(flatten)]
    pub(crate) conditions: PreconditionArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Update {
    /// A file, or `-` for standard input
    #[arg(value_name = "PATH")]
    pub(crate) path: PathBuf,
    /// The object to replace
    #[arg(value_name = "REMOTE")]
    pub(crate) name: RemotePath,
    /// Require this current version or CID
    #[arg(long, value_name = "V")]
    pub(crate) if_match: Option<Match>,
    /// Replace the content even if standard input is empty
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) storage: StorageArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Write {
    /// The object to change
    #[arg(value_name = "REMOTE")]
    pub(crate) name: RemotePath,
    /// A file, or `-` for standard input
    #[arg(value_name = "PATH", default_value = "-")]
    pub(crate) path: PathBuf,
    /// Byte offset to write at, starting at 0
    #[arg(long, value_name = "N")]
    pub(crate) offset: u64,
    /// Require this current version or CID
    #[arg(long, value_name = "V")]
    pub(crate) if_match: Option<Match>,
}

#[derive(Debug, Args)]
pub(crate) struct Append {
    /// The object to change
    #[arg(value_name = "REMOTE")]
    pub(crate) name: RemotePath,
    /// A file, or `-` for standard input
    #[arg(value_name = "PATH", default_value = "-")]
    pub(crate) path: PathBuf,
    /// Require this current version or CID
    #[arg(long, value_name = "V")]
    pub(crate) if_match: Option<Match>,
}

#[derive(Debug, Args)]
pub(crate) struct Activity {
    /// The folder [default: your home]
    #[arg(value_name = "REMOTE")]
    pub(crate) folder: Option<RemotePath>,
    /// Maximum number of rows
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub(crate) limit: u64,
}

#[derive(Debug, Args)]
pub(crate) struct Versions {
    /// The object
    #[arg(value_name = "REMOTE")]
    pub(crate) name: RemotePath,
    /// Maximum number of rows
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// Continue from the `next` value of an earlier listing
    #[arg(long, value_name = "NEXT")]
    pub(crate) after: Option<String>,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("chosen_version").args(["version", "version_option"]).conflicts_with_all(["recursive", "at", "undo", "dry_run", "force"])))]
pub(crate) struct Restore {
    /// File or deleted folder; with --recursive, any folder
    #[arg(value_name = "REMOTE")]
    pub(crate) target: RemotePath,
    /// The version to restore [default: bring TARGET back from the trash]
    #[arg(value_name = "V")]
    version: Option<String>,
    /// The version to restore, as an option
    #[arg(long = "version", value_name = "V")]
    version_option: Option<String>,
    /// Restore everything in the folder from the trash, or with --at to that time
    #[arg(short, long)]
    pub(crate) recursive: bool,
    /// Return to the state at this time, such as "2h ago", "2026-05-17 09:30" or 2026-05-17T07:30:00Z
    #[arg(long, value_name = "TIME")]
    pub(crate) at: Option<Moment>,
    /// Undo a row of the folder's activity. Files that someone has changed since stay as they are
    #[arg(long, value_name = "ID", conflicts_with = "at")]
    pub(crate) undo: Option<u64>,
    /// Print what would change, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Also restore a folder's files that were deleted before it was linked, shared or published. With --at or --undo, delete newer objects even if some earlier content is no longer retained or is lost
    #[arg(long)]
    pub(crate) force: bool,
    /// Require this current version or CID
    #[arg(long, value_name = "V", requires = "chosen_version", conflicts_with_all = ["recursive", "at", "dry_run"])]
    pub(crate) if_match: Option<Match>,
}

impl Restore {
    pub(crate) fn version(&self) -> Option<&String> {
        self.version.as_ref().or(self.version_option.as_ref())
    }
}

/// Parses `--keep-deleted` as milliseconds, where 0 selects the cluster's grace period. The unit is
/// required, because `30` would otherwise mean seconds to the parser and days to the user.
pub(super) fn trash_period(text: &str) -> Result<u64, String> {
    if text == "default" {
        return Ok(0);
    }
    let millis =
        protocol_base::duration::parse(text).and_then(|it| u64::try_from(it.as_millis()).ok());
    millis
        .filter(|it| (KEEP_DELETED_MS_MIN..=KEEP_DELETED_MS_MAX).contains(it))
        .ok_or_else(|| "expected a duration from 1s to 3650d, such as 30d, or `default`".to_owned())
}

#[derive(Debug, Args)]
pub(crate) struct Tags {
    /// The object
    #[arg(value_name = "REMOTE")]
    pub(crate) name: RemotePath,
    /// Tags to set; other tags are kept
    #[arg(value_name = "K=V")]
    pub(crate) tags: Vec<Tag>,
    /// Tag to remove (repeatable)
    #[arg(long, value_name = "K")]
    pub(crate) remove: Vec<String>,
    /// Require this current version or CID
    #[arg(long, value_name = "V")]
    pub(crate) if_match: Option<Match>,
}
