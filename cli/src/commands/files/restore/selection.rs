//! Selects the deleted files that a restore without a version or a time brings back.

use std::collections::BTreeMap;

use cli_base::target::{BucketPrefix, Name};
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_bucket;
use cli_client::operations::folder_name;
use cli_client::request::ApiRequest;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use protocol_api::{OperationRequest, TrashEntry, Versions};
use protocol_base::{Fault, Kind};

use crate::args::Restore;
use crate::common::{suggest, trash};
use crate::paths::presence::{self, Presence};

const NOT_IN_TRASH: &str = "the trash holds nothing there; in a bucket that keeps versions, --at \
                            TIME also undoes renames and overwrites";

/// Returns the version to bring back for each key, and the request for the folder of
/// the target's name. A dry run lists that folder's files instead, and reports those that would gain readers.
///
/// Without `-r`, a folder is restored only if all of it was deleted and it would stay private. If an
/// operation deleted it, only that operation's files return.
pub(super) async fn from_trash(
    endpoints: &Endpoints,
    target: &BucketPrefix,
    args: &Restore,
    report: &Report,
) -> Result<(BTreeMap<String, String>, Option<OperationRequest>), Fault> {
    let recursive = &args.recursive;
    let fault = |kind, reason: &str| Fault::new(kind, format!("cannot restore {target}: {reason}"));
    let needs_recursive = |reason: &str| {
        let command = suggest::recursive().unwrap_or_else(|| "shoal restore -r".to_owned());
        fault(Kind::Invalid, &format!("{reason}; to restore its deleted files, run `{command}`"))
    };
    let mut entries = Vec::from_iter(trash::file_entry(endpoints, target, *recursive).await?);
    let mut is_folder = *recursive;
    if entries.is_empty() && !recursive {
        match presence::of(endpoints, target).await? {
            Presence::File | Presence::Both => {
                return Err(fault(Kind::Invalid, &version_advice(endpoints, target).await));
            }
            Presence::Folder => return Err(needs_recursive("it is a folder that still exists")),
            Presence::DeletedFolder if !stays_private(endpoints, target).await => {
                return Err(needs_recursive("it is a folder that may be public once it is back"));
            }
            Presence::DeletedFolder | Presence::DeletedFile => is_folder = true,
            Presence::Nothing => {}
        }
    }
    let mut deletion = None;
    if is_folder && (args.dry_run || !recursive) {
        let mut all = trash::entries(endpoints, target, true).await?;
        let newest = all.iter().max_by_key(|it| it.marker.parse::<u64>().ok());
        deletion = newest.and_then(|it| it.deletion.clone()).filter(|_| !recursive);
        let earlier = all.extract_if(.., |it| deletion.is_some() && it.deletion != deletion);
        if let count @ 1.. = earlier.filter(|it| !it.key.ends_with('/')).count() {
            let files = human::count(count as u64, "file");
            output::warning(&format!(
                "the trash keeps {files} from earlier deletions, which -r restores too"
            ));
        }
        if args.dry_run {
            (entries, is_folder) = (all, false);
        }
    }
    let withheld: Vec<_> = entries.extract_if(.., |it| is_withheld(target, args, it)).collect();
    withheld.iter().for_each(|entry| report.fail(withheld_fault(target, &entry.key)));
    let versions = entries.into_iter().filter_map(|entry| {
        if entry.version.is_none() {
            output::warning(&format!("{}/{} has no version left", target.bucket, entry.key));
        }
        Some((entry.key, entry.version?))
    });
    let versions: BTreeMap<_, _> = versions.collect();
    if versions.is_empty() && withheld.is_empty() && !is_folder {
        Err(not_in_trash(target))
    } else {
        let (folder, force) = (folder_name(target), args.force);
        Ok((versions, is_folder.then_some(OperationRequest::Restore { folder, deletion, force })))
    }
}

pub(super) fn not_in_trash(target: &BucketPrefix) -> Fault {
    Fault::new(Kind::NotFound, format!("cannot restore {target}: {NOT_IN_TRASH}"))
}

pub(super) fn is_withheld(target: &BucketPrefix, args: &Restore, entry: &TrashEntry) -> bool {
    entry.gains_readers && !args.force && entry.key != target.prefix
}

pub(super) fn withheld_fault(target: &BucketPrefix, key: &str) -> Fault {
    let detail = format!(
        "{}/{key} stays deleted, because its folder was linked, shared or published since; restore it \
         by name, or add --force",
        target.bucket
    );
    Fault::new(Kind::Conflict, detail)
}

/// Returns whether the files of a folder are known not to be published when they return.
async fn stays_private(endpoints: &Endpoints, folder: &BucketPrefix) -> bool {
    let folder = Folder::new(folder.clone());
    let BucketPrefix { bucket, prefix } = folder.location();
    let overlaps = |it: &String| it.starts_with(prefix) || prefix.starts_with(it);
    read_bucket(endpoints, bucket).await.is_ok_and(|bucket| {
        let is_public = bucket.public || bucket.public_read || bucket.public_access;
        !is_public && !bucket.public_folders.iter().any(overlaps)
    })
}

/// Says how to choose a version of a file that is not deleted.
async fn version_advice(endpoints: &Endpoints, file: &BucketPrefix) -> String {
    let name = Name { bucket: file.bucket.clone(), key: file.prefix.clone() };
    let request = ApiRequest::get(name.path("versions"), format!("list the versions of {name}"));
    // The current version may follow a delete marker.
    let page = request.parameter("limit", 3).send::<Versions>(endpoints).await;
    let earlier = page.into_iter().flat_map(|page| page.versions).skip(1).find(|it| !it.deleted);
    let name = name.to_string();
    let list = format!(
        "it is not deleted; `{}` lists its versions",
        suggest::command(&["versions", &name])
    );
    match earlier.and_then(|it| it.version) {
        Some(version) => {
            let restore = suggest::command(&["restore", &name, &version]);
            format!("{list}, and `{restore}` brings back the previous one")
        }
        None => list,
    }
}
