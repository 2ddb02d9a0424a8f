//! The thumbnails on this peer's disk.
//!
//! Each has an image row and a header row, which are written together. The header holds the upload
//! that the image was made from, and the image's length. A sweep removes both once no version refers
//! to that upload. Writes are not synced, because a lost thumbnail is made again.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use node_runtime::env::{Batch, Disk, Durability, Env, SideTable};
use node_services::meta::{Freshness, Sweep};
use node_services::store::StoreSettings;
use protocol_base::OwnerId;
use protocol_metadata::metadata::query;
use tokio::sync::Mutex;
use tracing::debug;

use super::{ThumbnailKey, ThumbnailSize};
use crate::objects::ObjectContext;

const HEADERS: SideTable = SideTable::ThumbnailHeaders;
const IMAGES: SideTable = SideTable::Thumbnails;

/// Starts each row's key. Raise it when thumbnails or headers change; a sweep removes the old rows.
const RENDERER_VERSION: u8 = 1;

/// Thumbnails take at most this share of the disk, and at most this many bytes.
const DISK_PERCENT_MAX: u64 = 5;
const STORED_BYTES_MAX: u64 = 8 << 30;

/// The least that one thumbnail counts for, which bounds their number.
const ROW_BYTES_MIN: u64 = 4 << 10;

/// Free space, in multiples of the store's reserve, below which thumbnails are no longer written,
/// and below which they are removed. They thus give way to texts and uploads.
const RESERVES_TO_WRITE: u64 = 4;
const RESERVES_TO_KEEP: u64 = 3;

/// Headers read per disk call.
const PAGE_ROWS: usize = 256;

/// The first sweep comes early, for peers that never run for long.
const FIRST_SWEEP_DELAY: Duration = Duration::from_secs(20);
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct StoredThumbnails {
    /// Set by the sweeping task. Without that task, as on a witness, nothing is written.
    store: OnceLock<StoreSettings>,
    /// The total size, if known. A writer takes it, so it is measured again after a failed write.
    used_bytes: Mutex<Option<u64>>,
}

struct ThumbnailHeader {
    row: Bytes,
    /// `None` if the header is corrupt or of another version.
    upload: Option<OwnerId>,
    bytes: u64,
}

impl ThumbnailHeader {
    fn decode((key, value): (Bytes, Bytes)) -> Self {
        let row = key.slice(1..);
        let upload = value.first_chunk().filter(|_| row.starts_with(&[RENDERER_VERSION]));
        let length = value.last_chunk().copied().map_or(0, u32::from_be_bytes);
        let bytes = ROW_BYTES_MIN.max(length.into());
        Self { row, upload: upload.copied().map(OwnerId::from_bytes), bytes }
    }

    fn remove(&self, batch: &mut Batch) {
        batch.delete(SideTable::MAP, HEADERS.key(&self.row));
        batch.delete(SideTable::MAP, IMAGES.key(&self.row));
    }
}

fn row_of((root, size): ThumbnailKey) -> Vec<u8> {
    [&[RENDERER_VERSION][..], &root.to_bytes()[..], &[u8::from(size == ThumbnailSize::Large)]]
        .concat()
}

/// Returns the headers that follow the row `after`, and advances it.
async fn next_page(disk: &impl Disk, after: &mut Bytes) -> Result<Vec<ThumbnailHeader>> {
    let from = HEADERS.key(&[&after[..], &[0]].concat());
    let rows = disk.scan(SideTable::MAP, from, Some(HEADERS.end()), PAGE_ROWS).await?;
    let page: Vec<_> = rows.into_iter().map(ThumbnailHeader::decode).collect();
    *after = page.last().map(|header| header.row.clone()).unwrap_or_default();
    Ok(page)
}

async fn measure(disk: &impl Disk) -> Result<u64> {
    let (mut total, mut after) = (0, Bytes::new());
    while let page @ [_, ..] = &next_page(disk, &mut after).await?[..] {
        total += page.iter().map(|header| header.bytes).sum::<u64>();
    }
    Ok(total)
}

/// Returns a stored thumbnail. One that cannot be read is made and written again.
pub(super) async fn read(disk: &impl Disk, key: ThumbnailKey) -> Option<Bytes> {
    let row = disk.get(SideTable::MAP, IMAGES.key(&row_of(key))).await;
    row.inspect_err(|err| debug!(%err, "cannot read a stored thumbnail")).ok()?
}

