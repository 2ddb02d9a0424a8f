//! Sizes of the messages that spread catalog heads, measured by encoding real ones.
//!
//! Transport overhead is excluded. Yamux, TLS and TCP add about 90 bytes per message.

use std::collections::BTreeSet;

use anyhow::Context as _;
use bytes::Bytes;
use protocol_base::format::Blob;
use protocol_base::limits::HEADS_PER_RESPONSE_MAX;
use protocol_base::{Instant, PeerId, Prng, WallTime};
use protocol_federation::catalog::{
    CatalogRegistry, CatalogVersion, ClusterKey, Head, Heads, OverlayRequest, OverlayResponse,
    RegistryLimits,
};
use protocol_metadata::metadata::DisplayName;

use super::network::MEMBERS;

/// Gossipsub framing per message: length prefixes and the topic.
const FRAME_BYTES: usize = 26;

/// Fixed size of an `IHAVE` or `IWANT` message.
const HINT_BYTES: usize = 26;
/// Size of each message ID in an `IHAVE` or `IWANT`, including its length prefix.
const ID_BYTES: usize = 34;

/// Polls are measured for up to this many differing heads, and extrapolated linearly beyond that.
const DIFFERING_HEADS_MAX: usize = 4;

/// Issue time of the first head.
const FIRST_ISSUED_MS: u64 = 1_800_000_000_000;

/// Message sizes in bytes.
#[derive(Clone, Debug)]
pub(super) struct MessageSizes {
    /// One head, including framing.
    pub(super) head: f64,
    /// A poll and its responses, indexed by the number of differing heads.
    polls: Vec<f64>,
}

impl MessageSizes {
    /// Measures the sizes for a network of `clusters` clusters.
    pub(super) fn measure(clusters: u32) -> anyhow::Result<Self> {
        let heads: Vec<Bytes> = (0..clusters).map(head).collect::<anyhow::Result<_>>()?;
        // A peer stores no head for its own cluster.
        let other = stored_heads(2, &heads);
        let poll_size =
            |differing: usize| poll(&stored_heads(1, &heads[..heads.len() - differing]), &other);
        let polls = (0..=DIFFERING_HEADS_MAX.min(heads.len() - 1))
            .map(poll_size)
            .collect::<anyhow::Result<_>>();
        let head = heads.first().context("no cluster")?.len() + FRAME_BYTES;
        Ok(Self { head: head as f64, polls: polls? })
    }

    /// Returns the size of an `IHAVE` or `IWANT` for `heads` heads.
    pub(super) fn hint(&self, heads: usize) -> f64 {
        (HINT_BYTES + heads * ID_BYTES) as f64
    }

    /// Returns the bytes exchanged in polling a peer that has `differing` more heads.
    pub(super) fn poll(&self, differing: usize) -> f64 {
        let last = self.polls.len() - 1;
        self.polls[differing.min(last)] + self.head * differing.saturating_sub(last) as f64
    }
}

fn seed(number: u32) -> [u8; 32] {
    let mut seed = [7; 32];
    seed[..4].copy_from_slice(&number.to_be_bytes());
    seed
}

fn key(cluster: u32) -> ClusterKey {
    ClusterKey::from_seed(seed(cluster))
}

/// Returns a signed head whose contacts have public IP addresses.
fn head(cluster: u32) -> anyhow::Result<Bytes> {
    let key = key(cluster);
    let contact = |member: u32| {
        let peer = PeerId::from_public_key(seed(cluster << 8 | member));
        format!("/ip4/203.0.113.{member}/tcp/4779/p2p/{peer}")
    };
    let head = Head {
        key: key.public(),
        name: DisplayName::new("somewhere").context("invalid name")?,
        version: CatalogVersion { epoch: 1, sequence: 10_000 },
        entries: 10_000,
        peers: MEMBERS,
        contacts: (1..=MEMBERS).map(contact).collect(),
        issued: WallTime::from_unix_millis(FIRST_ISSUED_MS + u64::from(cluster) * 2_700),
    };
    Ok(head.sign(&key)?)
}

/// Returns the heads that a peer of cluster `own` stores after receiving `heads`.
fn stored_heads(own: u32, heads: &[Bytes]) -> Heads {
    let mut registry = CatalogRegistry::new(RegistryLimits {
        own: key(own).public().cluster(),
        clusters: heads.len() + 1,
        entries_of_one: 1,
        entries: 1,
        allowed: BTreeSet::new(),
        blocked: BTreeSet::new(),
    });
    for (at, head) in (0..).zip(heads) {
        // Space the heads out to stay under the rate limit.
        let now = Instant::from_millis(1_000 * at);
        registry.on_gossiped_head(
            now,
            WallTime::from_unix_millis(FIRST_ISSUED_MS + at * 2_700),
            head,
        );
    }
    registry.all_heads()
}

/// Runs a poll of `other` by `one`. Returns the total size of the requests and responses.
fn poll(one: &Heads, other: &Heads) -> anyhow::Result<f64> {
    let (mut comparison, mut message) = one.compare()?;
    let mut bytes = 0;
    loop {
        let response = other.answer(&message)?;
        bytes += OverlayRequest::CompareHeads { message }.encode()?.len();
        bytes += OverlayResponse::Compared(response.clone()).encode()?.len();
        match comparison.step(&response, HEADS_PER_RESPONSE_MAX)? {
            Some(next) => message = next,
            None => break,
        }
    }
    let clusters = one.missed(&comparison.differs(), &mut Prng::new(1));
    // The response also carries the head of the responding cluster.
    let heads_sent = other.told(&clusters).into_iter().chain([head(0)?]).map(Blob).collect();
    bytes += OverlayRequest::HeadsOf { clusters }.encode()?.len()
        + OverlayResponse::Heads(heads_sent).encode()?.len();
    Ok(bytes as f64)
}

#[cfg(test)]
mod tests {
    use super::MessageSizes;

    #[test]
    fn poll_size_grows_with_differing_heads() {
        let sizes = MessageSizes::measure(300).unwrap();
        assert!((300.0..700.0).contains(&sizes.head), "{sizes:?}");
        assert!(sizes.polls.is_sorted() && sizes.poll(0) < 2_000.0, "{sizes:?}");
        assert!(sizes.poll(50) > 40.0 * sizes.head && sizes.hint(2) > sizes.hint(1));
    }
}
