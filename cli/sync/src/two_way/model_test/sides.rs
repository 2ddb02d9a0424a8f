//! Gives the engine its view of the world. Every operation can be raced, can fail, or can be the last.

use std::cell::{Ref, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, LazyLock};
use std::task::Poll;
use std::time::Instant;

use cli_base::target::parents;
use cli_plan::two_way::base::{LocalFile, ObjectKind, RemoteObject};
use cli_plan::two_way::ignore::{IGNORE_FILE, IgnoreRules};
use cli_plan::two_way::late_edits::{LateEdit, Origin};
use cli_plan::two_way::ledger::{Ledger, Record};
use cli_plan::two_way::{Target, below};
use cli_transfer::scope::Scope;
use protocol_base::{Cid, Codec, Fault, Kind};

use super::super::sides::{
    Continuity, Download, LocalEntry, LocalListing, LocalSide, Refreshed, Remedies, RemoteListing,
    RemoteSide, Upload, changed,
};
use super::world::{Computer, Request, World, confines, is_within, object};

#[derive(Clone)]
pub(super) struct ModelSide {
    pub(super) world: Rc<RefCell<World>>,
    pub(super) index: usize,
    pub(super) listing: RefCell<RemoteListing>,
    /// The old and new path of each renamed folder that this process has yet to report.
    pub(super) folder_moves: RefCell<BTreeMap<String, String>>,
}

/// Lets the other tasks run.
async fn pause() {
    let mut is_first = true;
    std::future::poll_fn(|context| {
        context.waker().wake_by_ref();
        if std::mem::take(&mut is_first) { Poll::Pending } else { Poll::Ready(()) }
    })
    .await;
}

fn outage() -> Fault {
    Fault::new(Kind::Unavailable, "no response")
}

fn guarded(request: Request, origin: Option<&Origin>, target: &str) -> Request {
    let Some(origin) = origin.cloned() else { return request };
    Request::Guarded { origin, target: target.to_owned(), request: Box::new(request) }
}

impl ModelSide {
    fn computer(&self, path: Option<&str>) -> Result<RefMut<'_, Computer>, Fault> {
        let mut world = self.world.borrow_mut();
        world.step(self.index, path)?;
        Ok(RefMut::map(world, |world| &mut world.computers[self.index]))
    }

    fn note_change(&self, action: &str) {
        self.world.borrow_mut().computers[self.index].was_changed = true;
        self.world.borrow_mut().trace.push(format!("sync {} {action}", self.index));
    }

    async fn connect(&self) -> Result<(), Fault> {
        pause().await;
        if self.computer(None)?.is_offline { Err(outage()) } else { Ok(()) }
    }

    async fn send(&self, request: Request) -> Result<(), Fault> {
        self.exchange(request).await.map(drop)
    }

    /// Returns the version that the request has written.
    async fn exchange(&self, request: Request) -> Result<u64, Fault> {
        assert!(!self.is_read_only(), "a read-only computer sent {request:?}");
        self.connect().await?;
        if self.world.borrow_mut().misfortune(30) {
            self.world.borrow_mut().delayed.push(request);
            return Err(outage());
        }
        let version = self.world.borrow_mut().apply(&format!("sync {}", self.index), request)?;
        self.world.borrow_mut().check_stored_repository();
        self.connect().await?;
        if self.world.borrow_mut().misfortune(15) { Err(outage()) } else { Ok(version) }
    }
}

impl LocalSide for ModelSide {
    fn ignore_rules(&self) -> Result<Arc<IgnoreRules>, Fault> {
        static IN_FILE: LazyLock<Arc<IgnoreRules>> =
            LazyLock::new(|| Arc::new(IgnoreRules::parse(b"private/").unwrap()));
        let computer = self.computer(None)?;
        Ok(Arc::clone(if computer.file(IGNORE_FILE).is_ok() { &*IN_FILE } else { &computer.rules }))
    }

    fn now(&self) -> Option<Instant> {
        None
    }

