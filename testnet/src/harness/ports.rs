//! Ports for nodes: given ones, or ones that are free now.

use std::net::{TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::Context;

/// Tries to find a port that is free for TCP and UDP both.
const TRIES_MAX: u32 = 100;

/// Where ports come from.
#[derive(Debug)]
pub(super) struct Ports {
    source: Source,
    // Held until the daemons are started, so that no port is given twice.
    taken: Vec<(TcpListener, UdpSocket)>,
}

#[derive(Debug)]
enum Source {
    Free,
    /// The next one; none after the last there is.
    Given(Option<u16>),
}

/// Returns a port below those that the system gives to anybody: nodes find theirs free when they come back. None comes twice for long, and
/// other runs begin elsewhere.
fn candidate() -> u16 {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let given = GIVEN.fetch_add(1, Ordering::Relaxed);
    let number = std::process::id().wrapping_mul(4_001).wrapping_add(given);
    u16::try_from(10_000 + number % 22_000).unwrap_or(10_000)
}

impl Ports {
    /// Returns ports from `base` on, or free ones.
    pub(super) fn new(base: Option<u16>) -> Self {
        let source = base.map_or(Source::Free, |port| Source::Given(Some(port)));
        Self { source, taken: Vec::new() }
    }

    /// Returns one more port.
    ///
    /// # Errors
    /// There is none left.
    pub(super) fn take(&mut self) -> anyhow::Result<u16> {
        if let Source::Given(next) = &mut self.source {
            let port = next.context("the port range exceeds 65535; use a lower --base-port")?;
            *next = port.checked_add(1);
            return Ok(port);
        }
        for _ in 0..TRIES_MAX {
            let port = candidate();
            let bound =
                (TcpListener::bind(("127.0.0.1", port)), UdpSocket::bind(("127.0.0.1", port)));
            if let (Ok(tcp), Ok(udp)) = bound {
                self.taken.push((tcp, udp));
                return Ok(port);
            }
        }
        anyhow::bail!("no port is free for both TCP and UDP")
    }
}

/// Returns ports that are free now.
#[cfg(feature = "fault-tests")]
pub(crate) fn free_ports(count: usize) -> anyhow::Result<Vec<u16>> {
    let mut ports = Ports::new(None);
    (0..count).map(|_| ports.take()).collect()
}
