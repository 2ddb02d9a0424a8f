//! Starts a daemon with the table's users, and creates the fixtures that request templates refer
//! to.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use protocol_base::dag::directory::{self, Entry};
use protocol_base::{Cid, Codec};
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::requests::{CORS, LIFECYCLE, TAGS, Template, follow_document, versioning};
use super::settings::s3_documents;
use super::shares::link_document;
use super::table::{ACTORS, GUESTS};
use super::{accounts, recipients, snapshot};
use crate::api::content_search::{set_indexed, wait_for_hits};
use crate::api::daemon::{Daemon, Expect, KEY_FILE, Reply, User, eventually};
use crate::api::file_grants::share;
use crate::api::s3_client::S3;

/// All stored content starts with this.
pub(super) const CONTENT_MARKER: &str = "plankton";

/// The fixtures that `forget_fixtures` keeps. They can be reused because no request destroys them,
/// except in the last rows of the table.
const LASTING: [&str; 7] = ["bucket", "own", "indexed", "remote", "friend", "peer", "draining"];

/// A fixture's values, keyed by the `field` in `{fixture.field}`. The empty key holds the value of
/// `{fixture}`.
type Fixture = BTreeMap<&'static str, String>;

pub(super) struct World {
    pub(super) daemon: Daemon,
    /// Whether new buckets are opened to unrestricted users.
    pub(super) opens_buckets: bool,
    mode: Option<&'static str>,
    /// Returns the policy for a new bucket, given its name.
    policy: Option<fn(&str) -> String>,
    /// The shared folder that holds the requested keys, or the empty string.
    pub(super) folder: &'static str,
    pub(super) users: BTreeMap<&'static str, (String, S3)>,
    /// The fixtures created so far, keyed by fixture name and by the user who created the fixture.
    fixtures: BTreeMap<(String, &'static str), Fixture>,
    others: Vec<Daemon>,
    names: u32,
}

pub(super) async fn succeed(request: RequestBuilder) -> Reply {
    let response = request.send().await.unwrap();
    let (status, headers) = (response.status(), response.headers().clone());
    let (url, body) = (response.url().clone(), response.text().await.unwrap());
    assert!(status.is_success(), "cannot create a fixture at {url}: {status} {body}");
    Reply { headers, body }
}

fn single(value: String) -> Fixture {
    [("", value)].into()
}

fn raw_cid(content: &str) -> Cid {
    Cid::of(Codec::Raw, content.as_bytes())
}

impl World {
    pub(super) async fn start(mode: Option<&'static str>) -> Self {
        // A bucket's default encryption needs this. The other rows look for content on the disk.
        let encrypting = ["--encryption-key-file", KEY_FILE];
        // The routes for the root certificate need a CA.
        let flags: &[&str] = if mode.is_some() { &encrypting } else { &["--tls=auto"] };
        let daemon = Daemon::start(flags).await;
        let mut users = BTreeMap::new();
        for user in ACTORS.iter().filter(|actor| !GUESTS.contains(actor)) {
            let token = match *user {
                "admin" => daemon.token.clone(),
                _ => daemon.restricted(user).await.token,
            };
            users.insert(*user, (token, S3::new(&daemon, user).await));
        }
        accounts::create_group(&daemon, "writers", "writer").await;
        for user in ["unres", "denied"] {
            let unrestrict = daemon.admin(&format!("PATCH /api/v1/users/{user}"));
            unrestrict.json(&json!({ "restricted": false })).expect(200).await;
        }
        let (fixtures, others) = (BTreeMap::new(), Vec::new());
        Self {
            daemon,
            opens_buckets: true,
            mode,
            policy: None,
            folder: "",
            users,
            fixtures,
            others,
            names: 0,
        }
    }

    /// Makes later requests use new buckets that have a policy.
    pub(super) fn use_policy(&mut self, policy: fn(&str) -> String) {
        self.policy = Some(policy);
        self.fixtures.clear();
    }

    /// Forgets all fixtures except those in `LASTING`, so that later requests create new ones.
    pub(super) fn forget_fixtures(&mut self) {
        self.fixtures.retain(|(name, _), _| LASTING.contains(&name.as_str()));
    }

