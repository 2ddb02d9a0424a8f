//! Checks the peers' certificates and the cluster's local name.

use std::collections::BTreeSet;

use super::Severity::{Failure, Warning};
use super::text::{duration_text, name};
use super::{Check, Concern, Facts};
use crate::{CertificateStatus, Peer, PeerDetails, Status};

/// Shoal cannot tell whether a removed machine was erased, so its advice ends after 30 days.
const EXPOSURE_ADVICE_MS: u64 = 30 * 86_400_000;

pub(super) fn plain_http(check: &mut Check, status: &Status, _: &Facts) {
    for (member, _) in reports(status).filter(|(_, details)| details.is_plain_by_default) {
        let message = format!("{} lets passwords cross the network unencrypted", name(member));
        let remedy = "Set `tls = \"auto\"` there, restart it, and log in again with the link from \
                      `shoal cluster ca --link`. To keep plain HTTP, set `tls = \"manual\"`.";
        check.report(Warning, message, remedy).on(member);
    }
}

pub(super) fn certificates(check: &mut Check, status: &Status, _: &Facts) {
    let now = status.time_ms;
    // Every peer reports the root and the ACME certificate.
    let mut seen = BTreeSet::new();
    for (member, details) in reports(status) {
        let peer = name(member);
        for certificate in &details.certificates {
            let (subject, remedy) = describe(certificate, peer);
            if !seen.insert((subject.clone(), certificate.expires_ms)) {
                continue;
            }
            let time = duration_text(certificate.expires_ms.abs_diff(now));
            let finding = if now >= certificate.expires_ms {
                check.report(Failure, format!("{subject} expired {time} ago"), remedy)
            } else if now >= certificate.overdue_ms {
                check.report(Warning, format!("{subject} expires in {time}"), remedy)
            } else {
                continue;
            };
            finding.about(&subject).alert_as(Concern::Certificate);
            if matches!(certificate.kind.as_str(), "peer" | "file") {
                finding.on(member);
            }
        }
        for problem in &details.tls_problems {
            let remedy = "Check that peer's `tls-name` and `acme-*` settings, and its log.";
            check.report(Warning, format!("{peer}: {problem}"), remedy).on(member);
        }
    }
    let exposed = reports(status).filter_map(|(_, details)| details.root_exposed_ms).max();
    if let Some(age) =
        exposed.map(|at| now.saturating_sub(at)).filter(|it| *it < EXPOSURE_ADVICE_MS)
    {
        let age = duration_text(age);
        check.report(
            Warning,
            format!("a member that was removed {age} ago had the key of the cluster's CA"),
            "Unless you erased its disks or still use them here, run `shoal cluster ca --replace`. This advice ends after 30 days.",
        );
    }
    if !seen.is_empty() {
        check.or_pass("no certificate is overdue");
    }
}

pub(super) fn local_name(check: &mut Check, status: &Status, _: &Facts) {
    for (peer, details) in reports(status) {
        if let Some(problem) = &details.local_name_problem {
            let address = details.local_name.as_deref().unwrap_or("a peer's address");
            let remedy = format!("Until that is resolved, use {address}.");
            check.report(Warning, format!("{}: {problem}", name(peer)), &remedy).on(peer);
        }
    }
}

pub(super) fn reports(status: &Status) -> impl Iterator<Item = (&Peer, &PeerDetails)> {
    let peers = status.peers.iter().map(|member| &member.peer);
    peers.filter_map(|peer| Some((peer, status.peer_details.get(&peer.peer_id)?)))
}

/// Returns what to call a certificate, and how to renew it.
fn describe(certificate: &CertificateStatus, peer: &str) -> (String, &'static str) {
    match certificate.kind.as_str() {
        "root" => (
            "the cluster's root certificate".to_owned(),
            "Run `shoal cluster ca --replace`, then trust the new root on every device.",
        ),
        "acme" => (
            format!("the certificate for {}", certificate.domain),
            "The leader's log says why renewal fails. Check that port 443 leads to a peer, or that `acme-dns-command` works.",
        ),
        "file" => (
            format!("the certificate file of {peer}"),
            "Renew the files in `tls-cert` and `tls-key`. The peer reloads them.",
        ),
        _ => (
            format!("the certificate of {peer}"),
            "The peer should have renewed it. Check its clock and its log.",
        ),
    }
}
