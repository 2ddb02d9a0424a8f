//! Sets up the sandbox in which documents are parsed, and runs `shoald extract-text`.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use node_api::config::Config;
use node_extract::{Sandbox, SandboxOptions};
use node_runtime::env::Extractor;
use protocol_base::{Fault, Kind};
use tracing::warn;

/// How much of standard input is read at once.
const CHUNK_BYTES: u64 = 64 << 10;

/// Returns the sandbox for a peer whose configuration came from `config_file`.
pub(super) async fn sandbox(
    config: &Config,
    config_file: Option<&Path>,
) -> anyhow::Result<Sandbox> {
    let mut private_paths = config.blocks_dirs.clone();
    private_paths.push(config.settings.data_dir.clone());
    private_paths.extend(config_file.map(PathBuf::from));
    private_paths.extend(config.encryption_key_file.clone());
    private_paths.extend(config.tls.as_ref().map(|files| files.key.clone()));
    let options = SandboxOptions {
        ocr: config.ocr.clone(),
        time_limit: config.extract_timeout,
        private_paths,
        memory_bytes: super::machine_memory::budget(config).sandbox_bytes,
    };
    Box::pin(Sandbox::new(options)).await.context("cannot turn on text recognition (set by --ocr)")
}

/// Prints the text of the document on standard input.
pub(crate) fn print_text(config: &Config, config_file: Option<&Path>) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let sandbox = runtime.block_on(sandbox(config, config_file))?;
    let content = stream::iter(std::iter::from_fn(|| read_chunk().transpose()));
    let extraction = runtime.block_on(sandbox.extract(content.boxed()))?;
    let text = extraction.outcome.map_err(|reason| anyhow!("{}: {reason}", reason.name()))?;
    if text.is_truncated {
        warn!("the document has more text than was extracted");
    }
    super::print_line(text.body.trim_end_matches('\n'))
}

fn read_chunk() -> Result<Option<Bytes>, Fault> {
    let mut chunk = Vec::new();
    let length = io::stdin().take(CHUNK_BYTES).read_to_end(&mut chunk).map_err(|error| {
        Fault::new(Kind::Invalid, format!("cannot read standard input: {error}"))
    })?;
    Ok((length > 0).then(|| chunk.into()))
}
