//! Decides whether an upload's blocks may be freed, and who owns a multi-request upload.

use protocol_base::OwnerId;
use protocol_base::invariant::{BrokenInvariant, guard};

use crate::metadata::actor::Actor;
use crate::metadata::keys;
use crate::metadata::lease::LeaseId;
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::table::{self, session_of};
use crate::metadata::value::{Lease, Totals};

/// Whether an upload's blocks must be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadState {
    /// Keep them: the upload is referenced or within its grace period.
    Referenced,
    /// Keep them: the upload may still be committed.
    InProgress,
    /// Free them: no peer can ever reference the upload again.
    Dead,
}

/// [`UploadState`] in more detail, regardless of whether garbage collection is paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::metadata) enum Liveness {
    /// The upload has a row in the upload table.
    Referenced,
    /// Its session is open or it has its own lease.
    Open,
    /// This replica has not seen its session open, perhaps because it lags.
    NotOpened,
    /// The upload is unreferenced and can never be referenced again.
    Dead,
}

/// Returns whether an upload's blocks must be kept. Cost: at most six reads.
///
/// `Dead` is final, because:
/// - A reference needs the upload's row, or else an open session or a lease and no tombstone.
/// - A closed session never reopens, since sessions are numbered by log index.
/// - An upload's lease can begin only while its session is open.
/// - A purge ends the lease, and leaves a tombstone if the session is open.
/// - A lagging replica treats a session above its last one as not yet opened, never as closed.
///
/// While garbage collection is paused, dead uploads are reported as in progress.
pub fn upload_state(source: &dyn Source, upload: OwnerId) -> Result<UploadState, SourceError> {
    Ok(match liveness(source, upload)? {
        Liveness::Referenced => UploadState::Referenced,
        Liveness::Open | Liveness::NotOpened => UploadState::InProgress,
        Liveness::Dead if super::gc_paused(source)? => UploadState::InProgress,
        Liveness::Dead => UploadState::Dead,
    })
}

/// Asserts, from the rows themselves, that garbage collection may free these uploads' blocks.
/// Cost: up to four reads for each.
pub fn guard_collection(
    source: &dyn Source,
    uploads: &[OwnerId],
) -> Result<Result<(), BrokenInvariant>, SourceError> {
    let has = |key: Vec<u8>| source.get(&key).map(|value| value.is_some());
    let (mut is_referenced, mut is_open) = (false, false);
    for &upload in uploads {
        is_referenced |= has(keys::upload(upload))?;
        is_open |= !has(keys::tombstone(upload))?
            && (has(keys::lease(&LeaseId::Upload(upload)))?
                || has(keys::session(session_of(upload)))?);
    }
    let is_paused = !uploads.is_empty() && super::gc_paused(source)?;
    Ok(guard(!is_referenced, "a collected upload has no version, pin or part")
        .and(guard(!is_open, "a collected upload has ended"))
        .and(guard(!is_paused, "nothing is collected while collection is paused")))
}

/// Returns whether a multi-request upload is in progress and belongs to `actor`, rather than to a
/// removed user of the same name. Cost: at most three reads.
pub fn is_upload_of(
    source: &dyn Source,
    upload: OwnerId,
    actor: &Actor,
) -> Result<bool, SourceError> {
    let lease: Option<Lease> = table::get(source, &keys::lease(&LeaseId::Upload(upload)))?;
    let Some(lease) = lease.filter(|lease| lease.user.as_ref() == actor.user()) else {
        return Ok(false);
    };
    Ok(!is_orphaned(source, &lease)?)
}

/// Returns whether a lease's user was removed, even if a new user has the same name.
///
/// An orphaned lease is never renewed, so its last renewal precedes the new user's creation in the
/// log. A user without a creation index predates that record and owns every lease under the name.
pub(in crate::metadata) fn is_orphaned(
    source: &dyn Source,
    lease: &Lease,
) -> Result<bool, ApplyError> {
    let Some(user) = &lease.user else { return Ok(false) };
    if source.get(&keys::user(user))?.is_none() {
        return Ok(true);
    }
    let created: Option<u64> = table::get(source, &keys::user_created(user))?;
    Ok(created.is_some_and(|created| created > lease.renewed_index))
}

pub(in crate::metadata) fn liveness(
    source: &dyn Source,
    upload: OwnerId,
) -> Result<Liveness, ApplyError> {
    let has = |key: Vec<u8>| source.get(&key).map(|value| value.is_some());
    let session = session_of(upload);
    if has(keys::upload(upload))? {
        return Ok(Liveness::Referenced);
    }
    if has(keys::tombstone(upload))? {
        return Ok(Liveness::Dead);
    }
    if has(keys::lease(&LeaseId::Upload(upload)))? || has(keys::session(session))? {
        return Ok(Liveness::Open);
    }
    let totals: Totals = table::get(source, keys::TOTALS)?.unwrap_or_default();
    // Session 0 never exists. It marks block owners that are not uploads: repairs, and blocks
    // recovered after an index was lost.
    if session == 0 || session > totals.session_last {
        return Ok(Liveness::NotOpened);
    }
    Ok(Liveness::Dead)
}
