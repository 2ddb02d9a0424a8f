//! Tests the commands for search inside documents.

use protocol_api::Status;
use serde_json::{Value, json};

use crate::fake::refused;
use crate::folders::Fixture;
use crate::monitor::Terminal;
use crate::visibility::{bucket, respond, version};
use crate::{assert_exit, json as json_of, text};

const BACKLOG: &str = "5 indexed, 2 pending, 1 skipped";

fn with_backlog() -> Fixture {
    let f = Fixture::new();
    let backlog = json!({ "indexed": 5, "pending": 2, "skipped": 1, "building": false });
    respond(&f, "GET indexing", &backlog);
    f
}

fn refuse(f: &Fixture, request: &str, (status, document): (u16, String)) {
    f.peer.script(&request.replacen(' ', " /api/v1/", 1), &[(status, &document)]);
}

fn on_terminal(f: &Fixture, line: &str) -> String {
    Terminal::start(&[&f.peer.url], line, &f.path("")).finish("")
}

fn page(hits: &[Value], contents: &Value) -> Value {
    json!({ "hits": hits, "clusters": [], "total": hits.len(), "took_ms": 1, "contents": contents })
}

fn hit() -> Value {
    let marks = json!([{ "start": 2, "end": 6 }, { "start": 900, "end": 800 }]);
    json!({
        "cluster": "home", "cluster_id": "00", "bucket": "box", "key": "k", "cid": "bafy", "size": 1,
        "content_type": "application/pdf", "owner": "ann", "tags": {}, "modified": "", "score": 1.5,
        "snippet": { "text": "é rent\u{1b}[2J\n\u{202e}due", "marks": marks, "page": 3 },
    })
}