    /// Returns a snapshot for detecting changes: the metadata rows and the number of stored blocks.
    /// The block count is omitted once other daemons run, because peers move blocks in the
    /// background.
    pub(super) async fn state(&self) -> BTreeSet<String> {
        let mut state = snapshot::metadata_rows(&self.daemon).await;
        if self.others.is_empty() {
            let metrics = self.daemon.admin("GET /metrics").expect(200).await.body;
            let blocks = metrics.lines().find(|line| line.starts_with("shoal_store_blocks "));
            state.insert(blocks.unwrap().to_owned());
        }
        state
    }

    /// Returns the request as `actor` sends it, and its `shows` text.
    pub(super) async fn build(
        &mut self,
        template: &Template,
        actor: &'static str,
    ) -> (RequestBuilder, String) {
        let (line, body) =
            (self.fill(&template.line, actor).await, self.fill(&template.body, actor).await);
        let mut headers = Vec::new();
        for (name, value) in &template.headers {
            headers.push((*name, self.fill(value, actor).await));
        }
        let headers: Vec<_> = headers.iter().map(|(name, value)| (*name, &**value)).collect();
        let unsigned = |request: RequestBuilder| {
            let add = |request: RequestBuilder, (name, value): &(&str, &str)| {
                request.header(*name, *value)
            };
            headers.iter().fold(request, add).body(body.clone())
        };
        let request = match (self.users.get(actor), template.is_s3) {
            (Some((_, s3)), true) if template.is_form => {
                let key = format!("{}{body}", self.folder);
                s3.form(line.trim_start_matches("POST /"), &[("key", &key)], &body)
            }
            (None, true) if template.is_form => {
                let head = "--edge\r\nContent-Disposition: form-data; name=";
                let form = format!(
                    "{head}\"key\"\r\n\r\n{body}\r\n{head}\"file\"; filename=\"a\"\r\n\r\n{body}\r\n--edge--\r\n"
                );
                let request = self.s3("owner").anonymous(&line);
                request.header("content-type", "multipart/form-data; boundary=edge").body(form)
            }
            (Some((_, s3)), true) => s3.with(&line, &headers).body(body.clone()),
            (None, true) => unsigned(self.s3("owner").anonymous(&line)),
            (Some((token, _)), false) => unsigned(self.daemon.guest(&line).bearer_auth(token)),
            (None, false) => unsigned(self.daemon.guest(&line)),
        };
        (request, self.fill(template.shows, actor).await)
    }

    /// Replaces each `{fixture}` and `{fixture.field}`, and creates the fixtures that are missing.
    async fn fill(&mut self, text: &str, actor: &'static str) -> String {
        let mut filled =
            if self.folder.is_empty() { text.to_owned() } else { recipients::in_folder(text) };
        let candidates = text.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
        for placeholder in candidates.filter(|name| name.starts_with(char::is_alphabetic)) {
            let (name, field) = placeholder.split_once('.').unwrap_or((placeholder, ""));
            let value = match (name, actor) {
                ("own_token", "anon") => "none".to_owned(),
                _ => self.fixture(name, actor).await[field].clone(),
            };
            filled = filled.replace(&format!("{{{placeholder}}}"), &value);
        }
        filled
    }

    /// Fixtures named `own*` belong to the actor, and the others to the owner.
    async fn fixture(&mut self, name: &str, actor: &'static str) -> Fixture {
        let user =
            if name.starts_with("own") && !GUESTS.contains(&actor) { actor } else { "owner" };
        let key = (name.to_owned(), user);
        if !self.fixtures.contains_key(&key) {
            let fixture = Box::pin(self.create(name, user)).await;
            self.fixtures.insert(key.clone(), fixture);
        }
        self.fixtures[&key].clone()
    }

