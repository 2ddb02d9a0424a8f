//! Decides which objects a mount shows as symlinks. Such an object is a regular file that contains its target.

use serde::{Deserialize, Serialize};

use super::{Entry, is_folder};

/// The longest target that Linux accepts.
const TARGET_BYTES_MAX: u64 = 4095;

/// What the metadata of an object says about its target, so that a listing needs no content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Symlink {
    /// The writer's claim of how many folders the target climbs. `readlink` checks the real target.
    pub(crate) levels_up: u16,
    /// Whether this user has provably written it.
    pub(crate) is_own: bool,
}

impl Symlink {
    /// An absolute target counts as climbing out of every folder.
    pub(crate) fn levels_up_of(target: &[u8]) -> u16 {
        if target.starts_with(b"/") {
            return u16::MAX;
        }
        let (mut up, mut down) = (0_u16, 0_usize);
        for name in target.split(|byte| *byte == b'/') {
            match name {
                b"" | b"." => {}
                b".." if down > 0 => down -= 1,
                b".." => up = up.saturating_add(1),
                _ => down += 1,
            }
        }
        up
    }
}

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
