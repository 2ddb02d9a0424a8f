//! `encryption-key-file`: creates and unlocks a data directory's data key.
//!
//! A directory is encrypted if it has the file `data-key`, which holds the data key under the
//! operator's key. Losing that file would lose all of the peer's data, so there are two copies. Either
//! one unlocks the directory and then replaces the other, which also makes a rotation crash-safe.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail, ensure};
use node_api::config::Config;
use node_drivers::net::identity::SecretKey;
use protocol_base::sealing::{Cipher, DataKey, KeyError, SEAL_BYTES, Secret};
use protocol_metadata::metadata::FeatureLevel;
use rustix::fs::Mode;
use tracing::warn;

use super::blocks_dir::{RECORD, SEGMENTS};
use super::data_dir::{ADMIN_TOKEN, DataDir, PEER_KEY, warn_if_accessible, write_atomically};
use super::file_system::{is_missing, may_exist};
use super::{format, random};

const COPIES: [&str; 2] = ["data-key", "data-key.copy"];

/// The length of the file `key` in an encrypted directory.
const SEALED_PEER_KEY_BYTES: u64 = 32 + SEAL_BYTES as u64;

/// A key file and its contents. It is read once, so it may be a pipe.
#[derive(Debug)]
pub(super) struct KeyFile {
    path: PathBuf,
    pub(super) secret: Secret,
}

impl KeyFile {
    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        let (shown, mut bytes) = (path.display(), Vec::new());
        File::open(path)
            .and_then(|file| file.take(Secret::FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
            .with_context(|| format!("cannot read the encryption key {shown}"))?;
        let secret = Secret::parse(&bytes)
            .with_context(|| format!("cannot use {shown} as an encryption key"))?;
        // Sharing a key with the service's group is common practice.
        warn_if_accessible(path, Mode::RWXO);
        Ok(Self { path: path.to_owned(), secret })
    }

    /// Returns the data key of an encrypted directory, and the copy that held it. Changes nothing.
    pub(super) fn open(&self, dir: &Path) -> anyhow::Result<(DataKey, Vec<u8>)> {
        let [first, second] = COPIES.map(|name| -> anyhow::Result<_> {
            let wrapped = fs::read(dir.join(name))?;
            Ok((DataKey::from_wrapped(&wrapped, &self.secret)?, wrapped))
        });
        let is_wrong = |error: &anyhow::Error| error.downcast_ref() == Some(&KeyError::WrongSecret);
        let ([name, copy], dir) = (COPIES, dir.display());
        match (first, second) {
            (Ok(first), Ok(second)) if first.0 != second.0 => bail!(
                "{name} and {copy} in {dir} hold different keys; delete the one that came from another peer"
            ),
            (Ok(opened), _) | (_, Ok(opened)) => Ok(opened),
            (Err(first), Err(second)) if is_wrong(&first) || is_wrong(&second) => bail!(
                "{} is not the encryption key of the data directory {dir}. Nothing was changed",
                self.path.display()
            ),
            (Err(first), Err(second)) => bail!(
                "the data directory {dir} has no usable data key ({name}: {first}; {copy}: {second}); restore one of these files from a copy"
            ),
        }
    }
}

/// The operator's key, if there is one, after it has been checked against the data directory.
#[derive(Debug)]
pub(super) struct Encryption(pub(super) Option<KeyFile>);

impl Encryption {
    /// Reads the configured key, and refuses a setting that does not fit the data directory. Changes
    /// nothing.
    pub(super) fn check(config: &Config) -> anyhow::Result<Self> {
        let encryption =
            Self(config.encryption_key_file.as_deref().map(KeyFile::read).transpose()?);
        encryption.existing_data_key(&config.settings.data_dir)?;
        Ok(encryption)
    }

    /// Returns the data key, or `None` if the directory is new or not encrypted.
    pub(super) fn existing_data_key(&self, dir: &Path) -> anyhow::Result<Option<DataKey>> {
        Ok(self.open(dir)?.map(|(data_key, _)| data_key))
    }

