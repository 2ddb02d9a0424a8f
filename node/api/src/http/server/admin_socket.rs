//! Serves the API on a Unix socket in the data directory, as an administrator and without a token.
//!
//! Only root and the daemon's user may connect. Both can read all of the peer's secrets anyway.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use axum::serve::Listener;
use axum::{Extension, Router};
use hyper_util::server::graceful::GracefulShutdown;
use protocol_api::ADMIN_SOCKET;
use tokio::net::UnixListener;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::reject::Overflow;
use super::{DRAIN_TIMEOUT, ErrorFormat, serve_connection};
use crate::common::allowance::Allowance;
use crate::common::auth::Credential;
use crate::common::client::Connection;
use crate::http::health_socket::bind_replacing;

/// Connections served at once, which is enough for `shoal sync --jobs 64`. Further ones get 503.
const CONNECTIONS_MAX: usize = 128;
const REJECTIONS_MAX: usize = 8;

/// A bound socket for administration.
#[derive(Debug)]
pub struct AdminSocket {
    listener: UnixListener,
    path: PathBuf,
}

impl AdminSocket {
    /// Binds the socket of a data directory that this process has locked.
    pub fn bind(data_dir: &Path) -> io::Result<Self> {
        // A socket's address holds only 107 bytes, so it names the directory by a descriptor.
        let directory = File::open(data_dir)?;
        let address = format!("/proc/self/fd/{}/{ADMIN_SOCKET}", directory.as_raw_fd());
        let listener = bind_replacing(Path::new(&address))?;
        let path = data_dir.join(ADMIN_SOCKET);
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        Ok(Self { listener, path })
    }

    /// Serves until `stop` is cancelled, removes the socket, and waits for active requests.
    pub async fn serve(self, router: Router, stop: CancellationToken) {
        let Self { mut listener, path } = self;
        let router = router.layer(Extension(Credential::Socket));
        let owners = [0, rustix::process::geteuid().as_raw()];
        let slots = Allowance::new(CONNECTIONS_MAX);
        let mut overflow = Overflow::new(REJECTIONS_MAX, ErrorFormat::Problem);
        let graceful = GracefulShutdown::new();
        while let Some((stream, _)) =
            stop.run_until_cancelled(Listener::accept(&mut listener)).await
        {
            // A `chmod -R` or a file system may have widened the socket's mode.
            if !stream.peer_cred().is_ok_and(|client| owners.contains(&client.uid())) {
                continue;
            }
            let Some(slot) = slots.try_claim(&[], 1) else {
                overflow.reject(std::future::ready(Ok(stream))).await;
                continue;
            };
            // Policies see a local client whose connection nobody else can read.
            let peer = std::net::Ipv4Addr::LOCALHOST.into();
            let from = Connection { peer, is_tls: true, trusted_proxies: [].into() };
            let connection = serve_connection(stream, from, router.clone(), graceful.watcher());
            tokio::spawn(async move {
                connection.await;
                drop(slot);
            });
        }
        drop(listener);
        fs::remove_file(path).ok();
        timeout(DRAIN_TIMEOUT, graceful.shutdown()).await.ok();
    }
}
