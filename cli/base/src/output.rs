//! Prints lines, JSON and tables.
//!
//! Results go to standard output, and progress and errors to standard error. Text from a peer is
//! sanitised, so that it cannot control the terminal or disguise a name.
//!
//! On a terminal, lines, tables and errors are fitted to its width. A pipe receives them unchanged.

use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use protocol_api::doctor::text::is_terminal_control;
use protocol_base::Fault;
use serde::Serialize;
use serde_json::json;

use crate::failure::{Failure, stdout_failure};
pub use crate::progress::Progress;
use crate::{human, layout, platform, progress};

/// The width of a terminal that reports none.
const COLUMNS_DEFAULT: usize = 80;
/// Longer lines of prose are hard to read.
const PROSE_COLUMNS_MAX: usize = 100;

static SHOWS_IDS: AtomicBool = AtomicBool::new(false);
static HAS_JSON_ERRORS: AtomicBool = AtomicBool::new(false);

/// Streams a JSON array, alone or inside an object, without holding its rows in memory.
#[derive(Debug)]
pub struct JsonRows {
    /// The opening text. It waits for the first rows, so that a failed request prints nothing.
    head: String,
    has_rows: bool,
}

impl JsonRows {
    /// Starts an object whose first field is the array `name`. Prints nothing yet.
    pub fn open(name: &str) -> Self {
        Self { head: format!("{{\"{name}\":["), has_rows: false }
    }

    /// Starts a top-level array. Prints nothing yet.
    pub fn array() -> Self {
        Self { head: "[".to_owned(), has_rows: false }
    }

    /// Ends a top-level array.
    pub fn close_array(mut self) -> Result<(), Failure> {
        whole_line(&format!("{}]", std::mem::take(&mut self.head)))
    }

    /// Prints some rows.
    pub fn rows<T: Serialize>(&mut self, rows: &[T]) -> Result<(), Failure> {
        let mut out = std::mem::take(&mut self.head);
        for row in rows {
            out.push_str(if self.has_rows { ",\n" } else { "\n" });
            out.push_str(&json_text(row));
            self.has_rows = true;
        }
        text(&out)
    }

    /// Ends the array, adds the fields `rest`, and ends the object.
    pub fn close(mut self, rest: &[(&str, serde_json::Value)]) -> Result<(), Failure> {
        let rest = rest.iter().map(|(name, value)| format!(",\n\"{name}\":{}", json_text(value)));
        let head = std::mem::take(&mut self.head);
        whole_line(&format!("{head}]{}}}", rest.collect::<String>()))
    }
}

/// Prints one line to standard output. On a terminal, [`layout::fit`] wraps it.
///
/// # Errors
/// [`Failure::OutputClosed`] if the pipe is closed.
pub fn line(line: &str) -> Result<(), Failure> {
    if is_terminal() { whole_line(&layout::fit(line, columns())) } else { whole_line(line) }
}

/// Prints a line that is data or is meant to be copied. It is never wrapped.
pub fn whole_line(line: &str) -> Result<(), Failure> {
    text(&format!("{line}\n"))
}

/// Prints a sentence, and below it a command that is ready to copy.
pub fn suggestion(sentence: &str, command: &str) -> Result<(), Failure> {
    line(&plain(sentence))?;
    whole_line(&format!("  {}", plain(command)))
}

/// Prints `text` without adding a newline.
pub fn text(text: &str) -> Result<(), Failure> {
    let write = || {
        let mut out = io::stdout().lock();
        out.write_all(text.as_bytes()).and_then(|()| out.flush())
    };
    // A pipe can block, and must not hold up warnings meanwhile.
    let written = if is_terminal() { progress::above(text, write) } else { write() };
    written.map_err(|error| stdout_failure(&error))
}

fn json_text<T: Serialize>(value: &T) -> String {
    escaped(&serde_json::to_string(value).expect("keys are strings, numbers are finite"))
}

