//! What a volume needs from the cluster and from its computer. The model test implements both in memory.

use std::collections::BTreeMap;
use std::ops::Range;

use protocol_base::Cid;
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::state::{Attributes, Entry, Unsent};

/// How the remote folder has changed since the last update.
#[derive(Debug)]
pub(crate) enum Update {
    Changes { changes: Vec<(String, Option<Entry>)>, has_more: bool },
    Everything(BTreeMap<String, Entry>),
}

/// Why a program renames a file, which decides what the file inherits from the last one of its new name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The program has opened the file itself. The file also inherits a publication.
    Save,
    Move,
    /// Another program has deleted the last file. This one inherits nothing.
    Reuse,
}

/// Returns a range of a draft's content.
pub(crate) trait ReadDraft: AsyncFn(Range<u64>) -> Result<Vec<u8>> {}

impl<T: AsyncFn(Range<u64>) -> Result<Vec<u8>>> ReadDraft for T {}

/// The remote folder. A change fails as a [race](crate::error::Error::is_race) unless each of its objects is at the
/// given version, where `None` means that the path is free.
pub(crate) trait Cluster {
    async fn update(&self) -> Result<Update>;

    async fn stat(&self, path: &str) -> Result<Option<Entry>>;

    /// Fills `out` with verified bytes of a version.
    async fn read(&self, path: &str, entry: &Entry, offset: u64, out: &mut [u8]) -> Result<()>;

    async fn store(
        &self,
        path: &str,
        replaces: Option<&Entry>,
        unsent: &Unsent,
        read: &impl ReadDraft,
    ) -> Result<Entry>;

    /// Returns the CID that [`Self::store`] would give a draft.
    async fn cid_of(&self, unsent: &Unsent, read: &impl ReadDraft) -> Result<Cid>;

    async fn set_attributes(&self, path: &str, entry: &Entry, new: Attributes) -> Result<Entry>;

    /// Copies a version to a free path.
    async fn copy(&self, from: &str, source: &Entry, to: &str) -> Result<Entry>;

    async fn rename(
        &self,
        from: &str,
        source: &Entry,
        to: &str,
        replaces: Option<&Entry>,
        purpose: Purpose,
    ) -> Result<Entry>;

    async fn delete(&self, path: &str, entry: &Entry) -> Result<()>;

    /// Removes a version that is no longer current, if the user may.
    async fn drop_version(&self, path: &str, version: u64);

    /// Makes shares and links follow a folder whose files have moved.
    async fn move_shares(&self, from: &str, to: &str) -> Result<()>;

    fn path_bytes_max(&self) -> usize;
}

/// Work that a later mount has to finish.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Record {
    Draft(Unsent),
    Move(FolderMove),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FolderMove {
    pub(crate) id: u64,
    pub(crate) from: String,
    pub(crate) to: String,
    /// The newest version in the folder when its move began. Later ones may belong to a new folder of the old name.
    pub(crate) newest: u64,
}

/// The journal, the clock and the user.
pub(crate) trait Computer {
    /// Returns an id that nothing in the journal has.
    fn new_id(&self) -> u64;

    /// Stores bytes of a draft. They survive a restart only once a record is saved.
    fn write(&self, id: u64, offset: u64, bytes: &[u8]) -> Result<()>;

    fn read(&self, id: u64, offset: u64, out: &mut [u8]) -> Result<()>;

    /// Makes a record durable, together with the bytes of its id.
    fn save(&self, id: u64, record: &Record) -> Result<()>;

    fn remove_record(&self, id: u64);

    fn remove_bytes(&self, id: u64);

    /// Returns the time in Unix nanoseconds.
    fn now(&self) -> i64;

    /// Returns what distinguishes the name of this computer's conflict copies.
    fn conflict_label(&self) -> String;

    fn warn(&self, text: String);
}
