//! Hashes the chunks of several threads on one, so that those that wait share vector lanes.
//!
//! The thread never waits for its lanes to fill. The queue grows only while chunks arrive faster than it hashes them.

use std::sync::mpsc::{self, Receiver, Sender};
use std::{iter, thread};

use protocol_base::sha256::{self, Digest};

type Request = (Box<dyn AsRef<[u8]> + Send>, Sender<Digest>);

/// Each caller waits for its own chunk, which bounds the queue. Dropping the queue ends its thread.
#[derive(Debug)]
pub(crate) struct HashQueue(Sender<Request>);

impl HashQueue {
    /// Returns `None` if the thread cannot start.
    pub(crate) fn start() -> Option<Self> {
        let (sender, requests) = mpsc::channel();
        thread::Builder::new().name("hash".to_owned()).spawn(move || serve(&requests)).ok()?;
        Some(Self(sender))
    }

    /// Blocks until the chunk has been hashed.
    pub(crate) fn digest(&self, chunk: impl AsRef<[u8]> + Send + 'static) -> Digest {
        let (reply, digest) = mpsc::channel();
        self.0.send((Box::new(chunk), reply)).ok();
        digest.recv().expect("the hashing thread panicked")
    }
}

fn serve(requests: &Receiver<Request>) {
    while let Ok(first) = requests.recv() {
        let waiting = iter::once(first).chain(requests.try_iter());
        let batch: Vec<Request> = waiting.take(sha256::lanes()).collect();
        let chunks: Vec<&[u8]> = batch.iter().map(|(chunk, _)| (**chunk).as_ref()).collect();
        for ((_, reply), digest) in batch.iter().zip(sha256::digest_each(&chunks)) {
            reply.send(digest).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::{HashQueue, sha256};

    #[test]
    fn each_thread_gets_the_digest_of_its_own_chunk() {
        let queue = &HashQueue::start().unwrap();
        for count in [1, 2, 50_u8] {
            thread::scope(|scope| {
                for number in 0..count {
                    let chunk = vec![number; 400_000 + usize::from(number % 3)];
                    let expected = sha256::digest(&chunk);
                    scope.spawn(move || assert_eq!(queue.digest(chunk), expected));
                }
            });
        }
    }
}
