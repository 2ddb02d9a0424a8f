//! The short form of gossip, which carries only what changes in every round.
//!
//! A *stamp* stands for the rest of a member's entry: its id, incarnation and addresses. Names, zones
//! and capacities come from the member list. A receiver that knows a stamp applies its counters.
//! Otherwise one side has missed a change, and the two exchange whole entries.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::interface::Output;
use super::machine::Membership;
use super::table::{Liveness, PeerInfo};
use crate::format::{FormatError, append, decode};
use crate::limits::SUPPORTED_PEERS_MAX;
use crate::wire::Notice;
use crate::{Instant, PeerId};

const NAME: &str = "gossip counters";

/// A stamp and two varints for each member, and a header.
const BYTES_MAX: usize = SUPPORTED_PEERS_MAX * 28 + 16;

/// The counters of the members that the sender does not consider dead, itself included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Whether the receiver should gossip in return.
    answer: bool,
    members: Vec<Counter>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Counter {
    stamp: [u8; 8],
    heartbeat: u64,
    used_bytes: u64,
}

impl Counters {
    /// Counters travel as a [`crate::wire::Message::Work`] that starts with these bytes, because
    /// they have no message type of their own.
    pub const PREFIX: &[u8] = &[1, 143];

    /// Encodes the counters, after [`Self::PREFIX`].
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        let mut bytes = Self::PREFIX.to_vec();
        append(&mut bytes, crate::format::FORMAT_VERSION, NAME, self, BYTES_MAX)?;
        Ok(bytes.into())
    }

    /// Decodes the bytes that follow [`Self::PREFIX`].
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode(NAME, bytes, BYTES_MAX)
    }
}

fn stamp(info: &PeerInfo) -> [u8; 8] {
    let mut stamp =
        twox_hash::XxHash3_64::oneshot_with_seed(info.incarnation, info.id.public_key());
    for address in &info.addresses {
        stamp = twox_hash::XxHash3_64::oneshot_with_seed(stamp, address.as_bytes());
    }
    stamp.to_be_bytes()
}

impl Membership {
    /// Returns the counters to send, like [`Output::Send`]. Call it after each input.
    pub fn take_counters(&mut self) -> Vec<(PeerId, Counters)> {
        core::mem::take(&mut self.counters)
    }

    /// Returns whether rounds send counters.
    pub(super) fn uses_counters(&self) -> bool {
        self.listed.is_some() && self.table.records.len() <= SUPPORTED_PEERS_MAX
    }

    pub(super) fn send_counters(&mut self, to: PeerId, answer: bool) {
        let members = self.peers().filter(|info| info.liveness < Liveness::Dead).map(|info| {
            Counter { stamp: stamp(info), heartbeat: info.heartbeat, used_bytes: info.used_bytes }
        });
        let counters = Counters { answer, members: members.collect() };
        self.counters.push((to, counters));
    }

    /// Handles counters from the authenticated peer `from`. Cost: O(peers · log peers).
    pub fn on_counters(
        &mut self,
        now: Instant,
        from: PeerId,
        counters: &Counters,
        out: &mut Vec<Output>,
    ) {
        if from == self.own || !self.may_gossip(from) {
            return;
        }
        let records = self.table.records.values_mut();
        let mut records: BTreeMap<_, _> = records.map(|it| (stamp(&it.info), it)).collect();
        let mut needs_entries = false;
        for counter in &counters.members {
            let Some(record) = records.get_mut(&counter.stamp) else {
                needs_entries = true;
                continue;
            };
            let info = &mut record.info;
            if counter.heartbeat <= info.heartbeat || info.liveness == Liveness::Left {
                continue;
            }
            if info.id == self.own {
                // This peer did not produce that heartbeat, and refutes it once it has the entry.
                needs_entries = true;
                continue;
            }
            (info.heartbeat, info.used_bytes) = (counter.heartbeat, counter.used_bytes);
            record.heard = now;
            if info.set_liveness(Liveness::Alive, now) {
                out.push(Output::Changed { peer: info.id });
            }
        }
        if needs_entries || (counters.answer && !self.uses_counters()) {
            let notice = Notice::Gossip { entries: self.select(now, 1), answer: needs_entries };
            out.push(Output::Send { to: from, notice });
        } else if counters.answer {
            self.send_counters(from, false);
        }
    }
}
