//! Compares the two folders page by page, and yields the steps that bring the copy up to date.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::{Cid, ClusterId, Codec, OwnerId, WallTime};
use protocol_metadata::metadata::follows::{
    self, CopyRecord, Exactness, Folder, Follow, FollowCopy, FollowOp, Removal,
};
use protocol_metadata::metadata::query::{self, ListQuery, NamedObject};
use protocol_metadata::metadata::s3::UserMetadata;
use protocol_metadata::metadata::{
    Content, ContentType, ObjectKey, ObjectName, Op, Source, SourceError,
};
use serde::{Deserialize, Serialize};

use super::cache::{ComparisonCache, RANGE_ROWS, RangeComparison};
use super::mirror_message::Coverage;
use super::ranges::Span;
use super::removals::Unlisted;
use super::trail;

/// Steps of each kind in one plan. The next plan has the rest.
pub(super) const STEPS_MAX: usize = 4_096;
/// Copies that a follow remembers by CID, so that a renamed file need not be fetched again.
const ROOTS_MAX: usize = 1 << 18;

/// A follow may store this many versions, and one more for each KiB of its limit. Otherwise empty
/// files could fill the metadata.
const FREE_VERSIONS: u64 = 10_000;
const BYTES_PER_VERSION: u64 = 1024;

/// Rewriting or deleting more files than this always needs consent.
pub(super) const UNCONFIRMED_MAX: u64 = 500;
/// From this many files, rewriting or deleting a large part of the folder needs consent.
pub(super) const MASS_CHANGE_MIN: u64 = 10;
/// Completed rewrites count too, if they were within this time of the latest one.
const REWRITE_WINDOW: Duration = Duration::from_secs(24 * 3600);

/// What a plan depends on, apart from the files.
#[derive(Debug)]
pub struct Terms {
    /// Must be read before the usage, so that a concurrent import cannot escape the limit.
    pub follow: Follow,
    pub own_cluster: ClusterId,
    /// Whether the follow publishes, and the origin's audience allows that.
    pub publishes: bool,
    /// Whether a local file that equals the origin's becomes a copy without being fetched.
    pub adopts: bool,
    /// `None` unless the follow deletes what the origin has removed.
    pub exactness: Option<Exactness>,
    pub coverage: Coverage,
    /// The epoch and sequence of the complete catalog, or `None` if there is none.
    pub catalog: Option<(u64, u64)>,
    pub used_bytes: u64,
    pub used_versions: u64,
    pub now: WallTime,
    /// Keys that get no step, because one is running or has just failed.
    pub postponed: BTreeSet<ObjectKey>,
    /// The [`Candidate::roots`] whose bytes are known to differ.
    pub unequal: BTreeSet<(Cid, Cid)>,
}

/// An entry of the origin's catalog.
#[derive(Clone, Debug)]
pub struct RemoteFile {
    pub sequence: u64,
    pub root: Cid,
    pub size: u64,
    pub content_type: ContentType,
    pub tags: BTreeMap<String, String>,
    /// When the origin stored the file.
    pub modified: WallTime,
}

/// An object below the destination.
#[derive(Debug)]
pub struct LocalFile {
    version: u64,
    root: Cid,
    size: u64,
    is_public: bool,
    record: Option<CopyRecord>,
    /// The origin's CID for the record's content, if that is another.
    origin_root: Option<Cid>,
    is_unapproved: bool,
}

/// Files by their path within a folder, and the last path if more follow.
pub type Page<T> = (BTreeMap<String, T>, Option<String>);

/// A file to fetch and commit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Import {
    pub origin: ClusterId,
    /// The commit. [`Self::op`] sets its upload.
    pub copy: FollowCopy,
    /// A copy whose blocks need not be fetched.
    pub basis: Option<Cid>,
    pub original: Option<Original>,
}

/// Where an import's content and date come from.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Original {
    /// The file's name at the origin.
    pub name: ObjectName,
    /// The date of the copy, unless the origin has recorded an `mtime`.
    pub modified: WallTime,
    /// Whether the import's basis is an adopted copy that awaits approval.
    pub is_adopted: bool,
}

