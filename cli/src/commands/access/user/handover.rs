//! `shoal user rm`: removes a user, or hands what they own to another.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Handover, HandoverRequest};
use reqwest::Method;
use serde_json::json;

use crate::common::given::{describe, given_by};

pub(crate) async fn remove_user(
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

pub(crate) async fn hand_over(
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
