//! A stress client that fails over between three endpoints and validates every response.
//!
//! It retries only where the `shoal` CLI would.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use protocol_api::Listing;
use protocol_base::Prng;
use reqwest::{Method, RequestBuilder};

use super::super::outcome::{REQUEST_TIMEOUT, Response, send};
use super::super::wait::{Stopwatch, pause};
use super::latencies::Latencies;
use super::objects::{BUCKET, FOLDER, ObjectState, Objects, folder, left, name};
use crate::chaos::wait::TIMEOUT;
use crate::http::Http;

pub(super) const ENDPOINTS: usize = 3;

/// Initial backoff after all endpoints have failed. It doubles up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RequestKind {
    Download,
    Upload,
    Delete,
    List,
}

/// State shared by all clients.
#[derive(Debug)]
pub(super) struct World {
    pub(super) http: Http,
    pub(super) urls: Vec<String>,
    pub(super) objects: Objects,
    pub(super) latencies: Latencies,
    /// Requests not yet started.
    left: AtomicU64,
    /// Retries, on any endpoint.
    pub(super) retries: AtomicU64,
    /// Set after a failure, to stop all clients.
    is_stopped: AtomicBool,
}

impl World {
    pub(super) fn new(http: &Http, urls: Vec<String>, objects: u32) -> Self {
        Self {
            http: http.clone(),
            urls,
            objects: Objects::new(objects),
            latencies: Latencies::default(),
            left: AtomicU64::new(0),
            retries: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
        }
    }

    /// Adds to the request budget.
    pub(super) fn allow(&self, requests: u64) {
        self.left.fetch_add(requests, Ordering::Relaxed);
    }

    pub(super) fn left(&self) -> u64 {
        self.left.load(Ordering::Relaxed)
    }

    /// Resets the latency and retry statistics.
    pub(super) fn reset_stats(&self) {
        self.latencies.forget();
        self.retries.store(0, Ordering::Relaxed);
    }

    /// Stops the clients early.
    pub(super) fn abort(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    fn take(&self) -> bool {
        let take = |left: u64| left.checked_sub(1);
        !self.is_stopped.load(Ordering::Relaxed)
            && self.left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok()
    }
}

#[derive(Debug)]
pub(super) struct Client {
    world: Arc<World>,
    prng: Prng,
    /// Indexes into the shared list of URLs.
    endpoints: [usize; ENDPOINTS],
    /// The endpoint to try next.
    at: usize,
}

impl Client {
    pub(super) fn new(world: &Arc<World>, number: u64) -> Self {
        let first = usize::try_from(number).unwrap_or(0);
        let endpoints = std::array::from_fn(|at| (first + at) % world.urls.len().max(1));
        Self { world: Arc::clone(world), prng: Prng::new(number), endpoints, at: 0 }
    }

    /// Sends requests until the budget is spent, a request fails or a response is inconsistent.
    pub(super) async fn run(mut self) -> Result<(), String> {
        while self.world.take() {
            let outcome = match self.prng.below(100) {
                0..80 => self.read().await,
                80..95 => self.change().await,
                _ => self.list().await,
            };
            if outcome.is_err() {
                self.world.abort();
                return outcome;
            }
        }
        Ok(())
    }

    fn key(&mut self) -> u32 {
        draw_key(&mut self.prng, self.world.objects.count())
    }

    async fn read(&mut self) -> Result<(), String> {
        let key = self.key();
        self.read_key(key).await
    }

    /// Reads one object and validates the response.
    pub(super) async fn read_key(&mut self, key: u32) -> Result<(), String> {
        let from = self.world.objects.done(key);
        let path = format!("objects/{BUCKET}/{}", name(key));
        let response =
            self.call(RequestKind::Download, Method::GET, &path, |request| request).await?;
        let found = match response.status {
            200 => Some(&response.body),
            404 => None,
            _ => return Err(format!("{path} was not read: {}", response.problem())),
        };
        self.world.objects.seen(key, from).check(key, found)
    }

    async fn change(&mut self) -> Result<(), String> {
        for _ in 0..100 {
            let key = self.key();
            if let Some(number) = self.world.objects.begin(key) {
                return self.change_key(key, number).await;
            }
        }
        // Every key that was drawn already has a write in flight.
        self.read().await
    }

