//! The record of problems, and of what each receiver was told about them.
//!
//! Counters and stages only grow, so peers can merge their ledgers in any order.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Status;
use crate::doctor::{Concern, Topic};

const FORMAT_VERSION: u8 = 1;

/// The least time between two messages about a growing loss.
const FURTHER_LOSS_PAUSE_MS: u64 = 3_600_000;

/// The most incidents that are kept, because a ledger is part of every statistics response.
pub(super) const INCIDENTS_MAX: usize = 64;

/// The bits of an id in [`Incident::delivered`] that name the receiver, which is a log index.
const RECEIVER_BITS: u32 = 48;

/// Returns the id under which the ledger tracks a receiver, or one of its recipients. Earlier
/// releases ignore a recipient's id, as they do a removed receiver's.
pub(super) fn delivery_id(receiver: u64, recipient: Option<usize>) -> u64 {
    receiver | (recipient.map_or(0, |index| index as u64 + 1) << RECEIVER_BITS)
}

/// The inverse of [`delivery_id`].
pub(super) fn split_id(id: u64) -> (u64, Option<usize>) {
    (id % (1 << RECEIVER_BITS), ((id >> RECEIVER_BITS) as usize).checked_sub(1))
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stage {
    #[default]
    None,
    Warning,
    Failure,
    Over,
}

/// The latest occurrence of a problem.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Incident {
    /// Counts the occurrences, from 1.
    pub(super) episode: u64,
    /// How many occurrences in a row came soon after the previous one.
    pub(super) relapses: u32,
    /// When it began, in Unix milliseconds.
    pub(super) since_ms: u64,
    pub(super) stage: Stage,
    /// Grows while any peer sees the problem, which keeps the others from declaring it over.
    pub(super) sightings: u64,
    /// The cluster's count of lost files when it began.
    pub(super) lost_files: u64,
    /// The name of the affected machine, which may be removed before the last message.
    pub(super) machine: String,
    /// The finding and its remedy.
    pub(super) details: String,
    /// What each receiver has accepted. One that was added after the problem ended has no entry.
    /// A recipient of e-mail has an entry of its own once it has missed a message that others got.
    pub(super) delivered: BTreeMap<u64, Stage>,
}

impl Incident {
    fn merge(&mut self, mut other: Self) {
        if (other.episode, other.stage) > (self.episode, self.stage) {
            std::mem::swap(self, &mut other);
        }
        if other.episode == self.episode {
            self.sightings = self.sightings.max(other.sightings);
            for (receiver, stage) in other.delivered {
                let delivered = self.delivered.entry(receiver).or_default();
                *delivered = stage.max(*delivered);
            }
        }
    }

    /// Returns whether a further loss deserves its own message. Otherwise one lost file that the
    /// owner tolerates would hide all later ones.
    pub(super) fn is_outgrown(&self, topic: &Topic, status: &Status) -> bool {
        topic.concern == Concern::LostFiles
            && status.health.lost_objects > self.lost_files
            && status.time_ms.saturating_sub(self.since_ms) >= FURTHER_LOSS_PAUSE_MS
    }

    /// Records that the stage `sent` was sent to `id`, and which of its recipients missed it.
    pub(super) fn note_delivery(&mut self, id: u64, sent: Stage, missed: &[usize]) {
        let before = self.delivered.insert(id, sent).unwrap_or_default();
        for index in missed {
            self.delivered.entry(delivery_id(id, Some(*index))).or_insert(before);
        }
        for (other, stage) in &mut self.delivered {
            if matches!(split_id(*other), (of, Some(index)) if of == id && !missed.contains(&index))
            {
                *stage = sent;
            }
        }
    }

    /// Returns whether `id` needs a message. A recipient waits while its whole receiver needs one.
    pub(super) fn is_owed_to(&self, id: u64) -> bool {
        let lags = |id| self.delivered.get(&id).is_some_and(|stage| *stage < self.stage);
        let (receiver, recipient) = split_id(id);
        lags(id) && (recipient.is_none() || !lags(receiver))
    }

    fn is_finished(&self) -> bool {
        self.stage == Stage::Over && self.delivered.values().all(|stage| *stage == Stage::Over)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Ledger(pub(super) BTreeMap<Topic, Incident>);

impl Ledger {
    pub(super) fn encode(&self) -> String {
        json!([FORMAT_VERSION, self.0.iter().collect::<Vec<_>>()]).to_string()
    }

    /// Merges an encoded ledger. Skipping what a later version wrote can only repeat a message.
    pub(super) fn merge(&mut self, encoded: &str) {
        let Ok((FORMAT_VERSION, rows)) = serde_json::from_str::<(u8, Vec<Value>)>(encoded) else {
            return;
        };
        for row in rows.into_iter().take(INCIDENTS_MAX) {
            if let Ok((topic, incident)) = serde_json::from_value::<(Topic, Incident)>(row) {
                self.0.entry(topic).or_default().merge(incident);
            }
        }
    }

    /// Forgets removed receivers. Beyond the limit, drops the oldest finished incidents, and then
    /// the least urgent ones.
    pub(super) fn trim(&mut self, receivers: &[u64]) {
        let mut rows: Vec<_> = std::mem::take(&mut self.0).into_iter().collect();
        for (_, incident) in &mut rows {
            incident.delivered.retain(|id, _| receivers.contains(&split_id(*id).0));
            if incident.is_finished() {
                incident.details.clear();
            }
        }
        rows.sort_by_key(|(_, it)| it.is_finished().then_some(Reverse(it.since_ms)));
        self.0 = rows.into_iter().take(INCIDENTS_MAX).collect();
    }
}
