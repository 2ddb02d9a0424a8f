//! Everything in the client that depends on the operating system.
//!
//! `unix` (Linux and macOS) and `windows` export the same items, and `unix` documents their
//! contracts. `portable` builds on both. [`names`] is pure, so every system's rules run everywhere.

pub(crate) mod names;
mod portable;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub(crate) use portable::{check_download_path, relative_key, sync_directory, sync_tree};
pub(crate) use system::attributes::{hide, inherit, open_for_attributes, set_mode, set_modified};
pub(crate) use system::directories::{
    create_private, create_symlink, lock_directory, rename_new, sync_directory_strictly,
    sync_file_system,
};
pub(crate) use system::files::{
    is_access_denied, is_out_of_descriptors, is_symlink_loop, open_or_create, open_regular,
    read_at, read_exact_at, sync_file,
};
pub(crate) use system::metadata::{
    file_number, is_open_at, is_own_file, is_pipe, is_same_file, is_socket, is_stream,
};
pub(crate) use system::mounts::{file_system_id, mounts_below};
pub(crate) use system::process::{Process, descriptors, exit_signal, host_name, written_path};
pub(crate) use system::signals::{Signal, Signals, termination};
pub(crate) use system::terminal::{HiddenInput, stdin_file, stdout_file, terminal_columns};
#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;

// glibc would keep the memory of a large first sync for as long as a watch runs. It would also
// return each transfer buffer to the kernel at once. The options are in allocator.c.
#[cfg(all(target_os = "linux", feature = "jemalloc"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Whether a directory watch reports that a writer has closed a file.
pub(crate) const HAS_CLOSE_EVENTS: bool = cfg!(target_os = "linux");

/// The fields of a file's metadata that differ between systems. Times are Unix seconds and
/// non-negative nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileFacts {
    /// The device number, or 0 on Windows.
    pub(crate) device: u64,
    /// The inode number, or 0 on Windows.
    pub(crate) inode: u64,
    /// The number of hard links, or 1 on Windows.
    pub(crate) links: u64,
    pub(crate) modified: (i64, i64),
    /// The time of the last change to the inode. On Windows it equals `modified`.
    pub(crate) changed: (i64, i64),
    /// The whole `st_mode`, including the file type. Windows has none.
    pub(crate) mode: Option<u32>,
}
