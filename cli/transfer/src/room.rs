//! Keeps a sync from filling the local disk.
//!
//! Downloads leave a reserve free. A file leaves the trash early only after the cluster has shown a
//! version with the same content, and has read each of its blocks. A one-way sync has nobody to ask, so
//! it then gives up the oldest files too, except local edits and those of the newest mass change.
#![expect(clippy::disallowed_methods, reason = "the client is not simulated")]

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use cli_base::failure::io_fault;
use cli_base::output::bytes_text;
use cli_base::platform;
use cli_client::endpoint::Endpoints;
use cli_client::origin::Origin;
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Fault, Kind};
use tokio::sync::Mutex;

use crate::remote::Folder;
use crate::trash::{Trash, TrashedFile};
use crate::upload::source::Source;
use crate::walk::Dag;
use crate::{blocking, is_transient};

/// The reserve is this part of the disk, up to [`RESERVE_BYTES_MAX`].
const RESERVE_DIVISOR: u64 = 32;
const RESERVE_BYTES_MAX: u64 = 256 << 20;
/// Old versions leave the trash once it exceeds this part of the free space. By the time that the
/// disk is full, the bucket may have thinned them, and they would have to stay.
const TRASH_DIVISOR: u64 = 4;
/// The trash is measured again after downloads of this part of the free space.
const MEASURE_DIVISOR: u64 = 16;
/// A pass over the trash ends after this many files that must stay.
const KEPT_FILES_MAX: usize = 1000;

/// Returns the free bytes beyond the reserve, or `u64::MAX` if the file system does not say.
pub fn usable_bytes(directory: &Path) -> u64 {
    let disk = fs4::statvfs(directory).ok().filter(|disk| disk.total_space() > 0);
    disk.map_or(u64::MAX, |disk| {
        let reserve = (disk.total_space() / RESERVE_DIVISOR).min(RESERVE_BYTES_MAX);
        disk.available_space().saturating_sub(reserve)
    })
}

/// The free space of one synced folder.
#[derive(Debug)]
pub struct Room {
    root: PathBuf,
    /// Whether the folders beside it are copies too, whose trash may make room.
    has_neighbours: bool,
    /// The file and final size of each running download.
    claims: RefCell<BTreeMap<PathBuf, u64>>,
    trash: Mutex<TrashState>,
    /// Whether a file has entered the trash since the last [`Self::tidy`].
    pub has_trashed: Cell<bool>,
}

#[derive(Debug, Default)]
struct TrashState {
    /// The bytes to download before the next measurement.
    allowance: u64,
    /// Whether the last measurement found the trash near its part of the free space.
    is_large: bool,
    /// Thousands of downloads may wait, so listing the trash in vain gets a tenth of the time.
    paused_until: Option<Instant>,
    /// The files that must stay, and whether each was examined for a download that did not fit.
    kept: BTreeSet<(PathBuf, bool)>,
    /// The files that an unattended sync may give up. The oldest is last.
    expendable: Vec<TrashedFile>,
    /// The bytes of the others, and when listing them again is worth its time.
    spared: (u64, Option<Instant>),
}

/// Holds space for a download until it is dropped.
#[derive(Debug)]
pub struct Claim<'a> {
    room: &'a Room,
    file: PathBuf,
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.room.claims.borrow_mut().remove(&self.file);
    }
}

fn unwritten_bytes(file: &Path, size: u64) -> u64 {
    size.saturating_sub(file.metadata().map_or(0, |found| found.len()))
}

