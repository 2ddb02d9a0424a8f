//! Reads the dates of pending files, one at a time: first recent writes, then the index's backlog.

use std::collections::VecDeque;
use std::time::Duration;

use node_parsers::media::{DateProbe, ProbeStep};
use node_runtime::env::Env;
use node_services::index::{EmbeddedDate, Id};
use node_services::meta::Freshness;
use protocol_base::{Fault, Instant};
use protocol_federation::search::Backlog;
use protocol_metadata::metadata::{ObjectName, query};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::MediaFile;
use crate::search::contents::pause_after;
use crate::search::updater::{IndexUpdater, name_of};

/// The pending files that a scan lists at a time.
const SCAN_PAGE: usize = 256;

/// Bounds of the delay before files that could not be read are tried again. It doubles each time.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(600);

/// Reads dates until `stopping` is cancelled.
pub(in crate::search) async fn run_date_reader<E: Env>(
    updater: IndexUpdater<E>,
    stopping: CancellationToken,
) {
    let reader = DateReader { updater, scan: None, retry_at: None, retry_delay: RETRY_MIN };
    tokio::select! {
        biased; // an unread file stays pending in the index
        () = stopping.cancelled() => {}
        () = Box::pin(reader.run()) => {}
    }
}

/// A pass over the pending files in the index.
#[derive(Default)]
struct PendingScan {
    page: VecDeque<Id>,
    after: Option<Id>,
    paused_until: Instant,
}

struct DateReader<E: Env> {
    updater: IndexUpdater<E>,
    scan: Option<PendingScan>,
    /// When to scan again, if anything has failed since the last scan started.
    retry_at: Option<Instant>,
    retry_delay: Duration,
}

impl<E: Env> DateReader<E> {
    async fn run(mut self) {
        loop {
            if let Err(err) = self.step().await {
                debug!(%err, "cannot read the date of a photo or video; will retry");
                let context = &self.updater.context;
                context.indexer_metrics.date_failures.inc();
                self.retry_at = Some(context.env.now().after(self.retry_delay));
            }
        }
    }

    /// Reads one file, or waits until there may be one to read.
    async fn step(&mut self) -> Result<(), Fault> {
        let queue = &self.updater.dates;
        let env = &self.updater.context.env;
        if queue.is_full() {
            queue.changed.notified().await;
            return Ok(());
        }
        if let Some(name) = queue.take_newest() {
            // The file may not be committed yet, in which case the retry's scan would miss it.
            return self.read(name).await.inspect_err(|_| queue.scan_after_commit());
        }
        let now = env.now();
        if self.scan.is_none() && (queue.take_scan() || self.retry_at.is_some_and(|at| at <= now)) {
            self.scan = Some(PendingScan::default());
            if self.retry_at.take().is_some() {
                self.retry_delay = RETRY_MAX.min(2 * self.retry_delay);
            }
        }
        if let Some(scan) = self.scan.take_if(|scan| scan.paused_until <= now) {
            return self.advance(scan).await;
        }
        match self.scan.as_ref().map(|scan| scan.paused_until).or(self.retry_at) {
            Some(deadline) => {
                env.within(deadline.since(now), queue.changed.notified()).await;
            }
            None => {
                self.retry_delay = RETRY_MIN;
                queue.changed.notified().await;
            }
        }
        Ok(())
    }

    /// Reads a scan's next file. The scan continues even if that file cannot be read.
    async fn advance(&mut self, mut scan: PendingScan) -> Result<(), Fault> {
        if scan.page.is_empty() {
            let after = scan.after.take();
            let page = self.updater.on_index(move |it| it.pending_dates(after.as_ref(), SCAN_PAGE));
            scan.page = page.await?.into();
            scan.after = scan.page.back().cloned();
        }
        let Some(id) = scan.page.pop_front() else { return Ok(()) };
        let context = &self.updater.context;
        let began = context.env.now();
        let outcome = match name_of(&id) {
            Some(name) => self.read(name).await,
            None => Ok(()),
        };
        if context.texts.has_clients() {
            let now = context.env.now();
            scan.paused_until = now.after(pause_after(now.since(began), 0));
        }
        self.scan = Some(scan);
        outcome
    }

    /// Finds the date of an object's current content, and has the object indexed again.
    async fn read(&self, name: ObjectName) -> Result<(), Fault> {
        let IndexUpdater { context, dates, .. } = &self.updater;
        let wanted = name.clone();
        let file = context.meta.read(Freshness::Local, move |state| {
            match query::object(state, &wanted.bucket, &wanted.key)? {
                Some(version) => MediaFile::of(state, &wanted, &version),
                None => Ok(None),
            }
        });
        if let Some(file) = file.await? {
            let mut date = match dates.result(&file.root) {
                Some(date) => date,
                None => {
                    let cid = file.root.to_string();
                    self.updater.on_index(move |index| index.embedded_date(&cid)).await?
                }
            };
            if date == EmbeddedDate::Pending {
                date = Box::pin(self.probe(file)).await?;
                context.indexer_metrics.date_reads.inc();
            }
            dates.add_result(file.root, date);
        }
        context.meta.changed_objects().add(Backlog::Some([name].into()));
        Ok(())
    }

    async fn probe(&self, file: MediaFile) -> Result<EmbeddedDate, Fault> {
        let texts = &self.updater.context.texts;
        let mut probe = DateProbe::new(file.size);
        loop {
            match probe.step() {
                ProbeStep::Done(Some(taken)) => return Ok(EmbeddedDate::Found(taken)),
                ProbeStep::Done(None) => return Ok(EmbeddedDate::Absent),
                ProbeStep::Read(range) => match texts.read_range(file.root, range.clone()).await? {
                    Some(bytes) => probe.supply(range.start, bytes),
                    None => return Ok(EmbeddedDate::Absent),
                },
            }
        }
    }
}
