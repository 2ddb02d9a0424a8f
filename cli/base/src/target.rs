//! Remote paths as the user types them, the objects and folders that they resolve to, and their URL paths.
//!
//! A key is percent-encoded. Its slashes are kept unless it has a `.` or `..` segment.

use std::fmt;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use protocol_api::Source;

/// The characters to encode in a path segment: all but RFC 3986's unreserved ones.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Marks the remote side of a sync. In every command, it says that a lower-case name is a bucket.
pub const SCHEME: &str = "shoal://";

/// An object name, `BUCKET/KEY`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub bucket: String,
    pub key: String,
}

impl Name {
    /// Validates a name that will be used in a URL path. The error is a usage message.
    pub fn new(bucket: &str, key: &str) -> Result<Self, String> {
        check_bucket(bucket)?;
        if key.is_empty() {
            return Err(format!("{bucket} is a bucket; name a file in it"));
        }
        if is_dot_segment(key) {
            return Err(format!(
                "no URL can name the key {key:?}; choose another key, or rename an existing object with `shoal mv`"
            ));
        }
        Ok(Self { bucket: bucket.to_owned(), key: key.to_owned() })
    }

    /// Returns the object's API path under a collection such as `objects`.
    pub fn path(&self, collection: &str) -> String {
        format!("{collection}/{}/{}", segment(&self.bucket), segments(&self.key))
    }

    /// Returns the key's last segment, if that is a valid file name.
    pub fn file_name(&self) -> Option<&str> {
        let last = self.key.rsplit('/').next().unwrap_or(&self.key);
        (!last.is_empty() && !last.contains('\0') && !is_dot_segment(last)).then_some(last)
    }

    /// Returns the name as the source of a copy or move.
    pub fn source(&self, version: Option<&str>) -> Source {
        Source {
            bucket: self.bucket.clone(),
            key: self.key.clone(),
            version: version.map(str::to_owned),
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.bucket, self.key)
    }
}

/// A remote path as it was typed. Whether it starts in the home or with a bucket can depend on the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemotePath {
    /// The path without [`SCHEME`]. It is never empty.
    text: String,
    pub has_scheme: bool,
}

impl RemotePath {
    /// Returns the user's home.
    pub fn home() -> Self {
        Self { text: ".".to_owned(), has_scheme: false }
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the part before the first slash, and the rest if there is a slash.
    pub fn split(&self) -> (&str, Option<&str>) {
        self.text.split_once('/').map_or((&self.text, None), |(first, rest)| (first, Some(rest)))
    }
}

impl FromStr for RemotePath {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        let text = typed.strip_prefix(SCHEME).unwrap_or(typed);
        let path = Self { text: text.to_owned(), has_scheme: text.len() < typed.len() };
        // An unset variable gives an empty path or a leading slash, which must not mean the home.
        if matches!(path.split().0, "" | ".." | "~")
            || text.split_once("://").is_some_and(|(it, _)| !it.contains('/'))
        {
            return Err(
                "expected a path in Shoal, such as Photos/oslo.jpg, or . for your home".to_owned()
            );
        }
        Ok(path)
    }
}

impl fmt::Display for RemotePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.has_scheme { SCHEME } else { "" }, self.text)
    }
}

/// A bucket and an optional key prefix: `BUCKET[/PREFIX]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketPrefix {
    pub bucket: String,
    pub prefix: String,
}

impl BucketPrefix {
    /// Whether it is a whole bucket or ends in a slash.
    pub fn is_folder(&self) -> bool {
        self.prefix.is_empty() || self.prefix.ends_with('/')
    }

    /// Returns the folder of this name.
    #[must_use]
    pub fn to_folder(&self) -> Self {
        let slash = if self.is_folder() { "" } else { "/" };
        Self { bucket: self.bucket.clone(), prefix: format!("{}{slash}", self.prefix) }
    }

    /// Appends `name` to the prefix, with a slash in between.
    pub fn join(&self, name: &str) -> Result<Name, String> {
        Name::new(&self.bucket, &(self.to_folder().prefix + name))
    }

    /// Returns the object that the prefix names exactly, if it can name one, and the folder below
    /// it. The folder ends in a slash, so that `a` never includes `ab`.
    pub fn exact_and_folder(&self) -> Result<(Option<Name>, Self), String> {
        let exact = (!self.is_folder()).then(|| Name::new(&self.bucket, &self.prefix));
        Ok((exact.transpose()?, self.to_folder()))
    }
}

