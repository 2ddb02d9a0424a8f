//! Parses the remote targets of commands (`BUCKET/KEY`, `BUCKET/PREFIX` and CIDs), and encodes them
//! as URL paths.
//!
//! A key is percent-encoded. Its slashes are kept unless it has a `.` or `..` segment.

use std::fmt;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use protocol_api::Source;
use protocol_base::Cid;

/// The characters to encode in a path segment: all but RFC 3986's unreserved ones.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Marks the remote side of a sync. Optional in other commands.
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
        let name = Self::new_for_body(bucket, key)?;
        if is_dot_segment(key) {
            return Err(format!(
                "no URL can name the key {key:?}; choose another key, or rename an existing object with `shoal mv`"
            ));
        }
        Ok(name)
    }

    /// Like [`Self::new`], but allows the keys `.` and `..`, which [`Self::path`] cannot express.
    fn new_for_body(bucket: &str, key: &str) -> Result<Self, String> {
        check_bucket(bucket)?;
        if key.is_empty() {
            return Err(format!("expected a key after the slash, such as {bucket}/photo.jpg"));
        }
        Ok(Self { bucket: bucket.to_owned(), key: key.to_owned() })
    }

    /// Returns the object's API path under a collection such as `objects`.
    pub fn path(&self, collection: &str) -> String {
        format!("{collection}/{}/{}", segment(&self.bucket), segments(&self.key))
    }

    /// Parses a name that is sent only in a request body, where any key is allowed.
    pub fn parse_for_body(text: &str) -> Result<Self, String> {
        let (bucket, key) = split(text)?;
        Self::new_for_body(bucket, key)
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

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (bucket, key) = split(text)?;
        Self::new(bucket, key)
    }
}

fn split(text: &str) -> Result<(&str, &str), String> {
    text.strip_prefix(SCHEME)
        .unwrap_or(text)
        .split_once('/')
        .ok_or_else(|| "expected BUCKET/KEY, such as photos/2024/oslo.jpg".to_owned())
}

/// An object name or a CID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Name(Name),
    Content(Cid),
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(cid) => Ok(Self::Content(cid)),
            Err(_) if text.contains('/') => text.parse().map(Self::Name),
            Err(error) => Err(format!("expected BUCKET/KEY or a CID: {error}")),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => name.fmt(f),
            Self::Content(cid) => cid.fmt(f),
        }
    }
}

/// A bucket and an optional key prefix: `BUCKET[/PREFIX]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketPrefix {
    pub bucket: String,
    pub prefix: String,
}

impl BucketPrefix {
    /// Appends `name` to the prefix, with a slash in between.
    pub fn join(&self, name: &str) -> Result<Name, String> {
        let separator = if self.prefix.is_empty() || self.prefix.ends_with('/') { "" } else { "/" };
        Name::new(&self.bucket, &format!("{}{separator}{name}", self.prefix))
    }

    /// Returns the object that the prefix names exactly, if it can name one, and the folder below
    /// it. The folder ends in a slash, so that `a` never includes `ab`.
    pub fn exact_and_folder(&self) -> Result<(Option<Name>, Self), String> {
        let mut folder = self.clone();
        if self.prefix.is_empty() || self.prefix.ends_with('/') {
            return Ok((None, folder));
        }
        folder.prefix.push('/');
        Ok((Some(Name::new(&self.bucket, &self.prefix)?), folder))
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

/// The destination of a write: an object name, or a folder if it ends in `/`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    Name(Name),
    Prefix(BucketPrefix),
}

impl FromStr for Destination {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.contains('/') && text.ends_with('/') {
            return text.parse().map(Self::Prefix);
        }
        match text.parse() {
            Ok(name) => Ok(Self::Name(name)),
            Err(_) if !text.contains('/') => Err(format!(
                "expected BUCKET/KEY, or BUCKET/PREFIX/ to keep the file's name, such as {text}/"
            )),
            Err(invalid) => Err(invalid),
        }
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => name.fmt(f),
            Self::Prefix(location) => location.fmt(f),
        }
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
    use protocol_base::{Cid, Codec};

    use super::{BucketPrefix, Destination, Name, Target, segment};

    #[test]
    fn parses_targets_as_cids_or_names() {
        let cid = Cid::of(Codec::Raw, b"");
        assert_eq!(cid.to_string().parse(), Ok(Target::Content(cid)));
        let name = |bucket: &str, key: &str| Name { bucket: bucket.into(), key: key.into() };
        assert_eq!("b/k".parse(), Ok(Target::Name(name("b", "k"))));
        assert_eq!("b/a//k/".parse(), Ok(Target::Name(name("b", "a//k/"))));
        assert_eq!(format!("{cid}/k").parse(), Ok(Target::Name(name(&cid.to_string(), "k"))));
        let message = "photo.jpg".parse::<Target>().unwrap_err();
        assert!(message.contains("BUCKET/KEY") && message.contains("CID"), "{message}");
        for invalid in
            ["", "b", "b/", "/k", "./k", "../k", "b/.", "b/..", ":b/k", "..:b/k", "a:../k"]
        {
            assert!(invalid.parse::<Target>().is_err(), "{invalid}");
        }
    }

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
    fn trailing_slash_makes_the_destination_a_prefix() {
        let location: Destination = "b/p/".parse().unwrap();
        let Destination::Prefix(location) = location else { panic!("{location:?}") };
        assert_eq!(location.join("f").unwrap().to_string(), "b/p/f");
        assert_eq!("b".parse::<BucketPrefix>().unwrap().join("f").unwrap().to_string(), "b/f");
        assert_eq!("b/p".parse::<BucketPrefix>().unwrap().join("f").unwrap().to_string(), "b/p/f");
        assert!(matches!("b/k".parse(), Ok(Destination::Name(_))));
        assert!("b".parse::<Destination>().unwrap_err().contains("b/"));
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
