//! Options of `shoal sync` and `shoal check`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use cli_base::pattern::Pattern;
use cli_base::target::{RemotePath, SCHEME};
use cli_base::value;

use crate::paths;

/// The lowest bandwidth limit. Below it, one block would take minutes.
const RATE_MIN: u64 = 16 << 10;

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("deleting").args(["delete", "two_way"]))]
pub(crate) struct SyncArgs {
    /// Local directory or shoal://REMOTE to read
    #[arg(value_name = "SRC", value_parser = OsStringValueParser::new().try_map(Location::parse_source))]
    pub(crate) source: Location,
    /// Local directory or shoal://REMOTE to update
    #[arg(value_name = "DST", value_parser = OsStringValueParser::new().try_map(Location::parse))]
    pub(crate) destination: Location,
    /// Copy changes, renames and deletions in both directions. A conflict keeps both files
    #[arg(long, conflicts_with_all = ["trust_source", "follow_symlinks", "preserve"])]
    pub(crate) two_way: bool,
    /// With shoal:// as SRC, copy every bucket, share and pin that you can read into the directory DST
    #[arg(long, conflicts_with_all = ["two_way", "watch"])]
    pub(crate) all_buckets: bool,
    /// Profile for a remote SRC. That side then ignores `SHOAL_ENDPOINT`, `SHOAL_TOKEN` and the global options
    #[arg(long, value_name = "NAME")]
    pub(crate) from_profile: Option<String>,
    /// Profile for a remote DST, in the same way
    #[arg(long, value_name = "NAME")]
    pub(crate) to_profile: Option<String>,
    /// Delete files in DST that are not in SRC. Local ones go to DST/.shoal/trash. Excluded and skipped paths are kept
    #[arg(long)]
    pub(crate) delete: bool,
    /// Delete nothing, and fail, if more than N files would be deleted
    #[arg(long, value_name = "N", requires = "deleting")]
    pub(crate) max_delete: Option<usize>,
    /// Overwrite and delete even if SRC looks unmounted, incomplete, replaced or older than DST
    #[arg(long)]
    pub(crate) trust_source: bool,
    /// List what would be transferred and deleted, and change nothing
    #[arg(short = 'n', long)]
    pub(crate) dry_run: bool,
    /// Ignore matching paths on both sides, such as '*.tmp' or /build/ (repeatable)
    #[arg(long, value_name = "GLOB")]
    pub(crate) exclude: Vec<Pattern>,
    /// Ignore files and folders whose names start with a dot
    #[arg(long)]
    pub(crate) no_hidden: bool,
    /// Upload the targets of symlinks instead of the links
    #[arg(long)]
    pub(crate) follow_symlinks: bool,
    /// Copy exact modes and modification times, even if the content is unchanged
    #[arg(long)]
    pub(crate) preserve: bool,
    /// Number of files to transfer concurrently, 1 to 64 [default: 8, or up to 32 small files]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=64))]
    pub(crate) jobs: Option<u8>,
    /// Send at most this many bytes per second, such as 2MiB
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub(crate) limit_upload: Option<u64>,
    /// Receive at most this many bytes per second
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub(crate) limit_download: Option<u64>,
    #[command(flatten)]
    pub(crate) continuous: super::sync_watch::ContinuousArgs,
}

impl SyncArgs {
    /// Whether no side depends on the global options that select a cluster.
    pub(crate) const fn has_profile_for_each_remote(&self) -> bool {
        (matches!(self.source, Location::Local(_)) || self.from_profile.is_some())
            && (matches!(self.destination, Location::Local(_)) || self.to_profile.is_some())
    }
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Local directory or shoal://REMOTE
    #[arg(value_name = "A", value_parser = OsStringValueParser::new().try_map(Location::parse_source))]
    pub(crate) a: Location,
    /// Local directory or shoal://REMOTE to compare it with
    #[arg(value_name = "B", value_parser = OsStringValueParser::new().try_map(Location::parse_source))]
    pub(crate) b: Location,
    /// Ignore matching paths on both sides, such as '*.tmp' or /build/ (repeatable)
    #[arg(long, value_name = "GLOB")]
    pub(crate) exclude: Vec<Pattern>,
    /// Ignore files and folders whose names start with a dot
    #[arg(long)]
    pub(crate) no_hidden: bool,
    /// Profile for a remote B, if that is in another cluster
    #[arg(long, value_name = "NAME")]
    pub(crate) to_profile: Option<String>,
}

/// Parses a bandwidth limit, in bytes per second.
pub(crate) fn rate(text: &str) -> Result<u64, String> {
    let rate = value::bytes(&text.trim_end_matches("/s").replace("KB", "kB"))
        .map_err(|_| "expected bytes per second, such as 500kB or 2MiB")?;
    if rate < RATE_MIN {
        return Err(format!("expected at least {}KiB per second", RATE_MIN >> 10));
    }
    Ok(rate)
}

/// One side of a sync.
#[derive(Clone, Debug)]
pub(crate) enum Location {
    Local(PathBuf),
    Remote(RemotePath),
    /// A bare `shoal://`. An unset variable also produces it, so it needs `--all-buckets`.
    Cluster,
}

impl Location {
    /// Also takes `NAME:BUCKET` and `CID/PATH` without the scheme, unless that is an existing local path.
    pub(super) fn parse_source(argument: OsString) -> Result<Self, String> {
        let is_absent = Path::new(&argument).try_exists().is_ok_and(|exists| !exists);
        match argument.to_str().and_then(|text| text.parse().ok()) {
            Some(path) if is_absent && paths::is_foreign(&path) => Ok(Self::Remote(path)),
            Some(_) | None => Self::parse(argument),
        }
    }

    fn parse(argument: OsString) -> Result<Self, String> {
        let text = argument.to_string_lossy();
        if text == SCHEME {
            return Ok(Self::Cluster);
        }
        if text.starts_with(SCHEME) {
            return argument.to_str().ok_or("the prefix is not UTF-8")?.parse().map(Self::Remote);
        }
        if text.is_empty() || text.contains("://") {
            return Err("expected a local directory or shoal://REMOTE".to_owned());
        }
        Ok(Self::Local(argument.into()))
    }
}
