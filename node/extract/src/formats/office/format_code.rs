//! Shows a number as a format code such as `#,##0.00` or `dd.mm.yyyy` prescribes (ECMA-376, 18.8.31).
//!
//! A workbook does not record its reader's locale, so separators and names are in English.

use std::cmp::Ordering;

use time::PrimitiveDateTime;

use super::numbers::rounded;

/// Excel's own limit. It bounds the work for each cell.
const CODE_CHARACTERS_MAX: usize = 255;

#[derive(Clone, Copy, PartialEq)]
enum Token {
    Literal(char),
    /// A character that may have a meaning, in lower case.
    Symbol(char),
    ElapsedHours,
}

use Token::{ElapsedHours, Literal, Symbol};

#[derive(Default)]
struct Section {
    /// A comparison such as `<=`, and its operand.
    condition: Option<(String, f64)>,
    tokens: Vec<Token>,
}

pub(super) struct FormatCode(Vec<Section>);

impl FormatCode {
    pub(super) fn parse(code: &str) -> Self {
        let mut sections = Vec::new();
        let mut section = Section::default();
        let code = code.replace("AM/PM", "p").replace("am/pm", "p");
        let mut rest = code.chars().take(CODE_CHARACTERS_MAX);
        while let Some(character) = rest.next() {
            let mut until = |end: char| rest.by_ref().take_while(|c| *c != end).collect::<String>();
            match character {
                ';' => sections.push(std::mem::take(&mut section)),
                '"' => section.tokens.extend(until('"').chars().map(Literal)),
                '[' => section.add_bracketed(&until(']')),
                '\\' => section.tokens.extend(rest.next().map(Literal)),
                '_' | '*' => section.tokens.extend(rest.next().map(|_| Literal(' '))),
                _ => section.tokens.push(Symbol(character.to_ascii_lowercase())),
            }
        }
        sections.push(section);
        Self(sections)
    }

    /// `time` is what the number means as a date. Fractions and exponents give `None`.
    pub(super) fn show(&self, number: f64, time: Option<PrimitiveDateTime>) -> Option<String> {
        // Further sections for negative numbers and zero differ only in punctuation.
        let tokens = &self.0.iter().find(|section| section.admits(number))?.tokens;
        if tokens.iter().any(|token| matches!(token, Symbol('y' | 'm' | 'd' | 'h' | 's'))) {
            show_time(tokens, number, time?)
        } else if tokens.contains(&Symbol('e')) || tokens.contains(&Symbol('/')) {
            None
        } else {
            show_number(tokens, number)
        }
    }
}

impl Section {
    /// Brackets hold a currency with its locale, a unit of elapsed time, a condition or a colour.
    fn add_bracketed(&mut self, content: &str) {
        let operand = content.trim_start_matches(['<', '=', '>']);
        if let Some(currency) = content.strip_prefix('$') {
            self.tokens.extend(currency.chars().take_while(|c| *c != '-').map(Literal));
        } else if content.starts_with(['h', 'H']) {
            self.tokens.extend(content.chars().map(|_| ElapsedHours));
        } else if let Ok(limit) = operand.parse() {
            self.condition = Some((content.replace(operand, ""), limit));
        }
    }

    fn admits(&self, number: f64) -> bool {
        self.condition.as_ref().is_none_or(|(comparison, limit)| match number.total_cmp(limit) {
            Ordering::Less => comparison.contains('<'),
            Ordering::Equal => comparison.contains('='),
            Ordering::Greater => comparison.contains('>'),
        })
    }
}

fn is_digit(token: &Token) -> bool {
    matches!(token, Symbol('0' | '#' | '?'))
}

