//! Committing content without sending the blocks that the cluster already has.

use protocol_base::dag::{Block, FileBuilder};
use protocol_base::{Cid, Codec};
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, User};
use super::policy_documents::{allow, document};

const MIB: usize = 1 << 20;

/// Returns one full chunk for each letter.
fn text(letters: &str) -> String {
    letters.chars().map(|letter| letter.to_string().repeat(MIB)).collect()
}

fn leaf(letter: char) -> Cid {
    Cid::of(Codec::Raw, text(&letter.to_string()).as_bytes())
}

/// A file whose root node and chosen leaves were sent in an open upload.
struct Staged {
    upload: String,
    root: Cid,
    size: usize,
}

async fn stage(user: &User<'_>, letters: &str, sent: &str) -> Staged {
    let upload = user.request("POST uploads").expect(201).await.text("upload");
    let (mut builder, mut blocks) = (FileBuilder::new(), Vec::new());
    for letter in letters.chars() {
        builder.leaf(leaf(letter), 1 << 20, &mut blocks);
    }
    let root = builder.finish(&mut blocks).cid;
    for letter in sent.chars() {
        blocks.push(Block { cid: leaf(letter), bytes: text(&letter.to_string()).into() });
    }
    for Block { cid, bytes } in blocks {
        user.request(&format!("PUT blocks/{cid}?upload={upload}")).body(bytes).expect(201).await;
    }
    Staged { upload, root, size: letters.len() * MIB }
}

fn commit(user: &User<'_>, staged: &Staged, name: &str, base: &str) -> RequestBuilder {
    let Staged { upload, root, size } = staged;
    let op = json!({ "op": "name", "cid": root.to_string(), "size": size, "upload": upload });
    user.request(&format!("POST objects/{name}")).header("x-shoal-object", base).json(&op)
}

async fn held(user: &User<'_>, letters: &str) -> Value {
    let request = user.request("POST block-lookup").json(&json!({ "cids": cids(letters) }));
    request.expect(200).await.json()["held"].clone()
}

fn cids(letters: &str) -> Value {
    letters.chars().map(|letter| leaf(letter).to_string()).collect()
}

#[tokio::test]
async fn a_base_supplies_its_own_blocks_and_no_others() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    daemon.put("vault/secret", &text("st")).await;
    ann.request("PUT objects/mine/log").body(text("ab")).expect(201).await;

    let appended = stage(&ann, "abc", "c").await;
    commit(&ann, &appended, "mine/new", "mine/absent").expect(409).await;
    commit(&ann, &appended, "mine/new", "no-slash").expect(400).await;
    commit(&ann, &appended, "mine/new", "mine/log").expect(200).await;
    ann.request(&format!("DELETE uploads/{}", appended.upload)).expect(204).await;
    assert!(ann.request("GET objects/mine/new").expect(200).await.body == text("abc"));

    // A block of another user and one that does not exist get the same refusal.
    for letter in ['s', 'z'] {
        let staged = stage(&ann, &format!("ab{letter}"), "b").await;
        for base in ["mine/log", "vault/secret"] {
            let detail = commit(&ann, &staged, "mine/stolen", base).expect(409).await;
            assert!(detail.text("detail").contains("is not part of your uploads"), "{base}");
        }
    }
    ann.request("GET objects/mine/stolen").expect(404).await;
}

#[tokio::test]
async fn a_base_needs_the_right_to_read_it() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    daemon.put("home/ann/file", &text("ab")).await;
    daemon.put("home/bob/file", &text("st")).await;
    let policy = document(&[allow("ann", "ListBucket", "home"), allow("ann", "*", "home/ann/*")]);
    daemon.admin("PUT /api/v1/buckets/home/policy").body(policy).expect(200).await;
    let listed = stage(&ann, "stc", "c").await;
    commit(&ann, &listed, "home/ann/copy", "home/bob/file").expect(409).await;
    let readable = stage(&ann, "abc", "c").await;
    commit(&ann, &readable, "home/ann/copy", "home/ann/file").expect(200).await;
}

#[tokio::test]
async fn reused_blocks_count_towards_a_quota() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    let quota = json!({ "quota_bytes": 6 * MIB });
    daemon.admin("PATCH /api/v1/users/ann/quota").json(&quota).expect(200).await;
    ann.request("PUT objects/mine/log").body(text("abcd")).expect(201).await;
    let appended = stage(&ann, "abcde", "e").await;
    commit(&ann, &appended, "mine/new", "mine/log").expect(507).await;
    ann.request("GET objects/mine/new").expect(404).await;
}

#[tokio::test]
async fn a_lookup_shows_a_restricted_user_only_their_open_uploads() {
    let daemon = Daemon::start(&[]).await;
    let admin = User { daemon: &daemon, token: daemon.token.clone() };
    let ann = daemon.restricted("ann").await;
    daemon.put("vault/secret", &text("st")).await;
    let staged = stage(&ann, "ab", "a").await;
    assert_eq!(held(&admin, "sabt").await, cids("sat"));
    assert_eq!(held(&ann, "sabt").await, cids("a"));
    ann.request(&format!("DELETE uploads/{}", staged.upload)).expect(204).await;
    assert_eq!(held(&ann, "sabt").await, cids(""));

    for invalid in [vec!["no CID".to_owned()], vec![leaf('a').to_string(); 1025]] {
        ann.request("POST block-lookup").json(&json!({ "cids": invalid })).expect(400).await;
    }
}
