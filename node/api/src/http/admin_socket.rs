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
use hyper::HeaderMap;
use protocol_api::ADMIN_SOCKET;
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;

use super::health_socket::bind_replacing;
use crate::common::auth::Credential;
use crate::common::client::Connection;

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

    /// Serves `router` until `stop` is cancelled, and removes the socket.
    pub async fn serve(self, router: Router, stop: CancellationToken) {
        // Policies see a local client whose connection nobody else can read.
        let peer = std::net::Ipv4Addr::LOCALHOST.into();
        let connection = Connection { peer, is_tls: true, trusted_proxies: [].into() };
        let context = connection.context(&HeaderMap::new());
        let router = router.layer(Extension(Credential::Socket)).layer(Extension(context));
        let server = axum::serve(OwnersOnly(self.listener), router);
        stop.run_until_cancelled(server.into_future()).await;
        fs::remove_file(self.path).ok();
    }
}

/// Checks the user of each connection, because a `chmod -R` or a file system may widen the mode.
struct OwnersOnly(UnixListener);

impl Listener for OwnersOnly {
    type Io = UnixStream;
    type Addr = ();

    async fn accept(&mut self) -> (UnixStream, ()) {
        let owners = [0, rustix::process::geteuid().as_raw()];
        loop {
            let (stream, _) = Listener::accept(&mut self.0).await;
            if stream.peer_cred().is_ok_and(|client| owners.contains(&client.uid())) {
                return (stream, ());
            }
        }
    }

    fn local_addr(&self) -> io::Result<()> {
        Ok(())
    }
}
