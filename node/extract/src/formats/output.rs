//! Collects a document's text up to the size limit, in the characters that a user would search for.

use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_federation::text::{PAGE_BREAK, SkipReason, Text};
use unicode_normalization::UnicodeNormalization as _;

use super::ATTACHMENTS_MAX;

const SOFT_HYPHEN: char = '\u{ad}';

pub(super) struct Output {
    text: Text,
    attachments: Vec<Vec<u8>>,
    has_pages: bool,
    is_full: bool,
}

impl Output {
    pub(super) fn new(has_pages: bool) -> Self {
        Self { text: Text::default(), attachments: Vec::new(), has_pages, is_full: false }
    }

    /// Returns whether further text is discarded, so that the parser can stop.
    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    /// Records that a part of the document was left out.
    pub(super) fn mark_truncated(&mut self) {
        self.text.is_truncated = true;
    }

    /// Sets an attachment aside for the parent process. Mailboxes repeat logos, so each is kept once.
    pub(super) fn attach(&mut self, file: &[u8]) {
        if self.attachments.len() == ATTACHMENTS_MAX {
            self.mark_truncated();
        } else if !self.attachments.iter().any(|earlier| earlier == file) {
            self.attachments.push(file.to_vec());
        }
    }

    pub(super) fn take_attachments(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.attachments)
    }

    /// Appends text, which continues the current word.
    pub(super) fn push(&mut self, mut text: &str) {
        while !self.is_full {
            // These bytes start the only characters that `push_char` changes.
            let special = text.bytes().position(
                |byte| matches!(byte, 0..=8 | 0x0b..=0x1f | 0x7f | 0xc2 | 0xc4 | 0xe2 | 0xef | 0xf0),
            );
            let (plain, rest) = text.split_at(special.unwrap_or(text.len()));
            self.append(plain);
            let mut rest = rest.chars();
            let Some(character) = rest.next() else { break };
            text = rest.as_str();
            if character == '\x1b'
                && let Some(rest) = after_terminal_code(text)
            {
                text = rest;
            } else if character != '\r' || !text.starts_with('\n') {
                self.push_char(character);
            }
        }
    }

    fn push_char(&mut self, character: char) {
        match character {
            '\r' | '\x0b' | PAGE_BREAK | '\u{85}' | '\u{2028}' | '\u{2029}' => self.append("\n"),
            // Invisible characters that would split a word.
            SOFT_HYPHEN | '\u{2060}' | '\u{feff}' => {}
            // Marks of the writing direction.
            '\u{200e}' | '\u{200f}' | '\u{2066}'..='\u{2069}' => {}
            // pdftotext may put nothing else between words that run in opposite directions.
            '\u{202a}'..='\u{202e}' => self.separate(' '),
            // Ligatures, Kangxi radicals, presentation forms and mathematical letters. Queries are
            // not folded, so the compatibility characters that people type must stay.
            '\u{132}'..='\u{133}'
            | '\u{2f00}'..='\u{2fd5}'
            | '\u{fb00}'..='\u{fdff}'
            | '\u{fe70}'..='\u{fefc}'
            | '\u{1d400}'..='\u{1d7ff}' => {
                std::iter::once(character).nfkc().for_each(|letter| self.append_char(letter));
            }
            _ if character.is_control() || character == '\u{a0}' => self.append(" "),
            _ => self.append_char(character),
        }
    }

    /// Appends the text of markup in which a run of white space means one space.
    pub(super) fn push_collapsed(&mut self, text: &str) {
        for (index, word) in text.split([' ', '\t', '\r', '\n']).enumerate() {
            if self.is_full {
                break;
            }
            if index > 0 {
                self.separate(' ');
            }
            self.push(word);
        }
    }

    /// Appends text as a line of its own.
    pub(super) fn push_line(&mut self, text: &str) {
        self.separate('\n');
        self.push(text);
        self.separate('\n');
    }

    /// Appends typeset lines, and joins the words that were hyphenated at a line end.
    pub(super) fn push_lines(&mut self, text: &str) {
        let mut lines = text.split_inclusive('\n');
        let mut line = lines.next().unwrap_or_default();
        for next in lines {
            let joined = without_hyphen(line, next);
            self.push(joined.unwrap_or(line));
            line = if joined.is_some() { next.trim_start() } else { next };
        }
        self.push(line);
    }

    pub(super) fn push_page(&mut self, text: &str) {
        self.push_lines(text);
        if self.has_pages {
            self.append_char(PAGE_BREAK);
        } else {
            self.separate('\n');
        }
    }

    /// Ends the current word with a space, a tab or a line feed. Of adjacent separators, only the
    /// strongest is kept.
    pub(super) fn separate(&mut self, separator: char) {
        if self.is_full {
            return;
        }
        match (self.text.body.chars().next_back(), separator) {
            (None | Some('\n'), _) | (Some('\t'), ' ') => {}
            (Some(' ' | '\t'), _) => {
                self.text.body.pop();
                self.append_char(separator);
            }
            _ => self.append_char(separator),
        }
    }

    fn append_char(&mut self, character: char) {
        self.append(character.encode_utf8(&mut [0; 4]));
    }

    fn append(&mut self, text: &str) {
        if self.is_full {
            return;
        }
        // One byte is reserved for the break after a page that is cut short.
        let room = TEXT_BYTES_MAX - usize::from(self.has_pages) - self.text.body.len();
        self.text.body.push_str(&text[..text.floor_char_boundary(room)]);
        self.is_full = text.len() > room;
    }

    pub(super) fn finish(mut self) -> Result<Text, SkipReason> {
        if self.text.body.trim_start().is_empty() {
            return Err(SkipReason::NoText);
        }
        if self.is_full && self.has_pages {
            self.text.body.push(PAGE_BREAK);
        }
        self.text.is_truncated |= self.is_full;
        Ok(self.text)
    }
}

/// Returns `line` up to its final hyphen, if its last word continues on the next line. The hyphens
/// of "1990-1995" and "Franco-German" stay.
fn without_hyphen<'a>(line: &'a str, next: &str) -> Option<&'a str> {
    let start = line.trim_end().strip_suffix(['-', '\u{2010}', SOFT_HYPHEN])?;
    let before = start.chars().next_back().filter(|letter| letter.is_alphabetic())?;
    let after = next.trim_start().chars().next().filter(|letter| letter.is_alphabetic())?;
    (before.is_uppercase() || !after.is_uppercase()).then_some(start)
}

/// Skips the rest of an escape sequence such as `[31m`, which would join the next word of a log.
fn after_terminal_code(text: &str) -> Option<&str> {
    let command = text.strip_prefix('[')?.trim_start_matches(|c| matches!(c, '0'..='?'));
    command.strip_prefix(|c: char| c.is_ascii_alphabetic())
}
