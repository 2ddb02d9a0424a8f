//! Reads the visible text of an HTML page.

use html5gum::emitters::callback::{CallbackEmitter, CallbackEvent};
use html5gum::{Span, State, Tokenizer};

use super::Output;

/// The elements that may start or end inside a word.
const INLINE: &[&str] = &[
    "a", "abbr", "acronym", "b", "bdi", "bdo", "big", "cite", "code", "data", "dfn", "em", "font",
    "i", "ins", "kbd", "mark", "nobr", "rb", "rp", "rt", "ruby", "s", "samp", "small", "span",
    "strike", "strong", "sub", "sup", "time", "tt", "u", "var", "wbr",
];

/// An instruction from the event handler to the tokenizer.
enum Control {
    Enter(State),
    Stop,
}

pub(super) fn read(html: &str, output: &mut Output) {
    let mut tag: Vec<u8> = Vec::new();
    let mut is_hidden = false;
    let handle = |event: CallbackEvent<'_>, _: Span<()>| -> Option<Control> {
        match event {
            CallbackEvent::OpenStartTag { name } => {
                name.clone_into(&mut tag);
                is_hidden = false;
                separate(name, output);
            }
            CallbackEvent::CloseStartTag { self_closing: false } => {
                let state = match tag.as_slice() {
                    b"title" | b"textarea" => return Some(Control::Enter(State::RcData)),
                    b"script" => State::ScriptData,
                    b"style" | b"iframe" => State::RawText,
                    // Pronunciation guides would split the words that they annotate.
                    b"rt" | b"rp" => State::Data,
                    _ => return None,
                };
                is_hidden = true;
                return Some(Control::Enter(state));
            }
            CallbackEvent::EndTag { name } => {
                is_hidden = false;
                separate(name, output);
            }
            CallbackEvent::String { value } if !is_hidden => {
                output.push_collapsed(&String::from_utf8_lossy(value));
            }
            CallbackEvent::String { .. }
            | CallbackEvent::CloseStartTag { .. }
            | CallbackEvent::AttributeName { .. }
            | CallbackEvent::AttributeValue { .. }
            | CallbackEvent::Comment { .. }
            | CallbackEvent::Doctype { .. }
            | CallbackEvent::ProcessingInstruction { .. }
            | CallbackEvent::Error(_) => {}
        }
        output.is_full().then_some(Control::Stop)
    };
    let emitter: CallbackEmitter<_, Control, ()> = CallbackEmitter::new(handle);
    let mut tokenizer = Tokenizer::new_with_emitter(html, emitter);
    while let Some(Ok(Control::Enter(state))) = tokenizer.next() {
        tokenizer.set_state(state);
    }
}

fn separate(tag: &[u8], output: &mut Output) {
    if !INLINE.iter().any(|inline| inline.as_bytes() == tag) {
        output.separate(if matches!(tag, b"td" | b"th") { '\t' } else { '\n' });
    }
}
