//! `shoal key create --keep-history`: lets a user write to a bucket without being able to destroy
//! what it held before. Every step can be repeated, and the user gains access only in the last.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Account, Bucket, GrantAccess, NewUser, SetGrant};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::{Value, json};

use crate::common::bucket_settings::edits::{Addition, LIFECYCLE_RULES, STATEMENTS};
use crate::common::bucket_settings::setting::{LIFECYCLE, POLICY, Setting, VERSIONING};

/// The actions that remove no version from a versioned bucket. The policy denies all others,
/// including those of later releases.
const HARMLESS_ACTIONS: [&str; 11] = [
    "s3:Get*",
    "s3:List*",
    "s3:PutObject",
    "s3:DeleteObject",
    "s3:AbortMultipartUpload",
    "s3:PutObjectTagging",
    "s3:DeleteObjectTagging",
    "s3:PutObjectAcl",
    "s3:PutObjectVersionAcl",
    "s3:PutObjectRetention",
    "s3:PutObjectLegalHold",
];

/// Prepares the bucket and the user. It reports on standard error, because scripts capture the key.
pub(crate) async fn keep_history(
    endpoints: &Endpoints,
    bucket: &str,
    user: &str,
) -> Result<(), Failure> {
    let bucket = &bucket.to_owned();
    let setting = |name| Setting { endpoints, name, bucket, json: false };
    let path = format!("buckets/{}", segment(bucket));
    let info: Bucket =
        ApiRequest::get(path.clone(), format!("read bucket {bucket}")).send(endpoints).await?;
    let lifecycle = setting(LIFECYCLE).read().await?;
    // Fails before any change if the caller cannot manage the policy, or the statement's name is taken.
    denial(bucket, user).add_to(setting(POLICY).read().await?)?;
    prepare_user(endpoints, user).await?;

    // In the other modes, an overwrite or a deletion removes versions sooner or later.
    if info.versioning != "enabled" {
        setting(VERSIONING).write(&json!({ "Status": "Enabled" })).await?;
        output::warning(&format!(
            "enabled versioning in bucket {bucket}; deleted files now stay until you remove them"
        ));
    }
    // The user could fill the limit, and anyone else's next write would evict the earlier versions.
    if let Some(limit) = info.keep_versions {
        let request = ApiRequest::write(Method::PATCH, path, format!("change bucket {bucket}"));
        request.json(&json!({ "keep_versions": 0 })).execute(endpoints).await?;
        output::warning(&format!("removed the limit of {limit} versions from bucket {bucket}"));
    }
    setting(POLICY).update(|policy| denial(bucket, user).add_to(policy)).await?;
    if info.owner != user {
        let path = format!("grants/{}/{}", segment(bucket), segment(user));
        let request =
            ApiRequest::write(Method::PUT, path, format!("grant {user} access to {bucket}"));
        request.json(&SetGrant { access: GrantAccess::Write }).execute(endpoints).await?;
    }
    output::warning(&format!(
        "{user} can write to bucket {bucket}, but cannot remove its versions or change its settings"
    ));
    if let Some(days) = shortest_retention_days(&lifecycle) {
        output::warning(&format!(
            "warning: a lifecycle rule removes versions {days}d after they are replaced, so restore within that time"
        ));
    }
    Ok(())
}

/// Creates a restricted user unless the name exists, and refuses an administrator.
async fn prepare_user(endpoints: &Endpoints, user: &str) -> Result<(), Fault> {
    let request = ApiRequest::get(format!("users/{}", segment(user)), format!("read user {user}"));
    match request.send::<Account>(endpoints).await {
        Ok(account) if account.user.role == "admin" => Err(Fault::new(
            Kind::Conflict,
            format!(
                "{user} is an administrator and could remove the protection; give --user a new name"
            ),
        )),
        Err(fault) if fault.kind == Kind::NotFound => {
            let body = NewUser { name: user.to_owned(), admin: false, restricted: Some(true) };
            let request = ApiRequest::write(Method::POST, "users", format!("create user {user}"));
            request.json(&body).execute(endpoints).await?;
            output::warning(&format!("created the restricted user {user}"));
            Ok(())
        }
        result => result.map(drop),
    }
}

fn denial(bucket: &str, user: &str) -> Addition {
    let statement = json!({
        "Effect": "Deny",
        "Principal": { "AWS": format!("arn:aws:iam:::user/{user}") },
        "NotAction": HARMLESS_ACTIONS,
        "Resource": [format!("arn:aws:s3:::{bucket}"), format!("arn:aws:s3:::{bucket}/*")],
    });
    Addition::new(STATEMENTS, format!("keep-history:{user}"), vec![statement])
}

/// Returns the fewest days for which an enabled lifecycle rule keeps a replaced version.
fn shortest_retention_days(lifecycle: &Value) -> Option<u64> {
    let rules = LIFECYCLE_RULES.entries(lifecycle);
    let enabled = rules.iter().filter(|rule| rule["Status"] == "Enabled");
    enabled.filter_map(|rule| rule["NoncurrentVersionExpiration"]["NoncurrentDays"].as_u64()).min()
}
