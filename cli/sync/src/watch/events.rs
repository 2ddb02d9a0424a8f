//! Observes the files of a local directory through the system's events.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use cli_base::output;
use cli_base::platform::names::System;
use cli_base::platform::{self, FileFacts};
use cli_transfer::download::partial;
use cli_transfer::filter::Filter;
use cli_transfer::{blocking, cache};
use notify::event::{AccessKind, ModifyKind, RenameMode};
use notify::{
    Config, ErrorKind, Event, EventKind, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher,
};
use parking_lot::Mutex;
use protocol_base::Fault;

use super::queue::Queue;
use super::schedule::Job;

/// The watches on a source directory.
#[derive(Clone, Default)]
pub(crate) struct Watches(Arc<Mutex<Option<(RecommendedWatcher, PathBuf)>>>);

impl Watches {
    /// Runs before each pass. For a full pass, it watches the whole tree afresh, which includes the
    /// directories whose creation was lost in an overflow. For any pass over a directory, it finds
    /// the files that were opened while the directory had no watch.
    pub(crate) async fn prepare(
        &self,
        job: &Job,
        directory: &Path,
        filter: &Filter,
        follow_symlinks: bool,
        queue: &Arc<Queue>,
    ) -> Result<(), Fault> {
        let (watches, directory, scope) = (self.clone(), directory.to_owned(), job.scope.clone());
        let (filter, queue) = (filter.clone(), Arc::clone(queue));
        blocking(move || {
            if scope.as_ref().is_some_and(|it| !it.roots().any(|at| directory.join(at).is_dir())) {
                return Ok(());
            }
            let handler = Arc::new(Handler {
                root: fs::canonicalize(&directory).unwrap_or(directory),
                cache: cache::directory().and_then(fs::canonicalize).ok(),
                filter,
                follow_symlinks,
                queue,
                has_failed: AtomicBool::new(false),
            });
            if scope.is_none() {
                watches.renew(&handler);
            }
            handler.find_writers();
            Ok(())
        })
        .await
    }

    fn renew(&self, handler: &Arc<Handler>) {
        let mut current = self.0.lock();
        if let Some((mut watcher, root)) = current.take() {
            // Dropping releases the watches only later, so they would count twice.
            drop(watcher.unwatch(&root));
        }
        *current = start(handler).map(|it| (it, handler.root.clone()));
        if !handler.has_failed.load(Ordering::Relaxed) {
            handler.queue.stop_polling();
        }
        // No event reports the closing of a file that was moved out of the directory.
        handler.queue.writers().retain(|path| handler.root.join(path).exists());
    }
}

/// Returns a watcher even if it covers only a part of the tree.
fn start(handler: &Arc<Handler>) -> Option<RecommendedWatcher> {
    // Closing after a write is the only event that a write through a memory map causes.
    let kinds = EventKindMask::CORE | EventKindMask::ACCESS_CLOSE;
    let config =
        Config::default().with_follow_symlinks(handler.follow_symlinks).with_event_kinds(kinds);
    let receiver = Arc::clone(handler);
    let receive = move |event: notify::Result<Event>| receiver.receive(event);
    let created = RecommendedWatcher::new(receive, config);
    let mut watcher = created.inspect_err(|error| handler.fail(error)).ok()?;
    if let Err(error) = watcher.watch(&handler.root, RecursiveMode::Recursive) {
        handler.fail(&error);
    }
    Some(watcher)
}

/// Turns events into changes, on the watcher's thread.
struct Handler {
    root: PathBuf,
    /// Each pass may write to the cache, which must not cause another pass.
    cache: Option<PathBuf>,
    filter: Filter,
    follow_symlinks: bool,
    queue: Arc<Queue>,
    has_failed: AtomicBool,
}

impl Handler {
    fn receive(&self, event: notify::Result<Event>) {
        match event {
            Ok(event) if event.need_rescan() => {
                output::warning("the kernel's queue of file events overflowed; rescanning");
                self.queue.writers().retain(|_| false);
                self.queue.rescan();
            }
            Ok(event) => self.change(&event),
            // The pass reports an unreadable directory, unless it is excluded.
            Err(notify::Error { kind: ErrorKind::Io(error), .. })
                if platform::is_access_denied(&error) || platform::is_symlink_loop(&error) => {}
            // A symlink loop, which the pass skips too.
            Err(notify::Error { kind: ErrorKind::Generic(reason), .. })
                if reason.contains("loop") => {}
            Err(error) => self.fail(&error),
        }
    }

    fn change(&self, event: &Event) {
        // Windows also reports the directory of each changed file, which would widen the pass.
        if System::CURRENT == System::Windows
            && event.kind == EventKind::Modify(ModifyKind::Any)
            && event.paths.iter().all(|path| path.is_dir())
        {
            return;
        }
        let paths: Vec<String> =
            event.paths.iter().filter_map(|path| self.relative(path)).collect();
        // Only a full pass adds watches to the target of a new symlink.
        let is_new_tree = |path: &String| {
            let path = self.root.join(path);
            self.follow_symlinks && path.is_symlink() && path.is_dir()
        };
        let is_named =
            matches!(event.kind, EventKind::Create(_) | EventKind::Modify(ModifyKind::Name(_)));
        if paths.iter().any(|path| path.is_empty() || (is_named && is_new_tree(path))) {
            self.queue.rescan();
        } else if let [from, to] = paths.as_slice()
            && event.kind == EventKind::Modify(ModifyKind::Name(RenameMode::Both))
        {
            self.queue.rename(from, to);
        } else {
            for path in &paths {
                self.track_writer(event.kind, path);
                self.queue.change(path);
            }
        }
    }

