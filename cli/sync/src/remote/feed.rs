//! Follows the change feed of a remote folder.

use std::cell::RefCell;
use std::time::Duration;

use cli_client::changes::{Feed, FeedEvent};
use protocol_base::Fault;

use super::Side;

#[derive(Debug)]
pub(crate) struct Follower<'a> {
    side: Side<'a>,
    /// `None` if the folder must be listed first.
    cursor: RefCell<Option<String>>,
}

impl<'a> Follower<'a> {
    pub(crate) fn new(side: Side<'a>) -> Self {
        Self { side, cursor: RefCell::default() }
    }

    pub(crate) fn cursor(&self) -> Option<String> {
        self.cursor.borrow().clone()
    }

    pub(crate) fn set_cursor(&self, cursor: Option<String>) {
        self.cursor.replace(cursor);
    }

    pub(crate) fn feed_at(&self, cursor: String) -> Feed<'a> {
        Feed::resume(self.side.endpoints, self.side.folder.location(), cursor)
    }

    /// Returns the next event, with keys relative to the folder, and whether more are ready.
    pub(crate) async fn next(&self, wait: Duration) -> Result<(FeedEvent, bool), Fault> {
        let mut feed = self.feed_at(self.cursor().unwrap_or_default());
        let mut event = feed.next_within(wait).await?;
        self.set_cursor(Some(feed.cursor().to_owned()));
        if let FeedEvent::Changes(changes) = &mut event {
            let prefix = &self.side.folder.location().prefix;
            changes.retain(|change| change.key.starts_with(prefix));
            changes.iter_mut().for_each(|change| change.key.replace_range(..prefix.len(), ""));
        }
        Ok((event, feed.has_more()))
    }

    /// Returns when [`Self::next`] has something to report. Cancel-safe.
    pub(crate) async fn wait(&self) -> Result<(), Fault> {
        let Some(cursor) = self.cursor() else { return std::future::pending().await };
        let mut feed = self.feed_at(cursor).first_change_only();
        while matches!(feed.next().await?, FeedEvent::Changes(changes) if changes.is_empty()) {
            // An old cursor would expire because of other folders' changes.
            self.set_cursor(Some(feed.cursor().to_owned()));
        }
        Ok(())
    }
}
