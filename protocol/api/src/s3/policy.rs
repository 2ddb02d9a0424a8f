//! The policy of a browser upload: the signed conditions that its form must meet.

use core::ops::RangeInclusive;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use protocol_base::WallTime;
use protocol_base::limits::CONTENT_TYPE_BYTES_MAX;
use protocol_metadata::metadata::BucketName;
use serde::Deserialize;
use serde_json::Value;

use super::signature::check_expiry;
use super::{Form, Rejection, Result, number, parse_date};

/// Fields that need no condition, besides `x-ignore-*`.
const EXEMPT_FIELDS: [&str; 5] =
    ["policy", "x-amz-signature", "signature", "awsaccesskeyid", "submit"];

/// A parsed policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    expiration: WallTime,
    conditions: Vec<Condition>,
    sizes: RangeInclusive<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Condition {
    field: String,
    value: String,
    is_prefix: bool,
}

#[derive(Deserialize)]
struct Document {
    expiration: String,
    conditions: Vec<Value>,
}

impl Policy {
    /// Parses the Base64 JSON document in a form's `policy` field.
    ///
    /// # Errors
    /// If the field is missing, or is not a valid policy.
    pub fn of_form(form: &Form) -> Result<Self> {
        let encoded = form.required("policy")?.replace(['\r', '\n'], "");
        let json = STANDARD.decode(encoded).map_err(|_| invalid("it is not Base64"))?;
        let document: Document =
            serde_json::from_slice(&json).map_err(|reason| invalid(&reason.to_string()))?;
        let expiration = parse_date(&document.expiration)
            .ok_or_else(|| invalid("expiration must have the form 2030-01-01T00:00:00Z"))?;
        let mut policy = Self { expiration, conditions: Vec::new(), sizes: 0..=u64::MAX };
        for condition in &document.conditions {
            policy.add(condition).ok_or_else(|| invalid(&format!("{condition} is malformed")))?;
        }
        Ok(policy)
    }

    fn add(&mut self, condition: &Value) -> Option<()> {
        // Generators disagree about which numbers to quote.
        let text = |value: &Value| {
            value.as_str().map(str::to_owned).or_else(|| value.as_u64().map(|n| n.to_string()))
        };
        let (operator, left, right) = match (condition.as_object(), condition.as_array()) {
            (Some(object), _) if object.len() == 1 => {
                let (field, value) = object.iter().next()?;
                ("eq".to_owned(), field.clone(), text(value)?)
            }
            (_, Some(array)) if array.len() == 3 => {
                (text(&array[0])?.to_ascii_lowercase(), text(&array[1])?, text(&array[2])?)
            }
            _ => return None,
        };
        match operator.as_str() {
            "eq" | "starts-with" => self.conditions.push(Condition {
                field: left.strip_prefix('$').unwrap_or(&left).to_ascii_lowercase(),
                value: right,
                is_prefix: operator != "eq",
            }),
            "content-length-range" => {
                let min = number(&left)?.max(*self.sizes.start());
                let max = number(&right)?.min(*self.sizes.end());
                self.sizes = (min <= max).then_some(min..=max)?;
            }
            _ => return None,
        }
        Some(())
    }

    /// Checks a form that is posted to `bucket`. Returns the sizes that its file may have.
    ///
    /// # Errors
    /// `AccessDenied` if the policy has expired, a condition fails or a field has no condition.
    pub fn check(
        &self,
        form: &Form,
        bucket: &BucketName,
        now: WallTime,
    ) -> Result<RangeInclusive<u64>> {
        check_expiry("form's policy", self.expiration, now)?;
        if form.fields.get("bucket").is_some_and(|field| field != bucket.as_str()) {
            return Err(reject!(AccessDenied, "the form's bucket field differs from its URL"));
        }
        // Every condition on the content type scans all of it.
        if form.fields.get("content-type").is_some_and(|it| it.len() > CONTENT_TYPE_BYTES_MAX) {
            return Err(reject!(
                InvalidArgument,
                "a content type can have at most {CONTENT_TYPE_BYTES_MAX} bytes"
            ));
        }
        let key = form.key()?;
        for condition in &self.conditions {
            let Condition { field, value, is_prefix } = condition;
            let sent = form.fields.get(field).map_or("", String::as_str);
            let actual = match field.as_str() {
                "bucket" => bucket.as_str(),
                // A policy may also allow `${filename}` literally.
                "key" if *is_prefix || sent != value => &key,
                _ => sent,
            };
            if !condition.allows(actual) {
                // The error message is logged, so it must not contain the customer's key.
                if field.ends_with("-customer-key") {
                    return Err(reject!(AccessDenied, "the form's policy forbids this {field:?}"));
                }
                let verb = if *is_prefix { "start with" } else { "equal" };
                return Err(reject!(
                    AccessDenied,
                    "the form's policy requires {field:?} to {verb} {value:?}, but it is {actual:?}"
                ));
            }
        }
        let is_allowed = |name: &str| {
            EXEMPT_FIELDS.contains(&name)
                || name.starts_with("x-ignore-")
                || self.conditions.iter().any(|condition| condition.field == name)
        };
        let mut names = form.fields.keys().map(String::as_str).chain(["bucket"]);
        match names.find(|name| !is_allowed(name)) {
            Some(name) => {
                Err(reject!(AccessDenied, "the form's policy has no condition on {name:?}"))
            }
            None => Ok(self.sizes.clone()),
        }
    }
}

impl Condition {
    fn allows(&self, actual: &str) -> bool {
        match (self.is_prefix, self.field.as_str()) {
            (false, _) => actual == self.value,
            // A browser takes the last type in a list, so `image/png,text/html` is no image.
            (true, "content-type") => {
                actual.split(',').all(|each| each.trim_start().starts_with(&self.value))
            }
            (true, _) => actual.starts_with(&self.value),
        }
    }
}

fn invalid(reason: &str) -> Rejection {
    reject!(InvalidPolicyDocument, "the form's policy is invalid: {reason}")
}
