//! Tests the join protocol and its limits on loopback.
#![expect(clippy::disallowed_methods, reason = "driver tests spawn their own tasks")]

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::{GuestProtocol, Net, NetError};
use protocol_base::limits::{JOIN_REQUEST_BYTES_MAX, JOIN_RESPONSE_BYTES_MAX};
use protocol_base::wire::Class;

use super::test_peer::{PeerOptions, QUIC, TCP, TestPeer, frame, within_deadline};

/// Responds to each request with as many bytes as its text specifies. Returns the request counter.
fn serve(host: &TestPeer) -> Arc<AtomicUsize> {
    let mut guests = host.net.take_guests(GuestProtocol::Join).unwrap();
    assert!(host.net.take_guests(GuestProtocol::Join).is_none());
    let served = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&served);
    tokio::spawn(async move {
        while let Some(guest) = guests.recv().await {
            count.fetch_add(1, Ordering::Relaxed);
            let text = String::from_utf8_lossy(&guest.payload);
            if let Ok(length) = text.trim().parse() {
                let _closed = guest.reply.send(Bytes::from(vec![5; length])).is_err();
            }
        }
    });
    served
}

async fn request(guest: &TestPeer, addresses: Vec<String>, payload: &[u8]) -> Option<Bytes> {
    let served = guest.net.ask_guest(
        GuestProtocol::Join,
        addresses.clone(),
        Bytes::copy_from_slice(payload),
    );
    match within_deadline("an answer", served).await {
        Ok((_, answer)) => Some(answer),
        Err(error) => {
            assert_eq!(error, NetError::Unanswered { addresses: addresses.len() });
            None
        }
    }
}

#[tokio::test]
async fn request_reaches_the_peer_named_in_the_address() {
    for listen in [TCP, QUIC] {
        let host =
            TestPeer::start(PeerOptions { listen: listen.to_owned(), ..PeerOptions::default() })
                .await;
        let other =
            TestPeer::start(PeerOptions { listen: listen.to_owned(), ..PeerOptions::default() })
                .await;
        let guest = TestPeer::start(PeerOptions::default()).await;
        serve(&host);
        let addresses = vec![
            "nonsense".to_owned(),
            host.address.clone(),
            format!("/ip4/127.0.0.1/tcp/1/p2p/{}", host.id),
            // A different peer listens at this address.
            format!("{}/p2p/{}", other.address, host.id),
            host.named_address(),
        ];
        let served =
            guest.net.ask_guest(GuestProtocol::Join, addresses.clone(), Bytes::from_static(b"3"));
        let answer = within_deadline("an answer", served).await;
        assert_eq!(answer, Ok((host.id, Bytes::from_static(&[5; 3]))));
        // The request did not make either peer a member.
        for class in Class::ALL {
            assert!(guest.net.send(host.id, class, frame("hello", 0)).await.is_err());
        }
        assert_eq!(request(&guest, addresses[..2].to_vec(), b"3").await, None);
        assert_eq!(request(&guest, Vec::new(), b"3").await, None);
        let own = vec![guest.named_address()];
        assert_eq!(request(&guest, own, b"3").await, None);
    }
}

#[tokio::test]
async fn enforces_message_size_limits() {
    let host = TestPeer::start(PeerOptions::default()).await;
    let guest = TestPeer::start(PeerOptions::default()).await;
    let served = serve(&host);
    let address = vec![host.named_address()];
    for length in [0, 1, JOIN_RESPONSE_BYTES_MAX] {
        let mut payload = length.to_string().into_bytes();
        payload.resize(JOIN_REQUEST_BYTES_MAX, b' ');
        let answer = request(&guest, address.clone(), &payload).await.unwrap();
        assert_eq!(answer, vec![5; length]);
    }
    let too_much = (JOIN_RESPONSE_BYTES_MAX + 1).to_string();
    assert_eq!(request(&guest, address.clone(), too_much.as_bytes()).await, None);
    assert_eq!(request(&guest, address.clone(), b"no number").await, None);
    let before = served.load(Ordering::Relaxed);
    assert_eq!(request(&guest, address, &[b' '; JOIN_REQUEST_BYTES_MAX + 1]).await, None);
    assert_eq!(served.load(Ordering::Relaxed), before);
}

#[tokio::test]
async fn flooding_guest_is_limited_without_affecting_others() {
    let host = TestPeer::start(PeerOptions::default()).await;
    let hostile = TestPeer::start(PeerOptions::default()).await;
    let served = serve(&host);
    let mut attack: FuturesUnordered<_> = (0..1000)
        .map(|_| {
            hostile.net.ask_guest(
                GuestProtocol::Join,
                vec![host.named_address()],
                Bytes::from_static(b"1"),
            )
        })
        .collect();
    let mut responses = 0;
    let attack = async {
        while let Some(answer) = attack.next().await {
            responses += usize::from(answer.is_ok());
        }
    };
    within_deadline("the end of the attack", attack).await;
    let taken = served.load(Ordering::Relaxed);
    assert!((1..100).contains(&taken), "{taken} requests were admitted");
    assert!(responses <= taken);
    let guest = TestPeer::start(PeerOptions::default()).await;
    assert_eq!(request(&guest, vec![host.named_address()], b"2").await, Some(vec![5; 2].into()));
}

#[tokio::test]
async fn requests_fail_without_a_service() {
    let host = TestPeer::start(PeerOptions::default()).await;
    drop(host.net.take_guests(GuestProtocol::Join));
    let guest = TestPeer::start(PeerOptions::default()).await;
    assert_eq!(request(&guest, vec![host.named_address()], b"1").await, None);
}
