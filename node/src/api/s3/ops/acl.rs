//! The `private` and `public-read` ACLs. Access for other users is managed with Shoal's grants.

use protocol::metadata::s3::{BucketChange, VersionChange};
use protocol::metadata::{Access, UserName};
use s3s::dto::*;

use crate::api::s3::call::Call;
use crate::api::s3::error::{Result, error};
use crate::api::s3::{describe, fields};

const ALL_USERS: &str = "http://acs.amazonaws.com/groups/global/AllUsers";

fn grants(owner: &UserName, public_read: bool) -> Vec<Grant> {
    let grant = |kind, id: Option<String>, uri, permission| Grant {
        grantee: Some(Grantee {
            type_: Type::from_static(kind),
            display_name: id.clone(),
            id,
            uri,
            email_address: None,
        }),
        permission: Some(Permission::from_static(permission)),
    };
    let everyone = grant(Type::GROUP, None, Some(ALL_USERS.to_owned()), Permission::READ);
    let owner =
        grant(Type::CANONICAL_USER, Some(owner.to_string()), None, Permission::FULL_CONTROL);
    public_read.then_some(everyone).into_iter().chain([owner]).collect()
}

/// Returns whether a request asks for `public-read`. An ACL document in the body must be equivalent
/// to either `private` or `public-read`.
async fn is_public(call: &Call, policy: Option<AccessControlPolicy>) -> Result<bool> {
    let policy = match (describe::canned_acl(&call.headers)?, policy) {
        (Some(public_read), None) => return Ok(public_read),
        (None, Some(policy)) => policy,
        _ => return Err(error!(InvalidRequest, "send either x-amz-acl or an ACL document")),
    };
    let owner = call.open(Access::Write).await?.bucket.owner;
    let named = policy.owner.and_then(|named| named.id).filter(|id| !id.is_empty());
    if named.is_some_and(|id| id != owner.as_str()) {
        return Err(error!(AccessDenied, "an ACL cannot change the owner, which is {owner}"));
    }
    let listed = policy.grants.unwrap_or_default();
    let identity = |grant: &Grant| {
        let grantee = grant.grantee.clone().map(|grantee| (grantee.type_, grantee.id, grantee.uri));
        (grantee, grant.permission.clone())
    };
    let is_listed = |grant: &Grant| listed.iter().any(|each| identity(each) == identity(grant));
    let found = [false, true].into_iter().find(|public_read| {
        let canned = grants(&owner, *public_read);
        canned.len() == listed.len() && canned.iter().all(is_listed)
    });
    found.ok_or_else(|| {
        error!(NotImplemented, "only the private and public-read ACLs are supported")
    })
}

pub(in crate::api::s3) async fn of_bucket(
    call: &Call,
    _: GetBucketAclInput,
) -> Result<GetBucketAclOutput> {
    let opened = call.open(Access::Read).await?;
    let owner = &opened.bucket.owner;
    let grants = Some(grants(owner, opened.config.public_read));
    Ok(GetBucketAclOutput { grants, owner: Some(fields::owner(owner)) })
}

pub(in crate::api::s3) async fn set_bucket(
    call: &Call,
    input: PutBucketAclInput,
) -> Result<PutBucketAclOutput> {
    let public_read = is_public(call, input.access_control_policy).await?;
    call.configure(BucketChange::PublicRead(public_read)).await?;
    Ok(PutBucketAclOutput::default())
}

pub(in crate::api::s3) async fn of_object(
    call: &mut Call,
    input: GetObjectAclInput,
) -> Result<GetObjectAclOutput> {
    let (version, opened) = call.version(&input.key, input.version_id.as_deref(), false).await?;
    let owner = &opened.bucket.owner;
    let grants = Some(grants(owner, version.attributes.public_read));
    Ok(GetObjectAclOutput { grants, owner: Some(fields::owner(owner)), ..Default::default() })
}

pub(in crate::api::s3) async fn set_object(
    call: &Call,
    input: PutObjectAclInput,
) -> Result<PutObjectAclOutput> {
    let change = VersionChange::PublicRead(is_public(call, input.access_control_policy).await?);
    call.change_version(&input.key, input.version_id.as_deref(), change).await?;
    Ok(PutObjectAclOutput::default())
}
