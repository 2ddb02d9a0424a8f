//! Decides when the block classes of a session get sockets of their own.
//!
//! A socket accompanies the connection on which its class last opened a stream, and closes when the
//! class moves. The side that dialled that connection dials the socket, because it knows a working
//! address. The Yamux stream stays open, and carries the frames whenever there is no socket.
//!
//! If there are too many members for each to have sockets, a dial first waits for a transfer.
//! Otherwise a new member would cost every other one a series of refused handshakes.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use node_runtime::env::NetEvent;
use protocol_base::wire::Class;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, info};

use super::SwarmTask;
use crate::net::activity::Activity;
use crate::net::transport::{BlockSocket, HANDSHAKE_TIMEOUT, SocketPort};

/// Two for each of 32 members. A transfer to any further member uses Yamux.
pub(super) const SOCKETS_MAX: usize = 64;

/// Lets both sides agree on the connection for blocks first. It doubles after each failed dial.
const DIAL_DELAY: Duration = Duration::from_secs(1);
const DIAL_DELAY_MAX: Duration = Duration::from_secs(300);

pub(super) struct BlockSockets {
    port: SocketPort,
    pub(super) opened: mpsc::Receiver<BlockSocket>,
    routes: BTreeMap<(PeerId, Class), Route>,
}

/// The way that one class takes to one peer.
struct Route {
    connection: ConnectionId,
    activity: Arc<Activity>,
    /// Where this side dials the socket, if it does.
    address: Option<Multiaddr>,
    dial: Option<AbortOnDropHandle<()>>,
    /// Closes the socket. The socket's tasks cancel it too, when they fail.
    socket: Option<CancellationToken>,
}

impl Drop for Route {
    fn drop(&mut self) {
        self.socket.iter().for_each(CancellationToken::cancel);
    }
}

impl BlockSockets {
    pub(super) fn new(port: SocketPort, opened: mpsc::Receiver<BlockSocket>) -> Self {
        Self { port, opened, routes: BTreeMap::new() }
    }

    /// Closes the sockets of a session that has ended.
    pub(super) fn end(&mut self, peer: PeerId) {
        for class in Class::ALL {
            self.routes.remove(&(peer, class));
        }
    }

    fn is_full(&self) -> bool {
        self.routes.values().filter(|route| route.socket.is_some()).count() >= SOCKETS_MAX
    }

    /// Dials until a socket opens, unless the peer or the address does not support one.
    fn dial(&mut self, peer: PeerId, class: Class) {
        let is_full = self.is_full();
        let Some(route) = self.routes.get_mut(&(peer, class)) else { return };
        let Some(address) = route.address.clone().filter(|_| !is_full) else { return };
        let (port, activity) = (self.port.clone(), Arc::clone(&route.activity));
        route.dial = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let mut delay = DIAL_DELAY;
            loop {
                sleep(delay).await;
                if port.other_members() > SOCKETS_MAX / 2 {
                    activity.transfer.notified().await;
                }
                let dial = timeout(HANDSHAKE_TIMEOUT, port.clone().dial(peer, class, &address));
                let Err(err) = dial.await.map_err(io::Error::from).flatten() else { return };
                debug!(%peer, class = class.name(), %err, "cannot open a block socket");
                if err.kind() == io::ErrorKind::Unsupported {
                    return;
                }
                delay = DIAL_DELAY_MAX.min(2 * delay);
            }
        })));
    }
}

impl SwarmTask {
    /// Notes the connection of a new outbound stream. `is_for_blocks` means that the connection
    /// carries no control traffic; a peer that has room for only one connection gets no socket.
    pub(super) fn route_blocks(
        &mut self,
        peer: PeerId,
        class: Class,
        connection: ConnectionId,
        is_for_blocks: bool,
    ) {
        let routes = &mut self.block_sockets.routes;
        if routes.get(&(peer, class)).is_none_or(|route| route.connection != connection) {
            let activity = self.parts.connections.activity(connection);
            routes.insert(
                (peer, class),
                Route { connection, activity, address: None, dial: None, socket: None },
            );
        }
        if let Some(route) = routes.get_mut(&(peer, class))
            && route.address.is_none()
            && is_for_blocks
        {
            route.address = self.parts.connections.dialled_directly(connection);
            self.block_sockets.dial(peer, class);
        }
    }

    /// Moves a class to a new socket. Dropping the socket instead refuses it.
    pub(super) fn adopt_socket(&mut self, socket: BlockSocket) {
        let is_full = self.block_sockets.is_full();
        let Some(route) = self.block_sockets.routes.get_mut(&(socket.peer, socket.class)) else {
            return;
        };
        // The dialler may have noticed the failure of the previous socket first.
        match route.socket.take() {
            Some(previous) => previous.cancel(),
            None if is_full => return,
            None => {}
        }
        let activity = Arc::clone(&route.activity);
        route.socket = self.stream_tasks.attach(socket, activity, self.parts.connections.clone());
    }

    /// Closes the connection that a silent socket accompanies, which moves its classes on both
    /// sides. The peer would not notice the end of the socket alone, and would respond on it.
    pub(super) fn on_socket_silent(&mut self, peer: PeerId, class: Class) {
        let Some(route) = self.block_sockets.routes.get(&(peer, class)) else { return };
        if route.socket.is_some() && self.swarm.close_connection(route.connection) {
            info!(%peer, class = class.name(), "replacing a block socket whose packets are dropped");
        }
    }

    /// Reports that frames may have been lost with a socket, and replaces the socket if it failed.
    pub(super) fn on_socket_closed(&mut self, peer: PeerId, class: Class) {
        let Some(route) = self.block_sockets.routes.get_mut(&(peer, class)) else { return };
        if route.socket.take_if(|socket| socket.is_cancelled()).is_some() {
            self.block_sockets.dial(peer, class);
        }
        self.emit(peer, |peer| NetEvent::Interrupted { peer, class });
    }
}
