//! Runs the daemon: locks the data directory, starts the drivers, the node and the HTTP servers,
//! and shuts them down on a signal or failure.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use futures::future::{join_all, join3};
use node_api::config::{Config, S3Address, Settings, Source};
use node_api::http::{self, AdminSocket, Api, HealthSocket, RouterOptions, ServerCertificate};
use node_api::token;
use node_drivers::disk::RealDisk;
use node_drivers::env::real::RealEnv;
use node_drivers::net::{NetOptions, NetSettings, RealNet};
use node_peer::{
    CatalogQuota, Federation, Founding, HealSettings, MetaProbe, Node, NodeSettings, Planted,
    StartMode, StartOptions, WorkSettings, has_cluster,
};
use node_runtime::env::{Disk, Env as _};
use node_services::index::{ContentIndex, Index};
use node_services::peers::Placements;
use node_services::store::StoreSettings;
use prometheus_client::registry::Registry;
use protocol_base::{Fault, Kind, byte_count};
use protocol_blocks::repair::{BudgetSettings, ScrubSettings};
use protocol_blocks::transfer::ForwardPolicy;
use protocol_metadata::metadata::{DisplayName, FeatureLevel};
use rustix::fs::Mode;
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::adoption::{self, Adoption};
use super::blocks_dir::{self, BlocksDir};
use super::data_dir::{ADMIN_TOKEN, DataDir, new_cluster_name, warn_if_accessible};
use super::encryption::Encryption;
use super::file_budget::FileBudget;
use super::rescue::{self, task::RescueCopies};
use super::{
    admin_token, disk_locks, extraction, file_system, format, https, local_name, ports, rejoin,
    snapshots,
};

/// Number of other clusters tracked, at about 2 KiB each.
const CLUSTERS_MAX: usize = 10_000;

/// Anonymous memory, beyond the memory budget, above which connections to non-members are refused.
const MEMORY_BYTES_MAX: usize = 1 << 30;

