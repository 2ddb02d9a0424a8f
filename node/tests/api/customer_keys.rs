//! Encryption with customer keys (SSE-C).

use std::fs;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use reqwest::RequestBuilder;
use serde_json::json;
use sha2::Sha256;

use super::content_search::{set_indexed, wait_for_hits};
use super::daemon::{Daemon, Expect, Reply};
use super::policy_documents::{deny, when};
use super::s3::{ENABLE_VERSIONING, fails, start, text};
use super::s3_client::S3;

const KEY: &str = "the first key, which is 32 bytes";
const OTHER_KEY: &str = "another key that has 32 bytes!!!";
const KEY_MD5: &str = "x-amz-server-side-encryption-customer-key-md5";
const SHA256: &str = "x-amz-checksum-sha256";

type Headers = Vec<(String, String)>;

fn key_headers(prefix: &str, key: &str) -> Headers {
    let values = [
        ("algorithm", "AES256".to_owned()),
        ("key", STANDARD.encode(key)),
        ("key-md5", STANDARD.encode(Md5::digest(key))),
    ];
    let name = |suffix| format!("{prefix}-server-side-encryption-customer-{suffix}");
    values.map(|(suffix, value)| (name(suffix), value)).into()
}

fn key(key: &str) -> Headers {
    key_headers("x-amz", key)
}

fn header(name: &str, value: &str) -> Headers {
    vec![(name.to_owned(), value.to_owned())]
}

fn source(name: &str, key: Option<&str>) -> Headers {
    let key = key.map(|key| key_headers("x-amz-copy-source", key));
    [header("x-amz-copy-source", name), key.unwrap_or_default()].concat()
}

fn borrowed(headers: &Headers) -> Vec<(&str, &str)> {
    headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
}

fn send(s3: &S3, line: &str, headers: &[Headers]) -> RequestBuilder {
    s3.with(line, &borrowed(&headers.concat()))
}

fn sha256(content: &str) -> String {
    STANDARD.encode(Sha256::digest(content))
}

async fn read(s3: &S3, name: &str) -> Reply {
    let headers = [key(KEY), header("x-amz-checksum-mode", "ENABLED")];
    let status = if name.contains("partNumber") { 206 } else { 200 };
    send(s3, &format!("GET /box/{name}"), &headers).expect(status).await
}

/// Starts a daemon, and a client whose requests come from its trusted TLS proxy.
async fn start_behind_proxy() -> (Daemon, S3) {
    let (daemon, s3) = start(&["--trusted-proxy", "127.0.0.9"]).await;
    (daemon, s3.sending_from("127.0.0.9", &[("x-forwarded-proto", "https")]))
}

/// A multipart upload under [`KEY`], with SHA-256 checksums.
struct Upload<'a> {
    s3: &'a S3,
    name: &'a str,
    id: String,
}

impl<'a> Upload<'a> {
    async fn begin(s3: &'a S3, name: &'a str) -> Self {
        let headers = [key(KEY), header("x-amz-checksum-algorithm", "SHA256")];
        let created = send(s3, &format!("POST /box/{name}?uploads="), &headers).expect(200).await;
        Self { s3, name, id: created.elements("UploadId")[0].to_owned() }
    }

    fn request(&self, method: &str, query: &str, headers: &[Headers]) -> RequestBuilder {
        send(self.s3, &format!("{method} /box/{}?{query}uploadId={}", self.name, self.id), headers)
    }

    /// Uploads a part and returns its element for the list of parts.
    async fn part(&self, number: u32, content: &str) -> String {
        let request = self.request("PUT", &format!("partNumber={number}&"), &[key(KEY)]);
        let reply = request.body(content.to_owned()).expect(200).await;
        assert_eq!(reply.header(SHA256), sha256(content));
        listed(number, reply.header("etag"), content)
    }

    fn complete(&self, parts: &[String], headers: &[Headers]) -> RequestBuilder {
        let body = format!("<CompleteMultipartUpload>{}</CompleteMultipartUpload>", parts.concat());
        self.request("POST", "", headers).body(body)
    }
}

