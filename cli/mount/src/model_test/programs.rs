//! The programs that use a mount, and what each may rely on.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use protocol_base::{Cid, Codec};
use rustix::io::Errno;

use super::ModelVolume;
use super::world::{IMAGE, TRASH, World, index};
use crate::error::Result;
use crate::state::{Ino, Program};
use crate::volume::{AttributeChange, Opener};

const ROOT: Ino = 1;
const FOLDERS: [&str; 3] = ["a", "b", "c"];
const DOCUMENTS: [&str; 3] = ["x.txt", "y.txt", "z.txt"];
const DATA: &str = "data";

/// Runs one program after another, and plays the kernel for them.
pub(super) struct User<'a> {
    pub(super) volume: &'a ModelVolume,
    /// The lines that were written to documents and closed, with or without an error. No program deletes a line.
    pub(super) lines: &'a RefCell<Vec<String>>,
    pub(super) program: Cell<Program>,
    pub(super) looked_up: RefCell<Vec<Ino>>,
    /// The files for which the kernel's cache has the bytes of a refused write.
    pub(super) refused_pages: RefCell<BTreeSet<Ino>>,
}

impl User<'_> {
    fn world(&self) -> &World {
        &self.volume.cluster.world
    }

    fn pick(&self, names: [&'static str; 3]) -> &'static str {
        names[index(self.world().below(3))]
    }

    pub(super) async fn run_program(&self) {
        self.program.set(self.program.get() + 1);
        let result = match self.world().below(15) {
            0..=3 => self.append().await,
            4 | 5 => self.save().await,
            6 => self.rename_document().await,
            7 => {
                self.volume
                    .rename(
                        (ROOT, self.pick(FOLDERS)),
                        (ROOT, self.pick(FOLDERS)),
                        true,
                        self.program.get(),
                    )
                    .await
            }
            8 => self.volume.unlink(ROOT, DATA, self.program.get()).await,
            9..=11 => self.rewrite_image().await,
            _ => self.edit_data().await,
        };
        assert!(!result.is_err_and(|error| error.errno() == Errno::IO));
        if self.world().below(3) == 0 {
            self.forget_all();
        }
    }

    pub(super) fn forget_all(&self) {
        self.looked_up.take().into_iter().for_each(|ino| self.volume.forget(ino, 1));
    }

    fn hold(&self, ino: Ino) -> Ino {
        self.looked_up.borrow_mut().push(ino);
        ino
    }

    async fn folder(&self) -> Result<Ino> {
        let name = self.pick(FOLDERS);
        let found = match self.volume.lookup(ROOT, name).await {
            Err(_) => self.volume.make_folder(ROOT, name, 0o755).await,
            found => found,
        };
        Ok(self.hold(found?.ino))
    }

    /// Opens a file for writing, or creates it.
    async fn open(&self, folder: Ino, name: &str) -> Result<Ino> {
        let program = self.program.get();
        let attempt = async || match self.volume.lookup(folder, name).await {
            Err(error) if error.errno() == Errno::NOENT => {
                let ino = self.volume.create(folder, name, 0o644, program).await?.ino;
                self.refused_pages.borrow_mut().remove(&ino);
                Ok(self.hold(ino))
            }
            found => {
                let ino = self.hold(found?.ino);
                let opener = Opener { thread: program, program, reads: true, writes: true };
                let keeps_cache = self.volume.open(ino, opener).await?;
                let is_stale = self.refused_pages.borrow_mut().remove(&ino);
                assert!(!(keeps_cache && is_stale), "a program would read refused bytes");
                Result::Ok(ino)
            }
        };
        match attempt().await {
            Err(error) if error.errno() == Errno::STALE => attempt().await,
            opened => opened,
        }
    }

    async fn close(&self, ino: Ino) -> Result<()> {
        let flushed = self.volume.sync(ino).await;
        drop(self.volume.release(ino, true).await);
        flushed
    }

    fn new_line(&self) -> String {
        format!("<{}>", self.world().below(u64::MAX))
    }

    async fn append(&self) -> Result<()> {
        let (ino, line) =
            (self.open(self.folder().await?, self.pick(DOCUMENTS)).await?, self.new_line());
        self.world().pause().await;
        let written = self.volume.write(ino, None, line.as_bytes(), self.program.get()).await;
        if self.world().fails_once_in(4) {
            self.move_elsewhere(ino);
        }
        let closed = self.close(ino).await;
        self.lines.borrow_mut().extend(written.is_ok().then_some(line));
        closed
    }

    /// Plays another client that moves an open document, if the new name is free.
    fn move_elsewhere(&self, ino: Ino) {
        let from = self.volume.last_path_of(ino).unwrap();
        let folder = if self.world().below(4) == 0 { TRASH } else { self.pick(FOLDERS) };
        let to = format!("{folder}/{}", self.pick(DOCUMENTS));
        let source = self.world().objects.borrow().get(&from).copied();
        if let Some(source) = source {
            drop(self.world().rename(&from, &source, &to, None));
        }
    }

    /// Reads a document, and later renames a longer copy over it.
    async fn save(&self) -> Result<()> {
        let (folder, name, line) = (self.folder().await?, self.pick(DOCUMENTS), self.new_line());
        let ino = self.open(folder, name).await?;
        let read = self.volume.read(ino, 0, u32::MAX).await;
        self.close(ino).await?;
        let content = [read?, line.clone().into_bytes()].concat();
        let mut temporary = format!("{line}.tmp");
        let ino = self.open(folder, &temporary).await?;
        let written = self.write_in_order(ino, &content).await;
        if self.world().fails_once_in(3) {
            let (other, program) = (format!("{line}.part"), self.program.get());
            let renamed = self.volume.rename((folder, &temporary), (folder, &other), true, program);
            if renamed.await.is_ok() {
                temporary = other;
            }
        }
        self.close(ino).await.and(written)?;
        self.lines.borrow_mut().push(line);
        self.volume.rename((folder, &temporary), (folder, name), true, self.program.get()).await
    }

    async fn write_in_order(&self, ino: Ino, content: &[u8]) -> Result<()> {
        for part in content.chunks(index(10 + self.world().below(30))) {
            let written = self.volume.write(ino, None, part, self.program.get()).await;
            if written.as_ref().is_err_and(|error| error.errno() == Errno::DQUOT) {
                self.world().note("refused");
            }
            self.refused_pages.borrow_mut().extend(written.is_err().then_some(ino));
            written?;
            self.world().pause().await;
        }
        Ok(())
    }

    /// Copies over a file, and may be killed at any point of that.
    async fn rewrite_image(&self) -> Result<()> {
        let (ino, program) = (self.open(ROOT, IMAGE).await?, self.program.get());
        let length = u8::try_from(64 + self.world().below(192)).unwrap();
        let content = vec![length; length.into()];
        let copy = async {
            let emptied = AttributeChange { size: Some(0), program, ..Default::default() };
            self.volume.set_attributes(ino, emptied).await?;
            self.write_in_order(ino, &content).await?;
            // Some programs read their output, and fill in a header at the end.
            self.volume.write(ino, Some(3), &content[..4], program).await?;
            assert_eq!(self.volume.read(ino, 0, u32::MAX).await?, content);
            Result::Ok(())
        };
        let signal = async {
            while !self.world().fails_once_in(40) {
                self.world().pause().await;
            }
        };
        let copied = tokio::select! {
            biased;
            copied = Box::pin(copy) => Some(copied),
            () = signal => None,
        };
        let Some(copied) = copied else {
            self.world().note("killed");
            let written = &content[..index(self.volume.status(ino)?.size).min(content.len())];
            self.world().abandoned.borrow_mut().insert(Cid::of(Codec::Raw, written));
            self.volume.abandon(ino, program)?;
            return self.volume.release(ino, true).await;
        };
        self.close(ino).await.and(copied).map(|()| self.assert_committed(&content))
    }

    async fn rename_document(&self) -> Result<()> {
        let [from, to] =
            [self.folder().await?, self.folder().await?].map(|it| (it, self.pick(DOCUMENTS)));
        self.volume.rename(from, to, false, self.program.get()).await
    }

    /// Changes a file at random, and compares it with a copy in memory.
    async fn edit_data(&self) -> Result<()> {
        let (world, link) = (self.world(), &self.volume.cluster);
        // A draft from an earlier program hides the cluster's version, and so does an outage.
        let is_current =
            self.volume.computer.records.borrow().is_empty() && !self.volume.is_offline();
        let (before, changes) =
            (world.objects.borrow().get(DATA).copied(), world.log.borrow().len());
        link.has_failed.set(false);
        let ino = self.open(ROOT, DATA).await?;
        let edited = async {
            let mut expected = self.volume.read(ino, 0, u32::MAX).await?;
            if is_current && !link.has_failed.get() {
                let log = world.log.borrow();
                let later =
                    log[changes..].iter().filter(|(path, _)| path == DATA).map(|(_, entry)| *entry);
                let mut cids = later
                    .chain([before])
                    .map(|it| it.map_or(Cid::of(Codec::Raw, &[]), |it| it.cid));
                assert!(
                    cids.any(|cid| cid == Cid::of(Codec::Raw, &expected)),
                    "`open` saw an old version"
                );
            }
            for _ in 0..world.below(8) {
                self.change_data(ino, &mut expected).await?;
                let (offset, length) = (world.below(70), world.below(70));
                let range = [offset, offset + length].map(|it| index(it).min(expected.len()));
                assert_eq!(
                    self.volume.read(ino, offset, length.try_into().unwrap()).await?,
                    expected[range[0]..range[1]]
                );
            }
            Ok(expected)
        };
        let edited: Result<Vec<u8>> = edited.await;
        self.close(ino).await?;
        self.assert_committed(&edited?);
        Ok(())
    }

    async fn change_data(&self, ino: Ino, expected: &mut Vec<u8>) -> Result<()> {
        let (world, at) = (self.world(), self.world().below(60));
        match world.below(6) {
            0 => {
                self.volume
                    .set_attributes(ino, AttributeChange { size: Some(at), ..Default::default() })
                    .await?;
                expected.resize(index(at), 0);
            }
            1 => self.volume.sync(ino).await.map(|()| self.assert_committed(expected))?,
            2 => {
                _ = self
                    .volume
                    .set_attributes(
                        ino,
                        AttributeChange { mode: Some(0o600), ..Default::default() },
                    )
                    .await?
            }
            _ => {
                let bytes = Vec::from_iter(
                    (0..=world.below(12)).map(|_| world.below(256).to_le_bytes()[0]),
                );
                self.volume.write(ino, Some(at), &bytes, self.program.get()).await?;
                expected.resize(expected.len().max(index(at) + bytes.len()), 0);
                expected[index(at)..][..bytes.len()].copy_from_slice(&bytes);
            }
        }
        Ok(())
    }

    fn assert_committed(&self, content: &[u8]) {
        let is_stored = self.world().contents.borrow().contains_key(&Cid::of(Codec::Raw, content));
        assert!(
            is_stored || content.is_empty(),
            "a commit has returned, but the cluster lacks its content"
        );
    }
}
