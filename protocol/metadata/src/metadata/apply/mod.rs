//! Applies one Raft command to the state. The result depends only on the log entry, its index and
//! the state.
//!
//! A command runs in its own draft, which is discarded if the command is rejected. The response is
//! stored for [`REQUESTS_REMEMBERED`] log entries, so that a client can safely retry.

mod accounts;
mod cluster;
mod federation;
mod objects;
mod sharing;
mod step;

use std::sync::Arc;

use protocol_base::limits::REQUESTS_REMEMBERED;

use super::clock::ClockReading;
use super::command::{Command, Op, RequestId};
use super::command_rules::Audit;
use super::keys;
use super::log_entry::StampedCommand;
use super::outcome::{Outcome, decode_answer, encode_answer};
use super::policy::RequestContext;
use super::precondition::Precondition;
use super::refusal::Refusal;
use super::s3::{Attributes, S3Op};
use super::source::{ApplyError, Draft, Source};
use super::table::corrupt;
use objects::events::Cause;
use step::{Step, Stop, invalid};

pub use accounts::users::may_write;
pub use objects::object::check;
pub use objects::room::check_room;

/// Applies a command, and returns its outcome or the reason for rejecting it.
///
/// `index` is its Raft log index, which must exceed that of every earlier command. A request that
/// was applied within the last [`REQUESTS_REMEMBERED`] entries returns its stored response. A
/// rejected command only stores its response. Cost: a bounded number of reads, a few dozen for most
/// commands.
///
/// # Errors
/// [`ApplyError`] if the state cannot be read. The caller must then discard the draft and stop.
pub fn apply<S: Source + ?Sized>(
    draft: &mut Draft<'_, S>,
    index: u64,
    command: &Command,
) -> Result<Result<Outcome, Refusal>, ApplyError> {
    apply_at(draft, index, command, None, None)
}

/// Like [`apply`], but first advances cluster time by the entry's clock reading.
pub fn apply_stamped<S: Source + ?Sized>(
    draft: &mut Draft<'_, S>,
    index: u64,
    entry: &StampedCommand,
) -> Result<Result<Outcome, Refusal>, ApplyError> {
    apply_at(draft, index, &entry.command, entry.reading, entry.client.as_ref())
}

fn apply_at<S: Source + ?Sized>(
    draft: &mut Draft<'_, S>,
    index: u64,
    command: &Command,
    reading: Option<ClockReading>,
    client: Option<&RequestContext>,
) -> Result<Result<Outcome, Refusal>, ApplyError> {
    if let Some(answer) = recall(draft, command.request)? {
        return Ok(answer);
    }
    let mut tick = Step::new(draft, index, command.at);
    tick.advance_clock(reading, &command.op)?;
    let at = tick.at;
    let clock = tick.clock;
    let parts = tick.draft.into_parts();
    draft.absorb(parts);

    let mut step = Step::new(draft, index, at);
    step.clock = clock;
    step.client = Arc::new(client.cloned().unwrap_or_default());
    let answer = match step.run(command) {
        Ok(outcome) => {
            let parts = step.draft.into_parts();
            draft.absorb(parts);
            Ok(outcome)
        }
        Err(Stop::Refused(refusal)) => Err(refusal),
        Err(Stop::Failed(error)) => return Err(error),
    };
    store_response(draft, index, command.request, &answer)?;
    Ok(answer)
}

/// Returns the stored response to a request from the last [`REQUESTS_REMEMBERED`] log entries.
pub fn recall(
    source: &dyn Source,
    request: RequestId,
) -> Result<Option<Result<Outcome, Refusal>>, ApplyError> {
    let key = keys::request(&request.0);
    let answer = source.get(&key)?;
    answer.map(|bytes| decode_answer(&bytes).map_err(|error| corrupt(&key, &error))).transpose()
}

/// Stores a response in a ring of [`REQUESTS_REMEMBERED`] slots, and evicts the slot's previous
/// one.
fn store_response<S: Source + ?Sized>(
    draft: &mut Draft<'_, S>,
    index: u64,
    request: RequestId,
    answer: &Result<Outcome, Refusal>,
) -> Result<(), ApplyError> {
    let slot = keys::request_slot(index % REQUESTS_REMEMBERED);
    if let Some(old) = draft.get(&slot)?
        && let Ok(old) = <[u8; 16]>::try_from(&old[..])
    {
        draft.delete(keys::request(&old));
    }
    let key = keys::request(&request.0);
    let bytes = encode_answer(answer).map_err(|error| corrupt(&key, &error))?;
    draft.put(key, bytes);
    draft.put(slot, request.0.to_vec());
    Ok(())
}

/// Returns whether a command is an S3 request on an object. Only those can be anonymous, or be
/// allowed by an ACL.
const fn is_s3_write(op: &Op) -> bool {
    matches!(
        op,
        Op::S3(
            S3Op::Put(_)
                | S3Op::Delete { .. }
                | S3Op::SetVersion { .. }
                | S3Op::CreateMultipart { .. }
                | S3Op::PutPart { .. }
                | S3Op::AbortMultipart { .. }
        )
    )
}

