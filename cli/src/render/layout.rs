//! Fits text to terminal columns.

use cli_base::output::plain;
use cli_base::platform;
use unicode_width::UnicodeWidthStr;

/// The width that reports are laid out for.
pub(crate) const COLUMNS: usize = 100;

/// Returns the line width for prose: [`COLUMNS`], or less on a narrower terminal.
pub(crate) fn prose_width() -> usize {
    let columns = platform::terminal_columns();
    if columns == 0 { COLUMNS } else { usize::from(columns).clamp(50, COLUMNS) }
}

/// Sanitises `text` and shortens it to `width`. Cuts the middle, as names often differ at the end.
pub(crate) fn elide(text: &str, width: usize) -> String {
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

/// Sanitises `text` and wraps it at spaces. A word longer than `width` gets a line of its own.
pub(crate) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in plain(text).split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.width() + 1 + word.width() <= width => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}
