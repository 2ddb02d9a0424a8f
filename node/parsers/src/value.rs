//! Value types of settings. Common spellings are accepted, and ambiguous ones are refused.

use std::path::PathBuf;
use std::time::Duration;

use protocol_base::byte_count;
use toml::Value;

/// Returns a value as it would be typed in a flag.
fn literal(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), |text| text.trim().to_owned())
}

/// Splits `10 GB` into `10` and `GB`.
fn split_unit(text: &str) -> (&str, &str) {
    let (amount, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    (amount.trim(), unit)
}

/// Parses a size: a number of bytes, or a string such as `500GB` or `1.5 TiB`.
pub fn bytes(value: &Value) -> Result<u64, String> {
    let text = literal(value);
    let (amount, unit) = split_unit(&text);
    // `Gb` often means gigabits, so only all-lowercase and all-uppercase spellings are corrected.
    let is_spelling_of = |name: &&str| {
        unit == name.to_lowercase()
            || unit == name.to_uppercase()
            || (unit.ends_with('i') && name.strip_suffix('B') == Some(unit))
    };
    let names = ["kB", "MB", "GB", "TB", "PB", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let unit = names.into_iter().find(is_spelling_of).unwrap_or(unit);
    byte_count::parse(&format!("{amount}{unit}")).ok_or_else(|| {
        format!(
            "{} is not a size; give bytes or a full unit, such as 512MiB or 500GB",
            shown(value)
        )
    })
}

/// Parses a duration such as `90s` or `10 minutes`.
pub fn duration(value: &Value) -> Result<Duration, String> {
    protocol_base::duration::parse(&literal(value)).ok_or_else(|| {
        let expected = "use a whole number and one unit, such as 30s, 90m, 1h or 7d";
        format!("{} is not a duration; {expected}", shown(value))
    })
}

/// Parses a string.
pub fn text(value: &Value) -> Result<String, String> {
    match value.as_str() {
        Some(text) if text.contains(char::REPLACEMENT_CHARACTER) => {
            Err("the value is not valid UTF-8".to_owned())
        }
        Some(text) => Ok(text.to_owned()),
        None => Err(format!("expected a quoted string, found {}", value.type_str())),
    }
}

/// Parses a path. Shell syntax that no shell has processed is refused unless such a path exists,
/// because a misread `data-dir` would create a new, empty cluster.
pub fn path(value: &Value) -> Result<PathBuf, String> {
    let text = text(value)?;
    let path = PathBuf::from(&text);
    if path.exists() {
        Ok(path)
    } else if text.is_empty() {
        Err("the path is empty; use . for the working directory".to_owned())
    } else if text.contains("-----BEGIN") {
        Err("expected the path of a PEM file, not its contents".to_owned())
    } else if text.starts_with(['~', '$']) || text.contains("/$") || text.contains("${") {
        Err(format!("~ and variables are not expanded in {text:?}; write the full path"))
    } else if text.trim() != text || text.starts_with(['"', '\'']) {
        Err(format!("remove the extra quotes or whitespace around {text:?}"))
    } else {
        Ok(path)
    }
}

/// Parses the path of a key file. The key itself is refused here, because a later error about a
/// missing file would log it.
pub fn key_path(value: &Value) -> Result<PathBuf, String> {
    let text = text(value)?;
    let is_hex = text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if text.len() >= 32 && (is_hex || text.ends_with('=')) && !PathBuf::from(&text).exists() {
        return Err("expected the path of a key file, not its contents".to_owned());
    }
    path(value)
}

/// Parses a list of paths. A path that exists is never split at its commas.
pub fn paths(value: &Value) -> Result<Vec<PathBuf>, String> {
    if let Some(entries) = value.as_array() {
        return Ok(entries.iter().map(paths).collect::<Result<Vec<_>, _>>()?.concat());
    }
    let list = text(value)?;
    if !list.contains(',') || PathBuf::from(&list).exists() {
        return Ok(vec![path(value)?]);
    }
    list.split(',').map(|item| path(&item.trim().into())).collect()
}

/// Parses a list: an array, comma-separated strings, or both.
pub fn texts(value: &Value) -> Result<Vec<String>, String> {
    let Some(entries) = value.as_array() else {
        let list = text(value)?;
        let items = list.split(',').map(str::trim).filter(|item| !item.is_empty());
        return Ok(items.map(ToOwned::to_owned).collect());
    };
    let lists = entries.iter().map(texts).collect::<Result<Vec<_>, _>>()?;
    // `--allow-clusters "$UNSET"` must not mean "allow all".
    if lists.iter().any(Vec::is_empty) {
        return Err("the list has an empty entry".to_owned());
    }
    Ok(lists.concat())
}

/// Parses a non-negative integer.
pub fn number(value: &Value) -> Result<u64, String> {
    literal(value).parse().map_err(|_| format!("{} is not a non-negative integer", shown(value)))
}

/// Parses a boolean.
pub fn boolean(value: &Value) -> Result<bool, String> {
    match literal(value).to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err(format!("{} is not a boolean; use true or false", shown(value))),
    }
}

/// Quotes a value for an error message: short, and on one line.
pub fn shown(value: &Value) -> String {
    let line: String = value.to_string().chars().take(60).collect();
    line.replace('\n', " ")
}

#[cfg(test)]
mod tests {
    use toml::Value;

    use super::bytes;

    #[test]
    fn byte_counts_are_read_with_and_without_units() {
        let read = |text: &str| bytes(&Value::String(text.to_owned())).ok();
        assert_eq!(read("0"), Some(0));
        assert_eq!(read("500GB"), Some(500_000_000_000));
        assert_eq!(read("1.5 GiB"), Some(3 << 29));
        assert_eq!(read("2TiB"), Some(2 << 40));
        for wrong in ["", "GB", "-1", "1.2345GB", "1XB", "99999999999PiB", "1.GB"] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
