//! Sums up the files that a command changed in one sentence, for a person at a terminal.

use std::cell::RefCell;

use cli_base::{human, output};

/// Prints its sentence when it is dropped, so that a command that fails or is interrupted still
/// says what it did. It prints nothing if no file was added.
pub(crate) struct Totals {
    verb: String,
    /// Whether the files are the command's destination instead of its subject.
    is_destination: bool,
    sums: RefCell<Sums>,
}

#[derive(Default)]
struct Sums {
    files: u64,
    bytes: Option<u64>,
    /// The only name, or the deepest folder that holds all names. Empty for several buckets.
    place: Option<String>,
}

impl Totals {
    /// `Uploaded 12 files (3.4 MiB) to home-ann/Documents/`
    pub(crate) fn to(verb: &str) -> Self {
        Self { verb: verb.to_owned(), is_destination: true, sums: RefCell::default() }
    }

    /// `Deleted home-ann/plan.txt`, or `Deleted 12 files in home-ann/Documents/`
    pub(crate) fn of(verb: &str) -> Self {
        Self { verb: verb.to_owned(), is_destination: false, sums: RefCell::default() }
    }

    /// Adds `BUCKET/KEY`. A folder's marker does not count as a file.
    pub(crate) fn add(&self, name: &str, bytes: Option<u64>) {
        let sums = &mut *self.sums.borrow_mut();
        sums.files += u64::from(!name.ends_with('/'));
        sums.bytes = bytes.map(|bytes| sums.bytes.unwrap_or(0).saturating_add(bytes));
        let place = sums.place.get_or_insert_with(|| name.to_owned());
        if place.as_str() != name {
            let ends = place.match_indices('/').map(|(at, _)| at + 1);
            let end = ends.take_while(|end| name.starts_with(&place[..*end])).last();
            place.truncate(end.unwrap_or(0));
        }
    }

    fn sentence(&self) -> Option<String> {
        let Sums { files, bytes, place } = self.sums.take();
        let (verb, place) = (&self.verb, place?);
        let (is_in_folder, files) =
            (files > 0 && place.ends_with('/'), human::count(files, "file"));
        let size = bytes.map(|it| format!(" ({})", output::bytes_text(it))).unwrap_or_default();
        Some(match (self.is_destination, is_in_folder) {
            _ if place.is_empty() => format!("{verb} {files}{size}"),
            (true, _) => format!("{verb} {files}{size} to {place}"),
            (false, true) => format!("{verb} {files}{size} in {place}"),
            (false, false) => format!("{verb} {place}{size}"),
        })
    }
}

impl Drop for Totals {
    fn drop(&mut self) {
        if let Some(sentence) = self.sentence() {
            // The work is done, even if the terminal has gone.
            drop(output::line(&output::plain(&sentence)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Totals;

    #[test]
    fn the_sentence_names_the_deepest_common_folder() {
        for (names, expected) in [
            (&[][..], None),
            (&["b/p/"], Some("Deleted b/p/")),
            (&["b/p/x"], Some("Deleted b/p/x")),
            (&["b/p/", "b/p/q/x", "b/p/qq/x"], Some("Deleted 2 files in b/p/")),
            (&["b/p", "b/p/x"], Some("Deleted 2 files in b/")),
            (&["b/x", "bb/x", "b/y"], Some("Deleted 3 files")),
        ] {
            let totals = Totals::of("Deleted");
            names.iter().for_each(|name| totals.add(name, None));
            assert_eq!(totals.sentence().as_deref(), expected);
        }
    }
}
