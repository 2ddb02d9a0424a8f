//! Shows a mount's desktop notifications. Those that arise together share one.
#![expect(clippy::disallowed_methods, reason = "the client waits in real time")]

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use cli_base::{notification, output};
use tokio::sync::Notify;

/// The pause after a notification, so that a burst of conflicts does not flood the desktop.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct Notices {
    /// The first text that has not been shown, and the number of later ones.
    pending: RefCell<Option<(String, u64)>>,
    added: Notify,
}

impl Notices {
    pub(crate) fn add(&self, text: String) {
        let mut pending = self.pending.borrow_mut();
        *pending = Some(pending.take().map_or((text, 0), |(first, later)| (first, later + 1)));
        self.added.notify_one();
    }

    pub(crate) async fn show_forever(&self, directory: &Path) {
        loop {
            self.added.notified().await;
            self.show_pending(directory).await;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// A computer without a desktop has only the mount's log, so a failure is not retried.
    pub(crate) async fn show_pending(&self, directory: &Path) {
        let Some((mut text, later)) = self.pending.take() else { return };
        if later > 0 {
            text += &format!(" (and {later} more; see the mount's log)");
        }
        notification::show(&output::plain(&format!("{}: {text}", directory.display()))).await;
    }
}
