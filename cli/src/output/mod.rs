//! What people and programs see: lines, JSON, tables and progress.
//!
//! The only file that prints. Results go to standard output, progress and errors to standard error.
//! Text from a peer is shown without characters that a terminal or a reader of text acts upon. Never: decides what happened.

pub(crate) mod layout;
pub(crate) mod status;
pub(crate) mod visibility;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use clap::builder::styling::Style;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use protocol::api::{Object, ObjectStatus};
use protocol::{Cid, Fault};
use serde::Serialize;
use unicode_width::UnicodeWidthStr;

use crate::failure::{Failure, stdout_failure};

/// One object, as every command and the HTTP interface show it. What it has no name for is null.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct ObjectRow {
    pub(crate) bucket: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) cid: Option<String>,
    /// Bytes of a file; of a directory, bytes of all its blocks.
    pub(crate) size: u64,
    pub(crate) version: Option<String>,
    pub(crate) content_type: Option<String>,
    pub(crate) owner: Option<String>,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) modified: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) public: Option<bool>,
    /// Visibility and object lock. Only `stat` sets it.
    #[serde(flatten)]
    pub(crate) status: ObjectStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) current: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deleted: Option<bool>,
    /// `file` or `directory`; absent where only the name was looked at.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<&'static str>,
    /// The path on this machine that was read or written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) path: Option<String>,
    /// Bytes of all blocks of the DAG, each occurrence counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dag_bytes: Option<u64>,
    /// Links of the root block.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) links: Option<u64>,
    /// Blocks of a file, each counted once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) blocks: Option<u64>,
    /// Their bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) block_bytes: Option<u64>,
    /// Those of them that the version before does not have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) new_blocks: Option<u64>,
    /// Their bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) new_block_bytes: Option<u64>,
    /// Bytes written by a download, and how many of them an earlier one had left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bytes_written: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bytes_resumed: Option<u64>,
}

impl ObjectRow {
    /// Returns the row of content that has no name in the cluster.
    pub(crate) fn new(cid: Cid, kind: &'static str, size: u64) -> Self {
        Self { cid: Some(cid.to_string()), kind: Some(kind), size, ..Self::default() }
    }

    /// Returns the row of an object.
    pub(crate) fn of(object: Object) -> Self {
        Self {
            bucket: object.bucket,
            key: object.key,
            cid: object.cid,
            size: object.size,
            version: object.version,
            content_type: Some(object.content_type),
            owner: Some(object.owner),
            tags: object.tags,
            modified: Some(object.modified),
            public: Some(object.public),
            current: Some(object.current),
            deleted: Some(object.deleted),
            ..Self::default()
        }
    }
}

/// Prints an object as people read it, on one line, or as JSON. Errors as [`line()`].
pub(crate) fn object(object: Object, json_wanted: bool) -> Result<(), Failure> {
    if json_wanted {
        return json(&ObjectRow::of(object));
    }
    line(&object_line(&object))
}

/// Returns CID, name and version of an object, as people read them.
pub(crate) fn object_line(object: &Object) -> String {
    let or_dash = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    let name = format!("{}/{}", or_dash(&object.bucket), or_dash(&object.key));
    plain(&format!("{}  {name}  version {}", or_dash(&object.cid), or_dash(&object.version)))
}

/// Prints a long array, or an object with one in it, row by row, so that its rows need no memory.
#[derive(Debug)]
pub(crate) struct JsonRows {
    /// What comes before the first row, until it is printed: a question that is refused prints nothing.
    head: String,
    has_rows: bool,
}

impl JsonRows {
    /// Returns an object with the array `name`. Prints nothing yet.
    pub(crate) fn open(name: &str) -> Self {
        Self { head: format!("{{\"{name}\":["), has_rows: false }
    }

    /// Returns an array that stands alone. Prints nothing yet.
    pub(crate) fn array() -> Self {
        Self { head: "[".to_owned(), has_rows: false }
    }

    /// Prints the end of an array that stands alone. Errors as [`line()`].
    pub(crate) fn close_array(mut self) -> Result<(), Failure> {
        line(&format!("{}]", std::mem::take(&mut self.head)))
    }

    /// Prints some rows. Errors as [`line()`].
    pub(crate) fn rows<T: Serialize>(&mut self, rows: &[T]) -> Result<(), Failure> {
        let mut out = std::mem::take(&mut self.head);
        for row in rows {
            out.push_str(if self.has_rows { ",\n" } else { "\n" });
            out.push_str(&json_text(row));
            self.has_rows = true;
        }
        text(&out)
    }

    /// Prints the end of the array, what else the object has, and its end. Errors as [`line()`].
    pub(crate) fn close(mut self, rest: &[(&str, serde_json::Value)]) -> Result<(), Failure> {
        let rest = rest.iter().map(|(name, value)| format!(",\n\"{name}\":{}", json_text(value)));
        let head = std::mem::take(&mut self.head);
        line(&format!("{head}]{}}}", rest.collect::<String>()))
    }
}

