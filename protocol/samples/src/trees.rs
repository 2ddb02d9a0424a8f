//! The directories of the UnixFS test vectors.

/// The path and the size of each file.
pub type Tree = Vec<(String, u64)>;

fn numbered(count: usize, digits: usize) -> Tree {
    (0..count).map(|number| (format!("f{number:0digits$}"), 3)).collect()
}

/// Returns the directory that the fields of a vector describe, or `None` for an unknown name.
pub fn tree(name: &str, entries: usize, name_len: usize, last_name_len: usize) -> Option<Tree> {
    Some(match name {
        "dir-empty" => Vec::new(),
        "dir-one" => vec![("a.txt".into(), 5)],
        "dir-nested" => [
            ("readme.md", 100),
            ("z/last", 1),
            ("sub/a", 3),
            ("sub/deeper/b+c %.bin", 70_000),
            ("sub/deeper/big", (3 << 20) + 5),
            ("ünï/日本.txt", 9),
            ("A", 1),
            ("a", 2),
            (".hidden", 4),
        ]
        .map(|(path, size)| (path.to_owned(), size))
        .into(),
        "dir-flat-1000" => numbered(1000, 7),
        "dir-hamt-6000" => numbered(6000, 13),
        "dir-hamt-nested" => {
            let big = numbered(6000, 13).into_iter();
            let mut tree: Tree = big.map(|(name, size)| (format!("big/{name}"), size)).collect();
            tree.push(("small/x".into(), 1));
            tree
        }
        "dir-edge-flat" | "dir-edge-hamt" => {
            let mut tree = numbered(entries, name_len - 1);
            tree.last_mut()?.0 = format!("z{}", "y".repeat(last_name_len - 1));
            tree
        }
        _ => return None,
    })
}
