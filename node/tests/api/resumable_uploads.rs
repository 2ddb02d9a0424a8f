//! Uploading a file in parts and joining them.

use protocol_base::{Cid, Codec};
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, User};

const MIB: usize = 1 << 20;

/// Returns text in which no two chunks are equal.
fn text(bytes: usize) -> String {
    let mut text: String = (0..bytes.div_ceil(64)).map(|line| format!("{line:63}\n")).collect();
    text.truncate(bytes);
    text
}

async fn begin(user: &User<'_>) -> String {
    user.request("POST uploads").expect(201).await.text("upload")
}

async fn send(user: &User<'_>, upload: &str, part: &str) -> Value {
    let request = user.request(&format!("POST content?upload={upload}"));
    request.body(part.to_owned()).expect(201).await.json()
}

fn join(user: &User<'_>, upload: &str, parts: &[&Value]) -> RequestBuilder {
    user.request(&format!("POST uploads/{upload}/join")).json(&json!({ "parts": parts }))
}

fn name(user: &User<'_>, upload: &str, joined: &Value) -> RequestBuilder {
    let op =
        json!({ "op": "name", "cid": joined["cid"], "size": joined["size"], "upload": upload });
    user.request("POST objects/mine/joined").header("if-none-match", "*").json(&op)
}

#[tokio::test]
async fn joined_parts_have_the_cid_of_a_single_upload() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    let quota = json!({ "quota_bytes": 64 * MIB });
    daemon.admin("PATCH /api/v1/users/ann/quota").json(&quota).expect(200).await;
    let (content, upload) = (text(5 * MIB + 7), begin(&ann).await);
    let first = send(&ann, &upload, &content[..2 * MIB]).await;
    let second = send(&ann, &upload, &content[2 * MIB..3 * MIB]).await;
    send(&ann, &upload, &content[3 * MIB..]).await;
    // As after a lost response.
    let third = send(&ann, &upload, &content[3 * MIB..]).await;
    let parts = [&first, &second, &third];
    let joined = join(&ann, &upload, &parts).expect(201).await.json();
    assert_eq!(join(&ann, &upload, &parts).expect(201).await.json(), joined);
    ann.request("GET objects/mine/joined").expect(404).await;

    name(&ann, &upload, &joined).expect(200).await;
    name(&ann, &upload, &joined).expect(412).await;
    ann.request(&format!("DELETE uploads/{upload}")).expect(204).await;
    assert!(ann.request("GET objects/mine/joined").expect(200).await.body == content);
    assert_eq!(joined["cid"], daemon.put("whole/file", &content).await);
    join(&ann, &upload, &parts).expect(409).await;
}

#[tokio::test]
async fn invalid_parts_are_refused() {
    let daemon = Daemon::start(&[]).await;
    let admin = User { daemon: &daemon, token: daemon.token.clone() };
    let upload = begin(&admin).await;
    let whole = send(&admin, &upload, &text(2 * MIB)).await;
    let short = send(&admin, &upload, "short").await;
    let sized = |size: usize| json!({ "cid": whole["cid"], "size": size });
    let absent = |codec| json!({ "cid": Cid::of(codec, b"absent").to_string(), "size": MIB });
    for (parts, status, reason) in [
        (vec![], 400, "1 to 10000 parts"),
        (vec![&short; 10_001], 400, "1 to 10000 parts"),
        (vec![&sized(0)], 400, "1 byte to 1 GiB"),
        (vec![&short, &whole], 400, "multiple of 1 MiB"),
        (vec![&sized(MIB)], 400, "does not have"),
        (vec![&sized(3 * MIB)], 400, "does not have"),
        (vec![&absent(Codec::DagPb)], 409, "upload it first"),
    ] {
        let detail = join(&admin, &upload, &parts).expect(status).await.text("detail");
        assert!(detail.contains(reason), "{detail}");
    }
    let joined = join(&admin, &upload, &[&absent(Codec::Raw), &short]).expect(201).await.json();
    name(&admin, &upload, &joined).expect(409).await;
}

#[tokio::test]
async fn a_restricted_user_cannot_join_what_another_user_stored() {
    let daemon = Daemon::start(&[]).await;
    let (eve, content) = (daemon.restricted("eve").await, text(2 * MIB));
    let (root, upload) = (daemon.put("vault/secret", &content).await, begin(&eve).await);
    let leaf = Cid::of(Codec::Raw, &content.as_bytes()[..MIB]).to_string();
    let absent = Cid::of(Codec::DagPb, b"absent").to_string();
    for (cid, size) in [(root, 2 * MIB), (leaf, MIB), (absent, MIB)] {
        let part = json!({ "cid": cid, "size": size });
        let detail = join(&eve, &upload, &[&part]).expect(409).await.text("detail");
        assert!(
            detail.starts_with(&format!("block {cid} is not part of your uploads")),
            "{detail}"
        );
    }
}