impl FromStr for BucketPrefix {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.strip_prefix(SCHEME).unwrap_or(text);
        let (bucket, prefix) = text.split_once('/').unwrap_or((text, ""));
        check_bucket(bucket)?;
        Ok(Self { bucket: bucket.to_owned(), prefix: prefix.to_owned() })
    }
}

impl fmt::Display for BucketPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.bucket, self.prefix)
    }
}

/// Splits the bucket of a target into a cluster's name and its bucket, if it is `NAME:BUCKET` or
/// `NAME:`. A local bucket's name has no colon, and a colon in a key means nothing.
pub fn split_cluster(bucket: &str) -> Option<(&str, &str)> {
    bucket.split_once(':')
}

/// Percent-encodes one path segment.
pub fn segment(text: &str) -> String {
    utf8_percent_encode(text, ENCODED).to_string()
}

/// Percent-encodes a key. Peers decode the same key whether or not its slashes are encoded.
fn segments(key: &str) -> String {
    // URL parsers remove dot segments, even as `%2E`. Encoding the slashes makes the key one
    // segment.
    if key.split('/').any(is_dot_segment) {
        return segment(key);
    }
    key.split('/').map(segment).collect::<Vec<_>>().join("/")
}

/// Returns whether a path segment is `.` or `..`.
fn is_dot_segment(part: &str) -> bool {
    matches!(part, "." | "..")
}

fn check_bucket(bucket: &str) -> Result<(), String> {
    if let Some((cluster, bucket)) = split_cluster(bucket)
        && (cluster.is_empty() || is_dot_segment(cluster) || is_dot_segment(bucket))
    {
        return Err("expected NAME:BUCKET, with a friend's name or a cluster ID".to_owned());
    }
    match bucket {
        "" => Err("expected the name of a bucket before the slash".to_owned()),
        "." | ".." => Err(format!(
            "{bucket:?} is not a bucket name; expected a remote name here, not a local path"
        )),
        _ => Ok(()),
    }
}

/// Yields the directories above a relative path: `a` and `a/b` for `a/b/c`.
pub fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end])
}

#[cfg(test)]
mod tests {
    use super::{BucketPrefix, Name, segment};

    #[test]
    fn keys_round_trip_through_url_paths() {
        let plain = ["a b", "a/b/c", "ä/日本", "%2F", "?x#y", "a+b&c=d", "a//b/", "..a", "\u{1}\\"];
        let with_dot_segments =
            ["../k", "a/./k", "a/..", "./.", "/..", "a/../%2E%2e/ä b/", "..//."];
        for key in plain.into_iter().chain(with_dot_segments) {
            let name = Name::new("b", key).unwrap();
            let mut url: url::Url = "http://h/".parse().unwrap();
            url.set_path(&format!("/api/v1/{}", name.path("objects")));
            assert_eq!((url.query(), url.fragment()), (None, None));
            let parts = url.path().strip_prefix("/api/v1/objects/b/").unwrap().split('/');
            let decoded = parts.map(|part| {
                percent_encoding::percent_decode_str(part).decode_utf8().unwrap().into_owned()
            });
            assert_eq!(decoded.collect::<Vec<_>>().join("/"), key);
        }
        assert_eq!(segment("a/b"), "a%2Fb");
    }

    #[test]
    fn a_name_is_joined_with_one_slash() {
        assert_eq!("b".parse::<BucketPrefix>().unwrap().join("f").unwrap().to_string(), "b/f");
        assert_eq!("b/p".parse::<BucketPrefix>().unwrap().join("f").unwrap().to_string(), "b/p/f");
        let folder = "b/../".parse::<BucketPrefix>().unwrap();
        assert_eq!(folder.join("f").unwrap().to_string(), "b/../f");
        assert!("b".parse::<BucketPrefix>().unwrap().join("..").is_err());
    }

    #[test]
    fn folder_prefix_ends_in_a_slash() {
        let parts = |text: &str| {
            let (at, folder) = text.parse::<BucketPrefix>().unwrap().exact_and_folder().unwrap();
            (at.map(|name| name.to_string()), folder.to_string())
        };
        assert_eq!(parts("b/ann"), (Some("b/ann".to_owned()), "b/ann/".to_owned()));
        assert_eq!(parts("b/ann/"), (None, "b/ann/".to_owned()));
        assert_eq!(parts("b"), (None, "b/".to_owned()));
    }
}