#[test]
fn buckets_show_the_setting_and_the_backlog() {
    let f = with_backlog();
    let indexed = bucket(&json!({ "index_contents": true }));
    for (verb, method) in [("create", "PUT"), ("set", "PATCH")] {
        respond(&f, &format!("{method} buckets/box"), &indexed);
        let shown = text(&f.run(&format!("bucket {verb} box --index-contents true")));
        assert!(shown.ends_with("  index-contents true\n"), "{shown}");
        assert_eq!(f.peer.recorded(method)[0].body, r#"{"index_contents":true}"#);
    }
    respond(&f, "GET buckets/box", &indexed);
    assert!(text(&f.run("bucket show box")).contains(BACKLOG));
    let shown = json_of(&f.run("bucket show box --json"));
    assert_eq!(shown["index_contents"], true);
    assert_eq!(shown["indexing"]["pending"], 2);
    assert_eq!(f.peer.requests_with("indexing?bucket=b"), 2);
    respond(&f, "GET buckets?", &json!({ "buckets": [indexed] }));
    let table = text(&f.run("bucket ls"));
    assert!(table.contains("CREATED  CONTENTS\n") && table.ends_with(" indexed\n"), "{table}");
}

#[test]
#[ignore = "needs script"]
fn cluster_status_shows_the_backlog_only_with_a_quorum() {
    let f = with_backlog();
    let mut status = json!(Status::default());
    respond(&f, "GET status", &status);
    assert_exit(&f.run("cluster status"), 0, "");
    assert_eq!(f.peer.requests_with("indexing"), 0);
    status["health"]["quorum"] = true.into();
    respond(&f, "GET status", &status);
    assert!(text(&f.run("cluster status")).contains(&format!("{BACKLOG}\nPEER")));
    assert!(on_terminal(&f, "cluster status").contains(BACKLOG));
    assert_eq!(json_of(&f.run("cluster status --json"))["indexing"]["pending"], 2);
}

#[test]
fn stat_says_why_a_file_was_skipped() {
    let f = Fixture::new();
    respond(&f, "GET objects/box/k?meta", &version(&f, "k", &json!({})));
    respond(&f, "GET versions/box/k", &json!({ "versions": [] }));
    let without_state = f.run("stat box/k");
    assert!(without_state.status.success() && without_state.stderr.is_empty());
    respond(&f, "GET text-status/box/k", &json!({ "state": "off" }));
    assert_eq!(f.run("stat box/k"), without_state);

    let skipped = json!({ "state": "skipped", "reason": "password", "message": "it is locked" });
    respond(&f, "GET text-status/box/k", &skipped);
    assert!(text(&f.run("stat box/k")).contains("text           skipped: it is locked\n"));
    assert_eq!(json_of(&f.run("stat box/k --json"))["text"]["reason"], "password");
    refuse(&f, "GET text-status/box/k", refused(503, "unavailable", "no index"));
    assert_exit(&f.run("stat box/k"), 0, "no index");
}

#[test]
#[ignore = "needs script"]
fn cat_waits_for_the_text_and_sanitises_it_on_a_terminal() {
    let f = Fixture::new();
    let body = "one\u{c}two\u{1b}[2J\n";
    let pending = r#"{"kind":"busy","retry_after_ms":1}"#;
    f.peer.script("GET /api/v1/text/box/k", &[(429, pending), (200, body)]);
    assert_eq!(text(&f.run("cat --text box/k")), body);
    assert_eq!(on_terminal(&f, "cat --text box/k"), "one\r\ntwo [2J\r\n");
    assert_eq!(json_of(&f.run("cat --text box/k --json"))["text"], body);
    refuse(&f, "GET text/box/k", refused(409, "conflict", "the file is damaged"));
    assert_exit(&f.run("cat --text box/k"), 4, "damaged");
}

#[test]
fn conflicting_options_send_nothing() {
    let f = Fixture::new();
    let by_cid = format!("cat --text {}", f.peer.add_file(b"x").cid);
    for line in [
        by_cid.as_str(),
        "cat --text box/k --range 0-1",
        "cat --text box/k --version 7",
        "search rent --contents --names-only",
    ] {
        assert_exit(&f.run(line), 2, "");
    }
    assert_eq!(f.peer.requests_with(""), 0);
}

#[test]
#[ignore = "needs script"]
fn snippets_are_plain_text_and_leave_piped_output_unchanged() {
    let f = Fixture::new();
    respond(&f, "GET search", &page(&[hit()], &json!({})));
    assert!(text(&f.run("search rent")).ends_with("box/k  bafy\n"));
    assert_eq!(json_of(&f.run("search rent --json"))["hits"][0]["snippet"], hit()["snippet"]);
    let shown = on_terminal(&f, "search rent --no-color=");
    assert!(shown.contains("page 3: é \x1b[1m\x1b[4mrent\x1b[0m [2J  due"), "{shown:?}");
    assert_eq!(f.peer.requests_with("contents="), 0);

    assert!(text(&f.run("search rent --contents")).ends_with(" page 3: é rent [2J  due\n"));
    assert_eq!(f.peer.requests_with("contents=true"), 1);
    assert_exit(&f.run("search rent --names-only"), 0, "");
    assert_eq!(f.peer.requests_with("contents=false"), 1);
}

#[test]
fn an_empty_result_says_which_contents_were_not_searched() {
    let f = Fixture::new();
    for (contents, advice) in [
        (json!({ "unindexed_buckets": 2 }), "shoal bucket set BUCKET --index-contents true"),
        (json!({}), "add --best"),
        (json!({ "pending": 1 }), "1 file are not indexed yet"),
        (json!({ "building": true, "indexed_buckets": 1 }), "still being indexed"),
        (json!({ "skipped": 4, "unasked_clusters": 3 }), "no text could be read from 4 files"),
        (json!({ "unasked_clusters": 3 }), "add --contents"),
        (json!({ "truncated": 2, "skipped": 4 }), "the text of 2 files is only partly indexed"),
    ] {
        respond(&f, "GET search", &page(&[], &contents));
        let output = f.run("search rent");
        assert_exit(&output, 0, advice);
        assert!(output.stdout.is_empty() && output.stderr.starts_with(b"shoal: no results; "));
    }
    let permanent = json!({ "unindexed_buckets": 2, "unasked_clusters": 3 });
    respond(&f, "GET search", &page(&[hit()], &permanent));
    assert!(f.run("search rent").stderr.is_empty());
}

#[test]
fn a_total_that_is_a_lower_bound_or_beyond_the_list_says_so() {
    let f = Fixture::new();
    for (total, is_lower_bound, next, said) in [
        (488, false, Some("1"), "showing 1 of 488 results; continue"),
        (140, true, Some("1"), "showing 1 of at least 140 results; continue"),
        (12_000, false, None, "showing 1 of 12,000 results; the list ends at"),
    ] {
        let mut found = page(&[hit()], &Value::Null);
        (found["total"], found["next"]) = (json!(total), json!(next));
        found["total_is_lower_bound"] = is_lower_bound.into();
        respond(&f, "GET search", &found);
        assert_exit(&f.run("search rent --limit 1"), 0, said);
    }
}

#[test]
fn a_peer_that_lacks_a_parameter_a_route_or_a_field_is_reported_as_older() {
    let f = Fixture::new();
    refuse(&f, "GET search", refused(400, "invalid", r#"unknown query parameter \"mode\""#));
    assert_exit(&f.run("search rent --best"), 2, "older version");
    refuse(&f, "GET text/", refused(404, "not_found", "no route matches /api/v1/text/box/k"));
    assert_exit(&f.run("cat --text box/k"), 3, "older version");
    refuse(&f, "PATCH buckets/box", refused(422, "invalid", "unknown field `index_contents`"));
    assert_exit(&f.run("bucket set box --index-contents true"), 2, "older version");
}

#[test]
#[ignore = "needs script"]
fn best_is_the_default_only_for_a_person() {
    let f = Fixture::new();
    respond(&f, "GET search", &page(&[], &Value::Null));
    let was_best =
        || f.peer.recorded("GET /api/v1/search").pop().unwrap().line.contains("mode=best");
    for (options, terminal, piped) in [
        ("", true, false),
        (" --json", false, false),
        (" --best=false", false, false),
        (" --json --best", true, true),
    ] {
        let line = format!("search{options} rent");
        on_terminal(&f, &line);
        assert_eq!(was_best(), terminal, "{line}");
        assert!(f.run(&line).status.success());
        assert_eq!(was_best(), piped, "{line}");
    }
    assert_eq!(f.peer.requests_with("homes="), 0);
    f.run("search rent --best --all-homes");
    assert_eq!(f.peer.requests_with("homes=all"), 1);
}

#[test]
fn a_leading_dash_is_text_unless_it_looks_like_an_option() {
    let f = Fixture::new();
    respond(&f, "GET search", &page(&[], &Value::Null));
    for (line, sent) in [
        ("search report -final.pdf --limit 3", "q=report+-final.pdf&limit=3"),
        ("--json search --best -holiday - -5 --- x", "q=-holiday+-+-5+---+x&"),
        ("search --notes.txt", "q=--notes.txt&"),
        ("search -- --local -x", "q=--local+-x&"),
    ] {
        assert!(f.run(line).status.success(), "{line}");
        let request = f.peer.recorded("GET /api/v1/search").pop().unwrap().line;
        assert!(request.replace("%20", "+").contains(sent), "{request}");
    }
    for line in ["search a --locl", "search a -local", "search a -n 5", "search a --cluster -bc"] {
        assert_exit(&f.run(line), 2, "--help");
    }
}

#[test]
fn folders_and_partial_hits_are_marked() {
    let f = Fixture::new();
    let mut folder = hit();
    folder["key"] = "rent/".into();
    folder["folder"] = true.into();
    folder["match"] = "partial".into();
    folder["missing"] = json!(["a\u{1b}[2J", "b", "c", "d", "e", "f", "g"]);
    let mut found = page(&[folder], &json!({ "unasked_clusters": 1 }));
    found["other_homes"] = 2.into();
    found["notice"] = "size:big is no filter".into();
    respond(&f, "GET search", &found);
    let output = f.run("search --best rent");
    let row = "     folder  home        box/rent/  [missing: a [2J, b, c, d, e and 2 more]\n";
    assert_eq!(text(&output), row);
    for advice in ["only some of the words", "--all-homes", "size:big", "add --contents"] {
        assert!(String::from_utf8_lossy(&output.stderr).contains(advice), "{output:?}");
    }
}

#[test]
fn unreadable_lists_and_retries_every_page() {
    let f = Fixture::new();
    let pages = [("one\u{1b}[2J", Some("cursor")), ("two", None)].map(|(key, next)| {
        let file = json!({
            "bucket": "box", "key": key, "reason": "damaged", "message": "it is damaged", "can_retry": true,
        });
        json!({ "files": [file], "retried": 2, "next": next, "building": false }).to_string()
    });
    let responses = [(200, pages[0].as_str()), (200, pages[1].as_str())];
    f.peer.script("GET /api/v1/text-failures", &responses);
    f.peer.script("POST /api/v1/text-failures/retry", &responses);
    let listed = text(&f.run("unreadable box"));
    assert!(
        listed.starts_with("box/one") && listed.ends_with("box/two: it is damaged\n"),
        "{listed}"
    );
    assert!(!listed.contains('\u{1b}'));
    assert_eq!(json_of(&f.run("unreadable box --retry --json"))["retried"], 4);
    assert_eq!(f.peer.requests_with("after=cursor"), 2);
}
