//! The operations of the file system. They reach the cluster and the disk only through the traits in [`sides`].
//!
//! Operations overlap at their `await` points. One that changes a path holds that path's turn throughout. One that
//! changes or commits a draft holds the turn of the file's content, which it takes first.

mod commit;
mod conflicts;
mod files;
mod folder_moves;
mod late_edits;
mod names;
mod room;
pub(crate) mod sides;
mod stream;
mod symlinks;
mod writes;

use std::cell::{Cell, Ref, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) use files::Opener;
pub(crate) use room::LOW_SPACE_BYTES;
use room::Room;
use rustix::io::Errno;
use sides::{Cluster, Computer, FolderMove, Record, Update};
use stream::Streams;
use tokio::sync::{Mutex, Notify};
pub(crate) use writes::AttributeChange;

use crate::error::{Error, Result};
use crate::state::{
    Attributes, Entry, Ino, Listing, NAME_BYTES_MAX, Node, Nodes, Seen, Unsent, covers, is_folder,
    parent,
};
use crate::turns::{Turn, Turns};

/// How often a change is tried while other computers keep changing its object.
const ATTEMPTS_MAX: usize = 8;

/// Stands for the objects of a folder that have no usable name. It cannot be read, so a backup fails instead of omitting them.
const UNNAMED: &str = ".shoal-unnamed";

/// What `stat` reports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Status {
    pub(crate) ino: Ino,
    pub(crate) is_folder: bool,
    pub(crate) is_symlink: bool,
    pub(crate) is_unlinked: bool,
    pub(crate) size: u64,
    pub(crate) attributes: Attributes,
    pub(crate) changed: i64,
}

/// An item in a folder.
#[derive(Clone, Debug)]
pub(crate) struct Child {
    pub(crate) name: String,
    pub(crate) ino: Ino,
    pub(crate) is_folder: bool,
    pub(crate) is_symlink: bool,
}

#[derive(Debug)]
pub(crate) struct Volume<C, L> {
    pub(crate) cluster: C,
    pub(crate) computer: L,
    listing: RefCell<Listing>,
    nodes: RefCell<Nodes>,
    turns: Turns,
    /// The turns of the content of files, by inode number.
    contents: Turns,
    streams: Streams,
    room: Room,
    /// The files whose drafts would gain readers.
    held: RefCell<BTreeSet<Ino>>,
    /// The files and folders that are kept for reading offline, without a final slash.
    pub(crate) kept: Vec<String>,
    seen: RefCell<Seen>,
    unfinished_moves: RefCell<Vec<FolderMove>>,
    /// The thread and path of each `open` that the kernel is about to repeat.
    reopening: RefCell<BTreeSet<(u32, String)>>,
    /// The root has no marker of its own, so its attributes last only as long as the mount.
    root: Cell<Attributes>,
    refreshes_begun: Cell<u64>,
    /// The number and result of the last refresh.
    refreshed: Mutex<(u64, Result<()>)>,
    is_offline: Cell<bool>,
    /// Whether a refresh is overdue. Kept files then open without one.
    is_silent: Cell<bool>,
    /// Asks the background task to repeat a refresh that was given up.
    pub(crate) needs_refresh: Notify,
}

impl<C: Cluster, L: Computer> Volume<C, L> {
    /// Starts with the work that an earlier mount has left.
    pub(crate) fn new(cluster: C, computer: L, records: Vec<Record>) -> Self {
        let mut nodes = Nodes::default();
        let (mut streams, mut held) = (Streams::default(), BTreeSet::new());
        let (mut used_uploads, mut moves) = (Vec::new(), Vec::new());
        for record in records {
            match record {
                Record::Draft(unsent) => {
                    let Unsent { path, base, mut draft, .. } = *unsent;
                    draft.stream.forget_droppable();
                    let (upload, is_held) =
                        (draft.stream.upload.clone(), draft.held_base.is_some());
                    let ino = nodes.add(Node {
                        path,
                        entry: base,
                        draft: Some(draft),
                        ..Node::default()
                    });
                    held.extend(is_held.then_some(ino));
                    streams.files.get_mut().extend(upload.is_some().then_some(ino));
                    used_uploads.extend(upload);
                }
                Record::Move(unfinished) => moves.push(unfinished),
                Record::Upload(upload) => streams.unused.get_mut().push(upload),
            }
        }
        streams.unused.get_mut().retain(|upload| !used_uploads.contains(upload));
        Self {
            root: Cell::new(Attributes::default_for("", computer.now())),
            cluster,
            computer,
            listing: RefCell::default(),
            nodes: RefCell::new(nodes),
            turns: Turns::default(),
            contents: Turns::default(),
            streams,
            room: Room::default(),
            held: RefCell::new(held),
            kept: Vec::new(),
            seen: RefCell::default(),
            unfinished_moves: RefCell::new(moves),
            reopening: RefCell::default(),
            refreshes_begun: Cell::new(0),
            refreshed: Mutex::new((0, Ok(()))),
            is_offline: Cell::new(false),
            is_silent: Cell::new(false),
            needs_refresh: Notify::new(),
        }
    }

