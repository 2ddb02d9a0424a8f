//! Says why a path cannot be used, and which command to run instead.

use cli_base::target::{BucketPrefix, RemotePath, split_cluster};
use cli_client::shared::SharedPath;
use protocol_api::{SHARED_FOLDER, SharedItem};
use protocol_base::{Fault, Kind};

use super::presence::{self, Presence};
use super::{Resolver, Use};
use crate::common::suggest;

impl Resolver<'_> {
    /// Improves "not found" for a command that has resolved one path that had to be a current file.
    pub(crate) async fn explain(&self, fault: Fault) -> Fault {
        match self.expected.take().as_slice() {
            [location] => self.explain_at(location, fault, suggest::recursive()).await,
            _ => fault,
        }
    }

    /// Improves "not found" if `location` is a folder or is deleted. `recursive` does the same for a folder.
    pub(crate) async fn explain_at(
        &self,
        location: &BucketPrefix,
        fault: Fault,
        recursive: Option<String>,
    ) -> Fault {
        if fault.kind != Kind::NotFound || location.prefix.is_empty() {
            return fault;
        }
        let path = suggest::path(location);
        let (problem, command) = match Box::pin(presence::of(self.endpoints, location)).await {
            Ok(Presence::Folder) => return folder_fault(location, recursive),
            Ok(Presence::DeletedFile) => ("was deleted; to bring it back", vec!["restore", &path]),
            Ok(Presence::DeletedFolder) => {
                ("was deleted; to bring it back", vec!["restore", "-r", &path])
            }
            Ok(Presence::Nothing) => {
                let detail = match wildcard(location).or_else(|| doubled_bucket(location)) {
                    Some(advice) => advice,
                    None => self.shared_instead(location).await.unwrap_or(fault.detail),
                };
                return Fault { detail, ..fault };
            }
            Ok(_) | Err(_) => return fault,
        };
        Fault::new(
            Kind::NotFound,
            format!("{path} {problem}, run `{}`", suggest::command(&command)),
        )
    }

    async fn shared_instead(&self, location: &BucketPrefix) -> Option<String> {
        let BucketPrefix { bucket, prefix } = location;
        let first = prefix.split('/').next()?;
        let is_shared = self.home.get()?.as_ref() == Some(bucket) && self.shared_as(first).await;
        is_shared.then(|| {
            format!("{prefix} is not in your home, but {SHARED_FOLDER}/{first} is shared with you")
        })
    }
}

/// Returns the error for a folder in the place of a file.
pub(crate) fn is_folder(location: &BucketPrefix) -> Fault {
    folder_fault(location, suggest::recursive())
}

pub(crate) fn folder_fault(location: &BucketPrefix, recursive: Option<String>) -> Fault {
    let (purpose, command) = match recursive {
        Some(command) => ("for the whole folder", command),
        None => ("to see its files", suggest::command(&["ls", &suggest::path(location)])),
    };
    Fault::new(Kind::Invalid, format!("{location} is a folder; {purpose}, run `{command}`"))
}

/// Explains "not found" for a command that takes a CID only as the name of a pin.
pub(crate) fn not_pinned(fault: Fault) -> Fault {
    if fault.kind != Kind::NotFound {
        return fault;
    }
    Fault {
        detail: format!("{}; unless it was uploaded with --pin, use the file's name", fault.detail),
        ..fault
    }
}

/// Returns advice for a script that adds the bucket to a name that already has it.
fn doubled_bucket(path: &BucketPrefix) -> Option<String> {
    let BucketPrefix { bucket, prefix } = path;
    prefix.strip_prefix(bucket)?.starts_with('/').then(|| {
        format!(
            "{path} does not exist; `shoal ls` prints names with their bucket, so write {prefix}"
        )
    })
}

/// Returns advice for a path that names nothing, if it has a wildcard, as in `Photos/*.jpg`.
fn wildcard(path: &BucketPrefix) -> Option<String> {
    let (start, rest) = path.prefix.split_once(['*', '?'])?;
    let (folder, name_start) = start.split_at(start.rfind('/').map_or(0, |slash| slash + 1));
    // Punctuation at the ends of a word would be search syntax.
    let words = rest.split(['*', '?', '/']).chain([name_start]);
    let words = words.map(|word| word.trim_matches(|c: char| !c.is_alphanumeric()));
    let query = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    let command = if rest.is_empty() || query.is_empty() || split_cluster(&path.bucket).is_some() {
        suggest::command(&["ls", "--prefix", &format!("{}/{start}", path.bucket)])
    } else {
        let folder = format!("{}/{folder}", path.bucket);
        suggest::command(&["search", &query, "--names-only", "--in", &folder])
    };
    Some(format!(
        "nothing is named {path}, and paths have no wildcards; to find the files, run `{command}`"
    ))
}

/// Refuses what only a share's owner can mean. A user who removes a whole share wants to leave it.
pub(super) fn check_owned(
    path: &RemotePath,
    shared: &SharedPath,
    share: &SharedItem,
    purpose: Use,
) -> Result<(), Fault> {
    let SharedItem { id, owner, group, .. } = share;
    let detail = if purpose == Use::Share {
        format!("cannot share or publish {path}: only its owner can")
    } else if purpose != Use::Remove || !shared.relative.is_empty() {
        return Ok(());
    } else if let Some(group) = group {
        format!(
            "cannot move or remove {path}: it belongs to {owner}; it is shared with your group {group}; `shoal share hide {id}` hides it"
        )
    } else {
        format!(
            "cannot move or remove {path}: it belongs to {owner}; `shoal share rm {id}` leaves the share"
        )
    };
    Err(Fault::new(Kind::Denied, detail))
}
