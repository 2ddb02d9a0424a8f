//! A directory of segment files, and the threads that access it.
//!
//! A volume in the data directory shares its fate and its reader threads with the databases. A separate
//! volume has its own, so a device that fails or hangs affects no other.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::{DiskError, Space, Volume};
use parking_lot::Mutex;
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};

use super::direct::DirectFile;
use super::file::{free_error, is_unreadable, read_part, read_uncached, space_at};
use super::options::VolumeOptions;
use super::presence::{BLOCK_DEVICES, DevicePresence};
use super::thread_pool::{Health, ThreadPool, is_full};

/// A separate volume fails if a call takes this many times [`STALL_POLL`]. That is longer than
/// a spin-up or a driver reset, and shorter than the watchdog's limit for the whole peer.
const STALL_POLLS_MAX: u32 = 18;
const STALL_POLL: Duration = Duration::from_secs(5);

/// Bytes read from a volume's marker file, which is more than any marker holds.
const MARKER_BYTES_MAX: usize = 64;

const WRITE_TEST_FILE: &str = "write-test";

/// The threads of one volume.
#[derive(Clone)]
pub(super) struct VolumeThreads {
    pub(super) reads: ThreadPool,
    pub(super) writes: ThreadPool,
}

/// One volume, from when it is attached until it fails. Its methods block, except for [`Self::run`].
#[derive(Clone, Debug)]
pub(super) struct VolumeDir {
    pub(super) volume: Volume,
    pub(super) health: Health,
    pub(super) dir: PathBuf,
    /// The file that identifies a separate volume, and its contents.
    marker: Option<(PathBuf, String)>,
    sharers: u64,
    presence: DevicePresence,
    /// The marker file as it was when its contents were last right.
    verified: Arc<Mutex<Option<FileStamp>>>,
}

/// The device, inode and length of a file, and the time of its last change.
type FileStamp = (u64, u64, u64, i64, i64);

impl VolumeDir {
    /// Returns a volume that shares the fate of the databases.
    pub(super) fn only(dir: PathBuf, health: Health) -> Self {
        let volume = Volume {
            path: dir.parent().unwrap_or(&dir).display().to_string(),
            ..Volume::default()
        };
        let (presence, verified) = Default::default();
        Self { volume, health, dir, marker: None, sharers: 1, presence, verified }
    }

    /// Returns a separate volume. It never creates the directory.
    pub(super) fn separate(options: &VolumeOptions) -> Self {
        let VolumeOptions { mut volume, segments_dir, marker, id, sharers } = options.clone();
        volume.is_separate = true;
        volume.id.clone_from(&id);
        let health = Health::default();
        if let Some(reason) = &volume.missing {
            health.fail(reason.clone());
        }
        let (marker, (presence, verified)) = (Some((marker, id)), Default::default());
        Self { volume, health, dir: segments_dir, marker, sharers, presence, verified }
    }

