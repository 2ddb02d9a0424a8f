//! `shoal fsck --repair-from`: supplies lost content from a copy, before the check.

use cli_base::failure::Failure;
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::profile::{self, ConnectionOptions};
use cli_sync::Side;
use cli_sync::one_way::repair::{Repair, RepairSource};
use cli_transfer::report::Report;
use protocol_api::{FsckPage, FsckState};
use protocol_base::{Fault, Kind};

use super::page_request;
use crate::args::Fsck;
use crate::args::sync::Location;
use crate::paths::{Prefer, Resolver};

/// What a repair has done.
#[derive(Debug)]
pub(super) struct Repaired {
    /// The number of versions and pins that can be read again.
    pub(super) count: usize,
    /// The paths of the source's files whose content the cluster does not have.
    pub(super) only_in_source: Vec<String>,
}

pub(super) async fn run(
    endpoints: &Endpoints,
    args: &Fsck,
    source: &Location,
    report: &Report,
) -> Result<Repaired, Fault> {
    let invalid = |reason: &str| Fault::new(Kind::Invalid, format!("cannot repair: {reason}"));
    let path = match (source, &args.from_profile) {
        (Location::Local(directory), None) => {
            return repair(endpoints, args, RepairSource::Directory(directory), report).await;
        }
        (Location::Local(_), Some(_)) => {
            return Err(invalid("--from-profile needs a shoal://PATH"));
        }
        (Location::Cluster, _) => return Err(invalid("expected a folder after shoal://")),
        (Location::Remote(path), _) => path,
    };
    let other = args.from_profile.as_deref().map(ConnectionOptions::of_profile);
    let other = other.map(|options| profile::endpoints(&options)).transpose()?;
    let remote = other.as_ref().unwrap_or(endpoints);
    let folder = Resolver::new(remote).find(path, Prefer::Folder).await?.to_folder(remote).await?;
    let folder = &folder.ok_or_else(|| invalid(&format!("{path} is a file; name its folder")))?;
    repair(endpoints, args, RepairSource::Remote(Side { endpoints: remote, folder }), report).await
}

async fn repair(
    endpoints: &Endpoints,
    args: &Fsck,
    source: RepairSource<'_>,
    report: &Report,
) -> Result<Repaired, Fault> {
    let lost =
        |page: &FsckPage| page.problems.iter().filter(|it| it.state == FsckState::Lost).count();
    let mut repair = Box::pin(Repair::start(endpoints, source, report)).await?;
    let (mut count, mut after) = (0, None);
    loop {
        let request = page_request(args, after);
        let mut page: FsckPage =
            request.clone().parameter("contents", true).send(endpoints).await?;
        repair.note(page.contents.take().ok_or_else(|| {
            Fault::new(Kind::Conflict, "cannot repair through this peer; upgrade shoald first")
        })?);
        let check = async || request.send::<FsckPage>(endpoints).await;
        if let Some(checked) = Box::pin(repair.supply(&page.problems, check)).await? {
            count += lost(&page).saturating_sub(lost(&checked));
        }
        after = page.next;
        if after.is_none() {
            return Ok(Repaired { count, only_in_source: Box::pin(repair.only_in_copy()).await });
        }
    }
}

impl Repaired {
    pub(super) fn print(&self, args: &Fsck) -> Result<(), Failure> {
        output::line(&format!("Versions and pins repaired: {}.", self.count))?;
        if self.only_in_source.is_empty() {
            return Ok(());
        }
        let files = human::count(self.only_in_source.len() as u64, "file");
        let place =
            args.bucket.as_ref().map_or("the cluster".to_owned(), |it| format!("bucket {it}"));
        output::line(&format!("The source has {files} whose content {place} does not have:"))?;
        self.only_in_source
            .iter()
            .try_for_each(|it| output::whole_line(&output::plain(&format!("  {it}"))))?;
        output::line(
            "Each is newer than the metadata, was deleted on purpose, or is damaged. Upload those that you want into a private folder.",
        )
    }
}
