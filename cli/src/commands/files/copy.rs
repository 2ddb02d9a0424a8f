//! `shoal cp` and `shoal mv`, for one object or a folder. Within the cluster, no content is transferred.

use std::cell::RefCell;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name, RemotePath};
use cli_client::endpoint::Endpoints;
use cli_client::listing::list_request;
use cli_client::metadata::cid_of;
use cli_client::operations::folder_name;
use cli_client::origin::Origin;
use cli_client::request::{ApiRequest, Preconditions};
use cli_sync::one_way::copy_content;
use cli_transfer::filter::Filter;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use cli_transfer::tree::TreeEntry;
use cli_transfer::walk::Dag;
use protocol_api::{FolderOperation, Listing, MergeRule, Object, ObjectOp, OperationRequest};
use protocol_base::{Fault, Kind};

use crate::args::{Copy, Move};
use crate::common::confirm::confirm_or;
use crate::common::{operation, suggest, vacated};
use crate::paths::{
    Found, Place, Prefer, Resolver, Use, folder_fault, is_folder, name_of, presence,
};
use crate::render::totals::Totals;
use crate::render::{self, ObjectRow};

/// Concurrent requests. Each waits for a metadata commit.
const REQUESTS_IN_FLIGHT: usize = 16;

pub(crate) async fn copy(paths: &Resolver<'_>, args: &Copy, json: bool) -> Result<(), Failure> {
    let Copy { from: path, recursive, .. } = args;
    let tags = args.tags.iter().map(|tag| (tag.name.clone(), tag.value.clone()));
    let op = &|from: &Name| ObjectOp::Copy {
        from: from.source(args.version.as_deref()),
        tags: (!args.tags.is_empty()).then(|| tags.clone().collect()),
        content_type: args.content_type.clone(),
    };
    let place = paths.place(path, Use::Read).await?;
    let prefer = if *recursive { Prefer::Folder } else { Prefer::file_at(args.version.as_deref()) };
    let source = paths.find_at(&place, prefer).await?;
    if matches!(source, Found::Folder(_)) && !recursive {
        return Err(is_folder(&source.location()).into());
    }
    let is_foreign = matches!(place, Place::Published(_)) || matches!(source, Found::Node(..));
    let from = if is_foreign { source.location() } else { paths.stored(path, Use::Read).await? };
    let is_tree_as_folder = is_foreign && *recursive && source.is_tree();
    let is_folder = is_tree_as_folder || matches!(source, Found::Folder(_));
    let (to, conditions) =
        destination(paths, (path, &from), &args.to, is_folder, (&args.conditions).into()).await?;
    let operation = Operation {
        endpoints: paths.endpoints,
        verb: "copy",
        from: &from,
        to: &to,
        conditions,
        merges: args.merge,
        op,
    };
    match is_foreign {
        true => Box::pin(operation.copy_foreign(&source, is_folder, json)).await,
        false => Box::pin(operation.run(*recursive, is_folder, json)).await,
    }
}

pub(crate) async fn rename(paths: &Resolver<'_>, args: &Move, json: bool) -> Result<(), Failure> {
    let (endpoints, from) = (paths.endpoints, &paths.stored(&args.from, Use::Remove).await?);
    let is_folder =
        args.recursive && (from.is_folder() || presence::is_folder(endpoints, from).await?);
    if !args.recursive && from.is_folder() {
        return Err(folder_fault(from, suggest::recursive()).into());
    } else if !is_folder {
        paths.expect(from);
    }
    let (to, conditions) =
        destination(paths, (&args.from, from), &args.to, is_folder, (&args.conditions).into())
            .await?;
    let op = &|from: &Name| ObjectOp::Move { from: from.source(None) };
    let operation =
        Operation { endpoints, verb: "move", from, to: &to, conditions, merges: args.merge, op };
    vacated::report_move(
        endpoints,
        [from, &to],
        args.recursive,
        Box::pin(operation.run(args.recursive, is_folder, json)),
    )
    .await
}

