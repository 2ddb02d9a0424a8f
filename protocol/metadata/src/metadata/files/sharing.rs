//! One view of the ways in which a file or folder is open to others.

use core::fmt;

use protocol_base::WallTime;
use protocol_base::limits::LIST_ROWS_MAX;
use serde::{Deserialize, Serialize};

use super::rows;
use crate::metadata::access::Access;
use crate::metadata::command::Op;
use crate::metadata::name::{BucketName, ObjectName};
use crate::metadata::path_grant::PathGrant;
use crate::metadata::share::Share;
use crate::metadata::share::query::{Index, shares};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::trash::TrashOp;
use crate::metadata::trash::lineage::Position;
use crate::metadata::{keys, path_grant, query, table};

/// A way to open a file or folder to others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Sharing {
    Grant,
    Link,
    Publication,
}

impl Sharing {
    pub(in crate::metadata) const ALL: [Self; 3] = [Self::Grant, Self::Link, Self::Publication];

    /// The table and section of [`Self::row`]. The bucket, a NUL and the key follow them.
    pub(in crate::metadata) const fn section(self) -> [u8; 2] {
        match self {
            Self::Grant => [keys::table::PATH_GRANT, 1],
            Self::Link => [keys::table::FILE, 1],
            Self::Publication => [keys::table::PUBLIC_FOLDER, 1],
        }
    }

    /// The row that exists while a file or folder is shared in this way. A drop box has none.
    pub(in crate::metadata) fn row(self, bucket: &BucketName, key: &str) -> Vec<u8> {
        match self {
            Self::Grant => path_grant::rows::path(bucket, key),
            Self::Link => rows::target(bucket, key),
            Self::Publication => keys::public_folder(bucket, key),
        }
    }
}

/// A link, drop box, path grant or published folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shared {
    pub kind: Sharing,
    pub key: String,
    /// `None` for a publication.
    pub id: Option<u64>,
    pub created: Option<WallTime>,
    /// Whether it is a drop box or a grant of write access.
    pub is_writable: bool,
}

impl Shared {
    pub(in crate::metadata) fn of_grant(grant: &PathGrant) -> Self {
        Self {
            kind: Sharing::Grant,
            key: grant.key.to_string(),
            id: Some(grant.id),
            created: Some(grant.created),
            is_writable: grant.access == Access::Write,
        }
    }

    /// Returns `None` if the link has ended.
    pub(in crate::metadata) fn of_link(
        source: &dyn Source,
        link: &Share,
    ) -> Result<Option<Self>, SourceError> {
        Ok((!link.has_ended(source)?).then(|| Self {
            kind: Sharing::Link,
            key: link.scope.key().to_owned(),
            id: Some(link.id),
            created: Some(link.created),
            is_writable: link.room().is_some(),
        }))
    }

    #[must_use]
    pub fn is_drop_box(&self) -> bool {
        self.kind == Sharing::Link && self.is_writable
    }
}

impl fmt::Display for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.id {
            Some(id) if self.kind == Sharing::Link => write!(f, "link {id} to {}", self.key),
            Some(id) => write!(f, "share {id} of {}", self.key),
            None => write!(f, "the publication of {}", self.key),
        }
    }
}

/// What a change did to something shared, which its owner should know. Folder operations store these,
/// so variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Notice {
    Ended(Shared),
    /// It kept its name although its files have moved.
    Stayed(Shared),
    ReadOnly(Shared),
    EndedByRestore(Sharing, String),
}

