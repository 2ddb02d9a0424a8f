//! `shoal grant`: lists, gives and revokes access to buckets.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{GROUP_PREFIX, Grant, GrantAccess, Grants, SetGrant};
use reqwest::Method;
use serde_json::json;

use crate::args::GrantArgs;
use crate::common::shares::access_text;

pub(crate) async fn run(
    endpoints: &Endpoints,
    args: &GrantArgs,
    json: bool,
) -> Result<(), Failure> {
    let is_change = args.read || args.write || args.revoke;
    let group = args.group.as_ref().map(|group| format!("{GROUP_PREFIX}{group}"));
    let grantee = group.or_else(|| args.user.clone());
    let (Some(bucket), Some(user), true) = (&args.bucket, &grantee, is_change) else {
        return list(endpoints, args.bucket.as_deref(), grantee.as_deref(), json).await;
    };
    let path = format!("grants/{}/{}", segment(bucket), segment(user));
    if args.revoke {
        let operation = format!("revoke the access of {user} to {bucket}");
        ApiRequest::write(Method::DELETE, path, operation).execute(endpoints).await?;
        if json {
            return output::json(&json!({ "bucket": bucket, "user": user }));
        }
        return output::line(&output::plain(&format!("revoked the grant of {user} on {bucket}")));
    }
    let access = if args.write { GrantAccess::Write } else { GrantAccess::Read };
    let request = ApiRequest::write(Method::PUT, path, format!("grant {user} access to {bucket}"));
    let mut grant: Grant = request.json(&SetGrant { access }).send(endpoints).await?;
    if grant.unrestricted.take() == Some(true) {
        let adds = if args.write { "write access" } else { "the right to copy from it" };
        output::warning(&format!(
            "{user} is unrestricted and can already read {bucket}; the grant only adds {adds}"
        ));
    }
    if json {
        return output::json(&grant);
    }
    let access = access_text(grant.access);
    output::line(&output::plain(&format!("granted {user} {access} access to {bucket}")))
}

async fn list(
    endpoints: &Endpoints,
    bucket: Option<&str>,
    grantee: Option<&str>,
    json: bool,
) -> Result<(), Failure> {
    let request = ApiRequest::get("grants", "list grants")
        .parameter_if("bucket", bucket)
        .parameter_if("user", grantee);
    let grants: Grants = request.send(endpoints).await?;
    if json {
        return output::json(&grants);
    }
    let row = |grant: Grant| [grant.bucket, grant.user, access_text(grant.access).to_owned()];
    let rows: Vec<_> = grants.grants.into_iter().map(row).collect();
    output::table(["BUCKET", "USER", "ACCESS"], &rows)
}
