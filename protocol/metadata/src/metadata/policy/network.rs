//! IP networks in CIDR notation.

use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

/// A range of IP addresses. A single address is a network of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    address: IpAddr,
    prefix_bits: u8,
}

/// The text is not a [`Network`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not an IP address or a network, such as 192.168.1.0/24")]
pub struct InvalidNetwork(String);

impl Network {
    /// Returns whether it includes an address. An IPv4 address in IPv6 form counts as IPv4.
    #[must_use]
    pub fn contains(self, address: IpAddr) -> bool {
        let shared_bits = match (self.address, address.to_canonical()) {
            (IpAddr::V4(one), IpAddr::V4(other)) => {
                (one.to_bits() ^ other.to_bits()).leading_zeros()
            }
            (IpAddr::V6(one), IpAddr::V6(other)) => {
                (one.to_bits() ^ other.to_bits()).leading_zeros()
            }
            _ => return false,
        };
        shared_bits >= self.prefix_bits.into()
    }

    /// Returns whether the network is so large that access from it counts as public. The bounds are those of S3.
    pub(super) const fn is_broad(self) -> bool {
        self.prefix_bits < if self.address.is_ipv4() { 8 } else { 32 }
    }
}

impl FromStr for Network {
    type Err = InvalidNetwork;

    fn from_str(text: &str) -> Result<Self, InvalidNetwork> {
        let parse = || {
            let (address, bits) = text.split_once('/').unzip();
            let address: IpAddr = address.unwrap_or(text).parse().ok()?;
            let most = if address.is_ipv4() { 32 } else { 128 };
            let prefix_bits = bits.map_or(Some(most), |bits| bits.parse().ok())?;
            // No client has an IPv4 address in IPv6 form.
            (prefix_bits <= most && address == address.to_canonical())
                .then_some(Self { address, prefix_bits })
        };
        parse().ok_or_else(|| InvalidNetwork(text.to_owned()))
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix_bits)
    }
}
