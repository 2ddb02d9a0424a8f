//! Locks the data directory and manages its peer key, admin token and copy detection.
//!
//! This module owns the files `lock`, `key`, `place`, `place-time` and `admin-token`.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, bail};
use node_api::token;
use node_drivers::net::identity::{self, SecretKey};
use protocol_base::sealing::Cipher;
use rustix::fs::Mode;

use super::file_system;

/// Attempts to take a held lock. Together they last one second.
const LOCK_TRIES: u32 = 20;
/// The admin token's file name. The client on this machine reads it too.
pub(crate) const ADMIN_TOKEN: &str = "admin-token";
/// The file of the peer's private key.
pub(super) const PEER_KEY: &str = "key";
/// Holds the key file's change time and path, on file systems whose inode numbers do not last.
const PLACE_TIME: &str = "place-time";
/// Takes the place of a column family's name when a file is encrypted.
const FILE_TABLE: &str = "file";

/// Delay between those attempts.
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// A data directory that this process has locked until the value is dropped.
#[derive(Debug)]
pub(crate) struct DataDir {
    path: PathBuf,
    _lock: File,
}

impl DataDir {
    /// Locks a data directory, creating it if necessary.
    ///
    /// # Errors
    /// It cannot be created, or another daemon is using it.
    pub(crate) fn take(path: &Path) -> anyhow::Result<Self> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .with_context(|| format!("cannot create the data directory {}", path.display()))?;
        sync_parents(path)
            .with_context(|| format!("cannot sync the directories above {}", path.display()))?;
        for secret in [PEER_KEY, ADMIN_TOKEN] {
            warn_if_accessible(&path.join(secret), Mode::RWXG | Mode::RWXO);
        }
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(path.join("lock"))
            .with_context(|| format!("cannot open the lock file in {}", path.display()))?;
        match lock_with_retries(&lock) {
            Ok(()) => {
                super::startup_reserve::release_if_needed(path);
                // The previous process may have renamed a file into place without syncing that.
                let synced = File::open(path).and_then(|directory| directory.sync_all());
                synced.with_context(|| format!("cannot sync {}", path.display()))?;
                Ok(Self { path: path.to_owned(), _lock: lock })
            }
            Err(TryLockError::WouldBlock) => bail!(
                "another daemon uses the data directory {}; stop it, or choose another directory with --data-dir",
                path.display()
            ),
            Err(TryLockError::Error(error)) => {
                Err(error).with_context(|| format!("cannot lock {}", path.display()))
            }
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns this peer's key, generating it on first use. With a cipher, the file is encrypted.
    ///
    /// # Errors
    /// The file cannot be read or written, or is damaged.
    pub(crate) fn key(&self, cipher: Option<&Cipher>) -> anyhow::Result<SecretKey> {
        let (path, name) = (self.path.join(PEER_KEY), PEER_KEY.as_bytes());
        if let Some(cipher) = cipher.filter(|_| file_system::may_exist(&path)) {
            let stored =
                fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
            let opened = cipher.open_value(FILE_TABLE, name, stored.into());
            let key = opened.and_then(|bytes| bytes[..].try_into().ok());
            return key.map(SecretKey::from_bytes).with_context(|| {
                format!(
                    "the key file {} is damaged, or it and data-key come from different peers; restore the file from a copy, or see \"The key file is damaged\" in docs/operating/recovery.md",
                    path.display()
                )
            });
        }
        if let Some(key) = node_peer::read_peer_key(&self.path)? {
            return Ok(key);
        }
        let key = identity::generate();
        self.save_key(&key, cipher)?;
        Ok(key)
    }

    pub(super) fn save_key(&self, key: &SecretKey, cipher: Option<&Cipher>) -> anyhow::Result<()> {
        let sealed =
            cipher.map(|it| it.seal_value(FILE_TABLE, PEER_KEY.as_bytes(), key.as_bytes()));
        self.write_new(PEER_KEY, sealed.as_deref().unwrap_or(key.as_bytes()))
    }

    /// Returns the admin token for a cluster founded in this directory, generating it on first use.
    ///
    /// # Errors
    /// The file cannot be read or written.
    pub(crate) fn admin_token(&self) -> anyhow::Result<String> {
        if let Some(token) = self.known_admin_token()? {
            return Ok(token);
        }
        let token = token::new_token();
        self.write_new(ADMIN_TOKEN, format!("{token}\n").as_bytes())?;
        Ok(token)
    }

    fn known_admin_token(&self) -> anyhow::Result<Option<String>> {
        let path = self.path.join(ADMIN_TOKEN);
        match fs::read_to_string(&path) {
            Ok(text) if text.trim().is_empty() => {
                bail!("{} is empty; delete it to generate a new admin token", path.display())
            }
            Ok(text) => Ok(Some(text.trim().to_owned())),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
        }
    }

    /// Checks that this directory is not a copy, by comparing the key file's inode and creation
    /// time with those recorded on first use. Where a remount can change the inode number, an equal
    /// change time suffices, because a copy cannot preserve that. A copy can also get the same number
    /// there, so a new change time under a new path counts as one.
    ///
    /// Two peers with one identity would both vote under it, and an old copy would have forgotten
    /// its later votes. Either can lose acknowledged writes. `is_moved` means that the operator has
    /// confirmed that this is the only copy and is up to date.
    ///
    /// # Errors
    /// It is a copy of another directory, or its files cannot be read or written.
    pub(crate) fn check_not_copied(&self, is_moved: bool) -> anyhow::Result<()> {
        let key = self.path.join(PEER_KEY);
        let seen = fs::metadata(&key).with_context(|| format!("cannot read {}", key.display()))?;
        let born = seen.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let born_nanos = born.map_or(0, |age| age.as_nanos());
        let here = format!("{} {born_nanos}\n", seen.ino());
        let changed = format!("{} {}\n", seen.ctime(), seen.ctime_nsec());
        let renumbers = file_system::renumbers_inodes(&self.path);
        let location = key.canonicalize().unwrap_or(key).display().to_string();
        let record = fs::read_to_string(self.path.join(PLACE_TIME)).ok().filter(|_| renumbers);
        let record = record.unwrap_or_default();
        let is_unchanged = record.starts_with(&changed);
        let is_elsewhere = record
            .split_once('\n')
            .is_some_and(|(_, known)| !known.is_empty() && known != location);
        let path = self.path.join("place");
        match fs::read(&path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()) {
            Ok(known) if known == here && !is_elsewhere => Ok(()),
            Ok(known) if !is_moved && !is_unchanged && !is_place(&known) => bail!(
                "the file {} is damaged. It only serves to detect a copied data directory. If this directory is \
                 the original, start once with --moved, which writes the file again",
                path.display()
            ),
            Ok(_) if !is_moved && !is_unchanged => bail!(
                "the data directory {} is a copy of another one or was restored from a backup. A duplicate or \
                 outdated peer can lose acknowledged writes. If this is the only copy and it is up to date, start once \
                 with --moved. Otherwise, join with an empty directory and a new ticket. If no peer is up to date, \
                 `shoald export` and `shoald recover --from` read the newer names on a blocks disk",
                self.path.display()
            ),
            Ok(_) => self.write_new("place", here.as_bytes()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                self.write_new("place", here.as_bytes())
            }
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
        }?;
        let current = changed + &location;
        if renumbers && record != current {
            self.write_new(PLACE_TIME, current.as_bytes())?;
        }
        Ok(())
    }

    fn write_new(&self, name: &str, bytes: &[u8]) -> anyhow::Result<()> {
        write_atomically(&self.path, name, bytes)
    }
}

/// Returns whether `text` has the form of the file `place`: one line with two numbers.
fn is_place(text: &str) -> bool {
    let fields = text.strip_suffix('\n').and_then(|line| line.split_once(' '));
    fields.is_some_and(|(inode, born)| inode.parse::<u64>().is_ok() && born.parse::<u128>().is_ok())
}

/// Replaces a private file in `dir` atomically and durably.
pub(crate) fn write_atomically(dir: &Path, name: &str, bytes: &[u8]) -> anyhow::Result<()> {
    let (path, temporary) = (dir.join(name), dir.join(format!("{name}.new")));
    let write = || -> std::io::Result<()> {
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(true)
            .write(true)
            .mode(0o600)
            .open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, &path)?;
        File::open(dir)?.sync_all()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Warns if a file that holds a secret grants any of the `forbidden` permissions.
pub(crate) fn warn_if_accessible(path: &Path, forbidden: Mode) {
    if let Ok(metadata) = fs::metadata(path)
        && Mode::from_raw_mode(metadata.mode()).intersects(forbidden)
    {
        tracing::warn!(
            path = %path.display(),
            mode = %format_args!("{:o}", metadata.mode() & 0o777),
            "a secret file is accessible to other users; restrict its permissions with chmod 600"
        );
    }
}

/// Makes the path to a directory durable. This runs at every start, because the process that
/// created the directory may have been killed before syncing it.
pub(crate) fn sync_parents(path: &Path) -> std::io::Result<()> {
    let path = path.canonicalize()?;
    let own = fs::metadata(&path)?;
    for parent in path.ancestors().skip(1) {
        // The daemon cannot have created anything above an unreadable directory or a mount point.
        let Ok(directory) = File::open(parent) else { break };
        if directory.metadata()?.dev() != own.dev() {
            break;
        }
        directory.sync_all()?;
    }
    Ok(())
}

/// Locks a file, retrying briefly because a daemon that was just killed may still be exiting.
pub(crate) fn lock_with_retries(lock: &File) -> Result<(), TryLockError> {
    for _ in 0..LOCK_TRIES {
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_PAUSE),
            done => return done,
        }
    }
    lock.try_lock()
}

