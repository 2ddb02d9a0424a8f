//! Lists and checks everything that an archive will hold, within a memory budget.

use std::sync::Arc;
use std::time::Duration;

use node_peer::objects::Root;
use node_peer::objects::loss::ensure_not_lost;
use node_services::meta::Freshness;
use protocol_api::FileAttributes;
use protocol_base::limits::{KEY_BYTES_MAX, LIST_ROWS_MAX};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::s3::{self, Version};
use protocol_metadata::metadata::{
    DIRECTORY_TYPE, ListQuery, NamedObject, ObjectKey, ObjectName, Source, SourceError, query,
};

use super::format::ArchiveEntry;
use super::names::Paths;
use crate::common::Api;
use crate::common::allowance::{Allowance, Claim, Holder};

/// Names in one selection.
pub(super) const NAMES_MAX: usize = 10_000;

/// Entries in one archive. The plan and the central directory are in memory.
const ENTRIES_MAX: usize = 100_000;

/// The maximum total length of the paths in one archive.
const PATH_BYTES_MAX: usize = 16 << 20;

/// Memory for the buffers of one archive.
const ARCHIVE_COST: usize = 2 << 20;

/// Memory for one entry besides its path. Each of the plan, the writer and the encoded central
/// directory holds a record and a copy of the path.
const ENTRY_COST: usize = 512;
const PATH_COPIES: usize = 3;

const BUDGET_BYTES: usize = 100 << 20;

const _: () =
    assert!(ARCHIVE_COST + ENTRIES_MAX * ENTRY_COST + PATH_COPIES * PATH_BYTES_MAX <= BUDGET_BYTES);

const DEFAULT_MODE: u32 = 0o644;

/// The memory that concurrent archives share. Users and visitors have one each.
#[derive(Clone)]
pub(in crate::http) struct Budget(Arc<Allowance>);

impl Default for Budget {
    fn default() -> Self {
        Self(Allowance::new(BUDGET_BYTES))
    }
}

impl Budget {
    /// Reserves the memory for an archive without entries.
    pub(in crate::http) fn reserve(&self, holders: &[Holder]) -> Result<Claim, Fault> {
        self.0.try_claim(holders, ARCHIVE_COST).ok_or_else(too_many_archives)
    }
}

fn too_many_archives() -> Fault {
    Fault::busy("this peer is sending too many archives; try again later", Duration::from_secs(10))
}

/// What to archive.
pub(in crate::http) struct Selection {
    /// The folder that becomes the archive's root.
    pub(super) prefix: String,
    /// Sorted files and folders below `prefix`, none inside another. The empty name is the whole folder.
    names: Vec<String>,
}

impl Selection {
    /// Without `names`, it selects the whole folder.
    pub(in crate::http) fn new(prefix: String, mut names: Vec<String>) -> Result<Self, Fault> {
        if !is_folder(&prefix) {
            return Err(Fault::new(Kind::Invalid, "prefix must be empty or end in a slash"));
        }
        if names.len() > NAMES_MAX || names.iter().any(String::is_empty) {
            let detail =
                format!("a selection can have {NAMES_MAX} names at most, and no empty one");
            return Err(Fault::new(Kind::Invalid, detail));
        }
        if names.is_empty() {
            names.push(String::new());
        }
        names.sort_unstable();
        names.dedup_by(|name, kept| name == kept || (is_folder(kept) && name.starts_with(&**kept)));
        Ok(Self { prefix, names })
    }
}

fn is_folder(name: &str) -> bool {
    name.is_empty() || name.ends_with('/')
}

/// The entries of an archive. Its errors name no more than paths below the selection's prefix, so
/// visitors may see them.
pub(in crate::http) struct Plan {
    pub(super) entries: Vec<ArchiveEntry>,
    path_bytes: usize,
    reserved: Claim,
}

