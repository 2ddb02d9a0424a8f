//! `--rejoin`: sets the peer's metadata aside, so that it joins again with its key and blocks.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use protocol_base::invite::{Ticket, secret_hash};
use tracing::info;

use super::data_dir::write_atomically;
use super::file_system::is_missing;

const METADATA: &str = "metadata";

/// Holds the hash of the last ticket, so that a restart with the same flag discards nothing.
const USED_TICKET: &str = "rejoin-ticket";

/// The previous metadata of a peer that is rejoining.
#[derive(Debug)]
pub(crate) struct SetAside {
    data_dir: PathBuf,
    path: PathBuf,
}

/// Moves `metadata/` to an unused name and returns that path, unless it is missing or empty.
pub(crate) fn move_metadata_aside(data_dir: &Path) -> anyhow::Result<Option<PathBuf>> {
    let metadata = data_dir.join(METADATA);
    let rename = || -> io::Result<Option<PathBuf>> {
        if !metadata.try_exists()? || fs::read_dir(&metadata)?.next().is_none() {
            return Ok(None);
        }
        let mut name = format!("{METADATA}.old-{}", super::timestamp(super::now()));
        while data_dir.join(&name).try_exists()? {
            name.push('+');
        }
        fs::rename(&metadata, data_dir.join(&name))?;
        File::open(data_dir)?.sync_all()?;
        Ok(Some(data_dir.join(name)))
    };
    rename().with_context(|| format!("cannot move {} aside", metadata.display()))
}

/// Prepares the directory for rejoining, once per ticket.
pub(crate) fn prepare(data_dir: &Path, ticket: &Ticket) -> anyhow::Result<Option<SetAside>> {
    let hash = secret_hash(&ticket.secret);
    let used_ticket = data_dir.join(USED_TICKET);
    match fs::read(&used_ticket) {
        Ok(used) if used == hash => return Ok(None),
        Err(error) if !is_missing(&error) => {
            return Err(error).context(format!("cannot read {}", used_ticket.display()));
        }
        Ok(_) | Err(_) => {}
    }
    let path = move_metadata_aside(data_dir)?;
    write_atomically(data_dir, USED_TICKET, &hash)?;
    let Some(path) = path else { return Ok(None) };
    info!(path = %path.display(), "old metadata set aside; delete it once this peer has rejoined");
    Ok(Some(SetAside { data_dir: data_dir.to_owned(), path }))
}

impl SetAside {
    /// Puts the metadata back after the cluster has rejected the ticket. The disk must be closed.
    pub(crate) fn undo(self) -> anyhow::Result<()> {
        let metadata = self.data_dir.join(METADATA);
        let restore = || -> io::Result<()> {
            fs::remove_file(self.data_dir.join(USED_TICKET))?;
            fs::remove_dir_all(&metadata)?;
            fs::rename(&self.path, &metadata)?;
            File::open(&self.data_dir)?.sync_all()
        };
        restore().with_context(|| format!("cannot move {} back", self.path.display()))
    }
}
