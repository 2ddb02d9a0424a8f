//! Checks the features that an administrator turns on: encryption, tokens, webhooks and single sign-on.

use super::Severity::{Failure, Warning};
use super::text::{duration_text, shell_word};
use super::{Check, Facts};
use crate::Status;

/// A webhook's backlog that is older than this is more than a burst of writes.
const LAG_MS_MAX: u64 = 300_000;

/// Reports the members that store readable copies of what others encrypt.
pub(super) fn encryption(check: &mut Check, _: &Status, facts: &Facts) {
    let Some(members) = check.read(&facts.encryption) else { return };
    let plain: Vec<&str> = members.iter().filter(|it| !it.encrypts).map(|it| &*it.name).collect();
    if plain.len() == members.len() {
        return;
    }
    if !plain.is_empty() {
        let plain = plain.join(", ");
        let message = format!("some members encrypt their data, but it is unencrypted on {plain}");
        let remedy = "Replace those peers with ones that have --encryption-key-file, then run `shoal cluster config --require-encryption true`.";
        check.report(Warning, message, remedy);
    }
    check.or_pass("every member encrypts its data");
}

/// Reports a founding token that has outlived its peer.
pub(super) fn admin_token(check: &mut Check, _: &Status, facts: &Facts) {
    let file = check.read(&facts.admin_token).filter(|file| file.peer_ids.is_empty());
    if let Some(id) = file.and_then(|file| file.id.as_deref()) {
        let message =
            "the first machine was removed or has rejoined, and its admin-token file still works";
        check.report(Warning, message, &revocation_advice(id));
    }
}

pub fn revocation_advice(token_id: &str) -> String {
    format!(
        "To end it, run `shoal key create --user admin`, and then `shoal key revoke {token_id}`."
    )
}

pub(super) fn webhooks(check: &mut Check, _: &Status, facts: &Facts) {
    let webhooks = check.read(&facts.webhooks).into_iter().flatten();
    let mut waiting = None;
    for (name, status) in webhooks.filter_map(|it| Some((&it.name, it.status.as_ref()?))) {
        waiting = Some(waiting.unwrap_or(0) + status.backlog);
        let set = format!("shoal webhook set {}", shell_word(name));
        if status.dropped > 0 {
            let message = format!(
                "webhook {name} lost events because its backlog was full: {} dropped",
                status.dropped
            );
            let remedy = format!(
                "Have the receiver list its buckets again, then run `{set} --reset-dropped`."
            );
            check.report(Failure, message, &remedy).about(name);
        }
        let backlog = format!(
            "its backlog is {} of {} events, and the oldest has waited {}",
            status.backlog,
            status.max_backlog,
            duration_text(status.oldest_ms)
        );
        if let Some(error) = &status.error {
            let message = format!("webhook {name} is failing ({error}); {backlog}");
            let remedy = format!(
                "Start the receiver, or correct its URL with `{set} --url`. Any peer that can become the leader must reach it."
            );
            check.report(Warning, message, &remedy).about(name);
        } else if status.oldest_ms > LAG_MS_MAX || status.backlog > status.max_backlog / 2 {
            let remedy = format!(
                "Make the receiver faster, or raise --batch-size or --max-backlog with `{set}`."
            );
            let message = format!("webhook {name} is behind; {backlog}");
            check.report(Warning, message, &remedy).about(name);
        }
    }
    if let Some(waiting) = waiting {
        check.or_pass(format!("delivering; events that wait: {waiting}"));
    }
}

pub(super) fn sign_on(check: &mut Check, _: &Status, facts: &Facts) {
    let Some(settings) = check.read(&facts.sign_on).filter(|it| it.provider.is_some()) else {
        return;
    };
    for warning in &settings.warnings {
        check.report(Warning, &warning.message, &warning.remedy).about(&warning.subject);
    }
    let refusal = settings.last_refusal.as_ref();
    let refusal = refusal.map(|it| format!("; last refusal at {}, of {}", it.time, it.detail));
    check.or_pass(format!("no renewal is failing{}", refusal.unwrap_or_default()));
}
