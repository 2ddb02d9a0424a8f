//! Runs concurrent clients against one deployment. Each client keeps one request in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::bail;
use tokio::task::JoinSet;

use super::client::{Client, Request};
use super::payload::Payloads;
use super::sigv4::Credentials;
use crate::chaos::wait::Stopwatch;

/// The outcome of a batch of requests.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// The object id and latency of each successful request.
    pub(crate) completed: Vec<(usize, Duration)>,
    pub(crate) failed: Vec<Request>,
    /// Exceeds every sequence number that was used.
    pub(crate) issued: usize,
    pub(crate) first_error: Option<String>,
    pub(crate) elapsed: Duration,
}

impl Batch {
    /// Fails if any request did.
    pub(crate) fn checked(self) -> anyhow::Result<Self> {
        if let Some(error) = &self.first_error {
            bail!("{} requests failed, such as {error}", self.failed.len());
        }
        Ok(self)
    }
}

/// Where clients send requests, and with which key and contents.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) credentials: Credentials,
    /// `HOST:PORT` of each S3 listener. Not empty.
    pub(crate) endpoints: Vec<String>,
    pub(crate) payloads: Payloads,
}

impl Target {
    pub(crate) fn client(&self) -> anyhow::Result<Client> {
        Client::new(&self.credentials, &self.payloads)
    }

    pub(crate) async fn create_bucket(&self) -> anyhow::Result<()> {
        self.client()?.create_bucket(&self.endpoints[0]).await
    }

    /// Returns the same target with only this endpoint.
    pub(crate) fn through(&self, endpoint: &str) -> Self {
        Self { endpoints: vec![endpoint.to_owned()], ..self.clone() }
    }

    /// Sends each request once.
    pub(crate) async fn run_all(
        &self,
        clients: u16,
        requests: Vec<Request>,
    ) -> anyhow::Result<Batch> {
        self.run(clients, move |sequence, _| requests.get(sequence).copied()).await
    }

    /// Runs clients until `next` returns no request. It receives the request's sequence number, counted over all
    /// clients, and the time since the start.
    pub(crate) async fn run(
        &self,
        clients: u16,
        next: impl Fn(usize, Duration) -> Option<Request> + Send + Sync + 'static,
    ) -> anyhow::Result<Batch> {
        let clients = (0..clients).map(|_| self.client()).collect::<anyhow::Result<Vec<_>>>()?;
        let shared = Arc::new((next, AtomicUsize::new(0), self.endpoints.clone()));
        let mut tasks = JoinSet::new();
        let watch = Stopwatch::start();
        for (index, client) in clients.into_iter().enumerate() {
            let shared = Arc::clone(&shared);
            tasks.spawn(async move {
                let (next, sequence, endpoints) = &*shared;
                let mut batch = Batch::default();
                // Rotating keeps a single client from always using the Raft leader.
                for endpoint in endpoints.iter().cycle().skip(index) {
                    let sent = watch.elapsed();
                    let Some(request) = next(sequence.fetch_add(1, Ordering::Relaxed), sent) else {
                        break;
                    };
                    match client.perform(endpoint, request).await {
                        Ok(()) => {
                            let latency = watch.elapsed().saturating_sub(sent);
                            batch.completed.push((request.object().id, latency));
                        }
                        Err(error) => {
                            batch.failed.push(request);
                            batch.first_error.get_or_insert_with(|| format!("{error:#}"));
                        }
                    }
                }
                batch.elapsed = watch.elapsed();
                batch
            });
        }
        let mut total = Batch::default();
        while let Some(batch) = tasks.join_next().await {
            let batch = batch?;
            total.completed.extend(batch.completed);
            total.failed.extend(batch.failed);
            total.first_error = total.first_error.or(batch.first_error);
            total.elapsed = total.elapsed.max(batch.elapsed);
        }
        total.issued = shared.1.load(Ordering::Relaxed);
        Ok(total)
    }
}
