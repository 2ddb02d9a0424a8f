//! Joins the separately uploaded parts of a file, so that a client can resume an upload without
//! hashing anything itself.
//!
//! Only interior nodes are read and stored. The commit verifies the leaves.

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::dag::{Block, DagError, FileBuilder, LeafStep, Leaves};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Fault, Kind, OwnerId};
use protocol_metadata::metadata::{Actor, Principal, Source, UserName};

use super::multipart::while_renewed;
use super::provenance::require_uploaded;
use super::{ObjectContext, Root, UploadOptions, Uploaded, block, put_block};

/// The most parts in one file, as in S3. The list fits in a request body.
const PARTS_MAX: usize = 10_000;

/// The maximum size of a part. A larger part would be too slow to send again. With [`PARTS_MAX`], this bounds
/// a request's work.
const PART_BYTES_MAX: u64 = 1 << 30;

/// Builds the file that consists of `parts`, given as roots and sizes. It has the same CID as an
/// upload in one request.
///
/// # Errors
/// [`Kind::Invalid`] if a part has another size or is not made of whole chunks, [`Kind::Conflict`]
/// if one was not uploaded. See also [`put_block`].
pub async fn join_parts<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    upload: OwnerId,
    parts: &[(Cid, u64)],
    options: UploadOptions,
) -> Result<Uploaded, Fault> {
    let is_valid = |(_, size): &(Cid, u64)| (1..=PART_BYTES_MAX).contains(size);
    if !(1..=PARTS_MAX).contains(&parts.len()) || !parts.iter().all(is_valid) {
        let detail = format!("a file needs 1 to {PARTS_MAX} parts, each of 1 byte to 1 GiB");
        return Err(Fault::new(Kind::Invalid, detail));
    }
    let joining = async {
        let confined = confined_user(context, actor).await?;
        let mut builder = FileBuilder::new();
        let mut is_ended = false;
        let mut blocks = 0_u64;
        for &(root, size) in parts {
            if let Some(user) = &confined {
                require_uploaded(context, user, root, None, None).await?;
            }
            let mut nodes = Vec::new();
            for (cid, bytes_len) in leaves(context, root, size).await? {
                if is_ended || bytes_len > CHUNK_BYTES {
                    return Err(not_chunked());
                }
                is_ended = bytes_len < CHUNK_BYTES;
                builder.leaf(cid, bytes_len, &mut nodes);
                blocks += 1;
            }
            blocks += store(context, actor, upload, nodes, options).await?;
        }
        let mut nodes = Vec::new();
        let root = builder.finish(&mut nodes);
        blocks += store(context, actor, upload, nodes, options).await?;
        Ok::<_, Fault>(Uploaded { root, blocks })
    };
    while_renewed(context, actor, upload, Box::pin(joining)).await
}

/// Returns the actor's user if they may use only the blocks that they have sent.
async fn confined_user<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
) -> Result<Option<UserName>, Fault> {
    let Some(user) = actor.user().cloned() else { return Ok(None) };
    let actor = actor.clone();
    let read = move |state: &dyn Source| {
        Ok(Principal::of_actor(state, &actor)?.is_some_and(|it| it.may_read_any_cid()))
    };
    let reads_any = context.meta.read(Freshness::Latest, read).await?;
    Ok((!reads_any).then_some(user))
}

/// Returns the CIDs and sizes of a part's leaves.
async fn leaves<E: Env>(
    context: &ObjectContext<E>,
    root: Cid,
    size: u64,
) -> Result<Vec<(Cid, u32)>, Fault> {
    let invalid = |error: DagError| Fault::new(Kind::Invalid, format!("part {root}: {error}"));
    let mut walk = Leaves::new(root, size);
    let mut leaves = Vec::new();
    let mut end = 0;
    while end <= size {
        match walk.step().map_err(invalid)? {
            LeafStep::Leaf(leaf) if end.is_multiple_of(u64::from(CHUNK_BYTES)) => {
                leaves.push((leaf.cid.ok_or_else(not_chunked)?, leaf.bytes_len));
                end = leaf.end();
            }
            LeafStep::Leaf(_) => return Err(not_chunked()),
            LeafStep::Fetch(cid) => match block(context, Root::Bare(cid)).await {
                Err(fault) if fault.kind == Kind::NotFound => {
                    let detail = format!("part {root} is not stored: upload it first");
                    return Err(Fault::new(Kind::Conflict, detail));
                }
                node => walk.supply(&node?).map_err(invalid)?,
            },
            LeafStep::End => break,
        }
    }
    if end != size {
        return Err(Fault::new(Kind::Invalid, format!("part {root} does not have {size} bytes")));
    }
    Ok(leaves)
}

fn not_chunked() -> Fault {
    let detail =
        "parts must use the fixed chunker, and all but the last must be a multiple of 1 MiB";
    Fault::new(Kind::Invalid, detail)
}

/// Stores interior nodes, and returns their number.
async fn store<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    upload: OwnerId,
    nodes: Vec<Block>,
    options: UploadOptions,
) -> Result<u64, Fault> {
    let count = nodes.len() as u64;
    for Block { cid, bytes } in nodes {
        put_block(context, actor, upload, (cid, bytes), options).await?;
    }
    Ok(count)
}
