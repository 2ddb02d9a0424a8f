//! Streams the blocks of a CAR into an upload. Nothing is pinned until the whole CAR is verified.

use std::path::Path;
use std::time::Duration;

use cli_base::failure::io_fault;
use cli_base::output::{self, Progress};
use cli_client::endpoint::{BLOCK_REQUESTS_MAX, Endpoints};
use futures::stream::{self, TryStreamExt};
use protocol_base::Fault;
use protocol_base::car::{CarDecoder, CarError, CarInventory, CarItem, CarRoot};
use protocol_base::dag::{Block, Content};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::lease::{Lease, commit_timeout};
use super::store::Uploader;
use crate::upload::options::Storage;

const READ_BYTES: usize = 256 << 10;

/// How long the input may stall. The blocks of an interrupted import are freed after this time.
const LEASE_TTL: Duration = Duration::from_secs(3600);

/// Imports the CAR at `path`, or standard input for `-`. Appends each root to `pinned` after
/// pinning it.
pub async fn run(
    endpoints: &Endpoints,
    path: &Path,
    pinned: &mut Vec<CarRoot>,
) -> Result<(), Fault> {
    let unreadable = |error| io_fault("cannot read", path, &error);
    let (input, size, name): (Box<dyn AsyncRead + Unpin>, _, _) = if path == Path::new("-") {
        (Box::new(tokio::io::stdin()), None, Path::new("standard input"))
    } else {
        let file = tokio::fs::File::open(path).await.map_err(unreadable)?;
        let metadata = file.metadata().await.map_err(unreadable)?;
        (Box::new(file), metadata.is_file().then_some(metadata.len()), path)
    };
    let operation = &format!("import {}", name.display());
    let progress = &Progress::start(&name.display().to_string(), size);
    let uploader = Uploader { endpoints, storage: Storage::default(), progress };
    let reader = CarReader {
        input,
        name,
        progress,
        buffer: vec![0; READ_BYTES],
        decoder: CarDecoder::default(),
        inventory: CarInventory::new(Vec::new()),
        blocks: 0,
    };
    let imported = async {
        let lease = Lease::begin(endpoints, operation, Some(LEASE_TTL)).await?;
        let stored = Box::pin(store(uploader, &lease, reader, operation, pinned)).await;
        lease.end(endpoints).await;
        stored
    }
    .await;
    progress.finish();
    imported
}

async fn store(
    uploader: Uploader<'_>,
    lease: &Lease,
    mut reader: CarReader<'_>,
    operation: &str,
    pinned: &mut Vec<CarRoot>,
) -> Result<(), Fault> {
    let blocks = stream::try_unfold(&mut reader, |reader| async move {
        Ok::<_, Fault>(reader.next_block().await?.map(|block| (block, reader)))
    });
    let put = |block: Block| async move { lease.put(uploader, &block, operation).await };
    blocks.try_for_each_concurrent(BLOCK_REQUESTS_MAX, put).await?;
    let summary = reader.inventory.finish().map_err(|error| car_fault(reader.name, &error))?;
    let (endpoints, timeout) = (uploader.endpoints, commit_timeout(reader.blocks));
    let pin = async |lease: &Lease, root: &CarRoot| {
        let size = match root.content {
            Content::File { size } => size,
            Content::Directory => root.dag_bytes,
        };
        lease.pin(root.cid.cid(), size, operation).timeout(timeout).execute(endpoints).await
    };
    for root in &summary.roots {
        if summary.roots.len() == 1 && summary.unreachable_blocks == 0 {
            pin(lease, root).await?;
        } else {
            // A pin keeps every block of its upload, so use a new upload that references only
            // this root's blocks.
            let own = Lease::begin(endpoints, operation, None).await?;
            let result = pin(&own, root).await;
            own.end(endpoints).await;
            result?;
        }
        pinned.push(*root);
    }
    if summary.unreachable_blocks > 0 {
        let count = summary.unreachable_blocks;
        output::warning(&format!("blocks that belong to no root were not kept: {count}"));
    }
    Ok(())
}

struct CarReader<'a> {
    input: Box<dyn AsyncRead + Unpin>,
    name: &'a Path,
    progress: &'a Progress,
    buffer: Vec<u8>,
    decoder: CarDecoder,
    inventory: CarInventory,
    /// The number of distinct blocks read so far.
    blocks: u64,
}

impl CarReader<'_> {
    /// Returns the next verified block that is not a duplicate, or `None` at the end of the input.
    async fn next_block(&mut self) -> Result<Option<Block>, Fault> {
        let name = self.name;
        let invalid = |error| car_fault(name, &error);
        loop {
            match self.decoder.next_item().map_err(invalid)? {
                Some(CarItem::Header(roots)) => self.inventory = CarInventory::new(roots),
                Some(CarItem::Block(cid, bytes)) => {
                    if self.inventory.add(cid, &bytes).map_err(invalid)? {
                        self.blocks += 1;
                        return Ok(Some(Block { cid: cid.cid(), bytes }));
                    }
                }
                None => {
                    let read = self.input.read(&mut self.buffer).await;
                    let len = read.map_err(|error| io_fault("cannot read", name, &error))?;
                    if len == 0 {
                        return self.decoder.finish().map(|()| None).map_err(invalid);
                    }
                    self.decoder.push(&self.buffer[..len]);
                    self.progress.add(len as u64);
                }
            }
        }
    }
}

fn car_fault(name: &Path, error: &CarError) -> Fault {
    let detail = format!("cannot import {}: {error}; nothing was pinned", name.display());
    Fault::new(error.kind(), detail)
}