    async fn open_for_writing(&self, paths: Vec<String>) -> Result<BTreeSet<String>, Fault> {
        let computer = self.computer(None)?;
        let inode = computer.handle.map(|(_, inode)| inode);
        Ok(paths
            .into_iter()
            .filter(|it| computer.file(it).is_ok_and(|file| file.metadata.id == inode))
            .collect())
    }

    async fn scan(
        &self,
        scope: Option<&Scope>,
        rules: &Arc<IgnoreRules>,
    ) -> Result<LocalListing, Fault> {
        pause().await;
        drop(self.computer(None)?);
        let mut world = self.world.borrow_mut();
        let seen = world.scan_beside_program(self.index);
        let computer = &world.computers[self.index];
        let mut listing = LocalListing::default();
        for (path, entry) in &seen {
            if scope.is_some_and(|it| !it.touches(path))
                || parents(path).any(|it| rules.ignores(it, true))
            {
                continue;
            }
            let mut others =
                computer.disk.keys().filter(|other| *other != path && is_within(other, path));
            listing.symlinks.extend(entry.filter(|it| it.is_symlink).map(|_| path.clone()));
            let entry = match entry {
                _ if rules.ignores(path, entry.is_none()) => {
                    LocalEntry::Ignored { is_folder: entry.is_none() }
                }
                Some(file) => LocalEntry::File(file.metadata),
                None => {
                    LocalEntry::Folder { is_empty: others.all(|other| rules.ignores_key(other)) }
                }
            };
            listing.folder_ids.extend(computer.folder_ids.get(path).map(|id| (path.clone(), *id)));
            listing.entries.insert(path.clone(), entry);
        }
        Ok(listing)
    }

    async fn hash(&self, paths: &[String]) -> Result<Vec<Result<(LocalFile, Cid), Fault>>, Fault> {
        let computer = self.computer(paths.first().map(String::as_str))?;
        Ok(paths.iter().map(|path| computer.file(path).map(|it| (it.metadata, it.cid))).collect())
    }

    fn stat(&self, path: &str) -> Result<Option<LocalFile>, Fault> {
        Ok(self.computer(Some(path))?.file(path).ok().map(|file| file.metadata))
    }

    fn exists(&self, path: &str) -> Result<bool, Fault> {
        Ok(self.computer(None)?.disk.contains_key(path))
    }

    async fn flush(&self, _: Vec<String>) -> Result<(), Fault> {
        pause().await;
        let mut computer = self.computer(None)?;
        computer.durable = computer.disk.clone();
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.computer(Some(from.max(to)))?.rename(from, to)?;
        self.note_change(&format!("renames {from} to {to}"));
        Ok(())
    }

    fn respell(&self, from: &str, to: &str) -> Result<(), Fault> {
        LocalSide::rename(self, from, to)
    }

    fn relabel(&self, path: &str, modified: Option<i64>, executable: bool) -> Result<(), Fault> {
        let mut file = self.computer(Some(path))?.file(path)?;
        if file.is_symlink {
            return Err(changed(path));
        }
        self.note_change(&format!("relabels {path}"));
        let mut world = self.world.borrow_mut();
        file.metadata.stamp = world.next_number();
        file.metadata.modified = modified.unwrap_or(file.metadata.modified);
        file.metadata.executable = Some(executable);
        world.computers[self.index].put(path, Some(file))
    }

    fn discard(&self, displaced: &str, name: &str, _: bool) -> Result<String, Fault> {
        self.computer(None)?.take(displaced);
        self.note_change(&format!("discards {name}"));
        Ok(displaced.to_owned())
    }

    fn create_folder(&self, path: &str) -> Result<(), Fault> {
        self.note_change(&format!("creates the folder {path}"));
        self.computer(Some(path))?.put(path, None)
    }

    fn remove_folder(&self, path: &str) -> Result<bool, Fault> {
        let mut computer = self.computer(Some(path))?;
        let is_empty = computer.disk.keys().filter(|other| is_within(other, path)).count() <= 1;
        if is_empty && computer.file(path).is_err() && !computer.take(path).is_empty() {
            drop(computer);
            self.note_change(&format!("removes the folder {path}"));
        }
        Ok(is_empty)
    }

