//! The requests by which the members of a cluster exchange texts.

use bytes::Bytes;
use protocol_base::Cid;
use protocol_base::format::{Blob, FormatError, decode, encode};
use protocol_base::limits::FRAME_BODY_BYTES_MAX;
use serde::{Deserialize, Serialize};

use super::{EXTRACTOR_VERSION, Tools};

/// The most files in one request.
pub const REQUEST_ROOTS_MAX: usize = 256;

/// Leaves room for the kind of the request and the extractor's version.
const BYTES_MAX: usize = FRAME_BODY_BYTES_MAX as usize - 3;

/// A file whose text a peer wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextRequest {
    pub root: Cid,
    /// The file's size in bytes.
    pub size: u64,
    /// A result that one of these tools could improve does not satisfy the request.
    pub needs: Tools,
}

/// A request to another member. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TextCall {
    /// Asks which tools the peer has.
    Tools,
    /// Asks for cached texts.
    Fetch { wanted: Vec<TextRequest> },
    /// Asks a coordinator for texts, and to obtain those that it lacks.
    Obtain { wanted: Vec<TextRequest>, is_recent: bool },
    /// Gives a coordinator the result of a stolen job, as a [`StoredText`](super::StoredText).
    Deliver { request: TextRequest, text: Blob },
    /// Marks the cached failures of these files for another attempt. It needs feature level 5.
    Retry { wanted: Vec<TextRequest> },
}

impl TextCall {
    /// # Errors
    /// [`FormatError::TooLong`] if the request does not fit in a frame.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        Ok([&[EXTRACTOR_VERSION], &encode("text request", self, BYTES_MAX)?[..]].concat().into())
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let what = "text request";
        let [EXTRACTOR_VERSION, body @ ..] = bytes else {
            return Err(FormatError::malformed(what, "it is for another version of the extractor"));
        };
        let call: Self = decode(what, body, BYTES_MAX)?;
        if let Self::Fetch { wanted } | Self::Obtain { wanted, .. } | Self::Retry { wanted } = &call
            && wanted.len() > REQUEST_ROOTS_MAX
        {
            return Err(FormatError::malformed(what, "it names too many files"));
        }
        Ok(call)
    }
}

/// The response to any [`TextCall`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextReply {
    /// The responding peer's tools, or `None` if it does not extract.
    pub tools: Option<Tools>,
    /// The requested texts that the peer has, each as a [`StoredText`](super::StoredText).
    pub texts: Vec<Blob>,
    /// Whether the peer has more of the requested texts than fit in the response, or is still
    /// obtaining some as their coordinator.
    pub has_more: bool,
}

impl TextReply {
    /// # Errors
    /// [`FormatError::TooLong`] if the response does not fit in a frame.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode("text response", self, BYTES_MAX)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode("text response", bytes, BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::Codec;

    use super::*;

    const REQUEST: TextRequest =
        TextRequest { root: Cid::from_digest(Codec::Raw, [7; 32]), size: 9, needs: Tools::OCR };

    #[test]
    fn messages_keep_their_wire_form() {
        let text = Blob(Bytes::from_static(b"x"));
        let around = |head: &[u8], tail: &[u8]| [head, &[7; 32], &[0, 9, 2], tail].concat();
        let calls = [
            (TextCall::Tools, vec![0]),
            (TextCall::Fetch { wanted: vec![REQUEST] }, around(&[1, 1], &[])),
            (TextCall::Obtain { wanted: vec![REQUEST], is_recent: true }, around(&[2, 1], &[1])),
            (TextCall::Deliver { request: REQUEST, text: text.clone() }, around(&[3], b"\x01x")),
            (TextCall::Retry { wanted: vec![REQUEST] }, around(&[4, 1], &[])),
        ];
        for (call, body) in calls {
            let golden = [vec![1, 131, 1, 1], body].concat();
            // `Extension` adds the first two bytes.
            assert_eq!(call.encode().unwrap(), golden[2..]);
            assert_eq!(TextCall::decode(&golden[2..]), Ok(call));
        }
        let reply = TextReply { tools: Some(Tools::OCR), texts: vec![text], has_more: false };
        let golden = b"\x01\x01\x02\x01\x01x\0";
        assert_eq!(reply.encode().unwrap(), golden[..]);
        assert_eq!(TextReply::decode(golden), Ok(reply));
    }

    #[test]
    fn oversized_requests_and_other_extractor_versions_are_rejected() {
        let call = TextCall::Fetch { wanted: vec![REQUEST; REQUEST_ROOTS_MAX + 1] };
        assert!(TextCall::decode(&call.encode().unwrap()).is_err());
        assert!(TextCall::decode(&[EXTRACTOR_VERSION + 1, 1, 0]).is_err());
    }
}
