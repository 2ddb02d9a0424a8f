//! `shoal restore` and `shoal tag`: restore an older version, and show or change tags. Also rejects
//! `--version` on a CID for other commands.

use std::collections::BTreeMap;

use cli_base::failure::Failure;
use cli_base::target::Name;
use cli_base::value::Tag;
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_for_update;
use cli_client::request::ApiRequest;
use protocol_api::{Object, ObjectOp};
use protocol_base::{Cid, Fault, Kind};

use crate::args::{Restore, Tags};
use crate::commands::{restore, suggest};
use crate::render::totals::Totals;
use crate::render::{self, ObjectRow};

/// Attempts of a read-modify-write that keeps conflicting with other writers.
pub(crate) const UPDATE_ATTEMPTS_MAX: u32 = 8;

/// Rejects `--version` for a CID.
pub(crate) fn reject_version(cid: Cid, version: Option<&str>) -> Result<(), Fault> {
    match version {
        None => Ok(()),
        Some(_) => {
            let detail = format!("--version requires BUCKET/KEY; the CID {cid} has no versions");
            Err(Fault::new(Kind::Invalid, detail))
        }
    }
}

/// Makes an older version the current one. Without a version, [`restore::run`] selects them.
pub(crate) async fn restore(
    endpoints: &Endpoints,
    args: &Restore,
    json: bool,
) -> Result<(), Failure> {
    let Restore { target, if_match, .. } = args;
    let Some(version) = args.version() else {
        return Box::pin(restore::run(endpoints, args, json)).await;
    };
    let name = &Name::new(&target.bucket, &target.prefix).map_err(|reason| {
        Fault::new(Kind::Invalid, format!("cannot restore {target}: {reason}"))
    })?;
    let op = ObjectOp::Restore { version: version.clone() };
    let request = ApiRequest::on_object(name, &op, format!("restore version {version} of {name}"));
    let object =
        request.if_match(if_match.as_ref()).send(endpoints).await.map_err(|mut fault| {
            if fault.kind == Kind::NotFound {
                let command = suggest::command(&["versions", &name.to_string()]);
                let reason = fault.detail.trim_end_matches("; list the object's versions");
                fault.detail = format!("{reason}; `{command}` lists the version numbers");
            }
            fault
        })?;
    render::object(object, Totals::of(&format!("Restored version {version} of")), json)
}

/// Sets, removes or shows tags. Concurrent changes to other tags are preserved.
///
/// # Errors
/// [`Kind::Precondition`] if `--if-match` fails or every attempt conflicts. Otherwise the most
/// specific error from the endpoints.
pub(crate) async fn tag(endpoints: &Endpoints, args: &Tags, json: bool) -> Result<(), Failure> {
    let Tags { name, tags, remove, if_match } = args;
    let mut attempt = 1;
    loop {
        let (before, unchanged) = read_for_update(endpoints, name, if_match.as_ref()).await?;
        if tags.is_empty() && remove.is_empty() {
            return show(name, before, json);
        }
        let mut new_tags = before.tags;
        new_tags.retain(|name, _| !remove.contains(name));
        let op = ObjectOp::Set {
            tags: Some(with_tags(new_tags, tags)),
            content_type: None,
            public: None,
        };
        let request = ApiRequest::on_object(name, &op, format!("tag {name}"));
        match request.if_match(Some(&unchanged)).send::<Object>(endpoints).await {
            Ok(object) => return show(name, object, json),
            Err(fault) if fault.kind == Kind::Precondition && attempt < UPDATE_ATTEMPTS_MAX => {
                attempt += 1
            }
            Err(fault) => return Err(fault.into()),
        }
    }
}

fn show(name: &Name, object: Object, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(&ObjectRow::of(object));
    }
    if output::is_terminal() {
        let tags = human::count(object.tags.len() as u64, "tag");
        output::line(&output::plain(&format!("{name} has {tags}")))?;
    }
    let lines =
        object.tags.iter().map(|(name, value)| output::plain(&format!("{name}={value}")) + "\n");
    output::text(&lines.collect::<String>())
}

fn with_tags(mut tags: BTreeMap<String, String>, more: &[Tag]) -> BTreeMap<String, String> {
    tags.extend(more.iter().map(|tag| (tag.name.clone(), tag.value.clone())));
    tags
}
