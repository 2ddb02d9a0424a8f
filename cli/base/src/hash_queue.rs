//! Hashes the chunks of several threads on one, so that those that wait share vector lanes.
//!
//! [`LaneQueue`] decides when to wait for more chunks. A transfer is named by a CID.
#![expect(clippy::disallowed_methods, reason = "the client is not simulated")]

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::Duration;

use protocol_base::lane_queue::{LaneQueue, LaneStep};
use protocol_base::sha256::{self, Digest};
use protocol_base::{Cid, Instant};

/// The longest that a chunk waits for others. Its request keeps its slot meanwhile.
const WAIT_MAX: Duration = Duration::from_millis(20);

type Request = (Box<dyn AsRef<[u8]> + Send>, Sender<Digest>);

enum Command {
    Announce(Cid),
    Withdraw(Cid),
    Hash(Option<Cid>, Request),
}

/// Each caller waits for its own chunk, which bounds the queue. Dropping the queue ends its thread.
#[derive(Debug)]
pub(crate) struct HashQueue(Sender<Command>);

impl HashQueue {
    /// Returns `None` if the thread cannot start.
    pub(crate) fn start() -> Option<Self> {
        let (sender, commands) = mpsc::channel();
        thread::Builder::new().name("hash".to_owned()).spawn(move || serve(&commands)).ok()?;
        Some(Self(sender))
    }

    pub(crate) fn announce(&self, transfer: Cid) {
        self.0.send(Command::Announce(transfer)).ok();
    }

    pub(crate) fn withdraw(&self, transfer: Cid) {
        self.0.send(Command::Withdraw(transfer)).ok();
    }

    /// Blocks until the chunk has been hashed.
    pub(crate) fn digest(
        &self,
        transfer: Option<Cid>,
        chunk: impl AsRef<[u8]> + Send + 'static,
    ) -> Digest {
        let (reply, digest) = mpsc::channel();
        self.0.send(Command::Hash(transfer, (Box::new(chunk), reply))).ok();
        digest.recv().expect("the hashing thread panicked")
    }
}

fn serve(commands: &Receiver<Command>) {
    let origin = std::time::Instant::now();
    let now = || Instant::ZERO.after(origin.elapsed());
    let mut queue = LaneQueue::new(sha256::lanes(), WAIT_MAX);
    let mut timeout = Duration::MAX;
    loop {
        let first = commands.recv_timeout(timeout);
        if matches!(first, Err(RecvTimeoutError::Disconnected)) {
            return;
        }
        for command in first.into_iter().chain(commands.try_iter()) {
            match command {
                Command::Announce(transfer) => queue.announce(now(), transfer),
                Command::Withdraw(transfer) => queue.withdraw(transfer),
                Command::Hash(transfer, request) => {
                    queue.push(now(), transfer, (*request.0).as_ref().len(), request);
                }
            }
        }
        timeout = match queue.step(now()) {
            LaneStep::Hash(batch) => {
                hash(&batch);
                Duration::ZERO
            }
            LaneStep::Wait(until) => until.map_or(Duration::MAX, |until| until.since(now())),
        };
    }
}

fn hash(batch: &[Request]) {
    let chunks: Vec<&[u8]> = batch.iter().map(|(chunk, _)| (**chunk).as_ref()).collect();
    for ((_, reply), digest) in batch.iter().zip(sha256::digest_each(&chunks)) {
        reply.send(digest).ok();
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use protocol_base::Codec;

    use super::{Cid, HashQueue, sha256};

    #[test]
    fn each_thread_gets_the_digest_of_its_own_chunk() {
        let queue = &HashQueue::start().unwrap();
        for count in [1, 2, 50_u8] {
            thread::scope(|scope| {
                for number in 0..count {
                    let chunk = vec![number; 400_000 + usize::from(number % 3)];
                    let expected = sha256::digest(&chunk);
                    let transfer = Cid::from_digest(Codec::Raw, expected);
                    // One of these blocks never arrives.
                    queue.announce(transfer);
                    queue.announce(transfer);
                    scope.spawn(move || assert_eq!(queue.digest(Some(transfer), chunk), expected));
                }
            });
        }
    }
}