impl Step<'_> {
    fn run(&mut self, command: &Command) -> Result<Outcome, Stop> {
        if matches!(command.op, Op::Found { .. }) {
            return self.create_cluster(&command.op);
        }
        self.is_s3 = is_s3_write(&command.op);
        self.authenticate(&command.actor)?;
        if let Op::Folder(op) = &command.op {
            // The command for each file has settled its own effects.
            return self.folder(command.request, op);
        }
        self.execute(command)
    }

    /// Runs a command whose actor is authenticated.
    fn execute(&mut self, command: &Command) -> Result<Outcome, Stop> {
        self.cause = Cause::of(&command.op);
        self.save.keeps_publication = self.saves_publication(&command.op)?;
        let outcome = self.dispatch_saving(command)?;
        self.settle_publication(&command.op)?;
        self.settle_readers(&command.op)?;
        self.settle_names(&command.op)?;
        self.settle_history()?;
        self.settle_quotas(Some(&command.op))?;
        // Only the last step of a bucket's removal is audited.
        let is_partial =
            matches!((&command.op, &outcome), (Op::RemoveBucket { .. }, Outcome::Purged { .. }));
        if command.op.audit() == Audit::Verbatim && !is_partial {
            self.audit(command.op.clone())?;
        }
        Ok(outcome)
    }

    fn dispatch(&mut self, command: &Command) -> Result<Outcome, Stop> {
        match &command.op {
            Op::Found { .. } | Op::SetCluster { .. } => {
                self.keeping_classes(|step| step.set_cluster(&command.op))
            }
            Op::CreateUser { name, role } => self.create_user(name, *role),
            Op::RemoveUser { name } => self.remove_user(name),
            Op::CreateToken { user, hash, label } => self.create_token(user, hash, label),
            Op::RevokeToken { id } => self.revoke_token(*id),
            Op::CreateBucket { name } => self.create_bucket(name),
            Op::RemoveBucket { name } => self.remove_bucket(name),
            Op::SetBucket { .. } => self.set_bucket(&command.op),
            Op::Put { .. } => self.put_object(&command.op, Attributes::default()),
            Op::Delete { bucket, key, precondition } => {
                self.delete_object(bucket, key, precondition)
            }
            Op::DeleteVersion { bucket, key, version } => {
                self.delete_version(bucket, key, *version, &Precondition::default())
            }
            Op::DeleteVersionIf { bucket, key, version, precondition } => {
                self.delete_version(bucket, key, *version, precondition)
            }
            Op::Copy { .. } => self.copy_object(&command.op),
            Op::Move { from, to, from_precondition, to_precondition } => {
                self.move_object(from, to, from_precondition, to_precondition)
            }
            Op::Restore { bucket, key, version, precondition } => {
                self.restore_object(bucket, key, *version, precondition)
            }
            Op::SetObject { .. } => self.set_object(&command.op),
            Op::Pin { root, size, upload } => self.pin(root, *size, *upload),
            Op::Unpin { root } => self.unpin(root),
            Op::Purge { entries } => self.purge(entries),
            Op::OpenSession { raft_id, ttl_ms } => self.open_session(*raft_id, *ttl_ms),
            Op::RenewSession { session } => self.renew_session(*session),
            Op::CloseSession { session } => self.apply_close_session(*session),
            Op::BeginUpload { upload, ttl_ms } => self.begin_upload(*upload, *ttl_ms),
            Op::RenewUpload { upload } => self.renew_upload(*upload),
            Op::EndUpload { upload } => self.apply_end_upload(*upload),
            Op::Expire { lease, renewed_index } => self.expire(lease, *renewed_index),
            Op::LockAcquire { name, owner, ttl_ms } => self.acquire(name, owner, *ttl_ms),
            Op::LockRenew { name, owner, fence, ttl_ms } => {
                self.renew_lock(name, owner, *fence, *ttl_ms)
            }
            Op::LockRelease { name, owner, fence } => self.release_lock(name, owner, *fence),
            Op::LockWithdraw { name, owner } => self.withdraw(name, owner),
            Op::Invite { secret_hash, expires, label } => self.invite(secret_hash, *expires, label),
            Op::RevokeTicket { id } => self.revoke_ticket(*id),
            Op::Join { secret_hash, member } => self.join_unencrypted(secret_hash, member),
            Op::SetMember { .. } => self.keeping_classes(|step| step.set_member(&command.op)),
            Op::SetAddresses { raft_id, addresses } => self.set_addresses(*raft_id, addresses),
            Op::Drain { raft_id } => self.keeping_classes(|step| step.drain(*raft_id)),
            Op::Undrain { raft_id } => self.undrain(*raft_id),
            Op::Drained { raft_id } => self.drained(*raft_id),
            Op::RemoveMember { raft_id } => self.remove_member(*raft_id),
            Op::SetTopology { base, topology } => self.set_topology(*base, topology),
            Op::RetireTopologies { before } => self.retire_topologies(*before),
            Op::SetCatalogKey { seed } => self.set_catalog_key(*seed),
            Op::SetPin { root, public } => self.set_pin(root, *public),
            Op::Control(op) => self.control(op),
            Op::S3(op) => self.s3(op),
            Op::Access(op) => self.change_access(op),
            Op::CreateS3Key(create) => self.create_s3_key(create),
            Op::ScanBucket { bucket } => self.scan_bucket(bucket),
            Op::Quota(op) => self.quota(op),
            Op::Class(op) => self.class(op),
            Op::Share(op) => self.share(op),
            Op::Login(op) => self.change_login(op),
            Op::Group(op) => self.change_group(op),
            Op::Setting(op) => self.setting(op),
            Op::Trash(op) => self.trash(op),
            Op::Notification(op) => self.notification(op),
            Op::Folder(_) => Err(invalid("a folder operation cannot be part of a command")),
        }
    }
}