/// A local file that has the size of the origin's but another CID, perhaps only because the two
/// were chunked differently.
#[derive(Debug)]
pub struct Candidate {
    pub name: ObjectName,
    /// The local CID and the origin's.
    pub roots: (Cid, Cid),
    /// The command that adopts the file.
    pub claim: FollowOp,
}

/// A change to one local object.
#[derive(Debug)]
pub enum Step {
    Import(Box<Import>),
    /// Adopts a local file if it has the origin's bytes.
    Verify(Box<Candidate>),
    /// Updates a copy's record, which publishes or unpublishes it.
    Mark {
        name: ObjectName,
        version: u64,
        record: CopyRecord,
    },
    /// Adopts a local file as a copy.
    Claim {
        name: ObjectName,
        version: u64,
        record: CopyRecord,
    },
    /// Deletes a copy, once the origin has said that it lacks this file too.
    Trash {
        name: ObjectName,
        version: u64,
        reason: Removal,
    },
}

/// The number of files in each state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Copies that match the origin.
    pub current: u64,
    /// Files that need a step, in this plan or a later one.
    pub pending: u64,
    pub awaiting_consent: u64,
    pub over_limit: u64,
    /// The room that those files need.
    pub over_limit_bytes: u64,
    /// Current copies that would be published if the user approved.
    pub unapproved: u64,
    /// Copies that the origin no longer lists.
    pub withdrawn: u64,
    /// Those of them whose deletion waits for a confirmation.
    pub removals_awaiting_consent: u64,
    /// Other local files that the origin does not list.
    pub added: u64,
    /// Current copies that are private although the follow publishes.
    pub unpublished: u64,
    /// Files that the origin copied from this cluster.
    pub own: u64,
    /// Files whose path is too long or leaves the folder.
    pub invalid: u64,
    pub local_edits: u64,
    pub first_local_edit: Option<ObjectKey>,
}

impl Counts {
    /// Adds the counts of a later range of paths.
    fn add(&mut self, later: &Self) {
        self.current += later.current;
        self.pending += later.pending;
        self.awaiting_consent += later.awaiting_consent;
        self.over_limit += later.over_limit;
        self.over_limit_bytes = self.over_limit_bytes.saturating_add(later.over_limit_bytes);
        self.unapproved += later.unapproved;
        self.withdrawn += later.withdrawn;
        self.added += later.added;
        self.unpublished += later.unpublished;
        self.own += later.own;
        self.invalid += later.invalid;
        self.local_edits += later.local_edits;
        if self.first_local_edit.is_none() {
            self.first_local_edit.clone_from(&later.first_local_edit);
        }
    }
}

/// The result of a comparison.
#[derive(Debug, Default)]
pub struct Plan {
    pub steps: Vec<Step>,
    pub counts: Counts,
    /// Whether the origin lists anything in the folder.
    pub is_listed: bool,
    /// The content that each postponed key still needs.
    pub postponed: BTreeMap<ObjectKey, Cid>,
    /// The part of [`Terms::unequal`] that may still apply to a file.
    pub unequal: BTreeSet<(Cid, Cid)>,
    /// What the next comparison need not read again.
    pub cache: ComparisonCache,
}

/// A comparison in progress.
#[derive(Debug)]
pub struct Planner {
    terms: Terms,
    plan: Plan,
    written_max: u64,
    imports: Vec<Import>,
    /// Replacements without consent, which go ahead unless they are too many.
    rewrites: Vec<Import>,
    unlisted: Unlisted,
    /// The range that is being compared. [`Self::finish`] turns it into the total of all ranges.
    compared: RangeComparison,
    /// How many more copies may be remembered by CID.
    roots_room: usize,
}

