//! The IPFS gateway: formats, browser responses and access control.

use bytes::Bytes;
use protocol_base::car::{CarDecoder, CarItem};
use protocol_base::dag::Block;
use protocol_base::dag::directory::{self, Entry};
use protocol_base::{Cid, Codec};
use reqwest::RequestBuilder;
use serde_json::json;

use super::daemon::{Daemon, Expect, User, admin};

const MIB: usize = 1 << 20;

fn raw(bytes: &[u8]) -> Cid {
    Cid::of(Codec::Raw, bytes)
}

/// Builds a directory tree and uploads it block by block.
#[derive(Default)]
struct Tree(Vec<Block>);

impl Tree {
    fn file(&mut self, name: &str, text: &'static str) -> Entry {
        let cid = raw(text.as_bytes());
        self.0.push(Block { cid, bytes: Bytes::from_static(text.as_bytes()) });
        Entry { name: name.to_owned(), cid, dag_bytes: text.len() as u64 }
    }

    fn directory(&mut self, name: &str, entries: Vec<Entry>) -> Entry {
        let root = directory::build(entries, &mut self.0).unwrap();
        Entry { name: name.to_owned(), cid: root.cid, dag_bytes: root.dag_bytes }
    }

    async fn pin(&self, user: &User<'_>, root: &Entry) {
        let upload = user.request("POST uploads").expect(201).await.text("upload");
        for Block { cid, bytes } in &self.0 {
            let put = user.request(&format!("PUT blocks/{cid}?upload={upload}"));
            put.body(bytes.clone()).expect(201).await;
        }
        let pin = format!("PUT content/{}?upload={upload}&size={}", root.cid, root.dag_bytes);
        user.request(&pin).expect(201).await;
    }
}

async fn set_public(user: &User<'_>, cid: Cid, public: bool) {
    let request = user.request(&format!("PATCH content/{cid}"));
    request.json(&json!({ "public": public })).expect(200).await;
}

/// Returns the CIDs of the verified blocks in a CAR response.
async fn car_blocks(request: RequestBuilder) -> Vec<Cid> {
    let response = request.send().await.unwrap().error_for_status().unwrap();
    let (mut decoder, mut blocks) = (CarDecoder::default(), Vec::new());
    decoder.push(&response.bytes().await.unwrap());
    while let Some(item) = decoder.next_item().unwrap() {
        if let CarItem::Block(cid, _) = item {
            blocks.push(cid.cid());
        }
    }
    decoder.finish().unwrap();
    blocks
}

#[tokio::test]
async fn a_file_is_served_as_blocks_cars_and_ranges() {
    let daemon = Daemon::start(&[]).await;
    let content = ["a".repeat(MIB), "b".repeat(MIB), "a".repeat(MIB)].concat();
    let put = daemon.admin("PUT /api/v1/objects/docs/file?public=true").body(content.clone());
    let root: Cid = put.expect(201).await.text("cid").parse().unwrap();
    let (a, b) = (raw(&content.as_bytes()[..MIB]), raw(&content.as_bytes()[MIB..2 * MIB]));
    let get = |rest: &str| daemon.guest(&format!("GET /ipfs/{root}{rest}"));

    for (query, expected) in [
        ("", vec![root, a, b]),
        ("&car-dups=y", vec![root, a, b, a]),
        ("&dag-scope=block", vec![root]),
        ("&entity-bytes=1048576:1048576", vec![root, b]),
        ("&entity-bytes=-5:*", vec![root, a]),
    ] {
        assert_eq!(car_blocks(get(&format!("?format=car{query}"))).await, expected, "{query}");
    }
    let accept = "application/vnd.ipld.car; version=1; order=dfs; dups=y";
    let head = daemon.guest(&format!("HEAD /ipfs/{root}")).header("accept", accept);
    let head = head.expect(200).await;
    assert_eq!((head.header("content-type"), head.header("content-length")), (accept, ""));
    assert_eq!(head.header("content-location"), format!("/ipfs/{root}?format=car&car-dups=y"));
    get("?format=car&car-dups=y").header("if-none-match", head.header("etag")).expect(304).await;
    get("?format=car").header("if-none-match", head.header("etag")).expect(200).await;
    get("?format=car").header("if-match", head.header("etag")).expect(412).await;

    let block = get("").header("accept", "application/vnd.ipld.raw").send().await.unwrap();
    assert_eq!(block.headers()["etag"], format!("\"{root}.raw\""));
    assert!(block.headers()["content-disposition"].to_str().unwrap().starts_with("attachment"));
    assert!(root.matches(&block.bytes().await.unwrap()));
    let range = get("").header("range", "bytes=1048575-1048576").expect(206).await;
    assert_eq!(
        (range.body.as_str(), range.header("content-type")),
        ("ab", "text/plain; charset=utf-8")
    );

    get("?format=car&entity-bytes=9999999:*").expect(400).await;
    get("?format=tar").expect(400).await;
    get("").header("accept", "application/vnd.ipld.car; version=2").expect(406).await;
    get("/name").expect(404).await;
    daemon.guest("GET /ipfs/nonsense").expect(400).await;
    assert_eq!(daemon.guest("GET /ipfs/bafkqaaa?format=raw").expect(200).await.body, "");
    daemon.guest("HEAD /ipfs/bafkqaaa?format=car").expect(200).await;
    let preflight = daemon.guest(&format!("OPTIONS /ipfs/{root}/name")).expect(204).await;
    for reply in [preflight, range] {
        assert_eq!(reply.header("access-control-allow-origin"), "*");
    }
}

