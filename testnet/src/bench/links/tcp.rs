//! Measures what one plain TCP connection carries over the shaped links.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use serde::Serialize;

use super::plan::{DISTANT, GATEWAY, Layout};
use crate::chaos::wait::Stopwatch;
use crate::harness::cables::ShapedNetwork;

const HOME_WINDOW: Duration = Duration::from_secs(1);
const DISTANT_WINDOW: Duration = Duration::from_secs(4);
const TIMEOUT: Duration = Duration::from_secs(10);
const PIECE_BYTES: usize = 64 << 10;

/// Payload rates in MB/s.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct TcpRates {
    pub(super) upload: f64,
    pub(super) download: f64,
    /// From the gateway to the distant host, if there is one.
    pub(super) slow_link: Option<f64>,
}

pub(super) fn measure(network: &ShapedNetwork, layout: Layout) -> anyhow::Result<TcpRates> {
    let gateway = network.hosts[GATEWAY];
    let listener = gateway.within(|host| TcpListener::bind((host, 0)))?;
    let address = listener.local_addr()?;
    let connect = || TcpStream::connect_timeout(&address, TIMEOUT);

    let client = connect().context("the client cannot reach the gateway")?;
    let upload = rate(client, listener.accept()?.0, HOME_WINDOW)?;
    let client = connect()?;
    let download = rate(listener.accept()?.0, client, HOME_WINDOW)?;
    let mut slow_link = None;
    if layout == Layout::Sites {
        let distant = network.hosts[DISTANT].within(|_| connect());
        let distant = distant.context("the distant host cannot reach the gateway")?;
        slow_link = Some(rate(listener.accept()?.0, distant, DISTANT_WINDOW)?);
    }
    Ok(TcpRates { upload, download, slow_link })
}

/// Returns the MB/s during `window`, after a warm-up that leaves out slow start.
fn rate(mut sender: TcpStream, mut receiver: TcpStream, window: Duration) -> anyhow::Result<f64> {
    sender.set_write_timeout(Some(TIMEOUT))?;
    receiver.set_read_timeout(Some(TIMEOUT))?;
    thread::scope(|scope| {
        let receiving = scope.spawn(move || {
            receive(&mut receiver, window / 2)?;
            receive(&mut receiver, window)
        });
        // The receiver ends this loop by closing the connection.
        let piece = vec![0; PIECE_BYTES];
        while sender.write_all(&piece).is_ok() {}
        receiving.join().unwrap_or_else(|_| Err(anyhow!("the TCP receiver panicked")))
    })
}

fn receive(receiver: &mut TcpStream, window: Duration) -> anyhow::Result<f64> {
    let mut piece = vec![0; PIECE_BYTES];
    let mut total = 0;
    let watch = Stopwatch::start();
    while watch.elapsed() < window {
        let bytes = receiver.read(&mut piece)?;
        ensure!(bytes > 0, "the TCP sender closed the connection");
        total += bytes;
    }
    Ok(total as f64 / 1e6 / watch.elapsed().as_secs_f64())
}
