//! A non-member that knows the cluster ID and a CID, but has no ticket, cannot fetch blocks.
//!
//! The test peer uses libp2p directly, so that it can send requests without waiting to be admitted.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::io::{AsyncReadExt, AsyncWriteExt};
use libp2p::core::muxing::{StreamMuxerBox, StreamMuxerExt, SubstreamBox};
use libp2p::core::transport::{Boxed, DialOpts, PortUse};
use libp2p::core::upgrade::Version;
use libp2p::core::{Endpoint, Transport};
use libp2p::identity::Keypair;
use libp2p::{PeerId, noise, tcp, yamux};
use protocol_base::invite::{JoinOptions, JoinRequest, decode_answer};
use protocol_base::level::FeatureLevel;
use protocol_base::topology::Zone;
use protocol_base::wire::{Class, FrameHeader, Message, Request, protocol_name};
use protocol_base::{Cid, ClusterId, Kind};

use super::super::context::{Ctx, TestCluster};
use super::super::wait::{Stopwatch, TIMEOUT, within};
use crate::content::Content;

/// Block requests to send.
const TRIES: usize = 1000;

/// Join requests to send with made-up tickets.
const GUESSES: usize = 50;

/// Streams per connection.
const STREAMS: usize = 100;

/// The protocol on which new peers present their tickets.
const GUEST: &str = "/shoal/guest/1";

pub(super) async fn run(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let url = cluster.url("a0")?;
    let secret = Content { seed: 5, size: 300_000 };
    let cid = ctx.http.upload(&url, secret).await?.cid;
    let view: protocol_api::Cluster = ctx.http.resource(&url, "cluster").await?;
    let (id, cid): (ClusterId, Cid) = (view.id.parse()?, cid.parse()?);
    let peer = NonMember::new(cluster.node("a0")?.addrs.first().context("no address")?)?;

    let (refusals_before, watch) = (refusals(cluster)?, Stopwatch::start());
    let mut connection = peer.connect().await?;
    let guest = peer.call(&mut connection, GUEST, &[]).await?;
    ensure!(guest.is_negotiated, "the public protocol was not negotiated: {guest:?}");
    let mut responses = 0;
    for number in 0..TRIES {
        if number % STREAMS == 0 {
            connection = peer.connect().await?;
        }
        let class = Class::ALL[number % Class::ALL.len()];
        let (name, asked) = (protocol_name(id, class), request(cid, number)?);
        let response = peer.call(&mut connection, &name, &asked).await?;
        ensure!(!response.is_negotiated, "attempt {number}: {name} was negotiated: {response:?}");
        ensure!(
            response.bytes.is_empty(),
            "attempt {number}: received {} bytes",
            response.bytes.len()
        );
        if number < GUESSES {
            let response = peer.call(&mut connection, GUEST, &guess(id, number)).await?;
            // Rate-limited requests get no response.
            let Some(response) = response.bytes.get(4..) else { continue };
            let refusal = decode_answer(response).err().context("a guessed ticket was accepted")?;
            ensure!(refusal.kind == Kind::Denied, "a guessed ticket: {refusal}");
            responses += 1;
        }
    }
    ensure!(responses > 0, "none of {GUESSES} guessed tickets was answered");
    let lines = refusals(cluster)? - refusals_before;
    let allowed = 1 + watch.elapsed().as_secs() / 60;
    ensure!(lines as u64 <= allowed, "the log names one non-member {lines} times");
    ctx.note(format!(
        "a non-member requested a block {TRIES} times and guessed {GUESSES} tickets, of which {responses} got a response"
    ));
    Ok(())
}

/// Counts the rejected join requests in the daemon's log.
fn refusals(cluster: &TestCluster) -> anyhow::Result<usize> {
    let log = std::fs::read_to_string(&cluster.node("a0")?.log)?;
    Ok(log.lines().filter(|line| line.contains("join request rejected")).count())
}

