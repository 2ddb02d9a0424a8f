//! Removes a member, and says what the machine has lost and what it still knows.

use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use cli_client::status;
use protocol_api::doctor::revocation_advice;
use protocol_api::{AdminTokenFile, Health};
use protocol_base::{Fault, Kind};
use reqwest::Method;

pub(crate) async fn remove(
    endpoints: &Endpoints,
    peer_id: &str,
    name: &str,
    force: bool,
) -> Result<(), Fault> {
    // The removal may end this client's access, so ask first. The answers affect only the notice.
    let file = admin_token_file(endpoints).await;
    let has_ca = !endpoints.root().await.is_err_and(|fault| fault.kind == Kind::NotFound);
    let path = format!("cluster/peers/{}", segment(peer_id));
    let request = ApiRequest::write(Method::DELETE, path, format!("remove {name}"));
    match request.parameter("force", force).execute(endpoints).await {
        Err(fault) if fault.kind == Kind::Unavailable && is_removed(endpoints, peer_id).await => {}
        result => result?,
    }
    if let Err(fault) = &file {
        output::warning(&format!("a token on {name} may still work: {}", fault.detail));
    }
    let file = file.unwrap_or_default();
    if let Some(id) = file.id.filter(|_| file.peer_ids.iter().any(|it| it == peer_id)) {
        output::warning(&if file.bound {
            format!(
                "revoked the admin-token file of {name}; `sudo shoal` needs no token on the other members"
            )
        } else {
            format!("the admin-token file of {name} still works. {}", revocation_advice(&id))
        });
    }
    let ca = if has_ca { "run `shoal cluster ca --replace`, " } else { "" };
    output::warning(&format!(
        "{name} still has its copies of files, all file names, password hashes and the cluster's secrets, so erase its disks. \
         If someone else may have them, {ca}revoke the logins saved there, and replace S3 keys, links, \
         and the secrets of alerts, webhooks and single sign-on"
    ));
    Ok(())
}

/// A peer that removes itself can be cut off before it learns that the command was committed.
async fn is_removed(endpoints: &Endpoints, peer_id: &str) -> bool {
    let status = status::fetch(endpoints).await.unwrap_or_default().status;
    status.peer_id == peer_id && status.health.summary.starts_with(Health::REMOVED)
}

pub(crate) async fn admin_token_file(endpoints: &Endpoints) -> Result<AdminTokenFile, Fault> {
    let request = ApiRequest::get("cluster/admin-token", "look up the admin-token file");
    request.no_unavailable_retries().send(endpoints).await
}
