//! Compares the peers' cached texts with the documents that a run may write.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use node_peer::Node;
use node_runtime::env::Extractor as _;
use node_services::meta::Freshness;
use protocol_base::{Cid, Codec, Fault};
use protocol_federation::text::{Extraction, SkipReason, Tools};

use super::documents::{self, TIMEOUT};
use crate::properties::Property;
use crate::scenario::cluster::{Cluster, Host};
use crate::{FakeExtractor, SimEnv};

/// The number of different contents. It is small, so that objects often share one.
pub(super) const CONTENTS: u64 = 64;

/// A word that every text contains.
const SECRET: &str = "confidential";

/// Returns one of the contents. Each fits in one block.
pub(super) fn content(number: u64) -> Bytes {
    let text = format!("{SECRET} {number}\nlast line\n");
    match number % 11 {
        0 => [&[0xFF][..], text.as_bytes()].concat().into(),
        1 | 2 => format!("{}{text}", FakeExtractor::SCAN).into(),
        // The signature sends a request for a thumbnail to the parser.
        3 | 4 => format!("{}%PDF-{text}", FakeExtractor::PDF).into(),
        5 => text.repeat(300).into(),
        6 => format!("{}{text}", FakeExtractor::MAIL).into(),
        7 | 8 => format!("{}{text}", FakeExtractor::SLOW).into(),
        9 => format!("{}{text}", FakeExtractor::LARGE).into(),
        _ => text.into(),
    }
}

fn root(number: u64) -> Cid {
    Cid::of(Codec::Raw, &content(number))
}

/// Returns the cached texts, each with the number of its content.
async fn cached(node: Node<SimEnv>) -> Result<Vec<(u64, Extraction)>, Fault> {
    let mut texts = Vec::new();
    for number in 0..CONTENTS {
        let text = node.texts().get(root(number)).await?;
        texts.extend(text.map(|text| (number, text)));
    }
    Ok(texts)
}

/// Retries the contents that this peer holds as timed out.
pub(super) async fn retry_timeouts(node: Node<SimEnv>) -> Result<(), Fault> {
    let mut texts = cached(node.clone()).await?;
    texts.retain(|(_, text)| text.outcome == Err(SkipReason::Timeout));
    let roots: Vec<Cid> = texts.iter().map(|(number, _)| root(*number)).collect();
    node.texts().retry(&roots).await
}

async fn used_roots(node: Node<SimEnv>) -> Result<BTreeSet<Cid>, Fault> {
    Ok(documents::wanted(&node, Freshness::Latest).await?.iter().map(|it| it.root).collect())
}

/// Checks what holds even during faults: each cached text is a parser's result for its content, and
/// an encrypting peer reveals none. Returns the texts, unless the host does not respond.
pub(super) async fn check_safety(cluster: &Cluster, host: &Host) -> Option<Vec<(u64, Extraction)>> {
    if cluster.plan.encrypts && host.machine.device().reveals(SECRET.as_bytes()) {
        let detail = format!("n{} stores a text in the clear", host.number);
        cluster.oracle.record_violation(Property::Permitted, detail);
    }
    let texts = host.call(TIMEOUT, cached).await?.ok()?;
    for (number, text) in &texts {
        let gives_it =
            |bits| FakeExtractor::expected(&content(*number), Tools::from_bits(bits)) == *text;
        let has_timed_out = text.outcome == Err(SkipReason::Timeout)
            && content(*number).starts_with(FakeExtractor::SLOW.as_bytes());
        let later_tools = [Tools::CURRENT_PARSERS, Tools::AMPLE_MEMORY].map(Tools::bits);
        if !has_timed_out && !(0..4).chain(later_tools).any(gives_it) {
            let detail = format!("n{} has a wrong text for content {number}", host.number);
            cluster.oracle.record_violation(Property::Genuine, detail);
        }
    }
    Some(texts)
}

/// Checks that every peer has the best text of each used content, and no other text.
pub(super) async fn check_settled(cluster: &Cluster) -> Result<(), (Property, String)> {
    let hosts: Vec<Arc<Host>> = cluster.hosts();
    let tools = hosts.iter().filter_map(|host| host.machine.extractor()).map(|it| it.tools());
    let best = tools.max_by_key(|tools| tools.rank()).unwrap_or_default();
    for host in hosts {
        let peer = host.number;
        let silent = || (Property::Heals, format!("n{peer} does not respond"));
        let mut used =
            host.call(TIMEOUT, used_roots).await.and_then(Result::ok).ok_or_else(silent)?;
        for (number, text) in check_safety(cluster, &host).await.ok_or_else(silent)? {
            if !used.remove(&root(number)) {
                return Err((Property::Collected, format!("n{peer} keeps unused text {number}")));
            }
            let needs_retry =
                text.outcome == Err(SkipReason::Timeout) && best.contains(Tools::CURRENT_PARSERS);
            if needs_retry || text.state().can_improve(best) {
                return Err((Property::Heals, format!("n{peer} has not improved text {number}")));
            }
        }
        if let Some(root) = used.first() {
            return Err((Property::Heals, format!("n{peer} lacks the text of {root}")));
        }
    }
    Ok(())
}