/// Reads a page of the destination.
pub fn local_files(
    state: &dyn Source,
    Folder { bucket, prefix }: &Folder,
    after: Option<&str>,
) -> Result<Page<LocalFile>, SourceError> {
    let path_of = |key: &str| key.strip_prefix(prefix.as_str()).unwrap_or(key).to_owned();
    let after = after.map(|path| format!("{prefix}{path}"));
    let range =
        ListQuery { prefix: prefix.clone(), after, limit: RANGE_ROWS, ..ListQuery::default() };
    let listing = query::list(state, bucket, &range)?;
    let mut files = BTreeMap::new();
    for NamedObject { name, object } in listing.objects {
        let Some(Content { root, size, .. }) = object.content else { continue };
        let record = follows::query::record(state, &name)?;
        let is_unapproved = match record {
            Some(record) => follows::query::is_unapproved(state, &name, record.follow)?,
            None => false,
        };
        let (version, is_public) = (object.version, object.public);
        let origin_root = follows::query::origin_root(state, &name)?;
        let file = LocalFile { version, root, size, is_public, record, origin_root, is_unapproved };
        files.insert(path_of(name.key.as_str()), file);
    }
    Ok((files, listing.next.as_deref().map(path_of)))
}

impl Import {
    /// Returns the command that commits the blocks in `upload`. Metadata needs feature level 6.
    #[must_use]
    pub fn op(&self, upload: OwnerId, metadata: UserMetadata) -> Op {
        let mut copy = Box::new(self.copy.clone());
        copy.content.upload = upload;
        match self.is_adopted() {
            false if metadata.as_map().is_empty() => FollowOp::Copy(copy).into(),
            is_adopted => FollowOp::Write { copy, metadata, is_adopted }.into(),
        }
    }

    #[must_use]
    pub fn is_adopted(&self) -> bool {
        self.original.as_ref().is_some_and(|it| it.is_adopted)
    }

    fn set_basis(&mut self, root: Cid, is_unapproved: bool, publishes: bool) {
        self.basis = Some(root);
        self.copy.record.is_published = publishes && !is_unapproved;
        self.original.iter_mut().for_each(|it| it.is_adopted = is_unapproved);
    }
}

impl Planner {
    /// Begins a comparison of the gaps in `cache`.
    #[must_use]
    pub fn new(terms: Terms, cache: ComparisonCache) -> Self {
        let room = terms.follow.max_bytes.saturating_sub(terms.used_bytes);
        let roots: usize = cache.files.values().map(|it| it.roots.len()).sum();
        // Only a full comparison shows which pairs no longer apply.
        let is_full = cache.files.values().next().is_none();
        let unequal = if is_full { BTreeSet::new() } else { terms.unequal.clone() };
        Self {
            written_max: terms.follow.written_bytes.saturating_add(room),
            terms,
            plan: Plan { unequal, cache, ..Plan::default() },
            imports: Vec::new(),
            rewrites: Vec::new(),
            unlisted: Unlisted::default(),
            compared: RangeComparison::default(),
            roots_room: ROOTS_MAX.saturating_sub(roots),
        }
    }

    /// Compares two pages from the start of a gap, as far as both reach. Returns the rest of the gap.
    pub fn merge(
        &mut self,
        gap: Span<String>,
        (mut remote, remote_end): Page<RemoteFile>,
        (mut local, local_end): Page<LocalFile>,
    ) -> Option<Span<String>> {
        let (span, rest) = gap.split(remote_end.into_iter().chain(local_end).min());
        self.compared.is_listed = remote.keys().any(|path| span.reaches(path));
        let paths: BTreeSet<String> = remote.keys().chain(local.keys()).cloned().collect();
        // The empty path is the marker of the folder itself.
        for path in paths.iter().filter(|path| !path.is_empty() && span.reaches(path)) {
            self.compare(path, remote.remove(path), local.remove(path));
        }
        self.plan.cache.files.insert(span, core::mem::take(&mut self.compared));
        rest
    }

