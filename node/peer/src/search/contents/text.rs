//! Returns the extracted text of one object, and whether it is searchable.

use std::slice;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::ContentIndex;
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_federation::text::Text;
use protocol_metadata::metadata::{ObjectName, ObjectVersion};

use super::object::{CurrentObject, TextStatus, check_cache};
use super::on_index;
use crate::search::updater::id_of;
use crate::search::{Search, SearchContext, no_index};

/// How long a client waits for a pending text.
const TEXT_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between requests for a pending text.
const TEXT_POLL: Duration = Duration::from_millis(100);

impl Search {
    pub(crate) async fn text_status<E: Env>(
        &self,
        context: &SearchContext<E>,
        name: &ObjectName,
        version: &ObjectVersion,
    ) -> Result<TextStatus, Fault> {
        let Some(mut object) = indexed_object(context, name, version).await? else {
            return Ok(TextStatus::Off);
        };
        let index = self.contents().ok_or_else(no_index)?;
        check_cache(context, slice::from_mut(&mut object)).await?;
        let tools = context.texts.cluster_tools();
        let status = object.status(tools);
        if !matches!(status, TextStatus::Indexed { .. }) {
            return Ok(status);
        }
        // A cached text is not searchable until its document is committed.
        let id = id_of(name);
        let read = move |index: &ContentIndex| index.stamp(&id);
        let is_committed = !index.is_corrupt()
            && on_index(&context.env, index, read).await? == Some(object.stamp(tools));
        Ok(if is_committed { status } else { TextStatus::Pending })
    }

    pub(crate) async fn text<E: Env>(
        &self,
        context: &SearchContext<E>,
        name: &ObjectName,
        version: &ObjectVersion,
    ) -> Result<Result<Text, TextStatus>, Fault> {
        let Some(object) = indexed_object(context, name, version).await? else {
            return Ok(Err(TextStatus::Off));
        };
        if self.contents.is_none() {
            return Err(no_index());
        }
        let text = context.env.within(TEXT_TIMEOUT, Box::pin(wait_for_text(context, object))).await;
        text.unwrap_or(Ok(Err(TextStatus::Pending)))
    }
}

/// Returns the object if this is its current version and its bucket indexes contents.
async fn indexed_object<E: Env>(
    context: &SearchContext<E>,
    name: &ObjectName,
    version: &ObjectVersion,
) -> Result<Option<CurrentObject>, Fault> {
    let name = name.clone();
    let read =
        context.meta.read(Freshness::Local, move |state| CurrentObject::read_indexed(state, &name));
    Ok(read.await?.filter(|object| object.version.version == version.version))
}

async fn wait_for_text<E: Env>(
    context: &SearchContext<E>,
    mut object: CurrentObject,
) -> Result<Result<Text, TextStatus>, Fault> {
    loop {
        if let Some(text) = object.text(context).await? {
            return Ok(Ok(text));
        }
        let status = object.status(context.texts.cluster_tools());
        let (TextStatus::Pending, Ok(request)) = (status, object.source) else {
            return Ok(Err(status));
        };
        context.texts.request_recent(&[request]).await?;
        context.env.sleep_until(context.env.now().after(TEXT_POLL)).await;
    }
}
