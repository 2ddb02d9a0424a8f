//! Creates each kind of credential on top of its token, and ends password logins.

use crate::metadata::accounts::credential::{self, NewCredential, Scope, Secret};
use crate::metadata::accounts::maker::Dependents;
use crate::metadata::accounts::{self, AccountRefusal, query};
use crate::metadata::actor::Actor;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::name::UserName;
use crate::metadata::outcome::Outcome;
use crate::metadata::principal::Principal;
use crate::metadata::s3_key::{CreateS3Key, S3SecretKey};
use crate::metadata::value::Role;
use crate::metadata::{feature, keys};

impl Step<'_> {
    pub(crate) fn create_s3_key(&mut self, create: &CreateS3Key) -> Result<Outcome, Stop> {
        if self.level()? < feature::ACCESS_CONTROL {
            return Err(invalid("S3 keys need feature level 2; run `shoal cluster upgrade`"));
        }
        let CreateS3Key { user, credentials, label, ttl_ms } = create.clone();
        let secret = Secret::S3(credentials);
        let outcome = self.issue(&NewCredential { user, secret, label, ttl_ms, scope: None })?;
        let mut redacted = create.clone();
        redacted.credentials.secret_key = S3SecretKey::default();
        self.audit(Op::CreateS3Key(redacted))?;
        Ok(outcome)
    }

    pub(super) fn issue(&mut self, new: &NewCredential) -> Result<Outcome, Stop> {
        let NewCredential { user, secret, label, ttl_ms, scope } = new;
        let hash = match secret {
            Secret::Token(hash) | Secret::Login(hash) | Secret::Device(hash) => *hash,
            Secret::S3(credentials) => credentials.access_key.token_hash(),
        };
        let outcome = match ttl_ms {
            Some(ttl_ms) => self.create_expiring_token(user, &hash, label, *ttl_ms)?,
            None => self.create_token(user, &hash, label)?,
        };
        let id = self.index;
        match secret {
            Secret::Token(_) => {}
            Secret::Login(_) => {
                let password = query::password(&self.draft, user)?.map(|password| password.id);
                if password.is_none() || password != self.credential_in_use() {
                    return Err(AccountRefusal::WrongPassword.into());
                }
                self.set_flag(accounts::keys::login(id));
            }
            Secret::Device(_) => self.set(accounts::keys::dependents(id), &Dependents::new())?,
            Secret::S3(credentials) => self.set(keys::s3_key(id), credentials)?,
        }
        if let Some(scope) = scope {
            self.check_scope(user, secret, scope)?;
            self.set(accounts::keys::scope(id), scope)?;
        }
        Ok(outcome)
    }

    fn check_scope(&self, user: &UserName, secret: &Secret, scope: &Scope) -> Result<(), Stop> {
        let holder = Principal::of(&self.draft, self.existing_user(user)?)?;
        match (scope, secret) {
            (Scope::Bucket(name), Secret::S3(_)) => match holder.bucket(&self.draft, name)? {
                Some(_) => Ok(()),
                None => Err(invalid(format!(
                    "bucket {name} does not exist, or {user} has no grant on it"
                ))),
            },
            (Scope::Bucket(_), _) => Err(invalid("only an S3 key can be limited to one bucket")),
            _ if holder.user().role != Role::Admin => {
                Err(invalid(format!("{user} is not an administrator")))
            }
            (Scope::Metrics, Secret::Token(_))
            | (Scope::Admin | Scope::OwnFiles, Secret::Device(_) | Secret::S3(_)) => Ok(()),
            (Scope::Metrics | Scope::Admin | Scope::OwnFiles, _) => {
                Err(invalid("this kind of credential cannot have that scope"))
            }
        }
    }

    /// Returns the id of the actor's token, session or password.
    pub(crate) const fn credential_in_use(&self) -> Option<u64> {
        match self.actor {
            Actor::Bearer { token, .. } => Some(token),
            Actor::System | Actor::User(_) => None,
        }
    }

    /// Refuses a credential that has fewer rights than its user. It could otherwise regain them by
    /// making another, or lock its user out.
    pub(super) fn require_whole_account(&self) -> Result<(), Stop> {
        match self.credential_in_use() {
            Some(id) if credential::is_narrowed(&self.draft, id)? => {
                Err(AccountRefusal::OutsideScope.into())
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn log_out(&mut self) -> Result<(), Stop> {
        let id = self.credential_in_use().ok_or(AccountRefusal::NotLogin)?;
        if !credential::is_login(&self.draft, id)? {
            return Err(AccountRefusal::NotLogin.into());
        }
        self.detach_operations(id)?;
        let users = self.end_tokens(&[id])?;
        self.keep_an_administrator(&users)
    }

    /// Ends a user's password logins, except the one in use. What they made stays.
    pub(super) fn end_other_logins(&mut self, user: &UserName) -> Result<(), Stop> {
        let mut logins = Vec::new();
        for (id, _) in self.expiries(user)? {
            if Some(id) != self.credential_in_use() && credential::is_login(&self.draft, id)? {
                logins.push(id);
            }
        }
        self.end_tokens(&logins).map(drop)
    }
}
