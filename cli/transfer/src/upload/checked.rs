//! Has a peer verify a request body before it commits.

use base64::prelude::{BASE64_STANDARD, Engine};
use cli_client::endpoint::{Endpoint, Endpoints};
use cli_client::request::ApiRequest;
use protocol_base::sha256::Digest;
use protocol_base::{Cid, Fault, Kind};

use super::source::Source;

/// Returns `source` in a form that can be hashed before it is sent. Returns `None` for a long stream on
/// connections that cannot alter it, where a temporary copy would gain nothing.
pub async fn hashable(endpoints: &Endpoints, source: &Source) -> Result<Option<Source>, Fault> {
    if !source.is_long_stream() {
        return Ok(Some(source.clone()));
    }
    if endpoints.uses_socket() || endpoints.all().iter().all(Endpoint::is_https) {
        return Ok(None);
    }
    source.spooled().await.map(Some)
}

/// Sends a file under the CID that an earlier read found, or else under its current one. Returns `None` if the peer
/// refuses it because it has changed since this call hashed it.
pub(super) async fn send_current<T>(
    mut known_cid: Option<Cid>,
    hash: impl AsyncFn() -> Result<Cid, Fault>,
    send_as: impl AsyncFn(Cid) -> Result<T, Fault>,
) -> Result<Option<T>, Fault> {
    let mut cid = match known_cid {
        Some(cid) => cid,
        None => hash().await?,
    };
    loop {
        let refusal = match send_as(cid).await {
            Err(fault) if fault.kind == Kind::Invalid => fault,
            sent => return sent.map(Some),
        };
        // A write through a memory map can leave the file's times as they were.
        match hash().await? {
            current if current == cid => return Err(refusal),
            current if known_cid.take().is_some() => cid = current,
            _ => return Ok(None),
        }
    }
}

/// Adds the SHA-256 that the body must have.
pub fn with_digest(request: ApiRequest, sha256: Digest) -> ApiRequest {
    request.header("content-digest", format!("sha-256=:{}:", BASE64_STANDARD.encode(sha256)))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use protocol_base::Codec;

    use super::{Cid, Fault, Kind, send_current};

    #[tokio::test]
    async fn a_refused_file_is_resent_once_and_only_if_its_known_cid_was_outdated() {
        let cid = |content: u8| Cid::of(Codec::Raw, &[content]);
        // The known content, what each read finds, and the outcome. The peer accepts only content 0.
        for (known, reads, expected) in [
            (Some(0), vec![], Ok(Some(()))),
            (Some(1), vec![0], Ok(Some(()))),
            (Some(1), vec![1], Err(Kind::Invalid)),
            (Some(1), vec![2, 2], Err(Kind::Invalid)),
            (Some(1), vec![2, 0], Ok(None)),
            (None, vec![1, 0], Ok(None)),
        ] {
            let unread = RefCell::new(reads.iter().copied());
            let hash = async || Ok(cid(unread.borrow_mut().next().unwrap()));
            let send_as = async |sent: Cid| {
                if sent == cid(0) { Ok(()) } else { Err(Fault::new(Kind::Invalid, "another CID")) }
            };
            let sent = send_current(known.map(cid), hash, send_as).await;
            assert_eq!(sent.map_err(|fault| fault.kind), expected, "{known:?} {reads:?}");
        }
    }
}
