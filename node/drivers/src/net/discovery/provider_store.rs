//! The Kademlia record store. It holds only provider records with 32-byte keys.
//!
//! Records are limited in total, per provider and per key. They stay until they expire, so a flood
//! of new keys cannot evict them. Claims are not verified here; a client verifies the content when
//! it fetches it.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::iter::Empty;
use std::time::{Duration, Instant};

use libp2p::PeerId;
use libp2p::kad::store::{Error, RecordStore, Result};
use libp2p::kad::{ProviderRecord, Record, RecordKey};
use protocol_base::limits::{
    PROVIDER_KEPT, PROVIDER_RECORDS_MAX, PROVIDER_RECORDS_OF_NAME_MAX, PROVIDER_RECORDS_OF_PEER_MAX,
};

/// Minimum interval between scans for expired records. A scan runs only when a record does not fit.
const EXPIRY_SCAN_INTERVAL: Duration = Duration::from_secs(60);

type Key = [u8; 32];

pub(in crate::net) struct ProviderStore {
    own: PeerId,
    by_key: BTreeMap<Key, Vec<ProviderRecord>>,
    /// Number of records per provider.
    peers: BTreeMap<PeerId, usize>,
    count: usize,
    last_expiry_scan: Option<Instant>,
}

impl ProviderStore {
    pub(super) fn new(own: PeerId) -> Self {
        Self {
            own,
            by_key: BTreeMap::new(),
            peers: BTreeMap::new(),
            count: 0,
            last_expiry_scan: None,
        }
    }

    /// Inserts or replaces a record. Fails if a limit is reached.
    fn insert(&mut self, record: ProviderRecord, now: Instant) -> Result<()> {
        let name = parse_key(&record.key).ok_or(Error::ValueTooLarge)?;
        if let Some(known) = self.by_key.get_mut(&name).and_then(|all| of(all, &record.provider)) {
            *known = record;
            return Ok(());
        }
        if !self.has_room(&name, &record.provider) {
            self.remove_expired(now);
            if !self.has_room(&name, &record.provider) {
                return Err(Error::MaxProvidedKeys);
            }
        }
        *self.peers.entry(record.provider).or_default() += 1;
        self.count += 1;
        self.by_key.entry(name).or_default().push(record);
        Ok(())
    }

    fn has_room(&self, name: &Key, provider: &PeerId) -> bool {
        self.count < PROVIDER_RECORDS_MAX
            && self.peers.get(provider).is_none_or(|count| *count < PROVIDER_RECORDS_OF_PEER_MAX)
            && self.by_key.get(name).is_none_or(|all| all.len() < PROVIDER_RECORDS_OF_NAME_MAX)
    }

    /// Removes expired records, at most once per [`EXPIRY_SCAN_INTERVAL`].
    fn remove_expired(&mut self, now: Instant) {
        if self
            .last_expiry_scan
            .is_some_and(|at| now.saturating_duration_since(at) < EXPIRY_SCAN_INTERVAL)
        {
            return;
        }
        self.last_expiry_scan = Some(now);
        let peers = &mut self.peers;
        let count = &mut self.count;
        self.by_key.retain(|_, all| {
            all.retain(|record| {
                let stays = !record.is_expired(now);
                if !stays {
                    forget(peers, count, &record.provider);
                }
                stays
            });
            !all.is_empty()
        });
    }
}

fn parse_key(key: &RecordKey) -> Option<Key> {
    key.as_ref().try_into().ok()
}

fn of<'a>(all: &'a mut [ProviderRecord], peer: &PeerId) -> Option<&'a mut ProviderRecord> {
    all.iter_mut().find(|record| record.provider == *peer)
}

fn forget(peers: &mut BTreeMap<PeerId, usize>, count: &mut usize, peer: &PeerId) {
    *count = count.saturating_sub(1);
    if let Some(of_peer) = peers.get_mut(peer) {
        *of_peer -= 1;
        if *of_peer == 0 {
            peers.remove(peer);
        }
    }
}

impl RecordStore for ProviderStore {
    type RecordsIter<'a> = Empty<Cow<'a, Record>>;
    type ProvidedIter<'a> = Empty<Cow<'a, ProviderRecord>>;

