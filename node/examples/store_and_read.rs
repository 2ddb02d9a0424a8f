//! Starts a cluster of one peer in a temporary directory, stores a file and reads it back.
//!
//! Run it with `cargo run -p node --example store_and_read`. It uses only the facades, `node` and
//! `protocol`, whose items stay compatible.
#![expect(clippy::print_stdout, reason = "the example prints what it has read")]

use anyhow::Context;
use bytes::Bytes;
use node::api::token;
use node::disk::RealDisk;
use node::env::real::{RealEnv, fill};
use node::meta::Freshness;
use node::net::{NetSettings, RealNet, identity};
use node::objects::{Change, Description};
use node::store::StoreSettings;
use node::{Founding, Node, NodeSettings, Root, StartMode, UploadOptions};
use protocol::dag::ByteRange;
use protocol::metadata::{Actor, ObjectName, Precondition, RequestId, query};
use protocol::topology::ReplicaCount;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    // A peer reaches the clock, the network and the disk only through its `Env`.
    let directory = tempfile::tempdir()?;
    let disk = RealDisk::open(directory.path())?;
    let net = RealNet::start(&net_settings())?;
    let task_panicked = CancellationToken::new();
    let env = RealEnv::new(Handle::current(), net.clone(), disk.clone(), task_panicked);
    let node = Box::pin(Node::start(env, node_settings()?)).await?;

    let name = ObjectName { bucket: "notes".parse()?, key: "hello.txt".parse()? };
    Box::pin(store(&node, name.clone(), Bytes::from("Hello, Shoal"))).await?;
    let content = Box::pin(read(&node, name)).await?;
    println!("{}", String::from_utf8(content)?);

    node.stop().await;
    net.stop().await;
    disk.close().await;
    Ok(())
}

/// Stores the blocks of a file, and then commits its name. The first write creates the bucket.
async fn store(node: &Node<RealEnv>, name: ObjectName, content: Bytes) -> anyhow::Result<()> {
    // A retry with the same random id would take effect only once.
    let mut request = RequestId([0; 16]);
    fill(&mut request.0);
    let actor = Actor::User("admin".parse()?);
    let change = Change { actor, request, name, precondition: Precondition::default() };
    let body = futures::stream::iter([Ok(content)]);
    node.put_object(change, Description::default(), body, UploadOptions::default()).await?;
    Ok(())
}

/// Looks up a name in the metadata, and then downloads the content that its CID identifies.
async fn read(node: &Node<RealEnv>, name: ObjectName) -> anyhow::Result<Vec<u8>> {
    let version = node
        .meta()
        .read(Freshness::Latest, move |source| query::object(source, &name.bucket, &name.key))
        .await?;
    let content = version.and_then(|version| version.content).context("no such file")?;
    let mut download = node.download(Root::Named(content.root), ByteRange::default()).await?;
    let mut bytes = Vec::new();
    while let Some(piece) = download.next().await {
        bytes.extend_from_slice(&piece?);
    }
    Ok(bytes)
}

/// Listens on loopback and looks for no other peer. A peer that restarts must keep its key.
fn net_settings() -> NetSettings {
    NetSettings {
        key: identity::generate(),
        listen: vec!["/ip4/127.0.0.1/tcp/0".to_owned()],
        bootstrap: Vec::new(),
        mdns: false,
        guest_rate: 1 << 20,
        connections_max: 64,
        memory_bytes_max: 1 << 30,
        agent_version: "example".to_owned(),
    }
}

/// Creates a cluster that keeps one copy of each block, and has no search index or federation.
fn node_settings() -> anyhow::Result<NodeSettings> {
    Ok(NodeSettings {
        entry: StartMode::Found(Founding {
            cluster_name: "example".parse()?,
            admin_token_hash: token::hash_of(&token::new_token()),
            replicas: ReplicaCount::MIN,
            grace_ms: 60_000,
        }),
        name: "first".parse()?,
        store: StoreSettings::with_capacity(1 << 30),
        cache_bytes: 16 << 20,
        index: None,
        federation: None,
        zone: Default::default(),
        heal: Default::default(),
        work: Default::default(),
        scrub: Default::default(),
        spread: Default::default(),
        placements: Default::default(),
        planted: Default::default(),
        meta: Default::default(),
    })
}
