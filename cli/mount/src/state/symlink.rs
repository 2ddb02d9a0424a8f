//! Decides which objects a mount shows as symlinks. Such an object is a regular file that contains its target.

use cli_transfer::symlink::{Symlink, TARGET_BYTES_MAX};

use super::{Entry, is_folder};

impl Entry {
    /// Another user's link that leads out of the mount is shown as the regular file that stores it.
    pub(crate) fn is_symlink_at(&self, path: &str) -> bool {
        let is_shown =
            |link: Symlink| link.is_own || usize::from(link.levels_up) <= path.matches('/').count();
        self.symlink.is_some_and(is_shown)
            && self.is_readable
            && !is_folder(path)
            && (1..=TARGET_BYTES_MAX).contains(&self.size)
    }
}
