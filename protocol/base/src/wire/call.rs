//! Typed requests between members. Each names its response's type, and owns its encoding.
//!
//! A peer lets an unknown request type time out, but rejects an unknown kind of inventory request at
//! once. A new request is therefore an [`Extension`], which travels as an inventory kind from 128 upwards.

use bytes::Bytes;

use super::{Reply, Request};
use crate::format::FormatError;
use crate::{Fault, Kind};

const INVENTORY_FORMAT: u8 = 1;
const EXTENSION_KIND_MIN: u8 = 128;

/// A request that one member sends to another.
pub trait Call {
    type Response;

    fn into_request(self) -> Result<Request, FormatError>;

    fn response(reply: Reply) -> Result<Self::Response, FormatError>;
}

/// Returns the error for a reply that belongs to another type of request.
#[must_use]
pub fn mismatched_reply() -> FormatError {
    FormatError::malformed("the response", "it does not match the request")
}

/// A [`Call`] whose argument and response are byte strings.
pub trait Extension: Sized {
    /// Identifies the request on the wire. It is at least 128.
    const KIND: u8;
    type Response;

    fn encode(&self) -> Result<Bytes, FormatError>;

    fn decode(argument: Bytes) -> Result<Self, FormatError>;

    fn encode_response(response: &Self::Response) -> Result<Bytes, FormatError>;

    fn decode_response(body: &[u8]) -> Result<Self::Response, FormatError>;
}

impl<C: Extension> Call for C {
    type Response = C::Response;

    fn into_request(self) -> Result<Request, FormatError> {
        const { assert!(C::KIND >= EXTENSION_KIND_MIN) };
        let body = [&[INVENTORY_FORMAT, C::KIND], &self.encode()?[..]].concat().into();
        Ok(Request::Inventory { body })
    }

    fn response(reply: Reply) -> Result<C::Response, FormatError> {
        C::decode_response(&extension_body(reply)?)
    }
}

/// Sends an [`Extension`], and also returns the length of its response in bytes.
#[derive(Debug)]
pub struct Metered<C>(pub C);

impl<C: Extension> Call for Metered<C> {
    type Response = (C::Response, usize);

    fn into_request(self) -> Result<Request, FormatError> {
        self.0.into_request()
    }

    fn response(reply: Reply) -> Result<Self::Response, FormatError> {
        let body = extension_body(reply)?;
        Ok((C::decode_response(&body)?, body.len()))
    }
}

fn extension_body(reply: Reply) -> Result<Bytes, FormatError> {
    let Reply::Inventory { body } = reply else { return Err(mismatched_reply()) };
    Ok(body)
}

/// An [`Extension`] as its receiver gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtensionRequest {
    pub kind: u8,
    pub argument: Bytes,
}

impl ExtensionRequest {
    /// Returns `None` if the request has its own type on the wire.
    #[must_use]
    pub fn of(request: &Request) -> Option<Self> {
        let Request::Inventory { body } = request else { return None };
        let [INVENTORY_FORMAT, kind @ EXTENSION_KIND_MIN..=u8::MAX, ..] = body[..] else {
            return None;
        };
        Some(Self { kind, argument: body.slice(2..) })
    }

    /// Decodes the request as a `C`, and encodes what `serve` responds.
    ///
    /// # Errors
    /// [`Kind::Invalid`] if the argument is not that of a `C`, or the error of `serve`.
    pub async fn answer<C: Extension, F: Future<Output = Result<C::Response, Fault>>>(
        self,
        serve: impl FnOnce(C) -> F,
    ) -> Result<Reply, Fault> {
        let fault = |kind, error: FormatError| Fault::new(kind, error.to_string());
        let call = C::decode(self.argument).map_err(|error| fault(Kind::Invalid, error))?;
        // Boxed, so that the futures of rare requests do not enlarge that of every block transfer.
        let body = C::encode_response(&Box::pin(serve(call)).await?);
        Ok(Reply::Inventory { body: body.map_err(|error| fault(Kind::Internal, error))? })
    }
}
