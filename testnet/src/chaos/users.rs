//! Authentication and ownership: requests need a valid token, and users cannot write to each
//! other's buckets.
//!
//! The scenario tries every route in `openapi.json` without a token, so new routes are covered
//! automatically.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_api::{Listing, Object, Secret, Stored, Tokens, UploadBegun, User, Users, Versions};
use protocol_base::{Cid, Codec};
use reqwest::{Method, RequestBuilder};
use serde_json::json;
use tokio::process::Child;

use super::client::{shoal, start};
use super::context::{Ctx, TestCluster};
use super::dag_sizes;
use super::edit::stored_bytes;
use super::outcome::{Response, send};
use super::requests::object_url;
use super::views::leader;
use super::wait::{eventually, pause};
use crate::harness::{UpOptions, free_ports, tokens};

/// Monitoring routes, which [`private_metrics`] checks.
const MONITORING: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

/// Sign-in, public links and the gateway, which need no bearer token. The daemon's `api` tests cover them.
const ANONYMOUS: [&str; 10] = [
    "/api/v1/login",
    "/api/v1/oidc",
    "/api/v1/oidc/start",
    "/api/v1/oidc/finish",
    "/api/v1/invitation/check",
    "/api/v1/invitation/accept",
    "/api/v1/session",
    "/public/{bucket}/{key}",
    "/ipfs/{cid}",
    "/ipfs/{cid}/{path}",
];

/// How long a stale peer handles requests alone, before the peers that could update it resume.
const STALE_WINDOW: Duration = Duration::from_millis(500);

/// Guards against pagination that never ends.
const PAGES_MAX: usize = 100;

/// Upper bound on the cleanup of a failed upload in a healthy cluster.
const CLEANUP_TIME: Duration = Duration::from_secs(1);

/// Size of a body that will be rejected: several chunks.
const REJECTED_BYTES: usize = 3 << 20;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let flags = vec!["--grace".to_owned(), "1s".to_owned()];
    let options = UpOptions { flags, ..UpOptions::peers(3) };
    let mut cluster = ctx.start_cluster(&options).await?;
    without_a_token(ctx, &cluster).await.context("without a token")?;
    two_users(ctx, &mut cluster).await.context("two users")?;
    revoked_while_paused(ctx, &mut cluster)
        .await
        .context("a revoked token that a peer still has cached")?;
    pages(ctx, &cluster).await.context("pagination of users and tokens")?;
    admin_token_file(&cluster).context("the admin token file")?;
    drop(cluster);
    private_metrics(ctx).await.context("with private metrics")
}

/// Sends requests with one user's token, or with none.
pub(super) struct Caller<'a> {
    ctx: &'a Ctx,
    token: Option<String>,
}

impl<'a> Caller<'a> {
    pub(super) fn request(&self, method: Method, url: &str) -> RequestBuilder {
        self.ctx.http.request_with(method, url, self.token.as_deref())
    }

    async fn patch(&self, url: &str, name: &str, body: Vec<u8>) -> anyhow::Result<Response> {
        let url = format!("{}?append", object_url(url, name));
        Ok(send(self.request(Method::PATCH, &url).body(body)).await?)
    }

    async fn put(&self, url: &str, name: &str, body: Vec<u8>) -> anyhow::Result<Response> {
        Ok(send(self.request(Method::PUT, &object_url(url, name)).body(body)).await?)
    }
}

