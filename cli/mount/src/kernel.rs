//! Translates the requests of FUSE. Each becomes a task on the mount's thread, which replies when it ends.
//!
//! The kernel caches names and attributes only briefly, and `open` checks the version. The mount therefore sends no
//! invalidations for remote changes, which could deadlock with a request in progress.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cli_client::space::{Space, space};
use cli_transfer::blocking;
use fuser::{
    BsdFileFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    InitFlags, KernelConfig, LockOwner, OpenAccMode, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs,
    ReplyWrite, Request, RequestId, TimeOrNow, WriteFlags,
};
use futures::future::LocalBoxFuture;
use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::process::{getgid, getuid};
use tokio::sync::mpsc;

use crate::error::{Error, Result};
use crate::locks::Claim;
use crate::process::{has_open, is_dying, parent_of, program_of, was_killed};
use crate::remote::SPECIAL_BITS;
use crate::session::Mount;
use crate::state::{Ino, NAME_BYTES_MAX, Program};
use crate::volume::sides::Computer as _;
use crate::volume::{AttributeChange, Child, Opener, Status};

/// How long the kernel may use a name or attributes without asking again.
const TTL: Duration = Duration::from_millis(500);
/// The handle of a file says only whether it can write.
const READER: FileHandle = FileHandle(0);
const WRITER: FileHandle = FileHandle(1);
const PERMISSIONS: u32 = 0o777;
/// The size of read and write calls that `stat` recommends.
const IO_BYTES: u32 = 128 << 10;
const PAGE_BYTES: u32 = 4096;
/// The space that `statfs` reports while it has no figures. Programs refuse to write to a disk that looks full.
const UNKNOWN_SPACE: Space = Space { total_bytes: 1 << 50, free_bytes: 1 << 50 };
/// `F_RDLCK` and `F_UNLCK`.
const SHARED_LOCK: i32 = 0;
const NO_LOCK: i32 = 2;

pub(crate) type Job = Box<dyn FnOnce(Rc<Mount>) -> LocalBoxFuture<'static, ()> + Send>;

#[derive(Debug)]
pub(crate) struct Kernel {
    jobs: mpsc::Sender<Job>,
    is_read_only: bool,
    next_folder_handle: AtomicU64,
}

/// A reply that can carry an error.
trait Reply: Send + 'static {
    fn fail(self, errno: fuser::Errno);
}

macro_rules! impl_reply {
    ($($reply:ty),+) => {$(
        impl Reply for $reply {
            fn fail(self, errno: fuser::Errno) {
                self.error(errno);
            }
        }
    )+};
}

impl_reply!(
    ReplyAttr,
    ReplyCreate,
    ReplyData,
    ReplyDirectory,
    ReplyEmpty,
    ReplyEntry,
    ReplyOpen,
    ReplyWrite
);

impl Kernel {
    pub(crate) const fn new(jobs: mpsc::Sender<Job>, is_read_only: bool) -> Self {
        Self { jobs, is_read_only, next_folder_handle: AtomicU64::new(0) }
    }

    fn submit<F: Future<Output = ()> + 'static>(
        &self,
        job: impl FnOnce(Rc<Mount>) -> F + Send + 'static,
    ) {
        // Once the mount has stopped, dropping the job replies with `EIO`.
        drop(self.jobs.blocking_send(Box::new(|mount| Box::pin(job(mount)))));
    }

    /// Runs `work`, and replies with its error, or else through `send`.
    fn serve<R: Reply, T>(
        &self,
        reply: R,
        work: impl AsyncFnOnce(&Mount) -> Result<T> + Send + 'static,
        send: impl FnOnce(R, T) + Send + 'static,
    ) {
        self.submit(move |mount| async move {
            match work(&mount).await {
                Ok(value) => send(reply, value),
                Err(error) => reply.fail(mount.report(&error)),
            }
        });
    }

    /// Like [`Self::serve`], for a change that must run to its end. If `thread` is killed, it gets its reply at once.
    fn serve_change(
        &self,
        thread: u32,
        reply: ReplyEmpty,
        work: impl AsyncFnOnce(&Mount) -> Result<()> + Send + 'static,
    ) {
        self.submit(move |mount| async move {
            let mut work = Box::pin(work(&mount));
            match unless_killed(thread, async { Ok(work.as_mut().await) }).await {
                Ok(Ok(())) => reply.ok(),
                Ok(Err(error)) => reply.fail(mount.report(&error)),
                Err(killed) => {
                    reply.fail(mount.report(&killed));
                    if let Err(error) = work.await {
                        mount.report(&error);
                    }
                }
            }
        });
    }
}