    fn compare(&mut self, path: &str, mut remote: Option<RemoteFile>, local: Option<LocalFile>) {
        let pair = local.as_ref().zip(remote.as_ref());
        let may_be_equal = pair.is_some_and(|(local, remote)| self.may_be_equal(local, remote));
        let Terms { follow, own_cluster, adopts, .. } = &self.terms;
        let counts = &mut self.compared.counts;
        // Adopting writes no file, so it cannot loop. The origin may have got its files back from here.
        let is_adoptable = *adopts && may_be_equal;
        // Nor can an update of an existing copy, or a copy that is not published again.
        let is_copy = |it: &LocalFile| it.record.is_some_and(|record| record.follow == follow.id);
        let may_loop =
            !is_adoptable && !(*adopts && (!follow.publish || local.as_ref().is_some_and(is_copy)));
        if remote.take_if(|it| may_loop && trail::came_from(&it.tags, *own_cluster)).is_some() {
            counts.own += 1;
        }
        let key = ObjectKey::try_from(format!("{}{path}", follow.to.prefix)).ok();
        let Some(key) = key.filter(|_| path.split('/').all(|part| part != "..")) else {
            counts.invalid += u64::from(remote.is_some());
            return;
        };
        let name = ObjectName { bucket: follow.to.bucket.clone(), key };
        if let Some(local) = &local
            && let Some(record) = local.record
            && (record.follow, record.root) == (follow.id, local.root)
        {
            return self.update_copy(name, remote, local, record);
        }
        let Some(remote) = remote else {
            counts.added += u64::from(local.is_some() && !path.ends_with('/'));
            return;
        };
        if let Some(local) = local.as_ref().filter(|_| is_adoptable) {
            counts.pending += 1;
            if self.has_room_for_step(&name) {
                self.plan.steps.push(self.adoption(name, local, &remote));
            }
        } else if local.as_ref().is_some_and(|local| local.root != remote.root) {
            counts.local_edits += 1;
            counts.first_local_edit.get_or_insert(name.key);
        } else {
            // An equal local file is fetched too, which proves that the origin has its content.
            self.queue(self.import(name, remote, local.map(|it| it.version)));
        }
    }

    fn may_be_equal(&mut self, local: &LocalFile, remote: &RemoteFile) -> bool {
        let roots = (local.root, remote.root);
        if self.terms.unequal.contains(&roots) {
            self.plan.unequal.insert(roots);
            return false;
        }
        let is_chunked = [local.root, remote.root].iter().any(|it| it.codec() != Codec::Raw);
        local.root == remote.root || (is_chunked && local.size == remote.size)
    }

    fn adoption(&self, name: ObjectName, local: &LocalFile, remote: &RemoteFile) -> Step {
        let LocalFile { version, root, .. } = *local;
        let record = CopyRecord { root, is_published: false, ..self.record_of(remote) };
        if root == remote.root {
            return Step::Claim { name, version, record };
        }
        let origin_root = remote.root;
        let claim = FollowOp::ClaimEqual { name: name.clone(), version, record, origin_root };
        Step::Verify(Box::new(Candidate { name, roots: (root, origin_root), claim }))
    }

    fn has_room_for_step(&self, name: &ObjectName) -> bool {
        self.plan.steps.len() < STEPS_MAX && !self.terms.postponed.contains(&name.key)
    }

