//! Everything in the client that depends on the operating system.
//!
//! `unix` (Linux and macOS) and `windows` export the same items, and `unix` documents their
//! contracts. `portable` builds on both. [`names`] is pure, so every system's rules run everywhere.

pub mod names;
mod portable;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub use portable::{check_download_path, relative_key, sync_directory, sync_tree};
pub use system::attributes::{
    hide, inherit, inherit_group, open_directory, open_for_attributes, set_mode, set_modified,
    set_symlink_modified,
};
#[cfg(target_os = "linux")]
pub use system::directories::descriptor_path;
pub use system::directories::{
    create_directory, create_private, create_symlink, lock_directory, rename_new,
    sync_directory_strictly, sync_file_system,
};
pub use system::files::{
    is_access_denied, is_out_of_descriptors, is_symlink_loop, open_or_create, open_regular,
    read_at, read_exact_at, sync_file,
};
pub use system::metadata::{
    file_number, is_open_at, is_own_file, is_pipe, is_same_file, is_socket, is_stream,
};
pub use system::mounts::{file_system_id, mounts_below};
pub use system::process::{Process, exit_signal, host_name};
pub use system::signals::{Signal, Signals, termination};
pub use system::terminal::{HiddenInput, stdin_file, stdout_file, terminal_columns};
#[cfg(unix)]
pub use system::writers::written_mapping;
pub use system::writers::{open_for_writing, written_below};
#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;

/// Whether a directory watch reports that a writer has closed a file.
pub const HAS_CLOSE_EVENTS: bool = cfg!(target_os = "linux");

/// The fields of a file's metadata that differ between systems. Times are Unix seconds and
/// non-negative nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileFacts {
    /// The device number, or 0 on Windows.
    pub device: u64,
    /// The inode number, or 0 on Windows.
    pub inode: u64,
    /// The number of hard links, or 1 on Windows.
    pub links: u64,
    pub modified: (i64, i64),
    /// The time of the last change to the inode. On Windows it equals `modified`.
    pub changed: (i64, i64),
    /// The whole `st_mode`, including the file type. Windows has none.
    pub mode: Option<u32>,
}