impl Mount {
    /// Like [`program_of`], but reads `/proc` only once for a series of writes.
    fn author_of(&self, thread: u32) -> Program {
        if self.last_author.get().0 != thread {
            self.last_author.set((thread, program_of(thread)));
        }
        self.last_author.get().1
    }

    /// Without a response, returns the last known figures.
    async fn space(&self) -> Space {
        let remote = &self.volume.cluster;
        let bucket = remote.name("").bucket;
        if !self.volume.is_offline()
            && let Some(Ok(found)) =
                self.volume.if_prompt(space(&remote.link.endpoints, &bucket)).await
        {
            self.last_space.set(Some(found));
        }
        self.last_space.get().unwrap_or(UNKNOWN_SPACE)
    }

    /// Prints the explanation of an error, which the program never sees.
    fn report(&self, error: &Error) -> fuser::Errno {
        if !matches!(error, Error::Plain(_)) {
            self.volume.computer.warn(error.to_string());
        }
        fuser::Errno::from_i32(error.errno().raw_os_error())
    }

    /// Makes the kernel drop the pages and attributes of a file. It waits for reads, so it needs another thread.
    async fn invalidate(&self, ino: Ino) {
        let notifier = self.notifier.get().cloned();
        drop(blocking(move || Ok(notifier.map(|it| it.inval_inode(INodeNo(ino), 0, 0)))).await);
    }

    /// Fills a reply from a snapshot of the folder, which each read from its start renews.
    fn read_folder(
        &self,
        ino: Ino,
        handle: u64,
        offset: u64,
        reply: &mut ReplyDirectory,
    ) -> Result<()> {
        let mut folders = self.open_folders.borrow_mut();
        if offset == 0 || !folders.contains_key(&handle) {
            let dots = [(".", ino), ("..", self.volume.parent_of(ino)?)];
            let dots = dots.map(|(name, ino)| Child {
                name: name.to_owned(),
                ino,
                is_folder: true,
                is_symlink: false,
            });
            folders.insert(handle, dots.into_iter().chain(self.volume.children(ino)?).collect());
        }
        let rest = usize::try_from(offset).ok().and_then(|offset| folders[&handle].get(offset..));
        for (child, next) in rest.unwrap_or_default().iter().zip(offset.saturating_add(1)..) {
            if reply.add(
                INodeNo(child.ino),
                next,
                kind_of(child.is_folder, child.is_symlink),
                &child.name,
            ) {
                break;
            }
        }
        Ok(())
    }
}

/// Gives up `work` once the thread that waits for it has been killed, which could otherwise not end during an upload or an outage.
#[expect(clippy::disallowed_methods, reason = "the client is not simulated: it waits in real time")]
async fn unless_killed<T>(thread: u32, work: impl Future<Output = Result<T>>) -> Result<T> {
    let mut work = Box::pin(work);
    loop {
        match tokio::time::timeout(TTL, &mut work).await {
            Ok(result) => return result,
            Err(_) if is_dying(thread) => return Err(Errno::INTR.into()),
            Err(_) => {}
        }
    }
}

/// Keys are UTF-8.
fn text_of(name: &OsStr) -> Result<String> {
    Ok(name.to_str().ok_or(Errno::ILSEQ)?.to_owned())
}

fn permissions_of(mode: u32, is_folder: bool) -> Result<u32> {
    let is_allowed = is_folder || mode & SPECIAL_BITS == 0;
    if is_allowed { Ok(mode & (SPECIAL_BITS | PERMISSIONS)) } else { Err(Errno::PERM.into()) }
}

const fn kind_of(is_folder: bool, is_symlink: bool) -> FileType {
    match (is_folder, is_symlink) {
        (true, _) => FileType::Directory,
        (false, true) => FileType::Symlink,
        (false, false) => FileType::RegularFile,
    }
}

