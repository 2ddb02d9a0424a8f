//! Counts references to uploads, and manages the sessions and leases that protect uncommitted ones.
//!
//! A dead upload can never be referenced again. The first reference needs an open session or the
//! upload's own lease, and later ones need its row in the upload table. Sessions are numbered by
//! log index, so a closed one never reopens. An upload that is purged while its session is open
//! leaves a tombstone until the session closes.

use protocol_base::limits::MEMBER_SESSIONS_MAX;
use protocol_base::{Cid, OwnerId};

use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::class::UploadForm;
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::keys;
use crate::metadata::lease::LeaseId;
use crate::metadata::name::UserName;
use crate::metadata::outcome::Outcome;
use crate::metadata::query;
use crate::metadata::refusal::Refusal;
use crate::metadata::table::{self, session_of};
use crate::metadata::value::{Due, Lease, Member, Session, Upload};

/// When an upload dies after losing its last reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    /// After the grace period, counted from now.
    AfterGrace,
    /// Now, unless the grace period of another reference is still running.
    Now,
}

impl Step<'_> {
    // ---- References ------------------------------------------------------------------------

    /// Rejects an upload whose blocks may have been freed.
    pub(crate) fn check_upload(&self, upload: OwnerId) -> Result<(), Stop> {
        match query::liveness(&self.draft, upload)? {
            query::Liveness::Referenced | query::Liveness::Open => Ok(()),
            query::Liveness::NotOpened | query::Liveness::Dead => {
                Err(Refusal::UploadExpired { upload }.into())
            }
        }
    }

    /// Adds a reference to an upload.
    pub(super) fn add_reference(&mut self, id: OwnerId, root: Cid, size: u64) -> Result<(), Stop> {
        let known: Option<Upload> = self.get(&keys::upload(id))?;
        let mut upload = known.unwrap_or(Upload { root, size, count: 0 });
        if upload.root != root || upload.size != size {
            let Upload { root, size, .. } = upload;
            return Err(Refusal::UploadMismatch { upload: id, root, size }.into());
        }
        if upload.count == 0 {
            self.remove_due(&Due::Upload(id))?;
        }
        upload.count += 1;
        Ok(self.set(keys::upload(id), &upload)?)
    }

    /// Removes a reference to an upload.
    pub(super) fn remove_reference(&mut self, id: OwnerId, release: Release) -> Result<(), Stop> {
        let Some(mut upload) = self.get::<Upload>(&keys::upload(id))? else { return Ok(()) };
        upload.count = upload.count.saturating_sub(1);
        let due = Due::Upload(id);
        // From level 3 each removed reference starts a grace period, and the latest end applies.
        let tracks_each = self.level()? >= feature::DATA_SAFETY;
        let pending = if tracks_each { self.due_at(&due)? } else { None };
        if upload.count == 0 && release == Release::Now && pending.is_none() {
            return self.purge_upload(id);
        }
        self.set(keys::upload(id), &upload)?;
        if release == Release::AfterGrace && (upload.count == 0 || tracks_each) {
            let end = self.grace_end()?;
            self.add_due(due, pending.map_or(end, |pending| pending.max(end)))?;
        }
        Ok(())
    }

    /// Removes an unreferenced upload and ensures that it can never be referenced again.
    pub(super) fn purge_upload(&mut self, id: OwnerId) -> Result<(), Stop> {
        self.delete(keys::upload(id));
        if self.draft_has(&keys::manifest(id))? {
            self.delete(keys::manifest(id));
        }
        self.set_form(id, &UploadForm::default())?;
        self.end_lease(&LeaseId::Upload(id))?;
        if self.get::<Session>(&keys::session(session_of(id)))?.is_some() {
            self.set_flag(keys::tombstone(id));
        }
        self.effect(Effect::UploadDead { upload: id });
        Ok(())
    }

    // ---- Sessions --------------------------------------------------------------------------

    pub(crate) fn open_session(&mut self, raft_id: u64, ttl_ms: u64) -> Result<Outcome, Stop> {
        self.require_admin()?;
        if self.get::<Member>(&keys::member(raft_id))?.is_none() {
            return Err(Refusal::NoMember { raft_id }.into());
        }
        let mut sessions: Vec<u64> = self.get(&keys::member_sessions(raft_id))?.unwrap_or_default();
        if sessions.len() >= MEMBER_SESSIONS_MAX {
            // A daemon never holds more sessions than this, so the oldest belongs to a dead
            // process.
            let oldest = sessions.remove(0);
            self.close_session(oldest)?;
        }
        let session = self.index;
        self.create_lease(LeaseId::Session(session), ttl_ms)?;
        self.set(keys::session(session), &Session { raft_id })?;
        sessions.push(session);
        self.set(keys::member_sessions(raft_id), &sessions)?;
        let mut totals = self.totals()?;
        totals.session_last = session;
        self.set_totals(&totals)?;
        Ok(Outcome::SessionOpened { session })
    }

    pub(crate) fn renew_session(&mut self, session: u64) -> Result<Outcome, Stop> {
        self.require_admin()?;
        self.renew_lease(&LeaseId::Session(session), None)
    }

    pub(crate) fn apply_close_session(&mut self, session: u64) -> Result<Outcome, Stop> {
        self.require_admin()?;
        self.close_session(session)?;
        Ok(Outcome::Done)
    }

    /// Closes a session. Its uploads that have neither a reference nor a lease are then dead.
    pub(crate) fn close_session(&mut self, session: u64) -> Result<(), Stop> {
        let Some(Session { raft_id }) = self.get(&keys::session(session))? else { return Ok(()) };
        self.delete(keys::session(session));
        self.end_lease(&LeaseId::Session(session))?;
        let mut sessions: Vec<u64> = self.get(&keys::member_sessions(raft_id))?.unwrap_or_default();
        sessions.retain(|other| *other != session);
        if sessions.is_empty() {
            self.delete(keys::member_sessions(raft_id));
        } else {
            self.set(keys::member_sessions(raft_id), &sessions)?;
        }
        // A closed session makes its tombstones redundant.
        if !table::rows(&self.draft, &keys::tombstones_of(session).end(), None, 1)?.is_empty() {
            self.add_due(Due::Session(session), self.cluster_time())?;
        }
        self.effect(Effect::SessionClosed { session });
        Ok(())
    }

    // ---- Multi-request uploads -------------------------------------------------------------

    pub(crate) fn begin_upload(&mut self, upload: OwnerId, ttl_ms: u64) -> Result<Outcome, Stop> {
        let id = LeaseId::Upload(upload);
        if self.get::<Lease>(&keys::lease(&id))?.is_some() {
            return self.renew_upload_lease(&id, upload);
        }
        let is_open = self.get::<Session>(&keys::session(session_of(upload)))?.is_some();
        if !is_open || self.draft_has(&keys::tombstone(upload))? {
            return Err(Refusal::UploadExpired { upload }.into());
        }
        self.create_lease(id, ttl_ms)?;
        Ok(Outcome::Leased { renewed_index: self.index })
    }

    pub(crate) fn renew_upload(&mut self, upload: OwnerId) -> Result<Outcome, Stop> {
        self.renew_upload_lease(&LeaseId::Upload(upload), upload)
    }

    fn renew_upload_lease(&mut self, id: &LeaseId, upload: OwnerId) -> Result<Outcome, Stop> {
        let lease: Option<Lease> = self.get(&keys::lease(id))?;
        let lease = lease.ok_or(Refusal::UploadExpired { upload })?;
        // Not even an administrator may renew it: a renewal implies that the lease's user still
        // exists.
        if query::is_orphaned(&self.draft, &lease)? {
            return Err(Refusal::UploadExpired { upload }.into());
        }
        if let Some(user) = &lease.user {
            self.require_uploader(user, upload)?;
        }
        self.renew_lease(id, None)
    }

    /// Refuses another user's upload. A restricted user does not learn whose it is.
    fn require_uploader(&self, user: &UserName, upload: OwnerId) -> Result<(), Stop> {
        if self.is_restricted() && self.user() != Some(user) {
            return Err(Refusal::UploadExpired { upload }.into());
        }
        self.require_self(user)
    }

    pub(crate) fn apply_end_upload(&mut self, upload: OwnerId) -> Result<Outcome, Stop> {
        let lease: Option<Lease> = self.get(&keys::lease(&LeaseId::Upload(upload)))?;
        // Only a peer may end an upload that has no lease, because nothing records its user.
        let may_discard = lease.is_some() || self.user().is_none();
        if let Some(user) = lease.and_then(|lease| lease.user) {
            self.require_uploader(&user, upload)?;
        }
        self.end_upload(upload)?;
        // Otherwise the session would keep the blocks until its other uploads have finished.
        if may_discard
            && query::level(&self.draft)? >= feature::DATA_SAFETY
            && query::liveness(&self.draft, upload)? == query::Liveness::Open
        {
            self.purge_upload(upload)?;
        }
        Ok(Outcome::Done)
    }

    pub(crate) fn end_upload(&mut self, upload: OwnerId) -> Result<(), Stop> {
        let ended = self.end_lease(&LeaseId::Upload(upload))?;
        if ended && query::liveness(&self.draft, upload)? == query::Liveness::Dead {
            self.effect(Effect::UploadDead { upload });
        }
        Ok(())
    }
}