/// Timeout of a graceful shutdown. Exiting after it is safe, because acknowledged writes are
/// already durable.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// Serves until a signal arrives, then shuts down gracefully.
///
/// # Errors
/// Any startup error, a disk failure or a panicked task.
pub(crate) async fn run(config: Config, config_file: Option<&Path>) -> anyhow::Result<()> {
    let Config { settings, tls, print_admin_token, sources, .. } = config.clone();
    format::check(&settings.data_dir)?;
    let encryption = Encryption::check(&config)?;
    if let Some(ticket) = &settings.join {
        format::check_cluster(&settings.data_dir, "ticket", ticket.cluster)?;
        if let Some(adoption) = Adoption::find(&config, &encryption)? {
            Box::pin(adoption.join(&config, ticket)).await?;
        }
    }
    blocks_dir::check(&config)?;
    let FileBudget { http, s3, website, peer_connections, table_files } =
        FileBudget::acquire(config.s3.address != S3Address::Off, config.website.is_some());
    let mut server_options = [http, s3, website];
    for options in &mut server_options {
        options.trusted_proxies.clone_from(&config.trusted_proxies);
    }
    let mut certificate = None;
    if let Some(files) = &tls {
        certificate =
            Some(ServerCertificate::watch(files.clone()).await.map_err(anyhow::Error::msg)?);
        // Sharing a TLS key with a group is common practice.
        warn_if_accessible(&files.key, Mode::RWXO);
    }
    let data_dir = DataDir::take(&settings.data_dir)?;
    for path in config.blocks_dirs.iter().chain([&settings.data_dir]) {
        file_system::warn_if_unsuitable(path);
    }
    let sandbox = match config.witness {
        true => None,
        false => Some(extraction::sandbox(&config, config_file).await?),
    };
    let (cipher, key) = encryption.unlock(&data_dir)?;
    data_dir.check_not_copied(settings.moved)?;
    let blocks_dir = BlocksDir::take(&data_dir, &config)?;
    let listener = TcpListener::bind(settings.http)
        .await
        .with_context(|| format!("cannot listen for HTTP on {} (set by --http)", settings.http))?;
    // The configured port may be 0, so read the actual one.
    let http = listener.local_addr().context("the HTTP listener has no address")?;
    let health_socket = config.health_socket.as_deref().map(|path| {
        HealthSocket::bind(path).with_context(|| {
            format!("cannot listen on {} (set by --health-socket)", path.display())
        })
    });
    let health_socket = health_socket.transpose()?;
    let set_aside = match &settings.join {
        Some(ticket) if config.rejoin => rejoin::prepare(data_dir.path(), ticket)?,
        Some(_) | None => None,
    };
    let mut disk_options = blocks_dir.disk_options(&config, cipher);
    disk_options.table_files = table_files;
    let disk = RealDisk::open_with(data_dir.path(), &disk_options)
        .with_context(|| format!("cannot open the data directory {}", data_dir.path().display()))?;
    rescue::import::run(&disk, data_dir.path()).await?;
    let capacity_bytes = capacity_of(&settings, &disk).await?;
    let memory_bytes = (config.memory.total_bytes - config.memory.block_cache_bytes)
        .saturating_add(settings.cache_bytes);
    let mut net_options = NetOptions::default();
    net_options.announce.clone_from(&config.announce);
    net_options.upnp = config.upnp;
    net_options.runtime = Some(tokio::runtime::Handle::current());
    let net_settings = NetSettings {
        key: key.clone(),
        listen: settings.listen.clone(),
        bootstrap: settings.bootstrap.clone(),
        mdns: settings.mdns,
        connections_max: u32::try_from(peer_connections)?,
        memory_bytes_max: usize::try_from(memory_bytes)
            .map_or(usize::MAX, |bytes| MEMORY_BYTES_MAX.saturating_add(bytes)),
        guest_rate: settings.guest_rate,
        agent_version: concat!("shoal/", env!("CARGO_PKG_VERSION")).to_owned(),
    };
    let net = RealNet::start_with_options(&net_settings, &net_options)
        .context("cannot listen for peers (set by --listen)")?;
    let _stop_net = net.stop_on_drop();
    let website_listener = ports::bind_website(config.website).await?;
    // Last, so that the default S3 port cannot take one that was configured for something else.
    let s3_listener = ports::bind_s3(config.s3.address).await?;

    let failed = CancellationToken::new();
    let runtime = tokio::runtime::Handle::current();
    let env = RealEnv::new(runtime, net.clone(), disk.clone(), failed.clone());
    if let Some(sandbox) = sandbox {
        env.spawn("extract.programs", sandbox.monitor());
        env.set_extractor(Arc::new(sandbox));
    }
    let entry = match &settings.join {
        Some(ticket) => StartMode::Join(ticket.clone()),
        None if has_cluster(&env).await? => StartMode::Stay,
        None if config.witness => bail!(
            "a witness cannot create a cluster; create it on a storage peer, and start the witness \
             with --join TICKET"
        ),
        None => {
            format::check_no_cluster(data_dir.path())?;
            StartMode::Found(Founding {
                cluster_name: display_name(
                    &settings.cluster.clone().unwrap_or_else(new_cluster_name),
                )?,
                admin_token_hash: token::hash_of(&data_dir.admin_token()?),
                replicas: settings.replicas,
                grace_ms: u64::try_from(settings.grace.as_millis()).unwrap_or(u64::MAX),
            })
        }
    };
    let is_member = matches!(entry, StartMode::Stay);
    let founds = matches!(entry, StartMode::Found(_));
    let index = (!config.witness)
        .then(|| Index::open_within(&data_dir.path().join("names"), &config.memory))
        .transpose()
        .map_err(|fault| anyhow::anyhow!("{}", fault.detail))?;
    let contents_dir = data_dir.path().join("contents");
    let contents = (!config.witness)
        .then(|| ContentIndex::open(&contents_dir, &config.memory, disk.cipher().cloned()))
        .transpose()?;
    let federation = match settings.federate {
        true => Some(Federation {
            index: Index::open_within(&data_dir.path().join("catalogs"), &config.memory)
                .map_err(|fault| anyhow::anyhow!("{}", fault.detail))?,
            quota: CatalogQuota {
                clusters: CLUSTERS_MAX,
                entries_of_one: settings.catalog_quota,
                entries: settings.catalogs_quota,
                allowed: settings.allow_clusters.clone(),
                blocked: settings.block_clusters.clone(),
            },
        }),
        false => None,
    };
    let mut start_options = StartOptions::default();
    start_options.rejoin = config.rejoin || adoption::is_pending(data_dir.path());
    start_options.timeouts = config.timeouts;
    start_options.witness = config.witness;
    start_options.memory = super::machine_memory::budget(&config);
    let started = node_peer::start(
        env,
        NodeSettings {
            entry,
            name: display_name(&settings.name)?,
            zone: settings.zone.clone(),
            store: StoreSettings::with_capacity(capacity_bytes),
            cache_bytes: settings.cache_bytes,
            heal: HealSettings::with_offline_timeout(settings.away),
            spread: ForwardPolicy::default(),
            work: WorkSettings {
                budget: BudgetSettings::at_most(settings.repair_rate),
                steals: settings.steal && !config.witness,
            },
            scrub: ScrubSettings { pass: settings.scrub_within, ..ScrubSettings::default() },
            index,
            federation,
            placements: Placements::default(),
            planted: Planted::default(),
            meta: MetaProbe::default(),
        },
        start_options,
        contents,
    );
    let node = match (Box::pin(started).await, set_aside) {
        (Err(fault), Some(set_aside)) if fault.kind == Kind::Denied => {
            disk.close().await;
            set_aside.undo()?;
            bail!("{fault}. The previous metadata is back in place");
        }
        (started, _) => started?,
    };
    adoption::complete(data_dir.path())?;
    let level = format::update(&node, data_dir.path(), config.compress).await?;
    if level < FeatureLevel::RESILIENCE && !config.blocks_dirs.is_empty() && is_member {
        warn!(
            "the blocks disks lack small files and names until `shoal cluster upgrade` raises the feature level to 5"
        );
    }
    if level < FeatureLevel::DATA_SAFETY && config.compress && is_member {
        warn!(
            "blocks are not compressed until `shoal cluster upgrade` raises the feature level to 3"
        );
    }
    node.meta().resize_change_feed(config.change_feed_bytes);
    tokio::spawn(format::follow(node.clone(), settings.data_dir.clone(), config.compress));
    tokio::spawn(node.meta().clone().declare_encryption());
    tokio::spawn(snapshots::run(node.clone(), settings.data_dir.clone(), config.snapshot_interval));
    tokio::spawn(super::startup_reserve::refill(settings.data_dir.clone(), config.memory));
    let store = node.objects().store.clone();
    tokio::spawn(disk_locks::follow(store, config.blocks_dirs.clone(), blocks_dir.into_locks()));
    let rescue_copies = RescueCopies::start(&node, &config, &key)?;
    // Scripts may depend on the token of a peer that was started by hand, so that one stays unbound.
    let is_from_setup = config_file.is_some_and(super::setup::has_written);
    admin_token::start(&node, data_dir.path(), config.reset_admin_token, is_from_setup).await;

    let certificate = https::start(&node, &config.https, certificate, http).await?;
    server_options.iter_mut().for_each(|options| options.certificate.clone_from(&certificate));

    let mut registry = Registry::with_prefix("shoal");
    node.register_metrics(&mut registry);
    net.metrics().register(&mut registry);
    disk.register_metrics(&mut registry);
    registry.register_collector(Box::new(node_drivers::env::HashedBytes));
    let api = Arc::new(Api {
        node: node.clone(),
        registry,
        stopping: AtomicBool::new(false),
        private_metrics: settings.private_metrics,
    });
    // The handlers come before the servers, so a daemon that has reported readiness stops gracefully.
    let handler = |kind| signal(kind).context("cannot install signal handlers");
    let signals = [handler(SignalKind::terminate())?, handler(SignalKind::interrupt())?];
    if let Some(socket) = health_socket {
        tokio::spawn(socket.serve(Arc::clone(&api)));
    }
    let stop = CancellationToken::new();
    let [native_options, ..] = &mut server_options;
    native_options.plain_router =
        config.https.is_automatic.then(|| http::plain_router(Arc::clone(&api)));
    if config.https.serves_local_name {
        tokio::spawn(local_name::serve(Arc::clone(&api), config.clone(), http, stop.clone()));
    }
    let mut router_options = RouterOptions::default();
    router_options.guest_rate = settings.guest_rate;
    router_options.stale_reads = config.stale_reads;
    router_options.s3_address = s3_listener.as_ref().and_then(|it| it.local_addr().ok());
    router_options.website_address = website_listener.as_ref().and_then(|it| it.local_addr().ok());
    router_options.is_tls = certificate.is_some();
    let routers = http::routers(
        Arc::clone(&api),
        router_options,
        &config.s3.domains,
        &config.website_domains,
    );
    let mut socket_server = None;
    // These are the two ways in which a client finds the data directory.
    if config_file.is_some() || matches!(sources.get("data-dir"), Some(Source::Environment(_))) {
        match AdminSocket::bind(data_dir.path()) {
            Ok(socket) => socket_server = Some(socket.serve(routers.native.clone(), stop.clone())),
            Err(err) => {
                warn!(%err, "cannot create admin.sock; clients on this machine must log in")
            }
        }
    }
    let listeners = [Some(listener), s3_listener, website_listener];
    let servers = [routers.native, routers.s3, routers.website].into_iter().zip(server_options);
    let servers = listeners.into_iter().zip(servers).filter_map(|(listener, (router, options))| {
        Some(http::serve_with(listener?, router, options, stop.clone()))
    });
    // Shutdown also waits for renewals, which may hold the only copy of a rotated token.
    let renewals = http::renew_accounts(Arc::clone(&api), stop.clone());
    let server = tokio::spawn(join3(join_all(servers), join_all(socket_server), renewals));
    info!(
        cluster = %node.cluster(),
        peer = %node.peers().view().own(),
        %http,
        tls = certificate.is_some(),
        encrypted = disk.cipher().is_some(),
        capacity = %byte_count::format(capacity_bytes),
        used = %byte_count::format(node.usage().used_bytes),
        memory = %byte_count::format(memory_bytes),
        "daemon started"
    );

    if founds {
        announce_admin_token(&data_dir, print_admin_token)?;
    } else {
        let unused = ["cluster", "replicas", "grace", "timeouts"]
            .into_iter()
            .chain(is_member.then_some("zone"));
        let unused: Vec<_> = unused.filter(|name| sources.contains_key(name)).collect();
        if !unused.is_empty() {
            let settings = unused.join(",");
            info!(%settings, "ignoring initial settings; the values stored in the cluster apply");
        }
    }
    encryption.warn_about_exposed_secrets(data_dir.path());
    if certificate.is_none() && !settings.http.ip().is_loopback() {
        warn!(%http, "the API is not encrypted, so tokens can be read on the network; set --tls auto, or --tls-cert and --tls-key, or use a TLS proxy");
    }

    let outcome = wait_for_shutdown(&node, &failed, signals).await;
    api.stopping.store(true, Ordering::Relaxed);
    stop.cancel();
    let stopping = tokio::time::Instant::now();
    if let Ok(Err(error)) = tokio::time::timeout(STOP_TIMEOUT, server).await {
        warn!(err = %error, "HTTP server task failed");
    }
    let time_left = STOP_TIMEOUT.saturating_sub(stopping.elapsed());
    rescue_copies.stop(outcome.is_ok()).await;
    let clean = async {
        node.stop().await;
        net.stop().await;
        disk.close().await;
    };
    if tokio::time::timeout(time_left, clean).await.is_err() {
        warn!("graceful shutdown timed out");
        // A stalled disk can keep the process alive, so stop the network to appear offline to other
        // peers.
        tokio::time::timeout(STOP_TIMEOUT, net.stop()).await.ok();
    }
    drop(data_dir);
    info!("daemon stopped");
    outcome
}

