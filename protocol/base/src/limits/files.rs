//! Limits for recognising an editor's save of a document, and for share links that follow a moved file.

/// How long a document's name may be free during a save, in milliseconds. A file that takes the name later counts as a
/// different document.
pub const SAVE_GAP_MS: u64 = 120_000;

/// How long an empty file, a temporary file or a backup can belong to a save, in milliseconds. A
/// drive creates a file when a program opens it, and uploads it after the program has closed it.
pub const SAVE_MS_MAX: u64 = 3_600_000;

/// The newest versions of a key that one step of a save examines.
pub const SAVE_VERSIONS_MAX: usize = 16;

/// Milliseconds until the next attempt to purge a deleted document whose backup still exists.
pub const HELD_PURGE_DELAY_MS: u64 = 86_400_000;

/// Most share links that follow a file when it moves, oldest first. The other links stay behind, as after a deletion.
pub const SHARE_FOLLOW_MAX: usize = 256;

/// Share links from before feature level 4 that one command binds to their files.
pub const SHARE_BIND_STEP: usize = 256;