    async fn create(&mut self, fixture: &str, user: &'static str) -> Fixture {
        self.names += 1;
        let name = format!("name-{:05}", self.names);
        let key = format!("{}{name}", self.folder);
        match fixture {
            "new" => [("cid", raw_cid(&name).to_string()), ("", name)].into(),
            "bucket" | "empty" | "configured" | "listable" | "users_only" | "writable"
            | "published_bucket" | "searchable" => {
                self.bucket(fixture, &name).await;
                single(name)
            }
            "unreadable" => {
                self.bucket("searchable", &name).await;
                let key = format!("{}seed.docx", self.folder);
                self.s3("owner").put(&format!("{name}/{key}"), &format!("PK\x03\x04{name}")).await;
                wait_for_hits(&self.daemon, &format!("docx+bucket:{name}"), &[key.as_str()]).await;
                [("key", key), ("", name)].into()
            }
            "own" => {
                succeed(self.api(user, &format!("PUT buckets/{name}"))).await;
                single(name)
            }
            "key" | "acl" | "users_acl" | "published" | "overwritten" | "governed"
            | "compliant" | "held" | "own_key" | "multipart" | "own_multipart" | "lock"
            | "indexed" => {
                let parent = if fixture.starts_with("own") { "own" } else { "bucket" };
                let bucket = self.fixture(parent, user).await[""].clone();
                self.in_bucket(fixture, user, &bucket, key).await
            }
            "upload" | "own_upload" | "pin" | "tree" => self.unnamed(fixture, user, &name).await,
            "peer" | "draining" | "remote" | "failed_job" => self.in_cluster(fixture, &name).await,
            "photo" => {
                let bucket = self.fixture("bucket", user).await[""].clone();
                let file = include_bytes!("../../fixtures/images/baseline.jpg").to_vec();
                let put = self.api(user, &format!("PUT objects/{bucket}/{key}"));
                succeed(put.header("content-type", "image/jpeg").body(file)).await;
                single(key)
            }
            "album" => {
                let photo = self.fixture("photo", user).await[""].clone();
                let bucket = self.fixture("bucket", user).await[""].clone();
                eventually("the timeline", async || {
                    let page = succeed(self.api("admin", &format!("GET photos?bucket={bucket}")));
                    page.await.body.contains(&photo).then_some(())
                })
                .await;
                single(bucket)
            }
            "deleted" => {
                let bucket = self.fixture("bucket", user).await[""].clone();
                let (folder, key) = (format!("{key}/"), format!("{key}/file"));
                let mut fields = self.object(fixture, user, &bucket, key.clone()).await;
                fields.insert("folder", folder);
                // The deletion needs a later timestamp than the write.
                tokio::time::sleep(Duration::from_millis(2)).await;
                let deleted = succeed(self.api(user, &format!("DELETE objects/{bucket}/{key}")));
                fields.insert("marker", deleted.await.text("version"));
                fields
            }
            "filled" => {
                let bucket = self.fixture("bucket", user).await[""].clone();
                self.object(fixture, user, &bucket, format!("{key}/file")).await;
                [("", format!("{key}/")), ("free", format!("{key}-new/"))].into()
            }
            "operation" => {
                let bucket = self.fixture("bucket", user).await[""].clone();
                self.object(fixture, user, &bucket, format!("{key}/file")).await;
                let folder = json!({ "bucket": bucket, "prefix": format!("{key}/") });
                let request = self.api(user, "POST operations?wait_ms=20000");
                let id = succeed(request.json(&json!({ "op": "delete", "folder": folder })))
                    .await
                    .text("id");
                [("", id), ("folder", format!("{key}/"))].into()
            }
            "account" | "group" | "session" => {
                accounts::fixture(self.user(user), fixture, name).await
            }
            "file_grant" => {
                let bucket = self.fixture("bucket", user).await[""].clone();
                self.daemon.restricted(&name).await;
                let id = share(&self.user(user), &format!("{bucket}/seed"), &name, "read").await;
                [("", id), ("user", name)].into()
            }
            "file_link" | "folder_link" | "locked_link" | "drop_link" => {
                let bucket = self.fixture("bucket", user).await[""].clone();
                let document = link_document(fixture, &bucket, &name);
                let link = succeed(self.api(user, "POST shares").json(&document)).await;
                [("", link.text("path")), ("id", link.text("id")), ("label", name)].into()
            }
            "own_token" => single(self.users[user].0.clone()),
            "token" => {
                let request = self.api(user, "POST tokens").json(&json!({ "label": name }));
                [("", succeed(request).await.text("id")), ("label", name)].into()
            }
            "user" => {
                let body = json!({ "name": name, "restricted": true });
                succeed(self.api("admin", "POST users").json(&body)).await;
                single(name)
            }
            // No request causes an event, so nothing is sent to the URL.
            "webhook" => {
                let url =
                    self.daemon.guest(&format!("POST /{name}")).build().unwrap().url().to_string();
                let body = json!({ "name": name, "url": url });
                succeed(self.api("admin", "POST webhooks").json(&body)).await;
                [("", name), ("url", url)].into()
            }
            "alert" => {
                let url = self.daemon.guest("POST /alert").build().unwrap().url().to_string();
                let request = self.api("admin", "POST alerts").json(&json!({ "url": url }));
                [("", succeed(request).await.text("id")), ("url", url)].into()
            }
            "friend" => self.friend(&name).await,
            "follow" => {
                let body = follow_document(
                    &self.fixture("friend", user).await[""],
                    &format!("{name}/copy"),
                );
                let id = succeed(self.api(user, "POST follows").json(&body)).await.text("id");
                self.wait_for("GET follows", "up_to_date").await;
                [("", id), ("bucket", name)].into()
            }
            "friend_invite" => {
                single(succeed(self.api("admin", "POST friend-invites")).await.text("id"))
            }
            "invite" => single(succeed(self.api("admin", "POST cluster/invites")).await.text("id")),
            _ => panic!("no fixture is named {fixture}; add a request for the route that uses it"),
        }
    }

