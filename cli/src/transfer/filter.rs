//! Decides which paths of a tree `--exclude` and `--no-hidden` leave out.

use std::path::Path;
use std::str::FromStr;

use globset::{GlobBuilder, GlobMatcher};

/// An `--exclude` glob. As in `.gitignore`, one without a slash matches at any depth, any other is
/// relative to the top of the tree, and a trailing slash matches only directories.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    glob: GlobMatcher,
    directories_only: bool,
}

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let trimmed = text.trim_end_matches('/');
        if trimmed.is_empty() {
            return Err("expected a glob such as '*.tmp' or build/".to_owned());
        }
        if trimmed.starts_with('!') {
            return Err("negation is not supported; write \\! to match a literal !".to_owned());
        }
        let glob = if trimmed.contains('/') {
            trimmed.trim_start_matches("./").trim_start_matches('/').to_owned()
        } else {
            format!("**/{trimmed}")
        };
        let glob = GlobBuilder::new(&glob).literal_separator(true).build();
        let glob = glob.map_err(|error| error.kind().to_string())?.compile_matcher();
        Ok(Self { glob, directories_only: text.ends_with('/') })
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Filter {
    pub(crate) patterns: Vec<Pattern>,
    pub(crate) no_hidden: bool,
}

impl Filter {
    /// Whether this relative path is excluded. Does not look at its parents.
    pub(super) fn excludes(&self, path: &Path, is_directory: bool) -> bool {
        let name = path.file_name().unwrap_or_default().as_encoded_bytes();
        let matches = |pattern: &Pattern| {
            (is_directory || !pattern.directories_only) && pattern.glob.is_match(path)
        };
        (self.no_hidden && name.starts_with(b".")) || self.patterns.iter().any(matches)
    }

    /// Whether this relative key, or a folder above it, is excluded.
    pub(super) fn excludes_key(&self, key: &str) -> bool {
        self.excludes(Path::new(key), false)
            || super::parents(key).any(|parent| self.excludes(Path::new(parent), true))
    }
}

#[cfg(test)]
mod tests {
    use super::{Filter, Pattern};

    #[test]
    fn patterns_follow_gitignore_anchoring() {
        for (pattern, excluded, included) in [
            ("*.tmp", "a/b/c.tmp", "a/tmp"),
            ("build", "a/build/x", "a/builds/x"),
            ("build/", "a/build/x", "a/build"),
            ("/build", "build/x", "a/build/x"),
            ("./build", "build", "a/build"),
            ("a/*.o", "a/x.o", "a/b/x.o"),
            ("a/**/*.o", "a/b/c/x.o", "b/a/x.o"),
        ] {
            let filter = Filter { patterns: vec![pattern.parse().unwrap()], no_hidden: false };
            assert!(filter.excludes_key(excluded) && !filter.excludes_key(included), "{pattern}");
        }
        for invalid in ["", "/", "[a", "!keep"] {
            assert!(invalid.parse::<Pattern>().is_err(), "{invalid}");
        }
    }
}
