//! Runs the daemon: locks the data directory, starts the drivers, the node and the HTTP servers,
//! and shuts them down on a signal or failure.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, bail};
use node_api::config::{Config, S3Address};
use node_api::http::Api;
use node_drivers::disk::RealDisk;
use node_drivers::env::real::RealEnv;
use node_drivers::net::RealNet;
use node_peer::{Node, StartMode};
use node_runtime::env::{Disk as _, Env as _};
use node_services::meta::membership_record;
use protocol_base::{Fault, Kind, byte_count};
use protocol_metadata::metadata::FeatureLevel;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::blocks_dir::BlocksDir;
use super::data_dir::{ADMIN_TOKEN, DataDir};
use super::file_budget::FileBudget;
use super::rescue::{self, task::RescueCopies};
use super::servers::{self, Listeners};
use super::{
    admin_token, adoption, extraction, file_system, format, https, ports, rejoin, scheme, startup,
};

/// The log target of start-up and shutdown, which operators may name in their filters.
pub(super) const LOG_TARGET: &str = module_path!();

/// Timeout of a graceful shutdown. Exiting after it is safe, because acknowledged writes are
/// already durable.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// Serves until a signal arrives, then shuts down gracefully.
///
/// The locks and guards stay in this function, so that a failed stage releases them in reverse order.
///
/// # Errors
/// Any startup error, a disk failure or a panicked task.
pub(crate) async fn run(config: Config, config_file: Option<&Path>) -> anyhow::Result<()> {
    let settings = &config.settings;
    let encryption = Box::pin(startup::check_directories(&config, config_file)).await?;
    let budget = FileBudget::acquire(config.s3.address != S3Address::Off, config.website.is_some());
    let certificate = https::watch(config.tls.as_ref()).await?;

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
    let (native, http) = ports::bind_http(settings.http).await?;
    let health = config.health_socket.as_deref().map(ports::bind_health).transpose()?;

    let set_aside = match &settings.join {
        Some(ticket) if config.rejoin => rejoin::prepare(data_dir.path(), ticket)?,
        Some(_) | None => None,
    };
    // This keeps out the builds that cannot read what this one writes.
    format::raise(data_dir.path(), FeatureLevel::FLOOR)?;
    let mut disk_options = blocks_dir.disk_options(&config, cipher);
    disk_options.table_files = budget.table_files;
    let disk = RealDisk::open(data_dir.path(), &disk_options)
        .with_context(|| format!("cannot open the data directory {}", data_dir.path().display()))?;
    rescue::import::run(&disk, data_dir.path()).await?;
    let capacity_bytes = startup::capacity_of(settings, &disk).await?;

    let net = startup::start_network(&config, &key, budget.peer_connections)?;
    let _stop_net = net.stop_on_drop();
    let website = ports::bind_website(config.website).await?;
    // Last, so that the default S3 port cannot take one that was configured for something else.
    let s3 = ports::bind_s3(config.s3.address).await?;

    let failed = CancellationToken::new();
    let runtime = tokio::runtime::Handle::current();
    let env = RealEnv::new(runtime, net.clone(), disk.clone(), failed.clone());
    if let Some(sandbox) = sandbox {
        env.spawn("extract.programs", sandbox.monitor());
        env.set_extractor(Arc::new(sandbox));
    }
    let mode = startup::choose_mode(&config, &data_dir, &env).await?;
    let is_member = matches!(mode, StartMode::Stay);
    let founds = matches!(mode, StartMode::Found(_));
    if !is_member {
        scheme::begin(data_dir.path(), founds)?;
    }
    let node =
        Box::pin(startup::start_node(&config, &disk, capacity_bytes, set_aside, env, mode)).await?;
    adoption::complete(data_dir.path())?;
    format::update(&node, data_dir.path()).await?;
    membership_record::lock_out_version_0_1(node.env()).await?;
    if config.compress {
        node.objects().store.enable_compression();
    }
    startup::start_maintenance(&node, &config, blocks_dir);
    let mut rescue_copies = RescueCopies::start(&node, &config, &key)?;
    rescue_copies.until_compared().await;
    admin_token::start(&node, data_dir.path(), config.reset_admin_token).await;

    scheme::finish(&node, &config).await?;
    let config = scheme::apply(&config)?;
    let certificate = https::start(&node, &config.https, certificate, http).await?;
    let api = servers::new_api(&node, &net, &disk, &config);
    // The handlers come before the servers, so a daemon that has reported readiness stops gracefully.
    let handler = |kind| signal(kind).context("cannot install signal handlers");
    let signals = [handler(SignalKind::terminate())?, handler(SignalKind::interrupt())?];
    let listeners = Listeners { http, native, health, s3, website };
    let (stop, server) = servers::start(&api, &config, listeners, budget, certificate.as_ref());
    info!(
        cluster = %node.cluster(),
        peer = %node.peers().view().own(),
        %http,
        tls = certificate.is_some(),
        encrypted = disk.cipher().is_some(),
        capacity = %byte_count::format(capacity_bytes),
        used = %byte_count::format(node.usage().used_bytes),
        memory = %byte_count::format(startup::memory_bytes(&config)),
        "daemon started"
    );
    if founds {
        announce_admin_token(&data_dir, config.print_admin_token)?;
    } else {
        report_ignored_settings(&config, is_member);
    }
    encryption.warn_about_exposed_secrets(data_dir.path());
    if certificate.is_none() && !settings.http.ip().is_loopback() {
        warn!(%http, "the API is not encrypted, so tokens can be read on the network; set --tls auto, or --tls-cert and --tls-key, or use a TLS proxy");
    }

    let outcome = wait_for_shutdown(&node, &failed, signals).await;
    let time_left = finish_requests(&api, &stop, server).await;
    rescue_copies.stop(outcome.is_ok()).await;
    Box::pin(super::drained::update(&node.objects().store, &config)).await;
    Box::pin(stop_peer(&node, &net, &disk, time_left)).await;
    drop(data_dir);
    info!("daemon stopped");
    outcome
}

