//! `shoal repair`, `shoal scrub` and `shoal gc`: show repair and scrub progress, and start a scrub
//! or garbage collection.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{RepairReport, RepairStatus, ScrubProgress};
use reqwest::Method;

use crate::args::{RepairCommand, ScrubCommand};
use crate::common::jobs::{scrub_state, seconds};
use crate::common::{jobs, members};

/// Shows the cluster's repair progress.
pub(crate) async fn run(
    endpoints: &Endpoints,
    subcommand: &RepairCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        RepairCommand::Status => {
            let report = report(endpoints, Scope::Cluster).await?;
            if json {
                return output::json(&report);
            }
            let RepairReport { status, lost_objects, incomplete_files } = report;
            let loss =
                (lost_objects > 0).then(|| format!("at least {lost_objects} (run `shoal fsck`)"));
            if output::is_terminal() {
                let lacking = (incomplete_files > 0)
                    .then(|| ("Files that lack a copy", incomplete_files.to_string()));
                let loss = loss.map(|loss| ("Objects with lost blocks", loss));
                let files = loss.into_iter().chain(lacking).collect();
                return output::fields(
                    &[files, repair_fields(&status), scrub_fields(&status.scrub)].concat(),
                );
            }
            let summary = summary(&status, incomplete_files);
            output::line(&match loss {
                Some(loss) if status.blocks_missing_copies == 0 && status.copies_given_up == 0 => {
                    format!("data loss: objects with lost blocks {loss}")
                }
                Some(loss) => format!("{summary}  data loss: objects with lost blocks {loss}"),
                None => summary,
            })?;
            output::line(&scrub_summary(&status.scrub))
        }
    }
}

/// Shows or starts the scrub of the first peer that responds, or acknowledges a disk's errors.
pub(crate) async fn scrub(
    endpoints: &Endpoints,
    subcommand: &ScrubCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        ScrubCommand::Start => {
            let request = ApiRequest::write(Method::POST, "repair/scrub", "start a scrub");
            request.execute(endpoints).await?;
            if json {
                output::json(&report(endpoints, Scope::Peer).await?.status.scrub)
            } else {
                output::line("scrub started on this peer; follow it with `shoal scrub status`")
            }
        }
        ScrubCommand::Acknowledge { peer, disk } => {
            let subject = format!("{} on {peer}", disk.as_deref().unwrap_or("the data directory"));
            let peer_id = members::find(endpoints, peer).await?.peer_id;
            let operation = format!("reset the error counts of {subject}");
            let request = ApiRequest::write(Method::DELETE, "repair/disk-errors", operation);
            let request = request.parameter("peer", &peer_id).parameter_if("disk", disk.as_ref());
            request.execute(endpoints).await?;
            if json {
                return output::json(&serde_json::json!({ "peer_id": peer_id, "disk": disk }));
            }
            output::line(&output::plain(&format!("Reset the error counts of {subject}.")))
        }
        ScrubCommand::Status => {
            let progress = report(endpoints, Scope::Peer).await?.status.scrub;
            if json {
                output::json(&progress)
            } else if output::is_terminal() {
                output::fields(&scrub_fields(&progress))
            } else {
                output::line(&scrub_summary(&progress))
            }
        }
    }
}

/// Starts garbage collection on every online peer.
pub(crate) async fn collect(endpoints: &Endpoints, json: bool) -> Result<(), Failure> {
    let request = ApiRequest::write(Method::POST, "repair/collect", "start garbage collection");
    request.execute(endpoints).await?;
    if json {
        return output::json(&jobs::queue(endpoints).await?);
    }
    output::line(
        "garbage collection started on every online peer; deleted data is kept until its grace period ends",
    )
}

/// The scope of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// The responding peer.
    Peer,
    /// The whole cluster.
    Cluster,
}

async fn report(endpoints: &Endpoints, scope: Scope) -> Result<RepairReport, Failure> {
    let own = (scope == Scope::Peer).then_some(true);
    let request = ApiRequest::get("repair", "read the repair status").parameter_if("own", own);
    Ok(request.send(endpoints).await?)
}

fn repair_fields(status: &RepairStatus) -> Vec<(&'static str, String)> {
    let partial = if status.is_more { " (the count may be incomplete)" } else { "" };
    let mut fields =
        vec![("Under-replicated blocks", format!("{}{partial}", status.blocks_missing_copies))];
    if status.blocks_missing_copies > 0 {
        fields.extend([
            ("Missing replicas or fragments", by_missing(status, ["", ""])),
            ("Data to copy", output::bytes_text(status.bytes_missing)),
            ("Rate", format!("{}/s", output::bytes_text(status.rate_bytes_per_s))),
            ("Time remaining", status.left_ms.map_or("unknown".to_owned(), output::duration_text)),
        ]);
    }
    if status.peers_away > 0 {
        fields.push((
            "Offline peers",
            format!("{} (their replicas and fragments are not counted)", status.peers_away),
        ));
        let risk = "files on offline peers have less redundancy; start those peers before you stop another";
        fields.push(("At risk", risk.to_owned()));
    }
    if status.copies_given_up > 0 {
        fields.push(("Failed repairs", format!("{} (see `shoal queue`)", status.copies_given_up)));
    }
    fields
}

