//! Keeps the modes and modification times of files and folders in user metadata.
//!
//! Every upload records them. A download restores them exactly with `--preserve`, and otherwise only
//! makes sure that nobody gains access.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io;

use cli_base::platform::{self, FileFacts};
use cli_base::target::Name;
use cli_base::value::Match;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::cid_of;
use cli_client::origin::Origin;
use cli_client::request::ApiRequest;
use protocol_api::{FileAttributes, Object, ObjectOp, ObjectRequest};
use protocol_base::{Cid, Fault, Kind};
use reqwest::Method;

use crate::upload::lease::{Lease, commit_timeout};

/// The modes that an object without a recorded one is taken to have.
const FILE_MODE: u32 = 0o644;
const FOLDER_MODE: u32 = 0o755;
/// The bits in which the usual umasks differ, so that a mode with them says nothing new.
const SHARED_WRITE_BITS: u32 = 0o022;
/// The set-ID and sticky bits. They are not recorded, so a directory keeps its own.
const SPECIAL_BITS: u32 = 0o7000;

pub fn of_file(metadata: &Metadata) -> FileAttributes {
    let FileFacts { mode, modified: (seconds, nanos), .. } = FileFacts::of(metadata);
    // Windows has no modes, and an invented one would replace the mode that another system stored.
    FileAttributes::of_stat(0, seconds, nanos).with_mode(mode.filter(|_| !metadata.is_symlink()))
}

/// Returns the attributes to record, unless `stored` already describes the local entry.
pub fn changed(stored: FileAttributes, local: &Metadata, is_exact: bool) -> Option<FileAttributes> {
    let attributes = of_file(local);
    if is_exact {
        return (!attributes.matches(stored)).then_some(attributes);
    }
    let recorded = stored.mode().unwrap_or(if local.is_dir() { FOLDER_MODE } else { FILE_MODE });
    attributes.mode().filter(|mode| !describes(recorded, *mode)).map(|_| attributes.without_time())
}

const fn describes(recorded: u32, mode: u32) -> bool {
    recorded == mode || recorded == mode & !SHARED_WRITE_BITS
}

/// What a download gives a file or directory.
#[derive(Clone, Copy, Debug, Default)]
pub struct Restoration {
    pub stored: FileAttributes,
    /// `--preserve`.
    pub is_exact: bool,
}

impl Restoration {
    /// Returns the attributes that the entry will have exactly.
    pub fn exact(self) -> FileAttributes {
        if self.is_exact { self.stored } else { FileAttributes::default() }
    }

    /// Sets the attributes of an entry that was created with the stored mode, or has an older entry's.
    pub fn apply(self, entry: &File) -> io::Result<()> {
        if let Some(time) = self.exact().mtime() {
            platform::set_modified(entry, time)?;
        }
        let metadata = entry.metadata()?;
        let Some((recorded, full)) = self.stored.mode().zip(FileFacts::of(&metadata).mode) else {
            return Ok(());
        };
        let (current, special) =
            (full & 0o777, if metadata.is_dir() { full & SPECIAL_BITS } else { 0 });
        if self.is_exact {
            // Only its owner may set a mode, even to the same value.
            return if recorded == current {
                Ok(())
            } else {
                platform::set_mode(entry, recorded | special)
            };
        }
        if !describes(recorded, current) {
            // Others gain only the right to execute what they can read: 755 over 640 gives 750.
            let allowed = current | 0o700 | ((current & 0o044) >> 2);
            // Some file systems store no modes, which is no reason to give up the content.
            drop(platform::set_mode(entry, (recorded & allowed) | special));
        }
        Ok(())
    }
}

/// Sets the file's modification time and mode from `attributes`. An attribute that is absent from
/// `attributes` is left unchanged.
pub fn apply(attributes: FileAttributes, file: &File) -> io::Result<()> {
    if let Some(time) = attributes.mtime() {
        platform::set_modified(file, time)?;
    }
    attributes.mode().map_or(Ok(()), |mode| platform::set_mode(file, mode))
}

/// Stores `attributes` in an object's user metadata and keeps its other metadata. Fails if the
/// object's CID is no longer `cid`.
pub async fn update_object(
    endpoints: &Endpoints,
    name: &Name,
    cid: Cid,
    attributes: FileAttributes,
) -> Result<(), Fault> {
    update_metadata(endpoints, name, cid, attributes.to_metadata()).await
}

/// Like [`update_object`], for any entries of user metadata.
pub async fn update_metadata(
    endpoints: &Endpoints,
    name: &Name,
    cid: Cid,
    entries: BTreeMap<String, String>,
) -> Result<(), Fault> {
    let object: Object = ApiRequest::object_metadata(name, None).send(endpoints).await?;
    if cid_of(name, &object)? != cid {
        let detail =
            format!("cannot update {name}: it was modified during the sync; run the command again");
        return Err(Fault::new(Kind::Precondition, detail));
    }
    let mut metadata = object.metadata;
    metadata.extend(entries);
    let version = object.version.unwrap_or_default();
    let operation = format!("update {name}");
    let request = |op| {
        ApiRequest::write(Method::POST, name.path("objects"), &operation)
            .json(&ObjectRequest { op, metadata: Some(metadata.clone()) })
            .if_match(Some(&Match::version(&version)))
    };
    let set = ObjectOp::Set { tags: None, content_type: None, public: None };
    let refusal = match request(set).execute(endpoints).await {
        Err(fault) if fault.kind == Kind::Denied => fault,
        updated => return updated,
    };
    // A locked version cannot change, but a new one can have its blocks.
    let lease = Lease::begin(endpoints, &operation, None).await.map_err(|_| refusal)?;
    let commit = request(ObjectOp::Name {
        cid: cid.to_string(),
        upload: lease.id.clone(),
        size: object.size,
        tags: object.tags,
        content_type: Some(object.content_type),
        public: object.public,
    });
    let commit = Origin::Object(name, Some(&version)).apply(commit);
    let committed = commit.timeout(commit_timeout(object.size >> 20)).execute(endpoints).await;
    lease.end(endpoints).await;
    committed
}
