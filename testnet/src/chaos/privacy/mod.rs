//! A non-member peer learns nothing about private data while clients use the cluster.
//!
//! Every byte that it receives is captured and searched for private names and CIDs. Neither the
//! content nor the timing of a response may reveal whether a private block exists.

mod audience;
mod crawler;
mod operations;
mod timing;

use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_api::Clusters;
use protocol_base::{Cid, Prng};
use protocol_federation::catalog::{OverlayRequest, OverlayResponse, ProviderKey};

use self::crawler::Observed;
use self::operations::Work;
use self::timing::Comparison;
use super::context::Ctx;
use super::outsider::{Outsider, Record, silent};
use super::scale::scaled;
use super::wait::{eventually, pause};
use crate::harness::UpOptions;

/// A marker in all private text: keys, tags, buckets, users, locks, queries and content.
const PRIVATE: &str = "quillwort";

/// The marker in all public text.
const PUBLIC: &str = "marigold";

/// Rounds of timed requests for private and for nonexistent blocks.
const ROUNDS: usize = 5;

/// Most CIDs to look up in the DHT.
const PROVIDED_MAX: usize = 50;

/// Test peers that take turns, because each is limited to about 50 requests per second.
const REQUESTERS: usize = 10;

/// The burst that they may send together. Each later request waits for `PAUSE`.
const BURST: usize = 500;
const PAUSE: Duration = Duration::from_millis(2);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::peers(3).replicas(2)).await?;
    let addresses = cluster.addresses()?;
    let record = Record::default();
    let recorder = Outsider::start(silent(), Some(record.clone())).await?;
    for address in &addresses {
        recorder.connect(address).await?;
    }
    let work = Work::new(&ctx.http, cluster.urls());
    let mut observed = Observed::default();
    let operations = scaled(1_500, 10_000);
    let working = async {
        let done = work.run(operations).await;
        work.end();
        done
    };
    let asking = crawler::run(&recorder, &addresses, &work, &mut observed);
    let (worked, asked) = futures::join!(working, asking);
    worked.context("the clients")?;
    asked.context("the outsider")?;

    // Wait until every peer has applied and announced the last change.
    let (changes, entries) = work.published();
    eventually(async || {
        for (url, address) in cluster.urls().iter().zip(&addresses) {
            let known: Clusters = ctx.http.resource(url, "catalog/clusters").await?;
            ensure!(known.own.entries == entries, "{:?} instead of {entries} entries", known.own);
            crawler::crawl(&recorder, address, &mut observed).await?;
        }
        let latest = observed.standings.last().context("no catalog head was announced")?;
        ensure!(latest.0.sequence == changes, "{latest:?} after {changes} changes");
        Ok(())
    })
    .await?;
    observed.hear(&recorder.heard())?;
    counts(&observed, changes, entries)?;

    let private = work.private();
    ensure_no_leak(&record, &private, &work.public())?;
    ctx.note(format!(
        "{operations} operations, {changes} of them public; none of {} private roots and blocks, nor their names or tags, appeared in {} KiB sent to a non-member",
        private.len(),
        record.bytes() >> 10,
    ));
    drop(recorder);
    let compared = requests(&addresses, &private, &work.public()).await.context("requests")?;
    for comparison in &compared {
        ensure!(comparison.count >= 2 * REQUESTERS, "too few responses: {comparison:?}");
    }
    ensure!(!timing::tell_apart(&compared), "response times reveal private content: {compared:?}");
    let all = timing::together(&compared);
    ctx.note(format!(
        "{} requests for private and for missing content: median {:.3} and {:.3} ms; the private request took longer in {:.0} % of cases",
        all.count,
        all.median_present.as_secs_f64() * 1e3,
        all.median_absent.as_secs_f64() * 1e3,
        all.longer * 100.0,
    ));
    Box::pin(audience::run(ctx, &cluster, changes)).await.context("an audience of friends")
}

/// Checks that every counter the non-member saw depends only on public changes.
fn counts(observed: &Observed, changes: u64, entries: u64) -> anyhow::Result<()> {
    for (version, announced) in &observed.standings {
        ensure!(version.epoch <= 1, "unexpected catalog epoch: {version:?}");
        ensure!(version.sequence <= changes, "{version:?} after {changes} changes");
        ensure!(*announced <= version.sequence, "{announced} entries after {version:?}");
    }
    ensure!(
        observed.sequences.iter().all(|sequence| *sequence <= changes),
        "an entry's sequence exceeds the number of public changes"
    );
    let last = observed.standings.last().context("no catalog head was announced")?;
    ensure!(last.1 == entries, "{last:?} instead of {entries} entries");
    Ok(())
}