async fn without_a_token(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let url = cluster.url("a1")?;
    let text = ctx.http.get(&format!("{url}/openapi.json")).await?;
    let described: serde_json::Value = serde_json::from_str(&text)?;
    let paths = described["paths"].as_object().context("no paths are described")?;
    let mut tried = 0;
    let is_guarded = |path: &str| !MONITORING.contains(&path) && !ANONYMOUS.contains(&path);
    for (path, methods) in paths.iter().filter(|(path, _)| is_guarded(path)) {
        let path: String =
            path.replace("{bucket}", "b").replace("{*key}", "k").replace("{key}", "k");
        for method in methods.as_object().context("no methods are described")?.keys() {
            let Ok(method) = Method::from_bytes(method.to_uppercase().as_bytes()) else { continue };
            let is_of_object = path.starts_with("/api/v1/objects/") || method.is_safe();
            if !is_of_object {
                // An unsupported precondition must be rejected, not ignored.
                let asked = ctx.http.request(method.clone(), &format!("{url}{path}"));
                let response = send(asked.header("if-match", "\"1\"")).await?;
                let refused = response.expect_problem(400, "invalid");
                refused.with_context(|| format!("{method} {path} with a precondition"))?;
            }
            let unknown = ctx.http.request(method.clone(), &format!("{url}{path}?nonsense=1"));
            let response = send(unknown).await?;
            ensure!(
                response.status == 400,
                "{method} {path} with an unknown parameter: {}",
                response.status
            );
            for token in [None, Some("0".repeat(64)), Some(String::new())] {
                let caller = Caller { ctx, token };
                let response =
                    send(caller.request(method.clone(), &format!("{url}{path}"))).await?;
                ensure!(response.status == 401, "{method} {path}: {}", response.status);
                if method != Method::HEAD {
                    response.expect_problem(401, "denied").with_context(|| path.clone())?;
                }
                tried += 1;
            }
        }
    }
    let anonymous = Caller { ctx, token: None };
    for path in ["/openapi.json", "/api/v1/no-such-thing"] {
        let response = send(anonymous.request(Method::GET, &format!("{url}{path}"))).await?;
        ensure!(response.status == 401 || response.status == 404, "{path}: {}", response.status);
        ensure!(
            path != "/openapi.json" || response.status == 401,
            "{path} is served without a token"
        );
    }
    ctx.note(format!("{tried} requests without a valid token refused"));
    Ok(())
}

/// Creates an unrestricted user and a token.
async fn user<'a>(ctx: &'a Ctx, url: &str, name: &str) -> anyhow::Result<(Caller<'a>, Secret)> {
    let users = ctx.http.request(Method::POST, &format!("{url}/api/v1/users"));
    send(users.json(&json!({ "name": name, "restricted": false }))).await?.expect(201)?;
    let tokens = ctx.http.request(Method::POST, &format!("{url}/api/v1/tokens"));
    let made = send(tokens.json(&json!({ "user": name, "label": "test" }))).await?.expect(201)?;
    let secret: Secret = made.document()?;
    Ok((Caller { ctx, token: Some(secret.token.clone()) }, secret))
}

