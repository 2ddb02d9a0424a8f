//! Makes a file or folder that is private on one computer private on the others.
//!
//! Access only ever narrows, so computers cannot disagree and the planner need not know. Each path
//! is narrowed once, so a user can open their own copy again. A folder's mode is on its marker.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::mem;
use std::path::Path;

use cli_base::failure::io_fault;
use cli_base::output;
use cli_base::platform::names::{System, check_path};
use cli_base::platform::{self, FileFacts};
use cli_base::target::parents;
use cli_transfer::{cache, is_transient};
use futures::stream::{self, StreamExt};
use protocol_base::{Fault, Kind};

use super::bucket::Bucket;
use super::directory::{Directory, resolve};
use super::sides::{LocalSide, RemoteListing, RemoteSide, STAGING, changed, is_race};

/// The keys that have been private on this computer, as a sequence of JSON strings.
const RECORD_FILE: &str = ".shoal/private";
pub(super) const OTHERS_BITS: u32 = 0o077;

#[derive(Debug, Default)]
pub(super) struct Privacy {
    pub(super) recorded: BTreeSet<String>,
    /// The keys that were seen to be private on either side since the last exchange.
    pub(super) pending: BTreeSet<String>,
    /// Without a record, the user may have opened a file on purpose.
    has_record: bool,
    must_rewrite: bool,
}

impl Privacy {
    pub(super) fn load(root: &Path) -> Self {
        let Ok(bytes) = fs::read(root.join(RECORD_FILE)) else { return Self::default() };
        let keys: Vec<_> = serde_json::Deserializer::from_slice(&bytes).into_iter().collect();
        Self {
            // Nothing can be appended to a torn tail.
            must_rewrite: keys.last().is_some_and(Result::is_err),
            recorded: keys.into_iter().flatten().collect(),
            has_record: true,
            ..Self::default()
        }
    }

    /// Takes note of the remote keys that have changed, or of all.
    pub(super) fn note(&mut self, listing: &RemoteListing, keys: Option<&BTreeSet<String>>) {
        let count = self.recorded.len();
        let is_closed = |key: &&String| listing.get(*key).is_some_and(|it| is_private(it.mode));
        if let Some(keys) = keys {
            self.pending.extend(keys.iter().filter(is_closed).cloned());
            for key in keys.iter().filter(|key| !listing.contains_key(*key)) {
                self.recorded.remove(key);
            }
        } else {
            let closed = listing.iter().filter(|(_, object)| is_private(object.mode));
            self.pending.extend(closed.map(|(key, _)| key.clone()));
            self.recorded.retain(|key| listing.contains_key(key));
        }
        self.must_rewrite |= self.recorded.len() < count;
    }

    /// Keeps the local mode of a file that is uploaded as private only because of its folder.
    pub(super) fn note_upload(&mut self, path: &str) {
        self.must_rewrite |= self.recorded.insert(path.to_owned());
    }

    /// Keeps the local mode of a key that the user has renamed here.
    pub(super) fn note_rename(&mut self, from: &str, to: &str) {
        self.must_rewrite |= self.recorded.contains(from) && self.recorded.insert(to.to_owned());
    }

    fn record(&mut self, root: &Path, mut keys: Vec<String>) -> io::Result<()> {
        let encode = |key: &String| format!("{}\n", serde_json::Value::from(key.as_str()));
        let path = root.join(RECORD_FILE);
        keys.retain(|key| self.recorded.insert(key.clone()));
        if self.must_rewrite || !self.has_record {
            cache::write(&path, self.recorded.iter().map(encode).collect::<String>().as_bytes())?;
        } else if !keys.is_empty() {
            let lines: String = keys.iter().map(encode).collect();
            File::options().append(true).open(path)?.write_all(lines.as_bytes())?;
        }
        self.has_record = true;
        Ok(())
    }
}

pub(super) fn is_private(mode: Option<u32>) -> bool {
    mode.is_some_and(|mode| mode & OTHERS_BITS == 0)
}

fn mode_of(path: &Path) -> Option<u32> {
    let found = path.symlink_metadata().ok().filter(|it| it.is_file() || it.is_dir())?;
    FileFacts::of(&found).mode
}

/// Returns whether a folder below the root keeps other users from a path.
pub(super) fn is_in_private_folder(root: &Path, path: &str) -> bool {
    parents(path).filter_map(|folder| mode_of(&root.join(folder))).any(|mode| mode & 0o011 == 0)
}

pub(super) fn close_to_others(path: &Path) -> io::Result<()> {
    let Some(mode) = mode_of(path) else { return Ok(()) };
    platform::set_mode(&File::open(path)?, mode & !OTHERS_BITS)
}

/// Narrows whichever side is still open. It follows each round.
pub(super) async fn exchange(local: &Directory<'_>, remote: &Bucket<'_>) {
    let Ok(rules) = local.ignore_rules() else { return };
    let mut pending = mem::take(&mut local.privacy.borrow_mut().pending);
    pending.retain(|key| local.has_modes() && !rules.ignores_key(key));
    let results = stream::iter(pending).map(async |key| (narrow(local, remote, &key).await, key));
    let mut results = results.buffer_unordered(cli_transfer::JOBS_DEFAULT.into());
    let mut done = Vec::new();
    while let Some((result, key)) = results.next().await {
        match result {
            Ok(is_closed) => done.extend(is_closed.then_some(key)),
            Err(fault) if is_race(&fault) => drop(local.privacy.borrow_mut().pending.insert(key)),
            Err(fault) => {
                output::warning(&format!("cannot make {key} private: {}", fault.detail));
                // The next full scan finds the remaining keys again.
                if is_transient(&fault) {
                    break;
                }
            }
        }
    }
    let mut privacy = local.privacy.borrow_mut();
    // After a failure, as on a full disk, the next exchange writes the whole record.
    privacy.must_rewrite = privacy.record(&local.root, done).is_err();
}

/// Returns whether to record the key.
async fn narrow(local: &Directory<'_>, remote: &Bucket<'_>, key: &str) -> Result<bool, Fault> {
    let path = key.strip_suffix('/').unwrap_or(key);
    let is_folder = path != key;
    let object = remote.listing().get(key).map(|object| **object);
    let is_closed = is_private(object.and_then(|it| it.mode));
    let is_done = is_closed && local.privacy.borrow().recorded.contains(key);
    if is_done || check_path(System::CURRENT, path).is_err() {
        return Ok(false);
    }
    let full = resolve(&local.root, path)?;
    let Some(mode) = mode_of(&full).filter(|_| full.is_dir() == is_folder) else {
        // A folder is yet to be created. A file that was private here is in a conflict.
        return if is_folder && is_closed { Err(changed(path)) } else { Ok(!is_closed) };
    };
    if !is_private(Some(mode)) {
        if is_closed && (is_folder || local.privacy.borrow().has_record) {
            close_to_others(&full).map_err(|error| io_fault("cannot change", &full, &error))?;
        }
        return Ok(is_closed);
    }
    // Under a umask that makes everything private, a mode says nothing about the file.
    if is_closed || remote.is_read_only() || is_private(mode_of(&local.root.join(STAGING))) {
        return Ok(true);
    }
    match Box::pin(remote.make_private(key, object, mode)).await {
        // A user who may only read keeps the mode to themselves.
        Err(fault) if fault.kind != Kind::Denied => Err(fault),
        Ok(()) | Err(_) => Ok(true),
    }
}
