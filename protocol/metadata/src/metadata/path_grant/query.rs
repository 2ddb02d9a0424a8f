//! Reads of the path grant table. Every function fails only if the state cannot be read.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::limits::{
    BUCKET_PATH_GRANTS_MAX, GIVEN_PATH_GRANTS_MAX, RECEIVED_PATH_GRANTS_MAX,
};

use super::key_set::KeySet;
use super::rows::{self, GrantPair, SharedPath};
use super::{GrantState, PathGrant, Received, Recipient, names};
use crate::metadata::access::Access;
use crate::metadata::accounts::query::groups_of;
use crate::metadata::files::desktop_trash;
use crate::metadata::name::{BucketName, ObjectKey, UserName};
use crate::metadata::policy::{Action, Operation, Rights};
use crate::metadata::principal::Principal;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::Bucket;
use crate::metadata::{query, table};

impl PathGrant {
    /// Returns whether the grant gives access now, apart from the bucket's policy.
    pub fn state(&self, source: &dyn Source) -> Result<GrantState, SourceError> {
        if path_of(source, self)?.absence.is_some() || self.is_trashed(source)? {
            return Ok(GrantState::Missing);
        }
        let access = match query::bucket(source, &self.bucket)? {
            Some(bucket) => giver_access(source, &bucket, &self.giver)?,
            None => None,
        };
        Ok(if access.is_some() { GrantState::Active } else { GrantState::Denied })
    }

    /// Returns whether a desktop's trash has suspended the grant. One that moved there below feature
    /// level 6 is still in its key set, and so still gives access.
    fn is_trashed(&self, source: &dyn Source) -> Result<bool, SourceError> {
        let key = self.key.as_str();
        if !desktop_trash::suspends(source, key)? {
            return Ok(false);
        }
        let enabled = KeySet::load(source, &rows::key_set(&self.bucket, &GrantPair::of(self)))?;
        Ok(enabled.iter().flat_map(KeySet::entries).all(|(other, _)| other != key))
    }
}

/// Returns the most that a user can pass on in a bucket. Cost: no read for its owner.
pub(in crate::metadata) fn giver_access(
    source: &dyn Source,
    bucket: &Bucket,
    giver: &UserName,
) -> Result<Option<Access>, SourceError> {
    if bucket.owner == *giver {
        return Ok(Some(Access::Manage));
    }
    Principal::named(source, giver)?.map_or(Ok(None), |giver| giver.granted(source, bucket))
}

pub(in crate::metadata) fn path_of(
    source: &dyn Source,
    grant: &PathGrant,
) -> Result<SharedPath, SourceError> {
    let row = rows::path(&grant.bucket, grant.key.as_str());
    Ok(table::get(source, &row)?.ok_or_else(|| table::missing(&row))?)
}

/// Returns a grant, without a permission check. Cost: three reads.
pub fn grant(source: &dyn Source, id: u64) -> Result<Option<PathGrant>, SourceError> {
    let Some(grant) = table::get::<PathGrant>(source, &rows::grant(id))? else { return Ok(None) };
    let inherited_origin = table::get(source, &rows::origin(id))?;
    let history_start = table::get(source, &rows::history_start(id))?;
    Ok(Some(PathGrant { inherited_origin, history_start, ..grant }))
}

/// Returns the grants that a user has hidden, by origin.
pub fn hidden(
    source: &dyn Source,
    user: &UserName,
) -> Result<BTreeMap<u64, PathGrant>, SourceError> {
    let mut grants = BTreeMap::new();
    for id in table::get::<Vec<u64>>(source, &rows::hidden_by(user))?.unwrap_or_default() {
        grants.extend(grant(source, id)?.map(|grant| (grant.origin(), grant)));
    }
    Ok(grants)
}

/// Loads the grants that an index refers to.
pub(in crate::metadata) fn load<'a>(
    source: &dyn Source,
    ids: impl IntoIterator<Item = &'a u64>,
) -> Result<Vec<PathGrant>, SourceError> {
    let mut grants = Vec::new();
    for id in ids {
        grants.push(grant(source, *id)?.ok_or_else(|| table::missing(&rows::grant(*id)))?);
    }
    Ok(grants)
}

