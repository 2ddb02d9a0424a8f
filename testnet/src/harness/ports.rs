//! Allocates ports for nodes, either sequentially from a base port or from those that are free.

use std::net::{TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::Context;

/// Attempts to find a port that is free for both TCP and UDP.
const TRIES_MAX: u32 = 100;

/// A port allocator.
#[derive(Debug)]
pub(super) struct Ports {
    source: Source,
    // Kept bound until the daemons start, so that no port is allocated twice.
    taken: Vec<(TcpListener, UdpSocket)>,
}

#[derive(Debug)]
enum Source {
    Free,
    /// The next port, or `None` after 65535.
    Given(Option<u16>),
}

/// Returns a port below the ephemeral range, so that it is still free when its node restarts. Ports
/// are reused only after the whole range, and each process starts at a different offset.
fn candidate() -> u16 {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let given = GIVEN.fetch_add(1, Ordering::Relaxed);
    let number = std::process::id().wrapping_mul(4_001).wrapping_add(given);
    u16::try_from(10_000 + number % 22_000).unwrap_or(10_000)
}

impl Ports {
    pub(super) fn new(base: Option<u16>) -> Self {
        let source = base.map_or(Source::Free, |port| Source::Given(Some(port)));
        Self { source, taken: Vec::new() }
    }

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