async fn two_users(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let urls = cluster.urls();
    let (ann, secret) = user(ctx, &urls[0], "ann").await?;
    let (bob, _) = user(ctx, &urls[1], "bob").await?;
    // A new token works on every peer immediately.
    for url in &urls {
        let found = send(ann.request(Method::GET, &format!("{url}/api/v1/whoami"))).await?;
        ensure!(
            found.expect(200)?.document::<User>()?.name == "ann",
            "whoami returned the wrong user"
        );
    }
    ann.put(&urls[1], "anns/one", b"first".to_vec()).await?.expect(201)?;
    bob.put(&urls[2], "bobs/one", b"mine".to_vec()).await?.expect(201)?;
    let open = ann.request(Method::PATCH, &format!("{}/api/v1/buckets/anns", urls[1]));
    send(open.json(&json!({ "private": false }))).await?.expect(200)?;
    others_write_nothing(ctx, cluster, &bob).await?;
    uploads_have_owners(&urls, &ann, &bob).await.context("an upload in parts")?;
    reused_user_name(ctx, &urls).await.context("a reused user name")?;
    // Only an administrator can name content without sending it.
    let admin = Caller { ctx, token: tokens::of(&urls[0]) };
    dag_sizes::run(&urls, &admin).await.context("content that does not match its description")?;
    parts_stay(ctx, &urls, &ann).await.context("an interrupted part")?;
    committed_content_survives(&urls, &admin).await.context("committed content")?;

    // List by owner across all buckets, over HTTP and through the CLI.
    for (name, wanted) in [("ann", "anns"), ("bob", "bobs")] {
        let url = format!("{}/api/v1/objects?owner={name}", urls[0]);
        let found: Listing = send(bob.request(Method::GET, &url)).await?.expect(200)?.document()?;
        let buckets: Vec<_> = found.objects.iter().map(|object| object.bucket.as_deref()).collect();
        let are = !buckets.is_empty() && buckets.iter().all(|bucket| *bucket == Some(wanted));
        ensure!(are, "{name} owns objects of {buckets:?}");
        let printed = shoal(&cluster.files()?, &[&urls[2]], &["ls", "--owner", name]).await?;
        let printed = printed.expect(0)?.out;
        ensure!(
            printed.lines().count() == buckets.len()
                && printed.lines().all(|line| line.contains(wanted)),
            "ls --owner {name}: {printed}"
        );
    }

    // Operations reserved for administrators.
    for (method, path, body) in [
        (Method::GET, "users", None),
        (Method::POST, "users", Some(json!({ "name": "eve" }))),
        (Method::POST, "tokens", Some(json!({ "user": "ann" }))),
        (Method::POST, "cluster/invites", Some(json!({}))),
        (Method::DELETE, "users/ann", None),
        (Method::PATCH, "buckets/anns", Some(json!({ "owner": "bob" }))),
        (Method::DELETE, "buckets/anns", None),
    ] {
        let mut request = bob.request(method.clone(), &format!("{}/api/v1/{path}", urls[0]));
        if let Some(body) = body {
            request = request.json(&body);
        }
        let response = send(request).await?;
        response.expect_problem(403, "denied").with_context(|| format!("{method} {path}"))?;
    }

    // Users can list and revoke only their own tokens. A revoked token fails on every peer.
    let url = format!("{}/api/v1/tokens", urls[1]);
    let found: Tokens = send(bob.request(Method::GET, &url)).await?.expect(200)?.document()?;
    ensure!(found.tokens.iter().all(|token| token.user == "bob"), "{found:?}");
    let url = format!("{}/api/v1/tokens/{}", urls[1], secret.id);
    let response = send(bob.request(Method::DELETE, &url)).await?;
    ensure!([403, 404].contains(&response.status), "another user's token: {}", response.status);
    send(ann.request(Method::DELETE, &url)).await?.expect(204)?;
    for url in &urls {
        eventually(async || {
            let asked = ann.request(Method::GET, &format!("{url}/api/v1/whoami"));
            send(asked).await?.expect_problem(401, "denied")
        })
        .await?;
    }
    Ok(())
}

/// Every kind of write to another user's bucket is denied and stores no bytes.
async fn others_write_nothing(
    ctx: &Ctx,
    cluster: &TestCluster,
    bob: &Caller<'_>,
) -> anyhow::Result<()> {
    let url = cluster.url("a2")?;
    let vain = |byte: u8| vec![byte; REJECTED_BYTES];
    let before = stored_bytes(ctx, cluster).await?;
    bob.patch(&url, "anns/one", vain(1)).await?.expect_problem(403, "denied").context("PATCH")?;
    bob.put(&url, "anns/one", vain(2)).await?.expect_problem(403, "denied").context("PUT")?;
    bob.put(&url, "anns/two", vain(3))
        .await?
        .expect_problem(403, "denied")
        .context("a new name")?;
    let stored = stored_bytes(ctx, cluster).await? - before;
    ensure!(stored == 0, "{stored} bytes were stored for a user without write permission");
    let operations: BTreeMap<&str, serde_json::Value> = [
        ("anns/copy", json!({ "op": "copy", "from": { "bucket": "bobs", "key": "one" } })),
        ("bobs/taken", json!({ "op": "move", "from": { "bucket": "anns", "key": "one" } })),
        ("anns/one", json!({ "op": "set", "tags": { "by": "bob" } })),
    ]
    .into();
    for (name, operation) in operations {
        let request = bob.request(Method::POST, &object_url(&url, name)).json(&operation);
        send(request).await?.expect_problem(403, "denied").with_context(|| name.to_owned())?;
    }
    let request = bob.request(Method::DELETE, &object_url(&url, "anns/one"));
    send(request).await?.expect_problem(403, "denied").context("DELETE")?;
    let body = send(bob.request(Method::GET, &object_url(&url, "anns/one"))).await?;
    ensure!(body.expect(200)?.body == b"first"[..], "another user's object changed");
    Ok(())
}