/// Returns the encodings in which a CID could leak: the raw digest, the tail of the CID string, the
/// tail of the hex digest, and the DHT provider key.
fn forms(cid: &Cid) -> [Vec<u8>; 4] {
    let (text, digits) = (cid.to_string(), hex::encode(cid.digest()));
    let end = |text: &str| text.as_bytes()[text.len() - 32..].to_vec();
    [cid.digest().to_vec(), end(&text), end(&digits), ProviderKey::of(cid).0.to_vec()]
}

/// Checks that the capture contains public data and no private data.
fn ensure_no_leak(record: &Record, private: &[Cid], public: &[Cid]) -> anyhow::Result<()> {
    // Finding public data shows that the capture works.
    let announced: Vec<Vec<u8>> = public.iter().map(|cid| cid.digest().to_vec()).collect();
    let word = [PUBLIC.as_bytes().to_vec()];
    ensure!(record.find(&word)?.len() == 1, "no public name was seen");
    ensure!(!record.find(&announced)?.is_empty(), "no public content was seen");
    let mut wanted = vec![PRIVATE.as_bytes().to_vec()];
    wanted.extend(private.iter().flat_map(forms));
    let found = record.find(&wanted)?;
    let text = |found: &&[u8]| String::from_utf8_lossy(found).into_owned();
    ensure!(
        found.is_empty(),
        "private data leaked: {:?}",
        found.iter().map(text).collect::<Vec<_>>()
    );
    Ok(())
}

/// Times requests to one peer for private and nonexistent blocks, in random order.
async fn requests(
    addresses: &[String],
    private: &[Cid],
    public: &[Cid],
) -> anyhow::Result<Vec<Comparison>> {
    let address = addresses.first().context("no peers")?;
    let mut requesters = Vec::new();
    for _ in 0..REQUESTERS {
        requesters.push(Outsider::connected_to(address).await?);
    }
    let (mut prng, mut compared, mut asked) = (Prng::new(5), Vec::new(), 0);
    for _ in 0..ROUNDS {
        let mut times = Vec::new();
        // Send one request at a time, because queueing would mask differences in latency.
        for _ in 0..scaled(500, 10_000) / ROUNDS {
            let requester = requesters.get(asked % REQUESTERS).context("the list is empty")?;
            if asked >= BURST {
                pause(PAUSE).await;
            }
            asked += 1;
            let there = private[prng.index(private.len()).context("nothing is private")?];
            let exists = prng.chance(1, 2);
            let absent = Cid::from_digest(there.codec(), random(&mut prng));
            let cid = if exists { there } else { absent };
            // Request the block either as a root or as a child of a public root.
            let root = public.first().copied().filter(|_| prng.chance(1, 4));
            let (root, path) = root.map_or((cid, vec![]), |root| (root, vec![cid]));
            let (response, took) =
                requester.call(address, OverlayRequest::Block { root, path }.encode()?).await?;
            match response.map(|response| OverlayResponse::decode(&response)).transpose()? {
                Some(OverlayResponse::NotFound) => times.push((exists, took)),
                // Rate limited, or the peer is not ready yet.
                Some(OverlayResponse::Busy { .. }) | None => {}
                Some(response) => anyhow::bail!("{cid} was answered: {response:?}"),
            }
        }
        compared.push(Comparison::of(&times).context("no request got a response")?);
    }
    let requester = requesters.first().context("the list is empty")?;
    provided(requester, private, public).await?;
    Ok(compared)
}

/// Checks that the DHT has provider records for public content and none for private content.
async fn provided(requester: &Outsider, private: &[Cid], public: &[Cid]) -> anyhow::Result<()> {
    let name = |cid: &Cid| ProviderKey::of(cid).0.to_vec();
    eventually(async || {
        for cid in public.iter().take(PROVIDED_MAX) {
            if requester.providers(&name(cid)).await? > 0 {
                return Ok(());
            }
        }
        anyhow::bail!("public content has no provider record")
    })
    .await?;
    for cid in private.iter().take(scaled(5, PROVIDED_MAX)) {
        for key in [name(cid), cid.digest().to_vec(), cid.to_bytes()[2..].to_vec()] {
            let providers = requester.providers(&key).await?;
            ensure!(providers == 0, "{providers} peers claim to provide {cid}");
        }
    }
    Ok(())
}

fn random(prng: &mut Prng) -> [u8; 32] {
    let mut digest = [0; 32];
    digest
        .chunks_exact_mut(8)
        .for_each(|part| part.copy_from_slice(&prng.next_u64().to_be_bytes()));
    digest
}
