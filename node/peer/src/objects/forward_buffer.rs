//! Keeps the blocks that this peer has received in memory until it forwards them.
//!
//! Direct writes leave nothing in the page cache. A replica does not know which blocks it will be asked to forward, so
//! it keeps the newest. While it is forwarding, it borrows memory from the transfer budget to keep more.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::Cid;
use protocol_base::limits::UPLOAD_WINDOW_BYTES;
use tokio::sync::Notify;

use super::ObjectContext;

/// The capacity without a loan: half of one upload's window.
const BASE_BYTES: usize = 8 << 20;

/// The buffer borrows this much whenever it has less room left.
const LOAN_BYTES: u32 = 4 << 20;

/// The loans are returned after this long without a request to forward a block.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct ForwardBuffer {
    state: Mutex<State>,
    is_filling: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// In the order of eviction: forwarded blocks, which another zone may still need, and then the others by age.
    blocks: VecDeque<(Cid, Bytes)>,
    /// How many of `blocks` have been forwarded.
    forwarded: usize,
    borrowed_bytes: usize,
    /// The requests to forward a block since the borrowing task started, or 0 if it is not running.
    requests: u64,
}

impl State {
    fn bytes_from(&self, position: usize) -> usize {
        self.blocks.iter().skip(position).map(|(_, bytes)| bytes.len()).sum()
    }

    fn needs_loan(&self) -> bool {
        self.bytes_from(self.forwarded) + LOAN_BYTES as usize > BASE_BYTES + self.borrowed_bytes
    }

    fn evict(&mut self) {
        let mut excess = self.bytes_from(0).saturating_sub(BASE_BYTES + self.borrowed_bytes);
        while excess > 0
            && let Some((_, bytes)) = self.blocks.pop_front()
        {
            excess = excess.saturating_sub(bytes.len());
            self.forwarded = self.forwarded.saturating_sub(1);
        }
    }

    fn forward(&mut self, cid: Cid) -> Option<Bytes> {
        let position = self.blocks.iter().rposition(|(other, _)| *other == cid)?;
        let bytes = self.blocks[position].1.clone();
        if position >= self.forwarded {
            self.blocks.remove(position);
            self.blocks.insert(self.forwarded, (cid, bytes.clone()));
            self.forwarded += 1;
        }
        Some(bytes)
    }
}

impl ForwardBuffer {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn borrowed_bytes(&self) -> usize {
        self.lock().borrowed_bytes
    }
}

impl<E: Env> ObjectContext<E> {
    /// Keeps a verified block that another peer has written to this one.
    pub(crate) fn keep_for_forwarding(&self, cid: Cid, bytes: Bytes) {
        if bytes.len() < self.spread.block_bytes_min as usize {
            return;
        }
        let buffer = &self.state.forward_buffer;
        let mut state = buffer.lock();
        state.blocks.push_back((cid, bytes));
        state.evict();
        if state.needs_loan() {
            buffer.is_filling.notify_one();
        }
    }

    /// Returns a block to forward, if it is still in memory. The store may have freed it.
    pub(crate) fn kept_block(&self, cid: Cid) -> Option<Bytes> {
        let mut state = self.state.forward_buffer.lock();
        state.requests += 1;
        let (is_first, bytes) = (state.requests == 1, state.forward(cid));
        drop(state);
        if is_first {
            self.env.spawn("forward.borrow", self.clone().borrow_while_forwarding());
        }
        bytes
    }

    async fn borrow_while_forwarding(self) {
        let buffer = &self.state.forward_buffer;
        // Uploads keep one window, and half of the rest.
        let loans_max =
            self.state.memory_bytes.saturating_sub(UPLOAD_WINDOW_BYTES) / 2 / LOAN_BYTES;
        let mut loans = Vec::new();
        let borrow = async {
            for _ in 0..loans_max {
                while !buffer.lock().needs_loan() {
                    buffer.is_filling.notified().await;
                }
                loans.push(Arc::clone(&self.state.memory).acquire_many_owned(LOAN_BYTES).await);
                buffer.lock().borrowed_bytes += LOAN_BYTES as usize;
            }
            std::future::pending().await
        };
        let until_idle = async {
            loop {
                let requests = buffer.lock().requests;
                self.env.sleep_until(self.env.now().after(IDLE_TIMEOUT)).await;
                let mut state = buffer.lock();
                if state.requests == requests {
                    state.requests = 0;
                    state.borrowed_bytes = 0;
                    return state.evict();
                }
            }
        };
        tokio::select! {
            biased; // no loan may follow the return of the others
            () = until_idle => {}
            () = borrow => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::Codec;

    use super::{BASE_BYTES, Bytes, Cid, State};

    #[test]
    fn forwarded_blocks_leave_first_and_need_no_loan() {
        let cid = |number| Cid::from_digest(Codec::Raw, [number; 32]);
        let block = Bytes::from(vec![0; BASE_BYTES / 4]);
        let mut state = State::default();
        state.blocks.extend((0..4).map(|number| (cid(number), block.clone())));
        assert!(state.needs_loan());
        for number in [2, 1, 2] {
            assert!(state.forward(cid(number)).is_some());
        }
        assert!(!state.needs_loan());
        for (new, evicted) in [(4, 2), (5, 1), (6, 0)] {
            state.blocks.push_back((cid(new), block.clone()));
            state.evict();
            assert_eq!((state.forward(cid(evicted)), state.blocks.len()), (None, 4));
        }
    }
}
