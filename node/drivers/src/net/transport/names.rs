//! A transport wrapper that dials host names through the [`resolver`].
//!
//! libp2p's own DNS transport reads the system's configuration only when it is created. It remains
//! for `/dnsaddr`, which needs TXT records, and is recreated for each such dial.

use std::io;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};

use futures::future::{BoxFuture, FutureExt as _, TryFutureExt as _, select_ok};
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{
    Boxed, DialOpts, ListenerId, Transport, TransportError, TransportEvent,
};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, dns};
use lru::LruCache;
use parking_lot::Mutex;

use crate::net::addresses::without_peer;
use crate::net::resolver;

type Output = (PeerId, StreamMuxerBox);
type Dial = BoxFuture<'static, io::Result<Output>>;

/// Addresses of each IP version that one dial tries at once.
const ADDRESSES_MAX: usize = 4;

const REACHED_MAX: NonZeroUsize = NonZeroUsize::new(1_024).expect("1,024 is not zero");

/// The IP address at which each named address last connected. libp2p records only the name.
static REACHED: LazyLock<Mutex<LruCache<Multiaddr, IpAddr>>> =
    LazyLock::new(|| Mutex::new(LruCache::new(REACHED_MAX)));

/// Returns the address of a connection with its IP address in place of a name, if that is known.
pub(in crate::net) fn numeric(address: &Multiaddr) -> Option<Multiaddr> {
    if !is_named(address) {
        return Some(address.clone());
    }
    let ip = *REACHED.lock().get(&without_peer(address.clone()))?;
    address.replace(0, |_| Some(ip.into()))
}

pub(in crate::net) fn is_named(address: &Multiaddr) -> bool {
    matches!(address.iter().next(), Some(Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)))
}

/// Clones share the inner transport, so that a dial can start after its lookup.
#[derive(Clone)]
pub(super) struct WithNames(Arc<Mutex<Boxed<Output>>>);

impl WithNames {
    pub(super) fn new(inner: Boxed<Output>) -> Self {
        Self(Arc::new(Mutex::new(inner)))
    }

    async fn dial_name(self, address: Multiaddr, options: DialOpts) -> io::Result<Output> {
        let host = address.iter().next();
        let Some(Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name)) = &host else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        let found = resolver::addresses_of(name).await;
        let (mut v4, mut v6): (Vec<_>, Vec<_>) = found.into_iter().partition(IpAddr::is_ipv4);
        v4.truncate(if matches!(host, Some(Protocol::Dns6(_))) { 0 } else { ADDRESSES_MAX });
        v6.truncate(if matches!(host, Some(Protocol::Dns4(_))) { 0 } else { ADDRESSES_MAX });
        let dial = |ip: IpAddr| {
            let dial =
                self.0.lock().dial(address.replace(0, |_| Some(ip.into()))?, options).ok()?;
            Some(dial.map_ok(move |output| (ip, output)))
        };
        let dials: Vec<_> = v6.into_iter().chain(v4).filter_map(dial).collect();
        if dials.is_empty() {
            return Err(io::Error::other(format!("cannot find an address of {name}")));
        }
        let ((ip, output), _) = select_ok(dials).await?;
        REACHED.lock().put(without_peer(address.clone()), ip);
        Ok(output)
    }
}

impl Transport for WithNames {
    type Output = Output;
    type Error = io::Error;
    type ListenerUpgrade = <Boxed<Output> as Transport>::ListenerUpgrade;
    type Dial = Dial;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        self.0.lock().listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.0.lock().remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Dial, TransportError<io::Error>> {
        if is_named(&address) {
            return Ok(self.clone().dial_name(address, options).boxed());
        }
        if !matches!(address.iter().next(), Some(Protocol::Dnsaddr(_))) {
            return self.0.lock().dial(address, options);
        }
        let mut records = dns::tokio::Transport::system(self.clone())
            .map_err(|error| TransportError::Other(io::Error::other(error)))?;
        let dial = records.dial(address, options).map_err(|error| error.map(io::Error::other))?;
        Ok(dial.map_err(io::Error::other).boxed())
    }

    fn poll(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut *self.0.lock()).poll(cx)
    }
}
