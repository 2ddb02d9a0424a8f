//! With an audience of friends, strangers and removed friends get nothing, and friends get only what
//! is published.

use std::time::Duration;

use anyhow::ensure;
use bytes::Bytes;
use protocol_base::Cid;
use protocol_base::invite::Ticket;
use protocol_federation::catalog::parts::{BlockPath, Part, PartsRequest};
use protocol_federation::catalog::{
    EntryId, Head, Items, OverlayRequest, OverlayResponse, ProviderKey, Reconciler,
};

use super::PUBLIC;
use crate::chaos::catalogs::put;
use crate::chaos::context::{Ctx, TestCluster};
use crate::chaos::outsider::Outsider;
use crate::chaos::wait::{eventually, pause};
use crate::content::Content;

/// Longer than a daemon batches changes before it announces them.
const ANNOUNCEMENT: Duration = Duration::from_secs(2);

fn parts(root: Cid, path: Vec<Cid>) -> OverlayRequest {
    OverlayRequest::Parts(PartsRequest::new(vec![BlockPath::new(root, path)], 0, 1_000))
}

/// `changes` is the catalog's sequence so far.
pub(super) async fn run(ctx: &Ctx, cluster: &TestCluster, changes: u64) -> anyhow::Result<()> {
    let (url, address) = (&cluster.urls()[0], &cluster.addresses()?[0]);
    let friend = Outsider::connected_to(address).await?;
    let stranger = Outsider::connected_to(address).await?;
    let invited = cluster.shoal(url, &["friend", "invite", "--as", "mock"]).await?;
    let Ticket { cluster: id, secret, .. } = Ticket::from_friend_text(&invited.out)?;
    cluster.shoal(url, &["cluster", "config", "--audience", "friends"]).await?;
    let root = put(ctx, url, "circle/a", Content { seed: 1, size: 500 }, "?public=true").await?;
    let private = put(ctx, url, "circle/b", Content { seed: 2, size: 500 }, "").await?;
    let greeting = Outsider::greeting(1, 1, &[&friend])?;
    friend.response_to(address, &OverlayRequest::Befriend { secret, greeting }).await?;

    let mut requests = vec![
        OverlayRequest::Heads,
        OverlayRequest::HeadsOf { clusters: vec![id] },
        OverlayRequest::Reconcile { cluster: id, message: Reconciler::begin(Items::of([])?)?.1 },
        OverlayRequest::Entries { cluster: id, ids: vec![EntryId([0; 32])] },
        OverlayRequest::Changes { cluster: id, after: 0, has: None },
        OverlayRequest::Summary { cluster: id, from: 0 },
        OverlayRequest::Search { cluster: id, query: PUBLIC.to_owned(), limit: 1 },
        OverlayRequest::Block { root, path: Vec::new() },
        parts(root, Vec::new()),
    ];
    for request in &requests {
        let response = friend.response_to(address, request).await?;
        ensure!(response != OverlayResponse::NotFound, "a friend was refused {request:?}");
    }
    for request in [parts(private, Vec::new()), parts(root, vec![private])] {
        let response = friend.response_to(address, &request).await?;
        ensure!(response == OverlayResponse::Parts(vec![Part::NotFound]), "leaked: {response:?}");
    }
    // A daemon that accepted this invalid request would respond `Busy`.
    requests.push(OverlayRequest::CompareHeads { message: Bytes::new() });
    refuses_all(&stranger, address, &requests).await?;
    cluster.shoal(url, &["friend", "rm", "mock"]).await?;
    refuses_all(&friend, address, &requests).await?;

    pause(ANNOUNCEMENT).await;
    for head in stranger.heard() {
        ensure!(Head::checked(&head)?.version.sequence <= changes, "a new head was gossiped");
    }
    let key = ProviderKey::of(&root).0;
    ensure!(stranger.providers(&key).await? == 0, "the content was announced");
    cluster.shoal(url, &["cluster", "config", "--audience", "everyone"]).await?;
    eventually(async || {
        ensure!(stranger.providers(&key).await? > 0, "the content is still not announced");
        Ok(())
    })
    .await
}

async fn refuses_all(
    sender: &Outsider,
    address: &str,
    requests: &[OverlayRequest],
) -> anyhow::Result<()> {
    for request in requests {
        let response = sender.response_to(address, request).await?;
        ensure!(response == OverlayResponse::NotFound, "{request:?} got {response:?}");
    }
    Ok(())
}
