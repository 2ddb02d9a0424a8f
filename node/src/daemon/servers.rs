//! Starts the daemon's HTTP servers on listeners that are already bound.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use futures::future::{join_all, join3};
use node_api::config::Config;
use node_api::http::{self, AdminSocket, Api, HealthSocket, RouterOptions, ServerCertificate};
use node_drivers::disk::RealDisk;
use node_drivers::env::real::RealEnv;
use node_drivers::net::RealNet;
use node_peer::Node;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::file_budget::FileBudget;
use super::{local_name, run};

pub(super) struct Listeners {
    pub(super) http: SocketAddr,
    pub(super) native: TcpListener,
    pub(super) health: Option<HealthSocket>,
    pub(super) s3: Option<TcpListener>,
    pub(super) website: Option<TcpListener>,
}

/// Registers the metrics, and returns the state that all requests share.
pub(super) fn new_api(
    node: &Node<RealEnv>,
    net: &RealNet,
    disk: &RealDisk,
    config: &Config,
) -> Arc<Api> {
    let mut registry = Registry::with_prefix("shoal");
    node.register_metrics(&mut registry);
    net.metrics().register(&mut registry);
    disk.register_metrics(&mut registry);
    registry.register_collector(Box::new(node_drivers::env::HashedBytes));
    let (stopping, private_metrics) = (AtomicBool::new(false), config.settings.private_metrics);
    let transfers_max = super::machine_memory::budget(config).transfers_max;
    Arc::new(Api { node: node.clone(), registry, stopping, private_metrics, transfers_max })
}

/// Starts the servers. Returns the token that stops them, and a task that ends once they have.
pub(super) fn start(
    api: &Arc<Api>,
    config: &Config,
    Listeners { http, native, health, s3, website }: Listeners,
    budget: FileBudget,
    certificate: Option<&ServerCertificate>,
) -> (CancellationToken, JoinHandle<impl Sized + use<>>) {
    let mut server_options = [budget.http, budget.s3, budget.website];
    for options in &mut server_options {
        options.trusted_proxies.clone_from(&config.trusted_proxies);
        options.certificate = certificate.cloned();
    }
    if let Some(socket) = health {
        tokio::spawn(socket.serve(Arc::clone(api)));
    }
    let stop = CancellationToken::new();
    let [native_options, ..] = &mut server_options;
    native_options.plain_router =
        config.https.is_automatic.then(|| http::plain_router(Arc::clone(api)));
    if config.https.serves_local_name {
        tokio::spawn(local_name::serve(Arc::clone(api), config.clone(), http, stop.clone()));
    }
    let router_options = RouterOptions {
        guest_rate: config.settings.guest_rate,
        stale_reads: config.stale_reads,
        native_address: Some(http),
        s3_address: s3.as_ref().and_then(|it| it.local_addr().ok()),
        website_address: website.as_ref().and_then(|it| it.local_addr().ok()),
        is_tls: certificate.is_some(),
    };
    let routers =
        http::routers(Arc::clone(api), router_options, &config.s3.domains, &config.website_domains);
    let mut socket_server = None;
    match AdminSocket::bind(&config.settings.data_dir) {
        Ok(socket) => socket_server = Some(socket.serve(routers.native.clone(), stop.clone())),
        Err(err) => {
            warn!(target: run::LOG_TARGET, err = %err, "cannot create admin.sock; clients on this machine must log in")
        }
    }
    let listeners = [Some(native), s3, website];
    let servers = [routers.native, routers.s3, routers.website].into_iter().zip(server_options);
    let servers = listeners.into_iter().zip(servers).filter_map(|(listener, (router, options))| {
        Some(http::serve(listener?, router, options, stop.clone()))
    });
    // Shutdown also waits for renewals, which may hold the only copy of a rotated token.
    let renewals = http::renew_accounts(Arc::clone(api), stop.clone());
    let server = tokio::spawn(join3(join_all(servers), join_all(socket_server), renewals));
    (stop, server)
}
