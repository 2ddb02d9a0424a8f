//! The state that a two-way sync keeps between runs, and its stored form.
//!
//! The state is a log of frames. A frame is a little-endian `u32` length, the first 8 bytes of the
//! payload's SHA-256, and a payload of [`Record`]s in the encoding of `protocol_base::format`.
//!
//! The end of an intent for an impossible path carries other data. A path of `./` and a number gives
//! the preceding record its [`Base::version`], and `../symlink` sets [`Base::is_symlink`].
//! In older logs, a path of a NUL or a slash wraps a record in Base64.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};

use base64::prelude::{BASE64_STANDARD, Engine};
use protocol_base::format::{decode, encode};
use protocol_base::{Cid, Codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::base::{Base, DeletionCount};
use super::burst::BurstFile;
use super::ignore::IgnoreSources;
use super::late_edits::Origin;
use super::mass_change::{BurstStart, HeldChange};
use super::{Reason, below};

/// The most records in a frame. Each has at most two paths.
pub const FRAME_RECORDS_MAX: usize = 1024;
const FRAME_BYTES_MAX: usize = 16 << 20;
const CHECKSUM_BYTES: usize = 8;
const VERSION_MARK: &str = "./";
/// It follows the version's mark, which a client without symlinks expects right after its record.
const SYMLINK_MARK: &str = "../symlink";
const SYMLINKS_FLAG_MARK: &str = "../symlinks";
/// The most requests of unknown outcome to remember for one path.
const REQUESTS_MAX: usize = 8;

/// A change to the bucket, recorded before it is requested. If the process dies and the bucket shows
/// the change, the next run knows that it is not another computer's edit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteIntent {
    /// The base after the change, or `None` for a deletion.
    pub base: Option<Base>,
    pub moved_from: Option<String>,
    /// The executable bit that the object gets, if the change sets one.
    pub executable: Option<bool>,
}

/// A change that may create or remove a folder on one side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderIntent {
    pub is_local: bool,
    pub creates: bool,
}

/// A change to the directory, recorded before it begins, so that the next run can complete it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LocalIntent {
    /// Creates, replaces or deletes a file.
    Replace {
        old: Option<Displaced>,
        new: Option<Staged>,
    },
    Move {
        from: String,
        base: Base,
    },
    Relabel {
        base: Base,
    },
    /// Renames the side file `id` to `to`, once its database has become the conflict copy `after`.
    Follow {
        after: String,
        to: String,
        id: Option<u64>,
    },
}

/// Why a local path may not be uploaded without consent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Withheld {
    Unignored,
    /// The file has this content, which the bucket had earlier.
    Outdated(Cid),
}

/// Something that the next scan of the whole folder must take into account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Flag {
    /// The folder has no base, and may be an old copy.
    Merging,
    /// The user could only read the remote folder.
    ReadOnly,
    /// The sync itself has changed an ignore file.
    RemoteRules,
    /// A client that syncs symlinks has scanned the folder. It is stored as a mark, which others skip.
    Symlinks,
}

/// Where a file waits to be compared before it goes to the trash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Displaced {
    pub path: String,
    pub expected: Cid,
}

/// A complete and durable download. It has been installed once `path` is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Staged {
    pub path: String,
    pub base: Base,
}

/// Identifies one state of one copy of a folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// Random, and chosen when the state is created.
    pub id: String,
    /// The creation time of the lock file, which a copy of the folder does not share.
    pub birth: Option<i64>,
    /// The number of commits.
    pub sequence: u64,
}

