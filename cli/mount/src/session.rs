//! Mounts a folder, runs the background work, and unmounts it.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::cell::{OnceCell, RefCell};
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
use crate::journal::Journal;
use crate::kernel::{Job, Kernel};
use crate::locks::Locks;
use crate::remote::{Link, Remote};
use crate::volume::sides::{Computer as _, Record};
use crate::volume::{Child, Volume};
use crate::{keep, process};

/// Requests that wait for the mount's thread. The kernel bounds those in progress.
const QUEUE_MAX: usize = 64;
/// The pause before a refresh, which lets a burst of changes share one.
const SETTLE_TIME: Duration = Duration::from_millis(100);
const RECONNECT_DELAY: Duration = Duration::from_secs(2);
/// How often unsent work is retried, and a changed listing is saved.
const TIDY_INTERVAL: Duration = Duration::from_secs(20);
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
    let folder = named.bind(&endpoints, bind).await?;
    let mount = Rc::new(Mount::open(endpoints, folder, directory, options)?);
    let is_read_only = Box::pin(mount.connect()).await?;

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
    let background = async {
        let (follow, rebind) =
            (Box::pin(mount.follow()), Box::pin(mount.follow_share(&named, bind)));
        tokio::join!(
            follow,
            rebind,
            Box::pin(mount.tidy()),
            mount.renew_locks(),
            keep::run(&mount, &kept)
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
    Box::pin(mount.stop(requests)).await.and(served)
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
fn local_directories(options: &Options, key: &str) -> io::Result<[PathBuf; 2]> {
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
        let profile = endpoints.profile.as_deref().unwrap_or_default();
        let location = folder.share().map_or_else(|| folder.to_string(), |share| share.identity());
        let found =
            local_directories(options, &format!("{profile}\0{location}\0{}", directory.display()));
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
            Record::Draft(_) | Record::Move(_) => true,
        });
        let volume =
            Volume::new(Remote::new(Link::new(endpoints), folder, cache), journal, records);
        Ok(Self {
            volume,
            directory: directory.to_owned(),
            may_send: !options.is_read_only,
            locks: Locks::new(),
            notifier: OnceCell::new(),
            open_folders: RefCell::default(),
        })
    }

    /// Loads the first listing, and returns whether the mount is read-only.
    async fn connect(&self) -> Result<bool, Fault> {
        let Volume { cluster, computer, .. } = &self.volume;
        // The user must be able to copy out changes that the cluster refuses.
        let has_unsent = !self.volume.save_drafts().is_empty();
        let refreshed = self.volume.refresh().await;
        if self.may_send && !self.volume.is_offline() {
            self.check_cluster(has_unsent).await?;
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
    async fn check_cluster(&self, has_unsent: bool) -> Result<(), Fault> {
        let Volume { cluster, computer, .. } = &self.volume;
        // A cluster that refuses this request refuses the changes too.
        let Ok(id) = cluster.cluster_id().await else { return Ok(()) };
        match computer.load_cluster() {
            Some(earlier) if earlier == id => {}
            Some(_) if has_unsent => {
                let detail = "this mount has unsent changes for another cluster; log in to that cluster again, or copy them out with --read-only and then add --discard-unsent";
                return Err(Fault::new(Kind::Conflict, detail));
            }
            _ => computer.save_cluster(&id).unwrap_or_else(|it| computer.warn(it.to_string())),
        }
        Ok(())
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
            let is_working =
                !has_failed && Box::pin(self.volume.cluster.wait_for_changes()).await.is_ok();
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
        let mut saved = None;
        loop {
            if self.may_send
                && let Err(error) = Box::pin(self.volume.retry()).await
            {
                self.volume
                    .computer
                    .warn(format!("{error}; the mount keeps the changes and tries again"));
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
            drop(Box::pin(self.volume.commit_path("")).await);
            self.release_locks().await;
        };
        timeout(STOP_TIMEOUT, finish).await.ok();
        self.save_listing();
        let unsent = self.volume.save_drafts();
        let Some(first) = unsent.first() else { return Ok(()) };
        let detail = format!(
            "the changes to {} files, such as {first}, are not sent; run the same command again to send them, or add --discard-unsent",
            unsent.len(),
        );
        Err(Fault::new(Kind::Unavailable, detail))
    }
}
