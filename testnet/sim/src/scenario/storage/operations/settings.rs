//! Requests that set policies and related settings, and writes that test them.

use node_peer::objects::s3;
use node_runtime::env::Env as _;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::policy::{self, Acl, Ownership, PublicAccessBlock};
use protocol_metadata::metadata::s3::{NewObject, Origin, S3Op, Website};
use protocol_metadata::metadata::share::ShareRefusal;
use protocol_metadata::metadata::trash::TrashRefusal;
use protocol_metadata::metadata::{
    Access, Actor, BucketName, BucketSetting, ObjectName, Op, Refusal, SettingOp, SettingRefusal,
    UserName,
};

use super::writes::put_of;
use crate::properties::Property;
use crate::scenario::storage::client::Client;
use crate::scenario::storage::policy::{Rule, Sender, Verb, When, document};
use crate::scenario::storage::view::AccessView;

/// Events without which the checks of policies and customer keys are vacuous.
pub(in crate::scenario::storage) const EVENTS: [&str; 4] =
    [ALLOWED_BY_POLICY, DENIED_BY_POLICY, ANONYMOUS_WRITE, super::reads::SEALED_READ];

const ALLOWED_BY_POLICY: &str = "write allowed by a policy";
const DENIED_BY_POLICY: &str = "write denied by a policy";
const ANONYMOUS_WRITE: &str = "anonymous write";

/// Commits a setting, and checks that it took effect.
async fn set(
    client: &mut Client,
    name: BucketName,
    setting: BucketSetting,
    holds: impl Fn(&AccessView) -> bool,
) -> Result<(), Fault> {
    let claim = format!("{name} has {setting:?}");
    let op = Op::Setting(SettingOp::Bucket { name: name.clone(), setting });
    client.send(&name, Access::Manage, op).await?;
    client.expect(Property::Named, &claim, |view| {
        view.buckets.get(&name).is_some_and(|bucket| holds(&bucket.access))
    });
    Ok(())
}

fn rule(client: &mut Client) -> Result<Rule, Fault> {
    let verb = client.pick([
        Verb::Read,
        Verb::Read,
        Verb::Write,
        Verb::Write,
        Verb::Write,
        Verb::Erase,
        Verb::Configure,
    ])?;
    let flag = client.one_in(2);
    Ok(Rule {
        is_deny: verb == Verb::Erase || client.one_in(3),
        user: Some(client.user()?).filter(|_| client.one_in(2)),
        verb,
        prefix: client.pick(["", "", "a", "logs/"])?.to_owned(),
        when: client.pick([When::Always, When::Secure(flag), When::Office(flag)])?,
    })
}

pub(super) async fn set_policy(mut client: Client) -> Result<(), Fault> {
    let (name, count) = (client.bucket()?, client.pick(0..5)?);
    let rules: Vec<Rule> = (0..count).map(|_| rule(&mut client)).collect::<Result<_, _>>()?;
    apply_policy(&mut client, name, rules).await
}

pub(super) async fn apply_policy(
    client: &mut Client,
    name: BucketName,
    rules: Vec<Rule>,
) -> Result<(), Fault> {
    let parsed = (!rules.is_empty()).then(|| {
        let document = document(&name, &rules);
        (policy::parse(&document, &name).expect("the policy is valid"), document)
    });
    set(client, name, BucketSetting::Policy(parsed), |access| access.policy == rules).await
}

pub(super) async fn set_public_access(mut client: Client) -> Result<(), Fault> {
    let name = client.bucket()?;
    match client.prng.below(4) {
        0 => {
            let acl = client.pick([Acl::Private, Acl::PublicReadWrite, Acl::PublicReadWrite])?;
            set(&mut client, name, BucketSetting::Acl(acl), |it| it.acl == acl).await
        }
        1 => {
            let wanted = client.pick([None, Some(Ownership::BucketOwnerEnforced)])?;
            set(&mut client, name, BucketSetting::Ownership(wanted), |it| it.ownership == wanted)
                .await
        }
        _ => {
            let block = PublicAccessBlock {
                block_public_acls: client.one_in(3),
                ignore_public_acls: client.one_in(3),
                block_public_policy: client.one_in(3),
                restrict_public_buckets: client.one_in(3),
            };
            let setting = BucketSetting::PublicAccessBlock(
                Some(block).filter(|it| *it != PublicAccessBlock::default()),
            );
            set(&mut client, name, setting, |it| it.block == block).await
        }
    }
}