/// Replaces terminal control characters in JSON with `\u` escapes.
fn escaped(json: &str) -> String {
    // Except for the document's own newlines, these occur only inside strings.
    let is_hidden = |c: char| c != '\n' && is_terminal_control(c);
    if !json.contains(is_hidden) {
        return json.to_owned();
    }
    let mut text = String::with_capacity(json.len() + 16);
    for c in json.chars() {
        if is_hidden(c) {
            // All are in the Basic Multilingual Plane, so none needs a surrogate pair.
            text.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            text.push(c);
        }
    }
    text
}

/// Prints `value` as JSON on one line.
pub fn json_line<T: Serialize>(value: &T) -> Result<(), Failure> {
    whole_line(&json_text(value))
}

/// Prints `value` as JSON over several lines.
pub fn json<T: Serialize>(value: &T) -> Result<(), Failure> {
    let text = serde_json::to_string_pretty(value).expect("keys are strings, numbers are finite");
    whole_line(&escaped(&text))
}

/// Prints a table with aligned columns.
pub fn table<const N: usize>(headings: [&str; N], rows: &[[String; N]]) -> Result<(), Failure> {
    variable_table(&headings, rows)
}

/// Like [`table`], for columns that are chosen at run time. Each row has one cell per heading.
pub fn variable_table(headings: &[&str], rows: &[impl AsRef<[String]>]) -> Result<(), Failure> {
    let mut lines: Vec<Vec<String>> = vec![headings.iter().copied().map(str::to_owned).collect()];
    for row in rows {
        lines.push(row.as_ref().iter().map(|cell| plain(cell)).collect());
    }
    if is_terminal() {
        // An id that was asked for is meant to be copied, so it must stay on one line.
        let width = if shows_ids() { usize::MAX } else { columns() };
        return whole_line(&layout::table(&lines, width).join("\n"));
    }
    let width_of = |cell: &str| cell.chars().count();
    let widest = |column: usize| lines.iter().map(|row| width_of(&row[column])).max().unwrap_or(0);
    let widths: Vec<usize> = (0..headings.len()).map(widest).collect();
    for row in &lines {
        let cells = row.iter().zip(widths.iter().copied());
        let cells = cells.map(|(cell, width)| cell.clone() + &" ".repeat(width - width_of(cell)));
        line(cells.collect::<Vec<_>>().join("  ").trim_end())?;
    }
    Ok(())
}

/// Like [`variable_table`], but leaves out the `optional` columns, in that order, while a terminal
/// is too narrow for whole cells.
pub fn narrowing_table(
    headings: &[&str],
    rows: &[impl AsRef<[String]>],
    optional: &[&str],
) -> Result<(), Failure> {
    let mut headings = headings.to_vec();
    let mut rows: Vec<_> = rows.iter().map(|row| row.as_ref().to_vec()).collect();
    for heading in optional {
        if let Some(column) = headings.iter().position(|it| it == heading)
            && is_terminal()
            && layout::table_width(&headings, &rows) > columns()
        {
            headings.remove(column);
            rows.iter_mut().for_each(|row| drop(row.remove(column)));
        }
    }
    variable_table(&headings, &rows)
}

/// Prints an error on standard error, as [`warning`] does.
pub fn fault(fault: &Fault) {
    diagnostic(&fault.detail, || json!({ "error": fault.detail, "kind": fault.kind.name() }));
}

/// Makes each error and warning of this process one line of JSON.
pub fn set_json_errors(is_json: bool) {
    HAS_JSON_ERRORS.store(is_json, Ordering::Relaxed);
}

/// Prints a prompt on standard error, without a line break.
pub fn prompt(text: &str) {
    drop(write!(io::stderr().lock(), "{}", plain(text)));
}

/// Returns whether standard output is a terminal. Piped output has a stable format for scripts.
pub fn is_terminal() -> bool {
    io::stdout().is_terminal()
}

/// Returns whether to print ids that the next command does not need: in a pipe, or with `--ids`.
pub fn shows_ids() -> bool {
    SHOWS_IDS.load(Ordering::Relaxed) || !is_terminal()
}

/// Applies `--ids` to the rest of the process.
pub fn set_shows_ids(shows_ids: bool) {
    SHOWS_IDS.store(shows_ids, Ordering::Relaxed);
}

