//! Parses `table.txt`.

use std::fmt;

/// The users, in the order of the table's columns.
pub(super) const ACTORS: [&str; 14] = [
    "anon", "none", "unres", "reader", "writer", "owner", "admin", "public", "inside", "outside",
    "denied", "viewer", "editor", "beside",
];

/// The first column that needs buckets with a policy. Rows without a bucket end before it.
pub(super) const FIRST_POLICY_COLUMN: usize = 7;

/// The first column that needs a shared folder instead of a policy.
pub(super) const FIRST_SHARE_COLUMN: usize = 11;

/// The actors who send no credentials.
pub(super) const GUESTS: [&str; 2] = ["anon", "public"];

pub(super) const MODES: [&str; 5] = ["native", "unversioned", "enabled", "suspended", "locked"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expected {
    Yes,
    Omits,
    Status(u16),
}

#[derive(Debug)]
pub(super) struct Row {
    /// The name of an S3 operation, or "METHOD /path".
    pub(super) operation: &'static str,
    pub(super) variant: &'static str,
    /// The bucket modes that the row applies to. Empty if the request involves no bucket.
    pub(super) modes: Vec<&'static str>,
    pub(super) cells: Vec<Expected>,
}

impl Row {
    pub(super) fn is_s3(&self) -> bool {
        !self.operation.contains(' ')
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.operation, self.variant)
    }
}

pub(super) fn rows() -> Vec<Row> {
    let (mut rows, mut is_per_mode) = (Vec::new(), false);
    for line in include_str!("table.txt").lines() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (label, cells) = line.split_once("  ").expect("two spaces precede the cells");
        let cells: Vec<&str> = cells.split_whitespace().collect();
        let is_heading = label.starts_with("==");
        if is_heading {
            is_per_mode = label.ends_with("in each mode");
        }
        let actors = if is_per_mode { &ACTORS[..] } else { &ACTORS[..FIRST_POLICY_COLUMN] };
        if is_heading {
            assert_eq!(cells, actors, "{line}");
            continue;
        }
        assert_eq!(cells.len(), actors.len(), "{line}");
        let (label, filter) = split_suffix(label, " [", ']');
        let (operation, variant) = split_suffix(label, " (", ')');
        assert!(is_per_mode || filter.is_empty(), "{line}");
        let modes = if is_per_mode { modes(filter) } else { Vec::new() };
        rows.push(Row { operation, variant, modes, cells: cells.into_iter().map(cell).collect() });
    }
    rows
}

fn split_suffix(text: &'static str, open: &str, close: char) -> (&'static str, &'static str) {
    text.split_once(open).map_or((text, ""), |(head, rest)| (head, rest.trim_end_matches(close)))
}

fn modes(filter: &str) -> Vec<&'static str> {
    let is_negated = filter.is_empty() || filter.starts_with("not ");
    let named: Vec<&str> = filter.trim_start_matches("not ").split_whitespace().collect();
    assert!(named.iter().all(|mode| MODES.contains(mode)), "unknown mode in [{filter}]");
    MODES.into_iter().filter(|mode| named.contains(mode) != is_negated).collect()
}

fn cell(text: &str) -> Expected {
    match text {
        "yes" => Expected::Yes,
        "omits" => Expected::Omits,
        status => Expected::Status(status.parse().expect("a cell is yes, omits or a status")),
    }
}
