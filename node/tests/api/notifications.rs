//! Webhooks and notification rules through both APIs, with real receivers on the loopback interface.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::serve::Listener;
use protocol_metadata::metadata::notification::WebhookSecret;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::daemon::{Daemon, Expect, eventually};
use super::s3::{fails, start};

/// Accepts requests to `/ok`. It redirects `/moved` there, and never responds at `/hangs`.
struct Receiver {
    address: SocketAddr,
    accepted: Arc<Mutex<Vec<(HeaderMap, String)>>>,
    _server: JoinSet<()>,
}

impl Receiver {
    async fn start() -> Self {
        Self::on(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    fn on(listener: impl Listener<Addr = SocketAddr>) -> Self {
        let (address, accepted) =
            (listener.local_addr().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let inbox = Arc::clone(&accepted);
        let handle = move |uri: Uri, headers: HeaderMap, body: String| {
            let status = if uri.path() == "/ok" {
                inbox.lock().unwrap().push((headers, body));
                StatusCode::OK
            } else {
                StatusCode::TEMPORARY_REDIRECT
            };
            async move {
                if uri.path() == "/hangs" {
                    std::future::pending::<()>().await;
                }
                (status, [(header::LOCATION, "/ok")])
            }
        };
        let (router, mut server) = (Router::new().fallback(handle), JoinSet::new());
        server.spawn(async move { axum::serve(listener, router).await.unwrap() });
        Self { address, accepted, _server: server }
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Waits for this many events, and returns each as `NAME KEY`.
    async fn events(&self, count: usize) -> Vec<String> {
        eventually("events", async || {
            let mut events = Vec::new();
            for (_, body) in self.accepted.lock().unwrap().iter() {
                let message: Value = serde_json::from_str(body).unwrap();
                events.extend(message["Records"].as_array().unwrap().iter().map(|record| {
                    format!("{} {}", record["eventName"], record["s3"]["object"]["key"])
                        .replace('"', "")
                }));
            }
            (events.len() >= count).then_some(events)
        })
        .await
    }
}

struct Tls(TcpListener, TlsAcceptor);

impl Listener for Tls {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let (stream, address) = TcpListener::accept(&self.0).await.unwrap();
            if let Ok(stream) = self.1.accept(stream).await {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// Returns the signing secret.
async fn create(daemon: &Daemon, name: &str, url: &str) -> String {
    let request = daemon.admin("POST /api/v1/webhooks").json(&json!({ "name": name, "url": url }));
    request.expect(201).await.text("secret")
}

async fn change(daemon: &Daemon, changes: Value) -> Value {
    daemon.admin("PATCH /api/v1/webhooks/hook").json(&changes).expect(200).await.json()
}

/// Sends the creations and removals in `box` to these webhooks.
async fn follow(daemon: &Daemon, webhooks: &[&str]) {
    let events = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"];
    let rule = |name: &&str| json!({ "QueueArn": format!("arn:shoal:sqs::{name}:webhook"), "Events": events });
    let rules: Vec<Value> = webhooks.iter().map(rule).collect();
    let request = daemon.admin("PUT /api/v1/buckets/box/notification");
    request.json(&json!({ "QueueConfigurations": rules })).expect(204).await;
}

/// Waits until the status of the first webhook meets a condition.
async fn status(daemon: &Daemon, condition: fn(&Value) -> bool) -> Value {
    eventually("the webhook's status", async || {
        let list = daemon.admin("GET /api/v1/webhooks").expect(200).await.json();
        Some(list["webhooks"][0]["status"].clone()).filter(condition)
    })
    .await
}

fn configuration(inner: &str) -> String {
    format!("<NotificationConfiguration>{inner}</NotificationConfiguration>")
}

#[tokio::test]
async fn rules_set_through_s3_select_signed_events() {
    let ((daemon, s3), receiver) = (start(&[]).await, Receiver::start().await);
    let secret = create(&daemon, "hook", &receiver.url("/ok")).await;
    let queue = "<QueueConfiguration><Queue>arn:minio:sqs::hook:webhook</Queue>\
        <Event>s3:ObjectCreated:*</Event><Filter><S3Key><FilterRule><Name>Suffix</Name>\
        <Value>.jpg</Value></FilterRule></S3Key></Filter></QueueConfiguration>";
    let set = |inner: &str| s3.request("PUT /box?notification=").body(configuration(inner));
    set(queue).expect(200).await;
    fails(set(&queue.replace(":hook:", ":other:")), 400, "InvalidArgument").await;
    fails(set(&queue.replace("Suffix", "Infix")), 400, "InvalidArgument").await;
    fails(set(&queue.replace("S3Key", "Key")), 400, "MalformedXML").await;
    fails(set("<EventBridgeConfiguration/>"), 501, "NotImplemented").await;
    let shown = s3.request("GET /box?notification=").expect(200).await;
    assert_eq!(shown.elements("Queue"), ["arn:minio:sqs::hook:webhook"]);
    assert_eq!((shown.elements("Id"), shown.elements("Value")), (vec!["rule-1"], vec![".jpg"]));

    s3.put("box/a.txt", "text").await;
    let etag = s3.put("box/a.jpg", "photo").await.header("etag").replace('"', "");
    assert_eq!(receiver.events(1).await, ["ObjectCreated:Put a.jpg"]);
    let (headers, body) = receiver.accepted.lock().unwrap()[0].clone();
    let [id, timestamp, signature] = ["webhook-id", "webhook-timestamp", "webhook-signature"]
        .map(|name| headers[name].to_str().unwrap());
    assert_eq!(WebhookSecret::parse(&secret).unwrap().sign(id, timestamp, &body), signature);
    assert!(body.contains(&etag), "{body}");

    set("").expect(200).await;
    let native = daemon.admin("GET /api/v1/buckets/box/notification").expect(200).await;
    assert_eq!(native.json(), Value::Null);
}

#[tokio::test]
async fn a_form_upload_is_a_post_and_still_reaches_a_rule_for_puts() {
    let ((daemon, s3), receiver) = (start(&[]).await, Receiver::start().await);
    create(&daemon, "hook", &receiver.url("/ok")).await;
    for event in ["Post", "*", "Put"] {
        let queue = format!(
            "<QueueConfiguration><Queue>arn:shoal:sqs::hook:webhook</Queue>\
             <Event>s3:ObjectCreated:{event}</Event></QueueConfiguration>"
        );
        s3.request("PUT /box?notification=").body(configuration(&queue)).expect(200).await;
        s3.form("box", &[("key", "form")], "text").expect(204).await;
        s3.put("box/plain", "text").await;
    }
    let expected = ["Post form", "Post form", "Put plain", "Put form", "Put plain"];
    assert_eq!(receiver.events(5).await, expected.map(|it| format!("ObjectCreated:{it}")));
}

#[tokio::test]
async fn native_and_webdav_writes_arrive_while_another_webhook_hangs() {
    let ((daemon, _), receiver) = (start(&[]).await, Receiver::start().await);
    create(&daemon, "hangs", &receiver.url("/hangs")).await;
    create(&daemon, "hook", &receiver.url("/ok")).await;
    follow(&daemon, &["hangs", "hook"]).await;
    daemon.put("box/a", "a").await;
    let dav = |line: &str| daemon.guest(line).basic_auth("admin", Some(&daemon.token));
    dav("PUT /dav/box/b").body("b").expect(201).await;
    dav("DELETE /dav/box/a").expect(204).await;
    let expected = ["ObjectCreated:Put a", "ObjectCreated:Put b", "ObjectRemoved:Delete a"];
    assert_eq!(receiver.events(3).await, expected);
    status(&daemon, |status| status["backlog"] == 3).await;
}

#[tokio::test]
async fn a_redirect_is_a_failure_and_an_overflow_is_reported() {
    let ((daemon, _), receiver) = (start(&[]).await, Receiver::start().await);
    let secret = create(&daemon, "hook", &receiver.url("/moved?key=walrus")).await;
    assert_eq!(change(&daemon, json!({ "max_backlog": 2 })).await["secret"], Value::Null);
    follow(&daemon, &["hook"]).await;
    for name in ["box/a", "box/b", "box/c"] {
        daemon.put(name, "x").await;
    }
    let failing = status(&daemon, |status| status["error"].is_string()).await;
    assert_eq!(failing["error"], "status 307; redirects are not followed");
    assert!(failing["backlog"] == 2 && failing["dropped"] == 1, "{failing}");
    assert!(receiver.accepted.lock().unwrap().is_empty());
    let metrics = daemon.admin("GET /metrics").expect(200).await.body;
    for line in ["shoal_webhook_backlog_events 2\n", "shoal_webhook_dropped_events 1\n"] {
        assert!(metrics.contains(line), "{metrics}");
    }
    daemon.admin("DELETE /api/v1/webhooks/hook").expect(409).await;

    let user = daemon.restricted("ann").await;
    let for_user = user.request("GET webhooks").expect(200).await.body;
    assert!(for_user.contains("arn:shoal:sqs::hook:webhook"), "{for_user}");
    let audit = daemon.admin("GET /api/v1/audit").expect(200).await.body;
    for text in [for_user, audit, std::fs::read_to_string(daemon.log_file()).unwrap()] {
        assert!(!text.contains(&secret) && !text.contains("walrus"), "{text}");
    }
    assert!(!failing.to_string().contains(&secret));

    let changes = json!({ "url": receiver.url("/ok"), "batch_size": 10, "rotate_secret": true });
    assert!(change(&daemon, changes).await["secret"].as_str().is_some_and(|new| new != secret));
    status(&daemon, |status| status["backlog"] == 0 && status["error"].is_null()).await;
    daemon.put("box/d", "x").await;
    assert_eq!(receiver.events(3).await[2], "ObjectCreated:Put d");
    assert!(receiver.accepted.lock().unwrap()[1].1.contains(r#""shoalDroppedBefore":1"#));
}

#[tokio::test]
async fn a_private_certificate_is_trusted_only_once_it_is_configured() {
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(identity.key_pair.serialize_der().into());
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![identity.cert.der().clone()], key)
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let receiver = Receiver::on(Tls(listener, TlsAcceptor::from(Arc::new(config))));
    let (daemon, _) = start(&[]).await;
    create(&daemon, "hook", &format!("https://{}/ok", receiver.address)).await;
    follow(&daemon, &["hook"]).await;
    daemon.put("box/a", "a").await;
    let failing = status(&daemon, |status| status["error"].is_string()).await;
    assert!(failing["error"].to_string().contains("certificate"), "{failing}");

    for wrong in ["text".to_owned(), identity.cert.pem() + &identity.key_pair.serialize_pem()] {
        let request = daemon.admin("PATCH /api/v1/webhooks/hook");
        request.json(&json!({ "ca_cert": wrong })).expect(400).await;
    }
    change(&daemon, json!({ "ca_cert": identity.cert.pem() })).await;
    assert_eq!(receiver.events(1).await, ["ObjectCreated:Put a"]);
}

#[tokio::test]
async fn a_status_accepts_an_event_although_the_connection_stays_open() {
    let (daemon, _) = start(&[]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    create(&daemon, "hook", &format!("http://{}", listener.local_addr().unwrap())).await;
    follow(&daemon, &["hook"]).await;
    daemon.put("box/a", "a").await;
    let (mut connection, _) = TcpListener::accept(&listener).await.unwrap();
    connection.read_u8().await.unwrap();
    connection.write_all(b"HTTP/1.0 200 OK\r\n\r\n").await.unwrap();
    let outcome = status(&daemon, |it| it["backlog"] == 0 || it["error"].is_string()).await;
    assert_eq!(outcome["delivered"], 1, "{outcome}");
}

#[tokio::test]
async fn an_authorization_header_is_sent_and_never_shown() {
    let (daemon, _) = start(&[]).await;
    let receiver = Receiver::start().await;
    let create = |value: &str| {
        let new = json!({ "name": "hook", "url": receiver.url("/ok"), "authorization": value });
        daemon.admin("POST /api/v1/webhooks").json(&new)
    };
    for invalid in ["", "walrus\r\nhost: other", &"walrus".repeat(1000)] {
        create(invalid).expect(400).await;
    }
    create("Bearer walrus").expect(201).await;
    follow(&daemon, &["hook"]).await;
    let steps = [
        (json!({ "batch_size": 2 }), Some("Bearer walrus")),
        (json!({ "authorization": "Basic walrus" }), Some("Basic walrus")),
        (json!({ "authorization": "" }), None),
    ];
    for (step, (changes, expected)) in steps.into_iter().enumerate() {
        change(&daemon, changes).await;
        daemon.put(&format!("box/{step}"), "a").await;
        receiver.events(step + 1).await;
        let headers = receiver.accepted.lock().unwrap()[step].0.clone();
        assert_eq!(headers.get("authorization").map(|it| it.to_str().unwrap()), expected);
        for route in ["GET /api/v1/webhooks", "GET /api/v1/audit"] {
            assert!(!daemon.admin(route).expect(200).await.body.contains("walrus"));
        }
    }
    assert!(!std::fs::read_to_string(daemon.log_file()).unwrap().contains("walrus"));
}
