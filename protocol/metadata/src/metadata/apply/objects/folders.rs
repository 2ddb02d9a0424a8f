//! Applies [`FolderOp`]. See [`crate::metadata::folders`].

use std::sync::Arc;

use protocol_base::limits::{FOLDER_REMARKS_MAX, FOLDER_SCAN_KEYS};

use crate::metadata::accounts::credential::{self, Scope};
use crate::metadata::actor::Actor;
use crate::metadata::apply::step::{Privilege, Step, Stop};
use crate::metadata::command::{Command, Op, RequestId};
use crate::metadata::effect::Effect;
use crate::metadata::files::sharing::{self, Notice, Shared};
use crate::metadata::folders::plan::{Examined, PlannedFile, Planner};
use crate::metadata::folders::record::{
    self, Counts, Ending, FolderOperation, HandledFile, Remark, Stage, rows,
};
use crate::metadata::folders::{Folder, FolderAction, FolderOp, FolderRefusal, FolderRequest};
use crate::metadata::name::ObjectKey;
use crate::metadata::outcome::Outcome;
use crate::metadata::path_grant::rows::{self as grant_rows, SharedPath};
use crate::metadata::path_grant::{self, PathGrantOp};
use crate::metadata::principal::Principal;
use crate::metadata::refusal::Refusal;
use crate::metadata::share::query::Index;
use crate::metadata::share::{self, ShareOp};
use crate::metadata::source::ApplyError;
use crate::metadata::trash::TrashOp;
use crate::metadata::{feature, table};

