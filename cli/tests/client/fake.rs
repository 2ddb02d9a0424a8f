//! A fake peer that implements enough of the HTTP API to record the client's requests and inject
//! faults. It uses one thread per connection and validates almost nothing.
#![expect(clippy::disallowed_methods, reason = "the fake peer is a real server for a real client")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use protocol_base::dag::{Chunker, FileBuilder, Root, Splitter};
use protocol_base::{Cid, Codec};

/// What the peer does with uploaded content.
#[derive(Clone, Debug, Default)]
pub(crate) enum OnContent {
    /// Stores it.
    #[default]
    Store,
    /// Closes the connection after some bytes.
    DisconnectAfter(usize),
    /// Rejects it with this status and problem document.
    Reject(u16, String),
    /// Stores it, but responds with the wrong CID.
    ReturnWrongCid,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) blocks: BTreeMap<Cid, Bytes>,
    pub(crate) on_content: OnContent,
    /// Blocks that are served with a flipped bit.
    pub(crate) corrupt: BTreeSet<Cid>,
    /// Blocks that are refused with this status and document.
    pub(crate) refused: BTreeMap<Cid, (u16, String)>,
    /// How many of the next block requests get a "busy" response.
    pub(crate) busy_count: usize,
    /// Whether responses say that they were served without a quorum.
    pub(crate) is_stale: bool,
    /// Whether responses say that a write has one copy, at one site.
    pub(crate) is_degraded: bool,
    /// The request line of every request.
    pub(crate) requests: Vec<String>,
    /// Scripted responses.
    pub(crate) scripts: Vec<Script>,
    /// Every request in full, except for content bodies.
    pub(crate) recorded: Vec<RecordedRequest>,
}

/// The responses to requests with a given prefix, in order. The last one repeats.
#[derive(Debug)]
pub(crate) struct Script {
    prefix: String,
    responses: VecDeque<(u16, String)>,
}

/// A pseudo-status for a lost response: the peer reads the request and closes the connection.
pub(crate) const LOST: u16 = 0;

/// A pseudo-status for a hung peer: it reads the request and never responds.
pub(crate) const SILENT: u16 = 1;

/// The only bucket that exists without a script.
const BUCKET: &str = r#"{"name":"box","owner":"ann","created":"2026","objects":0,"versions":0,"bytes":0,"keep_versions":10}"#;

/// A recorded request.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordedRequest {
    /// The method and target, without the parameter in `cid` or a file's mode and time.
    pub(crate) line: String,
    /// The CID that an upload expects its body to have.
    pub(crate) cid: Option<String>,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: String,
}

fn without_attributes(target: &str) -> String {
    let Some((path, query)) = target.split_once('?') else { return target.to_owned() };
    let is_attribute =
        |it: &str| it.starts_with("metadata=mode%3D") || it.starts_with("metadata=mtime%3D");
    let query = Vec::from_iter(query.split('&').filter(|it| !is_attribute(it))).join("&");
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}

/// A running fake peer. Its threads end with the process.
#[derive(Clone, Debug)]
pub(crate) struct FakePeer {
    pub(crate) url: String,
    pub(crate) state: Arc<Mutex<State>>,
}

impl FakePeer {
    pub(crate) fn start() -> Self {
        Self::with_state(Arc::default())
    }

