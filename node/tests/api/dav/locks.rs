//! Locks across peers and users.

use serde_json::json;
use tokio::io::AsyncWriteExt as _;

use super::files::{begin_put, read_head};
use super::{Drive, LOCK_BODY, race};
use crate::api::daemon::{Daemon, Expect, Reply, eventually};
use crate::api::file_grants::{owner, share};
use crate::api::policy_documents::{deny, document};

/// Returns the `If` header that submits a granted lock.
fn submitted(granted: &Reply) -> String {
    format!("({})", granted.header("lock-token"))
}

async fn held(daemon: &Daemon) -> Vec<serde_json::Value> {
    daemon.admin("GET /api/v1/locks").expect(200).await.json()["locks"].as_array().unwrap().clone()
}

#[tokio::test]
async fn a_lock_binds_every_peer_and_no_loser_stays_in_the_queue() {
    let first = Daemon::start(&[]).await;
    let second = first.add_peer("second").await;
    let (here, there) = (Drive::with_bucket(&first).await, Drive::admin(&second));
    let granted = here.lock("box/a").expect(201).await;
    assert_eq!(there.get("box/a").await, "");
    there.put("box/a", "other").expect(423).await;
    there.lock("box/a").expect(423).await;
    there.put("box/a", "own").header("if", submitted(&granted)).expect(204).await;
    let unlock =
        || there.request("UNLOCK box/a").header("lock-token", granted.header("lock-token"));
    unlock().expect(204).await;
    unlock().expect(409).await;
    here.put("box/a", "late").header("if", submitted(&granted)).expect(412).await;

    let attempts = [&here, &there, &here, &there].map(|drive| drive.lock("box/a"));
    assert_eq!(race(attempts).await, [200, 423, 423, 423]);
    let locks = held(&first).await;
    assert_eq!((locks.len(), &locks[0]["waiting"]), (1, &json!(0)));
}

#[tokio::test]
async fn a_lock_ends_with_its_lease_or_its_file() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    let granted = drive.lock("box/a").header("timeout", "Infinite").expect(201).await;
    assert_eq!(granted.elements("D:timeout"), ["Second-3600"]);
    let refresh = || drive.request("LOCK box/a").header("if", submitted(&granted));
    refresh().header("timeout", "Second-1").expect(200).await;
    eventually("the lease's end", async || held(&daemon).await.is_empty().then_some(())).await;
    refresh().expect(412).await;

    drive.request("MKCOL box/dir").expect(201).await;
    drive.lock("box/dir").expect(403).await;
    drive.request("LOCK box/a").body(LOCK_BODY.replace("exclusive", "shared")).expect(403).await;
    drive.put("box/dir/free", "").expect(201).await;
    let member = drive.lock("box/dir/open").expect(201).await;
    drive.request("DELETE box/dir").expect(423).await;
    drive.transfer("MOVE box/dir", "box/new").expect(423).await;
    drive.transfer("COPY box/a", "box/dir").expect(423).await;
    assert_eq!(drive.list("box/dir").await, ["box/dir/free", "box/dir/open"]);
    let tagged = format!("</dav/box/dir/open> {}", submitted(&member));
    drive.transfer("MOVE box/dir", "box/new").header("if", tagged).expect(201).await;
    assert!(held(&daemon).await.is_empty());
}

#[tokio::test]
async fn a_lock_stops_an_upload_that_began_before_it() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    drive.put("box/a", "original").expect(201).await;
    let headers = "Content-Length: 3\r\nExpect: 100-continue";
    let mut socket = begin_put(&daemon, headers).await;
    assert!(read_head(&mut socket).await.starts_with("HTTP/1.1 100"));
    drive.lock("box/a").expect(200).await;
    socket.write_all(b"new").await.unwrap();
    assert!(read_head(&mut socket).await.starts_with("HTTP/1.1 423"));
    assert_eq!(drive.get("box/a").await, "original");

    let mut socket = begin_put(&daemon, headers).await;
    let mut head = read_head(&mut socket).await;
    if head.starts_with("HTTP/1.1 100") {
        head = read_head(&mut socket).await;
    }
    assert!(head.starts_with("HTTP/1.1 423") && head.contains("connection: close"), "{head}");
}

#[tokio::test]
async fn only_its_user_or_an_administrator_can_use_a_token() {
    let daemon = Daemon::start(&[]).await;
    let admin = Drive::with_bucket(&daemon).await;
    let (ann, bob) = (daemon.restricted("ann").await, daemon.restricted("bob").await);
    for user in ["ann", "bob"] {
        let grant = daemon.admin(&format!("PUT /api/v1/grants/box/{user}"));
        grant.json(&json!({ "access": "write" })).send().await.unwrap().error_for_status().unwrap();
    }
    let holder = Drive { user: "ann", secret: &ann.token, ..admin };
    let other = Drive { user: "bob", secret: &bob.token, ..admin };
    let granted = holder.lock("box/a").expect(201).await;
    let token = granted.header("lock-token");
    other.put("box/a", "").header("if", submitted(&granted)).expect(423).await;
    other.request("UNLOCK box/a").header("lock-token", token).expect(403).await;

    let lock = held(&daemon).await.remove(0);
    let release = json!({ "op": "release", "owner": lock["owner"], "fence": lock["fence"] });
    let route = format!("POST locks/{}", lock["name"].as_str().unwrap());
    bob.request(&route).json(&release).expect(403).await;
    assert_eq!(bob.request("GET locks").expect(200).await.json()["locks"], json!([]));

    admin.request("UNLOCK box/a").header("lock-token", token).expect(204).await;
    other.put("box/a", "").expect(204).await;
}

#[tokio::test]
async fn a_lock_of_either_kind_ends_with_its_holders_right_to_write() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    let giver = Drive { daemon: &daemon, user: "ann", secret: &ann.token };
    let editor = Drive { daemon: &daemon, user: "bob", secret: &bob.token };
    let acquire = |owner: &str| json!({ "op": "acquire", "owner": owner, "ttl_ms": 300_000 });
    let set_policy = async |statement| {
        let request = ann.request("PUT buckets/box/policy").body(document(&[statement]));
        request.send().await.unwrap().error_for_status().unwrap();
    };
    for loss in ["revoked", "read-only", "denied"] {
        for (held, claimed) in [("dav", "dav"), ("dav", "api"), ("api", "dav"), ("api", "api")] {
            let file = format!("box/{loss}-{held}-{claimed}");
            let route = format!("POST file-locks/{file}");
            giver.put(&file, "first").expect(201).await;
            let id = share(&ann, &file, "bob", "write").await;
            match held {
                "dav" => editor.lock(&file).expect(200).await,
                _ => bob.request(&route).json(&acquire("laptop")).expect(200).await,
            };
            bob.request(&route).json(&acquire("waiter")).expect(202).await;
            // Another user's request cannot tell where the holder is.
            let mut elsewhere = deny("bob", "PutObject", &file);
            elsewhere["Condition"] = json!({ "NotIpAddress": { "aws:SourceIp": "127.0.0.0/8" } });
            set_policy(elsewhere).await;
            giver.lock(&file).expect(423).await;
            match loss {
                "revoked" => _ = ann.request(&format!("DELETE file-grants/{id}")).expect(204).await,
                "read-only" => _ = share(&ann, &file, "bob", "read").await,
                _ => set_policy(deny("bob", "PutObject", &file)).await,
            }
            giver.put(&file, "saved").expect(204).await;
            match claimed {
                "dav" => giver.lock(&file).expect(200).await,
                _ => ann.request(&route).json(&acquire("laptop")).expect(200).await,
            };
        }
    }
}
