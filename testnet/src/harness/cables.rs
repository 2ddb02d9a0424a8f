//! Virtual links that let tests partition, throttle and delay nodes.
//!
//! Each node runs in its own network namespace with two veth links: one to the peer bridge and one
//! to the client bridge. A partition affects only the first, so clients still reach the node.
//!
//! The bridges live in the private namespace that [`enter`] creates. The host's network is never
//! changed, and everything disappears when the processes exit.

#[cfg(feature = "benchmarks")]
mod shaped;
mod sites;

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde::{Deserialize, Serialize};

use super::wan::{Emulator, WanLink};
#[cfg(feature = "benchmarks")]
pub(crate) use shaped::{ShapedNetwork, Traffic};
pub use sites::{Nat, Site};

/// Set in the environment of a process that [`enter`] has re-executed.
const ENTERED: &str = "TESTNET_OWN_NETWORK";

/// The bridges for peer traffic, for partitioned peers and for client traffic.
const PEERS: &str = "peers";
const PARTITIONED: &str = "exile";
const CLIENTS: &str = "clients";

/// Interface names inside a node's namespace.
const PEER_END: &str = "peer";
const CLIENT_END: &str = "client";

/// Every node has its own address, so all use the same ports.
pub(super) const PEER_PORT: u16 = 4779;
pub(super) const HTTP_PORT: u16 = 4780;

/// The addresses of the emulators on the peer bridge: one for WAN links, and one for a delayed node.
const WAN_ROUTER: &str = "10.47.0.254";
const DELAY_ROUTER: &str = "10.47.0.253";

/// Limited by the /24 address range.
const NODES_MAX: u8 = 200;

/// A handle to one node's network namespace and links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cable {
    /// The host part of the node's addresses, starting at 1.
    number: u8,
    /// The process that keeps the namespace alive.
    holder: u32,
}

impl Cable {
    pub(crate) fn peer_address(self) -> String {
        format!("10.47.0.{}", self.number)
    }

    pub(super) fn client_address(self) -> String {
        format!("10.48.0.{}", self.number)
    }

    /// Runs `work` in the node's namespace, passing it the peer address.
    pub(crate) fn within<T: Send>(
        self,
        work: impl FnOnce(Ipv4Addr) -> io::Result<T> + Send,
    ) -> anyhow::Result<T> {
        let address = self.peer_address().parse()?;
        in_namespace(self.holder, || work(address))
    }

    /// Routes the node's peer traffic through an emulator, one packet at a time, or else directly.
    fn route_through(self, router: Option<&str>) -> anyhow::Result<()> {
        let segments = if router.is_some() { "1" } else { "65535" };
        inside(self.holder, "ip", &["link", "set", PEER_END, "gso_max_segs", segments])?;
        let mut route = vec!["route", "replace", "10.47.0.0/24", "dev", PEER_END];
        route.extend(router.into_iter().flat_map(|router| ["via", router, "onlink"]));
        inside(self.holder, "ip", &route)
    }

    /// Builds a command that runs `program` in the node's namespace.
    pub(crate) fn command(self, program: &std::path::Path) -> Command {
        let mut command = nsenter(self.holder);
        command.arg(program);
        command
    }
}

/// Owns the bridges and the nodes' namespaces. Dropping it destroys the namespaces.
#[derive(Debug, Default)]
pub(super) struct Cables {
    // Each holder exits when its stdin closes, so none outlives this process, even after a crash.
    holders: Vec<Child>,
    laid: u8,
    /// The number of the node that can be delayed, and its emulator.
    delayed: Option<(u8, Emulator)>,
    wan: Option<Emulator>,
    /// Existing namespaces for the next nodes, in reverse order.
    prepared: Vec<Cable>,
}

impl Cables {
    /// Creates the bridges. `delayed` is the index of the node that [`Self::delay`] accepts. Fails
    /// outside a private network namespace.
    pub(super) fn new(delayed: Option<u8>) -> anyhow::Result<Self> {
        ensure!(has_entered(), "virtual links require a private network namespace");
        for switch in [PEERS, PARTITIONED, CLIENTS] {
            // Remove the unused bridge that an earlier network may have left.
            drop(ip(&["link", "del", switch]));
            ip(&["link", "add", switch, "type", "bridge"])?;
            ip(&["link", "set", switch, "up"])?;
        }
        ip(&["addr", "add", "10.48.0.254/24", "dev", CLIENTS])?;
        let mut cables = Self::default();
        if let Some(index) = delayed {
            let link = WanLink { round_trip: Duration::ZERO, bits_per_second: u64::MAX };
            let emulator = cables.add_emulator("delay", DELAY_ROUTER, link)?;
            cables.delayed = Some((index.saturating_add(1), emulator));
        }
        Ok(cables)
    }

