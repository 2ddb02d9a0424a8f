//! A bucket's CORS rules.

use protocol_api::documents::{CorsDocument, CorsRuleDocument};
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::s3::{BucketChange, query};
use s3s::dto::*;

use crate::s3::call::{Call, Opened};
use crate::s3::error::{Result, error};

pub(in crate::s3) async fn get(call: &Call, _: GetBucketCorsInput) -> Result<GetBucketCorsOutput> {
    let read = |state: &dyn Source, opened: Opened| Ok(query::cors(state, &opened.bucket.name)?);
    let document = CorsDocument::of(call.read(read).await?)
        .ok_or_else(|| error!(NoSuchCORSConfiguration, "the bucket has no CORS rules"))?;
    let rules = document.cors_rules.into_iter().map(|rule| CORSRule {
        id: rule.id,
        allowed_origins: rule.allowed_origins,
        allowed_methods: rule.allowed_methods,
        allowed_headers: rule.allowed_headers,
        expose_headers: rule.expose_headers,
        max_age_seconds: rule.max_age_seconds,
    });
    Ok(GetBucketCorsOutput { cors_rules: Some(rules.collect()) })
}

pub(in crate::s3) async fn set(
    call: &Call,
    input: PutBucketCorsInput,
) -> Result<PutBucketCorsOutput> {
    let rules = input.cors_configuration.cors_rules.into_iter().map(|rule| CorsRuleDocument {
        id: rule.id,
        allowed_origins: rule.allowed_origins,
        allowed_methods: rule.allowed_methods,
        allowed_headers: rule.allowed_headers,
        expose_headers: rule.expose_headers,
        max_age_seconds: rule.max_age_seconds,
    });
    let rules = CorsDocument { cors_rules: rules.collect() }.into_rules()?;
    call.configure(BucketChange::Cors(rules)).await?;
    Ok(PutBucketCorsOutput::default())
}

pub(in crate::s3) async fn clear(
    call: &Call,
    _: DeleteBucketCorsInput,
) -> Result<DeleteBucketCorsOutput> {
    call.configure(BucketChange::Cors(Vec::new())).await?;
    Ok(DeleteBucketCorsOutput::default())
}
