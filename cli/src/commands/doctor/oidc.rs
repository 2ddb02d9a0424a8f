//! The `sign-on` check: whether accounts follow the single sign-on provider.

use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::oidc::OidcSettings;
use protocol_base::Kind;

use super::{Check, Finding, Severity};

pub(super) async fn check(endpoints: &Endpoints) -> Vec<Finding> {
    let mut check = Check::new("sign-on");
    let request = ApiRequest::get("oidc/provider", "read the single sign-on settings");
    match request.no_unavailable_retries().send::<OidcSettings>(endpoints).await {
        Ok(settings) if settings.provider.is_some() => {
            for warning in settings.warnings {
                check.report(Severity::Warning, warning.message, &warning.remedy);
            }
            let refusal = settings
                .last_refusal
                .map(|it| format!("; last refusal at {}, of {}", it.time, it.detail));
            return check.or_pass(format!("no renewal is failing{}", refusal.unwrap_or_default()));
        }
        // Older peers lack the route, and only administrators may use it.
        Err(fault) if !matches!(fault.kind, Kind::NotFound | Kind::Denied) => {
            check.report(
                Severity::Unknown,
                fault.detail,
                "Run `shoal oidc show` once the peers respond.",
            );
        }
        Ok(_) | Err(_) => {}
    }
    check.findings
}