/// Returns the configured capacity, or the default for the disks that are not being drained.
pub(crate) async fn capacity_of(settings: &Settings, disk: &RealDisk) -> anyhow::Result<u64> {
    if let Some(bytes) = settings.capacity_bytes {
        return Ok(bytes);
    }
    let disk_bytes = match disk.volumes().as_slice() {
        [_] => {
            let space = disk.space().await;
            space.context("cannot read the size of the file system; set --capacity")?.total_bytes
        }
        several => several.iter().filter(|it| !it.is_draining).map(|it| it.size_bytes).sum(),
    };
    Ok(StoreSettings::default_capacity(disk_bytes))
}

/// Waits for a signal or a fatal error. After a signal, a second one exits the process at once.
async fn wait_for_shutdown(
    node: &Node<RealEnv>,
    failed: &CancellationToken,
    [mut terminate, mut interrupt]: [Signal; 2],
) -> anyhow::Result<()> {
    tokio::select! {
        biased; // report a failure ahead of a signal
        reason = node.failed() => bail!(describe_failure(&reason)),
        () = failed.cancelled() => bail!("a task panicked; its message is in the log"),
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    info!("stopping after active requests finish; send a second signal to exit immediately");
    tokio::spawn(async move {
        tokio::select! {
            biased; // either signal exits
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        std::process::exit(1);
    });
    Ok(())
}

/// Describes a fatal error for the operator.
fn describe_failure(reason: &Fault) -> String {
    let Fault { kind, detail, .. } = reason;
    if *kind == Kind::Conflict || detail.contains("is newer than this build") {
        return detail.clone();
    }
    if detail.contains("Too many open files") {
        return format!("out of file descriptors: {detail}; raise the open file limit and restart");
    }
    format!("the disk failed: {detail}; check the device before restarting")
}

/// Validates a peer or cluster name.
fn display_name(text: &str) -> anyhow::Result<DisplayName> {
    DisplayName::new(text).map_err(|error| anyhow::anyhow!("{error}"))
}

/// Tells the operator of a new cluster where the admin token is, and optionally prints it.
fn announce_admin_token(data_dir: &DataDir, prints: bool) -> anyhow::Result<()> {
    info!(path = %data_dir.path().join(ADMIN_TOKEN).display(), "admin token saved");
    if prints {
        let token = data_dir.admin_token()?;
        let heading = "Created a new cluster. Admin token (also saved in the file admin-token):";
        if let Err(error) = writeln!(std::io::stdout(), "{heading}\n{token}") {
            warn!(err = %error, "cannot print the admin token");
        }
    }
    Ok(())
}