/// Returns the path that the source gets, and the conditions for writing there.
///
/// In a folder, the source keeps the name by which the user knows it. A bucket, and a folder with a
/// final slash, stand for their contents.
async fn destination(
    paths: &Resolver<'_>,
    (typed, from): (&RemotePath, &BucketPrefix),
    to: &RemotePath,
    is_folder: bool,
    mut conditions: Preconditions,
) -> Result<(BucketPrefix, Preconditions), Fault> {
    let mut location =
        paths.stored(to, if is_folder { Use::WriteFolder } else { Use::WriteFile }).await?;
    // The user may not have known that the name is a folder's, so nothing in it is replaced.
    let mut keeps_existing = false;
    if !is_folder && !location.is_folder() {
        location = paths.entering(location).await?;
        keeps_existing = location.is_folder() && conditions.is_empty();
    }
    let name = typed.text().rsplit('/').next().unwrap_or_default();
    if location.is_folder() && !(is_folder && (name.is_empty() || from.prefix.is_empty())) {
        let joined = match name {
            "" | "." | ".." => Err(format!("{typed} ends in no file name; write out the new name")),
            name => location.join(name),
        };
        location.prefix = joined.map_err(|reason| Fault::new(Kind::Invalid, reason))?.key;
    }
    if keeps_existing {
        if presence::is_file(paths.endpoints, &location).await? {
            let detail = format!("{location} exists; to replace it, give that as the destination");
            return Err(Fault::new(Kind::Conflict, detail));
        }
        conditions = Preconditions::absent();
    }
    Ok((location, conditions))
}

/// Returns whether a folder holds anything besides its own marker.
async fn has_files(endpoints: &Endpoints, folder: &BucketPrefix) -> Result<bool, Fault> {
    let folder = folder.to_folder();
    match list_request(&folder, false).parameter("limit", 2).send::<Listing>(endpoints).await {
        Err(fault) if fault.kind == Kind::NotFound => Ok(false),
        page => Ok(page?.objects.iter().any(|it| it.key.as_ref() != Some(&folder.prefix))),
    }
}

struct Operation<'a> {
    endpoints: &'a Endpoints,
    verb: &'static str,
    from: &'a BucketPrefix,
    to: &'a BucketPrefix,
    conditions: Preconditions,
    merges: bool,
    op: &'a dyn Fn(&Name) -> ObjectOp,
}

