//! Encryption on a simulated device, which stores the same bytes as a real one.

use bytes::Bytes;
use node_runtime::env::{Batch, Change, DiskError, Map, MapReader, ValueCipher};
use protocol_base::Prng;
use protocol_base::sealing::{Cipher, DataKey};

use super::device::Device;
use super::maps::Maps;
use crate::machine::fill;

/// The data key of an encrypting machine, and the source of its processes' first message numbers.
#[derive(Debug)]
pub(super) struct DeviceKey {
    /// Decrypts for the checks. It never encrypts.
    reader: Cipher,
    prng: Prng,
}

impl Device {
    /// Makes every process encrypt. Call it before the first one starts. It draws from `seed` alone,
    /// so the run's other random streams are unaffected.
    pub fn encrypt(&self, seed: u64) {
        let (mut prng, mut key) = (Prng::new(seed), [0; 32]);
        fill(&mut prng, &mut key);
        let reader = Cipher::new(DataKey::from_bytes(key), [0; 16]);
        *self.key.lock() = Some(DeviceKey { reader, prng });
    }

    /// Returns the cipher of a new process.
    pub(super) fn start_cipher(&self) -> ValueCipher {
        ValueCipher::new(self.key.lock().as_mut().map(|DeviceKey { reader, prng }| {
            let mut first_number = [0; 16];
            fill(prng, &mut first_number);
            Cipher::new(reader.data_key().clone(), first_number)
        }))
    }

    /// Returns a cipher that must only decrypt.
    pub(super) fn reading_cipher(&self) -> ValueCipher {
        ValueCipher::new(self.key.lock().as_ref().map(|key| key.reader.clone()))
    }
}

/// Replaces the values of a batch with their stored form.
pub(super) fn seal_batch(values: &ValueCipher, batch: &mut Batch) {
    for change in &mut batch.changes {
        if let Change::Put { map, key, value } = change {
            *value = values.seal(*map, key, value);
        }
    }
}

/// The maps of a database, as a process sees them.
pub(super) struct OpenedMaps<'a> {
    pub(super) maps: &'a Maps,
    pub(super) values: &'a ValueCipher,
}

impl MapReader for OpenedMaps<'_> {
    fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        self.values.open_found(map, key, self.maps.get(map, key)?)
    }

    fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let open = |(key, stored): (Bytes, Bytes)| {
            self.values.open(map, &key, stored).map(|value| (key, value))
        };
        self.maps.entries(map, from, until, limit).into_iter().map(open).collect()
    }
}
