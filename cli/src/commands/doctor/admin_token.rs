//! The `admin-token` check: whether the founding token has outlived its peer.

use cli_client::endpoint::Endpoints;

use super::{Check, Finding, Severity};
use crate::commands::member_removal::{admin_token_file, revocation_advice};

/// Only administrators get a finding. A cluster without a CA was not made by setup, and its scripts
/// are expected to keep the token.
pub(super) async fn check(endpoints: &Endpoints) -> Vec<Finding> {
    let mut check = Check::new("admin-token");
    let file = admin_token_file(endpoints).await.unwrap_or_default();
    if let Some(id) = file.id.filter(|_| file.peer_ids.is_empty())
        && endpoints.root().await.is_ok()
    {
        let message =
            "the first machine was removed or has rejoined, and its admin-token file still works";
        check.report(Severity::Warning, message, &revocation_advice(&id));
    }
    check.findings
}
