//! Creates the symlinks of a download. One that must not or cannot be created becomes a regular file
//! that contains its target, as on a mount.

use std::path::Path;
use std::{fs, io};

use cli_base::failure::io_fault;
use cli_base::platform;
use cli_transfer::download::partial::sync_parent;
use cli_transfer::symlink::{Confinement, Signer};
use protocol_api::FileAttributes;
use protocol_base::Fault;

use super::{PullMode, Puller};
use crate::one_way::SyncContext;

pub(super) fn set_time(path: &Path, attributes: FileAttributes) -> io::Result<()> {
    attributes.mtime().map_or(Ok(()), |time| platform::set_symlink_modified(path, time))
}

impl Puller<'_> {
    pub(super) async fn download_symlink(
        &self,
        relative: &str,
        replace: bool,
    ) -> Result<(), Fault> {
        let SyncContext { endpoints, directory, folder, options, .. } = self.sync;
        let (link, name) = (&self.remote[relative], folder.listed_name(relative));
        let target = endpoints.block(link.origin(&name), link.cid).await?;
        let signer = self.signer.get_or_try_init(|| Signer::fetch(endpoints, None)).await?;
        let listed_link =
            |path: &str| self.remote.get(path).filter(|it| it.is_symlink).map(|it| it.cid);
        let confinement = Confinement { endpoints, folder, root: directory, signer };
        let reason = match confinement.refusal(relative, &target, listed_link).await? {
            Some(reason) => format!("another user or cluster wrote it, and {reason}"),
            None => {
                let path = directory.join(relative);
                let failed = |error| io_fault("cannot write", &path, &error);
                if replace && self.mode == PullMode::Sync {
                    self.keep_edits(relative).await?;
                }
                if replace && self.existing(relative)?.is_some() {
                    fs::remove_file(&path).map_err(failed)?;
                }
                match platform::create_symlink(&target, &path) {
                    Ok(()) => {
                        set_time(&path, self.restoration(relative).exact()).map_err(failed)?;
                        self.ledger.transferred(relative, link.cid, None);
                        return sync_parent(&path);
                    }
                    Err(error) => format!("this disk refused it: {error}"),
                }
            }
        };
        self.download(relative, replace).await?;
        let reason = format!("{reason}; the copy is a file that contains its target");
        match self.is_archive {
            true => options.report.skip(&format!("the symlink {name}"), &reason),
            false => options.report.omit(format!("the symlink {name}"), &reason),
        }
        Ok(())
    }
}
