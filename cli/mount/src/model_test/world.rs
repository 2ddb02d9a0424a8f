//! A cluster and journals in memory. Each request takes a random time, and may fail before or after it takes effect.

use protocol_api::MergeRule;
use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::task::Poll;

use bytes::Bytes;
use protocol_base::prng::Prng;
use protocol_base::{Cid, Codec, Fault, Kind};
use rustix::io::Errno;

use crate::error::{Error, Result};
use crate::state::{Attributes, BaseName, Entry, NANOS_PER_SECOND, Unsent};
use crate::volume::sides::{
    Cluster, Computer, Location, MovedFolder, Purpose, ReadDraft, Record, Update, Uploads,
};

/// A file that programs only ever rewrite as a whole. Its content repeats one byte, whose value is its length.
pub(super) const IMAGE: &str = "image";
/// A hidden folder, into which other clients move documents. No edit may follow them.
pub(super) const TRASH: &str = ".trash";

pub(super) struct World {
    prng: RefCell<Prng>,
    pub(super) objects: RefCell<BTreeMap<String, Entry>>,
    pub(super) contents: RefCell<BTreeMap<Cid, Vec<u8>>>,
    /// Every change, whose index is its version.
    pub(super) log: RefCell<Vec<(String, Option<Entry>)>>,
    pub(super) has_faults: Cell<bool>,
    /// The blocks of each open upload, by its lease.
    uploads: RefCell<BTreeMap<String, BTreeMap<Cid, Vec<u8>>>>,
    /// The version that has taken the place of each earlier one, by a write or a move.
    successors: RefCell<BTreeMap<u64, u64>>,
    /// The limit on the size of all current versions.
    pub(super) quota: Cell<Option<u64>>,
    /// Whether the edit of a file that has left its name would gain readers.
    pub(super) has_new_share: Cell<bool>,
    /// Whether the bucket keeps the versions that a write replaces.
    keeps_versions: bool,
    /// The content that killed programs have left in [`IMAGE`].
    pub(super) abandoned: RefCell<BTreeSet<Cid>>,
    /// The rare situations that have occurred.
    pub(super) events: RefCell<BTreeSet<&'static str>>,
}