fn listed(number: u32, etag: &str, content: &str) -> String {
    let checksum = format!("<ChecksumSHA256>{}</ChecksumSHA256>", sha256(content));
    format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag>{checksum}</Part>")
}

async fn assert_ranges(s3: &S3, name: &str, content: &str, boundary: usize) {
    let last = content.len() - 1;
    for (first, last) in
        [(0, 0), (1, 16), (boundary - 5, boundary + 5), (boundary, boundary), (boundary + 1, last)]
    {
        let range = header("range", &format!("bytes={first}-{last}"));
        let reply = send(s3, &format!("GET /box/{name}"), &[key(KEY), range]).expect(206).await;
        assert!(reply.body == content[first..=last], "{name} {first}-{last}");
    }
}

#[tokio::test]
async fn an_object_is_readable_only_with_its_key() {
    let (daemon, s3) = start_behind_proxy().await;
    let content = text('a', (1 << 20) + 160);
    let checksum = header(SHA256, &sha256(&content));
    let md5 = header("content-md5", &STANDARD.encode(Md5::digest(&content)));
    let put = |checks: &[Headers], body: &str| {
        send(&s3, "PUT /box/a", &[key(KEY), checks.concat()]).body(body.to_owned())
    };
    let written = put(&[checksum.clone(), md5.clone()], &content).expect(200).await;
    assert_eq!(written.header(KEY_MD5), key(KEY)[2].1);
    assert!(!written.header("etag").contains(&hex::encode(Md5::digest(&content))));
    for check in [checksum, md5] {
        fails(put(&[check], "other"), 400, "BadDigest").await;
    }
    let whole = read(&s3, "a").await;
    assert!(whole.body == content);
    for name in ["etag", SHA256, KEY_MD5] {
        assert_eq!(whole.header(name), written.header(name));
    }
    assert!(!format!("{:?}", whole.headers).contains("sealed"));
    assert_ranges(&s3, "a", &content, 1 << 20).await;
    send(&s3, "PUT /box/empty", &[key(KEY)]).expect(200).await;
    assert_eq!(read(&s3, "empty").await.body, "");
    s3.form("box", &[&borrowed(&key(KEY))[..], &[("key", "form")]].concat(), "posted")
        .expect(204)
        .await;
    assert_eq!(read(&s3, "form").await.body, "posted");

    s3.put("box/plain", "plain").await;
    let attributes = header("x-amz-object-attributes", "Checksum");
    for line in ["GET /box/a", "HEAD /box/a", "GET /box/a?attributes=", "GET /box/form"] {
        for headers in [Vec::new(), key(OTHER_KEY)] {
            let reply = send(&s3, line, &[headers, attributes.clone()]).expect(400).await;
            assert_eq!([reply.header("etag"), reply.header(SHA256)], ["", ""]);
        }
    }
    fails(send(&s3, "GET /box/plain", &[key(KEY)]), 400, "InvalidRequest").await;
    let altered = |at: usize, value: &str| {
        let mut headers = key(KEY);
        value.clone_into(&mut headers[at].1);
        headers
    };
    let mut bad = vec![key("short"), key(KEY)[..2].into(), key(KEY)[1..].into()];
    bad.extend([altered(0, "AES128"), altered(1, ""), altered(2, &key(OTHER_KEY)[2].1)]);
    bad.push([key(KEY), header("x-amz-server-side-encryption", "AES256")].concat());
    for headers in bad {
        send(&s3, "PUT /box/plain", &[headers]).body("new").expect(400).await;
    }
    let in_url = format!("PUT /box/plain?{}=a", key(KEY)[1].0);
    fails(s3.request(&in_url), 400, "InvalidArgument").await;
    let insecure = s3.sending_from("127.0.0.2", &[("x-forwarded-proto", "https")]);
    for line in ["PUT /box/plain", "GET /box/a"] {
        assert!(send(&insecure, line, &[key(KEY)]).expect(400).await.body.contains("needs HTTPS"));
    }
    assert_eq!(s3.get("box/plain").await, "plain");

    let name = "s3:x-amz-server-side-encryption-customer-algorithm";
    s3.put_policy("box", &[when(deny("*", "PutObject", "box/*"), "Null", name, true)])
        .expect(204)
        .await;
    put(&[], "new").expect(200).await;
    fails(s3.request("PUT /box/a"), 403, "AccessDenied").await;
    daemon.admin("PUT /api/v1/objects/box/a").expect(403).await;
}