    /// Creates the namespace and links of one more node.
    pub(super) fn add_node(&mut self) -> anyhow::Result<Cable> {
        if let Some(cable) = self.prepared.pop() {
            return Ok(cable);
        }
        let number = self.laid.saturating_add(1);
        ensure!(number <= NODES_MAX, "virtual links support at most {NODES_MAX} nodes");
        self.laid = number;
        let cable = Cable { number, holder: self.namespace()? };
        connect((&format!("p{number}"), PEERS), (cable.holder, PEER_END), &cable.peer_address())?;
        let client = cable.client_address();
        connect((&format!("c{number}"), CLIENTS), (cable.holder, CLIENT_END), &client)?;
        if self.wan.is_some() {
            cable.route_through(Some(WAN_ROUTER))?;
        }
        Ok(cable)
    }

    /// Puts the nodes in `laid`, and all later ones, behind emulated WAN links.
    pub(super) fn emulate_wan(&mut self, link: WanLink, laid: &[Cable]) -> anyhow::Result<()> {
        ensure!(self.wan.is_none(), "the network already has WAN links");
        self.wan = Some(self.add_emulator("wan", WAN_ROUTER, link)?);
        laid.iter().try_for_each(|cable| cable.route_through(Some(WAN_ROUTER)))
    }

    fn add_emulator(
        &mut self,
        name: &str,
        address: &str,
        link: WanLink,
    ) -> anyhow::Result<Emulator> {
        let router = self.namespace()?;
        connect((name, PEERS), (router, PEER_END), address)?;
        Emulator::start(router, link)
    }

    /// Delays the packets that the node sends to its peers. Without a delay, they bypass the emulator.
    pub(super) fn delay(&self, cable: Cable, delay: Duration) -> anyhow::Result<()> {
        let Some((_, emulator)) = self.delayed.as_ref().filter(|it| it.0 == cable.number) else {
            bail!("node number {} has no emulated link", cable.number)
        };
        emulator.set_round_trip(2 * delay);
        let usual = self.wan.is_some().then_some(WAN_ROUTER);
        cable.route_through(if delay.is_zero() { usual } else { Some(DELAY_ROUTER) })
    }

    /// Creates a namespace and returns the process that keeps it alive.
    fn namespace(&mut self) -> anyhow::Result<u32> {
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "--", "cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = unshare.spawn().context("cannot create a network namespace")?;
        // `cat` echoes only after `unshare` has entered the new namespace.
        let exists = echo(&mut holder);
        let id = holder.id();
        self.holders.push(holder);
        exists.context("the process that holds the network namespace is not running")?;
        inside(id, "ip", &["link", "set", "lo", "up"])?;
        Ok(id)
    }
}

impl Drop for Cables {
    fn drop(&mut self) {
        // Stop the emulators before the namespaces that they run in.
        self.delayed = None;
        self.wan = None;
        for holder in &mut self.holders {
            drop(holder.kill());
            drop(holder.wait());
        }
    }
}

/// Connects a bridge to a namespace with a veth pair, and assigns `address` to the inner end.
fn connect(
    (plug, switch): (&str, &str),
    (holder, end): (u32, &str),
    address: &str,
) -> anyhow::Result<()> {
    let netns = holder.to_string();
    // The interface of an earlier network can outlive it for a moment.
    drop(ip(&["link", "del", plug]));
    ip(&["link", "add", plug, "type", "veth", "peer", "name", end, "netns", &netns])?;
    ip(&["link", "set", plug, "master", switch])?;
    ip(&["link", "set", plug, "up"])?;
    inside(holder, "ip", &["addr", "add", &format!("{address}/24"), "dev", end])?;
    inside(holder, "ip", &["link", "set", end, "up"])
}

