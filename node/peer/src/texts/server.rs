//! Serves other members' requests for texts, and routes the messages of the extraction queue.

use bytes::Bytes;
use node_runtime::env::Env;
use protocol_base::format::Blob;
use protocol_base::limits::TEXT_STORED_BYTES_MAX;
use protocol_base::{Fault, Kind, PeerId};
use protocol_federation::text::{TextCall, TextReply, TextRequest};

use super::cache::satisfies;
use super::{Texts, roots_of};

impl<E: Env> Texts<E> {
    /// Passes a message to the extraction queue. Without a queue it is lost, which the protocol tolerates.
    pub(crate) fn deliver(&self, from: PeerId, message: Bytes) {
        if let Some(queue) = self.queue() {
            queue.work.deliver(from, message);
        }
    }

    pub(crate) async fn serve(&self, call: TextCall) -> Result<TextReply, Fault> {
        let mut is_obtaining = false;
        let wanted = match call {
            TextCall::Tools => Vec::new(),
            TextCall::Fetch { wanted } => wanted,
            TextCall::Obtain { wanted, is_recent } => {
                is_obtaining = self.obtain(&wanted, is_recent).await?;
                wanted
            }
            TextCall::Retry { wanted } => {
                self.shared.cache.expire_failures(&roots_of(&wanted)).await?;
                Vec::new()
            }
            TextCall::Deliver { request, text } => {
                let Some(queue) = self.queue() else {
                    return Err(Fault::new(Kind::Unavailable, "this peer has no extraction jobs"));
                };
                self.receive(&[request], vec![text]).await?;
                // A thief batches its reports, so the job itself may end seconds later.
                queue.finish(&request);
                Vec::new()
            }
        };
        let reply = self.reply_with(&wanted).await?;
        Ok(TextReply { has_more: reply.has_more || is_obtaining, ..reply })
    }

    /// Returns a response with as many of the wanted texts as are cached and fit.
    async fn reply_with(&self, wanted: &[TextRequest]) -> Result<TextReply, Fault> {
        let headers = self.shared.cache.headers(&roots_of(wanted)).await?;
        let mut roots = Vec::new();
        let mut room = TEXT_STORED_BYTES_MAX;
        let mut has_more = false;
        for (request, header) in wanted.iter().zip(headers) {
            let Some(header) = header.filter(|_| satisfies(header, request)) else { continue };
            match room.checked_sub(header.stored_bytes as usize) {
                Some(left) => {
                    room = left;
                    roots.push(request.root);
                }
                None => has_more = true,
            }
        }
        let texts = self.shared.cache.read(&roots).await?;
        let texts = texts.iter().map(|text| Blob(text.bytes().clone())).collect();
        Ok(TextReply { tools: self.own_tools(), texts, has_more })
    }
}
