//! `shoal cluster ca`: prints or replaces the root certificate of the cluster's own CA.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::profile;
use cli_client::request::ApiRequest;
use cli_client::trust::{ClusterRoot, Trust};
use protocol_api::RootCertificate;
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::json;

use crate::args::CaArgs;
use crate::common::confirm::confirm;
use crate::common::trust::https_base;

/// How long to wait for a peer to serve the new root. Peers check for one every 2 s.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) async fn run(endpoints: &Endpoints, args: &CaArgs, json: bool) -> Result<(), Failure> {
    let mut root = endpoints.root().await?;
    // After a replacement, this client may no longer trust the peers.
    let base = https_base(endpoints).await;
    if args.replace {
        if !args.yes {
            confirm("every browser and app will have to trust the new root").await?;
        }
        root = replace(endpoints).await?;
    }
    let fingerprint = root.fingerprint();
    let link = base.map(|base| format!("{base}#ca={fingerprint}"));
    if json {
        output::json(&json!({ "pem": root.pem(), "fingerprint": fingerprint, "link": link }))
    } else if args.replace {
        output::line(&format!("replaced the CA; peers switch to {fingerprint} within seconds"))?;
        link.map_or(Ok(()), |link| {
            output::whole_line(&format!("for a new login: shoal login '{link}'"))
        })
    } else if args.link {
        let detail = "no peer reports an https:// endpoint; start one with --tls auto";
        output::whole_line(&link.ok_or_else(|| Fault::new(Kind::NotFound, detail))?)
    } else if args.fingerprint {
        output::whole_line(&fingerprint)
    } else {
        output::text(&root.pem())
    }
}

/// Replaces the CA, and saves the new root in the profile that is in use.
async fn replace(endpoints: &Endpoints) -> Result<ClusterRoot, Fault> {
    let request = ApiRequest::write(Method::POST, "cluster/ca", "replace the cluster's CA");
    let created: RootCertificate = request.send(endpoints).await?;
    let root = ClusterRoot::from_pem(created.pem.as_bytes())
        .ok_or_else(|| Fault::new(Kind::Internal, "the peer returned an invalid certificate"))?;
    output::warning(match created.overlap_ends_ms {
        Some(_) => {
            "on every device, remove the old root and trust the new one. A saved login follows by itself if it connects within 90 days. Any ACME keys are being replaced and revoked; check with `shoal doctor`"
        }
        None => {
            "below feature level 5, every saved login must be repeated, and any ACME keys stay valid; to revoke those, run `shoal cluster upgrade` and replace the CA again"
        }
    });
    if endpoints.trust().cluster_ca.is_some() && endpoints.last_used().is_https() {
        profile::update_used(endpoints, |saved| saved.cluster_ca = Some(root.clone()));
        let trust = Trust { ca_cert: None, cluster_ca: Some(root.clone()) };
        Box::pin(wait_for_switch(&endpoints.with_learned(&[], &trust)?)).await;
    }
    Ok(root)
}

/// Waits until a client that trusts only the new root can connect, so that the next command works.
#[expect(clippy::disallowed_methods, reason = "the client is not simulated: it waits in real time")]
async fn wait_for_switch(endpoints: &Endpoints) {
    let switched = async {
        while endpoints.root().await.is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(SWITCH_TIMEOUT, switched).await.ok();
}
