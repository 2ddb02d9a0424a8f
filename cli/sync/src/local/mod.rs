//! Recognises local files and directories, and keeps records of them in the user's cache.

mod cache_file;
mod directory_id;
mod hash_log;
pub(crate) mod log;
mod stamp;

pub(crate) use self::cache_file::CacheFile;
pub(crate) use self::directory_id::DirectoryId;
pub(crate) use self::hash_log::HashLog;
pub(crate) use self::stamp::{
    NANOS_PER_SECOND, Stamp, birth, identity, local_file, short_hash, to_nanos,
};
