//! Keeps a listing of the remote folder current, by following the change feed.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use cli_base::output;
use cli_base::target::Name;
use cli_client::changes::{Feed, FeedEvent};
use cli_client::metadata::{cid_of, read_bucket};
use cli_client::request::millis;
use cli_plan::one_way::Uncopyable;
use cli_plan::two_way::base::{ObjectKind, RemoteObject};
use cli_transfer::filter::Filter;
use cli_transfer::scan::{LISTING_ENTRIES_MAX, too_large};
use cli_transfer::symlink;
use protocol_api::{FileAttributes, Object, ObjectChange};
use protocol_base::{Codec, Fault, Kind};
use protocol_metadata::metadata::DIRECTORY_TYPE;

use super::sides::{Continuity, Refreshed, RemoteListing};
use crate::local::to_nanos;
use crate::remote::{Follower, Side, unreadable};

/// The user metadata that holds [`RemoteObject::seal`], in hexadecimal.
pub(super) const SEAL_ENTRY: &str = "shoal-seal";
/// A deletion is often noticed days later, so a first sync warns of a shorter period.
const SHORT_TRASH_PERIOD: Duration = Duration::from_hours(7 * 24);
/// How often one refresh lists the folder again, if the feed cannot keep up.
const LISTINGS_MAX: usize = 3;

#[derive(Debug)]
pub(super) struct LiveListing<'a> {
    side: Side<'a>,
    is_dry_run: bool,
    objects: RefCell<RemoteListing>,
    /// The feed position of `objects`. It has none if the folder must be listed.
    pub(super) follower: Follower<'a>,
    changed: RefCell<Option<BTreeSet<String>>>,
    /// A cursor of the ledger that the bucket's history does not include.
    rolled_back: RefCell<Option<String>>,
    /// Whether the next refresh asks which objects the cluster has lost.
    pub(super) checks_losses: Cell<bool>,
}

impl<'a> LiveListing<'a> {
    pub(super) fn new(side: Side<'a>, is_dry_run: bool) -> Self {
        Self {
            side,
            is_dry_run,
            objects: RefCell::default(),
            follower: Follower::new(side),
            changed: RefCell::default(),
            rolled_back: RefCell::default(),
            checks_losses: Cell::new(true),
        }
    }

