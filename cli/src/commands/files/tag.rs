//! `shoal tag`: shows or changes the tags of an object.

use std::collections::BTreeMap;

use cli_base::failure::Failure;
use cli_base::target::Name;
use cli_base::value::Tag;
use cli_base::{human, output};
use cli_client::metadata::{UPDATE_ATTEMPTS_MAX, read_for_update};
use cli_client::request::ApiRequest;
use protocol_api::{Object, ObjectOp};
use protocol_base::Kind;

use crate::args::Tags;
use crate::paths::{Resolver, Use};
use crate::render::ObjectRow;

/// Sets, removes or shows tags. Concurrent changes to other tags are preserved.
///
/// # Errors
/// [`Kind::Precondition`] if `--if-match` fails or every attempt conflicts. Otherwise the most
/// specific error from the endpoints.
pub(crate) async fn tag(paths: &Resolver<'_>, args: &Tags, json: bool) -> Result<(), Failure> {
    let Tags { name, tags, remove, if_match } = args;
    let (endpoints, name) = (paths.endpoints, &paths.file(name, Use::Change).await?);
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
