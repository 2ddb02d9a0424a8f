//! Reads docx, xlsx and pptx files by following the relationships between their parts.

use std::collections::{BTreeMap, BTreeSet};

use protocol_federation::text::SkipReason;

use super::cells::Workbook;
use super::package::Package;
use super::xml::{Flow, Item, attribute};
use crate::formats::Output;

const USUAL_MAIN_PARTS: [&str; 3] =
    ["word/document.xml", "xl/workbook.xml", "ppt/presentation.xml"];

/// The kinds of relationship that lead to more text. Slide layouts and masters hold only prompts.
const TEXT_KINDS: &[&str] = &[
    "chart",
    "comments",
    "diagramData",
    "drawing",
    "endnotes",
    "footer",
    "footnotes",
    "header",
    "notesSlide",
];

struct Relationship {
    /// The last segment of the relationship's type.
    kind: String,
    path: String,
}

/// Returns the path of the document, workbook or presentation, if the package has one.
pub(super) fn main_part(package: &Package<'_>) -> Result<Option<String>, SkipReason> {
    let declared = relationships(package, "")?.into_values().find(|to| to.kind == "officeDocument");
    let usual = || USUAL_MAIN_PARTS.into_iter().find(|path| package.has(path)).map(str::to_owned);
    Ok(declared.map(|to| to.path).or_else(usual))
}

pub(super) fn read(
    package: &Package<'_>,
    main: &str,
    output: &mut Output,
) -> Result<(), SkipReason> {
    if !package.has(main) {
        return Err(SkipReason::Damaged);
    }
    // An xlsb workbook has the same relationships, but binary parts.
    if main.ends_with(".bin") {
        return Err(SkipReason::Unsupported);
    }
    let mut reader = PartReader { package, output, visited: BTreeSet::new() };
    let related = relationships(package, main)?;
    let has = |kind: &str| related.values().any(|to| to.kind == kind);
    if has("worksheet") {
        reader.read_sheets(main, &related)
    } else if has("slide") {
        reader.read_slides(main, &related)
    } else {
        reader.read_paragraphs(main)?;
        reader.read_related(main)
    }
}

/// Returns the relationships of a part by their ids.
fn relationships(
    package: &Package<'_>,
    part: &str,
) -> Result<BTreeMap<String, Relationship>, SkipReason> {
    let (folder, name) = part.rsplit_once('/').unwrap_or(("", part));
    let found = package.list(&resolve(folder, &format!("_rels/{name}.rels")), |item| {
        let Item::Open(b"Relationship", tag) = item else { return None };
        let kind = attribute(tag, "Type").rsplit('/').next()?.to_owned();
        let path = resolve(folder, &attribute(tag, "Target"));
        (kind != "hyperlink").then(|| (attribute(tag, "Id"), Relationship { kind, path }))
    })?;
    Ok(found.into_iter().collect())
}

pub(super) fn resolve(folder: &str, target: &str) -> String {
    let base = if target.starts_with('/') { "" } else { folder };
    let mut segments = Vec::new();
    for segment in base.split('/').chain(target.split(['/', '\\'])) {
        match segment {
            "" | "." => {}
            ".." => {
                segments.pop();
            }
            _ => segments.push(segment),
        }
    }
    segments.join("/").to_ascii_lowercase()
}

struct PartReader<'a> {
    package: &'a Package<'a>,
    output: &'a mut Output,
    visited: BTreeSet<String>,
}

impl PartReader<'_> {
    /// Returns whether to read a part. Each is read once, so cycles of relationships end.
    fn enter(&mut self, path: &str) -> bool {
        if !self.package.has(path) {
            self.output.mark_truncated();
            return false;
        }
        !self.output.is_full() && self.visited.insert(path.to_owned())
    }

    fn read_sheets(
        &mut self,
        main: &str,
        related: &BTreeMap<String, Relationship>,
    ) -> Result<(), SkipReason> {
        let mut counts_from_1904 = false;
        let sheets = self.package.list(main, |item| {
            if let Item::Open(b"workbookPr", tag) = item {
                counts_from_1904 |= matches!(attribute(tag, "date1904").as_str(), "1" | "true");
            }
            let Item::Open(b"sheet", tag) = item else { return None };
            Some((attribute(tag, "name"), related.get(&attribute(tag, ":id"))?))
        })?;
        let mut workbook = Workbook::new(counts_from_1904);
        for to in related.values() {
            match to.kind.as_str() {
                "sharedStrings" => workbook.load_strings(self.package, &to.path)?,
                "styles" => workbook.load_styles(self.package, &to.path)?,
                _ => {}
            }
        }
        for (name, sheet) in sheets {
            self.output.push_line(&name);
            if self.enter(&sheet.path) {
                workbook.read_sheet(self.package, &sheet.path, self.output)?;
                self.read_related(&sheet.path)?;
            }
        }
        Ok(())
    }

    fn read_slides(
        &mut self,
        main: &str,
        related: &BTreeMap<String, Relationship>,
    ) -> Result<(), SkipReason> {
        let slides = self.package.list(main, |item| {
            let Item::Open(b"sldId", tag) = item else { return None };
            related.get(&attribute(tag, ":id"))
        })?;
        for slide in slides {
            if self.enter(&slide.path) {
                self.read_paragraphs(&slide.path)?;
                self.read_related(&slide.path)?;
            }
        }
        Ok(())
    }

    /// Reads the notes, comments, headers and drawings of a part.
    fn read_related(&mut self, part: &str) -> Result<(), SkipReason> {
        let mut pending = vec![part.to_owned()];
        while let Some(part) = pending.pop() {
            for to in relationships(self.package, &part)?.into_values() {
                if TEXT_KINDS.contains(&to.kind.as_str()) && self.enter(&to.path) {
                    match self.read_paragraphs(&to.path) {
                        Err(SkipReason::Damaged) => self.output.mark_truncated(),
                        result => result?,
                    }
                    pending.push(to.path);
                }
            }
        }
        Ok(())
    }

    /// Reads WordprocessingML or DrawingML, which name their paragraphs and text alike.
    fn read_paragraphs(&mut self, path: &str) -> Result<(), SkipReason> {
        let output = &mut *self.output;
        let mut is_text = false;
        self.package.walk(path, |item| {
            match item {
                Item::Open(name, _) => {
                    // Comments use `text`, and charts use `v`.
                    is_text = matches!(name, b"t" | b"text" | b"v");
                    match name {
                        // `Fallback` repeats text boxes for older programs, `pPr` lists tab stops,
                        // and `rt` and `rPh` are pronunciation guides.
                        b"del" | b"moveFrom" | b"Fallback" | b"pPr" | b"rt" | b"rPh" => {
                            return Flow::Skip;
                        }
                        b"p" | b"br" | b"cr" => output.separate('\n'),
                        b"tab" | b"ptab" => output.separate('\t'),
                        b"sym" | b"oMath" => output.separate(' '),
                        b"noBreakHyphen" => output.push("-"),
                        _ => {}
                    }
                }
                Item::Close(name) => {
                    is_text = false;
                    if matches!(name, b"p" | b"text" | b"v") {
                        output.separate('\n');
                    }
                }
                Item::Text(text) if is_text => output.push(text),
                Item::Text(_) => {}
            }
            Flow::until_full(output)
        })
    }
}
