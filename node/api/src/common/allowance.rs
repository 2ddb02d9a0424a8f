//! Divides a limited resource, such as transfer slots, so that no client can take all of it.
//!
//! A *holder* is the user, address or link that a claim counts against. It may have only a multiple of what
//! is still free. Its share is therefore large on an idle peer, and shrinks as others arrive.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use protocol_metadata::metadata::UserName;
use tokio::sync::Notify;

use super::session_store::SecretHash;

/// Who a claim counts against.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Holder {
    User(UserName),
    /// A user's transfers. One client alone uses many, so the share is larger.
    Transfers(UserName),
    /// See [`super::client::network_of`].
    Address(Option<IpAddr>),
    /// A share link, a public bucket or a CID.
    Link(SecretHash),
    /// One address on one link. Its share is smaller than those of both, which leaves room for the
    /// link's other visitors, and for other links behind the same proxy.
    Visit(Option<IpAddr>, SecretHash),
}

impl Holder {
    /// Returns how many units this holder may claim for each free unit.
    const fn weight(&self) -> usize {
        match self {
            Self::User(_) | Self::Visit(..) => 1,
            Self::Transfers(_) | Self::Address(_) | Self::Link(_) => 3,
        }
    }

    /// Returns how much of `total` this holder gets when nobody else uses any.
    pub(super) const fn share_of(&self, total: u64) -> u64 {
        let weight = self.weight() as u64;
        total * weight / (weight + 1)
    }
}

pub(crate) struct Allowance {
    usage: Mutex<AllowanceUsage>,
    released: Notify,
}

struct AllowanceUsage {
    free: usize,
    /// The units that each holder has claimed. No value is zero, so the capacity bounds the map's size.
    held: BTreeMap<Holder, usize>,
}

impl Allowance {
    pub(crate) fn new(capacity: usize) -> Arc<Self> {
        let usage = Mutex::new(AllowanceUsage { free: capacity, held: BTreeMap::new() });
        Arc::new(Self { usage, released: Notify::new() })
    }

    /// Returns `None` if the units are not free, or one of the holders already has its share.
    pub(crate) fn try_claim(self: &Arc<Self>, holders: &[Holder], units: usize) -> Option<Claim> {
        let mut claim = Claim { allowance: Arc::clone(self), holders: holders.to_vec(), units: 0 };
        claim.try_grow(units).then_some(claim)
    }

    /// Waits for one unit.
    pub(super) async fn claim(self: &Arc<Self>, holders: &[Holder]) -> Claim {
        loop {
            let released = self.released.notified();
            if let Some(claim) = self.try_claim(holders, 1) {
                return claim;
            }
            released.await;
        }
    }

    fn usage(&self) -> MutexGuard<'_, AllowanceUsage> {
        self.usage.lock()
    }
}

/// Units that return to their allowance when this is dropped.
pub(crate) struct Claim {
    allowance: Arc<Allowance>,
    holders: Vec<Holder>,
    units: usize,
}

impl Claim {
    /// Returns whether the claim got more units. Only a holder's other claims count against its share, so
    /// that the largest single request still fits.
    pub(crate) fn try_grow(&mut self, units: usize) -> bool {
        let mut usage = self.allowance.usage();
        let Some(free) = usage.free.checked_sub(units) else { return false };
        let has_its_share = |holder: &Holder| {
            usage
                .held
                .get(holder)
                .is_some_and(|held| held - self.units > free.saturating_mul(holder.weight()))
        };
        if self.holders.iter().any(has_its_share) {
            return false;
        }
        usage.free = free;
        for holder in &self.holders {
            *usage.held.entry(holder.clone()).or_default() += units;
        }
        self.units += units;
        true
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if self.units == 0 {
            return;
        }
        let mut usage = self.allowance.usage();
        usage.free += self.units;
        for holder in self.holders.drain(..) {
            if let Some(held) = usage.held.remove(&holder).filter(|held| *held > self.units) {
                usage.held.insert(holder, held - self.units);
            }
        }
        drop(usage);
        self.allowance.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use futures::FutureExt as _;

    use super::{Allowance, Holder};

    fn user(name: &str) -> [Holder; 1] {
        [Holder::User(name.parse().unwrap())]
    }

    #[test]
    fn each_greedy_user_leaves_half_of_the_rest() {
        let allowance = Allowance::new(64);
        let take_all = |name| from_fn(|| allowance.try_claim(&user(name), 1)).collect::<Vec<_>>();
        let claims = ["ann", "bob", "eve"].map(take_all);
        assert_eq!(claims.each_ref().map(Vec::len), [32, 16, 8]);
        let ann = user("ann");
        let mut waiting = Box::pin(allowance.claim(&ann));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(claims);
        assert!(waiting.now_or_never().is_some());
        assert!(allowance.usage().held.is_empty());
        assert_eq!(allowance.usage().free, 64);
    }

    #[test]
    fn only_a_single_claim_can_grow_to_the_capacity() {
        let allowance = Allowance::new(100);
        let [mut first, second] =
            [10, 10].map(|units| allowance.try_claim(&user("ann"), units).unwrap());
        assert!(!first.try_grow(80));
        drop(second);
        assert!(first.try_grow(90));
        assert!(!first.try_grow(1));
    }
}