/// Limits a node's outgoing peer traffic, or removes the limit if given `None`. The token bucket
/// holds 2 ms of traffic, but at least a few packets, and the queue holds 200 ms.
pub(super) fn limit(cable: Cable, bytes_per_s: Option<u64>) -> anyhow::Result<()> {
    let Some(rate) = bytes_per_s else {
        return inside(cable.holder, "tc", &["qdisc", "del", "dev", PEER_END, "root"]);
    };
    let (bits, burst) = (format!("{}bit", rate * 8), (rate / 500).max(16 << 10).to_string());
    let bucket = ["tbf", "rate", &bits, "burst", &burst, "latency", "200ms"];
    let place = ["qdisc", "replace", "dev", PEER_END, "root"];
    inside(cable.holder, "tc", &[place.as_slice(), &bucket].concat())
}

/// Moves a node to the bridge for partitioned peers, or back to the peer bridge.
pub(super) fn plug(cable: Cable, is_cut: bool) -> anyhow::Result<()> {
    let switch = if is_cut { PARTITIONED } else { PEERS };
    ip(&["link", "set", &format!("p{}", cable.number), "master", switch])
}

fn echo(holder: &mut Child) -> anyhow::Result<()> {
    use io::{Read, Write};
    holder.stdin.as_mut().context("the child process has no standard input")?.write_all(b"?")?;
    let mut answer = [0];
    holder
        .stdout
        .as_mut()
        .context("the child process has no standard output")?
        .read_exact(&mut answer)?;
    Ok(())
}

fn ip(arguments: &[&str]) -> anyhow::Result<()> {
    run_command(Command::new("ip").args(arguments))
        .with_context(|| format!("ip {}", arguments.join(" ")))
}

/// Runs a program in the namespace of process `holder`.
fn inside(holder: u32, program: &str, arguments: &[&str]) -> anyhow::Result<()> {
    run_command(nsenter(holder).arg(program).args(arguments))
        .with_context(|| format!("{program} {}", arguments.join(" ")))
}

/// Runs `work` on a thread in the namespace of process `holder`. Sockets that it opens stay there.
pub(super) fn in_namespace<T: Send>(
    holder: u32,
    work: impl FnOnce() -> io::Result<T> + Send,
) -> anyhow::Result<T> {
    let namespace = File::open(format!("/proc/{holder}/ns/net"))?;
    let enter_and_work = || -> anyhow::Result<T> {
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
            .context("cannot enter a network namespace")?;
        Ok(work()?)
    };
    let joined = std::thread::scope(|scope| scope.spawn(enter_and_work).join());
    joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn nsenter(holder: u32) -> Command {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net=/proc/{holder}/ns/net")).arg("--");
    command
}

fn run_command(command: &mut Command) -> anyhow::Result<()> {
    super::daemon::output_of(command).map(drop)
}

/// Returns whether this process is in a private network namespace, which virtual links require.
#[must_use]
pub fn has_entered() -> bool {
    std::env::var_os(ENTERED).is_some()
}

/// Re-executes this program in private mount and network namespaces, with its own loopback
/// interface.
///
/// Returns if the process is already in one, or if the system forbids it. In the latter case
/// everything except virtual links still works.
pub fn enter() -> anyhow::Result<()> {
    if has_entered() {
        return ip(&["link", "set", "lo", "up"]);
    }
    // An unprivileged user becomes root in a user namespace, which also permits mounts.
    let as_root = ["--mount", "--net"].as_slice();
    let as_user = ["--user", "--map-root-user", "--mount", "--net"].as_slice();
    let kinds = if rustix::process::geteuid().is_root() { as_root } else { as_user };
    let mut trial = Command::new("unshare");
    trial.args(kinds).args(["--", "ip", "link", "add", "trial", "type", "bridge"]);
    let is_allowed = trial.stdout(Stdio::null()).stderr(Stdio::null()).status();
    if !is_allowed.as_ref().is_ok_and(ExitStatus::success) {
        return Ok(());
    }
    let own = std::env::current_exe().context("cannot locate the testnet executable")?;
    let mut again = Command::new("unshare");
    again.args(kinds).arg("--").arg(own).args(std::env::args_os().skip(1)).env(ENTERED, "1");
    Err(again.exec()).context("cannot re-execute testnet in a new network namespace")
}