/// Starts a multi-request upload and returns its ID.
pub(super) async fn begin(caller: &Caller<'_>, url: &str) -> anyhow::Result<String> {
    let begun = send(caller.request(Method::POST, &format!("{url}/api/v1/uploads"))).await?;
    Ok(begun.expect(201)?.document::<UploadBegun>()?.upload)
}

/// Builds the operation that commits an upload's content as an object.
pub(super) fn naming(cid: &str, upload: &str, size: usize) -> serde_json::Value {
    json!({ "op": "name", "cid": cid, "upload": upload, "size": size, "tags": {}, "public": false })
}

/// A user cannot extend, commit or abort another user's upload, or use an upload ID not yet issued.
async fn uploads_have_owners(
    urls: &[String],
    ann: &Caller<'_>,
    bob: &Caller<'_>,
) -> anyhow::Result<()> {
    let upload = begin(ann, &urls[0]).await?;
    let cid = Cid::of(Codec::Raw, b"mine").to_string();
    for url in urls {
        let block = format!("{url}/api/v1/blocks/{cid}?upload={upload}");
        let part = format!("{url}/api/v1/content?upload={upload}");
        let pin = format!("{url}/api/v1/content/{cid}?upload={upload}&size=4");
        for (what, request) in [
            ("a block", bob.request(Method::PUT, &block).body("mine")),
            ("a part", bob.request(Method::POST, &part).body("mine")),
            ("a pin", bob.request(Method::PUT, &pin)),
            (
                "a name",
                bob.request(Method::POST, &object_url(url, "bobs/two"))
                    .json(&naming(&cid, &upload, 4)),
            ),
            ("its end", bob.request(Method::DELETE, &format!("{url}/api/v1/uploads/{upload}"))),
        ] {
            send(request).await?.expect_problem(403, "denied").context(what)?;
        }
        let number = u128::from_str_radix(&upload, 16)?;
        for ahead in 1..40 {
            let next = format!("{:032x}", number + ahead);
            let request = bob.request(Method::POST, &object_url(url, "bobs/two"));
            let response = send(request.json(&naming(&cid, &next, 4))).await?;
            response.expect_problem(409, "conflict").context("an unknown upload")?;
        }
        let after = ann.put(url, "anns/after", b"uploads go on".to_vec()).await?;
        ensure!([200, 201].contains(&after.status), "an upload after that: {}", after.status);
    }
    for url in urls {
        let part = format!("{url}/api/v1/content?upload={upload}");
        send(ann.request(Method::POST, &part).body("mine")).await?.expect(201)?;
    }
    let ended = ann.request(Method::DELETE, &format!("{}/api/v1/uploads/{upload}", urls[0]));
    send(ended).await?.expect(204)?;
    // Every peer rejects the aborted upload, however late it learned of the abort.
    for url in urls {
        let part = format!("{url}/api/v1/content?upload={upload}");
        let response = send(ann.request(Method::POST, &part).body("mine")).await?;
        response.expect_problem(409, "conflict").context("an upload that was ended")?;
    }
    Ok(())
}