#[tokio::test]
async fn unaligned_resent_and_copied_parts_make_one_object() {
    let (_daemon, s3) = start_behind_proxy().await;
    let (first, copied) = (text('a', 5 << 20) + "odd", text('b', 4096));
    send(&s3, "PUT /box/source", &[key(OTHER_KEY)]).body(copied.clone()).expect(200).await;
    let upload = Upload::begin(&s3, "m").await;
    for headers in [Vec::new(), key(OTHER_KEY)] {
        fails(upload.request("PUT", "partNumber=1&", &[headers]).body("x"), 400, "InvalidRequest")
            .await;
    }
    upload.part(2, "not listed").await;
    let replaced = upload.part(3, "replaced").await;
    assert_eq!(upload.part(3, "replaced").await, replaced);
    let range = header("x-amz-copy-source-range", "bytes=7-1007");
    let headers = [key(KEY), source("box/source", Some(OTHER_KEY)), range];
    let reply = upload.request("PUT", "partNumber=3&", &headers).expect(200).await;
    let last = &copied[7..=1007];
    let parts = [upload.part(1, &first).await, listed(3, reply.elements("ETag")[0], last)];

    for (headers, count) in [(key(KEY), 3), (Vec::new(), 0)] {
        let listing = upload.request("GET", "", &[headers]).expect(200).await;
        let expected = [sha256(&first), sha256("not listed"), sha256(last)];
        assert_eq!(listing.elements("ChecksumSHA256"), expected[..count]);
    }
    fails(upload.complete(&[parts[0].clone(), replaced], &[key(KEY)]), 400, "InvalidPart").await;
    for headers in [Vec::new(), key(OTHER_KEY)] {
        fails(upload.complete(&parts, &[headers]), 400, "InvalidRequest").await;
    }
    let completed = upload.complete(&parts, &[key(KEY)]).expect(200).await;
    let repeated = upload.complete(&parts, &[key(KEY)]).expect(200).await;
    assert_eq!(repeated.elements("ETag"), completed.elements("ETag"));

    let (content, whole) = (format!("{first}{last}"), read(&s3, "m").await);
    assert!(whole.body == content);
    let composite = Sha256::digest([Sha256::digest(&first), Sha256::digest(last)].concat());
    assert_eq!(whole.header(SHA256), format!("{}-2", STANDARD.encode(composite)));
    assert_ranges(&s3, "m", &content, first.len()).await;
    let part = read(&s3, "m?partNumber=2").await;
    assert_eq!((part.body.as_str(), part.header(SHA256)), (last, &*sha256(last)));

    send(&s3, "PUT /box/copy", &[source("box/m", Some(KEY)), key(KEY)]).expect(200).await;
    let copy = read(&s3, "copy").await;
    assert!(copy.body == content && copy.header(SHA256) == sha256(&content));

    // Without checksums, completing needs no key.
    let created = send(&s3, "POST /box/n?uploads=", &[key(KEY)]).expect(200).await;
    let upload = Upload { s3: &s3, name: "n", id: created.elements("UploadId")[0].to_owned() };
    let headers = [key(KEY), header(SHA256, &sha256("only"))];
    let part = upload.request("PUT", "partNumber=1&", &headers).body("only").expect(200).await;
    let parts =
        [format!("<Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part>", part.header("etag"))];
    upload.complete(&parts, &[]).expect(200).await;
    assert_eq!(read(&s3, "n").await.body, "only");
}