/// Prints one line to standard output.
///
/// # Errors
/// [`Failure::OutputClosed`] if nobody reads it any more.
pub(crate) fn line(line: &str) -> Result<(), Failure> {
    text(&format!("{line}\n"))
}

/// Prints `text` as it is: lines that end already. Errors as [`line()`].
pub(crate) fn text(text: &str) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    written.map_err(|error| stdout_failure(&error))
}

fn json_text<T: Serialize>(value: &T) -> String {
    escaped(&serde_json::to_string(value).expect("keys are strings, numbers are finite"))
}

/// Returns the same JSON, in which characters that a terminal acts upon are written as numbers.
fn escaped(json: &str) -> String {
    // They stand in strings only, but for what ends the lines of the document itself.
    let is_hidden = |c: char| c != '\n' && acts(c);
    if !json.contains(is_hidden) {
        return json.to_owned();
    }
    let mut text = String::with_capacity(json.len() + 16);
    for c in json.chars() {
        if is_hidden(c) {
            // All of them are in the first plane.
            text.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            text.push(c);
        }
    }
    text
}

/// Prints `value` as JSON on one line. Errors as [`line()`].
pub(crate) fn json_line<T: Serialize>(value: &T) -> Result<(), Failure> {
    line(&json_text(value))
}

/// Prints `value` as JSON over several lines. Errors as [`line()`].
pub(crate) fn json<T: Serialize>(value: &T) -> Result<(), Failure> {
    let text = serde_json::to_string_pretty(value).expect("keys are strings, numbers are finite");
    line(&escaped(&text))
}

/// Prints rows below their headings, columns aligned, the last one free. Errors as [`line()`].
pub(crate) fn table<const N: usize>(
    headings: [&str; N],
    rows: &[[String; N]],
) -> Result<(), Failure> {
    let shown = |row: &[String; N]| row.clone().map(|cell| plain(&cell));
    let rows: Vec<[String; N]> = rows.iter().map(shown).collect();
    // Wide characters take two columns on a terminal.
    let is_terminal = is_terminal();
    let width_of = |cell: &str| if is_terminal { cell.width() } else { cell.chars().count() };
    let widths: [usize; N] = std::array::from_fn(|column| {
        let cells = rows.iter().map(|row| width_of(&row[column]));
        cells.chain([headings[column].len()]).max().unwrap_or(0)
    });
    for row in std::iter::once(&headings.map(str::to_owned)).chain(&rows) {
        let cells = row.iter().zip(widths);
        let cells = cells.map(|(cell, width)| cell.clone() + &" ".repeat(width - width_of(cell)));
        line(cells.collect::<Vec<_>>().join("  ").trim_end())?;
    }
    Ok(())
}

/// Prints what failed, as one line on standard error.
pub(crate) fn fault(fault: &Fault) {
    // Nothing can be done about a closed standard error; the exit status still tells.
    drop(writeln!(io::stderr().lock(), "shoal: {}", plain(&fault.detail)));
}

/// Prints a prompt on standard error, without a line break.
pub(crate) fn prompt(text: &str) {
    drop(write!(io::stderr().lock(), "{}", plain(text)));
}

/// Returns whether standard output is a terminal. Piped output has a stable format for scripts.
pub(crate) fn is_terminal() -> bool {
    io::stdout().is_terminal()
}

/// Prints one labelled value per line, with the values aligned. Errors as [`line()`].
pub(crate) fn fields(fields: &[(&str, String)]) -> Result<(), Failure> {
    let width = fields.iter().map(|(label, _)| label.len()).max().unwrap_or(0);
    fields.iter().try_for_each(|(label, value)| line(&plain(&format!("{label:width$}  {value}"))))
}

/// Formats a duration approximately: `3 minutes`.
pub(crate) fn duration_text(millis: u64) -> String {
    indicatif::HumanDuration(Duration::from_millis(millis)).to_string()
}

/// Prints what somebody should know although all went well, as one line on standard error.
pub(crate) fn warning(text: &str) {
    drop(writeln!(io::stderr().lock(), "shoal: {}", plain(text)));
}

/// Returns `text` on one line without what could rewrite a terminal, or show a name as another one.
pub(crate) fn plain(text: &str) -> String {
    text.chars().map(|c| if acts(c) { ' ' } else { c }).collect()
}

/// Says whether a character is an order rather than a sign: control characters, what ends a line or a paragraph, and marks that
/// turn the direction of what follows. Source: Unicode Standard Annex 9, table 1.
fn acts(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        )
}

/// Marks parts of texts, on a terminal and nowhere else.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Marker {
    is_on: bool,
}

impl Marker {
    /// Returns what marks nothing.
    #[cfg(test)]
    pub(crate) const OFF: Self = Self { is_on: false };
    /// Returns what marks, whatever reads it.
    #[cfg(test)]
    pub(crate) const ON: Self = Self { is_on: true };

    /// Returns what marks when standard output is a terminal. `no_color`: the variable of that name, which speaks against it unless
    /// it is empty.
    pub(crate) fn of_stdout(no_color: Option<&str>) -> Self {
        Self { is_on: no_color.unwrap_or_default().is_empty() && io::stdout().is_terminal() }
    }

