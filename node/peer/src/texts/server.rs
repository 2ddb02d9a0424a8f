//! Serves other members' requests for texts, and routes the messages of the extraction queue.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use node_runtime::env::Env;
use node_runtime::rpc::Handler;
use protocol_base::format::Blob;
use protocol_base::limits::TEXT_STORED_BYTES_MAX;
use protocol_base::wire::{Reply, Request};
use protocol_base::{Fault, Kind, PeerId};
use protocol_federation::text::{TEXT_MESSAGE_PREFIX, TextCall, TextReply, TextRequest};

use super::cache::satisfies;
use super::{Texts, format_fault, roots_of};

/// An RPC handler that passes everything but messages about texts to `inner`.
#[derive(Clone)]
pub(crate) struct TextHandler<E: Env, H> {
    /// Set once the peer has joined its cluster.
    pub(crate) texts: Arc<OnceLock<Texts<E>>>,
    pub(crate) inner: H,
}

impl<E: Env, H: Handler> Handler for TextHandler<E, H> {
    async fn handle(&self, from: PeerId, request: Request) -> Result<Reply, Fault> {
        if let Request::Inventory { body } = &request
            && body.starts_with(TEXT_MESSAGE_PREFIX)
        {
            let Some(texts) = self.texts.get() else {
                return Err(Fault::new(Kind::Unavailable, "this peer is starting"));
            };
            let call = TextCall::decode(body).map_err(format_fault)?;
            let reply = Box::pin(texts.serve(call)).await?;
            return Ok(Reply::Inventory { body: reply.encode().map_err(format_fault)? });
        }
        self.inner.handle(from, request).await
    }

    fn work(&self, from: PeerId, body: Bytes) {
        if !body.starts_with(TEXT_MESSAGE_PREFIX) {
            return self.inner.work(from, body);
        }
        // Without a queue the message is lost, which the protocol tolerates.
        if let Some(queue) = self.texts.get().and_then(Texts::queue) {
            queue.work.deliver(from, body.slice(TEXT_MESSAGE_PREFIX.len()..));
        }
    }
}

impl<E: Env> Texts<E> {
    async fn serve(&self, call: TextCall) -> Result<TextReply, Fault> {
        let mut is_obtaining = false;
        let wanted = match call {
            TextCall::Tools => Vec::new(),
            TextCall::Fetch { wanted } => wanted,
            TextCall::Obtain { wanted, is_recent } => {
                is_obtaining = self.obtain(&wanted, is_recent).await?;
                wanted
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

#[cfg(test)]
mod tests {
    use protocol_blocks::repair::InventoryRequest;
    use protocol_blocks::work::Message;
    use protocol_federation::text::TextCall;

    #[test]
    fn the_prefix_collides_with_no_other_message() {
        let body = TextCall::Tools.encode().unwrap();
        assert!(InventoryRequest::decode(&body).is_err());
        assert!(Message::decode(&body).is_err());
    }
}
