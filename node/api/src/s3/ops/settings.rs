//! A bucket's default encryption and website settings.

use axum::http::StatusCode;
use protocol_api::documents::{
    RedirectAll, RedirectCondition, RedirectTarget, RoutingRuleDocument, WebsiteDocument,
    WebsiteError, WebsiteIndex,
};
use protocol_metadata::metadata::s3::query;
use protocol_metadata::metadata::{BucketSetting, Source};
use s3s::dto::*;

use crate::s3::call::{Call, Opened};
use crate::s3::encryption::AES256;
use crate::s3::error::{Result, error};

pub(in crate::s3) async fn encryption(
    call: &Call,
    _: GetBucketEncryptionInput,
) -> Result<GetBucketEncryptionOutput> {
    let read =
        |state: &dyn Source, opened: Opened| Ok(query::encryption(state, &opened.bucket.name)?);
    let bucket_key = call.read(read).await?.ok_or_else(|| {
        let mut error = error!(
            ServerSideEncryptionConfigurationNotFoundError,
            "the bucket has no default encryption"
        );
        error.0.set_status_code(StatusCode::NOT_FOUND);
        error
    })?;
    let sse_algorithm = ServerSideEncryption::from_static(AES256);
    let rules = vec![ServerSideEncryptionRule {
        apply_server_side_encryption_by_default: Some(ServerSideEncryptionByDefault {
            sse_algorithm,
            kms_master_key_id: None,
        }),
        bucket_key_enabled: Some(bucket_key),
    }];
    Ok(GetBucketEncryptionOutput {
        server_side_encryption_configuration: Some(ServerSideEncryptionConfiguration { rules }),
    })
}

pub(in crate::s3) async fn set_encryption(
    call: &Call,
    input: PutBucketEncryptionInput,
) -> Result<PutBucketEncryptionOutput> {
    let rule =
        input.server_side_encryption_configuration.rules.into_iter().next().unwrap_or_default();
    let is_aes = rule.apply_server_side_encryption_by_default.is_some_and(|default| {
        default.sse_algorithm.as_str() == AES256
            && default.kms_master_key_id.is_none_or(|id| id.is_empty())
    });
    if !is_aes {
        return Err(error!(NotImplemented, "only AES256 without a KMS key is supported"));
    }
    call.set(BucketSetting::Encryption(Some(rule.bucket_key_enabled.unwrap_or(false)))).await?;
    Ok(PutBucketEncryptionOutput::default())
}

pub(in crate::s3) async fn clear_encryption(
    call: &Call,
    _: DeleteBucketEncryptionInput,
) -> Result<DeleteBucketEncryptionOutput> {
    call.set(BucketSetting::Encryption(None)).await?;
    Ok(DeleteBucketEncryptionOutput::default())
}

pub(in crate::s3) async fn website(
    call: &Call,
    _: GetBucketWebsiteInput,
) -> Result<GetBucketWebsiteOutput> {
    let read = |state: &dyn Source, opened: Opened| Ok(query::website(state, &opened.bucket.name)?);
    let website = call.read(read).await?.map(WebsiteDocument::of);
    let website =
        website.ok_or_else(|| error!(NoSuchWebsiteConfiguration, "the bucket is not a website"))?;
    Ok(GetBucketWebsiteOutput {
        index_document: website.index_document.map(|it| IndexDocument { suffix: it.suffix }),
        error_document: website.error_document.map(|it| ErrorDocument { key: it.key }),
        routing_rules: website.routing_rules.map(|all| all.into_iter().map(format_rule).collect()),
        redirect_all_requests_to: website.redirect_all_requests_to.map(|all| {
            RedirectAllRequestsTo {
                host_name: all.host_name,
                protocol: all.protocol.map(Protocol::from),
            }
        }),
    })
}

pub(in crate::s3) async fn set_website(
    call: &Call,
    input: PutBucketWebsiteInput,
) -> Result<PutBucketWebsiteOutput> {
    let website = input.website_configuration;
    let document = WebsiteDocument {
        index_document: website.index_document.map(|it| WebsiteIndex { suffix: it.suffix }),
        error_document: website.error_document.map(|it| WebsiteError { key: it.key }),
        routing_rules: website.routing_rules.map(|all| all.into_iter().map(parse_rule).collect()),
        redirect_all_requests_to: website.redirect_all_requests_to.map(|all| RedirectAll {
            host_name: all.host_name,
            protocol: all.protocol.map(|it| it.as_str().to_owned()),
        }),
    };
    let website = document.into_website()?;
    call.set(BucketSetting::Website(Some(Box::new(website)))).await?;
    Ok(PutBucketWebsiteOutput::default())
}

pub(in crate::s3) async fn clear_website(
    call: &Call,
    _: DeleteBucketWebsiteInput,
) -> Result<DeleteBucketWebsiteOutput> {
    call.set(BucketSetting::Website(None)).await?;
    Ok(DeleteBucketWebsiteOutput::default())
}

fn parse_rule(RoutingRule { condition, redirect }: RoutingRule) -> RoutingRuleDocument {
    RoutingRuleDocument {
        condition: condition.map(|it| RedirectCondition {
            key_prefix_equals: it.key_prefix_equals,
            http_error_code_returned_equals: it.http_error_code_returned_equals,
        }),
        redirect: RedirectTarget {
            host_name: redirect.host_name,
            protocol: redirect.protocol.map(|it| it.as_str().to_owned()),
            replace_key_with: redirect.replace_key_with,
            replace_key_prefix_with: redirect.replace_key_prefix_with,
            http_redirect_code: redirect.http_redirect_code,
        },
    }
}

fn format_rule(RoutingRuleDocument { condition, redirect }: RoutingRuleDocument) -> RoutingRule {
    RoutingRule {
        condition: condition.map(|it| Condition {
            key_prefix_equals: it.key_prefix_equals,
            http_error_code_returned_equals: it.http_error_code_returned_equals,
        }),
        redirect: Redirect {
            host_name: redirect.host_name,
            protocol: redirect.protocol.map(Protocol::from),
            replace_key_with: redirect.replace_key_with,
            replace_key_prefix_with: redirect.replace_key_prefix_with,
            http_redirect_code: redirect.http_redirect_code,
        },
    }
}
