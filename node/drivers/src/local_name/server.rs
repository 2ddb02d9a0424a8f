//! Connects the responders to sockets and the clock, and follows changes of the interfaces.
#![expect(clippy::disallowed_methods, reason = "a driver, which is not simulated")]

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use futures::future::{join_all, select_all};
use protocol_api::LocalNames;
use protocol_base::{Instant, Prng};
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::link::{Link, LinkSocket};
use super::packet::{Candidate, GROUP, HostName, HostRecords, NameEvent, PACKET_BYTES_MAX};
use super::rank::Rank;
use super::responder::{Datagram, NameRole, PROBE_INTERVAL, Responder, Rival};

/// How often the server lists the interfaces and reopens failed sockets.
const SCAN_INTERVAL: Duration = Duration::from_secs(3);

/// The queries that [`is_taken`] sends. They outlast an owner's rate limit and a takeover.
const AVAILABILITY_QUERIES: usize = 6;

/// The names to serve, and the peer that serves them.
#[derive(Debug)]
pub struct LocalNameSettings {
    pub names: LocalNames,
    pub cluster_id: String,
    pub peer_id: String,
    /// The address to which the HTTP listener is bound.
    pub http: IpAddr,
    /// Seeds the jitter of timers.
    pub seed: u64,
}

/// The state of the cluster's names on this peer's links, whichever member answers for them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalNameStatus {
    /// The name that leads to the cluster.
    pub name: Option<String>,
    /// Why the preferred name does not work on some link, and what to do.
    pub problem: Option<String>,
}

/// Serves both names until `stop` is cancelled, and calls `report` whenever the status changes.
pub async fn serve(
    settings: LocalNameSettings,
    mut rank: watch::Receiver<Rank>,
    mut report: impl FnMut(LocalNameStatus),
    stop: CancellationToken,
) {
    let origin = tokio::time::Instant::now();
    let prng = Prng::new(settings.seed);
    let mut server = NameServer { settings, prng, links: Vec::new(), scan_problem: None };
    let mut buffer = vec![0; PACKET_BYTES_MAX];
    let mut next_scan = Instant::ZERO;
    let mut reported = None;
    while !stop.is_cancelled() {
        let now = Instant::ZERO.after(origin.elapsed());
        if now >= next_scan {
            server.scan(now);
            next_scan = now.after(SCAN_INTERVAL);
        }
        let current_rank = *rank.borrow_and_update();
        for link in &mut server.links {
            link.step(current_rank, &mut buffer, now);
        }
        if let Some(status) = server.status()
            && reported.as_ref() != Some(&status)
        {
            reported = Some(status.clone());
            report(status);
        }
        let deadline =
            server.responders().filter_map(Responder::next_deadline).fold(next_scan, Instant::min);
        tokio::select! {
            biased; // the next iteration handles every kind of event
            () = stop.cancelled() => {}
            Ok(()) = rank.changed() => {}
            () = sleep(deadline.since(now)) => {}
            // A socket that is always readable must not starve other tasks.
            Ok(()) = server.readable() => yield_now().await,
        }
    }
    for ServedLink { socket, preferred, unique, .. } in server.links {
        for goodbye in [preferred, unique].into_iter().filter_map(Responder::stop) {
            // If the goodbye is lost, a standby takes over at the next query.
            socket.send(&goodbye).ok();
        }
    }
}

/// Returns whether any host or cluster on this machine's links uses `name`, such as `home.local`.
///
/// # Errors
/// The name is invalid, or multicast fails on every link.
pub async fn is_taken(name: &str) -> io::Result<bool> {
    let name = HostName::new(name)?;
    let links = Link::list(Ipv4Addr::UNSPECIFIED.into())?;
    let mut checks = Vec::new();
    for link in &links {
        checks.push(is_taken_on(link, &name));
    }
    let outcomes = join_all(checks).await;
    // An answer outweighs silence, which outweighs an error.
    outcomes.into_iter().max_by_key(|it| it.as_ref().ok().copied()).unwrap_or(Ok(false))
}

async fn is_taken_on(link: &Link, name: &HostName) -> io::Result<bool> {
    let socket = LinkSocket::open(link)?;
    for _ in 0..AVAILABILITY_QUERIES {
        socket.send(&Datagram { destination: GROUP, message: name.query() })?;
        if let Ok(outcome) = timeout(PROBE_INTERVAL, wait_for_claim(&socket, name)).await {
            return outcome.map(|()| true);
        }
    }
    Ok(false)
}

async fn wait_for_claim(socket: &LinkSocket, name: &HostName) -> io::Result<()> {
    let mut buffer = vec![0; PACKET_BYTES_MAX];
    loop {
        socket.readable().await?;
        let received = socket.try_receive(&mut buffer);
        match received.and_then(|(packet, source)| name.interpret(packet, source)) {
            Some(NameEvent::HostClaim | NameEvent::Probe(_) | NameEvent::Announcement(_)) => {
                return Ok(());
            }
            Some(NameEvent::Lookup(_) | NameEvent::Goodbye(_)) | None => yield_now().await,
        }
    }
}

