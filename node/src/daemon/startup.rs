//! The stages that start a peer's disk, network and node. [`super::run`] calls them in order.

use std::path::Path;

use anyhow::{Context, bail};
use node_api::config::{Config, Settings};
use node_api::token;
use node_drivers::disk::RealDisk;
use node_drivers::env::real::RealEnv;
use node_drivers::net::{NetSettings, RealNet};
use node_peer::{
    CatalogQuota, Federation, Founding, HealSettings, Node, NodeSettings, StartMode, WorkSettings,
    has_cluster,
};
use node_runtime::env::{Disk, SecretKey};
use node_services::index::{ContentIndex, Index};
use node_services::store::StoreSettings;
use protocol_base::Kind;
use protocol_blocks::repair::{BudgetSettings, ScrubSettings};
use protocol_metadata::metadata::DisplayName;

use super::adoption::{self, Adoption};
use super::blocks_dir::{self, BlocksDir};
use super::data_dir::{DataDir, new_cluster_name};
use super::encryption::Encryption;
use super::rejoin::SetAside;
use super::{disk_locks, format, snapshots};

/// Number of other clusters tracked, at about 2 KiB each.
const CLUSTERS_MAX: usize = 10_000;

/// Anonymous memory, beyond the memory budget, above which connections to non-members are refused.
const MEMORY_BYTES_MAX: usize = 1 << 30;

/// Checks that the directories fit the configuration. A joining peer adopts the disks it finds.
pub(super) async fn check_directories(
    config: &Config,
    config_file: Option<&Path>,
) -> anyhow::Result<Encryption> {
    let settings = &config.settings;
    format::check(&settings.data_dir)?;
    let encryption = Encryption::check(config)?;
    if let Some(ticket) = &settings.join {
        format::check_cluster(&settings.data_dir, "ticket", ticket.cluster)?;
        if let Some(adoption) = Adoption::find(config, &encryption)? {
            Box::pin(adoption.join(config, ticket)).await?;
        }
    }
    blocks_dir::check(config)?;
    check_peer_exists(config)?;
    if settings.join.is_none() && !blocks_dir::holds_a_peer(&settings.data_dir) {
        format::check_no_cluster(&settings.data_dir)?;
        format::check_founding(&settings.data_dir, config_file)?;
    }
    Ok(encryption)
}

