//! Maps URLs below `/dav/` to buckets and keys.

use core::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{BucketName, ObjectKey, ObjectName};

use super::invalid;

const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// The list of buckets, a bucket, a folder or a file. The default is the list of buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DavPath {
    bucket: Option<BucketName>,
    /// Empty for a bucket. A folder's ends in a slash.
    key: String,
}

impl DavPath {
    /// Returns the path of a key or prefix.
    #[must_use]
    pub fn new(bucket: BucketName, key: impl Into<String>) -> Self {
        Self { bucket: Some(bucket), key: key.into() }
    }

    /// Parses a path or an absolute URL. The host is ignored, because a proxy may have another one.
    /// Repeated slashes count as one.
    ///
    /// # Errors
    /// [`Kind::NotFound`] if no bucket can have the name, and otherwise [`Kind::Invalid`].
    pub fn parse(url: &str) -> Result<Self, Fault> {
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
            let name =
                percent_decode_str(segment).decode_utf8().map_err(|_| error("is not UTF-8"))?;
            if !is_name(&name) {
                return Err(error("has a name that is . or .. or contains an encoded slash"));
            }
            names.push(name);
        }
        let Some((bucket, names)) = names.split_first() else { return Ok(Self::default()) };
        let bucket = BucketName::new(bucket)
            .map_err(|error| Fault::new(Kind::NotFound, error.to_string()))?;
        let file = Self::new(bucket, names.join("/"));
        let parsed = if path.ends_with('/') { file.as_folder() } else { file };
        if !parsed.key.is_empty() {
            parsed.object()?;
        }
        Ok(parsed)
    }

    /// Returns `None` for the list of buckets.
    #[must_use]
    pub const fn bucket(&self) -> Option<&BucketName> {
        self.bucket.as_ref()
    }

    /// Returns a file's key or a folder's prefix. It is empty for a bucket.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the name of the file, or of the empty object that marks the folder.
    ///
    /// # Errors
    /// [`Kind::Invalid`] if the key is empty or too long.
    pub fn object(&self) -> Result<ObjectName, Fault> {
        let key = ObjectKey::new(&self.key).map_err(|error| invalid(error.to_string()))?;
        let bucket = self.bucket.clone().ok_or_else(|| invalid("the path has no bucket"))?;
        Ok(ObjectName { bucket, key })
    }

    /// Returns whether it has the form of a folder. Clients may also name a folder like a file.
    #[must_use]
    pub fn is_folder(&self) -> bool {
        self.key.is_empty() || self.key.ends_with('/')
    }

    /// Returns whether a URL can name it. Keys such as `a//b` and `a/../b` have none.
    #[must_use]
    pub fn has_url(&self) -> bool {
        self.key.is_empty() || self.stem().split('/').all(is_name)
    }

    /// Returns the path of another key in the same bucket.
    #[must_use]
    pub fn with_key(&self, key: impl Into<String>) -> Self {
        Self { bucket: self.bucket.clone(), key: key.into() }
    }

    /// Returns the path with a trailing slash.
    #[must_use]
    pub fn as_folder(&self) -> Self {
        if self.is_folder() { self.clone() } else { self.with_key(format!("{}/", self.key)) }
    }

    /// Returns the path without a trailing slash.
    #[must_use]
    pub fn as_file(&self) -> Self {
        self.with_key(self.stem())
    }

    /// Returns the enclosing folder. A bucket is its own parent.
    #[must_use]
    pub fn parent(&self) -> Self {
        self.with_key(self.stem().rfind('/').map_or("", |slash| &self.key[..=slash]))
    }

    /// Returns the last segment.
    #[must_use]
    pub fn name(&self) -> &str {
        match &self.bucket {
            Some(bucket) if self.key.is_empty() => bucket.as_str(),
            Some(_) => self.stem().rsplit('/').next().unwrap_or_default(),
            None => "dav",
        }
    }

    /// Returns whether the paths are equal or one is inside the other, ignoring trailing slashes.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        let one = self.as_folder();
        let other = other.as_folder();
        one.bucket == other.bucket
            && (one.key.starts_with(&other.key) || other.key.starts_with(&one.key))
    }

    /// Returns the percent-encoded path. It needs no escaping in XML.
    #[must_use]
    pub fn href(&self) -> String {
        utf8_percent_encode(&self.to_string(), ESCAPED).to_string()
    }

    fn stem(&self) -> &str {
        self.key.strip_suffix('/').unwrap_or(&self.key)
    }
}

impl fmt::Display for DavPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.bucket {
            Some(bucket) => write!(f, "/dav/{bucket}/{}", self.key),
            None => f.write_str("/dav/"),
        }
    }
}

fn is_name(segment: &str) -> bool {
    !matches!(segment, "" | "." | "..") && !segment.contains('/')
}

#[cfg(test)]
mod tests {
    use super::{DavPath, Kind};

    fn path(url: &str) -> DavPath {
        DavPath::parse(url).unwrap()
    }

    #[test]
    fn urls_map_to_keys() {
        for (url, key) in [
            ("/dav/box", ""),
            ("/dav/box/a+b%20%25", "a+b %"),
            ("/dav//box//a//", "a/"),
            ("https://proxy.example:8443/dav/box/%E2%82%AC/x", "€/x"),
            ("/dav/box/http://x", "http:/x"),
        ] {
            assert_eq!(path(url).key(), key);
            assert_eq!(path(&path(url).href()), path(url));
        }
        assert_eq!(path("/dav"), DavPath::default());
    }

    #[test]
    fn ambiguous_and_foreign_urls_are_rejected() {
        let long = format!("/dav/box/{}/", "k".repeat(1024));
        let keys = ["..", "%2e%2e/x", "a%2Fb", "%ff", "a%00", "a?b", "a#b"];
        let urls = keys.map(|key| format!("/dav/box/{key}"));
        for url in urls.iter().map(String::as_str).chain([&*long, "/davx", "dav/box", "http://dav"])
        {
            assert_eq!(DavPath::parse(url).unwrap_err().kind, Kind::Invalid, "{url}");
        }
        assert_eq!(DavPath::parse("/dav/.DS_Store").unwrap_err().kind, Kind::NotFound);
    }

    #[test]
    fn relations_follow_whole_segments() {
        assert_eq!(path("/dav/box/a/b/").parent(), path("/dav/box/a/"));
        assert_eq!(path("/dav/box/a").parent(), path("/dav/box"));
        assert!(path("/dav/box/a").overlaps(&path("/dav/box/a/b")));
        assert!(!path("/dav/box/a").overlaps(&path("/dav/box/ab")));
        assert!(!path("/dav/box/a").overlaps(&path("/dav/other/a")));
        for key in ["/", "/a", "a//", "a/./b", ".."] {
            assert!(!path("/dav/box").with_key(key).has_url(), "{key}");
        }
    }
}
