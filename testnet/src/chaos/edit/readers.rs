//! Downloads an object repeatedly, and checks that no download is torn or stale.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::StreamExt;
use futures::future::try_join_all;
use reqwest::Method;
use sha2::{Digest, Sha256};

use super::super::requests::object_url;
use super::super::wait::{Stopwatch, TIMEOUT};
use super::model::Checksum;
use crate::chaos::wait::eventually_within;
use crate::http::Http;

/// An acknowledged version.
#[derive(Clone, Debug)]
pub(super) struct AckedVersion {
    pub(super) version: u64,
    pub(super) cid: String,
    pub(super) digest: Checksum,
}

/// The result of one download.
#[derive(Clone, Debug)]
pub(super) struct Download {
    version: u64,
    /// The quoted root.
    tag: String,
    digest: Checksum,
    /// The latest acknowledged version when the download started.
    after: u64,
    /// The number of edits started, at the start and at the end of the download.
    changes: [u64; 2],
}

pub(super) struct Readers<'a> {
    http: &'a Http,
    name: &'a str,
    watch: Stopwatch,
    is_stopped: Cell<bool>,
    changes: Cell<u64>,
    known: RefCell<Vec<AckedVersion>>,
    /// The start time of each reader's last completed download.
    began: RefCell<BTreeMap<usize, Duration>>,
}

impl<'a> Readers<'a> {
    pub(super) fn new(http: &'a Http, name: &'a str) -> Self {
        Self {
            http,
            name,
            watch: Stopwatch::start(),
            is_stopped: Cell::new(false),
            changes: Cell::new(0),
            known: RefCell::default(),
            began: RefCell::default(),
        }
    }

    /// Records an acknowledged version.
    pub(super) fn record_version(&self, version: AckedVersion) {
        self.known.borrow_mut().push(version);
    }

    /// Records that an edit is starting.
    pub(super) fn changes(&self) {
        self.changes.set(self.changes.get() + 1);
    }

    /// Stops every reader after its current download.
    pub(super) fn stop(&self) {
        self.is_stopped.set(true);
    }

    /// Waits until every reader has completed a download that started after this call.
    pub(super) async fn until_all_read(&self) -> anyhow::Result<()> {
        let now = self.watch.elapsed();
        eventually_within(TIMEOUT * 5, async || {
            let began = self.began.borrow();
            let have = began.values().filter(|began| **began >= now).count();
            ensure!(have > 0 && have == began.len(), "{have} of {} readers have read", began.len());
            Ok(())
        })
        .await
    }

    /// Runs one reader per peer until [`Self::stop`], and returns all downloads.
    pub(super) async fn read(&self, urls: &[String]) -> anyhow::Result<Vec<Download>> {
        let readers = urls.iter().enumerate().map(|(number, url)| async move {
            self.began.borrow_mut().insert(number, Duration::ZERO);
            let mut readings: Vec<Download> = Vec::new();
            while !self.is_stopped.get() {
                let began = self.watch.elapsed();
                let reading = self.once(url).await.with_context(|| format!("from {url}"))?;
                let is_later = readings.last().is_none_or(|last| last.version <= reading.version);
                ensure!(is_later, "a reader got version {} after a later one", reading.version);
                readings.push(reading);
                self.began.borrow_mut().insert(number, began);
            }
            anyhow::Ok(readings)
        });
        Ok(try_join_all(readers).await?.into_iter().flatten().collect())
    }

    async fn once(&self, url: &str) -> anyhow::Result<Download> {
        let after = self.known.borrow().last().map_or(0, |known| known.version);
        let changes = self.changes.get();
        let request = self.http.request(Method::GET, &object_url(url, self.name));
        let response = request.send().await?.error_for_status()?;
        let header = |name: &str| {
            let value = response.headers().get(name).and_then(|value| value.to_str().ok());
            value.map(str::to_owned).with_context(|| format!("there is no header {name}"))
        };
        let (version, tag) = (header("x-shoal-version")?.parse()?, header("etag")?);
        let mut sum = Sha256::new();
        let mut pieces = response.bytes_stream();
        while let Some(piece) = pieces.next().await {
            sum.update(piece?);
        }
        let changes = [changes, self.changes.get()];
        Ok(Download { version, tag, digest: sum.finalize().into(), after, changes })
    }

    /// Returns how many downloads overlapped an edit. Fails if any was torn or stale, or if none
    /// overlapped.
    pub(super) fn check(&self, readings: &[Download]) -> anyhow::Result<usize> {
        let known = self.known.borrow();
        check(&known, readings)?;
        let across = readings.iter().filter(|one| one.changes[0] < one.changes[1]).count();
        ensure!(across > 0, "no read overlapped a change");
        Ok(across)
    }
}

fn check(known: &[AckedVersion], readings: &[Download]) -> anyhow::Result<()> {
    for reading in readings {
        let Download { version, tag, digest, after, .. } = reading;
        let named = known.iter().find(|known| known.version == *version);
        let named = named.with_context(|| format!("version {version} was never written"))?;
        ensure!(*tag == format!("\"{}\"", named.cid), "version {version} came as {tag}");
        ensure!(*digest == named.digest, "the response does not match version {version}");
        ensure!(version >= after, "version {version} was read after {after} was acknowledged");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{AckedVersion, Download, check};

    #[test]
    fn detects_torn_unknown_and_stale_reads() {
        let known = |version, mark| AckedVersion {
            version,
            cid: format!("c{version}"),
            digest: [mark; 32],
        };
        let versions = [known(3, 1), known(5, 2)];
        let reading = |version: u64, mark, after| {
            let (tag, digest) = (format!("\"c{version}\""), [mark; 32]);
            Download { version, tag, digest, after, changes: [0, 0] }
        };
        assert!(check(&versions, &[reading(3, 1, 3), reading(5, 2, 3)]).is_ok());
        assert!(check(&versions, &[reading(5, 1, 3)]).is_err(), "bytes of another version");
        assert!(check(&versions, &[reading(4, 1, 3)]).is_err(), "a version that was never written");
        assert!(check(&versions, &[reading(3, 1, 5)]).is_err(), "a stale read");
    }
}