    fn open(&self, dir: &Path) -> anyhow::Result<Option<(DataKey, Vec<u8>)>> {
        let shown = dir.display();
        if is_encrypted(dir) {
            let key = self.0.as_ref().ok_or_else(|| {
                anyhow!("the data directory {shown} is encrypted; set --encryption-key-file to its key. Nothing was changed")
            })?;
            return key.open(dir).map(Some);
        }
        ensure!(
            !dir.join(PEER_KEY).metadata().is_ok_and(|key| key.len() == SEALED_PEER_KEY_BYTES),
            "the data directory {shown} is encrypted, but its file {} is missing; restore it from a copy",
            COPIES[0]
        );
        ensure!(
            self.0.is_none() || !is_used(dir),
            "the data directory {shown} is not encrypted, and only a new peer can be. Remove --encryption-key-file, or replace this peer with one that has an empty data directory. Nothing was changed"
        );
        Ok(None)
    }

    /// Returns the directory's cipher and the peer's key, creating both for a new peer.
    pub(super) fn unlock(&self, data_dir: &DataDir) -> anyhow::Result<(Option<Cipher>, SecretKey)> {
        let dir = data_dir.path();
        let (data_key, wrapped) = match (self.open(dir)?, &self.0) {
            (Some(opened), _) => opened,
            (None, None) => return Ok((None, data_dir.key(None)?)),
            (None, Some(key)) => {
                // Older builds would discard encrypted records. The format stops version 0.2, and the
                // length of the encrypted peer key stops version 0.1.
                format::raise(dir, FeatureLevel::FLOOR)?;
                let data_key = DataKey::from_bytes(random());
                let wrapped = data_key.wrap(&key.secret, random());
                write_copies(dir, &wrapped)?;
                (data_key, wrapped)
            }
        };
        let cipher = Cipher::new(data_key, random());
        // Decrypting the peer's key proves that this copy is the directory's own.
        let peer_key = data_dir.key(Some(&cipher))?;
        if COPIES.iter().any(|name| !holds(dir, name, &wrapped)) {
            warn!("a copy of the data key is missing, damaged or under another key; rewriting it");
            write_copies(dir, &wrapped)?;
        }
        Ok((Some(cipher), peer_key))
    }

    /// Warns about secrets that a thief of an encrypted directory could read.
    pub(super) fn warn_about_exposed_secrets(&self, dir: &Path) {
        let Some(key) = &self.0 else { return };
        if let (Ok(path), Ok(dir)) = (key.path.canonicalize(), dir.canonicalize())
            && path.starts_with(dir)
        {
            warn!(path = %path.display(), "the encryption key is in the data directory; move it to another disk");
        }
        let token = dir.join(ADMIN_TOKEN);
        if token.exists() {
            warn!(
                path = %token.display(),
                "the admin token is not encrypted; create another with `shoal key create`, revoke this one and delete the file"
            );
        }
    }
}

pub(super) fn is_encrypted(dir: &Path) -> bool {
    COPIES.iter().any(|name| may_exist(&dir.join(name)))
}

/// Durably makes both copies of the data key equal to `wrapped`, one after the other.
pub(super) fn write_copies(dir: &Path, wrapped: &[u8]) -> anyhow::Result<()> {
    COPIES.iter().try_for_each(|name| write_atomically(dir, name, wrapped))
}

/// Makes the copies of the data key in `to` equal to that of an unlocked data directory.
pub(super) fn copy_data_key(data_dir: &Path, to: &Path) -> anyhow::Result<()> {
    let wrapped = fs::read(data_dir.join(COPIES[0])).context("cannot read the data key")?;
    // A failing system disk must not overwrite the copies that would outlive it.
    ensure!(
        holds(data_dir, COPIES[1], &wrapped),
        "the copies of the data key differ; restart the peer"
    );
    match COPIES.iter().all(|name| holds(to, name, &wrapped)) {
        true => Ok(()),
        false => write_copies(to, &wrapped),
    }
}

fn holds(dir: &Path, name: &str, wrapped: &[u8]) -> bool {
    fs::read(dir.join(name)).is_ok_and(|found| found == wrapped)
}

/// Whether a peer has written to the directory. An empty mount point in it does not count.
fn is_used(dir: &Path) -> bool {
    let has_files = |name: &&str| match fs::read_dir(dir.join(name)) {
        Ok(mut entries) => {
            entries.any(|entry| !entry.is_ok_and(|it| it.file_name() == "lost+found"))
        }
        Err(error) => !is_missing(&error),
    };
    [PEER_KEY, RECORD].iter().any(|name| may_exist(&dir.join(name)))
        || ["index", "metadata", "snapshots", SEGMENTS].iter().any(has_files)
}