impl From<FolderRefusal> for Stop {
    fn from(refusal: FolderRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl Step<'_> {
    pub(crate) fn folder(&mut self, id: RequestId, op: &FolderOp) -> Result<Outcome, Stop> {
        self.require_level(feature::FOLDER_OPERATIONS)?;
        match op {
            FolderOp::Begin { request, files } => self.begin_operation(id, request, *files),
            FolderOp::Step { id } => self.advance_operation(*id),
            FolderOp::Stop { id } => self.stop_operation(*id),
        }
    }

    fn planner<'a>(
        &'a self,
        principal: &'a Principal,
        request: &'a FolderRequest,
        began: u64,
    ) -> Planner<'a> {
        Planner { source: &self.draft, principal, request, began, now: self.at }
    }

    fn acting_principal(&self) -> Result<&Principal, Stop> {
        let user = self.require_user()?;
        Ok(self.principal.as_ref().ok_or(Refusal::UnknownActor { user })?)
    }

    fn begin_operation(
        &mut self,
        request_id: RequestId,
        request: &FolderRequest,
        files: u64,
    ) -> Result<Outcome, Stop> {
        if let Some(id) = record::begun_by(&self.draft, request_id)? {
            return Ok(Outcome::created(id));
        }
        let id = self.index;
        self.planner(self.acting_principal()?, request, id).check_request()??;
        let scope = self.credential_in_use().map(|token| credential::scope(&self.draft, token));
        let operation = FolderOperation {
            id,
            started: self.at,
            request: request.clone(),
            actor: self.actor.clone(),
            scope: scope.transpose()?.flatten(),
            context: (*self.client).clone(),
            counts: Counts::of(files),
            stage: Stage::Files(String::new()),
        };
        let bucket = &request.folder.bucket;
        self.set(rows::operation(id), &operation)?;
        self.set_flag(rows::running(id));
        self.add_record(bucket, rows::begun_by(request_id), &id)?;
        self.effect(Effect::FolderOperationBegun);
        if request.action == FolderAction::Purge {
            // Administrators read the audit log, and may have no right to the folder's name.
            let whole = Folder { bucket: bucket.clone(), prefix: String::new() };
            let request = Box::new(FolderRequest::new(whole, FolderAction::Purge));
            self.audit(FolderOp::Begin { request, files }.into())?;
        }
        Ok(Outcome::created(id))
    }

    /// A folder whose files have all moved still takes its shares along.
    fn stop_operation(&mut self, id: u64) -> Result<Outcome, Stop> {
        let operation = record::operation(&self.draft, id)?
            .filter(|it| it.actor.user().is_some_and(|user| self.require_self(user).is_ok()));
        let mut operation = operation.ok_or(FolderRefusal::NoOperation(id))?;
        if matches!(operation.stage, Stage::Files(_) | Stage::Leftovers(_)) {
            operation.stage = Stage::Ended(self.index, Ending::Stopped);
            self.store_operation(&operation)?;
        }
        Ok(Outcome::Done)
    }

    /// Lets the operations of a credential continue after its user has logged out.
    pub(crate) fn detach_operations(&mut self, credential: u64) -> Result<(), Stop> {
        for mut operation in record::running(&self.draft)? {
            if let Actor::Bearer { user, token } = &operation.actor
                && *token == credential
            {
                operation.actor = Actor::User(user.clone());
                self.store_operation(&operation)?;
            }
        }
        Ok(())
    }

    fn store_operation(&mut self, operation: &FolderOperation) -> Result<(), Stop> {
        let row = rows::operation(operation.id);
        if operation.ending().is_none() {
            return Ok(self.set(row, operation)?);
        }
        self.delete(rows::running(operation.id));
        self.add_record(&operation.request.folder.bucket, row, operation)
    }

    fn advance_operation(&mut self, id: u64) -> Result<Outcome, Stop> {
        if self.user().is_some() {
            return Err(FolderRefusal::NoOperation(id).into());
        }
        let operation = record::operation(&self.draft, id)?.filter(|it| it.ending().is_none());
        let Some(mut operation) = operation else { return Ok(Outcome::Done) };
        operation.stage = match self.nested(|step| step.run_stage(&mut operation))? {
            Ok(stage) => stage,
            Err(refusal) => Stage::Ended(self.index, Ending::Failed(refusal)),
        };
        self.store_operation(&operation)?;
        Ok(Outcome::Done)
    }

    /// Runs `run` as the same actor in a draft of its own, which a refusal discards.
    fn nested<T>(
        &mut self,
        run: impl FnOnce(&mut Step<'_>) -> Result<T, Stop>,
    ) -> Result<Result<T, Refusal>, ApplyError> {
        let mut inner = self.child();
        match run(&mut inner) {
            Ok(result) => {
                let parts = inner.draft.into_parts();
                self.draft.absorb(parts);
                Ok(Ok(result))
            }
            Err(Stop::Refused(refusal)) => Ok(Err(refusal)),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    /// Applies the command for one file or share.
    fn run_part(&mut self, op: Op) -> Result<Result<Outcome, Refusal>, ApplyError> {
        let (request, actor) = (RequestId([0; 16]), self.actor.clone());
        let command = Command { request, at: self.at, actor, op };
        self.nested(|step| step.execute(&command))
    }

    /// Takes one step as the operation's user, and returns the next stage. A refusal ends the operation.
    fn run_stage(&mut self, operation: &mut FolderOperation) -> Result<Stage, Stop> {
        self.client = Arc::new(operation.context.clone());
        self.operation_start = Some(operation.started);
        self.authenticate(&operation.actor)?;
        if matches!(operation.actor, Actor::User(_))
            && operation.scope.as_ref().is_some_and(|scope| *scope != Scope::Admin)
        {
            self.privilege = Privilege::User(self.require_user()?);
            self.principal = self.principal.take().map(Principal::without_privileges);
        }
        let request = operation.request.clone();
        let is_move = matches!(request.action, FolderAction::Move { .. });
        let finished = Stage::Ended(self.index, Ending::Finished);
        let after_files = match is_move && !request.folder.prefix.is_empty() {
            true => Stage::Links(None),
            false => finished.clone(),
        };
        let leftovers = request.leftovers().filter(|_| operation.counts.refused == 0);
        Ok(match operation.stage.clone() {
            Stage::Files(start) => match self.handle_file(operation, &request, &start)? {
                Some(next) => Stage::Files(next),
                None if leftovers.is_some() => Stage::Leftovers(String::new()),
                None => after_files,
            },
            Stage::Leftovers(start) => {
                let deletion = request.leftovers().ok_or(FolderRefusal::InvalidName)?;
                self.handle_file(operation, &deletion, &start)?
                    .map_or(after_files, Stage::Leftovers)
            }
            Stage::Links(after) => self.move_link(operation, after)?,
            Stage::Grants(start) => self.move_grants(operation, &start)?.unwrap_or(finished),
            ended @ Stage::Ended(..) => ended,
        })
    }

    /// Handles the next file, and returns the new cursor.
    fn handle_file(
        &mut self,
        operation: &mut FolderOperation,
        request: &FolderRequest,
        start: &str,
    ) -> Result<Option<String>, Stop> {
        let planner = self.planner(self.acting_principal()?, request, operation.id);
        planner.check_rights()??;
        let Examined { file, next } = planner.examine(start)?;
        let Some(file) = file else { return Ok(next) };
        let count = u64::from(!file.is_marker());
        let is_leftover = matches!(operation.stage, Stage::Leftovers(_));
        let PlannedFile { key, command, replaces, is_undoable } = file;
        let bucket = &request.folder.bucket;
        let (result, at_stake) = match command {
            // The files that have just arrived are among these.
            Err(FolderRefusal::Newer) if is_leftover => return Ok(next),
            Err(refusal) => (Err(refusal.into()), Vec::new()),
            Ok(op) => {
                let at_stake = sharing::at_stake(&self.draft, &op)?;
                (self.run_part(op.clone())?.map(|outcome| (op, outcome)), at_stake)
            }
        };
        let version = match result {
            Err(refusal) => {
                operation.counts.refused += 1;
                self.remark(operation, &[Remark::Refused(key, refusal)])?;
                return Ok(next);
            }
            Ok((_, Outcome::Purged { more: true, .. })) => return Ok(Some(key.into())),
            Ok(_) if is_leftover => {
                operation.counts.replaced += 1;
                return Ok(next);
            }
            Ok((op, outcome)) => HandledFile::version_of(&op, &outcome),
        };
        operation.counts.done += count;
        operation.counts.replaced += u64::from(replaces);
        let handled =
            HandledFile { operation: operation.id, key, version: version.filter(|_| is_undoable) };
        self.add_record(bucket, rows::handled(self.index), &handled)?;
        let ended = sharing::ended(&self.draft, bucket, at_stake)?;
        self.remark(operation, &Vec::from_iter(ended.into_iter().map(Remark::Sharing)))?;
        Ok(next)
    }

    fn remark(&mut self, operation: &mut FolderOperation, remarks: &[Remark]) -> Result<(), Stop> {
        if remarks.is_empty() || operation.counts.remarks >= FOLDER_REMARKS_MAX as u64 {
            return Ok(());
        }
        operation.counts.remarks += 1;
        let row = rows::remarks(operation.id).number(self.index).end();
        self.add_record(&operation.request.folder.bucket, row, &remarks)
    }

    /// Returns whether the whole folder has moved, so that its shares may follow.
    fn is_vacated(&self, operation: &FolderOperation) -> Result<bool, Stop> {
        let Folder { bucket, prefix } = &operation.request.folder;
        Ok(!sharing::exists(&self.draft, bucket, prefix)?)
    }

    /// Returns whether a link or grant at `key` is the operation's to move. An undo takes back only those
    /// that the undone move brought, because the others belong to a folder that was there before.
    fn may_take(&self, operation: &FolderOperation, id: u64, key: &str) -> Result<bool, Stop> {
        let Some(undone) = operation.request.written_by else { return Ok(true) };
        let Some(undone) = record::operation(&self.draft, undone)? else { return Ok(false) };
        let former = sharing::former_key(&self.draft, id, (undone.started, undone.id))?;
        Ok(former.is_some() && former == new_key(operation, key))
    }

    /// Takes the next link along, and says so if it ends or stays.
    fn move_link(
        &mut self,
        operation: &mut FolderOperation,
        after: Option<u64>,
    ) -> Result<Stage, Stop> {
        let Folder { bucket, prefix } = operation.request.folder.clone();
        let page =
            share::query::shares(&self.draft, Index::Bucket(&bucket), after, FOLDER_SCAN_KEYS)?;
        let Some(link) = page.iter().find(|it| it.scope.key().starts_with(&prefix)) else {
            let last = page.get(FOLDER_SCAN_KEYS - 1);
            return Ok(last.map_or(Stage::Grants(prefix), |it| Stage::Links(Some(it.id))));
        };
        if let Some(before) = Shared::of_link(&self.draft, link)? {
            let (id, from) = (link.id, before.key.clone());
            if from.ends_with('/')
                && self.is_vacated(operation)?
                && self.may_take(operation, id, &from)?
            {
                let to = new_key(operation, &from);
                // The user may have no right to move a link of a subfolder, which then stays.
                drop(self.run_part(Op::Share(ShareOp::Follow { id, from, to }))?);
            }
            let link = share::query::share(&self.draft, id)?;
            let now = link.map(|link| Shared::of_link(&self.draft, &link)).transpose()?.flatten();
            self.remark_on_move(operation, [(before, now)])?;
        }
        Ok(Stage::Links(Some(link.id)))
    }

    /// Takes the grants of the next shared path along. After the last, it records the rename, and
    /// returns `None`.
    fn move_grants(
        &mut self,
        operation: &mut FolderOperation,
        start: &str,
    ) -> Result<Option<Stage>, Stop> {
        let Folder { bucket, prefix } = operation.request.folder.clone();
        let [below, start] = [prefix.as_str(), start].map(|key| grant_rows::path(&bucket, key));
        let is_vacated = self.is_vacated(operation)?;
        let Some((row, value)) = table::rows(&self.draft, &below, Some(&start), 1)?.pop() else {
            let to = new_key(operation, &prefix).and_then(|to| ObjectKey::new(&to).ok());
            if let Some((from, to)) = ObjectKey::new(&prefix).ok().zip(to).filter(|_| is_vacated) {
                drop(self.run_part(Op::Trash(TrashOp::ReportRename { bucket, from, to }))?);
            }
            return Ok(None);
        };
        let relative =
            str::from_utf8(&row[below.len()..]).map_err(|_| table::corrupt_name(&row))?;
        let key = format!("{prefix}{relative}");
        let ids = table::value::<SharedPath>(&row, &value)?.ids;
        let before = path_grant::query::load(&self.draft, &ids)?;
        let mut follows = key.ends_with('/') && is_vacated;
        for grant in &before {
            follows = follows && self.may_take(operation, grant.id, &key)?;
        }
        if let Some(grant) = before.first().filter(|_| follows) {
            let (from, to) = (grant.key.clone(), new_key(operation, &key));
            drop(self.run_part(PathGrantOp::Follow { bucket, from, to }.into())?);
        }
        let mut changes = Vec::new();
        for grant in &before {
            let now = path_grant::query::grant(&self.draft, grant.id)?;
            changes.push((Shared::of_grant(grant), now.as_ref().map(Shared::of_grant)));
        }
        self.remark_on_move(operation, changes)?;
        Ok(Some(Stage::Grants(format!("{key}\u{1}"))))
    }

    fn remark_on_move(
        &mut self,
        operation: &mut FolderOperation,
        changes: impl IntoIterator<Item = (Shared, Option<Shared>)>,
    ) -> Result<(), Stop> {
        let request = &operation.request;
        // The shares of a folder that was to move only in part are expected to stay.
        let is_partial = request.owner.is_some() || request.written_by.is_some();
        let notices = changes.into_iter().filter_map(|(before, now)| Notice::of_move(before, now));
        let notices = notices.filter(|it| !(is_partial && matches!(it, Notice::Stayed(_))));
        self.remark(operation, &Vec::from_iter(notices.map(Remark::Sharing)))
    }
}

/// Returns the new name of a moved folder or subfolder, unless it has left its bucket.
fn new_key(operation: &FolderOperation, key: &str) -> Option<String> {
    let from = &operation.request.folder;
    let (to, _) = operation.request.destination().filter(|(to, _)| to.bucket == from.bucket)?;
    Some(key.replacen(&from.prefix, &to.prefix, 1))
}