impl Plan {
    /// Reads the local metadata, so the caller must have caught up.
    pub(in crate::http) async fn build(
        api: &Api,
        reserved: Claim,
        rights: Rights,
        Selection { prefix, names }: Selection,
    ) -> Result<Self, Fault> {
        let mut plan = Self { entries: Vec::new(), path_bytes: 0, reserved };
        let rights = Arc::new(rights);
        let mut paths = Paths::default();
        for name in names {
            let mut after = None;
            loop {
                let page = PageRequest { prefix: prefix.clone(), name: name.clone(), after };
                let rights = Arc::clone(&rights);
                let read = move |state: &dyn Source| page.read(state, &rights);
                let EntryPage { entries, next } =
                    api.node.meta().read(Freshness::Local, read).await??;
                for mut entry in entries {
                    if entry.size > 0 {
                        ensure_not_lost(api.node.objects(), Root::Named(entry.root)).await?;
                    }
                    entry.path = paths.assign(&entry.path, entry.size == 0 && entry.is_folder());
                    plan.add(entry)?;
                }
                after = next;
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(plan)
    }

    fn add(&mut self, entry: ArchiveEntry) -> Result<(), Fault> {
        self.path_bytes += entry.path.len();
        if self.entries.len() == ENTRIES_MAX || self.path_bytes > PATH_BYTES_MAX {
            let detail = format!(
                "an archive can hold {ENTRIES_MAX} files and {} MiB of names at most; download smaller folders",
                PATH_BYTES_MAX >> 20
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        if !self.reserved.try_grow(ENTRY_COST + PATH_COPIES * entry.path.len()) {
            return Err(too_many_archives());
        }
        self.entries.push(entry);
        Ok(())
    }
}

/// Entries whose paths are still keys, relative to the selection's prefix.
struct EntryPage {
    entries: Vec<ArchiveEntry>,
    next: Option<String>,
}

/// One page of one selected name.
struct PageRequest {
    prefix: String,
    name: String,
    after: Option<String>,
}

impl PageRequest {
    fn read(
        &self,
        state: &dyn Source,
        rights: &Rights,
    ) -> Result<Result<EntryPage, Fault>, SourceError> {
        let bucket = &rights.bucket().name;
        let key = format!("{}{}", self.prefix, self.name);
        // No object has such a name, and a check takes time in proportion to its length.
        if key.len() > KEY_BYTES_MAX {
            return Ok(Err(refusal(&self.name, MISSING)));
        }
        let may_list = rights.allows(&Operation::listing(Action::ListBucket, &key, None));
        let mut objects = Vec::new();
        let mut next = None;
        if is_folder(&self.name) {
            if !may_list {
                return Ok(Err(refusal(&self.name, DENIED)));
            }
            let list = ListQuery {
                prefix: key.clone(),
                after: self.after.clone(),
                limit: rights.page_rows(LIST_ROWS_MAX),
                ..ListQuery::default()
            };
            let listing = query::list(state, bucket, &list)?;
            (objects, next) = (listing.objects, listing.next);
        } else if let Ok(key) = ObjectKey::new(&key)
            && let Some(object) = query::object(state, bucket, &key)?
        {
            objects.push(NamedObject { name: ObjectName { bucket: bucket.clone(), key }, object });
        }
        objects.retain(|it| !rights.omits(it.name.key.as_str()));
        if objects.is_empty() && next.is_none() && self.after.is_none() && !key.is_empty() {
            let may_know =
                may_list || rights.allows(&Operation::on_object(Action::GetObject, &key));
            return Ok(Err(refusal(&self.name, if may_know { MISSING } else { DENIED })));
        }
        let mut entries = Vec::with_capacity(objects.len());
        for NamedObject { name, object } in objects {
            let path = &name.key.as_str()[self.prefix.len()..];
            let version = s3::query::with_attributes(state, bucket, &name.key, object)?;
            // A folder marker has no content to protect, and the root needs no entry.
            let is_marker = version.object.size() == 0 && is_folder(path);
            if !is_marker && let Some(reason) = obstacle(rights, &name.key, &version) {
                return Ok(Err(refusal(path, reason)));
            }
            if !(is_marker && path.is_empty()) {
                entries.extend(entry_of(path, &version));
            }
        }
        Ok(Ok(EntryPage { entries, next }))
    }
}

/// Why a file cannot be downloaded.
type Obstacle = (Kind, &'static str);

const DENIED: Obstacle = (Kind::Denied, "access to it is denied");
const MISSING: Obstacle = (Kind::NotFound, "it does not exist");

/// Returns what prevents the download of a current version, if anything does.
pub(in crate::http) fn obstacle(
    rights: &Rights,
    key: &ObjectKey,
    Version { object, attributes }: &Version,
) -> Option<Obstacle> {
    let read = Operation::on_object(Action::GetObject, key.as_str());
    if !rights.allows(&read.with_existing_tags(Some(&object.tags))) {
        return Some(DENIED);
    }
    if attributes.sealed_key().is_some() {
        return Some((Kind::Conflict, "it is encrypted with a customer key"));
    }
    let is_tree = object.content.as_ref()?.content_type.as_str() == DIRECTORY_TYPE;
    is_tree.then_some((Kind::Conflict, "it is a directory tree, which needs `shoal download`"))
}

fn refusal(name: &str, (kind, reason): Obstacle) -> Fault {
    let subject = if name.is_empty() { "the folder".to_owned() } else { format!("{name:?}") };
    Fault::new(kind, format!("cannot archive {subject}: {reason}"))
}

/// Uses the mode and time that `shoal sync --preserve` or rclone stored, if they are valid.
fn entry_of(path: &str, Version { object, attributes }: &Version) -> Option<ArchiveEntry> {
    let content = object.content.as_ref()?;
    let preserved = FileAttributes::parse(attributes.metadata.as_map());
    let modified = match preserved.mtime() {
        Some((seconds, _)) => u32::try_from(seconds.max(0)),
        None => u32::try_from(object.modified.as_unix_millis() / 1000),
    };
    Some(ArchiveEntry {
        path: path.to_owned(),
        root: content.root,
        size: content.size,
        modified: modified.unwrap_or(u32::MAX),
        mode: preserved.mode().unwrap_or(DEFAULT_MODE),
    })
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec, Kind};

    use super::{ArchiveEntry, Budget, ENTRIES_MAX, PATH_BYTES_MAX, Plan, Selection};

    #[test]
    fn a_selection_names_each_key_once_and_in_order() {
        let names = ["b/c", "a", "b/", "a", "a/x", "b.txt", "b/d/"].map(str::to_owned);
        let selection = Selection::new("p/".to_owned(), names.into()).unwrap();
        assert_eq!(selection.names, ["a", "a/x", "b.txt", "b/"]);
    }

    /// Returns a plan that has been filled until it failed, and the kind of that error.
    fn fill(budget: &Budget, path_bytes: usize) -> (Plan, Kind) {
        let reserved = budget.reserve(&[]).unwrap();
        let mut plan = Plan { entries: Vec::new(), path_bytes: 0, reserved };
        let root = Cid::of(Codec::Raw, b"");
        loop {
            let entry =
                ArchiveEntry { path: "a".repeat(path_bytes), root, size: 0, modified: 0, mode: 0 };
            if let Err(fault) = plan.add(entry) {
                return (plan, fault.kind);
            }
        }
    }

    #[test]
    fn plans_are_bounded_alone_and_together() {
        let budget = Budget::default();
        let (first, kind) = fill(&budget, 100);
        assert_eq!((first.entries.len(), kind), (ENTRIES_MAX, Kind::Invalid));
        assert_eq!(fill(&budget, 100).1, Kind::Busy);
        drop(first);
        let (long, kind) = fill(&budget, 1024);
        assert_eq!((long.entries.len(), kind), (PATH_BYTES_MAX / 1024, Kind::Invalid));
    }
}
