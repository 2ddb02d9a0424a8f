//! Starts a daemon and sends it requests.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::Stdio;
use std::time::Duration;

use protocol_api::Status;
use reqwest::header::HeaderMap;
use reqwest::{Client, RequestBuilder};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::daemon::process;

const TIMEOUT: Duration = Duration::from_secs(90);

/// A key for `--encryption-key-file`, in every daemon's working directory.
pub(crate) const KEY_FILE: &str = "encryption.key";

pub(crate) struct Daemon {
    process: process::Daemon,
    directory: TempDir,
    client: Client,
    pub(crate) scheme: &'static str,
    pub(crate) url: String,
    pub(crate) token: String,
}

impl Daemon {
    /// Founds a cluster whose audience is everyone.
    pub(crate) async fn start(flags: &[&str]) -> Self {
        let daemon = Self::start_plainly(flags).await;
        let audience = json!({ "audience": "everyone" });
        daemon.admin("PATCH /api/v1/cluster/options").json(&audience).expect(200).await;
        daemon
    }

    /// Founds a cluster, and sets nothing.
    pub(crate) async fn start_plainly(flags: &[&str]) -> Self {
        let mut daemon = Self::spawn(flags).await;
        daemon.token = daemon.process.token();
        daemon
    }

    pub(crate) async fn add_peer(&self, name: &str) -> Self {
        self.add_peer_with(name, &[]).await
    }

    pub(crate) async fn add_peer_with(&self, name: &str, extra_flags: &[&str]) -> Self {
        let ticket = self.invite().await;
        let flags = ["--name", name, "--join", &ticket];
        Self { token: self.token.clone(), ..Self::spawn(&[&flags, extra_flags].concat()).await }
    }

    pub(crate) async fn wait_for_three_voters(&self) {
        status_when(self, "three voters", |status| status.health.failures_tolerated == 1).await;
    }

    pub(crate) async fn invite(&self) -> String {
        self.admin("POST /api/v1/cluster/invites").expect(201).await.text("ticket")
    }

    /// Starts the process, and does not wait for it. `flags` can name [`KEY_FILE`].
    pub(crate) fn launch(flags: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut key_file = File::options();
        let key_file =
            key_file.write(true).create_new(true).mode(0o600).open(directory.path().join(KEY_FILE));
        key_file.unwrap().write_all(&[b'k'; 32]).unwrap();
        let mut command = process::shoald(directory.path(), "true");
        command.env("SHOAL_LOG", "info,node::api=debug").env("SHOAL_S3", "127.0.0.1:0");
        command.stdout(Stdio::null()).stderr(File::create(directory.path().join("log")).unwrap());
        let process = process::Daemon::on_loopback(command, flags);
        let client = Client::builder().no_proxy().timeout(TIMEOUT);
        // Each test makes its own certificate.
        let client = client.danger_accept_invalid_certs(true).build().unwrap();
        let is_tls = flags.contains(&"--tls-cert") || flags.contains(&"--tls=auto");
        let scheme = if is_tls { "https" } else { "http" };
        Self { process, directory, client, scheme, url: String::new(), token: String::new() }
    }

    async fn spawn(flags: &[&str]) -> Self {
        let mut daemon = Self::launch(flags);
        daemon.url =
            format!("{}://{}", daemon.scheme, daemon.address("daemon started", "http").await);
        eventually("readiness", async || {
            daemon.guest("GET /readyz").send().await.ok()?.error_for_status().ok()
        })
        .await;
        daemon
    }

    /// Builds an unauthenticated request from "METHOD /path".
    pub(crate) fn guest(&self, line: &str) -> RequestBuilder {
        let (method, path) = line.split_once(' ').unwrap();
        self.client.request(method.parse().unwrap(), format!("{}{path}", self.url))
    }

    pub(crate) fn admin(&self, line: &str) -> RequestBuilder {
        self.guest(line).bearer_auth(&self.token)
    }

