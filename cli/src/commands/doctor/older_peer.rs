//! Runs the daemon's checks in this client, for a peer that is too old to report findings.

use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use cli_client::status::Snapshot;
use protocol_api::doctor::{self, Facts, Input};
use protocol_api::{ClusterEncryption, ClusterOptions, FollowList, WebhookList};
use protocol_base::Kind;
use serde::de::DeserializeOwned;

pub(super) async fn assess(endpoints: &Endpoints, snapshot: &mut Snapshot) {
    let mut facts = Facts::default();
    if snapshot.status.health.quorum && !snapshot.is_legacy {
        let options = read(endpoints, "cluster/options", |it: ClusterOptions| it.degraded_writes);
        facts.degraded_writes = options.await.and_then(Result::ok);
        facts.encryption =
            read(endpoints, "cluster/encryption", |it: ClusterEncryption| it.members).await;
        if endpoints.root().await.is_ok() {
            facts.admin_token = read(endpoints, "cluster/admin-token", |it| it).await;
        }
        facts.webhooks = read(endpoints, "webhooks", |it: WebhookList| it.webhooks).await;
        facts.sign_on = read(endpoints, "oidc/provider", |it| it).await;
        facts.friends = read(endpoints, "friends", |it| it).await;
        facts.follows = read(endpoints, "follows", |it: FollowList| it.follows).await;
    }
    doctor::assess(&mut snapshot.status, &facts);
}

async fn read<R: DeserializeOwned, T>(
    endpoints: &Endpoints,
    path: &str,
    select: fn(R) -> T,
) -> Input<T> {
    let request = ApiRequest::get(path, format!("read {path}")).no_unavailable_retries();
    match request.send(endpoints).await {
        // Still older peers lack the route, and some routes are only for administrators.
        Err(fault) if matches!(fault.kind, Kind::NotFound | Kind::Denied) => None,
        response => Some(response.map(select).map_err(|fault| fault.detail)),
    }
}