    /// Starts another peer with the same blocks and faults.
    pub(crate) fn with_state(state: Arc<Mutex<State>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let fake = Self { url, state };
        let serving = fake.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let fake = serving.clone();
                std::thread::spawn(move || fake.serve(&stream));
            }
        });
        fake
    }

    pub(crate) fn requests_with(&self, text: &str) -> usize {
        self.state.lock().unwrap().requests.iter().filter(|line| line.contains(text)).count()
    }

    /// Scripts the responses to requests that start with `prefix`, such as `"POST
    /// /api/v1/locks/x"`.
    pub(crate) fn script(&self, prefix: &str, responses: &[(u16, &str)]) {
        let responses =
            responses.iter().map(|(status, body)| (*status, (*body).to_owned())).collect();
        let script = Script { prefix: prefix.to_owned(), responses };
        // The newest script takes precedence.
        self.state.lock().unwrap().scripts.insert(0, script);
    }

    /// Returns the requests that begin with `prefix`.
    pub(crate) fn recorded(&self, prefix: &str) -> Vec<RecordedRequest> {
        let state = self.state.lock().unwrap();
        state
            .recorded
            .iter()
            .filter(|recorded| recorded.line.starts_with(prefix))
            .cloned()
            .collect()
    }

    /// Returns the JSON body of the last request that starts with `prefix`.
    pub(crate) fn last_body(&self, prefix: &str) -> serde_json::Value {
        serde_json::from_str(&self.recorded(prefix).pop().unwrap().body).unwrap()
    }

    /// Stores a file's blocks and returns its root.
    pub(crate) fn add_file(&self, bytes: &[u8]) -> Root {
        let mut input = bytes;
        store(&self.state, &mut input, Chunker::Fixed).unwrap()
    }

    pub(crate) fn add_block(&self, codec: Codec, bytes: Bytes) -> Cid {
        let cid = Cid::of(codec, &bytes);
        self.state.lock().unwrap().blocks.insert(cid, bytes);
        cid
    }

    /// Serves requests until the client disconnects or an injected fault closes the connection.
    fn serve(&self, stream: &TcpStream) -> Option<()> {
        stream.set_nodelay(true).ok()?;
        let mut input = BufReader::new(stream);
        loop {
            let mut line = String::new();
            if input.read_line(&mut line).ok()? == 0 {
                return None;
            }
            let mut words = line.split_whitespace().map(str::to_owned);
            let (method, path) = (words.next()?, words.next()?);
            let split = path.split_once("?cid=").or_else(|| path.split_once("&cid="));
            let (target, cid) = split.filter(|(_, cid)| !cid.contains('&')).unzip();
            let line = format!("{method} {}", without_attributes(target.unwrap_or(&path)));
            let cid = cid.map(str::to_owned);
            let mut recorded = RecordedRequest { line, cid, ..RecordedRequest::default() };
            self.state.lock().unwrap().requests.push(recorded.line.clone());
            let mut length = Some(0);
            loop {
                let mut header = String::new();
                input.read_line(&mut header).ok()?;
                let header = header.trim();
                if header.is_empty() {
                    break;
                }
                if let Some((name, value)) = header.split_once(": ") {
                    recorded.headers.insert(name.to_ascii_lowercase(), value.to_owned());
                }
                let header = header.to_ascii_lowercase();
                if let Some(value) = header.strip_prefix("content-length:") {
                    length = value.trim().parse().ok();
                }
                if header.starts_with("transfer-encoding:") {
                    length = None;
                }
            }
            let mut fixed;
            let mut chunked;
            let body: &mut dyn Read = match length {
                Some(length) => {
                    fixed = (&mut input).take(length);
                    &mut fixed
                }
                None => {
                    chunked = Chunked { input: &mut input, left: 0, ended: false };
                    &mut chunked
                }
            };
            let (status, response) = match self.scripted(&recorded.line) {
                Some((status, response)) => {
                    let mut bytes = Vec::new();
                    body.read_to_end(&mut bytes).ok()?;
                    recorded.body = String::from_utf8_lossy(&bytes).into_owned();
                    self.state.lock().unwrap().recorded.push(recorded);
                    if status == LOST {
                        return None;
                    }
                    if status == SILENT {
                        loop {
                            std::thread::park();
                        }
                    }
                    (status, response.into_bytes())
                }
                None => {
                    let content_type = recorded.headers.get("content-type").cloned();
                    self.state.lock().unwrap().recorded.push(recorded);
                    let response = self.respond(&method, &path, content_type, body)?;
                    std::io::copy(body, &mut std::io::sink()).ok()?;
                    response
                }
            };
            let body = response;
            let mut output = stream;
            let stale =
                if self.state.lock().unwrap().is_stale { "x-shoal-stale: true\r\n" } else { "" };
            let copies = if self.state.lock().unwrap().is_degraded {
                "x-shoal-copies: 1\r\nx-shoal-zones: 1\r\n"
            } else {
                ""
            };
            let head = format!(
                "HTTP/1.1 {status} X\r\n{stale}{copies}content-length: {}\r\n\r\n",
                body.len()
            );
            output.write_all(head.as_bytes()).ok()?;
            output.write_all(&body).ok()?;
        }
    }

    fn scripted(&self, line: &str) -> Option<(u16, String)> {
        let mut state = self.state.lock().unwrap();
        let script = state.scripts.iter_mut().find(|script| line.starts_with(&script.prefix))?;
        if script.responses.len() > 1 {
            script.responses.pop_front()
        } else {
            script.responses.front().cloned()
        }
    }

    /// Returns the status and body, or `None` to close the connection.
    fn respond(
        &self,
        method: &str,
        path: &str,
        content_type: Option<String>,
        body: &mut dyn Read,
    ) -> Option<(u16, Vec<u8>)> {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let missing = || (404, problem(404, "not_found", "no peer has it"));
        if path == "/readyz" {
            return Some((200, Vec::new()));
        }
        let (_, path) = path.split_once("/api/v1/")?;
        let response = match (method, path.split_once('/').unwrap_or((path, ""))) {
            ("POST", ("content", "")) => return self.content(query, body),
            ("DELETE", ("content", cid)) => {
                let removed = self.state.lock().unwrap().blocks.remove(&cid.parse().ok()?);
                removed.map_or_else(missing, |_| (204, Vec::new()))
            }
            ("GET", ("blocks", cid)) => self.block(cid.parse().ok()?).unwrap_or_else(missing),
            ("PUT", ("blocks", cid)) => {
                let mut bytes = Vec::new();
                body.read_to_end(&mut bytes).ok()?;
                let cid: Cid = cid.parse().ok()?;
                assert!(cid.matches(&bytes), "the client sent a block with the wrong CID");
                self.state.lock().unwrap().blocks.insert(cid, bytes.into());
                (201, Vec::new())
            }
            ("PUT", ("objects", name)) => {
                let (status, response) = self.content(query, body)?;
                if status != 201 {
                    return Some((status, response));
                }
                let stored: serde_json::Value = serde_json::from_slice(&response).ok()?;
                let (bucket, key) = name.split_once('/')?;
                (201, object(bucket, key, &stored, &content_type?).into_bytes())
            }
            ("POST", ("uploads", "")) => (201, br#"{"upload":"u/1","expires_in_ms":60000}"#.into()),
            ("DELETE", ("uploads", "u%2F1")) | ("PUT", ("content", _)) => (204, Vec::new()),
            ("GET", ("cluster", "")) => (200, CLUSTER.into()),
            ("GET", ("cluster", "settings")) => (200, settings(0).into()),
            ("GET", ("cluster", "encryption")) => {
                (200, r#"{"required":false,"members":[]}"#.into())
            }
            ("GET", ("cluster", "options")) => {
                (200, r#"{"url":null,"degraded_writes":false}"#.into())
            }
            ("GET", ("buckets", "box")) => (200, BUCKET.into()),
            ("GET", ("objects", "box")) if query == "prefix=&limit=1" => {
                (200, r#"{"objects":[],"prefixes":[],"next":null}"#.into())
            }
            ("GET", ("buckets", setting)) if setting.contains('/') => (200, "null".into()),
            ("GET", ("content", _)) if query == "meta" => {
                (200, r#"{"cid":"","public_cid":false}"#.into())
            }
            ("GET", ("cluster", "admin-token")) => (200, r#"{"peer_ids":[],"bound":false}"#.into()),
            ("GET", ("whoami", "")) => (200, r#"{"name":"ann","role":"user","created":""}"#.into()),
            ("GET", ("shared", "")) => (200, r#"{"shared":[]}"#.into()),
            ("POST", ("block-lookup", "")) => (200, r#"{"held":[]}"#.into()),
            ("GET", ("endpoints" | "home", ""))
            | ("POST", ("shares", "follow" | "end" | "restore")) => (200, "{}".into()),
            _ => missing(),
        };
        Some(response)
    }

    fn block(&self, cid: Cid) -> Option<(u16, Vec<u8>)> {
        let mut state = self.state.lock().unwrap();
        if state.busy_count > 0 {
            state.busy_count -= 1;
            let busy = r#"{"type":"about:blank","status":429,"kind":"busy","detail":"queue is full","retry_after_ms":1}"#;
            return Some((429, busy.into()));
        }
        if let Some((status, document)) = state.refused.get(&cid) {
            return Some((*status, document.clone().into_bytes()));
        }
        let mut bytes = state.blocks.get(&cid)?.to_vec();
        if state.corrupt.contains(&cid) {
            bytes[0] ^= 1;
        }
        Some((200, bytes))
    }

    fn content(&self, query: &str, body: &mut dyn Read) -> Option<(u16, Vec<u8>)> {
        let on_content = self.state.lock().unwrap().on_content.clone();
        match on_content {
            OnContent::DisconnectAfter(bytes) => {
                body.read_exact(&mut vec![0; bytes]).ok()?;
                return None;
            }
            OnContent::Reject(status, document) => {
                std::io::copy(body, &mut std::io::sink()).ok()?;
                return Some((status, document.into_bytes()));
            }
            OnContent::Store | OnContent::ReturnWrongCid => {}
        }
        let is_cdc = query.contains("chunker=fastcdc");
        let chunker = if is_cdc { Chunker::FastCdc } else { Chunker::Fixed };
        let mut root = store(&self.state, body, chunker)?;
        if matches!(on_content, OnContent::ReturnWrongCid) {
            root.cid = Cid::of(Codec::Raw, b"something else");
        }
        let Root { cid, size, dag_bytes } = root;
        let response =
            format!(r#"{{"cid":"{cid}","size":{size},"dag_bytes":{dag_bytes},"blocks":1}}"#);
        Some((201, response.into_bytes()))
    }
}

/// Returns an object's JSON. `stored` holds its CID and size. The key must need no encoding.
pub(crate) fn object(
    bucket: &str,
    key: &str,
    stored: &serde_json::Value,
    content_type: &str,
) -> String {
    serde_json::json!({
        "bucket": bucket, "key": key, "cid": stored["cid"], "size": stored["size"], "version": "7",
        "content_type": content_type, "owner": "admin", "tags": {"a": "1"},
        "modified": "2026-01-02T03:04:05Z", "public": false, "current": true, "deleted": false
    })
    .to_string()
}

/// Returns the settings of a cluster that has been recovered this many times.
pub(crate) fn settings(recoveries: u64) -> String {
    serde_json::json!({
        "replicas": 3, "grace_ms": 3_600_000, "gc_paused": false, "recoveries": recoveries,
        "members": [], "feature_level": 7, "latest_feature_level": 7,
    })
    .to_string()
}

pub(crate) const CLUSTER: &str = r#"{"id":"00ff","name":"a","epoch":7,"leader":null,"peers":[{"peer_id":"12D3KooX","name":"a0","zone":"z\u001b[2J",
"capacity":1073741824,"used":1048576,"state":"alive","raft":"voter","drained":false,"resting":false,"addrs":["/ip4/127.0.0.1/tcp/1"]}]}"#;

pub(crate) fn problem(status: u16, kind: &str, detail: &str) -> Vec<u8> {
    format!(r#"{{"type":"about:blank","title":"t","status":{status},"kind":"{kind}","detail":"{detail}"}}"#)
        .into_bytes()
}

/// Returns a status and its problem document, for use in a script.
pub(crate) fn refused(status: u16, kind: &str, detail: &str) -> (u16, String) {
    (status, String::from_utf8(problem(status, kind, detail)).unwrap())
}

fn store(state: &Mutex<State>, input: &mut dyn Read, chunker: Chunker) -> Option<Root> {
    let (mut splitter, mut builder) = (Splitter::new(chunker), FileBuilder::new());
    let (mut chunks, mut nodes, mut blocks) = (Vec::new(), Vec::new(), BTreeMap::new());
    let mut ended = false;
    while !ended {
        let mut piece = Vec::new();
        (&mut *input).take(1 << 20).read_to_end(&mut piece).ok()?;
        ended = piece.is_empty();
        if ended {
            splitter.finish(&mut chunks);
            splitter = Splitter::new(chunker);
        } else {
            splitter.push(piece.into(), &mut chunks);
        }
        for chunk in chunks.drain(..) {
            let cid = Cid::of(Codec::Raw, &chunk);
            builder.leaf(cid, u32::try_from(chunk.len()).unwrap(), &mut nodes);
            blocks.insert(cid, chunk);
        }
    }
    let root = builder.finish(&mut nodes);
    blocks.extend(nodes.into_iter().map(|node| (node.cid, node.bytes)));
    state.lock().unwrap().blocks.append(&mut blocks);
    Some(root)
}

/// Decodes a chunked body. Ending before the last chunk is an error.
struct Chunked<'a, R> {
    input: &'a mut R,
    left: u64,
    ended: bool,
}

impl<R: BufRead> Read for Chunked<'_, R> {
    fn read(&mut self, out: &mut [u8]) -> std::io::Result<usize> {
        let cut = || std::io::Error::from(std::io::ErrorKind::UnexpectedEof);
        if self.left == 0 && !self.ended {
            let mut line = String::new();
            self.input.read_line(&mut line)?;
            if line.trim().is_empty() {
                line.clear();
                self.input.read_line(&mut line)?;
            }
            self.left = u64::from_str_radix(line.trim(), 16).map_err(|_| cut())?;
            if self.left == 0 {
                self.input.read_line(&mut line)?;
                self.ended = true;
            }
        }
        let read = (&mut *self.input).take(self.left).read(out)?;
        if read == 0 && self.left > 0 && !out.is_empty() {
            return Err(cut());
        }
        self.left -= read as u64;
        Ok(read)
    }
}
