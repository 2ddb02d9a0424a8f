//! The terminal layout of lists: tables with headings, and a total below them.

use cli_base::failure::Failure;
use cli_base::human::count;
use cli_base::output;

/// The most rows that wait to be aligned with each other. The headings repeat after them.
const BATCH_ROWS: usize = 1000;

/// A table of any length. A column headed `SIZE` is aligned to the right, and one that is empty is
/// left out.
#[derive(Debug)]
pub(crate) struct LongTable<const N: usize> {
    headings: [&'static str; N],
    rows: Vec<[String; N]>,
}

impl<const N: usize> LongTable<N> {
    pub(crate) fn new(headings: [&'static str; N]) -> Self {
        Self { headings, rows: Vec::new() }
    }

    pub(crate) fn add(&mut self, row: [String; N]) -> Result<(), Failure> {
        self.rows.push(row);
        if self.rows.len() < BATCH_ROWS { Ok(()) } else { self.flush() }
    }

    /// Prints the remaining rows, and then `summary`.
    pub(crate) fn finish(mut self, summary: &str) -> Result<(), Failure> {
        self.flush()?;
        output::line(&output::plain(summary))
    }

    fn flush(&mut self) -> Result<(), Failure> {
        let mut rows = std::mem::take(&mut self.rows);
        if rows.is_empty() {
            return Ok(());
        }
        let is_used = |column: &usize| rows.iter().any(|row| !row[*column].is_empty());
        let columns: Vec<usize> = (0..N).filter(is_used).collect();
        rows.insert(0, self.headings.map(str::to_owned));
        if let Some(size) = self.headings.iter().position(|heading| *heading == "SIZE") {
            let width = rows.iter().map(|row| row[size].len()).max().unwrap_or(0);
            rows.iter_mut().for_each(|row| row[size] = format!("{:>width$}", row[size]));
        }
        let used_cells = |row: &[String; N]| columns.iter().map(|it| row[*it].clone()).collect();
        let rows: Vec<Vec<String>> = rows.iter().map(used_cells).collect();
        let headings: Vec<&str> = rows[0].iter().map(String::as_str).collect();
        output::variable_table(&headings, &rows[1..])
    }
}

/// Counts the files and folders of a listing.
#[derive(Debug, Default)]
pub(crate) struct Totals {
    files: u64,
    folders: u64,
    bytes: u64,
}

impl Totals {
    /// Counts a file of this size, or a folder, and returns its `SIZE` cell.
    pub(crate) fn add(&mut self, file_bytes: Option<u64>) -> String {
        let Some(bytes) = file_bytes else {
            self.folders += 1;
            return "folder".to_owned();
        };
        self.files += 1;
        self.bytes = self.bytes.saturating_add(bytes);
        output::bytes_text(bytes)
    }

    /// Returns `1.20 KiB` and `3 files`.
    pub(crate) fn size_and_files(&self) -> (String, String) {
        (output::bytes_text(self.bytes), count(self.files, "file"))
    }

    /// Returns `3 files (1.20 KiB), 1 folder`, or `None` if nothing was counted.
    pub(crate) fn text(&self) -> Option<String> {
        let (size, files) = self.size_and_files();
        let files = format!("{files} ({size})");
        let folders = count(self.folders, "folder");
        match (self.files, self.folders) {
            (0, 0) => None,
            (_, 0) => Some(files),
            (0, _) => Some(folders),
            _ => Some(format!("{files}, {folders}")),
        }
    }
}

/// Prints a table. On a terminal, the sentence `if_empty` replaces a table without rows.
pub(crate) fn table<const N: usize>(
    headings: [&str; N],
    rows: &[[String; N]],
    if_empty: &str,
) -> Result<(), Failure> {
    if rows.is_empty() && output::is_terminal() {
        return output::line(if_empty);
    }
    output::table(headings, rows)
}

/// Like [`table`], for things that commands find by name. The column `ID` appears only on request.
pub(crate) fn named_table<const N: usize>(
    headings: [&str; N],
    rows: &[[String; N]],
    if_empty: &str,
) -> Result<(), Failure> {
    if rows.is_empty() || output::shows_ids() {
        return table(headings, rows, if_empty);
    }
    let columns = || (0..N).filter(|column| headings[*column] != "ID");
    let cells = |row: &[String; N]| columns().map(|column| row[column].clone()).collect();
    let rows: Vec<Vec<String>> = rows.iter().map(cells).collect();
    output::variable_table(&columns().map(|column| headings[column]).collect::<Vec<_>>(), &rows)
}
