//! Both sides of a [`FollowerRequest`], and the record of what an origin announces.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::{FileAttributes, StalledFollower};
use protocol_base::format::Blob;
use protocol_base::limits::NON_MEMBER_REQUEST_TIMEOUT;
use protocol_base::{Cid, ClusterId, Fault, Instant, Kind, PeerId};
use protocol_federation::catalog::{
    CatalogVersion, Head, OverlayRequest, OverlayResponse, Reachability,
};
use protocol_federation::follow::{
    Announcement, Coverage, FollowerRequest, MirrorRequest, MirrorResponse, Original, Stall,
};
use protocol_metadata::metadata::follows::{self, FOLLOWS_MAX, Folder};
use protocol_metadata::metadata::friends::Friend;
use protocol_metadata::metadata::s3::{self, UserMetadata};
use protocol_metadata::metadata::{ObjectKey, Source, query};

use super::greeting::{ask_any, by_peer, peer_of};
use crate::federation::{Catalogs, FederationContext, send_request};

/// How often a follower repeats that it has stalled. The origin keeps notices only in memory.
pub(crate) const NOTICE_INTERVAL: Duration = Duration::from_mins(5);
const NOTICE_LIFETIME: Duration = NOTICE_INTERVAL.saturating_mul(3);

const MTIME: &str = "mtime";

/// What this peer has heard about the follows between its cluster and another.
#[derive(Debug, Default)]
pub(super) struct FollowNews {
    /// `None` until the first contact, and while the cluster is offline.
    pub(super) announcement: Option<Announcement>,
    /// The friend's stalled follows by id, each with the time at which its notice expires.
    stalls: BTreeMap<u64, (Instant, Stall)>,
}

impl Catalogs {
    /// Records the head that a peer of `cluster` has sent as its own.
    pub(super) fn note_announced(&self, env: &impl Env, cluster: ClusterId, head: Option<&Blob>) {
        let head = match head.map(|head| Head::checked(&head.0)) {
            Some(Ok(head)) if head.cluster() == cluster => Some(head),
            Some(_) => return,
            None => None,
        };
        let stored = self.stored_version(cluster).map(|it| it.version);
        self.links.with_follows(cluster, |_, FollowNews { announcement, .. }| {
            let last = announcement.unwrap_or_default();
            *announcement = Some(last.next(head.as_ref(), stored, env.wall()));
        });
    }

    pub(crate) fn announcement(&self, cluster: ClusterId) -> Option<Announcement> {
        self.links.with_follows(cluster, |_, state| state.announcement)?
    }

    /// Returns whether this peer has heard of a later catalog of `cluster` than `version`.
    pub(crate) fn has_heard_beyond(&self, cluster: ClusterId, version: CatalogVersion) -> bool {
        self.holding(cluster).is_some_and(|it| it.latest > version)
            || self.announcement(cluster).is_some_and(|it| !it.is_met_by(version))
    }

    /// A friend has contacts even before its first head has arrived.
    pub(in crate::federation) fn contacts_of(&self, cluster: ClusterId) -> Vec<String> {
        let known =
            self.known().iter().find(|it| it.cluster == cluster).map(|it| it.contacts.clone());
        let roster =
            || self.links.with_follows(cluster, |it, _| Some(it?.roster.contacts.clone()))?;
        known.or_else(roster).unwrap_or_default()
    }

    pub(crate) fn stalled_followers(&self, now: Instant) -> Vec<StalledFollower> {
        let mut all = Vec::new();
        for Friend { cluster, name, .. } in self.links.responsive_friends() {
            self.links.with_follows(cluster, |_, state| {
                let current = state.stalls.values().filter(|(expires, _)| now < *expires);
                all.extend(current.map(|(_, Stall { folder, cause })| StalledFollower {
                    friend: name.as_str().to_owned(),
                    folder: folder.to_string(),
                    cause: *cause,
                }));
            });
        }
        all
    }
}

fn encoded(request: &FollowerRequest) -> Result<OverlayRequest, Fault> {
    request.to_overlay().map_err(|error| Fault::new(Kind::Internal, error.to_string()))
}

/// Tells each contact of `origin`, if that is a friend, whether a follow has stalled.
pub(crate) fn send_notice<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    origin: ClusterId,
    follow: u64,
    stall: Option<Stall>,
) {
    let notice = FollowerRequest::Notice { cluster: context.meta.cluster(), follow, stall };
    let peers = catalogs.links.with_follows(origin, |it, _| Some(by_peer(&it?.roster.contacts)));
    let (Ok(request), Some(peers)) = (encoded(&notice), peers.flatten()) else { return };
    let env = context.env.clone();
    context.env.spawn("follow.notice", async move {
        let requests = peers.into_iter().map(|addresses| send_request(&env, addresses, &request));
        env.within(NON_MEMBER_REQUEST_TIMEOUT, join_all(requests)).await;
    });
}

fn unreachable_origin() -> Fault {
    Fault::new(Kind::Unavailable, "the origin is busy or offline")
}

/// Returns the peer that responded, and its response's body. An origin that refuses the request
/// sends none.
async fn ask_origin(
    env: &impl Env,
    catalogs: &Catalogs,
    origin: ClusterId,
    request: &OverlayRequest,
) -> Result<(PeerId, Option<Bytes>), Fault> {
    match ask_any(env, &catalogs.contacts_of(origin), request).await {
        Some((peer, OverlayResponse::Block(body))) => Ok((peer, Some(body))),
        Some((_, OverlayResponse::Busy { .. })) | None => Err(unreachable_origin()),
        Some((peer, _)) => Ok((peer, None)),
    }
}