impl Notice {
    /// Compares something shared before and after a move. Returns `None` if it has simply moved.
    #[must_use]
    pub fn of_move(before: Shared, now: Option<Shared>) -> Option<Self> {
        match now {
            None => Some(Self::Ended(before)),
            Some(now) if now.key == before.key => Some(Self::Stayed(before)),
            Some(now) => (now.is_writable != before.is_writable).then_some(Self::ReadOnly(now)),
        }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended(it) => write!(f, "{it} has ended, so that it cannot lead to other files"),
            Self::Stayed(it) => write!(f, "{it} did not follow the move"),
            Self::ReadOnly(it) => write!(
                f,
                "{it} is now read-only, because that name may have the history of other files"
            ),
            Self::EndedByRestore(kind, key) => {
                let what = match kind {
                    Sharing::Grant => "shares of",
                    Sharing::Link => "links to",
                    Sharing::Publication => "publication of",
                };
                write!(
                    f,
                    "this restore ends the {what} {key}, because the name may have belonged to \
                     something else then; check the content before you share it again"
                )
            }
        }
    }
}

/// Returns everything that is shared in a bucket. Cost: three reads for each link and grant.
pub fn in_bucket(source: &dyn Source, bucket: &BucketName) -> Result<Vec<Shared>, SourceError> {
    let grants = path_grant::query::below(source, bucket, "")?;
    let mut all = Vec::from_iter(grants.iter().map(Shared::of_grant));
    for key in query::public_folders(source, bucket)? {
        let kind = Sharing::Publication;
        all.push(Shared { kind, key, id: None, created: None, is_writable: false });
    }
    let mut after = None;
    loop {
        let page = shares(source, Index::Bucket(bucket), after, LIST_ROWS_MAX)?;
        if page.is_empty() {
            return Ok(all);
        }
        for link in page {
            after = Some(link.id);
            all.extend(Shared::of_link(source, &link)?);
        }
    }
}

/// Returns whether a file exists, or a folder has an object.
pub fn exists(source: &dyn Source, bucket: &BucketName, key: &str) -> Result<bool, SourceError> {
    let row = keys::objects(bucket).text(key).end();
    Ok(match key.is_empty() || key.ends_with('/') {
        true => !table::rows(source, &row, None, 1)?.is_empty(),
        false => source.get(&row)?.is_some(),
    })
}

/// Returns the key that a link or grant left in its first move at or after a timestamp and index.
pub fn former_key(
    source: &dyn Source,
    id: u64,
    (at, index): Position,
) -> Result<Option<String>, SourceError> {
    let from = rows::former_key(id, at, index);
    Ok(table::values(source, &rows::former_keys(id).end(), Some(&from), 1)?.pop())
}

/// Returns how an object and its folders are shared, outermost first.
pub(in crate::metadata) fn covering(
    source: &dyn Source,
    ObjectName { bucket, key }: &ObjectName,
) -> Result<Vec<(Sharing, String)>, SourceError> {
    let mut found = Vec::new();
    let mut path = String::new();
    for part in key.as_str().split_inclusive('/') {
        path.push_str(part);
        for kind in Sharing::ALL {
            if source.get(&kind.row(bucket, &path))?.is_some() {
                found.push((kind, path.clone()));
            }
        }
    }
    Ok(found)
}

/// Returns the sharing that a step of a restore could end.
pub(in crate::metadata) fn at_stake(
    source: &dyn Source,
    op: &Op,
) -> Result<Vec<(Sharing, String)>, SourceError> {
    let Op::Trash(
        TrashOp::Revert { name, .. }
        | TrashOp::Rewind { name, .. }
        | TrashOp::Undelete { name, .. },
    ) = op
    else {
        return Ok(Vec::new());
    };
    covering(source, name)
}

/// Returns the entries of [`at_stake`] that have ended since.
pub(in crate::metadata) fn ended(
    source: &dyn Source,
    bucket: &BucketName,
    at_stake: Vec<(Sharing, String)>,
) -> Result<Vec<Notice>, SourceError> {
    let mut notices = Vec::new();
    for (kind, key) in at_stake {
        if source.get(&kind.row(bucket, &key))?.is_none() {
            notices.push(Notice::EndedByRestore(kind, key));
        }
    }
    Ok(notices)
}
