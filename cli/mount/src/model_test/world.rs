//! A cluster and journals in memory. Each request takes a random time, and may fail before or after it takes effect.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::task::Poll;

use protocol_base::prng::Prng;
use protocol_base::{Cid, Codec, Fault, Kind};
use rustix::io::Errno;

use crate::error::{Error, Result};
use crate::state::{Attributes, Entry, Unsent};
use crate::volume::sides::{Cluster, Computer, Purpose, ReadDraft, Record, Update};

pub(super) struct World {
    prng: RefCell<Prng>,
    pub(super) objects: RefCell<BTreeMap<String, Entry>>,
    pub(super) contents: RefCell<BTreeMap<Cid, Vec<u8>>>,
    /// Every change, whose index is its version.
    pub(super) log: RefCell<Vec<(String, Option<Entry>)>>,
    pub(super) has_faults: Cell<bool>,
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

    fn check(&self, path: &str, expected: Option<&Entry>) -> Result<()> {
        let found = self.objects.borrow().get(path).map(|it| it.version);
        let holds = found == expected.map(|it| it.version);
        if holds { Ok(()) } else { Err(Fault::new(Kind::Precondition, path).into()) }
    }

    fn put(&self, path: &str, entry: Entry) -> Entry {
        let entry = Entry { version: self.log.borrow().len() as u64, ..entry };
        self.log.borrow_mut().push((path.to_owned(), Some(entry)));
        self.objects.borrow_mut().insert(path.to_owned(), entry);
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
        let content = match replaces.zip(unsent.edit()) {
            Some((old, range)) => {
                let mut content = self.world.contents.borrow()[&old.cid].clone();
                let replaced = index(range.start)..index(range.end).min(content.len());
                content.splice(replaced, read(range).await?);
                content
            }
            None => read(0..unsent.draft.size).await?,
        };
        let serve = |world: &World| {
            world.check(path, replaces)?;
            if world.fails_once_in(25) {
                return Err(Fault::new(Kind::Full, "over quota").into());
            }
            let (cid, size) = (Cid::of(Codec::Raw, &content), content.len() as u64);
            world.contents.borrow_mut().insert(cid, content);
            let attributes = unsent.draft.attributes;
            Ok(world.put(
                path,
                Entry { cid, size, version: 0, written: 0, attributes, is_readable: true },
            ))
        };
        self.request(serve).await
    }

    async fn cid_of(&self, unsent: &Unsent, read: &impl ReadDraft) -> Result<Cid> {
        Ok(Cid::of(Codec::Raw, &read(0..unsent.draft.size).await?))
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
        let serve = |world: &World| {
            world.check(from, Some(source)).and(world.check(to, replaces))?;
            world.remove(from);
            Ok(world.put(to, *source))
        };
        self.request(serve).await
    }

    async fn delete(&self, path: &str, entry: &Entry) -> Result<()> {
        self.request(|world| world.check(path, Some(entry)).map(|()| world.remove(path))).await
    }

    async fn drop_version(&self, path: &str, version: u64) {
        assert!(self.world.objects.borrow().get(path).is_none_or(|it| it.version != version));
    }

    async fn move_shares(&self, _: &str, _: &str) -> Result<()> {
        self.request(|_| Ok(())).await
    }

    fn path_bytes_max(&self) -> usize {
        1024
    }
}

/// One computer's journal, which outlasts its mounts.
pub(super) struct Disk {
    pub(super) world: Rc<World>,
    pub(super) last_id: Cell<u64>,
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

    fn now(&self) -> i64 {
        self.world.log.borrow().len().try_into().unwrap()
    }

    fn conflict_label(&self) -> String {
        "computer 2026-01-01".to_owned()
    }

    fn warn(&self, _: String) {}
}