/// Refuses an option for an existing peer if there is none, as under the wrong user.
fn check_peer_exists(config: &Config) -> anyhow::Result<()> {
    let (settings, dir) = (&config.settings, &config.settings.data_dir);
    let is_founding = settings.join.is_none();
    let options = [
        ("--rejoin", config.rejoin),
        ("--moved", settings.moved && is_founding),
        ("--reset-admin-token", config.reset_admin_token && is_founding),
    ];
    match options.iter().find(|(_, is_set)| *is_set) {
        Some((option, _)) if !blocks_dir::holds_a_peer(dir) && !adoption::is_pending(dir) => bail!(
            "{option} applies to an existing peer, but there is none in {}. Run the command with sudo or as the \
             peer's user, or set --data-dir. Nothing was changed",
            std::path::absolute(dir)?.display()
        ),
        Some(_) | None => Ok(()),
    }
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

/// Returns the memory budget, with the configured size of the block cache.
pub(super) fn memory_bytes(Config { memory, settings, .. }: &Config) -> u64 {
    (memory.total_bytes - memory.block_cache_bytes).saturating_add(settings.cache_bytes)
}

pub(super) fn start_network(
    config: &Config,
    key: &SecretKey,
    peer_connections: usize,
) -> anyhow::Result<RealNet> {
    let settings = &config.settings;
    let net_settings = NetSettings {
        key: key.clone(),
        listen: settings.listen.clone(),
        bootstrap: settings.bootstrap.clone(),
        mdns: settings.mdns,
        connections_max: u32::try_from(peer_connections)?,
        memory_bytes_max: usize::try_from(memory_bytes(config))
            .map_or(usize::MAX, |bytes| MEMORY_BYTES_MAX.saturating_add(bytes)),
        guest_rate: settings.guest_rate,
        announce: config.announce.clone(),
        upnp: config.upnp,
        relays: config.relays.clone(),
        relay_for: config.relay_for.clone(),
        runtime: Some(tokio::runtime::Handle::current()),
    };
    RealNet::start(&net_settings).context("cannot listen for peers (set by --listen)")
}

/// Decides whether the peer joins a cluster, stays in its own or creates one.
pub(super) async fn choose_mode(
    config: &Config,
    data_dir: &DataDir,
    env: &RealEnv,
) -> anyhow::Result<StartMode> {
    let settings = &config.settings;
    Ok(match &settings.join {
        Some(ticket) => StartMode::Join(ticket.clone()),
        None if has_cluster(env).await? => StartMode::Stay,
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
    })
}

/// Opens the search indexes and starts the node. A denied rejoin restores the metadata `set_aside`.
pub(super) async fn start_node(
    config: &Config,
    disk: &RealDisk,
    capacity_bytes: u64,
    set_aside: Option<SetAside>,
    env: RealEnv,
    mode: StartMode,
) -> anyhow::Result<Node<RealEnv>> {
    let (settings, data_dir) = (&config.settings, &config.settings.data_dir);
    let index = (!config.witness)
        .then(|| Index::open(&data_dir.join("names"), &config.memory))
        .transpose()
        .map_err(|fault| anyhow::anyhow!("{}", fault.detail))?;
    let contents_dir = data_dir.join("contents");
    let contents = (!config.witness)
        .then(|| ContentIndex::open(&contents_dir, &config.memory, disk.cipher().cloned()))
        .transpose()?;
    let federation = match settings.federate {
        true => Some(Federation {
            index: Index::open(&data_dir.join("catalogs"), &config.memory)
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
    let store = StoreSettings::with_capacity(capacity_bytes);
    let node_settings = NodeSettings {
        zone: settings.zone.clone(),
        cache_bytes: settings.cache_bytes,
        heal: HealSettings::with_offline_timeout(settings.away),
        work: WorkSettings {
            budget: BudgetSettings::at_most(settings.repair_rate),
            steals: settings.steal && !config.witness,
        },
        scrub: ScrubSettings { pass: settings.scrub_within, ..ScrubSettings::default() },
        index,
        contents,
        federation,
        rejoin: config.rejoin || adoption::is_pending(data_dir),
        memory: super::machine_memory::budget(config),
        timeouts: config.timeouts,
        witness: config.witness,
        part_time: config.part_time,
        catalog_budget: config.catalog_budget,
        rescue_copies: blocks_dir::read_records(data_dir)?.len(),
        ..NodeSettings::new(mode, display_name(&settings.name)?, store)
    };
    let started = node_api::peer::start(env, node_settings);
    match (started.await, set_aside) {
        (Err(fault), Some(set_aside)) if fault.kind == Kind::Denied => {
            disk.close().await;
            set_aside.undo()?;
            bail!("{fault}. The previous metadata is back in place");
        }
        (started, _) => Ok(started?),
    }
}

/// Spawns the tasks that run beside the node. One of them takes over the locks of `blocks_dir`.
pub(super) fn start_maintenance(node: &Node<RealEnv>, config: &Config, blocks_dir: BlocksDir) {
    let settings = &config.settings;
    node.meta().resize_change_feed(config.change_feed_bytes);
    tokio::spawn(format::follow(node.clone(), settings.data_dir.clone()));
    tokio::spawn(node.meta().clone().declare_encryption());
    tokio::spawn(snapshots::run(node.clone(), settings.data_dir.clone(), config.snapshot_interval));
    tokio::spawn(super::startup_reserve::refill(settings.data_dir.clone(), config.memory));
    let store = node.objects().store.clone();
    tokio::spawn(super::drained::follow(store.clone(), config.clone()));
    tokio::spawn(disk_locks::follow(store, config.blocks_dirs.clone(), blocks_dir.into_locks()));
}

/// Validates a peer or cluster name.
fn display_name(text: &str) -> anyhow::Result<DisplayName> {
    DisplayName::new(text).map_err(|error| anyhow::anyhow!("{error}"))
}