/// Sends [`FollowerRequest::IsPublished`]. Returns `None` if the origin does not know that request.
pub(crate) async fn is_published_by(
    env: &impl Env,
    catalogs: &Catalogs,
    origin: ClusterId,
    folder: Folder,
) -> Result<Option<bool>, Fault> {
    let request = encoded(&FollowerRequest::IsPublished { folder })?;
    Ok(ask_origin(env, catalogs, origin, &request).await?.1.map(|body| body[..] == [1]))
}

/// Sends [`MirrorRequest::Coverage`]. An origin that does not know it may have private files there.
pub(crate) async fn coverage_by(
    env: &impl Env,
    catalogs: &Catalogs,
    origin: ClusterId,
    folder: Folder,
    unlisted: Option<ObjectKey>,
) -> Result<Coverage, Fault> {
    let request = MirrorRequest::Coverage { folder, unlisted }.to_overlay();
    let request = request.map_err(|error| Fault::new(Kind::Internal, error.to_string()))?;
    let (_, body) = ask_origin(env, catalogs, origin, &request).await?;
    Ok(match body.map(|body| MirrorResponse::decode(&body)) {
        Some(Ok(MirrorResponse::Coverage(coverage))) => coverage,
        Some(_) | None => Coverage::Partial,
    })
}

/// Returns the version of the origin's catalog that has every change which it has acknowledged.
pub(crate) async fn newest_version(
    env: &impl Env,
    catalogs: &Catalogs,
    origin: ClusterId,
    folder: Folder,
) -> Result<CatalogVersion, Fault> {
    // A peer catches up with its leader to answer this request, so its next head is current.
    let request = encoded(&FollowerRequest::IsPublished { folder })?;
    let (peer, _) = ask_origin(env, catalogs, origin, &request).await?;
    let mut contacts = catalogs.contacts_of(origin);
    contacts.retain(|it| peer_of(it) == Some(peer));
    let request = OverlayRequest::HeadsOf { clusters: Vec::new() };
    let head = match send_request(env, contacts, &request).await {
        Some((_, OverlayResponse::Heads(heads))) => heads.into_iter().next(),
        Some((_, OverlayResponse::NotFound)) => {
            return Err(Fault::new(Kind::Conflict, "the origin refuses this cluster"));
        }
        Some(_) | None => return Err(unreachable_origin()),
    };
    catalogs.note_announced(env, origin, head.as_ref());
    let checked = head.as_ref().and_then(|it| Head::checked(&it.0).ok());
    // A friend's head must arrive with the audience that it was published to.
    if !catalogs.links.is_friend(origin) {
        catalogs.links.offer_head(origin, head);
    }
    Ok(checked.filter(|it| it.cluster() == origin).map(|it| it.version).unwrap_or_default())
}

/// Returns the metadata that gives a copy the date of its original.
///
/// # Errors
/// [`Kind::Unavailable`] if an origin that seems online does not respond. One that is known to be
/// offline is not asked, because other clusters may have the content.
pub(crate) async fn date_of(
    env: &impl Env,
    catalogs: &Catalogs,
    origin: ClusterId,
    original: &Original,
    root: Cid,
) -> Result<UserMetadata, Fault> {
    let millis = original.modified.as_unix_millis();
    let listed = format!("{}.{:03}", millis / 1000, millis % 1000);
    let mut recorded = None;
    if catalogs.reach(origin) == Some(Reachability::Reached) {
        let request = encoded(&FollowerRequest::Date { name: original.name.clone(), root })?;
        let (_, text) = ask_origin(env, catalogs, origin, &request).await?;
        recorded = text.and_then(|text| String::from_utf8(text.into()).ok());
    }
    let date = recorded.iter().chain([&listed]).find_map(|text| FileAttributes::of_time(text));
    UserMetadata::new(date.unwrap_or_default().to_metadata())
}

/// Responds to a peer that is in this cluster's audience.
pub(in crate::federation) async fn respond_to_follower<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    sender: PeerId,
    request: FollowerRequest,
) -> Result<OverlayResponse, Fault> {
    let date = match request {
        FollowerRequest::Date { name, root } => {
            let read = move |state: &dyn Source| {
                let Some(version) = s3::query::current(state, &name)? else { return Ok(None) };
                let is_visible = version.object.content.as_ref().is_some_and(|it| it.root == root)
                    && query::is_object_public(state, &name, &version.object)?;
                Ok(version.attributes.metadata.as_map().get(MTIME).filter(|_| is_visible).cloned())
            };
            context.meta.read(Freshness::Local, read).await?
        }
        FollowerRequest::IsPublished { folder } => {
            let read =
                move |state: &dyn Source| follows::query::overlaps_publication(state, &folder);
            // The follower may have pulled its catalog from a peer that is ahead of this one.
            let is_published = context.meta.read(Freshness::Latest, read).await?;
            return Ok(OverlayResponse::Block(vec![u8::from(is_published)].into()));
        }
        FollowerRequest::Clock => {
            let millis = context.env.wall().as_unix_millis();
            return Ok(OverlayResponse::Block(millis.to_be_bytes().to_vec().into()));
        }
        FollowerRequest::Notice { cluster, follow, stall } => {
            let now = context.env.now();
            catalogs.links.with_follows(cluster, |friend, FollowNews { stalls, .. }| {
                if friend.is_some_and(|it| it.roster.peers.contains(&sender)) {
                    stalls.retain(|id, (expires, _)| *id != follow && now < *expires);
                    let stall = stall.filter(|_| stalls.len() < FOLLOWS_MAX);
                    stalls.extend(stall.map(|it| (follow, (now.after(NOTICE_LIFETIME), it))));
                }
            });
            None
        }
    };
    Ok(date.map_or(OverlayResponse::NotFound, |text| OverlayResponse::Block(text.into())))
}
