//! The libp2p ping protocol, at a pace that depends on the peer.
//!
//! The library's behaviour has one interval for all connections. Members need a short one to detect
//! failures, but at that pace an idle link between two homes would cost 350 MB a month.
//!
//! Pings are also most of an idle member's work in a large cluster. Only one end of a connection
//! between members therefore sends them, and the other takes over when they stop. In a large
//! cluster, a connection has the short interval only while it carries blocks. Otherwise any bytes that
//! arrive, such as gossip, replace a ping.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, Either, select};
use futures::{AsyncReadExt as _, AsyncWriteExt as _, FutureExt as _};
use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::core::upgrade::ReadyUpgrade;
use libp2p::ping::{Event, Failure, PROTOCOL_NAME};
use libp2p::swarm::handler::ConnectionEvent;
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm,
    NetworkBehaviour, StreamUpgradeError, SubstreamProtocol, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, Stream, StreamProtocol};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::activity::Activity;
use super::addresses::{is_quic, is_relayed};
use super::connections::Connections;
use super::members::MemberSet;
use crate::env::timers::sleep;

/// Only the second failure in a row is reported, so a member's dead connection is detected after
/// about twice the sum of this interval and the timeout.
const INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(10);

/// The interval for members on QUIC, whose idle timeout starts with the first unanswered packet.
const MEMBER_QUIC_INTERVAL: Duration = Duration::from_secs(1);

/// The interval for other peers, and for idle connections in a large cluster. Some routers forget a
/// flow after 30 s.
const LONG_INTERVAL: Duration = Duration::from_secs(20);

/// With up to this many members, pings cost less than gossip.
const SMALL_CLUSTER_MAX: usize = 16;

/// For this long after a peer opens a connection, all of its connections have the short interval.
/// The new one may replace a circuit, or a connection from the peer's previous address.
const NEW_CONNECTION_TIME: Duration = Duration::from_secs(15);

/// How late a member's ping may be before this end sends its own.
const LATENESS_MAX: Duration = Duration::from_millis(500);

/// How many of its own pings in a row this end omits. It needs one now and then for the round-trip time.
const OMITTED_MAX: u32 = 5;

const PAYLOAD_BYTES: usize = 32;

type Upgrade = ReadyUpgrade<StreamProtocol>;
type Outcome = Result<Duration, Failure>;

pub(super) struct Pings {
    members: MemberSet,
    connections: Connections,
    events: VecDeque<Event>,
}

impl Pings {
    pub(super) fn new(members: MemberSet, connections: Connections) -> Self {
        Self { members, connections, events: VecDeque::new() }
    }

    fn handler(&self, connection: ConnectionId, peer: PeerId, address: &Multiaddr) -> PingHandler {
        let pace = Pace {
            connection,
            peer,
            is_quic: is_quic(address) && !is_relayed(address),
            members: self.members.clone(),
            connections: self.connections.clone(),
            last_inbound: LastPing::default(),
        };
        PingHandler { pace, has_failed: false, outbound: Outbound::Due, inbound: None }
    }
}

