//! What the native API, the IPFS gateway and the S3 API share: router state, authentication, errors
//! and serving stored bytes. It imports none of them.

pub(crate) mod allowance;
pub(crate) mod auth;
pub(crate) mod basic;
pub(crate) mod body;
pub(crate) mod body_hasher;
pub(crate) mod bucket_defaults;
pub(crate) mod client;
pub(crate) mod conditions;
pub(crate) mod cookie;
pub(crate) mod entity;
pub(crate) mod file_details;
pub(crate) mod file_locks;
pub(crate) mod folder_links;
pub(crate) mod folder_operations;
pub(crate) mod guests;
pub(crate) mod headers;
pub(crate) mod index_page;
pub(crate) mod meetings;
pub(crate) mod params;
pub(crate) mod passwords;
pub(crate) mod problem;
pub(crate) mod route;
pub(crate) mod session_store;
pub(crate) mod space;
mod text_preview;
mod throttle;
pub(crate) mod transfers;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use parking_lot::{Mutex, MutexGuard};
use prometheus_client::registry::Registry;
use protocol_base::Instant;
use tokio::sync::Semaphore;

use super::monitor::{FactSource, Monitor};
use allowance::Allowance;
use cookie::CookieNames;
use guests::GuestLimits;
use passwords::Passwords;
use session_store::SessionStore;
use transfers::Transfers;

/// Backups served at once. Each holds a frozen view, and Raft needs the others for its snapshots.
const BACKUPS_MAX: usize = 1;

/// Event streams open at once. Each occupies a connection.
const STREAMS_MAX: usize = 128;

/// The state that all handlers share.
#[derive(Debug)]
pub struct Api {
    /// This peer.
    pub node: Node<RealEnv>,
    /// The metrics of all its services.
    pub registry: Registry,
    /// Set when shutdown begins, so that readiness probes fail and event streams end.
    pub stopping: AtomicBool,
    /// Whether `/healthz`, `/readyz` and `/metrics` require a token.
    pub private_metrics: bool,
    /// How many transfers of clients the machine's memory holds.
    pub transfers_max: usize,
}

impl Api {
    pub(crate) fn now(&self) -> Instant {
        self.node.env().now()
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }
}

/// State that a router owns. Handlers receive it as a request extension.
pub(crate) struct Services {
    pub(crate) monitor: Monitor,
    pub(crate) guests: GuestLimits,
    pub(crate) transfers: Transfers,
    pub(crate) meetings: meetings::Meetings,
    sessions: Mutex<SessionStore>,
    pub(crate) cookie_names: CookieNames,
    pub(crate) passwords: Passwords,
    pub(crate) event_streams: Arc<Allowance>,
    pub(crate) backups: Arc<Semaphore>,
    /// The uptime from which a failed request may be logged as a warning again.
    pub(crate) next_warning_s: AtomicU64,
}

impl Services {
    pub(crate) fn start(api: &Arc<Api>, facts: FactSource, guest_rate: u64) -> Self {
        let weak = Arc::downgrade(api);
        let is_stopping = move || weak.upgrade().is_none_or(|api| api.is_stopping());
        Self {
            monitor: Monitor::start(api.node.clone(), facts, is_stopping),
            guests: GuestLimits::new(guest_rate, api.transfers_max),
            transfers: Transfers::new(api.transfers_max),
            meetings: meetings::Meetings::default(),
            sessions: Mutex::default(),
            cookie_names: CookieNames::new(api.node.cluster(), api.node.peers().view().own()),
            passwords: Passwords::default(),
            event_streams: Allowance::new(STREAMS_MAX),
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
            next_warning_s: AtomicU64::new(0),
        }
    }

    pub(crate) fn sessions(&self) -> MutexGuard<'_, SessionStore> {
        self.sessions.lock()
    }
}
