//! Parses a policy document. Anything that would not be enforced is an error.

use core::ops::Range;
use std::collections::BTreeMap;

use protocol_base::limits::POLICY_BYTES_MAX;

use super::action::Action;
use super::condition::{ANONYMOUS_ID, Condition, Key, Test};
use super::context::Header;
use super::foreign_actions::{DECIDED_OTHERWISE, UNIMPLEMENTED};
use super::json::Json;
use super::pattern::{Pattern, Syntax};
use super::statement::{Policy, Principals, Statement};
use crate::metadata::name::{BucketName, UserName};

/// Why a document is not a policy that Shoal enforces.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid policy: {0}")]
pub struct PolicyError(String);

type Fields = BTreeMap<String, Json>;

/// Parses the policy of `bucket`.
///
/// # Errors
/// [`PolicyError`], which names the statement and what is wrong with it.
pub fn parse(document: &str, bucket: &BucketName) -> Result<Policy, PolicyError> {
    policy(document, bucket.as_str()).map_err(PolicyError)
}

fn policy(document: &str, bucket: &str) -> Result<Policy, String> {
    if document.len() > POLICY_BYTES_MAX {
        return Err(format!("it has more than {POLICY_BYTES_MAX} bytes"));
    }
    let json: Json = serde_json::from_str(document.trim_start_matches('\u{feff}'))
        .map_err(|error| error.to_string())?;
    let mut fields = json.into_map("the document")?;
    let variables = match text(&mut fields, "Version")?.as_deref() {
        Some("2012-10-17") => true,
        Some("2008-10-17") | None => false,
        Some(other) => return Err(format!("Version must be \"2012-10-17\", not {other:?}")),
    };
    text(&mut fields, "Id")?;
    let items = fields.remove("Statement").map(Json::into_items).unwrap_or_default();
    no_more(&fields)?;
    if items.is_empty() {
        return Err("it needs a Statement".to_owned());
    }
    let parse = |(item, number): (Json, usize)| {
        statement(item, bucket, variables).map_err(|reason| format!("statement {number}: {reason}"))
    };
    let mut statements: Vec<_> = items.into_iter().zip(1..).map(parse).collect::<Result<_, _>>()?;
    // A statement with only foreign actions must not make the bucket visible or public.
    statements.retain(|statement| statement.actions != 0);
    Ok(Policy { statements })
}

fn text(fields: &mut Fields, name: &str) -> Result<Option<String>, String> {
    fields.remove(name).map(|value| value.into_text(name)).transpose()
}

fn no_more(fields: &Fields) -> Result<(), String> {
    fields.keys().next().map_or(Ok(()), |name| Err(format!("the field {name:?} is not supported")))
}

/// Takes `name` or its negation, and returns whether it was the negation.
fn either(fields: &mut Fields, name: &str) -> Result<(Json, bool), String> {
    match (fields.remove(name), fields.remove(&format!("Not{name}"))) {
        (Some(value), None) => Ok((value, false)),
        (None, Some(value)) => Ok((value, true)),
        _ => Err(format!("it needs either {name} or Not{name}")),
    }
}

