//! The index schema, and the conversion of objects and catalog entries to tantivy documents.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::{ClusterId, Fault, Kind};
use protocol_federation::catalog::{Entry, EntryId};
use protocol_federation::search::part_term;
use serde::{Deserialize, Serialize};
use tantivy::TantivyDocument;
use tantivy::schema::{
    FAST, Field, INDEXED, IndexRecordOption, STORED, Schema, SchemaBuilder, TextFieldIndexing,
    TextOptions, Value,
};

use super::dates::DateFields;
use super::paths::path_term;
use super::words::{PARTS_TOKENIZER, WORDS_TOKENIZER, Words, has_compound};

/// Separates the parts of a term. It occurs in no name and sorts first, so ids sort like their
/// names.
pub(super) const SEPARATOR: char = '\0';
/// The character after [`SEPARATOR`], used as an upper bound.
const AFTER_SEPARATOR: char = '\u{1}';

/// A document's unique key. Local objects sort by bucket and key. Catalog entries, which are in a
/// separate index, sort by cluster and sequence number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id(String);

impl Id {
    /// Returns the id of an object.
    #[must_use]
    pub fn of(bucket: &str, key: &str) -> Self {
        Self(format!("{bucket}{SEPARATOR}{key}"))
    }

    /// Returns the id of an entry of another cluster's catalog.
    #[must_use]
    pub fn listed(cluster: ClusterId, sequence: u64, entry: &EntryId) -> Self {
        let (halves, _) = entry.0.as_chunks();
        let (high, low) = (u128::from_be_bytes(halves[0]), u128::from_be_bytes(halves[1]));
        Self(format!("{cluster}{SEPARATOR}{sequence:016x}{SEPARATOR}{high:032x}{low:032x}"))
    }

    /// Returns bounds that enclose the ids of all of a cluster's entries.
    #[must_use]
    pub fn range_of(cluster: ClusterId) -> (Self, Self) {
        (Self(format!("{cluster}{SEPARATOR}")), Self(format!("{cluster}{AFTER_SEPARATOR}")))
    }

    /// Returns the sequence number and entry id of an id made by [`Self::listed`].
    #[must_use]
    pub fn entry(&self) -> Option<(u64, EntryId)> {
        let (_, rest) = self.0.split_once(SEPARATOR)?;
        let (sequence, digits) = rest.split_once(SEPARATOR)?;
        let mut entry = [0; 32];
        hex::decode_to_slice(digits, &mut entry).ok()?;
        Some((u64::from_str_radix(sequence, 16).ok()?, EntryId(entry)))
    }

    pub(super) fn from_term(term: &[u8]) -> Option<Self> {
        String::from_utf8(term.to_vec()).ok().map(Self)
    }

    /// Returns bucket and key.
    #[must_use]
    pub fn parts(&self) -> (&str, &str) {
        self.0.split_once(SEPARATOR).unwrap_or((&self.0, ""))
    }

    pub(super) fn stable_hash(&self) -> u64 {
        stable_hash(&self.0)
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

/// Returns a hash (FNV-1a) that is the same on every peer and in every build.
pub(super) fn stable_hash(text: &str) -> u64 {
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    text.bytes().fold(0xcbf2_9ce4_8422_2325, mix)
}

/// The stored form of a local object or a catalog entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    /// The cluster and entry id of a catalog entry, or `None` for a local object.
    pub listed: Option<(ClusterId, EntryId)>,
    pub bucket: String,
    pub key: String,
    /// The user who wrote the object.
    pub owner: String,
    /// The root CID of the content.
    pub cid: String,
    /// Content length in bytes.
    pub size: u64,
    /// Media type.
    pub content_type: String,
    /// Tag names and values.
    pub tags: BTreeMap<String, String>,
    /// When the file was saved, in milliseconds since the Unix epoch. A local move keeps it.
    pub modified_ms: u64,
    /// The object's version, or a catalog entry's sequence number.
    pub version: u64,
    /// Whether the object is published to other clusters.
    pub public: bool,
}

impl Document {
    /// Converts an entry of another cluster's catalog, without validating it.
    #[must_use]
    pub fn listed(cluster: ClusterId, id: EntryId, entry: Entry) -> Self {
        Self {
            listed: Some((cluster, id)),
            bucket: entry.bucket.into(),
            key: entry.key.into(),
            owner: String::new(),
            cid: entry.root.to_string(),
            size: entry.size,
            content_type: entry.content_type.into(),
            tags: entry.tags.into(),
            modified_ms: entry.modified.as_unix_millis(),
            version: entry.sequence,
            public: true,
        }
    }

