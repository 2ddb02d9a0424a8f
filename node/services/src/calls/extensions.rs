//! The requests that are [`Extension`]s. Kinds 132 and 133 are retired, and 142 is about followed folders.

use bytes::Bytes;
use protocol_api::PeerReport;
use protocol_base::format::FormatError;
use protocol_base::wire::Extension;
use protocol_base::{Cid, PeerId, index};
use protocol_blocks::repair::Extent;
use protocol_federation::catalog::{CopyRequest, OverlayResponse};
use protocol_federation::text::{TextCall, TextReply};
use serde::{Deserialize, Serialize};

/// Decodes an argument that is one big-endian number.
pub fn number_argument(argument: &[u8]) -> Result<u64, FormatError> {
    argument
        .try_into()
        .map(u64::from_be_bytes)
        .map_err(|error| FormatError::malformed("a number", error))
}

/// The part of an [`Extension`] for a request without an argument.
macro_rules! no_argument {
    () => {
        fn encode(&self) -> Result<Bytes, FormatError> {
            Ok(Bytes::new())
        }

        fn decode(argument: Bytes) -> Result<Self, FormatError> {
            let is_empty = argument.is_empty();
            is_empty
                .then_some(Self)
                .ok_or_else(|| FormatError::malformed("a request", "it takes no argument"))
        }
    };
}

/// The part of an [`Extension`] whose response is JSON, so that it can gain fields.
macro_rules! json_response {
    ($response:ty) => {
        type Response = $response;

        fn encode_response(response: &$response) -> Result<Bytes, FormatError> {
            serde_json::to_vec(response)
                .map(Bytes::from)
                .map_err(|error| FormatError::malformed("JSON", error))
        }

        fn decode_response(body: &[u8]) -> Result<$response, FormatError> {
            serde_json::from_slice(body).map_err(|error| FormatError::malformed("JSON", error))
        }
    };
}

/// The part of an [`Extension`] whose response has `encode` and `decode` of its own.
macro_rules! binary_response {
    ($response:ty) => {
        type Response = $response;

        fn encode_response(response: &$response) -> Result<Bytes, FormatError> {
            response.encode().map_err(|error| FormatError::malformed("a response", error))
        }

        fn decode_response(body: &[u8]) -> Result<$response, FormatError> {
            <$response>::decode(body).map_err(|error| FormatError::malformed("a response", error))
        }
    };
}

/// Asks for the peer's statistics.
#[derive(Debug, PartialEq, Eq)]
pub struct GetStats;

impl Extension for GetStats {
    const KIND: u8 = 128;
    no_argument!();
    json_response!(PeerReport);
}

/// Asks how much space the conversions between storage classes may use on the peer.
#[derive(Debug, PartialEq, Eq)]
pub struct GetConversionSpace;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SpaceReport {
    /// The bytes that conversions may store on the peer, if it can tell.
    pub room_bytes: Option<u64>,
    /// The shortage that holds up a conversion which the peer runs as the leader.
    pub waiting_for: Option<String>,
}

impl Extension for GetConversionSpace {
    const KIND: u8 = 129;
    no_argument!();
    json_response!(SpaceReport);
}

/// Asks which of two storage peers is offline, if any.
#[derive(Debug, PartialEq, Eq)]
pub struct GetOfflinePeer;

impl Extension for GetOfflinePeer {
    const KIND: u8 = 130;
    type Response = Option<PeerId>;
    no_argument!();

    fn encode_response(peer: &Option<PeerId>) -> Result<Bytes, FormatError> {
        Ok(peer.map(|peer| peer.to_string()).unwrap_or_default().into())
    }

    fn decode_response(body: &[u8]) -> Result<Option<PeerId>, FormatError> {
        let peer = (!body.is_empty()).then(|| String::from_utf8_lossy(body).parse::<PeerId>());
        peer.transpose().map_err(|error| FormatError::malformed("a peer id", error))
    }
}

/// Exchanges the extracted texts of documents. A peer with another extractor version rejects it as invalid.
#[derive(Debug, PartialEq, Eq)]
pub struct ExchangeTexts(pub TextCall);

impl Extension for ExchangeTexts {
    const KIND: u8 = 131;
    binary_response!(TextReply);

    fn encode(&self) -> Result<Bytes, FormatError> {
        self.0.encode()
    }

    fn decode(argument: Bytes) -> Result<Self, FormatError> {
        TextCall::decode(&argument).map(Self)
    }
}

/// Asks for the blocks that are stored next to a block or a fragment.
#[derive(Debug, PartialEq, Eq)]
pub struct GetExtent(pub Cid);

impl Extension for GetExtent {
    const KIND: u8 = 134;
    binary_response!(Extent);

    fn encode(&self) -> Result<Bytes, FormatError> {
        Ok(index::block_key(&self.0))
    }

    fn decode(argument: Bytes) -> Result<Self, FormatError> {
        let key = index::block_in(&argument).filter(|key| index::block_key(key) == argument[..]);
        key.map(Self).ok_or_else(|| FormatError::malformed("a request", "it names no block"))
    }
}

/// Has the peer send a test message to the receiver of alerts with this id.
#[derive(Debug, PartialEq, Eq)]
pub struct TestAlert(pub u64);

/// Why a peer's test message failed, if it did, or else why the peer could not try.
pub type AlertOutcome = Result<Option<String>, String>;

impl Extension for TestAlert {
    const KIND: u8 = 135;
    json_response!(AlertOutcome);

    fn encode(&self) -> Result<Bytes, FormatError> {
        Ok(Bytes::copy_from_slice(&self.0.to_be_bytes()))
    }

    fn decode(argument: Bytes) -> Result<Self, FormatError> {
        number_argument(&argument).map(Self)
    }
}

/// Resets the error counts of the blocks directory at `path`, or of the data directory if that is empty.
#[derive(Debug, PartialEq, Eq)]
pub struct ResetDiskErrors {
    pub path: String,
}

impl Extension for ResetDiskErrors {
    const KIND: u8 = 136;
    type Response = ();

    fn encode(&self) -> Result<Bytes, FormatError> {
        Ok(self.path.clone().into())
    }

    fn decode(argument: Bytes) -> Result<Self, FormatError> {
        Ok(Self { path: String::from_utf8_lossy(&argument).into_owned() })
    }

    fn encode_response((): &()) -> Result<Bytes, FormatError> {
        Ok(Bytes::new())
    }

    fn decode_response(_: &[u8]) -> Result<(), FormatError> {
        Ok(())
    }
}

/// Asks for a part of the peer's copy of another cluster's catalog.
#[derive(Debug, PartialEq, Eq)]
pub struct CopyCatalog(pub CopyRequest);

impl Extension for CopyCatalog {
    const KIND: u8 = 144;
    binary_response!(OverlayResponse);

    fn encode(&self) -> Result<Bytes, FormatError> {
        self.0.encode()
    }

    fn decode(argument: Bytes) -> Result<Self, FormatError> {
        CopyRequest::decode(&argument).map(Self)
    }
}
