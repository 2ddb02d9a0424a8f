//! Fits text and tables to a terminal's width.
//!
//! A command or a long word, such as a link, is never broken, because people copy it.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::output::plain;

/// The space between two columns.
const GAP: &str = "  ";
/// A table narrows no column below this width, unless the terminal is too narrow even for that.
const COLUMN_WIDTH_MIN: usize = 12;
/// The first words of a line that is a command.
const PROGRAMS: [&str; 3] = ["shoal ", "shoald ", "sudo "];

/// Sanitises `text` and shortens it to `width`. Cuts the middle, as names often differ at the end.
pub fn elide(text: &str, width: usize) -> String {
    let text = plain(text);
    if text.width() <= width {
        return text;
    }
    let cuts = || text.char_indices().map(|(at, _)| at);
    let head = cuts()
        .map(|at| &text[..at])
        .take_while(|head| head.width() <= width / 2)
        .last()
        .unwrap_or("");
    let tail = cuts()
        .rev()
        .map(|at| &text[at..])
        .take_while(|tail| head.width() + tail.width() < width)
        .last()
        .unwrap_or("");
    format!("{head}…{tail}")
}

/// Sanitises `text` and wraps it at spaces outside backticks. A word or a quoted command that is
/// longer than `width` gets a line of its own.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let text = plain(text);
    let mut lines: Vec<String> = Vec::new();
    for (spaces, word) in words(&text) {
        match lines.last_mut() {
            Some(line) if line.width() + spaces + word.width() <= width => {
                line.extend([&" ".repeat(spaces), word]);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Returns each word with the number of spaces before it. Text in backticks is one word.
fn words(text: &str) -> Vec<(usize, &str)> {
    let mut backticks_left = text.matches('`').count() / 2 * 2;
    let mut words = Vec::new();
    let (mut start, mut spaces) = (0, 0);
    for (at, c) in text.char_indices().chain([(text.len(), ' ')]) {
        if c == '`' {
            backticks_left = backticks_left.saturating_sub(1);
        } else if c == ' ' && backticks_left.is_multiple_of(2) {
            if start < at {
                words.push((spaces, &text[start..at]));
                spaces = 0;
            }
            spaces += 1;
            start = at + 1;
        }
    }
    words
}

/// Wraps each line of `text` that is wider than `width`, and keeps its indentation.
/// A line that is a command or has colours stays whole.
pub fn fit(text: &str, width: usize) -> String {
    let fit_line = |line: &str| {
        let content = line.trim_start_matches(' ');
        if line.width() <= width || is_command(line) || line.contains('\x1b') {
            return line.to_owned();
        }
        let indent = &line[..line.len() - content.len()];
        let lines = wrap(content, width.saturating_sub(indent.len()));
        format!("{indent}{}", lines.join(&format!("\n{indent}")))
    };
    text.split('\n').map(fit_line).collect::<Vec<_>>().join("\n")
}

pub(crate) fn is_command(line: &str) -> bool {
    PROGRAMS.iter().any(|program| line.trim_start_matches(' ').starts_with(program))
}

/// Returns the width in which a table keeps each cell on one line.
pub(crate) fn table_width(headings: &[&str], rows: &[Vec<String>]) -> usize {
    let widths = headings.iter().enumerate().map(|(column, heading)| {
        rows.iter().map(|row| row[column].width()).fold(heading.width(), usize::max) + GAP.len()
    });
    widths.sum::<usize>().saturating_sub(GAP.len())
}

/// Aligns sanitised rows of equal length within `width`. The widest columns give up space first,
/// and their cells continue on further lines, so no text is lost.
pub fn table(rows: &[Vec<String>], width: usize) -> Vec<String> {
    let count = rows.first().map_or(0, Vec::len);
    let widest = |column: usize| rows.iter().map(|row| row[column].width()).max().unwrap_or(0);
    let mut widths: Vec<usize> = (0..count).map(|column| widest(column).min(width)).collect();
    let room = width.saturating_sub(GAP.len() * count.saturating_sub(1));
    let narrowest = COLUMN_WIDTH_MIN.min(room / count.max(1)).max(2);
    while widths.iter().sum::<usize>() > room {
        match widths.iter_mut().max() {
            Some(widest) if *widest > narrowest => *widest -= 1,
            _ => break,
        }
    }
    let mut lines = Vec::new();
    for row in rows {
        let cells: Vec<_> =
            row.iter().zip(&widths).map(|(cell, width)| cell_lines(cell, *width)).collect();
        for index in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            let padded = cells.iter().zip(&widths).map(|(cell, width)| {
                let text = cell.get(index).copied().unwrap_or("");
                format!("{text}{}", " ".repeat(width.saturating_sub(text.width())))
            });
            lines.push(padded.collect::<Vec<_>>().join(GAP).trim_end().to_owned());
        }
    }
    lines
}

/// Splits a cell into lines of `width`, after a space or a slash if there is one. The escape
/// sequences of highlighting take no space.
pub fn cell_lines(mut cell: &str, width: usize) -> Vec<&str> {
    let mut lines = Vec::new();
    loop {
        let (mut used, mut is_in_escape) = (0, false);
        let overflow = cell.char_indices().find(|(at, c)| {
            if is_in_escape || *c == '\x1b' {
                is_in_escape = *c != 'm';
                return false;
            }
            used += c.width().unwrap_or(0);
            *at > 0 && used > width
        });
        let Some((end, next)) = overflow else {
            lines.push(cell);
            return lines;
        };
        let boundary = cell[..end].rfind([' ', '/']).filter(|_| next != ' ');
        let (line, rest) = cell.split_at(boundary.map_or(end, |at| at + 1));
        lines.push(line.trim_end());
        cell = rest.trim_start();
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::Prng;
    use unicode_width::UnicodeWidthStr;

    use super::{fit, table};

    #[test]
    fn wrapping_keeps_commands_whole() {
        let text = "  study is online. Run `shoal cluster drain 'my  pc'` first";
        assert_eq!(
            fit(text, 24),
            "  study is online. Run\n  `shoal cluster drain 'my  pc'`\n  first"
        );
        assert_eq!(fit("  shoal rm -r 'home/My files'", 10), "  shoal rm -r 'home/My files'");
        assert_eq!(fit("one ` two", 5), "one `\ntwo");
    }

    #[test]
    fn a_table_fits_and_loses_no_text() {
        let mut prng = Prng::new(1);
        let alphabet: Vec<char> = "ab /写真é".chars().collect();
        let visible = |text: &str| text.chars().filter(|c| *c != ' ').count();
        for width in 20..140 {
            let mut cell = || -> String {
                (0..prng.below(90)).map(|_| alphabet[prng.index(alphabet.len()).unwrap()]).collect()
            };
            let rows: Vec<Vec<String>> = (0..3).map(|_| (0..4).map(|_| cell()).collect()).collect();
            let lines = table(&rows, width);
            assert!(lines.iter().all(|line| line.width() <= width), "{lines:#?}");
            assert_eq!(visible(&lines.concat()), visible(&rows.concat().concat()));
        }
    }
}
