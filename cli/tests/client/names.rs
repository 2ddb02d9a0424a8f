//! Tests of the commands that address objects by name.

use std::fs;
use std::process::Stdio;

use protocol_base::Cid;
use serde_json::{Value, json};

use crate::fake::{FakePeer, LOST, OnContent, object, refused};
use crate::{
    MIB, assert_exit, assert_notes, bytes_of, command, home, json as json_of, shoal, text,
    write_tree,
};

/// Returns an object of the content `cid` as JSON.
fn meta(cid: Cid, size: usize) -> String {
    object("box", "k", &json!({ "cid": cid.to_string(), "size": size }), "text/plain")
}

#[test]
fn uploads_a_file_as_a_named_object() {
    let (peer, home) = (FakePeer::start(), home());
    fs::write(home.path().join("photo.jpg"), b"hello").unwrap();
    let args =
        ["upload", "photo.jpg", "--to", "box/ä k/1", "--tag", "a=1&2", "--tag", "c=", "--public"];
    let conditions = ["--if-none-match", "*", "--if-match", "7", "--replicas", "2"];
    let uploaded = shoal(&[&peer.url], &[&args[..], &conditions].concat(), home.path());
    assert_exit(&uploaded, 0, "");
    let path = "/api/v1/objects/box/%C3%A4%20k/1";
    let query = "tag=a%3D1%262&tag=c%3D&public=true&replicas=2";
    let recorded = peer.recorded(&format!("PUT {path}?{query}"));
    assert_eq!(recorded.len(), 1, "{:?}", peer.state.lock().unwrap().requests);
    assert_eq!(recorded[0].headers["content-type"], "image/jpeg");
    assert_eq!(recorded[0].headers["if-none-match"], "*");
    assert_eq!(recorded[0].headers["if-match"], "\"7\"");
    assert_eq!(recorded[0].headers["x-shoal-request"].len(), 32);

    let rows = json_of(&shoal(
        &[&peer.url],
        &["upload", "photo.jpg", "--to", "box/k", "--json"],
        home.path(),
    ));
    assert_eq!((&rows[0]["bucket"], &rows[0]["key"]), (&json!("box"), &json!("k")));
    assert_eq!((&rows[0]["version"], &rows[0]["size"]), (&json!("7"), &json!(5)));
    assert_eq!(rows[0]["path"], "photo.jpg");
    let line = text(&shoal(&[&peer.url], &["upload", "photo.jpg", "--to", "box/k"], home.path()));
    assert_eq!(line, format!("{}  box/k  version 7\n", rows[0]["cid"].as_str().unwrap()));
}

#[test]
fn several_files_and_trees_keep_their_own_names() {
    let (peer, home) = (FakePeer::start(), home());
    let tree = [("tree/x.txt", 3), ("tree/sub/y", 4), ("a.png", 1), ("b", 2)];
    write_tree(home.path(), &tree.map(|(name, bytes)| (name.to_owned(), bytes)));
    let put = |args: &[&str]| {
        peer.state.lock().unwrap().requests.clear();
        let uploaded = shoal(&[&peer.url], &[&["upload"], args].concat(), home.path());
        assert_exit(&uploaded, 0, "");
        let mut requests = peer.state.lock().unwrap().requests.clone();
        requests.retain(|line| !line.starts_with("GET"));
        requests.sort();
        let keys = requests.into_iter().map(|line| line.replace("PUT /api/v1/objects/", ""));
        keys.collect::<Vec<_>>()
    };
    assert_eq!(put(&["a.png", "--to", "box/p/"]), ["box/p/a.png"]);
    assert_eq!(put(&["a.png", "--to", "box/"]), ["box/a.png"]);
    assert_eq!(put(&["a.png", "b", "--to", "box/p"]), ["box/p/a.png", "box/p/b"]);
    assert_eq!(put(&["tree", "--to", "box/p"]), ["box/p/sub/y", "box/p/x.txt"]);
    assert_eq!(put(&["tree", "--to", "box/p/"]), ["box/p/tree/sub/y", "box/p/tree/x.txt"]);
    assert_eq!(
        put(&["tree/.", "a.png", "--to", "box/p"]),
        ["box/p/a.png", "box/p/tree/sub/y", "box/p/tree/x.txt"]
    );
    assert_eq!(
        peer.recorded("PUT /api/v1/objects/box/p/x.txt")[0].headers["content-type"],
        "text/plain"
    );

    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    peer.state.lock().unwrap().requests.clear();
    assert_exit(
        &run(&["upload", "b", "tree/../b", "--to", "box/p/"]),
        2,
        "another file gets the name box/p/b",
    );
    assert_exit(&run(&["upload", "-", "--to", "box/p/"]), 2, "no file name");
    assert_exit(
        &run(&["upload", "tree", "--to", "box/p", "--if-match", "7"]),
        2,
        "about one object",
    );
    assert_exit(&run(&["upload", "a.png", "missing", "--to", "box/p"]), 3, "missing");
    assert_eq!(peer.requests_with("PUT"), 0, "refused before anything is sent");
}

