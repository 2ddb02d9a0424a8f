//! Snippets show the best match as one bounded line of plain text.

use protocol_base::Prng;
use protocol_base::limits::SNIPPET_CHARS_MAX;
use protocol_federation::search::Query;
use protocol_federation::text::Snippet;

use super::snippet;

fn cut(query: &str, body: &str) -> Snippet {
    snippet(&Query::parse(query).unwrap(), body).unwrap()
}

/// Returns the snippet with its marks in brackets.
fn shown(query: &str, body: &str) -> String {
    let Snippet { text, marks, .. } = cut(query, body);
    let mut chars: Vec<char> = text.chars().collect();
    for mark in marks.iter().rev() {
        chars.insert(mark.end, ']');
        chars.insert(mark.start, '[');
    }
    chars.into_iter().collect()
}

#[test]
fn marks_words_prefixes_and_whole_phrases() {
    for (query, body, expected) in [
        ("resume ales*", "Ein RÉSUMÉ aus Ålesund.", "Ein [RÉSUMÉ] aus [Ålesund]."),
        ("\"red fox\"", "red hen, Red\n fox, fox", "red hen, [Red fox], fox"),
        ("\"a a b c\"", "a a a b a a a b c", "a a a b a [a a b c]"),
        ("\"red fox\" fox", "red fox", "[red fox]"),
        ("写真", "真の写真です", "真の[写真]です"),
        ("fox -red", "red fox foxes", "red [fox] foxes"),
        ("fox", "\n\u{1b}<b>\u{202e}\u{9b}fox\u{2066}\t\u{2028}ran\n", "<b>[fox] ran"),
    ] {
        assert_eq!(shown(query, body), expected);
    }
}

#[test]
fn chooses_the_window_with_the_most_distinct_terms_and_gives_its_page() {
    let filler = "water ".repeat(100);
    let body = format!("cod cod cod {filler}\x0c\x0c{filler}eel and cod {filler}\x0cray\x0c");
    let best = shown("cod cod eel missing", &body);
    assert!(best.contains(" [eel] and [cod] "), "{best}");
    assert!(best.starts_with("water ") && best.ends_with(" water"), "{best}");
    assert_eq!(cut("cod eel", &body).page, Some(3));
    assert_eq!(cut("cod", &body).page, Some(1));
    assert_eq!(cut("ray", &body).page, Some(4));
    assert_eq!(cut("cod", "cod").page, None);
}

#[test]
fn a_phrase_that_does_not_fit_is_marked_up_to_the_cut() {
    let body = "herring, ".repeat(100);
    let found = cut(&format!("\"{body}\""), &body);
    assert_eq!(found.marks.first(), Some(&(0..SNIPPET_CHARS_MAX)));
}

#[test]
fn any_text_gives_a_bounded_line_with_ordered_marks() {
    let long = "x".repeat(300);
    let pieces = [
        "a",
        "É",
        "\u{301}",
        "写",
        "ที่",
        "😀",
        " ",
        " ",
        "\n",
        "\x0c",
        "\0",
        "\u{202e}",
        long.as_str(),
    ];
    let mut prng = Prng::new(1);
    for _ in 0..300 {
        let count = prng.below(200);
        let body: String = (0..count).map(|_| pieces[prng.index(pieces.len()).unwrap()]).collect();
        for query in ["a e", "x* a", "a写* \"e a\" a"] {
            let Snippet { text, marks, .. } = cut(query, &format!("{body} a"));
            let chars = text.chars().count();
            assert!(chars <= SNIPPET_CHARS_MAX && marks.last().unwrap().end <= chars);
            assert!(marks.windows(2).all(|pair| pair[0].end <= pair[1].start));
            assert!(!text.contains(|c: char| c.is_control() || c == '\u{202e}'));
        }
    }
}
