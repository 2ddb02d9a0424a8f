//! `shoal stat`: describes a file, a folder or a CID, including who can read it, its blocks and their holders.
//!
//! Only a file's interior nodes are fetched. They list the leaves and their sizes.

use std::collections::BTreeSet;

use bytes::Bytes;
use cli_base::failure::Failure;
use cli_base::target::{BucketPrefix, Name, split_cluster};
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::metadata::cid_of;
use cli_client::origin::Origin;
use cli_client::request::ApiRequest;
use cli_transfer::dag::{dag_fault, links_of};
use cli_transfer::usage::Usage;
use protocol_api::{ContentInfo, FileHolders, Object, Versions};
use protocol_base::dag::{Content, DagError, LeafStep, Leaves};
use protocol_base::{Cid, Fault, Kind};

use crate::args::Stat;
use crate::common::contents;
use crate::paths::{Found, Prefer, Resolver};
use crate::render::ObjectRow;

/// The most blocks to count for one file: 1 TiB of fixed chunks, in about 60 MiB of memory. Larger
/// files are shown without a count.
const BLOCKS_MAX: usize = 1 << 20;

/// Describes a target.
///
/// # Errors
/// An error from fetching its nodes, or [`Kind::Invalid`] if it is neither a file nor a directory.
pub(crate) async fn run(paths: &Resolver<'_>, args: &Stat, json: bool) -> Result<(), Failure> {
    let (endpoints, version) = (paths.endpoints, args.version.as_deref());
    let found = paths.find(&args.target, Prefer::file_at(version)).await?;
    let BucketPrefix { bucket, prefix } = found.location();
    let row = match found {
        Found::Object(name, object) if split_cluster(&name.bucket).is_none() => {
            let (name, object) = (&name, *object);
            let status = object.status.clone();
            let text = match object.current && object.cid.is_some() {
                true => contents::text_info(endpoints, name).await.map(Box::new),
                false => None,
            };
            let request =
                ApiRequest::get(name.path("holders"), format!("find the holders of {name}"))
                    .parameter_if("version", version);
            let holders = match object.cid {
                Some(_) if args.holders => Some(request.send(endpoints).await?),
                Some(_) if !json && output::is_terminal() => {
                    contents::fetch_optional(endpoints, request).await
                }
                Some(_) | None => None,
            };
            ObjectRow { status, text, holders, ..describe_object(endpoints, name, object).await? }
        }
        _ if args.holders => {
            return Err(Fault::new(
                Kind::Invalid,
                "--holders needs the name of a file in this cluster",
            )
            .into());
        }
        Found::Object(name, object) => {
            let content =
                describe_content(endpoints, Origin::Cid, cid_of(&name, &object)?).await?.0;
            ObjectRow {
                bucket: Some(bucket),
                version: None,
                owner: None,
                ..with_content(*object, &content)
            }
        }
        Found::Node(_, node, _) if prefix.is_empty() => {
            let mut row = describe_content(endpoints, node.origin(), node.cid).await?.0;
            row.status.public_cid = is_cid_public(endpoints, node.cid).await?;
            row
        }
        Found::Node(_, node, _) => {
            let row = describe_content(endpoints, node.origin(), node.cid).await?.0;
            ObjectRow { bucket: Some(bucket), key: Some(prefix), ..row }
        }
        Found::Folder(folder) => {
            folder.check_complete()?;
            let Usage { files, bytes, .. } = Usage::of(endpoints, &folder).await?;
            ObjectRow {
                bucket: Some(bucket),
                key: Some(prefix),
                kind: Some("folder"),
                size: bytes,
                files: Some(files),
                ..ObjectRow::default()
            }
        }
    };
    if json { output::json(&row) } else { show(&row) }
}

async fn is_cid_public(endpoints: &Endpoints, cid: Cid) -> Result<bool, Fault> {
    let request = ApiRequest::get(format!("content/{cid}"), format!("read {cid}")).flag("meta");
    Ok(request.send::<ContentInfo>(endpoints).await?.public_cid)
}

async fn describe_object(
    endpoints: &Endpoints,
    name: &Name,
    object: Object,
) -> Result<ObjectRow, Fault> {
    if object.cid.is_none() {
        // The requested version is a delete marker.
        return Ok(ObjectRow::of(object));
    }
    let origin = Origin::Object(name, object.version.as_deref());
    let (content, blocks) = describe_content(endpoints, origin, cid_of(name, &object)?).await?;
    let mut row = with_content(object, &content);
    let before = match version_before(endpoints, name, row.version.as_deref()).await {
        // A policy may allow only current versions.
        Err(fault) if fault.kind == Kind::Denied => None,
        before => before?,
    };
    if let (Some(blocks), Some(before)) = (blocks, before) {
        let origin = Origin::Object(name, before.version.as_deref());
        let blocks_before = match describe_content(endpoints, origin, cid_of(name, &before)?).await
        {
            // It was removed meanwhile, or the user may list it but not read it.
            Err(fault) if fault.kind == Kind::NotFound => None,
            described => described?.1,
        };
        if let Some(before) = blocks_before {
            let (count, bytes) = blocks.count_without(&before);
            (row.new_blocks, row.new_block_bytes) = (Some(count), Some(bytes));
        }
    }
    Ok(row)
}

