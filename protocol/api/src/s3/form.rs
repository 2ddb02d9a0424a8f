//! Reads a browser upload (`multipart/form-data`): first its fields, then its file as a stream.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use bytes::{Buf as _, Bytes};
use memchr::memmem;
use protocol_base::limits::S3_FORM_FIELDS_BYTES_MAX;

use super::{BodyDecoder, Head, Rejection, Result};

/// Longest boundary. RFC 2046 allows 70 bytes, and some clients exceed that.
const BOUNDARY_BYTES_MAX: usize = 256;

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
        let mut head = Bytes::copy_from_slice(&body[..body.len().min(S3_FORM_FIELDS_BYTES_MAX)]);
        FormReader::new(boundary).ok()?.read_fields(&mut head).ok()?
    }

    /// Returns the key of the object, with the file's name in place of `${filename}`.
    ///
    /// # Errors
    /// If the form has no `key` field, or the result would be larger than a form.
    pub fn key(&self) -> Result<String> {
        let key = self.required("key")?;
        if key.matches("${filename}").count() * self.filename.len() > S3_FORM_FIELDS_BYTES_MAX {
            return Err(reject!(KeyTooLongError, "the key is too long with the file's name in it"));
        }
        Ok(key.replace("${filename}", &self.filename))
    }

    pub(super) fn required(&self, name: &str) -> Result<&str> {
        let value = self.fields.get(name).map(String::as_str);
        value.ok_or_else(|| {
            reject!(InvalidArgument, "the form needs a {name} field before its file")
        })
    }
}

#[derive(Debug)]
enum FormState {
    /// Before the first boundary.
    Start,
    Headers,
    Value {
        name: String,
    },
}

/// Reads the fields that precede a form's file. It holds at most [`S3_FORM_FIELDS_BYTES_MAX`] bytes.
#[derive(Debug)]
pub struct FormReader {
    /// CRLF, two dashes and the boundary. Only its first byte is a CR.
    delimiter: Bytes,
    state: FormState,
    pending: Vec<u8>,
    consumed: usize,
    form: Form,
}

impl FormReader {
    /// Returns a reader if the request is a browser upload.
    ///
    /// # Errors
    /// If the form has no valid boundary, or is posted to an object.
    pub fn of_request(head: &Head) -> Result<Option<Self>> {
        let content_type = head.header("content-type").unwrap_or_default();
        let (media_type, _) = content_type.split_once(';').unwrap_or((content_type, ""));
        // For these operations, the header describes an object or an XML body.
        let is_other =
            ["delete", "uploads", "uploadId"].iter().any(|name| head.param(name).is_some());
        let is_form = media_type.trim().eq_ignore_ascii_case("multipart/form-data");
        if head.method != "POST" || is_other || !is_form {
            return Ok(None);
        }
        if head.bucket.is_none() || !head.key.is_empty() {
            return Err(reject!(MethodNotAllowed, "a form must be posted to the URL of a bucket"));
        }
        Self::of_content_type(content_type).map(Some)
    }

    /// Returns a reader for a body of the type `multipart/form-data`.
    ///
    /// # Errors
    /// If `content_type` has no valid boundary.
    pub fn of_content_type(content_type: &str) -> Result<Self> {
        let boundary =
            content_type.split_once(';').and_then(|(_, rest)| parameters(rest)?.remove("boundary"));
        Self::new(boundary.unwrap_or_default())
    }

    fn new(boundary: &str) -> Result<Self> {
        if !(1..=BOUNDARY_BYTES_MAX).contains(&boundary.len()) || boundary.contains(['\r', '\n']) {
            return Err(malformed("its Content-Type has no valid boundary"));
        }
        Ok(Self {
            delimiter: format!("\r\n--{boundary}").into(),
            state: FormState::Start,
            pending: Vec::new(),
            consumed: 0,
            form: Form::default(),
        })
    }

    /// Consumes `input` up to the first byte of the file, and returns the fields once it is there.
    ///
    /// # Errors
    /// If the form is malformed, repeats a field, has no file or has too many bytes before it.
    pub fn read_fields(&mut self, input: &mut Bytes) -> Result<Option<Form>> {
        while !input.is_empty() {
            // Every element of a form ends with a line, except possibly the final boundary.
            let end = memchr::memchr(b'\n', input).map_or(input.len(), |index| index + 1);
            self.consumed += end;
            if self.consumed > S3_FORM_FIELDS_BYTES_MAX {
                return Err(reject!(
                    MaxPostPreDataLengthExceededError,
                    "a form can have at most {S3_FORM_FIELDS_BYTES_MAX} bytes before its file"
                ));
            }
            self.pending.extend_from_slice(&input.split_to(end));
            if self.pending.ends_with(b"\r\n") && self.end_line()? {
                return Ok(Some(core::mem::take(&mut self.form)));
            }
        }
        Ok(None)
    }

