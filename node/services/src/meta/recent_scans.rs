//! The ranges that a batch of commands has scanned last. A command often scans one object's versions several
//! times, and each scan of the disk opens an iterator over every level of the database.

use std::collections::VecDeque;

use bytes::Bytes;

const RANGES_MAX: usize = 8;
/// Longer results are not kept.
const RANGE_ROWS_MAX: usize = 16;

type Rows = Vec<(Bytes, Bytes)>;

/// Valid for one snapshot.
#[derive(Debug, Default)]
pub(super) struct RecentScans(VecDeque<KnownRange>);

/// All rows with `from <= key < until`.
#[derive(Debug)]
struct KnownRange {
    from: Vec<u8>,
    until: Option<Vec<u8>>,
    rows: Rows,
}

impl RecentScans {
    /// Returns the result of a scan, if an earlier one determines it.
    pub(super) fn get(&self, from: &[u8], until: Option<&[u8]>, limit: usize) -> Option<Rows> {
        let is_wanted = |key: &[u8]| from <= key && until.is_none_or(|until| key < until);
        self.0.iter().filter(|known| *known.from <= *from).find_map(|known| {
            let rows = known.rows.iter().filter(|(key, _)| is_wanted(key));
            let rows = Vec::from_iter(rows.take(limit).cloned());
            let is_covered =
                known.until.as_deref().is_none_or(|end| until.is_some_and(|until| until <= end));
            (is_covered || rows.len() == limit).then_some(rows)
        })
    }

    pub(super) fn insert(&mut self, from: &[u8], until: Option<&[u8]>, limit: usize, rows: &Rows) {
        let until = match rows.last() {
            _ if limit == 0 || rows.len() > RANGE_ROWS_MAX => return,
            // A full page tells nothing about the keys after its last.
            Some((last, _)) if rows.len() == limit => Some([&last[..], &[0]].concat()),
            Some(_) | None => until.map(<[u8]>::to_vec),
        };
        self.0.truncate(RANGES_MAX - 1);
        self.0.push_front(KnownRange { from: from.to_vec(), until, rows: rows.clone() });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use protocol_base::Prng;
    use protocol_metadata::metadata::Source;

    use super::RecentScans;

    #[test]
    fn a_remembered_scan_equals_one_of_the_disk() {
        let mut prng = Prng::new(1);
        let key = |prng: &mut Prng| -> Bytes {
            (0..prng.below(4)).map(|_| u8::try_from(prng.below(3)).unwrap()).collect()
        };
        let mut hits = 0;
        for _ in 0..100 {
            let rows = (0..prng.below(40)).map(|_| (key(&mut prng), Bytes::new()));
            let disk: BTreeMap<Bytes, Bytes> = rows.collect();
            let mut recent = RecentScans::default();
            for _ in 0..100 {
                let (from, until) = (key(&mut prng), prng.chance(3, 4).then(|| key(&mut prng)));
                let limit = [0, 1, 2, 3, 30][prng.index(5).unwrap()];
                let expected = disk.scan(&from, until.as_deref(), limit).unwrap();
                match recent.get(&from, until.as_deref(), limit) {
                    Some(rows) => {
                        assert_eq!(rows, expected);
                        hits += usize::from(!rows.is_empty());
                    }
                    None => recent.insert(&from, until.as_deref(), limit, &expected),
                }
            }
        }
        assert!(hits > 1_000, "{hits}");
    }
}
