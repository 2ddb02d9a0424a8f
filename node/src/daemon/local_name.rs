//! Serves the cluster's `.local` names: tells the multicast DNS driver how well this peer can serve
//! clients, and reports the driver's status to the other members.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use node_api::config::Config;
use node_api::http::{Api, is_ready};
use node_api::tls::AutomaticTls;
use node_drivers::local_name::{self, LocalNameSettings, LocalNameStatus, Rank};
use node_services::meta::Freshness;
use protocol_api::LocalNames;
use protocol_metadata::metadata::query;
use reqwest::Url;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// How often the peer checks its readiness and the cluster's settings.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A peer that takes longer than this to read its metadata gets the lowest rank.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs until `stop` is cancelled. Failures are reported and retried.
pub(super) async fn serve(
    api: Arc<Api>,
    config: Config,
    http: SocketAddr,
    stop: CancellationToken,
) {
    let Some(names) = stop.run_until_cancelled(wait_for_names(&api)).await else { return };
    let settings = LocalNameSettings {
        names,
        cluster_id: api.node.cluster().to_string(),
        peer_id: api.node.peers().view().own().to_string(),
        http: http.ip(),
        seed: u64::from_le_bytes(super::random()),
    };
    let (sender, receiver) = watch::channel(Rank::default());
    tokio::select! {
        biased; // only the driver finishes
        () = local_name::serve(settings, receiver, |status| report(&api, status), stop) => {}
        () = follow_rank(&api, http.port(), config.witness, sender) => {}
    }
}

/// Waits for the cluster's name, which a joining peer receives through Raft.
async fn wait_for_names(api: &Api) -> LocalNames {
    loop {
        if let Ok(names) = AutomaticTls::local_names(&api.node).await {
            return names;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn follow_rank(api: &Arc<Api>, port: u16, is_witness: bool, sender: watch::Sender<Rank>) {
    loop {
        let check = async {
            Rank {
                is_ready: is_ready(api).await,
                has_cluster_port: cluster_port(api).await.is_none_or(|it| it == port),
                stores_blocks: !is_witness,
            }
        };
        sender.send_replace(timeout(CHECK_TIMEOUT, check).await.unwrap_or_default());
        sleep(CHECK_INTERVAL).await;
    }
}

async fn cluster_port(api: &Api) -> Option<u16> {
    let url = api.node.meta().read(Freshness::Local, query::cluster_url).await.ok()??;
    Url::parse(&url).ok()?.port_or_known_default()
}

fn report(api: &Api, status: LocalNameStatus) {
    if let Some(problem) = &status.problem {
        warn!(%problem, "the cluster's local name is unavailable");
    }
    if let Some(name) = &status.name {
        info!(%name, "the cluster is reachable by its local name");
    }
    api.node.peers().stats().update_details(|details| {
        details.local_name = status.name;
        details.local_name_problem = status.problem;
    });
}
