//! What the user must be told about work or history that was affected by a move.

use std::fmt;

/// `path` is where the work is now. The path of a folder or repository ends in a slash.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Notice {
    /// The work has followed a recorded move.
    Followed { path: String, old_path: String },
    /// The work could not follow. `moved_to` is `None` after a deletion, or without a record.
    Stayed { path: String, moved_to: Option<String> },
    /// This computer and another have given one folder different names.
    RenamedTwice { path: String, old_path: String, moved_to: String },
    /// The cluster has refused to move a file, which is copied instead. `place` says where its history is.
    HistoryStayed { path: String, old_path: String, place: String },
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Followed { path, old_path } => write!(
                f,
                "your work in {old_path} is now in {path}, after a move on another computer"
            ),
            Self::Stayed { path, moved_to: Some(to) } => write!(
                f,
                "conflict: {path} was changed here, and moved to {to} on another computer; your changes are kept, but could not follow"
            ),
            Self::Stayed { path, moved_to: None } => write!(
                f,
                "conflict: {path} was changed here, and moved or deleted on another computer; it stays, with your changes"
            ),
            Self::RenamedTwice { path, old_path, moved_to } => write!(
                f,
                "conflict: {old_path} was renamed to {path} here, and to {moved_to} on another computer; both are kept"
            ),
            Self::HistoryStayed { path, old_path, place } => write!(
                f,
                "{old_path} cannot be moved, so it is copied to {path}; its earlier versions stay {place}"
            ),
        }
    }
}