impl Room {
    pub fn new(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            has_neighbours: false,
            claims: RefCell::default(),
            trash: Mutex::default(),
            has_trashed: Cell::default(),
        }
    }

    pub fn with_neighbours(self, has_neighbours: bool) -> Self {
        Self { has_neighbours, ..self }
    }

    fn free_bytes(&self) -> u64 {
        let claims = self.claims.borrow();
        // A single block is written just before its claim ends, so each download need not look at all those files.
        let claimed = claims.iter().map(|(file, &size)| {
            if size <= u64::from(CHUNK_BYTES) { size } else { unwritten_bytes(file, size) }
        });
        claimed.fold(usable_bytes(&self.root), u64::saturating_sub)
    }

    /// Holds the space for `file` to grow to `size`, or fails with [`Kind::Full`].
    pub async fn claim(
        &self,
        endpoints: &Endpoints,
        folder: &Folder,
        file: &Path,
        size: u64,
    ) -> Result<Claim<'_>, Fault> {
        self.require(endpoints, folder, unwritten_bytes(file, size)).await?;
        self.claims.borrow_mut().insert(file.to_owned(), size);
        Ok(Claim { room: self, file: file.to_owned() })
    }

    /// Like [`Self::claim`] for a download to `target`, and makes room at the cost of the oldest files.
    /// It fails only if the files that it must spare are in the way.
    pub async fn claim_unattended(
        &self,
        endpoints: &Endpoints,
        folder: &Folder,
        target: &Path,
        size: u64,
    ) -> Result<Claim<'_>, Fault> {
        if !self.release_trash(endpoints, folder, size).await {
            let spared = self.give_up_oldest(size).await?;
            let usable = usable_bytes(&self.root);
            if size > usable && size <= usable.saturating_add(spared) {
                let detail = format!(
                    "the disk has no room for {}, because {} keeps {} from a mass change or local edits, which may exist nowhere else; check the source for damage, and then delete what you do not need from there",
                    bytes_text(size),
                    Trash::new(&self.root).directory().display(),
                    bytes_text(spared)
                );
                return Err(Fault::new(Kind::Full, detail));
            }
        }
        // No file has this name, so the whole size stays claimed.
        let file = target.join("download");
        self.claims.borrow_mut().insert(file.clone(), size);
        Ok(Claim { room: self, file })
    }

    /// Removes expendable files until `needed` bytes fit. Returns the bytes of the other files.
    async fn give_up_oldest(&self, needed: u64) -> Result<u64, Fault> {
        let mut state = self.trash.lock().await;
        let start = Instant::now();
        let bytes = |files: &[TrashedFile]| files.iter().map(|it| it.bytes).sum::<u64>();
        if bytes(&state.expendable) < needed && state.spared.1 <= Some(start) {
            let mut roots = vec![self.root.clone()];
            if let Some(parent) = self.root.parent().filter(|_| self.has_neighbours) {
                roots = fs::read_dir(parent)
                    .into_iter()
                    .flatten()
                    .flatten()
                    .map(|it| it.path())
                    .collect();
            }
            let list = move || Ok(roots.iter().flat_map(|it| Trash::new(it).files()).collect());
            let mut spared: Vec<TrashedFile> = blocking(list).await?;
            state.expendable = spared.extract_if(.., |it| it.is_expendable).collect();
            state.expendable.sort_by_key(|it| std::cmp::Reverse(it.time));
            let pause = (spared.len() > KEPT_FILES_MAX).then(|| start + start.elapsed() * 10);
            state.spared = (bytes(&spared), pause);
        }
        // The trash is not given up for a download that cannot fit anyway.
        let can_fit = needed <= usable_bytes(&self.root).saturating_add(bytes(&state.expendable));
        while can_fit
            && needed > self.free_bytes()
            && let Some(file) = state.expendable.pop()
        {
            // If it stays, the next file makes room instead.
            drop(fs::remove_file(file.path));
        }
        Ok(state.spared.0)
    }

    /// Fails with [`Kind::Full`] unless `needed` more bytes can be made to fit.
    pub async fn require(
        &self,
        endpoints: &Endpoints,
        folder: &Folder,
        needed: u64,
    ) -> Result<(), Fault> {
        if !self.release_trash(endpoints, folder, needed).await {
            let detail = format!(
                "the disk has no room for {}; free some space, or delete what you do not need from {}",
                bytes_text(needed),
                Trash::new(&self.root).directory().display()
            );
            return Err(Fault::new(Kind::Full, detail));
        }
        Ok(())
    }

    /// Shrinks a large trash that has just grown. A bucket may keep only the previous version, which
    /// is gone by the next download.
    pub async fn tidy(&self, endpoints: &Endpoints, folder: &Folder) {
        match self.trash.try_lock() {
            Ok(mut state) if state.is_large && self.has_trashed.take() => state.allowance = 0,
            Ok(_) | Err(_) => return,
        }
        self.release_trash(endpoints, folder, 0).await;
    }

    /// Shrinks the trash before a download of `needed` bytes, and returns whether they fit.
    async fn release_trash(&self, endpoints: &Endpoints, folder: &Folder, needed: u64) -> bool {
        let mut state = self.trash.lock().await;
        let mut free = self.free_bytes();
        state.allowance = state.allowance.saturating_sub(needed);
        let start = Instant::now();
        if (needed <= free && state.allowance > 0) || state.paused_until > Some(start) {
            return needed <= free;
        }
        state.allowance = free / MEASURE_DIVISOR;
        let trash = Trash::new(&self.root);
        let files = blocking(move || Ok(trash.files())).await.unwrap_or_default();
        let pause = (files.len() > KEPT_FILES_MAX).then(|| start + start.elapsed() * 10);
        let paths: BTreeSet<&PathBuf> = files.iter().map(|file| &file.path).collect();
        state.kept.retain(|(path, _)| paths.contains(path));
        let kept_max = state.kept.len() + KEPT_FILES_MAX;
        let mut total = files.iter().map(|file| file.bytes).fold(0, u64::saturating_add);
        state.is_large = total.saturating_add(needed.max(state.allowance)) > free / TRASH_DIVISOR;
        // The trash is not given up for a download that cannot fit anyway.
        let can_fit = needed <= free.saturating_add(total);
        for file in &files {
            let is_urgent = can_fit && needed > free;
            if state.kept.len() == kept_max || (!is_urgent && total <= free / TRASH_DIVISOR) {
                break;
            }
            let key = (file.path.clone(), is_urgent);
            if state.kept.contains(&key) {
                continue;
            }
            match Box::pin(self.remove_if_held(endpoints, folder, file, is_urgent)).await {
                Ok(true) => {
                    total = total.saturating_sub(file.bytes);
                    free = free.saturating_add(file.bytes);
                }
                Err(fault) if is_transient(&fault) => break,
                Ok(false) | Err(_) => drop(state.kept.insert(key)),
            }
        }
        let fits = needed <= self.free_bytes();
        state.paused_until = pause.filter(|_| !fits);
        fits
    }

    async fn remove_if_held(
        &self,
        endpoints: &Endpoints,
        folder: &Folder,
        file: &TrashedFile,
        is_urgent: bool,
    ) -> Result<bool, Fault> {
        // The bucket may keep a deleted file for a shorter time than this trash does.
        if !is_urgent && !self.root.join(&file.relative).exists() {
            return Ok(false);
        }
        let stale_reads = endpoints.stale_reads();
        let mut versions = folder.versions(endpoints, &file.relative).await?;
        versions.retain(|version| version.size == file.bytes);
        if versions.is_empty() {
            return Ok(false);
        }
        let source = Source::file(&file.path)?;
        let hashed = source.clone();
        let root = blocking(move || hashed.root()).await?.cid;
        let cid = Some(root.to_string());
        let Some(version) = versions.iter().find(|it| it.cid == cid) else { return Ok(false) };
        let name = folder.name(&file.relative)?;
        let origin = Origin::Object(&name, version.version.as_deref());
        Dag { endpoints, origin, root }.check_readable().await?;
        let key = platform::relative_key(file.path.strip_prefix(&self.root).unwrap_or(&file.path));
        let is_open = !platform::open_for_writing(&self.root, &[key]).is_empty();
        if is_open || source.has_changed() || endpoints.stale_reads() != stale_reads {
            return Ok(false);
        }
        fs::remove_file(&file.path).map_err(|it| io_fault("cannot remove", &file.path, &it))?;
        Ok(true)
    }
}