    pub(crate) fn listing(&self) -> Ref<'_, Listing> {
        self.listing.borrow()
    }

    /// Starts from an earlier mount's listing, while the cluster is unreachable.
    pub(crate) fn restore_listing(&self, entries: BTreeMap<String, Entry>) {
        self.listing.borrow_mut().observe_all(entries);
        self.is_silent.set(true);
    }

    /// Brings the listing up to a moment after this call began. Concurrent calls share their requests.
    pub(crate) async fn refresh(&self) -> Result<()> {
        let earlier = self.refreshes_begun.get();
        let mut last = self.refreshed.lock().await;
        if last.0 <= earlier {
            let number = self.refreshes_begun.get() + 1;
            self.refreshes_begun.set(number);
            *last = (number, self.catch_up().await);
            self.is_offline.set(last.1.as_ref().is_err_and(Error::is_outage));
            self.is_silent.set(false);
        }
        last.1.clone()
    }

    async fn catch_up(&self) -> Result<()> {
        let mut is_behind = true;
        while std::mem::take(&mut is_behind) {
            self.listing.borrow_mut().begin_read(self.turns.taken());
            let update = self.cluster.update().await?;
            let mut listing = self.listing.borrow_mut();
            match update {
                Update::Changes { changes, has_more } => {
                    changes.iter().for_each(|(path, entry)| listing.observe(path, *entry));
                    is_behind = has_more;
                }
                Update::Everything(entries) => listing.observe_all(entries),
            }
        }
        let doubts = self.listing.borrow_mut().doubts(&self.turns.taken());
        for path in doubts.iter().filter(|path| !covers(&self.turns.taken(), path)) {
            self.listing.borrow_mut().begin_read(self.turns.taken());
            let entry = self.cluster.stat(path).await?;
            self.listing.borrow_mut().observe(path, entry);
        }
        Ok(())
    }

    /// Like [`Self::refresh`], but an unreachable cluster leaves the listing as it is, and is not waited for again.
    async fn refresh_if_online(&self) -> Result<()> {
        if self.is_offline() {
            return Ok(());
        }
        self.refresh().await.or_else(|error| if error.is_outage() { Ok(()) } else { Err(error) })
    }

    /// Refreshes before a path is read. If it is kept, or is a folder above a kept one, this waits only briefly.
    async fn refresh_for(&self, path: &str) -> Result<()> {
        let contains = |folder: &str, path: &str| std::path::Path::new(path).starts_with(folder);
        if !self.kept.iter().any(|kept| contains(kept, path) || contains(path, kept)) {
            return self.refresh_if_online().await;
        }
        if self.is_silent.get() {
            return Ok(());
        }
        self.if_prompt(self.refresh_if_online()).await.unwrap_or_else(|| {
            self.is_silent.set(true);
            self.needs_refresh.notify_one();
            self.computer.warn(
                "the cluster is slow to respond, so kept files may be out of date".to_owned(),
            );
            Ok(())
        })
    }

    /// Returns the result of a read from the cluster, unless it takes too long.
    pub(crate) async fn if_prompt<T>(&self, read: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased; // a response counts, even if it came late
            result = Box::pin(read) => Some(result),
            () = self.computer.short_timeout() => None,
        }
    }

    pub(crate) const fn is_offline(&self) -> bool {
        self.is_offline.get()
    }

    fn require_online(&self) -> Result<()> {
        let detail = "the cluster is unreachable, so the mount is read-only for now";
        if self.is_offline.get() {
            Err(Error::Local(Errno::ROFS, detail.to_owned()))
        } else {
            Ok(())
        }
    }

    fn node(&self, ino: Ino) -> Result<RefMut<'_, Node>> {
        let node = RefMut::filter_map(self.nodes.borrow_mut(), |nodes| nodes.get_mut(ino));
        node.map_err(|_| Errno::STALE.into())
    }

    /// Returns the path of a node, unless this mount has deleted it.
    pub(crate) fn path_of(&self, ino: Ino) -> Result<String> {
        let node = self.node(ino)?;
        if node.is_unlinked { Err(Errno::NOENT.into()) } else { Ok(node.path.clone()) }
    }

    pub(crate) fn last_path_of(&self, ino: Ino) -> Result<String> {
        Ok(self.node(ino)?.path.clone())
    }

    pub(crate) fn parent_of(&self, ino: Ino) -> Result<Ino> {
        let path = self.path_of(ino)?;
        Ok(self.nodes.borrow().number_of(parent(&path)))
    }

    fn entry(&self, path: &str) -> Option<Entry> {
        self.listing().get(path)
    }

    fn set_entry(&self, path: &str, entry: Option<Entry>) {
        self.listing.borrow_mut().set(path, entry);
    }

    /// Reads the current version of a path, during its turn.
    async fn learn(&self, path: &str) -> Result<()> {
        let entry = self.cluster.stat(path).await?;
        self.set_entry(path, entry);
        Ok(())
    }

    /// Takes the turn of the paths that `paths` returns. It calls that again, because a rename may change them.
    async fn take_turn<const N: usize>(
        &self,
        paths: impl Fn() -> Result<[String; N]>,
    ) -> Result<(Turn<'_>, [String; N])> {
        loop {
            let wanted = paths()?;
            let turn = self.turns.take(&wanted.each_ref().map(String::as_str)).await;
            if paths()? == wanted {
                wanted.iter().for_each(|path| self.listing.borrow_mut().touch(path));
                return Ok((turn, wanted));
            }
        }
    }

    async fn take_turn_of(&self, ino: Ino) -> Result<Turn<'_>> {
        Ok(self.take_turn(|| Ok([self.node(ino)?.path.clone()])).await?.0)
    }

    async fn take_content_turn(&self, ino: Ino) -> Turn<'_> {
        self.contents.take(&[&ino.to_string()]).await
    }

    /// Returns the path of the file `name` in a folder, followed by `ending`.
    fn child_path(&self, folder: Ino, name: &str, ending: &str) -> Result<String> {
        let path = format!("{}{name}{ending}", self.path_of(folder)?);
        let fits = name.len() <= NAME_BYTES_MAX && path.len() <= self.cluster.path_bytes_max();
        if fits { Ok(path) } else { Err(Errno::NAMETOOLONG.into()) }
    }

    /// Like [`Self::child_path`], for a new item. Another computer may have moved or deleted its folder.
    fn new_path(&self, folder: Ino, name: &str, ending: &str) -> Result<String> {
        let path = self.child_path(folder, name, ending)?;
        if self.has_folder(parent(&path)) { Ok(path) } else { Err(Errno::STALE.into()) }
    }

    fn has_folder(&self, folder: &str) -> bool {
        folder.is_empty()
            || self.listing().below(folder).next().is_some()
            || !self.nodes.borrow().drafts_in(folder).is_empty()
    }

    /// Returns the node that the path of a file leads to, if it has a draft.
    fn draft_at(&self, path: &str) -> Option<Ino> {
        let nodes = self.nodes.borrow();
        nodes.current(path).filter(|ino| nodes.get(*ino).is_some_and(|it| it.draft.is_some()))
    }

    /// Returns the path of the folder or file that has the name of the file `path`.
    fn occupant(&self, path: &str) -> Option<String> {
        let has_file = || self.entry(path).is_some() || self.draft_at(path).is_some();
        let folder = Some(format!("{path}/")).filter(|folder| self.has_folder(folder));
        folder.or_else(|| has_file().then(|| path.to_owned()))
    }

    /// Finds a name, and counts one reference of the kernel to its node.
    pub(crate) async fn lookup(&self, folder: Ino, name: &str) -> Result<Status> {
        if self.occupant(&self.child_path(folder, name, "")?).is_none() {
            // Another computer may have created it a moment ago.
            self.refresh_for(&self.path_of(folder)?).await?;
        }
        let path = self.child_path(folder, name, "")?;
        let Some(path) = self.occupant(&path) else {
            self.reopening.borrow_mut().retain(|(_, reopened)| *reopened != path);
            if name == UNNAMED
                && let Some(key) = self.listing().children(parent(&path)).hidden
            {
                let detail = format!(
                    "the mount leaves out {key:?}, because no file can have its name; rename it with `shoal mv`"
                );
                return Err(Error::Local(Errno::IO, detail));
            }
            return Err(Errno::NOENT.into());
        };
        let entry = self.entry(&path);
        let is_symlink = entry.is_some_and(|entry| entry.is_symlink_at(&path));
        let known = self.nodes.borrow().current(&path);
        let ino = match known {
            Some(ino) if is_folder(&path) || self.node(ino)?.follow(entry) => ino,
            _ => self.nodes.borrow_mut().add(Node { path, entry, is_symlink, ..Node::default() }),
        };
        self.node(ino)?.lookups += 1;
        self.status(ino)
    }

    pub(crate) fn forget(&self, ino: Ino, lookups: u64) {
        if let Ok(mut node) = self.node(ino) {
            node.lookups = node.lookups.saturating_sub(lookups);
        }
        self.collect(ino);
    }

    fn collect(&self, ino: Ino) {
        if let Some(draft) = self.nodes.borrow_mut().collect(ino).and_then(|node| node.draft) {
            self.dispose(ino, draft);
        }
    }

    pub(crate) fn status(&self, ino: Ino) -> Result<Status> {
        let node = self.node(ino)?;
        let is_folder = is_folder(&node.path);
        let (size, attributes, changed) = if is_folder {
            let (mut attributes, changed) = self.folder_attributes(&node.path);
            // Some programs list a folder again only when its time differs.
            let nanos = 1_000 * i64::from(self.listing().name_changes(&node.path));
            attributes.modified = attributes.modified.saturating_add(nanos);
            (0, attributes, changed)
        } else {
            let written = node.entry.filter(|_| node.draft.is_none()).map(|entry| entry.written);
            (node.size(), node.attributes(), written.unwrap_or(node.attributes().modified))
        };
        Ok(Status {
            ino,
            is_folder,
            is_symlink: node.is_symlink,
            is_unlinked: node.is_unlinked,
            size,
            attributes,
            changed,
        })
    }

    /// Returns the attributes of a folder and the time of their last change. Without a marker, its first file dates it.
    fn folder_attributes(&self, folder: &str) -> (Attributes, i64) {
        match self.listing().below(folder).next().filter(|_| !folder.is_empty()) {
            Some((path, marker)) if path == folder => (marker.attributes, marker.written),
            Some((_, first)) => (Attributes::default_for(folder, first.written), first.written),
            None => (self.root.get(), self.root.get().modified),
        }
    }

    pub(crate) fn children(&self, ino: Ino) -> Result<Vec<Child>> {
        let folder = self.path_of(ino)?;
        if !self.has_folder(&folder) {
            return Err(Errno::STALE.into());
        }
        let (mut children, nodes) = (self.listing().children(&folder), self.nodes.borrow());
        children.names.extend(children.hidden.map(|_| (UNNAMED.to_owned(), false)));
        for path in nodes.drafts_in(&folder) {
            let rest = &path[folder.len()..];
            let name = rest.split('/').next().unwrap_or(rest);
            *children.names.entry(name.to_owned()).or_default() |= name != rest;
        }
        let child = |(name, is_folder): (String, bool)| {
            let path = format!("{folder}{name}{}", if is_folder { "/" } else { "" });
            let is_symlink = self.entry(&path).is_some_and(|entry| entry.is_symlink_at(&path))
                && self.draft_at(&path).is_none();
            Child { ino: nodes.number_of(&path), name, is_folder, is_symlink }
        };
        Ok(children.names.into_iter().map(child).collect())
    }
}
