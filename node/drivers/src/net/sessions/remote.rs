//! Assigns traffic classes to the connections of one peer.
//!
//! Both sides see the same connections, but not in the same order. The side with the lower peer id
//! therefore chooses, and the other follows by using the connections on which streams arrive.
//! Unused connections close when they go idle.
//!
//! A peer that was killed and restarted leaves dead connections behind, especially over QUIC. They
//! are marked stale once it opens a stream on a much newer connection.
//!
//! This is a pure state machine. The behaviour opens the streams and dials.

use std::collections::BTreeSet;
use std::mem::take;
use std::time::{Duration, Instant};

use libp2p::Multiaddr;
use libp2p::swarm::ConnectionId;
use protocol_base::wire::Class;

/// The classes that use the second connection.
const BULK_CLASSES: [Class; 2] = [Class::Bulk, Class::Background];

/// Initial backoff for redialling the second connection.
const REDIAL_BACKOFF_MIN: Duration = Duration::from_secs(1);

/// Maximum backoff. A peer that accepts only one connection costs one dial a minute.
const REDIAL_BACKOFF_MAX: Duration = Duration::from_secs(60);

/// A connection that lasts this long resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(60);

/// A stream from the following side indicates a restart if its connection is this much newer than
/// the current one for its class. Simultaneous dials complete closer together than this.
const RESTART_GAP: Duration = Duration::from_secs(1);

/// Streams to open, as connection and class.
pub(super) type StreamsToOpen = Vec<(ConnectionId, Class)>;

#[derive(Clone, Debug)]
pub(super) struct Connection {
    pub(super) id: ConnectionId,
    /// The remote address, if this side dialled.
    pub(super) dialled: Option<Multiaddr>,
    pub(super) since: Instant,
}

/// The state of the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SessionState {
    /// Not started, or refused.
    Idle,
    /// The control stream is being opened.
    Opening,
    /// The control stream has opened. From now on, failed streams are reopened.
    Open,
}

/// How a newly opened outbound stream is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Opened {
    /// It is the first stream, and starts the session.
    First,
    /// It becomes the current stream of its class.
    Current,
    /// Its class has moved to another connection, or the session has ended.
    Stale,
}

/// The session state and connections of one peer.
#[derive(Debug)]
pub(super) struct PeerSession {
    /// Whether this side assigns classes to connections.
    chooses: bool,
    /// The connections to the peer, oldest first.
    links: Vec<Connection>,
    /// Connections that date from before the peer restarted.
    stale: BTreeSet<ConnectionId>,
    state: SessionState,
    control: Option<ConnectionId>,
    bulk: Option<ConnectionId>,
    /// Whether streams for the bulk classes have been requested on `bulk`.
    bulk_requested: bool,
    /// Connections that carried a class until the remote moved it. The remote may have restarted or
    /// seen the connection close first, so the class counts as interrupted when it closes here.
    moved_from: BTreeSet<(ConnectionId, Class)>,
    /// Classes that lost their connection since the last [`Self::take_interrupted`].
    interrupted: BTreeSet<Class>,
    /// The pending dial of a second connection.
    dialling: Option<ConnectionId>,
    /// Earliest time for the next dial of a second connection.
    due: Instant,
    backoff: Duration,
}

impl PeerSession {
    pub(super) fn new(chooses: bool, now: Instant) -> Self {
        Self {
            chooses,
            links: Vec::new(),
            stale: BTreeSet::new(),
            state: SessionState::Idle,
            control: None,
            bulk: None,
            bulk_requested: false,
            moved_from: BTreeSet::new(),
            interrupted: BTreeSet::new(),
            dialling: None,
            due: now,
            backoff: REDIAL_BACKOFF_MIN,
        }
    }

    pub(super) fn links(&self) -> &[Connection] {
        &self.links
    }

    /// Returns whether a session was opened and not refused since.
    pub(super) fn is_open(&self) -> bool {
        self.state == SessionState::Open
    }

    /// Returns and clears the classes whose in-flight frames may have been lost with a connection.
    pub(super) fn take_interrupted(&mut self) -> BTreeSet<Class> {
        take(&mut self.interrupted)
    }

