//! S3's entry points to the shared write path, and the assembly of multipart objects.

use bytes::Bytes;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use protocol_api::s3::customer_key::{Nonce, SealedManifest};
use protocol_base::dag::{DagError, LeafStep, Leaves};
use protocol_base::{Cid, Codec, Fault, Kind, OwnerId};
use protocol_metadata::metadata::s3::{Manifest, Part, PartSummary};
use protocol_metadata::metadata::{Actor, BucketName, Op, Outcome, Refusal};

use super::propose::{decide, new_request};
pub use super::staged::Staged;
use node_runtime::env::Env;

use super::upload::{LeafForm, Piece, UploadOptions, upload_block};
use super::{ObjectContext, Root, block};

/// Parts whose DAG nodes are read concurrently during assembly.
const PART_READS_MAX: usize = 4;

/// Stores a byte stream as replicas. If the stream fails, its blocks are released.
pub async fn stage<E: Env>(
    context: &ObjectContext<E>,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
) -> Result<Staged, Fault> {
    Staged::store(
        context,
        source.map_ok(Piece::Bytes),
        UploadOptions::default(),
        LeafForm::Replicas,
    )
    .await
}

/// Like [`stage`], in the class of `bucket` if possible. The stream may depend on the id of its upload.
pub async fn stage_for<E: Env, S: Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static>(
    context: &ObjectContext<E>,
    bucket: &BucketName,
    source: impl FnOnce(OwnerId) -> S,
) -> Result<Staged, Fault> {
    let form = LeafForm::of_bucket(context, bucket).await?;
    let upload = context.sessions.begin().await?;
    let pieces = source(upload.owner()).map_ok(Piece::Bytes);
    Staged::store_as(context, upload, pieces, UploadOptions::default(), form).await
}

/// Builds one file from the leaves of `parts`, without reading or copying them. Also stores the
/// parts' [`Manifest`] and returns its CID. For parts that are encrypted with a customer key, that
/// is a [`SealedManifest`].
pub async fn assemble<E: Env>(
    context: &ObjectContext<E>,
    parts: &[Part],
    is_sealed: bool,
) -> Result<(Staged, Cid), Fault> {
    let summary = |part: &Part| PartSummary { size: part.size, checksum: part.checksum.clone() };
    let manifest = Manifest(parts.iter().map(summary).collect());
    let nonces = parts.iter().map(|part| Nonce::of_part(part.upload));
    let manifest = match is_sealed {
        true => SealedManifest { parts: manifest, nonces: nonces.collect() }.encode(),
        false => manifest.encode(),
    };
    let manifest = manifest.map_err(|error| Fault::new(Kind::Internal, error.to_string()))?;
    let (reader, files): (_, Vec<_>) =
        (context.clone(), parts.iter().map(|part| (part.root, part.size)).collect());
    let pieces = stream::iter(files)
        .map(move |(root, size)| leaves(reader.clone(), root, size))
        .buffered(PART_READS_MAX)
        .map_ok(stream::iter)
        .try_flatten()
        .boxed();
    let uploads = parts.iter().map(|part| part.upload).collect();
    let form = LeafForm::of_uploads(context, uploads).await?;
    let staged = Staged::store(context, pieces, UploadOptions::default(), form).await?;
    let cid = Cid::of(Codec::Raw, &manifest);
    upload_block(
        context,
        cid,
        manifest,
        staged.owner(),
        UploadOptions::default(),
        LeafForm::Replicas,
    )
    .await?;
    Ok((staged, cid))
}

async fn leaves<E: Env>(
    context: ObjectContext<E>,
    root: Cid,
    size: u64,
) -> Result<Vec<Result<Piece, Fault>>, Fault> {
    let to_fault = |error: DagError| Fault::new(error.kind(), error.to_string());
    let mut walk = Leaves::new(root, size);
    let mut pieces = Vec::new();
    loop {
        match walk.step().map_err(to_fault)? {
            LeafStep::Leaf(leaf) => {
                let cid = leaf.cid.ok_or_else(|| {
                    Fault::new(Kind::Internal, format!("part {root} has data in an interior node"))
                })?;
                pieces.push(Ok(Piece::Leaf { cid, bytes_len: leaf.bytes_len }));
            }
            LeafStep::Fetch(cid) => {
                walk.supply(&block(&context, Root::Named(cid)).await?).map_err(to_fault)?;
            }
            LeafStep::End => return Ok(pieces),
        }
    }
}

/// Reads the part list of an assembled object.
pub async fn manifest<E: Env>(context: &ObjectContext<E>, cid: Cid) -> Result<Manifest, Fault> {
    let bytes = block(context, Root::Named(cid)).await?;
    Manifest::decode(&bytes).map_err(|error| Fault::new(Kind::Corrupt, error.to_string()))
}

/// Like [`manifest`], for an object that has a customer key.
pub async fn sealed_manifest<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
) -> Result<SealedManifest, Fault> {
    let bytes = block(context, Root::Named(cid)).await?;
    SealedManifest::decode(&bytes).map_err(|error| Fault::new(Kind::Corrupt, error.to_string()))
}

/// Proposes a command under a new request ID. If it is rejected, the blocks of `staged` are
/// released. After an outer error the outcome may be unknown.
pub async fn commit<E: Env>(
    context: &ObjectContext<E>,
    actor: Actor,
    op: Op,
    staged: Option<Staged>,
) -> Result<Result<Outcome, Refusal>, Fault> {
    let request = new_request(&context.env);
    match staged {
        Some(staged) => staged.commit(context, request, op, actor).await,
        None => decide(&context.meta, request, op, actor).await,
    }
}
