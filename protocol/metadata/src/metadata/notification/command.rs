//! The commands that change webhooks, rules and outboxes, and the reasons for rejecting them.

use protocol_base::Kind;
use serde::{Deserialize, Serialize};

use super::{Authorization, Rule, WEBHOOKS_MAX, Webhook, WebhookName, WebhookSecret};
use crate::metadata::name::BucketName;
use crate::metadata::refusal::Refusal;

/// A command that changes webhooks, notification rules or outboxes. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotificationOp {
    /// Defines a webhook. For administrators.
    Create(Box<Webhook>),
    /// Changes a webhook, which keeps its rules and its backlog. For administrators.
    Change { name: WebhookName, change: Box<WebhookChange> },
    /// Removes a webhook. Its rules and its backlog go only with `force`. For administrators.
    Remove { name: WebhookName, force: bool },
    /// Replaces a bucket's rules. For its owner.
    SetRules { bucket: BucketName, rules: Vec<Rule> },
    /// Removes the events before position `delivered`, at most [`protocol_base::limits::PURGE_STEP`], and
    /// records why the next one failed. For the leader.
    Acknowledge { name: WebhookName, id: u64, delivered: u64, error: Option<String> },
    /// Removes some events of a removed webhook. For the leader.
    Sweep,
    /// Like `Create`, for a receiver that needs an `Authorization` header. From feature level 4.
    CreateAuthorized { webhook: Box<Webhook>, authorization: Authorization },
    /// Like `Change`, and also replaces or removes that header. From feature level 4.
    ChangeAuthorized {
        name: WebhookName,
        change: Box<WebhookChange>,
        authorization: Option<Authorization>,
    },
}

/// Changes to a [`Webhook`]. A field that is `None` keeps its value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookChange {
    pub url: Option<String>,
    pub ca_cert: Option<Option<String>>,
    pub secret: Option<WebhookSecret>,
    pub batch_size: Option<u32>,
    pub max_backlog: Option<u64>,
    /// Whether to set the count of dropped events to zero.
    pub reset_dropped: bool,
}

impl NotificationOp {
    /// Returns what the audit log records, which has no secret, URL or certificate.
    pub(in crate::metadata) fn audited(&self) -> Option<Self> {
        let mut op = self.clone();
        match &mut op {
            Self::Create(webhook) | Self::CreateAuthorized { webhook, .. } => {
                webhook.url.clear();
                (webhook.ca_cert, webhook.secret) = (None, WebhookSecret::default());
            }
            Self::Change { change, .. } | Self::ChangeAuthorized { change, .. } => {
                change.url = change.url.as_ref().map(|_| String::new());
                change.ca_cert = change.ca_cert.as_ref().map(|_| None);
                change.secret = change.secret.map(|_| WebhookSecret::default());
            }
            Self::Remove { .. } | Self::SetRules { .. } => {}
            Self::Acknowledge { .. } | Self::Sweep => return None,
        }
        if let Self::CreateAuthorized { authorization, .. }
        | Self::ChangeAuthorized { authorization: Some(authorization), .. } = &mut op
        {
            *authorization = Authorization::default();
        }
        Some(op)
    }

    /// Returns the action's name and description for the audit log.
    pub(in crate::metadata) fn describe(&self) -> (&'static str, String) {
        match self {
            Self::Create(webhook) | Self::CreateAuthorized { webhook, .. } => {
                ("webhook.create", format!("create webhook {}", webhook.name))
            }
            Self::Change { name, change } | Self::ChangeAuthorized { name, change, .. } => {
                let fields = [
                    ("URL", change.url.is_some()),
                    ("CA certificate", change.ca_cert.is_some()),
                    ("secret", change.secret.is_some()),
                    ("Authorization header", matches!(self, Self::ChangeAuthorized { .. })),
                    ("batch size", change.batch_size.is_some()),
                    ("maximum backlog", change.max_backlog.is_some()),
                    ("count of dropped events", change.reset_dropped),
                ];
                let changed: Vec<_> = fields.iter().filter(|it| it.1).map(|it| it.0).collect();
                ("webhook.set", format!("change webhook {name}: {}", changed.join(", ")))
            }
            Self::Remove { name, force } => {
                let extent = if *force { " with its rules and backlog" } else { "" };
                ("webhook.remove", format!("remove webhook {name}{extent}"))
            }
            Self::SetRules { bucket, rules } => {
                let verb = if rules.is_empty() { "remove" } else { "set" };
                ("bucket.set", format!("change bucket {bucket}: {verb} the notification rules"))
            }
            Self::Acknowledge { .. } | Self::Sweep => ("other", "unknown action".to_owned()),
        }
    }
}

/// The reason for a rejection. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum NotificationRefusal {
    #[error("{0:?} is not a webhook name (1 to 64 letters, digits, '_' and '-')")]
    InvalidName(String),
    #[error("webhook {0} already exists; change it with `shoal webhook set`")]
    Exists(WebhookName),
    #[error("webhook {0} does not exist; list webhooks with `shoal webhook ls`")]
    NoWebhook(WebhookName),
    #[error("the cluster has {WEBHOOKS_MAX} webhooks; remove one first")]
    TooMany,
    #[error(
        "webhook {name} is in use (bucket rules: {rules}, undelivered events: {backlog}); add --force to remove those too"
    )]
    InUse { name: WebhookName, rules: u64, backlog: u64 },
}

impl NotificationRefusal {
    pub(in crate::metadata) const fn kind(&self) -> Kind {
        match self {
            Self::InvalidName(_) => Kind::Invalid,
            Self::Exists(_) | Self::InUse { .. } => Kind::Conflict,
            Self::NoWebhook(_) => Kind::NotFound,
            Self::TooMany => Kind::Full,
        }
    }
}

impl From<NotificationRefusal> for Refusal {
    fn from(refusal: NotificationRefusal) -> Self {
        Self::Notification(refusal)
    }
}