    /// Runs `call` on one of this volume's pools.
    #[expect(clippy::disallowed_methods, reason = "the driver times the real device")]
    pub(super) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        pool: &ThreadPool,
        call: impl FnOnce(&Self) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        self.health.check()?;
        let volume = Arc::clone(self);
        let done = pool.run(move || {
            volume.health.check()?;
            let result = call(&volume);
            if matches!(result, Err(DiskError::Corrupt { .. } | DiskError::Missing { .. })) {
                // Tell a bad sector or a deleted file from a device that is gone.
                volume.check_device()?;
            }
            result
        });
        if self.marker.is_none() {
            return done.await;
        }
        let mut done = std::pin::pin!(done);
        // Count polls instead of elapsed time, so that a suspended process is not mistaken for a
        // hung disk.
        for _ in 0..STALL_POLLS_MAX {
            if let Ok(result) = tokio::time::timeout(STALL_POLL, &mut done).await {
                return result;
            }
            self.health.check()?;
        }
        let seconds = (STALL_POLL * STALL_POLLS_MAX).as_secs();
        Err(self.health.fail(format!("the device has not responded for {seconds} s")))
    }

    /// Fails the volume unless its device is attached and its marker is still in place.
    fn check_marker(
        &self,
        read: impl FnOnce(&File) -> io::Result<bytes::Bytes>,
    ) -> Result<(), DiskError> {
        let Some((path, id)) = &self.marker else { return Ok(()) };
        let found = File::open(path).inspect(skip_access_times).and_then(|file| {
            if self.presence.is_unplugged(Path::new(BLOCK_DEVICES), file.metadata()?.dev()) {
                return Err(io::Error::other("its device was unplugged"));
            }
            read(&file)
        });
        if found.map_err(|error| self.health.open_error(path, &error))?.trim_ascii()
            != id.as_bytes()
        {
            let path = path.display();
            return Err(self.health.fail(format!(
                "{path} is damaged or names another disk. If this is the right disk, write the line {id} to that file"
            )));
        }
        Ok(())
    }

    /// Like [`Self::check_marker`], from the device.
    fn check_device(&self) -> Result<(), DiskError> {
        self.check_marker(|file| read_uncached(file, 0, MARKER_BYTES_MAX, DirectFile::reopen))
    }

    /// Tests a separate volume, and returns what is to replace it. The files of a failed one stay unusable.
    pub(super) async fn reattach(&self, writes: &ThreadPool) -> Result<Self, DiskError> {
        let has_failed = self.health.check().is_err();
        let health = if has_failed { Health::default() } else { self.health.clone() };
        let test = move |volume: &Self| {
            let mut tested = volume.clone();
            let is_read_only = !has_failed && volume.volume.read_only.is_some();
            // The test of a read-only volume repeats indefinitely, so it must let the device sleep.
            if is_read_only { volume.check_mounted() } else { volume.check_device() }?;
            if has_failed || is_read_only {
                tested.volume.read_only = volume.write_problem();
            }
            Ok(tested)
        };
        // The only thread that writes runs the test, so a write that hung cannot finish after it.
        Arc::new(Self { health, ..self.clone() }).run(writes, test).await
    }

    /// Writes and syncs a temporary file. Returns why that failed, unless the disk is only full.
    fn write_problem(&self) -> Option<String> {
        let write = || {
            if let Some((marker, _)) = &self.marker {
                OpenOptions::new().write(true).open(marker)?;
            }
            let path = self.dir.join(WRITE_TEST_FILE);
            let mut file = File::create(&path)?;
            fs::remove_file(&path)?;
            file.write_all(&[0; 4096])?;
            file.sync_all()
        };
        let error = write().err().filter(|error| !is_full(error))?;
        Some(format!("cannot write to {}: {error}", self.dir.display()))
    }

    /// Like [`Self::check_marker`], but reads the marker only if it has changed. Once the kernel had evicted its page,
    /// a read would wake an idle device.
    fn check_mounted(&self) -> Result<(), DiskError> {
        let Some((_, id)) = &self.marker else { return Ok(()) };
        let verified = || self.verified.lock();
        let mut stamp = None;
        self.check_marker(|file| {
            let it = file.metadata()?;
            stamp = Some((it.dev(), it.ino(), it.len(), it.ctime(), it.ctime_nsec()));
            if stamp == *verified() {
                return Ok(id.clone().into());
            }
            read_part(file, 0, MARKER_BYTES_MAX)
        })?;
        *verified() = stamp;
        Ok(())
    }

    pub(super) fn open(&self, name: String, create: bool) -> Result<File, DiskError> {
        if create {
            self.check_mounted()?;
        }
        open_file(self, name, create).inspect(skip_access_times)
    }

    pub(super) fn list(&self) -> Result<Vec<(String, u64)>, DiskError> {
        list_files(&self.dir).map_err(|error| self.health.open_error(&self.dir, &error))
    }

    pub(super) fn remove(&self, name: String) -> Result<(), DiskError> {
        self.check_mounted()?;
        change_directory(&self.health, &self.dir, || match fs::remove_file(self.dir.join(&name)) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(DiskError::Missing { name })
            }
            Err(error) => Err(free_error(&self.health, &format!("remove {name}"), &error)),
        })
    }

    /// Returns this volume's share of its file system.
    pub(super) fn space(&self) -> Result<Space, DiskError> {
        self.check_mounted()?;
        let Space { free_bytes, total_bytes } = space_at(&self.dir, &self.health)?;
        let sharers = self.sharers.max(1);
        Ok(Space { free_bytes: free_bytes / sharers, total_bytes: total_bytes / sharers })
    }
}

fn open_file(volume: &VolumeDir, name: String, create: bool) -> Result<File, DiskError> {
    let VolumeDir { volume, health, dir, .. } = volume;
    let path = dir.join(&name);
    match OpenOptions::new().read(true).write(volume.read_only.is_none()).open(&path) {
        Ok(file) => return Ok(file),
        Err(error) if error.kind() == io::ErrorKind::NotFound && create => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(DiskError::Missing { name });
        }
        Err(error) if is_unreadable(&error) && !create => {
            return Err(DiskError::Corrupt { detail: format!("cannot open {name}: {error}") });
        }
        Err(error) => return Err(health.open_error(&path, &error)),
    }
    change_directory(health, dir, || {
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path);
        file.map_err(|error| health.open_error(&path, &error))
    })
}

/// Keeps reads, such as those of scrub, from writing access times to an otherwise idle disk.
fn skip_access_times(file: &File) {
    // Only the file's owner may set the flag. For anyone else the mount options decide.
    fcntl_getfl(file).and_then(|flags| fcntl_setfl(file, flags | OFlags::NOATIME)).ok();
}

