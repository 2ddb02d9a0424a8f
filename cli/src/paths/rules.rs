//! Decides where a remote path starts, from its spelling and a few facts. It makes no requests.

use cli_base::target::{RemotePath, split_cluster};
use protocol_api::SHARED_FOLDER;
use protocol_base::Cid;
use protocol_metadata::metadata::BucketName;
use protocol_metadata::metadata::home::NAME_PREFIX;

/// What a command does with a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Use {
    Read,
    List,
    /// Changes the labels or history of what exists.
    Change,
    /// Changes the content of a file that exists.
    Edit,
    Remove,
    Share,
    WriteFile,
    WriteFolder,
    MakeFolder,
}

impl Use {
    /// Whether the path may name something new.
    pub(super) const fn creates(self) -> bool {
        matches!(self, Self::WriteFile | Self::WriteFolder | Self::MakeFolder)
    }

    /// Whether the user's own data goes there.
    pub(super) const fn writes(self) -> bool {
        self.creates() || matches!(self, Self::Edit)
    }
}

/// What the first part of a path is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Bucket,
    /// An entry of the home, or `.` for the home itself.
    Home,
    Shared,
    Cluster,
    Content(Cid),
}

/// What the cluster has under the first part of a path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Facts {
    /// Whether it is a bucket that the user can use.
    pub(super) is_bucket: bool,
    pub(super) is_in_home: bool,
}

/// Why a path has no single start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    /// The spelling alone does not decide.
    NeedsFacts,
    Both,
    Neither,
}

pub(super) fn start(path: &RemotePath, purpose: Use, facts: Option<Facts>) -> Result<Start, Doubt> {
    let (first, rest) = path.split();
    let facts = facts.ok_or(Doubt::NeedsFacts);
    if let Ok(cid) = first.parse() {
        // A CID is also a valid name for a bucket, which must not take the place of a download.
        let is_content =
            rest.is_none() && !path.has_scheme && purpose != Use::List && !purpose.creates();
        return Ok(if is_content || !facts?.is_bucket {
            Start::Content(cid)
        } else {
            Start::Bucket
        });
    }
    // Only an extension tells a new file from a misspelt bucket.
    let is_file_name = rest.is_none() && first.contains('.') && purpose != Use::WriteFolder;
    let is_lower_case =
        |name: &str| name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'));
    if first == SHARED_FOLDER {
        return Ok(Start::Shared);
    } else if split_cluster(first)
        .is_some_and(|(cluster, bucket)| !cluster.is_empty() && is_lower_case(bucket))
    {
        return Ok(Start::Cluster);
    } else if first == "." || !is_lower_case(first) {
        return Ok(Start::Home);
    } else if path.has_scheme || (first.starts_with(NAME_PREFIX) && !is_file_name) {
        return Ok(Start::Bucket);
    } else if BucketName::new(first).is_err() {
        return Ok(Start::Home);
    }
    match facts? {
        Facts { is_bucket: true, is_in_home: true } => Err(Doubt::Both),
        Facts { is_bucket: true, .. } => Ok(Start::Bucket),
        Facts { is_in_home, .. } if is_in_home || is_file_name || purpose == Use::MakeFolder => {
            Ok(Start::Home)
        }
        Facts { .. } => Err(Doubt::Neither),
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec};

    use super::{Doubt, Facts, RemotePath, Start, Use, start};

    #[test]
    fn the_first_part_and_the_facts_decide() {
        let cid = Cid::of(Codec::Raw, b"");
        let (bucket, home, content) = (Ok(Start::Bucket), Ok(Start::Home), Ok(Start::Content(cid)));
        let (both, neither) = (Err(Doubt::Both), Err(Doubt::Neither));
        // The results if the first part is nothing, is in the home, is a bucket, and is both.
        for (text, purpose, expected) in [
            ("lab/a", Use::Read, [neither, home, bucket, both]),
            ("lab", Use::WriteFile, [neither, home, bucket, both]),
            ("lab/2024", Use::MakeFolder, [home, home, bucket, both]),
            ("a.pdf", Use::WriteFile, [home, home, bucket, both]),
            ("my.site", Use::WriteFolder, [neither, home, bucket, both]),
            ("my.site/a", Use::WriteFile, [neither, home, bucket, both]),
            ("shoal://lab/a", Use::WriteFile, [bucket; 4]),
            ("home-ann/a", Use::Read, [bucket; 4]),
            ("home-page.html", Use::Read, [home, home, bucket, both]),
            ("Photos/a", Use::WriteFile, [home; 4]),
            ("shoal://Photos", Use::WriteFolder, [home; 4]),
            ("./lab", Use::Read, [home; 4]),
            ("a/b", Use::Read, [home; 4]),
            ("Trip: Oslo/a", Use::Read, [home; 4]),
            ("Shared/Trip", Use::Read, [Ok(Start::Shared); 4]),
            ("ann:", Use::List, [Ok(Start::Cluster); 4]),
            ("ann:lab/a", Use::Read, [Ok(Start::Cluster); 4]),
            (&cid.to_string(), Use::Read, [content; 4]),
            (&cid.to_string(), Use::List, [content, content, bucket, bucket]),
            (&format!("{cid}/a"), Use::Read, [content, content, bucket, bucket]),
        ] {
            let path = text.parse().unwrap();
            let results = [0, 1, 2, 3].map(|it| {
                start(&path, purpose, Some(Facts { is_bucket: it > 1, is_in_home: it % 2 == 1 }))
            });
            assert_eq!(results, expected, "{text}");
            let depends = expected.iter().any(|it| *it != expected[0]);
            assert_eq!(
                start(&path, purpose, None),
                if depends { Err(Doubt::NeedsFacts) } else { expected[0] }
            );
        }
        for text in ["", "/", "/home/ann", "../a", "~/a", "shoal://", "shoal:///a", "s3://lab/a"] {
            assert!(text.parse::<RemotePath>().is_err(), "{text}");
        }
    }
}
