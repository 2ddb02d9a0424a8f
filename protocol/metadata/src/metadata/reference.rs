//! Checks that content which a client uploaded block by block matches the object or pin that
//! commits it. [`protocol_base::dag::Audit`] reads the content; this module compares the result with the
//! command.

use protocol_base::dag::{AuditResult, Content};
use protocol_base::error::Kind;
use protocol_base::{Cid, OwnerId};

use super::command::Op;
use super::follows::FollowOp;
use super::setting::SettingOp;

/// The content type of an object whose content is a directory tree.
pub const DIRECTORY_TYPE: &str = "inode/directory";

/// The content that a command commits, as the command describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference {
    /// Its root.
    pub root: Cid,
    /// The size of a file, or the total size of a directory's blocks ([`AuditResult::dag_bytes`]).
    pub size: u64,
    /// The upload that owns the blocks.
    pub upload: OwnerId,
    /// Whether the command creates a file object, so that the content must not be a directory.
    pub is_named: bool,
}

/// A mismatch between a command and the content that it commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    /// The size differs.
    #[error("{root} has {found} bytes, which does not match size={size}")]
    Size {
        /// Its root.
        root: Cid,
        /// The actual size.
        found: u64,
        /// The declared size.
        size: u64,
    },
    /// The content is a directory, but a file is required.
    #[error(
        "{root} is a directory and cannot be the content of a file object; pin it instead, or name it with the content type {DIRECTORY_TYPE}"
    )]
    Directory {
        /// Its root.
        root: Cid,
    },
}

impl Misfit {
    /// Returns the error kind to report to the client.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Size { .. } | Self::Directory { .. } => Kind::Invalid,
        }
    }
}

impl Reference {
    /// Returns the content that `op` commits, if any.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command commits content")]
    pub const fn of(op: &Op) -> Option<Self> {
        Some(match op {
            Op::Put { content, .. } => Self {
                root: content.root,
                size: content.size,
                upload: content.upload,
                is_named: true,
            },
            Op::S3(super::s3::S3Op::NativePut(put)) => {
                let super::Content { root, size, upload, .. } = put.content;
                Self { root, size, upload, is_named: true }
            }
            Op::Setting(SettingOp::Follow(FollowOp::Copy(copy) | FollowOp::Write { copy, .. })) => {
                let super::Content { root, size, upload, .. } = copy.content;
                Self { root, size, upload, is_named: true }
            }
            Op::Pin { root, size, upload } => {
                Self { root: *root, size: *size, upload: *upload, is_named: false }
            }
            _ => return None,
        })
    }

    /// Returns whether `op` declares its content to be a directory through its content type.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command has a content type")]
    pub fn names_directory(op: &Op) -> bool {
        let content = match op {
            Op::Put { content, .. } => content,
            Op::S3(super::s3::S3Op::NativePut(put)) => &put.content,
            Op::Setting(SettingOp::Follow(FollowOp::Copy(copy) | FollowOp::Write { copy, .. })) => {
                &copy.content
            }
            _ => return false,
        };
        content.content_type.as_str() == DIRECTORY_TYPE
    }

    /// Compares the reference with the audited content.
    ///
    /// # Errors
    /// Any [`Misfit`].
    pub const fn check(&self, audited: &AuditResult) -> Result<(), Misfit> {
        let Self { root, size, is_named, .. } = *self;
        let found = match audited.content {
            Content::File { size } => size,
            Content::Directory if is_named => return Err(Misfit::Directory { root }),
            Content::Directory => audited.dag_bytes,
        };
        if found == size { Ok(()) } else { Err(Misfit::Size { root, found, size }) }
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::dag::{AuditResult, Content};

    use super::{Misfit, Reference};
    use crate::metadata::Op;
    use crate::metadata::testing::{object, put, root, upload};

    #[test]
    fn objects_need_a_file_and_sizes_must_match() {
        let name = Reference::of(&put(&object("docs", "a"), upload(3, 1), Default::default()));
        let name = name.unwrap();
        let pin = |size| Op::Pin { root: root(1), size, upload: upload(3, 1) };
        let pin = |size| Reference::of(&pin(size)).unwrap();
        let file = |size| AuditResult { content: Content::File { size }, dag_bytes: 900 };
        let folder = AuditResult { content: Content::Directory, dag_bytes: 900 };
        assert_eq!(name.check(&file(name.size)), Ok(()));
        let root = name.root;
        let found = name.size + 1;
        let size = name.size;
        assert_eq!(name.check(&file(found)), Err(Misfit::Size { root, found, size }));
        assert_eq!(name.check(&folder), Err(Misfit::Directory { root }));
        assert_eq!(pin(7).check(&file(7)), Ok(()));
        assert!(pin(900).check(&file(7)).is_err());
        assert_eq!(pin(900).check(&folder), Ok(()));
        assert!(pin(899).check(&folder).is_err());
        assert_eq!(Reference::of(&Op::Unpin { root }), None);
    }
}