/// Creates or removes a file durably. The directory is opened first, so that running out of file
/// descriptors cannot leave the change unsynced.
fn change_directory<T>(
    health: &Health,
    dir: &Path,
    change: impl FnOnce() -> Result<T, DiskError>,
) -> Result<T, DiskError> {
    let directory = File::open(dir).map_err(|error| health.open_error(dir, &error))?;
    let value = change()?;
    let synced = directory.sync_all();
    synced.map_err(|error| health.fail(format!("cannot sync {}: {error}", dir.display())))?;
    Ok(value)
}

fn list_files(dir: &Path) -> io::Result<Vec<(String, u64)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        if let (true, Ok(name)) = (metadata.is_file(), entry.file_name().into_string()) {
            files.push((name, metadata.len()));
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::sync::Arc;

    use node_runtime::env::{Batch, Disk, DiskError, DiskFile, Durability, Map};

    use super::{ThreadPool, VolumeDir, VolumeOptions};
    use crate::disk::{DiskOptions, RealDisk};

    fn options(dir: &Path) -> VolumeOptions {
        fs::create_dir_all(dir.join("segments")).unwrap();
        fs::write(dir.join("id"), "own\n").unwrap();
        VolumeOptions {
            segments_dir: dir.join("segments"),
            marker: dir.join("id"),
            id: "own".into(),
            ..VolumeOptions::default()
        }
    }

    #[tokio::test]
    async fn a_volume_without_its_marker_fails_alone_until_it_is_reattached() {
        let dir = tempfile::tempdir().unwrap();
        let paths = ["a", "b", "c", "d"].map(|name| dir.path().join(name));
        let volumes = paths.iter().map(|path| options(path)).collect();
        let options = DiskOptions { volumes, ..DiskOptions::default() };
        let disk = RealDisk::open(&dir.path().join("data"), &options).unwrap();
        fs::remove_file(paths[0].join("id")).unwrap();
        fs::write(paths[1].join("id"), "other\n").unwrap();
        fs::remove_dir_all(&paths[2]).unwrap();

        for (index, create) in [(0, true), (1, true), (2, false)] {
            let opened = disk.volume(index).open("file", create).await;
            assert!(matches!(opened, Err(DiskError::Failed { .. })), "{index}: {opened:?}");
            assert!(!paths[index].join("segments/file").exists());
        }
        for index in 0..3 {
            assert!(disk.volume(index).reattach().await.is_err(), "{index}");
        }
        fs::write(paths[0].join("id"), "own\n").unwrap();
        assert_eq!(disk.volume(0).reattach().await.unwrap(), None);
        let old = disk.volume(0).open("file", true).await.unwrap();
        fs::rename(&paths[0], &paths[2]).unwrap();
        assert!(disk.volume(0).space().await.is_err());
        fs::rename(&paths[2], &paths[0]).unwrap();
        disk.volume(0).reattach().await.unwrap();
        assert!(old.sync().await.is_err(), "a file from before the failure works");
        assert_eq!(disk.volume(0).list().await.unwrap(), [("file".to_owned(), 0)]);

        let working = disk.volume(3);
        assert!(matches!(working.open("file", false).await, Err(DiskError::Missing { .. })));
        working.open("file", true).await.unwrap().sync().await.unwrap();
        let mut batch = Batch::default();
        batch.put(Map::Small, vec![1], vec![2]);
        disk.write(batch, Durability::Synced).await.unwrap();
        disk.metadata_space().await.unwrap();
        disk.close().await;
    }

    #[test]
    fn a_marker_is_read_again_only_after_a_change() {
        let dir = tempfile::tempdir().unwrap();
        let mut volume = VolumeDir::separate(&options(dir.path()));
        volume.space().unwrap();
        // A read would notice that the contents differ from this.
        volume.marker = Some((dir.path().join("id"), "new".into()));
        volume.space().unwrap();
        fs::write(dir.path().join("id"), "other\n").unwrap();
        assert!(matches!(volume.space(), Err(DiskError::Failed { .. })));
    }

    #[tokio::test(start_paused = true)]
    async fn a_hung_volume_fails() {
        let dir = tempfile::tempdir().unwrap();
        let volume = Arc::new(VolumeDir::separate(&options(dir.path())));
        let pool = ThreadPool::start("test", 1, &mut Vec::new()).unwrap();
        let (_release, hung) = std::sync::mpsc::channel::<()>();
        let error = volume.run(&pool, move |_| Ok(hung.recv().ok())).await.unwrap_err();
        assert!(error.to_string().contains("has not responded for 90 s"), "{error}");
        assert!(volume.run(&pool, |_| Ok(())).await.is_err());
    }
}