    fn get(&self, _: &RecordKey) -> Option<Cow<'_, Record>> {
        None
    }

    fn put(&mut self, _: Record) -> Result<()> {
        Err(Error::MaxRecords)
    }

    fn remove(&mut self, _: &RecordKey) {}

    fn records(&self) -> Self::RecordsIter<'_> {
        std::iter::empty()
    }

    fn add_provider(&mut self, mut record: ProviderRecord) -> Result<()> {
        let now = Instant::now();
        record.expires = record.expires.or_else(|| now.checked_add(PROVIDER_KEPT));
        let is_own = record.provider == self.own;
        let kept = self.insert(record, now);
        // This peer's own announcement must go out even if the local store is full.
        if is_own { Ok(()) } else { kept }
    }

    fn providers(&self, key: &RecordKey) -> Vec<ProviderRecord> {
        parse_key(key).and_then(|name| self.by_key.get(&name)).cloned().unwrap_or_default()
    }

    fn provided(&self) -> Self::ProvidedIter<'_> {
        // Otherwise the library would republish all of them at once.
        std::iter::empty()
    }

    fn remove_provider(&mut self, key: &RecordKey, peer: &PeerId) {
        let Some(name) = parse_key(key) else { return };
        let Some(all) = self.by_key.get_mut(&name) else { return };
        if let Some(at) = all.iter().position(|record| record.provider == *peer) {
            all.remove(at);
            if all.is_empty() {
                self.by_key.remove(&name);
            }
            forget(&mut self.peers, &mut self.count, peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use libp2p::PeerId;
    use libp2p::kad::store::RecordStore as _;
    use libp2p::kad::{ProviderRecord, RecordKey};
    use protocol_base::limits::{
        PROVIDER_KEPT, PROVIDER_RECORDS_MAX, PROVIDER_RECORDS_OF_NAME_MAX,
        PROVIDER_RECORDS_OF_PEER_MAX,
    };

    use super::{EXPIRY_SCAN_INTERVAL, ProviderStore};

    fn key(number: usize) -> RecordKey {
        let mut name = [0; 32];
        name[..8].copy_from_slice(&number.to_be_bytes());
        RecordKey::new(&name)
    }

    fn record(number: usize, provider: PeerId) -> ProviderRecord {
        ProviderRecord::new(key(number), provider, Vec::new())
    }

    #[test]
    fn limits_records_and_keeps_them_until_they_expire() {
        let own = PeerId::random();
        let greedy = PeerId::random();
        let mut records = ProviderStore::new(own);
        let taken = (0..PROVIDER_RECORDS_MAX)
            .filter(|number| records.add_provider(record(*number, greedy)).is_ok());
        assert_eq!(taken.count(), PROVIDER_RECORDS_OF_PEER_MAX);
        let mut number = PROVIDER_RECORDS_MAX;
        while records.count < PROVIDER_RECORDS_MAX {
            let other = PeerId::random();
            for _ in 0..PROVIDER_RECORDS_OF_PEER_MAX.min(PROVIDER_RECORDS_MAX - records.count) {
                number += 1;
                records.add_provider(record(number, other)).unwrap();
            }
        }
        let late = PeerId::random();
        assert!(records.add_provider(record(0, late)).is_err());
        assert!(records.add_provider(record(0, greedy)).is_ok(), "a renewal needs no room");
        assert!(records.add_provider(record(number + 1, own)).is_ok(), "own records never fail");
        assert_eq!(records.providers(&key(0)).len(), 1);
        // Every record has expired by then, except the one that is renewed.
        let end = Instant::now() + PROVIDER_KEPT + EXPIRY_SCAN_INTERVAL;
        let again =
            ProviderRecord { expires: Some(end + EXPIRY_SCAN_INTERVAL), ..record(0, greedy) };
        records.insert(again, end).unwrap();
        records.insert(record(0, late), end).unwrap();
        assert_eq!((records.count, records.by_key.len(), records.peers.len()), (2, 1, 2));
    }

    #[test]
    fn limits_providers_per_key_and_rejects_other_key_lengths() {
        let mut records = ProviderStore::new(PeerId::random());
        let peers: Vec<PeerId> =
            (0..=PROVIDER_RECORDS_OF_NAME_MAX).map(|_| PeerId::random()).collect();
        let kept = peers.iter().filter(|peer| records.add_provider(record(1, **peer)).is_ok());
        assert_eq!(kept.count(), PROVIDER_RECORDS_OF_NAME_MAX);
        let long = ProviderRecord::new(vec![1; 33], peers[0], Vec::new());
        assert!(records.add_provider(long).is_err());
        peers.iter().for_each(|peer| records.remove_provider(&key(1), peer));
        assert_eq!((records.count, records.by_key.len(), records.peers.len()), (0, 0, 0));
        records.add_provider(record(1, peers[0])).unwrap();
        let expires = records.providers(&key(1))[0].expires.unwrap();
        assert!(expires > Instant::now() + PROVIDER_KEPT - Duration::from_secs(60));
    }
}
