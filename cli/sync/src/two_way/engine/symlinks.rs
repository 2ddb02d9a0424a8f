//! Decides which stored symlinks become links on this computer, and which become regular files.

use cli_base::target::parents;
use cli_plan::two_way::base::{ObjectKind, RemoteObject};
use cli_plan::two_way::ledger::{Flag, Record, Withheld};
use cli_plan::two_way::{FileState, View};
use futures::stream::{self, StreamExt};
use protocol_base::Fault;

use super::{Engine, Omission};
use crate::two_way::sides::{LocalListing, LocalSide, RemoteSide};

/// Whether this link has been accepted at its path before, or the user has made the same one there.
///
/// A base has no version after the sync has moved its link. `a/b/up -> ../../x` stays inside the
/// folder, but leaves it once another user has renamed `a/b` to `b`.
fn is_accepted(file: &FileState, link: &RemoteObject) -> bool {
    match file.base.filter(|base| base.is_symlink && base.remote_cid == link.cid) {
        Some(base) => base.version > 0,
        None => file.is_symlink && file.local_cid == Some(link.cid),
    }
}

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    /// After an upgrade, withholds the links that would bring back a deleted folder. An earlier client
    /// skipped them, and so had to leave their directory in place.
    pub(super) fn adopt_symlinks(&self, local: &LocalListing) -> Result<(), Fault> {
        if self.has_flag(Flag::Symlinks) {
            return Ok(());
        }
        let is_deleted = |folder: &str| {
            self.ledger.borrow().folders.contains(folder) && !self.has_remote_folder(folder)
        };
        let left = local.symlinks.iter().filter(|path| {
            self.ledger.borrow().base(path).is_none() && parents(path).any(is_deleted)
        });
        let withheld = left.map(|path| Record::Withheld(path.clone(), Some(Withheld::Unignored)));
        self.commit(withheld.chain([Record::Flag(Flag::Symlinks, true)]).collect())
    }

    pub(super) async fn confine_symlinks(&self, view: &mut View) -> Result<(), Fault> {
        let links = view.files.iter_mut().filter_map(|(path, file)| {
            let link = file.remote.filter(|it| it.is_symlink() && !is_accepted(file, it))?;
            Some((path, file, link))
        });
        let lookups = stream::iter(links).map(|(path, file, link)| async move {
            let refusal = if file.is_paused {
                None
            } else {
                Some(self.remote.symlink_refusal(path, &link).await)
            };
            (path, file, link, refusal)
        });
        let mut lookups = lookups.buffered(self.settings.jobs.slots);
        while let Some((path, file, link, refusal)) = lookups.next().await {
            // Without a verdict the path waits, and keeps the kind that it has.
            let mut is_confined = file.base.is_some_and(|base| !base.is_symlink);
            match self.unless_outage(refusal.transpose()).await? {
                Ok(None) => {}
                Ok(Some(reason)) => {
                    is_confined = reason.is_some();
                    let omission = reason.map(|it| (path.clone(), Omission::Confined(it)));
                    self.agenda.borrow_mut().omissions.extend(omission);
                }
                Err(fault) => self.postpone(path.clone(), file, fault),
            }
            if is_confined {
                file.remote = Some(RemoteObject { kind: ObjectKind::ConfinedSymlink, ..link });
                // A deleted file that only had the link's bytes, in another version, is not the link.
                file.base.take_if(|base| {
                    file.local.is_none() && !base.is_symlink && base.version != link.version
                });
            }
        }
        Ok(())
    }
}