#[tokio::test]
async fn directories_have_paths_index_pages_and_escaped_listings() {
    let daemon = Daemon::start(&[]).await;
    let mut tree = Tree::default();
    let page = tree.file("index.html", "<script>alert(1)</script>");
    let site = tree.directory("site", vec![page.clone()]);
    let odd = tree.file("<img src=x>\"?.txt", "odd");
    // Very long names force a HAMT with few shards.
    let long = |number: u32| Entry { name: format!("{number:05000}"), ..odd.clone() };
    let before = tree.0.len();
    let large = tree.directory("large", (0..60).map(long).collect());
    let shards = tree.0.len() - before;
    assert!(shards > 1);
    let root = tree.directory("", vec![site.clone(), odd.clone(), large]);
    tree.pin(&admin(&daemon), &root).await;
    set_public(&admin(&daemon), root.cid, true).await;
    let get = |rest: &str| daemon.guest(&format!("GET /ipfs/{}{rest}", root.cid));

    let listing = get("/").expect(200).await;
    let row = "href=\"./%3Cimg%20src%3Dx%3E%22%3F.txt\"><bdi>&lt;img src=x&gt;&quot;?.txt<";
    assert!(listing.body.contains(row) && !listing.body.contains("<img"), "{}", listing.body);
    assert_eq!(get("/%3Cimg%20src%3Dx%3E%22%3F.txt").expect(200).await.body, "odd");
    let redirected = get("/site").send().await.unwrap();
    assert!(redirected.url().path().ends_with("/site/"));
    let index = get("/site/").expect(200).await;
    assert_eq!(index.body, "<script>alert(1)</script>");
    for reply in [listing, index] {
        assert_eq!(reply.header("content-type"), "text/html; charset=utf-8");
        assert_eq!(reply.header("x-content-type-options"), "nosniff");
        assert!(reply.header("content-security-policy").starts_with("sandbox; default-src 'none'"));
    }
    let as_script = get("/site/index.html?filename=a.js").header("sec-fetch-dest", "script");
    as_script.header("sec-fetch-site", "same-origin").expect(403).await;

    assert_eq!(
        car_blocks(get("/site/index.html?format=car")).await,
        [root.cid, site.cid, page.cid]
    );
    assert_eq!(car_blocks(get("/large?format=car&dag-scope=entity")).await.len(), 1 + shards);
    assert_eq!(get("/large/").expect(200).await.body.matches("<bdi>").count(), 60);
    for number in 0..60 {
        assert_eq!(get(&format!("/large/{}", long(number).name)).expect(200).await.body, "odd");
    }
    get("/large/absent").expect(404).await;
}

#[tokio::test]
async fn inner_blocks_are_readable_exactly_while_a_root_above_them_is_public() {
    let daemon = Daemon::start(&[]).await;
    let (owner, other) = (daemon.restricted("ann").await, daemon.restricted("bob").await);
    let mut tree = Tree::default();
    let (shared, secret) = (tree.file("shared", "shared"), tree.file("secret", "secret"));
    let inner = tree.directory("inner", vec![shared.clone()]);
    let first = tree.directory("", vec![inner]);
    let second = tree.directory("", vec![shared.clone(), secret.clone()]);
    tree.pin(&owner, &first).await;
    tree.pin(&owner, &second).await;
    let block = |cid: Cid| daemon.guest(&format!("GET /ipfs/{cid}?format=raw"));

    // The owner's reads must not open the blocks to other users.
    block(second.cid).bearer_auth(&owner.token).expect(200).await;
    block(secret.cid).bearer_auth(&owner.token).expect(200).await;
    block(secret.cid).bearer_auth(&daemon.token).expect(200).await;
    block(secret.cid).bearer_auth(&other.token).expect(404).await;
    block(secret.cid).bearer_auth("wrong").expect(401).await;
    let session = daemon.sign_in(&daemon.token).send().await.unwrap();
    let cookie = session.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap();
    block(secret.cid).header("cookie", cookie).expect(404).await;
    let absent = raw(b"absent");
    assert_eq!(
        block(secret.cid).expect(404).await.body.replace(&secret.cid.to_string(), ""),
        block(absent).expect(404).await.body.replace(&absent.to_string(), "")
    );
    block(absent).header("cache-control", "only-if-cached").expect(412).await;
    block(shared.cid).expect(404).await;

    // No parent of this block was requested from the gateway.
    set_public(&owner, first.cid, true).await;
    let served = block(shared.cid).expect(200).await;
    assert_eq!(
        (served.body.as_str(), served.header("cache-control")),
        ("shared", "public, no-cache")
    );
    block(shared.cid).bearer_auth(&other.token).expect(200).await;
    block(secret.cid).expect(404).await;

    set_public(&owner, second.cid, true).await;
    block(second.cid).expect(200).await;
    block(secret.cid).expect(200).await;
    set_public(&owner, second.cid, false).await;
    block(secret.cid).expect(404).await;
    block(second.cid).expect(404).await;
    block(shared.cid).expect(200).await;
    set_public(&owner, first.cid, false).await;
    block(shared.cid).header("if-none-match", served.header("etag")).expect(404).await;
}
