//! Reduces a PDF page to the operators that place text.
//!
//! `pdf-extract` panics on some colour spaces, parses images as content, ignores annotations and
//! the quote operators, and confuses the fonts of a form with those of its page. A simplified page
//! has none of these.

use std::io::{self, Read as _};

use flate2::bufread::ZlibDecoder;
use pdf_extract::content::{Content, Operation};
use pdf_extract::{Dictionary, Document, Object, ObjectId, Stream};
use protocol_federation::text::SkipReason;

use super::attempt;
use crate::formats::Budget;

/// The most forms inside one another, and the most ancestors of a page.
const DEPTH_MAX: usize = 16;

/// The content of one page with its forms. Parsed operators need far more memory than their text.
const PAGE_BYTES_MAX: u64 = 16 << 20;

pub(super) struct Simplifier<'a> {
    /// Whether some content could not be decoded.
    pub(super) is_damaged: bool,
    document: &'a Document,
    budget: &'a Budget,
    /// The simplified pages name each font by its index here.
    fonts: Vec<&'a Object>,
    operations: Vec<Operation>,
    page_bytes: u64,
}

impl<'a> Simplifier<'a> {
    pub(super) fn new(document: &'a Document, budget: &'a Budget) -> Self {
        Self {
            is_damaged: false,
            document,
            budget,
            fonts: Vec::new(),
            operations: Vec::new(),
            page_bytes: 0,
        }
    }

    pub(super) fn into_fonts(self) -> Dictionary {
        self.fonts
            .into_iter()
            .enumerate()
            .map(|(at, font)| (format!("F{at}"), font.clone()))
            .collect()
    }

    /// Returns the simplified content of a page. Its only stroke operator marks its end.
    pub(super) fn page(&mut self, id: ObjectId) -> Result<Vec<u8>, SkipReason> {
        self.page_bytes = 0;
        let document = self.document;
        let page = document.get_object(id).ok();
        let resources = std::iter::successors(page, |node| self.get(Some(*node), b"Parent"))
            .take(DEPTH_MAX)
            .find_map(|node| self.get(Some(node), b"Resources"));
        let mut content = Vec::new();
        for id in document.get_page_contents(id) {
            match document.get_object(id).and_then(Object::as_stream) {
                Ok(stream) => content.extend(self.expand(stream)?),
                Err(_) => self.is_damaged = true,
            }
            content.push(b'\n');
        }
        self.add_content(&content, resources, 0)?;
        // The appearance of an annotation shows, for example, the value of a form field.
        for annotation in self.array(page, b"Annots") {
            let appearance = self.get(self.get(Some(annotation), b"AP"), b"N");
            if appearance.is_some()
                && let [x, y, ..] = self.array(Some(annotation), b"Rect")
            {
                let identity = [1, 0, 0, 1].map(Object::Integer);
                self.emit("q", &[]);
                self.transform(&[identity.as_slice(), &[x.clone(), y.clone()]].concat());
                self.add_form(appearance, resources, 0)?;
                self.emit("Q", &[]);
            }
        }
        let operations = std::mem::take(&mut self.operations);
        let mut simplified = Content { operations }.encode().map_err(|_| SkipReason::Damaged)?;
        simplified.extend_from_slice(b"\nS\n");
        Ok(simplified)
    }

