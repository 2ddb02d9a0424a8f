//! Mounts a folder, runs the background work, and unmounts it.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::Duration;
use std::{fs, io};

use cli_base::failure::io_fault;
use cli_base::target::{BucketPrefix, SCHEME};
use cli_base::{output, platform};
use cli_client::endpoint::Endpoints;
use cli_client::space::Space;
use cli_transfer::remote::Folder;
use cli_transfer::share_binding::{BindOptions, OnReplacement};
use cli_transfer::{blocking, cache};
use etcetera::BaseStrategy as _;
use fuser::{Config, MountOption, Notifier, Session};
use protocol_base::{Cid, Codec, Fault, Kind};
use rustix::io::Errno;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{sleep, timeout};

use crate::cache::Cache;
use crate::journal::{Journal, SHORT_TIMEOUT};
use crate::kernel::{Job, Kernel};
use crate::locks::Locks;
use crate::remote::{Link, Remote};
use crate::state::Program;
use crate::volume::sides::{Cluster as _, Computer as _, Record};
use crate::volume::{Child, Volume};
use crate::{keep, process};

/// Requests that wait for the mount's thread. The kernel bounds those in progress.
const QUEUE_MAX: usize = 64;
/// The pause before a refresh, which lets a burst of changes share one.
const SETTLE_TIME: Duration = Duration::from_millis(100);
const RECONNECT_DELAY: Duration = Duration::from_secs(2);
/// How often unsent work is retried, and a changed listing is saved.
const TIDY_INTERVAL: Duration = Duration::from_secs(20);
const LEASE_RENEWAL_INTERVAL: Duration = Duration::from_secs(600);
/// How long a stop waits for commits. It is below the 90 s that systemd allows.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// The name whose permissions stand for those of the folder.
const PROBE_NAME: &str = "file";

/// What to mount, and how.
#[derive(Debug)]
pub struct Options {
    pub location: BucketPrefix,
    pub directory: PathBuf,
    pub is_read_only: bool,
    /// Whether to drop the changes that an earlier mount could not send.
    pub discards_unsent: bool,
    /// The files and folders to hold for reading offline.
    pub keep: Vec<PathBuf>,
    pub cache_bytes: u64,
    /// Replaces the user's directories for caches and for state.
    pub cache_dir: Option<PathBuf>,
}

#[derive(Debug)]
pub(crate) struct Mount {
    pub(crate) volume: Volume<Remote, Journal>,
    pub(crate) directory: PathBuf,
    /// False if the user asked for a read-only mount, which leaves an earlier one's changes as they are.
    may_send: bool,
    pub(crate) locks: Locks,
    pub(crate) notifier: OnceCell<Notifier>,
    /// The content of each open folder, by its handle.
    pub(crate) open_folders: RefCell<BTreeMap<u64, Vec<Child>>>,
    /// The thread that wrote last, and its program.
    pub(crate) last_author: Cell<(u32, Program)>,
    /// The space that the cluster reported last.
    pub(crate) last_space: Cell<Option<Space>>,
    /// Whether the cluster has responded, and is the one that the journal is for.
    is_cluster_checked: Cell<bool>,
    has_earlier_drafts: bool,
}

/// A file whose changes are only on this computer.
#[derive(Debug, serde::Serialize)]
pub struct UnsentFile {
    pub path: String,
    pub size: u64,
    /// Why its last commit failed. `None` if none has been tried.
    pub error: Option<String>,
}

/// Lists what a running or stopped mount has saved but not sent. It needs no cluster.
pub fn list_unsent(endpoints: &Endpoints, options: &Options) -> Result<Vec<UnsentFile>, Fault> {
    // The path of a killed mount cannot be resolved.
    let directory =
        options.directory.canonicalize().or_else(|_| std::path::absolute(&options.directory));
    let directory =
        directory.map_err(|error| io_fault("cannot read", &options.directory, &error))?;
    let named = Folder::new(options.location.clone());
    let folder = named.bind_as_recorded(&directory).unwrap_or(named);
    let directories = local_directories(endpoints, &folder, &directory, options);
    let drafts = match directories.and_then(|[_, journal]| Journal::drafts_in(&journal)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let detail = format!(
                "{SCHEME}{folder} was never mounted on {}; use the same profile and --cache-dir as the mount",
                directory.display()
            );
            return Err(Fault::new(Kind::NotFound, detail));
        }
        drafts => drafts
            .map_err(|error| io_fault("cannot read the unsent changes of", &directory, &error))?,
    };
    let mut files = Vec::from_iter(drafts.into_iter().map(|unsent| UnsentFile {
        path: unsent.path,
        size: unsent.draft.size,
        error: unsent.draft.last_error,
    }));
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}

