//! This peer's state for each friend and followed cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Env, FriendPeers, Net};
use node_services::meta::Freshness;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::format::Blob;
use protocol_base::{ClusterId, Fault, Instant, PeerId, TokenBucket, WallTime};
use protocol_federation::catalog::Preference;
use protocol_metadata::metadata::friends::{self, Audience, Friend};
use protocol_metadata::metadata::{Source, follows};
use tokio::sync::{Mutex as AsyncMutex, Notify, Semaphore};

use super::followers::FollowNews;
use super::greeting::peer_of;
use super::survey::{Survey, forget_others};
use crate::federation::FederationContext;

/// Seconds between a peer's greetings to one cluster: one per member, within these bounds.
const PERIOD_SECONDS: (u64, u64) = (10, 60);

/// The period of greetings over a connection that has stayed open while nothing changed. A change is
/// pushed, so these only find a friend that has stopped responding. An unused connection closes
/// after five minutes.
const QUIET_PERIOD: Duration = Duration::from_secs(180);

/// How long the short period applies after a change or a new connection, to repair a lost push.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// In a larger cluster, a peer may be missing from the roster's contacts and so get no pushes.
const QUIET_MEMBERS_MAX: usize = 5;

/// The delay after a first failure, which is not reported. A new friend may still be committing.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The average interval between commits of one friend's roster, and their burst.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);
const COMMIT_BURST: u32 = 10;

/// Concurrent lookups of silent friends. Downloads need the other slots of the DHT.
const LOOKUPS_MAX: usize = 8;

/// How this peer reaches a friend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FriendLink {
    Connecting,
    Direct,
    Relayed {
        relay: PeerId,
    },
    Unreached,
    /// The friend removed this cluster, or one side no longer recognises the other's peers.
    Refused,
}

/// A friend's state, as this peer sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FriendStatus {
    pub link: FriendLink,
    /// The last exchange of rosters since this peer started.
    pub last_contact: Option<WallTime>,
    pub survey: Survey,
}

/// The result of a greeting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Contact {
    Reached(PeerId, WallTime),
    Refused,
    Silent,
}

#[derive(Debug, Default)]
struct Link {
    /// `None` for a followed cluster that is not a friend.
    friend: Option<Friend>,
    reached: Option<(PeerId, WallTime)>,
    /// Consecutive failed greetings.
    failures: u32,
    is_refused: bool,
    is_greeting: bool,
    due: Instant,
    /// Until when a due greeting may be left out.
    quiet_until: Instant,
    commits: Option<TokenBucket>,
    /// A head that the registry has not taken yet.
    head: Option<Bytes>,
    /// The head of the last greeting, and whether a greeting was left out since the registry looked.
    last_head: Option<Bytes>,
    is_confirmed: bool,
    follows: FollowNews,
    survey: Survey,
}

impl Link {
    const fn is_down(&self) -> bool {
        self.failures > 1
    }

    /// Returns whether every push from this friend must have arrived since the last greeting.
    fn is_quiet(&self, net: &impl Net, now: Instant) -> bool {
        let age = self.reached.and_then(|(peer, _)| net.connection_age(peer));
        self.friend.is_some()
            && self.failures == 0
            && now < self.quiet_until
            && age > Some(SETTLE_TIME)
    }

    fn preference(&self) -> Preference {
        let Some(friend) = &self.friend else {
            return Preference::Followed { is_down: self.is_down() };
        };
        let mut contacts = friend.roster.contacts.clone();
        contacts.sort_by_cached_key(|it| peer_of(it) != self.reached.map(|(peer, _)| peer));
        Preference::Friend {
            contacts,
            is_private: friend.roster.audience != Audience::Everyone,
            is_down: self.is_down(),
        }
    }
}

#[derive(Debug, Default)]
struct State {
    links: BTreeMap<ClusterId, Link>,
    friend_peers: BTreeSet<PeerId>,
    /// [`SETTLE_TIME`] after this peer last pushed a change.
    settled_at: Instant,
}

/// A shared handle to the links. It follows the metadata with a delay, so it decides priority but
/// never access.
#[derive(Clone, Debug)]
pub(crate) struct Links {
    state: Arc<Mutex<State>>,
    /// Keeps an older read of the metadata from replacing a newer one.
    loading: Arc<AsyncMutex<()>>,
    changed: Arc<Notify>,
    pub(super) lookups: Arc<Semaphore>,
}

