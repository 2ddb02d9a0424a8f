//! A bucket's notification rules. The schema check has already refused topics and functions.

use protocol_api::documents::{
    KeyFilterRule, NotificationDocument, NotificationFilter, NotificationRuleDocument,
};
use protocol_metadata::metadata::notification::{NotificationOp, query};
use protocol_metadata::metadata::{Op, Source};
use s3s::dto::*;

use crate::s3::call::{Call, Opened};
use crate::s3::error::Result;

pub(in crate::s3) async fn get(
    call: &Call,
    _: GetBucketNotificationConfigurationInput,
) -> Result<GetBucketNotificationConfigurationOutput> {
    let read = |state: &dyn Source, opened: Opened| Ok(query::rules(state, &opened.bucket.name)?);
    let queue_configurations = NotificationDocument::of(call.read(read).await?)
        .map(|document| document.queue_configurations.into_iter().map(format_rule).collect());
    Ok(GetBucketNotificationConfigurationOutput { queue_configurations, ..Default::default() })
}

pub(in crate::s3) async fn set(
    call: &Call,
    input: PutBucketNotificationConfigurationInput,
) -> Result<PutBucketNotificationConfigurationOutput> {
    let queues = input.notification_configuration.queue_configurations.into_iter().flatten();
    let document = NotificationDocument { queue_configurations: queues.map(parse_rule).collect() };
    let op =
        NotificationOp::SetRules { bucket: call.bucket.clone(), rules: document.into_rules()? };
    call.propose(Op::Notification(op), None).await??;
    Ok(PutBucketNotificationConfigurationOutput::default())
}

fn parse_rule(queue: QueueConfiguration) -> NotificationRuleDocument {
    let parts = queue.filter.and_then(|filter| filter.key?.filter_rules).into_iter().flatten();
    let parts = parts.map(|part| KeyFilterRule {
        name: part.name.map(|name| name.as_str().to_owned()).unwrap_or_default(),
        value: part.value.unwrap_or_default(),
    });
    NotificationRuleDocument {
        id: queue.id,
        queue_arn: queue.queue_arn,
        events: queue.events.into_iter().map(String::from).collect(),
        filter: NotificationFilter::of(parts.collect()),
    }
}

fn format_rule(rule: NotificationRuleDocument) -> QueueConfiguration {
    let part = |KeyFilterRule { name, value }: KeyFilterRule| FilterRule {
        name: Some(FilterRuleName::from(name)),
        value: Some(value),
    };
    let filter = rule.filter.map(|filter| {
        let filter_rules = Some(filter.key.filter_rules.into_iter().map(part).collect());
        NotificationConfigurationFilter { key: Some(S3KeyFilter { filter_rules }) }
    });
    QueueConfiguration {
        id: rule.id,
        queue_arn: rule.queue_arn,
        events: rule.events.into_iter().map(Event::from).collect(),
        filter,
    }
}
