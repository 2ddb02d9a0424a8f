//! Measures the machine's baseline rates: loopback TCP, single-core hashing, and disk writes and reads.
#![expect(clippy::disallowed_methods, reason = "speed is measured in real time")]

use std::fs::File;
use std::hint::black_box;
use std::io::{Read, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use md5::{Digest, Md5};
use protocol_base::{Cid, Codec};
use rustix::fs::{Mode, OFlags};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::content::Content;

/// The chunk size.
const PIECE_BYTES: usize = 1 << 20;

/// Bytes per direct read, and the alignment of its buffer.
const READ_BYTES: usize = 8 << 20;
const READ_ALIGNMENT: usize = 4_096;

/// Baseline rates, in bytes per second.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Raw {
    /// One TCP stream over loopback, between two tasks.
    pub(super) loopback: f64,
    /// The daemon's SHA-256 implementation on one core.
    pub(super) sha256: f64,
    /// Sequential writes to one file, with a final sync.
    pub(super) disk: f64,
    /// Sequential direct reads of that file; `None` if the file system does not support them.
    pub(super) disk_read: Option<f64>,
}

/// Measures each rate over `size` bytes. `dir` must be on the file system that the daemons use.
pub(super) async fn measure(dir: &Path, size: u64) -> anyhow::Result<Raw> {
    let piece = Content { seed: 1, size: PIECE_BYTES as u64 }.slice(0, PIECE_BYTES as u64);
    let pieces = size.div_ceil(PIECE_BYTES as u64);
    let rate = |elapsed: Duration| (pieces * PIECE_BYTES as u64) as f64 / elapsed.as_secs_f64();
    let loopback = rate(loopback(&piece, pieces).await?);
    let path = dir.join("raw");
    let (sha256, disk, disk_read) = tokio::task::spawn_blocking(move || {
        let hashed = hash(pieces, || Cid::of(Codec::Raw, black_box(&piece)));
        let written = disk(&path, &piece, pieces)
            .with_context(|| format!("cannot write {}", path.display()))?;
        let read = read_direct(&path).with_context(|| format!("cannot read {}", path.display()))?;
        std::fs::remove_file(&path)?;
        anyhow::Ok((hashed, written, read))
    })
    .await??;
    Ok(Raw { loopback, sha256: rate(sha256), disk: rate(disk), disk_read: disk_read.map(rate) })
}

/// Returns the rate of MD5 on one core over `size` bytes, in bytes per second.
pub(super) fn md5(size: u64) -> f64 {
    let pieces = size.div_ceil(PIECE_BYTES as u64);
    let piece = vec![1; PIECE_BYTES];
    let elapsed = hash(pieces, || Md5::digest(black_box(&piece)));
    (pieces * PIECE_BYTES as u64) as f64 / elapsed.as_secs_f64()
}

async fn loopback(piece: &[u8], pieces: u64) -> anyhow::Result<Duration> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let receiver = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await?;
        let mut buffer = vec![0; PIECE_BYTES];
        while stream.read(&mut buffer).await? > 0 {}
        stream.write_all(b".").await
    });
    let mut stream = TcpStream::connect(address).await?;
    let begin = Instant::now();
    for _ in 0..pieces {
        stream.write_all(piece).await?;
    }
    stream.shutdown().await?;
    // The receiver replies with one byte once everything has arrived.
    stream.read_u8().await?;
    let elapsed = begin.elapsed();
    receiver.await??;
    Ok(elapsed)
}

fn hash<T>(pieces: u64, hash_piece: impl Fn() -> T) -> Duration {
    let begin = Instant::now();
    for _ in 0..pieces {
        black_box(hash_piece());
    }
    begin.elapsed()
}

fn disk(path: &Path, piece: &[u8], pieces: u64) -> std::io::Result<Duration> {
    // Flush earlier writes, so that they do not count towards this measurement.
    rustix::fs::sync();
    let begin = Instant::now();
    let mut file = File::create(path)?;
    for _ in 0..pieces {
        file.write_all(piece)?;
    }
    file.sync_all()?;
    Ok(begin.elapsed())
}

fn read_direct(path: &Path) -> std::io::Result<Option<Duration>> {
    let flags = OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC;
    let mut file = match rustix::fs::open(path, flags, Mode::empty()) {
        Err(rustix::io::Errno::INVAL) => return Ok(None),
        opened => File::from(opened?),
    };
    // Not zeros, so that the pages are mapped before the clock starts.
    let mut buffer = vec![1_u8; READ_BYTES + READ_ALIGNMENT];
    let start = buffer.as_ptr().align_offset(READ_ALIGNMENT);
    let begin = Instant::now();
    while file.read(&mut buffer[start..start + READ_BYTES])? > 0 {}
    Ok(Some(begin.elapsed()))
}

#[cfg(test)]
mod tests {
    use super::measure;

    #[test]
    fn every_raw_figure_is_measured() {
        let dir = tempfile::tempdir().unwrap();
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
        let raw = runtime.block_on(measure(dir.path(), 3 << 20)).unwrap();
        for rate in [raw.loopback, raw.sha256, raw.disk].into_iter().chain(raw.disk_read) {
            assert!(rate.is_finite() && rate > 1e5, "{raw:?}");
        }
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