#[test]
fn failed_precondition_exits_4_and_denial_exits_5() {
    let (peer, home) = (FakePeer::start(), home());
    fs::write(home.path().join("in"), b"hello").unwrap();
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    let put = "PUT /api/v1/objects/box/k";
    let (_, document) = refused(412, "precondition_failed", "version 9 is current");
    peer.script(put, &[(412, &document)]);
    let failed = run(&["upload", "in", "--to", "box/k", "--if-match", "7"]);
    assert_exit(&failed, 4, "version 9 is current");
    let (_, document) = refused(403, "denied", "bucket box is not yours");
    peer.script(put, &[(403, &document)]);
    assert_exit(&run(&["upload", "in", "--to", "box/k"]), 5, "bucket box is not yours");
    let (_, document) = refused(401, "denied", "no token");
    peer.script(put, &[(401, &document)]);
    assert_exit(&run(&["upload", "in", "--to", "box/k"]), 5, "give it with --token or SHOAL_TOKEN");
}

#[test]
fn an_exhausted_quota_is_a_denial() {
    let (peer, home) = (FakePeer::start(), home());
    fs::write(home.path().join("in"), b"hello").unwrap();
    let (_, document) = refused(507, "full", "bucket box may have 3 bytes");
    peer.script("PUT /api/v1/objects/box/k", &[(507, &document)]);
    let failed = shoal(&[&peer.url], &["upload", "in", "--to", "box/k"], home.path());
    assert_exit(&failed, 5, "bucket box may have 3 bytes");
}

#[test]
fn final_errors_do_not_suggest_a_retry() {
    let (peer, home) = (FakePeer::start(), home());
    fs::write(home.path().join("in"), b"hello").unwrap();
    let append = |status, kind| {
        let (_, document) = refused(status, kind, "request rejected");
        peer.script("PATCH /api/v1/objects/box/k?", &[(status, &document)]);
        let stdin = fs::File::open(home.path().join("in")).unwrap();
        command(&[&peer.url], &["append", "box/k"], home.path()).stdin(stdin).output().unwrap()
    };
    let finals = [
        (400, "invalid", 2),
        (401, "denied", 5),
        (403, "denied", 5),
        (404, "not_found", 3),
        (409, "conflict", 4),
        (412, "precondition_failed", 4),
        (507, "full", 5),
    ];
    for (status, kind, exit) in finals {
        let failed = append(status, kind);
        assert_exit(&failed, exit, "request rejected");
        let stderr = String::from_utf8_lossy(&failed.stderr).into_owned();
        assert!(!stderr.contains("other peer") && !stderr.contains("again"), "{stderr}");
    }
    for (status, kind, exit) in [(503, "unavailable", 6), (429, "busy", 6), (500, "internal", 1)] {
        assert_exit(
            &append(status, kind),
            exit,
            "no other peer was tried; run the whole command again",
        );
    }
}

#[test]
fn detects_a_wrong_cid_for_an_uploaded_object() {
    let (peer, home) = (FakePeer::start(), home());
    peer.state.lock().unwrap().on_content = OnContent::ReturnWrongCid;
    fs::write(home.path().join("in"), b"hello").unwrap();
    let failed = shoal(&[&peer.url], &["upload", "in", "--to", "box/k"], home.path());
    assert_exit(&failed, 7, "do not rely on it");
}

