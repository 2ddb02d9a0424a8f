//! Uploads and downloads files with each kind of client. Every downloaded byte is verified.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::ops::Range;
use std::path::Path;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use tokio::sync::Semaphore;

use super::plan::ClientKind;
use crate::bench::s3::{Credentials, Object, Request, Target};
use crate::chaos::wait::Stopwatch;
use crate::harness::tokens;

/// The bucket that the S3 client uses by default.
pub(super) const BUCKET: &str = "bench";

/// The defaults of the AWS CLI.
const PART_BYTES: usize = 8 << 20;
const CONCURRENT_PARTS: usize = 10;

/// The default numbers of concurrent requests in the AWS CLI and in rclone.
const S3_REQUESTS: u16 = 10;
const WEBDAV_REQUESTS: u16 = 4;

/// Some files and the client that transfers them.
#[derive(Debug)]
pub(super) struct Transfer<'a> {
    pub(super) client: ClientKind,
    /// Not empty.
    pub(super) files: &'a [Object],
    /// The gateway's S3 listener.
    pub(super) s3: &'a Target,
    /// The gateway's HTTP API. Only Shoal has one.
    pub(super) url: Option<&'a str>,
    pub(super) cli: &'a Path,
    /// An empty directory for the CLI's files.
    pub(super) dir: &'a Path,
}

impl Transfer<'_> {
    /// Returns the seconds until the last file was acknowledged.
    pub(super) async fn upload(&self) -> anyhow::Result<f64> {
        match self.client {
            ClientKind::Cli => self.upload_with_cli().await,
            ClientKind::S3 => self.send(self.s3, S3_REQUESTS, Request::Put).await,
            ClientKind::Multipart => self.upload_parts().await,
            ClientKind::Webdav => {
                self.send(&self.webdav()?, WEBDAV_REQUESTS, Request::DavPut).await
            }
        }
    }

    /// Returns the seconds until the last byte arrived.
    pub(super) async fn download(&self) -> anyhow::Result<f64> {
        match self.client {
            ClientKind::Cli => self.download_with_cli().await,
            ClientKind::S3 => self.send(self.s3, S3_REQUESTS, Request::Get).await,
            ClientKind::Multipart => self.download_ranges().await,
            ClientKind::Webdav => {
                self.send(&self.webdav()?, WEBDAV_REQUESTS, Request::DavGet).await
            }
        }
    }

    async fn send(
        &self,
        target: &Target,
        clients: u16,
        request: fn(Object) -> Request,
    ) -> anyhow::Result<f64> {
        let requests = self.files.iter().copied().map(request).collect();
        Ok(target.run_all(clients, requests).await?.checked()?.elapsed.as_secs_f64())
    }

    fn webdav(&self) -> anyhow::Result<Target> {
        let url = self.url.context("WebDAV needs a Shoal cluster")?;
        let secret_key = tokens::of(url).context("the cluster has no token")?;
        let credentials = Credentials { access_key: "admin".to_owned(), secret_key };
        Ok(Target { credentials, ..self.s3.through(url.trim_start_matches("http://")) })
    }

    async fn upload_parts(&self) -> anyhow::Result<f64> {
        let client = &self.s3.client()?;
        let endpoint = self.s3.endpoints[0].as_str();
        // The limit on parts in flight is shared by all files.
        let slots = &Semaphore::new(CONCURRENT_PARTS);
        let upload_file = |file: Object| async move {
            let upload = &client.begin_multipart(endpoint, &file.key()).await?;
            let parts = ranges(file).zip(1_usize..).map(|(range, number)| async move {
                let _slot = slots.acquire().await?;
                let pieces = self.s3.payloads.pieces_in(file, range);
                anyhow::Ok((number, client.put_part(endpoint, upload, number, pieces).await?))
            });
            let etags = try_join_all(parts).await?;
            client.complete_multipart(endpoint, upload, &etags).await
        };
        let watch = Stopwatch::start();
        let uploads = stream::iter(self.files.iter().copied()).map(upload_file);
        uploads.buffer_unordered(CONCURRENT_PARTS).try_collect::<()>().await?;
        Ok(watch.elapsed().as_secs_f64())
    }

    async fn download_ranges(&self) -> anyhow::Result<f64> {
        let client = &self.s3.client()?;
        let endpoint = self.s3.endpoints[0].as_str();
        let gets = self.files.iter().copied().flat_map(|file| {
            ranges(file).map(move |range| client.get_range(endpoint, file, range))
        });
        let watch = Stopwatch::start();
        stream::iter(gets).buffer_unordered(CONCURRENT_PARTS).try_collect::<()>().await?;
        Ok(watch.elapsed().as_secs_f64())
    }

    async fn upload_with_cli(&self) -> anyhow::Result<f64> {
        let source = self.dir.join("source");
        fs::create_dir(&source)?;
        for file in self.files {
            let mut output = File::create(source.join(file.key()))?;
            self.s3.payloads.pieces(*file).iter().try_for_each(|piece| output.write_all(piece))?;
            // Otherwise the writeback would compete with the daemons' syncs.
            output.sync_all()?;
        }
        self.run_cli(&[
            "upload",
            &source.to_string_lossy(),
            "--to",
            &format!("shoal://{}", self.folder()),
        ])
        .await
    }

    async fn download_with_cli(&self) -> anyhow::Result<f64> {
        let copy = self.dir.join("copy");
        let seconds = self
            .run_cli(&["download", "-r", &self.folder(), "-o", &copy.to_string_lossy()])
            .await?;
        for file in self.files {
            let key = file.key();
            let mut input =
                File::open(copy.join(&key)).with_context(|| format!("{key} was not downloaded"))?;
            ensure!(input.metadata()?.len() == file.size as u64, "{key} has the wrong length");
            for expected in self.s3.payloads.pieces(*file) {
                let mut found = vec![0_u8; expected.len()];
                input.read_exact(&mut found)?;
                ensure!(found == expected, "{key} has the wrong content");
            }
        }
        Ok(seconds)
    }

    fn folder(&self) -> String {
        format!("{BUCKET}/folder-{}", self.files[0].id)
    }

    async fn run_cli(&self, arguments: &[&str]) -> anyhow::Result<f64> {
        let url = self.url.context("the CLI needs a Shoal cluster")?;
        let mut command = tokio::process::Command::new(self.cli);
        command.args(arguments).args(["--endpoint", url]).kill_on_drop(true);
        command.env("XDG_CACHE_HOME", std::path::absolute(self.dir)?).env_remove("SHOAL_TOKEN");
        command.envs(tokens::of(url).map(|token| ("SHOAL_TOKEN", token)));
        let stopwatch = Stopwatch::start();
        let output = command.output().await?;
        ensure!(output.status.success(), "shoal: {}", String::from_utf8_lossy(&output.stderr));
        Ok(stopwatch.elapsed().as_secs_f64())
    }
}

/// Returns the byte range of each part of a file.
fn ranges(file: Object) -> impl Iterator<Item = Range<usize>> {
    (0..file.size).step_by(PART_BYTES).map(move |start| start..file.size.min(start + PART_BYTES))
}

#[cfg(test)]
mod tests {
    use super::{Object, PART_BYTES, ranges};
    use crate::bench::s3::Payloads;

    #[test]
    fn the_parts_join_to_form_the_file() {
        let payloads = Payloads::new();
        let file = Object { size: PART_BYTES + 5, id: 1 };
        let parts: Vec<_> = ranges(file).map(|range| payloads.pieces_in(file, range)).collect();
        assert_eq!(parts.len(), 2);
        assert!(parts.concat() == payloads.pieces(file));
    }
}
