//! Freezes a folder as a tree. Its files are stored already, so only the directories are written.
//!
//! The tree's upload references every block, so the tree outlives the folder.

use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::dag::directory::Tree;
use protocol_base::dag::pb::Node;
use protocol_base::dag::{self, Block, symlink};
use protocol_base::limits::{LIST_ROWS_MAX, TREE_DEPTH_MAX, TREE_ENTRIES_MAX};
use protocol_base::{Cid, Codec, Fault, Kind, OwnerId};
use protocol_metadata::metadata::files::desktop_trash;
use protocol_metadata::metadata::folders::{Folder, record};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{
    Actor, Content, ContentType, DIRECTORY_TYPE, ListQuery, NamedObject, ObjectName, Op, Outcome,
    Precondition, Reference, RequestId, RequestParams, Source, SourceError, Tags, query, s3,
};

use super::idempotency::request_of;
use super::multipart::{form_to_commit, while_renewed};
use super::propose::submit;
use super::upload::adopt;
use super::write::{self, Change, Description};
use super::{ObjectContext, Root, UploadOptions, begin_upload, block, end_upload, put_block};

/// The total length of a tree's paths. They are held in memory.
const PATH_BYTES_MAX: usize = 32 << 20;

/// Blocks that are read or written at once.
const IN_FLIGHT_MAX: usize = 16;

/// A frozen folder.
#[derive(Clone, Copy, Debug)]
pub struct Frozen {
    pub root: dag::Root,
    pub files: u64,
}

/// What a folder held at one moment.
#[derive(Default)]
struct Snapshot {
    /// Has the empty folders.
    tree: Tree,
    files: Vec<File>,
}

struct File {
    path: String,
    root: Cid,
    size: u64,
    is_symlink: bool,
}

/// Stores a folder as a tree under the new name `to`, or as a pin.
///
/// # Errors
/// [`Kind::Denied`] unless the actor may read every file, [`Kind::Conflict`] while an operation changes the
/// folder, [`Kind::Invalid`] if no tree can hold it, and [`Kind::Precondition`] if `to` exists.
pub async fn freeze<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    request: RequestId,
    folder: Folder,
    to: Option<ObjectName>,
) -> Result<Frozen, Fault> {
    let _turn = context.state.freezing.lock().await;
    let params = RequestParams::Freeze { folder: &folder, to: to.as_ref() };
    let request = request_of(request, actor, &params)?;
    if let Some(name) = to.clone() {
        let precondition = Precondition::absent();
        let change = Change { actor: actor.clone(), request, name, precondition };
        write::precheck(context, &change, &Description::default()).await?;
    }
    let (reader, client) = (actor.clone(), write::client_of(context));
    let read =
        move |state: &dyn Source| match write::rights(state, &reader, &client, &folder.bucket)?
            .filter(Rights::is_visible)
        {
            Some(rights) => Snapshot::take(state, &rights, &folder),
            None => Ok(Err(refusal(Kind::NotFound, "the folder", "its bucket does not exist"))),
        };
    let snapshot = context.meta.read(Freshness::Latest, read).await??;
    let files = snapshot.files.len() as u64;
    let (upload, _) = begin_upload(context, actor.clone()).await?;
    let storing = async {
        let root = snapshot.store(context, actor, upload).await?;
        let op = commit_op(root, upload, to)?;
        let reference = Reference { root: root.cid, size: root.dag_bytes, upload, is_named: false };
        let form = form_to_commit(context, actor, &op, reference).await?;
        let audited = adopt(context, upload, root.cid, form).await?;
        reference.check(&audited).map_err(|error| Fault::new(error.kind(), error.to_string()))?;
        // A repeated request has its first result, and that of a pin does not name the root.
        let request = if let Op::Pin { root, .. } = op {
            request_of(request, actor, &RequestParams::Pin { root })?
        } else {
            request
        };
        if let Outcome::Written(first) = submit(&context.meta, request, op, actor.clone()).await?
            && first.root != root.cid
        {
            return Err(refusal(
                Kind::Conflict,
                "the folder",
                "it changed after the first attempt",
            ));
        }
        Ok(root)
    };
    let root = while_renewed(context, actor, upload, Box::pin(storing)).await;
    // Otherwise the upload ends with its lease.
    drop(end_upload(context, actor.clone(), upload).await);
    Ok(Frozen { root: root?, files })
}

fn commit_op(root: dag::Root, upload: OwnerId, to: Option<ObjectName>) -> Result<Op, Fault> {
    let (root, size) = (root.cid, root.dag_bytes);
    let Some(ObjectName { bucket, key }) = to else { return Ok(Op::Pin { root, size, upload }) };
    let content_type = ContentType::new(DIRECTORY_TYPE)
        .map_err(|error| Fault::new(Kind::Internal, error.to_string()))?;
    Ok(Op::Put {
        bucket,
        key,
        content: Content { root, size, content_type, upload },
        tags: Tags::default(),
        public: false,
        precondition: Precondition::absent(),
        create_bucket: true,
    })
}

fn refusal(kind: Kind, subject: &str, reason: &str) -> Fault {
    Fault::new(kind, format!("cannot freeze {subject}: {reason}"))
}

