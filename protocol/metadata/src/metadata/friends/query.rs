//! Queries for friends, invitations and the audience.

use protocol_base::cluster_key::ClusterKey;
use protocol_base::{ClusterId, PeerId, WallTime};

use super::{
    Audience, FRIENDS_MAX, Friend, FriendName, FriendRefusal, INVITATIONS_MAX, Invitation, keys,
};
use crate::metadata::accounts::maker::{self, Issued};
use crate::metadata::keys::{AUDIENCE, AUDIENCE_PENDING};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::{feature, query, table};

/// Returns who may search and fetch published content. Cost: one read.
pub fn audience(source: &dyn Source) -> Result<Audience, SourceError> {
    Ok(table::get(source, AUDIENCE)?.unwrap_or_default())
}

/// Returns whether the first publication still has to choose the audience. Until then, the cluster
/// treats other clusters' catalogs as one that is open to everyone does.
pub fn is_audience_pending(source: &dyn Source) -> Result<bool, SourceError> {
    if query::level(source)? >= feature::PRIVATE_DEFAULTS {
        return Ok(source.get(AUDIENCE_PENDING)?.is_some());
    }
    Ok(source.get(AUDIENCE)?.is_none() && !query::publishes_anything(source)?)
}

/// Returns the host at which friends find this cluster, if one is set. Cost: one read.
pub fn address(source: &dyn Source) -> Result<Option<String>, SourceError> {
    Ok(table::get(source, keys::ADDRESS)?)
}

/// Returns all friends, sorted by cluster id.
pub fn friends(source: &dyn Source) -> Result<Vec<Friend>, SourceError> {
    Ok(table::values(source, keys::FRIENDS, None, FRIENDS_MAX)?)
}

/// Returns a friend. Cost: one read.
pub fn friend(source: &dyn Source, cluster: ClusterId) -> Result<Option<Friend>, SourceError> {
    Ok(table::get(source, &keys::friend(cluster))?)
}

/// Returns the friend with a local name, ignoring ASCII case, or with a cluster id.
pub fn named(source: &dyn Source, name: &str) -> Result<Option<Friend>, SourceError> {
    if let Ok(cluster) = name.parse() {
        return friend(source, cluster);
    }
    Ok(friends(source)?.into_iter().find(|it| it.is_named(name)))
}

/// Returns whether a friend's roster lists `peer`. Cost: one seek.
pub fn is_friend_peer(source: &dyn Source, peer: PeerId) -> Result<bool, SourceError> {
    Ok(!table::rows(source, &keys::friends_of(peer).end(), None, 1)?.is_empty())
}

/// Returns all invitations, oldest first. Some may be used or expired.
pub fn invitations(source: &dyn Source) -> Result<Vec<Invitation>, SourceError> {
    let mut all: Vec<Invitation> = table::values(source, keys::INVITATIONS, None, INVITATIONS_MAX)?;
    all.sort_by_key(|invitation| invitation.id);
    Ok(all)
}

/// Returns whether `cluster` can redeem an invitation. Checking this before proposing keeps
/// unknown users from filling the log. Cost: at most six reads.
pub fn is_invited(
    source: &dyn Source,
    secret_hash: &[u8; 32],
    cluster: ClusterId,
    now: WallTime,
) -> Result<bool, SourceError> {
    let invitation: Option<Invitation> = table::get(source, &keys::invitation(secret_hash))?;
    let invitation = invitation.filter(|it| it.admits(cluster, now));
    invitation.map_or(Ok(false), |it| maker::is_active(source, Issued::Id(it.id)))
}

/// Checks that `cluster` can be a friend named `name`.
pub fn check_addition(
    source: &dyn Source,
    cluster: ClusterId,
    name: &FriendName,
) -> Result<Result<(), FriendRefusal>, SourceError> {
    let mut others = friends(source)?;
    others.retain(|friend| friend.cluster != cluster);
    Ok(if is_own_cluster(source, cluster)? {
        Err(FriendRefusal::OwnCluster)
    } else if others.iter().any(|it| it.is_named(name.as_str())) {
        Err(FriendRefusal::NameTaken(name.clone()))
    } else if others.len() >= FRIENDS_MAX {
        Err(FriendRefusal::TooManyFriends)
    } else {
        Ok(())
    })
}

/// After a recovery without secrets, other clusters know this one by the id of its new key.
pub(in crate::metadata) fn is_own_cluster(
    source: &dyn Source,
    cluster: ClusterId,
) -> Result<bool, SourceError> {
    let key = query::catalog_key(source)?.map(ClusterKey::from_seed);
    Ok(key.is_some_and(|key| key.public().cluster() == cluster)
        || query::settings(source)?.is_some_and(|it| it.cluster == cluster))
}
