//! Slow and greedy visitors keep their transfers, and leave room for others.

use std::time::Duration;

use node_api::http::{ServerOptions, serve};
use reqwest::{Client, RequestBuilder};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_util::sync::CancellationToken;

use super::daemon::{Daemon, Expect, share};

fn client_at(address: &str) -> Client {
    Client::builder().no_proxy().local_address(address.parse().ok()).build().unwrap()
}

/// Starts uploads that never send their bodies, until one is refused.
async fn occupy(daemon: &Daemon, drop_box: &str) -> Vec<TcpStream> {
    let address = daemon.address("daemon started", "http").await;
    let head = format!(
        "PUT {drop_box}/a HTTP/1.1\r\nhost: h\r\ncontent-length: 9\r\nexpect: 100-continue\r\n\r\n"
    );
    let mut uploads = Vec::new();
    while daemon.guest(&format!("HEAD {drop_box}")).send().await.unwrap().status() == 200 {
        let mut upload = TcpStream::connect(&address).await.unwrap();
        upload.write_all(head.as_bytes()).await.unwrap();
        // The peer asks for the body once the upload has its slot.
        upload.read_u8().await.unwrap();
        uploads.push(upload);
    }
    uploads
}

#[tokio::test]
async fn stalled_uploads_leave_slots_for_other_links_and_addresses() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/page?public", "text").await;
    let drop_box = |key| share(&daemon, json!({ "bucket": "box", "key": key, "upload": {} }));
    let first = drop_box("first/").await;
    let mut uploads = occupy(&daemon, &first).await;
    assert_eq!(uploads.len(), 32);
    daemon.guest("GET /public/box/page").expect(200).await;

    uploads.extend(occupy(&daemon, &drop_box("second/").await).await);
    daemon.guest("GET /public/box/page").expect(429).await;
    let upload = daemon.guest(&format!("PUT {first}/b")).body("b").build().unwrap();
    RequestBuilder::from_parts(client_at("127.0.0.2"), upload).expect(204).await;
}

#[tokio::test]
async fn one_address_cannot_take_every_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let options = ServerOptions { connections_max: 8, ..ServerOptions::default() };
    let router = axum::Router::new().fallback(async || "served");
    tokio::spawn(serve(listener, router, options, CancellationToken::new()));
    let mut idle = Vec::new();
    for _ in 0..8 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
        idle.push(socket.connect(address).await.unwrap());
    }
    client_at("127.0.0.2").get(format!("http://{address}")).expect(503).await;
    client_at("127.0.0.3").get(format!("http://{address}")).expect(200).await;
}

#[tokio::test]
#[ignore = "takes a minute"]
async fn full_only_an_archive_that_is_read_slowly_arrives_whole() {
    const FILE_BYTES: usize = 24 << 20;
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/a", &"a".repeat(FILE_BYTES)).await;
    let link = share(&daemon, json!({ "bucket": "box", "key": "" })).await;
    let address = daemon.address("daemon started", "http").await;
    let mut download = TcpStream::connect(address).await.unwrap();
    let head = format!("GET {link}?download HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n");
    download.write_all(head.as_bytes()).await.unwrap();
    let mut received = vec![0; 45 * 20_000];
    for part in received.chunks_mut(20_000) {
        download.read_exact(part).await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    download.read_to_end(&mut received).await.unwrap();
    assert!(received.len() > FILE_BYTES, "it ended after {} bytes", received.len());
}
