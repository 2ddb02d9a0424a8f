//! Runs benchmark workloads (cells) against one cluster. Each client keeps one request in flight.
#![expect(clippy::disallowed_methods, reason = "speed is measured in real time")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::bail;
use tokio::task::JoinSet;

use super::client::Client;
use super::cluster::Cluster;
use super::payload::{Object, Payloads};
use super::plan::{Cell, Operation};
use super::results::Sample;
use super::systems::retry;
use crate::process;

/// Clients for requests that are not timed.
const SETUP_CLIENTS: u16 = 8;

/// The size of the objects written before the first cell. No cell has this size, so the keys do not collide.
const WARM_UP_BYTES: usize = 5_000;
const WARM_UP_OBJECTS: usize = 48;

/// Servers are idle when they use less than `IDLE_CPU_S` during `IDLE_WINDOW`.
const IDLE_WINDOW: Duration = Duration::from_millis(200);
const IDLE_CPU_S: f64 = 0.025;
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The outcome of a batch of requests.
#[derive(Debug, Default)]
struct Batch {
    /// The object id and latency of each successful request.
    completed: Vec<(usize, Duration)>,
    failed: usize,
    /// Exceeds every sequence number that was used.
    issued: usize,
    first_error: Option<String>,
    elapsed: Duration,
}

/// Tracks the objects of one size.
#[derive(Debug, Default)]
struct Objects {
    next_id: usize,
    /// The members of the working set that have been written.
    stored: BTreeSet<usize>,
    is_warm: bool,
}

#[derive(Debug)]
pub(super) struct Load<'a> {
    cluster: &'a Cluster,
    payloads: &'a Payloads,
    by_size: BTreeMap<usize, Objects>,
}

impl<'a> Load<'a> {
    /// Creates the bucket, waits until every endpoint serves writes and reads, and warms the servers up.
    pub(super) async fn new(cluster: &'a Cluster, payloads: &'a Payloads) -> anyhow::Result<Self> {
        let client = Client::new(&cluster.credentials, payloads)?;
        retry(cluster, || client.create_bucket(&cluster.endpoints[0])).await?;
        for (id, endpoint) in cluster.endpoints.iter().enumerate() {
            for operation in [Operation::Put, Operation::Get] {
                let probe = Object { size: WARM_UP_BYTES, id };
                retry(cluster, || client.perform(operation, endpoint, probe)).await?;
            }
        }
        let load = Self { cluster, payloads, by_size: BTreeMap::new() };
        for operation in [Operation::Put, Operation::Get] {
            let cell = Cell { size: WARM_UP_BYTES, operation, clients: SETUP_CLIENTS };
            let ids = (cluster.endpoints.len()..).take(WARM_UP_OBJECTS).collect();
            load.run_untimed(cell, &cluster.endpoints, ids).await?;
        }
        load.wait_until_idle().await;
        Ok(load)
    }

    pub(super) async fn measure(
        &mut self,
        cell: Cell,
        duration: Duration,
    ) -> anyhow::Result<Sample> {
        let mut objects = self.by_size.remove(&cell.size).unwrap_or_default();
        let is_put = cell.operation == Operation::Put;
        if !is_put && !objects.is_warm {
            self.prepare_working_set(cell, &objects.stored).await?;
            objects.is_warm = true;
        }
        self.flush().await?;

        let own_cpu_s = || process::cpu_s(std::process::id()).unwrap_or(0.0);
        let (server_before, client_before) = (self.cluster.cpu_s(), own_cpu_s());
        let (first_id, working_set) = (objects.next_id, cell.working_set());
        let clients = usize::from(cell.clients);
        let next = move |sequence: usize, elapsed: Duration| {
            let id = if is_put { first_id + sequence } else { sequence % working_set };
            (sequence < clients || elapsed < duration).then_some(id)
        };
        let batch = self.run(cell, &self.cluster.endpoints, next).await?;
        let client_cpu_s = own_cpu_s() - client_before;
        if is_put {
            // Deferred work, such as a late replica, belongs to this cell and not to the next.
            self.wait_until_idle().await;
            objects.next_id += batch.issued;
            let ids = batch.completed.iter().map(|(id, _)| *id);
            objects.stored.extend(ids.filter(|id| *id < working_set));
        }
        self.by_size.insert(cell.size, objects);
        self.cluster.check_running()?;
        Ok(Sample {
            failed: batch.failed,
            first_error: batch.first_error,
            ..Sample::new(
                batch.completed.iter().map(|(_, latency)| *latency).collect(),
                batch.elapsed,
                self.cluster.cpu_s() - server_before,
                client_cpu_s,
            )
        })
    }