/// One change to the [`Ledger`]. Variants are stored by position, so new ones go last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    Revision(Revision),
    /// Names the remote folder, and forgets the base and the cursor.
    Restart {
        location: String,
    },
    Cursor(String),
    /// Sets a file's base, which ends the intents for its path.
    File(String, Option<Base>),
    Folder(String, bool),
    RemoteIntent(String, RemoteIntent),
    LocalIntent(String, Option<LocalIntent>),
    /// Occurs only in older logs, and has no effect.
    Deletions(DeletionCount),
    FolderIntent(String, FolderIntent),
    /// Sets the identity of a synced folder's directory.
    FolderId(String, u64),
    NoFolderId(String),
    /// Makes whatever is missing on one side count as new on the other.
    ForgetDeletions,
    Claims(String, Option<Vec<u64>>),
    Burst(String, Option<BurstFile>),
    Approved(String, Option<Cid>),
    /// Forgets the burst, its holds and the approvals.
    Rest,
    Withheld(String, Option<Withheld>),
    Rules(IgnoreSources),
    Flag(Flag, bool),
    Origin(String, Option<Origin>),
    Hold(Reason, Option<HeldChange>),
    BurstStart(BurstStart),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    pub revision: Revision,
    /// `BUCKET/PREFIX` or `Shared/#ID/PREFIX`, or empty before the first sync.
    pub location: String,
    /// A change feed cursor. It binds the base to the cluster, the bucket and their history.
    pub cursor: String,
    pub files: BTreeMap<String, Box<Base>>,
    pub folders: BTreeSet<String>,
    pub folder_ids: BTreeMap<String, u64>,
    pub remote_intents: BTreeMap<String, Vec<RemoteIntent>>,
    pub local_intents: BTreeMap<String, LocalIntent>,
    pub folder_intents: BTreeMap<String, FolderIntent>,
    /// The roots of the groups in transit, each with the seals under which this computer may write.
    pub claims: BTreeMap<String, Vec<u64>>,
    pub burst: BTreeMap<String, BurstFile>,
    pub burst_start: Option<BurstStart>,
    /// The mass changes that wait for an answer.
    pub holds: BTreeMap<Reason, HeldChange>,
    /// The changes that the user has agreed to: the new content, or `None` for a deletion.
    pub approved: BTreeMap<String, Option<Cid>>,
    pub withheld: BTreeMap<String, Withheld>,
    /// The ignore files of the last round, or `None` if version 0.4 ran it.
    pub rules: Option<IgnoreSources>,
    pub flags: BTreeSet<Flag>,
    /// The late edits that have not been sent, by their local paths.
    pub origins: BTreeMap<String, Origin>,
}

/// The valid frames at the start of a log.
#[derive(Debug, Default)]
pub struct Replay {
    pub ledger: Ledger,
    pub bytes: u64,
    pub records: usize,
}

impl Ledger {
    pub fn base(&self, path: &str) -> Option<Base> {
        self.files.get(path).map(|base| **base)
    }

