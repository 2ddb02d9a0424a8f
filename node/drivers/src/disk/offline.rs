//! Databases for offline commands: a peer's own, opened without writing, and a temporary one. All calls
//! block.

use std::path::Path;

use bytes::Bytes;
use node_runtime::env::{Database, DiskError, Map, MapReader, MemoryBudget, ValueCipher};
use protocol_base::sealing::Cipher;
use rocksdb::{ColumnFamily, ColumnFamilyDescriptor, DB, IteratorMode, ReadOptions, WriteOptions};

use super::options::{DiskOptions, Resources};
use super::tuning::{index_options, map_options};

/// Lets several databases stay within the usual limit of 1,024 open files.
const TABLE_FILES: usize = 64;

/// A database without the threads and the crash recovery of a running peer.
#[derive(Debug)]
pub struct OfflineDatabase {
    db: DB,
    values: ValueCipher,
}

impl OfflineDatabase {
    /// Opens a database of a data directory, which may be read-only. No file is changed.
    ///
    /// # Errors
    /// The database is missing or corrupt.
    pub fn read_only(
        data_dir: &Path,
        database: Database,
        cipher: Option<Cipher>,
    ) -> Result<Self, DiskError> {
        let (name, maps): (_, &[Map]) = match database {
            Database::Blocks => ("index", &[Map::Small]),
            Database::Metadata => ("metadata", &[Map::RaftLog, Map::RaftState, Map::Metadata]),
        };
        let resources = resources(cipher);
        let mut options = index_options(database, &resources);
        options.create_if_missing(false);
        options.create_missing_column_families(false);
        let families = families(maps, &resources);
        let db = DB::open_cf_descriptors_read_only(&options, data_dir.join(name), families, false);
        Ok(Self { db: db.map_err(failed)?, values: resources.values })
    }

    /// Creates a database with these maps. It does not survive a crash.
    pub fn temporary(dir: &Path, maps: &[Map]) -> Result<Self, DiskError> {
        let resources = resources(None);
        let options = index_options(Database::Blocks, &resources);
        let db = DB::open_cf_descriptors(&options, dir, families(maps, &resources));
        Ok(Self { db: db.map_err(failed)?, values: resources.values })
    }

    /// Sets a key in a temporary database.
    ///
    /// # Errors
    /// The disk is full or has failed.
    pub fn put(&self, map: Map, key: &[u8], value: &[u8]) -> Result<(), DiskError> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        self.db.put_cf_opt(self.family(map)?, key, value, &options).map_err(failed)
    }

    fn family(&self, map: Map) -> Result<&ColumnFamily, DiskError> {
        self.db.cf_handle(map.name()).ok_or_else(|| DiskError::Missing { name: map.name().into() })
    }
}

impl MapReader for OfflineDatabase {
    fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        let found = self.db.get_cf(self.family(map)?, key).map_err(failed)?;
        self.values.open_found(map, key, found.map(Bytes::from))
    }

    fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let mut range = ReadOptions::default();
        range.set_iterate_lower_bound(from);
        if let Some(until) = until {
            range.set_iterate_upper_bound(until);
        }
        let mut rows = Vec::new();
        for row in
            self.db.iterator_cf_opt(self.family(map)?, range, IteratorMode::Start).take(limit)
        {
            let (key, stored) = row.map_err(failed)?;
            let value = self.values.open(map, &key, stored.into())?;
            rows.push((key.into(), value));
        }
        Ok(rows)
    }
}

fn resources(cipher: Option<Cipher>) -> Resources {
    let memory = MemoryBudget::smallest();
    Resources::new(&DiskOptions {
        table_files: TABLE_FILES,
        memory,
        cipher,
        ..DiskOptions::default()
    })
}

fn families(maps: &[Map], resources: &Resources) -> Vec<ColumnFamilyDescriptor> {
    let family = |map: &Map| ColumnFamilyDescriptor::new(map.name(), map_options(*map, resources));
    maps.iter().map(family).collect()
}

fn failed(error: rocksdb::Error) -> DiskError {
    DiskError::Failed { detail: error.into_string() }
}
