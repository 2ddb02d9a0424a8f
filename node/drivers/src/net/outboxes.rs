//! The bounded outboxes, one per member and traffic class, that connect senders to writer tasks.
//!
//! The swarm task adds and removes members. Senders hold the lock only for a lookup.

use std::collections::BTreeMap;

use parking_lot::RwLock;
use protocol_base::PeerId;
use protocol_base::wire::{Class, Frame};
use tokio::sync::mpsc;

/// One value per traffic class.
#[derive(Clone, Debug)]
pub(super) struct PerClass<T>([T; Class::ALL.len()]);

impl<T> PerClass<T> {
    pub(super) fn from_fn(make: impl FnMut(Class) -> T) -> Self {
        Self(Class::ALL.map(make))
    }

    pub(super) fn map<U>(self, mut change: impl FnMut(Class, T) -> U) -> PerClass<U> {
        let [control, bulk, background] = self.0;
        PerClass([
            change(Class::Control, control),
            change(Class::Bulk, bulk),
            change(Class::Background, background),
        ])
    }

    pub(super) fn get(&self, class: Class) -> &T {
        let [control, bulk, background] = &self.0;
        match class {
            Class::Control => control,
            Class::Bulk => bulk,
            Class::Background => background,
        }
    }

    pub(super) fn get_mut(&mut self, class: Class) -> &mut T {
        let [control, bulk, background] = &mut self.0;
        match class {
            Class::Control => control,
            Class::Bulk => bulk,
            Class::Background => background,
        }
    }
}

impl<A, B> PerClass<(A, B)> {
    pub(super) fn unzip(self) -> (PerClass<A>, PerClass<B>) {
        let [control, bulk, background] = self.0;
        (PerClass([control.0, bulk.0, background.0]), PerClass([control.1, bulk.1, background.1]))
    }
}

/// The outboxes of all connected members.
#[derive(Debug, Default)]
pub(super) struct Outboxes(RwLock<BTreeMap<PeerId, PerClass<mpsc::Sender<Frame>>>>);

impl Outboxes {
    /// Returns `None` if the peer has no session.
    pub(super) fn outbox(&self, peer: PeerId, class: Class) -> Option<mpsc::Sender<Frame>> {
        let links = self.0.read();
        links.get(&peer).map(|outboxes| outboxes.get(class).clone())
    }

    /// Adds a peer, or replaces its outboxes.
    pub(super) fn add(&self, peer: PeerId, outboxes: PerClass<mpsc::Sender<Frame>>) {
        self.0.write().insert(peer, outboxes);
    }

    /// Senders blocked on the peer's outboxes get an error once its writer tasks end.
    pub(super) fn remove(&self, peer: PeerId) {
        self.0.write().remove(&peer);
    }

    pub(super) fn clear(&self) {
        self.0.write().clear();
    }
}
