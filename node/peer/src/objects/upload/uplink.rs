//! Reports remote writes to the gateway's link measurements, however the writes end.

use node_runtime::env::Env;
use protocol_base::PeerId;
use protocol_blocks::transfer::OpenWrite;

use crate::objects::ObjectContext;

/// A remote write in flight. Dropping it records a failure, unless it was marked as stored.
pub(super) struct MeasuredWrite<'a, E: Env> {
    context: &'a ObjectContext<E>,
    write: Option<OpenWrite>,
}

impl<'a, E: Env> MeasuredWrite<'a, E> {
    pub(super) fn begin(
        context: &'a ObjectContext<E>,
        target: PeerId,
        forwarder: Option<PeerId>,
        bytes_len: usize,
    ) -> Self {
        let write = context.uplink().begin(context.env.now(), target, forwarder, bytes_len);
        Self { context, write }
    }

    pub(super) fn stored(mut self) {
        self.end(true);
    }

    fn end(&mut self, is_stored: bool) {
        if let Some(write) = self.write.take() {
            self.context.uplink().end(self.context.env.now(), write, is_stored);
        }
    }
}

impl<E: Env> Drop for MeasuredWrite<'_, E> {
    fn drop(&mut self) {
        self.end(false);
    }
}
