//! Asks the running peer which files depend on a disk that setup replaces.

use std::path::Path;

use anyhow::ensure;
use node_api::config::Config;
use protocol_api::{FsckPage, FsckProblem, FsckState};
use reqwest::Method;

use super::local_api::LocalApi;
use super::machine::Machine;
use crate::daemon::blocks_dir::SEGMENTS;
use crate::daemon::{export, print_line};

/// Objects for each request, which must be answered within the client's timeout.
const PAGE_OBJECTS: usize = 100;

/// Passes each version and pin that cannot be read now to `visit`, and returns their number.
fn for_each_unreadable(
    machine: &Machine,
    config: &Config,
    mut visit: impl FnMut(&FsckProblem) -> anyhow::Result<()>,
) -> anyhow::Result<u64> {
    let api = LocalApi::new(machine, config)?;
    ensure!(api.has_token(), "this machine has no admin token");
    let (mut count, mut after) = (0, String::new());
    loop {
        let request = format!("fsck?limit={PAGE_OBJECTS}{after}");
        let page: FsckPage = api.call(Method::GET, &request, None)?.json()?;
        for problem in page.problems.iter().filter(|it| it.state != FsckState::UnderReplicated) {
            count += 1;
            visit(problem)?;
        }
        let Some(next) = page.next else { return Ok(count) };
        after = format!("&after={next}");
    }
}

/// Says how many files are lost if a missing disk is given up.
pub(super) fn estimate(machine: &Machine, config: &Config) -> String {
    match for_each_unreadable(machine, config, |_| Ok(())) {
        Ok(0) => "Every file can be read without it".to_owned(),
        Ok(count) => format!("Files or versions that cannot be read without it: {count}"),
        Err(_) => "Setup cannot tell how many files this loses".to_owned(),
    }
}

/// Ends a replacement. Unless `old` was emptied, it names the files that have no other copy.
pub(super) fn report(
    machine: &Machine,
    config: &Config,
    old: &Path,
    is_given_up: bool,
) -> anyhow::Result<()> {
    print_line(
        "The peer uses the new disk. `shoal cluster status` shows when the files are safe again.",
    )?;
    if !is_given_up {
        if !old.join(SEGMENTS).is_dir() {
            return Ok(());
        }
        let segments = old.join(SEGMENTS);
        print_line(&format!("Everything readable was copied. {} was kept.", segments.display()))?;
    }
    print_line("Looking for files that have no other copy...")?;
    let export = export::command_line(config, Some(old), None);
    print_line(&match for_each_unreadable(machine, config, |it| print_line(&describe(it))) {
        Ok(0) => "Every file can be read.".to_owned(),
        Ok(count) => format!(
            "Files or versions that cannot be read: {count}.\n\
             If you have a copy, run `shoal fsck --repair-from COPY`.\n\
             Keep the old disk. If it works again, stop the peer and save them with\n`{export}`."
        ),
        Err(error) => format!(
            "Setup cannot tell ({error:#}).\nKeep the old disk, and run `shoal fsck` to list them."
        ),
    })
}

fn describe(problem: &FsckProblem) -> String {
    let state = if problem.state == FsckState::Lost { "lost" } else { "unavailable" };
    match problem.bucket.as_ref().zip(problem.key.as_ref()) {
        Some((bucket, key)) => {
            let age = if problem.current { "" } else { " (older version)" };
            format!("  {state}: {:?}{age}", format!("{bucket}/{key}"))
        }
        None => format!("  {state}: {} (pinned)", problem.cid),
    }
}