impl NetworkBehaviour for Pings {
    type ConnectionHandler = PingHandler;
    type ToSwarm = Event;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<PingHandler, ConnectionDenied> {
        Ok(self.handler(id, peer, local))
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<PingHandler, ConnectionDenied> {
        Ok(self.handler(id, peer, address))
    }

    fn on_swarm_event(&mut self, _: FromSwarm<'_>) {}

    fn on_connection_handler_event(&mut self, peer: PeerId, id: ConnectionId, result: Outcome) {
        self.events.push_back(Event { peer, connection: id, result });
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Event, Infallible>> {
        self.events.pop_front().map_or(Poll::Pending, |it| Poll::Ready(ToSwarm::GenerateEvent(it)))
    }
}

/// When the peer's last ping arrived on a connection.
#[derive(Clone, Default)]
struct LastPing(Arc<Mutex<Option<Instant>>>);

impl LastPing {
    fn record(&self, now: Instant) {
        *self.0.lock() = Some(now);
    }

    /// Returns how much longer the peer's next ping may take, unless it is overdue. The peer sends
    /// it only after the echo of the last one, so it shows that both directions work.
    fn next_within(&self, now: Instant) -> Option<Duration> {
        let last = (*self.0.lock())?;
        (last + INTERVAL + LATENESS_MAX).checked_duration_since(now)
    }
}

#[derive(Clone)]
struct Pace {
    connection: ConnectionId,
    peer: PeerId,
    is_quic: bool,
    members: MemberSet,
    connections: Connections,
    last_inbound: LastPing,
}

impl Pace {
    /// Waits until the next ping is due. The peer may become a member meanwhile.
    async fn wait(&self) {
        if self.is_quic && self.members.contains(&self.peer) {
            return sleep(MEMBER_QUIC_INTERVAL).await;
        }
        if self.members.contains(&self.peer)
            && self.is_in_large_cluster()
            && !self.has_new_connection()
        {
            let activity = self.connections.activity(self.connection);
            let (rest, in_use) = (pin!(self.rest(&activity)), pin!(activity.in_use.notified()));
            if let Either::Left(_) = select(rest, in_use).await {
                return;
            }
        }
        for _ in 0..LONG_INTERVAL.as_secs() / INTERVAL.as_secs() {
            sleep(INTERVAL).await;
            if self.has_new_connection() {
                return;
            }
            if self.members.contains(&self.peer) {
                return self.wait_while_pinged().await;
            }
        }
    }

    /// Waits until a connection has been silent for the long interval. It wakes rarely, because Yamux
    /// sends a ping of its own whenever the connection's task wakes after ten seconds.
    async fn rest(&self, activity: &Activity) {
        let mut seen = activity.last().read;
        for _ in 0..=OMITTED_MAX {
            let since = seen.map_or(Duration::ZERO, |read| read.elapsed());
            sleep(LONG_INTERVAL.saturating_sub(since)).await;
            let read = activity.last().read;
            if std::mem::replace(&mut seen, read) == read {
                return;
            }
        }
    }

    fn is_in_large_cluster(&self) -> bool {
        self.members.count() > SMALL_CLUSTER_MAX
    }

    async fn wait_while_pinged(&self) {
        for _ in 0..=OMITTED_MAX {
            match self.last_inbound.next_within(Instant::now()) {
                Some(pause) if !self.has_new_connection() => sleep(pause).await,
                Some(_) | None => return,
            }
        }
    }

    fn has_new_connection(&self) -> bool {
        self.connections.newest_age(self.peer, Instant::now()) < Some(NEW_CONNECTION_TIME)
    }
}

enum Outbound {
    /// A stream must be requested.
    Due,
    /// The stream is being negotiated, or the peer does not offer the protocol.
    Requested,
    Pinging(BoxFuture<'static, Result<(Stream, Duration), Failure>>),
    /// The delay after a failure.
    Pausing(BoxFuture<'static, ()>),
}

pub(super) struct PingHandler {
    pace: Pace,
    has_failed: bool,
    outbound: Outbound,
    inbound: Option<BoxFuture<'static, io::Result<()>>>,
}

async fn ping(mut stream: Stream) -> Result<(Stream, Duration), Failure> {
    let started = Instant::now();
    let mut payload = [0; PAYLOAD_BYTES];
    let exchange = async {
        stream.write_all(&payload).await?;
        stream.flush().await?;
        stream.read_exact(&mut payload).await
    };
    let result = timeout(TIMEOUT, exchange).await.map_err(|_| Failure::Timeout)?;
    result.map_err(|error| Failure::Other { error: error.into() })?;
    Ok((stream, started.elapsed()))
}

async fn echo(mut stream: Stream, last: LastPing) -> io::Result<()> {
    let mut payload = [0; PAYLOAD_BYTES];
    loop {
        stream.read_exact(&mut payload).await?;
        last.record(Instant::now());
        stream.write_all(&payload).await?;
        stream.flush().await?;
    }
}

impl ConnectionHandler for PingHandler {
    type FromBehaviour = Infallible;
    type ToBehaviour = Outcome;
    type InboundProtocol = Upgrade;
    type OutboundProtocol = Upgrade;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = ();

    fn listen_protocol(&self) -> SubstreamProtocol<Upgrade> {
        SubstreamProtocol::new(ReadyUpgrade::new(PROTOCOL_NAME), ())
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ConnectionHandlerEvent<Upgrade, (), Outcome>> {
        self.inbound.take_if(|echo| echo.poll_unpin(cx).is_ready());
        loop {
            match &mut self.outbound {
                Outbound::Due => {
                    self.outbound = Outbound::Requested;
                    let protocol = self.listen_protocol();
                    let request = ConnectionHandlerEvent::OutboundSubstreamRequest { protocol };
                    return Poll::Ready(request);
                }
                Outbound::Requested => return Poll::Pending,
                Outbound::Pausing(pause) => {
                    std::task::ready!(pause.poll_unpin(cx));
                    self.outbound = Outbound::Due;
                }
                Outbound::Pinging(exchange) => match std::task::ready!(exchange.poll_unpin(cx)) {
                    Ok((stream, rtt)) => {
                        self.has_failed = false;
                        let pace = self.pace.clone();
                        self.outbound = Outbound::Pinging(Box::pin(async move {
                            let activity = pace.connections.activity(pace.connection);
                            select(pin!(pace.wait()), pin!(activity.ping_wanted.notified())).await;
                            ping(stream).await
                        }));
                        return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(Ok(rtt)));
                    }
                    Err(failure) => {
                        self.outbound = Outbound::Pausing(sleep(INTERVAL).boxed());
                        // This connection stays open until the peer's resting ones have failed too.
                        if self.pace.is_in_large_cluster() {
                            self.pace.connections.ping(self.pace.peer);
                        }
                        // One failure means nothing, because Kubo closes an idle ping stream.
                        if std::mem::replace(&mut self.has_failed, true) {
                            let event = ConnectionHandlerEvent::NotifyBehaviour(Err(failure));
                            return Poll::Ready(event);
                        }
                    }
                },
            }
        }
    }

    fn on_behaviour_event(&mut self, never: Infallible) {
        match never {}
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Upgrade, Upgrade>) {
        if let ConnectionEvent::FullyNegotiatedInbound(mut opened) = event {
            opened.protocol.ignore_for_keep_alive();
            self.inbound = Some(echo(opened.protocol, self.pace.last_inbound.clone()).boxed());
        } else if let ConnectionEvent::FullyNegotiatedOutbound(mut opened) = event {
            opened.protocol.ignore_for_keep_alive();
            self.outbound = Outbound::Pinging(ping(opened.protocol).boxed());
        } else if let ConnectionEvent::DialUpgradeError(failed) = event
            && !matches!(failed.error, StreamUpgradeError::NegotiationFailed)
        {
            let failure = Failure::Other { error: failed.error.into() };
            self.outbound = Outbound::Pinging(std::future::ready(Err(failure)).boxed());
        }
    }
}

#[cfg(test)]
mod tests {
    use libp2p::core::ConnectedPoint;

    use super::*;
    use crate::net::activity::BLOCK_BYTES_MIN;

    #[tokio::test(start_paused = true)]
    async fn only_an_idle_connection_in_a_large_cluster_has_the_long_interval() {
        let large = SMALL_CLUSTER_MAX + 1;
        for (size, read, interval) in [
            (SMALL_CLUSTER_MAX, 0, INTERVAL),
            (large, 0, LONG_INTERVAL),
            (large, BLOCK_BYTES_MIN - 1, 2 * LONG_INTERVAL),
            (large, BLOCK_BYTES_MIN, INTERVAL),
        ] {
            let (peer, connection) = (PeerId::random(), ConnectionId::new_unchecked(1));
            let (members, connections) = (MemberSet::default(), Connections::default());
            members.replace((1..size).map(|_| PeerId::random()).chain([peer]).collect());
            let (local_addr, send_back_addr) = (Multiaddr::empty(), Multiaddr::empty());
            let endpoint = ConnectedPoint::Listener { local_addr, send_back_addr };
            connections.insert(connection, peer, endpoint, Instant::now() - NEW_CONNECTION_TIME);
            let activity = connections.activity(connection);
            let pace = Pings::new(members, connections)
                .handler(connection, peer, &Multiaddr::empty())
                .pace;
            let start = tokio::time::Instant::now();
            futures::join!(pace.wait(), async { activity.record_read(read, Instant::now()) });
            let error = start.elapsed().abs_diff(interval);
            assert!(error < INTERVAL / 2, "{size}, {read}: off by {error:?}");
        }
    }
}
