//! Starts the replica writes that the state machine requests.

use std::time::Duration;

use futures::future::{AbortHandle, Abortable};
use node_runtime::env::Env;
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::wire::Class;
use protocol_base::{Cid, Kind, PeerId};
use protocol_blocks::transfer::{Uplink, UploadInput};
use tracing::debug;

use super::relay;
use super::{PutResult, ReplicaWrite, Setback, StoredReplica, UploadTask};
use crate::objects::degraded;

impl<E: Env> UploadTask<E> {
    /// Prepares a replica write, which [`Self::dispatch`] starts, after `pause` if there is one.
    pub(super) fn put(&mut self, cid: Cid, peer: PeerId, pause: Option<Duration>) {
        let Some(held) = self.held.get(&cid) else { return };
        self.touched.insert(peer);
        let copy = ReplicaWrite {
            context: self.context.clone(),
            cid,
            bytes: held.bytes.clone(),
            owner: self.owner,
            class: Class::Bulk,
        };
        let (abort, registration) = AbortHandle::new_pair();
        self.aborts.insert((cid, peer), abort);
        let turn = self.spread.request(cid, self.context.peers.view().candidate(peer, true));
        let is_large = copy.bytes.as_ref().is_some_and(|it| it.len() >= Uplink::MEASURED_BYTES_MIN);
        let listed = is_large.then(|| self.context.state.in_flight.list(cid, peer));
        let write = async move {
            let _listed = listed;
            if let Some(pause) = pause {
                copy.context.env.sleep_until(copy.context.env.now().after(pause)).await;
            }
            let forwarder = turn.await.ok().flatten();
            if copy.bytes.is_none() {
                copy.context.state.in_flight.ended(cid, peer).await;
            }
            relay::write(copy, peer, forwarder).await
        };
        let may_degrade =
            self.has_default_replicas && self.context.peers.view().storage_pair().is_some();
        let context = may_degrade.then(|| self.context.clone());
        let write = Box::pin(write);
        let write = async move {
            match context {
                Some(context) => Box::pin(degraded::unless_offline(&context, peer, write)).await,
                None => write.await.map(Some),
            }
        };
        let work = Abortable::new(write, registration);
        let env = self.context.env.clone();
        let started = env.now();
        self.puts.push(Box::pin(async move {
            match work.await {
                Ok(Ok(Some(StoredReplica { bytes_len, .. }))) => {
                    let input = UploadInput::Stored { cid, peer };
                    Some(PutResult { input, bytes_len, setback: None })
                }
                Ok(Ok(None)) => {
                    let input = UploadInput::Failed { cid, peer, kind: Kind::Unavailable };
                    Some(PutResult { input, bytes_len: None, setback: Some(Setback::Offline) })
                }
                Ok(Err(fault)) => {
                    debug!(%peer, %cid, err = %fault, "replica write failed");
                    let input = UploadInput::Failed { cid, peer, kind: fault.kind };
                    let has_timed_out = fault.kind == Kind::Unavailable
                        && env.now().since(started) >= BLOCK_REQUEST_TIMEOUT;
                    let setback =
                        (has_timed_out || fault.kind == Kind::Busy).then_some(Setback::Slow);
                    Some(PutResult { input, bytes_len: None, setback })
                }
                Err(_cancelled) => None,
            }
        }));
    }
}