fn by_missing(status: &RepairStatus, [one, several]: [&str; 2]) -> String {
    let groups = status.blocks_by_missing_copies.iter().zip(1..).filter(|(blocks, _)| **blocks > 0);
    let groups = groups.map(|(blocks, missing)| {
        format!("{blocks} missing {missing}{}", if missing == 1 { one } else { several })
    });
    groups.collect::<Vec<_>>().join(", ")
}

fn scrub_fields(progress: &ScrubProgress) -> Vec<(&'static str, String)> {
    vec![
        ("Scrub", scrub_state(progress)),
        ("Completed passes", progress.passes.to_string()),
        (
            "Verified blocks",
            format!("{} ({})", progress.blocks, output::bytes_text(progress.bytes)),
        ),
        ("Corrupt blocks", progress.blocks_corrupt.to_string()),
        ("Repaired blocks", progress.blocks_repaired.to_string()),
    ]
}

/// Returns the piped format, which scripts rely on.
fn scrub_summary(progress: &ScrubProgress) -> String {
    let left = seconds(progress.left_ms);
    let present = if progress.rate_bytes_per_s == 0 {
        format!("next pass in {left}")
    } else {
        let tenths = progress.done_millionths / 1000;
        format!(
            "{}.{} % of this pass  rate {}/s  left {left}",
            tenths / 10,
            tenths % 10,
            output::bytes_text(progress.rate_bytes_per_s)
        )
    };
    format!(
        "scrub: {present}  passes {}  read {} blocks ({})  corrupt {}  repaired {}",
        progress.passes,
        progress.blocks,
        output::bytes_text(progress.bytes),
        progress.blocks_corrupt,
        progress.blocks_repaired,
    )
}

/// Returns the piped format, which scripts rely on. It therefore calls fragments replicas too.
fn summary(status: &RepairStatus, incomplete_files: u64) -> String {
    let mut more = if status.is_more { "  the count may be incomplete" } else { "" }.to_owned();
    match status.peers_away {
        0 => {}
        1 => more += "  1 peer is offline: its replicas are not counted",
        peers => more += &format!("  {peers} peers are offline: their replicas are not counted"),
    }
    if status.copies_given_up > 0 {
        more += &format!("  failed repairs {}: see `shoal queue`", status.copies_given_up);
    }
    if status.blocks_missing_copies == 0 {
        return match (incomplete_files, status.copies_given_up) {
            (0, 0) => format!("no under-replicated blocks{more}"),
            (0, _) => format!("no repairs are pending{more}"),
            (files, _) => format!("no repairs are pending  files that lack a copy {files}{more}"),
        };
    }
    let left = match status.left_ms {
        Some(millis) => seconds(millis),
        None => "-".to_owned(),
    };
    format!(
        "under-replicated blocks {} ({})  to copy {}  rate {}/s  left {left}{more}",
        status.blocks_missing_copies,
        by_missing(status, [" replica", " replicas"]),
        output::bytes_text(status.bytes_missing),
        output::bytes_text(status.rate_bytes_per_s),
    )
}

#[cfg(test)]
mod tests {
    use protocol_api::{RepairStatus, ScrubProgress};

    use super::{scrub_summary, summary};

    #[test]
    fn the_scrub_line_shows_progress_or_the_next_pass() {
        let waiting = ScrubProgress { left_ms: 90_000, passes: 2, ..ScrubProgress::default() };
        let shown = scrub_summary(&waiting);
        assert!(shown.contains("next pass in 90 s") && shown.contains("passes 2"), "{shown}");
        let reading = ScrubProgress {
            done_millionths: 123_456,
            rate_bytes_per_s: 2048,
            blocks_corrupt: 7,
            ..waiting
        };
        let shown = scrub_summary(&reading);
        assert!(shown.contains("12.3 % of this pass") && shown.contains("corrupt 7"), "{shown}");
    }

    #[test]
    fn the_repair_line_shows_missing_replicas_and_incomplete_counts() {
        let done = RepairStatus { left_ms: Some(0), ..RepairStatus::default() };
        assert_eq!(summary(&done, 0), "no under-replicated blocks");
        let incomplete = RepairStatus { is_more: true, ..done.clone() };
        assert_eq!(
            summary(&incomplete, 0),
            "no under-replicated blocks  the count may be incomplete"
        );
        let one_offline = RepairStatus { peers_away: 1, ..done.clone() };
        let expected =
            "no under-replicated blocks  1 peer is offline: its replicas are not counted";
        assert!(summary(&one_offline, 0).ends_with(expected), "{}", summary(&one_offline, 0));
        let expected = "no repairs are pending  files that lack a copy 3  1 peer is offline";
        assert!(summary(&one_offline, 3).starts_with(expected));
        let lost = RepairStatus { copies_given_up: 5, is_more: false, ..incomplete.clone() };
        let expected = "no repairs are pending  failed repairs 5: see `shoal queue`";
        assert_eq!(summary(&lost, 0), expected);
        let under_replicated = RepairStatus {
            blocks_missing_copies: 5,
            bytes_missing: 2048,
            rate_bytes_per_s: 1024,
            left_ms: Some(1_500),
            blocks_by_missing_copies: vec![4, 0, 1],
            ..RepairStatus::default()
        };
        let shown = summary(&under_replicated, 0);
        assert!(
            shown.contains("5 (4 missing 1 replica, 1 missing 3 replicas)")
                && shown.contains("left 2 s"),
            "{shown}"
        );
    }
}