    /// Sends a write whose number has already been reserved.
    pub(super) async fn change_key(&mut self, key: u32, number: u32) -> Result<(), String> {
        let path = format!("objects/{BUCKET}/{}", name(key));
        let id = format!("{key:016x}{number:016x}");
        let request = |request: RequestBuilder| request.header("x-shoal-request", &id);
        let response = match left(key, number) {
            ObjectState::Nothing => {
                self.call(RequestKind::Delete, Method::DELETE, &path, request).await?
            }
            ObjectState::Content(content) => {
                let body = content.slice(0, content.size);
                let with_body = |asked: RequestBuilder| request(asked).body(body.clone());
                self.call(RequestKind::Upload, Method::PUT, &path, with_body).await?
            }
        };
        if !matches!(response.status, 200 | 201) {
            return Err(format!("change {number} of {path}: {}", response.problem()));
        }
        self.world.objects.end(key);
        Ok(())
    }

    /// Lists a folder and validates every key in it.
    async fn list(&mut self) -> Result<(), String> {
        let number = self.key() / FOLDER;
        let keys = number * FOLDER..((number + 1) * FOLDER).min(self.world.objects.count());
        let from: Vec<u32> = keys.clone().map(|key| self.world.objects.done(key)).collect();
        let path = format!("objects/{BUCKET}?prefix={}&limit=1000", folder(number));
        let response = self.call(RequestKind::List, Method::GET, &path, |request| request).await?;
        if response.status != 200 {
            return Err(format!("{path} was not listed: {}", response.problem()));
        }
        let listing: Listing = response.document().map_err(|error| format!("{error:#}"))?;
        let sizes =
            listing.objects.into_iter().filter_map(|object| Some((object.key?, object.size)));
        let mut sizes: BTreeMap<String, u64> = sizes.collect();
        for (key, from) in keys.zip(from) {
            self.world.objects.seen(key, from).check_listed(key, sizes.remove(&name(key)))?;
        }
        match sizes.keys().next() {
            None => Ok(()),
            Some(key) => Err(format!("{path} shows {key}, which was never created")),
        }
    }

    /// Tries each endpoint in turn. Repeats the round only if all that responded returned 429 or
    /// 503.
    async fn call(
        &mut self,
        what: RequestKind,
        method: Method,
        path: &str,
        with: impl Fn(RequestBuilder) -> RequestBuilder,
    ) -> Result<Response, String> {
        let watch = Stopwatch::start();
        let mut wait = PAUSE_MIN;
        // Start from the first endpoint, or all clients would end up on the peer that is never
        // killed.
        self.at = 0;
        loop {
            let (mut faults, mut statuses) = (Vec::new(), Vec::new());
            for _ in 0..ENDPOINTS {
                let url = &self.world.urls[self.endpoints[self.at % ENDPOINTS]];
                let url = format!("{url}/api/v1/{path}");
                let request = with(self.world.http.request(method.clone(), &url));
                match send(request.timeout(REQUEST_TIMEOUT)).await {
                    Ok(response) if matches!(response.status, 429 | 500..) => {
                        statuses.push(response.status);
                        faults.push(response.problem());
                    }
                    Ok(response) => {
                        self.world.latencies.took(what, watch.elapsed());
                        return Ok(response);
                    }
                    Err(error) => faults.push(format!("{:#}", anyhow::Error::from(error))),
                }
                self.world.retries.fetch_add(1, Ordering::Relaxed);
                self.at += 1;
            }
            let is_for_good = statuses.iter().any(|status| !matches!(status, 429 | 503));
            if statuses.is_empty() || is_for_good || watch.elapsed() > TIMEOUT {
                return Err(format!("{method} {path} got no response: {}", faults.join("; ")));
            }
            pause(wait).await;
            wait = (2 * wait).min(PAUSE_MAX);
        }
    }
}

/// Draws a key. 80% of draws go to 20% of the keys, which are spread over all folders.
fn draw_key(prng: &mut Prng, count: u32) -> u32 {
    let popular = 5 * prng.below(u64::from(count / 5).max(1));
    let drawn = if prng.chance(4, 5) { popular } else { popular + 1 + prng.below(4) };
    u32::try_from(drawn).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use protocol_base::Prng;

    use super::draw_key;

    #[test]
    fn every_key_is_drawn_and_a_fifth_of_them_four_of_five_times() {
        let (mut prng, mut times) = (Prng::new(1), [0_u32; 500]);
        for _ in 0..100_000 {
            times[draw_key(&mut prng, 500) as usize] += 1;
        }
        times.sort_unstable();
        assert!(times[0] > 0);
        assert!((79_000..81_000).contains(&times[400..].iter().sum::<u32>()));
    }
}
