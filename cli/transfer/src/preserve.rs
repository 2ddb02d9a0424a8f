//! `--preserve`: keeps the modes and modification times of files in user metadata.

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

pub fn of_file(metadata: &Metadata) -> FileAttributes {
    let FileFacts { mode, modified: (seconds, nanos), .. } = FileFacts::of(metadata);
    // Windows has no modes, and an invented one would replace the mode that another system stored.
    FileAttributes::of_stat(0, seconds, nanos).with_mode(mode)
}

/// Returns the mode and modification time stored in the user metadata of an object version.
pub async fn of_object(
    endpoints: &Endpoints,
    name: &Name,
    version: Option<&str>,
) -> Result<FileAttributes, Fault> {
    let found = ApiRequest::object_metadata(name, version).send::<Object>(endpoints).await;
    let object = match found {
        // A read-only share gives the current version, but none by its number.
        Err(fault) if fault.kind == Kind::Denied => {
            let current: Object = ApiRequest::object_metadata(name, None).send(endpoints).await?;
            if current.version.as_deref() != version {
                return Err(fault);
            }
            current
        }
        found => found?,
    };
    Ok(FileAttributes::parse(&object.metadata))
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
    let object: Object = ApiRequest::object_metadata(name, None).send(endpoints).await?;
    if cid_of(name, &object)? != cid {
        let detail =
            format!("cannot update {name}: it was modified during the sync; run the command again");
        return Err(Fault::new(Kind::Precondition, detail));
    }
    let mut metadata = object.metadata;
    metadata.extend(attributes.to_metadata());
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
