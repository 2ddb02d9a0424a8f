//! Lists the mounted folder, and then follows its change feed.

use std::time::Duration;

use cli_client::changes::{Feed, FeedEvent};
use cli_transfer::filter::Filter;
use protocol_base::Fault;

use super::Remote;
use crate::volume::sides::Update;

impl Remote {
    pub(super) async fn next_update(&self) -> Result<Update, Fault> {
        Box::pin(self.identify()).await?;
        let (endpoints, folder) = (&self.link.endpoints, self.folder());
        let cursor = self.cursor.borrow().clone();
        let mut feed = match cursor.clone() {
            Some(cursor) => Feed::resume(endpoints, folder.location(), cursor),
            None => self.link.with_quorum(Feed::start(endpoints, folder.location())).await?,
        };
        let event = match cursor {
            Some(_) => Some(feed.next_within(Duration::ZERO).await?),
            None => None,
        };
        let update = if let Some(FeedEvent::Changes(events)) = event {
            let mut changes = Vec::new();
            for change in events {
                let Some(path) = change.key.strip_prefix(&folder.location().prefix) else {
                    continue;
                };
                let entry = change.object.map(|it| self.entry_of(&folder.listed_name(path), &it));
                changes.push((path.to_owned(), entry.transpose()?));
            }
            Update::Changes { changes, has_more: feed.has_more() }
        } else {
            let filter = Filter::default();
            let listing =
                folder.list_as(endpoints, &filter, true, |name, it| self.entry_of(&name, &it));
            Update::Everything(Box::pin(self.link.with_quorum(listing)).await?.unwrap_or_default())
        };
        // The files of a share that is being moved disappear one by one.
        if !matches!(&update, Update::Changes { changes, .. } if changes.iter().all(|it| it.1.is_some()))
        {
            Box::pin(folder.check_share(endpoints)).await?;
        }
        if std::rc::Rc::ptr_eq(&folder, &self.folder()) {
            self.cursor.replace(Some(feed.cursor().to_owned()));
        }
        Ok(update)
    }

    /// Returns when an update has something to report.
    pub(crate) async fn wait_for_changes(&self) -> Result<(), Fault> {
        let folder = self.folder();
        loop {
            let Some(cursor) = self.cursor.borrow().clone() else { return Ok(()) };
            let feed = Feed::resume(&self.link.endpoints, folder.location(), cursor.clone());
            let mut feed = feed.first_change_only();
            if !matches!(feed.next().await?, FeedEvent::Changes(changes) if changes.is_empty()) {
                return Ok(());
            }
            // An old cursor would expire because of other folders' changes.
            if self.cursor.borrow().as_ref() == Some(&cursor) {
                self.cursor.replace(Some(feed.cursor().to_owned()));
            }
        }
    }
}
