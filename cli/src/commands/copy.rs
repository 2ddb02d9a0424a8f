//! `shoal cp` and `shoal mv`, for one object or a folder. No content is transferred.

use std::path::Path;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, Destination, Name};
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_object;
use cli_client::moves::{follow_folder, move_request};
use cli_client::request::{ApiRequest, Preconditions};
use cli_transfer::filter::Filter;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use futures::stream::{self, StreamExt};
use protocol_api::{Object, ObjectOp};
use protocol_base::{Fault, Kind};

use crate::args::parse::usage_fault;
use crate::args::{Copy, Move};
use crate::commands::path_advice;
use crate::render::totals::Totals;
use crate::render::{self, ObjectRow};

/// Concurrent requests. Each waits for a metadata commit.
const REQUESTS_IN_FLIGHT: usize = 16;

pub(crate) async fn copy(endpoints: &Endpoints, args: &Copy, json: bool) -> Result<(), Failure> {
    let Copy { from, to, conditions, recursive, .. } = args;
    let tags = args.tags.iter().map(|tag| (tag.name.clone(), tag.value.clone()));
    let op = &|from: &Name| ObjectOp::Copy {
        from: from.source(args.version.as_deref()),
        tags: (!args.tags.is_empty()).then(|| tags.clone().collect()),
        content_type: args.content_type.clone(),
    };
    Operation { endpoints, verb: "copy", from, to, conditions: conditions.into(), op }
        .run(*recursive, json)
        .await
}

pub(crate) async fn rename(endpoints: &Endpoints, args: &Move, json: bool) -> Result<(), Failure> {
    let Move { from, to, conditions, recursive } = args;
    let op = &|from: &Name| ObjectOp::Move { from: from.source(None) };
    Operation { endpoints, verb: "move", from, to, conditions: conditions.into(), op }
        .run(*recursive, json)
        .await
}

/// Returns the source of a recursive copy or move, and the path that it gets.
pub(super) fn old_and_new_path(
    from: &str,
    to: &str,
) -> Result<(BucketPrefix, BucketPrefix), String> {
    let (from, mut to): (BucketPrefix, BucketPrefix) = (from.parse()?, to.parse()?);
    if let Some(last) = from.exact_and_folder()?.0.as_ref().and_then(Name::file_name)
        && (to.prefix.is_empty() || to.prefix.ends_with('/'))
    {
        to.prefix.push_str(last);
    }
    Ok((from, to))
}

struct Operation<'a> {
    endpoints: &'a Endpoints,
    verb: &'static str,
    from: &'a str,
    to: &'a str,
    conditions: Preconditions,
    op: &'a dyn Fn(&Name) -> ObjectOp,
}

impl Operation<'_> {
    async fn run(&self, recursive: bool, json: bool) -> Result<(), Failure> {
        let endpoints = self.endpoints;
        let totals = Totals::to(if self.verb == "move" { "Moved" } else { "Copied" });
        if !recursive {
            let (from, to) = self
                .names()
                .map_err(|reason| usage_fault(&self.fault(Kind::Invalid, &reason).detail))?;
            render::object(self.request(&from, &to).send(endpoints).await?, totals, json)?;
            path_advice::check_destination(endpoints, &to, Path::new(&from.key)).await;
            return Ok(());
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
        let Ok(source) = self.from.parse().map(Folder::new) else { return };
        let from = source.location();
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

    /// Returns the source and destination of a single object.
    fn names(&self) -> Result<(Name, Name), String> {
        let from = Name::parse_for_body(self.from)
            .map_err(|reason| format!("{reason}; use -r for a folder"))?;
        let to = match self.to.parse()? {
            Destination::Name(name) => name,
            Destination::Prefix(location) => location.join(from.file_name().ok_or(
                "the key does not end in a file name; write out the new name, or use -r for a folder",
            )?)?,
        };
        Ok((from, to))
    }

    /// Returns the destination folder and each source with its destination and version.
    async fn plan(&self) -> Result<(Folder, Vec<(Name, Name, String)>), Fault> {
        let invalid = |reason: String| self.fault(Kind::Invalid, &reason);
        if self.conditions.names_one_version() {
            return Err(invalid("with -r, a precondition must be `*`".to_owned()));
        }
        let (from, to) = old_and_new_path(self.from, self.to).map_err(invalid)?;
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
