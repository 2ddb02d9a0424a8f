//! Runs transfers concurrently and yields their results in order.

use std::collections::BTreeMap;

use futures::stream::{self, Stream, StreamExt};

/// Like [`StreamExt::buffered`], but a slow transfer does not keep later ones from starting. Their
/// results wait in memory until it ends.
pub fn in_order<F: Future>(
    transfers: impl Iterator<Item = F>,
    jobs: usize,
) -> impl Stream<Item = F::Output> {
    let numbered = transfers.enumerate().map(async |(number, transfer)| (number, transfer.await));
    let mut waiting = BTreeMap::new();
    let mut next = 0;
    stream::iter(numbered).buffer_unordered(jobs).flat_map(move |(number, result)| {
        waiting.insert(number, result);
        let ready: Vec<_> = (next..).map_while(|number| waiting.remove(&number)).collect();
        next += ready.len();
        stream::iter(ready)
    })
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt};
    use tokio::sync::Notify;

    use super::in_order;

    #[tokio::test]
    async fn the_first_transfer_may_outlast_all_the_others() {
        let last_ended = &Notify::new();
        let transfers = (0..20).map(|number| async move {
            match number {
                0 => last_ended.notified().await,
                19 => last_ended.notify_one(),
                _ => {}
            }
            number
        });
        let mut results = Box::pin(in_order(transfers, 2).collect::<Vec<_>>());
        // Polling a bounded number of times turns a deadlock into a failure.
        let results = (0..100).find_map(|_| results.as_mut().now_or_never());
        assert_eq!(results, Some((0..20).collect()));
    }
}
