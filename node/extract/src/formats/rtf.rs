//! Reads the visible text of a Rich Text Format file.

use std::collections::BTreeMap;

use encoding_rs::{Encoding, MACINTOSH, WINDOWS_1252};
use protocol_federation::text::SkipReason;

use super::{Output, charset};

const DEPTH_MAX: usize = 512;

/// Groups that hold no text of the document, or repeat it for older programs.
const HIDDEN_GROUPS: &[&str] = &[
    "colortbl",
    "fldinst",
    "fonttbl",
    "info",
    "objdata",
    "pict",
    "revtbl",
    "shprslt",
    "sp",
    "stylesheet",
    "tc",
    "xe",
];

/// `\*` marks a group that a reader may skip. Only these hold text.
const OPTIONAL_TEXT_GROUPS: &[&str] = &["annotation", "do", "footnote", "shpinst", "ud"];

/// The prefixes of groups whose text does not continue the words around them.
const ASIDES: &[&str] = &["annotation", "footer", "footnote", "header", "shptxt"];

/// The state that a closing brace restores.
#[derive(Clone, Copy, Default)]
struct Group {
    is_hidden: bool,
    is_deleted: bool,
    is_aside: bool,
    font: Option<u16>,
    /// The number of characters that follow each Unicode character, for older programs.
    fallback_length: Option<u16>,
}

#[derive(Default)]
struct Reader {
    group: Group,
    is_optional: bool,
    code_page: Option<&'static Encoding>,
    fonts: BTreeMap<u16, &'static Encoding>,
    default_font: u16,
    fallback_left: u16,
    /// Text that is not yet decoded, because a character can take several bytes or UTF-16 units.
    bytes: Vec<u8>,
    units: Vec<u16>,
}

pub(super) fn read(mut rest: &[u8], output: &mut Output) -> Result<(), SkipReason> {
    let mut reader = Reader::default();
    let mut outer: Vec<Group> = Vec::new();
    while !output.is_full()
        && let Some(&byte) = rest.split_off_first()
    {
        match byte {
            b'{' if outer.len() == DEPTH_MAX => return Err(SkipReason::TooLarge),
            b'{' => {
                outer.push(reader.group);
                reader.group.is_aside = false;
                reader.is_optional = rest.trim_ascii_start().starts_with(br"\*");
            }
            b'}' => {
                reader.flush(output);
                if reader.group.is_aside {
                    output.separate('\n');
                }
                reader.fallback_left = 0;
                reader.group = outer.pop().unwrap_or_default();
            }
            b'\\' => reader.read_control(&mut rest, output),
            b'\r' | b'\n' | 0 => {}
            _ => reader.push_byte(byte),
        }
    }
    reader.flush(output);
    Ok(())
}

fn take_while<'a>(rest: &mut &'a [u8], is_wanted: impl Fn(usize, u8) -> bool) -> &'a str {
    let length = (0..rest.len()).take_while(|index| is_wanted(*index, rest[*index])).count();
    str::from_utf8(rest.split_off(..length).unwrap_or_default()).unwrap_or_default()
}

impl Reader {
    /// Reads what follows a backslash: one symbol, or a word with an optional number.
    fn read_control(&mut self, rest: &mut &[u8], output: &mut Output) {
        let word = take_while(rest, |_, byte| byte.is_ascii_alphabetic());
        if word.is_empty() {
            match rest.split_off_first() {
                Some(b'\'') => {
                    let hex = take_while(rest, |index, byte| index < 2 && byte.is_ascii_hexdigit());
                    self.push_byte(u8::from_str_radix(hex, 16).unwrap_or(b' '));
                }
                Some(b'~') => self.push_byte(b' '),
                Some(b'_') => self.push_byte(b'-'),
                Some(b'\r' | b'\n') => self.push_byte(b'\n'),
                Some(byte @ (b'\\' | b'{' | b'}')) => self.push_byte(*byte),
                _ => {}
            }
            return;
        }
        let digits =
            take_while(rest, |index, byte| matches!((index, byte), (0, b'-') | (_, b'0'..=b'9')));
        *rest = rest.strip_prefix(b" ").unwrap_or(rest);
        if word == "bin" {
            *rest = rest.get(digits.parse().unwrap_or(0_usize)..).unwrap_or_default();
        }
        // Writers disagree on whether numbers are signed.
        let number = digits.parse().or_else(|_| digits.parse().map(i16::cast_unsigned));
        self.apply(word, number.unwrap_or(1), output);
    }

    fn apply(&mut self, word: &str, number: u16, output: &mut Output) {
        if !self.bytes.is_empty() || !matches!(word, "u" | "uc") {
            self.flush(output);
        }
        self.fallback_left = 0;
        if std::mem::take(&mut self.is_optional) && !OPTIONAL_TEXT_GROUPS.contains(&word) {
            self.group.is_hidden = true;
        }
        match word {
            "mac" => self.code_page = Some(MACINTOSH),
            "ansicpg" => self.code_page = charset::code_page(number.into()),
            "deff" => self.default_font = number,
            "f" => self.group.font = Some(number),
            "fcharset" => self.fonts.extend(self.group.font.zip(font_encoding(number))),
            "uc" => self.group.fallback_length = Some(number),
            "deleted" => self.group.is_deleted = number != 0,
            "plain" => self.group = Group { is_deleted: false, font: None, ..self.group },
            _ if !self.is_visible() => {}
            "u" => {
                self.units.push(number);
                self.fallback_left = self.group.fallback_length.unwrap_or(1);
            }
            "par" | "line" | "row" | "page" | "sect" | "column" => output.separate('\n'),
            "tab" | "cell" | "nestcell" => output.separate('\t'),
            "bullet" | "emspace" | "enspace" | "qmspace" => output.separate(' '),
            "emdash" | "endash" => output.push("–"),
            "lquote" | "rquote" => output.push("'"),
            "ldblquote" | "rdblquote" => output.push("\""),
            _ if HIDDEN_GROUPS.contains(&word) => self.group.is_hidden = true,
            _ if ASIDES.iter().any(|aside| word.starts_with(aside)) => {
                self.group.is_aside = true;
                output.separate('\n');
            }
            _ => {}
        }
    }

    fn is_visible(&self) -> bool {
        !self.group.is_hidden && !self.group.is_deleted
    }

    fn push_byte(&mut self, byte: u8) {
        if self.fallback_left > 0 {
            self.fallback_left -= 1;
        } else if self.is_visible() {
            self.bytes.push(byte);
        }
    }

    fn flush(&mut self, output: &mut Output) {
        let font = self.fonts.get(&self.group.font.unwrap_or(self.default_font));
        let encoding = font.copied().or(self.code_page).unwrap_or(WINDOWS_1252);
        output.push(&String::from_utf16_lossy(&self.units));
        output.push(&encoding.decode_without_bom_handling(&self.bytes).0);
        self.units.clear();
        self.bytes.clear();
    }
}

fn font_encoding(character_set: u16) -> Option<&'static Encoding> {
    charset::code_page(match character_set {
        0 => 1252,
        77 => 10_000,
        128 => 932,
        129 => 949,
        134 => 936,
        136 => 950,
        161 => 1253,
        162 => 1254,
        163 => 1258,
        177 => 1255,
        178 => 1256,
        186 => 1257,
        204 => 1251,
        222 => 874,
        238 => 1250,
        _ => return None,
    })
}