    pub(super) fn objects(&self) -> Ref<'_, RemoteListing> {
        self.objects.borrow()
    }

    /// Drops a key that this client has vacated, before the feed reports it.
    pub(super) fn remove(&self, key: &str) {
        self.objects.borrow_mut().remove(key);
    }

    pub(super) async fn refresh(&self, saved: &str) -> Result<Refreshed, Fault> {
        let Side { endpoints, folder } = self.side;
        let unavailable =
            |reason| Fault::new(Kind::Unavailable, format!("cannot sync {folder}: {reason}"));
        for _ in 0..=LISTINGS_MAX {
            let stale_reads = endpoints.stale_reads();
            let has_listing =
                self.follower.cursor().is_some() || Box::pin(self.list(saved)).await?;
            let caught_up = if has_listing { Box::pin(self.catch_up()).await } else { Ok(None) };
            if endpoints.stale_reads() != stale_reads {
                self.follower.set_cursor(None);
                return Err(unavailable("its cluster has no quorum"));
            }
            if !has_listing {
                let continuity =
                    if saved.is_empty() { Continuity::Intact } else { Continuity::Replaced };
                return Ok(Refreshed { continuity, cursor: String::new(), changed: None });
            }
            if let Some(cursor) = caught_up? {
                let is_rolled_back = self.rolled_back.borrow().as_deref() == Some(saved);
                let continuity =
                    if is_rolled_back { Continuity::RolledBack } else { Continuity::Intact };
                return Ok(Refreshed {
                    continuity,
                    cursor,
                    changed: self.changed.replace(Some(BTreeSet::new())),
                });
            }
            self.follower.set_cursor(None);
        }
        Err(unavailable("the cluster changes faster than it can be listed"))
    }

    /// Lists the folder. Returns false if the bucket is missing or is not that of the `saved` cursor.
    async fn list(&self, saved: &str) -> Result<bool, Fault> {
        let Side { endpoints, folder } = self.side;
        if saved.is_empty() && folder.share().is_none() && !self.prepare_bucket().await? {
            return Ok(false);
        }
        let feed = match Feed::start(endpoints, folder.location()).await {
            Err(fault) if fault.kind == Kind::NotFound && !saved.is_empty() => return Ok(false),
            feed => feed?,
        };
        if !saved.is_empty()
            && let FeedEvent::ListAgain(reset) = self
                .follower
                .feed_at(saved.to_owned())
                .first_change_only()
                .next_within(Duration::ZERO)
                .await?
        {
            match reset.reason.as_str() {
                "other_cluster" | "bucket_replaced" => return Ok(false),
                reason if reason == "rights_changed" || reset.is_peer_specific() => {}
                _ => drop(self.rolled_back.replace(Some(saved.to_owned()))),
            }
        }
        let listed = folder
            .list_as(endpoints, &Filter::default(), true, |name, info| object_of(&name, &info))
            .await?;
        let mut objects = listed.unwrap_or_default();
        // The folder's own marker stands for the directory.
        objects.remove("");
        self.objects.replace(objects);
        self.changed.take();
        self.checks_losses.set(true);
        self.follower.set_cursor(Some(feed.cursor().to_owned()));
        Ok(true)
    }

    /// Creates the bucket of a first sync. Returns false if a dry run finds none.
    async fn prepare_bucket(&self) -> Result<bool, Fault> {
        let endpoints = self.side.endpoints;
        let name = &self.side.folder.location().bucket;
        match read_bucket(endpoints, name).await {
            Err(fault) if fault.kind == Kind::NotFound => {}
            info => {
                let info = info?;
                self.side.note_unsearched_text(&info);
                if matches!(info.versioning.as_str(), "unversioned" | "suspended") {
                    output::warning(&format!(
                        "bucket {name} keeps no earlier versions, so only the trash of another computer can undo a change"
                    ));
                } else if let Some(period) =
                    info.trash_period_ms.filter(|it| *it < millis(SHORT_TRASH_PERIOD))
                {
                    output::warning(&format!(
                        "bucket {name} keeps deleted files for only {}; `shoal bucket set {name} --keep-deleted 30d` changes that",
                        output::duration_text(period)
                    ));
                }
                return Ok(true);
            }
        }
        if self.is_dry_run {
            return Ok(false);
        }
        match self.side.create_bucket().await {
            Ok(()) => {}
            // Another computer may have created it at the same moment.
            Err(_) if read_bucket(endpoints, name).await.is_ok() => {}
            Err(fault) if matches!(fault.kind, Kind::Conflict | Kind::Denied) => {
                let detail =
                    format!("{fault}; if it is someone else's bucket, ask them for access");
                return Err(Fault { detail, ..fault });
            }
            Err(fault) => return Err(fault),
        }
        Ok(true)
    }

    /// Applies the feed up to the present and returns its cursor, or `None` if it has a gap.
    async fn catch_up(&self) -> Result<Option<String>, Fault> {
        if self.checks_losses.get() {
            let lost = unreadable::in_folder(self.side).await?.sizes;
            for (key, object) in self.objects.borrow_mut().iter_mut() {
                if object.is_lost != lost.contains_key(&object.cid) {
                    object.is_lost = !object.is_lost;
                    self.note_change(key);
                }
            }
            self.checks_losses.set(false);
        }
        loop {
            match self.follower.next(Duration::ZERO).await {
                Ok((FeedEvent::Changes(changes), has_more)) => {
                    let applied = changes.iter().try_for_each(|it| self.apply(it));
                    // The cursor is already past these changes.
                    applied.inspect_err(|_| self.follower.set_cursor(None))?;
                    if !has_more {
                        return Ok(self.follower.cursor());
                    }
                }
                Err(fault) if fault.kind != Kind::NotFound => return Err(fault),
                Ok((FeedEvent::ListAgain(_), _)) | Err(_) => return Ok(None),
            }
        }
    }

    fn apply(&self, change: &ObjectChange) -> Result<(), Fault> {
        let folder = self.side.folder;
        let key = change.key.as_str();
        if key.is_empty() {
            return Ok(());
        }
        let mut objects = self.objects.borrow_mut();
        match &change.object {
            Some(_) if objects.len() > LISTING_ENTRIES_MAX => return Err(too_large(folder)),
            Some(info) => {
                objects.insert(key.to_owned(), object_of(&folder.listed_name(key), info)?)
            }
            None => objects.remove(key),
        };
        self.note_change(key);
        Ok(())
    }

    fn note_change(&self, key: &str) {
        if let Some(changed) = &mut *self.changed.borrow_mut() {
            changed.insert(key.to_owned());
        }
    }
}

/// Converts a time in RFC 3339 to Unix nanoseconds.
pub(super) fn parse_time(text: &str) -> Option<i64> {
    chrono::DateTime::parse_from_rfc3339(text).ok()?.timestamp_nanos_opt()
}

pub(super) fn object_of(name: &Name, object: &Object) -> Result<Box<RemoteObject>, Fault> {
    let stored = FileAttributes::parse(&object.metadata);
    let version = object.version.as_deref().and_then(|text| text.parse().ok());
    let is_tree = object.content_type == DIRECTORY_TYPE && object.size > 0;
    let obstacle = object
        .status
        .customer_key
        .then_some(Uncopyable::CustomerKey)
        .or(is_tree.then_some(Uncopyable::Tree));
    let cid = cid_of(name, object)?;
    // A target is read as one block.
    let is_symlink = symlink::is_symlink(object) && cid.codec() == Codec::Raw;
    Ok(Box::new(RemoteObject {
        kind: if is_symlink { ObjectKind::Symlink } else { ObjectKind::File },
        cid,
        size: object.size,
        version: version.ok_or_else(|| {
            Fault::new(Kind::Internal, format!("invalid response for {name}: it has no version"))
        })?,
        modified: stored.mtime().map(to_nanos),
        written: parse_time(&object.modified).unwrap_or_default(),
        mode: stored.mode().filter(|_| !is_symlink),
        is_lost: false,
        seal: object.metadata.get(SEAL_ENTRY).and_then(|it| u64::from_str_radix(it, 16).ok()),
        obstacle: obstacle.map(Uncopyable::describe),
    }))
}
