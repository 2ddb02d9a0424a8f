//! Applies [`AlertOp`].

use crate::metadata::alerts::{self, AlertOp, RECEIVER_BYTES_MAX, RECEIVERS_MAX, Receiver};
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::feature;
use crate::metadata::notification::keys;
use crate::metadata::outcome::Outcome;
use crate::metadata::setting::SettingRefusal;
use crate::metadata::table;

impl Step<'_> {
    pub(super) fn change_alerts(&mut self, op: &AlertOp) -> Result<Outcome, Stop> {
        self.require_admin()?;
        self.require_level(feature::ALERTS)?;
        match op {
            AlertOp::Add(receiver) => self.add_alert_receiver(receiver),
            AlertOp::Remove { id } => {
                let key = keys::alert_receivers().number(*id).end();
                if !self.draft_has(&key)? {
                    return Err(SettingRefusal::NoAlertReceiver(*id).into());
                }
                self.delete(key);
                self.audit(op.clone().into())?;
                Ok(Outcome::Done)
            }
        }
    }

    fn add_alert_receiver(&mut self, receiver: &Receiver) -> Result<Outcome, Stop> {
        let id = self.index;
        let key = keys::alert_receivers().number(id).end();
        if table::bytes(&key, receiver)?.len() > RECEIVER_BYTES_MAX {
            return Err(invalid(format!(
                "the URL and the CA certificate exceed {RECEIVER_BYTES_MAX} bytes"
            )));
        }
        let stored = alerts::receivers(&self.draft)?;
        if let Some((id, _)) = stored.iter().find(|(_, stored)| stored == receiver) {
            return Ok(Outcome::created(*id));
        }
        if stored.len() >= RECEIVERS_MAX {
            return Err(invalid(format!(
                "a cluster can have {RECEIVERS_MAX} alert receivers; remove one first"
            )));
        }
        self.set(key, &(id, receiver))?;
        let without_secrets = Receiver { label: receiver.label.clone(), ..Receiver::default() };
        self.audit(AlertOp::Add(Box::new(without_secrets)).into())?;
        Ok(Outcome::created(id))
    }
}
