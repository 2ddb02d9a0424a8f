//! The change feed reports every key whose current version changes.

use protocol_metadata::metadata::ObjectName;
use protocol_metadata::metadata::feed::Record;

use super::Change;
use crate::scenario::storage::view::View;

pub(in crate::scenario::storage) fn check(
    change: &Change<'_>,
    records: &[Record],
) -> Result<(), String> {
    let Change { before, after, .. } = change;
    let mut names = before.objects.keys().chain(after.objects.keys());
    let missed = names.find(|name| {
        current(before, name) != current(after, name) && !records.iter().any(|it| it.is_of(name))
    });
    missed.map_or(Ok(()), |name| Err(format!("the change feed omits {name:?}")))
}

/// Returns what a listing shows of a key. A change of storage class alters none of it.
fn current<'a>(view: &'a View, name: &ObjectName) -> Option<impl PartialEq + use<'a>> {
    let newest = view.versions(name).first()?;
    let (object, attributes) = (&newest.object, &newest.attributes);
    let content = object.content.as_ref()?;
    Some((
        (object.version, content.root, &content.content_type, &object.tags),
        (&attributes.metadata, attributes.retention, attributes.legal_hold),
    ))
}