/// Serves the mount until it is unmounted, or until SIGINT, SIGTERM or SIGHUP.
///
/// # Errors
/// [`Kind::Unavailable`] if changes remain unsent at the end.
pub async fn run(endpoints: Endpoints, options: &Options) -> Result<(), Fault> {
    LocalSet::new().run_until(Box::pin(serve(endpoints, options))).await
}

async fn serve(endpoints: Endpoints, options: &Options) -> Result<(), Fault> {
    let directory = &mount_point(&options.directory)?;
    let kept = options.keep.iter().map(|path| kept_path(path, directory));
    let kept = kept.collect::<Result<Vec<_>, _>>()?;
    let named = Folder::new(options.location.clone());
    let bind = BindOptions {
        other_side: directory,
        on_replacement: OnReplacement::Accept,
        dry_run: false,
    };
    let is_silent = timeout(SHORT_TIMEOUT, Box::pin(endpoints.is_reachable())).await.is_err();
    let folder = match named.bind_as_recorded(directory).filter(|_| is_silent) {
        Some(folder) => folder,
        None => named.bind(&endpoints, bind).await?,
    };
    let mut mount = Mount::open(endpoints, folder, directory, options)?;
    mount.volume.kept = kept;
    let mount = Rc::new(mount);
    let is_read_only = Box::pin(mount.connect(is_silent)).await?;
    // Unlike the other background work, the senders must outlast the unmount, for the last commits.
    let senders = Rc::clone(&mount);
    tokio::task::spawn_local(async move { senders.volume.run_senders().await });

    let failed = |error: io::Error| io_fault("cannot mount", directory, &error);
    let termination = platform::termination().map_err(failed)?;
    let hangups = (!process::ignores_hangups()).then(|| signal(SignalKind::hangup()));
    let mut hangups = hangups.transpose().map_err(failed)?;
    let (jobs, mut queue) = mpsc::channel::<Job>(QUEUE_MAX);
    let session =
        Session::new(Kernel::new(jobs, is_read_only), directory, &config(&named, is_read_only));
    let mut session = session.map_err(|error| {
        let fault = failed(error);
        Fault {
            detail: format!("{fault}; mounting needs /dev/fuse and the package fuse3"),
            ..fault
        }
    })?;
    mount.notifier.get_or_init(|| session.notifier());
    let mut unmounter = session.unmount_callable();
    let access = if is_read_only { ", read-only" } else { "" };
    output::warning(&format!("{SCHEME}{named} is mounted on {}{access}", directory.display()));

    let mut requests = JoinSet::new();
    let dispatch = async {
        while let Some(job) = queue.recv().await {
            requests.spawn_local(job(Rc::clone(&mount)));
            while requests.try_join_next().is_some() {}
        }
        std::future::pending::<()>().await;
    };
    let notices = &mount.volume.computer.notices;
    let background = async {
        let (follow, rebind) =
            (Box::pin(mount.follow()), Box::pin(mount.follow_share(&named, bind)));
        tokio::join!(
            follow,
            rebind,
            Box::pin(mount.tidy()),
            mount.renew_locks(),
            Box::pin(mount.renew_uploads()),
            Box::pin(notices.show_forever(directory)),
            keep::run(&mount, &mount.volume.kept)
        );
    };
    let served = tokio::select! {
        served = blocking(move || Ok(session.run())) => served?.map_err(failed),
        () = termination => Ok(()),
        Some(()) = async { hangups.as_mut()?.recv().await } => Ok(()),
        _ = tokio::signal::ctrl_c() => Ok(()),
        () = dispatch => Ok(()),
        () = Box::pin(background) => Ok(()),
    };
    drop(queue);
    // Only root gets `EBUSY`, because `fusermount` detaches a folder that is in use.
    if unmounter.unmount().is_err() {
        drop(Command::new("umount").arg("--lazy").arg(directory).stderr(Stdio::null()).status());
    }
    let stopped = Box::pin(mount.stop(requests)).await;
    // The last commits may have made conflict copies.
    timeout(SHORT_TIMEOUT, Box::pin(notices.show_pending(directory))).await.ok();
    stopped.and(served)
}