impl Operation<'_> {
    async fn run(&self, recursive: bool, is_folder: bool, json: bool) -> Result<(), Failure> {
        let endpoints = self.endpoints;
        let totals = Totals::to(if self.verb == "move" { "Moved" } else { "Copied" });
        // The source is named only in the body, so it can have a key that no URL can.
        let file = Name { bucket: self.from.bucket.clone(), key: self.from.prefix.clone() };
        if !recursive {
            let object = self.request(&file, &name_of(self.to)?).send(endpoints).await?;
            return render::object(object, totals, json);
        } else if self.conditions.names_one_version() {
            return Err(self.fault(Kind::Invalid, "with -r, a precondition must be `*`").into());
        }
        let (report, mut rows) = (Report::new(true), Vec::new());
        let mut show = |object: Object| match json {
            true => rows.push(ObjectRow::of(object)),
            false => render::line_or_total(&object, &totals).iter().for_each(|it| report.line(it)),
        };
        let mut status = Ok(());
        if is_folder {
            status = operation::conclude(&self.run_folder(&mut show).await?, &self.what());
        }
        // A file and a folder can have the same name.
        if !self.from.is_folder() && (!is_folder || presence::is_file(endpoints, self.from).await?)
        {
            match self.request(&file, &name_of(self.to)?).send(endpoints).await {
                Ok(object) => show(object),
                Err(fault) => report.fail(fault),
            }
        }
        drop(totals);
        status.and(report.status()).and(if json { output::json(&rows) } else { Ok(()) })
    }

    /// Has the cluster move or copy the folder.
    async fn run_folder(&self, show: &mut impl FnMut(Object)) -> Result<FolderOperation, Fault> {
        let (folder, to) = (folder_name(self.from), folder_name(self.to));
        let mut run = async |merge| {
            let (from, new) = (folder.clone(), to.clone());
            let body = if let ObjectOp::Copy { tags, content_type, .. } =
                (self.op)(&Name { bucket: String::new(), key: String::new() })
            {
                OperationRequest::Copy {
                    folder: from,
                    to: new,
                    merge,
                    owner: None,
                    tags,
                    content_type,
                }
            } else {
                OperationRequest::Move { folder: from, to: new, merge, owner: None }
            };
            operation::run(self.endpoints, &body, &self.what(), |file| {
                // Someone has already changed a file that comes without its object.
                let key = file.key.replacen(&folder.prefix, &to.prefix, 1);
                let (bucket, version) = (Some(to.bucket.clone()), file.version);
                if !key.is_empty() {
                    show(file.object.unwrap_or(Object {
                        bucket,
                        key: Some(key),
                        version,
                        ..Object::default()
                    }));
                }
            })
            .await
        };
        match run(self.merge_rule()).await {
            Err(fault) if fault.kind == Kind::Precondition => {
                self.confirm_merge().await?;
                run(MergeRule::Replace).await
            }
            result => result,
        }
    }

    /// A precondition says what happens to taken names, so it agrees to a merge.
    fn merge_rule(&self) -> MergeRule {
        match &self.conditions {
            Preconditions { if_none_match: Some(_), .. } => MergeRule::Keep,
            Preconditions { if_match: Some(_), .. } => MergeRule::Update,
            Preconditions { .. } if self.merges => MergeRule::Replace,
            Preconditions { .. } => MergeRule::Never,
        }
    }

    async fn confirm_merge(&self) -> Result<(), Fault> {
        let to = self.to.to_folder();
        let advice = "add --merge to merge the two folders and replace files of the same names";
        let unasked = self.fault(Kind::Conflict, &format!("{to} already has files; {advice}"));
        let question = format!(
            "{to} already has files, so this merges two folders and replaces files of the same names"
        );
        confirm_or(&question, unasked).await
    }

    fn what(&self) -> String {
        format!("{} {} to {}", self.verb, self.from, self.to)
    }

    fn request(&self, from: &Name, to: &Name) -> ApiRequest {
        let operation = format!("{} {from} to {to}", self.verb);
        ApiRequest::on_object(to, &(self.op)(from), operation).conditions(&self.conditions)
    }

    fn fault(&self, kind: Kind, reason: &str) -> Fault {
        Fault::new(kind, format!("cannot {}: {reason}", self.what()))
    }

    /// Copies from a tree or another cluster, whose content this cluster may lack or hold under no name.
    async fn copy_foreign(
        &self,
        source: &Found,
        is_folder: bool,
        json: bool,
    ) -> Result<(), Failure> {
        let (endpoints, totals) = (self.endpoints, Totals::to("Copied"));
        let copy = async |origin: Origin<'_>, mut object: Object, name: &Name| {
            let root = cid_of(name, &object)?;
            if let ObjectOp::Copy { tags, content_type, .. } = (self.op)(name) {
                object.tags = tags.unwrap_or(object.tags);
                object.content_type = content_type.unwrap_or(object.content_type);
            }
            Box::pin(copy_content(Dag { endpoints, origin, root }, &object, name, &self.conditions))
                .await
        };
        if !is_folder {
            let (node, block) = source.open(endpoints).await?;
            let TreeEntry { object, inside } = node.as_object(&block, &self.from.prefix)?;
            let object = source.object().cloned().unwrap_or(object);
            return render::object(
                copy(Origin::Inside(&inside), object, &name_of(self.to)?).await?,
                totals,
                json,
            );
        }
        let folder = source
            .to_folder(endpoints)
            .await?
            .ok_or_else(|| self.fault(Kind::Invalid, "it is not a folder"))?;
        if self.merge_rule() == MergeRule::Never && has_files(endpoints, self.to).await? {
            self.confirm_merge().await?;
        }
        let (report, rows) = (&Report::new(true), RefCell::new(Vec::new()));
        folder.check_complete().unwrap_or_else(|fault| report.fail(fault));
        let listed =
            folder.list_as(endpoints, &Filter::default(), false, |_, object| Ok(object)).await?;
        let copy_one = async |(key, object): (String, Object)| {
            let origin =
                folder.tree_entry(&key).map_or(Origin::Cid, |it| Origin::Inside(&it.inside));
            let object = copy(origin, object, &Folder::new(self.to.clone()).name(&key)?).await?;
            match json {
                true => rows.borrow_mut().push(ObjectRow::of(object)),
                false => {
                    render::line_or_total(&object, &totals).iter().for_each(|it| report.line(it))
                }
            }
            Ok(())
        };
        report
            .for_each(
                listed.into_iter().flatten().filter(|(key, _)| !key.is_empty()),
                REQUESTS_IN_FLIGHT,
                copy_one,
            )
            .await;
        report.status().and(if json { output::json(&rows) } else { Ok(()) })
    }
}