pub(super) async fn set_website(mut client: Client) -> Result<(), Fault> {
    let (name, index) = (client.bucket()?, client.pick([None, Some("a"), Some("b")])?);
    let website = index.map(|index| Website::Pages {
        index: index.to_owned(),
        error: None,
        rules: Vec::new(),
    });
    let setting = BucketSetting::Website(website.clone().map(Box::new));
    set(&mut client, name, setting, |access| access.website == website).await
}

/// Requires encryption and gives a bucket default encryption, or tries to end the requirement.
pub(super) async fn require_encryption(mut client: Client) -> Result<(), Fault> {
    // The daemon does this when it starts.
    client.node.meta().clone().declare_encryption().await;
    let required = !client.one_in(4);
    let user = if client.one_in(4) { client.user()? } else { UserName::admin() };
    client
        .commit(Actor::User(user), Op::Setting(SettingOp::RequireEncryption(required)), None)
        .await?;
    let is_encrypted = client.node.env().is_encrypted();
    client.expect(Property::Named, &format!("required encryption is {required}"), |view| {
        view.requires_encryption == required && (is_encrypted || !required)
    });
    let (name, is_set) = (client.bucket()?, !client.one_in(3));
    let setting = BucketSetting::Encryption(is_set.then_some(false));
    set(&mut client, name, setting, |access| access.is_encrypted == is_set).await?;
    if is_set { Ok(()) } else { Err(Fault::new(Kind::NotFound, "only a new setting counts")) }
}

/// Writes as anyone to a bucket that has a policy or an ACL. The outcome must match the request as the
/// gateway saw it, so this also detects a wrong refusal, and a context that the leader never gets.
pub(super) async fn write_as_anyone(mut client: Client) -> Result<(), Fault> {
    let mut buckets = client.view.buckets.clone();
    buckets
        .retain(|_, bucket| !bucket.access.policy.is_empty() || bucket.access.acl != Acl::Private);
    let name = ObjectName { bucket: client.pick(buckets.into_keys())?, ..client.name()? };
    let (actor, bytes) = (client.anyone()?, client.content());
    let staged = client.stage(bytes).await?;
    let content = (staged.root(), staged.size(), staged.owner());
    let op = Op::S3(S3Op::Put(Box::new(put_of(
        name.clone(),
        content,
        NewObject::default(),
        Origin::Body,
    ))));
    let result = Box::pin(s3::commit(&client.objects(), actor.clone(), op, Some(staged))).await?;
    let sender = Sender::of(&actor, &client.context);
    let is_full = result == Err(TrashRefusal::HistoryFull.into());
    let is_refused = !is_full
        && matches!(
            result,
            Err(Refusal::Denied { .. }
                | Refusal::NoBucket { .. }
                | Refusal::Setting(_)
                | Refusal::Share(ShareRefusal::NotShared { .. })
                | Refusal::TokenRevoked { .. })
        );
    client.expect(
        Property::Permitted,
        &format!("{sender:?} writing {name:?} gets {result:?}"),
        |view| view.may_write(sender, &name, true) != is_refused,
    );
    let is_granted = client.view.has(sender, &name.bucket, Access::Write);
    match &result {
        Ok(_) if actor.is_anonymous() => client.ledger.count(ANONYMOUS_WRITE),
        Ok(_) if !is_granted && client.view.may_write_unshared(sender, &name, false) => {
            client.ledger.count(ALLOWED_BY_POLICY)
        }
        Err(Refusal::Setting(SettingRefusal::ByPolicy { is_denied: true, .. })) => {
            client.ledger.count(DENIED_BY_POLICY)
        }
        Ok(_) | Err(_) => {}
    }
    Ok(result.map(drop)?)
}
