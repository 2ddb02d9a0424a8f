//! The format of the file `blocks-dir`, in which a data directory lists its blocks directories.
//!
//! One directory takes two lines: its id and its path. Several take a heading and then one line
//! each, with the id, size and path. Builds that support only one directory refuse that heading.

use std::path::PathBuf;

pub const ID_DIGITS: usize = 32;

const HEADING: &str = "disks 1";

/// What a data directory records about a blocks directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub id: String,
    pub path: PathBuf,
    /// Its share of its file system when it was last seen. 0 for a peer's only directory.
    pub size_bytes: u64,
}

/// Returns at least one record, or `None` if the text is invalid.
pub fn parse(text: &str) -> Option<Vec<Record>> {
    let record = |id: &str, size_bytes, path: &str| {
        (id.len() == ID_DIGITS).then(|| Record { id: id.to_owned(), path: path.into(), size_bytes })
    };
    let (first, rest) = text.trim_end_matches('\n').split_once('\n')?;
    if first != HEADING {
        return Some(vec![record(first, 0, rest)?]);
    }
    let records = rest.split('\n').map(|line| {
        let (id, rest) = line.split_once(' ')?;
        let (size, path) = rest.split_once(' ')?;
        record(id, size.parse().ok()?, path)
    });
    records.collect::<Option<Vec<_>>>().filter(|records| records.len() > 1)
}

/// If there are several records, no path may contain a line break.
pub fn format(records: &[Record]) -> String {
    if let [only] = records {
        return format!("{}\n{}\n", only.id, only.path.display());
    }
    let line = |it: &Record| format!("{} {} {}\n", it.id, it.size_bytes, it.path.display());
    format!("{HEADING}\n{}", records.iter().map(line).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::{format, parse};

    #[test]
    fn both_forms_match_their_golden_text() {
        let (a, b) = ("a".repeat(32), "b".repeat(32));
        let several = format!("disks 1\n{a} 7 /mnt/one\n{b} 9 /mnt/two words\n");
        let records = parse(&several).unwrap();
        assert_eq!((&records[1].id, records[1].size_bytes), (&b, 9));
        assert_eq!(records[1].path.to_str(), Some("/mnt/two words"));
        assert_eq!(format(&records), several);
        let one = format!("{a}\n/mnt/one\n");
        assert_eq!(format(&records[..1]), one);
        assert_eq!(format(&parse(&one).unwrap()), one);
        for invalid in ["", "disks 1\n", &several.replace(" 7", ""), &several.replace("s 1", "s 2")]
        {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }
}