impl Default for Links {
    fn default() -> Self {
        let lookups = Arc::new(Semaphore::new(LOOKUPS_MAX));
        Self { state: Arc::default(), loading: Arc::default(), changed: Arc::default(), lookups }
    }
}

impl Links {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Reads the friends and follows, and tells the network and the registry.
    pub(crate) async fn load<E: Env>(&self, context: &FederationContext<E>) -> Result<(), Fault> {
        let _turn = self.loading.lock().await;
        let read = |state: &dyn Source| {
            Ok((friends::query::friends(state)?, follows::query::follows(state)?))
        };
        let (friends, follows) = context.meta.read(Freshness::Local, read).await?;
        forget_others(&context.env, &friends).await;
        let rosters = || friends.iter().map(|friend| &friend.roster);
        let peers = rosters()
            .map(|it| FriendPeers::new(it.peers.iter().copied().collect(), it.contacts.clone()));
        context.env.net().set_friends(peers.collect());
        let mut state = self.state();
        state.friend_peers = rosters().flat_map(|roster| roster.peers.iter().copied()).collect();
        let mut wanted: BTreeMap<_, _> = follows.iter().map(|it| (it.origin, None)).collect();
        wanted.extend(friends.into_iter().map(|friend| (friend.cluster, Some(friend))));
        state.links.retain(|cluster, _| wanted.contains_key(cluster));
        for (cluster, friend) in wanted {
            state.links.entry(cluster).or_default().friend = friend;
        }
        self.changed.notify_one();
        Ok(())
    }

