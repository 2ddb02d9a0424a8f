//! The texts on this peer's disk.
//!
//! Each has a row in [`SideTable::Texts`] and one in [`SideTable::TextHeaders`], which are written
//! together. A row's key is the extractor version followed by the binary CID of the file's root.
//! Writes are not synced, because a lost text can be fetched again.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, DiskError, Durability, Env, SideTable};
use node_services::store::StoreSettings;
use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use protocol_base::limits::TEXT_STORED_BYTES_MAX;
use protocol_base::{Cid, Fault, Instant, Kind};
use protocol_federation::text::{EXTRACTOR_VERSION, StoredText, TextHeader, TextRequest, Tools};
use tracing::warn;

use super::{format_fault, roots_of};

const TABLES: [SideTable; 2] = [SideTable::TextHeaders, SideTable::Texts];

/// Headers read or removed per disk call.
const PAGE_ROWS: usize = 1_024;

/// How long the disk counts as full after a write found it so. A quota does not show in the free
/// space.
const FULL_FOR: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct TextCache<E: Env> {
    env: E,
    store: StoreSettings,
    bytes: Gauge,
    /// Held from reading headers until the change that depends on them is written.
    writing: tokio::sync::Mutex<()>,
    full_until: Mutex<Instant>,
    was_full: AtomicBool,
    /// Whether a result that had counted as final has changed since the indexer last asked.
    pub(super) is_revised: AtomicBool,
}

impl<E: Env> TextCache<E> {
    pub(super) fn new(env: E, store: StoreSettings, bytes: Gauge) -> Self {
        Self {
            env,
            store,
            bytes,
            writing: tokio::sync::Mutex::new(()),
            full_until: Mutex::default(),
            was_full: AtomicBool::new(false),
            is_revised: AtomicBool::new(false),
        }
    }

    /// Returns whether one more write leaves twice the store's reserve free. Texts thus stop before
    /// uploads do.
    pub(super) async fn has_room(&self) -> bool {
        let Ok(space) = self.env.disk().metadata_space().await else { return false };
        let spare_bytes = space.free_bytes.saturating_sub(TEXT_STORED_BYTES_MAX as u64);
        let is_full = spare_bytes / 2 <= self.store.reserve_on(space)
            || self.env.now() < *self.full_until.lock();
        if !self.was_full.swap(is_full, Ordering::Relaxed) && is_full {
            warn!("the disk is nearly full; documents are not indexed until space is freed");
        }
        !is_full
    }

    /// Like [`Self::has_room`], but fails with [`Kind::Full`].
    pub(super) async fn require_room(&self) -> Result<(), Fault> {
        if self.has_room().await { Ok(()) } else { Err(disk_fault(DiskError::Full)) }
    }

    /// Returns each root's header. A corrupt one counts as missing, so its text is written again.
    pub(super) async fn headers(&self, roots: &[Cid]) -> Result<Vec<Option<TextHeader>>, Fault> {
        let rows = self.rows(SideTable::TextHeaders, roots).await?;
        Ok(rows.into_iter().map(|row| TextHeader::decode(&row?).ok()).collect())
    }

    /// Returns the requests that no cached text satisfies.
    pub(super) async fn missing(&self, wanted: &[TextRequest]) -> Result<Vec<TextRequest>, Fault> {
        let headers = self.headers(&roots_of(wanted)).await?;
        let pairs = wanted.iter().zip(headers);
        let missing = pairs.filter(|(request, header)| !satisfies(*header, request));
        Ok(missing.map(|(request, _)| *request).collect())
    }

    /// Returns the intact texts of these roots, and drops the corrupt ones.
    pub(super) async fn read(&self, roots: &[Cid]) -> Result<Vec<StoredText>, Fault> {
        let rows = self.rows(SideTable::Texts, roots).await?;
        let mut texts = Vec::new();
        for (root, row) in roots.iter().zip(rows) {
            let Some(row) = row else { continue };
            match StoredText::decode(row) {
                Ok(text) if text.root() == *root => texts.push(text),
                Ok(_) | Err(_) => self.drop_corrupt(*root).await?,
            }
        }
        Ok(texts)
    }

