//! Loopback benchmarks: throughput and CPU cost per transport, and control latency under bulk load.
//!
//! Run them with `cargo test --release --workspace -- --ignored --nocapture net::bench_test`.

#![expect(clippy::disallowed_methods, reason = "benchmarks use the real clock")]
#![expect(clippy::print_stdout, reason = "benchmarks print their results")]

use std::time::{Duration, Instant};

use node_runtime::env::{Inbound, Net};
use protocol_base::wire::Class;
use tokio::sync::mpsc;

use super::RealNet;
use super::test_peer::{PeerOptions, QUIC, TestPeer, frame, within_deadline};
use super::transport::TransportOptions;

const FRAMES: usize = 2048;
const BODY_BYTES: usize = 1 << 20;

/// Returns this process's CPU time, with a resolution of 10 ms.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    let fields: Vec<_> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
    let ticks: u64 = fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap();
    Duration::from_millis(ticks * 10)
}

async fn measure(name: &str, plan: impl Fn() -> PeerOptions) {
    let mut a = TestPeer::start(plan()).await;
    let mut b = TestPeer::start(plan()).await;
    a.connect_as_member(&mut b).await;
    let start = Instant::now();
    let processor = cpu_time();
    let body = frame("block", BODY_BYTES);
    let to = b.id;
    let sender = async {
        for _ in 0..FRAMES {
            a.send(to, Class::Bulk, body.clone()).await;
        }
    };
    let receiver = async {
        for _ in 0..FRAMES {
            b.receive(Class::Bulk).await;
        }
    };
    within_deadline("the transfer", futures::future::join(sender, receiver)).await;
    let gibibytes = (FRAMES * BODY_BYTES) as f64 / f64::from(1 << 30);
    let wall = start.elapsed();
    let processor = cpu_time().saturating_sub(processor);
    println!(
        "{name:32} {:6.0} MB/s {:6.2} processor seconds per GiB, both ends",
        (FRAMES * BODY_BYTES) as f64 / 1e6 / wall.as_secs_f64(),
        processor.as_secs_f64() / gibibytes,
    );
}

#[test]
#[ignore = "benchmark; takes several seconds"]
fn throughput_and_cpu_per_transport() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        for tls in [false, true] {
            for split_bytes in [16 << 10, 64 << 10, 256 << 10] {
                let stack = TransportOptions { tls, split_bytes };
                let plan = || PeerOptions { stack, ..PeerOptions::default() };
                let name = if tls { "TLS, AES" } else { "Noise" };
                measure(&format!("TCP, {name}, {} KiB", split_bytes >> 10), plan).await;
            }
        }
        measure("QUIC", || PeerOptions { listen: QUIC.to_owned(), ..PeerOptions::default() }).await;
    });
}

const ROUND_TRIPS: usize = 1000;

/// Measures the round-trip time of small control frames. `floods` enables bulk traffic in each
/// direction, and `link` limits the bandwidth in bytes per second.
async fn measure_control_latency(
    name: &str,
    plan: impl Fn() -> PeerOptions,
    floods: [bool; 2],
    link: Option<f64>,
) {
    let mut a = TestPeer::start(plan()).await;
    let mut b = TestPeer::start(plan()).await;
    if let Some(bytes_per_second) = link {
        a.address = a.proxy(bytes_per_second).await.1;
        b.address = b.proxy(bytes_per_second).await.1;
    }
    a.connect_as_member(&mut b).await;
    let wanted = if plan().connections_max < 4 { 1 } else { 2 };
    within_deadline("the connections", async {
        while [&a, &b].iter().any(|peer| peer.net.metrics().connections() != wanted) {
            tokio::task::yield_now().await;
        }
    })
    .await;
    let block = frame("block", BODY_BYTES);
    let a_net = a.net.clone();
    let b_net = b.net.clone();
    let a_id = a.id;
    let b_id = b.id;
    let [mut a_bulk, mut b_bulk] = [a.take(Class::Bulk), b.take(Class::Bulk)];
    let flood = async |net: &RealNet, to, wanted: bool| {
        if wanted {
            loop {
                net.send(to, Class::Bulk, block.clone()).await.unwrap();
            }
        }
    };
    let received = std::cell::Cell::new(0_usize);
    let drain = async |bulk: &mut mpsc::Receiver<Inbound>| {
        while bulk.recv().await.is_some() {
            received.set(received.get() + 1);
        }
    };
    let c_net = a.net.clone();
    let d_net = b.net.clone();
    let round_trips = async {
        let mut times = Vec::with_capacity(ROUND_TRIPS);
        let start = Instant::now();
        for n in 0..ROUND_TRIPS + 200 {
            let begun = Instant::now();
            c_net.send(b_id, Class::Control, frame("urgent", 100)).await.unwrap();
            b.receive(Class::Control).await;
            d_net.send(a_id, Class::Control, frame("answer", 100)).await.unwrap();
            a.receive(Class::Control).await;
            // Skip the warm-up, during which streams are still opening.
            if n >= 200 {
                times.push(begun.elapsed());
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        (times, start.elapsed())
    };
    let (mut times, took) = tokio::select! {
        done = round_trips => done,
        ((), (), (), ()) = async {
            tokio::join!(
                async { flood(&a_net, b_id, floods[0]).await; std::future::pending::<()>().await },
                async { flood(&b_net, a_id, floods[1]).await; std::future::pending::<()>().await },
                drain(&mut a_bulk),
                drain(&mut b_bulk),
            )
        } => unreachable!("the flood never ends"),
    };
    times.sort_unstable();
    let at = |share: usize| times[(times.len() - 1) * share / 1000].as_secs_f64() * 1e3;
    println!(
        "{name:48} p50 {:7.2} ms  p99 {:7.2} ms  p99.9 {:7.2} ms  {:6.0} MB/s of blocks",
        at(500),
        at(990),
        at(999),
        (received.get() * BODY_BYTES) as f64 / 1e6 / took.as_secs_f64(),
    );
}

#[test]
#[ignore = "benchmark; takes several seconds"]
fn control_latency_under_bulk_load() {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        for link in [None, Some(10e6)] {
            let path =
                link.map_or("this machine".to_owned(), |rate| format!("{} MB/s", rate / 1e6));
            for floods in [[false, false], [true, false], [true, true]] {
                // This limit leaves no room for a second connection.
                let one = || PeerOptions { connections_max: 3, ..PeerOptions::default() };
                let blocks = floods.iter().filter(|flood| **flood).count();
                let name = |count: &str| format!("{path}, {count}, blocks {blocks} ways");
                measure_control_latency(&name("one connection"), one, floods, link).await;
                measure_control_latency(
                    &name("two connections"),
                    PeerOptions::default,
                    floods,
                    link,
                )
                .await;
            }
        }
    });
}