    fn append(&self, _: &Ledger, records: &[Record]) -> Result<(), Fault> {
        // A failed commit makes the real client open the folder again.
        let result = self
            .computer(None)
            .map(|mut it| records.iter().for_each(|record| it.ledger.apply(record.clone())));
        self.world.borrow_mut().computers[self.index].is_killed |= result.is_err();
        result
    }

    fn conflict_label(&self) -> String {
        // Two computers can have one name.
        format!("host{} 2026-01-02", self.index / 2)
    }
}

impl RemoteSide for ModelSide {
    fn location(&self) -> String {
        "bucket/".to_owned()
    }

    fn is_read_only(&self) -> bool {
        self.world.borrow().computers[self.index].is_read_only
    }

    async fn check_share(&self) -> Result<(), Fault> {
        let world = self.world.borrow();
        if world.hidden_objects.is_some() && world.reports_unusable_share {
            return Err(Fault::new(Kind::Conflict, "the share is unusable"));
        }
        Ok(())
    }

    async fn refresh(&self, saved: &str) -> Result<Refreshed, Fault> {
        self.connect().await?;
        let mut world = self.world.borrow_mut();
        self.folder_moves.borrow_mut().retain(|from, to| {
            let is_finished = world.objects.range(below(from)).next().is_none();
            if is_finished {
                world.report_rename(from, to);
            }
            !is_finished
        });
        let visible = world.objects.clone().into_iter().skip(world.hidden_objects.unwrap_or(0));
        let old = self.listing.replace(visible.collect());
        let new = self.listing.borrow();
        let keys = old.keys().chain(new.keys());
        let changed = keys.filter(|key| old.get(*key) != new.get(*key)).cloned().collect();
        let cursor = world.recoveries.to_string();
        let continuity = if saved.is_empty() || saved == cursor {
            Continuity::Intact
        } else {
            Continuity::RolledBack
        };
        Ok(Refreshed { continuity, cursor, changed: Some(changed) })
    }