    async fn friend(&mut self, name: &str) -> Fixture {
        let other = Daemon::start(&[]).await;
        other.put("far/away?public", name).await;
        let ticket = succeed(other.admin("POST /api/v1/friend-invites")).await.text("ticket");
        let body = json!({ "name": name, "ticket": ticket });
        let id = succeed(self.api("admin", "POST friends").json(&body)).await.text("id");
        self.wait_for(&format!("GET remote/{id}/far"), "away").await;
        self.others.push(other);
        [("", id), ("ticket", ticket)].into()
    }

    async fn wait_for(&self, line: &str, text: &str) {
        eventually(line, async || {
            let response = self.api("admin", line).send().await.ok()?;
            response.text().await.ok()?.contains(text).then_some(())
        })
        .await;
    }

    pub(super) fn api(&self, user: &str, line: &str) -> RequestBuilder {
        self.daemon.guest(&line.replacen(' ', " /api/v1/", 1)).bearer_auth(&self.users[user].0)
    }

    fn user(&self, name: &str) -> User<'_> {
        User { daemon: &self.daemon, token: self.users[name].0.clone() }
    }

    fn s3(&self, user: &str) -> &S3 {
        &self.users[user].1
    }

    /// Creates a bucket in the mode under test, with a grant for the reader and one for the writer.
    async fn bucket(&self, fixture: &str, name: &str) {
        let (s3, create) = (self.s3("owner"), format!("PUT /{name}"));
        let configure = |section: &str, body: String| {
            succeed(s3.request(&format!("{create}?{section}=")).body(body))
        };
        let mode = self.mode.expect("a row that needs a bucket belongs in a section for each mode");
        succeed(match mode {
            "native" => self.api("owner", &format!("PUT buckets/{name}")),
            "locked" => s3.with(&create, &[("x-amz-bucket-object-lock-enabled", "true")]),
            _ => s3.request(&create),
        })
        .await;
        if self.opens_buckets {
            let open = self.api("owner", &format!("PATCH buckets/{name}"));
            succeed(open.json(&json!({ "private": false }))).await;
        }
        if let "enabled" | "suspended" = mode {
            let status = if mode == "enabled" { "Enabled" } else { "Suspended" };
            configure("versioning", versioning(status)).await;
        }
        let writer = if let "native" | "locked" = mode { "@writers" } else { "writer" };
        for (user, access) in [("reader", "read"), (writer, "write"), ("denied", "write")] {
            let grant = self.api("owner", &format!("PUT grants/{name}/{user}"));
            succeed(grant.json(&json!({ "access": access }))).await;
        }
        if !self.folder.is_empty() {
            let seed = if fixture == "searchable" { "seed.txt" } else { "seed" };
            recipients::share_folders(&self.user("owner"), name, seed).await;
        }
        if let "bucket" | "configured" = fixture {
            for (section, body) in [("tagging", TAGS), ("cors", CORS), ("lifecycle", LIFECYCLE)] {
                configure(section, body.to_owned()).await;
            }
        }
        if fixture == "configured" {
            for (section, body) in s3_documents(name) {
                configure(section, body).await;
            }
        } else if fixture == "searchable" {
            let key = format!("{}seed.txt", self.folder);
            s3.put(&format!("{name}/{key}"), &format!("{CONTENT_MARKER} {name}")).await;
            set_indexed(&self.daemon, name, true).await;
            let query = format!("{CONTENT_MARKER}+bucket:{name}");
            wait_for_hits(&self.daemon, &query, &[key.as_str()]).await;
        } else if fixture != "empty" {
            s3.put(&format!("{name}/seed"), &format!("{CONTENT_MARKER} {name}")).await;
        }
        if let Some(policy) = self.policy {
            configure("policy", policy(name)).await;
        }
        let acl = match fixture {
            "listable" => Some("public-read"),
            "users_only" => Some("authenticated-read"),
            "writable" => Some("public-read-write"),
            _ => None,
        };
        if let Some(acl) = acl {
            succeed(s3.with(&format!("{create}?acl="), &[("x-amz-acl", acl)])).await;
        } else if fixture == "published_bucket" {
            succeed(self.api("owner", &format!("PUT buckets/{name}/public"))).await;
        }
    }

