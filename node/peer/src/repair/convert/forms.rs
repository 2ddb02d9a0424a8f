//! Reports the uploads whose blocks are not in the form that the metadata records. A block's *form* is how it
//! is stored: as replicas, or as the fragments of one coding.
//!
//! Recovered metadata can predate a conversion. Until it learns of the fragments, no read or repair looks for
//! them. The report also makes the versions pending, so they end in their bucket's class.

use std::collections::{BTreeMap, BTreeSet};

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::erasure::Coding;
use protocol_base::limits::{CODED_BYTES_MIN, MIXED_UPLOADS_MAX};
use protocol_base::{Cid, Fault, OwnerId};
use protocol_metadata::metadata::{Actor, ClassOp, Op, Source, UploadForm, query};

use super::COMMIT_TIMEOUT;
use crate::objects::ObjectContext;

/// The large leaves that a walk found in the local store, by upload.
#[derive(Debug, Default)]
pub(crate) struct LocalLeaves(BTreeMap<OwnerId, FoundForms>);

#[derive(Debug, Default)]
struct FoundForms {
    codings: BTreeSet<Coding>,
    largest_replica_bytes: u64,
}

impl FoundForms {
    fn fit(&self, form: &UploadForm) -> bool {
        let has_extra_replica = matches!(
            form,
            UploadForm::Uniform(class) if class.for_size(self.largest_replica_bytes).coding().is_some()
        );
        !has_extra_replica && self.codings.is_subset(&form.codings())
    }
}

impl LocalLeaves {
    /// Adds a replica or a fragment of `bytes`.
    pub(crate) fn note(&mut self, upload: OwnerId, key: Cid, bytes: u64) {
        if let Some(coding) = key.class().coding() {
            self.0.entry(upload).or_default().codings.insert(coding);
        } else if bytes >= CODED_BYTES_MIN {
            let largest = &mut self.0.entry(upload).or_default().largest_replica_bytes;
            *largest = bytes.max(*largest);
        }
    }

    /// Commits what the metadata does not know yet.
    pub(crate) async fn record_unexpected<E: Env>(
        self,
        context: &ObjectContext<E>,
    ) -> Result<(), Fault> {
        if self.0.is_empty() {
            return Ok(());
        }
        let unexpected = move |state: &dyn Source| {
            let mut uploads = Vec::new();
            for (upload, found) in &self.0 {
                if !found.fit(&query::upload_form(state, *upload)?) {
                    uploads.push((*upload, found.codings.clone()));
                }
            }
            Ok(uploads)
        };
        let uploads = context.meta.read(Freshness::Local, unexpected).await?;
        for uploads in uploads.chunks(MIXED_UPLOADS_MAX) {
            let mix = Op::Class(ClassOp::Mix { uploads: uploads.to_vec() });
            context.meta.propose(mix, Actor::System, COMMIT_TIMEOUT).await?;
        }
        Ok(())
    }
}
