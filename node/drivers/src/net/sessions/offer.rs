//! A cluster's stream protocol names, and the libp2p upgrade that negotiates one of them.
//!
//! The upgrade exchanges no data beyond the name.

use std::convert::Infallible;
use std::future::{Ready, ready};

use libp2p::core::upgrade::{InboundUpgrade, OutboundUpgrade, UpgradeInfo};
use libp2p::{Stream, StreamProtocol};
use protocol_base::ClusterId;
use protocol_base::wire::{Class, protocol_name};

/// The protocol name of one traffic class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::net) struct ClassName {
    class: Class,
    name: StreamProtocol,
}

impl AsRef<str> for ClassName {
    fn as_ref(&self) -> &str {
        self.name.as_ref()
    }
}

/// The protocol names of all traffic classes in one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::net) struct Protocols([ClassName; Class::ALL.len()]);

impl Protocols {
    pub(super) fn of(cluster: ClusterId) -> Self {
        Self(Class::ALL.map(|class| {
            let name = StreamProtocol::try_from_owned(protocol_name(cluster, class))
                .expect("a protocol name begins with a slash");
            ClassName { class, name }
        }))
    }

    /// Returns the upgrade that accepts a stream of any class.
    pub(super) fn any(&self) -> Offer {
        Offer(self.0.to_vec())
    }

    /// Returns the upgrade that opens a stream of one class.
    pub(super) fn only(&self, class: Class) -> Offer {
        Offer(self.0.iter().filter(|own| own.class == class).cloned().collect())
    }
}

/// An upgrade that negotiates one of the listed classes. An empty list rejects every stream.
#[derive(Clone, Debug, Default)]
pub(in crate::net) struct Offer(Vec<ClassName>);

impl UpgradeInfo for Offer {
    type Info = ClassName;
    type InfoIter = std::vec::IntoIter<ClassName>;

    fn protocol_info(&self) -> Self::InfoIter {
        self.0.clone().into_iter()
    }
}

impl InboundUpgrade<Stream> for Offer {
    type Output = (Class, Stream);
    type Error = Infallible;
    type Future = Ready<Result<Self::Output, Infallible>>;

    fn upgrade_inbound(self, stream: Stream, name: ClassName) -> Self::Future {
        ready(Ok((name.class, stream)))
    }
}

impl OutboundUpgrade<Stream> for Offer {
    type Output = (Class, Stream);
    type Error = Infallible;
    type Future = Ready<Result<Self::Output, Infallible>>;

    fn upgrade_outbound(self, stream: Stream, name: ClassName) -> Self::Future {
        ready(Ok((name.class, stream)))
    }
}