struct ServedLink {
    socket: LinkSocket,
    preferred: Responder,
    unique: Responder,
    /// Set when a multicast fails. The next scan then reopens the link.
    problem: Option<String>,
}

impl ServedLink {
    /// Handles at most one packet, so that a busy link cannot delay the others.
    fn step(&mut self, rank: Rank, buffer: &mut [u8], now: Instant) {
        let received = self.socket.try_receive(buffer);
        for responder in [&mut self.preferred, &mut self.unique] {
            responder.set_rank(rank, now);
            if let Some((packet, source)) = received {
                responder.receive(packet, source, now);
            }
            for datagram in responder.poll(now) {
                // A failed unicast concerns only one client.
                if let Err(error) = self.socket.send(&datagram)
                    && datagram.destination == GROUP
                {
                    self.problem = Some(describe_failure(&self.socket.link, &error));
                }
            }
        }
    }
}

struct NameServer {
    settings: LocalNameSettings,
    prng: Prng,
    links: Vec<ServedLink>,
    scan_problem: Option<String>,
}

impl NameServer {
    fn scan(&mut self, now: Instant) {
        let found = match Link::list(self.settings.http) {
            Ok(found) => found,
            Err(error) => {
                self.scan_problem = Some(format!("cannot list the network interfaces: {error}"));
                return;
            }
        };
        self.scan_problem = found.is_empty().then(|| {
            "HTTP does not listen on an IPv4 LAN; check the network and --http, or set local-name to false".to_owned()
        });
        self.links.retain(|it| it.problem.is_none() && found.contains(&it.socket.link));
        for link in found {
            if self.links.iter().any(|it| it.socket.link == link) {
                continue;
            }
            match self.open(&link, now) {
                Ok(served) => self.links.push(served),
                Err(error) => self.scan_problem = Some(describe_failure(&link, &error)),
            }
        }
    }

    fn open(&mut self, link: &Link, now: Instant) -> io::Result<ServedLink> {
        let LocalNameSettings { names, cluster_id, peer_id, .. } = &self.settings;
        let mut responder = |name: HostName| {
            let candidate =
                Candidate { cluster: cluster_id.clone(), peer: peer_id.clone(), score: 0 };
            let records = HostRecords { name, address: link.address, candidate };
            Responder::new(records, self.prng.fork(), now)
        };
        Ok(ServedLink {
            socket: LinkSocket::open(link)?,
            preferred: responder(HostName::new(&names.preferred)?),
            unique: responder(HostName::new(&names.unique)?),
            problem: None,
        })
    }

    fn responders(&self) -> impl Iterator<Item = &Responder> {
        self.links.iter().flat_map(|link| [&link.preferred, &link.unique])
    }

    async fn readable(&self) -> io::Result<()> {
        let mut sockets = Vec::new();
        for link in &self.links {
            sockets.push(Box::pin(link.socket.readable()));
        }
        if sockets.is_empty() {
            return std::future::pending().await;
        }
        select_all(sockets).await.0
    }

    /// Returns `None` while the outcome of a probe is unknown.
    fn status(&self) -> Option<LocalNameStatus> {
        if self.responders().any(|it| matches!(it.role(), NameRole::Probing { .. })) {
            return None;
        }
        let names = &self.settings.names;
        let conflict = self.links.iter().find_map(|link| {
            let NameRole::Blocked { rival, .. } = link.preferred.role() else { return None };
            Some(describe_conflict(names, rival))
        });
        let name = if self.links.iter().all(|link| link.problem.is_some()) {
            None
        } else if conflict.is_none() {
            Some(names.preferred.clone())
        } else {
            self.links.iter().all(|link| link.unique.is_held()).then(|| names.unique.clone())
        };
        let problem = conflict
            .or_else(|| self.scan_problem.clone())
            .or_else(|| self.links.iter().find_map(|link| link.problem.clone()));
        Some(LocalNameStatus { name, problem })
    }
}

fn describe_conflict(names: &LocalNames, rival: Rival) -> String {
    let LocalNames { preferred, unique } = names;
    match rival {
        Rival::Host(address) => {
            format!("the machine at {address} is named {preferred}; rename it, or use {unique}")
        }
        Rival::Cluster(address) => {
            format!("another cluster, at {address}, is named {preferred}; use {unique}")
        }
    }
}

fn describe_failure(link: &Link, error: &io::Error) -> String {
    format!(
        "cannot use multicast DNS on {}: {error}; check that no firewall blocks UDP port 5353 and no program reserves it",
        link.interface
    )
}
