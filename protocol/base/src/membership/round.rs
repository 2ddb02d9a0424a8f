//! Runs the gossip rounds of a [`Membership`]: chooses the targets, and the entries that fit in a
//! message.

use core::ops::Bound;
use std::collections::BTreeSet;

use super::interface::Output;
use super::machine::Membership;
use super::table::{Liveness, PEERS_AT_FULL_SPEED, PeerInfo, scaled_timeout};
use crate::limits::GOSSIP_ENTRIES_MAX;
use crate::wire::{GossipEntry, Notice};
use crate::{Instant, PeerId};
use core::time::Duration;

/// Entries per message that rotate through the whole table, so that every peer is gossiped
/// regularly however many updates there are.
const ROTATING_ENTRIES: usize = 10;
/// Entries per message for recent updates. The first entry is always the sender's own.
const FRESH_ENTRIES: usize = GOSSIP_ENTRIES_MAX - 1 - ROTATING_ENTRIES;

/// Messages used to send the whole table to a new peer. This bounds the traffic that one request
/// can cause. Beyond a thousand peers, later rounds supply the rest.
const FULL_TABLE_MESSAGES_MAX: usize = 26;

/// One round in this many also contacts a dead peer, so that partitions heal. That costs one small
/// message or dial every two seconds.
const DEAD_TRIED_ONE_IN: u64 = 4;

/// The rounds that a large cluster runs within the time after which it suspects a peer. Counters reach
/// every peer in about half as many.
const ROUNDS_BEFORE_SUSPICION: u32 = 12;

impl Membership {
    /// Returns the time between rounds. Counters cover every member, so their rounds can slow down as
    /// the timeouts grow with the cluster. That bounds the bytes that a peer sends per second.
    fn interval(&self) -> Duration {
        let members = self.table.records.len();
        if !self.uses_counters() || members <= PEERS_AT_FULL_SPEED {
            return self.config.interval;
        }
        let suspect_after = scaled_timeout(self.config.suspect_after, members);
        self.config.interval.max(suspect_after / ROUNDS_BEFORE_SUSPICION)
    }

    /// Updates every peer's liveness and gossips to a few, if a round is due.
    pub(super) fn tick(&mut self, now: Instant, out: &mut Vec<Output>) {
        if now < self.round_at {
            return;
        }
        let interval = self.interval().max(Duration::from_millis(1));
        if let Some(last) = self.last_round {
            // Time in which this peer was suspended does not count as silence of the others.
            let lost = now.since(last).saturating_sub(interval * 2);
            self.table.discount_silence(now, lost);
        }
        self.last_round = Some(now);
        // Add 10% jitter, so that peers that started together do not gossip in lockstep.
        let tenth = u64::try_from(interval.as_nanos() / 10).unwrap_or(0);
        let jitter = Duration::from_nanos(self.prng.below(2 * tenth));
        self.round_at = now.after(interval * 9 / 10 + jitter);

        if let Some(record) = self.table.records.get_mut(&self.own) {
            record.info.heartbeat = record.info.heartbeat.saturating_add(1);
        }
        let mut changed = Vec::new();
        let forgets = self.listed.is_none();
        if self.table.update_liveness(now, &self.config, self.own, forgets, &mut changed) {
            out.push(Output::TopologyChanged);
        }
        out.extend(changed.into_iter().map(|peer| Output::Changed { peer }));

        let targets = self.targets();
        let entries = (!self.uses_counters()).then(|| self.select(now, targets.len()));
        for (index, to) in targets.into_iter().enumerate() {
            let is_unidentified = self.unidentified.contains(&to);
            let is_connected = self.table.records.get(&to).is_some_and(|record| record.connected);
            // Request one response per round, so that updates also travel the other way.
            let answer = index == 0 || is_unidentified;
            if !is_unidentified && !is_connected {
                self.dial(now, to, out);
            } else if let Some(entries) = entries.clone() {
                out.push(Output::Send { to, notice: Notice::Gossip { entries, answer } });
            } else {
                self.send_counters(to, answer);
            }
        }
    }