    /// Stores those of `texts` that satisfy a request which the cache does not. Returns their number.
    ///
    /// A text also replaces a failure that can be retried, and a failure never replaces a text.
    pub(super) async fn write(
        &self,
        wanted: &[TextRequest],
        texts: &[StoredText],
    ) -> Result<u64, Fault> {
        if texts.is_empty() {
            return Ok(0);
        }
        let _writing = self.writing.lock().await;
        self.require_room().await?;
        let roots: Vec<Cid> = texts.iter().map(StoredText::root).collect();
        let headers = self.headers(&roots).await?;
        let mut batch = Batch::default();
        let mut growth = 0;
        let mut written = 0;
        let mut is_revised = false;
        for (text, old) in texts.iter().zip(headers) {
            let new = text.header();
            let has_text = new.state.skipped.is_none();
            let is_cure = has_text && old.is_some_and(|old| old.state.can_retry());
            let answers = |it: &TextRequest| it.root == text.root() && satisfies(Some(new), it);
            if !wanted.iter().any(|it| answers(it) && !satisfies(old, it)) {
                if !is_cure || !wanted.iter().any(answers) {
                    continue;
                }
                is_revised = true;
            }
            let mut kept = None;
            if let Some(old) = old.filter(|old| !has_text && old.state.skipped.is_none()) {
                let lacked = old.state.lacked.intersection(new.state.lacked);
                kept = self.with_lacked(text.root(), lacked).await?;
            }
            let text = kept.as_ref().unwrap_or(text);
            put(&mut batch, text)?;
            growth += stored_bytes(Some(text.header())) - stored_bytes(old);
            written += 1;
        }
        self.apply(batch).await?;
        self.bytes.inc_by(growth);
        self.is_revised.fetch_or(is_revised, Ordering::Relaxed);
        Ok(written)
    }

    /// Makes the failures among these results count as an older build's, so that they are extracted again.
    pub(super) async fn expire_failures(&self, roots: &[Cid]) -> Result<(), Fault> {
        let _writing = self.writing.lock().await;
        let mut batch = Batch::default();
        for (root, header) in roots.iter().zip(self.headers(roots).await?) {
            let Some(header) = header.filter(|it| it.state.can_retry()) else { continue };
            let lacked = header.state.lacked.union(Tools::CURRENT_PARSERS);
            if let Some(expired) = self.with_lacked(*root, lacked).await? {
                put(&mut batch, &expired)?;
            }
        }
        let is_revised = !batch.changes.is_empty();
        self.apply(batch).await?;
        self.is_revised.fetch_or(is_revised, Ordering::Relaxed);
        Ok(())
    }

    /// Returns a cached result with other lacked tools, or `None` if it is missing or corrupt.
    async fn with_lacked(&self, root: Cid, lacked: Tools) -> Result<Option<StoredText>, Fault> {
        let row = self.rows(SideTable::Texts, &[root]).await?.pop().flatten();
        let text = row.and_then(|row| StoredText::decode(row).ok()).filter(|it| it.root() == root);
        text.map(|text| text.with_lacked(lacked)).transpose().map_err(format_fault)
    }

    pub(super) async fn drop_corrupt(&self, root: Cid) -> Result<(), Fault> {
        warn!(%root, "a cached text is corrupt; it will be fetched again");
        self.remove(&[root]).await
    }

    pub(super) async fn remove(&self, roots: &[Cid]) -> Result<(), Fault> {
        for roots in roots.chunks(PAGE_ROWS) {
            let _writing = self.writing.lock().await;
            let headers = self.headers(roots).await?;
            let mut batch = Batch::default();
            for table in TABLES {
                roots.iter().for_each(|root| batch.delete(SideTable::MAP, key_of(table, *root)));
            }
            self.apply(batch).await?;
            self.bytes.dec_by(headers.into_iter().map(stored_bytes).sum());
        }
        Ok(())
    }

    /// Removes the texts of other extractor versions, and measures the rest.
    pub(super) async fn take_stock(&self) -> Result<(), Fault> {
        let _writing = self.writing.lock().await;
        let mut cursor = Some(Self::first_key());
        let mut total = 0;
        while let Some(from) = cursor {
            let page = self.scan(from).await?;
            let mut batch = Batch::default();
            for (key, row) in &page {
                if root_in(key).is_some() {
                    total += stored_bytes(TextHeader::decode(row).ok());
                } else {
                    TABLES
                        .iter()
                        .for_each(|table| batch.delete(SideTable::MAP, table.key(&key[1..])));
                }
            }
            self.apply(batch).await?;
            cursor = key_after(&page);
        }
        self.bytes.set(total);
        Ok(())
    }

