//! Parses URLs below `/dav/`, including those whose meaning depends on the user.

use percent_encoding::percent_decode_str;
use protocol_base::Fault;

use super::invalid;
use super::path::DavPath;
use crate::{HOME_FOLDER, SHARED_FOLDER};

/// What a URL names. A relative path is decoded, and keeps its trailing slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DavUrl {
    /// The list of buckets, or a path that starts with a bucket's name.
    Path(DavPath),
    /// A path relative to the user's home.
    Home(String),
    /// A path relative to the folder of the user's received shares.
    Shared(String),
}

impl DavUrl {
    /// Parses a path or an absolute URL.
    pub fn parse(url: &str) -> Result<Self, Fault> {
        let Some((top, relative)) = split(url)? else { return Ok(Self::Path(DavPath::default())) };
        match top.as_str() {
            HOME_FOLDER => Ok(Self::Home(relative)),
            SHARED_FOLDER => Ok(Self::Shared(relative)),
            bucket => DavPath::in_bucket(bucket, relative).map(Self::Path),
        }
    }
}

/// Returns the first name below `/dav/`, if there is one, and the path relative to it.
pub(super) fn split(url: &str) -> Result<Option<(String, String)>, Fault> {
    let error = |reason: &str| invalid(format!("the path {url:.200} {reason}"));
    if url.contains(['?', '#']) {
        return Err(error("has a query or a fragment; encode ? as %3F and # as %23"));
    }
    let path = match url.split_once("://").filter(|_| !url.starts_with('/')) {
        Some((_, rest)) => rest.find('/').map_or("", |start| &rest[start..]),
        None => url,
    };
    let mut segments = path.split('/').filter(|segment| !segment.is_empty());
    if !path.starts_with('/') || segments.next() != Some("dav") {
        return Err(error("is not below /dav/"));
    }
    let mut names = Vec::new();
    for segment in segments {
        let name = percent_decode_str(segment).decode_utf8().map_err(|_| error("is not UTF-8"))?;
        if !is_name(&name) {
            return Err(error("has a name that is . or .. or contains an encoded slash"));
        }
        names.push(name);
    }
    let Some((top, names)) = names.split_first() else { return Ok(None) };
    let mut relative = names.join("/");
    if path.ends_with('/') && !relative.is_empty() {
        relative.push('/');
    }
    Ok(Some((top.to_string(), relative)))
}

pub(super) fn is_name(segment: &str) -> bool {
    !matches!(segment, "" | "." | "..") && !segment.contains('/')
}
