//! Moves the copies of an exact follow to the trash, and counts them.

use protocol_base::limits::NEW_TRASH_MS;

use crate::metadata::actor::Actor;
use crate::metadata::apply::objects::object::check;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::follows::{Exactness, Removal, keys, query};
use crate::metadata::name::ObjectName;
use crate::metadata::outcome::Outcome;
use crate::metadata::precondition::{Precondition, Tag};
use crate::metadata::trash;
use crate::metadata::value::Due;

impl Step<'_> {
    fn exactness(&self, id: u64) -> Result<Exactness, Stop> {
        query::exactness(&self.draft, id)?
            .ok_or_else(|| invalid("the follow does not delete files"))
    }

    pub(super) fn confirm_removals(&mut self, id: u64, confirmed: u64) -> Result<(), Stop> {
        self.exactness(id)?;
        let exactness = Exactness { since: self.at, deleted: 0, confirmed };
        Ok(self.set(keys::exactness(id), &exactness)?)
    }

    pub(super) fn trash_followed_copy(
        &mut self,
        id: u64,
        name: &ObjectName,
        version: u64,
        reason: Removal,
    ) -> Result<Outcome, Stop> {
        if self.user().is_some() {
            return Err(invalid("only a peer can delete the copies of a follow"));
        }
        let ObjectName { bucket, key } = name;
        let follow = self.managed_follow(id)?;
        let mut exactness = self.exactness(id)?;
        let current = self.current(bucket, key)?;
        check(&Precondition::is(Tag::Version(version)), current.as_ref())?;
        let record = query::record(&self.draft, name)?.filter(|it| it.follow == id);
        let record = record.ok_or_else(|| invalid("a follow deletes only its own copies"))?;
        self.require_kept_versions(bucket)?;
        if !exactness.is_running(self.at) {
            exactness = Exactness { since: self.at, ..Exactness::default() };
        }
        match reason {
            Removal::Renamed => {}
            Removal::Deleted => exactness.deleted += 1,
            Removal::Confirmed => {
                let left = exactness.confirmed.checked_sub(1);
                exactness.confirmed = left.ok_or_else(|| invalid("the confirmation has ended"))?;
            }
        }
        self.set(keys::exactness(id), &exactness)?;
        self.authenticate(&Actor::User(follow.user))?;
        let outcome = self.delete_object(bucket, key, &Precondition::is(Tag::Root(record.root)))?;
        // Such a bucket would purge the copy after the grace period, which nobody chose as a trash.
        if trash::lacks_period(&self.draft, bucket)?
            && let Some(purge) = trash::deadline(&self.draft, bucket, key)?
        {
            let due = Due::Object { bucket: bucket.clone(), key: key.clone() };
            self.add_due(due, purge.max(self.cluster_time().after_millis(NEW_TRASH_MS)))?;
        }
        Ok(outcome)
    }
}
