//! Text with wildcards and the user's name, as in resources and string conditions.

use serde::{Deserialize, Serialize};

use super::positions::earliest_end;
use crate::metadata::meter;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Piece {
    Text(String),
    /// `*`
    Any,
    /// `?`
    One,
    /// `${aws:username}`
    User,
}

/// What is special in a pattern's source.
#[derive(Clone, Copy, Debug)]
pub(super) struct Syntax {
    pub(super) wildcards: bool,
    pub(super) variables: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pattern(Vec<Piece>);

impl Pattern {
    /// Fails with the reason if the text has an unsupported variable.
    pub(super) fn parse(mut text: &str, syntax: Syntax) -> Result<Self, String> {
        let mut pattern = Self(Vec::new());
        while let Some(first) = text.chars().next() {
            if let Some(rest) = text.strip_prefix("${") {
                if !syntax.variables {
                    return Err(r#"a variable needs "Version": "2012-10-17""#.to_owned());
                }
                let (name, rest) = rest.split_once('}').ok_or("a variable lacks its }")?;
                match name.to_ascii_lowercase().as_str() {
                    "aws:username" | "aws:userid" => pattern.0.push(Piece::User),
                    "*" | "?" | "$" => name.chars().for_each(|literal| pattern.push(literal)),
                    _ => return Err(format!("the variable {name:?} is not supported")),
                }
                text = rest;
                continue;
            }
            match first {
                '*' if syntax.wildcards && pattern.0.last() == Some(&Piece::Any) => {}
                '*' if syntax.wildcards => pattern.0.push(Piece::Any),
                '?' if syntax.wildcards => pattern.0.push(Piece::One),
                literal => pattern.push(literal),
            }
            text = &text[first.len_utf8()..];
        }
        Ok(pattern)
    }

    fn push(&mut self, literal: char) {
        match self.0.last_mut() {
            Some(Piece::Text(text)) => text.push(literal),
            Some(_) | None => self.0.push(Piece::Text(literal.into())),
        }
    }

    /// A pattern with the user's name matches nothing for an anonymous request. Cost: linear in the
    /// pattern's length. Each byte between two `*` takes one step for every 64 bytes of text.
    pub(super) fn matches(&self, text: &str, user: Option<&str>) -> bool {
        meter::add_pattern_steps(1 + self.0.len());
        let mut parts = self.0.split(|piece| matches!(piece, Piece::Any));
        let head = parts.next().unwrap_or_default();
        let Some(rest) = strip_head(head, text, user) else { return false };
        let Some(tail) = parts.next_back() else { return rest.is_empty() };
        let Some(middle) = strip_tail(tail, rest, user) else { return false };
        let Some((_, pieces)) = self.searched().split_first() else { return true };
        let start = text.len() - rest.len();
        earliest_end(pieces, text, start, user).is_some_and(|end| end <= start + middle.len())
    }

    pub(super) fn pieces(&self) -> &[Piece] {
        &self.0
    }

    /// Returns the pieces from the first `*` to just before the last. The others have a fixed place.
    pub(super) fn searched(&self) -> &[Piece] {
        let is_any = |piece: &Piece| matches!(piece, Piece::Any);
        let ends = self.0.iter().position(is_any).zip(self.0.iter().rposition(is_any));
        ends.map_or(&[], |(first, last)| &self.0[first..last])
    }

    /// Returns the text before the first wildcard.
    pub(super) fn literal_prefix(&self, user: &str) -> String {
        let literals = self.0.iter().map_while(|piece| match piece {
            Piece::Text(text) => Some(text.as_str()),
            Piece::User => Some(user),
            Piece::Any | Piece::One => None,
        });
        literals.collect()
    }

    pub(super) fn has_user(&self) -> bool {
        self.0.contains(&Piece::User)
    }

    pub(super) fn has_wildcard(&self) -> bool {
        self.0.iter().any(|piece| matches!(piece, Piece::Any | Piece::One))
    }
}

/// Removes a match of `pieces`, which have no `*`, from the start of `text`.
fn strip_head<'a>(pieces: &[Piece], text: &'a str, user: Option<&str>) -> Option<&'a str> {
    pieces.iter().try_fold(text, |text, piece| match piece {
        Piece::Text(literal) => text.strip_prefix(literal.as_str()),
        Piece::User => text.strip_prefix(user?),
        Piece::One => text.strip_prefix(|_: char| true),
        Piece::Any => None,
    })
}