    /// Yields the files below a folder that both sides had at the last sync.
    pub fn synced_in(&self, folder: &str) -> impl Iterator<Item = (&String, &Base)> + use<'_> {
        let files = self.files.range(below(folder)).map(|(path, base)| (path, &**base));
        files.filter(|(_, base)| base.is_synced() && !base.was_ignored)
    }

    pub fn apply(&mut self, record: Record) {
        match record {
            Record::Revision(revision) => self.revision = revision,
            Record::Restart { location } => {
                let Self { revision, withheld, rules, flags, mut origins, .. } =
                    std::mem::take(self);
                // Another history may give these versions to other files.
                origins.values_mut().for_each(|origin| origin.version = 0);
                *self =
                    Self { revision, location, withheld, rules, flags, origins, ..Self::default() };
            }
            Record::Cursor(cursor) => self.cursor = cursor,
            Record::File(path, base) => {
                self.remote_intents.remove(&path);
                self.local_intents.remove(&path);
                if base.is_none() {
                    self.approved.remove(&path);
                }
                if base
                    .zip(self.origins.get(&path))
                    .is_some_and(|(new, old)| new.remote_cid != old.cid)
                {
                    self.origins.remove(&path);
                }
                set(&mut self.files, path, base.map(Box::new));
            }
            Record::Folder(path, exists) => {
                self.folder_intents.remove(&path);
                if exists {
                    self.folders.insert(path);
                } else {
                    self.folders.remove(&path);
                    self.folder_ids.remove(&path);
                }
            }
            Record::FolderId(path, id) => drop(self.folder_ids.insert(path, id)),
            Record::FolderIntent(path, intent) => drop(self.folder_intents.insert(path, intent)),
            Record::RemoteIntent(path, intent) => {
                let intents = self.remote_intents.entry(path).or_default();
                intents.retain(|other| *other != intent);
                if intents.len() == REQUESTS_MAX {
                    intents.remove(0);
                }
                intents.push(intent);
            }
            Record::LocalIntent(path, intent) => set(&mut self.local_intents, path, intent),
            Record::Deletions(_) => {}
            Record::NoFolderId(path) => drop(self.folder_ids.remove(&path)),
            Record::ForgetDeletions => {
                self.files.values_mut().for_each(|base| base.was_ignored = true);
                self.folders.clear();
                self.folder_intents.clear();
                let intents = self.remote_intents.values_mut().flatten();
                intents.flat_map(|it| &mut it.base).for_each(|base| base.was_ignored = true);
            }
            Record::Claims(root, seals) => set(&mut self.claims, root, seals),
            Record::Burst(path, file) => set(&mut self.burst, path, file),
            Record::BurstStart(start) => self.burst_start = Some(start),
            Record::Hold(reason, held) => set(&mut self.holds, reason, held),
            Record::Approved(path, content) => drop(self.approved.insert(path, content)),
            Record::Rest => {
                self.burst.clear();
                self.burst_start = None;
                self.holds.clear();
                self.approved.clear();
            }
            Record::Withheld(path, why) => set(&mut self.withheld, path, why),
            Record::Origin(path, origin) => set(&mut self.origins, path, origin),
            Record::Rules(sources) => self.rules = Some(sources),
            Record::Flag(flag, true) => drop(self.flags.insert(flag)),
            Record::Flag(flag, false) => drop(self.flags.remove(&flag)),
        }
    }

    /// Yields records that rebuild this state. The revision is last, so a part of them has none.
    pub fn snapshot(&self) -> impl Iterator<Item = Record> {
        let header = [
            Record::Restart { location: self.location.clone() },
            Record::Cursor(self.cursor.clone()),
        ];
        let files = self.files.iter().map(|(path, base)| Record::File(path.clone(), Some(**base)));
        let folders = self.folders.iter().map(|path| Record::Folder(path.clone(), true));
        let ids = self.folder_ids.iter().map(|(path, id)| Record::FolderId(path.clone(), *id));
        let remote = self.remote_intents.iter().flat_map(|(path, intents)| {
            intents.iter().map(|intent| Record::RemoteIntent(path.clone(), intent.clone()))
        });
        let local = entries(&self.local_intents, Record::LocalIntent);
        let of_folders =
            self.folder_intents.iter().map(|(path, it)| Record::FolderIntent(path.clone(), *it));
        let intents = remote.chain(local).chain(of_folders);
        let waits = entries(&self.claims, Record::Claims)
            .chain(entries(&self.burst, Record::Burst))
            .chain(self.approved.iter().map(|(path, it)| Record::Approved(path.clone(), *it)))
            .chain(entries(&self.withheld, Record::Withheld))
            .chain(self.rules.clone().map(Record::Rules))
            .chain(self.flags.iter().map(|flag| Record::Flag(*flag, true)))
            .chain(entries(&self.origins, Record::Origin))
            .chain(entries(&self.holds, Record::Hold))
            .chain(self.burst_start.map(Record::BurstStart));
        let bases = files.chain(folders).chain(ids);
        let revision = [Record::Revision(self.revision.clone())];
        header.into_iter().chain(bases).chain(intents).chain(waits).chain(revision)
    }
}

fn set<K: Ord, T>(map: &mut BTreeMap<K, T>, path: K, value: Option<T>) {
    match value {
        Some(value) => map.insert(path, value),
        None => map.remove(&path),
    };
}

fn entries<K: Clone, T: Clone>(
    map: &BTreeMap<K, T>,
    record: fn(K, Option<T>) -> Record,
) -> impl Iterator<Item = Record> {
    map.iter().map(move |(path, value)| record(path.clone(), Some(value.clone())))
}

impl Record {
    /// Returns the version of the base or origin in this record.
    fn version_mut(&mut self) -> Option<&mut u64> {
        if let Self::Origin(_, Some(origin)) = self {
            return Some(&mut origin.version);
        }
        self.base_mut().map(|base| &mut base.version)
    }

