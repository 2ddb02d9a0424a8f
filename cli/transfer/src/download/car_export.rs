//! Writes a DAG as a CAR, in depth-first order and without duplicate blocks.

use std::path::Path;

use cli_base::failure::{Failure, io_fault, stdout_failure};
use cli_base::output::Progress;
use cli_base::platform;
use cli_client::endpoint::Endpoints;
use cli_client::origin::Origin;
use futures::stream::{FuturesUnordered, StreamExt};
use protocol_base::cid::VersionedCid;
use protocol_base::dag::{Selection, Traversal};
use protocol_base::{Fault, Kind, car};
use tokio::fs::File;
use tokio::io::{AsyncWriteExt, BufWriter};

use super::fetch::FetchError;
use super::partial::PartialFile;
use super::target::FileTarget;
use crate::blocking;
use crate::dag::dag_fault;

/// Combines small blocks into one write.
const WRITE_BUFFER_BYTES: usize = 256 << 10;

#[derive(Clone, Copy, Debug)]
pub struct CarExport<'a> {
    pub endpoints: &'a Endpoints,
    pub origin: Origin<'a>,
    pub root: VersionedCid,
}

impl CarExport<'_> {
    pub async fn write_to_stdout(self) -> Result<(), Failure> {
        let stdout = platform::stdout_file().map_err(|error| stdout_failure(&error))?;
        let progress = Progress::start_for(&stdout, "export", None);
        match self.write(stdout.into(), progress).await {
            Ok(_) => Ok(()),
            Err(FetchError::Write(error)) => Err(stdout_failure(&error)),
            Err(FetchError::Fetch(fault)) => Err(fault.into()),
        }
    }

    /// Writes the CAR to `path` and returns its size. A regular file is replaced atomically.
    pub async fn save(self, path: &Path, target: FileTarget, replace: bool) -> Result<u64, Fault> {
        let failed = |error| match error {
            FetchError::Write(error) => io_fault("cannot write", path, &error),
            FetchError::Fetch(fault) => fault,
        };
        let progress = Progress::start("export", None);
        let FileTarget::Regular(resolved) = target else {
            let file = File::options().write(true).open(path).await;
            return self
                .write(file.map_err(FetchError::Write).map_err(failed)?, progress)
                .await
                .map_err(failed);
        };
        let content = format!("car.{}", self.root.cid());
        let part = PartialFile::open(&resolved, &content, Default::default())?;
        part.clear()?;
        match self.write(part.handle()?.into(), progress).await {
            Ok(bytes) => blocking(move || part.commit(replace)).await.map(|()| bytes),
            Err(error) => {
                part.discard();
                Err(failed(error))
            }
        }
    }

    async fn write(self, file: File, progress: Progress) -> Result<u64, FetchError> {
        let mut output = BufWriter::with_capacity(WRITE_BUFFER_BYTES, file);
        let written = self.write_blocks(&mut output, &progress).await;
        progress.finish();
        let bytes = written?;
        output.flush().await.map_err(FetchError::Write)?;
        Ok(bytes)
    }

    async fn write_blocks(
        self,
        output: &mut BufWriter<File>,
        progress: &Progress,
    ) -> Result<u64, FetchError> {
        let Self { endpoints, origin, root } = self;
        let mut traversal = Traversal::new(&[], root, Selection::All, false);
        let mut requests = FuturesUnordered::new();
        // Written with the first block, so that a missing root produces no output.
        let mut header = Some(car::header(&[root]));
        let mut written = 0;
        loop {
            let malformed = |error| FetchError::Fetch(dag_fault(root.cid(), &error));
            while let Some((cid, block)) = traversal.next_block().map_err(malformed)? {
                let section = [car::block_prefix(cid, block.len()), block];
                for bytes in header.take().into_iter().chain(section) {
                    output.write_all(&bytes).await.map_err(FetchError::Write)?;
                    progress.add(bytes.len() as u64);
                    written += bytes.len() as u64;
                }
            }
            if traversal.is_finished() {
                return Ok(written);
            }
            while let Some((cid, ancestors)) = traversal.next_wanted() {
                requests.push(async move {
                    (cid, endpoints.block_with_ancestors(origin, &ancestors, cid).await)
                });
            }
            let stalled = || Fault::new(Kind::Internal, "the traversal wants no block");
            let (cid, block) =
                requests.next().await.ok_or_else(stalled).map_err(FetchError::Fetch)?;
            traversal.supply(cid, block.map_err(FetchError::Fetch)?);
        }
    }
}