/// Encodes a block request as a member would.
fn request(cid: Cid, number: usize) -> anyhow::Result<Vec<u8>> {
    let request = Request::GetBlock { cid };
    let id = number as u64 + 1;
    let frame = Message::Request { id, patience: Duration::from_secs(5), request }.encode()?;
    let header = FrameHeader::of(&frame)?.encode();
    Ok([&header[..], &frame.head, &frame.body].concat())
}

/// Encodes a join request with a ticket that was never issued.
fn guess(cluster: ClusterId, number: usize) -> Vec<u8> {
    let mut secret = [7; 32];
    secret[..8].copy_from_slice(&(number as u64).to_be_bytes());
    let request = JoinRequest {
        cluster,
        secret,
        raft_id: 1 + number as u64,
        name: "stranger".to_owned(),
        zone: Zone::default(),
        capacity_bytes: 1 << 30,
        addresses: Vec::new(),
    };
    let bytes = request.encode_with(JoinOptions { level: FeatureLevel::LATEST, rejoin: false });
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    [&length.to_be_bytes()[..], &bytes].concat()
}

/// What the daemon sent on a stream.
#[derive(Debug)]
struct Received {
    /// Whether protocol negotiation succeeded.
    is_negotiated: bool,
    /// The bytes after the negotiation.
    bytes: Vec<u8>,
}

struct NonMember {
    transport: std::cell::RefCell<Boxed<(PeerId, StreamMuxerBox)>>,
    address: libp2p::Multiaddr,
}

impl NonMember {
    fn new(address: &str) -> anyhow::Result<Self> {
        let key = Keypair::generate_ed25519();
        let transport = tcp::tokio::Transport::new(tcp::Config::default())
            .upgrade(Version::V1)
            .authenticate(noise::Config::new(&key)?)
            .multiplex(yamux::Config::default())
            .boxed();
        let bare = address.split("/p2p/").next().unwrap_or_default();
        Ok(Self { transport: transport.into(), address: bare.parse()? })
    }

    async fn connect(&self) -> anyhow::Result<StreamMuxerBox> {
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        let dial = self.transport.borrow_mut().dial(self.address.clone(), options)?;
        Ok(within(TIMEOUT, "a connection", dial).await?.context("no connection")?.1)
    }

    /// Opens a stream, sends the protocol proposal and the request together, and reads to the end.
    async fn call(
        &self,
        connection: &mut StreamMuxerBox,
        name: &str,
        request: &[u8],
    ) -> anyhow::Result<Received> {
        let opened = poll_fn(|cx| connection.poll_outbound_unpin(cx));
        let mut stream: SubstreamBox = within(TIMEOUT, "a stream", opened).await??;
        let expected = [line("/multistream/1.0.0"), line(name)].concat();
        let refused = [line("/multistream/1.0.0"), line("na")].concat();
        let exchange = async {
            stream.write_all(&[&expected, request].concat()).await?;
            stream.close().await?;
            let mut received = Vec::new();
            // A stream reset also ends the response.
            drop(stream.read_to_end(&mut received).await);
            anyhow::Ok(received)
        };
        let received = within(TIMEOUT, "a response", driven(connection, exchange)).await??;
        if let Some(bytes) = received.strip_prefix(expected.as_slice()) {
            return Ok(Received { is_negotiated: true, bytes: bytes.to_vec() });
        }
        let rest = received.strip_prefix(refused.as_slice());
        let rest = rest.with_context(|| format!("neither accepted nor refused: {received:?}"))?;
        Ok(Received { is_negotiated: false, bytes: rest.to_vec() })
    }
}

/// Encodes a multistream-select line.
fn line(text: &str) -> Vec<u8> {
    let length = u8::try_from(text.len() + 1).unwrap_or(u8::MAX);
    [&[length], text.as_bytes(), b"\n"].concat()
}

/// Runs `work` while polling the connection.
async fn driven<T>(connection: &mut StreamMuxerBox, work: impl Future<Output = T>) -> T {
    let mut work = Box::pin(work);
    poll_fn(|cx| {
        // Discard inbound streams and connection events.
        while matches!(connection.poll_inbound_unpin(cx), Poll::Ready(Ok(_))) {}
        drop(connection.poll_unpin(cx));
        work.as_mut().poll(cx)
    })
    .await
}