    pub(super) fn add(&mut self, link: Connection, opens: &mut StreamsToOpen) {
        if self.dialling == Some(link.id) {
            self.dialling = None;
        }
        self.links.push(link);
        self.assign_bulk(opens);
    }

    /// Removes a closed connection and moves its classes to the remaining ones.
    pub(super) fn remove(&mut self, id: ConnectionId, now: Instant, opens: &mut StreamsToOpen) {
        let Some(at) = self.links.iter().position(|link| link.id == id) else { return };
        let link = self.links.remove(at);
        self.stale.remove(&id);
        if self.bulk == Some(id) {
            self.bulk = None;
            self.interrupted.extend(BULK_CLASSES);
        }
        if now.saturating_duration_since(link.since) >= STABLE_AFTER {
            self.backoff = REDIAL_BACKOFF_MIN;
        }
        self.back_off(now);
        for class in Class::ALL {
            if self.moved_from.remove(&(id, class)) {
                self.interrupted.insert(class);
            }
        }
        if self.control == Some(id) {
            self.control = None;
            self.interrupted.insert(Class::Control);
            let next = self.fresh().next().or(self.links.last()).map(|link| link.id);
            if let Some(next) = next {
                self.replace_control(next, opens);
            }
        }
        self.assign_bulk(opens);
    }

    /// Starts the session if it is idle.
    pub(super) fn begin(&mut self, opens: &mut StreamsToOpen) {
        if self.state == SessionState::Idle
            && let Some(oldest) = self.links.first().map(|link| link.id)
        {
            self.begin_on(oldest, opens);
        }
    }

    fn begin_on(&mut self, id: ConnectionId, opens: &mut StreamsToOpen) {
        self.state = SessionState::Opening;
        self.control = Some(id);
        opens.push((id, Class::Control));
    }

    /// Handles a newly opened outbound stream.
    pub(super) fn opened(
        &mut self,
        id: ConnectionId,
        class: Class,
        opens: &mut StreamsToOpen,
    ) -> Opened {
        let current = self.connection_for(class);
        if current != Some(id) {
            // This stream may have arrived after its successor, and led the following side back.
            opens.extend(current.filter(|_| self.chooses).map(|current| (current, class)));
            return Opened::Stale;
        }
        match (self.state, class) {
            (SessionState::Opening, Class::Control) => {
                self.state = SessionState::Open;
                self.assign_bulk(opens);
                Opened::First
            }
            (SessionState::Open, _) => Opened::Current,
            (SessionState::Idle | SessionState::Opening, _) => Opened::Stale,
        }
    }

    /// Handles an inbound stream. It shows that the remote admits this peer and, if the remote is
    /// the choosing side, which connection it chose.
    pub(super) fn accepted(&mut self, id: ConnectionId, class: Class, opens: &mut StreamsToOpen) {
        if self.state == SessionState::Idle {
            self.begin_on(id, opens);
            return;
        }
        // Only a stream from the following side implies a restart. The choosing side also moves to
        // newer connections for other reasons.
        if self.chooses && self.has_restarted(id, class) {
            self.mark_stale_before(id);
        }
        if !self.chooses && self.connection_for(class) != Some(id) {
            match class {
                Class::Control => {
                    let from = self.control.replace(id);
                    self.moved_from.extend(from.map(|from| (from, class)));
                    opens.push((id, Class::Control));
                }
                Class::Bulk | Class::Background => {
                    let from = self.bulk.replace(id);
                    self.moved_from.extend(
                        from.into_iter().flat_map(|from| BULK_CLASSES.map(|class| (from, class))),
                    );
                    self.bulk_requested = false;
                }
            }
        }
        self.replace_control(id, opens);
        self.assign_bulk(opens);
    }

    /// Handles a refused stream. Returns whether an open session ended, or `None` if the refusal is
    /// irrelevant.
    pub(super) fn refused(&mut self, id: ConnectionId) -> Option<bool> {
        let is_assigned = [self.control, self.bulk].contains(&Some(id));
        (is_assigned && self.state != SessionState::Idle).then(|| self.end())
    }

