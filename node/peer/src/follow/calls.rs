//! The requests that members send to the coordinator of followed folders.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_services::calls::number_argument;
use protocol_base::format::{FormatError, decode, encode};
use protocol_base::wire::Extension;
use protocol_federation::follow::Import;

use super::Report;

/// Enough for the reports of all follows, each of which can quote several keys.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const RESPONSE_NAME: &str = "a response about followed folders";

/// Asks for the state of each followed folder, by follow id. Its empty argument tells it from [`GetImport`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct GetFollowReports;

impl Extension for GetFollowReports {
    const KIND: u8 = GetImport::KIND;
    type Response = BTreeMap<u64, Report>;

    fn encode(&self) -> Result<Bytes, FormatError> {
        Ok(Bytes::new())
    }

    fn decode(_: Bytes) -> Result<Self, FormatError> {
        Ok(Self)
    }

    fn encode_response(reports: &Self::Response) -> Result<Bytes, FormatError> {
        encode(RESPONSE_NAME, reports, RESPONSE_BYTES_MAX)
    }

    fn decode_response(body: &[u8]) -> Result<Self::Response, FormatError> {
        decode(RESPONSE_NAME, body, RESPONSE_BYTES_MAX)
    }
}

/// Like [`GetFollowReports`], with each report's `comparison`. Needs feature level 8.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct GetFullFollowReports;

impl Extension for GetFullFollowReports {
    const KIND: u8 = 145;
    type Response = BTreeMap<u64, Report>;

    fn encode(&self) -> Result<Bytes, FormatError> {
        Ok(Bytes::new())
    }

    fn decode(_: Bytes) -> Result<Self, FormatError> {
        Ok(Self)
    }

    fn encode_response(reports: &Self::Response) -> Result<Bytes, FormatError> {
        let rows =
            Vec::from_iter(reports.iter().map(|(id, report)| (id, report, report.comparison)));
        encode(RESPONSE_NAME, &rows, RESPONSE_BYTES_MAX)
    }

    fn decode_response(body: &[u8]) -> Result<Self::Response, FormatError> {
        let rows: Vec<(u64, Report, _)> = decode(RESPONSE_NAME, body, RESPONSE_BYTES_MAX)?;
        let join = |(id, mut report, comparison): (u64, Report, _)| {
            report.comparison = comparison;
            (id, report)
        };
        Ok(rows.into_iter().map(join).collect())
    }
}

/// Asks what the job with this id must fetch and commit. The response is `None` if the job was cancelled.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct GetImport(pub(crate) u64);

impl Extension for GetImport {
    const KIND: u8 = 142;
    type Response = Option<Import>;

    fn encode(&self) -> Result<Bytes, FormatError> {
        Ok(Bytes::copy_from_slice(&self.0.to_be_bytes()))
    }

    fn decode(argument: Bytes) -> Result<Self, FormatError> {
        number_argument(&argument).map(Self)
    }

    fn encode_response(import: &Option<Import>) -> Result<Bytes, FormatError> {
        encode(RESPONSE_NAME, import, RESPONSE_BYTES_MAX)
    }

    fn decode_response(body: &[u8]) -> Result<Option<Import>, FormatError> {
        decode(RESPONSE_NAME, body, RESPONSE_BYTES_MAX)
    }
}