    fn update_copy(
        &mut self,
        name: ObjectName,
        remote: Option<RemoteFile>,
        local: &LocalFile,
        record: CopyRecord,
    ) {
        if self.roots_room > 0 {
            self.roots_room -= 1;
            self.compared.roots.push((record.root, local.is_unapproved));
        }
        let catalog = self.catalog_of(remote.as_ref());
        let is_stale = self.terms.catalog.is_none() || catalog < record.catalog;
        self.compared.is_ahead |= is_stale;
        let is_current = remote
            .as_ref()
            .is_some_and(|it| it.root == record.root || Some(it.root) == local.origin_root);
        let mut wanted = record;
        if !is_stale && (is_current || remote.is_none() && catalog.0 == record.catalog.0) {
            wanted = CopyRecord { catalog, is_published: is_current, ..record };
        }
        wanted.is_published &= self.terms.publishes && !local.is_unapproved;
        let is_exposed = local.is_public && self.terms.follow.friends_only && !self.terms.publishes;
        // A later withdrawal or deletion counts only if the record has the new epoch.
        let is_exact = self.terms.exactness.is_some();
        let has_new_epoch =
            (wanted.is_published || is_exact) && wanted.catalog.0 != record.catalog.0;
        // Consent covers one replacement of each copy that existed when it was given.
        let consent = self.terms.follow.consent.filter(|it| local.version < it.index);
        self.compared.listed_copies += u64::from(remote.is_some());
        let counts = &mut self.compared.counts;
        if wanted.is_published != record.is_published || has_new_epoch || is_exposed {
            counts.pending += 1;
            if self.has_room_for_step(&name) {
                self.plan.steps.push(Step::Mark { name, version: local.version, record: wanted });
            }
            return;
        }
        match remote {
            None if is_stale => {}
            None => {
                counts.withdrawn += 1;
                if is_exact {
                    // The origin may have lost the file in a recovery, or never have had an adopted one.
                    self.unlisted.is_doubtful |=
                        catalog.0 != record.catalog.0 || local.is_unapproved;
                    self.unlisted.add(name, local.version, record.root);
                    self.compared.has_unlisted = true;
                }
            }
            Some(_) if is_current => {
                counts.current += 1;
                counts.unpublished += u64::from(!local.is_public && self.terms.publishes);
                counts.unapproved += u64::from(local.is_unapproved && self.terms.publishes);
                self.compared.rewritten.extend(record.replaced_at.filter(|_| consent.is_none()));
            }
            Some(_) if is_stale => counts.pending += 1,
            Some(remote) => {
                let is_approved =
                    consent.is_some_and(|it| (catalog.0, remote.sequence) <= it.catalog);
                let mut import = self.import(name, remote, Some(local.version));
                import.set_basis(record.root, local.is_unapproved, self.terms.publishes);
                if is_approved {
                    return self.queue(import);
                }
                import.copy.record.replaced_at = Some(self.terms.now);
                self.compared.counts.awaiting_consent += 1;
                if (self.rewrites.len() as u64) < UNCONFIRMED_MAX {
                    self.rewrites.push(import);
                }
            }
        }
    }

    /// Returns the version of the catalog. A pull can include entries that are newer than its head.
    fn catalog_of(&self, remote: Option<&RemoteFile>) -> (u64, u64) {
        let (epoch, sequence) = self.terms.catalog.unwrap_or_default();
        (epoch, sequence.max(remote.map_or(0, |it| it.sequence)))
    }

    fn record_of(&self, remote: &RemoteFile) -> CopyRecord {
        CopyRecord {
            follow: self.terms.follow.id,
            root: remote.root,
            catalog: self.catalog_of(Some(remote)),
            is_published: self.terms.publishes,
            replaced_at: None,
        }
    }

    fn import(&self, name: ObjectName, remote: RemoteFile, replaces: Option<u64>) -> Import {
        let record = self.record_of(&remote);
        let RemoteFile { root, size, content_type, tags, modified, .. } = remote;
        let follow = &self.terms.follow;
        let path = name.key.as_str().strip_prefix(&follow.to.prefix).unwrap_or_default();
        // The catalog listed this key, so it is valid.
        let key = format!("{}{path}", follow.from.prefix).try_into();
        let key = key.unwrap_or_else(|_| name.key.clone());
        let source = ObjectName { bucket: follow.from.bucket.clone(), key };
        let original = Some(Original { name: source, modified, is_adopted: false });
        let copy = FollowCopy {
            content: Content { root, size, content_type, upload: OwnerId::from_bytes([0; 16]) },
            tags: trail::extend(tags, follow.origin, &name.key),
            record,
            written_max: self.written_max,
            name,
            replaces,
        };
        Import { origin: follow.origin, copy, basis: None, original }
    }

