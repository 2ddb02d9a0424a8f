//! Stop words, stemmers and alternative spellings. The word lists are spelt like index terms.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use frostem::Algorithm::{
    self, Czech, Danish, Dutch, English, Finnish, French, German, Greek, Italian, Polish,
    Portuguese, Russian, Spanish, Swedish,
};
use node_parsers::groupings::pattern::Pattern;
use unicode_normalization::UnicodeNormalization as _;

use crate::index::body_terms;

/// The languages to try for a word in Latin script. The Danish stemmer also covers Norwegian.
pub(super) const LATIN_LANGUAGES: [Algorithm; 12] = [
    English, German, French, Spanish, Italian, Portuguese, Dutch, Swedish, Danish, Finnish, Polish,
    Czech,
];

/// English is last, so that it wins a tie.
const STOP_WORDS: [(Algorithm, &str); 7] = [
    (Dutch, "aan dat de een en het ik in is met niet op te van voor wat zijn"),
    (Portuguese, "a ao as com da das de do dos e em na nao no o os para por que um uma"),
    (Italian, "a al che con da dei del della di e gli i il in l la le non per un una"),
    (Spanish, "a al como con de del el en es la las los mi para por que se un una y"),
    (French, "a au aux avec ce d dans de des du en est et l la le les par pour que qui sur un une"),
    (
        German,
        "am an auf aus bei das dem den der des die ein eine einer es fur ich im in ist mit nach \
         nicht oder sich sie sind und vom von was wie wir zu zum zur",
    ),
    (
        English,
        "a about above after again against all also am an and any are as at be because been before \
         being below between both but by can could did do does doing during each either for from \
         further had has have having he her here him his how i if in into is it its itself just \
         many me might more most much must my no nor not of off on once only or other our out over \
         own s same shall she should so some such t than that the their them themselves then there \
         these they this those through thus to too under until up upon very was we were what when \
         where whether which while who whom whose why will with within without would you your",
    ),
];

/// The words with which spreadsheet programs name new sheets, as in `Sheet1`.
const SHEET_WORDS: [&str; 9] =
    ["sheet", "tabelle", "feuil", "feuille", "hoja", "foglio", "planilha", "blad", "лист"];

/// Returns the default names of sheets that start with `term`, if there are any.
pub(super) fn default_sheet_names(term: &str) -> Option<Pattern> {
    SHEET_WORDS.contains(&term).then(|| {
        let mut pattern = Pattern::default();
        pattern.add(&[vec![term.to_owned()], ('1'..='9').map(String::from).collect()]);
        pattern
    })
}

/// Returns the language that has the most stop words among `terms`, if it has at least two.
pub(super) fn detect(terms: &[String]) -> Option<Algorithm> {
    let terms: BTreeSet<&str> = terms.iter().map(String::as_str).collect();
    let count = |list: &str| list.split(' ').filter(|word| terms.contains(word)).count();
    let (language, list) = STOP_WORDS.into_iter().max_by_key(|(_, list)| count(list))?;
    (count(list) >= 2).then_some(language)
}

/// Returns the stop words of a language, or those of all that are unlikely to be keywords.
pub(super) fn stop_words(language: Option<Algorithm>) -> BTreeSet<&'static str> {
    let ambiguous = ["al", "con", "d", "dat", "den", "die", "e", "fur", "l", "met", "os", "van"];
    let lists = STOP_WORDS.iter().filter(|(of, _)| language.is_none_or(|it| it == *of));
    let words = lists.flat_map(|(_, list)| list.split(' '));
    words.filter(|word| language.is_some() || !ambiguous.contains(word)).collect()
}

/// Returns the most likely language of a term.
pub(super) fn language_of(term: &str, detected: Option<Algorithm>) -> Algorithm {
    match term.chars().next() {
        Some('α'..='ω') => Greek,
        Some('а'..='я') => Russian,
        _ => detected.unwrap_or(English),
    }
}

/// Returns the terms that no stemmer relates to a word: `mueller` for `Müller` and the reverse, and
/// Portuguese and Dutch plurals that change the stem.
pub(super) fn other_spellings(word: &str, term: &str) -> BTreeSet<String> {
    let mut spellings = BTreeSet::new();
    let mut long: String = word.to_lowercase().nfc().collect();
    let mut short = term.to_owned();
    for (letter, pair) in [('ä', "ae"), ('ö', "oe"), ('ø', "oe"), ('ü', "ue"), ('å', "aa")] {
        long = long.replace(letter, pair);
        short = short.replace(pair, &pair[..1]);
        // Only one of the pairs in `steuererklaerung` is an umlaut.
        let pairs = term.match_indices(pair).take(3);
        spellings.extend(pairs.map(|(at, _)| [&term[..=at], &term[at + 2..]].concat()));
    }
    for (one, many) in [("ao", "oes"), ("s", "zen"), ("f", "ven")] {
        spellings.extend(term.strip_suffix(one).map(|stem| [stem, many].concat()));
        spellings.extend(term.strip_suffix(many).map(|stem| [stem, one].concat()));
    }
    spellings.insert(short);
    spellings.extend(body_terms(&long));
    spellings.retain(|spelling| spelling != term && spelling.len() >= 4);
    spellings
}

/// Returns the spellings of each term of a word in normal and in half width.
pub(super) fn widths(word: &str) -> Vec<Vec<String>> {
    static HALF_WIDTH: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
        let voiced = |kana| ["", "\u{ff9e}", "\u{ff9f}"].map(|mark| format!("{kana}{mark}"));
        let all = ('\u{ff66}'..='\u{ff9d}').flat_map(voiced);
        all.map(|half| (half.nfkc().collect(), half)).collect()
    });
    let terms = body_terms(&word.nfkc().collect::<String>()).into_iter();
    terms.map(|term| HALF_WIDTH.get(&term).cloned().into_iter().chain([term]).collect()).collect()
}