/// Returns the grants whose keys start with `prefix`, sorted by key, without a permission check.
pub fn below(
    source: &dyn Source,
    bucket: &BucketName,
    prefix: &str,
) -> Result<Vec<PathGrant>, SourceError> {
    let prefix = rows::path(bucket, prefix);
    let paths: Vec<SharedPath> = table::values(source, &prefix, None, BUCKET_PATH_GRANTS_MAX)?;
    load(source, paths.iter().flat_map(|path| &path.ids))
}

/// Returns the grants that a user gave, without a permission check.
pub fn of_giver(source: &dyn Source, giver: &UserName) -> Result<Vec<PathGrant>, SourceError> {
    let mut ids = Vec::new();
    for (key, _) in table::rows(source, &rows::given_by(giver).end(), None, GIVEN_PATH_GRANTS_MAX)?
    {
        ids.push(table::number_in(&key)?);
    }
    load(source, &ids)
}

pub(in crate::metadata) fn of_recipient(
    source: &dyn Source,
    recipient: &Recipient,
) -> Result<Vec<PathGrant>, SourceError> {
    let prefix = rows::named(recipient, "");
    let ids: Vec<u64> = table::values(source, &prefix, None, RECEIVED_PATH_GRANTS_MAX)?;
    load(source, &ids)
}

/// Returns the grants that a user gave, sorted by id. Those in `bucket` include other givers' if the
/// user manages it. A grant follows its file, so it is hidden from a giver who has lost access.
pub fn given(
    source: &dyn Source,
    user: &Principal,
    bucket: Option<&BucketName>,
    key: Option<&ObjectKey>,
) -> Result<Vec<PathGrant>, SourceError> {
    let name = &user.user().name;
    let mut grants = match bucket {
        Some(bucket) => below(source, bucket, key.map_or("", ObjectKey::as_str))?,
        None => of_giver(source, name)?,
    };
    grants.retain(|grant| key.is_none_or(|key| *key == grant.key));
    let mut shown = Vec::new();
    with_rights(source, user, grants, |grant, rights| {
        if rights.base_access() == Some(Access::Manage)
            || (grant.giver == *name && may_open(rights, grant))
        {
            shown.push(grant.clone());
        }
        Ok(())
    })?;
    shown.sort_by_key(|grant| grant.id);
    Ok(shown)
}

/// Returns each file or folder that others share with a user or their groups, sorted by name.
pub fn received(source: &dyn Source, user: &Principal) -> Result<Vec<Received>, SourceError> {
    let mut grants = Vec::new();
    for recipient in recipients_for(source, &user.user().name)? {
        grants.extend(of_recipient(source, &recipient)?);
    }
    grants.retain(|grant| grant.giver != user.user().name);
    grants.sort_by_key(seniority);
    let mut taken = BTreeSet::new();
    let mut name_by_origin = BTreeMap::new();
    for grant in &mut grants {
        if !taken.insert(grant.name.clone()) {
            grant.name = names::numbered(grant);
        }
        let name = name_by_origin.entry(grant.origin()).or_insert_with(|| grant.name.clone());
        grant.name.clone_from(name);
    }
    let mut shown = active(source, user, grants)?;
    shown.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(shown)
}

