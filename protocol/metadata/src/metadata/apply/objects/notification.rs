//! Applies [`NotificationOp`].

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::limits::{PURGE_STEP, S3_RULES_MAX};

use crate::metadata::accounts::maker::Issued;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::name::BucketName;
use crate::metadata::notification::{
    Authorization, ERROR_BYTES_MAX, NotificationOp, NotificationRefusal, Outbox, Rule,
    WEBHOOKS_MAX, Webhook, WebhookChange, WebhookName, keys, query,
};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Action, Operation};

impl From<NotificationRefusal> for Stop {
    fn from(refusal: NotificationRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl Step<'_> {
    pub(crate) fn notification(&mut self, op: &NotificationOp) -> Result<Outcome, Stop> {
        self.require_level(feature::DATA_SAFETY)?;
        if !matches!(op, NotificationOp::SetRules { .. }) {
            self.require_admin()?;
        }
        match op {
            NotificationOp::Create(webhook) => self.create_webhook(webhook)?,
            NotificationOp::Change { name, change } => self.change_webhook(name, change)?,
            NotificationOp::CreateAuthorized { webhook, authorization } => {
                self.create_webhook(webhook)?;
                self.set_authorization(&webhook.name, Some(authorization))?;
            }
            NotificationOp::ChangeAuthorized { name, change, authorization } => {
                self.set_authorization(name, authorization.as_ref())?;
                if **change != WebhookChange::default() {
                    self.change_webhook(name, change)?;
                }
            }
            NotificationOp::Remove { name, force } => self.remove_webhook(name, *force)?,
            NotificationOp::SetRules { bucket, rules } => {
                self.check_cost_of_rules(bucket, rules)?;
                self.set_notification_rules(bucket, rules)?;
            }
            NotificationOp::Acknowledge { name, id, delivered, error } => {
                self.acknowledge_events(name, *id, *delivered, error.as_deref())?;
            }
            NotificationOp::Sweep => {
                if let Some(outbox) = query::discarded(&self.draft)? {
                    self.discard_outbox(outbox)?;
                }
            }
        }
        if let Some(op) = op.audited() {
            self.audit(Op::Notification(op))?;
        }
        Ok(Outcome::Done)
    }

    fn create_webhook(&mut self, webhook: &Webhook) -> Result<(), Stop> {
        let name = webhook.name.clone();
        if query::outbox(&self.draft, &name)?.is_some() {
            return Err(NotificationRefusal::Exists(name).into());
        }
        if query::outboxes(&self.draft)?.len() >= WEBHOOKS_MAX {
            return Err(NotificationRefusal::TooMany.into());
        }
        let outbox = Outbox {
            name,
            id: self.index,
            max_backlog: webhook.max_backlog,
            first: 0,
            next: 0,
            rules: 0,
            dropped: 0,
            gap: 0,
            error: None,
        };
        self.record_maker(Issued::Id(outbox.id))?;
        self.store_webhook(webhook, &outbox)
    }

    fn change_webhook(&mut self, name: &WebhookName, change: &WebhookChange) -> Result<(), Stop> {
        let found = query::webhook(&self.draft, name)?.zip(query::outbox(&self.draft, name)?);
        let (old, mut outbox) =
            found.ok_or_else(|| NotificationRefusal::NoWebhook(name.clone()))?;
        if *change == WebhookChange::default() {
            return Err(invalid("the request changes nothing"));
        }
        let new = Webhook {
            name: old.name,
            url: change.url.clone().unwrap_or(old.url),
            ca_cert: change.ca_cert.clone().unwrap_or(old.ca_cert),
            secret: change.secret.unwrap_or(old.secret),
            batch_size: change.batch_size.unwrap_or(old.batch_size),
            max_backlog: change.max_backlog.unwrap_or(old.max_backlog),
        };
        outbox.max_backlog = new.max_backlog;
        if change.url.is_some() {
            self.record_maker(Issued::Id(outbox.id))?;
        }
        if change.reset_dropped {
            outbox.dropped = 0;
        }
        self.store_webhook(&new, &outbox)
    }

    fn set_authorization(
        &mut self,
        name: &WebhookName,
        authorization: Option<&Authorization>,
    ) -> Result<(), Stop> {
        self.require_level(feature::FILES)?;
        if !self.draft_has(&keys::outbox(name))? {
            return Err(NotificationRefusal::NoWebhook(name.clone()).into());
        }
        if let Some(defect) = authorization.and_then(Authorization::defect) {
            return Err(invalid(defect));
        }
        match authorization {
            Some(authorization) => self.set(keys::authorization(name), authorization)?,
            None => self.delete(keys::authorization(name)),
        }
        Ok(())
    }

    fn store_webhook(&mut self, webhook: &Webhook, outbox: &Outbox) -> Result<(), Stop> {
        if let Some(defect) = webhook.defect() {
            return Err(invalid(defect));
        }
        self.set(keys::webhook(&webhook.name), webhook)?;
        self.store_outbox(outbox)
    }

    pub(super) fn store_outbox(&mut self, outbox: &Outbox) -> Result<(), Stop> {
        Ok(self.set(keys::outbox(&outbox.name), outbox)?)
    }

    fn remove_webhook(&mut self, name: &WebhookName, force: bool) -> Result<(), Stop> {
        let outbox = query::outbox(&self.draft, name)?;
        let outbox = outbox.ok_or_else(|| NotificationRefusal::NoWebhook(name.clone()))?;
        let rules = outbox.rules;
        let backlog = outbox.backlog();
        if !force && (rules > 0 || backlog > 0) {
            return Err(NotificationRefusal::InUse { name: name.clone(), rules, backlog }.into());
        }
        self.delete(keys::webhook(name));
        self.delete(keys::authorization(name));
        self.delete(keys::outbox(name));
        self.forget_maker(Issued::Id(outbox.id))?;
        self.discard_outbox(outbox)
    }

    /// Deletes some events of a removed webhook, and leaves the rest to a sweep.
    fn discard_outbox(&mut self, mut outbox: Outbox) -> Result<(), Stop> {
        let end = outbox.first.saturating_add(PURGE_STEP as u64).min(outbox.next);
        self.delete_events(&mut outbox, end);
        let key = keys::discarded().number(outbox.id).end();
        if outbox.backlog() == 0 {
            self.delete(key);
            return Ok(());
        }
        Ok(self.set(key, &outbox)?)
    }

    fn delete_events(&mut self, outbox: &mut Outbox, end: u64) {
        for position in outbox.first..end {
            self.delete(keys::event(outbox.id, position));
        }
        outbox.first = outbox.first.max(end);
    }

    /// A former leader's acknowledgement is as good as the current one's, because it did deliver.
    fn acknowledge_events(
        &mut self,
        name: &WebhookName,
        id: u64,
        delivered: u64,
        error: Option<&str>,
    ) -> Result<(), Stop> {
        let outbox = query::outbox(&self.draft, name)?.filter(|outbox| outbox.id == id);
        let Some(mut outbox) = outbox.filter(|outbox| outbox.first <= delivered) else {
            return Ok(());
        };
        if delivered > outbox.next || delivered - outbox.first > PURGE_STEP as u64 {
            return Err(invalid("the acknowledgement covers too many events"));
        }
        if error.is_some_and(|error| error.len() > ERROR_BYTES_MAX) {
            return Err(invalid("the delivery error is too long"));
        }
        self.delete_events(&mut outbox, delivered);
        outbox.error = error.map(str::to_owned);
        self.store_outbox(&outbox)
    }

    fn set_notification_rules(&mut self, bucket: &BucketName, rules: &[Rule]) -> Result<(), Stop> {
        let spellings = self.permitted_spellings(bucket, rules)?;
        if rules.len() > S3_RULES_MAX {
            return Err(invalid(format!("a configuration can have at most {S3_RULES_MAX} rules")));
        }
        let level = self.level()?;
        if let Some(defect) = rules.iter().find_map(|rule| rule.defect(level)) {
            return Err(invalid(defect));
        }
        if rules.iter().map(|rule| &rule.id).collect::<BTreeSet<_>>().len() < rules.len() {
            return Err(invalid("each notification rule needs a different ID"));
        }
        self.delete_notification_rules(bucket)?;
        let mut stored = Vec::new();
        for (name, rule) in rules.iter().filter_map(|rule| Some((rule.webhook()?, rule))) {
            // The bucket exists, so the client must not get "not found".
            let Some(mut outbox) = query::outbox(&self.draft, &name)? else {
                return Err(invalid(NotificationRefusal::NoWebhook(name).to_string()));
            };
            outbox.rules += 1;
            self.store_outbox(&outbox)?;
            stored.push((outbox.id, rule));
        }
        if !stored.is_empty() {
            self.set(keys::rules(bucket), &stored)?;
        }
        let effective = stored.iter().flat_map(|(id, rule)| match spellings.get(&rule.id) {
            Some(permitted) => permitted.iter().map(|spelling| (*id, spelling)).collect(),
            None => vec![(*id, *rule)],
        });
        if !spellings.is_empty() {
            self.set(keys::spellings(bucket), &effective.collect::<Vec<_>>())?;
        }
        Ok(())
    }

    /// Checks that the actor may set `rules`, and returns the spellings of the ambiguous ones by ID.
    ///
    /// S3 takes a URL-encoded filter and MinIO a literal one, so a rule applies in both spellings.
    /// Events reveal what a listing does, so a spelling counts only if the actor may list its prefix.
    fn permitted_spellings(
        &self,
        bucket: &BucketName,
        rules: &[Rule],
    ) -> Result<BTreeMap<String, Vec<Rule>>, Stop> {
        let mut spellings = BTreeMap::new();
        if self.level()? >= feature::FILES {
            let both = |rule: &Rule| Some((rule.id.clone(), vec![rule.decoded()?, rule.clone()]));
            spellings.extend(rules.iter().take(S3_RULES_MAX).filter_map(both));
        }
        self.checked(bucket, |rights| {
            rights.check(&Operation::on_bucket(Action::PutBucketNotification))?;
            let check = |rule: &Rule| {
                rights.check(&Operation::listing(Action::ListBucket, &rule.prefix, None))
            };
            spellings.retain(|_, both: &mut Vec<Rule>| {
                both.retain(|spelling| check(spelling).is_ok());
                !both.is_empty()
            });
            rules.iter().filter(|rule| !spellings.contains_key(&rule.id)).try_for_each(check)
        })?;
        Ok(spellings)
    }

    /// Removes a bucket's rules. The events that they selected are still delivered.
    pub(super) fn delete_notification_rules(&mut self, bucket: &BucketName) -> Result<(), Stop> {
        let rules = query::stored_rules(&self.draft, bucket)?;
        for (id, rule) in &rules {
            if let Some(mut outbox) = query::outbox_of(&self.draft, *id, rule)? {
                outbox.rules = outbox.rules.saturating_sub(1);
                self.store_outbox(&outbox)?;
            }
        }
        if !rules.is_empty() {
            self.delete(keys::rules(bucket));
            self.delete(keys::spellings(bucket));
        }
        Ok(())
    }
}