fn statement(json: Json, bucket: &str, variables: bool) -> Result<Statement, String> {
    let mut fields = json.into_map("it")?;
    text(&mut fields, "Sid")?;
    let is_deny = match text(&mut fields, "Effect")?.as_deref() {
        Some("Allow") => false,
        Some("Deny") => true,
        _ => return Err("Effect must be Allow or Deny".to_owned()),
    };
    let (names, is_not_principal) = either(&mut fields, "Principal").map_err(|reason| {
        format!(r#"{reason}; to use an IAM policy, add "Principal": {{"AWS": "USER"}}"#)
    })?;
    let principals = principals(names, is_not_principal, is_deny)?;
    let lists_actions = fields.contains_key("Action");
    let (action_names, is_not_action) = either(&mut fields, "Action")?;
    let actions = actions(action_names, is_not_action, is_deny)?;
    let (resources, inverts_objects) = either(&mut fields, "Resource")?;
    let (names_bucket, objects) = self::resources(resources, bucket, variables)?;
    let conditions = fields.remove("Condition").map(|json| conditions(json, variables));
    no_more(&fields)?;
    let statement = Statement {
        is_deny,
        principals,
        actions,
        covers_bucket: names_bucket != inverts_objects,
        objects,
        inverts_objects,
        conditions: conditions.transpose()?.unwrap_or_default(),
    };
    if lists_actions && actions == 0 {
        return Ok(statement);
    }
    let has_resource = |action: &Action| match action.is_on_object() {
        true => inverts_objects || !statement.objects.is_empty(),
        false => statement.covers_bucket,
    };
    let covered = || Action::ALL.iter().filter(|it| statement.has(**it) && has_resource(it));
    if is_deny && covered().next().is_none() {
        return Err(format!(
            "it would deny nothing; actions on objects need a resource such as arn:aws:s3:::{bucket}/*, \
             and those on the bucket need arn:aws:s3:::{bucket}"
        ));
    }
    if is_deny
        && !covered().any(|action| statement.conditions.iter().all(|it| it.can_hold(*action)))
    {
        return Err(
            "it would deny nothing, because none of its actions has all of its condition keys"
                .to_owned(),
        );
    }
    Ok(statement)
}

fn principals(json: Json, is_negated: bool, is_deny: bool) -> Result<Principals, String> {
    let mut names = Vec::new();
    match json {
        Json::Text(text) if text == "*" => names.push(text),
        json @ (Json::Text(_) | Json::List(_) | Json::Map(_)) => {
            for (kind, value) in json.into_map("a principal other than \"*\"")? {
                if kind != "AWS" && kind != "CanonicalUser" {
                    return Err(format!("principals of type {kind:?} are not supported"));
                }
                names.extend(value.into_texts(&kind)?);
            }
        }
    }
    let is_everyone = names.iter().any(|name| name == "*");
    let users = names.iter().filter(|name| *name != "*").map(|name| user(name));
    let users: Vec<UserName> = users.collect::<Result<_, _>>()?;
    match (is_negated, is_everyone) {
        _ if names.is_empty() => Err("it names no principal".to_owned()),
        (false, true) => Ok(Principals::Everyone),
        (false, false) => Ok(Principals::Users(users)),
        (true, false) if is_deny => Ok(Principals::AllExcept(users)),
        (true, _) => Err("NotPrincipal needs Deny and particular users".to_owned()),
    }
}

/// A cluster has one set of users, so the account in a user's ARN has no meaning.
fn user(text: &str) -> Result<UserName, String> {
    let name = match text.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split_once(':')) {
        Some((account, "root")) => Some(account),
        Some((_, resource)) => resource.strip_prefix("user/"),
        None => Some(text),
    };
    name.and_then(|name| UserName::new(name).ok()).ok_or_else(|| {
        format!("the principal {text:?} is not \"*\", a user's name or arn:aws:iam:::user/NAME")
    })
}

fn actions(json: Json, is_negated: bool, is_deny: bool) -> Result<u64, String> {
    let mut bits = 0;
    for name in json.into_texts("Action")? {
        let lower = name.to_ascii_lowercase();
        let pattern = Pattern::parse(&lower, Syntax { wildcards: true, variables: false })?;
        let matches =
            |action: &&str| pattern.matches(&format!("s3:{}", action.to_ascii_lowercase()), None);
        let is_named = |action: &&Action| matches(&action.name());
        bits |= match Action::ALL.iter().filter(is_named).map(|action| action.bit()).sum() {
            0 if is_deny && !is_negated && DECIDED_OTHERWISE.iter().any(matches) => {
                return Err(format!("a bucket policy cannot deny the action {name:?}"));
            }
            0 if DECIDED_OTHERWISE.iter().chain(UNIMPLEMENTED).any(matches) => 0,
            0 => return Err(format!("the action {name:?} is not supported")),
            // These also cover the actions of later releases.
            _ if lower == "*" || lower == "s3:*" => u64::MAX,
            named => named,
        };
    }
    bits = if is_negated { !bits } else { bits };
    // Otherwise naming a version would get around the denial.
    let denied = Action::ALL.iter().filter(|action| is_deny && bits & action.bit() != 0);
    Ok(denied.fold(bits, |bits, action| bits | action.on_version().bit()))
}