    /// Returns the cursor at which [`Self::next_roots`] starts.
    pub(super) fn first_key() -> Bytes {
        SideTable::TextHeaders.key(&[])
    }

    /// Returns a page of cached roots and advances the cursor, which is `None` after the last page.
    pub(super) async fn next_roots(&self, cursor: &mut Option<Bytes>) -> Result<Vec<Cid>, Fault> {
        let Some(from) = cursor.take() else { return Ok(Vec::new()) };
        let page = self.scan(from).await?;
        *cursor = key_after(&page);
        Ok(page.iter().filter_map(|(key, _)| root_in(key)).collect())
    }

    /// Lets the database reclaim the space of removed texts.
    pub(super) async fn reclaim(&self) -> Result<(), Fault> {
        self.env.disk().settle(SideTable::MAP.database()).await.map_err(disk_fault)
    }

    async fn scan(&self, from: Bytes) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        let until = Some(SideTable::TextHeaders.end());
        self.env.disk().scan(SideTable::MAP, from, until, PAGE_ROWS).await.map_err(disk_fault)
    }

    /// Reads one row per root. A row that the disk finds corrupt is returned empty, which no decoder
    /// accepts.
    async fn rows(&self, table: SideTable, roots: &[Cid]) -> Result<Vec<Option<Bytes>>, Fault> {
        if roots.is_empty() {
            return Ok(Vec::new());
        }
        let disk = self.env.disk();
        let keys: Vec<Bytes> = roots.iter().map(|root| key_of(table, *root)).collect();
        match disk.get_many(SideTable::MAP, keys.clone()).await {
            Err(DiskError::Corrupt { .. }) => {}
            rows => return rows.map_err(disk_fault),
        }
        let mut rows = Vec::new();
        for key in keys {
            rows.push(match disk.get(SideTable::MAP, key).await {
                Err(DiskError::Corrupt { .. }) => Some(Bytes::new()),
                row => row.map_err(disk_fault)?,
            });
        }
        Ok(rows)
    }

    async fn apply(&self, batch: Batch) -> Result<(), Fault> {
        if batch.changes.is_empty() {
            return Ok(());
        }
        let written = self.env.disk().write(batch, Durability::Buffered).await;
        if matches!(written, Err(DiskError::Full)) {
            *self.full_until.lock() = self.env.now().after(FULL_FOR);
        }
        written.map_err(disk_fault)
    }
}

/// Returns whether a text exists and none of the request's tools could improve it.
pub(super) fn satisfies(header: Option<TextHeader>, request: &TextRequest) -> bool {
    header.is_some_and(|header| !header.state.can_improve(request.needs))
}

fn put(batch: &mut Batch, text: &StoredText) -> Result<(), Fault> {
    let header = text.header().encode().map_err(format_fault)?;
    batch.put(SideTable::MAP, key_of(SideTable::TextHeaders, text.root()), header);
    batch.put(SideTable::MAP, key_of(SideTable::Texts, text.root()), text.bytes().clone());
    Ok(())
}

fn stored_bytes(header: Option<TextHeader>) -> i64 {
    header.map_or(0, |header| header.stored_bytes.into())
}

fn key_of(table: SideTable, root: Cid) -> Bytes {
    table.key(&[&[EXTRACTOR_VERSION][..], &root.to_bytes()[..]].concat())
}

/// The inverse of [`key_of`]. Returns `None` for a key of another extractor version.
fn root_in(key: &[u8]) -> Option<Cid> {
    let [_, EXTRACTOR_VERSION, root @ ..] = key else { return None };
    Cid::from_bytes(root).ok()
}

/// Returns where the next page starts, or `None` if this page is the last.
fn key_after(page: &[(Bytes, Bytes)]) -> Option<Bytes> {
    page.get(PAGE_ROWS - 1).map(|(last, _)| [&last[..], &[0]].concat().into())
}

fn disk_fault(error: DiskError) -> Fault {
    let kind = if matches!(error, DiskError::Full) { Kind::Full } else { Kind::Unavailable };
    Fault::new(kind, format!("cannot use the text cache: {error}"))
}
