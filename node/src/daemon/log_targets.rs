//! Applies log filters such as `node::api=debug` to the nested crates, whose events carry their own
//! crate names.

/// Pairs a prefix of a public module path with the prefix of its log target. The first match wins.
const TARGETS: [(&str, &str); 3] =
    [("node::api", "node_api"), ("node::config", "node_api::config"), ("node::", "node_peer::")];

/// Rewrites the public module paths in `filter`. A bare `node` already matches every nested crate,
/// because a filter matches targets by prefix.
pub(crate) fn translate(filter: &str) -> String {
    let directives = filter.split(',').map(|directive| {
        TARGETS
            .iter()
            .find_map(|(path, target)| Some(format!("{target}{}", directive.strip_prefix(path)?)))
            .unwrap_or_else(|| directive.to_owned())
    });
    directives.collect::<Vec<_>>().join(",")
}