fn time_of(nanos: i64) -> SystemTime {
    let distance = Duration::from_nanos(nanos.unsigned_abs());
    if nanos < 0 { UNIX_EPOCH - distance } else { UNIX_EPOCH + distance }
}

fn nanos_of(time: SystemTime) -> Result<i64> {
    let nanos = match time.duration_since(UNIX_EPOCH) {
        Ok(after) => i64::try_from(after.as_nanos()),
        Err(before) => i64::try_from(before.duration().as_nanos()).map(|nanos| -nanos),
    };
    Ok(nanos.map_err(|_| Errno::OVERFLOW)?)
}

fn attr_of(status: &Status) -> FileAttr {
    let modified = time_of(status.attributes.modified);
    let mode = if status.is_symlink { PERMISSIONS } else { status.attributes.mode };
    FileAttr {
        ino: INodeNo(status.ino),
        size: status.size,
        blocks: status.size.div_ceil(512),
        atime: modified,
        mtime: modified,
        ctime: time_of(status.changed),
        crtime: modified,
        kind: kind_of(status.is_folder, status.is_symlink),
        perm: u16::try_from(mode).unwrap_or(0),
        nlink: (!status.is_unlinked).into(),
        uid: getuid().as_raw(),
        gid: getgid().as_raw(),
        rdev: 0,
        blksize: IO_BYTES,
        flags: 0,
    }
}

fn send_entry(reply: ReplyEntry, status: Status) {
    reply.entry(&TTL, &attr_of(&status), Generation(0));
}

fn send_attr(reply: ReplyAttr, status: Status) {
    reply.attr(&TTL, &attr_of(&status));
}

fn send_ok(reply: ReplyEmpty, (): ()) {
    reply.ok();
}

