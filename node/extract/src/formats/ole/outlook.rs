//! Reads Outlook's msg files, as specified in MS-OXMSG. Each text property is a stream, and each
//! recipient and attachment is a folder of such streams.

use encoding_rs::Encoding;
use protocol_federation::text::SkipReason;
use time::OffsetDateTime;

use super::{Streams, array, slice, u32_at, utf16};
use crate::formats::{Budget, Output, charset, html, mail, rtf};

/// The stream of the properties that have a fixed size.
pub(super) const PROPERTIES: &str = "__properties_version1.0";
const SENT_TIME: usize = 0x0039_0040;
const MESSAGE_CODE_PAGE: usize = 0x3ffd_0003;
const INTERNET_CODE_PAGE: usize = 0x3fde_0003;

/// The ids of text properties, each with its alternatives.
const SENDER_NAME: &[&str] = &["0C1A", "0042"];
const SENDER_ADDRESS: &[&str] = &["5D01", "0C1F", "0065"];
const RECIPIENT_NAME: &[&str] = &["3001"];
const RECIPIENT_ADDRESS: &[&str] = &["39FE", "3003"];
const SUBJECT: &[&str] = &["0037"];
const PLAIN_BODY: &[&str] = &["1000"];
const HTML_BODY: &[&str] = &["1013"];
const FILE_NAME: &[&str] = &["3707", "3704"];

const RTF_BODY: &str = "__substg1.0_10090102";
const ATTACHED_FILE: &str = "__substg1.0_37010102";
const ATTACHED_MESSAGE: &str = "__substg1.0_3701000D";

/// Windows counts time in units of 100 ns from the year 1601.
const TICKS_PER_SECOND: i64 = 10_000_000;
const SECONDS_BEFORE_1970: i64 = 11_644_473_600;

/// The initial content and the size of the window of compressed RTF, from MS-OXRTFCP.
const RTF_DICTIONARY: &[u8; 207] = b"{\\rtf1\\ansi\\mac\\deff0\\deftab720{\\fonttbl;}{\\f0\\fnil \
    \\froman \\fswiss \\fmodern \\fscript \\fdecor MS Sans SerifSymbolArialTimes New RomanCourier\
    {\\colortbl\\red0\\green0\\blue0\r\n\\par \\pard\\plain\\f0\\fs20\\b\\i\\u\\tab\\tx";
const RTF_WINDOW_BYTES: usize = 4096;

pub(super) fn read(
    streams: &mut Streams<'_>,
    folder: &str,
    depth: usize,
    output: &mut Output,
) -> Result<(), SkipReason> {
    if depth >= mail::DEPTH_MAX {
        output.mark_truncated();
        return Ok(());
    }
    let properties = streams.read(&format!("{folder}/{PROPERTIES}"))?;
    // The header's length varies, so the entries are counted from the end.
    let property = |tag: usize| properties.rchunks(16).find(|entry| u32_at(entry, 0) == Ok(tag));
    let code_page = [MESSAGE_CODE_PAGE, INTERNET_CODE_PAGE]
        .into_iter()
        .find_map(|tag| charset::code_page(u32_at(property(tag)?, 8).ok()?));
    let entries = streams.file.read_storage(folder).map_err(|_| SkipReason::Damaged)?;
    let children: Vec<String> = entries.map(|entry| entry.name().to_owned()).collect();
    let folders = |prefix: &'static str| {
        let names = children.iter().filter(move |name| name.starts_with(prefix));
        names.map(|name| format!("{folder}/{name}"))
    };
    let mut text = |folder: &str, ids: &[&str]| read_text(streams, folder, ids, code_page);

    push_person(&text(folder, SENDER_NAME)?, &text(folder, SENDER_ADDRESS)?, output);
    for to in folders("__recip") {
        push_person(&text(&to, RECIPIENT_NAME)?, &text(&to, RECIPIENT_ADDRESS)?, output);
    }
    output.push_line(&property(SENT_TIME).and_then(date).unwrap_or_default());
    output.push_line(&text(folder, SUBJECT)?);
    let plain = text(folder, PLAIN_BODY)?;
    let markup = text(folder, HTML_BODY)?;
    output.push_line(&plain);
    if plain.trim().is_empty() && markup.is_empty() {
        let compressed = streams.read(&format!("{folder}/{RTF_BODY}"))?;
        rtf::read(&decompress(&compressed, streams.budget)?, output)?;
    } else if !mail::repeats(&markup, &plain) {
        html::read(&markup, output);
    }
    for attachment in folders("__attach") {
        output.push_line(&read_text(streams, &attachment, FILE_NAME, code_page)?);
        let message = format!("{attachment}/{ATTACHED_MESSAGE}");
        if streams.file.is_storage(&message) {
            read(streams, &message, depth + 1, output)?;
        } else {
            let file = streams.read(&format!("{attachment}/{ATTACHED_FILE}"))?;
            mail::read_attachment(&file, depth + 1, streams.budget, output);
        }
    }
    Ok(())
}

/// Returns the first of the properties that is set. A stream's name ends with its type.
fn read_text(
    streams: &mut Streams<'_>,
    folder: &str,
    ids: &[&str],
    code_page: Option<&'static Encoding>,
) -> Result<String, SkipReason> {
    for id in ids {
        for kind in ["001F", "001E", "0102"] {
            let bytes = streams.read(&format!("{folder}/__substg1.0_{id}{kind}"))?;
            let text = match (kind, code_page) {
                _ if bytes.is_empty() => continue,
                ("001F", _) => utf16(&bytes).into(),
                ("001E", Some(code_page)) => code_page.decode(&bytes).0,
                _ => charset::decode(&bytes),
            };
            return Ok(text.trim_end_matches('\0').to_owned());
        }
    }
    Ok(String::new())
}

/// Leaves out Exchange's internal addresses, such as `/O=FIRM/CN=RECIPIENTS/CN=ANN`.
fn push_person(name: &str, address: &str, output: &mut Output) {
    output.push_line(name);
    if !address.starts_with('/') && !name.contains(address) {
        output.push_line(address);
    }
}

fn date(property: &[u8]) -> Option<String> {
    let seconds = i64::from_le_bytes(array(property, 8).ok()?) / TICKS_PER_SECOND;
    let time = OffsetDateTime::from_unix_timestamp(seconds - SECONDS_BEFORE_1970).ok()?;
    Some(time.date().to_string())
}

/// Each bit of a control byte selects a literal byte or a reference into a circular window.
fn decompress(stream: &[u8], budget: &Budget) -> Result<Vec<u8>, SkipReason> {
    let mut input = stream.iter().skip(16).copied();
    if slice(stream, 8, 4) != Ok(b"LZFu") {
        return Ok(input.collect());
    }
    let mut text = RTF_DICTIONARY.to_vec();
    'stream: while let Some(control) = input.next() {
        for bit in 0..8 {
            let Some(first) = input.next() else { break };
            if control >> bit & 1 == 0 {
                text.push(first);
                continue;
            }
            let reference = u16::from_be_bytes([first, input.next().ok_or(SkipReason::Damaged)?]);
            let distance = text.len().wrapping_sub((reference >> 4).into()) % RTF_WINDOW_BYTES;
            if distance == 0 {
                break 'stream;
            }
            let length = (reference & 0xf) + 2;
            budget.spend(length.into())?;
            for _ in 0..length {
                text.push(text.len().checked_sub(distance).map_or(0, |source| text[source]));
            }
        }
    }
    Ok(text.split_off(RTF_DICTIONARY.len()))
}