/// Returns the canonical path of an empty directory.
fn mount_point(directory: &Path) -> Result<PathBuf, Fault> {
    let shown = directory.display();
    match fs::read_dir(directory).map(|mut entries| entries.next().is_none()) {
        Ok(true) => {
            directory.canonicalize().map_err(|error| io_fault("cannot read", directory, &error))
        }
        Ok(false) => {
            Err(Fault::new(Kind::Conflict, format!("cannot mount on {shown}: it is not empty")))
        }
        Err(error) if Errno::from_io_error(&error) == Some(Errno::NOTCONN) => {
            let detail = format!(
                "cannot mount on {shown}: an earlier mount was killed; run `fusermount3 -uz {shown}`"
            );
            Err(Fault::new(Kind::Conflict, detail))
        }
        Err(error) => Err(io_fault("cannot mount on", directory, &error)),
    }
}

/// Accepts a path that is relative to the mount point, or an absolute one inside it.
fn kept_path(path: &Path, directory: &Path) -> Result<String, Fault> {
    let parts = path.strip_prefix(directory).unwrap_or(path).components();
    let names = parts
        .filter(|part| *part != Component::CurDir)
        .map(|part| part.as_os_str().to_str().filter(|_| matches!(part, Component::Normal(_))));
    let outside =
        || Fault::new(Kind::Invalid, format!("--keep {} is not inside the mount", path.display()));
    Ok(names.collect::<Option<Vec<_>>>().ok_or_else(outside)?.join("/"))
}

fn config(folder: &Folder, is_read_only: bool) -> Config {
    // The name is one field of a list of options.
    let name = format!("{SCHEME}{folder}")
        .replace(|it: char| it == ',' || it == '\\' || it.is_control(), "_");
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName(name),
        MountOption::Subtype("shoal".to_owned()),
        MountOption::NoAtime,
        if is_read_only { MountOption::RO } else { MountOption::RW },
    ];
    // Without this check, a backup can also read a file whose mode forbids that.
    config.mount_options.extend((!is_read_only).then_some(MountOption::DefaultPermissions));
    config
}

/// Returns the directories of the cache and of the journal. Cleaning tools empty the user's cache, so the journal is not in it.
fn local_directories(
    endpoints: &Endpoints,
    folder: &Folder,
    directory: &Path,
    options: &Options,
) -> io::Result<[PathBuf; 2]> {
    let profile = endpoints.profile.as_deref().unwrap_or_default();
    let location = folder.share().map_or_else(|| folder.to_string(), |share| share.identity());
    let key = format!("{profile}\0{location}\0{}", directory.display());
    let id = Cid::of(Codec::Raw, key.as_bytes()).to_string();
    if let Some(directory) = &options.cache_dir {
        let own = std::path::absolute(directory)?.join(id);
        return Ok([own.join("blocks"), own.join("journal")]);
    }
    let home = etcetera::choose_base_strategy().map_err(io::Error::other)?;
    let state = home.state_dir().unwrap_or_else(|| home.data_dir()).join("shoal");
    Ok([cache::directory()?, state].map(|directory| directory.join("mounts").join(&id)))
}

