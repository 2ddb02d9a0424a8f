//! Checks whether linked clusters are reached, and whether the copies of their folders are current.

use protocol_metadata::metadata::follows::StallCause;

use super::Severity::{self, Unknown, Warning};
use super::text::shell_word;
use super::{Check, Concern, Facts};
use crate::{FollowInfo, FollowState, Reach, StalledFollower, Status};

/// A peer that only makes outgoing connections is no fault, because friends answer over those.
pub(super) fn friends(check: &mut Check, _: &Status, facts: &Facts) {
    let Some(list) = check.read(&facts.friends) else { return };
    if list.friends.is_empty() && list.own.state == Reach::Unknown {
        return;
    }
    let advice = list.own.advice.as_ref().map(|advice| format!(". {advice}")).unwrap_or_default();
    check.note(format!("this peer is {}{advice}", list.own.summary));
    for friend in &list.friends {
        let link = &friend.connectivity;
        let severity = match link.state {
            // Advice about a direct link means that a change of address would break it.
            Reach::Direct if link.advice.is_some() => Warning,
            Reach::Direct | Reach::Relayed => Severity::Ok,
            Reach::Unknown => Unknown,
            Reach::Unreachable => Warning,
        };
        let message = match friend.seen.summary.as_str() {
            "" => format!("{} is {}", friend.name, link.summary),
            seen => format!("{} is {}: {seen}", friend.name, link.summary),
        };
        let remedy = link.advice.as_deref().unwrap_or_default();
        check.report(severity, message, remedy).about(&friend.name);
    }
}

pub(super) fn follows(check: &mut Check, _: &Status, facts: &Facts) {
    let Some(follows) = check.read(&facts.follows).filter(|it| !it.is_empty()) else { return };
    for follow in follows {
        let Some(remedy) = remedy(follow) else { continue };
        let severity = if follow.state == FollowState::Checking { Unknown } else { Warning };
        let message = format!("{}: {}", follow.to, follow.message);
        let finding = check.report(severity, message, &remedy).about(&follow.to);
        finding.owner = Some(follow.user.clone());
        if !matches!(follow.state, FollowState::UpToDate | FollowState::Checking) {
            finding.alert_as(Concern::Follow);
        }
    }
    let current = follows.iter().filter(|follow| follow.state == FollowState::UpToDate).count();
    check.or_pass(format!("{current} of {} up to date", follows.len()));
}

/// Returns `None` if the follow needs no action.
fn remedy(follow: &FollowInfo) -> Option<String> {
    let FollowInfo { id, cluster, diagnosis, .. } = follow;
    let stop = format!("stop following with `shoal follow rm {id}`, which keeps the copy");
    let origin = shell_word(&format!("{cluster}:"));
    Some(match (follow.state, diagnosis.cause) {
        (FollowState::Behind, _) => return None,
        (FollowState::Checking, _) => "Run `shoal follow ls` in a minute.".to_owned(),
        (FollowState::NeedsConsent, _) => {
            format!("If the changes are intended, run `shoal follow confirm {id}`.")
        }
        (FollowState::OverLimit, _) => {
            let used = follow.max_bytes.max(follow.used_bytes);
            // Half as much again leaves room for later changes.
            let megabytes = used.saturating_add(diagnosis.over_limit_bytes).div_ceil(1_000_000);
            let limit = megabytes + megabytes / 2;
            format!("Run `shoal follow set {id} --max-size {limit}MB`.")
        }
        (FollowState::UpToDate, _) if follow.unapproved > 0 => format!(
            "Check that {} holds nothing private, and then run `shoal follow approve {id}`.",
            follow.to
        ),
        (FollowState::UpToDate, _) if follow.files + follow.local_edits == 0 => {
            format!("See what {cluster} publishes with `shoal ls {origin}`.")
        }
        (FollowState::UpToDate, _) => {
            let file = diagnosis.first_local_edit.as_ref()?;
            let [from, to] = [file, &format!("{file}.local")].map(|name| shell_word(name));
            format!(
                "To keep your file and also get the origin's, run `shoal mv {from} {to} --if-none-match '*'`."
            )
        }
        (_, Some(StallCause::Unpublished)) => format!(
            "See what {cluster} publishes with `shoal ls {origin}`. Ask its owner to publish the \
             folder again, or {stop}."
        ),
        (_, Some(StallCause::Clock)) => {
            format!("Compare `date -u` here and at {cluster}, and correct the wrong clock.")
        }
        (_, Some(StallCause::OlderCatalog)) => format!(
            "Ask the owner of {cluster} whether a machine was restored from an old disk, or {stop}."
        ),
        (FollowState::OriginSilent, _) => {
            format!("Ask whether {cluster} is running, and check `shoal friend ls`. Or {stop}.")
        }
        (FollowState::Failed, _) => format!("Remove the cause, or {stop}."),
    })
}

/// Not publishing is the owner's choice, and so no fault.
pub(super) fn followers(check: &mut Check, _: &Status, facts: &Facts) {
    for StalledFollower { friend, folder, cause } in &facts.stalled_followers {
        let (reason, remedy) = match cause {
            StallCause::Unpublished => {
                check.note(format!("{friend} follows {folder}, which is not published"));
                continue;
            }
            StallCause::Clock => (
                "the clocks of the two clusters differ",
                format!("Compare `date -u` here and at {friend}, and correct the wrong clock."),
            ),
            StallCause::OlderCatalog => (
                "this cluster announces an older list of files than before",
                "Check whether a machine was restored from an old disk or snapshot.".to_owned(),
            ),
            StallCause::NeedsConsent => (
                "many of its files were rewritten or removed here",
                format!("Check that the files are intact, and then ask {friend} to confirm."),
            ),
            StallCause::OverLimit => {
                ("the copy is at its size limit", format!("Ask {friend} to raise the limit."))
            }
        };
        let message = format!("{friend}'s copy of {folder} is not up to date, because {reason}");
        check.report(Warning, message, &remedy).about(&format!("{friend} {folder}"));
    }
}
