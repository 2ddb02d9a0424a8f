//! A FUSE server that stands between a loop device and its image, and fails or delays requests on command.
//!
//! It serves one file and never changes a stored byte, so whatever a peer loses behind it, the peer destroyed.
//! The kernel's `fuse(4)` page describes the messages.

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use parking_lot::Mutex;
use rustix::io::Errno;

const FORGET: u32 = 2;
const GETATTR: u32 = 3;
const OPEN: u32 = 14;
const READ: u32 = 15;
const WRITE: u32 = 16;
const FSYNC: u32 = 20;
const INIT: u32 = 26;
const INTERRUPT: u32 = 36;

const REQUEST_HEADER_BYTES: usize = 40;
const REPLY_HEADER_BYTES: usize = 16;
/// The arguments that precede the data of a write.
const WRITE_ARGUMENT_BYTES: usize = 40;
const WRITE_BYTES_MAX: u32 = 128 << 10;
/// Makes the kernel pass every request on, without caching the image.
const OPEN_DIRECT_IO: u32 = 1;

/// What is wrong with a cable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CableFault {
    ReadsFail,
    /// Each read has a flipped bit.
    ReadsAreWrong,
    /// Reads and writes fail.
    Unplugged,
}

/// Controls one server, which ends when its file is unmounted.
#[derive(Clone, Debug, Default)]
pub(super) struct Cable {
    fault: Arc<Mutex<Option<CableFault>>>,
    flush_delay: Arc<Mutex<Duration>>,
}

impl Cable {
    /// Serves `image` as the new file `path`.
    pub(super) fn mount(image: &Path, path: &Path) -> anyhow::Result<Self> {
        let open = |path: &Path| File::options().read(true).write(true).open(path);
        let (image, channel) = (open(image)?, open(Path::new("/dev/fuse"))?);
        File::create_new(path)?;
        let mounted = Command::new("mount")
            .args(["-i", "-t", "fuse", "-o", "fd=0,rootmode=100000,user_id=0,group_id=0", "cable"])
            .arg(path)
            .stdin(channel.try_clone()?)
            .status()?;
        ensure!(mounted.success(), "cannot mount {}", path.display());
        let cable = Self::default();
        let server = cable.clone();
        std::thread::Builder::new().spawn(move || server.serve(channel, &image))?;
        Ok(cable)
    }

    pub(super) fn set(&self, fault: Option<CableFault>) {
        *self.fault.lock() = fault;
    }

    /// Makes each flush take `time`, during which the disk serves no other request.
    #[cfg(feature = "benchmarks")]
    pub(super) fn delay_flushes(&self, time: Duration) {
        *self.flush_delay.lock() = time;
    }

    fn serve(&self, mut channel: File, image: &File) {
        let mut buffer = vec![0; 2 * WRITE_BYTES_MAX as usize];
        while let Ok(length) = channel.read(&mut buffer) {
            let (header, arguments) = buffer[..length].split_at(REQUEST_HEADER_BYTES);
            let opcode = u32::from_ne_bytes(field(header, 4));
            if matches!(opcode, FORGET | INTERRUPT) {
                continue;
            }
            let (error, body) = match self.answer(image, opcode, arguments) {
                Ok(body) => (0, body),
                Err(error) => (-error.raw_os_error(), Vec::new()),
            };
            let length = u32::try_from(REPLY_HEADER_BYTES + body.len()).unwrap_or(u32::MAX);
            let request_id = &header[8..16];
            let reply = [&length.to_ne_bytes(), &error.to_ne_bytes(), request_id, &body].concat();
            // The kernel refuses the reply to a request that it has given up.
            drop(channel.write_all(&reply));
        }
    }

    fn answer(&self, image: &File, opcode: u32, arguments: &[u8]) -> Result<Vec<u8>, Errno> {
        let words = |words: &[u32]| words.iter().flat_map(|word| word.to_ne_bytes()).collect();
        let offset = || u64::from_ne_bytes(field(arguments, 8));
        let size = || u32::from_ne_bytes(field(arguments, 16));
        let fault = *self.fault.lock();
        match (opcode, fault) {
            (READ, Some(CableFault::ReadsFail))
            | (READ | WRITE | FSYNC, Some(CableFault::Unplugged)) => Err(Errno::IO),
            // Protocol 7.22, without read-ahead or optional features.
            (INIT, _) => Ok(words(&[7, 22, 0, 0, 0, WRITE_BYTES_MAX])),
            (OPEN, _) => Ok(words(&[0, 0, OPEN_DIRECT_IO, 0])),
            (FSYNC, _) => {
                let delay = *self.flush_delay.lock();
                #[expect(clippy::disallowed_methods, reason = "the device is slow in real time")]
                std::thread::sleep(delay);
                Ok(Vec::new())
            }
            (GETATTR, _) => Ok(attributes(image.metadata().map_err(|_| Errno::IO)?.len())),
            (READ, _) => {
                let mut bytes = vec![0; size() as usize];
                let read = image.read_at(&mut bytes, offset()).map_err(|_| Errno::IO)?;
                bytes.truncate(read);
                if let (Some(CableFault::ReadsAreWrong), Some(byte)) = (fault, bytes.last_mut()) {
                    *byte ^= 1;
                }
                Ok(bytes)
            }
            (WRITE, _) => {
                let written = image.write_all_at(&arguments[WRITE_ARGUMENT_BYTES..], offset());
                written.map(|()| words(&[size(), 0])).map_err(|_| Errno::IO)
            }
            _ => Err(Errno::NOSYS),
        }
    }
}

fn field<const N: usize>(message: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|index| message[at + index])
}

/// Returns the `fuse_attr_out` of a regular file.
fn attributes(size: u64) -> Vec<u8> {
    let (mode, links) = (0o100_600_u32, 1_u32);
    let mut reply = vec![0; 104];
    reply[24..32].copy_from_slice(&size.to_ne_bytes());
    reply[76..80].copy_from_slice(&mode.to_ne_bytes());
    reply[80..84].copy_from_slice(&links.to_ne_bytes());
    reply
}
