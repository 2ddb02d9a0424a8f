//! The text and JSON layouts that several commands share.

pub(crate) mod files;
pub(crate) mod highlight;
pub(crate) mod hits;
pub(crate) mod listing;
pub(crate) mod peers;
pub(crate) mod status;
pub(crate) mod totals;
pub(crate) mod visibility;

use std::collections::BTreeMap;

use cli_base::failure::Failure;
use cli_base::output::{json, line, plain, shows_ids};
use protocol_api::{Object, ObjectStatus, TextInfo};
use protocol_base::Cid;
use serde::Serialize;

use self::totals::Totals;

/// An object or CID in JSON output. The object fields are null for a bare CID.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct ObjectRow {
    pub(crate) bucket: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) cid: Option<String>,
    /// The size of a file, or the total size of a directory's blocks.
    pub(crate) size: u64,
    pub(crate) version: Option<String>,
    pub(crate) content_type: Option<String>,
    pub(crate) owner: Option<String>,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) modified: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) public: Option<bool>,
    /// Visibility and object lock. Only `stat` sets it.
    #[serde(flatten)]
    pub(crate) status: ObjectStatus,
    /// Whether the object's text is indexed. Only `stat` sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) text: Option<Box<TextInfo>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) current: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deleted: Option<bool>,
    /// The number of files in a folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) files: Option<u64>,
    /// `file`, `folder`, or `directory` for a tree. Absent if the content was not inspected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<&'static str>,
    /// The path on this machine that was read or written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) path: Option<String>,
    /// The total size of the DAG's blocks, counting duplicates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dag_bytes: Option<u64>,
    /// Links of the root block.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) links: Option<u64>,
    /// The number of distinct blocks in a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) blocks: Option<u64>,
    /// Their total size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) block_bytes: Option<u64>,
    /// The number of those blocks that the previous version lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) new_blocks: Option<u64>,
    /// Their total size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) new_block_bytes: Option<u64>,
    /// The machines that hold the blocks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) holders: Option<Box<protocol_api::FileHolders>>,
    /// The size of a download's output. `bytes_resumed` of it came from an interrupted run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bytes_written: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bytes_resumed: Option<u64>,
}

impl ObjectRow {
    /// Describes a bare CID.
    pub(crate) fn new(cid: Cid, kind: &'static str, size: u64) -> Self {
        Self { cid: Some(cid.to_string()), kind: Some(kind), size, ..Self::default() }
    }

    pub(crate) fn of(object: Object) -> Self {
        Self {
            bucket: object.bucket,
            key: object.key,
            cid: object.cid,
            size: object.size,
            version: object.version,
            content_type: Some(object.content_type),
            owner: Some(object.owner),
            tags: object.tags,
            modified: Some(object.modified),
            public: Some(object.public),
            current: Some(object.current),
            deleted: Some(object.deleted),
            ..Self::default()
        }
    }
}

/// Prints the one object that a command wrote: as JSON, as a line with ids, or as a sentence.
pub(crate) fn object(object: Object, totals: Totals, as_json: bool) -> Result<(), Failure> {
    if as_json {
        return json(&ObjectRow::of(object));
    }
    line_or_total(&object, &totals).map_or(Ok(()), |text| line(&text))
}

/// Returns an object's CID, name and version as one line if ids are shown, and otherwise adds the
/// object to `totals`.
pub(crate) fn line_or_total(object: &Object, totals: &Totals) -> Option<String> {
    let or_dash = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    let name = format!("{}/{}", or_dash(&object.bucket), or_dash(&object.key));
    if !shows_ids() {
        totals.add(&name, Some(object.size));
        return None;
    }
    Some(plain(&format!("{}  {name}  version {}", or_dash(&object.cid), or_dash(&object.version))))
}

/// Confirms a change to a user.
pub(crate) fn done(user: &str, text: &str, is_json: bool) -> Result<(), Failure> {
    if is_json { json(&serde_json::json!({ "user": user })) } else { line(&plain(text)) }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec};

    use super::ObjectRow;

    #[test]
    fn object_row_has_all_documented_fields() {
        let row = ObjectRow::new(Cid::of(Codec::Raw, b""), "file", 0);
        let json = serde_json::to_value(&row).unwrap();
        let object = json.as_object().unwrap();
        for key in ["bucket", "key", "version", "content_type", "owner", "modified"] {
            assert!(object[key].is_null(), "{key}");
        }
        assert!(!object.contains_key("public") && object["kind"] == "file");
        assert!(object["cid"].is_string() && object["size"] == 0 && object["tags"].is_object());
    }
}
