//! The other ways to write a date, an amount, a phone number, an identifier or a compound.

pub mod pattern;

use std::ops::RangeInclusive;

use self::pattern::Pattern;

/// Splits a text into the terms of the index.
pub type Tokenizer = fn(&str) -> Vec<String>;

/// The length of an identifier that matches in any grouping. An IBAN has up to 34 characters.
const IDENTIFIER_BYTES: RangeInclusive<usize> = 5..=40;
/// The digits of a phone number after its leading zeros.
const PHONE_DIGITS: RangeInclusive<usize> = 7..=15;
/// The digits of a number with its leading zeros.
const PADDED_DIGITS_MAX: usize = 20;

/// The months in English, German, French, Spanish, Italian, Portuguese and Dutch.
const MONTHS: [&str; 12] = [
    "jan january januar janvier enero gennaio janeiro januari",
    "feb february februar fevrier febrero febbraio fevereiro februari",
    "mar march marz maerz mars marzo marco maart",
    "apr april avril abril aprile",
    "may mai mayo maggio maio mei",
    "jun june juni juin junio giugno junho",
    "jul july juli juillet julio luglio julho",
    "aug august aout agosto augustus",
    "sep sept september septembre septiembre settembre setembro",
    "oct okt october oktober octobre octubre ottobre outubro",
    "nov november novembre noviembre novembro",
    "dec dez december dezember decembre diciembre dicembre dezembro",
];
/// The terms that can separate the parts of a date.
const DATE_FILLERS: &str = "st nd rd th er of de";

