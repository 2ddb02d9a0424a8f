//! Searching for parts of words: the index, highlights and summaries must agree.

use std::sync::Arc;

use protocol_base::{Cid, Codec, Prng, WallTime};
use protocol_federation::catalog::Entry;
use protocol_federation::search::{Query, Summary, SummaryBuilder, SummaryQuery, select_clusters};
use protocol_metadata::metadata::Tags;

use super::index_test::{document, index_of, keys};
use super::{Document, Page, Words, marks};

const BUDGET: &str = "QuarterlyBudgetDraft.ods";
const REPORT: &str = "年度财务报告.pdf";

fn highlights(key: &str, query: &str) -> Vec<String> {
    let marks = marks(&Query::parse(query).unwrap(), [&document(key, &[])]).remove(0);
    marks.iter().map(|mark| key.chars().take(mark.end).skip(mark.start).collect()).collect()
}

fn entry(key: &str) -> Entry {
    Entry {
        epoch: 1,
        sequence: 1,
        bucket: "photos".parse().unwrap(),
        key: key.parse().unwrap(),
        root: Cid::of(Codec::Raw, b""),
        size: 0,
        content_type: "image/jpeg".parse().unwrap(),
        tags: Tags::default(),
        modified: WallTime::from_unix_millis(0),
    }
}

fn summary_matches((name, rest): (Vec<String>, Vec<String>), summary_query: &SummaryQuery) -> bool {
    let mut builder = SummaryBuilder::default();
    builder.add(name, rest);
    let summary = Summary::decode(builder.encode().unwrap()).unwrap();
    !select_clusters(summary_query, &[(Arc::new(summary), 0)]).is_empty()
}

/// Whether a query is sent to a cluster that publishes only this key.
fn is_routed(key: &str, query: &str) -> bool {
    let mut words = Words::default();
    let summary_query =
        SummaryQuery::with_parts(&Query::parse(query).unwrap(), |text| words.split(text));
    summary_matches(words.summary_terms(&entry(key)), &summary_query)
}

#[test]
fn words_and_their_parts_are_found_highlighted_and_routed() {
    let long = format!("{}报告", "年度".repeat(60));
    for (key, query, highlight) in [
        ("invoice2031.pdf", "invoice", "invoice"),
        ("invoice2031.pdf", "2031", "2031"),
        ("invoice2031.pdf", "invoice2031", "invoice2031"),
        ("invoice2031.pdf", "invocie2031", "invoice2031"),
        ("invoice2031.pdf", "invoice20*", "invoice2031"),
        ("invoice2031.pdf", "\"invoice 2031 pdf\"", "invoice2031.pdf"),
        ("invoice-20-31.pdf", "invoice20", "invoice-20"),
        (BUDGET, "budget", "Budget"),
        (BUDGET, "budgte", "Budget"),
        (BUDGET, "bud*", "Budget"),
        (BUDGET, "BudgetDr*", "BudgetDraft"),
        (BUDGET, "\"budget draft\"", "BudgetDraft"),
        (BUDGET, "quarterlybudgetdraft", "QuarterlyBudgetDraft"),
        (BUDGET, "quarterlybugdetdraft", "QuarterlyBudgetDraft"),
        (BUDGET, "quarterlybudgetd*", "QuarterlyBudgetDraft"),
        (BUDGET, "\"quarterlybudgetdraft ods\"", BUDGET),
        (BUDGET, "budget -DraftBudget", "Budget"),
        ("parseHTTPResponse.rs", "http", "HTTP"),
        ("parseHTTPResponse.rs", "response", "Response"),
        ("scannedPDFsBackup", "\"pdfs\"", "PDFs"),
        ("MyYouTubeClip.mp4", "youtube", "YouTube"),
        ("Cafe\u{301}E\u{301}te\u{301}", "été", "E\u{301}te\u{301}"),
        ("ГодовойОтчёт", "отчёт", "Отчёт"),
        (REPORT, "报告", "报告"),
        (REPORT, "财", "财"),
        (REPORT, "财务*", "财务"),
        (REPORT, "年度财务报告", "年度财务报告"),
        (&long, "报告", "报告"),
        ("2031年Q3报告final", "q3报告", "Q3报告"),
        ("東京のカ\u{3099}スメーター", "ガス", "カ\u{3099}ス"),
        ("연간재무보고서.hwp", "보고서", "보고서"),
        ("\u{1112}\u{1161}\u{11ab}\u{1100}\u{1173}\u{11af}", "글", "\u{1100}\u{1173}\u{11af}"),
        ("รายงานการเงินประจำปี.pdf", "การเงิน", "การเงิน"),
    ] {
        let index = index_of([Document { public: true, ..document(key, &[]) }, document("x", &[])]);
        assert_eq!(keys(&index, query), [key], "{query}");
        assert_eq!(highlights(key, query), [highlight], "{query}");
        assert!(is_routed(key, query) && !is_routed("x", query), "{query}");
        let parsed = Query::parse(query).unwrap();
        let page = Page { after: 0, limit: 1 };
        let now = WallTime::from_unix_millis(0);
        assert_eq!(index.search_public(&parsed, page, now).unwrap().total, 1, "{query}");
        assert_eq!(index.search_others(None, &parsed, page, now).unwrap().total, 1, "{query}");
    }
}

#[test]
fn other_substrings_and_orders_do_not_match() {
    let names = [BUDGET, REPORT, "invoice2031.pdf", "9f86d081884c7d659a2feaa0c55ad015"];
    let index = index_of(names.map(|key| document(key, &[])));
    for query in
        ["get", "告报", "年报", "2032", "659", "\"draft budget\"", "\"budgte\"", "ods -draft"]
    {
        assert_eq!(keys(&index, query), [""; 0], "{query}");
    }
}

#[test]
fn whole_words_rank_above_parts_and_parts_above_typos() {
    let tagged = document("tagged", &[("kind", "annualBudget")]);
    let named = ["OldBudgte", "budgte", BUDGET, "budget"].map(|key| document(key, &[]));
    let index = index_of(named.into_iter().chain([tagged]));
    assert_eq!(keys(&index, "budget"), ["budget", BUDGET, "budgte", "tagged", "OldBudgte"]);
}

#[test]
fn random_names_are_highlighted_exactly_when_found_and_always_routed() {
    let pieces = ["ab", "Cd", "XY", "s", "7", "42", "报", "告", "ปี", "e\u{301}", "-x"];
    let mut prng = Prng::new(1);
    let mut text = |count| -> String {
        (0..count).map(|_| pieces[prng.index(pieces.len()).unwrap()]).collect()
    };
    let names: Vec<String> = (0..30).map(|_| text(6)).collect();
    let index = index_of(names.iter().map(|key| document(key, &[])));
    let mut hits = 0;
    for round in 0..60 {
        let query = text(1 + round % 3).trim_start_matches('-').to_owned() + ["", "*"][round % 2];
        let found = keys(&index, &query);
        for key in &names {
            assert_eq!(found.contains(key), !highlights(key, &query).is_empty(), "{query} {key}");
        }
        found.iter().for_each(|key| assert!(is_routed(key, &query), "{query} {key}"));
        hits += found.len();
    }
    assert!(hits > 60, "only {hits} hits");
}
