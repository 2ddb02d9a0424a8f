//! Explains a missed write quorum in terms of peers: which are full or offline, and what would help.

use std::collections::BTreeSet;

use node_runtime::env::Env;
use node_services::peers::View;
use protocol_base::topology::ReplicaCount;
use protocol_base::{Fault, Kind, PeerId};

use super::UploadTask;
use crate::objects::ObjectContext;

/// Peer names listed in one message.
const NAMES_MAX: usize = 5;

impl<E: Env> UploadTask<E> {
    /// Rewrites the state machine's error if full or offline peers explain it.
    pub(super) fn diagnose(&self, fault: Fault) -> Fault {
        let view = self.context.peers.view();
        let offline = self.touched.iter().copied().filter(|peer| !view.is_online(*peer)).collect();
        let needed = requirement(self.replicas);
        let detail = match (describe(&view, &self.full), describe(&view, &offline)) {
            (Some(full), Some(offline)) if fault.kind == Kind::Full => format!(
                "not enough space: {needed}, but {full} full and {offline} offline; start the \
                 offline peers or add capacity"
            ),
            (Some(full), None) if fault.kind == Kind::Full => {
                format!("not enough space: {needed}, but {full} full; add capacity")
            }
            (_, Some(offline)) if fault.kind == Kind::Unavailable => format!(
                "no write quorum: {needed}, but {offline} offline; start the offline peers{}; \
                 nothing was acknowledged",
                self.alternatives(&view)
            ),
            _ => return fault,
        };
        Fault { detail, ..fault }
    }

    /// Takes the error that has ended the upload. If full peers caused it, it says how to free space.
    pub(super) async fn take_failure(&mut self) -> Option<Fault> {
        let mut fault = self.failed.take()?;
        if std::mem::take(&mut self.lacks_space) {
            fault.detail += &Box::pin(space_advice(&self.context)).await;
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

async fn space_advice<E: Env>(context: &ObjectContext<E>) -> String {
    match context.reclaimable().await {
        Ok(reclaimable) => format!(", or {}", reclaimable.advice()),
        Err(_) => ", or run `shoal doctor` to see what can be freed".to_owned(),
    }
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