fn show_number(tokens: &[Token], number: f64) -> Option<String> {
    let last_digit = tokens.iter().rposition(is_digit)?;
    let point = tokens.iter().position(|token| *token == Symbol('.')).unwrap_or(tokens.len());
    let count =
        |part: &[Token], symbol: char| part.iter().filter(|it| **it == Symbol(symbol)).count();
    let decimals = tokens[point..].iter().filter(|token| is_digit(token)).count();
    // Each comma after the digits divides by 1,000. Halves round away from zero.
    let exponent = i32::try_from(decimals + 2 * count(tokens, '%')).ok()?
        - i32::try_from(3 * count(&tokens[last_digit..], ',')).ok()?;
    let scaled = rounded(number.abs() * 10_f64.powi(exponent))?.round();
    let digits = format!("{scaled:0width$}", width = decimals + count(&tokens[..point], '0'));
    let (mut whole, fraction) = digits.split_at(digits.len() - decimals);
    let kept = fraction.trim_end_matches('0').len().max(count(&tokens[point..], '0'));
    let mut fraction = fraction.chars().take(kept);
    let is_grouped = tokens[..last_digit].contains(&Symbol(','));

    let mut shown = String::from(if number < 0.0 { "-" } else { "" });
    let mut places_left = tokens[..point].iter().filter(|token| is_digit(token)).count();
    for (index, token) in tokens.iter().enumerate() {
        if index == point || (index < point && is_digit(token)) {
            // The first placeholder takes all digits for which there is no other.
            places_left = places_left.saturating_sub(1);
            while whole.len() > places_left {
                shown += &whole[..1];
                whole = &whole[1..];
                if is_grouped && !whole.is_empty() && whole.len().is_multiple_of(3) {
                    shown.push(',');
                }
            }
        }
        match *token {
            Symbol('0' | '#' | '?') if index > point => shown.extend(fraction.next()),
            Symbol('0' | '#' | '?' | ',') | ElapsedHours => {}
            Symbol(character) | Literal(character) => shown.push(character),
        }
    }
    Some(shown)
}

fn show_time(tokens: &[Token], days: f64, time: PrimitiveDateTime) -> Option<String> {
    let runs: Vec<&[Token]> = tokens.chunk_by(Token::eq).collect();
    let is_field = |token: &Token| matches!(token, Symbol('a'..='z') | ElapsedHours);
    let mut shown = String::new();
    for (index, run) in runs.iter().enumerate() {
        let padded = |value: u8| format!("{value:0width$}", width = run.len().min(2));
        let name = |full: String| if run.len() == 3 { format!("{full:.3}") } else { full };
        let is_minute = || {
            let before = runs[..index].iter().map(|run| run[0]).rfind(is_field);
            let after = runs[index + 1..].iter().map(|run| run[0]).find(is_field);
            matches!(before, Some(Symbol('h') | ElapsedHours)) || after == Some(Symbol('s'))
        };
        shown += &match (run[0], run.len()) {
            (Symbol('y'), ..=2) => format!("{:02}", time.year() % 100),
            (Symbol('y'), _) => time.year().to_string(),
            (Symbol('m'), ..=2) if is_minute() => padded(time.minute()),
            (Symbol('m'), ..=2) => padded(time.month().into()),
            (Symbol('m'), _) => name(time.month().to_string()),
            (Symbol('d'), ..=2) => padded(time.day()),
            (Symbol('d'), _) => name(time.weekday().to_string()),
            (Symbol('h'), _) if tokens.contains(&Symbol('p')) => {
                padded((time.hour() + 11) % 12 + 1)
            }
            (Symbol('h'), _) => padded(time.hour()),
            (Symbol('s'), _) => padded(time.second()),
            (Symbol('p'), _) => if time.hour() < 12 { "AM" } else { "PM" }.to_owned(),
            (ElapsedHours, width) => {
                format!("{:0width$}", ((days * 86_400.0).round() / 3600.0).floor())
            }
            // Other calendars, and fractions of a second.
            (Symbol('a'..='z' | '0'), _) => return None,
            (Symbol(other) | Literal(other), length) => other.to_string().repeat(length),
        };
    }
    Some(shown)
}
