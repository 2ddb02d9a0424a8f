//! The per-connection handler that negotiates session streams and passes them to the behaviour.
//!
//! It offers the protocols that the behaviour last set, which may change during a negotiation. It
//! does not retry, because only the behaviour knows the peer's other connections. The event queue
//! stays short: libp2p polls a handler before negotiating another stream, and stops polling a
//! connection whose events are not consumed.

use std::collections::VecDeque;
use std::task::{Context, Poll};

use libp2p::Stream;
use libp2p::swarm::handler::{
    ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound,
};
use libp2p::swarm::{
    ConnectionHandler, ConnectionHandlerEvent, StreamUpgradeError, SubstreamProtocol,
};
use protocol_base::wire::Class;

use super::offer::{Offer, Protocols};

/// A command from the behaviour.
#[derive(Clone, Debug)]
pub(in crate::net) enum HandlerCommand {
    /// Sets the protocols to offer, if any.
    Offer(Option<Protocols>),
    /// Opens a stream of this class.
    Open(Class),
}

/// An event for the behaviour.
#[derive(Debug)]
pub(in crate::net) enum HandlerEvent {
    /// A requested outbound stream is open.
    Opened(Class, Stream),
    /// The remote opened a stream.
    Accepted(Class, Stream),
    /// The remote does not offer the protocol to this peer.
    Refused,
    /// The stream could not be opened for another reason.
    Failed,
}

#[derive(Debug)]
pub(in crate::net) struct SessionHandler {
    protocols: Option<Protocols>,
    to_open: VecDeque<Class>,
    events: VecDeque<HandlerEvent>,
}

impl SessionHandler {
    pub(super) fn new(protocols: Option<Protocols>) -> Self {
        Self { protocols, to_open: VecDeque::new(), events: VecDeque::new() }
    }
}

impl ConnectionHandler for SessionHandler {
    type FromBehaviour = HandlerCommand;
    type ToBehaviour = HandlerEvent;
    type InboundProtocol = Offer;
    type OutboundProtocol = Offer;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = Class;

    fn listen_protocol(&self) -> SubstreamProtocol<Offer> {
        SubstreamProtocol::new(self.protocols.as_ref().map(Protocols::any).unwrap_or_default(), ())
    }

    fn poll(
        &mut self,
        _: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Offer, Class, HandlerEvent>> {
        // No waker is needed, because libp2p polls the handler after every call that fills a queue.
        if let Some(event) = self.events.pop_front() {
            return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(event));
        }
        if let Some(protocols) = &self.protocols
            && let Some(class) = self.to_open.pop_front()
        {
            let protocol = SubstreamProtocol::new(protocols.only(class), class);
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
        }
        Poll::Pending
    }

    fn on_behaviour_event(&mut self, order: HandlerCommand) {
        match order {
            HandlerCommand::Offer(protocols) => {
                self.protocols = protocols;
                self.to_open.clear();
            }
            // Coalesce duplicate requests.
            HandlerCommand::Open(class) if self.to_open.contains(&class) => {}
            HandlerCommand::Open(class) => self.to_open.push_back(class),
        }
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Offer, Offer, (), Class>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound {
                protocol: (class, stream),
                info: (),
            }) => self.events.push_back(HandlerEvent::Accepted(class, stream)),
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound {
                protocol: (class, stream),
                info: _,
            }) => self.events.push_back(HandlerEvent::Opened(class, stream)),
            ConnectionEvent::DialUpgradeError(DialUpgradeError { info: _, error }) => {
                self.events.push_back(match error {
                    StreamUpgradeError::NegotiationFailed => HandlerEvent::Refused,
                    StreamUpgradeError::Timeout
                    | StreamUpgradeError::Io(_)
                    | StreamUpgradeError::Apply(_) => HandlerEvent::Failed,
                });
            }
            // Identify tracks addresses and remote protocols. The remote handles its own failed
            // negotiations.
            ConnectionEvent::AddressChange(_)
            | ConnectionEvent::ListenUpgradeError(_)
            | ConnectionEvent::LocalProtocolsChange(_)
            | ConnectionEvent::RemoteProtocolsChange(_)
            | _ => {}
        }
    }
}