fn report_ignored_settings(config: &Config, is_member: bool) {
    let unused =
        ["cluster", "replicas", "grace", "timeouts"].into_iter().chain(is_member.then_some("zone"));
    let unused: Vec<_> = unused.filter(|name| config.sources.contains_key(name)).collect();
    if !unused.is_empty() {
        let settings = unused.join(",");
        info!(%settings, "ignoring initial settings; the values stored in the cluster apply");
    }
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

/// Stops the HTTP servers and waits for active requests. Returns what is left of [`STOP_TIMEOUT`].
async fn finish_requests<T>(
    api: &Api,
    stop: &CancellationToken,
    server: JoinHandle<T>,
) -> Duration {
    api.stopping.store(true, Ordering::Relaxed);
    stop.cancel();
    let stopping = tokio::time::Instant::now();
    if let Ok(Err(error)) = tokio::time::timeout(STOP_TIMEOUT, server).await {
        warn!(err = %error, "HTTP server task failed");
    }
    STOP_TIMEOUT.saturating_sub(stopping.elapsed())
}

async fn stop_peer(node: &Node<RealEnv>, net: &RealNet, disk: &RealDisk, time_left: Duration) {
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

/// Tells the operator of a new cluster where the admin token is, and optionally prints it.
fn announce_admin_token(data_dir: &DataDir, prints: bool) -> anyhow::Result<()> {
    let path = data_dir.path().join(ADMIN_TOKEN);
    info!(path = %path.display(), "admin token saved");
    let text = match prints {
        true => format!(
            "Admin token (also saved in the file admin-token):\n{}",
            data_dir.admin_token()?
        ),
        false => format!("Its admin token is in {}", path.display()),
    };
    if let Err(error) = writeln!(std::io::stdout(), "Created a new cluster. {text}") {
        warn!(err = %error, "cannot announce the admin token");
    }
    Ok(())
}
