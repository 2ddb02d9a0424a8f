//! `shoal user rm`, and what a removal or a change of owner does to shares and links.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_bucket;
use cli_client::request::ApiRequest;
use protocol_api::{GivenShare, GivenShares, Handover, HandoverRequest};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::json;

pub(super) async fn remove_user(
    endpoints: &Endpoints,
    name: &str,
    json: bool,
) -> Result<(), Failure> {
    let ended = given_by(endpoints, name).await?;
    let path = format!("users/{}", segment(name));
    ApiRequest::write(Method::DELETE, path, format!("remove user {name}"))
        .execute(endpoints)
        .await?;
    for share in &ended {
        output::warning(&format!("ended {}", describe(share)));
    }
    if json {
        return output::json(&json!({ "name": name }));
    }
    output::line(&output::plain(&format!("removed user {name}")))
}

pub(super) async fn hand_over(
    endpoints: &Endpoints,
    name: &str,
    to: &str,
    json: bool,
) -> Result<(), Failure> {
    let path = format!("users/{}/handover", segment(name));
    let request = ApiRequest::write(Method::POST, path, format!("hand over from {name} to {to}"));
    let done: Handover =
        request.json(&HandoverRequest { to: to.to_owned() }).send(endpoints).await?;
    if done.was_disabled {
        output::warning(&format!(
            "{name} was disabled, so their links have ended; their follows now work again"
        ));
    }
    if json {
        return output::json(&json!({ "name": name, "handover": done }));
    }
    let mut lines =
        Vec::from_iter(done.buckets.iter().map(|it| format!("passed bucket {it} to {to}")));
    lines.extend((done.pins > 0).then(|| format!("passed pins to {to}: {}", done.pins)));
    lines.extend(done.passed.iter().map(|it| format!("passed {} to {}", describe(it), it.giver)));
    lines.extend(done.ended.iter().map(|it| match it.active {
        true => format!("ended {}, who now uses that path instead of Shared/", describe(it)),
        false => format!("ended {}, which had stopped working", describe(it)),
    }));
    lines.push(format!("removed user {name}"));
    lines.iter().try_for_each(|line| output::line(&output::plain(line)))
}

/// Returns the working shares and links that a bucket's owner gave in it.
pub(super) async fn given_by_owner(
    endpoints: &Endpoints,
    bucket: &str,
) -> Result<Vec<GivenShare>, Fault> {
    let Some(found) = unless_refused(read_bucket(endpoints, bucket).await)? else {
        return Ok(Vec::new());
    };
    let given = given_by(endpoints, &found.owner).await?;
    Ok(given.into_iter().filter(|it| it.active && it.bucket == bucket).collect())
}

/// Says which entries of [`given_by_owner`] no longer work.
pub(super) async fn report_stopped(
    endpoints: &Endpoints,
    before: &[GivenShare],
) -> Result<(), Fault> {
    let Some(GivenShare { giver, bucket, .. }) = before.first() else { return Ok(()) };
    let after = given_by(endpoints, giver).await?;
    let stopped: Vec<_> = before.iter().filter(|it| !after.contains(it)).collect();
    for share in &stopped {
        output::warning(&format!("stopped {}", describe(share)));
    }
    if !stopped.is_empty() {
        output::warning(&format!(
            "they relied on the access of {giver}; `shoal grant {bucket} --user {giver} --write` \
             resumes them, and `shoal user rm {giver} --to NAME` can then pass them on"
        ));
    }
    Ok(())
}

async fn given_by(endpoints: &Endpoints, user: &str) -> Result<Vec<GivenShare>, Fault> {
    let path = format!("users/{}/shares", segment(user));
    let request = ApiRequest::get(path, format!("list the shares of {user}"));
    Ok(unless_refused(request.send::<GivenShares>(endpoints).await)?.unwrap_or_default().shares)
}

/// The change itself explains a wrong name or a lack of rights.
fn unless_refused<T>(result: Result<T, Fault>) -> Result<Option<T>, Fault> {
    match result {
        Err(fault) if matches!(fault.kind, Kind::NotFound | Kind::Denied) => Ok(None),
        result => result.map(Some),
    }
}

fn describe(GivenShare { id, kind, bucket, key, recipient, .. }: &GivenShare) -> String {
    let with = recipient.as_ref().map(|name| format!(" with {name}")).unwrap_or_default();
    format!("{kind} {id} of {bucket}/{key}{with}")
}