/// A new user with a deleted user's name does not inherit that user's uploads.
async fn reused_user_name(ctx: &Ctx, urls: &[String]) -> anyhow::Result<()> {
    let (former, _) = user(ctx, &urls[0], "una").await?;
    let upload = begin(&former, &urls[0]).await?;
    let cid = Cid::of(Codec::Raw, b"former").to_string();
    for url in urls {
        let part = format!("{url}/api/v1/content?upload={upload}");
        send(former.request(Method::POST, &part).body("former")).await?.expect(201)?;
    }
    let una = format!("{}/api/v1/users/una", urls[1]);
    send(ctx.http.request(Method::DELETE, &una)).await?.expect(204)?;
    let (new, _) = user(ctx, &urls[2], "una").await?;
    for url in urls {
        let part = format!("{url}/api/v1/content?upload={upload}");
        let name = new.request(Method::POST, &object_url(url, "unas/one"));
        let pin = format!("{url}/api/v1/content/{cid}?upload={upload}&size=6");
        for (what, request) in [
            ("a part", new.request(Method::POST, &part).body("mine")),
            ("a name", name.json(&naming(&cid, &upload, 6))),
            ("a pin", new.request(Method::PUT, &pin)),
            ("an administrator's part", ctx.http.request(Method::POST, &part).body("mine")),
        ] {
            send(request).await?.expect_problem(409, "conflict").context(what)?;
        }
    }
    let own = begin(&new, &urls[0]).await?;
    let part = format!("{}/api/v1/content?upload={own}", urls[1]);
    send(new.request(Method::POST, &part).body("mine")).await?.expect(201)?;
    send(ctx.http.request(Method::DELETE, &una)).await?.expect(204).map(drop)
}

/// An interrupted part does not discard parts that were already acknowledged.
async fn parts_stay(ctx: &Ctx, urls: &[String], ann: &Caller<'_>) -> anyhow::Result<()> {
    let upload = begin(ann, &urls[0]).await?;
    let part = format!("{}/api/v1/content?upload={upload}", urls[0]);
    let first = send(ann.request(Method::POST, &part).body("the first part")).await?.expect(201)?;
    let first: Stored = first.document()?;
    let broken = futures::stream::iter([
        Ok(bytes::Bytes::from(vec![9; REJECTED_BYTES])),
        Err(std::io::Error::other("the client disconnects")),
    ]);
    let broken = ann.request(Method::POST, &part).body(reqwest::Body::wrap_stream(broken));
    ensure!(send(broken).await.is_err(), "an interrupted part got a response");
    let failures = async || ctx.http.metric(&urls[0], "shoal_upload_failures_total").await;
    eventually(async || {
        ensure!(failures().await? >= 1, "no upload has failed");
        Ok(())
    })
    .await?;
    for _ in 0..20 {
        let block = format!("{}/api/v1/blocks/{}", urls[1], first.cid);
        send(ctx.http.request(Method::GET, &block)).await?.expect(200).context("the first part")?;
        pause(CLEANUP_TIME / 20).await;
    }
    let request = ann.request(Method::POST, &object_url(&urls[1], "anns/parts"));
    send(request.json(&naming(&first.cid, &upload, 14))).await?.expect(200)?;
    let found = send(ann.request(Method::GET, &object_url(&urls[2], "anns/parts"))).await?;
    ensure!(found.expect(200)?.body == b"the first part"[..], "the first part has wrong bytes");
    Ok(())
}

