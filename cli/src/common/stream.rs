//! Fetches a file's verified content, or a range of it, for `download` and `cat`.

use bytes::Bytes;
use cli_base::failure::{Failure, stdout_failure};
use cli_base::output::Progress;
use cli_base::platform;
use cli_base::target::RemotePath;
use cli_base::value::Range;
use cli_client::endpoint::Endpoints;
use cli_client::origin::Origin;
use cli_transfer::dag::dag_fault;
use cli_transfer::download::fetch::{Fetch, FetchError};
use protocol_base::dag::{ByteRange, Content};
use protocol_base::{Cid, Fault, Kind};

use crate::paths::{Found, Prefer, Resolver, folder_fault};

pub(crate) async fn to_stdout(
    paths: &Resolver<'_>,
    (path, version): (&RemotePath, Option<&str>),
    range: Option<Range>,
    json: bool,
) -> Result<(), Failure> {
    if json {
        let detail = "no JSON can be printed when the content goes to standard output; use `shoal download -o PATH --json`";
        return Err(Fault::new(Kind::Invalid, detail).into());
    }
    let endpoints = paths.endpoints;
    let (node, root) = match paths.find(path, Prefer::file_at(version)).await? {
        Found::Folder(folder) => return Err(folder_fault(folder.location(), None).into()),
        found @ (Found::Object(..) | Found::Node(..)) => found.open(endpoints).await?,
    };
    let (origin, cid) = (node.origin(), node.cid);
    let content = Content::of_root(cid, &root).map_err(|error| dag_fault(cid, &error))?;
    let Content::File { size } = content else {
        return Err(is_directory(cid, "download it to a path with -o").into());
    };
    let range = byte_range(cid, range, size)?;
    let stdout = platform::stdout_file().map_err(|error| stdout_failure(&error))?;
    let progress = Progress::start_for(&stdout, "cat", Some(bytes_of(range, size)));
    let fetched = fetch(endpoints, (origin, cid), root, range, &progress).run(stdout, 0).await;
    progress.finish();
    match fetched {
        Ok(_) => Ok(()),
        Err(FetchError::Write(error)) => Err(stdout_failure(&error)),
        Err(FetchError::Fetch(fault)) => Err(fault.into()),
    }
}

pub(crate) fn fetch<'a>(
    endpoints: &'a Endpoints,
    (origin, cid): (Origin<'a>, Cid),
    root: Bytes,
    range: ByteRange,
    progress: &'a Progress,
) -> Fetch<'a> {
    Fetch { endpoints, origin, cid, root, ancestors: &[], range, progress }
}

/// Converts `--range` and clamps its end to the file size, as HTTP does.
pub(crate) fn byte_range(cid: Cid, range: Option<Range>, size: u64) -> Result<ByteRange, Fault> {
    let Some(range) = range else { return Ok(ByteRange::default()) };
    if range.first >= size {
        let detail = format!(
            "cannot read {cid} from byte {}: it has {size} bytes, and offsets start at 0",
            range.first
        );
        return Err(Fault::new(Kind::Invalid, detail));
    }
    Ok(ByteRange {
        start: range.first,
        end: range.last.map(|last| last.saturating_add(1).min(size)),
    })
}

pub(crate) fn bytes_of(range: ByteRange, size: u64) -> u64 {
    range.end.unwrap_or(size).saturating_sub(range.start)
}

pub(crate) fn is_directory(cid: Cid, advice: &str) -> Fault {
    Fault::new(Kind::Invalid, format!("{cid} is a directory; {advice}"))
}
