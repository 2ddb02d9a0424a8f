//! Thumbnails and previews for the visitors of share links.

use std::io::Cursor;

use image_webp::WebPDecoder;
use reqwest::RequestBuilder;
use serde_json::json;

use super::daemon::{Daemon, Expect, share};
use super::policy_documents::{deny, document};

const JPEG: &[u8] = include_bytes!("../fixtures/images/baseline.jpg");

/// Stores a file as a client does that knows no media types.
async fn put(daemon: &Daemon, key: &str, file: &[u8]) {
    let request = daemon.admin(&format!("PUT /api/v1/objects/box/{key}")).body(file.to_vec());
    request.header("content-type", "application/octet-stream").expect(201).await;
}

fn get(daemon: &Daemon, link: &str, rest: &str) -> RequestBuilder {
    daemon.guest(&format!("GET {link}{rest}"))
}

async fn succeed(request: RequestBuilder) -> reqwest::Response {
    request.send().await.unwrap().error_for_status().unwrap()
}

#[tokio::test]
async fn a_thumbnail_needs_the_links_scope_and_password_and_its_creators_rights() {
    let daemon = Daemon::start(&[]).await;
    for key in ["album/a.jpg", "album/denied.jpg", "beside.jpg"] {
        put(&daemon, key, JPEG).await;
    }
    let ann = daemon.restricted("ann").await;
    succeed(daemon.admin("PUT /api/v1/grants/box/ann").json(&json!({ "access": "read" }))).await;
    let body = json!({ "bucket": "box", "key": "album/" });
    let created = ann.request("POST shares").json(&body).expect(201).await;
    let link = created.text("path");
    let policy = document(&[deny("ann", "GetObject", "box/album/denied.jpg")]);
    succeed(daemon.admin("PUT /api/v1/buckets/box/policy").body(policy)).await;

    let thumbnail = get(&daemon, &link, "/a.jpg?thumbnail").expect(200).await;
    assert_eq!(thumbnail.header("content-type"), "image/webp");
    assert_eq!(thumbnail.header("cache-control"), "private, no-cache");
    for hidden in ["/denied.jpg?thumbnail", "/..%2Fbeside.jpg?thumbnail"] {
        get(&daemon, &link, hidden).expect(404).await;
    }
    let page = get(&daemon, &link, "").expect(200).await.body;
    assert_eq!(page.matches("data-type=\"image/jpeg\"").count(), 1, "{page}");

    let body = json!({ "bucket": "box", "key": "beside.jpg", "password": "open sesame" });
    let locked = share(&daemon, body).await;
    get(&daemon, &locked, "?thumbnail").expect(401).await;
    let unlocked = get(&daemon, &locked, "?thumbnail").basic_auth("", Some("open sesame"));
    assert_eq!(unlocked.expect(200).await.body, thumbnail.body);

    let revalidate = || {
        get(&daemon, &link, "/a.jpg?thumbnail").header("if-none-match", thumbnail.header("etag"))
    };
    revalidate().expect(304).await;
    daemon.admin(&format!("DELETE /api/v1/shares/{}", created.text("id"))).expect(204).await;
    revalidate().expect(404).await;
}

#[tokio::test]
async fn a_thumbnail_has_two_sizes_and_its_errors_name_nothing_above_the_link() {
    let daemon = Daemon::start(&[]).await;
    let mut wide = Vec::new();
    let mut writer = png::Encoder::new(&mut wide, 3000, 60).write_header().unwrap();
    writer.write_image_data(&vec![99; 3000 * 60]).unwrap();
    writer.finish().unwrap();
    put(&daemon, "above/album/wide.png", &wide).await;
    put(&daemon, "above/album/broken.jpg", b"not a photo").await;
    let link = share(&daemon, json!({ "bucket": "box", "key": "above/album/" })).await;

    for (target, width) in [("/wide.png?thumbnail", 400), ("/wide.png?thumbnail=large", 1500)] {
        let webp = succeed(get(&daemon, &link, target)).await.bytes().await.unwrap();
        assert_eq!(WebPDecoder::new(Cursor::new(webp)).unwrap().dimensions().0, width);
    }
    for invalid in ["/wide.png?thumbnail=huge", "/broken.jpg?thumbnail", "/?thumbnail"] {
        let refusal = get(&daemon, &link, invalid).expect(400).await.body;
        assert!(!refusal.contains("above"), "{refusal}");
    }
}

#[tokio::test]
async fn pages_preview_pdf_and_heic_but_never_html() {
    let daemon = Daemon::start(&[]).await;
    for key in ["a.pdf", "a.html", "%22%3E.HEIC"] {
        put(&daemon, key, b"<p>uploaded").await;
    }
    let link = share(&daemon, json!({ "bucket": "box", "key": "" })).await;

    let page = get(&daemon, &link, "/a.pdf").expect(200).await;
    assert!(page.body.contains(&format!("<iframe src=\"{link}/a.pdf?preview")), "{}", page.body);
    assert!(page.header("content-security-policy").contains("frame-src 'self';"));
    let pdf = get(&daemon, &link, "/a.pdf?preview").expect(200).await;
    assert_eq!(pdf.header("content-type"), "application/pdf");
    assert_eq!(pdf.header("x-content-type-options"), "nosniff");
    assert!(pdf.header("content-security-policy").starts_with("sandbox;"));
    let download = get(&daemon, &link, "/a.pdf?download").expect(200).await;
    assert_eq!(download.header("content-type"), "application/octet-stream");

    let heic = get(&daemon, &link, "/%22%3E.HEIC").expect(200).await.body;
    assert!(heic.contains(&format!("<img src=\"{link}/%22%3E.HEIC?thumbnail=large\"")), "{heic}");
    assert!(heic.contains("data-name=\"&#34;&#62;.HEIC\""), "{heic}");
    let html = get(&daemon, &link, "/a.html?preview").expect(200).await.body;
    assert!(html.contains("No preview") && !html.contains("uploaded"), "{html}");
}

#[tokio::test]
async fn every_view_of_a_fixed_link_keeps_the_first_content() {
    let daemon = Daemon::start(&[]).await;
    let object = "/api/v1/objects/box/scan.jpg";
    let first = daemon.admin(&format!("PUT {object}")).body(JPEG).expect(201).await;
    let link = share(&daemon, json!({ "bucket": "box", "key": "scan.jpg", "fixed": true })).await;
    let views = async |status| {
        let mut bodies = Vec::new();
        for view in ["", "?download", "?preview", "?thumbnail", "?thumbnail=large"] {
            bodies.push(get(&daemon, &link, view).expect(status).await.body);
        }
        bodies
    };
    let before = views(200).await;
    succeed(daemon.admin(&format!("PUT {object}")).body("private")).await;
    assert!(views(200).await == before);

    let version = format!("?version={}", first.text("version"));
    for (query, state) in [("", "missing"), (version.as_str(), "ended")] {
        succeed(daemon.admin(&format!("DELETE {object}{query}"))).await;
        views(404).await;
        let listed = daemon.admin("GET /api/v1/shares").expect(200).await.json();
        assert_eq!(listed["shares"][0]["state"], state);
        assert_eq!(listed["shares"][0]["fixed"], true);
    }
    let folder = json!({ "bucket": "box", "key": "", "fixed": true });
    daemon.admin("POST /api/v1/shares").json(&folder).expect(400).await;
}
