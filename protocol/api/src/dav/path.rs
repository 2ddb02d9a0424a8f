//! Maps URLs below `/dav/` to buckets and keys.

use core::fmt;
use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{BucketName, ObjectKey, ObjectName};

use super::invalid;
use super::url::{is_name, split};

const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// The list of buckets, a bucket, a folder or a file. The default is the list of buckets.
#[derive(Clone, Debug, Default)]
pub struct DavPath {
    bucket: Option<BucketName>,
    /// Empty for a bucket. A folder's ends in a slash.
    key: String,
    alias: Option<Arc<Alias>>,
}

/// Another URL for a key or prefix, such as `Shared/Photos/`.
#[derive(Debug)]
struct Alias {
    shown: String,
    key: String,
}

/// Paths are equal if they name the same key, under whichever URL.
impl PartialEq for DavPath {
    fn eq(&self, other: &Self) -> bool {
        self.bucket == other.bucket && self.key == other.key
    }
}

impl Eq for DavPath {}

impl DavPath {
    /// Returns the path of a key or prefix.
    #[must_use]
    pub fn new(bucket: BucketName, key: impl Into<String>) -> Self {
        Self { bucket: Some(bucket), key: key.into(), alias: None }
    }

    /// Parses a path or an absolute URL. The host is ignored, because a proxy may have another one.
    /// Repeated slashes count as one.
    ///
    /// # Errors
    /// [`Kind::NotFound`] if no bucket can have the name, and otherwise [`Kind::Invalid`].
    pub fn parse(url: &str) -> Result<Self, Fault> {
        split(url)?.map_or_else(|| Ok(Self::default()), |(top, key)| Self::in_bucket(&top, key))
    }

    pub(super) fn in_bucket(bucket: &str, key: String) -> Result<Self, Fault> {
        let bucket = BucketName::new(bucket)
            .map_err(|error| Fault::new(Kind::NotFound, error.to_string()))?;
        Self::new(bucket, key).checked()
    }

    fn checked(self) -> Result<Self, Fault> {
        if !self.key.is_empty() {
            self.object()?;
        }
        Ok(self)
    }

    /// Gives this path, and those derived from it, a URL that starts with `/dav/` and `alias`. A
    /// folder's alias must end in a slash.
    #[must_use]
    pub fn shown_as(self, alias: String) -> Self {
        Self { alias: Some(Arc::new(Alias { shown: alias, key: self.key.clone() })), ..self }
    }

    /// Returns the alias under which this path is shown, and the rest of its URL.
    #[must_use]
    pub fn alias(&self) -> Option<(&str, &str)> {
        let alias = self.alias.as_ref()?;
        Some((alias.shown.as_str(), self.key.strip_prefix(alias.key.as_str())?))
    }

    /// Returns a path below this folder.
    ///
    /// # Errors
    /// [`Kind::Invalid`] if no object can have the key.
    pub fn join(&self, relative: &str) -> Result<Self, Fault> {
        self.with_key(format!("{}{relative}", self.key)).checked()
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
        Self { bucket: self.bucket.clone(), key: key.into(), alias: self.alias.clone() }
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
        if let Some((alias, "")) = self.alias() {
            return alias.rsplit_terminator('/').next().unwrap_or_default();
        }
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
        if let Some((alias, rest)) = self.alias() {
            return write!(f, "/dav/{alias}{rest}");
        }
        match &self.bucket {
            Some(bucket) => write!(f, "/dav/{bucket}/{}", self.key),
            None => f.write_str("/dav/"),
        }
    }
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
    fn an_alias_changes_only_the_url() {
        let folder = path("/dav/box/a/b/").shown_as("Shared/b (2)/".to_owned());
        let file = folder.join("c").unwrap();
        assert_eq!([folder.name(), file.name()], ["b (2)", "c"]);
        assert_eq!(file.href(), "/dav/Shared/b%20%282%29/c");
        assert_eq!(file, path("/dav/box/a/b/c"));
        assert_eq!(folder.parent().alias(), None);
        assert_eq!(folder.join(&"k".repeat(1024)).unwrap_err().kind, Kind::Invalid);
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
