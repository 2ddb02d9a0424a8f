//! A mixed workload of mostly private operations. It records the CIDs that must not leak.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use anyhow::{Context, bail};
use bytes::Bytes;
use parking_lot::Mutex;
use protocol_api::{Object, ObjectOp, Source};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec, Prng};
use reqwest::{Method, RequestBuilder};
use serde_json::json;

use super::super::outcome::{Response, call};
use super::{PRIVATE, PUBLIC};
use crate::content::Content;
use crate::http::Http;

/// Concurrent clients that work on private objects.
const CLIENTS: u64 = 6;

/// Keys per client.
const NAMES: u64 = 40;

/// One in this many operations is public.
const ONE_PUBLIC: u64 = 12;

/// One in this many objects has several blocks.
const ONE_LONG: u64 = 25;

#[derive(Debug)]
pub(super) struct Work {
    http: Http,
    urls: Vec<String>,
    roots: Mutex<Roots>,
    /// The number of public changes so far, and of objects that are currently public.
    changes: AtomicU64,
    entries: AtomicU64,
    has_ended: AtomicBool,
}

#[derive(Debug, Default)]
struct Roots {
    private: BTreeSet<Cid>,
    /// Private CIDs that have been stored. Clients read only these.
    stored: Vec<Cid>,
    public: Vec<Cid>,
}

/// Returns unique content that contains `word`, and the CIDs of its leaves.
fn content(word: &str, seed: u64, is_long: bool) -> (Bytes, Vec<Cid>) {
    let mut bytes = format!("{word} {seed:016x} {word}").into_bytes();
    if is_long {
        let seed = u32::try_from(seed & 0xFFFF_FFFF).unwrap_or(0);
        let size = u64::from(CHUNK_BYTES) * 2 + 5;
        bytes.extend_from_slice(&Content { seed, size }.slice(0, size));
    }
    let leaves = bytes.chunks(CHUNK_BYTES as usize).map(|leaf| Cid::of(Codec::Raw, leaf));
    let leaves = leaves.collect();
    (bytes.into(), leaves)
}

impl Work {
    pub(super) fn new(http: &Http, urls: Vec<String>) -> Self {
        Self {
            http: http.clone(),
            urls,
            roots: Mutex::default(),
            changes: AtomicU64::new(0),
            entries: AtomicU64::new(0),
            has_ended: AtomicBool::new(false),
        }
    }

    /// Returns the roots and leaves that must not leak.
    pub(super) fn private(&self) -> Vec<Cid> {
        self.roots.lock().private.iter().copied().collect()
    }

    /// Returns the roots that are still public.
    pub(super) fn public(&self) -> Vec<Cid> {
        self.roots.lock().public.clone()
    }

    /// Returns the number of public changes and of public objects.
    pub(super) fn published(&self) -> (u64, u64) {
        (self.changes.load(Ordering::Relaxed), self.entries.load(Ordering::Relaxed))
    }

    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    pub(super) async fn run(&self, operations: u64) -> anyhow::Result<()> {
        let public = operations / ONE_PUBLIC;
        let each = (operations - public).div_ceil(CLIENTS);
        let clients = (0..CLIENTS).map(async |client| {
            let mut prng = Prng::new(client);
            for _ in 0..each {
                self.work(client, &mut prng).await?;
            }
            anyhow::Ok(())
        });
        let clients = futures::future::try_join_all(clients);
        futures::try_join!(clients, self.publish(public)).map(drop)
    }

    fn request(&self, prng: &mut Prng, method: Method, path: &str) -> RequestBuilder {
        let url = prng.index(self.urls.len()).and_then(|at| self.urls.get(at));
        let url = url.map_or("", String::as_str);
        self.http.request(method, &format!("{url}/api/v1/{path}"))
    }

    /// Stores an object and returns its root.
    async fn put(
        &self,
        prng: &mut Prng,
        path: &str,
        (bytes, leaves): (Bytes, Vec<Cid>),
        is_private: bool,
    ) -> anyhow::Result<Cid> {
        // Record the leaves first, so that the search covers anything that could leak during the
        // upload.
        if is_private {
            self.roots.lock().private.extend(leaves.clone());
        }
        let stored = call(self.request(prng, Method::PUT, path).body(bytes)).await.done()?;
        let root = root_of(&stored)?.context("the stored object has no root CID")?;
        if is_private {
            let mut roots = self.roots.lock();
            roots.private.insert(root);
            roots.stored.extend(leaves.into_iter().chain([root]));
        }
        Ok(root)
    }