impl StoredThumbnails {
    /// Stores a thumbnail if there is room. At the size limit it replaces the rows after its own,
    /// which are a random choice because keys are hashes.
    pub(super) async fn write(
        &self,
        disk: &impl Disk,
        key: ThumbnailKey,
        upload: OwnerId,
        webp: &Bytes,
    ) -> Result<()> {
        let Some(store) = self.store.get() else { return Ok(()) };
        let mut used_bytes = self.used_bytes.lock().await;
        let space = disk.metadata_space().await?;
        let length = u32::try_from(webp.len())?;
        let bytes = ROW_BYTES_MIN.max(length.into());
        if space.free_bytes.saturating_sub(bytes) / RESERVES_TO_WRITE <= store.reserve_on(space) {
            return Ok(());
        }
        let mut used = match used_bytes.take() {
            Some(used) => used,
            None => measure(disk).await?,
        };
        let limit = STORED_BYTES_MAX.min(space.total_bytes / 100 * DISK_PERCENT_MAX);
        let row = row_of(key);
        let mut batch = Batch::default();
        if used + bytes > limit {
            for header in next_page(disk, &mut row.clone().into()).await? {
                if used + bytes > limit {
                    header.remove(&mut batch);
                    used = used.saturating_sub(header.bytes);
                }
            }
        }
        if used + bytes <= limit {
            let header = [&upload.as_bytes()[..], &length.to_be_bytes()].concat();
            batch.put(SideTable::MAP, HEADERS.key(&row), Bytes::from(header));
            batch.put(SideTable::MAP, IMAGES.key(&row), webp.clone());
            used += bytes;
        }
        disk.write(batch, Durability::Buffered).await?;
        *used_bytes = Some(used);
        Ok(())
    }
}

/// Lets this peer store thumbnails, and periodically removes those of deleted files.
pub(crate) async fn sweep_thumbnails<E: Env>(context: Arc<ObjectContext<E>>, store: StoreSettings) {
    let store = context.state.thumbnails.stored.store.get_or_init(|| store);
    let env = &context.env;
    env.sleep_until(env.now().after(FIRST_SWEEP_DELAY)).await;
    let mut last = None;
    loop {
        if let Err(err) = Box::pin(sweep(&context, store, &mut last)).await {
            debug!(%err, "cannot sweep the stored thumbnails; will retry");
        }
        env.sleep_until(env.now().after(SWEEP_INTERVAL)).await;
    }
}

/// Sweeps if the disk is nearly full, or the `last` complete sweep is worth repeating.
async fn sweep<E: Env>(
    context: &ObjectContext<E>,
    store: &StoreSettings,
    last: &mut Option<Sweep<E>>,
) -> Result<()> {
    let disk = context.env.disk();
    let space = disk.metadata_space().await?;
    let has_room = space.free_bytes / RESERVES_TO_KEEP > store.reserve_on(space);
    if has_room && last.as_ref().is_some_and(|last| !last.is_worth_repeating()) {
        return Ok(());
    }
    let mut sweep = Sweep::begin(&context.meta);
    let mut after = Bytes::new();
    let mut has_removed = false;
    loop {
        let page = next_page(disk, &mut after).await?;
        if page.is_empty() {
            break;
        }
        sweep.end_page(page.len()).await;
        let unused = context.meta.read(Freshness::Local, move |state| {
            let mut batch = Batch::default();
            for header in &page {
                let upload = header.upload.map(|id| query::committed_upload(state, id));
                if !has_room || upload.transpose()?.flatten().is_none_or(|it| it.count == 0) {
                    header.remove(&mut batch);
                }
            }
            Ok(batch)
        });
        let batch = unused.await?;
        if !batch.changes.is_empty() {
            let mut used_bytes = context.state.thumbnails.stored.used_bytes.lock().await;
            *used_bytes = None;
            disk.write(batch, Durability::Buffered).await?;
            has_removed = true;
        }
    }
    *last = Some(sweep);
    if has_removed {
        disk.settle(SideTable::MAP.database()).await?;
    }
    Ok(())
}