impl Snapshot {
    fn take(
        state: &dyn Source,
        rights: &Rights,
        folder: &Folder,
    ) -> Result<Result<Self, Fault>, SourceError> {
        let refused = |kind, reason: &str| Ok(Err(refusal(kind, "the folder", reason)));
        if !rights.allows(&Operation::listing(Action::ListBucket, &folder.prefix, None)) {
            return refused(Kind::Denied, "access to it is denied");
        }
        if record::running(state)?.iter().any(|it| it.request.changes(folder)) {
            return refused(
                Kind::Conflict,
                "an operation is changing it; see `shoal operation ls`",
            );
        }
        let (mut snapshot, mut entries, mut path_bytes) = (Self::default(), 0, 0);
        let prefix = folder.prefix.clone();
        let mut list = ListQuery { prefix, limit: LIST_ROWS_MAX, ..ListQuery::default() };
        let mut last = String::new();
        loop {
            let listing = query::list(state, &folder.bucket, &list)?;
            for object in listing.objects {
                let path = object.name.key.as_str()[folder.prefix.len()..].to_owned();
                if desktop_trash::contains(&path) {
                    continue;
                }
                // Keys are sorted, so a folder is new unless the previous path is in it.
                let folders = path.match_indices('/').map(|(at, _)| &path[..=at]);
                entries += folders.filter(|it| !last.starts_with(it)).count();
                entries += usize::from(!path.is_empty() && !path.ends_with('/'));
                path_bytes += path.len();
                if entries > TREE_ENTRIES_MAX
                    || path_bytes > PATH_BYTES_MAX
                    || path.matches('/').count() > TREE_DEPTH_MAX
                {
                    let limits = format!(
                        "a tree holds {TREE_ENTRIES_MAX} entries, {} MiB of paths and {TREE_DEPTH_MAX} levels at most",
                        PATH_BYTES_MAX >> 20
                    );
                    return refused(Kind::Invalid, &limits);
                }
                if let Err((kind, reason)) = snapshot.add(state, rights, &path, object)? {
                    return Ok(Err(refusal(kind, &format!("{path:?}"), reason)));
                }
                last = path;
            }
            list.after = listing.next;
            if list.after.is_none() {
                break;
            }
        }
        if entries == 0 { refused(Kind::NotFound, "it has no files") } else { Ok(Ok(snapshot)) }
    }

    fn add(
        &mut self,
        state: &dyn Source,
        rights: &Rights,
        path: &str,
        NamedObject { name, object }: NamedObject,
    ) -> Result<Result<(), (Kind, &'static str)>, SourceError> {
        let Some(Content { root, size, .. }) = object.content else { return Ok(Ok(())) };
        if size == 0 && path != "/" && name.key.as_str().ends_with('/') {
            self.tree.add_directory(path.strip_suffix('/').unwrap_or(path));
            return Ok(Ok(()));
        }
        let read = Operation::on_object(Action::GetObject, name.key.as_str());
        if !rights.allows(&read.with_existing_tags(Some(&object.tags))) {
            return Ok(Err((Kind::Denied, "access to it is denied")));
        }
        let attributes =
            s3::query::with_attributes(state, &name.bucket, &name.key, object)?.attributes;
        if attributes.sealed_key().is_some() {
            return Ok(Err((Kind::Conflict, "it is encrypted with a customer key")));
        }
        let is_symlink = attributes.metadata.as_map().contains_key(symlink::MARK_ENTRY)
            && (1..=symlink::TARGET_BYTES_MAX).contains(&size)
            && root.codec() == Codec::Raw;
        self.files.push(File { path: path.to_owned(), root, size, is_symlink });
        Ok(Ok(()))
    }

    /// Stores the directories and symlinks, and returns the tree's root.
    async fn store<E: Env>(
        self,
        context: &ObjectContext<E>,
        actor: &Actor,
        upload: OwnerId,
    ) -> Result<dag::Root, Fault> {
        let Self { mut tree, files } = self;
        let mut blocks = Vec::new();
        let mut linked = stream::iter(files).map(|it| it.link(context)).buffered(IN_FLIGHT_MAX);
        while let Some((path, root, block)) = linked.try_next().await? {
            tree.add(&path, root);
            blocks.extend(block);
        }
        let build = move || tree.build(&mut blocks).map(|root| (root, blocks));
        let (root, blocks) = context.env.compute(build).await.map_err(|(path, error)| {
            refusal(Kind::Invalid, &format!("\"./{}\"", path.escape_debug()), &error.to_string())
        })?;
        let options = UploadOptions::default();
        let put = |Block { cid, bytes }| put_block(context, actor, upload, (cid, bytes), options);
        stream::iter(blocks).map(put).buffer_unordered(IN_FLIGHT_MAX).try_collect::<()>().await?;
        Ok(root)
    }
}

impl File {
    /// Returns its path, what its directory links to, and the block of a symlink.
    async fn link<E: Env>(
        self,
        context: &ObjectContext<E>,
    ) -> Result<(String, dag::Root, Option<Block>), Fault> {
        let Self { path, root: cid, size, is_symlink } = self;
        if cid.codec() == Codec::Raw && !is_symlink {
            return Ok((path, dag::Root { cid, size, dag_bytes: size }, None));
        }
        let unreadable = |kind, reason: String| refusal(kind, &format!("{path:?}"), &reason);
        let bytes = block(context, Root::Named(cid)).await;
        let bytes = bytes.map_err(|fault| unreadable(fault.kind, fault.to_string()))?;
        if is_symlink {
            let link = symlink::build(&bytes);
            let root = dag::Root { cid: link.cid, size: 0, dag_bytes: link.bytes.len() as u64 };
            return Ok((path, root, Some(link)));
        }
        let node = Node::decode(&bytes, usize::MAX);
        let links = node.map_err(|error| unreadable(error.kind(), error.to_string()))?.links;
        let dag_bytes =
            links.iter().fold(bytes.len() as u64, |sum, it| sum.saturating_add(it.dag_bytes));
        Ok((path, dag::Root { cid, size, dag_bytes }, None))
    }
}
