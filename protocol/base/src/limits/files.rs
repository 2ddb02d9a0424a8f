//! Limits for recognising an editor's save of a document, for shares of files and folders, and for homes.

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

/// Shares with users and groups in one bucket. One command can suspend or end them all.
pub const BUCKET_PATH_GRANTS_MAX: usize = 1_000;

/// Shares that one user has given. The command that removes the user deletes them.
pub const GIVEN_PATH_GRANTS_MAX: usize = 1_000;

/// Shares that one user or group has received. The command that removes it deletes them.
pub const RECEIVED_PATH_GRANTS_MAX: usize = 500;

/// Users and groups with whom one file or folder is shared. One command moves all its shares.
pub const PATH_RECIPIENTS_MAX: usize = 100;

/// Pairs of a giver and a recipient in one bucket, for each user and for all groups together. A
/// permission check loads the access of each giver.
pub const GRANT_PAIRS_MAX: usize = 64;

/// How long a shared folder counts as moving after a file left it for a new folder, in milliseconds.
/// It covers a client's retries between the moves of two files.
pub const FOLDER_MOVE_GAP_MS: u64 = 120_000;

/// Former names that a shared file or folder can return to without its editors losing write access.
pub const FORMER_KEYS_MAX: usize = 16;

/// Versions under former names that one move examines. Any further ones count as private.
pub const FORMER_VERSIONS_MAX: usize = 2_000;

/// The trash period of a new native bucket, in milliseconds.
pub const NEW_TRASH_MS: u64 = 30 * 86_400_000;

/// With thinned history, the files, old versions and trash together may reach this multiple of a
/// byte quota.
pub const HISTORY_QUOTA_FACTOR: u64 = 5;

/// A restore may reach this multiple of an object quota, because it brings back the old name of a
/// renamed file before it deletes the new one.
pub const RESTORE_OBJECTS_FACTOR: u64 = 2;

/// Versions of one file above which a write thins them, even if there is room.
pub const THINNED_VERSIONS_MAX: usize = 100;

/// How long content must have been current for the next write to start a burst, in milliseconds.
pub const BURST_GAP_MS: u64 = 600_000;

/// Rows that thinning reads of one file, and after which a step of a sweep ends.
pub const THIN_ROWS_STEP: usize = 256;

/// Versions with content that one command thins.
pub const THIN_VERSIONS_STEP: usize = 32;

/// Folder operations that run at once in a cluster, and for one user.
pub const FOLDER_OPERATIONS_MAX: usize = 32;
pub const USER_FOLDER_OPERATIONS_MAX: usize = 8;

/// Keys or links that one step of a folder operation examines. A change needs a new feature level.
pub const FOLDER_SCAN_KEYS: usize = 32;

/// Refused files and affected shares that a folder operation names. It only counts further files.
pub const FOLDER_REMARKS_MAX: usize = 1_000;