    /// Returns an entry of a dictionary or stream, following references.
    fn get(&self, object: Option<&'a Object>, key: &[u8]) -> Option<&'a Object> {
        let (_, object) = self.document.dereference(object?).ok()?;
        let entries =
            object.as_stream().map(|stream| &stream.dict).ok().or(object.as_dict().ok())?;
        entries.get_deref(key, self.document).ok()
    }

    fn array(&self, object: Option<&'a Object>, key: &[u8]) -> &'a [Object] {
        if let Some(Object::Array(items)) = self.get(object, key) { items } else { &[] }
    }

    fn expand(&mut self, stream: &Stream) -> Result<Vec<u8>, SkipReason> {
        // The library inflates without a limit, so measure a stream that could be a bomb first.
        // Deflate expands at most about 1,000 times.
        if stream.content.len() as u64 > PAGE_BYTES_MAX / 1000 {
            let mut inflated = ZlibDecoder::new(stream.content.as_slice()).take(PAGE_BYTES_MAX + 1);
            if io::copy(&mut inflated, &mut io::sink()).is_ok_and(|bytes| bytes > PAGE_BYTES_MAX) {
                return Err(SkipReason::TooLarge);
            }
        }
        let content = attempt(|| stream.get_plain_content().ok());
        self.is_damaged |= content.is_none();
        let content = content.unwrap_or_default();
        self.budget.spend(content.len() as u64)?;
        self.page_bytes += content.len() as u64;
        if self.page_bytes > PAGE_BYTES_MAX { Err(SkipReason::TooLarge) } else { Ok(content) }
    }

    /// Returns the operators of a content stream, up to the first that is malformed.
    fn decode(&mut self, content: &[u8]) -> Vec<Operation> {
        let decoded = attempt(|| Content::decode_strict(content).ok()).or_else(|| {
            // The library also stops at a comment that is followed by white space.
            let lines = content.split_inclusive(|byte| matches!(byte, b'\r' | b'\n'));
            let code = lines.filter(|line| !line.trim_ascii_start().starts_with(b"%"));
            let code: Vec<u8> = code.flatten().copied().collect();
            attempt(|| Content::decode_strict(&code).ok()).or_else(|| {
                self.is_damaged = true;
                attempt(|| Content::decode(&code).ok())
            })
        });
        decoded.map(|content| content.operations).unwrap_or_default()
    }

    fn emit(&mut self, operator: &str, operands: &[Object]) {
        self.operations.push(Operation::new(operator, operands.to_vec()));
    }

    fn transform(&mut self, matrix: &[Object]) {
        if matrix.len() == 6 && matrix.iter().all(|number| number.as_float().is_ok()) {
            self.emit("cm", matrix);
        }
    }

    fn add_form(
        &mut self,
        form: Option<&'a Object>,
        inherited: Option<&'a Object>,
        depth: usize,
    ) -> Result<(), SkipReason> {
        let Some(Object::Stream(stream)) = form else { return Ok(()) };
        if matches!(self.get(form, b"Subtype"), Some(Object::Name(name)) if name == b"Image") {
            return Ok(());
        }
        if depth == DEPTH_MAX {
            self.is_damaged = true;
            return Ok(());
        }
        let content = self.expand(stream)?;
        let matrix = self.array(form, b"Matrix");
        let resources = self.get(form, b"Resources").or(inherited);
        self.emit("q", &[]);
        self.transform(matrix);
        self.add_content(&content, resources, depth + 1)?;
        self.emit("Q", &[]);
        Ok(())
    }

    /// Adds the text operators of a content stream, and then restores the graphics state.
    fn add_content(
        &mut self,
        content: &[u8],
        resources: Option<&'a Object>,
        depth: usize,
    ) -> Result<(), SkipReason> {
        let mut saved_states = 1_usize;
        self.emit("q", &[]);
        for operation in self.decode(content) {
            match (operation.operator.as_str(), operation.operands.as_slice()) {
                ("q", _) => {
                    saved_states += 1;
                    self.emit("q", &[]);
                }
                ("Q", _) if saved_states > 1 => {
                    saved_states -= 1;
                    self.emit("Q", &[]);
                }
                ("cm", matrix) => self.transform(matrix),
                ("Tf", [Object::Name(name), size]) => {
                    match self.get(self.get(resources, b"Font"), name) {
                        Some(font) => self.select_font(font, size),
                        None => self.is_damaged = true,
                    }
                }
                ("Do", [Object::Name(name)]) => {
                    let form = self.get(self.get(resources, b"XObject"), name);
                    self.add_form(form, resources, depth)?;
                }
                ("'" | "\"", [spacings @ .., text]) => {
                    for (operator, spacing) in ["Tw", "Tc"].into_iter().zip(spacings.chunks(1)) {
                        self.emit(operator, spacing);
                    }
                    self.emit("T*", &[]);
                    self.emit("Tj", std::slice::from_ref(text));
                }
                ("BT" | "ET" | "T*" | "Tm" | "Td" | "TD", _)
                | ("Tj" | "TJ" | "Tc" | "Tw" | "Tz" | "TL" | "Ts", [_]) => {
                    self.operations.push(operation)
                }
                _ => {}
            }
        }
        for _ in 0..saved_states {
            self.emit("Q", &[]);
        }
        Ok(())
    }

    fn select_font(&mut self, font: &'a Object, size: &Object) {
        let known = self.fonts.iter().rposition(|known| std::ptr::eq(*known, font));
        let index = known.unwrap_or_else(|| {
            self.fonts.push(font);
            self.fonts.len() - 1
        });
        self.emit("Tf", &[Object::Name(format!("F{index}").into_bytes()), size.clone()]);
    }
}