fn with_content(object: Object, content: &ObjectRow) -> ObjectRow {
    let ObjectRow { kind, dag_bytes, links, blocks, block_bytes, .. } = *content;
    ObjectRow { kind, dag_bytes, links, blocks, block_bytes, ..ObjectRow::of(object) }
}

/// Returns the latest version before `version` that has content.
async fn version_before(
    endpoints: &Endpoints,
    name: &Name,
    version: Option<&str>,
) -> Result<Option<Object>, Fault> {
    let request = ApiRequest::get(name.path("versions"), format!("list the versions of {name}"));
    let after = version.map(str::to_owned);
    let mut pages = Pages::new(endpoints, request, None, after);
    while let Some(page) = pages.next::<Versions>().await? {
        if let Some(older) = page.versions.into_iter().find(|older| older.cid.is_some()) {
            return Ok(Some(older));
        }
    }
    Ok(None)
}

fn show(row: &ObjectRow) -> Result<(), Failure> {
    let mut fields = Vec::new();
    let mut add = |label: &'static str, text: String| fields.push((label, text));
    let size = |bytes: u64| format!("{} ({bytes} bytes)", output::bytes_text(bytes));
    let blocks = |count: Option<u64>, bytes: Option<u64>| {
        count.zip(bytes).map(|(count, bytes)| format!("{count}, {}", size(bytes)))
    };
    if let (Some(bucket), Some(key)) = (&row.bucket, &row.key) {
        add("name", format!("{bucket}/{key}"));
    }
    if let Some(version) = &row.version {
        let current = if row.current == Some(true) { "  current" } else { "" };
        add("version", format!("{version}{current}"));
    }
    if row.files.is_none() {
        add("cid", row.cid.clone().unwrap_or_else(|| "none (delete marker)".to_owned()));
    }
    let yes = |applies: bool, detail: &str| applies.then(|| format!("yes{detail}"));
    let (status, retention) = (&row.status, row.status.retention.as_ref());
    // An older version keeps its `public` field, but is no longer served.
    let is_published = row.public == Some(true) && row.current == Some(true);
    let is_public_elsewhere = status.public_cid && !is_published && !status.public_bucket;
    // Piped output has this line only for a bucket that is indexed.
    let text_info = row.text.as_deref().filter(|info| info.state != "off" || output::is_terminal());
    let rows = [
        ("kind", row.kind.map(str::to_owned)),
        ("size", Some(size(row.size))),
        ("files", row.files.map(|files| files.to_string())),
        ("content type", row.content_type.clone()),
        ("owner", row.owner.clone()),
        ("modified", row.modified.as_deref().map(output::time_text)),
        ("public", yes(is_published, "")),
        ("public bucket", yes(status.public_bucket, "")),
        ("public-read", yes(status.public_read, ": anyone can download it over S3")),
        (
            "public policy",
            yes(status.public_policy, ": the bucket's policy lets anyone download it over S3"),
        ),
        ("public CID", yes(is_public_elsewhere, ": a published object or pin has this content")),
        (
            "retention",
            retention.map(|it| format!("{} until {}", it.mode, output::time_text(&it.until))),
        ),
        ("legal hold", yes(status.legal_hold, "")),
        ("customer key", yes(status.customer_key, ": only an S3 client with the key can read it")),
        ("links", row.links.map(|links| links.to_string())),
        ("blocks", blocks(row.blocks, row.block_bytes)),
        ("new blocks", blocks(row.new_blocks, row.new_block_bytes)),
        ("held by", row.holders.as_deref().map(list_holders)),
        ("survives", row.holders.as_deref().map(describe_margin)),
        ("text", text_info.map(contents::describe_text)),
    ];
    for (label, text) in rows {
        if let Some(text) = text {
            add(label, text);
        }
    }
    for (name, value) in &row.tags {
        add("tag", format!("{name}={value}"));
    }
    if output::is_terminal() {
        return output::fields(&fields);
    }
    let line =
        |(label, text): &(&str, String)| output::plain(&format!("{label:<14} {text}")) + "\n";
    output::text(&fields.iter().map(line).collect::<String>())
}