    /// Creates a restricted user and a token for them.
    pub(crate) async fn restricted(&self, name: &str) -> User<'_> {
        self.admin("POST /api/v1/users")
            .json(&json!({ "name": name, "restricted": true }))
            .expect(201)
            .await;
        let created =
            self.admin("POST /api/v1/tokens").json(&json!({ "user": name })).expect(201).await;
        User { daemon: self, token: created.text("token") }
    }

    /// Stores a new object and returns its CID.
    pub(crate) async fn put(&self, name: &str, body: &str) -> String {
        let request = self.admin(&format!("PUT /api/v1/objects/{name}")).body(body.to_owned());
        request.expect(201).await.json()["cid"].as_str().unwrap().to_owned()
    }

    pub(crate) fn sign_in(&self, token: &str) -> RequestBuilder {
        self.guest("POST /api/v1/session")
            .header("x-shoal-csrf", "1")
            .json(&json!({ "token": token }))
    }

    pub(crate) fn data_dir(&self) -> std::path::PathBuf {
        self.directory.path().join("data")
    }

    pub(crate) fn log_file(&self) -> std::path::PathBuf {
        self.directory.path().join("log")
    }

    /// Waits for a log line that contains `text`.
    pub(crate) async fn log_line(&self, text: &str) -> String {
        eventually(text, async || {
            let log = fs::read_to_string(self.log_file()).ok()?;
            log.lines().find(|line| line.contains(text)).map(str::to_owned)
        })
        .await
    }

    /// Returns the address in a field of the log line that contains `text`.
    pub(crate) async fn address(&self, text: &str, field: &str) -> String {
        let line = self.log_line(text).await;
        line.split(' ').find_map(|it| it.strip_prefix(field)?.strip_prefix('=')).unwrap().to_owned()
    }

    /// Lets unrestricted users read a bucket.
    pub(crate) async fn open(&self, bucket: &str) {
        let request = self.admin(&format!("PATCH /api/v1/buckets/{bucket}"));
        request.json(&json!({ "private": false })).expect(200).await;
    }

    /// Requires encryption, once every peer has reported that it encrypts.
    pub(crate) async fn require_encryption(&self) {
        eventually("required encryption", async || {
            let request = self.admin("PUT /api/v1/cluster/encryption");
            let response = request.json(&json!({ "required": true })).send().await;
            response.ok()?.error_for_status().ok()
        })
        .await;
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process.child), signal).unwrap();
    }
}

pub(crate) struct User<'a> {
    pub(crate) daemon: &'a Daemon,
    pub(crate) token: String,
}

impl User<'_> {
    /// Builds a request from "METHOD path", with a path below `/api/v1/`.
    pub(crate) fn request(&self, line: &str) -> RequestBuilder {
        self.daemon.guest(&line.replacen(' ', " /api/v1/", 1)).bearer_auth(&self.token)
    }
}

pub(crate) struct Reply {
    pub(crate) headers: HeaderMap,
    pub(crate) body: String,
}

impl Reply {
    /// Returns a header, or "" if it is absent.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub(crate) fn cookie(&self) -> &str {
        self.header("set-cookie").split(';').next().unwrap()
    }

    /// Returns a string field of the JSON body.
    pub(crate) fn text(&self, field: &str) -> String {
        self.json()[field].as_str().unwrap().to_owned()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }
}

pub(crate) trait Expect {
    /// Sends the request and checks the response status.
    async fn expect(self, status: u16) -> Reply;
}

impl Expect for RequestBuilder {
    async fn expect(self, status: u16) -> Reply {
        let request = format!("{self:?}");
        let response = self.send().await.unwrap();
        let (actual, headers) = (response.status(), response.headers().clone());
        let body = response.text().await.unwrap();
        assert_eq!(actual, status, "{request}: {body:.500}");
        Reply { headers, body }
    }
}

pub(crate) async fn eventually<T>(what: &str, probe: impl AsyncFn() -> Option<T>) -> T {
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = probe().await {
            return value;
        }
        assert!(tokio::time::Instant::now() < deadline, "timed out waiting for: {what}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

pub(crate) fn admin(daemon: &Daemon) -> User<'_> {
    User { daemon, token: daemon.token.clone() }
}

pub(crate) async fn share(daemon: &Daemon, body: Value) -> String {
    daemon.admin("POST /api/v1/shares").json(&body).expect(201).await.text("path")
}

pub(crate) async fn status_when(
    daemon: &Daemon,
    what: &str,
    holds: impl Fn(&Status) -> bool,
) -> Status {
    eventually(what, async || {
        let reply = daemon.admin("GET /api/v1/status").expect(200).await;
        Some(serde_json::from_str(&reply.body).unwrap()).filter(&holds)
    })
    .await
}

pub(crate) async fn three_voters() -> [Daemon; 3] {
    let a0 = Daemon::start(&["--name", "a0"]).await;
    let (a1, a2) = (a0.add_peer("a1").await, a0.add_peer("a2").await);
    a0.wait_for_three_voters().await;
    [a0, a1, a2]
}
