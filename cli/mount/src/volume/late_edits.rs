//! Directs the edit of a file that was moved or deleted meanwhile, and holds one that would gain readers.

use cli_sync::two_way::enters_hidden_folder;
use protocol_metadata::metadata::files::is_scratch_for;
use rustix::io::Errno;

use super::Volume;
use super::sides::{Cluster, Computer};
use crate::error::{Error, Result};
use crate::state::{BaseName, Ino, Program, Unsent, parent};

fn held(path: &str) -> Error {
    let detail = format!(
        "the changes to {path} are not sent: the file was moved or deleted elsewhere, and more people could now read them; copy the file to another folder, and then delete it"
    );
    Error::Local(Errno::ACCESS, detail)
}

impl<C: Cluster, L: Computer> Volume<C, L> {
    /// Returns the draft of a file under the path to which it must go.
    pub(super) async fn direct(&self, ino: Ino, mut unsent: Unsent) -> Result<Unsent> {
        let Some(base) = unsent.base else { return Ok(unsent) };
        let name = match &unsent.draft.held_base {
            Some(name) => name.clone(),
            None if self.entry(&unsent.path) == Some(base) && !unsent.draft.is_partial => {
                return Ok(unsent);
            }
            None => BaseName { path: unsent.path.clone(), version: base.version },
        };
        let found = self.cluster.locate(&name, None).await?;
        // A move to a backup name is a step of a save, and a move to a hidden folder such as a trash is a deletion.
        let is_followed = |path: &String| {
            !is_scratch_for(path, &name.path) && !enters_hidden_folder(&name.path, path)
        };
        let (target, gains_readers) = match found.path.filter(is_followed) {
            Some(path) => (path, found.gains_readers),
            None => {
                let here = self.cluster.locate(&name, Some(&unsent.path)).await?;
                (unsent.path.clone(), here.gains_readers)
            }
        };
        if gains_readers {
            self.draft(ino).ok_or(Errno::STALE)?.held_base = Some(name);
            self.held.borrow_mut().insert(ino);
            return Err(held(&unsent.path));
        }
        if target != unsent.path {
            // A move gives a version a new number, which a restricted user needs to read it.
            unsent.base = self.cluster.find_version(&target, base.cid).await?.or(unsent.base);
        }
        Ok(Unsent { path: target, edit_of: Some(name), ..unsent })
    }

    /// Refuses a save that would bring back a moved or deleted file for new readers. Such a save never follows a move,
    /// because the program may only be reusing the name, and would then overwrite the moved file.
    pub(super) async fn require_no_new_readers(&self, path: &str, program: Program) -> Result<()> {
        let bases = self.seen.borrow().bases_of(program, path);
        for base in bases.iter().filter(|base| self.occupant(&base.path).is_none()) {
            if self.cluster.locate(base, Some(path)).await?.gains_readers {
                let detail = format!(
                    "cannot save {}: the file was moved or deleted elsewhere, and more people could now read it here; save it in another folder",
                    base.path
                );
                return Err(Error::Local(Errno::ACCESS, detail));
            }
        }
        Ok(())
    }

    /// Refuses the steps of a save by rename, which would send a held draft's content as a new file.
    pub(super) fn require_not_held(&self, path: &str, program: Program) -> Result<()> {
        let is_saved_by = |document: &String| {
            let may_be_copy =
                is_scratch_for(path, document) || self.seen.borrow().has_opened(program, document);
            document == path || (parent(document) == parent(path) && may_be_copy)
        };
        let files = self.held.borrow();
        let mut documents = files.iter().filter_map(|ino| self.path_of(*ino).ok());
        documents.find(is_saved_by).map_or(Ok(()), |document| Err(held(&document)))
    }
}
