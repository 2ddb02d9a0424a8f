//! Tests of query parsing and its error messages.

use proptest::prelude::*;
use protocol_base::Prng;
use protocol_base::limits::{SEARCH_CLAUSES_MAX, SEARCH_QUERY_BYTES_MAX};

use super::{BestQuery, Clause, Condition, Query};

fn read(text: &str) -> Vec<(bool, Condition)> {
    let query = Query::parse(text).unwrap_or_else(|error| panic!("{text:?}: {error}"));
    query.clauses.into_iter().map(|Clause { excludes, wanted }| (excludes, wanted)).collect()
}

fn one(text: &str) -> Condition {
    let [(false, wanted)] = &read(text)[..] else { panic!("{text:?} is not one condition") };
    wanted.clone()
}

#[test]
fn parses_words_prefixes_phrases_and_negation() {
    let text = str::to_owned;
    assert_eq!(read(""), []);
    assert_eq!(
        read("  oslo 2024*\t-draft -\"two words\" "),
        [
            (false, Condition::Word(text("oslo"))),
            (false, Condition::Prefix(text("2024"))),
            (true, Condition::Word(text("draft"))),
            (true, Condition::Phrase(text("two words"))),
        ]
    );
    // Punctuation inside a word is part of it, and quotes make anything literal.
    assert_eq!(one("holiday-2024"), Condition::Word(text("holiday-2024")));
    assert_eq!(one("\"tag:x\""), Condition::Phrase(text("tag:x")));
    assert_eq!(one("Ærø"), Condition::Word(text("Ærø")));
}

#[test]
fn wildcards_match_whole_names_and_stay_in_this_cluster() {
    for (term, path, expected) in [
        ("1*.csv", "lab/polls/1.csv", true),
        ("1*.csv", "lab/polls/1.csv.CSV", true),
        ("1*.csv", "lab/polls/21.csv", false),
        ("1*.csv", "lab/1/2.csv", false),
        ("*.csv", "lab/a.csv.bak", false),
        ("**port*", "lab/Report.pdf", true),
        ("a*b*c", "lab/abbcbc", true),
        ("a*b*c", "lab/acb", false),
        ("ær?.jpg", "lab/Ærø.jpg", true),
        ("img_??.jpg", "lab/IMG_1.jpg", false),
        ("p*/*.csv", "lab/polls/1.csv", true),
        ("p*/*.csv", "lab/polls/old/1.csv", false),
        ("a/lab/*.csv", "lab/1.csv", false),
    ] {
        let Condition::Name(pattern) = one(term) else { panic!("{term} is no pattern") };
        assert_eq!(pattern.matches(path.rsplit('/')), expected, "{term} {path}");
        assert_eq!(Query::parse(term).unwrap().for_others(), None);
        assert_eq!(BestQuery::parse(term).unwrap().for_others(), None);
        assert_eq!(Query::parse(&format!("a -{term}")).unwrap().for_others().unwrap(), "a");
    }
    for term in ["a.b*", "*port", "why?", "(why?)", "page?id=1", "\"1*.csv\""] {
        assert!(!matches!(one(term), Condition::Name(_)), "{term}");
    }
}

#[test]
fn parses_filters() {
    let text = str::to_owned;
    let tag = |name: &str, value: Option<&str>| Condition::Tag {
        name: text(name),
        value: value.map(text),
    };
    assert_eq!(one("tag:trip"), tag("trip", None));
    assert_eq!(one("tag:trip=oslo=2"), tag("trip", Some("oslo=2")));
    assert_eq!(one("tag:trip="), tag("trip", Some("")));
    assert_eq!(one("tag:\"a b=c d\""), tag("a b", Some("c d")));
    assert_eq!(one("type:Image/PNG"), Condition::Type(text("image/png")));
    assert_eq!(one("owner:ann"), Condition::Owner(text("ann")));
    assert_eq!(one("bucket:photos"), Condition::Bucket(text("photos")));
    assert_eq!(one("cluster:home"), Condition::Cluster(text("home")));
    assert_eq!(read("-tag:old"), [(true, tag("old", None))]);
    let sizes = [
        ("size:4096", 4096, 4096),
        ("size:>10MB", 10_000_001, u64::MAX),
        ("size:>=10MB", 10_000_000, u64::MAX),
        ("size:<1KiB", 0, 1023),
        ("size:<=1KiB", 0, 1024),
        ("size:1.5kB..2kB", 1500, 2000),
        ("size:\"1 kB..2 kB\"", 1000, 2000),
    ];
    for (query, least, most) in sizes {
        assert_eq!(one(query), Condition::Size { least, most }, "{query}");
    }
}

#[test]
fn remote_query_omits_owner_and_cluster_filters() {
    let remote = |text: &str| Query::parse(text).unwrap().for_others();
    assert_eq!(
        remote("red  boat -\"old ship\" size:>1MB").unwrap(),
        "red  boat -\"old ship\" size:>1MB"
    );
    assert_eq!(remote("-owner:ann boat cluster:home tag:x").unwrap(), "boat tag:x");
    assert_eq!((remote("boat owner:ann"), remote("-owner:ann")), (None, Some(String::new())));
}