    /// Adds an import to the plan if it fits within the limit.
    fn queue(&mut self, import: Import) {
        let Terms { follow, used_bytes, used_versions, .. } = &mut self.terms;
        let size = import.copy.content.size;
        if size > follow.max_bytes.saturating_sub(*used_bytes)
            || *used_versions >= FREE_VERSIONS + follow.max_bytes / BYTES_PER_VERSION
        {
            let Counts { over_limit, over_limit_bytes, .. } = &mut self.compared.counts;
            *over_limit += 1;
            *over_limit_bytes = over_limit_bytes.saturating_add(size.max(BYTES_PER_VERSION));
            return;
        }
        *used_bytes += size;
        *used_versions += 1;
        self.compared.counts.pending += 1;
        if self.terms.postponed.contains(&import.copy.name.key) {
            self.plan.postponed.insert(import.copy.name.key, import.copy.content.root);
        } else if self.imports.len() < STEPS_MAX {
            self.imports.push(import);
        }
    }

    fn is_mass_rewrite(&self) -> bool {
        let rewritten = || self.plan.cache.files.values().flat_map(|it| &it.rewritten);
        // The window ends at the latest rewrite, so that waiting never replaces consent.
        let latest = rewritten().copied().max().unwrap_or_default();
        let recent = rewritten().filter(|at| latest.since(**at) < REWRITE_WINDOW);
        let files = self.compared.counts.awaiting_consent + recent.count() as u64;
        files > UNCONFIRMED_MAX
            || (files >= MASS_CHANGE_MIN && 2 * files > self.compared.listed_copies)
    }

    /// Returns the content that both an import and a copy have, and whether all such copies await
    /// approval.
    fn reusable_roots(&self) -> BTreeMap<Cid, bool> {
        let wanted: BTreeSet<Cid> = self.imports.iter().map(|it| it.copy.content.root).collect();
        let copies = self.plan.cache.files.values().flat_map(|it| &it.roots);
        let mut roots = BTreeMap::new();
        for &(root, is_unapproved) in copies.filter(|(root, _)| wanted.contains(root)) {
            *roots.entry(root).or_insert(true) &= is_unapproved;
        }
        roots
    }

    /// Deletions come last, because a renamed file takes its blocks from the old copy.
    fn plan_removals(&mut self) {
        let Terms { exactness, coverage, postponed, now, .. } = &self.terms;
        let RangeComparison { counts, listed_copies, .. } = &mut self.compared;
        // An origin that publishes nothing in the folder has withdrawn it.
        let is_partial = *coverage == Coverage::Partial && self.plan.is_listed;
        let is_due = counts.withdrawn > 0 && counts.pending == 0;
        let Some(exactness) =
            exactness.filter(|_| is_due && (is_partial || *coverage == Coverage::Whole))
        else {
            return;
        };
        let mut unlisted = core::mem::take(&mut self.unlisted);
        unlisted.is_doubtful |= is_partial || counts.awaiting_consent > 0;
        let copies = self.plan.cache.files.values().flat_map(|it| &it.roots).map(|(root, _)| *root);
        let Some(mut steps) = unlisted.steps(copies, *listed_copies, exactness, *now) else {
            counts.removals_awaiting_consent = counts.withdrawn;
            return;
        };
        steps.retain(|it| !matches!(it, Step::Trash { name, .. } if postponed.contains(&name.key)));
        counts.pending = core::mem::take(&mut counts.withdrawn);
        self.plan.steps.append(&mut steps);
    }

    /// Returns the plan for the whole folder. Every gap must have been merged.
    #[must_use]
    pub fn finish(mut self) -> Plan {
        for range in self.plan.cache.files.values() {
            self.compared.counts.add(&range.counts);
            self.compared.listed_copies += range.listed_copies;
            self.plan.is_listed |= range.is_listed;
        }
        if !self.is_mass_rewrite() {
            self.compared.counts.awaiting_consent = 0;
            for import in core::mem::take(&mut self.rewrites) {
                self.queue(import);
            }
        }
        self.plan_removals();
        let roots = self.reusable_roots();
        for mut import in self.imports {
            if let Some((root, is_unapproved)) = roots.get_key_value(&import.copy.content.root) {
                import.set_basis(*root, *is_unapproved, self.terms.publishes);
            }
            self.plan.steps.push(Step::Import(Box::new(import)));
        }
        self.plan.cache.files.retain(RangeComparison::is_settled);
        Plan { counts: self.compared.counts, ..self.plan }
    }
}
