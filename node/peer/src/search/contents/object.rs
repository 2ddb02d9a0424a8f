//! Decides what the content index should hold for an object, from its metadata and the text cache.

use std::collections::BTreeMap;

use node_runtime::env::Env;
use node_services::index::{Progress, Stamp};
use node_services::meta::Freshness;
use protocol_base::{Cid, Fault};
use protocol_federation::text::{Candidate, SkipReason, Text, TextState, Tools, tools_to_reread};
use protocol_metadata::metadata::{ObjectName, ObjectVersion, Source, SourceError, query, s3};

use crate::search::SearchContext;
use crate::texts::TextRequest;

/// Whether the contents of an object version are searchable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextStatus {
    /// Its bucket does not index contents, or it is not the current version.
    Off,
    Pending,
    Indexed {
        is_truncated: bool,
    },
    Skipped(SkipReason),
}

/// The current version of an object.
pub(super) struct CurrentObject {
    pub(super) name: ObjectName,
    /// Its `public` flag includes the visibility of the bucket.
    pub(super) version: ObjectVersion,
    /// The text that it needs, or why it is never read.
    pub(super) source: Result<TextRequest, SkipReason>,
    /// What the local cache held when it was last checked.
    cached: Option<TextState>,
    /// The tools with which the text that an older build found is worth extracting again.
    reread_with: Option<Tools>,
}

impl CurrentObject {
    pub(super) fn new(
        state: &dyn Source,
        name: ObjectName,
        mut version: ObjectVersion,
    ) -> Result<Self, SourceError> {
        let attributes = s3::query::attributes(state, &name.bucket, &name.key, version.version)?;
        let has_customer_key = attributes.sealed_key().is_some();
        version.modified = query::saved_at(state, &name, &version)?;
        version.public = !has_customer_key && query::is_object_public(state, &name, &version)?;
        let mut reread_with = None;
        let source = match &version.content {
            None => Err(SkipReason::NoText),
            Some(_) if has_customer_key => Err(SkipReason::CustomerKey),
            Some(content) => {
                let request = |needs| TextRequest { root: content.root, size: content.size, needs };
                let (key, content_type) = (name.key.as_str(), content.content_type.as_str());
                let candidate = Candidate::of(key, content_type, content.size);
                reread_with = tools_to_reread(key, content_type, candidate);
                match candidate {
                    Candidate::Document => Ok(request(Tools::NONE)),
                    Candidate::Picture => Ok(request(Tools::OCR)),
                    Candidate::Skip(reason) => Err(reason),
                }
            }
        };
        Ok(Self { name, version, source, cached: None, reread_with })
    }

    /// Returns `None` if the object does not exist.
    pub(super) fn read(state: &dyn Source, name: &ObjectName) -> Result<Option<Self>, SourceError> {
        let version = query::object(state, &name.bucket, &name.key)?;
        version.map(|version| Self::new(state, name.clone(), version)).transpose()
    }

    /// Like [`Self::read`], but also `None` if the bucket does not index contents.
    pub(super) fn read_indexed(
        state: &dyn Source,
        name: &ObjectName,
    ) -> Result<Option<Self>, SourceError> {
        if query::indexes_contents(state, &name.bucket)? {
            Self::read(state, name)
        } else {
            Ok(None)
        }
    }

    pub(super) fn root(&self) -> Option<Cid> {
        self.source.as_ref().ok().map(|request| request.root)
    }

    pub(super) fn has_cached_text(&self) -> bool {
        self.cached.is_some_and(|cached| cached.skipped.is_none())
    }

    /// Reads the object's text from the local cache.
    pub(super) async fn text<E: Env>(
        &mut self,
        context: &SearchContext<E>,
    ) -> Result<Option<Text>, Fault> {
        let Some(root) = self.root() else { return Ok(None) };
        let extraction = context.texts.get(root).await?;
        self.cached = extraction.as_ref().map(|extraction| extraction.state());
        Ok(extraction.and_then(|extraction| extraction.outcome.ok()))
    }

    /// Returns the status of the object's text in a cluster that has `tools`.
    pub(super) fn status(&self, mut tools: Tools) -> TextStatus {
        if self.has_cached_text() && self.reread_with.is_none_or(|it| !tools.contains(it)) {
            tools = tools.without(Tools::CURRENT_PARSERS);
        }
        match &self.source {
            Ok(request) => status_of(request.needs, self.cached, tools),
            Err(reason) => TextStatus::Skipped(*reason),
        }
    }

