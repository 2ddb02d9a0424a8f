//! Rehearses a write, so that a client can learn that it will not fit before sending it.

use std::sync::Arc;

use protocol_base::{Cid, Codec, WallTime};

use super::object::NewVersion;
use crate::metadata::actor::Actor;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::name::{ContentType, ObjectName, Tags};
use crate::metadata::policy::RequestContext;
use crate::metadata::refusal::Refusal;
use crate::metadata::s3::Attributes;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table::upload_in;
use crate::metadata::value::Content;

/// A log index above that of every applied command.
const INDEX: u64 = 1 << 62;

/// Returns the refusal that a write of `size` bytes would get. Unfinished multi-request uploads do
/// not count, because the write may be about to resume one.
pub fn check_room(
    source: &dyn Source,
    actor: &Actor,
    client: Arc<RequestContext>,
    name: &ObjectName,
    size: u64,
    now: WallTime,
) -> Result<Result<(), Refusal>, SourceError> {
    let mut step = Step::new(source, INDEX, now);
    step.client = client;
    match step.authenticate(actor).and_then(|()| step.rehearse_write(name, size)) {
        Ok(()) => Ok(Ok(())),
        Err(Stop::Refused(refusal)) => Ok(Err(refusal)),
        Err(Stop::Failed(error)) => Err(error.into()),
    }
}

impl Step<'_> {
    fn rehearse_write(&mut self, name: &ObjectName, size: u64) -> Result<(), Stop> {
        let content = Content {
            root: Cid::of(Codec::Raw, &[]),
            // A client supplies the size, so it is capped where no counter can overflow.
            size: size.min(1 << 60),
            content_type: ContentType::default(),
            upload: upload_in(INDEX, 0),
        };
        let new = NewVersion { content, tags: Tags::default(), public: false };
        let attributes = Attributes::default();
        let described = new.described(&name.key, &attributes, None);
        let record = self.authorize_write(&name.bucket, &described)?;
        self.write(&record, &name.key, new, attributes)?;
        self.settle_history()?;
        self.settle_quotas(None)
    }
}
