//! Creates and reads symlinks, and keeps those of other users within what those users can read.

use rustix::io::Errno;

use super::sides::{Cluster, Computer};
use super::{Status, Volume};
use crate::error::{Error, Result};
use crate::state::{Attributes, Entry, Ino, parent};

/// The most links that Linux follows for one path.
const LINKS_MAX: usize = 40;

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
        let reason = match self.resolve(&path, &target).await? {
            None => "it leads out of the mount",
            Some(end) if reach.is_some_and(|folder| end.starts_with(&folder)) => return Ok(target),
            Some(_) => "its author may be unable to read its target",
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

    /// Resolves a target as the kernel will, through any further links. Returns where it ends, as the path of a folder,
    /// or `None` if it may leave the mount.
    async fn resolve(&self, path: &str, target: &[u8]) -> Result<Option<String>> {
        let (mut folder, mut remaining) = (parent(path).to_owned(), Vec::new());
        let mut target = target.to_vec();
        'links: for _ in 0..LINKS_MAX {
            let Ok(text) = str::from_utf8(&target) else { return Ok(None) };
            let names = text.split('/').filter(|name| !matches!(*name, "" | "."));
            // Another user could make `a` a link after this check, and `a/..` would then climb further.
            let climbs_late =
                names.clone().skip_while(|name| *name == "..").any(|name| name == "..");
            if text.starts_with('/') || text.contains('\0') || climbs_late {
                return Ok(None);
            }
            remaining.extend(names.rev().map(str::to_owned));
            while let Some(name) = remaining.pop() {
                let path = format!("{folder}{name}");
                let is_link = |entry: &Entry| {
                    entry.is_symlink_at(&path) && !self.has_folder(&format!("{path}/"))
                };
                if name == ".." {
                    if folder.is_empty() {
                        return Ok(None);
                    }
                    folder.truncate(parent(&folder).len());
                } else if let Some(link) = self.entry(&path).filter(is_link) {
                    target = self.target_of(&path, link).await?;
                    continue 'links;
                } else {
                    folder = path + "/";
                }
            }
            return Ok(Some(folder));
        }
        Err(Errno::LOOP.into())
    }
}
