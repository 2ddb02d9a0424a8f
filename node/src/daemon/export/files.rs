//! Turns the DAGs of an export into files, directories and symlinks, and reports each exception.

use std::ffi::OsStr;
use std::fs::{File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, ensure};
use bytes::Bytes;
use protocol_api::FileAttributes;
use protocol_base::Cid;
use protocol_base::dag::{ByteRange, Content, Reader, directory, symlink};
use rustix::fs::{Timespec, Timestamps};
use tracing::warn;

use super::blocks::Blocks;
use super::names::Entry;
use super::output::{self, Output};
use crate::daemon::leftovers::remove_if_present;
use crate::daemon::print_line;

/// Nesting of the directories in one object, which is the client's limit.
const DEPTH_MAX: usize = 256;

/// Entries in one object. A few blocks that link to each other repeatedly can describe far more.
const TREE_ENTRIES_MAX: u64 = 10_000_000;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Totals {
    pub(super) files: u64,
    pub(super) bytes: u64,
    pub(super) renamed: u64,
    pub(super) failed: u64,
}

/// One worker of an export.
pub(super) struct Exporter<'a> {
    blocks: &'a Blocks<'a>,
    output: &'a Output,
    /// Where the current file is written.
    staged: PathBuf,
    /// Entries of the current object so far.
    tree_entries: u64,
    pub(super) totals: Totals,
}

/// An object, or something in an object that is a directory.
#[derive(Clone, Copy)]
struct Item<'a> {
    entry: &'a Entry,
    name: &'a str,
    cid: Cid,
    depth: usize,
}

impl<'a> Exporter<'a> {
    pub(super) fn new(blocks: &'a Blocks<'a>, output: &'a Output, worker: usize) -> Self {
        let staged = output.scratch().join(format!("file-{worker}"));
        Self { blocks, output, staged, tree_entries: 0, totals: Totals::default() }
    }

    /// Fails only if the export cannot continue.
    pub(super) fn export(&mut self, entry: &Entry) -> anyhow::Result<()> {
        self.tree_entries = 0;
        self.write_or_report(Item { entry, name: &entry.name, cid: entry.root, depth: 0 })
    }

    fn write_or_report(&mut self, item: Item<'_>) -> anyhow::Result<()> {
        let Err(error) = self.write(item) else { return Ok(()) };
        if error.downcast_ref().is_some_and(is_fatal) {
            return Err(error.context(format!("cannot write {:?}", item.name)));
        }
        self.totals.failed += 1;
        remove_if_present(&self.staged)?;
        print_line(&format!("not restored: {:?}: {error:#}", item.name))
    }

    fn write(&mut self, item: Item<'_>) -> anyhow::Result<()> {
        ensure!(
            item.entry.attributes.sealed_key().is_none(),
            "it is encrypted with an S3 client's own key; recover the cluster, and download it with that key"
        );
        let (output, staged) = (self.output, self.staged.clone());
        let block = self.blocks.get(item.cid)?;
        if let Some(target) = symlink::target(item.cid, &block)? {
            let path = OsStr::from_bytes(&target);
            ensure!(
                output::stays_inside(item.name, &target),
                "it is a symlink to {path:?}, which may be outside the output directory"
            );
            std::os::unix::fs::symlink(path, &staged)?;
            return Ok(output.place(&staged, item.name)?);
        }
        match (Content::of_root(item.cid, &block)?, item.name.strip_suffix('/')) {
            (Content::Directory, _) => {
                let name = self.create(item, |name| output.directory(name).map(drop))?;
                self.write_children(Item { name: &name, ..item })?;
            }
            // Clients store an empty folder as an empty object.
            (Content::File { size: 0 }, Some(name)) => {
                self.create(Item { name, ..item }, |name| output.directory(name).map(drop))?;
            }
            (Content::File { size }, _) => {
                self.stage_file(item, block)?;
                self.create(item, |name| output.place(&staged, name))?;
                self.totals.files += 1;
                self.totals.bytes += size;
            }
        }
        Ok(())
    }

    /// Calls `create` with the item's name, or else with a substitute. Returns the name that it got.
    fn create(
        &mut self,
        item: Item<'_>,
        create: impl Fn(&str) -> io::Result<()>,
    ) -> anyhow::Result<String> {
        let created = match item.entry.has_children && item.name == item.entry.name {
            true => Err(io::Error::other("a folder has the same name")),
            false => create(item.name),
        };
        let Err(reason) = created else { return Ok(item.name.to_owned()) };
        let substitute = self.output.substitute(item.name);
        create(&substitute)?;
        self.totals.renamed += 1;
        print_line(&format!("renamed: {:?} to {substitute:?}: {reason}", item.name))?;
        Ok(substitute)
    }

    fn write_children(&mut self, parent: Item<'_>) -> anyhow::Result<()> {
        ensure!(parent.depth <= DEPTH_MAX, "it is nested in more than {DEPTH_MAX} directories");
        let mut listing = directory::Listing::new(parent.cid);
        while let Some(shard) = listing.next_wanted() {
            for child in listing.supply(shard, &self.blocks.get(shard)?)? {
                self.tree_entries += 1;
                ensure!(
                    self.tree_entries <= TREE_ENTRIES_MAX,
                    "it has over {TREE_ENTRIES_MAX} entries"
                );
                let name = &format!("{}/{}", parent.name, child.name);
                self.write_or_report(Item {
                    name,
                    cid: child.cid,
                    depth: parent.depth + 1,
                    ..parent
                })?;
            }
        }
        Ok(())
    }

    fn stage_file(&self, item: Item<'_>, root: Bytes) -> anyhow::Result<()> {
        let mut file = File::create_new(&self.staged)?;
        let mut reader = Reader::new(item.cid, ByteRange::default());
        let mut root = Some(root);
        while !reader.is_finished() {
            let cid = reader.next_wanted().context("its blocks end early")?.cid;
            reader.supply(cid, root.take().map_or_else(|| self.blocks.get(cid), Ok)?)?;
            while let Some(bytes) = reader.next_bytes() {
                file.write_all(&bytes)?;
            }
        }
        if let Err(err) = set_attributes(&file, item.entry) {
            warn!(name = ?item.name, %err, "cannot set a file's date or mode");
        }
        Ok(())
    }
}

/// Sets the date and mode that the client stored. The default date is that of the upload.
fn set_attributes(file: &File, entry: &Entry) -> anyhow::Result<()> {
    file.set_modified(UNIX_EPOCH + Duration::from_millis(entry.modified.as_unix_millis()))?;
    let stored = FileAttributes::parse(entry.attributes.metadata.as_map());
    if let Some((tv_sec, tv_nsec)) = stored.mtime() {
        let time = Timespec { tv_sec, tv_nsec };
        rustix::fs::futimens(file, &Timestamps { last_access: time, last_modification: time })?;
    }
    if let Some(mode) = stored.mode() {
        file.set_permissions(Permissions::from_mode(mode))?;
    }
    Ok(())
}

/// Returns whether an error of the output directory would fail the other files too.
fn is_fatal(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::ReadOnlyFilesystem
    )
}