    async fn in_bucket(&self, fixture: &str, user: &str, bucket: &str, key: String) -> Fixture {
        let (s3, name) = (self.s3(user), format!("{bucket}/{key}"));
        match fixture {
            "multipart" | "own_multipart" => {
                let created = succeed(s3.request(&format!("POST /{name}?uploads="))).await;
                let id = created.elements("UploadId")[0].to_owned();
                let part = s3.put(&format!("{name}?partNumber=1&uploadId={id}"), &key).await;
                [("", id), ("key", key), ("etag", part.header("etag").replace('"', ""))].into()
            }
            "lock" => {
                let acquire = json!({ "op": "acquire", "owner": "holder", "ttl_ms": 3_600_000 });
                succeed(self.api(user, &format!("POST locks/{name}")).json(&acquire)).await;
                single(name)
            }
            "indexed" => {
                eventually("the index", async || {
                    let found = succeed(
                        self.api("admin", &format!("GET search?q=seed+bucket:{bucket}&local=true")),
                    )
                    .await;
                    found.body.contains(bucket).then_some(())
                })
                .await;
                single("seed".to_owned())
            }
            _ => self.object(fixture, user, bucket, key).await,
        }
    }

    async fn object(&self, fixture: &str, user: &str, bucket: &str, key: String) -> Fixture {
        let (s3, name) = (self.s3(user), format!("{bucket}/{key}"));
        let until = ("x-amz-object-lock-retain-until-date", "2200-01-01T00:00:00Z");
        let mut headers = match (fixture, self.mode == Some("locked")) {
            ("acl" | "overwritten", _) => vec![("x-amz-acl", "public-read")],
            ("users_acl", _) => vec![("x-amz-acl", "authenticated-read")],
            ("governed", true) => vec![("x-amz-object-lock-mode", "GOVERNANCE"), until],
            ("compliant", true) => vec![("x-amz-object-lock-mode", "COMPLIANCE"), until],
            ("held", true) => vec![("x-amz-object-lock-legal-hold", "ON")],
            _ => Vec::new(),
        };
        headers.push(("x-amz-tagging", "topic=reef"));
        let content = format!("{CONTENT_MARKER} {key}");
        succeed(s3.with(&format!("PUT /{name}"), &headers).body(content.clone())).await;
        let details = match fixture {
            "published" => {
                let publish = json!({ "op": "set", "public": true });
                self.api(user, &format!("POST objects/{name}")).json(&publish)
            }
            _ => self.api(user, &format!("GET objects/{name}?meta")),
        };
        let details = succeed(details).await;
        let prefix = key.replace('/', "%2F");
        let versions =
            succeed(s3.request(&format!("GET /{bucket}?prefix={prefix}&versions="))).await;
        if fixture == "overwritten" {
            s3.put(&name, "newer").await;
        }
        [
            ("", key),
            ("cid", details.text("cid")),
            ("size", content.len().to_string()),
            ("version", details.text("version")),
            ("modified", details.text("modified")),
            ("id", versions.elements("VersionId")[0].to_owned()),
        ]
        .into()
    }