/// Returns whether a resource matches the bucket, and those that can match its objects.
fn resources(json: Json, bucket: &str, variables: bool) -> Result<(bool, Vec<Pattern>), String> {
    let syntax = Syntax { wildcards: true, variables };
    let mut names_bucket = false;
    let mut objects = Vec::new();
    for text in json.into_texts("Resource")? {
        let outside = || format!("the resource {text:?} is not arn:aws:s3:::{bucket} or within it");
        let name = if text == "*" { Some("*") } else { text.strip_prefix("arn:aws:s3:::") };
        let name = name.ok_or_else(outside)?;
        let first = name.split('/').next().unwrap_or_default();
        if !Pattern::parse(first, syntax)?.matches(bucket, None) {
            return Err(outside());
        }
        names_bucket |= first == name;
        // No object has an empty key.
        if name.len() > first.len() + 1 || name.contains('*') {
            objects.push(Pattern::parse(name, syntax)?);
        }
    }
    Ok((names_bucket, objects))
}

fn conditions(json: Json, variables: bool) -> Result<Vec<Condition>, String> {
    let mut conditions = Vec::new();
    for (operator, tests) in json.into_map("Condition")? {
        let tests = tests.into_map(&format!("{operator:?}"))?;
        if tests.is_empty() {
            return Err(format!("the operator {operator:?} has no condition key"));
        }
        for (name, values) in tests {
            let values = values.into_texts(&format!("{name:?}"))?;
            let parsed = condition(&operator, &name, &values, variables)?;
            if name.eq_ignore_ascii_case("aws:userid") {
                conditions.extend(on_user_id(parsed)?);
            } else {
                conditions.push(parsed);
            }
        }
    }
    Ok(conditions)
}

/// Expresses a condition on `aws:userid` as conditions on the user's name. The two keys differ only
/// for an anonymous client, so that case is decided here.
fn on_user_id(condition: Condition) -> Result<Vec<Condition>, String> {
    let is_negated = condition.is_negated;
    if condition.test == Test::Present {
        return match is_negated {
            true => Err(format!("aws:userid is never null; compare it with {ANONYMOUS_ID:?}")),
            false => Ok(Vec::new()),
        };
    }
    let matches_anonymous =
        condition.test.patterns().iter().any(|pattern| pattern.matches(ANONYMOUS_ID, None));
    let mut conditions =
        vec![Condition { if_exists: matches_anonymous && !is_negated, ..condition }];
    if matches_anonymous && is_negated {
        conditions.push(Condition {
            key: Key::UserName,
            test: Test::Present,
            is_negated: false,
            if_exists: false,
        });
    }
    Ok(conditions)
}

/// Returns the numbers that a numeric operator accepts, before any negation.
fn numbers(operator: &str, value: &str) -> Result<Range<u64>, String> {
    let number: u64 =
        value.parse().map_err(|_| format!("{operator} needs a whole number, not {value:?}"))?;
    let next = number.saturating_add(1);
    match operator {
        "NumericEquals" | "NumericNotEquals" => Ok(number..next),
        "NumericLessThan" => Ok(0..number),
        "NumericLessThanEquals" => Ok(0..next),
        "NumericGreaterThan" => Ok(next..u64::MAX),
        "NumericGreaterThanEquals" => Ok(number..u64::MAX),
        _ => Err(format!("the operator {operator:?} does not compare numbers")),
    }
}