    /// Ends the session. Returns whether it was open.
    pub(super) fn end(&mut self) -> bool {
        let was_open = self.is_open();
        self.state = SessionState::Idle;
        (self.control, self.bulk, self.bulk_requested) = (None, None, false);
        was_open
    }

    /// Returns the connection that carries `class`.
    pub(super) fn connection_for(&self, class: Class) -> Option<ConnectionId> {
        match class {
            Class::Control => self.control,
            Class::Bulk | Class::Background => self.bulk,
        }
    }

    /// Moves the bulk classes to their own connection if one is available.
    fn assign_bulk(&mut self, opens: &mut StreamsToOpen) {
        if self.state != SessionState::Open {
            return;
        }
        let next = match self.bulk {
            Some(bulk) if self.bulk != self.control || !self.chooses => Some(bulk),
            Some(_) | None => self.other_than(self.control).or(self.control),
        };
        if self.bulk == next && self.bulk_requested {
            return;
        }
        self.bulk = next;
        self.bulk_requested = true;
        opens.extend(next.into_iter().flat_map(|id| BULK_CLASSES.map(|class| (id, class))));
    }

    fn other_than(&self, other: Option<ConnectionId>) -> Option<ConnectionId> {
        self.fresh().map(|link| link.id).find(|id| Some(*id) != other)
    }

    /// Returns the connections that are not stale.
    fn fresh(&self) -> impl Iterator<Item = &Connection> {
        self.links.iter().filter(|link| !self.stale.contains(&link.id))
    }

    /// Assigns a connection to control traffic if it has none. It avoids the bulk connection if
    /// possible, and uses `id` if there is no bulk connection.
    fn replace_control(&mut self, id: ConnectionId, opens: &mut StreamsToOpen) {
        if self.control.is_none() && self.state != SessionState::Idle {
            let apart = self.bulk.map(|bulk| self.other_than(Some(bulk)).unwrap_or(bulk));
            let next = apart.unwrap_or(id);
            self.control = Some(next);
            opens.push((next, Class::Control));
        }
    }

    fn since(&self, id: Option<ConnectionId>) -> Option<Instant> {
        self.links.iter().find(|link| Some(link.id) == id).map(|link| link.since)
    }

    /// Returns whether an inbound stream on `id` shows that the peer restarted.
    fn has_restarted(&self, id: ConnectionId, class: Class) -> bool {
        match (self.since(Some(id)), self.since(self.connection_for(class))) {
            (Some(new), Some(old)) => old + RESTART_GAP <= new,
            _ => false,
        }
    }

    /// Marks the connections that are much older than `id` as stale.
    fn mark_stale_before(&mut self, id: ConnectionId) {
        let Some(new) = self.since(Some(id)) else { return };
        let old = self.links.iter().filter(|link| link.since + RESTART_GAP <= new);
        self.stale.extend(old.map(|link| link.id));
        // The old process is gone, so even classes that have already moved get no more responses.
        self.interrupted.extend(Class::ALL);
        self.control = self.control.filter(|id| !self.stale.contains(id));
        self.bulk = self.bulk.filter(|id| !self.stale.contains(id));
    }

    /// Returns the address for a second connection if one is due. The side that dialled the first
    /// connection dials it, because that side knows a working address.
    pub(super) fn second_dial_address(&self, now: Instant) -> Option<&Multiaddr> {
        let mut fresh = self.fresh();
        match (fresh.next(), fresh.next()) {
            (Some(only), None) if self.is_open() && self.dialling.is_none() && now >= self.due => {
                only.dialled.as_ref()
            }
            _ => None,
        }
    }

    /// Records the dial of a second connection.
    pub(super) fn record_dial(&mut self, id: ConnectionId) {
        self.dialling = Some(id);
    }

    /// Backs off if `id` was the dial of a second connection.
    pub(super) fn failed(&mut self, id: ConnectionId, now: Instant) {
        if self.dialling == Some(id) {
            self.dialling = None;
            self.back_off(now);
        }
    }

    fn back_off(&mut self, now: Instant) {
        self.due = now + self.backoff;
        self.backoff = (self.backoff * 2).min(REDIAL_BACKOFF_MAX);
    }
}

#[cfg(test)]
mod tests;