/// Committing existing content as an object keeps it alive after its other references are deleted,
/// even though the client sent no bytes. Missing content and wrong sizes are rejected.
async fn committed_content_survives(urls: &[String], admin: &Caller<'_>) -> anyhow::Result<()> {
    // Two chunks and their root.
    let body: Vec<u8> = (0..(3_u32 << 19)).map(|byte| (byte % 251) as u8).collect();
    let stored = admin.put(&urls[0], "anns/first", body.clone()).await?.expect(201)?;
    let root = stored.document::<Object>()?.cid.context("the object has no root CID")?;
    let other = admin.put(&urls[0], "anns/other", body[1..].to_vec()).await?.expect(201)?;
    let other = other.document::<Object>()?.cid.context("the object has no root CID")?;
    let upload = begin(admin, &urls[1]).await?;
    let url = object_url(&urls[1], "anns/named");
    let name = |body| admin.request(Method::POST, &url).json(&body);
    for size in [0, body.len() - 1, body.len() + 1] {
        let response = send(name(naming(&root, &upload, size))).await?;
        response.expect_problem(400, "invalid").context("a wrong size")?;
    }
    let nowhere = Cid::of(Codec::Raw, b"nobody ever stored this").to_string();
    let response = send(name(naming(&nowhere, &upload, 23))).await?;
    response.expect_problem(409, "conflict").context("missing content")?;
    send(admin.request(Method::GET, &url)).await?.expect_problem(404, "not_found")?;
    send(name(naming(&root, &upload, body.len()))).await?.expect(200)?;
    let ended = admin.request(Method::DELETE, &format!("{}/api/v1/uploads/{upload}", urls[2]));
    send(ended).await?.expect(204)?;

    for name in ["anns/first", "anns/other"] {
        let versions = format!("{}/api/v1/versions/{name}", urls[0]);
        send(admin.request(Method::DELETE, &object_url(&urls[0], name))).await?.expect(200)?;
        let found = send(admin.request(Method::GET, &versions)).await?.expect(200)?;
        for version in found.document::<Versions>()?.versions {
            let version = version.version.context("the version has no number")?;
            let url = format!("{}?version={version}", object_url(&urls[0], name));
            send(admin.request(Method::DELETE, &url)).await?.expect(200)?;
        }
    }
    for url in urls {
        // Once the unreferenced object is gone everywhere, GC has had its chance at the first one
        // too.
        let gone = format!("{url}/api/v1/blocks/{other}");
        eventually(async || send(admin.request(Method::GET, &gone)).await?.expect(404).map(|_| ()))
            .await
            .context("unreferenced content is freed")?;
    }
    for url in urls {
        let found = send(admin.request(Method::GET, &object_url(url, "anns/named"))).await?;
        ensure!(found.expect(200)?.body == body, "the named object has wrong bytes through {url}");
    }
    Ok(())
}

/// A peer that was paused while a token was revoked rejects it for reads and writes, even for
/// requests that arrive before the peer has caught up.
async fn revoked_while_paused(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let (eve, secret) = user(ctx, &cluster.url("a0")?, "eve").await?;
    let leads = leader(cluster.net()).await?;
    let names = cluster.names();
    let away = names.iter().find(|name| **name != leads).context("no follower found")?.clone();
    let (url, there) = (cluster.url(&away)?, cluster.url(&leads)?);
    // Let the peer cache the token.
    send(eve.request(Method::GET, &format!("{url}/api/v1/whoami"))).await?.expect(200)?;
    let upload = begin(&eve, &url).await?;
    let part = format!("{url}/api/v1/content?upload={upload}");
    send(eve.request(Method::POST, &part).body("a part before")).await?.expect(201)?;
    cluster.net().pause(&away)?;
    let revoke = format!("{there}/api/v1/tokens/{}", secret.id);
    send(ctx.http.request(Method::DELETE, &revoke)).await?.expect(204)?;
    let asked = async {
        let (read, written, locked, added) = futures::future::join4(
            send(eve.request(Method::GET, &format!("{url}/api/v1/whoami"))),
            eve.put(&url, "eves/one", b"after".to_vec()),
            send(
                eve.request(Method::POST, &format!("{url}/api/v1/locks/eves"))
                    .json(&json!({ "op": "acquire", "owner": "eve", "ttl_ms": 1000 })),
            ),
            send(eve.request(Method::POST, &part).body("a part after")),
        )
        .await;
        let answers =
            [("a read", read?), ("a write", written?), ("a lock", locked?), ("a part", added?)];
        for (what, response) in answers {
            let is_refused = [401, 403].contains(&response.status);
            ensure!(is_refused, "{what} was answered with {}", response.status);
        }
        anyhow::Ok(())
    };
    // Resume the stale peer alone, so that it receives the requests before it can reach the others.
    let net = cluster.net();
    let others: Vec<&String> = names.iter().filter(|name| **name != away).collect();
    others.iter().try_for_each(|name| net.pause(name))?;
    net.resume(&away)?;
    let resumed = async {
        pause(STALE_WINDOW).await;
        others.iter().try_for_each(|name| net.resume(name))
    };
    futures::future::try_join(asked, resumed).await?;
    let found = send(ctx.http.request(Method::GET, &object_url(&there, "eves/one"))).await?;
    ensure!(found.status == 404, "a change by a revoked token was made: {}", found.status);
    Ok(())
}

