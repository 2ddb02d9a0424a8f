//! `shoal doctor`: prints the cluster's findings, after checking what only this client can see.

use cli_base::failure::Failure;
use cli_base::layout::wrap;
use cli_base::output::{self, prose_width};
use cli_client::clock;
use cli_client::endpoint::Endpoints;
use cli_client::error::EndpointError;
use cli_client::status::{self, Snapshot};
use futures::future::join_all;
use protocol_api::Status;
use protocol_api::doctor::{Check, Finding, SEE_DOCTOR, Severity};
use protocol_base::{Fault, Kind};
use serde_json::json;
use unicode_width::UnicodeWidthStr;

/// Exit status when the checks ran and found a problem.
const CHECK_FAILED: u8 = 8;
/// A larger difference shows in the times of files.
const CLOCK_OFFSET_MS_MAX: u64 = 60_000;

pub(crate) async fn run(endpoints: &Endpoints, strict: bool, json: bool) -> Result<(), Failure> {
    // Learned endpoints are often out of reach, as from outside the house. That is no fault.
    let (learned, given): (Vec<_>, Vec<_>) =
        endpoints.all().iter().partition(|peer| peer.is_learned);
    let requests = given.into_iter().map(|peer| status::fetch_from(endpoints, peer));
    let (mut snapshots, mut errors) = (Vec::new(), Vec::new());
    for outcome in join_all(requests).await {
        match outcome.map_err(EndpointError::into_fault) {
            Ok(snapshot) => snapshots.push(snapshot),
            Err(fault) => errors.push(fault),
        }
    }
    if !snapshots.iter().any(|snapshot| snapshot.status.health.quorum) {
        let requests = learned.into_iter().map(|peer| status::fetch_from(endpoints, peer));
        snapshots.extend(join_all(requests).await.into_iter().flatten());
    }
    let mut findings = check_endpoints(&snapshots, &errors, endpoints.uses_socket());
    // During a partition, use a peer that has a quorum.
    let mut best = snapshots.into_iter().min_by_key(|snapshot| !snapshot.status.health.quorum);
    if let Some(snapshot) = &mut best {
        findings.extend(check_version(&snapshot.status));
        findings.extend(check_clock(endpoints).await);
        findings.append(&mut snapshot.status.notes);
        findings.extend(snapshot.status.findings.take().unwrap_or_default());
    }
    // The problems come last, where a terminal still shows them.
    findings.sort_by_key(|finding| finding.severity != Severity::Ok);
    let worst = findings.iter().map(|finding| finding.severity).fold(Severity::Ok, Ord::max);
    let status = best.as_ref().map(|snapshot| &snapshot.status);
    let health = status.map(|status| &status.health);
    let safety = status.and_then(|status| status.safety.as_ref());
    let printed = if json {
        output::json(&json!({
            "severity": worst, "health": health, "safety": safety, "findings": findings,
        }))
    } else {
        let summary = safety.map(|it| &*it.summary).or(health.map(|it| &*it.summary));
        let unknown = "The cluster could not be checked: no endpoint returned its status.";
        output::text(&render(summary.unwrap_or(unknown), &findings))
    };
    match errors.first() {
        Some(fault) if best.is_none() => Err(Failure::Status(fault.kind.exit_status())),
        _ if worst == Severity::Failure || (strict && worst != Severity::Ok) => {
            Err(Failure::Status(CHECK_FAILED))
        }
        _ => printed,
    }
}

fn check_endpoints(snapshots: &[Snapshot], errors: &[Fault], uses_socket: bool) -> Vec<Finding> {
    let mut check = Check::new("endpoints");
    for fault in errors {
        let fallback = if uses_socket {
            "Start the peer with `sudo shoald setup`, or `shoald setup --user` if it is your own. \
             Under systemd, `journalctl -t shoald` shows why it stopped."
        } else {
            "Check the URL, that shoald is running with that --http address, and the firewall. \
             If the peer was removed, run `shoal login` with the current endpoints."
        };
        // Token and TLS errors end with their own remedy.
        let own = fault
            .detail
            .rsplit_once("; ")
            .filter(|(problem, _)| fault.kind == Kind::Denied || problem.ends_with("serves HTTPS"));
        let (message, remedy) = own.unwrap_or((&fault.detail, fallback));
        check.report(Severity::Failure, message, remedy);
    }
    for (first, second) in snapshots.iter().zip(snapshots.iter().skip(1)) {
        if first.status.cluster_id != second.status.cluster_id {
            let message =
                format!("{} and {} belong to different clusters", first.endpoint, second.endpoint);
            let remedy = "List the peers of one cluster only. A new peer started without --join founds its own cluster.";
            check.report(Severity::Failure, message, remedy);
        }
    }
    check.or_pass(format!("{0} of {0} reachable from this machine", snapshots.len()));
    check.findings
}

fn check_version(status: &Status) -> Vec<Finding> {
    let mut check = Check::new("versions");
    let client = env!("CARGO_PKG_VERSION");
    let versions = || status.peers.iter().filter_map(|it| Some(&it.stats.as_ref()?.version));
    if let Some(version) = versions().next().filter(|_| versions().all(|it| it != client)) {
        let message = format!("versions differ: {client} on this client; {version} on the peers");
        check.report(Severity::Warning, message, "Install the same version of shoal and shoald.");
    }
    check.findings
}

async fn check_clock(endpoints: &Endpoints) -> Vec<Finding> {
    let mut check = Check::new("clocks");
    // The check of the endpoints reports a peer that does not respond.
    let offset_ms = clock::offset(endpoints).await.map_or(0, |it| it.num_seconds() * 1000);
    if offset_ms.unsigned_abs() > CLOCK_OFFSET_MS_MAX {
        let message = format!(
            "this computer's clock is {} {} the cluster's",
            output::duration_text(offset_ms.unsigned_abs()),
            if offset_ms > 0 { "behind" } else { "ahead of" }
        );
        check.report(
            Severity::Warning,
            message,
            "Turn on automatic time on the one that is wrong.",
        );
    }
    check.findings
}

fn render(summary: &str, findings: &[Finding]) -> String {
    const INDENT: usize = 23;
    let width = prose_width();
    let summary = summary.replace(SEE_DOCTOR, "");
    let mut text = wrap(&summary, width).join("\n") + "\n\n";
    for Finding { check, severity, message, remedy, .. } in findings {
        let label = match severity {
            Severity::Ok => "ok",
            Severity::Unknown => "unknown",
            Severity::Warning => "WARNING",
            Severity::Failure => "FAILURE",
        };
        let room = width.saturating_sub(INDENT);
        let mut lines = wrap(message, room);
        lines.extend(remedy.iter().flat_map(|remedy| wrap(&format!("Remedy: {remedy}"), room)));
        let mut margin = format!("{label:9}{}", output::plain(check));
        for line in lines {
            // A long command moves to the left, rather than beyond the terminal's edge.
            let may_move = margin.is_empty() && output::is_terminal();
            let indent =
                if may_move { width.saturating_sub(line.width()).min(INDENT) } else { INDENT };
            text += &format!("{:indent$}{line}\n", std::mem::take(&mut margin));
        }
    }
    text
}
