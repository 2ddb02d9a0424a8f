//! `--health-socket`: serves `/readyz` on a Unix socket.
//!
//! A local probe then needs no token, certificate or address. The process's umask restricts the
//! socket to the daemon's user.

use std::io;
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use tokio::net::UnixListener;

use super::health;
use crate::common::Api;

/// A bound socket for readiness probes.
#[derive(Debug)]
pub struct HealthSocket(UnixListener);

impl HealthSocket {
    /// Binds `path`, and replaces a socket that no process listens on.
    pub fn bind(path: &Path) -> io::Result<Self> {
        bind_replacing(path).map(Self)
    }

    /// Serves probes until the process exits.
    pub async fn serve(self, api: Arc<Api>) {
        let router = Router::new().route("/readyz", get(health::readyz)).with_state(api);
        // The server retries after errors and never returns.
        axum::serve(self.0, router).await.ok();
    }
}

pub(super) fn bind_replacing(path: &Path) -> io::Result<UnixListener> {
    let is_socket = path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket());
    let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    if is_socket && UnixStream::connect(path).is_err_and(is_refused) {
        std::fs::remove_file(path)?;
    }
    UnixListener::bind(path)
}
