//! Decides which paths of a tree `--exclude` and `--no-hidden` leave out.

use std::path::Path;

use cli_base::pattern::Pattern;
use cli_base::target::parents;

use super::trash::{STATE_DIRECTORY, is_state_path};

#[derive(Clone, Debug, Default)]
pub struct Filter {
    pub patterns: Vec<Pattern>,
    pub no_hidden: bool,
}

impl Filter {
    /// Returns the filter for paths that are relative to a subdirectory of the tree.
    pub fn below(&self, directory: &str) -> Self {
        let patterns = self.patterns.iter().map(|pattern| pattern.below(directory)).collect();
        Self { patterns, no_hidden: self.no_hidden }
    }

    /// Returns a filter that also excludes the state directory of `root`, if it has one.
    pub fn excluding_state(&self, root: &Path) -> Self {
        let mut filter = self.clone();
        if is_state_path(root, STATE_DIRECTORY) {
            filter.patterns.push(format!("/{STATE_DIRECTORY}").parse().expect("the glob is valid"));
        }
        filter
    }

    /// Whether this relative path is excluded. Does not look at its parents.
    pub(crate) fn excludes(&self, path: &Path, is_directory: bool) -> bool {
        let name = path.file_name().unwrap_or_default().as_encoded_bytes();
        let matches = |pattern: &Pattern| pattern.matches(path, is_directory);
        (self.no_hidden && name.starts_with(b".")) || self.patterns.iter().any(matches)
    }

    /// Whether this relative key, or a folder above it, is excluded.
    pub fn excludes_key(&self, key: &str) -> bool {
        self.excludes(Path::new(key), false)
            || parents(key).any(|parent| self.excludes(Path::new(parent), true))
    }

    /// Whether this relative directory, or one above it, is excluded.
    pub fn excludes_directory(&self, path: &str) -> bool {
        parents(path).chain([path]).any(|path| self.excludes(Path::new(path), true))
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
