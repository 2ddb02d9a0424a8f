//! A step of a folder operation does what one command of its user could, and stays within the request.

use protocol_metadata::metadata::folders::record::{FolderOperation, Stage};
use protocol_metadata::metadata::folders::{FolderAction, Merge};
use protocol_metadata::metadata::path_grant::PathGrantOp;
use protocol_metadata::metadata::share::ShareOp;
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{ObjectName, Op, Precondition};

use crate::scenario::storage::view::View;

/// A step that changed the metadata, with its operation's record before and after it.
pub(in crate::scenario::storage) struct FolderStep<'a> {
    pub(in crate::scenario::storage) records: [&'a FolderOperation; 2],
    pub(in crate::scenario::storage) views: [&'a View; 2],
}

fn current(view: &View, name: &ObjectName) -> Option<u64> {
    view.root(name).and(view.versions(name).first()).map(|it| it.object.version)
}

impl FolderStep<'_> {
    /// Returns the command that the step stands for. The other checks then judge the change by it.
    pub(in crate::scenario::storage) fn command(&self) -> Result<Op, String> {
        let ([operation, next], [before, _]) = (self.records, self.views);
        let from = &operation.request.folder;
        let to = operation.request.destination().map(|(to, _)| to);
        let moved = |key: &str| {
            to.filter(|to| to.bucket == from.bucket)
                .map(|to| key.replacen(&from.prefix, &to.prefix, 1))
        };
        let key = |cursor: &str| {
            cursor.trim_end_matches('\u{1}').parse().map_err(|_| "no key".to_owned())
        };
        match (&next.stage, to) {
            (Stage::Files(cursor), _) => {
                self.file_command(ObjectName { bucket: from.bucket.clone(), key: key(cursor)? })
            }
            (Stage::Leftovers(cursor), Some(to)) => {
                self.deletion(ObjectName { bucket: to.bucket.clone(), key: key(cursor)? })
            }
            (Stage::Links(Some(id)), _) => {
                let from = before.shares[id].scope.key().to_owned();
                Ok(Op::Share(ShareOp::Follow { id: *id, to: moved(&from), from }))
            }
            (Stage::Grants(cursor), _) => {
                let (bucket, from) = (from.bucket.clone(), key(cursor)?);
                Ok(PathGrantOp::Follow {
                    bucket,
                    to: moved(cursor.trim_end_matches('\u{1}')),
                    from,
                }
                .into())
            }
            (stage, _) => Err(format!("a step to {stage:?} changed the metadata")),
        }
    }

    fn deletion(&self, name: ObjectName) -> Result<Op, String> {
        if current(self.views[0], &name) > Some(self.records[0].id) {
            return Err(format!("an operation deleted {name:?}, which is newer"));
        }
        Ok(Op::Delete { bucket: name.bucket, key: name.key, precondition: Precondition::default() })
    }

    fn file_command(&self, name: ObjectName) -> Result<Op, String> {
        let ([operation, _], [before, after]) = (self.records, self.views);
        let (request, any) = (&operation.request, Precondition::default);
        let newest =
            before.versions(&name).first().ok_or("the file has no version")?.object.version;
        let relative = name.key.as_str().strip_prefix(&request.folder.prefix);
        let relative = relative.ok_or_else(|| format!("{name:?} is outside the folder"))?;
        if request.written_by > Some(newest) || (request.is_in_trash() && newest > operation.id) {
            return Err(format!("the operation must not select {name:?}"));
        }
        let (to, merge) = match &request.action {
            FolderAction::Delete => return self.deletion(name),
            FolderAction::Purge => return Ok(Op::Trash(TrashOp::Discard { name, marker: newest })),
            FolderAction::Restore { .. } => {
                let old = before.versions(&name).iter().find(|it| !it.object.is_delete_marker());
                let version = old.ok_or("the file has no content")?.object.version;
                return Ok(Op::Trash(TrashOp::Undelete { name, version }));
            }
            FolderAction::Move { to, merge } | FolderAction::Copy { to, merge, .. } => (to, *merge),
        };
        let key =
            format!("{}{relative}", to.prefix).parse().map_err(|_| "the new name is invalid")?;
        let (from, to) = (name, ObjectName { bucket: to.bucket.clone(), key });
        let taken = current(before, &to);
        let is_move = matches!(request.action, FolderAction::Move { .. });
        if taken > Some(operation.id)
            || (taken.is_some() && matches!(merge, Merge::Never | Merge::Keep))
        {
            Err(format!("an operation replaced {to:?}"))
        } else if after.root(&to) != before.root(&from) || (is_move && after.root(&from).is_some())
        {
            Err(format!("{from:?} is not in exactly one place"))
        } else if is_move {
            Ok(Op::Move { from, to, from_precondition: any(), to_precondition: any() })
        } else {
            let (from_precondition, to_precondition) = (any(), any());
            Ok(Op::Copy {
                from,
                version: None,
                to,
                from_precondition,
                to_precondition,
                tags: None,
                content_type: None,
            })
        }
    }
}
