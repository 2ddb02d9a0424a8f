//! Crosses every kind of credential with every way in which a person loses or regains access.
//!
//! `ann` signs in through the provider, `bob` has a password and `boss` is an administrator. The
//! folder `box/in/` is shared with the first two, and they have a grant on the bucket `work`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use reqwest::RequestBuilder;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, JoinSet};

use super::{Office, PASSWORD, browser};
use crate::api::daemon::{Daemon, Expect, Reply, admin, eventually};
use crate::api::dav::LOCK_BODY;
use crate::api::s3_client::S3;

/// Whether each kind works after each event. The provider refuses only `ann`.
const TABLE: &str = "
    kind            holder  route                    disable enable unshare refuse remove
    sso-session     ann     oidc/finish              no      yes    no      no     no
    session         bob     session                  no      yes    no      yes    no
    token-session   ann     session                  no      yes    no      no     no
    login           bob     login                    no      yes    no      yes    no
    webdav-password bob     invitation/accept        no      yes    no      yes    no
    token           ann     tokens                   no      yes    no      no     no
    device-password ann     tokens                   no      yes    no      no     no
    s3-key          ann     s3-keys                  no      yes    no      no     no
    presigned-url   ann     s3-keys                  no      yes    no      no     no
    form-policy     ann     s3-keys                  no      yes    no      no     no
    s3-events       ann     s3-keys                  no      yes    no      no     no
    status-events   ann     session                  no      yes    yes     no     no
    link            ann     shares                   no      yes    no      no     no
    drop-box        ann     shares                   no      yes    no      no     no
    lock            ann     -                        no      yes    no      no     no
    webdav-lock     ann     -                        no      yes    no      no     no
    follow          ann     follows                  no      yes    no      no     no
    invitation-for  bob     users/{name}/invitation  no      yes    yes     yes    no
    invitation-by   boss    users/{name}/invitation  no      yes    yes     yes    no
    join-ticket     boss    cluster/invites          no      yes    yes     yes    no
    friend-ticket   boss    friend-invites           no      yes    yes     yes    no
    webhook         boss    webhooks                 no      yes    yes     yes    yes
    given-share     boss    -                        yes     yes    yes     yes    no
    issued-key      boss    tokens                   yes     yes    yes     yes    yes";

/// The other `POST` routes that create something or need no authentication.
const NOT_CREDENTIALS: [&str; 11] = [
    "alerts",
    "cluster/peers",
    "content",
    "freeze",
    "friends",
    "groups",
    "invitation/check",
    "oidc/start",
    "uploads",
    "uploads/{id}/join",
    "users",
];

const PEOPLE: [&str; 3] = ["ann", "bob", "boss"];
const READ: &str = "GET objects/box/in/file";

fn rows() -> impl Iterator<Item = Vec<&'static str>> {
    TABLE.lines().skip(1).map(|line| line.split_whitespace().collect())
}

/// How to find out whether a credential works.
enum Probe {
    Succeeds(RequestBuilder),
    /// This write by another user is locked out.
    Blocks(RequestBuilder),
    /// This path lists an open ticket. Redeeming one would use it up.
    Listed(&'static str),
    /// The stream that this request opened is still running, or can be opened again.
    Stream(RequestBuilder, RefCell<Option<JoinHandle<()>>>),
    Webhook,
    Follow,
}

struct World {
    office: Office,
    friend: Daemon,
    webhook_url: String,
    files_written: Cell<u32>,
    _receiver: JoinSet<()>,
}

impl World {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let webhook_url = format!("http://{}/", listener.local_addr().unwrap());
        let router = axum::Router::new().fallback(async |_: String| ());
        let mut _receiver = JoinSet::new();
        _receiver.spawn(async move { axum::serve(listener, router).await.unwrap() });
        let (office, friend) = tokio::join!(Office::start(), Daemon::start(&[]));
        office.configure(&json!({ "required_group": "Staff" })).expect(200).await;
        for name in ["box/in/file", "work/file", "hooked/file"] {
            office.daemon.put(name, "text").await;
        }
        let world = Self { office, friend, webhook_url, files_written: Cell::new(0), _receiver };
        world.send("POST users", json!({ "name": "boss", "admin": true })).await;
        for name in ["bob", "other"] {
            world.send("POST users", json!({ "name": name, "restricted": true })).await;
        }
        world
    }

    /// Sends a request of the first administrator, which must succeed.
    async fn send(&self, line: &str, body: Value) {
        let response = admin(&self.office.daemon).request(line).json(&body).send().await.unwrap();
        assert!(response.status().is_success(), "{line}: {:?}", response.text().await);
    }

    async fn sign_in_ann(&self, groups: &[&str], status: u16) -> Reply {
        let mut attempt = self.office.attempt().await;
        attempt.claims["groups"] = json!(groups);
        self.office.finish(&attempt, status).await
    }