    fn listing(&self) -> Ref<'_, RemoteListing> {
        self.listing.borrow()
    }

    async fn is_available(&self) -> bool {
        self.connect().await.is_ok()
    }

    async fn has_same_bytes(&self, path: &str, object: &RemoteObject) -> Result<bool, Fault> {
        Ok(self.computer(None)?.file(path)?.cid == object.cid)
    }

    async fn had_content(&self, files: &BTreeMap<String, Cid>) -> Result<BTreeSet<String>, Fault> {
        let world = self.world.borrow();
        // The history includes each current version.
        let found = files.iter().filter(|(path, cid)| {
            let versions = world.history.iter().filter(|(key, it)| key == *path && it.cid == **cid);
            versions.count()
                > usize::from(world.objects.get(*path).is_some_and(|it| it.cid == **cid))
        });
        Ok(found.map(|(key, _)| key.clone()).collect())
    }

    async fn symlink_refusal(
        &self,
        path: &str,
        object: &RemoteObject,
    ) -> Result<Option<String>, Fault> {
        self.connect().await?;
        Ok(confines(self.index, path, object.cid).then(|| "it leads out".to_owned()))
    }

    async fn judge_edit(&self, origin: &Origin, path: &str) -> Result<LateEdit, Fault> {
        self.connect().await?;
        let world = self.world.borrow();
        if world.lineage.ignores_lookups {
            let current_path = Some(path.to_owned());
            return Ok(LateEdit { origin: origin.clone(), current_path, gains_readers: false });
        }
        Ok(world.judge(origin, path))
    }

    async fn recorded_rename(
        &self,
        folder: &str,
        _: &str,
        version: u64,
    ) -> Result<Option<String>, Fault> {
        self.connect().await?;
        Ok(self.world.borrow().recorded_rename(folder, version))
    }

    async fn undo_plan(&self, folder: &str, damaged: &[&str]) -> Result<Remedies, Fault> {
        self.connect().await?;
        Ok(self.world.borrow().undo_plan(folder, damaged))
    }

    async fn restore(&self, path: &str, cid: Cid, _: Option<&str>) -> Result<(), Fault> {
        let is_wanted = |(key, it): &&(String, RemoteObject)| key == path && it.cid == cid;
        let found = self.world.borrow().history.iter().rfind(is_wanted).cloned();
        let (key, object) = found.ok_or_else(|| changed(path))?;
        let expected = self.listing.borrow().get(path).map(|it| it.version);
        self.send(Request::Write { key, expected, object: Some(object) }).await
    }

    async fn check_room(&self, target: Target, _: &str, bytes: u64) -> Result<(), Fault> {
        let computer = self.computer(None)?;
        let files = computer.disk.values().flatten().count() + usize::try_from(bytes).unwrap();
        if target == Target::Local && computer.capacity.is_some_and(|capacity| files > capacity) {
            return Err(Fault::new(Kind::Full, "the disk is too small"));
        }
        Ok(())
    }

    async fn end_sharing(&self, key: &str) -> Result<(), Fault> {
        self.connect().await?;
        self.world
            .borrow_mut()
            .shares
            .retain(|it| !(key.ends_with('/') && it.prefix.starts_with(key)));
        Ok(())
    }

    async fn upload(&self, upload: Upload<'_>) -> Result<(Cid, u64), Fault> {
        let file = self.computer(Some(upload.path))?.file(upload.path)?;
        if (file.cid, file.is_symlink) != (upload.cid, upload.is_symlink) {
            return Err(changed(upload.path));
        }
        let object = Some(RemoteObject {
            kind: if file.is_symlink { ObjectKind::Symlink } else { ObjectKind::File },
            seal: upload.seal,
            size: file.metadata.size,
            ..object(
                file.cid,
                Some(upload.local.modified),
                (!file.is_symlink).then_some(upload.executable),
            )
        });
        let expected = upload.replaces.map(|it| it.version);
        let request = Request::Write { key: upload.path.to_owned(), expected, object };
        self.exchange(guarded(request, upload.origin, upload.path)).await.map(|it| (file.cid, it))
    }

    async fn download(&self, download: Download<'_>) -> Result<(), Fault> {
        self.connect().await?;
        self.check_room(Target::Local, download.path, 1).await?;
        let mut file = self.world.borrow_mut().new_file(download.object.cid);
        file.metadata.size = download.object.size;
        let file = file.with_kind(download.object.is_symlink());
        self.computer(Some(download.path))?.put(download.staged, Some(file))
    }

    async fn relabel(
        &self,
        path: &str,
        old: &RemoteObject,
        modified: i64,
        executable: bool,
    ) -> Result<(), Fault> {
        assert_eq!(old.kind, ObjectKind::File, "{path} is relabelled");
        let object = Some(RemoteObject {
            seal: old.seal,
            size: old.size,
            ..object(old.cid, Some(modified), Some(executable))
        });
        self.send(Request::Write { key: path.to_owned(), expected: Some(old.version), object })
            .await
    }

    async fn rename(
        &self,
        from: &str,
        version: u64,
        to: &str,
        origin: Option<&Origin>,
    ) -> Result<(), Fault> {
        let request = Request::Move { from: from.to_owned(), version, to: to.to_owned() };
        self.send(guarded(request, origin, to)).await
    }

    async fn begin_folder_move(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.world.borrow_mut().folder_moves.insert(from.to_owned(), to.to_owned());
        self.folder_moves.borrow_mut().insert(from.to_owned(), to.to_owned());
        let [from, to] = [from, to].map(|path| format!("{path}/"));
        let is_free = !self.listing.borrow().keys().any(|key| key.starts_with(&to));
        let marker = self.listing.borrow().get(&from).map(|it| it.version).filter(|_| is_free);
        let Some(version) = marker else { return Ok(()) };
        self.send(Request::Move { from, version, to }).await
    }

    async fn delete(&self, key: &str, version: u64) -> Result<(), Fault> {
        self.send(Request::Write { key: key.to_owned(), expected: Some(version), object: None })
            .await
    }

    async fn create_marker(&self, key: &str) -> Result<(), Fault> {
        let marker = RemoteObject { size: 0, ..object(Cid::of(Codec::Raw, b""), None, None) };
        self.send(Request::Write { key: key.to_owned(), expected: None, object: Some(marker) })
            .await
    }
}