    /// Writes the objects that the PUT cells did not reach, then reads all once through each endpoint.
    async fn prepare_working_set(
        &self,
        cell: Cell,
        stored: &BTreeSet<usize>,
    ) -> anyhow::Result<()> {
        let all = 0..cell.working_set();
        let endpoints = &self.cluster.endpoints;
        let missing = all.clone().filter(|id| !stored.contains(id)).collect();
        self.run_untimed(Cell { operation: Operation::Put, ..cell }, endpoints, missing).await?;
        for endpoint in endpoints.chunks(1) {
            self.run_untimed(cell, endpoint, all.clone().collect()).await?;
        }
        self.wait_until_idle().await;
        Ok(())
    }

    async fn run_untimed(
        &self,
        cell: Cell,
        endpoints: &[String],
        ids: Vec<usize>,
    ) -> anyhow::Result<()> {
        let next = move |sequence: usize, _: Duration| ids.get(sequence).copied();
        let batch = self.run(Cell { clients: SETUP_CLIENTS, ..cell }, endpoints, next).await?;
        if let Some(error) = batch.first_error {
            bail!("{} requests failed during setup: {error}", batch.failed);
        }
        Ok(())
    }

    /// Runs the cell's clients until `next` returns no object id. It receives the request's sequence number, counted
    /// over all clients, and the time since the start.
    async fn run(
        &self,
        cell: Cell,
        endpoints: &[String],
        next: impl Fn(usize, Duration) -> Option<usize> + Send + Sync + 'static,
    ) -> anyhow::Result<Batch> {
        let clients =
            (0..cell.clients).map(|_| Client::new(&self.cluster.credentials, self.payloads));
        let clients = clients.collect::<anyhow::Result<Vec<_>>>()?;
        let shared = Arc::new((next, AtomicUsize::new(0), endpoints.to_vec()));
        let mut tasks = JoinSet::new();
        let start = Instant::now();
        for (index, client) in clients.into_iter().enumerate() {
            let shared = Arc::clone(&shared);
            tasks.spawn(async move {
                let (next, sequence, endpoints) = &*shared;
                let mut batch = Batch::default();
                // Rotating keeps a single client from always using the Raft leader.
                for endpoint in endpoints.iter().cycle().skip(index) {
                    let sent = start.elapsed();
                    let Some(id) = next(sequence.fetch_add(1, Ordering::Relaxed), sent) else {
                        break;
                    };
                    let object = Object { size: cell.size, id };
                    match client.perform(cell.operation, endpoint, object).await {
                        Ok(()) => batch.completed.push((id, start.elapsed().saturating_sub(sent))),
                        Err(error) => {
                            batch.failed += 1;
                            batch.first_error.get_or_insert_with(|| format!("{error:#}"));
                        }
                    }
                }
                batch.elapsed = start.elapsed();
                batch
            });
        }
        let mut total = Batch::default();
        while let Some(batch) = tasks.join_next().await {
            let batch = batch?;
            total.completed.extend(batch.completed);
            total.failed += batch.failed;
            total.first_error = total.first_error.or(batch.first_error);
            total.elapsed = total.elapsed.max(batch.elapsed);
        }
        total.issued = shared.1.load(Ordering::Relaxed);
        Ok(total)
    }

    async fn wait_until_idle(&self) {
        let start = Instant::now();
        while start.elapsed() < IDLE_TIMEOUT {
            let before = self.cluster.cpu_s();
            tokio::time::sleep(IDLE_WINDOW).await;
            if self.cluster.cpu_s() - before < IDLE_CPU_S {
                break;
            }
        }
    }

    /// Writes back dirty pages, so that a cell does not compete with earlier unsynced writes.
    async fn flush(&self) -> anyhow::Result<()> {
        let dir = File::open(self.cluster.dir())?;
        Ok(tokio::task::spawn_blocking(move || rustix::fs::syncfs(dir)).await??)
    }
}
