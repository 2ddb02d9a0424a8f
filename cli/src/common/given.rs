//! Says what a removal or a change of owner does to the shares and links that a user gave.

use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_bucket;
use cli_client::request::ApiRequest;
use protocol_api::{GivenShare, GivenShares};
use protocol_base::{Fault, Kind};

/// Returns the working shares and links that a bucket's owner gave in it.
pub(crate) async fn given_by_owner(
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
pub(crate) async fn report_stopped(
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

pub(crate) async fn given_by(endpoints: &Endpoints, user: &str) -> Result<Vec<GivenShare>, Fault> {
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

pub(crate) fn describe(GivenShare { id, kind, bucket, key, recipient, .. }: &GivenShare) -> String {
    let with = recipient.as_ref().map(|name| format!(" with {name}")).unwrap_or_default();
    format!("{kind} {id} of {bucket}/{key}{with}")
}