impl Mount {
    fn open(
        endpoints: Endpoints,
        folder: Folder,
        directory: &Path,
        options: &Options,
    ) -> Result<Self, Fault> {
        let found = local_directories(&endpoints, &folder, directory, options);
        let [cache_dir, journal_dir] =
            found.map_err(|error| io_fault("cannot find a cache for", directory, &error))?;
        // The mount would wait for itself.
        if [&cache_dir, &journal_dir]
            .iter()
            .flat_map(|it| it.ancestors())
            .any(|it| it.canonicalize().is_ok_and(|it| it == directory))
        {
            return Err(Fault::new(
                Kind::Invalid,
                "the cache cannot be inside the mount; set --cache-dir",
            ));
        }
        let locked = Journal::lock(&journal_dir)?;
        let cache = Cache::open(&cache_dir, options.cache_bytes);
        let cache = Rc::new(cache.map_err(|error| io_fault("cannot use", &cache_dir, &error))?);
        let (journal, mut records) = Journal::open(journal_dir, locked, Rc::clone(&cache))?;
        records.retain(|record| match record {
            Record::Draft(unsent) if options.discards_unsent => {
                journal.remove_record(unsent.draft.id);
                journal.remove_bytes(unsent.draft.id);
                output::warning(&format!("discarded the unsent changes to {}", unsent.path));
                false
            }
            Record::Draft(_) | Record::Move(_) | Record::Upload(_) => true,
        });
        let has_earlier_drafts = records.iter().any(|record| matches!(record, Record::Draft(_)));
        let remote = Remote::new(Link::new(endpoints), folder, cache, journal.key());
        let volume = Volume::new(remote, journal, records);
        Ok(Self {
            volume,
            directory: directory.to_owned(),
            may_send: !options.is_read_only,
            locks: Locks::new(),
            notifier: OnceCell::new(),
            open_folders: RefCell::default(),
            last_author: Cell::default(),
            last_space: Cell::default(),
            is_cluster_checked: Cell::new(false),
            has_earlier_drafts,
        })
    }

    /// Loads the first listing, and returns whether the mount is read-only.
    async fn connect(&self, is_silent: bool) -> Result<bool, Fault> {
        let Volume { cluster, computer, .. } = &self.volume;
        if is_silent && let Some(saved) = computer.load_listing() {
            self.volume.restore_listing(saved);
            return Ok(!self.may_send
                || cluster.folder().share().is_some_and(|share| share.is_read_only()));
        }
        // The user must be able to copy out changes that the cluster refuses.
        let has_unsent = self.has_earlier_drafts;
        let refreshed = self.volume.refresh().await;
        if self.may_send && !self.volume.is_offline() {
            self.check_cluster().await?;
        }
        match refreshed {
            Err(error) if error.is_outage() || has_unsent => {
                let saved = computer.load_listing().or(has_unsent.then(BTreeMap::new));
                self.volume.restore_listing(saved.ok_or(error)?);
                return Ok(!self.may_send);
            }
            refreshed => refreshed?,
        }
        let folder = cluster.folder();
        if !folder.is_bucket() && self.volume.listing().entries().is_empty() && !has_unsent {
            let detail = format!("there is no folder {folder}");
            if !self.may_send {
                return Err(Fault::new(Kind::NotFound, detail));
            }
            output::warning(&format!("{detail} yet; its first file creates it"));
        }
        Ok(!self.may_send
            || cluster.check_room(PROBE_NAME, 0).await.is_err_and(|it| it.is(Kind::Denied)))
    }

    /// Refuses to send an earlier mount's changes to another cluster, to which the profile now leads.
    async fn check_cluster(&self) -> Result<(), Fault> {
        let Volume { cluster, computer, .. } = &self.volume;
        let id = match cluster.cluster_id().await {
            // A cluster that refuses this request refuses the changes too.
            Err(error) if !error.is_outage() => return Ok(()),
            id => id?,
        };
        match computer.load_cluster() {
            Some(earlier) if earlier == id => {}
            Some(_) if self.has_earlier_drafts => {
                let detail = "this mount has unsent changes for another cluster; log in to that cluster again, or copy them out with --read-only and then add --discard-unsent";
                return Err(Fault::new(Kind::Conflict, detail));
            }
            _ => computer.save_cluster(&id).unwrap_or_else(|it| computer.warn(it.to_string())),
        }
        self.is_cluster_checked.set(true);
        Ok(())
    }

    /// Makes up for the check that a start without the cluster has left out.
    async fn check_cluster_once(&self) -> Result<(), Fault> {
        if !self.is_cluster_checked.get() {
            self.volume.refresh().await?;
            self.check_cluster().await?;
        }
        Ok(())
    }

    async fn renew_uploads(&self) {
        loop {
            self.volume.renew_uploads().await;
            sleep(LEASE_RENEWAL_INTERVAL).await;
        }
    }

