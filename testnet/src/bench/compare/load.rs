//! Prepares and times benchmark workloads (cells) against one cluster.
#![expect(clippy::disallowed_methods, reason = "speed is measured in real time")]

use std::collections::BTreeMap;
use std::fs::File;
use std::time::{Duration, Instant};

use anyhow::Context;

use super::cluster::Cluster;
use super::plan::{Cell, Operation};
use super::results::Sample;
use super::systems::retry;
use crate::bench::s3::{Batch, Object, PAGE_KEYS, Payloads, Request, Target};
use crate::process;

/// Clients for requests that are not timed.
const SETUP_CLIENTS: u16 = 16;

/// The size of the objects written before the first cell. No cell has this size, so the keys do not collide.
const WARM_UP_BYTES: usize = 5_000;
const WARM_UP_OBJECTS: usize = 48;

/// Distinct keys after which listing pages start.
const LIST_STARTS: usize = 500;

/// Servers are idle when they use less than `IDLE_CPU_S` during `IDLE_WINDOW`.
const IDLE_WINDOW: Duration = Duration::from_millis(200);
const IDLE_CPU_S: f64 = 0.025;
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Tracks the objects of one size.
#[derive(Debug, Default)]
struct Objects {
    next_id: usize,
    /// The ids of those that exist.
    stored: Vec<usize>,
    /// No object from this position in `stored` onwards has been read.
    unread_from: usize,
    is_warm: bool,
}

impl Objects {
    fn record_writes(&mut self, batch: &Batch) {
        self.next_id += batch.issued;
        self.stored.extend(batch.completed.iter().map(|(id, _)| *id));
    }
}

/// The requests of one cell.
#[derive(Debug)]
enum Workload {
    /// Writes of new objects, starting with this id, until the time is up.
    Writes(usize),
    /// These requests in a cycle, until the time is up.
    Cycle(Vec<Request>),
    /// Each request once, unless the time is up first.
    AtMostOnce(Vec<Request>),
    /// Each request once, however long that takes.
    Once(Vec<Request>),
}

impl Workload {
    /// Returns the request with this sequence number, or `None` if the cell has ended.
    fn request(&self, size: usize, sequence: usize, has_time: bool) -> Option<Request> {
        match self {
            Self::Once(requests) => requests.get(sequence).copied(),
            Self::Writes(_) | Self::Cycle(_) | Self::AtMostOnce(_) if !has_time => None,
            Self::Writes(first) => Some(Request::Put(Object { size, id: first + sequence })),
            Self::Cycle(requests) => requests.get(sequence % requests.len()).copied(),
            Self::AtMostOnce(requests) => requests.get(sequence).copied(),
        }
    }
}

fn requests(kind: fn(Object) -> Request, size: usize, ids: &[usize]) -> Vec<Request> {
    ids.iter().map(|&id| kind(Object { size, id })).collect()
}

#[derive(Debug)]
pub(super) struct Load<'a> {
    cluster: &'a Cluster,
    target: Target,
    by_size: BTreeMap<usize, Objects>,
}

impl<'a> Load<'a> {
    /// Creates the bucket, waits until every endpoint serves writes and reads, and warms the servers up.
    pub(super) async fn new(cluster: &'a Cluster, payloads: &Payloads) -> anyhow::Result<Self> {
        let target = Target {
            credentials: cluster.credentials.clone(),
            endpoints: cluster.endpoints.clone(),
            payloads: payloads.clone(),
        };
        let client = target.client()?;
        retry(cluster, || target.create_bucket()).await?;
        for (id, endpoint) in cluster.endpoints.iter().enumerate() {
            let probe = Object { size: WARM_UP_BYTES, id };
            for request in [Request::Put(probe), Request::Get(probe)] {
                retry(cluster, || client.perform(endpoint, request)).await?;
            }
        }
        let ids: Vec<usize> = (cluster.endpoints.len()..).take(WARM_UP_OBJECTS).collect();
        run_untimed(&target, requests(Request::Put, WARM_UP_BYTES, &ids)).await?;
        run_untimed(&target, requests(Request::Get, WARM_UP_BYTES, &ids)).await?;
        let load = Self { cluster, target, by_size: BTreeMap::new() };
        load.wait_until_idle().await;
        Ok(load)
    }

