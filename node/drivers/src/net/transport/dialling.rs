//! A transport wrapper that delays or retries dials and chooses their source port.
//!
//! libp2p dials all of a peer's addresses and keeps the first connection, so the delays determine
//! which transport wins.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::{BoxFuture, Either, FutureExt as _};
use libp2p::Multiaddr;
use libp2p::core::transport::{
    DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
};
use tokio::time::Instant;

pub(super) struct DialPolicy<T> {
    pub(super) inner: T,
    pub(super) delay: Duration,
    /// If a dial fails sooner than this, it is retried once when this time has passed.
    pub(super) retry_after: Option<Duration>,
    /// With `Reuse`, a caller can still ask for a new port. AutoNAT does, to avoid open NAT mappings.
    pub(super) port: PortUse,
}

impl<T> Transport for DialPolicy<T>
where
    T: Transport + Unpin,
    T::Dial: Send + 'static,
    T::Output: 'static,
    T::Error: 'static,
{
    type Output = T::Output;
    type Error = T::Error;
    type ListenerUpgrade = T::ListenerUpgrade;
    type Dial = Either<T::Dial, BoxFuture<'static, Result<T::Output, T::Error>>>;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<T::Error>> {
        self.inner.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<T::Error>> {
        let port_use = if self.port == PortUse::New { PortUse::New } else { options.port_use };
        let options = DialOpts { port_use, ..options };
        let dial = self.inner.dial(address.clone(), options)?;
        let Some(retry_after) = self.retry_after else {
            if self.delay.is_zero() {
                return Ok(Either::Left(dial));
            }
            let delay = self.delay;
            let later = async move {
                tokio::time::sleep(delay).await;
                dial.await
            };
            return Ok(Either::Right(later.boxed()));
        };
        // The dial does not start until it is awaited.
        let second = self.inner.dial(address, options)?;
        let begun = Instant::now();
        let twice = async move {
            {
                let outcome = dial.await;
                if outcome.is_ok() || begun.elapsed() >= retry_after {
                    return outcome;
                }
            }
            tokio::time::sleep_until(begun + retry_after).await;
            second.await
        };
        Ok(Either::Right(twice.boxed()))
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<T::ListenerUpgrade, T::Error>> {
        Pin::new(&mut self.inner).poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::pin::Pin;
    use std::task::{Context, Poll};
    use std::time::Duration;

    use futures::future::{Ready, ready};
    use libp2p::Multiaddr;
    use libp2p::core::Endpoint;
    use libp2p::core::transport::{
        DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
    };

    use super::DialPolicy;

    /// Simulates a starting peer, which refuses the first `refuses` connections.
    struct Starting {
        refuses: u32,
        dialled: u32,
    }

    impl Transport for Starting {
        type Output = u32;
        type Error = io::Error;
        type ListenerUpgrade = Ready<io::Result<u32>>;
        type Dial = Ready<io::Result<u32>>;

        fn listen_on(
            &mut self,
            _: ListenerId,
            address: Multiaddr,
        ) -> Result<(), TransportError<io::Error>> {
            Err(TransportError::MultiaddrNotSupported(address))
        }

        fn remove_listener(&mut self, _: ListenerId) -> bool {
            false
        }

        fn dial(
            &mut self,
            _: Multiaddr,
            _: DialOpts,
        ) -> Result<Self::Dial, TransportError<io::Error>> {
            self.dialled += 1;
            let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
            let is_reachable = self.dialled > self.refuses;
            Ok(ready(if is_reachable { Ok(self.dialled) } else { Err(refused()) }))
        }

        fn poll(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
            Poll::Pending
        }
    }

    #[tokio::test(start_paused = true)]
    async fn retries_a_refused_dial_once() {
        for (refuses, expected) in [(0, Some(1)), (1, Some(2)), (2, None)] {
            let inner = Starting { refuses, dialled: 0 };
            let delay = Duration::ZERO;
            let retry_after = Some(Duration::from_millis(200));
            let mut dialling = DialPolicy { inner, delay, retry_after, port: PortUse::New };
            let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
            let dial = dialling.dial(Multiaddr::empty(), options).unwrap();
            assert_eq!(dial.await.ok(), expected);
        }
    }
}