/// Pagination lists all users and tokens.
async fn pages(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let url = cluster.url("a1")?;
    let (mut users, mut tokens, mut after) = (Vec::new(), 0, None);
    for page in 0.. {
        ensure!(page < PAGES_MAX, "the pages of users do not end: {users:?}");
        let from = after.take().map(|after: String| format!("&after={after}"));
        let query = format!("limit=2{}", from.unwrap_or_default());
        let asked = ctx.http.request(Method::GET, &format!("{url}/api/v1/users?{query}"));
        let page: Users = send(asked).await?.expect(200)?.document()?;
        users.extend(page.users.into_iter().map(|account| account.user.name));
        let Some(next) = page.next else { break };
        after = Some(next);
    }
    ensure!(users == ["admin", "ann", "bob", "eve"], "users are {users:?}");
    let mut after = String::new();
    for page in 0.. {
        ensure!(page < PAGES_MAX, "the pages of tokens do not end");
        let query = format!("limit=1{after}");
        let asked = ctx.http.request(Method::GET, &format!("{url}/api/v1/tokens?{query}"));
        let page: Tokens = send(asked).await?.expect(200)?.document()?;
        tokens += page.tokens.len();
        let Some(next) = page.next else { break };
        after = format!("&after={next}");
    }
    // Only the administrator's two tokens and bob's have not been revoked.
    ensure!(tokens == 3, "{tokens} tokens are listed");
    let asked = ctx.http.request(Method::GET, &format!("{url}/api/v1/users?page=2"));
    send(asked).await?.expect_problem(400, "invalid")
}

/// Only the founder has the admin token file, with mode 0600. The log never shows the token.
fn admin_token_file(cluster: &TestCluster) -> anyhow::Result<()> {
    let mut found = 0;
    for name in cluster.names() {
        let node = cluster.node(&name)?;
        let path = node.data_dir.join("admin-token");
        let Ok(token) = std::fs::read_to_string(&path) else { continue };
        found += 1;
        let mode = std::fs::metadata(&path)?.permissions().mode() & 0o777;
        ensure!(mode == 0o600, "the file's mode is {mode:o}");
        let log = std::fs::read_to_string(&node.log)?;
        let printed = log.matches(token.trim()).count();
        ensure!(printed == 0, "the token is in the log {printed} times");
    }
    ensure!(found == 1, "{found} peers have an administrator's token instead of the founder alone");
    Ok(())
}

/// Of the monitoring routes, only the metrics need a token.
async fn private_metrics(ctx: &Ctx) -> anyhow::Result<()> {
    let folder = ctx.folder()?;
    let http = format!("127.0.0.1:{}", free_ports(1)?[0]);
    let listen = "/ip4/127.0.0.1/tcp/0";
    let flags = ["--data-dir", "d", "--http", &http, "--listen", listen, "--mdns=false"];
    let mut daemon = start("shoald", folder.path(), &flags)?;
    let url = format!("http://{http}");
    let file = folder.path().join("d/admin-token");
    let admin = Caller { ctx, token: Some(await_token(&mut daemon, &file).await?) };
    let anonymous = Caller { ctx, token: None };
    for path in MONITORING {
        let call = |caller: &Caller<'_>| send(caller.request(Method::GET, &format!("{url}{path}")));
        eventually(async || call(&admin).await?.expect(200).map(|_| ())).await?;
        let response = call(&anonymous).await?;
        match path {
            "/metrics" => response.expect_problem(401, "denied")?,
            _ => _ = response.expect(200)?,
        }
    }
    daemon.kill().await.context("the daemon did not exit")
}

/// Waits for the daemon to write the admin token, and returns it.
async fn await_token(daemon: &mut Child, file: &Path) -> anyhow::Result<String> {
    let mut token = String::new();
    eventually(async || {
        ensure!(daemon.try_wait()?.is_none(), "the daemon ended");
        token = std::fs::read_to_string(file)?.trim().to_owned();
        ensure!(!token.is_empty(), "the file is empty");
        Ok(())
    })
    .await?;
    Ok(token)
}
