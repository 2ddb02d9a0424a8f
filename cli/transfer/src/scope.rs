//! Limits a scan or a sync to some paths of a tree.

use std::collections::BTreeSet;
use std::ops::Bound;

use cli_base::target::parents;

/// Relative paths, each with everything below it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    pub paths: BTreeSet<String>,
}

impl Scope {
    pub fn contains(&self, path: &str) -> bool {
        parents(path).chain([path]).any(|path| self.paths.contains(path))
    }

    /// Whether `path` is in the scope or is a directory above a part of it.
    pub fn touches(&self, path: &str) -> bool {
        let below = format!("{path}/");
        let range = (Bound::Included(below.as_str()), Bound::Unbounded);
        self.contains(path)
            || self.paths.range::<str, _>(range).next().is_some_and(|at| at.starts_with(&below))
    }

    /// Yields the paths that are not below another one.
    pub fn roots(&self) -> impl Iterator<Item = &str> {
        let paths = self.paths.iter().map(String::as_str);
        paths.filter(|path| !parents(path).any(|parent| self.paths.contains(parent)))
    }
}

#[cfg(test)]
mod tests {
    use super::Scope;

    #[test]
    fn a_path_covers_its_descendants_but_not_longer_names() {
        let scope = Scope { paths: ["a/b", "a/b/c", "a-z", "x"].map(str::to_owned).into() };
        for (path, contains, touches) in [
            ("a/b", true, true),
            ("a/b/d/e", true, true),
            ("a", false, true),
            ("a/bc", false, false),
            ("xy", false, false),
        ] {
            assert_eq!((scope.contains(path), scope.touches(path)), (contains, touches), "{path}");
        }
        assert_eq!(scope.roots().collect::<Vec<_>>(), ["a-z", "a/b", "x"]);
    }
}
