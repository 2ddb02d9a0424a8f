//! Locates the records on the disks of an export, and returns verified blocks from them.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;

use anyhow::{Context, bail};
use bytes::Bytes;
use node_drivers::disk::OfflineDatabase;
use node_parsers::records::{FoundRecord, RecordScan};
use node_runtime::env::{Database, Map, MapReader};
use protocol_base::erasure::{Coding, Fragment, decodings};
use protocol_base::record::StoredHeader;
use protocol_base::sealing::Cipher;
use protocol_base::{Cid, index};
use tracing::warn;

use super::in_parallel;
use super::sources::SourceDir;
use crate::daemon::blocks_dir::SEGMENTS;
use crate::daemon::file_system::may_exist;
use crate::daemon::rescue::{BLOCKS_EXTENSION, RESCUE, files_in};

/// Records that are tried for one block.
const COPIES_MAX: usize = 1_024;

/// Distinct fragments that are combined for one block, which is the limit of [`decodings`].
const FRAGMENTS_MAX: usize = 16;

pub(super) struct Blocks<'a> {
    /// Each file of records, with its directory.
    files: Vec<(&'a SourceDir, PathBuf)>,
    /// Maps a block's key, a file's index and an offset to the header of that record.
    locations: OfflineDatabase,
    /// The block indexes of the data directories, for their small blocks.
    indexes: Vec<OfflineDatabase>,
    /// For a blocks directory whose data key is only in its peer's data directory.
    ciphers: Vec<Cipher>,
}

impl<'a> Blocks<'a> {
    /// Reads the record headers of all directories in parallel. It skips what is unreadable, because
    /// another disk may have the same blocks.
    pub(super) fn scan(
        sources: &'a [SourceDir],
        locations: OfflineDatabase,
    ) -> anyhow::Result<Self> {
        let ciphers = sources.iter().filter_map(|source| source.cipher.clone()).collect();
        let mut blocks = Self { files: Vec::new(), locations, indexes: Vec::new(), ciphers };
        let mut ranges = Vec::new();
        for source in sources {
            let first = blocks.files.len();
            for (dir, extension) in [(SEGMENTS, "segment"), (RESCUE, BLOCKS_EXTENSION)] {
                match files_in(&source.path.join(dir), extension) {
                    Ok(paths) => blocks.files.extend(paths.into_iter().map(|path| (source, path))),
                    Err(error) => warn!("{error:#}"),
                }
            }
            ranges.push(first..blocks.files.len());
            if may_exist(&source.path.join("index")) {
                match OfflineDatabase::read_only(
                    &source.path,
                    Database::Blocks,
                    source.cipher.clone(),
                ) {
                    Ok(index) => blocks.indexes.push(index),
                    Err(err) => {
                        warn!(path = %source.path.display(), %err, "cannot read the block index")
                    }
                }
            }
        }
        in_parallel(ranges.into_iter(), |mut files| files.try_for_each(|it| blocks.scan_file(it)))?;
        Ok(blocks)
    }

    fn scan_file(&self, number: usize) -> anyhow::Result<()> {
        let (_, path) = &self.files[number];
        let mut failure = None;
        match File::open(path).and_then(|file| Ok((file.metadata()?.len(), file))) {
            Ok((length, file)) => {
                let records = RecordScan::new(&file, length);
                for record in records.filter_map(|it| it.map_err(|err| failure = Some(err)).ok()) {
                    let block = index::block_key(&record.header.record.cid);
                    let key =
                        [&block[..], &number.to_be_bytes(), &record.offset.to_be_bytes()].concat();
                    self.locations.put(Map::Blocks, &key, &record.header.encode())?;
                }
            }
            Err(err) => failure = Some(err),
        }
        if let Some(err) = failure {
            warn!(path = %path.display(), %err, "cannot read all of a file");
        }
        Ok(())
    }

    /// Returns a block that matches `cid`, from a replica or from fragments.
    pub(super) fn get(&self, cid: Cid) -> anyhow::Result<Bytes> {
        if cid.matches(&[]) {
            return Ok(Bytes::new());
        }
        let (from, until) = index::range_of(cid.digest());
        let rows = self.locations.scan(Map::Blocks, &from, until.as_deref(), COPIES_MAX)?;
        let recorded = rows.iter().map(|(key, header)| self.read_record(key, header));
        let indexed = self.indexes.iter().flat_map(|index| small_forms(index, &cid));
        let mut fragments: BTreeMap<Coding, Vec<Fragment>> = BTreeMap::new();
        let mut problem = String::new();
        for found in recorded.chain(indexed) {
            let fragment = match found {
                Ok((key, block)) if !key.is_fragment() => return Ok(block),
                Ok((_, bytes)) => Fragment::parse(bytes).context("a fragment is invalid")?,
                Err(error) => {
                    problem = format!(" ({error:#})");
                    continue;
                }
            };
            let known = fragments.entry(fragment.coding()).or_default();
            if known.len() < FRAGMENTS_MAX && !known.contains(&fragment) {
                known.push(fragment);
                if let Some(block) = decodings(known).find(|block| cid.matches(block)) {
                    return Ok(block);
                }
            }
        }
        match fragments.first_key_value() {
            Some((coding, found)) => bail!(
                "block {cid} needs {} correct fragments, and these disks have {}{problem}",
                coding.needed(),
                found.len()
            ),
            None => bail!("these disks have no intact copy of block {cid}{problem}"),
        }
    }

    /// Returns the verified content of a row of `locations`, with its key in the store.
    fn read_record(&self, key: &[u8], header: &[u8]) -> anyhow::Result<(Cid, Bytes)> {
        let (rest, offset) = key.split_last_chunk().context("a location has no offset")?;
        let number = rest.last_chunk().context("a location has no file")?;
        let (source, path) = &self.files[usize::from_be_bytes(*number)];
        let record = FoundRecord {
            offset: u64::from_be_bytes(*offset),
            header: StoredHeader::decode(header)?,
        };
        let ciphers = source.cipher.as_ref().map_or(&self.ciphers[..], std::slice::from_ref);
        let block = File::open(path)
            .and_then(|file| record.read(&file, ciphers))
            .with_context(|| format!("cannot read {}", path.display()))?;
        let lacks_key = record.header.seal.is_some() && source.cipher.is_none();
        let defect =
            if lacks_key { "encrypted with a data key that is missing" } else { "corrupt" };
        let block =
            block.with_context(|| format!("its record in {} is {defect}", path.display()))?;
        Ok((record.header.record.cid, block))
    }
}

/// Returns the intact replica and fragments of a block that a block index holds.
fn small_forms(index: &OfflineDatabase, cid: &Cid) -> Vec<anyhow::Result<(Cid, Bytes)>> {
    let (from, until) = index::range_of(cid.digest());
    let verify = |(key, bytes): (Bytes, Bytes)| {
        let key =
            index::block_in(&key).filter(|key| key.digest() == cid.digest() && key.matches(&bytes));
        Ok((key.context("its copy in a block index is corrupt")?, bytes))
    };
    match index.scan(Map::Small, &from, until.as_deref(), COPIES_MAX) {
        Ok(rows) => rows.into_iter().map(verify).collect(),
        Err(error) => vec![Err(error.into())],
    }
}
