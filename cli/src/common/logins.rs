//! Ends the login that a profile holds.

use std::time::Duration;

use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_base::{Fault, Kind};
use reqwest::Method;

/// How long a peer may take to end a login.
pub(crate) const LOGOUT_TIMEOUT: Duration = Duration::from_secs(5);

/// Ends a saved token if it is a password login, and returns whether it has ended. A cluster that
/// cannot be reached must not keep a user from leaving it, so a failure is only a warning.
pub(crate) async fn end_login(endpoints: Result<Endpoints, Fault>) -> bool {
    let request =
        ApiRequest::write(Method::POST, "logout", "end the login").timeout(LOGOUT_TIMEOUT);
    let result = async { request.execute(&endpoints?).await }.await;
    match result {
        Ok(()) => true,
        // The cluster refuses the token, as after a reset.
        Err(fault) if fault.kind == Kind::Denied => true,
        // The token is of another kind, or the cluster has no record of logins.
        Err(fault) if matches!(fault.kind, Kind::Conflict | Kind::NotFound) => false,
        Err(fault) => {
            output::warning(&fault.detail);
            false
        }
    }
}
