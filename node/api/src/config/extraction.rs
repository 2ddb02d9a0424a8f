//! The settings of text extraction.

use std::time::Duration;

use node_parsers::value;
use toml::Value;

/// Parses `ocr` into the form that tesseract takes, such as `eng+deu`.
pub(super) fn languages(value: &Value) -> Result<Option<String>, String> {
    let invalid = || {
        let shown = value::shown(value);
        format!("{shown} is neither off nor a list of tesseract's languages, such as eng+deu")
    };
    if let Ok(is_on) = value::boolean(value) {
        return if is_on { Err(invalid()) } else { Ok(None) };
    }
    let languages = value::texts(value)?.join("+");
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '/'))
    };
    if languages.split('+').all(is_name) { Ok(Some(languages)) } else { Err(invalid()) }
}

/// Parses `extract-timeout`.
pub(super) fn timeout(value: &Value) -> Result<Duration, String> {
    let time = value::duration(value)?;
    if (Duration::from_secs(1)..=Duration::from_secs(120)).contains(&time) {
        Ok(time)
    } else {
        Err(format!("{} is not between 1s and 2m", value::shown(value)))
    }
}