impl Filesystem for Kernel {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        config.add_capabilities(InitFlags::FUSE_PARALLEL_DIROPS).ok();
        if self.is_read_only {
            return Ok(());
        }
        let added =
            config.add_capabilities(InitFlags::FUSE_FLOCK_LOCKS | InitFlags::FUSE_ATOMIC_O_TRUNC);
        added.map_err(|_| io::Error::other("this kernel is too old"))
    }

    fn interrupt(&self, _: &Request, request: RequestId) -> std::result::Result<(), fuser::Errno> {
        self.submit(move |mount| async move { mount.locks.interrupt(request.0) });
        Ok(())
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let (name, thread) = (text_of(name), request.pid());
        self.serve(
            reply,
            async move |mount| unless_killed(thread, mount.volume.lookup(parent.0, &name?)).await,
            send_entry,
        );
    }

    fn forget(&self, _: &Request, ino: INodeNo, lookups: u64) {
        self.submit(move |mount| async move { mount.volume.forget(ino.0, lookups) });
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        self.serve(reply, async move |mount| mount.volume.status(ino.0), send_attr);
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        _accessed: Option<TimeOrNow>,
        modified: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let thread = request.pid();
        let program = size.map_or(0, |_| program_of(thread));
        let change = move |now: i64, is_folder: bool| -> Result<AttributeChange> {
            if uid.is_some_and(|it| it != getuid().as_raw())
                || gid.is_some_and(|it| it != getgid().as_raw())
            {
                return Err(Errno::PERM.into());
            }
            let modified = modified.map(|time| match time {
                TimeOrNow::SpecificTime(time) => nanos_of(time),
                TimeOrNow::Now => Ok(now),
            });
            Ok(AttributeChange {
                size,
                mode: mode.map(|mode| permissions_of(mode, is_folder)).transpose()?,
                modified: modified.transpose()?,
                program,
            })
        };
        self.serve(
            reply,
            async move |mount| {
                let change =
                    change(mount.volume.computer.now(), mount.volume.status(ino.0)?.is_folder)?;
                unless_killed(thread, mount.volume.set_attributes(ino.0, change)).await
            },
            send_attr,
        );
    }

    fn mknod(
        &self,
        _: &Request,
        _: INodeNo,
        _: &OsStr,
        _: u32,
        _: u32,
        _: u32,
        _: Owner,
        reply: ReplyEntry,
    ) {
        reply.error(fuser::Errno::EPERM);
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        _: Owner,
        reply: ReplyEntry,
    ) {
        let (name, thread) = (text_of(name), request.pid());
        self.serve(
            reply,
            async move |mount| {
                let mode = permissions_of(mode, true)?;
                unless_killed(thread, mount.volume.make_folder(parent.0, &name?, mode)).await
            },
            send_entry,
        );
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        _: Owner,
        reply: ReplyEntry,
    ) {
        let thread = request.pid();
        let (name, target) = (text_of(name), target.as_os_str().as_bytes().to_vec());
        let create = async move |mount: &Mount| {
            unless_killed(thread, mount.volume.make_symlink(parent.0, &name?, &target)).await
        };
        self.serve(reply, create, send_entry);
    }

    fn readlink(&self, request: &Request, ino: INodeNo, reply: ReplyData) {
        let thread = request.pid();
        let read = async move |mount: &Mount| {
            unless_killed(thread, mount.volume.read_symlink(ino.0)).await
        };
        self.serve(reply, read, |reply, target| reply.data(&target));
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let (name, program) = (text_of(name), program_of(request.pid()));
        self.serve_change(request.pid(), reply, async move |mount| {
            mount.volume.unlink(parent.0, &name?, program).await
        });
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = text_of(name);
        self.serve_change(request.pid(), reply, async move |mount| {
            mount.volume.remove_folder(parent.0, &name?).await
        });
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        if !RenameFlags::RENAME_NOREPLACE.contains(flags) {
            return reply.error(fuser::Errno::EINVAL);
        }
        let (name, new_name) = (text_of(name), text_of(new_name));
        let program = program_of(request.pid());
        let rename = async move |mount: &Mount| {
            let (name, new_name) = (name?, new_name?);
            let (from, to) = ((parent.0, name.as_str()), (new_parent.0, new_name.as_str()));
            mount.volume.rename(from, to, flags.is_empty(), program).await
        };
        self.serve_change(request.pid(), reply, rename);
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        _: i32,
        _: bool,
        _: Owner,
        reply: ReplyCreate,
    ) {
        let (name, program) = (text_of(name), program_of(request.pid()));
        self.serve(
            reply,
            async move |mount| {
                mount.volume.create(parent.0, &name?, permissions_of(mode, false)?, program).await
            },
            |reply, status| {
                reply.created(&TTL, &attr_of(&status), Generation(0), WRITER, FopenFlags::empty())
            },
        );
    }

    fn open(&self, request: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        let truncates = OFlags::from_bits_retain(flags.0.cast_unsigned()).contains(OFlags::TRUNC);
        let (thread, program) = (request.pid(), program_of(request.pid()));
        let reads = flags.acc_mode() != OpenAccMode::O_WRONLY && !truncates;
        let writes = flags.acc_mode() != OpenAccMode::O_RDONLY || truncates;
        let open = async move |Mount { volume, .. }: &Mount| {
            let is_cached = unless_killed(
                thread,
                volume.open(ino.0, Opener { thread, program, reads, writes }),
            )
            .await?;
            let emptied = AttributeChange { size: Some(0), program, ..AttributeChange::default() };
            if truncates
                && let Err(error) =
                    unless_killed(thread, volume.set_attributes(ino.0, emptied)).await
            {
                volume.cancel_open(ino.0);
                return Err(error);
            }
            Ok(is_cached && !truncates)
        };
        self.serve(reply, open, move |reply, is_cached| {
            let flags = if is_cached { FopenFlags::FOPEN_KEEP_CACHE } else { FopenFlags::empty() };
            reply.opened(if writes { WRITER } else { READER }, flags);
        });
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        self.serve(
            reply,
            async move |mount| mount.volume.read(ino.0, offset, size).await,
            |reply, bytes| reply.data(&bytes),
        );
    }

    fn write(
        &self,
        request: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        origin: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let flags = OFlags::from_bits_retain(flags.0.cast_unsigned());
        // After a lock has reloaded the file, the kernel still appends at its old size.
        let appends =
            flags.contains(OFlags::APPEND) && !origin.contains(WriteFlags::FUSE_WRITE_CACHE);
        let (data, wanted) = (data.to_vec(), (!appends).then_some(offset));
        let thread = request.pid();
        self.submit(move |mount| async move {
            let write = mount.volume.write(ino.0, wanted, &data, mount.author_of(thread));
            match unless_killed(thread, write).await {
                Ok(actual) => {
                    reply.written(u32::try_from(data.len()).unwrap_or(u32::MAX));
                    if actual != offset {
                        mount.invalidate(ino.0).await;
                    }
                }
                Err(error) => {
                    reply.fail(mount.report(&error));
                    // A descriptor that is already open must not read the refused bytes either.
                    mount.invalidate(ino.0).await;
                }
            }
        });
    }

    fn flush(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        _: LockOwner,
        reply: ReplyEmpty,
    ) {
        if handle == READER {
            return reply.ok();
        }
        let thread = request.pid();
        let flush = async move |Mount { volume, directory, .. }: &Mount| {
            if was_killed(thread) {
                return volume.abandon(ino.0, program_of(thread));
            }
            // For `command > file`, a shell closes a duplicate before the command runs. The old content stays until then.
            if let Some(opener) = volume.emptied_by(ino.0)
                && let file = directory.join(volume.path_of(ino.0)?)
                && [thread, opener].into_iter().any(|it| has_open(it, &file))
            {
                return Ok(());
            }
            // Every process that has inherited the descriptor closes it, so only `release` ends the write.
            volume.sync(ino.0).await
        };
        self.serve_change(thread, reply, flush);
    }

    fn fsync(&self, request: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.serve_change(request.pid(), reply, async move |mount| mount.volume.sync(ino.0).await);
    }

    fn release(
        &self,
        _: &Request,
        ino: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        holder: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.submit(move |mount| async move {
            let unlocked = match holder {
                Some(holder) => mount.unlock(ino.0, holder.0).await,
                None => Ok(()),
            };
            if let Err(error) = mount.volume.release(ino.0, handle == WRITER).await.and(unlocked) {
                mount.report(&error);
            }
        });
        // No program waits for this reply, but an open request would take one of the kernel's slots for reading ahead.
        reply.ok();
    }

    fn flock(
        &self,
        request: &Request,
        ino: INodeNo,
        _: FileHandle,
        holder: LockOwner,
        kind: i32,
        _: u32,
        waits: bool,
        reply: ReplyEmpty,
    ) {
        if kind == NO_LOCK {
            return self.serve(
                reply,
                async move |mount| mount.unlock(ino.0, holder.0).await,
                send_ok,
            );
        }
        let claim = Claim {
            request: request.request_id().0,
            holder: holder.0,
            program: program_of(request.pid()),
            is_shared: kind == SHARED_LOCK,
            waits,
        };
        let lock = async move |mount: &Mount| {
            if mount.lock(ino.0, claim).await? {
                mount.invalidate(ino.0).await;
            }
            // A shell locks its own descriptor through one child, and reads through others.
            let file = mount.directory.join(mount.volume.last_path_of(ino.0)?);
            if let Some(shell) = parent_of(claim.program).filter(|it| has_open(*it, &file)) {
                mount.volume.forget_reads(shell);
            }
            Ok(())
        };
        self.serve(reply, lock, send_ok);
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let handle = self.next_folder_handle.fetch_add(1, Ordering::Relaxed);
        reply.opened(FileHandle(handle), FopenFlags::empty());
    }

    fn readdir(
        &self,
        _: &Request,
        ino: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        self.submit(move |mount| async move {
            match mount.read_folder(ino.0, handle.0, offset, &mut reply) {
                Ok(()) => reply.ok(),
                Err(error) => reply.fail(mount.report(&error)),
            }
        });
    }

    fn releasedir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        self.submit(
            move |mount| async move { drop(mount.open_folders.borrow_mut().remove(&handle.0)) },
        );
        reply.ok();
    }

    /// Changes to names are committed before they return.
    fn fsyncdir(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let name_bytes_max = u32::try_from(NAME_BYTES_MAX).unwrap_or(u32::MAX);
        self.submit(move |mount| async move {
            let Space { total_bytes, free_bytes } = mount.space().await;
            let [total, free] =
                [total_bytes, free_bytes].map(|bytes| bytes / u64::from(PAGE_BYTES));
            reply.statfs(total, free, free, 0, 0, PAGE_BYTES, name_bytes_max, PAGE_BYTES);
        });
    }
}
