//! The timeline of photos and videos, and the task that reads their dates.
//!
//! The name indexer writes a new file as pending, under the date in its name or its file time. The date reader
//! then reads the file's headers, leaves the result in the [`DateQueue`], and marks the object as
//! changed, so that the indexer writes it again. Every peer reads for itself.

mod media_file;
mod queue;
mod reader;
mod timeline;

pub(super) use media_file::MediaFile;
pub(super) use queue::DateQueue;
pub(super) use reader::run_date_reader;
