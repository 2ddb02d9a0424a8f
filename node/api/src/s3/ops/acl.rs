//! Canned ACLs. Access for particular users is managed with policies and Shoal's grants.

use protocol_metadata::metadata::policy::{Acl, Ownership};
use protocol_metadata::metadata::s3::{BucketChange, VersionChange};
use protocol_metadata::metadata::{BucketSetting, Op, SettingOp, UserName};
use s3s::dto::*;

use crate::s3::call::Call;
use crate::s3::error::{Result, error};
use crate::s3::{describe, fields};

const ALL_USERS: &str = "http://acs.amazonaws.com/groups/global/AllUsers";

const AUTHENTICATED_USERS: &str = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers";

fn grants(owner: &UserName, acl: Acl) -> Vec<Grant> {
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
    let group = if acl.lets_read(false) { ALL_USERS } else { AUTHENTICATED_USERS };
    let permissions =
        [(Permission::READ, acl != Acl::Private), (Permission::WRITE, acl == Acl::PublicReadWrite)];
    let permissions =
        permissions.into_iter().filter_map(|(name, is_granted)| is_granted.then_some(name));
    let shared = permissions.map(|name| grant(Type::GROUP, None, Some(group.to_owned()), name));
    let owner =
        grant(Type::CANONICAL_USER, Some(owner.to_string()), None, Permission::FULL_CONTROL);
    shared.chain([owner]).collect()
}

/// Returns the ACL that a request asks for. A document in the body must be equivalent to a canned one.
async fn requested(call: &Call, policy: Option<AccessControlPolicy>) -> Result<Acl> {
    let policy = match (describe::canned_acl(&call.headers)?, policy) {
        (Some(acl), None) => return Ok(acl),
        (None, Some(policy)) => policy,
        _ => return Err(error!(InvalidRequest, "send either x-amz-acl or an ACL document")),
    };
    let owner = call.open().await?.bucket.owner;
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
    let found = describe::ACLS.into_iter().find(|acl| {
        let canned = grants(&owner, *acl);
        canned.len() == listed.len() && canned.iter().all(is_listed)
    });
    found.ok_or_else(|| {
        error!(NotImplemented, "only canned ACLs are supported; use a bucket policy")
    })
}

pub(in crate::s3) async fn of_bucket(
    call: &Call,
    _: GetBucketAclInput,
) -> Result<GetBucketAclOutput> {
    let opened = call.open().await?;
    let owner = &opened.bucket.owner;
    let grants = Some(grants(owner, opened.rights.settings().acl(opened.config.public_read)));
    Ok(GetBucketAclOutput { grants, owner: Some(fields::owner(owner)) })
}

pub(in crate::s3) async fn set_bucket(
    call: &Call,
    input: PutBucketAclInput,
) -> Result<PutBucketAclOutput> {
    let acl = requested(call, input.access_control_policy).await?;
    if [Acl::Private, Acl::PublicRead].contains(&acl) {
        // These two are stored as a flag, apart from the other settings.
        call.configure(BucketChange::PublicRead(acl == Acl::PublicRead)).await?;
    } else {
        call.set(BucketSetting::Acl(acl)).await?;
    }
    Ok(PutBucketAclOutput::default())
}

pub(in crate::s3) async fn of_object(
    call: &mut Call,
    input: GetObjectAclInput,
) -> Result<GetObjectAclOutput> {
    let (version, opened) = call.version(&input.key, input.version_id.as_deref(), false).await?;
    let owner = &opened.bucket.owner;
    let is_disabled = opened.rights.settings().ownership == Some(Ownership::BucketOwnerEnforced);
    let grants =
        Some(grants(owner, if is_disabled { Acl::Private } else { version.attributes.acl() }));
    Ok(GetObjectAclOutput { grants, owner: Some(fields::owner(owner)), ..Default::default() })
}

pub(in crate::s3) async fn set_object(
    call: &Call,
    input: PutObjectAclInput,
) -> Result<PutObjectAclOutput> {
    let acl = requested(call, input.access_control_policy).await?;
    let id = input.version_id.as_deref();
    if acl == Acl::AuthenticatedRead {
        let name = call.name(&input.key)?;
        let version = fields::version_id(id)?;
        call.propose(Op::Setting(SettingOp::AuthenticatedRead { name, version }), None).await??;
    } else {
        call.change_version(&input.key, id, VersionChange::PublicRead(acl != Acl::Private)).await?;
    }
    Ok(PutObjectAclOutput::default())
}
