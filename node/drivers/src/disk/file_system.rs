//! Recognises the file systems that give weaker guarantees than a peer relies on.

use std::path::Path;

use protocol_api::Weakness;

// The type numbers that statfs(2) reports.
const TMPFS: u32 = 0x0102_1994;
const RAMFS: u32 = 0x8584_58F6;
const FUSE: u32 = 0x6573_5546;
const NFS: u32 = 0x6969;
const CIFS: u32 = 0xFF53_4D42;
const SMB2: u32 = 0xFE53_4D42;
const V9FS: u32 = 0x0102_1997;
const FAT: u32 = 0x4D44;
const EXFAT: u32 = 0x2011_BAB0;

fn type_of(path: &Path) -> Option<u32> {
    u32::try_from(rustix::fs::statfs(path).ok()?.f_type).ok()
}

/// Returns whether the files below `path` can have other inode numbers after a remount.
#[must_use]
pub fn renumbers_inodes(path: &Path) -> bool {
    matches!(type_of(path), Some(FUSE | CIFS | SMB2 | V9FS | FAT | EXFAT))
}

/// Says why a directory's file system can lose acknowledged writes, if it can.
#[must_use]
pub fn weakness(path: &Path) -> Option<Weakness> {
    Some(match type_of(path)? {
        TMPFS | RAMFS => Weakness::Memory,
        FUSE => Weakness::Fuse,
        NFS | CIFS | SMB2 | V9FS => Weakness::Network,
        FAT | EXFAT => Weakness::NoJournal,
        _ => return None,
    })
}