#[tokio::test]
async fn copies_change_keys_and_native_commands_keep_them() {
    let (daemon, s3) = start_behind_proxy().await;
    s3.put("box?versioning=", ENABLE_VERSIONING).await;
    let described = [header("x-amz-meta-a", "b"), header(SHA256, &sha256("content"))];
    send(&s3, "PUT /box/a", &described).body("content").expect(200).await;
    let keys = [None, Some(OTHER_KEY), Some(OTHER_KEY), None, Some(OTHER_KEY), Some(KEY)];
    for pair in keys.windows(2) {
        let target = pair[1].map(key).unwrap_or_default();
        send(&s3, "PUT /box/a", &[source("box/a", pair[0]), target.clone()]).expect(200).await;
        let headers = [target, header("x-amz-checksum-mode", "ENABLED")];
        let reply = send(&s3, "GET /box/a", &headers).expect(200).await;
        let found = [reply.body.as_str(), reply.header("x-amz-meta-a"), reply.header(SHA256)];
        assert_eq!(found, ["content", "b", &sha256("content")], "{pair:?}");
    }
    for wrong in [None, Some(OTHER_KEY)] {
        fails(send(&s3, "PUT /box/b", &[source("box/a", wrong)]), 400, "InvalidRequest").await;
    }

    let native = |line: &str| daemon.admin(&line.replacen(' ', " /api/v1/objects/box/", 1));
    for request in [
        native("GET a"),
        daemon.admin("GET /api/v1/thumbnails/box/a"),
        native("PATCH a?append").body("more"),
        native("POST a").json(&json!({ "op": "set", "public": true })),
    ] {
        assert!(request.expect(409).await.text("detail").contains("customer key"));
    }
    let details = native("GET a?meta").expect(200).await;
    assert_eq!(details.json()["customer_key"], true);
    native("PUT a").body("plain").expect(200).await;
    assert_eq!(s3.get("box/a").await, "plain");
    let from = |key| json!({ "bucket": "box", "key": key });
    for (key, body) in [
        ("a", json!({ "op": "restore", "version": details.text("version") })),
        ("a", json!({ "op": "set", "tags": { "k": "v" }, "content_type": "text/plain" })),
        ("b", json!({ "op": "copy", "from": from("a") })),
        ("c", json!({ "op": "move", "from": from("b") })),
    ] {
        native(&format!("POST {key}")).json(&body).expect(200).await;
        assert_eq!(read(&s3, key).await.body, "content", "{body}");
    }
    daemon.admin("PUT /api/v1/buckets/box/public").expect(200).await;
    daemon.guest("GET /public/box/c").expect(404).await;
    daemon.guest(&format!("GET /ipfs/{}", details.text("cid"))).expect(404).await;
    assert!(!native("GET c?meta").expect(200).await.body.contains("public_"));
}

pub(super) fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// Maps each byte to a character. Pages of zeros, which are preallocated space, are left out.
fn as_text(bytes: &[u8]) -> String {
    bytes
        .chunks(4096)
        .filter(|page| **page != [0; 4096])
        .flatten()
        .copied()
        .map(char::from)
        .collect()
}

