//! Parses and matches the globs of `--exclude`.

use std::path::{MAIN_SEPARATOR, Path, PathBuf};
use std::str::FromStr;

use globset::{GlobBuilder, GlobMatcher};

/// An `--exclude` glob. As in `.gitignore`, one without a slash matches at any depth, any other is
/// relative to the top of the tree, and a trailing slash matches only directories.
#[derive(Clone, Debug)]
pub struct Pattern {
    text: String,
    glob: GlobMatcher,
    directories_only: bool,
    /// The subdirectory that matched paths are relative to.
    base: Option<PathBuf>,
}

impl Pattern {
    /// Returns the patterns for the tree at `root`. One that spells out a full path inside the tree
    /// also matches that path.
    pub fn for_tree(patterns: &[Self], root: &Path) -> Vec<Self> {
        let relative = patterns.iter().filter_map(|pattern| pattern.relative_to(root));
        patterns.iter().cloned().chain(relative).collect()
    }

    /// Returns the pattern for paths that are relative to a subdirectory of the tree.
    #[must_use]
    pub fn below(&self, directory: &str) -> Self {
        Self { base: Some(directory.into()), ..self.clone() }
    }

    fn relative_to(&self, root: &Path) -> Option<Self> {
        let resolve = |path: &Path| path.canonicalize().or_else(|_| std::path::absolute(path)).ok();
        let root = resolve(root)?;
        // A shell expands no tilde in quotes or after `--exclude=`.
        let full = match self.text.strip_prefix("~/") {
            Some(rest) => std::env::home_dir()?.join(rest),
            None => PathBuf::from(&self.text),
        };
        let is_root = |path: &&Path| path.is_absolute() && resolve(path).as_ref() == Some(&root);
        let rest = full.strip_prefix(full.ancestors().find(is_root)?).ok()?.to_str()?;
        let relative: Self = format!("/{}", rest.replace(MAIN_SEPARATOR, "/")).parse().ok()?;
        Some(Self { directories_only: self.directories_only, ..relative })
    }

    /// Whether it matches this path, which is relative to the top of the tree.
    pub fn matches(&self, path: &Path, is_directory: bool) -> bool {
        let full = self.base.as_ref().map(|base| base.join(path));
        (is_directory || !self.directories_only)
            && self.glob.is_match(full.as_deref().unwrap_or(path))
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
        Ok(Self { text: text.to_owned(), glob, directories_only: text.ends_with('/'), base: None })
    }
}
