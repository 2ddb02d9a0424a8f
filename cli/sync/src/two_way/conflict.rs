//! Names conflict copies: `NAME (conflict HOST DATE).EXT`.

use cli_base::platform::host_name;
use cli_base::target::parents;
use cli_plan::two_way::groups::database_of;

const MARK: &str = " (conflict ";
/// The longest file name on common file systems.
const NAME_BYTES_MAX: usize = 255;
/// The room that the copy of a database needs for its side files.
const SIDE_ENDING_BYTES: usize = "-journal".len();
/// A longer ending is treated as part of the name.
const EXTENSION_BYTES_MAX: usize = 16;
const HOST_CHARS_MAX: usize = 24;

/// Returns the label of a conflict copy that this computer makes today.
pub fn current_label() -> String {
    label(&host_name(), &chrono::Local::now().format("%Y-%m-%d").to_string())
}

/// Returns `HOST DATE`, with only characters that every system allows.
fn label(host: &str, date: &str) -> String {
    let letters = host.chars().take_while(|letter| *letter != '.');
    let host: String = letters
        .filter(|it| it.is_ascii_alphanumeric() || *it == '-')
        .take(HOST_CHARS_MAX)
        .collect();
    format!("{} {date}", if host.is_empty() { "computer" } else { &host })
}

/// Returns the path of a file's conflict copy. `number` counts from 1. The name is shortened to keep
/// the path within `path_bytes_max`.
pub fn copy_path(path: &str, label: &str, number: u32, path_bytes_max: usize) -> String {
    let (folder, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
    let dot = name.rfind('.').filter(|dot| *dot > 0 && name.len() - dot <= EXTENSION_BYTES_MAX);
    let (stem, extension) = name.split_at(dot.unwrap_or(name.len()));
    let counter = if number > 1 { format!(" {number}") } else { String::new() };
    let ending = format!("{MARK}{label}{counter}){extension}");
    let room = NAME_BYTES_MAX
        .min(path_bytes_max.saturating_sub(folder.len()))
        .saturating_sub(ending.len() + SIDE_ENDING_BYTES);
    if room == 0 && !folder.is_empty() {
        return copy_path(name, label, number, path_bytes_max);
    }
    format!("{folder}{}{ending}", &stem[..stem.floor_char_boundary(room)])
}

/// Returns the start that a conflict copy shares with other computers' copies of the same file.
pub(super) fn common_start(copy: &str) -> &str {
    copy.rfind(MARK).map_or(copy, |at| &copy[..at + MARK.len()])
}

/// Returns the conflict copy that a path is or belongs to.
pub(super) fn copy_of(path: &str) -> Option<&str> {
    path.find(MARK)?;
    parents(path).chain(database_of(path)).chain([path]).find(|it| is_copy(it))
}

pub(super) fn is_copy(path: &str) -> bool {
    let is_date =
        |word: &str| word.len() == 10 && word.bytes().all(|it| it.is_ascii_digit() || it == b'-');
    let ending = path.rsplit_once(MARK).map(|(_, ending)| ending);
    ending.is_some_and(|it| !it.contains('/') && it.split([' ', ')']).nth(1).is_some_and(is_date))
}

#[cfg(test)]
mod tests {
    use cli_base::platform::names::{System, check_path};

    use super::{copy_path, is_copy, label};

    #[test]
    fn the_mark_goes_before_the_extension() {
        let label = label("lap:top.example", "2026-01-02");
        for (path, number, expected) in [
            ("a.b/c.txt", 1, "a.b/c (conflict laptop 2026-01-02).txt"),
            ("a.b/c", 2, "a.b/c (conflict laptop 2026-01-02 2)"),
            (".profile", 1, ".profile (conflict laptop 2026-01-02)"),
        ] {
            assert_eq!(copy_path(path, &label, number, 1024), expected);
        }
        assert!(!is_copy("Form (conflict of interest).pdf"));
    }

    #[test]
    fn copies_of_long_names_are_valid_and_distinct() {
        let label = label(&"h".repeat(300), "2026-01-02");
        for depth in [0, 400, 480, 509] {
            for name in ["é".repeat(125) + ".txt", format!("a.{}", "x".repeat(250)), "b".to_owned()]
            {
                let path = "d/".repeat(depth) + &name;
                let copies = [1, 10].map(|number| copy_path(&path, &label, number, 1020));
                assert_ne!(copies[0], copies[1]);
                for copy in copies {
                    assert!(copy.len() <= 1020 && is_copy(&copy), "{copy}");
                    assert_eq!(
                        check_path(System::Linux, &copy).and(check_path(System::Windows, &copy)),
                        Ok(())
                    );
                }
            }
        }
    }
}
