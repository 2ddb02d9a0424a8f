//! Reads the fields that precede the file in a browser upload (`multipart/form-data`).
//!
//! The signature library parses the same bytes and checks them against the form's policy, but does
//! not expose every field. This parser accepts only the canonical layout, so the two cannot differ.

use std::collections::BTreeMap;

use crate::limits::S3_FORM_FIELDS_BYTES_MAX;

/// The fields of a form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Form {
    /// Values by lower-case name.
    pub fields: BTreeMap<String, String>,
    /// The name of the uploaded file, without directories.
    pub filename: String,
}

impl Form {
    /// Parses a body up to its `file` field. Returns `None` if it is malformed, repeats a field, or
    /// has more than [`S3_FORM_FIELDS_BYTES_MAX`] bytes before the file.
    #[must_use]
    pub fn parse(body: &[u8], boundary: &str) -> Option<Self> {
        let head = &body[..body.len().min(S3_FORM_FIELDS_BYTES_MAX)];
        // The file's bytes follow the last part that is read, so they need not be text.
        let text = head.utf8_chunks().next()?.valid();
        let delimiter = format!("--{boundary}");
        let mut parts = text.strip_prefix(&delimiter)?.split(&delimiter);
        let mut form = Self::default();
        loop {
            let (headers, value) = parts.next()?.strip_prefix("\r\n")?.split_once("\r\n\r\n")?;
            let (name, filename) = disposition(headers)?;
            if name == "file" {
                form.filename = filename.rsplit(['/', '\\']).next()?.to_owned();
                return Some(form);
            }
            if form.fields.insert(name, value.strip_suffix("\r\n")?.to_owned()).is_some() {
                return None;
            }
        }
    }
}

/// Returns the lower-case field name and the file name from a part's headers.
fn disposition(headers: &str) -> Option<(String, &str)> {
    let mut found = None;
    for line in headers.split("\r\n") {
        let (name, value) = line.split_once(':').filter(|_| !line.contains(['\r', '\n']))?;
        if name.eq_ignore_ascii_case("content-disposition") && found.replace(value).is_some() {
            return None;
        }
    }
    let (name, rest) = found?.trim().strip_prefix("form-data; name=\"")?.split_once('"')?;
    let filename = match rest {
        "" => "",
        _ => rest.strip_prefix("; filename=\"")?.strip_suffix('"')?,
    };
    Some((name.to_ascii_lowercase(), filename))
}

#[cfg(test)]
mod tests {
    use super::Form;

    fn field(name: &str, value: &str) -> String {
        format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    }

    const FILE: &[u8] =
        b"--b\r\ncontent-disposition: form-data; name=\"file\"; filename=\"C:\\a.txt\"\r\n\r\n\xff\r\n";

    #[test]
    fn only_fields_before_the_file_count() {
        let body =
            [field("ACL", "private").as_bytes(), FILE, field("late", "x").as_bytes()].concat();
        let form = Form::parse(&body, "b").unwrap();
        assert_eq!(form.fields, [("acl".to_owned(), "private".to_owned())].into());
        assert_eq!(form.filename, "a.txt");
    }

    #[test]
    fn ambiguous_forms_are_rejected() {
        let nested = field("key", &format!("x{}", field("acl", "public-read")));
        for fields in [field("acl", "a") + &field("Acl", "b"), nested, "preamble\r\n".to_owned()] {
            assert_eq!(Form::parse(&[fields.as_bytes(), FILE].concat(), "b"), None);
        }
        assert_eq!(Form::parse(field("key", "no file").as_bytes(), "b"), None);
    }
}
