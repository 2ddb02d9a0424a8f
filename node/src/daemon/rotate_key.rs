//! `shoald rotate-key`: puts a stopped peer's data key under a new operator's key.

use std::path::Path;

use anyhow::{Context, ensure};
use node_api::config::Config;
use protocol_base::sealing::Cipher;

use super::data_dir::DataDir;
use super::encryption::{self, KeyFile};
use super::rescue::RESCUE;
use super::{blocks_dir, format, move_blocks, print_line, random};

/// Rotates the key and tells the operator what to configure. It can be repeated.
pub(crate) fn run(config: &Config, new_path: &Path) -> anyhow::Result<()> {
    let dir = &config.settings.data_dir;
    format::check(dir)?;
    move_blocks::check_owner(dir)?;
    ensure!(encryption::is_encrypted(dir), "the data directory {} is not encrypted", dir.display());
    let old_path = config.encryption_key_file.as_deref();
    let old = KeyFile::read(old_path.context("set --encryption-key-file to the current key")?)?;
    let new = KeyFile::read(new_path)?;
    ensure!(new.secret != old.secret, "the new key is the same as the current one");
    let data_dir = DataDir::take(dir)?;
    // An earlier run may have been interrupted after it had replaced both copies.
    let (data_key, _) = old.open(dir).or_else(|error| new.open(dir).map_err(|_| error))?;
    let wrapped = data_key.wrap(&new.secret, random());
    // Never replace both copies with another peer's data key.
    data_dir.key(Some(&Cipher::new(data_key, random())))?;
    encryption::write_copies(dir, &wrapped)?;
    for record in blocks_dir::read_records(dir)? {
        let path = blocks_dir::locate(&record, &config.blocks_dirs).context("it is not mounted");
        if let Err(error) = path.and_then(|path| rewrap(&path.join(RESCUE), &wrapped)) {
            print_line(&format!(
                "The old key still opens {}: {error:#}. Keep that key until the peer has run with this disk.",
                record.path.display()
            ))?;
        }
    }
    print_line(&format!(
        "The data directory now opens only with the key in {}.\nMake it the encryption-key-file, then start the peer.",
        new_path.display()
    ))
}

/// Replaces the data key in a rescue copy, if it has one.
fn rewrap(dir: &Path, wrapped: &[u8]) -> anyhow::Result<()> {
    if encryption::is_encrypted(dir) { encryption::write_copies(dir, wrapped) } else { Ok(()) }
}
