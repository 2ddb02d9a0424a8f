//! Parses and matches the globs of `--exclude`.

use std::path::Path;
use std::str::FromStr;

use globset::{GlobBuilder, GlobMatcher};

/// An `--exclude` glob. As in `.gitignore`, one without a slash matches at any depth, any other is
/// relative to the top of the tree, and a trailing slash matches only directories.
#[derive(Clone, Debug)]
pub struct Pattern {
    glob: GlobMatcher,
    directories_only: bool,
}

impl Pattern {
    /// Whether it matches this path, which is relative to the top of the tree.
    pub fn matches(&self, path: &Path, is_directory: bool) -> bool {
        (is_directory || !self.directories_only) && self.glob.is_match(path)
    }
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