pub(super) fn index(offset: u64) -> usize {
    usize::try_from(offset).unwrap()
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let (objects, contents, log) = Default::default();
        Self {
            prng: RefCell::new(Prng::new(seed)),
            objects,
            contents,
            log,
            has_faults: Cell::new(true),
            uploads: RefCell::default(),
            successors: RefCell::default(),
            quota: Cell::default(),
            has_new_share: Cell::default(),
            keeps_versions: seed.is_multiple_of(2),
            abandoned: RefCell::default(),
            events: RefCell::default(),
        }
    }

    pub(super) fn below(&self, bound: u64) -> u64 {
        self.prng.borrow_mut().below(bound)
    }

    pub(super) fn fails_once_in(&self, times: u64) -> bool {
        self.has_faults.get() && self.below(times) == 0
    }

    /// Lets other tasks run.
    pub(super) async fn pause(&self) {
        let mut polls = self.below(4) + 1;
        std::future::poll_fn(|context| {
            context.waker().wake_by_ref();
            polls = polls.saturating_sub(1);
            if polls == 0 { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    pub(super) fn note(&self, event: &'static str) {
        self.events.borrow_mut().insert(event);
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.objects.borrow().values().map(|entry| entry.size).sum()
    }

    fn check_room(&self, path: &str, size: u64) -> Result<()> {
        let replaced = self.objects.borrow().get(path).map_or(0, |entry| entry.size);
        let fits =
            self.quota.get().is_none_or(|quota| self.used_bytes() - replaced + size <= quota);
        if fits { Ok(()) } else { Err(Fault::new(Kind::Full, "over quota").into()) }
    }

    fn upload(&self, lease: &str) -> Result<RefMut<'_, BTreeMap<Cid, Vec<u8>>>> {
        let blocks = RefMut::filter_map(self.uploads.borrow_mut(), |all| all.get_mut(lease));
        blocks.map_err(|_| Fault::new(Kind::Conflict, "the upload has expired").into())
    }

    /// Expiry can lose what a failed `close` has left, so it spares the documents, which are in folders.
    pub(super) fn expire_uploads(&self) {
        self.uploads.borrow_mut().retain(|lease, _| lease.contains('/'));
    }

    /// A lost response can leave an empty upload behind, which costs nothing.
    pub(super) fn has_uncommitted_blocks(&self) -> bool {
        self.uploads.borrow().values().any(|blocks| !blocks.is_empty())
    }

    fn locate(&self, base: &BaseName) -> Location {
        let successors = self.successors.borrow();
        let last =
            std::iter::successors(Some(base.version), |it| successors.get(it).copied()).last();
        let objects = self.objects.borrow();
        let path = objects.iter().find(|(_, it)| Some(it.version) == last).map(|(path, _)| path);
        Location {
            gains_readers: self.has_new_share.get() && path != Some(&base.path),
            path: path.cloned(),
        }
    }

    pub(super) fn rename(
        &self,
        from: &str,
        source: &Entry,
        to: &str,
        replaces: Option<&Entry>,
    ) -> Result<Entry> {
        self.check(from, Some(source)).and(self.check(to, replaces))?;
        self.remove(from);
        let moved = self.put(to, *source);
        self.successors.borrow_mut().insert(source.version, moved.version);
        Ok(moved)
    }

    fn check(&self, path: &str, expected: Option<&Entry>) -> Result<()> {
        let found = self.objects.borrow().get(path).map(|it| it.version);
        let holds = found == expected.map(|it| it.version);
        if holds { Ok(()) } else { Err(Fault::new(Kind::Precondition, path).into()) }
    }

    fn put(&self, path: &str, entry: Entry) -> Entry {
        let entry = Entry { version: self.log.borrow().len() as u64, ..entry };
        self.log.borrow_mut().push((path.to_owned(), Some(entry)));
        let replaced = self.objects.borrow_mut().insert(path.to_owned(), entry);
        self.successors.borrow_mut().extend(replaced.map(|old| (old.version, entry.version)));
        let is_edit = replaced.is_some_and(|old| old.cid != entry.cid);
        assert!(!(is_edit && path.starts_with(TRASH)), "an edit has followed to {path}");
        let is_whole = |entry: Entry| {
            entry.size > 0
                && self.contents.borrow()[&entry.cid]
                    .iter()
                    .all(|byte| u64::from(*byte) == entry.size)
        };
        if let Some(old) =
            replaced.filter(|old| path == IMAGE && is_whole(*old) && !is_whole(entry))
        {
            let is_abandoned = self.abandoned.borrow().contains(&entry.cid);
            assert!(is_abandoned, "a partial rewrite has replaced the file: {entry:?}");
            let is_copied = self.objects.borrow().values().any(|it| it.cid == old.cid);
            assert!(self.keeps_versions || is_copied, "a killed program has destroyed {old:?}");
            self.note("abandoned");
        }
        entry
    }

    fn remove(&self, path: &str) {
        self.log.borrow_mut().push((path.to_owned(), None));
        self.objects.borrow_mut().remove(path);
    }
}

/// One mount's connection.
pub(super) struct Link {
    pub(super) world: Rc<World>,
    pub(super) is_cut: Cell<bool>,
    /// Whether a request has failed since this was cleared.
    pub(super) has_failed: Cell<bool>,
    pub(super) cursor: Cell<Option<usize>>,
}

impl Link {
    /// Takes each sent leaf from the upload, as the cluster does.
    async fn assemble(
        &self,
        Unsent { draft, .. }: &Unsent,
        read: &impl ReadDraft,
    ) -> Result<Vec<u8>> {
        let Some(upload) = &draft.stream.upload else { return read(0..draft.size).await };
        let mut content = Vec::new();
        for (range, sent) in draft.leaves(std::iter::empty()) {
            content.extend(match sent {
                Some(cid) => self.world.upload(&upload.lease)?[&cid].clone(),
                None => read(range).await?,
            });
        }
        Ok(content)
    }

    async fn travel(&self) -> Result<()> {
        self.world.pause().await;
        let fails = self.is_cut.get() || self.world.fails_once_in(60);
        self.has_failed.set(self.has_failed.get() || fails);
        if fails { Err(Fault::new(Kind::Unavailable, "outage").into()) } else { Ok(()) }
    }

    async fn request<T>(&self, serve: impl FnOnce(&World) -> Result<T>) -> Result<T> {
        self.travel().await?;
        let response = serve(&self.world);
        self.travel().await.and(response)
    }
}

impl Uploads for Link {
    async fn begin_upload(&self, path: &str) -> Result<String> {
        let lease = format!("{path} {}", self.world.below(u64::MAX));
        self.request(|world| Ok(world.uploads.borrow_mut().insert(lease.clone(), BTreeMap::new())))
            .await?;
        Ok(lease)
    }

    async fn send_leaf(&self, lease: &str, _: &str, bytes: Vec<u8>) -> Result<Cid> {
        let cid = Cid::of(Codec::Raw, &bytes);
        self.request(|world| Ok(world.upload(lease)?.insert(cid, bytes))).await.map(|_| cid)
    }

    async fn read_leaf(&self, lease: &str, cid: Cid) -> Result<Bytes> {
        self.request(|world| Ok(world.upload(lease)?[&cid].clone().into())).await
    }

    async fn renew_upload(&self, lease: &str) -> Result<()> {
        self.request(|world| world.upload(lease).map(drop).inspect_err(|_| world.note("expired")))
            .await
    }

    async fn end_upload(&self, lease: &str) -> Result<()> {
        self.request(|world| Ok(world.uploads.borrow_mut().remove(lease))).await.map(drop)
    }
}

impl Cluster for Link {
    async fn update(&self) -> Result<Update> {
        let serve = |world: &World| {
            let (log, objects) = (world.log.borrow(), world.objects.borrow());
            let Some(from) = self.cursor.get().filter(|_| !world.fails_once_in(30)) else {
                return Ok((log.len(), Update::Everything(objects.clone())));
            };
            let to = log.len().min(from + 4);
            let changes =
                log[from..to].iter().map(|(path, _)| (path.clone(), objects.get(path).copied()));
            Ok((to, Update::Changes { changes: changes.collect(), has_more: to < log.len() }))
        };
        let (cursor, update) = self.request(serve).await?;
        self.cursor.set(Some(cursor));
        Ok(update)
    }

    async fn stat(&self, path: &str) -> Result<Option<Entry>> {
        self.request(|world| Ok(world.objects.borrow().get(path).copied())).await
    }

    async fn read(&self, _: &str, entry: &Entry, offset: u64, out: &mut [u8]) -> Result<()> {
        self.travel().await?;
        out.copy_from_slice(
            &self.world.contents.borrow()[&entry.cid][index(offset)..][..out.len()],
        );
        Ok(())
    }

    async fn store(
        &self,
        path: &str,
        replaces: Option<&Entry>,
        unsent: &Unsent,
        read: &impl ReadDraft,
    ) -> Result<Entry> {
        let content = match replaces.zip(unsent.draft.edit(unsent.base)) {
            Some((old, range)) => {
                let mut content = self.world.contents.borrow()[&old.cid].clone();
                let replaced = index(range.start)..index(range.end).min(content.len());
                content.splice(replaced, read(range).await?);
                content
            }
            None => self.assemble(unsent, read).await?,
        };
        let serve = |world: &World| {
            world.check(path, replaces)?;
            world.check_room(path, unsent.draft.size)?;
            match &unsent.edit_of {
                Some(base) if world.locate(base).gains_readers => {
                    return Err(Fault::new(Kind::Precondition, path).into());
                }
                Some(base) if base.path != path && replaces.is_some() => world.note("followed"),
                Some(_) => {}
                None => assert!(
                    unsent.base.is_none() || unsent.base.as_ref() == replaces,
                    "a late edit of {path} has no guard"
                ),
            }
            if world.fails_once_in(25) {
                return Err(Fault::new(Kind::Full, "over quota").into());
            }
            let (cid, size) = (Cid::of(Codec::Raw, &content), content.len() as u64);
            world.contents.borrow_mut().insert(cid, content);
            let attributes = unsent.draft.attributes;
            Ok(world.put(
                path,
                Entry {
                    cid,
                    size,
                    version: 0,
                    written: 0,
                    attributes,
                    is_readable: true,
                    symlink: None,
                },
            ))
        };
        self.request(serve).await
    }

    async fn store_symlink(&self, _: &str, _: &[u8], _: Attributes) -> Result<Entry> {
        unreachable!("no program of the model makes a symlink")
    }

    async fn symlink_reach(&self, _: &str, _: Cid) -> Result<Option<String>> {
        unreachable!("no program of the model makes a symlink")
    }

    async fn check_room(&self, path: &str, size: u64) -> Result<()> {
        self.request(|world| world.check_room(path, size)).await
    }

    async fn locate(&self, base: &BaseName, _: Option<&str>) -> Result<Location> {
        self.request(|world| Ok(world.locate(base))).await
    }

    async fn find_version(&self, path: &str, content: Cid) -> Result<Option<Entry>> {
        Ok(self.stat(path).await?.filter(|entry| entry.cid == content))
    }

    async fn keeps_deleted(&self, _: &str) -> bool {
        self.travel().await.is_ok() && self.world.keeps_versions
    }

    async fn cid_of(&self, unsent: &Unsent, read: &impl ReadDraft) -> Result<Cid> {
        Ok(Cid::of(Codec::Raw, &self.assemble(unsent, read).await?))
    }

    async fn set_attributes(
        &self,
        path: &str,
        entry: &Entry,
        attributes: Attributes,
    ) -> Result<Entry> {
        self.request(|world| {
            world.check(path, Some(entry)).map(|()| world.put(path, Entry { attributes, ..*entry }))
        })
        .await
    }

    async fn copy(&self, _: &str, source: &Entry, to: &str) -> Result<Entry> {
        self.request(|world| world.check(to, None).map(|()| world.put(to, *source))).await
    }

    async fn rename(
        &self,
        from: &str,
        source: &Entry,
        to: &str,
        replaces: Option<&Entry>,
        _: Purpose,
    ) -> Result<Entry> {
        self.request(|world| world.rename(from, source, to, replaces)).await
    }

    async fn move_folder(&self, from: &str, to: &str, merge: MergeRule) -> Result<MovedFolder> {
        self.request(|world| {
            assert_eq!(merge, MergeRule::Never, "only an earlier version journals a move");
            let objects = world.objects.borrow().clone();
            if objects.keys().any(|path| path.starts_with(to) && path != to) {
                return Err(Errno::NOTEMPTY.into());
            }
            let mut moved = MovedFolder::default();
            for (path, source) in objects.iter().filter(|(path, _)| path.starts_with(from)) {
                let new = path.replacen(from, to, 1);
                moved
                    .files
                    .push((path.clone(), world.rename(path, source, &new, objects.get(&new))?));
            }
            Ok(moved)
        })
        .await
    }

    async fn delete(&self, path: &str, entry: &Entry) -> Result<()> {
        self.request(|world| world.check(path, Some(entry)).map(|()| world.remove(path))).await
    }

    async fn drop_version(&self, path: &str, version: u64) {
        assert!(self.world.objects.borrow().get(path).is_none_or(|it| it.version != version));
    }

    fn path_bytes_max(&self) -> usize {
        1024
    }
}

/// One computer's journal, which outlasts its mounts.
pub(super) struct Disk {
    pub(super) world: Rc<World>,
    pub(super) last_id: Cell<u64>,
    pub(super) is_nearly_full: Cell<bool>,
    pub(super) bytes: RefCell<BTreeMap<u64, Vec<u8>>>,
    pub(super) records: RefCell<BTreeMap<u64, Record>>,
}

impl Computer for Rc<Disk> {
    fn new_id(&self) -> u64 {
        self.last_id.replace(self.last_id.get() + 1) + 1
    }

    fn write(&self, id: u64, offset: u64, bytes: &[u8]) -> Result<()> {
        if self.world.fails_once_in(40) {
            return Err(Error::Local(Errno::NOSPC, "the disk is full".to_owned()));
        }
        let (mut files, end) = (self.bytes.borrow_mut(), index(offset) + bytes.len());
        let file = files.entry(id).or_default();
        // A draft must never show what it has not written.
        file.resize(file.len().max(end), b'?');
        file[index(offset)..end].copy_from_slice(bytes);
        Ok(())
    }

    fn read(&self, id: u64, offset: u64, out: &mut [u8]) -> Result<()> {
        out.copy_from_slice(&self.bytes.borrow()[&id][index(offset)..][..out.len()]);
        Ok(())
    }

    fn save(&self, id: u64, record: &Record) -> Result<()> {
        if matches!(record, Record::Draft(unsent) if unsent.draft.held_base.is_some()) {
            self.world.note("held");
        }
        let stored = serde_json::from_slice(&serde_json::to_vec(record).unwrap()).unwrap();
        self.records.borrow_mut().insert(id, stored);
        Ok(())
    }

    fn remove_record(&self, id: u64) {
        self.records.borrow_mut().remove(&id);
    }

    fn remove_bytes(&self, id: u64) {
        assert!(!self.records.borrow().contains_key(&id), "a record has lost its bytes");
        self.bytes.borrow_mut().remove(&id);
    }

    fn free(&self, id: u64, range: Range<u64>) {
        self.world.note("dropped");
        let mut files = self.bytes.borrow_mut();
        let bytes = files.get_mut(&id).unwrap().iter_mut();
        bytes.take(index(range.end)).skip(index(range.start)).for_each(|byte| *byte = b'?');
    }

    fn make_room(&self) -> u64 {
        if self.is_nearly_full.get() { 0 } else { u64::MAX }
    }

    async fn short_timeout(&self) {
        for _ in 0..4 {
            self.world.pause().await;
        }
    }

    fn now(&self) -> i64 {
        i64::try_from(self.world.log.borrow().len()).unwrap() * NANOS_PER_SECOND
    }

    fn conflict_label(&self) -> String {
        "computer 2026-01-01".to_owned()
    }

    fn warn(&self, _: String) {}

    fn notify(&self, _: String) {
        self.world.note("notified");
    }
}