    /// Runs one random private operation.
    async fn work(&self, client: u64, prng: &mut Prng) -> anyhow::Result<()> {
        let object = |prng: &mut Prng| {
            format!(
                "objects/{PRIVATE}-vault-{client}/{PRIVATE} Ledger {:02}.txt",
                prng.below(NAMES)
            )
        };
        let path = object(prng);
        let request = match prng.below(100) {
            0..40 => {
                let tagged = format!("{path}?tag={PRIVATE}kind={PRIVATE}{}", prng.below(9));
                let (seed, is_long) = (prng.next_u64(), prng.chance(1, ONE_LONG));
                let content = content(PRIVATE, seed, is_long);
                return self.put(prng, &tagged, content, true).await.map(drop);
            }
            40..55 => self.request(prng, Method::GET, &path),
            55..60 => self.request(prng, Method::HEAD, &path),
            60..70 => {
                let query = format!("{PRIVATE} ledger {}", prng.below(NAMES));
                self.request(prng, Method::GET, "search").query(&[("q", query)])
            }
            70..75 => self.request(prng, Method::GET, &format!("objects/{PRIVATE}-vault-{client}")),
            75..80 => {
                let tags = [(format!("{PRIVATE}note"), format!("{PRIVATE} {}", prng.below(99)))];
                let op = ObjectOp::Set {
                    tags: Some(tags.into()),
                    content_type: Some(format!("application/x-{PRIVATE}")),
                    public: None,
                };
                self.request(prng, Method::POST, &path).json(&op)
            }
            80..84 => {
                let more = format!("{PRIVATE} {:x}", prng.next_u64());
                self.request(prng, Method::PATCH, &format!("{path}?append")).body(more)
            }
            84..88 => {
                let from = Source {
                    bucket: format!("{PRIVATE}-vault-{client}"),
                    key: format!("{PRIVATE} Ledger {:02}.txt", prng.below(NAMES)),
                    version: None,
                };
                let op = ObjectOp::Copy { from, tags: None, content_type: None };
                self.request(prng, Method::POST, &path).json(&op)
            }
            88..94 => self.request(prng, Method::DELETE, &path),
            94..97 => {
                let stored = self.roots.lock().stored.clone();
                let Some(cid) = prng.index(stored.len()).map(|at| stored[at]) else {
                    return Ok(());
                };
                self.request(prng, Method::GET, &format!("content/{cid}"))
            }
            _ => {
                let lock = json!({"op": "acquire", "owner": format!("{PRIVATE} {client}"), "ttl_ms": 1_000});
                self.request(prng, Method::POST, &format!("locks/{PRIVATE}-{client}")).json(&lock)
            }
        };
        let response = call(request).await.answered()?;
        // Missing objects and conflicts are expected in a random workload.
        if !matches!(response.status, 200..300 | 404 | 409 | 412) {
            bail!("{path}: {}", response.problem());
        }
        if let (200..300, Some(root)) = (response.status, root_of(&response).unwrap_or(None)) {
            self.roots.lock().private.insert(root);
        }
        Ok(())
    }

    /// Publishes, unpublishes and replaces objects, `changes` times in total.
    async fn publish(&self, changes: u64) -> anyhow::Result<()> {
        let mut prng = Prng::new(99);
        // The number and root of each public object.
        let mut there: Vec<(u64, Cid)> = Vec::new();
        for number in 0..changes {
            let path =
                |number: u64| format!("objects/{PUBLIC}-shelf/{PUBLIC} Almanac {number:04}.txt");
            let withdrawn =
                prng.index(there.len()).filter(|_| there.len() > 3 && prng.chance(2, 5));
            if let Some(at) = withdrawn {
                let (old, _) = there.swap_remove(at);
                let path = path(old);
                let way = prng.below(3);
                let op = ObjectOp::Set { tags: None, content_type: None, public: Some(false) };
                let request = match way {
                    0 => self.request(&mut prng, Method::DELETE, &path),
                    _ => self.request(&mut prng, Method::POST, &path).json(&op),
                };
                call(request).await.done()?;
                // The key has been public, but its new content is private.
                if way == 2 {
                    let tagged = format!("{path}?tag={PRIVATE}kind={PRIVATE}");
                    let content = content(PRIVATE, prng.next_u64(), false);
                    self.put(&mut prng, &tagged, content, true).await?;
                }
                self.entries.fetch_sub(1, Ordering::Relaxed);
            } else {
                let tagged = format!("{}?public=true&tag={PUBLIC}kind={PUBLIC}", path(number));
                let content = content(PUBLIC, prng.next_u64(), prng.chance(1, ONE_LONG));
                let root = self.put(&mut prng, &tagged, content, false).await?;
                there.push((number, root));
                self.entries.fetch_add(1, Ordering::Relaxed);
            }
            self.changes.fetch_add(1, Ordering::Relaxed);
        }
        self.roots.lock().public = there.into_iter().map(|(_, root)| root).collect();
        Ok(())
    }
}

/// Returns the root CID in an object response, if it has one.
fn root_of(response: &Response) -> anyhow::Result<Option<Cid>> {
    let object: Object = response.document()?;
    Ok(object.cid.map(|cid| cid.parse()).transpose()?)
}
