//! The `encryption` check: whether a member stores readable copies of what others encrypt.

use cli_client::endpoint::Endpoints;
use cli_client::status;

use super::Severity::{Unknown, Warning};
use super::{Check, Finding};

/// Has no findings if no member encrypts.
pub(super) async fn check(endpoints: &Endpoints) -> Vec<Finding> {
    let mut check = Check::new("encryption");
    let members = match status::encryption(endpoints).await {
        Ok(members) => members,
        Err(fault) => {
            check.report(
                Unknown,
                fault.detail,
                "Run `shoal cluster config` once the peers respond.",
            );
            return check.findings;
        }
    };
    let plain: Vec<&str> = members.iter().filter(|it| !it.encrypts).map(|it| &*it.name).collect();
    if plain.len() == members.len() {
        return Vec::new();
    }
    if !plain.is_empty() {
        let message = format!(
            "some members encrypt their data, but it is unencrypted on {}",
            plain.join(", ")
        );
        let remedy = "Replace those peers with ones that have --encryption-key-file, then run `shoal cluster config --require-encryption true`.";
        check.report(Warning, message, remedy);
    }
    check.or_pass("every member encrypts its data")
}
