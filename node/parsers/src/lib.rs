//! The daemon's parsers of settings and local files. They are apart from their callers so that the
//! fuzz targets build without the storage engine or the network stack.
//!
//! This crate is internal; programs depend on `node`.

pub mod disk_list;
pub mod log_filter;
pub mod media_type;
pub mod records;
pub mod value;