    /// Returns the stamp of an up-to-date document for the object.
    pub(super) fn stamp(&self, tools: Tools) -> Stamp {
        let status = self.status(tools);
        let is_truncated = status == TextStatus::Indexed { is_truncated: true };
        let progress = match status {
            TextStatus::Pending => Progress::Pending,
            TextStatus::Indexed { .. } => Progress::Indexed,
            TextStatus::Off | TextStatus::Skipped(_) => Progress::Skipped,
        };
        let lacked = self.cached.map_or(Tools::NONE, |cached| cached.lacked);
        // In a stamp this bit marks a new text instead, so that the stamps of older builds stay valid.
        let marker = Tools::CURRENT_PARSERS;
        let is_new =
            self.has_cached_text() && self.reread_with.is_some() && !lacked.contains(marker);
        let lacked = if is_new { lacked.union(marker) } else { lacked.without(marker) };
        Stamp {
            version: self.version.version,
            public: self.version.public,
            progress,
            lacked,
            is_truncated,
        }
    }
}

fn status_of(needs: Tools, cached: Option<TextState>, tools: Tools) -> TextStatus {
    match cached {
        None if tools.contains(needs) => TextStatus::Pending,
        None => TextStatus::Skipped(SkipReason::NeedsOcr),
        Some(cached) if cached.can_improve(tools) => TextStatus::Pending,
        Some(cached) => match cached.reason() {
            Some(reason) => TextStatus::Skipped(reason),
            None => TextStatus::Indexed { is_truncated: cached.is_truncated },
        },
    }
}

/// Looks up the objects in the local cache, without reading their texts.
pub(super) async fn check_cache<E: Env>(
    context: &SearchContext<E>,
    objects: &mut [CurrentObject],
) -> Result<(), Fault> {
    let roots: Vec<Cid> = objects.iter().filter_map(CurrentObject::root).collect();
    let states = context.texts.states(&roots).await?;
    let readable = objects.iter_mut().filter(|object| object.source.is_ok());
    readable.zip(states).for_each(|(object, state)| object.cached = state);
    Ok(())
}

/// Returns those of the objects that exist, with their state in the cache.
pub(super) async fn load<E: Env>(
    context: &SearchContext<E>,
    names: Vec<ObjectName>,
) -> Result<BTreeMap<ObjectName, CurrentObject>, Fault> {
    let read = context.meta.read(Freshness::Local, move |state| {
        names.iter().filter_map(|name| CurrentObject::read(state, name).transpose()).collect()
    });
    let mut objects: Vec<CurrentObject> = read.await?;
    check_cache(context, &mut objects).await?;
    Ok(objects.into_iter().map(|object| (object.name.clone(), object)).collect())
}

#[cfg(test)]
mod tests {
    use protocol_federation::text::{SkipReason, TextState, Tools};

    use super::{TextStatus, status_of};

    const INDEXED: TextStatus = TextStatus::Indexed { is_truncated: false };

    #[test]
    fn a_picture_waits_for_ocr_and_keeps_its_text_without_it() {
        let needs_ocr = TextStatus::Skipped(SkipReason::NeedsOcr);
        assert_eq!(status_of(Tools::OCR, None, Tools::PDFTOTEXT), needs_ocr);
        assert_eq!(status_of(Tools::OCR, None, Tools::OCR), TextStatus::Pending);
        assert_eq!(status_of(Tools::OCR, Some(TextState::default()), Tools::NONE), INDEXED);
    }

    #[test]
    fn a_result_becomes_pending_only_with_a_tool_that_it_lacked() {
        for skipped in [None, Some(SkipReason::NoText)] {
            let cached = Some(TextState { skipped, is_truncated: false, lacked: Tools::PDFTOTEXT });
            let settled = skipped.map_or(INDEXED, TextStatus::Skipped);
            assert_eq!(status_of(Tools::NONE, cached, Tools::OCR), settled);
            assert_eq!(status_of(Tools::NONE, cached, Tools::PDFTOTEXT), TextStatus::Pending);
        }
    }
}