#[test]
fn errors_report_their_position() {
    let invalid = [
        ("a \"b", 2, "not closed"),
        ("a \"\"", 2, "is empty"),
        ("é tagg:x", 2, "unknown filter \"tagg\""),
        ("http://x", 0, "unknown filter"),
        ("tag: x", 4, "expected a value"),
        ("tag:=x", 4, "NAME=VALUE"),
        ("x size:big", 7, "expected a size"),
        ("size:2kB..1kB", 5, "expected a size"),
        ("size:<0", 5, "expected a size"),
        ("a *", 2, "before the *"),
        ("a -", 3, "expected a word"),
        ("a ... b", 2, "letter or digit"),
        ("\"--\"", 0, "letter or digit"),
        ("+*", 0, "letter or digit"),
    ];
    for (query, at, detail) in invalid {
        let error = Query::parse(query).expect_err(query);
        assert!(error.at == at && error.detail.contains(detail), "{query:?}: {error:?}");
    }
    let shown = Query::parse("x size:big").expect_err("the size is invalid").to_string();
    assert!(shown.starts_with("at character 8 of the query: "), "{shown}");
}

#[test]
fn enforces_length_and_clause_limits() {
    let words = |count: usize| vec!["x"; count].join(" ");
    assert_eq!(read(&words(SEARCH_CLAUSES_MAX)).len(), SEARCH_CLAUSES_MAX);
    let error = Query::parse(&words(SEARCH_CLAUSES_MAX + 1)).expect_err("too many");
    assert_eq!(error.at, 2 * SEARCH_CLAUSES_MAX);
    assert!(Query::parse(&"x".repeat(SEARCH_QUERY_BYTES_MAX)).is_ok());
    assert!(Query::parse(&"x".repeat(SEARCH_QUERY_BYTES_MAX + 1)).is_err());
}

proptest! {
    #[test]
    fn any_text_parses_or_fails_at_a_valid_offset(text in ".{0,60}") {
        match Query::parse(&text) {
            Ok(query) => prop_assert!(query.clauses.len() <= SEARCH_CLAUSES_MAX),
            Err(error) => prop_assert!(error.at <= text.chars().count()),
        }
    }

    #[test]
    fn any_text_in_quotes_is_a_phrase(text in "[^\"]{0,40}[a-zé0-9][^\"]{0,10}") {
        prop_assert_eq!(one(&format!("\"{text}\"")), Condition::Phrase(text));
    }
}

#[test]
fn pasted_text_is_a_phrase_or_gets_advice() {
    let straight = Query::parse("-\"notice period\" lease").unwrap();
    for text in ["-“notice period” lease", "-„notice period“ lease"] {
        assert_eq!(Query::parse(text).unwrap().clauses, straight.clauses);
    }
    assert!(Query::parse("Re: order").unwrap_err().detail.contains("quote the text"));
}

#[test]
fn a_date_filter_is_validated_and_never_leaves_the_cluster() {
    let parse = |text: &str| Query::parse(text).unwrap();
    assert!(parse("taken:2024-07").clauses[0].wanted.taken_range().is_some());
    assert_eq!(parse("tag:taken=2024-07").clauses[0].wanted.taken_range(), None);
    assert_eq!(Query::parse("taken:2024-13").unwrap_err().at, 6);
    assert_eq!(parse("oslo taken:2024").for_others(), None);
    assert_eq!(parse("oslo -taken:2024").for_others().as_deref(), Some("oslo"));
}

#[test]
fn unknown_syntax_is_text_and_the_strict_parser_gets_it_quoted() {
    for (text, words, shared) in [
        ("Stone & Sons", "Stone|Sons", Some("Stone Sons")),
        ("Re: boiler -10:30", "Re:|boiler", Some("\"Re:\" boiler -\"10:30\"")),
        ("49,90 € -owner:ann", "49,90", Some("49,90")),
        ("\"open type:pdf", "\"open", Some("\" open\" type:pdf")),
        ("a & owner:ann", "a", None),
        ("a cluster: home", "a|cluster:|home", None),
        ("?!", "?!", None),
    ] {
        let query = BestQuery::parse(text).unwrap();
        assert_eq!(query.words().collect::<Vec<_>>().join("|"), words);
        assert_eq!(query.to_query().for_others().as_deref(), shared, "{text}");
    }
    let long = BestQuery::parse(&format!("{}-b", "a ".repeat(900))).unwrap().to_query();
    assert_eq!(long.for_others(), Some(format!("{}-b", "a ".repeat(SEARCH_CLAUSES_MAX - 1))));
}

#[test]
fn the_lenient_parser_extends_the_strict_one() {
    let pieces: Vec<_> =
        "a|é| | |-|*|\"|“|”|:|&|size:|1|tag:|owner:| -a -b -c -d -e".split('|').collect();
    let mut prng = Prng::new(1);
    for length in (0..20).cycle().take(5_000) {
        let text: String = (0..length).map(|_| pieces[prng.index(pieces.len()).unwrap()]).collect();
        let lenient = BestQuery::parse(&text).unwrap();
        assert!(lenient.strict().clauses.len() <= SEARCH_CLAUSES_MAX, "{text}");
        let plain = BestQuery::parse_plain(&text);
        assert_eq!(plain.is_err(), lenient.notice.is_some(), "{text}");
        if let Ok(strict) = Query::parse(&text) {
            assert_eq!(plain.unwrap().clauses, strict.clauses, "{text}");
            assert_eq!(lenient.for_others().is_some(), strict.for_others().is_some(), "{text}");
        }
    }
}