/// Returns the width of the terminal.
pub fn columns() -> usize {
    match platform::terminal_columns() {
        0 => COLUMNS_DEFAULT,
        columns => columns.into(),
    }
}

/// Returns the line width for a report's prose.
pub fn prose_width() -> usize {
    if is_terminal() { columns().min(PROSE_COLUMNS_MAX) } else { PROSE_COLUMNS_MAX }
}

/// Prints one labelled value per line, with the values aligned.
pub fn fields(fields: &[(&str, String)]) -> Result<(), Failure> {
    let width = fields.iter().map(|(label, _)| label.len()).max().unwrap_or(0);
    let indent = format!("\n{}", " ".repeat(width + 2));
    fields.iter().try_for_each(|(label, value)| {
        let value = if is_terminal() {
            layout::fit(&plain(value), columns().saturating_sub(width + 2)).replace('\n', &indent)
        } else {
            plain(value)
        };
        whole_line(&format!("{:width$}  {value}", plain(label)))
    })
}

/// Formats a duration approximately: `3 minutes`.
pub fn duration_text(millis: u64) -> String {
    indicatif::HumanDuration(Duration::from_millis(millis)).to_string()
}

/// Prints a warning on standard error. It is one line, except where a terminal is too narrow.
pub fn warning(text: &str) {
    diagnostic(text, || json!({ "warning": text }));
}

fn diagnostic(text: &str, as_json: impl FnOnce() -> serde_json::Value) {
    let mut line = format!("shoal: {}", plain(text));
    if HAS_JSON_ERRORS.load(Ordering::Relaxed) {
        line = json_text(&as_json());
    } else if io::stderr().is_terminal() && !layout::is_command(text) {
        line = layout::wrap(&line, columns().saturating_sub(2)).join("\n  ");
    }
    line.push('\n');
    // If standard error is closed, the exit status still reports a failure.
    drop(progress::above(&line, || io::stderr().write_all(line.as_bytes())));
}

/// Replaces with spaces the characters that could control a terminal or disguise a name.
pub fn plain(text: &str) -> String {
    text.chars().map(|c| if is_terminal_control(c) { ' ' } else { c }).collect()
}

/// Like [`plain`], but keeps lines and tabs, and turns a page break into a new line.
pub fn plain_lines(text: &str) -> String {
    let shown = |c: char| match c {
        '\n' | '\t' => c,
        '\x0c' => '\n',
        _ if is_terminal_control(c) => ' ',
        _ => c,
    };
    text.chars().map(shown).collect()
}

/// Formats a size in binary units: `1.5 GiB`.
pub fn bytes_text(bytes: u64) -> String {
    indicatif::BinaryBytes(bytes).to_string()
}

/// Shows an RFC 3339 time: in the local zone on a terminal, and unchanged in a pipe.
pub fn time_text(rfc3339: &str) -> String {
    if is_terminal() { human::time(rfc3339) } else { rfc3339.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::{escaped, plain};

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        assert_eq!(plain("a\x1b[2Jb\nc"), "a [2Jb c");
        assert_eq!(plain("a\u{202e}gpj.exe\u{2028}\u{9b}31m"), "a gpj.exe  31m");
        assert_eq!(plain("\u{5d0}\u{200d}\u{1f600}"), "\u{5d0}\u{200d}\u{1f600}");
    }

    #[test]
    fn json_escapes_control_characters_losslessly() {
        let name = "a\x1b[2J\u{7f}\u{9b}31m\u{202e}gpj.exe\u{2028}\"\\\u{1f600}";
        for json in [serde_json::to_string(name), serde_json::to_string_pretty(&[name])] {
            let json = json.unwrap();
            let rendered = escaped(&json);
            assert!(rendered.chars().all(|c| c == '\n' || plain(&c.to_string()) == c.to_string()));
            let read: serde_json::Value = serde_json::from_str(&rendered).unwrap();
            assert_eq!(read, serde_json::from_str::<serde_json::Value>(&json).unwrap());
        }
    }
}
