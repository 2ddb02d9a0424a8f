//! What a volume needs from the cluster and from its computer. The model test implements both in memory.

use protocol_api::MergeRule;
use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use protocol_base::Cid;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::state::{Attributes, BaseName, Entry, Unsent, Upload};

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

/// Where the base of a draft is now.
#[derive(Debug)]
pub(crate) struct Location {
    /// `None` if it was deleted, or has left the mounted folder.
    pub(crate) path: Option<String>,
    pub(crate) gains_readers: bool,
}

/// The result of renaming a folder.
#[derive(Debug, Default)]
pub(crate) struct MovedFolder {
    /// The old path and the new version of each object that has moved.
    pub(crate) files: Vec<(String, Entry)>,
    /// Why some have not.
    pub(crate) refusal: Option<Error>,
}

/// The leases under which the cluster keeps leaves until their commit. An expired one gives `Kind::Conflict`.
pub(crate) trait Uploads {
    async fn begin_upload(&self, path: &str) -> Result<String>;

    async fn send_leaf(&self, lease: &str, path: &str, bytes: Vec<u8>) -> Result<Cid>;

    /// Returns verified bytes.
    async fn read_leaf(&self, lease: &str, cid: Cid) -> Result<Bytes>;

    async fn renew_upload(&self, lease: &str) -> Result<()>;

    async fn end_upload(&self, lease: &str) -> Result<()>;
}

/// The remote folder. A change fails as a [race](crate::error::Error::is_race) unless each of its objects is at the
/// given version, where `None` means that the path is free.
pub(crate) trait Cluster: Uploads {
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

    async fn store_symlink(
        &self,
        path: &str,
        target: &[u8],
        attributes: Attributes,
    ) -> Result<Entry>;

    /// Returns the folder within which a symlink of another user may resolve, or `None` if it must not be followed.
    async fn symlink_reach(&self, path: &str, link: Cid) -> Result<Option<String>>;

    /// Fails if the user may not write `size` bytes to a path.
    async fn check_room(&self, path: &str, size: u64) -> Result<()>;

    /// Finds a base, and says whether its edit would gain readers at `target`, or else where the base is.
    async fn locate(&self, base: &BaseName, target: Option<&str>) -> Result<Location>;

    /// Returns a version of a file that has the given content.
    async fn find_version(&self, path: &str, content: Cid) -> Result<Option<Entry>>;

    /// Returns whether the user is known to be able to copy a version after its file was deleted.
    async fn keeps_deleted(&self, path: &str) -> bool;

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

    /// Moves a folder, and then its shares and links.
    async fn move_folder(&self, from: &str, to: &str, merge: MergeRule) -> Result<MovedFolder>;

    async fn delete(&self, path: &str, entry: &Entry) -> Result<()>;

    /// Removes a version that is no longer current, if the user may.
    async fn drop_version(&self, path: &str, version: u64);

    fn path_bytes_max(&self) -> usize;
}

/// Work that a later mount has to finish.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Record {
    Draft(Box<Unsent>),
    /// A rename that an earlier version left unfinished.
    Move(FolderMove),
    /// An upload to end, unless a draft uses it.
    Upload(Upload),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FolderMove {
    pub(crate) id: u64,
    pub(crate) from: String,
    pub(crate) to: String,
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

    /// Gives the space of some bytes of a draft back to the disk.
    fn free(&self, id: u64, range: Range<u64>);

    /// Shrinks the cache if the disk is near its reserve. Returns the free bytes beyond the reserve.
    fn make_room(&self) -> u64;

    /// Waits for as long as a request may delay a call that can do without its response.
    async fn short_timeout(&self);

    /// Returns the time in Unix nanoseconds.
    fn now(&self) -> i64;

    /// Returns what distinguishes the name of this computer's conflict copies.
    fn conflict_label(&self) -> String;

    fn warn(&self, text: String);

    /// Warns on the desktop too, of an outcome that no program reports, such as a conflict copy.
    fn notify(&self, text: String);
}