    pub(super) async fn measure(
        &mut self,
        cell: Cell,
        duration: Duration,
    ) -> anyhow::Result<Sample> {
        let mut objects = self.by_size.remove(&cell.size).unwrap_or_default();
        let workload = self.prepare(cell, duration, &mut objects).await?;
        self.flush().await?;

        let own_cpu_s = || process::cpu_s(std::process::id()).unwrap_or(0.0);
        let (server_before, client_before) = (self.cluster.cpu_s(), own_cpu_s());
        let next = move |sequence: usize, elapsed: Duration| {
            let has_time = sequence < usize::from(cell.clients) || elapsed < duration;
            workload.request(cell.size, sequence, has_time)
        };
        let batch = self.target.run(cell.clients, next).await?;
        let client_cpu_s = own_cpu_s() - client_before;
        let is_put = matches!(cell.operation, Operation::Put | Operation::SignedPut);
        if is_put {
            objects.record_writes(&batch);
        }
        if is_put || cell.operation == Operation::Delete {
            // Deferred work, such as a late replica, belongs to this cell and not to the next.
            self.wait_until_idle().await;
        }
        self.by_size.insert(cell.size, objects);
        self.cluster.check_running()?;
        Ok(Sample {
            failed: batch.failed.len(),
            first_error: batch.first_error,
            ..Sample::new(
                batch.completed.iter().map(|(_, latency)| *latency).collect(),
                batch.elapsed,
                self.cluster.cpu_s() - server_before,
                client_cpu_s,
            )
        })
    }

    /// Does the untimed work that a cell needs, and returns its requests.
    async fn prepare(
        &self,
        cell: Cell,
        duration: Duration,
        objects: &mut Objects,
    ) -> anyhow::Result<Workload> {
        let (size, count) = (cell.size, cell.single_use_objects(duration));
        Ok(match cell.operation {
            Operation::Put => Workload::Writes(objects.next_id),
            Operation::SignedPut => {
                let signed = (objects.next_id..).take(count).map(|id| {
                    let object = Object { size, id };
                    Request::SignedPut(object, self.target.payloads.sha256(object))
                });
                Workload::AtMostOnce(signed.collect())
            }
            Operation::FirstGet => {
                let unread = objects.unread_from..objects.unread_from + count;
                self.top_up(size, unread.end, objects).await?;
                objects.unread_from = unread.end;
                Workload::Once(requests(Request::Get, size, &objects.stored[unread]))
            }
            Operation::Get => {
                let working_set = cell.working_set();
                self.top_up(size, working_set, objects).await?;
                objects.unread_from = objects.unread_from.max(working_set);
                let reads = requests(Request::Get, size, &objects.stored[..working_set]);
                if !objects.is_warm {
                    // Twice, because Shoal does not cache a large block on its first read.
                    for endpoint in self.target.endpoints.iter().chain(&self.target.endpoints) {
                        run_untimed(&self.target.through(endpoint), reads.clone()).await?;
                    }
                    self.wait_until_idle().await;
                    objects.is_warm = true;
                }
                Workload::Cycle(reads)
            }
            Operation::List => {
                self.top_up(size, LIST_STARTS + PAGE_KEYS, objects).await?;
                let mut in_key_order = objects.stored.clone();
                in_key_order.sort_by_cached_key(|&id| Object { size, id }.key());
                Workload::Cycle(requests(Request::List, size, &in_key_order[..LIST_STARTS]))
            }
            Operation::Delete => {
                self.top_up(size, count, objects).await?;
                let ids = objects.stored.split_off(objects.stored.len() - count);
                Workload::AtMostOnce(requests(Request::Delete, size, &ids))
            }
        })
    }

    /// Writes objects until there are `wanted`, if earlier cells left fewer.
    async fn top_up(
        &self,
        size: usize,
        wanted: usize,
        objects: &mut Objects,
    ) -> anyhow::Result<()> {
        let missing = wanted.saturating_sub(objects.stored.len());
        if missing > 0 {
            let ids: Vec<usize> = (objects.next_id..).take(missing).collect();
            let batch = run_untimed(&self.target, requests(Request::Put, size, &ids)).await?;
            objects.record_writes(&batch);
            self.wait_until_idle().await;
        }
        Ok(())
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
        for path in self.cluster.file_systems() {
            let dir = File::open(path)?;
            tokio::task::spawn_blocking(move || rustix::fs::syncfs(dir)).await??;
        }
        Ok(())
    }
}

async fn run_untimed(target: &Target, requests: Vec<Request>) -> anyhow::Result<Batch> {
    target.run_all(SETUP_CLIENTS, requests).await?.checked().context("the setup failed")
}

#[cfg(test)]
mod tests {
    use super::{Request, Workload, requests};

    #[test]
    fn a_workload_ends_with_its_time_or_its_requests() {
        let ids = |workload: Workload, has_time: bool| -> Vec<usize> {
            let sent = (0..4).map_while(|sequence| workload.request(1, sequence, has_time));
            sent.map(|request| request.object().id).collect()
        };
        let reads = || requests(Request::Get, 1, &[7, 9]);
        assert_eq!(ids(Workload::Writes(5), true), [5, 6, 7, 8]);
        assert_eq!(ids(Workload::Cycle(reads()), true), [7, 9, 7, 9]);
        assert_eq!(ids(Workload::AtMostOnce(reads()), true), [7, 9]);
        assert_eq!(ids(Workload::Once(reads()), false), [7, 9]);
        for timed in [Workload::Writes(5), Workload::Cycle(reads()), Workload::AtMostOnce(reads())]
        {
            assert!(ids(timed, false).is_empty());
        }
    }
}
