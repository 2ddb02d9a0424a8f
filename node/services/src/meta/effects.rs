//! Notifies subscribers of the effects of applied commands, in log order.
//!
//! Each subscriber has a filter and a bounded queue, so it cannot block the state machine. After an
//! overflow or a snapshot install it receives [`EffectEvent::Missed`] and must reread the state. No
//! change is lost without notice.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use protocol_base::limits::META_EFFECTS_MAX;
use protocol_federation::search::Backlog;
use protocol_metadata::metadata::Effect;
use tokio::sync::mpsc;

use super::changed_contents::ChangedContents;
use super::changed_objects::ChangedObjects;

/// A notification for a subscriber.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EffectEvent {
    /// An effect of a command that this peer has applied.
    Effect(Effect),
    /// Effects were lost to a queue overflow or a snapshot install. Reread the state.
    Missed,
}

/// A subscription to effects.
#[derive(Debug)]
pub struct Effects {
    queue: mpsc::Receiver<Effect>,
    missed: Arc<AtomicBool>,
}

impl Effects {
    /// Waits for the next notification. Returns `None` once the state machine has stopped.
    /// Cancel-safe.
    pub async fn next(&mut self) -> Option<EffectEvent> {
        if self.take_missed() {
            return Some(EffectEvent::Missed);
        }
        let effect = self.queue.recv().await;
        // The flag may have been set during the wait. A queued item always accompanies it, to wake
        // this task.
        if self.take_missed() {
            return Some(EffectEvent::Missed);
        }
        effect.map(EffectEvent::Effect)
    }

    /// Returns a queued notification without waiting. Calling it until `None` yields everything
    /// published before the first call. Do not combine it with [`Self::next`] in another task.
    pub fn try_next(&mut self) -> Option<EffectEvent> {
        if self.take_missed() {
            return Some(EffectEvent::Missed);
        }
        let effect = self.queue.try_recv().ok();
        if self.take_missed() {
            return Some(EffectEvent::Missed);
        }
        effect.map(EffectEvent::Effect)
    }

    /// Returns and clears the overflow flag. If it was set, the queue is discarded too.
    fn take_missed(&mut self) -> bool {
        let missed = self.missed.swap(false, Ordering::AcqRel);
        if missed {
            while self.queue.try_recv().is_ok() {}
        }
        missed
    }
}

#[derive(Debug)]
struct Subscriber {
    wants: fn(&Effect) -> bool,
    queue: mpsc::Sender<Effect>,
    missed: Arc<AtomicBool>,
}

/// Publishes effects to subscribers. Clones share the subscriber list.
#[derive(Clone, Debug, Default)]
pub(super) struct EffectPublisher {
    subscribers: Arc<Mutex<Vec<Subscriber>>>,
    pub(super) changed_objects: Arc<ChangedObjects>,
    pub(super) changed_contents: Arc<ChangedContents>,
}

impl EffectPublisher {
    /// Subscribes to all later effects that pass `wants`.
    pub(super) fn subscribe(&self, wants: fn(&Effect) -> bool) -> Effects {
        let (queue, receiver) = mpsc::channel(META_EFFECTS_MAX);
        let missed = Arc::new(AtomicBool::new(false));
        let subscriber = Subscriber { wants, queue, missed: Arc::clone(&missed) };
        let mut subscribers = self.subscribers.lock();
        // Short subscriptions would pile up while no command is applied.
        subscribers.retain(|subscriber| !subscriber.queue.is_closed());
        subscribers.push(subscriber);
        Effects { queue: receiver, missed }
    }

    /// Sends effects to every subscriber, in subscription order.
    pub(super) fn publish(&self, effects: &[Effect]) {
        self.changed_objects.record(effects, |_| true);
        self.changed_contents.record(effects);
        let mut subscribers = self.subscribers.lock();
        subscribers.retain(|subscriber| !subscriber.queue.is_closed());
        for subscriber in subscribers.iter() {
            let mut wanted = effects.iter().filter(|effect| (subscriber.wants)(effect));
            let fits = wanted.all(|effect| subscriber.queue.try_send(effect.clone()).is_ok());
            if !fits {
                subscriber.missed.store(true, Ordering::Release);
                // Wake the subscriber in case it has just drained its queue.
                subscriber.queue.try_send(Effect::SettingsChanged).ok();
            }
        }
    }

    /// Tells every subscriber to reread the state.
    pub(super) fn publish_missed(&self) {
        self.changed_objects.add(Backlog::All);
        self.changed_contents.objects.add(Backlog::All);
        let subscribers = self.subscribers.lock();
        for subscriber in subscribers.iter() {
            subscriber.missed.store(true, Ordering::Release);
            // Wake the subscriber. If its queue is full, it wakes anyway.
            subscriber.queue.try_send(Effect::SettingsChanged).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use protocol_base::limits::META_EFFECTS_MAX;
    use protocol_metadata::metadata::Effect;

    use super::{EffectEvent, EffectPublisher};

    #[test]
    fn subscriber_gets_every_effect_in_order_or_an_overflow() {
        let publisher = EffectPublisher::default();
        let mut quick = publisher.subscribe(|_| true);
        let mut slow = publisher.subscribe(|effect| *effect != Effect::MembersChanged);
        for _ in 0..2 {
            publisher.publish(&vec![Effect::DueChanged; META_EFFECTS_MAX - 1]);
            publisher.publish(&[Effect::TokensChanged]);
            for _ in 1..META_EFFECTS_MAX {
                let received = quick.next().now_or_never().flatten();
                assert_eq!(received, Some(EffectEvent::Effect(Effect::DueChanged)));
            }
            let received = quick.next().now_or_never().flatten();
            assert_eq!(received, Some(EffectEvent::Effect(Effect::TokensChanged)));
        }
        assert_eq!(slow.next().now_or_never().flatten(), Some(EffectEvent::Missed));
        assert_eq!(slow.next().now_or_never(), None, "earlier effects are discarded");
        assert_eq!(slow.try_next(), None);
        publisher.publish(&[Effect::DueChanged, Effect::MembersChanged]);
        assert_eq!(slow.try_next(), Some(EffectEvent::Effect(Effect::DueChanged)));
        assert_eq!(slow.try_next(), None, "member changes are filtered out");
        for _ in 0..2 {
            assert!(matches!(quick.try_next(), Some(EffectEvent::Effect(_))));
        }
        publisher.publish_missed();
        assert_eq!(quick.next().now_or_never().flatten(), Some(EffectEvent::Missed));
        publisher.publish(&[Effect::MembersChanged]);
        for subscriber in [&mut quick, &mut slow] {
            let _missed = subscriber.next().now_or_never();
        }
        drop(publisher);
        assert_eq!(quick.next().now_or_never(), Some(None));
    }
}
