//! Highlights the matches in search results.

use std::io::{self, IsTerminal};

use clap::builder::styling::Style;
use cli_base::output::plain;

/// Highlights parts of a text on a terminal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Highlighter {
    is_on: bool,
}

impl Highlighter {
    /// Never highlights.
    pub(crate) const OFF: Self = Self { is_on: false };
    /// Always highlights.
    #[cfg(test)]
    pub(crate) const ON: Self = Self { is_on: true };

    /// Highlights if standard output is a terminal and `NO_COLOR` is unset or empty.
    pub(crate) fn for_stdout(no_color: Option<&str>) -> Self {
        Self { is_on: no_color.unwrap_or_default().is_empty() && io::stdout().is_terminal() }
    }

    /// Sanitises `text` like [`plain`], and highlights the given sorted, disjoint character ranges.
    pub(crate) fn text(self, text: &str, ranges: &[(usize, usize)]) -> String {
        let text = plain(text);
        if !self.is_on {
            return text;
        }
        let style = Style::new().bold().underline();
        let (mut rendered, mut is_highlighted) = (String::new(), false);
        // The extra `None` closes a highlight that reaches the end.
        for (at, character) in text.chars().map(Some).chain([None]).enumerate() {
            let is_in_range = character.is_some()
                && ranges.iter().any(|(start, end)| (*start..*end).contains(&at));
            if is_highlighted && !is_in_range {
                rendered.push_str(&style.render_reset().to_string());
            } else if !is_highlighted && is_in_range {
                rendered.push_str(&style.render().to_string());
            }
            is_highlighted = is_in_range;
            rendered.extend(character);
        }
        rendered
    }
}

#[cfg(test)]
mod tests {
    use super::Highlighter;

    #[test]
    fn highlights_ranges_and_sanitises_text() {
        let text = "\x1b[2Jøslo b";
        assert_eq!(Highlighter::OFF.text(text, &[(4, 8)]), " [2Jøslo b");
        let (on, off) = ("\x1b[1m\x1b[4m", "\x1b[0m");
        assert_eq!(
            Highlighter::ON.text(text, &[(4, 8), (9, 10)]),
            format!(" [2J{on}øslo{off} {on}b{off}")
        );
        // A peer may send ranges that lie outside the text.
        assert_eq!(Highlighter::ON.text("a", &[(1, 1), (5, 9)]), "a");
        assert_eq!(Highlighter::ON.text("ab", &[(1, 9)]), format!("a{on}b{off}"));
    }
}