    /// Returns whether the line ends the headers of the file.
    fn end_line(&mut self) -> Result<bool> {
        let content = &self.pending[..self.pending.len() - 2];
        let boundary = &self.delimiter[2..];
        self.state = match &self.state {
            FormState::Start if content == boundary => FormState::Headers,
            FormState::Start if content.is_empty() => FormState::Start,
            FormState::Start => return Err(malformed("it does not start with its boundary")),
            FormState::Headers => {
                let Some(headers) = content.strip_suffix(b"\r\n") else { return Ok(false) };
                let (name, filename) = disposition(text(headers)?)
                    .ok_or_else(|| malformed("a part has no valid Content-Disposition"))?;
                if name == "file" {
                    self.form.filename = filename.rsplit(['/', '\\']).take(1).collect();
                    return Ok(true);
                }
                FormState::Value { name }
            }
            FormState::Value { name } => {
                let Some(value) = content.strip_suffix(&self.delimiter[..]) else {
                    return Ok(false);
                };
                if memmem::find(value, boundary).is_some() {
                    return Err(malformed("a field contains the boundary"));
                }
                if self.form.fields.insert(name.clone(), text(value)?.to_owned()).is_some() {
                    return Err(malformed(&format!("field {name:?} appears more than once")));
                }
                FormState::Headers
            }
        };
        self.pending.clear();
        Ok(false)
    }

    /// Returns the error for a body that ends before [`Self::read_fields`] has found the file.
    #[must_use]
    pub fn missing_file() -> Rejection {
        malformed("it has no field named file")
    }

    /// Returns the decoder for the rest of the body. It rejects a file with a size outside `sizes`.
    #[must_use]
    pub fn into_file(self, sizes: RangeInclusive<u64>) -> BodyDecoder {
        BodyDecoder::of_file(self.delimiter, sizes)
    }
}

/// Finds the end of a form's file.
pub(super) struct FileReader {
    delimiter: Bytes,
    /// How much of the delimiter the input has ended with. Those bytes are held back.
    matched: usize,
    /// What follows the delimiter. As in S3, fields after the file have no effect.
    tail: Vec<u8>,
    size: u64,
    sizes: RangeInclusive<u64>,
}

impl FileReader {
    pub(super) const fn new(delimiter: Bytes, sizes: RangeInclusive<u64>) -> Self {
        Self { delimiter, matched: 0, tail: Vec::new(), size: 0, sizes }
    }

    /// Makes progress on a non-empty `input`, and returns content, which may be empty.
    pub(super) fn step(&mut self, input: &mut Bytes) -> Result<Bytes> {
        let rest = &self.delimiter[self.matched..];
        let shared = rest.len().min(input.len());
        let content = if rest.is_empty() {
            if self.tail.len() + input.len() > S3_FORM_FIELDS_BYTES_MAX {
                return Err(malformed("too much data follows its file"));
            }
            self.tail.extend_from_slice(&core::mem::take(input));
            Bytes::new()
        } else if input[..shared] == rest[..shared] {
            input.advance(shared);
            self.matched += shared;
            Bytes::new()
        } else if self.matched > 0 {
            // The held bytes were content. No delimiter starts inside them, since it needs a CR.
            self.delimiter.slice(..core::mem::take(&mut self.matched))
        } else {
            let partial = || {
                memchr::memrchr(b'\r', input).filter(|at| self.delimiter.starts_with(&input[*at..]))
            };
            let end = memmem::find(input, &self.delimiter).or_else(partial).unwrap_or(input.len());
            input.split_to(end)
        };
        self.size += content.len() as u64;
        if self.size > *self.sizes.end() {
            let max = self.sizes.end();
            return Err(reject!(EntityTooLarge, "the form's policy allows at most {max} bytes"));
        }
        Ok(content)
    }

    pub(super) fn finish(self) -> Result<()> {
        let contains = |needle: &[u8]| memmem::find(&self.tail, needle).is_some();
        let is_closed = match self.tail.as_slice() {
            [b'-', b'-', rest @ ..] => rest.is_empty() || rest.starts_with(b"\r\n"),
            [b'\r', b'\n', ..] => contains(&[&self.delimiter[..], b"--"].concat()),
            _ => false,
        };
        if !is_closed {
            return Err(malformed("it does not end with its boundary"));
        }
        if contains(b" name=\"file\"") {
            return Err(malformed("it has more than one file"));
        }
        if self.size < *self.sizes.start() {
            let min = self.sizes.start();
            return Err(reject!(EntityTooSmall, "the form's policy requires at least {min} bytes"));
        }
        Ok(())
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
    let (_, rest) =
        found?.split_once(';').filter(|(kind, _)| kind.trim().eq_ignore_ascii_case("form-data"))?;
    let parameters = parameters(rest)?;
    let filename = parameters.get("filename").copied().unwrap_or_default();
    Some((parameters.get("name")?.to_ascii_lowercase(), filename))
}

/// Parses `a=1; b="2"` into values by lower-case name. Browsers do not escape backslashes, so a
/// quoted value ends at the first quote that precedes a semicolon or the end.
fn parameters(text: &str) -> Option<BTreeMap<String, &str>> {
    let mut rest = text.trim();
    let mut parameters = BTreeMap::new();
    while !rest.is_empty() {
        let (name, value) = rest.split_once('=')?;
        let (value, next) = match value.strip_prefix('"') {
            Some(quoted) => {
                quoted.split_once("\";").or_else(|| Some((quoted.strip_suffix('"')?, "")))?
            }
            None => value.split_once(';').unwrap_or((value, "")),
        };
        if parameters.insert(name.to_ascii_lowercase(), value).is_some() {
            return None;
        }
        rest = next.trim_start();
    }
    Some(parameters)
}

fn text(bytes: &[u8]) -> Result<&str> {
    core::str::from_utf8(bytes).map_err(|_| malformed("a field or its headers are not UTF-8"))
}

fn malformed(reason: &str) -> Rejection {
    reject!(MalformedPOSTRequest, "the form is malformed: {reason}")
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
