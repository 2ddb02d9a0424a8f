//! `shoal cp` and `shoal mv`, for one object or a folder. Within the cluster, no content is transferred.

use std::cell::RefCell;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name, RemotePath};
use cli_client::endpoint::Endpoints;
use cli_client::metadata::cid_of;
use cli_client::metadata::read_object;
use cli_client::moves::{follow_folder, move_request};
use cli_client::origin::Origin;
use cli_client::request::{ApiRequest, Preconditions};
use cli_sync::one_way::copy_content;
use cli_transfer::filter::Filter;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use cli_transfer::tree::TreeEntry;
use cli_transfer::walk::Dag;
use futures::stream::{self, StreamExt};
use protocol_api::{Object, ObjectOp};
use protocol_base::{Fault, Kind};

use crate::args::{Copy, Move};
use crate::common::{suggest, vacated};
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
        op,
    };
    match is_foreign {
        true => Box::pin(operation.copy_foreign(&source, is_folder, json)).await,
        false => operation.run(*recursive, json).await,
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
    let operation = Operation { endpoints, verb: "move", from, to: &to, conditions, op };
    vacated::report_move(
        endpoints,
        [from, &to],
        args.recursive,
        Box::pin(operation.run(args.recursive, json)),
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

struct Operation<'a> {
    endpoints: &'a Endpoints,
    verb: &'static str,
    from: &'a BucketPrefix,
    to: &'a BucketPrefix,
    conditions: Preconditions,
    op: &'a dyn Fn(&Name) -> ObjectOp,
}

impl Operation<'_> {
    async fn run(&self, recursive: bool, json: bool) -> Result<(), Failure> {
        let endpoints = self.endpoints;
        let totals = Totals::to(if self.verb == "move" { "Moved" } else { "Copied" });
        if !recursive {
            // The source is named only in the body, so it can have a key that no URL can.
            let from = Name { bucket: self.from.bucket.clone(), key: self.from.prefix.clone() };
            return render::object(
                self.request(&from, &name_of(self.to)?).send(endpoints).await?,
                totals,
                json,
            );
        }
        let (folder, plan) = &self.plan().await?;
        let (report, mut rows) = (&Report::new(true), Vec::new());
        // A folder's marker moves before its files. That tells the recipients of a shared folder that
        // the files are not being deleted.
        for batch in
            plan.split_inclusive(|(from, ..)| self.verb == "move" && from.key.ends_with('/'))
        {
            let pairs = stream::iter(batch.iter().take_while(|_| !report.is_stopped()));
            let requests = pairs.map(|(from, to, version)| async move {
                let request = match self.verb {
                    "move" => move_request(from, version, to, &self.conditions),
                    _ => self.request(from, to),
                };
                folder
                    .retrying(endpoints, report, async |_| request.send::<Object>(endpoints).await)
                    .await
            });
            let mut responses = requests.buffered(REQUESTS_IN_FLIGHT);
            while let Some(response) = responses.next().await {
                match response {
                    Ok(object) if json => rows.push(ObjectRow::of(object)),
                    Ok(object) => {
                        let line = render::line_or_total(&object, &totals);
                        line.iter().for_each(|line| report.line(line));
                    }
                    Err(fault) => report.fail(fault),
                }
            }
        }
        drop(totals);
        let status = report.status();
        if status.is_ok() && self.verb == "move" {
            self.move_shares(folder.location()).await;
        }
        status.and(if json { output::json(&rows) } else { Ok(()) })
    }

    /// Makes the shares and links of a moved folder follow it. Those of a whole bucket stay.
    async fn move_shares(&self, to: &BucketPrefix) {
        let from = &self.from.to_folder();
        if from.prefix.is_empty() {
            return;
        }
        let prefix = (from.bucket == to.bucket).then_some(to.prefix.as_str());
        let notices = follow_folder(self.endpoints, from, prefix).await;
        for notice in notices.unwrap_or_else(|fault| vec![fault.detail]) {
            output::warning(&notice);
        }
    }

    fn request(&self, from: &Name, to: &Name) -> ApiRequest {
        let operation = format!("{} {from} to {to}", self.verb);
        ApiRequest::on_object(to, &(self.op)(from), operation).conditions(&self.conditions)
    }

    fn fault(&self, kind: Kind, reason: &str) -> Fault {
        Fault::new(kind, format!("cannot {} {} to {}: {reason}", self.verb, self.from, self.to))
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

    /// Returns the destination folder and each source with its destination and version.
    async fn plan(&self) -> Result<(Folder, Vec<(Name, Name, String)>), Fault> {
        let invalid = |reason: String| self.fault(Kind::Invalid, &reason);
        if self.conditions.names_one_version() {
            return Err(invalid("with -r, a precondition must be `*`".to_owned()));
        }
        let (from, to) = (self.from.clone(), self.to);
        let (exact, _) = from.exact_and_folder().map_err(invalid)?;
        let (source, destination) = (Folder::new(from), Folder::new(to.clone()));
        if source.contains(&destination) {
            return Err(invalid("the destination is the source or lies inside it".to_owned()));
        }
        destination.probe(self.endpoints).await?;
        let mut plan = Vec::new();
        if let Some(name) = exact {
            match read_object(self.endpoints, &name, None).await {
                Ok(object) => {
                    let target = Name::new(&to.bucket, &to.prefix).map_err(invalid)?;
                    plan.push((name, target, object.version.unwrap_or_default()));
                }
                Err(fault) if fault.kind == Kind::NotFound => {}
                Err(fault) => return Err(fault),
            }
        }
        let listed = source.list(self.endpoints, &Filter::default()).await?;
        for (relative, file) in listed.unwrap_or_default() {
            plan.push((source.name(&relative)?, destination.name(&relative)?, file.version));
        }
        if plan.is_empty() {
            return Err(self.fault(Kind::NotFound, "no object has this prefix"));
        }
        // Moving a/b up to a maps a/b/b/x onto a/b/x. The plan is sorted by source.
        let is_source = |name: &Name| plan.binary_search_by(|(from, ..)| from.cmp(name)).is_ok();
        if let Some((from, to, _)) = plan.iter().find(|(_, to, _)| is_source(to)) {
            return Err(invalid(format!(
                "{from} would overwrite {to}, which is also a source; use an intermediate prefix"
            )));
        }
        Ok((destination, plan))
    }
}
