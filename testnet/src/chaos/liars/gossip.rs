//! Gossips forged and malformed catalog heads to the test daemons, singly and in floods.

use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use protocol_base::format::FORMAT_VERSION;
use protocol_base::limits::{CATALOG_HEAD_BYTES_MAX, NAME_BYTES_MAX};
use tokio::sync::oneshot;

use super::super::context::{Ctx, TestCluster};
use super::super::outsider::{Outsider, silent};
use super::super::scale::scaled;
use super::super::wait::pause;
use super::forge::{Head, Signer};
use crate::chaos::wait::eventually;
use crate::content::Content;
use crate::http::Http;

/// Invalid messages that one peer can send before it is banned.
const BAN_THRESHOLD: usize = 6;

/// One burst per `PAUSE` makes 10,000 messages per second.
const BURST: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(100);

/// The lowest scheduling priority.
const LEAST_URGENT: i32 = 19;

/// Messages of one flood that may already be queued when a daemon disconnects the sender.
const PROCESSED_MAX: u64 = 600;

/// Prefixes `bytes` with the current format version.
fn versioned(bytes: &[u8]) -> Bytes {
    [&[FORMAT_VERSION], bytes].concat().into()
}

/// Returns heads with one defect each. `honest` is a valid head of another cluster.
fn lies(honest: &Bytes, contact: &str) -> anyhow::Result<Vec<(&'static str, Bytes)>> {
    let signer = Signer::new();
    let with = |change: fn(&mut Head)| {
        let mut head = signer.head("liar", 1, contact);
        change(&mut head);
        signer.sign_head(&head)
    };
    let changed = |at: usize| {
        let mut bytes = honest.to_vec();
        if let Some(byte) = bytes.get_mut(at) {
            *byte ^= 1;
        }
        Bytes::from(bytes)
    };
    // The key follows the version bytes and the length of the head.
    let key =
        honest.get(4..36).and_then(|key| key.try_into().ok()).context("the head has no key")?;
    let mut foreign = signer.head("a", 0, contact);
    foreign.key = key;
    foreign.version.sequence = 1_000;
    Ok(vec![
        // Use the current version, because daemons do not penalise an unknown one.
        ("random bytes", versioned(&Content { seed: 31, size: 500 }.slice(0, 500))),
        ("zeros", versioned(&[0; 500])),
        ("another name, or other figures", changed(40)),
        ("another signature", changed(honest.len() - 1)),
        ("the key of one cluster and the signature of another", signer.sign_head(&foreign)?),
        ("half a head", honest.slice(..honest.len() / 2)),
        ("bytes behind a head", [&honest[..], &[0; 9]].concat().into()),
        ("more than a head may have", [&honest[..], &[0; CATALOG_HEAD_BYTES_MAX]].concat().into()),
        ("a long name", with(|head| head.name = "n".repeat(NAME_BYTES_MAX + 1))?),
        ("a name with control characters", with(|head| head.name = "\u{1b}[31mred".to_owned())?),
        ("a name over two lines", with(|head| head.name = "one\ntwo".to_owned())?),
        ("an invalid contact", with(|head| head.contacts = vec!["\u{1b}[2J".to_owned()])?),
        ("too many contacts", with(|head| head.contacts = vec![head.contacts.concat(); 7])?),
        ("too many peers", with(|head| head.peers = u32::MAX)?),
    ])
}

async fn refused(http: &Http, url: &str) -> anyhow::Result<u64> {
    http.metric(url, "shoal_catalog_heads_refused_total").await
}

/// Sends each forged head once, and checks that every daemon rejects it.
pub(super) async fn each(
    ctx: &Ctx,
    cluster: &TestCluster,
    honest: &Bytes,
) -> anyhow::Result<usize> {
    let urls = cluster.urls();
    let mut liar = None;
    let mut forged_count = 0;
    for (number, (name, defect)) in lies(honest, &cluster.address("b0")?)?.into_iter().enumerate() {
        if number % BAN_THRESHOLD == 0 {
            let next = Outsider::start(silent(), None).await?;
            for address in cluster.addresses()? {
                next.connect(&address).await?;
            }
            liar = Some(next);
        }
        let mut before = Vec::new();
        for url in &urls {
            before.push(refused(&ctx.http, url).await?);
        }
        let liar = liar.as_ref().context("no malicious peer")?;
        ensure!(liar.publish(vec![defect]).await? == 1, "{name}: it was not sent");
        for (url, before) in urls.iter().zip(before) {
            eventually(async || {
                let now = refused(&ctx.http, url).await?;
                ensure!(now == before + 1, "{name}: {} refused at {url}", now - before);
                Ok(())
            })
            .await?;
        }
        forged_count += 1;
    }
    Ok(forged_count)
}

/// Totals of all floods.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Flooded {
    /// Senders, each with its own peer ID.
    pub(super) peers: usize,
    pub(super) sent: usize,
    /// The most messages that any one daemon processed.
    pub(super) processed: u64,
}

/// Floods the daemons from one peer after another, each until all daemons disconnect it.
///
/// A real sender would have its own machine. This one runs at low priority, so that the measured
/// latency reflects only the daemons' work.
pub(super) async fn flood(cluster: &TestCluster) -> anyhow::Result<Flooded> {
    let (urls, addresses) = (cluster.urls(), cluster.addresses()?);
    let (ended, outcome) = oneshot::channel();
    let apart = move || -> anyhow::Result<Flooded> {
        // On Linux this affects only the calling thread.
        rustix::process::nice(LEAST_URGENT)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(flood_all(&urls, &addresses))
    };
    #[expect(clippy::disallowed_methods, reason = "the sender needs its own low-priority thread")]
    std::thread::spawn(move || {
        // The receiver may have been dropped.
        let _has_gone = ended.send(apart()).is_err();
    });
    outcome.await.context("the thread panicked")?
}

async fn flood_all(urls: &[String], addresses: &[String]) -> anyhow::Result<Flooded> {
    let http = Http::new()?;
    let mut before = Vec::new();
    for url in urls {
        before.push(refused(&http, url).await?);
    }
    let mut flooded = Flooded::default();
    for number in 0..scaled(3, 50) {
        let liar = Outsider::start(silent(), None).await?;
        for address in addresses {
            liar.connect(address).await?;
        }
        let mut at = 0;
        eventually(async || {
            // Every second peer omits the version byte, so its messages appear to have a future
            // version.
            let defect = |at| versioned(format!("lie {at} of {number}").as_bytes());
            let burst = (at..at + BURST).map(defect).map(|defect| defect.slice(number % 2..));
            at += BURST;
            flooded.sent += liar.publish(burst.collect()).await?;
            pause(PAUSE).await;
            for address in addresses {
                ensure!(liar.times_closed(address)? > 0, "{address} is still listening");
            }
            Ok(())
        })
        .await?;
        flooded.peers += 1;
        // The ban must persist when the peer reconnects.
        let address = addresses.first().context("no daemons")?;
        let closed = liar.times_closed(address)?;
        eventually(async || {
            liar.dial(address).await?;
            ensure!(
                liar.times_closed(address)? > closed,
                "{address} accepted the banned peer again"
            );
            Ok(())
        })
        .await?;
    }
    for (url, before) in urls.iter().zip(before) {
        let processed = refused(&http, url).await? - before;
        let most = PROCESSED_MAX * flooded.peers as u64;
        ensure!(
            processed <= most,
            "{url} processed {processed} invalid messages; the limit is {most}"
        );
        flooded.processed = flooded.processed.max(processed);
    }
    Ok(flooded)
}