    /// Shares the folder and the bucket. Returns the requests that revoke that.
    async fn share(&self) -> Vec<String> {
        let mut revocations = Vec::new();
        for user in ["ann", "bob"] {
            self.send(&format!("PUT grants/work/{user}"), json!({ "access": "write" })).await;
            let body = json!({ "bucket": "box", "key": "in/", "user": user, "access": "write" });
            let request = self.office.daemon.admin("POST /api/v1/file-grants").json(&body);
            let id = request.expect(200).await.text("id");
            revocations.push(format!("DELETE file-grants/{id}"));
            revocations.push(format!("DELETE grants/work/{user}"));
        }
        revocations
    }

    async fn issue(&self, kind: &str, holder: &str, cookie: &str) -> Probe {
        let daemon = &self.office.daemon;
        let own = |line: &str| browser(daemon, cookie, line);
        let anonymous = |line: &str| browser(daemon, "", line);
        let create = async |route: &str, body: Value| {
            own(&format!("POST {route}")).json(&body).expect(201).await
        };
        let token = async |route: &str| create(route, json!({})).await.text("token");
        let dav = |line: &str, secret: &str| daemon.guest(line).basic_auth(holder, Some(secret));
        let s3 = || S3::new(daemon, holder);
        Probe::Succeeds(match kind {
            "sso-session" | "session" => own(READ),
            "token-session" => {
                let session = daemon.sign_in(&token("tokens").await).expect(200).await;
                browser(daemon, session.cookie(), READ)
            }
            "login" => {
                let login = create("login", json!({ "user": holder, "password": PASSWORD })).await;
                anonymous(READ).bearer_auth(login.text("token"))
            }
            "webdav-password" => dav("GET /dav/work/file", PASSWORD),
            "token" => anonymous(READ).bearer_auth(token("tokens").await),
            "device-password" => dav("GET /dav/work/file", &token("tokens?device=true").await),
            "s3-key" => s3().await.request("GET /box/in/file"),
            "presigned-url" => s3().await.presigned("GET /box/in/file"),
            "form-policy" => s3().await.form("box", &[("key", "in/form")], "text"),
            "s3-events" => {
                let listen = "GET /box/?events=s3%3AObjectCreated%3A%2A&ping=1&prefix=in%2F";
                return Probe::Stream(s3().await.request(listen), RefCell::default());
            }
            "status-events" => return Probe::Stream(own("GET events"), RefCell::default()),
            "link" => {
                let link = create("shares", json!({ "bucket": "work", "key": "file" })).await;
                daemon.guest(&format!("GET {}?download", link.text("path")))
            }
            "drop-box" => {
                let body = json!({ "bucket": "work", "key": "drop/", "upload": {} });
                let path = create("shares", body).await.text("path");
                daemon.guest(&format!("PUT {path}/file")).body("text")
            }
            "lock" => own("POST locks/work/job").json(&json!({ "op": "acquire", "owner": "a" })),
            "webdav-lock" => {
                let lock = dav("LOCK /dav/work/locked", &token("tokens").await).body(LOCK_BODY);
                lock.header("timeout", "Second-3600").expect(201).await;
                return Probe::Blocks(daemon.admin("PUT /dav/work/locked").body("text"));
            }
            "follow" => {
                let invite = self.friend.admin("POST /api/v1/friend-invites").json(&json!({}));
                let ticket = invite.expect(201).await.text("ticket");
                self.friend.put("far/first?public=true", "text").await;
                self.send("POST friends", json!({ "ticket": ticket, "name": "pal" })).await;
                let body = json!({ "cluster": "pal", "from": "far", "to": "work/copy", "max_bytes": 1 << 30 });
                create("follows", body).await;
                return Probe::Follow;
            }
            "invitation-for" | "invitation-by" => {
                let invite = match kind {
                    "invitation-by" => own("POST users/other/invitation"),
                    _ => daemon.admin("POST /api/v1/users/bob/invitation"),
                };
                let secret = invite.json(&json!({})).expect(201).await.text("secret");
                anonymous("POST invitation/check").json(&json!({ "secret": secret }))
            }
            "join-ticket" | "friend-ticket" => {
                let route =
                    if kind == "join-ticket" { "cluster/invites" } else { "friend-invites" };
                create(route, json!({})).await;
                return Probe::Listed(route);
            }
            "webhook" => {
                create("webhooks", json!({ "name": "hook", "url": self.webhook_url })).await;
                let arn = "arn:shoal:sqs::hook:webhook";
                let rules = json!([{ "QueueArn": arn, "Events": ["s3:ObjectCreated:*"] }]);
                let body = json!({ "QueueConfigurations": rules });
                self.send("PUT buckets/hooked/notification", body).await;
                return Probe::Webhook;
            }
            "given-share" => {
                let guest = daemon.restricted("guest").await;
                let body =
                    json!({ "bucket": "box", "key": "in/", "user": "guest", "access": "read" });
                own("POST file-grants").json(&body).expect(200).await;
                guest.request(READ)
            }
            "issued-key" => {
                let key = create("tokens", json!({ "user": "other" })).await;
                anonymous("GET whoami").bearer_auth(key.text("token"))
            }
            _ => panic!("the kind {kind} has no probe"),
        })
    }