/// Generates a random cluster name, so that unnamed clusters do not collide.
pub(crate) fn new_cluster_name() -> String {
    format!("cluster-{:08x}", u32::from_le_bytes(super::random()))
}

#[cfg(test)]
mod tests {
    use super::DataDir;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_directory_serves_one_daemon_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data");
        let first = DataDir::take(&path).unwrap();
        let error = DataDir::take(&path).unwrap_err().to_string();
        assert!(error.contains("another daemon uses"), "{error}");
        drop(first);
        DataDir::take(&path).unwrap();
    }

    #[test]
    fn key_and_token_persist() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::take(dir.path()).unwrap();
        assert_eq!(data.key(None).unwrap().as_bytes(), data.key(None).unwrap().as_bytes());
        assert_eq!(data.admin_token().unwrap(), data.admin_token().unwrap());
        let mode = std::fs::metadata(dir.path().join("admin-token")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        std::fs::write(dir.path().join("key"), b"short").unwrap();
        assert!(data.key(None).unwrap_err().to_string().contains("is not a valid peer key"));
    }

    #[test]
    fn copied_directory_is_refused_without_the_moved_flag() {
        let dir = tempfile::tempdir().unwrap();
        let (old, new) = (dir.path().join("old"), dir.path().join("new"));
        let data = DataDir::take(&old).unwrap();
        data.key(None).unwrap();
        data.check_not_copied(false).unwrap();
        data.check_not_copied(false).unwrap();
        drop(data);
        std::fs::create_dir(&new).unwrap();
        for file in ["key", "place"] {
            std::fs::copy(old.join(file), new.join(file)).unwrap();
        }
        let copy = DataDir::take(&new).unwrap();
        let error = copy.check_not_copied(false).unwrap_err().to_string();
        assert!(error.contains("is a copy of another one"), "{error}");
        copy.check_not_copied(true).unwrap();
        copy.check_not_copied(false).unwrap();
        drop(copy);
        // A rename does not make it a copy.
        std::fs::rename(&old, dir.path().join("renamed")).unwrap();
        DataDir::take(&dir.path().join("renamed")).unwrap().check_not_copied(false).unwrap();
    }
}