    /// Returns the document's key in the index.
    #[must_use]
    pub fn id(&self) -> Id {
        match &self.listed {
            Some((cluster, entry)) => Id::listed(*cluster, self.version, entry),
            None => Id::of(&self.bucket, &self.key),
        }
    }
}

/// The fields that queries match against.
#[derive(Clone, Copy, Debug)]
pub(super) struct SearchFields {
    /// Words of bucket and key.
    pub(super) name: Field,
    /// Words of tags and content type.
    pub(super) words: Field,
    /// Word parts of the texts in `name` that contain a compound word.
    pub(super) name_parts: Field,
    /// Word parts of the texts in `words` that contain a compound word.
    pub(super) word_parts: Field,
    pub(super) tag: Field,
    pub(super) content_type: Field,
    pub(super) bucket: Field,
    pub(super) size: Field,
}

/// The schema and its fields. Changing them requires a new [`LAYOUT`].
#[derive(Clone, Debug)]
pub(super) struct Fields {
    pub(super) schema: Schema,
    pub(super) id: Field,
    pub(super) all: SearchFields,
    /// A copy of the searchable fields for public local objects only, so that the timing of a
    /// non-member's search does not reveal words in private objects.
    pub(super) published: SearchFields,
    pub(super) owner: Field,
    pub(super) cluster: Field,
    pub(super) cid: Field,
    pub(super) public: Field,
    pub(super) modified: Field,
    pub(super) dates: DateFields,
    version: Field,
    stored: Field,
}

/// Name of the modification time field, which affects ranking.
pub(super) const MODIFIED: &str = "modified";
/// Name of the version field, which shows whether a document is out of date.
pub(super) const VERSION: &str = "version";

/// Version of the schema, tokenizers and files. It names the directory of the index.
pub(super) const LAYOUT: u32 = 8;
/// The layout without dates taken.
pub(super) const UNDATED_LAYOUT: u32 = 7;
/// The layout without word parts and metadata checksums. It stores documents in the same JSON.
pub(super) const PREVIOUS_LAYOUT: u32 = 6;

/// Returns the options of a field that is only matched whole. Such a field does not affect ranking,
/// so it has no length norm, which would cost a byte for every document.
pub(super) fn keyword() -> TextOptions {
    let indexing = TextFieldIndexing::default().set_tokenizer("raw").set_fieldnorms(false);
    TextOptions::default().set_indexing_options(indexing)
}

fn add_text(doc: &mut TantivyDocument, whole: Field, parts: Field, text: &str) {
    doc.add_text(whole, text);
    if has_compound(text) {
        doc.add_text(parts, text);
    }
}

impl SearchFields {
    fn add(&self, doc: &mut TantivyDocument, document: &Document) {
        // Separate values, so that no phrase spans the key and the bucket.
        add_text(doc, self.name, self.name_parts, &document.key);
        add_text(doc, self.name, self.name_parts, &document.bucket);
        for (name, value) in &document.tags {
            add_text(doc, self.words, self.word_parts, name);
            add_text(doc, self.words, self.word_parts, value);
            doc.add_text(self.tag, tag_term(name, None));
            doc.add_text(self.tag, tag_term(name, Some(value)));
        }
        let content_type = type_of(&document.content_type);
        add_text(doc, self.words, self.word_parts, &content_type);
        if let Some((major, _)) = content_type.split_once('/') {
            doc.add_text(self.content_type, major);
        }
        doc.add_text(self.content_type, &content_type);
        doc.add_text(self.bucket, &document.bucket);
        doc.add_u64(self.size, document.size);
    }
}

impl Fields {
    pub(super) fn new() -> Self {
        Self::added_to(Schema::builder())
    }

