//! The files and peer messages that are most expensive to decode: each has as many of its smallest
//! items as its size limit allows. Formats of a fixed size, such as record headers, are left out.

use std::hint::black_box;

use anyhow::Context;
use bytes::Bytes;
use protocol_base::car::{self, CarDecoder};
use protocol_base::dag::pb::{Link, Node};
use protocol_base::dag::{ByteRange, Reader, directory};
use protocol_base::erasure::{Coding, Fragment, Point, decodings};
use protocol_base::format::{self, Blob};
use protocol_base::invite::{self, Ticket};
use protocol_base::limits::{BLOCK_BYTES_MAX, SUMMARY_NAMES_MAX};
use protocol_base::wire::{Frame, Message};
use protocol_base::{Cid, Codec, PeerId, Prng, compression, log_end};
use protocol_federation::catalog::OverlayResponse;
use protocol_federation::search::{Summary, SummaryBuilder};
use protocol_metadata::metadata::s3::{Manifest, PartSummary};
use protocol_metadata::raft::{self, RaftRequest};

use super::WorstCase;

const BLOCK_BYTES: usize = BLOCK_BYTES_MAX as usize;

pub(super) async fn run() -> anyhow::Result<Vec<WorstCase>> {
    Ok([messages().await?, content().await?, stored_data().await?].concat())
}

/// Measures `decode`, which returns whether it accepted its input.
async fn case(input: &'static str, decode: impl Fn() -> bool) -> anyhow::Result<WorstCase> {
    let outcome = async || Ok(if black_box(decode()) { "accepted" } else { "refused" }.to_owned());
    WorstCase::measure(input, std::process::id(), outcome).await
}

async fn messages() -> anyhow::Result<Vec<WorstCase>> {
    let empty = Blob(Bytes::new());
    let entries = vec![(empty.clone(), empty.clone()); BLOCK_BYTES / 2 - 32];
    let page = raft::encode("a page", &RaftRequest::Page { transfer: 1, number: 1, entries })?;
    let heads =
        format::encode("heads", &OverlayResponse::Heads(vec![empty; BLOCK_BYTES]), usize::MAX)?;
    // Each pair of bytes is an empty protobuf field.
    let frame = Frame { head: [0x12, 0].repeat(32_767).into(), body: Bytes::new() };
    // The first variant of the response, without a cluster name, and one peer with empty addresses.
    let welcome = (0_u8, "", vec![([0_u8; 32], vec![""; (1 << 20) - 64])]);
    let welcome = format::encode("a welcome", &welcome, usize::MAX)?;
    let ticket = format!("shoal1{}", "z".repeat(4096));
    let summary = largest_summary()?;
    Ok(vec![
        case("Raft snapshot page", || raft::decode::<RaftRequest>("a page", &page).is_ok()).await?,
        case("Catalog response", || OverlayResponse::decode(&heads).is_ok()).await?,
        case("Peer message", || Message::decode(&frame).is_ok()).await?,
        case("Join response", || invite::decode_answer(&welcome).is_ok()).await?,
        case("Join ticket", || Ticket::from_text(&ticket).is_ok()).await?,
        case("Catalog summary, 4 million names", || Summary::decode(summary.clone()).is_ok())
            .await?,
    ])
}

/// Returns a summary of the most names, in which no word repeats.
fn largest_summary() -> anyhow::Result<Bytes> {
    let mut prng = Prng::new(1);
    let mut builder = SummaryBuilder::default();
    for _ in 0..SUMMARY_NAMES_MAX {
        builder.add([prng.next_u64().to_string()], []);
    }
    Ok(builder.encode()?)
}

async fn content() -> anyhow::Result<Vec<WorstCase>> {
    let cid = Cid::of(Codec::Raw, b"");
    let link = |number: u32| Link { cid, name: number.to_string().into(), dag_bytes: 0 };
    // In UnixFS data, field 1 is the kind of node and field 4 is the size of a child.
    let listing =
        Node { links: (0..42_000).map(link).collect(), data: Some(vec![8, 1].into()) }.encode();
    let sizes = [vec![8, 2], [0x20, 1].repeat(BLOCK_BYTES / 2 - 8)].concat();
    let file = Node { links: Vec::new(), data: Some(sizes.into()) }.encode();
    let root = Cid::of(Codec::DagPb, &file);
    let read_file =
        || Reader::new(root, ByteRange { start: 0, end: None }).supply(root, file.clone()).is_ok();
    let archive = [
        car::header(&[cid.into(); 1500]).to_vec(),
        car::block_prefix(cid.into(), 0).repeat(56_000),
    ]
    .concat();
    let read_archive = || {
        let mut decoder = CarDecoder::default();
        decoder.push(&archive);
        while let Ok(Some(_)) = decoder.next_item() {}
        decoder.finish().is_ok()
    };
    let manifest = Manifest(vec![PartSummary { size: 1, checksum: None }; 10_000]).encode()?;
    Ok(vec![
        case("Directory block", || directory::parse_node(&listing).is_ok()).await?,
        case("File node", read_file).await?,
        case("CAR, 2 MiB of empty blocks", read_archive).await?,
        case("Part list", || Manifest::decode(&manifest).is_ok()).await?,
    ])
}

async fn stored_data() -> anyhow::Result<Vec<WorstCase>> {
    let mut prng = Prng::new(1);
    let block: Vec<u8> = (0..BLOCK_BYTES).map(|_| prng.next_u64().to_le_bytes()[0] % 4).collect();
    let frame = compression::compress(&block).context("the block does not compress")?;
    let cid = Cid::of(Codec::Raw, &block);
    let coding = Coding::new(4, 4).context("4+4 is not a coding")?;
    let derive = |peer| {
        Fragment::derive(&cid, &block, coding, Point::of(PeerId::from_public_key([peer; 32])))
    };
    let fragments: Vec<_> = (0..8).filter_map(derive).collect();
    // Every offset looks like the start of a record, so the search for one computes each checksum.
    let log = vec![4; 32 << 10];
    Ok(vec![
        case("Compressed block", || compression::decompress(&frame, BLOCK_BYTES_MAX).is_some())
            .await?,
        case("Fragments, 35 subsets of 4+4", || decodings(&fragments).count() == 35).await?,
        case("Corrupt log, per 32 KiB block", || log_end::log_end(&log) == log_end::LogEnd::Torn)
            .await?,
    ])
}
