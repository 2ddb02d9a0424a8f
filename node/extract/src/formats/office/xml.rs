//! Streams XML to a visitor. Names lose their namespace prefixes, and the entities that a document
//! declares are never expanded.

use std::io::BufRead;

use protocol_federation::text::SkipReason;
use quick_xml::Reader;
use quick_xml::escape::{resolve_xml_entity, unescape};
use quick_xml::events::attributes::Attribute;
use quick_xml::events::{BytesStart, Event};

use crate::formats::Output;

const DEPTH_MAX: usize = 512;

#[derive(Clone, Copy)]
pub(super) enum Item<'a> {
    Open(&'a [u8], &'a BytesStart<'a>),
    Close(&'a [u8]),
    /// A piece of character data. An element's text can arrive in several pieces.
    Text(&'a str),
}

pub(super) enum Flow {
    Continue,
    /// Skips the element that was just opened, including its end.
    Skip,
    Stop,
}

impl Flow {
    pub(super) fn until_full(output: &Output) -> Self {
        if output.is_full() { Self::Stop } else { Self::Continue }
    }
}

pub(super) fn walk(
    source: &mut dyn BufRead,
    visit: &mut dyn FnMut(Item<'_>) -> Flow,
) -> Result<(), SkipReason> {
    let mut reader = Reader::from_reader(source);
    reader.config_mut().expand_empty_elements = true;
    reader.config_mut().allow_dangling_amp = true;
    let mut buffer = Vec::new();
    let mut depth = 0_usize;
    let mut skipped_depth: Option<usize> = None;
    loop {
        buffer.clear();
        let event = reader.read_event_into(&mut buffer).map_err(|_| SkipReason::Damaged)?;
        if matches!(event, Event::Start(_)) {
            depth += 1;
        } else if matches!(event, Event::End(_)) {
            depth = depth.saturating_sub(1);
        } else if matches!(event, Event::Eof) {
            return if depth == 0 { Ok(()) } else { Err(SkipReason::Damaged) };
        }
        if depth > DEPTH_MAX {
            return Err(SkipReason::TooLarge);
        }
        if skipped_depth.is_some() {
            skipped_depth = skipped_depth.filter(|skipped| depth >= *skipped);
            continue;
        }
        match dispatch(&event, visit) {
            Flow::Continue => {}
            Flow::Skip => skipped_depth = Some(depth),
            Flow::Stop => return Ok(()),
        }
    }
}

fn dispatch(event: &Event<'_>, visit: &mut dyn FnMut(Item<'_>) -> Flow) -> Flow {
    match event {
        Event::Start(tag) => visit(Item::Open(tag.local_name().into_inner(), tag)),
        Event::End(tag) => visit(Item::Close(tag.local_name().into_inner())),
        Event::Text(text) => visit(Item::Text(&String::from_utf8_lossy(text))),
        Event::CData(text) => visit(Item::Text(&String::from_utf8_lossy(text))),
        Event::GeneralRef(entity) => match entity.resolve_char_ref() {
            Ok(Some(character)) => visit(Item::Text(character.encode_utf8(&mut [0; 4]))),
            Ok(None) | Err(_) => visit(Item::Text(
                resolve_xml_entity(&String::from_utf8_lossy(entity)).unwrap_or(" "),
            )),
        },
        Event::Empty(_)
        | Event::Comment(_)
        | Event::Decl(_)
        | Event::PI(_)
        | Event::DocType(_)
        | Event::Eof => Flow::Continue,
    }
}

/// Returns an attribute's value, which is empty if it is missing. A name such as `:id` matches
/// that name with any prefix.
pub(super) fn attribute(tag: &BytesStart<'_>, name: &str) -> String {
    let is_wanted = |found: &Attribute<'_>| {
        let key = found.key.into_inner();
        key == name.as_bytes() || (name.starts_with(':') && key.ends_with(name.as_bytes()))
    };
    let mut attributes = tag.attributes();
    attributes.with_checks(false);
    let Some(found) = attributes.map_while(Result::ok).find(is_wanted) else {
        return String::new();
    };
    let value = String::from_utf8_lossy(&found.value);
    unescape(&value).unwrap_or_else(|_| value.clone()).into_owned()
}