    /// Completes a schema that may already have other fields.
    pub(super) fn added_to(mut schema: SchemaBuilder) -> Self {
        let indexing = TextFieldIndexing::default()
            .set_tokenizer(WORDS_TOKENIZER)
            .set_index_option(IndexRecordOption::WithFreqsAndPositions);
        let parts = indexing.clone().set_tokenizer(PARTS_TOKENIZER).set_fieldnorms(false);
        let parts = TextOptions::default().set_indexing_options(parts);
        let text = TextOptions::default().set_indexing_options(indexing);
        let mut searched = |of: &str| SearchFields {
            name: schema.add_text_field(&format!("{of}name"), text.clone()),
            words: schema.add_text_field(&format!("{of}words"), text.clone()),
            name_parts: schema.add_text_field(&format!("{of}name_parts"), parts.clone()),
            word_parts: schema.add_text_field(&format!("{of}word_parts"), parts.clone()),
            tag: schema.add_text_field(&format!("{of}tag"), keyword()),
            content_type: schema.add_text_field(&format!("{of}content_type"), keyword()),
            bucket: schema.add_text_field(&format!("{of}bucket"), keyword()),
            size: schema.add_u64_field(&format!("{of}size"), INDEXED | FAST),
        };
        let all = searched("");
        let published = searched("published_");
        Self {
            all,
            published,
            id: schema.add_text_field("id", keyword()),
            owner: schema.add_text_field("owner", keyword()),
            cluster: schema.add_text_field("cluster", keyword()),
            cid: schema.add_text_field("cid", keyword()),
            public: schema.add_bool_field("public", INDEXED),
            modified: schema.add_u64_field(MODIFIED, FAST),
            version: schema.add_u64_field(VERSION, FAST),
            stored: schema.add_bytes_field("kept", STORED),
            dates: DateFields::added_to(&mut schema),
            schema: schema.build(),
        }
    }

    /// Converts a document to its indexed form.
    pub(super) fn document(&self, document: &Document) -> Result<TantivyDocument, Fault> {
        let mut doc = TantivyDocument::new();
        doc.add_text(self.id, document.id().as_str());
        self.all.add(&mut doc, document);
        if document.public && document.listed.is_none() {
            self.published.add(&mut doc, document);
        }
        if !document.owner.is_empty() {
            doc.add_text(self.owner, &document.owner);
        }
        if let Some((cluster, _)) = &document.listed {
            doc.add_text(self.cluster, cluster.to_string());
            let path = format!("{}/{}", document.bucket, document.key);
            doc.add_text(self.cluster, path_term(*cluster, &path));
        }
        doc.add_text(self.cid, &document.cid);
        doc.add_bool(self.public, document.public);
        doc.add_u64(self.modified, document.modified_ms);
        doc.add_u64(self.version, document.version);
        let json = serde_json::to_vec(document)
            .map_err(|error| Fault::new(Kind::Internal, error.to_string()))?;
        doc.add_bytes(self.stored, &json);
        // The writer queues up to 10,000 documents.
        doc.shrink_to_fit();
        Ok(doc)
    }

    /// Decodes the stored document.
    pub(super) fn stored_document(doc: &TantivyDocument) -> Result<Document, Fault> {
        // The only stored field. Its number differs between layouts.
        let bytes = doc.field_values().find_map(|(_, value)| value.as_bytes());
        let corrupt = |why: String| {
            Fault::new(Kind::Corrupt, format!("corrupt document in the search index: {why}"))
        };
        let bytes = bytes.ok_or_else(|| corrupt("the stored field is missing".to_owned()))?;
        serde_json::from_slice(bytes).map_err(|error| corrupt(error.to_string()))
    }
}

/// Returns the term for a tag name, or for a name and value.
pub(super) fn tag_term(name: &str, value: Option<&str>) -> String {
    match value {
        Some(value) => format!("{name}{SEPARATOR}{value}"),
        None => name.to_owned(),
    }
}

/// Returns a content type without its parameters.
fn type_of(text: &str) -> String {
    text.split(';').next().unwrap_or(text).trim().to_ascii_lowercase()
}

impl Words {
    /// Returns the terms that a catalog summary lists for an entry. Whole words come first, so the
    /// limit on terms per name drops parts before it drops words.
    pub fn summary_terms(&mut self, entry: &Entry) -> (Vec<String>, Vec<String>) {
        map_texts(entry, |texts| {
            let mut terms: Vec<String> = texts.iter().flat_map(|text| self.of(text)).collect();
            let mut seen: BTreeSet<String> = terms.iter().cloned().collect();
            let compounds = texts.iter().filter(|text| has_compound(text));
            // Reverse the parts, because the file name is more distinctive than its folders.
            let parts = compounds.flat_map(|text| self.part_tokens(text).into_iter().rev());
            let parts = parts.filter(|part| seen.insert(part.text.clone()));
            terms.extend(parts.map(|part| part_term(&part.text)));
            terms
        })
    }
}

/// Maps the texts of an entry's name, then those of its tags and content type.
fn map_texts<T>(entry: &Entry, mut map: impl FnMut(&[&str]) -> T) -> (T, T) {
    let content_type = type_of(entry.content_type.as_str());
    let tags = entry.tags.as_map().iter().flat_map(|(name, value)| [&name[..], &value[..]]);
    let rest: Vec<&str> = tags.chain([&content_type[..]]).collect();
    (map(&[entry.key.as_str(), entry.bucket.as_str()]), map(&rest))
}
