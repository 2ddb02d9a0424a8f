//! File names with wildcards, such as `1*.csv`.

/// A pattern for a file's name, in which `*` stands for any text and `?` for one character. With
/// slashes it also covers the folders above the file. Case is ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamePattern {
    /// The parts between the slashes in lower case, starting with the file's own name.
    parts: Vec<Vec<char>>,
}

impl NamePattern {
    /// Returns `None` for a term whose `*` or `?` means something else: a prefix (`word*`), a suffix
    /// (`*word`), a question (`why?`) or a link (`page?id=1`).
    pub(super) fn parse(term: &str) -> Option<Self> {
        let is_suffix = |word: &str| word.chars().all(char::is_alphanumeric);
        let has_star = term.strip_suffix('*').unwrap_or(term).contains('*')
            && !term.strip_prefix('*').is_some_and(is_suffix);
        let has_mark = !term.contains('=')
            && term.trim_end_matches(|it: char| !it.is_alphanumeric()).contains('?');
        let part = |text: &str| {
            let mut part = lower_case(text);
            part.dedup_by(|one, other| [*one, *other] == ['*'; 2]);
            part
        };
        (has_star || has_mark).then(|| Self { parts: term.rsplit('/').map(part).collect() })
    }

    /// Tests a path, whose parts start with the file's own name.
    pub fn matches<'a>(&self, mut path: impl Iterator<Item = &'a str>) -> bool {
        self.parts.iter().all(|part| path.next().is_some_and(|it| matches(part, &lower_case(it))))
    }
}

fn lower_case(text: &str) -> Vec<char> {
    text.chars().flat_map(char::to_lowercase).collect()
}

/// Cost: at most the product of the lengths, because only the latest `*` is ever retried.
fn matches(mut pattern: &[char], mut name: &[char]) -> bool {
    // What follows the latest `*`, and the text that it has not taken yet.
    let mut star = None;
    loop {
        match (pattern, name) {
            ([], []) => return true,
            (['*', rest @ ..], _) => (pattern, star) = (rest, Some((rest, name))),
            ([wanted, rest @ ..], [found, others @ ..]) if wanted == found || *wanted == '?' => {
                (pattern, name) = (rest, others);
            }
            _ => {
                let Some((rest, [_, others @ ..])) = star else { return false };
                (pattern, name, star) = (rest, others, Some((rest, others)));
            }
        }
    }
}