    /// Chooses the random targets of this round.
    fn targets(&mut self) -> Vec<PeerId> {
        let mut near = Vec::new();
        let mut dead = Vec::new();
        for (id, record) in &self.table.records {
            match record.info.liveness {
                Liveness::Alive | Liveness::Suspect if *id != self.own => near.push(*id),
                Liveness::Dead => dead.push(*id),
                Liveness::Alive | Liveness::Suspect | Liveness::Left => {}
            }
        }
        let mut targets = Vec::new();
        for _ in 0..self.config.fanout {
            let Some(index) = self.prng.index(near.len()) else { break };
            targets.push(near.swap_remove(index));
        }
        if self.prng.chance(1, DEAD_TRIED_ONE_IN) {
            targets.extend(self.prng.index(dead.len()).and_then(|index| dead.get(index)));
        }
        let unidentified = self.unidentified.iter().copied().filter(|peer| self.may_gossip(*peer));
        let unidentified: Vec<PeerId> = unidentified.collect();
        targets
            .extend(self.prng.index(unidentified.len()).and_then(|index| unidentified.get(index)));
        targets
    }

    /// Returns the entries for a message to `copies` peers: this peer, then the updates sent least
    /// often, then the next peers in rotation.
    pub(super) fn select(&mut self, now: Instant, copies: usize) -> Vec<GossipEntry> {
        let mut ranked: Vec<(u32, u64, PeerId)> = Vec::with_capacity(self.table.records.len());
        for (id, record) in &self.table.records {
            if *id != self.own && record.is_gossiped(now, &self.config) {
                ranked.push((record.times_sent, self.prng.next_u64(), *id));
            }
        }
        if ranked.len() > FRESH_ENTRIES + ROTATING_ENTRIES {
            ranked.select_nth_unstable(FRESH_ENTRIES);
            ranked.truncate(FRESH_ENTRIES);
            let fresh: BTreeSet<PeerId> = ranked.iter().map(|(_, _, id)| *id).collect();
            for id in self.walk(now, &fresh) {
                self.cursor = Some(id);
                ranked.push((0, 0, id));
            }
        }
        let copies = u32::try_from(copies).unwrap_or(u32::MAX);
        let mut entries = vec![self.own_info().to_entry()];
        for (_, _, id) in ranked {
            if let Some(record) = self.table.records.get_mut(&id) {
                record.times_sent = record.times_sent.saturating_add(copies);
                entries.push(record.info.to_entry());
            }
        }
        entries
    }

    /// Returns the next peers in rotation that are not in `without`.
    fn walk(&self, now: Instant, without: &BTreeSet<PeerId>) -> Vec<PeerId> {
        let records = &self.table.records;
        let (behind, ahead) = match self.cursor {
            Some(cursor) => (
                records.range(..=cursor),
                records.range((Bound::Excluded(cursor), Bound::Unbounded)),
            ),
            None => (records.range(..), records.range(..)),
        };
        ahead
            .chain(behind)
            .filter(|(id, record)| **id != self.own && record.is_gossiped(now, &self.config))
            .map(|(id, _)| *id)
            .filter(|id| !without.contains(id))
            .take(ROTATING_ENTRIES)
            .collect()
    }

    /// Sends the whole table to a new or restarted peer.
    pub(super) fn send_full_table(&self, now: Instant, to: PeerId, out: &mut Vec<Output>) {
        let own = self.own_info().to_entry();
        let others: Vec<&PeerInfo> = self
            .table
            .records
            .values()
            .filter(|record| record.info.id != self.own && record.is_gossiped(now, &self.config))
            .map(|record| &record.info)
            .collect();
        for some in others.chunks(GOSSIP_ENTRIES_MAX - 1).take(FULL_TABLE_MESSAGES_MAX) {
            let others = some.iter().map(|info| info.to_entry());
            let entries = core::iter::once(own.clone()).chain(others).collect();
            out.push(Output::Send { to, notice: Notice::Gossip { entries, answer: false } });
        }
    }
}
