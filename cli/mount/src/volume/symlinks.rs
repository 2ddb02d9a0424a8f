//! Creates and reads symlinks, and keeps those of other users within what those users can read.

use cli_transfer::symlink;
use rustix::io::Errno;

use super::sides::{Cluster, Computer};
use super::{Status, Volume};
use crate::error::{Error, Result};
use crate::state::{Attributes, Entry, Ino};

impl<C: Cluster, L: Computer> Volume<C, L> {
    pub(crate) async fn make_symlink(
        &self,
        folder: Ino,
        name: &str,
        target: &[u8],
    ) -> Result<Status> {
        self.require_online()?;
        let (turn, [path]) = self.take_turn(|| Ok([self.new_path(folder, name, "")?])).await?;
        if self.occupant(&path).is_some() {
            return Err(Errno::EXIST.into());
        }
        let attributes = Attributes::default_for(&path, self.computer.now());
        match self.cluster.store_symlink(&path, target, attributes).await {
            Err(error) if error.is_race() => {
                self.learn(&path).await?;
                return Err(Errno::EXIST.into());
            }
            stored => self.set_entry(&path, Some(stored?)),
        }
        drop(turn);
        self.lookup(folder, name).await
    }

    pub(crate) async fn read_symlink(&self, ino: Ino) -> Result<Vec<u8>> {
        let path = self.last_path_of(ino)?;
        let entry = self.node(ino)?.entry.filter(|entry| entry.is_symlink_at(&path));
        let entry = entry.ok_or(Errno::STALE)?;
        let target = self.target_of(&path, entry).await?;
        if entry.symlink.is_some_and(|link| link.is_own) {
            return Ok(target);
        }
        let reach = self.cluster.symlink_reach(&path, entry.cid).await?;
        let link_at = async |path: &str| {
            let is_link =
                |entry: &Entry| entry.is_symlink_at(path) && !self.has_folder(&format!("{path}/"));
            match self.entry(path).filter(is_link) {
                Some(link) => self.target_of(path, link).await.map(Some),
                None => Ok(None),
            }
        };
        let Some(reason) = symlink::refusal(&path, &target, reach.as_deref(), link_at).await?
        else {
            return Ok(target);
        };
        let detail = format!(
            "cannot follow {path} to {:?}: another user wrote this symlink, and {reason}; if you trust it, create it again with `ln -sfn`",
            String::from_utf8_lossy(&target)
        );
        Err(Error::Local(Errno::ACCESS, detail))
    }

    async fn target_of(&self, path: &str, entry: Entry) -> Result<Vec<u8>> {
        self.finish_read(path, Some(entry), self.begin_read(None, 0..entry.size)?).await
    }
}