#[tokio::test]
async fn no_file_and_no_log_line_has_the_key_or_identifies_the_content() {
    let directory = tempfile::tempdir().unwrap();
    let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let [cert, tls_key] =
        [("cert", pair.cert.pem()), ("key", pair.key_pair.serialize_pem())].map(|(name, pem)| {
            let path = directory.path().join(name);
            fs::write(&path, pem).unwrap();
            path.to_str().unwrap().to_owned()
        });
    let (daemon, s3) = start(&["--tls-cert", &cert, "--tls-key", &tls_key, "--log", "trace"]).await;
    let contents = [
        "small plankton".to_owned(),
        "large plankton".repeat(6_000),
        "a part of plankton".to_owned(),
    ];
    for content in &contents[..2] {
        let headers = [key(KEY), header(SHA256, &sha256(content))];
        send(&s3, "PUT /box/a", &headers).body(content.clone()).expect(200).await;
    }
    let upload = Upload::begin(&s3, "m").await;
    upload.complete(&[upload.part(1, &contents[2]).await], &[key(KEY)]).expect(200).await;
    send(&s3, "PUT /box/b", &[source("box/m", Some(KEY)), key(KEY)]).expect(200).await;
    assert_eq!(read(&s3, "b").await.body, contents[2]);
    let headers = key(KEY);
    let fields = [&borrowed(&headers)[..], &[("key", "form")]].concat();
    s3.form("box", &fields, &contents[0]).expect(204).await;

    // Errors are logged too. The form's policy expects the first key.
    send(&s3, "GET /box/a", &[key(OTHER_KEY)]).expect(400).await;
    send(&S3 { secret_key: "wrong".to_owned(), ..s3.clone() }, "GET /box/a", &[key(KEY)])
        .expect(403)
        .await;
    let (client, form) = s3.form("box", &fields, "").build_split();
    let mut form = form.unwrap();
    let body = String::from_utf8_lossy(form.body().unwrap().as_bytes().unwrap());
    *form.body_mut() = Some(
        body.replace(&format!("\n{}\r", headers[1].1), &format!("\n{}\r", key(OTHER_KEY)[1].1))
            .into(),
    );
    RequestBuilder::from_parts(client, form).expect(403).await;
    s3.put("box/control", "visible control").await;

    let paths = files(&daemon.data_dir()).into_iter().chain([daemon.log_file()]);
    // Searching text is fast in an unoptimised build too.
    let stored: Vec<_> =
        paths.filter_map(|path| Some((as_text(&fs::read(&path).ok()?), path))).collect();
    let find = |bytes: &[u8]| {
        let wanted = as_text(bytes);
        stored.iter().find(|(content, _)| content.contains(&wanted)).map(|(_, path)| path)
    };
    for control in [&b"visible control"[..], &Md5::digest("visible control"), b"TRACE"] {
        assert!(find(control).is_some(), "{}", control.escape_ascii());
    }
    let mut secrets = vec![KEY.as_bytes().to_vec(), OTHER_KEY.into(), "plankton".into()];
    secrets.extend(contents.iter().map(|content| Md5::digest(content).to_vec()));
    for secret in &secrets {
        for form in [secret.clone(), hex::encode(secret).into(), STANDARD.encode(secret).into()] {
            assert_eq!(find(&form), None, "{}", form.escape_ascii());
        }
    }
    // The client's checksum is a request header, so only its stored form counts.
    for content in &contents {
        assert_eq!(find(&Sha256::digest(content)), None);
    }
}

#[tokio::test]
async fn links_and_archives_refuse_it() {
    let (daemon, s3) = start_behind_proxy().await;
    let share = |name: &str| {
        daemon.admin("POST /api/v1/shares").json(&json!({ "bucket": "box", "key": name }))
    };
    s3.put("box/a", "plain").await;
    let file = share("a").expect(201).await.text("path");
    let folder = share("").expect(201).await.text("path");
    send(&s3, "PUT /box/a", &[key(KEY)]).body("content").expect(200).await;
    share("a").expect(409).await;
    daemon.admin("GET /api/v1/zip/box").expect(409).await;
    for (path, status) in [(file, 404), (format!("{folder}/a"), 404), (folder, 409)] {
        daemon.guest(&format!("GET {path}?download")).expect(status).await;
    }
}

#[tokio::test]
async fn its_text_is_never_extracted() {
    let (daemon, s3) = start_behind_proxy().await;
    set_indexed(&daemon, "box", true).await;
    send(&s3, "PUT /box/sealed.txt", &[key(KEY)]).body("a sealed walrus").expect(200).await;
    s3.put("box/plain.txt", "a plain walrus").await;
    wait_for_hits(&daemon, "walrus", &["plain.txt"]).await;
    let status = daemon.admin("GET /api/v1/text-status/box/sealed.txt").expect(200).await;
    assert_eq!(status.text("reason"), "customer_key");
    let refused = daemon.admin("GET /api/v1/text/box/sealed.txt").expect(409).await;
    assert!(refused.text("detail").contains("customer key"));
    let metrics = daemon.admin("GET /metrics").expect(200).await.body;
    assert!(metrics.contains("shoal_text_extractions_total 1\n"), "{metrics}");
}
