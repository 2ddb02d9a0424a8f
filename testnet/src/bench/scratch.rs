//! A temporary directory for benchmarks, with helpers to write and verify generated files.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};

use crate::chaos::vectors::write;
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};

const PIECE_BYTES: u64 = 1 << 20;

/// Deletes the directory when dropped.
#[derive(Debug)]
pub(crate) struct Scratch(tempfile::TempDir);

impl Scratch {
    /// Creates an empty directory in `dir`, or in the system's temporary directory.
    pub(crate) fn make(dir: Option<&Path>) -> anyhow::Result<Self> {
        let mut builder = tempfile::Builder::new();
        builder.prefix("shoal-measure-");
        let made = match dir {
            Some(dir) => {
                std::fs::create_dir_all(dir)
                    .with_context(|| format!("cannot create {}", dir.display()))?;
                builder.tempdir_in(dir)
            }
            None => builder.tempdir(),
        };
        Ok(Self(made.context("cannot create the benchmark directory")?))
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Writes and syncs a generated file. It stays in the page cache.
    pub(super) fn write(&self, name: &str, content: Content) -> anyhow::Result<PathBuf> {
        let path = self.path().join(name);
        write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
        File::open(&path)?.sync_all()?;
        Ok(path)
    }

    /// Runs `work` on a new network, and stops the daemons even if it fails.
    pub(crate) async fn with_network<T>(
        &self,
        options: &UpOptions,
        work: impl AsyncFnOnce(&mut Testnet) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut net = Testnet::up(&self.path().join("net"), options).await?;
        let outcome = Box::pin(work(&mut net)).await;
        net.down()?;
        outcome
    }
}

/// Compares a file with its expected content. The error gives the position of the first difference.
pub(super) fn compare(path: &Path, content: Content) -> anyhow::Result<()> {
    let mut file = File::open(path)?;
    if file.metadata()?.len() != content.size {
        bail!("{} has {} bytes, not {}", path.display(), file.metadata()?.len(), content.size);
    }
    let mut position = 0;
    while position < content.size {
        let expected = content.slice(position, position + PIECE_BYTES);
        let mut found = vec![0; expected.len()];
        file.read_exact(&mut found)?;
        if found != expected {
            bail!("{} differs within {} bytes from {position}", path.display(), expected.len());
        }
        position += expected.len() as u64;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Scratch, compare};
    use crate::content::Content;

    #[test]
    fn detects_a_wrong_byte_or_length() {
        let scratch = Scratch::make(None).unwrap();
        let content = Content { seed: 1, size: (3 << 20) + 5 };
        let path = scratch.write("file", content).unwrap();
        compare(&path, content).unwrap();
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[2 << 20] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert!(compare(&path, content).unwrap_err().to_string().contains("from 2097152"));
        bytes.pop();
        std::fs::write(&path, &bytes).unwrap();
        assert!(compare(&path, content).is_err());
    }
}