    /// Keeps the listing current, and reports when that fails and works again.
    async fn follow(&self) {
        let mut has_failed = false;
        loop {
            let refreshed = self.volume.refresh().await;
            match &refreshed {
                Ok(()) if has_failed => output::warning("the mount is up to date again"),
                Err(error) if !has_failed => {
                    let is_denied = error.is(Kind::Denied);
                    let advice =
                        if is_denied { "; after a new login, restart the mount" } else { "" };
                    output::warning(&format!("the mount is out of date: {error}{advice}"))
                }
                Ok(()) | Err(_) => {}
            }
            has_failed = refreshed.is_err();
            let is_working = !has_failed
                && tokio::select! {
                    waited = Box::pin(self.volume.cluster.wait_for_changes()) => waited.is_ok(),
                    () = self.volume.needs_refresh.notified() => true,
                };
            sleep(if is_working { SETTLE_TIME } else { RECONNECT_DELAY }).await;
        }
    }

    /// Follows a share that its owner moves, but never another that takes its name.
    async fn follow_share(&self, named: &Folder, bind: BindOptions<'_>) {
        let (remote, bind) =
            (&self.volume.cluster, BindOptions { on_replacement: OnReplacement::Refuse, ..bind });
        let identity = |folder: &Folder| folder.share().map(|share| share.identity());
        loop {
            remote.folder().outdated(&remote.link.endpoints).await;
            match named.bind(&remote.link.endpoints, bind).await {
                Ok(folder) if identity(&folder) == identity(&remote.folder()) => {
                    remote.set_folder(folder)
                }
                Ok(_) => {}
                Err(fault) => self.volume.computer.warn(fault.detail),
            }
        }
    }

    async fn tidy(&self) {
        let (mut saved, mut has_notified) = (None, false);
        loop {
            let retry = async {
                match self.check_cluster_once().await {
                    // The task that follows the folder reports an outage.
                    Err(fault) if cli_transfer::is_transient(&fault) => Ok(()),
                    Err(fault) => Err(fault.into()),
                    Ok(()) => self.volume.retry().await,
                }
            };
            if self.may_send
                && let Err(error) = Box::pin(retry).await
            {
                let text = format!("{error}; the mount keeps the changes and tries again");
                // A shell's `>` ignores the error of `close`, so the user may not know of a refusal.
                if error.is_outage() || std::mem::replace(&mut has_notified, true) {
                    self.volume.computer.warn(text);
                } else {
                    self.volume.computer.notify(text);
                }
            } else {
                has_notified = false;
            }
            let generation = self.volume.listing().generation;
            if saved.replace(generation) != Some(generation) {
                self.save_listing();
            }
            sleep(TIDY_INTERVAL).await;
        }
    }

    pub(crate) fn save_listing(&self) {
        if let Err(error) = self.volume.computer.save_listing(self.volume.listing().entries()) {
            self.volume
                .computer
                .warn(format!("{error}; a start without the cluster may show old names"));
        }
    }

    async fn stop(&self, mut requests: JoinSet<()>) -> Result<(), Fault> {
        if !self.may_send {
            self.save_listing();
            return Ok(());
        }
        self.volume.cut_off_writers();
        // A kill during the wait must not lose what a program could no longer close.
        self.volume.save_drafts();
        self.locks.interrupt_all();
        let finish = async {
            while requests.join_next().await.is_some() {}
            // Those requests may have begun another rewrite.
            self.volume.cut_off_writers();
            if !self.has_earlier_drafts || Box::pin(self.check_cluster_once()).await.is_ok() {
                drop(Box::pin(self.volume.commit_path("")).await);
                self.volume.end_unused_uploads().await;
            }
            self.release_locks().await;
        };
        timeout(STOP_TIMEOUT, finish).await.ok();
        self.save_listing();
        let unsent = self.volume.save_drafts();
        let Some(first) = unsent.first() else { return Ok(()) };
        let detail = format!(
            "the changes to {} files, such as {first}, are not sent; run the same command again to send them, or add --list-unsent or --discard-unsent",
            unsent.len(),
        );
        Err(Fault::new(Kind::Unavailable, detail))
    }
}