    fn base_mut(&mut self) -> Option<&mut Base> {
        let (Self::File(_, Some(base))
        | Self::Burst(_, Some(BurstFile { before: base, .. }))
        | Self::RemoteIntent(_, RemoteIntent { base: Some(base), .. })
        | Self::LocalIntent(
            _,
            Some(
                LocalIntent::Replace { new: Some(Staged { base, .. }), .. }
                | LocalIntent::Move { base, .. }
                | LocalIntent::Relabel { base },
            ),
        )) = self
        else {
            return None;
        };
        Some(base)
    }

    fn from_stored(stored: Self) -> io::Result<Self> {
        let Self::LocalIntent(path, None) = &stored else { return Ok(stored) };
        if path == SYMLINKS_FLAG_MARK {
            return Ok(Self::Flag(Flag::Symlinks, true));
        }
        let Some(text) = path.strip_prefix(['\0', '/']) else { return Ok(stored) };
        decode_state(&BASE64_STANDARD.decode(text).map_err(io::Error::other)?)
    }
}

fn decode_state<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    decode("sync state", bytes, FRAME_BYTES_MAX)
        .map_err(|error| io::Error::other(format!("{error}; upgrade shoal")))
}

pub fn frame(records: &[Record]) -> io::Result<Vec<u8>> {
    let mut stored = Vec::new();
    for mut record in records.iter().cloned() {
        let version = record.version_mut().copied().filter(|version| *version > 0);
        let is_symlink = record.base_mut().is_some_and(|base| base.is_symlink);
        if record == Record::Flag(Flag::Symlinks, true) {
            record = Record::LocalIntent(SYMLINKS_FLAG_MARK.to_owned(), None);
        }
        stored.push(record);
        stored.extend(version.map(|it| Record::LocalIntent(format!("{VERSION_MARK}{it}"), None)));
        stored.extend(is_symlink.then(|| Record::LocalIntent(SYMLINK_MARK.to_owned(), None)));
    }
    let payload = encode("sync state", &stored, FRAME_BYTES_MAX).map_err(io::Error::other)?;
    let length = u32::try_from(payload.len()).map_err(io::Error::other)?.to_le_bytes();
    Ok([&length, &Cid::of(Codec::Raw, &payload).digest()[..CHECKSUM_BYTES], &payload].concat())
}

fn decode_frame(payload: &[u8]) -> io::Result<Vec<Record>> {
    let mut records: Vec<Record> = Vec::new();
    for stored in decode_state::<Vec<Record>>(payload)? {
        if let Record::LocalIntent(path, None) = &stored
            && let Some(number) = path.strip_prefix(VERSION_MARK)
            && let Some(version) = records.last_mut().and_then(Record::version_mut)
        {
            *version = number.parse().map_err(io::Error::other)?;
        } else if matches!(&stored, Record::LocalIntent(path, None) if path == SYMLINK_MARK)
            && let Some(base) = records.last_mut().and_then(Record::base_mut)
        {
            base.is_symlink = true;
        } else {
            records.push(Record::from_stored(stored)?);
        }
    }
    Ok(records)
}

/// Reads frames up to the end, or up to one that is torn or corrupt. Fails on an intact frame that it
/// cannot decode, which a later version must have written.
pub fn replay(mut log: impl Read) -> io::Result<Replay> {
    let mut replay = Replay::default();
    let mut read = |count: usize| {
        let mut bytes = Vec::new();
        log.by_ref().take(count as u64).read_to_end(&mut bytes).map(|_| bytes)
    };
    loop {
        let header = read(size_of::<u32>() + CHECKSUM_BYTES)?;
        let Some((length, checksum)) = header.split_first_chunk() else { return Ok(replay) };
        let length = u32::from_le_bytes(*length) as usize;
        let payload = read(length.min(FRAME_BYTES_MAX))?;
        if payload.len() != length
            || Cid::of(Codec::Raw, &payload).digest()[..CHECKSUM_BYTES] != *checksum
        {
            return Ok(replay);
        }
        let records = decode_frame(&payload)?;
        replay.bytes += (header.len() + length) as u64;
        replay.records += records.len();
        records.into_iter().for_each(|record| replay.ledger.apply(record));
    }
}