    /// Waits until there are new heads or preferences. Only the registry may call it.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    pub(crate) fn preferred(&self) -> BTreeMap<ClusterId, Preference> {
        self.state().links.iter().map(|(cluster, link)| (*cluster, link.preference())).collect()
    }

    pub(crate) fn take_heads(&self) -> Vec<Bytes> {
        self.state().links.values_mut().filter_map(|link| link.head.take()).collect()
    }

    /// Returns the heads that still hold although no greeting has repeated them.
    pub(crate) fn take_confirmed_heads(&self) -> Vec<Bytes> {
        let take = |link: &mut Link| {
            std::mem::take(&mut link.is_confirmed).then(|| link.last_head.clone())?
        };
        self.state().links.values_mut().filter_map(take).collect()
    }

    pub(super) fn offer_head(&self, cluster: ClusterId, head: Option<Blob>) {
        if let Some(link) = self.state().links.get_mut(&cluster) {
            link.head = head.map(|head| head.0);
            link.last_head.clone_from(&link.head);
            self.changed.notify_one();
        }
    }

    /// Gives access to the news about follows, unless the cluster is neither a friend nor followed.
    pub(super) fn with_follows<T>(
        &self,
        cluster: ClusterId,
        access: impl FnOnce(Option<&Friend>, &mut FollowNews) -> T,
    ) -> Option<T> {
        let mut state = self.state();
        let link = state.links.get_mut(&cluster)?;
        if link.is_down() {
            link.follows.announcement = None;
        }
        Some(access(link.friend.as_ref(), &mut link.follows))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state().links.is_empty()
    }

    pub(super) fn has_friends(&self) -> bool {
        !self.state().friend_peers.is_empty()
    }

    pub(super) fn audience(&self, cluster: ClusterId) -> Option<Audience> {
        Some(self.state().links.get(&cluster)?.friend.as_ref()?.roster.audience)
    }

    pub(crate) fn is_friend(&self, cluster: ClusterId) -> bool {
        self.audience(cluster).is_some()
    }

    /// Returns whether a cluster is a friend or is followed.
    pub(crate) fn is_linked(&self, cluster: ClusterId) -> bool {
        self.state().links.contains_key(&cluster)
    }

    pub(crate) fn is_friend_peer(&self, peer: PeerId) -> bool {
        self.state().friend_peers.contains(&peer)
    }

    /// Returns the friends that are not known to be offline.
    pub(crate) fn responsive_friends(&self) -> Vec<Friend> {
        let state = self.state();
        state.links.values().filter(|it| !it.is_down()).filter_map(|it| it.friend.clone()).collect()
    }

    /// Returns the clusters to greet now. None is returned again before [`Self::schedule`].
    pub(super) fn start_due(
        &self,
        net: &impl Net,
        now: Instant,
    ) -> Vec<(ClusterId, Option<Friend>)> {
        let mut due = Vec::new();
        let mut state = self.state();
        let is_settled = now >= state.settled_at;
        for (cluster, link) in &mut state.links {
            if link.is_greeting || link.due > now {
                continue;
            }
            if is_settled && link.is_quiet(net, now) {
                link.due = now.after(Duration::from_secs(PERIOD_SECONDS.0));
                link.is_confirmed = true;
                self.changed.notify_one();
            } else {
                link.is_greeting = true;
                due.push((*cluster, link.friend.clone()));
            }
        }
        due
    }

    /// Schedules the next greeting of a peer whose cluster has `members` peers.
    pub(super) fn schedule(&self, cluster: ClusterId, now: Instant, members: usize) {
        let period =
            Duration::from_secs((members as u64).clamp(PERIOD_SECONDS.0, PERIOD_SECONDS.1));
        if let Some(link) = self.state().links.get_mut(&cluster) {
            link.is_greeting = false;
            link.due = now.after(if link.failures == 1 { RETRY_DELAY } else { period });
            link.quiet_until =
                if members <= QUIET_MEMBERS_MAX { now.after(QUIET_PERIOD) } else { now };
        }
    }

    /// Records that this peer has pushed a change to its friends.
    pub(super) fn pushed(&self, now: Instant) {
        self.state().settled_at = now.after(SETTLE_TIME);
    }

    pub(super) fn record(&self, cluster: ClusterId, contact: Contact) {
        let mut state = self.state();
        let Some(link) = state.links.get_mut(&cluster) else { return };
        link.is_refused = contact == Contact::Refused;
        if let Contact::Reached(peer, at) = contact {
            link.reached = Some((peer, at));
            link.failures = 0;
        } else {
            link.failures = link.failures.saturating_add(1);
            self.changed.notify_one();
        }
    }

    /// Returns a link's survey, and the peer that responded to the last greeting.
    pub(super) fn survey(&self, cluster: ClusterId) -> (Survey, Option<PeerId>) {
        let state = self.state();
        let Some(link) = state.links.get(&cluster) else { return (Survey::default(), None) };
        (link.survey.clone(), link.reached.filter(|_| link.failures == 0).map(|(peer, _)| peer))
    }

    pub(super) fn set_survey(&self, cluster: ClusterId, survey: Survey) {
        if let Some(link) = self.state().links.get_mut(&cluster) {
            link.survey = survey;
        }
    }

    /// Counts a commit of a friend's roster, unless the friend changes it too often.
    pub(super) fn may_commit(&self, cluster: ClusterId, now: Instant) -> bool {
        let mut state = self.state();
        let Some(link) = state.links.get_mut(&cluster) else { return true };
        let commits = link.commits.get_or_insert(TokenBucket::new(COMMIT_INTERVAL * COMMIT_BURST));
        commits.take(now, COMMIT_INTERVAL)
    }

    pub(crate) fn status(&self, net: &impl Net, friend: &Friend) -> FriendStatus {
        let routes = friend.roster.peers.iter().filter_map(|peer| net.route_to(*peer));
        // A direct route has no relay, so it sorts first.
        let best_route = routes.map(|route| route.relay).min();
        let state = self.state();
        let known = state.links.get(&friend.cluster);
        let last_contact = known.and_then(|link| link.reached).map(|(_, at)| at);
        let link = match (known.filter(|link| link.is_down()), last_contact.and(best_route)) {
            (Some(down), _) if down.is_refused => FriendLink::Refused,
            (Some(_), _) => FriendLink::Unreached,
            (None, Some(Some(relay))) => FriendLink::Relayed { relay },
            (None, Some(None)) => FriendLink::Direct,
            (None, None) => FriendLink::Connecting,
        };
        let survey = known.map(|link| link.survey.clone()).unwrap_or_default();
        FriendStatus { link, last_contact, survey }
    }
}
