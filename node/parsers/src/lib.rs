//! The daemon's parsers of settings, local files, media headers, search terms and router responses. They are
//! apart from their callers so that the fuzz targets build without the storage engine or the network stack.

pub mod alert_url;
pub mod disk_list;
pub mod groupings;
pub mod log_filter;
pub mod media;
pub mod media_type;
pub mod records;
pub mod skipped_ranges;
pub mod upnp;
pub mod value;
