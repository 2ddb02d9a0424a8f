//! Explains a missed write quorum in terms of peers: which are full or offline, and what would help.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::Env;
use node_services::calls::GetStats;
use node_services::peers::View;
use protocol_api::doctor::FullDisks;
use protocol_base::topology::ReplicaCount;
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, PeerId};

use super::UploadTask;
use crate::objects::ObjectContext;

/// Peer names listed in one message.
const NAMES_MAX: usize = 5;

/// How long a refused upload waits to learn which of a peer's disks is full.
const STATS_TIMEOUT: Duration = Duration::from_secs(2);

impl<E: Env> UploadTask<E> {
    /// Rewrites the state machine's error if offline peers explain it.
    pub(super) fn diagnose(&self, fault: Fault) -> Fault {
        let view = self.context.peers.view();
        let Some(offline) = self.offline(&view).filter(|_| fault.kind == Kind::Unavailable) else {
            return fault;
        };
        let detail = format!(
            "no write quorum: {}, but {offline} offline; start the offline peers{}; nothing was \
             acknowledged",
            requirement(self.replicas),
            self.alternatives(&view)
        );
        Fault { detail, ..fault }
    }

    fn offline(&self, view: &View) -> Option<String> {
        describe(view, &self.touched.iter().copied().filter(|it| !view.is_online(*it)).collect())
    }

    /// Takes the error that has ended the upload. If full peers caused it, it says how to free space.
    pub(super) async fn take_failure(&mut self) -> Option<Fault> {
        let mut fault = self.failed.take()?;
        if std::mem::take(&mut self.lacks_space) && !self.full.is_empty() {
            let offline = self.offline(&self.context.peers.view());
            let shortage = Box::pin(explain_shortage(&self.context, &self.full, offline)).await;
            fault.detail =
                format!("not enough space: {}, but {shortage}", requirement(self.replicas));
        }
        Some(fault)
    }

    /// Returns what else would help, if too few storage peers are online.
    fn alternatives(&self, view: &View) -> String {
        let peers = view.placement().topology().peers().iter();
        let online =
            peers.filter(|peer| peer.capacity_bytes > 0 && view.is_online(peer.id)).count();
        if online == 0 || online >= self.replicas.write_quorum() {
            return String::new();
        }
        let setting = if self.has_default_replicas && view.storage_pair().is_some() {
            ", accept one copy whenever no member reaches a peer (`shoal cluster config \
             --degraded-writes true`)"
        } else {
            ""
        };
        format!(
            "{setting}, add a peer, or use `shoal upload --replicas {online}`, which leaves that upload with \
             fewer copies until the peers return (`shoal cluster config --replicas {online}` would \
             also delete copies of all existing data)"
        )
    }
}

/// Names the full disks or peers, and says what would help.
async fn explain_shortage<E: Env>(
    context: &ObjectContext<E>,
    full: &BTreeSet<PeerId>,
    offline: Option<String>,
) -> String {
    let view = context.peers.view();
    // A peer that does not measure itself, as in a simulation, does not ask the others either.
    let own = context.env.within(STATS_TIMEOUT, context.peers.stats().local()).await.flatten();
    let (view, own) = (&view, own.as_ref());
    let disks_of = |peer: PeerId| async move {
        let report = match own? {
            own if peer == view.own() => own.clone(),
            _ => context.rpc.call(peer, Class::Control, GetStats, STATS_TIMEOUT).await.ok()?,
        };
        let name = view.peers().get(&peer)?.name.to_string();
        Some((peer, FullDisks::of(&name, &report.stats, Some(&report.details))?))
    };
    let disks = join_all(full.iter().copied().take(NAMES_MAX).map(disks_of)).await;
    let (mut causes, mut others, mut deletion_helps) = (Vec::new(), full.clone(), false);
    for (peer, disks) in disks.into_iter().flatten() {
        others.remove(&peer);
        deletion_helps |= disks.deletion_helps;
        causes.push(disks.description);
    }
    causes.extend(describe(view, &others).map(|peers| format!("{peers} full")));
    let start = if offline.is_some() { "start the offline peers or " } else { "" };
    causes.extend(offline.map(|peers| format!("{peers} offline")));
    let remedy = if others.is_empty() && !deletion_helps {
        "remove other programs' files there, because deleting files in Shoal frees little"
            .to_owned()
    } else if let Ok(reclaimable) = context.reclaimable().await {
        format!("add capacity, or {}", reclaimable.advice())
    } else {
        "add capacity, or run `shoal doctor` to see what can be freed".to_owned()
    };
    format!("{}; {start}{remedy}", causes.join(" and "))
}

fn requirement(replicas: ReplicaCount) -> String {
    match replicas.get() {
        1 => "a write must reach 1 peer".to_owned(),
        count => {
            format!("with {count} replicas a write must reach {} peers", replicas.write_quorum())
        }
    }
}

/// Returns "peer a is" or "peers a, b are", or `None` for an empty set.
fn describe(view: &View, peers: &BTreeSet<PeerId>) -> Option<String> {
    let name = |peer: &PeerId| {
        view.peers().get(peer).map_or_else(|| peer.to_string(), |info| info.name.to_string())
    };
    let mut names: Vec<String> = peers.iter().map(name).collect();
    names.sort();
    match names.as_slice() {
        [] => None,
        [name] => Some(format!("peer {name} is")),
        names if names.len() <= NAMES_MAX => Some(format!("peers {} are", names.join(", "))),
        names => Some(format!("{} peers are", names.len())),
    }
}
