//! Limits the places that other clusters take in a ranked list.
//!
//! A requester lacks the text of remote documents, so a remote score is only a claim. Hits keep their
//! order until a cluster holds [`LEAD_MAX`] more places than all others, and then it gets every second
//! place. Anyone can create clusters, so the same limit applies to all of them together.

use std::collections::{BTreeMap, VecDeque};

use protocol_base::ClusterId;

use crate::search::Tier;

/// It allows a cluster the first three places, and six of the first ten.
const LEAD_MAX: usize = 3;

/// Who scored a hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HitSource {
    Local,
    /// A friend gives way only to hits that have every word.
    Friend(ClusterId),
    NonFriend(ClusterId),
}

/// Reorders hits that are sorted by score. Each source's hits stay in order, and appending local hits
/// changes nothing up to the last earlier one. Cost: O(hits · remote hits).
pub fn take_turns<T>(hits: Vec<(HitSource, T)>, tier: impl Fn(&T) -> Tier) -> Vec<T> {
    let mut waiting = VecDeque::from(hits);
    let mut places: BTreeMap<HitSource, usize> = BTreeMap::new();
    let mut list = Vec::new();
    while let Some(&(first, _)) = waiting.front() {
        let held = |source| places.get(&source).copied().unwrap_or(0);
        let leads = |held: usize| 2 * held >= list.len() + LEAD_MAX;
        let is_complete = |at: &usize| tier(&waiting[*at].1) < Tier::Partial;
        let mut next = None;
        if leads(list.len() - held(HitSource::Local)) {
            next = waiting.iter().position(|(it, _)| *it == HitSource::Local).filter(is_complete);
        }
        if next.is_none() && first != HitSource::Local && leads(held(first)) {
            let other = waiting.iter().position(|(it, _)| *it != first);
            next = other.filter(|at| matches!(first, HitSource::NonFriend(_)) || is_complete(at));
        }
        let Some((source, hit)) = waiting.remove(next.unwrap_or(0)) else { break };
        *places.entry(source).or_default() += 1;
        list.push(hit);
    }
    list
}

#[cfg(test)]
mod tests {
    use super::{ClusterId, HitSource, Tier, take_turns};

    /// `L` is local, `F` a friend and other letters are non-friends. Partial hits are in lower case.
    #[test]
    fn no_cluster_takes_over_the_list() {
        let source = |hit: u8| match hit.to_ascii_uppercase() {
            b'L' => HitSource::Local,
            b'F' => HitSource::Friend(ClusterId::from_bytes([0; 16])),
            other => HitSource::NonFriend(ClusterId::from_bytes([other; 16])),
        };
        let tier = |hit: &u8| if hit.is_ascii_lowercase() { Tier::Partial } else { Tier::Text };
        for (claimed, expected) in [
            ("LLLLLABab", "LLLLLABab"),
            ("AAAAAAALbl", "AAALAbAlAA"),
            ("FFFFFFBl", "FFFBFFFl"),
            ("ABCDEGHLLl", "ABCLDLEGHl"),
        ] {
            let hits = claimed.bytes().map(|hit| (source(hit), hit)).collect();
            assert_eq!(String::from_utf8(take_turns(hits, tier)).unwrap(), expected);
        }
    }
}