    fn find_writers(&self) {
        let mut paths = platform::written_below(&self.root);
        paths.retain(|it| self.relative(&self.root.join(it)).is_some() && !self.queue.is_open(it));
        // Look again under the lock, so that an event for closing a file comes afterwards.
        let mut writers = self.queue.writers();
        for path in platform::open_for_writing(&self.root, &paths) {
            writers.open(&path, Instant::now());
        }
    }

    fn track_writer(&self, kind: EventKind, path: &str) {
        // Without close events a file would stay open forever, so only the settle time applies.
        if !platform::HAS_CLOSE_EVENTS {
            return;
        }
        let file = || self.root.join(path).symlink_metadata().ok().filter(fs::Metadata::is_file);
        let is_opened = if matches!(kind, EventKind::Create(_)) {
            // A new hard link has no writer.
            file().is_some_and(|file| file.len() == 0 && FileFacts::of(&file).links == 1)
        } else if matches!(kind, EventKind::Modify(ModifyKind::Data(_))) {
            // Setting the modification time causes the same event as a write, but no closing.
            let is_written = |file: fs::Metadata| {
                let facts = FileFacts::of(&file);
                facts.modified == facts.changed
            };
            !self.queue.is_open(path) && file().is_some_and(is_written)
        } else {
            false
        };
        if is_opened {
            self.queue.writers().open(path, Instant::now());
        } else if matches!(
            kind,
            EventKind::Access(AccessKind::Close(_))
                | EventKind::Remove(_)
                | EventKind::Modify(ModifyKind::Name(RenameMode::To))
        ) {
            self.queue.writers().close(path);
        }
    }

    /// Returns a path relative to the root, unless the sync ignores it.
    fn relative(&self, path: &Path) -> Option<String> {
        let relative = platform::relative_key(path.strip_prefix(&self.root).ok()?);
        let is_ignored = self.cache.as_ref().is_some_and(|cache| path.starts_with(cache))
            || relative.rsplit('/').next().is_some_and(partial::is_partial)
            || self.filter.excludes_key(&relative);
        (relative.is_empty() || !is_ignored).then_some(relative)
    }

    fn fail(&self, error: &notify::Error) {
        self.has_failed.store(true, Ordering::Relaxed);
        self.queue.start_polling(&explain(&self.root, error));
    }
}

fn explain(root: &Path, error: &notify::Error) -> String {
    let root = root.display();
    let uses_inotify = System::CURRENT == System::Linux;
    if uses_inotify && matches!(error.kind, ErrorKind::MaxFilesWatch) {
        return format!(
            "cannot watch all of {root}: each directory needs an inotify watch, and this user has none left; raise the sysctl fs.inotify.max_user_watches"
        );
    }
    if uses_inotify
        && matches!(&error.kind, ErrorKind::Io(error) if platform::is_out_of_descriptors(error))
    {
        return format!(
            "cannot watch {root}: this user has too many inotify instances or open files; raise the sysctl fs.inotify.max_user_instances"
        );
    }
    format!("cannot watch {root}: {error}")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;
    use std::time::Duration;

    use notify::event::Flag;
    use notify::{Event, EventKind};

    use super::{Filter, Handler, Queue};

    fn handler() -> Handler {
        Handler {
            root: "/in".into(),
            cache: Some("/in/cache".into()),
            filter: Filter { patterns: vec!["*.tmp".parse().unwrap()], no_hidden: false },
            follow_symlinks: false,
            queue: Arc::new(Queue::new(Duration::ZERO)),
            has_failed: AtomicBool::new(false),
        }
    }

    #[test]
    fn ignores_excluded_paths_and_the_cache() {
        let handler = handler();
        for path in ["/in/a/b", "/in/x.tmp", "/in/cache/index", "/out/c"] {
            handler.receive(Ok(Event::new(EventKind::Any).add_path(path.into())));
        }
        let job = handler.queue.with(|schedule, now| schedule.start(now)).unwrap();
        assert_eq!(job.scope.unwrap().paths.iter().collect::<Vec<_>>(), ["a/b"]);
    }

    #[test]
    fn an_overflow_or_a_change_of_the_root_causes_a_full_pass() {
        let overflow = Event::new(EventKind::Other).set_flag(Flag::Rescan);
        for event in [overflow, Event::new(EventKind::Any).add_path("/in".into())] {
            let handler = handler();
            handler.receive(Ok(event));
            let job = handler.queue.with(|schedule, now| schedule.start(now)).unwrap();
            assert!(job.scope.is_none());
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_watch_limit_names_its_setting_and_starts_polling() {
        let handler = handler();
        let error = notify::Error::new(notify::ErrorKind::MaxFilesWatch);
        assert!(super::explain(&handler.root, &error).contains("fs.inotify.max_user_watches"));
        handler.receive(Err(error));
        assert!(handler.queue.stop_polling());
    }
}