/// Removes a match of `pieces`, which have no `*`, from the end of `text`.
fn strip_tail<'a>(pieces: &[Piece], text: &'a str, user: Option<&str>) -> Option<&'a str> {
    pieces.iter().try_rfold(text, |text, piece| match piece {
        Piece::Text(literal) => text.strip_suffix(literal.as_str()),
        Piece::User => text.strip_suffix(user?),
        Piece::One => text.strip_suffix(|_: char| true),
        Piece::Any => None,
    })
}

#[cfg(test)]
mod tests {
    use protocol_base::Prng;

    use super::{Pattern, Syntax};

    fn pattern(text: &str) -> Pattern {
        Pattern::parse(text, Syntax { wildcards: true, variables: true }).unwrap()
    }

    fn by_definition(pattern: &[char], text: &[char]) -> bool {
        match (pattern, text) {
            ([], _) => text.is_empty(),
            (['*', rest @ ..], _) => (0..=text.len()).any(|at| by_definition(rest, &text[at..])),
            ([first, rest @ ..], [next, more @ ..]) => {
                (*first == '?' || first == next) && by_definition(rest, more)
            }
            (_, []) => false,
        }
    }

    #[test]
    fn matching_agrees_with_the_definition() {
        let mut prng = Prng::new(1);
        let mut random = |alphabet: &[char]| -> Vec<char> {
            let length = prng.index(8).unwrap();
            (0..length).map(|_| alphabet[prng.index(alphabet.len()).unwrap()]).collect()
        };
        for _ in 0..20_000 {
            let source = random(&['a', 'é', '*', '?']);
            let text = random(&['a', 'é']);
            let found =
                pattern(&String::from_iter(&source)).matches(&String::from_iter(&text), None);
            assert_eq!(found, by_definition(&source, &text), "{source:?} {text:?}");
        }
    }

    /// The texts span several words of positions, and characters straddle the words.
    #[test]
    fn matching_agrees_with_the_definition_on_long_texts() {
        let mut prng = Prng::new(2);
        let mut matched = 0;
        for _ in 0..2_000 {
            let user = "a".repeat([1, 5, 63, 64, 65][prng.index(5).unwrap()]);
            let mut source = String::new();
            let mut text = String::new();
            for part in 0..4 {
                if part > 0 {
                    source += "*";
                    text += &"é".repeat(prng.index(3).unwrap());
                }
                for _ in 0..prng.index(30).unwrap() {
                    let character = ["a", "b", "é", "è", "€", "🐟"][prng.index(6).unwrap()];
                    let (piece, value) = match prng.index(100).unwrap() {
                        0 => ("?", ""),
                        1 => ("é", character),
                        2..5 => ("${aws:username}", user.as_str()),
                        5..50 => ("?", character),
                        _ => (character, character),
                    };
                    source += piece;
                    text += value;
                }
            }
            for user in [user.as_str(), "b"] {
                let expanded: Vec<char> = source.replace("${aws:username}", user).chars().collect();
                let expected = by_definition(&expanded, &text.chars().collect::<Vec<_>>());
                assert_eq!(
                    pattern(&source).matches(&text, Some(user)),
                    expected,
                    "{source} {text}"
                );
                matched += usize::from(expected);
            }
        }
        assert!((500..3_500).contains(&matched), "{matched} of 4,000 texts match");
    }

    #[test]
    fn variables_stand_for_the_user_or_a_literal() {
        let home = pattern("home/${aws:username}/*");
        assert!(home.matches("home/ann/a", Some("ann")));
        assert!(!home.matches("home/anna/a", Some("ann")) && !home.matches("home//a", None));
        assert!(pattern("a${*}").matches("a*", None) && !pattern("a${*}").matches("ab", None));
    }
}
