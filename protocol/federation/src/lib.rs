//! The catalogs that clusters exchange, search queries, the text of documents and the dates of photos.

pub mod catalog;
pub mod follow;
pub mod media;
pub mod search;
pub mod text;