    /// Returns `text` as [`plain`] does, with these ranges of its characters marked: in order, and apart from each other.
    pub(crate) fn text(self, text: &str, ranges: &[(usize, usize)]) -> String {
        let text = plain(text);
        if !self.is_on {
            return text;
        }
        let style = Style::new().bold().underline();
        let (mut shown, mut is_marked) = (String::new(), false);
        // A place behind the last character, where no mark goes on.
        for (at, letter) in text.chars().map(Some).chain([None]).enumerate() {
            let is_wanted =
                letter.is_some() && ranges.iter().any(|(start, end)| (*start..*end).contains(&at));
            if is_marked && !is_wanted {
                shown.push_str(&style.render_reset().to_string());
            } else if !is_marked && is_wanted {
                shown.push_str(&style.render().to_string());
            }
            is_marked = is_wanted;
            shown.extend(letter);
        }
        shown
    }
}

/// Returns a number of bytes as people read it: `1.5 GiB`.
pub(crate) fn bytes_text(bytes: u64) -> String {
    indicatif::BinaryBytes(bytes).to_string()
}

/// A progress bar on a terminal; nothing in a pipe.
#[derive(Clone, Debug)]
pub(crate) struct Progress(ProgressBar);

impl Progress {
    /// Returns a bar for `bytes_total` bytes, or one without an end.
    pub(crate) fn start(label: &str, bytes_total: Option<u64>) -> Self {
        let bar = ProgressBar::with_draw_target(bytes_total, ProgressDrawTarget::stderr());
        let template = if bytes_total.is_some() {
            "{msg} [{bar:24}] {binary_bytes}/{binary_total_bytes} {binary_bytes_per_sec} {eta} left"
        } else {
            "{msg} {spinner} {binary_bytes} {binary_bytes_per_sec} {elapsed}"
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style.progress_chars("=> "));
        }
        bar.set_message(plain(label));
        if !bar.is_hidden() {
            bar.enable_steady_tick(Duration::from_millis(200));
        }
        Self(bar)
    }

    /// Counts bytes that are done.
    pub(crate) fn add(&self, bytes: u64) {
        self.0.inc(bytes);
    }

    /// Takes back bytes that have to be done again.
    pub(crate) fn take_back(&self, bytes: u64) {
        self.0.dec(bytes);
    }

    /// Does something that prints, without the bar in between.
    pub(crate) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        self.0.suspend(print)
    }

    /// Removes the bar.
    pub(crate) fn finish(&self) {
        self.0.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::{Marker, ObjectRow, escaped, plain};
    use protocol::{Cid, Codec};

    #[test]
    fn a_row_has_every_field_of_the_contract() {
        let row = ObjectRow::new(Cid::of(Codec::Raw, b""), "file", 0);
        let json = serde_json::to_value(&row).unwrap();
        let object = json.as_object().unwrap();
        for key in ["bucket", "key", "version", "content_type", "owner", "modified"] {
            assert!(object[key].is_null(), "{key}");
        }
        assert!(!object.contains_key("public") && object["kind"] == "file");
        assert!(object["cid"].is_string() && object["size"] == 0 && object["tags"].is_object());
    }

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        assert_eq!(plain("a\x1b[2Jb\nc"), "a [2Jb c");
        assert_eq!(plain("a\u{202e}gpj.exe\u{2028}\u{9b}31m"), "a gpj.exe  31m");
        assert_eq!(plain("\u{5d0}\u{200d}\u{1f600}"), "\u{5d0}\u{200d}\u{1f600}");
    }

    #[test]
    fn json_has_them_as_numbers_and_means_the_same() {
        let name = "a\x1b[2J\u{7f}\u{9b}31m\u{202e}gpj.exe\u{2028}\"\\\u{1f600}";
        for json in [serde_json::to_string(name), serde_json::to_string_pretty(&[name])] {
            let json = json.unwrap();
            let shown = escaped(&json);
            assert!(shown.chars().all(|c| c == '\n' || plain(&c.to_string()) == c.to_string()));
            let read: serde_json::Value = serde_json::from_str(&shown).unwrap();
            assert_eq!(read, serde_json::from_str::<serde_json::Value>(&json).unwrap());
        }
    }

    #[test]
    fn marks_stand_around_characters_and_nothing_else_reaches_the_terminal() {
        let text = "\x1b[2Jøslo b";
        assert_eq!(Marker::OFF.text(text, &[(4, 8)]), " [2Jøslo b");
        let (on, off) = ("\x1b[1m\x1b[4m", "\x1b[0m");
        assert_eq!(
            Marker::ON.text(text, &[(4, 8), (9, 10)]),
            format!(" [2J{on}øslo{off} {on}b{off}")
        );
        // What a peer says of places that are not there.
        assert_eq!(Marker::ON.text("a", &[(1, 1), (5, 9)]), "a");
        assert_eq!(Marker::ON.text("ab", &[(1, 9)]), format!("a{on}b{off}"));
    }
}