/// Names each holder, with its part of the blocks unless it has all.
fn list_holders(found: &FileHolders) -> String {
    let holders = found.holders.iter().map(|holder| {
        let part = (holder.blocks < found.blocks).then(|| human::count(holder.blocks, "block"));
        let notes: Vec<String> =
            part.into_iter().chain((!holder.confirmed).then(|| "off".into())).collect();
        match notes.is_empty() {
            true => holder.name.clone(),
            false => format!("{} ({})", holder.name, notes.join(", ")),
        }
    });
    let holders: Vec<String> = holders.collect();
    if holders.is_empty() { "no machine that is online".to_owned() } else { holders.join(", ") }
}

fn describe_margin(found: &FileHolders) -> String {
    let online = if found.holders.iter().all(|it| it.confirmed) { "" } else { " that are on" };
    let mut text = match (found.unreadable_blocks, found.failures_tolerated) {
        (0, 0) if found.peers_tolerated > 0 => {
            "no machine's loss, because its holders share one".to_owned()
        }
        (0, 0) if online.is_empty() => "no machine's loss".to_owned(),
        (0, 0) => "no further machine's loss while those are off".to_owned(),
        (0, machines) => format!("the loss of any {machines} of these machines{online}"),
        (blocks, _) => {
            format!("{} cannot be read now; run `shoal fsck`", human::count(blocks, "block"))
        }
    };
    if found.zones_tolerated > 0 {
        text += &format!(", or of {}", human::count(found.zones_tolerated, "zone"));
    }
    if found.partial {
        text += &format!(" (only the first {} were checked)", human::count(found.blocks, "block"));
    }
    text
}

/// Describes `cid`, and returns its blocks if it is a file that is not too large.
async fn describe_content(
    endpoints: &Endpoints,
    origin: Origin<'_>,
    cid: Cid,
) -> Result<(ObjectRow, Option<Blocks>), Fault> {
    let block = endpoints.block(origin, cid).await?;
    let malformed = |error: DagError| dag_fault(cid, &error);
    let content = Content::of_root(cid, &block).map_err(malformed)?;
    let (links, dag_bytes) = links_of(cid, &block).map_err(malformed)?;
    let (mut row, blocks) = match content {
        Content::File { size } => {
            let blocks = Blocks::of_file(endpoints, origin, cid, (block, size)).await?;
            (ObjectRow::new(cid, "file", size), blocks)
        }
        Content::Directory => (ObjectRow::new(cid, "directory", dag_bytes), None),
    };
    row.dag_bytes = Some(dag_bytes);
    row.links = Some(links);
    if let Some(blocks) = &blocks {
        let (count, bytes) = blocks.count_without(&Blocks::default());
        (row.blocks, row.block_bytes) = (Some(count), Some(bytes));
    }
    Ok((row, blocks))
}

/// The distinct blocks of a file and their sizes.
#[derive(Debug, Default)]
struct Blocks(BTreeSet<(Cid, u64)>);

impl Blocks {
    /// Walks the file `cid` from its verified `root` block. Returns `None` after [`BLOCKS_MAX`]
    /// steps.
    async fn of_file(
        endpoints: &Endpoints,
        origin: Origin<'_>,
        cid: Cid,
        (root, size): (Bytes, u64),
    ) -> Result<Option<Self>, Fault> {
        let malformed = |error: DagError| dag_fault(cid, &error);
        let mut blocks = BTreeSet::from([(cid, root.len() as u64)]);
        let mut leaves = Leaves::new(cid, size);
        // Count steps rather than blocks: a malicious DAG can link to a few blocks any number of
        // times.
        for _ in 0..BLOCKS_MAX {
            match leaves.step().map_err(malformed)? {
                LeafStep::End => return Ok(Some(Self(blocks))),
                LeafStep::Leaf(leaf) => {
                    blocks.extend(leaf.cid.map(|cid| (cid, u64::from(leaf.bytes_len))));
                }
                LeafStep::Fetch(node) => {
                    let bytes = if node == cid {
                        root.clone()
                    } else {
                        endpoints.block_with_ancestors(origin, leaves.ancestors(), node).await?
                    };
                    blocks.insert((node, bytes.len() as u64));
                    leaves.supply(&bytes).map_err(malformed)?;
                }
            }
        }
        Ok(None)
    }

    /// Returns the number and total size of the blocks that are not in `others`.
    fn count_without(&self, others: &Self) -> (u64, u64) {
        let own = self.0.difference(&others.0);
        own.fold((0, 0), |(count, sum), (_, bytes)| (count + 1, u64::saturating_add(sum, *bytes)))
    }
}
