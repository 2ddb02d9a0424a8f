//! Adds and removes path grants together with their indexes, counters and key sets.

use std::collections::BTreeMap;

use protocol_base::limits::{
    BUCKET_PATH_GRANTS_MAX, GIVEN_PATH_GRANTS_MAX, GRANT_PAIRS_MAX, RECEIVED_PATH_GRANTS_MAX,
};

use crate::metadata::access::Access;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::files::desktop_trash;
use crate::metadata::name::UserName;
use crate::metadata::path_grant::key_set::KeySet;
use crate::metadata::path_grant::rows::{self, GrantPair, PairCounts};
use crate::metadata::path_grant::{PathGrant, Recipient, names, query};
use crate::metadata::share::ShareRefusal;

/// Rejects a command that would raise a count above its limit.
pub(super) fn check_count(what: &str, count: usize, limit: usize) -> Result<(), ShareRefusal> {
    if count <= limit {
        return Ok(());
    }
    Err(ShareRefusal::TooManyGrants { what: what.to_owned(), limit: limit as u64 })
}

impl Step<'_> {
    /// Derives the name of a grant from its key. The grant must not be stored.
    pub(super) fn with_free_name(&self, grant: PathGrant) -> Result<PathGrant, Stop> {
        let numbered = names::numbered(&grant);
        let name = match names::plain(grant.key.as_str()) {
            // A move that keeps the last component keeps the name.
            _ if grant.name == numbered => numbered,
            Some(plain) if !self.draft_has(&rows::named(&grant.recipient, plain))? => {
                plain.to_owned()
            }
            Some(_) | None => numbered,
        };
        let named_at = if name == grant.name { grant.named_at } else { self.index };
        Ok(PathGrant { name, named_at, ..grant })
    }

    /// Stores a grant. The caller adds it to its path's row, and enables it.
    pub(super) fn insert_path_grant(&mut self, grant: &PathGrant) -> Result<(), Stop> {
        let PathGrant { id, bucket, recipient, giver, name, .. } = grant;
        for (what, row, limit) in [
            ("shares in this bucket", rows::bucket_count(bucket), BUCKET_PATH_GRANTS_MAX),
            ("shares by this user", rows::giver_count(giver), GIVEN_PATH_GRANTS_MAX),
            (
                "shares with this recipient",
                rows::recipient_count(recipient),
                RECEIVED_PATH_GRANTS_MAX,
            ),
        ] {
            check_count(what, self.increment(row)?, limit)?;
        }
        let row = rows::pairs(bucket, recipient.user());
        let mut pairs = self.get::<PairCounts>(&row)?.unwrap_or_default();
        *pairs.entry(GrantPair::of(grant)).or_default() += 1;
        let what = match recipient {
            Recipient::User(_) => "users who share with this user in this bucket",
            Recipient::Group(_) => "combinations of a sharing user and a group in this bucket",
        };
        check_count(what, pairs.len(), GRANT_PAIRS_MAX)?;
        self.set(row, &pairs)?;
        self.set(rows::named(recipient, name), id)?;
        self.set_flag(rows::given_by(giver).number(*id).end());
        if let Some(origin) = &grant.inherited_origin {
            self.set(rows::origin(*id), origin)?;
        }
        if let Some(start) = &grant.history_start {
            self.set(rows::history_start(*id), start)?;
        }
        Ok(self.set(rows::grant(*id), grant)?)
    }

    /// Makes `giver` the giver of all grants that one user gave in one bucket, with at most the
    /// access `limit`. Their ids, names and histories stay.
    pub(crate) fn pass_path_grants(
        &mut self,
        grants: Vec<PathGrant>,
        giver: &UserName,
        limit: Access,
    ) -> Result<(), Stop> {
        self.disable_path_grants(&grants)?;
        let pairs: BTreeMap<_, _> =
            grants.iter().map(|it| (GrantPair::of(it), &it.bucket)).collect();
        for (pair, bucket) in pairs {
            let row = rows::pairs(bucket, pair.recipient.user());
            let mut counts = self.get::<PairCounts>(&row)?.unwrap_or_default();
            let count = counts.remove(&pair).unwrap_or(0);
            *counts.entry(GrantPair { giver: giver.clone(), ..pair }).or_default() += count;
            self.set(row, &counts)?;
        }
        let mut present = Vec::new();
        for old in grants {
            self.delete(rows::given_by(&old.giver).number(old.id).end());
            self.decrement(rows::giver_count(&old.giver))?;
            self.set_flag(rows::given_by(giver).number(old.id).end());
            let count = self.increment(rows::giver_count(giver))?;
            check_count(&format!("shares by {giver}"), count, GIVEN_PATH_GRANTS_MAX)?;
            let grant = PathGrant { giver: giver.clone(), access: old.access.min(limit), ..old };
            self.set(rows::grant(grant.id), &grant)?;
            if query::path_of(&self.draft, &grant)?.absence.is_none() {
                present.push(grant);
            }
        }
        self.enable_path_grants(&present)
    }

    /// Removes grants from every row, and the row of each path that has no others.
    pub(crate) fn remove_path_grants(&mut self, grants: &[PathGrant]) -> Result<(), Stop> {
        for grant in grants {
            let PathGrant { id, bucket, key, recipient, giver, name, .. } = grant;
            self.delete(rows::grant(*id));
            if grant.inherited_origin.is_some() {
                self.delete(rows::origin(*id));
            }
            if grant.history_start.is_some() {
                self.delete(rows::history_start(*id));
            }
            self.delete(rows::named(recipient, name));
            self.delete(rows::given_by(giver).number(*id).end());
            self.decrement(rows::bucket_count(bucket))?;
            self.decrement(rows::giver_count(giver))?;
            self.decrement(rows::recipient_count(recipient))?;

            let row = rows::pairs(bucket, recipient.user());
            let mut pairs = self.get::<PairCounts>(&row)?.unwrap_or_default();
            if let Some((pair, count @ 2..)) = pairs.remove_entry(&GrantPair::of(grant)) {
                pairs.insert(pair, count - 1);
            }
            self.set_unless_empty(row, &pairs, pairs.is_empty())?;

            let mut path = query::path_of(&self.draft, grant)?;
            path.ids.remove(id);
            if path.ids.is_empty() {
                self.drop_grant_successor(bucket, &mut path.departure);
            }
            self.set_unless_empty(rows::path(bucket, key.as_str()), &path, path.ids.is_empty())?;
        }
        self.disable_path_grants(grants)
    }

    /// Makes the permission check apply these grants, except those in a desktop's trash.
    pub(super) fn enable_path_grants(&mut self, grants: &[PathGrant]) -> Result<(), Stop> {
        self.update_key_sets(grants, |grant| Some(grant.access))
    }

    pub(super) fn disable_path_grants(&mut self, grants: &[PathGrant]) -> Result<(), Stop> {
        self.update_key_sets(grants, |_| None)
    }

    /// A key set can be large, so each is rewritten once for all its grants.
    fn update_key_sets(
        &mut self,
        grants: &[PathGrant],
        access_of: fn(&PathGrant) -> Option<Access>,
    ) -> Result<(), Stop> {
        let mut by_row: BTreeMap<Vec<u8>, Vec<&PathGrant>> = BTreeMap::new();
        for grant in grants {
            let row = rows::key_set(&grant.bucket, &GrantPair::of(grant));
            by_row.entry(row).or_default().push(grant);
        }
        for (row, changed) in by_row {
            let stored = KeySet::load(&self.draft, &row)?;
            let mut keys: BTreeMap<&str, Access> =
                stored.iter().flat_map(KeySet::entries).collect();
            for grant in changed {
                let is_trashed = desktop_trash::suspends(&self.draft, grant.key.as_str())?;
                match access_of(grant).filter(|_| !is_trashed) {
                    Some(access) => keys.insert(grant.key.as_str(), access),
                    None => keys.remove(grant.key.as_str()),
                };
            }
            match keys.is_empty() {
                true => self.delete(row),
                false => self.draft.put(row, KeySet::encode(&keys)),
            }
        }
        Ok(())
    }
}