/// Returns the entry of [`received`] with this name. A numbered name stays valid after the plain
/// one has become free. Cost: a few reads, and two for each of the user's groups.
pub fn received_named(
    source: &dyn Source,
    user: &Principal,
    name: &str,
) -> Result<Option<Received>, SourceError> {
    let recipients = recipients_for(source, &user.user().name)?;
    let stored_as = |name: &str| -> Result<Vec<PathGrant>, SourceError> {
        let mut grants = Vec::new();
        for recipient in &recipients {
            let id: Option<u64> = table::get(source, &rows::named(recipient, name))?;
            grants.extend(load(source, id.iter())?);
        }
        grants.retain(|grant| grant.giver != user.user().name);
        Ok(grants)
    };
    // Each grant of the item is stored under either its plain or its numbered name.
    let mut grants = stored_as(name)?;
    if let Some(plain) = names::without_number(name) {
        grants.extend(stored_as(&plain)?);
        grants.retain(|grant| names::numbered(grant) == name);
    } else if let Some(first) = grants.iter().min_by_key(|grant| seniority(grant)).cloned() {
        grants.extend(stored_as(&names::numbered(&first))?);
        grants.retain(|grant| grant.origin() == first.origin());
    }
    let named = grants.into_iter().map(|grant| PathGrant { name: name.to_owned(), ..grant });
    Ok(active(source, user, named.collect())?.pop())
}

/// Orders the grants that have one name, so that a rename cannot take the name of another share.
const fn seniority(grant: &PathGrant) -> (u64, u64) {
    (grant.named_at, grant.id)
}

/// Returns the ids of the grants in a bucket to a user or their groups.
pub(in crate::metadata) fn received_ids(
    source: &dyn Source,
    user: &UserName,
    bucket: &BucketName,
) -> Result<BTreeSet<u64>, SourceError> {
    let mut ids = BTreeSet::new();
    for recipient in recipients_for(source, user)? {
        let grants = of_recipient(source, &recipient)?;
        ids.extend(grants.iter().filter(|grant| grant.bucket == *bucket).map(|grant| grant.id));
    }
    Ok(ids)
}

pub(in crate::metadata) fn recipients_for(
    source: &dyn Source,
    name: &UserName,
) -> Result<Vec<Recipient>, SourceError> {
    let groups = groups_of(source, name)?.into_iter().map(Recipient::Group);
    Ok(groups.chain([Recipient::User(name.clone())]).collect())
}

/// Returns one entry for the active grants of each origin.
fn active(
    source: &dyn Source,
    user: &Principal,
    grants: Vec<PathGrant>,
) -> Result<Vec<Received>, SourceError> {
    let mut shown = Vec::new();
    with_rights(source, user, grants, |grant, rights| {
        let SharedPath { absence, departure, .. } = path_of(source, grant)?;
        if absence.is_none()
            && !grant.is_trashed(source)?
            && may_open(rights, grant)
            && let Some(limit) = giver_access(source, rights.bucket(), &grant.giver)?
        {
            let grant = PathGrant { access: grant.access.min(limit), ..grant.clone() };
            shown.push(Received { name: grant.name.clone(), grant, departure });
        }
        Ok(())
    })?;
    shown.sort_by_key(|it| (it.grant.origin(), it.grant.recipient.user().is_none(), it.grant.id));
    shown.dedup_by(|other, kept| {
        let is_same = other.grant.origin() == kept.grant.origin();
        if is_same {
            kept.grant.access = kept.grant.access.max(other.grant.access);
        }
        is_same
    });
    Ok(shown)
}

fn may_open(rights: &Rights, grant: &PathGrant) -> bool {
    let key = grant.key.as_str();
    rights.allows(&match grant.is_folder() {
        true => Operation::listing(Action::ListBucket, key, Some("/")),
        false => Operation::on_object(Action::GetObject, key).preliminary(),
    })
}

/// Visits each grant with the user's rights in its bucket, which are loaded once for each bucket.
fn with_rights(
    source: &dyn Source,
    user: &Principal,
    mut grants: Vec<PathGrant>,
    mut visit: impl FnMut(&PathGrant, &Rights) -> Result<(), SourceError>,
) -> Result<(), SourceError> {
    grants.sort_by(|left, right| left.bucket.cmp(&right.bucket));
    for in_bucket in grants.chunk_by(|left, right| left.bucket == right.bucket) {
        if let Some(rights) = user.rights(source, &in_bucket[0].bucket)? {
            in_bucket.iter().try_for_each(|grant| visit(grant, &rights))?;
        }
    }
    Ok(())
}
