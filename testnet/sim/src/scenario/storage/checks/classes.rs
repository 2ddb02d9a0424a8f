//! A conversion changes nothing that a user can see.

use protocol_base::erasure::StorageClass;
use protocol_metadata::metadata::s3::{Origin, S3Op};
use protocol_metadata::metadata::{ClassOp, ObjectName, Op, Precondition, UploadForm};

use super::Change;

/// Conversions in each direction, an edit that reuses fragments, and the forms of a coded upload.
pub(in crate::scenario::storage) const EVENTS: [&str; 7] = [
    "converted to fragments",
    "converted between codings",
    "converted to replicas",
    "edit kept fragments",
    "uploaded as fragments",
    "uploaded in mixed form",
    "upload fell back to replicas",
];

impl Change<'_> {
    /// Returns the version whose upload the command replaces.
    pub(in crate::scenario::storage) fn converted(&self) -> Option<(&ObjectName, u64)> {
        let Op::Class(ClassOp::Convert { name, version, .. }) = &self.command.op else {
            return None;
        };
        Some((name, *version))
    }
}

/// CIDs, version numbers, ETags, times, locks and usage stay as they were.
pub(super) fn check(change: &Change<'_>) -> Result<(), String> {
    let (Change { before, after, .. }, Op::Class(op)) = (change, &change.command.op) else {
        return Ok(());
    };
    let mut expected = (*before).clone();
    if let ClassOp::Set { bucket, class } = op {
        expected.buckets.entry(bucket.clone()).and_modify(|bucket| bucket.class = *class);
    }
    if let ClassOp::Convert { name, version, to, .. } = op {
        let versions = expected.objects.get_mut(name).into_iter().flatten();
        for converted in versions.filter(|each| each.object.version == *version) {
            converted.object.content.iter_mut().for_each(|content| content.upload = *to);
        }
        expected.uploads.clone_from(&after.uploads);
    }
    expected.forms.clone_from(&after.forms);
    expected.codings.clone_from(&after.codings);
    if expected != **after {
        return Err("a change of class altered other metadata".to_owned());
    }
    Ok(())
}

/// Reads and repair look only for the listed codings, and a drain respects only those.
pub(super) fn codings(change: &Change<'_>) -> Result<(), String> {
    let view = change.after;
    let of_buckets = view.buckets.values().filter_map(|bucket| bucket.class.coding());
    let mut used = view.forms.values().flat_map(UploadForm::codings).chain(of_buckets);
    match used.find(|coding| !view.codings.contains(coding)) {
        Some(coding) => Err(format!("class {coding} is in use but not listed")),
        None => Ok(()),
    }
}

/// Returns the one of [`EVENTS`] that a change reaches.
pub(in crate::scenario::storage) fn event(change: &Change<'_>) -> Option<&'static str> {
    let Change { before, after, .. } = change;
    if let Op::Class(ClassOp::Convert { from, class, .. }) = &change.command.op {
        return match (&before.forms[from], class.coding()) {
            (UploadForm::Uniform(StorageClass::Replicated), Some(_)) => Some(EVENTS[0]),
            (UploadForm::Uniform(_), Some(_)) => Some(EVENTS[1]),
            (UploadForm::Uniform(_), None) => Some(EVENTS[2]),
            _ => None,
        };
    }
    let (_, form) = after.forms.iter().find(|(upload, _)| !before.forms.contains_key(upload))?;
    let op = &change.command.op;
    if matches!(form, UploadForm::Mixed(_)) {
        // In this workload, only edits have a precondition.
        let is_edit =
            matches!(op, Op::Put { precondition, .. } if *precondition != Precondition::default());
        return Some(if is_edit { EVENTS[3] } else { EVENTS[5] });
    }
    if !form.codings().is_empty() {
        return Some(EVENTS[4]);
    }
    let Op::S3(S3Op::Put(put)) = op else { return None };
    let class = after.buckets.get(&put.name.bucket)?.class.for_size(put.size);
    (matches!(put.origin, Origin::Body) && class.coding().is_some()).then_some(EVENTS[6])
}