fn list(terms: &str) -> Vec<String> {
    terms.split(' ').map(str::to_owned).collect()
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns the spellings of a date, if all of `text` is one.
pub fn date(text: &str, tokenize: Tokenizer) -> Option<Pattern> {
    let fillers = list(DATE_FILLERS);
    let terms = tokenize(text);
    if fillers.contains(terms.first()?) {
        return None;
    }
    let parts = terms.iter().filter(|term| !fillers.contains(term));
    let readings = match parts.map(String::as_str).collect::<Vec<_>>()[..] {
        [all] if all.len() == 8 && is_digits(all) => {
            vec![(&all[..4], &all[4..6], &all[6..]), (&all[4..], &all[2..4], &all[..2])]
        }
        [year, month, day] if year.len() == 4 && is_digits(year) => vec![(year, month, day)],
        [day, month, year] if text.contains('.') && is_digits(day) => vec![(year, month, day)],
        [first, second, year] => vec![(year, second, first), (year, first, second)],
        [first, second] => return part_of_date(first, second).or(part_of_date(second, first)),
        _ => return None,
    };
    let mut pattern = Pattern::default();
    for (year, month, day) in readings.into_iter().filter_map(parse_date) {
        let days = list(&format!("{day} {day:02}"));
        let months = month_spellings(month);
        let years = list(&format!("{year} {:02}", year % 100));
        pattern.add(&[list(&format!("{year}{month:02}{day:02} {day:02}{month:02}{year}"))]);
        pattern.add(&[&years[..1], &months, &days]);
        pattern.add(&[&days, &months, &years]);
        pattern.add(&[&months, &days, &years]);
        pattern.add(&[&months, &days, &fillers, &years]);
        pattern.add(&[&days, &fillers, &months, &years]);
        pattern.add(&[&days, &fillers, &fillers, &months, &years]);
        pattern.add(&[&days, &fillers, &months, &fillers, &years]);
    }
    (!pattern.edges.is_empty()).then_some(pattern)
}

/// Returns the spellings of a named month with a day or a year.
fn part_of_date(month: &str, number: &str) -> Option<Pattern> {
    let months = month_spellings(month_named(month)?);
    let number = number.parse::<u32>().ok().filter(|it| matches!(it, 1..=31 | 1800..=2199))?;
    let numbers = list(&format!("{number} {number:02}"));
    let mut pattern = Pattern::default();
    pattern.add(&[&months, &numbers]);
    pattern.add(&[&numbers, &months]);
    if number > 31 {
        let compact = |day| format!("{number}{}{day:02}", months[1]);
        pattern.add(&[(1..=31).map(compact).collect::<Vec<_>>()]);
    }
    Some(pattern)
}

fn month_named(name: &str) -> Option<usize> {
    MONTHS.iter().position(|names| names.split(' ').any(|it| it == name)).map(|at| at + 1)
}

fn month_spellings(month: usize) -> Vec<String> {
    list(&format!("{month} {month:02} {}", MONTHS[month - 1]))
}

fn parse_date((year, month, day): (&str, &str, &str)) -> Option<(usize, usize, usize)> {
    let within = |text: &str, range: RangeInclusive<usize>| {
        text.parse().ok().filter(|number| range.contains(number))
    };
    let year = match year.len() {
        2 => within(year, 0..=99).map(|year| year + if year < 70 { 2000 } else { 1900 }),
        _ => within(year, 1800..=2199),
    };
    let month = month_named(month).or_else(|| within(month, 1..=12));
    Some((year?, month?, within(day, 1..=31)?))
}

/// Returns the other groupings of a text with digits. `has_plus` says that a `+` precedes it.
pub fn number(text: &str, has_plus: bool, tokenize: Tokenizer) -> Vec<Pattern> {
    let groups = tokenize(&text.replace("(0)", " "));
    let joined = groups.concat();
    if !joined.is_ascii() || joined.len() > *IDENTIFIER_BYTES.end() {
        return Vec::new();
    }
    if let [hour, minute] = &groups[..]
        && let Ok(hour @ 0..10) = hour.parse::<u8>()
        && text.contains(':')
    {
        let mut time = Pattern::default();
        time.add(&[list(&format!("{hour} {hour:02}")), list(minute)]);
        return vec![time];
    }
    let has_fraction = text.rsplit_once(['.', ',']).is_some_and(|(_, last)| last.len() <= 2);
    if is_digits(&joined)
        && (has_fraction || joined.len() == 4)
        && let Some(pattern) = amount(&groups, has_fraction)
    {
        return vec![pattern];
    }
    if !IDENTIFIER_BYTES.contains(&joined.len()) {
        return Vec::new();
    }
    let mut patterns = vec![Pattern::any_grouping(&joined)];
    let phone = joined.trim_start_matches('0');
    if !is_digits(phone) || !PHONE_DIGITS.contains(&phone.len()) {
        return patterns;
    }
    if has_plus || joined.starts_with("00") {
        // A country code has one to three digits. At home, a zero may replace it.
        let national = (1..=3).flat_map(|at| [format!("0{}", &phone[at..]), phone[at..].into()]);
        let international = if has_plus { format!("00{phone}") } else { phone.to_owned() };
        let spellings = national.chain([international]);
        let spellings = spellings.filter(|it| it.len() >= *PHONE_DIGITS.start());
        patterns.extend(spellings.map(|it| Pattern::any_grouping(&it)));
    } else if joined.starts_with('0') {
        let mut abroad = Pattern::any_grouping(phone);
        let country_codes = (1..100).chain(350..424);
        abroad.add(&[country_codes.map(|code| format!("{code}{phone}")).collect::<Vec<_>>()]);
        patterns.push(abroad);
    }
    patterns
}

/// Returns a word with more or fewer zeros before its only number, such as `INV000731` for `INV731`.
pub fn padded(text: &str, tokenize: Tokenizer) -> Option<Pattern> {
    let terms = tokenize(text);
    let [number] = terms.iter().filter(|term| is_digits(term)).collect::<Vec<_>>()[..] else {
        return None;
    };
    let value = number.trim_start_matches('0');
    let widths = (value.len().max(1)..=PADDED_DIGITS_MAX).filter(|width| *width != number.len());
    let others: Vec<String> = widths.map(|width| format!("{value:0>width$}")).collect();
    let spellings = |term: &String| if term == number { others.clone() } else { list(term) };
    let mut pattern = Pattern::default();
    pattern.add(&terms.iter().map(spellings).collect::<Vec<_>>());
    Some(pattern)
}

/// Returns the ways to write a word as two, such as `e-mail` and `tax payer`.
pub fn halves(text: &str, tokenize: Tokenizer) -> Option<Pattern> {
    let word = tokenize(text).concat();
    if !IDENTIFIER_BYTES.contains(&word.len()) || !word.bytes().all(|it| it.is_ascii_lowercase()) {
        return None;
    }
    let mut pattern = Pattern::default();
    // A shorter first half would mostly be a stop word, as in `a round`.
    for at in (1..word.len() - 2).filter(|at| *at >= 3 || ["e", "t", "x"].contains(&&word[..*at])) {
        pattern.add(&[list(&word[..at]), list(&word[at..])]);
    }
    Some(pattern)
}

/// Returns an amount with and without thousands separators and trailing zeros.
fn amount(groups: &[String], has_fraction: bool) -> Option<Pattern> {
    let (whole, fraction) = groups.split_at(groups.len().checked_sub(usize::from(has_fraction))?);
    if whole.get(1..)?.iter().any(|group| group.len() != 3) {
        return None;
    }
    let whole = whole.concat();
    let thousands = whole.as_bytes().rchunks(3).rev();
    let thousands = thousands.map(|group| list(&String::from_utf8_lossy(group))).collect();
    let fraction = fraction.first().map_or("", |digits| digits.trim_end_matches('0'));
    let mut pattern = Pattern::default();
    for mut choices in [thousands, vec![list(&whole)]] {
        if !fraction.is_empty() {
            choices.push(list(&format!("{fraction} {fraction:0<2}")));
        }
        pattern.add(&choices);
    }
    Some(pattern)
}
