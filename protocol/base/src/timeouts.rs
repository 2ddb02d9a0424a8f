//! The cluster's timeout preset, and deadlines that grow with the size of a transfer.
//!
//! Timeout constants elsewhere are written for a LAN. A preset multiplies all of them by one
//! factor, so the relations between them hold under every preset.

use core::fmt;
use core::str::FromStr;
use core::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::limits::BLOCK_REQUEST_TIMEOUT;

/// The slowest rate that a deadline allows for, in bytes per second: a quarter of a 2 Mbit/s link.
const RATE_MIN: u64 = 64 << 10;

/// The longest that a block request may wait behind others on a slow link.
pub const QUEUED_REQUEST_TIMEOUT: Duration = Duration::from_secs(600);

/// The longest round trip between members that [`TimeoutPreset::Lan`] is meant for. Beyond it, a
/// forwarded request has little time left for queueing.
pub const LAN_ROUND_TRIP_MAX: Duration = Duration::from_millis(100);

/// The kind of network that a cluster's timeouts are set for. Variants are only appended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum TimeoutPreset {
    /// Fast links within one site.
    #[default]
    Lan,
    /// Slow or distant links. Timeouts are three times as long.
    Wan,
}

impl TimeoutPreset {
    /// Returns how many times longer timeouts are than on a LAN.
    #[must_use]
    pub const fn factor(self) -> u32 {
        match self {
            Self::Lan => 1,
            Self::Wan => 3,
        }
    }

    /// Converts a LAN timeout to this preset.
    #[must_use]
    pub const fn scale(self, timeout: Duration) -> Duration {
        timeout.saturating_mul(self.factor())
    }

    /// Returns how long a transfer waits for one block before it turns to another replica.
    #[must_use]
    pub const fn block_timeout(self) -> Duration {
        match self {
            Self::Lan => BLOCK_REQUEST_TIMEOUT,
            // The request itself fails sooner if the peer stops responding.
            Self::Wan => QUEUED_REQUEST_TIMEOUT,
        }
    }
}

impl fmt::Display for TimeoutPreset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lan => "lan",
            Self::Wan => "wan",
        })
    }
}

/// The text names no [`TimeoutPreset`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected lan or wan")]
pub struct UnknownPreset;

impl FromStr for TimeoutPreset {
    type Err = UnknownPreset;

    fn from_str(text: &str) -> Result<Self, UnknownPreset> {
        match text.trim().to_ascii_lowercase().as_str() {
            "lan" => Ok(Self::Lan),
            "wan" => Ok(Self::Wan),
            _ => Err(UnknownPreset),
        }
    }
}

/// Returns the time to add to a deadline for sending `bytes` over a slow link.
#[must_use]
pub const fn transfer_time(bytes: u64) -> Duration {
    Duration::from_millis(bytes.saturating_mul(1_000) / RATE_MIN)
}

#[cfg(test)]
mod tests {
    use super::{TimeoutPreset, UnknownPreset};

    #[test]
    fn presets_keep_their_names_and_encodings() {
        for (preset, name, byte) in [(TimeoutPreset::Lan, "lan", 0), (TimeoutPreset::Wan, "wan", 1)]
        {
            assert_eq!(preset.to_string(), name);
            assert_eq!(name.to_uppercase().parse(), Ok(preset));
            assert_eq!(postcard::to_stdvec(&preset).unwrap(), [byte]);
        }
        assert_eq!("slow".parse::<TimeoutPreset>(), Err(UnknownPreset));
    }
}