    async fn unnamed(&self, fixture: &str, user: &str, name: &str) -> Fixture {
        let content = format!("{CONTENT_MARKER} {name}");
        if fixture == "pin" {
            return single(succeed(self.api(user, "POST content").body(content)).await.text("cid"));
        }
        let begin = self.api(user, "POST uploads?ttl_ms=3600000");
        let upload = succeed(begin).await.text("upload");
        let put = |cid: Cid| self.api(user, &format!("PUT blocks/{cid}?upload={upload}"));
        let (cid, size) = (raw_cid(&content), content.len() as u64);
        succeed(put(cid).body(content)).await;
        if fixture != "tree" {
            return [("", upload), ("cid", cid.to_string()), ("size", size.to_string())].into();
        }
        let (entry, mut blocks) =
            (Entry { name: "leaf.txt".to_owned(), cid, dag_bytes: size }, Vec::new());
        let root = directory::build(vec![entry], &mut blocks).unwrap();
        succeed(put(root.cid).body(blocks.remove(0).bytes)).await;
        let pin = format!("PUT content/{}?upload={upload}&size={}", root.cid, root.dag_bytes);
        succeed(self.api(user, &pin)).await;
        single(root.cid.to_string())
    }

    async fn in_cluster(&mut self, fixture: &str, name: &str) -> Fixture {
        if fixture == "failed_job" {
            return self.failed_job().await;
        }
        let (other, value) = if fixture == "remote" {
            self.remote_cluster(name).await
        } else {
            let peer = self.daemon.add_peer(name).await;
            let id = peer.admin("GET /api/v1/status").expect(200).await.text("peer_id");
            if fixture == "draining" {
                succeed(self.api("admin", &format!("POST cluster/peers/{id}/drain"))).await;
            }
            (peer, id)
        };
        self.others.push(other);
        single(value)
    }

    /// Starts another cluster, and returns it with a CID that it publishes.
    async fn remote_cluster(&self, name: &str) -> (Daemon, String) {
        let address = eventually("the peer's address", async || {
            let cluster = succeed(self.api("admin", "GET cluster")).await.json();
            cluster["peers"][0]["addrs"][0].as_str().map(str::to_owned)
        })
        .await;
        let remote = Daemon::start(&["--bootstrap", &address]).await;
        let cid = remote.put("far/away?public", name).await;
        eventually("the remote content", async || {
            let response = self.api("admin", &format!("GET content/{cid}")).send().await.ok()?;
            response.error_for_status().ok()
        })
        .await;
        (remote, cid)
    }

    /// Returns a job that failed permanently. The first call makes two, by corrupting the only
    /// replica of two blocks.
    pub(super) async fn failed_job(&self) -> Fixture {
        assert!(self.others.is_empty(), "other peers would repair the blocks or cause retries");
        let failed = async || -> Vec<Value> {
            let queue = succeed(self.api("admin", "GET queue")).await.json();
            queue["dead_letters"].as_array().unwrap().clone()
        };
        if failed().await.is_empty() {
            for word in ["first victim", "second victim"] {
                succeed(self.api("admin", "POST content").body(word.repeat(10_000))).await;
                self.corrupt(word);
            }
            succeed(self.api("admin", "POST repair/scrub")).await;
            eventually("failed jobs", async || (failed().await.len() == 2).then_some(())).await;
        }
        let job = failed().await.remove(0);
        let text = |field: &str| job[field].to_string().replace('"', "");
        [("", text("number")), ("cid", text("subject"))].into()
    }

    /// Corrupts the stored block that consists of repetitions of `word`, by overwriting a byte on
    /// disk.
    fn corrupt(&self, word: &str) {
        for entry in fs::read_dir(self.daemon.data_dir().join("segments")).unwrap() {
            let file = File::options().read(true).write(true).open(entry.unwrap().path()).unwrap();
            let mut start = Vec::new();
            (&file).take(1 << 20).read_to_end(&mut start).unwrap();
            if let Some(at) = start.windows(word.len()).position(|bytes| bytes == word.as_bytes()) {
                file.write_all_at(b"!", at as u64).unwrap();
                return file.sync_all().unwrap();
            }
        }
        panic!("no segment holds {word:?}");
    }
}