    /// Writes the file that the webhook must report and the follow must copy.
    async fn write_file(&self) {
        self.files_written.update(|count| count + 1);
        let name = self.files_written.get();
        self.office.daemon.put(&format!("hooked/{name}"), "text").await;
        self.friend.put(&format!("far/{name}?public=true"), "text").await;
    }

    /// Returns `None` while work in the background has neither succeeded nor failed.
    async fn works(&self, probe: &Probe) -> Option<bool> {
        let send = async |request: &RequestBuilder| {
            let response = request.try_clone().unwrap().send().await.unwrap();
            assert!(!response.status().is_server_error(), "{response:?}");
            response
        };
        match probe {
            Probe::Succeeds(request) => Some(send(request).await.status().is_success()),
            Probe::Blocks(request) => Some(send(request).await.status() == 423),
            Probe::Listed(path) => Some(self.office.read(path).await["invites"] != json!([])),
            Probe::Stream(request, reader) => {
                if reader.borrow().as_ref().is_none_or(JoinHandle::is_finished) {
                    let stream = send(request).await.error_for_status().ok();
                    reader.replace(stream.map(|it| tokio::spawn(async { drop(it.bytes().await) })));
                }
                Some(reader.borrow().is_some())
            }
            Probe::Webhook => {
                let status = &self.office.read("webhooks").await["webhooks"][0]["status"];
                let is_delivered = status["backlog"] == 0;
                (is_delivered || status["error"].is_string()).then_some(is_delivered)
            }
            Probe::Follow => {
                let follow = &self.office.read("follows").await["follows"][0];
                let has_failed =
                    follow.is_null() || (follow["pending"] != 0 && follow["state"] == "failed");
                let read = format!("GET /api/v1/objects/work/copy/{}", self.files_written.get());
                let is_copied = send(&self.office.daemon.admin(&read)).await.status() == 200;
                (is_copied || has_failed).then_some(is_copied)
            }
        }
    }

    async fn check(&self, probes: &[Probe], event: &str) {
        let column = rows().next().unwrap().iter().position(|name| *name == event).unwrap();
        self.write_file().await;
        for (row, probe) in rows().skip(1).zip(probes) {
            let expected = Some(row[column] == "yes");
            let cell = format!("{} after {event}", row[0]);
            if matches!(probe, Probe::Stream(..) | Probe::Webhook | Probe::Follow) {
                eventually(&cell, async || (self.works(probe).await == expected).then_some(()))
                    .await;
            } else {
                assert_eq!(self.works(probe).await, expected, "{cell}");
            }
        }
    }
}

#[tokio::test]
async fn every_credential_follows_its_account() {
    let world = World::start().await;
    let mut sessions = vec![world.sign_in_ann(&["Staff"], 200).await];
    for user in &PEOPLE[1..] {
        world.office.set_password(user).await;
        sessions.push(world.office.password_sign_in(user).expect(200).await);
    }
    let revocations = world.share().await;
    let mut probes = Vec::new();
    for row in rows().skip(1) {
        let session = &sessions[PEOPLE.iter().position(|user| *user == row[1]).unwrap()];
        probes.push(Box::pin(world.issue(row[0], row[1], session.cookie())).await);
    }
    for (event, sign_in_status) in [("enable", 200), ("disable", 403), ("enable", 200)] {
        for user in PEOPLE {
            world.send(&format!("POST users/{user}/{event}"), json!({})).await;
        }
        world.sign_in_ann(&["Staff"], sign_in_status).await;
        world.office.password_sign_in("bob").expect(sign_in_status).await;
        world.check(&probes, event).await;
    }

    for revocation in revocations {
        world.send(&revocation, json!({})).await;
    }
    world.check(&probes, "unshare").await;
    world.share().await;
    world.check(&probes, "enable").await;

    world.sign_in_ann(&[], 403).await;
    world.office.daemon.admin("POST /api/v1/users/ann/enable").expect(409).await;
    world.check(&probes, "refuse").await;
    world.sign_in_ann(&["Staff"], 200).await;
    world.check(&probes, "enable").await;

    for user in PEOPLE {
        world.send(&format!("DELETE users/{user}"), json!({})).await;
    }
    world.check(&probes, "remove").await;
    // New users with the same names inherit nothing.
    for user in PEOPLE {
        world.send("POST users", json!({ "name": user, "admin": true })).await;
    }
    world.check(&probes, "remove").await;
}

#[tokio::test]
async fn every_route_that_issues_a_credential_has_a_row() {
    let daemon = Daemon::start(&[]).await;
    let description = daemon.admin("GET /openapi.json").expect(200).await.json();
    let covered: BTreeSet<&str> = rows().map(|row| row[2]).chain(NOT_CREDENTIALS).collect();
    let issuing = description["paths"].as_object().unwrap().iter().filter(|(_, item)| {
        item["post"]["responses"]["201"].is_object() || item["post"]["security"] == json!([{}])
    });
    let routes: BTreeSet<_> =
        issuing.filter_map(|(path, _)| path.strip_prefix("/api/v1/")).collect();
    assert!(routes.contains("session") && routes.contains("tokens"), "{routes:?}");
    assert!(routes.is_subset(&covered), "add a row for {:?}", &routes - &covered);
}