fn condition(
    operator: &str,
    name: &str,
    values: &[String],
    variables: bool,
) -> Result<Condition, String> {
    let key = key(name).ok_or_else(|| format!("the condition key {name:?} is not supported"))?;
    let plain = operator.strip_suffix("IfExists").filter(|plain| *plain != "Null");
    let if_exists = plain.is_some();
    let plain = plain.unwrap_or(operator);
    let patterns = |wildcards, is_lowered: bool| -> Result<Vec<Pattern>, String> {
        let parse = |value: &String| {
            let value = if is_lowered { value.to_ascii_lowercase() } else { value.clone() };
            // Clients send the source with or without a leading slash, and it is tested without.
            let bare = value.strip_prefix('/').filter(|_| key == Key::CopySource);
            Pattern::parse(bare.unwrap_or(&value), Syntax { wildcards, variables })
        };
        values.iter().map(parse).collect()
    };
    let flag = || match values {
        [value] => value.to_ascii_lowercase().parse::<bool>().ok(),
        _ => None,
    };
    let flag = || flag().ok_or_else(|| format!("{operator} needs true or false"));
    let mut is_negated = plain.contains("Not");
    let test = match (plain, &key) {
        ("Null", _) => {
            is_negated = flag()?;
            Test::Present
        }
        ("IpAddress" | "NotIpAddress", Key::SourceIp) => {
            let networks: Result<_, _> = values.iter().map(|value| value.parse()).collect();
            Test::Address(networks.map_err(|error: super::InvalidNetwork| error.to_string())?)
        }
        ("Bool", Key::SecureTransport) => Test::Text(flag().and_then(|_| patterns(false, true))?),
        (_, Key::Header(Header::SignatureAge)) => {
            Test::Number(values.iter().map(|it| numbers(plain, it)).collect::<Result<_, _>>()?)
        }
        (_, Key::SourceIp) => return Err(format!("{name} needs IpAddress or NotIpAddress")),
        (_, Key::SecureTransport) => return Err(format!("{name} needs Bool")),
        ("StringEquals" | "StringNotEquals", _) => Test::Text(patterns(false, false)?),
        ("StringLike" | "StringNotLike", _) => Test::Text(patterns(true, false)?),
        ("StringEqualsIgnoreCase" | "StringNotEqualsIgnoreCase", _) => {
            Test::TextIgnoringCase(patterns(false, true)?)
        }
        _ => return Err(format!("the operator {operator:?} is not supported for {name:?}")),
    };
    Ok(Condition { key, test, is_negated, if_exists })
}

fn key(name: &str) -> Option<Key> {
    let (kind, tag) = name.split_once('/').unzip();
    let tag = tag.map(str::to_owned);
    Some(match (kind.unwrap_or(name).to_ascii_lowercase().as_str(), tag) {
        ("aws:sourceip", None) => Key::SourceIp,
        ("aws:securetransport", None) => Key::SecureTransport,
        ("aws:username" | "aws:userid", None) => Key::UserName,
        ("aws:referer", None) => Key::Header(Header::Referer),
        ("s3:prefix", None) => Key::Prefix,
        ("s3:delimiter", None) => Key::Delimiter,
        ("s3:x-amz-copy-source", None) => Key::CopySource,
        ("s3:existingobjecttag", Some(tag)) if !tag.is_empty() => Key::ExistingTag(tag),
        ("s3:requestobjecttag", Some(tag)) if !tag.is_empty() => Key::RequestTag(tag),
        (other, None) => {
            let name = other.strip_prefix("s3:")?;
            Key::Header(
                Header::S3
                    .into_iter()
                    .chain(Header::SIGNATURE)
                    .find(|header| header.name() == name)?,
            )
        }
        (_, Some(_)) => return None,
    })
}
