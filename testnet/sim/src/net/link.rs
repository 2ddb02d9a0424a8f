//! One direction of a simulated link: its fault settings, and the task that carries its frames.
//!
//! A frame occupies the link in proportion to its size, then arrives after the link's latency.
//! Frames stay intact and in order unless a fault is injected. A full inbox applies backpressure to
//! later frames.
#![expect(clippy::disallowed_methods, reason = "frames in flight belong to no simulated process")]

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Inbound;
use protocol_base::PeerId;
use protocol_base::wire::{Class, Frame};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::rng::{SharedRng, nanos};
use crate::world::World;

/// Frames in flight per direction and class. This models a connection's buffers.
const IN_FLIGHT_FRAMES_MAX: usize = 64;
/// Maximum extra delay of a reordered or duplicated frame.
const EXTRA_DELAY_MAX: Duration = Duration::from_millis(200);

/// Latency, bandwidth and fault rates of one direction of a link. The default is a fault-free LAN.
#[derive(Clone, Copy, Debug)]
pub struct LinkProfile {
    /// Minimum and maximum latency.
    pub delay: (Duration, Duration),
    /// Bytes per second.
    pub bytes_per_second: u64,
    /// Frames lost, in parts per million.
    pub losses: u64,
    /// Frames that arrive twice, in parts per million.
    pub repeats: u64,
    /// Frames delivered out of order, in parts per million.
    pub overtaken: u64,
    /// Frames that break their connection, in parts per million.
    pub resets: u64,
    /// Frames with one bit of the body flipped, in parts per million. This models faulty memory in
    /// the sender, which only an end-to-end check detects.
    pub garbles: u64,
}

impl Default for LinkProfile {
    fn default() -> Self {
        Self {
            delay: (Duration::from_micros(100), Duration::from_micros(300)),
            bytes_per_second: 1 << 30,
            losses: 0,
            repeats: 0,
            overtaken: 0,
            resets: 0,
            garbles: 0,
        }
    }
}

/// One direction of a connection, for one class.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stream {
    pub(super) from: PeerId,
    pub(super) to: PeerId,
    pub(super) class: Class,
    /// The connection ID. Frames of a closed connection are dropped.
    pub(super) connection: u64,
}

/// The delivery outcome of one frame.
struct Delivery {
    /// The arrival time of each copy. Empty if the frame is lost.
    arrivals: Vec<u64>,
    resets_connection: bool,
}

impl LinkProfile {
    /// Draws the outcome of a frame sent at `now`. `earliest` tracks the latest in-order arrival,
    /// which only a reordered frame ignores.
    fn delivery(&self, rng: &SharedRng, now: u64, earliest: &mut u64) -> Delivery {
        let resets_connection = rng.chance_ppm(self.resets);
        if rng.chance_ppm(self.losses) {
            return Delivery { arrivals: Vec::new(), resets_connection };
        }
        let (min, max) = self.delay;
        let mut at = now + nanos(rng.between(min, max));
        let late = || nanos(rng.between(Duration::ZERO, EXTRA_DELAY_MAX));
        if rng.chance_ppm(self.overtaken) {
            at += late();
        } else {
            at = at.max(*earliest);
            *earliest = at;
        }
        let mut arrivals = vec![at];
        if rng.chance_ppm(self.repeats) {
            arrivals.push(at + late());
        }
        Delivery { arrivals, resets_connection }
    }
}

/// Carries frames from an outbox to the receiver's inbox until the outbox closes.
pub(super) async fn carry(world: World, stream: Stream, mut outbox: mpsc::Receiver<Frame>) {
    let window = Arc::new(Semaphore::new(IN_FLIGHT_FRAMES_MAX));
    let mut earliest = 0;
    while let Some(mut frame) = outbox.recv().await {
        let profile = world.network().profile(stream.from, stream.to);
        if world.network().rng().chance_ppm(profile.garbles) {
            frame.body = flip_bit(&frame.body, world.network().rng());
        }
        let bytes = frame.wire_bytes() as u64;
        let occupied = bytes.saturating_mul(1_000_000_000) / profile.bytes_per_second.max(1);
        let occupied = occupied.max(world.network().transmit(world.clock().nanos(), stream, bytes));
        if occupied > 0 {
            world.clock().sleep(Duration::from_nanos(occupied)).await;
        }
        let Ok(permit) = Arc::clone(&window).acquire_owned().await else { return };
        let now = world.clock().nanos();
        let delivery = profile.delivery(world.network().rng(), now, &mut earliest);
        if delivery.resets_connection {
            world.network().break_connection(&world, stream);
        }
        let permit = Arc::new(permit);
        for at in delivery.arrivals {
            let arrival = arrive(world.clone(), stream, frame.clone(), at, Arc::clone(&permit));
            tokio::spawn(arrival);
        }
    }
}

/// Returns the bytes with one bit flipped.
fn flip_bit(body: &Bytes, rng: &SharedRng) -> Bytes {
    let mut bytes = body.to_vec();
    let at = usize::try_from(rng.below(bytes.len() as u64)).unwrap_or(0);
    if let Some(byte) = bytes.get_mut(at) {
        *byte ^= 1 << rng.below(8);
    }
    bytes.into()
}

/// Delivers a frame at time `at`, waiting if the inbox is full.
async fn arrive(
    world: World,
    stream: Stream,
    frame: Frame,
    at: u64,
    permit: Arc<OwnedSemaphorePermit>,
) {
    world.clock().sleep_until_nanos(at).await;
    let Some(inbox) = world.network().inbox_of(&world, stream) else { return };
    let Ok(slot) = inbox.reserve().await else { return };
    let Stream { from, to, class, .. } = stream;
    world.record(format_args!("frame {from} {to} {}", class.name()), &[&frame.head, &frame.body]);
    slot.send(Inbound { from, frame });
    drop(permit);
}
