//! `shoal folder run`: syncs every registered folder that is not paused, and follows changes to the
//! registry and the profiles.
#![expect(clippy::disallowed_methods, reason = "the client waits in real time")]

use std::cell::RefCell;
use std::fs::{self, File};
use std::ops::ControlFlow;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use cli_base::{output, platform};
use cli_client::learned;
use futures::future::{LocalBoxFuture, join, join_all};
use protocol_base::{Fault, Kind};
use tokio::time::sleep;

use super::notice::notify_forever;
use super::runner_status::{RUNNER_LOCK, RunnerStatus};
use crate::common::folders::files;
use crate::common::folders::registry::{REGISTRY_LOCK, RegisteredFolder, Registry};
use crate::common::vacated;

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
const RESTART_DELAY: Duration = Duration::from_secs(30);
/// How long a file must stay unchanged before it is uploaded.
const SETTLE: Duration = Duration::from_millis(500);
const LOCK_ATTEMPTS: u32 = 10;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(50);
const NO_FOLDERS: &str = "no folders are registered; `shoal folder add` registers one";

/// Runs until a termination signal arrives or the registry is empty. Windows has no service manager
/// for the runner, so it relies on the latter.
pub(super) async fn run(json: bool) -> Result<(), Fault> {
    if Registry::load()?.folders.is_empty() {
        output::warning(NO_FOLDERS);
        return Ok(());
    }
    let termination = platform::termination()
        .map_err(|error| Fault::new(Kind::Internal, format!("cannot handle signals: {error}")))?;
    let mut termination = pin!(termination);
    let _lock = lock_single_instance().await?;
    let mut runner = Runner { json, ..Runner::default() };
    let mut last_fault: Option<Fault> = None;
    loop {
        match runner.reload() {
            Ok(ControlFlow::Break(())) => {
                output::warning(NO_FOLDERS);
                return Ok(());
            }
            Ok(ControlFlow::Continue(())) => last_fault = None,
            // The current folders keep syncing while the registry is unreadable.
            Err(fault) => {
                if last_fault.as_ref() != Some(&fault) {
                    output::fault(&fault);
                }
                last_fault = Some(fault);
            }
        }
        let has_tasks = !runner.tasks.is_empty();
        let tasks = join_all(runner.tasks.iter_mut().map(|task| &mut task.future));
        tokio::select! {
            () = &mut termination => return Ok(()),
            () = sleep(RELOAD_INTERVAL) => {}
            _ = tasks, if has_tasks => {}
        }
    }
}

/// Takes the runner's lock. Retries, because [`RunnerStatus::read`] holds it for a moment.
async fn lock_single_instance() -> Result<File, Fault> {
    for _ in 0..LOCK_ATTEMPTS {
        if let Some(lock) = files::try_lock(RUNNER_LOCK)? {
            return Ok(lock);
        }
        sleep(LOCK_RETRY_DELAY).await;
    }
    Err(Fault::new(Kind::Conflict, "`shoal folder run` is already running; see `shoal folder ls`"))
}

/// Not `Debug`, because `profiles` contains tokens.
#[derive(Default)]
struct Runner {
    tasks: Vec<FolderTask>,
    /// The contents of the profiles file when the tasks started.
    profiles: Vec<u8>,
    published: Option<RunnerStatus>,
    json: bool,
}

impl Runner {
    /// Starts and stops tasks to match the registry. Breaks if the registry is empty.
    fn reload(&mut self) -> Result<ControlFlow<()>, Fault> {
        // The lock covers the status too, so that `pause` cannot miss a folder that is starting.
        let Some(_lock) = files::try_lock(REGISTRY_LOCK)? else {
            return Ok(ControlFlow::Continue(()));
        };
        let folders = Registry::load()?.folders;
        if folders.is_empty() {
            return Ok(ControlFlow::Break(()));
        }
        // If the file is unreadable, each task reports the reason when it loads its profile.
        let mut profiles = fs::read(files::config_path("profiles.toml")?).unwrap_or_default();
        profiles.extend(fs::read(files::config_path(learned::FILE)?).unwrap_or_default());
        let count = self.tasks.len();
        self.tasks.retain(|task| profiles == self.profiles && folders.contains(&task.folder));
        self.profiles = profiles;
        // A dropped sync gets one interval to finish its file I/O before a successor starts.
        if self.tasks.len() == count {
            for folder in folders {
                if !folder.paused && !self.tasks.iter().any(|task| task.folder == folder) {
                    self.tasks.push(FolderTask::new(folder, self.json));
                }
            }
        }
        self.publish()?;
        Ok(ControlFlow::Continue(()))
    }

    fn publish(&mut self) -> Result<(), Fault> {
        let mut status = RunnerStatus::default();
        for task in &self.tasks {
            let error = task.error.borrow().as_ref().map(|fault| fault.detail.clone());
            status.folders.insert(task.folder.directory.clone(), error);
        }
        if self.published.as_ref() != Some(&status) {
            status.write()?;
            self.published = Some(status);
        }
        Ok(())
    }
}

/// The sync of one folder. Dropping the task stops the sync.
struct FolderTask {
    folder: RegisteredFolder,
    error: Rc<RefCell<Option<Fault>>>,
    future: LocalBoxFuture<'static, ()>,
}

impl FolderTask {
    fn new(folder: RegisteredFolder, json: bool) -> Self {
        let error = Rc::new(RefCell::new(None));
        let future = Box::pin({
            let (folder, error) = (folder.clone(), Rc::clone(&error));
            async move {
                let notices = notify_forever(&folder.directory, &error);
                join(sync_forever(&folder, &error, json), notices).await;
            }
        });
        Self { folder, error, future }
    }
}

/// Syncs a folder, and restarts the sync whenever it fails. `error` holds the reason in between.
async fn sync_forever(folder: &RegisteredFolder, error: &RefCell<Option<Fault>>, json: bool) {
    loop {
        let watch = folder.with_sync(async |sync| {
            let paths = [sync.folder.location().to_string()];
            vacated::report(sync.endpoints, &paths, true, Box::pin(sync.watch(SETTLE, json))).await
        });
        let (Ok(fault) | Err(fault)) = watch.await;
        output::warning(&format!("cannot sync {}: {fault}", folder.directory.display()));
        *error.borrow_mut() = Some(fault);
        sleep(RESTART_DELAY).await;
        *error.borrow_mut() = None;
    }
}
