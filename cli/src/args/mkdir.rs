//! The argument of `shoal mkdir`.

use std::str::FromStr;

use cli_base::target::{Name, SCHEME, split_cluster};
use protocol_api::SHARED_FOLDER;
use protocol_metadata::metadata::BucketName;

/// Where a new folder goes. In a script, the spelling alone decides, so the result is always the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NewFolder {
    /// A path with several parts, whose first can name a bucket, as in `photos/2024`.
    InBucket(Name),
    /// Any other path, such as `photos` or `Photos/2024`, without a trailing slash.
    InHome(String),
}

impl FromStr for NewFolder {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let path = text.strip_prefix(SCHEME).unwrap_or(text).trim_end_matches('/');
        if let Some((first, _)) = path.split_once('/') {
            let bucket = split_cluster(first).map_or(first, |(_, bucket)| bucket);
            if first == SHARED_FOLDER || BucketName::new(bucket).is_ok() {
                return text.parse().map(Self::InBucket);
            }
        }
        if path.split('/').any(|part| matches!(part, "" | "." | ".." | "~")) {
            return Err("expected the name of a folder in Shoal, not a local path".to_owned());
        }
        Ok(Self::InHome(path.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::NewFolder;

    #[test]
    fn a_path_is_in_the_home_unless_it_starts_with_a_bucket() {
        for path in ["Family", "family", "family/", "Family/2024", "a/b", "Trip: Oslo/1", "Shared"]
        {
            let expected = NewFolder::InHome(path.trim_end_matches('/').to_owned());
            assert_eq!(path.parse(), Ok(expected));
        }
        for path in ["family/2024", "shoal://family/2024/", "Shared/Trip/new", "ann:photos/new"] {
            assert_eq!(path.parse(), path.parse().map(NewFolder::InBucket));
        }
        for path in ["", "/", "/home/ann/Family", "./Family", "~/Family", "A/../B", "A//B"] {
            assert!(path.parse::<NewFolder>().is_err(), "{path}");
        }
    }
}
