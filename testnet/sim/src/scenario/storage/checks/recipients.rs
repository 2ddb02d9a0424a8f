//! What the recipients of shares see: which versions, which shares in a search, and the same
//! files before and after a handover.

use std::collections::{BTreeMap, BTreeSet};

use protocol_metadata::metadata::accounts::handover::Holding;
use protocol_metadata::metadata::accounts::{AccountOp, LoginOp};
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::path_grant::{self, PathGrantOp};
use protocol_metadata::metadata::{
    Access, BucketName, ObjectName, Op, Source, SourceError, UserName, query,
};

use super::Change;
use crate::scenario::storage::policy::{Sender, covers};
use crate::scenario::storage::view::{Times, View};

/// The answers of the production queries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::scenario::storage) struct Seen {
    /// The versions with content that a user finds under a name that they edit only through shares.
    versions: BTreeMap<(UserName, ObjectName), BTreeSet<u64>>,
    /// The grants that a user has hidden, and whether their searches still cover each.
    hidden: BTreeMap<(UserName, u64), bool>,
}

impl Seen {
    pub(in crate::scenario::storage) fn read(
        state: &dyn Source,
        view: &View,
    ) -> Result<Self, SourceError> {
        let mut seen = Self::default();
        for (user, principal) in &view.users {
            for grant in path_grant::query::hidden(state, user)?.values() {
                let is_searched = principal.searchable_buckets(state)?.iter().any(|it| {
                    it.bucket().name == grant.bucket
                        && it.shared_paths().contains(&grant.key.as_str())
                });
                seen.hidden.insert((user.clone(), grant.id), is_searched);
            }
            let sender = Sender { user: Some(user), context: principal.context() };
            for name in view.objects.keys().filter(|it| view.is_shared(sender, it, Access::Write)) {
                if view.has_shared_history(sender, name)
                    && let Some(rights) = principal.rights(state, &name.bucket)?
                {
                    let history = SharedHistory::new(state, &rights);
                    let all = query::versions(&history, &name.bucket, &name.key, None, usize::MAX)?;
                    let numbers =
                        all.iter().filter(|it| !it.is_delete_marker()).map(|it| it.version);
                    seen.versions.insert((user.clone(), name.clone()), numbers.collect());
                }
            }
        }
        Ok(seen)
    }
}

/// Records each current version with the grants that let someone edit its item.
///
/// A restore returns an item's grants to its former name one by one, and can leave some behind.
/// They still belong to the same item.
pub(in crate::scenario::storage) fn record_editable(view: &View, times: &mut Times) {
    let editing = || view.path_grants.values().filter(|it| it.access == Access::Write);
    for grant in editing() {
        let beside = editing().filter(|it| (&it.bucket, &it.key) == (&grant.bucket, &grant.key));
        times.same_item.extend(beside.map(|it| (grant.id, it.id)));
        for other in editing().filter(|it| times.same_item.contains(&(grant.id, it.id))) {
            let files = view.objects.iter().filter(|(name, _)| covers(grant, name));
            times
                .editable
                .extend(files.map(|(_, versions)| (versions[0].object.version, other.id)));
        }
    }
}

pub(super) fn check(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, times, command, .. } = change;
    for (place @ (user, name), found) in &after.seen.versions {
        let was_shared = |version: u64| {
            let mut grants = after.path_grants.values().filter(|it| after.receives(user, it));
            version == after.versions(name)[0].object.version
                || grants.any(|it| times.editable.contains(&(version, it.id)))
        };
        // A recovery applies commands that the oracle does not see.
        if !after.is_recovered && !found.iter().copied().all(was_shared) {
            return Err(format!("{user} sees a private version of {name:?} among {found:?}"));
        }
        let replaced = before.seen.versions.get(place).and_then(BTreeSet::last);
        if let Some(version) = replaced.filter(|_| before.root(name).is_some())
            && after.version(name, *version).is_some()
            && !found.contains(version)
        {
            return Err(format!("{user} cannot restore version {version} of {name:?}"));
        }
    }
    for (entry @ (user, id), is_searched) in &after.seen.hidden {
        let is_requested = command.actor.user() == Some(user)
            && command.op == PathGrantOp::Hide { id: *id, is_hidden: true }.into();
        if *is_searched || !(is_requested || before.seen.hidden.contains_key(entry)) {
            return Err(format!("share {id} is not hidden as {user} asked"));
        }
    }
    Ok(())
}

/// Returns the giver and the bucket of each share and link.
pub(in crate::scenario::storage) fn given(
    view: &View,
) -> impl Iterator<Item = (&UserName, &BucketName)> {
    let links = view.shares.values().map(|it| (&it.creator, &it.bucket));
    view.path_grants.values().map(|it| (&it.giver, &it.bucket)).chain(links)
}

/// Returns what a handover must pass on, in order. The view has no quota charges.
pub(in crate::scenario::storage) fn held_by(view: &View, user: &UserName) -> Vec<Holding> {
    let roots: Vec<_> = view.pins.iter().filter(|it| it.user == *user).map(|it| it.root).collect();
    let buckets = view.buckets.iter().filter(|&(name, bucket)| {
        let is_empty_home = view.homes.get(user) == Some(name) && bucket.record.versions == 0;
        (bucket.record.owner == *user && !is_empty_home) || given(view).any(|it| it == (user, name))
    });
    let pins = (!roots.is_empty()).then_some(Holding::Pins(roots));
    pins.into_iter().chain(buckets.map(|(name, _)| Holding::Bucket(name.clone()))).collect()
}

/// Returns the user who leaves and their heir, if the command hands over what is in a bucket.
pub(super) fn parties<'a>(change: &Change<'a>, bucket: &BucketName) -> Option<[&'a UserName; 2]> {
    let Op::Login(LoginOp::Account(AccountOp::HandOver { user, to, holding })) = &change.command.op
    else {
        return None;
    };
    let is_admin = change.command.actor.user().is_none_or(|it| change.before.is_admin(it));
    (is_admin && *holding == Holding::Bucket(bucket.clone())).then_some([user, to])
}

pub(super) fn is_handed_over(change: &Change<'_>, bucket: &BucketName, giver: &UserName) -> bool {
    parties(change, bucket).is_some_and(|parties| parties.contains(&giver))
}

/// A handover changes nobody's access, except that the heir gets the buckets of the user who leaves.
pub(super) fn handovers(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, context, .. } = change;
    for name in before.objects.keys() {
        let Some([leaving, heir]) = parties(change, &name.bucket) else { continue };
        let inherits = before.buckets[&name.bucket].record.owner == *leaving;
        for user in before.users.keys().filter(|it| *it != leaving && !(inherits && *it == heir)) {
            let sender = Sender { user: Some(user), context };
            let access = |it: &View| [it.may_read(sender, name), it.may_write(sender, name, false)];
            if access(before) != access(after) {
                return Err(format!("the access of {user} to {name:?} changed"));
            }
        }
    }
    for link in before.shares.values().filter(|it| parties(change, &it.bucket).is_some()) {
        let needed = Some(link.room().map_or(Access::Read, |_| Access::Write));
        let works = |view: &View| {
            view.shares
                .get(&link.id)
                .is_some_and(|it| view.granted(&it.creator, &it.bucket) >= needed)
        };
        if works(before) != works(after) {
            return Err(format!("{link:?} stopped or resumed"));
        }
    }
    Ok(())
}