#[test]
fn retries_a_lost_response_with_the_same_request_id() {
    let (first, second) = (FakePeer::start(), FakePeer::start());
    let home = home();
    fs::write(home.path().join("in"), bytes_of(1, 3 * MIB)).unwrap();
    let line = "PATCH /api/v1/objects/box/k?append";
    first.script(line, &[(LOST, "")]);
    second.script(line, &[(200, &meta(second.add_file(b"x").cid, 1))]);
    let peers = [first.url.as_str(), &second.url];
    assert_exit(&shoal(&peers, &["append", "box/k", "in"], home.path()), 0, "");
    let id = |peer: &FakePeer| peer.recorded(line)[0].headers["x-shoal-request"].clone();
    assert_eq!(id(&first), id(&second));
    assert_exit(&shoal(&peers, &["append", "box/k", "in"], home.path()), 0, "");
    let ids: Vec<_> = second
        .recorded(line)
        .iter()
        .map(|recorded| recorded.headers["x-shoal-request"].clone())
        .collect();
    assert_ne!(ids[0], ids[1], "each append has a new request id");
}

#[test]
fn retries_a_leaderless_cluster_after_retry_after() {
    let (peer, home) = (FakePeer::start(), home());
    let no_leader =
        r#"{"kind":"unavailable","status":503,"detail":"no leader","retry_after_ms":1}"#;
    let line = "POST /api/v1/objects/box/k";
    let cid = peer.add_file(b"x").cid;
    peer.script(line, &[(503, no_leader), (503, no_leader), (200, &meta(cid, 1))]);
    assert_exit(&shoal(&[&peer.url], &["restore", "box/k", "3"], home.path()), 0, "");
    let recorded = peer.recorded(line);
    assert_eq!(recorded.len(), 3);
    let ids: Vec<_> =
        recorded.iter().map(|recorded| &recorded.headers["x-shoal-request"]).collect();
    assert!(ids[0] == ids[1] && ids[1] == ids[2]);
    assert_eq!(recorded[0].body, r#"{"op":"restore","version":"3"}"#);
}

#[test]
fn an_object_is_downloaded_by_its_blocks() {
    let (peer, home) = (FakePeer::start(), home());
    let bytes = bytes_of(2, 3 * MIB + 5);
    let cid = peer.add_file(&bytes).cid;
    peer.script("GET /api/v1/objects/box/p/k?meta", &[(200, &meta(cid, bytes.len()))]);
    let row = json_of(&shoal(&[&peer.url], &["download", "box/p/k", "--json"], home.path()));
    assert!(fs::read(home.path().join("k")).unwrap() == bytes);
    assert_eq!(
        (&row["bucket"], &row["version"], &row["path"]),
        (&json!("box"), &json!("7"), &json!("k"))
    );
    assert_exit(&shoal(&[&peer.url], &["download", "box/p/k"], home.path()), 4, "--force");
    let read =
        shoal(&[&peer.url], &["cat", "box/p/k", "--version", "7", "--range", "5-9"], home.path());
    assert_eq!(read.stdout, bytes[5..10]);
    assert_eq!(peer.requests_with("?meta&version=7"), 1);

    let deleted = json!({ "cid": null, "size": 0 });
    peer.script(
        "GET /api/v1/objects/box/gone?meta",
        &[(200, &object("box", "gone", &deleted, ""))],
    );
    assert_exit(&shoal(&[&peer.url], &["download", "box/gone"], home.path()), 3, "was deleted");
    assert_exit(&shoal(&[&peer.url], &["download", "box/p/"], home.path()), 3, "does not exist");
    let versioned = ["cat", &cid.to_string(), "--version", "7"];
    assert_exit(&shoal(&[&peer.url], &versioned, home.path()), 2, "remove --version");
}

#[test]
fn stat_counts_total_and_new_blocks() {
    let (peer, home) = (FakePeer::start(), home());
    let mut bytes = bytes_of(2, 3 * MIB);
    let before = peer.add_file(&bytes).cid;
    // Append a duplicate of the second leaf and a new final leaf.
    bytes.extend_from_within(MIB..2 * MIB);
    bytes.extend([1, 2, 3]);
    let root = peer.add_file(&bytes);
    let older = meta(before, 3 * MIB).replace("\"version\":\"7\"", "\"version\":\"5\"");
    peer.script("GET /api/v1/objects/box/k?meta", &[(200, &meta(root.cid, bytes.len()))]);
    let versions = |row: &str, next: &str| format!(r#"{{"versions":[{row}],"next":{next}}}"#);
    let line = "GET /api/v1/versions/box/k?limit=1000&after=";
    // First a delete marker, which has no blocks.
    let marker = object("box", "k", &json!({ "cid": null, "size": 0 }), "");
    peer.script(&format!("{line}7"), &[(200, &versions(&marker, "\"6\""))]);
    peer.script(&format!("{line}6"), &[(200, &versions(&older, "null"))]);
    let row = json_of(&shoal(&[&peer.url], &["stat", "box/k", "--json"], home.path()));
    let root_bytes = peer.state.lock().unwrap().blocks[&root.cid].len();
    assert_eq!(
        (&row["blocks"], &row["block_bytes"]),
        (&json!(5), &json!(3 * MIB + 3 + root_bytes))
    );
    assert_eq!((&row["new_blocks"], &row["new_block_bytes"]), (&json!(2), &json!(3 + root_bytes)));
    assert_eq!((&row["owner"], &row["tags"]["a"]), (&json!("admin"), &json!("1")));
    let shown = text(&shoal(&[&peer.url], &["stat", "box/k"], home.path()));
    assert!(shown.contains("new blocks     2, ") && shown.contains("version        7"), "{shown}");
    let leaf = Cid::of(protocol_base::Codec::Raw, &bytes[..MIB]);
    assert_eq!(peer.requests_with(&leaf.to_string()), 0, "leaves are not fetched");
}

#[test]
fn paginates_listings() {
    let (peer, home) = (FakePeer::start(), home());
    let cid = peer.add_file(b"x").cid;
    let page = |keys: &[&str], prefixes: &[&str], next: Option<&str>| {
        let object = |key| object("box", key, &json!({ "cid": cid.to_string(), "size": 1 }), "");
        let objects = keys.iter().copied().map(object).collect::<Vec<_>>().join(",");
        format!(
            r#"{{"objects":[{objects}],"prefixes":{},"next":{}}}"#,
            json!(prefixes),
            json!(next)
        )
    };
    let first = "GET /api/v1/objects/box?prefix=p%2F&delimiter=%2F&limit=1000";
    peer.script("GET /api/v1/objects/box?prefix=p%2F&", &[(200, &page(&["p/a"], &[], None))]);
    peer.script(first, &[(200, &page(&["p/a", "p/z"], &["p/m/"], Some("p/z&")))]);
    peer.script(&format!("{first}&after=p%2Fz%26"), &[(200, &page(&[], &[], Some("q")))]);
    peer.script(&format!("{first}&after=q"), &[(200, &page(&["p/zz"], &[], None))]);
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    let shown = text(&run(&["ls", "box/p/"]));
    let names: Vec<_> = shown.lines().map(|line| line.split_whitespace().last().unwrap()).collect();
    assert_eq!(names, ["box/p/a", "box/p/m/", "box/p/z", "box/p/zz"]);
    let listing = json_of(&run(&["ls", "box/p/", "--json"]));
    let keys: Vec<_> =
        listing["objects"].as_array().unwrap().iter().map(|row| &row["key"]).collect();
    assert_eq!(keys, ["p/a", "p/z", "p/zz"]);
    assert_eq!((&listing["prefixes"], &listing["next"]), (&json!(["p/m/"]), &Value::Null));

    let limited = "GET /api/v1/objects/box?prefix=&owner=ann&limit=2";
    peer.script(limited, &[(200, &page(&["a", "b"], &[], Some("b")))]);
    let listing = json_of(&run(&["ls", "box", "-r", "--owner", "ann", "--limit", "2", "--json"]));
    assert_eq!((listing["objects"].as_array().unwrap().len(), &listing["next"]), (2, &json!("b")));
    let listed = run(&["ls", "box", "-r", "--owner", "ann", "--limit", "2"]);
    assert_exit(&listed, 0, "continue with --after \"b\"");

    peer.script("GET /api/v1/objects?owner=ann&limit=1000", &[(200, &page(&["k"], &[], None))]);
    assert!(text(&run(&["ls", "--owner", "ann"])).contains(" box/k"), "names include the bucket");
    let repeating = page(&["k"], &[], Some("k"));
    peer.script("GET /api/v1/objects/turn?", &[(200, &repeating), (200, &repeating)]);
    assert_exit(&run(&["ls", "shoal://turn"]), 1, "the same page");

    let bucket = r#"{"name":"box","owner":"ann","created":"2026","objects":3,"versions":4,"bytes":5,"keep_versions":null,"quota_bytes":null,"quota_objects":null}"#;
    peer.script(
        "GET /api/v1/buckets?",
        &[(200, &format!(r#"{{"buckets":[{bucket}],"next":null}}"#))],
    );
    assert_eq!(json_of(&run(&["ls", "--json"]))["buckets"][0]["objects"], 3);
    assert_eq!(text(&run(&["bucket", "ls"])), text(&run(&["ls"])));
}

#[test]
fn ls_succeeds_on_a_closed_pipe() {
    let (peer, home) = (FakePeer::start(), home());
    let cid = peer.add_file(b"x").cid;
    let rows = vec![meta(cid, 1); 1000].join(",");
    let page = format!(r#"{{"objects":[{rows}],"prefixes":[],"next":"n"}}"#);
    let last = format!(r#"{{"objects":[{rows}],"prefixes":[],"next":null}}"#);
    peer.script("GET /api/v1/objects/box?", &[(200, &page), (200, &last)]);
    let mut ls = command(&[&peer.url], &["ls", "box"], home.path());
    let mut ls = ls.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(ls.stdout.take());
    assert_exit(&ls.wait_with_output().unwrap(), 0, "");
}

#[test]
fn rm_reports_what_it_removed() {
    let (peer, home) = (FakePeer::start(), home());
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    let deleted = |key: &str, existed: bool| {
        let version = if existed { json!("9") } else { Value::Null };
        json!({ "bucket": "box", "key": key, "version": version, "existed": existed }).to_string()
    };
    for (key, existed) in [("k", true), ("none", false)] {
        peer.script(&format!("DELETE /api/v1/objects/box/{key}"), &[(200, &deleted(key, existed))]);
    }
    assert_eq!(text(&run(&["rm", "box/k"])), "removed box/k  version 9\n");
    assert_exit(&run(&["rm", "box/none"]), 3, "no such object");
    let failed = run(&["rm", "box/none", "--version", "1"]);
    assert_exit(&failed, 3, "remove version 1 of box/none: there is no such version");
    assert_exit(&run(&["rm", "box/k", "--version", "3"]), 0, "");
    assert_eq!(peer.requests_with("DELETE /api/v1/objects/box/k?version=3"), 1);
    assert_exit(&run(&["rm", "box/k", "--if-match", "9"]), 0, "");
    let recorded = peer.recorded("DELETE /api/v1/objects/box/k").pop().unwrap();
    assert_eq!(recorded.headers["if-match"], "\"9\"");
    assert_exit(&run(&["rm", "box/k", "--version", "3", "--if-match", "3"]), 0, "");
    let recorded = peer.recorded("DELETE /api/v1/objects/box/k?version=3").pop().unwrap();
    assert_eq!(recorded.headers["if-match"], "\"3\"");

    let before = peer.requests_with("DELETE");
    assert_exit(&run(&["rm", "box/k", "word"]), 3, "word is neither");
    assert_eq!(peer.requests_with("DELETE"), before, "all targets are resolved before any removal");
}

#[test]
fn supports_keys_with_dot_segments() {
    let (peer, home) = (FakePeer::start(), home());
    fs::write(home.path().join("in"), b"x").unwrap();
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    let cid = peer.add_file(b"x").cid;
    for (key, path) in [
        ("a/../k", "a%2F..%2Fk"),
        ("../k", "..%2Fk"),
        ("a/.", "a%2F."),
        ("./%2E/ä", ".%2F%252E%2F%C3%A4"),
        ("a/...", "a/..."),
    ] {
        let name = format!("box/{key}");
        assert_exit(&run(&["upload", "in", "--to", &name]), 0, "");
        assert_eq!(
            peer.recorded("PUT").pop().unwrap().line,
            format!("PUT /api/v1/objects/{name}").replace(key, path)
        );
        let object = object("box", key, &json!({ "cid": cid.to_string(), "size": 1 }), "");
        peer.script(&format!("GET /api/v1/objects/box/{path}?meta"), &[(200, &object)]);
        assert_eq!(run(&["cat", &name]).stdout, b"x", "{key}");
    }
    assert_exit(&run(&["download", "box/a/."]), 2, "name the output with -o");

    // URL parsers remove the keys `.` and `..`, so only a request body can name them.
    let writes = || peer.recorded("P").len();
    let before = writes();
    for name in ["box/..", "box/."] {
        assert_exit(&run(&["stat", name]), 2, "no URL can name");
        assert_exit(&run(&["upload", "in", "--to", name]), 2, "shoal mv");
        assert_exit(&run(&["cp", "box/a/.", "box/c/"]), 2, "write out the new name");
    }
    assert_eq!(writes(), before);
    peer.script("POST /api/v1/objects/box/l", &[(200, &meta(cid, 1))]);
    assert_exit(&run(&["mv", "box/..", "box/l"]), 0, "");
    let body: Value = serde_json::from_str(&peer.recorded("POST")[0].body).unwrap();
    assert_eq!(body, json!({ "op": "move", "from": { "bucket": "box", "key": ".." } }));
}

#[test]
fn copies_moves_and_tags_send_no_bytes() {
    let (peer, home) = (FakePeer::start(), home());
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    let cid = peer.add_file(b"x").cid;
    let body = |line: &str| {
        let recorded = peer.recorded(line).pop().unwrap();
        let body: Value = serde_json::from_str(&recorded.body).unwrap();
        (body, recorded.headers)
    };
    peer.script("GET /api/v1/objects/box/p/k?meta", &[(200, &meta(cid, 1))]);
    peer.script("POST /api/v1/objects/cab/", &[(200, &meta(cid, 1))]);
    assert_exit(
        &run(&[
            "cp",
            "box/p/k",
            "shoal://cab/q/",
            "--version",
            "3",
            "--tag",
            "x=y",
            "--if-none-match",
            "*",
        ]),
        0,
        "",
    );
    let (copy, headers) = body("POST /api/v1/objects/cab/q/k");
    let from = json!({ "bucket": "box", "key": "p/k", "version": "3" });
    assert_eq!(copy, json!({ "op": "copy", "from": from, "tags": { "x": "y" } }));
    assert_eq!(headers["if-none-match"], "*");
    assert_exit(&run(&["mv", "box/p/k", "shoal://cab/l"]), 0, "");
    let from = json!({ "bucket": "box", "key": "p/k" });
    assert_eq!(body("POST /api/v1/objects/cab/l").0, json!({ "op": "move", "from": from }));

    peer.script("GET /api/v1/objects/box/k?meta", &[(200, &meta(cid, 1))]);
    let (_, conflict) = refused(412, "precondition_failed", "modified concurrently");
    let post = "POST /api/v1/objects/box/k";
    peer.script(post, &[(412, &conflict), (200, &meta(cid, 1))]);
    assert_exit(&run(&["tag", "box/k", "c=3", "--remove", "a"]), 0, "");
    let (set, headers) = body(post);
    assert_eq!(set, json!({ "op": "set", "tags": { "c": "3" } }));
    assert_eq!(headers["if-match"], "\"7\"");
    assert_eq!(peer.recorded(post).len(), 2, "retried after a concurrent write");
    assert_eq!(text(&run(&["tag", "box/k"])), "a=1\n");
    peer.script(post, &[(412, &conflict)]);
    assert_exit(&run(&["tag", "box/k", "c=3"]), 4, "modified concurrently");
}

#[test]
fn update_requires_the_object_and_keeps_its_labels() {
    let (peer, home) = (FakePeer::start(), home());
    fs::write(home.path().join("in.png"), b"new").unwrap();
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    assert_exit(&run(&["update", "in.png", "box/k"]), 3, "no peer has it");
    peer.script("GET /api/v1/objects/box/k?meta", &[(200, &meta(peer.add_file(b"old").cid, 3))]);
    assert_exit(&run(&["update", "in.png", "box/k"]), 0, "");
    let recorded = &peer.recorded("PUT /api/v1/objects/box/k?tag=a%3D1")[0];
    let sent = (&*recorded.headers["if-match"], &*recorded.headers["content-type"]);
    assert_eq!(sent, ("\"7\"", "text/plain"));
    assert_exit(&run(&["update", "in.png", "box/k", "--if-match", "7"]), 0, "");
    assert_eq!(peer.recorded("PUT /api/v1/objects/box/k")[1].headers["if-match"], "\"7\"");
}

#[test]
fn write_and_append_send_patch_requests() {
    let (peer, home) = (FakePeer::start(), home());
    let cid = peer.add_file(b"x").cid;
    peer.script("PATCH /api/v1/objects/box/k?", &[(200, &meta(cid, 1))]);
    fs::write(home.path().join("in"), b"hello").unwrap();
    let stdin = fs::File::open(home.path().join("in")).unwrap();
    let mut write = command(&[&peer.url], &["write", "box/k", "--offset", "9"], home.path());
    assert_exit(&write.stdin(stdin).output().unwrap(), 0, "");
    let recorded = &peer.recorded("PATCH /api/v1/objects/box/k?offset=9")[0];
    assert_eq!(recorded.body, "hello");
    let row = json_of(&shoal(
        &[&peer.url],
        &["append", "box/k", "in", "--json", "--if-match", "7"],
        home.path(),
    ));
    assert_eq!(row["version"], "7");
    let recorded = &peer.recorded("PATCH /api/v1/objects/box/k?append")[0];
    assert_eq!((&*recorded.body, &*recorded.headers["if-match"]), ("hello", "\"7\""));
}

#[test]
fn piped_search_results_are_not_highlighted() {
    let (peer, home) = (FakePeer::start(), home());
    let hit = json!({
        "cluster": "home\u{1b}[2J", "cluster_id": "00", "bucket": "box", "key": "os\u{1b}[2Jlo", "cid": "bafy", "size": 1,
        "content_type": "text/plain", "owner": "ann", "tags": {}, "modified": "2024-01-01T00:00:00Z", "score": 1.0,
        "age_ms": 0, "marks": [{ "part": "key", "start": 0, "end": 4 }]
    });
    let found = json!({ "hits": [hit], "clusters": [], "total": 1, "next": null, "took_ms": 1 });
    peer.script("GET /api/v1/search", &[(200, &found.to_string())]);
    let searched = shoal(&[&peer.url], &["search", "oslo"], home.path());
    assert_exit(&searched, 0, "");
    assert!(text(&searched).ends_with("box/os [2Jlo  bafy\n"), "{searched:?}");
    assert!(!text(&searched).contains('\u{1b}'), "{searched:?}");
}

#[test]
fn publishes_unnamed_content_by_cid() {
    let (peer, home) = (FakePeer::start(), home());
    let cid = peer.add_file(b"hello").cid.to_string();
    let pin = json!({
        "bucket": null, "key": null, "cid": cid, "size": 5, "version": null, "content_type": "application/octet-stream",
        "owner": "ann", "tags": {}, "modified": "2024-01-01T00:00:00Z", "public": true, "current": true, "deleted": false
    });
    peer.script("PATCH /api/v1/content/", &[(200, &pin.to_string())]);
    let published = shoal(&[&peer.url], &["publish", &cid], home.path());
    assert_notes(&published, &["public link", "this URL works"]);
    assert_eq!(text(&published), format!("published {cid}\n"));
    let recorded = peer.recorded(&format!("PATCH /api/v1/content/{cid}"));
    assert_eq!(recorded[0].body, r#"{"public":true}"#);
    let withdrawn = shoal(&[&peer.url], &["unpublish", &cid], home.path());
    assert_exit(&withdrawn, 0, "");
    let recorded = peer.recorded(&format!("PATCH /api/v1/content/{cid}"));
    assert_eq!(recorded[1].body, r#"{"public":false}"#);
}
