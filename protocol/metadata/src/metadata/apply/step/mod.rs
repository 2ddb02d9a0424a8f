//! The context of the command being applied: its draft, typed table access and permission checks.

mod audit;
pub(super) mod authorize;
mod budget;
mod clock;

use std::sync::Arc;

use protocol_base::WallTime;
use protocol_base::level::FeatureLevel;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::objects::events::Cause;
use super::objects::save::SaveEffects;
use super::objects::thinning::HistoryEffects;
use crate::metadata::access::Access;
use crate::metadata::accounts::{self, AccountRefusal};
use crate::metadata::actor::Actor;
use crate::metadata::clock::ClusterClock;
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::keys;
use crate::metadata::name::{BucketName, LockName, UserName};
use crate::metadata::policy::RequestContext;
use crate::metadata::principal::Principal;
use crate::metadata::query;
use crate::metadata::refusal::{Bounded, Need, Refusal};
use crate::metadata::source::{ApplyError, Draft, Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::{Bucket, Role, Settings, Totals};

/// Why a command ended early.
#[derive(Debug)]
pub(super) enum Stop {
    /// The command is rejected.
    Refused(Refusal),
    /// The peer must stop.
    Failed(ApplyError),
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<ApplyError> for Stop {
    fn from(error: ApplyError) -> Self {
        Self::Failed(error)
    }
}

impl From<SourceError> for Stop {
    fn from(error: SourceError) -> Self {
        Self::Failed(error.into())
    }
}

/// The actor and their role.
#[derive(Clone, Debug)]
pub(super) enum Privilege {
    System,
    Admin(UserName),
    User(UserName),
}

/// The context of the command being applied.
pub(super) struct Step<'a> {
    pub(super) draft: Draft<'a, dyn Source + 'a>,
    /// The command's log index.
    pub(super) index: u64,
    /// The timestamp for the rows that the command writes. Deadlines use [`Self::cluster_time`] instead.
    pub(super) at: WallTime,
    /// `None` until cluster time has started.
    pub(super) clock: Option<ClusterClock>,
    pub(super) privilege: Privilege,
    /// A session that a token opened acts as that token.
    pub(super) actor: Actor,
    /// The id of the browser session that sent the command.
    pub(super) login_session: Option<u64>,
    /// `None` for a peer and for an anonymous client.
    pub(super) principal: Option<Principal>,
    /// The request that caused the command.
    pub(super) client: Arc<RequestContext>,
    /// Whether the command is an S3 request on an object.
    pub(super) is_s3: bool,
    pub(super) save: SaveEffects,
    pub(super) history: HistoryEffects,
    pub(super) cause: Cause,
    /// Whether new versions leave the older ones alone, whatever the bucket's version limit.
    pub(super) spares_history: bool,
    /// When the folder operation began, if the command is part of one.
    pub(super) operation_start: Option<WallTime>,
}

impl<'a> Step<'a> {
    pub(super) fn new(base: &'a (dyn Source + 'a), index: u64, at: WallTime) -> Self {
        Self {
            draft: Draft::new(base),
            index,
            at,
            clock: None,
            privilege: Privilege::System,
            actor: Actor::System,
            login_session: None,
            principal: None,
            client: Arc::default(),
            is_s3: false,
            spares_history: false,
            save: SaveEffects::default(),
            history: HistoryEffects::default(),
            cause: Cause::Upload,
            operation_start: None,
        }
    }

    /// Returns the context for a part of this command, with the same actor and a draft of its own.
    pub(super) fn child(&self) -> Step<'_> {
        Step {
            clock: self.clock,
            privilege: self.privilege.clone(),
            actor: self.actor.clone(),
            principal: self.principal.clone(),
            client: Arc::clone(&self.client),
            operation_start: self.operation_start,
            ..Step::new(&self.draft, self.index, self.at)
        }
    }

    /// Returns whether a folder operation continues a move that last advanced at this time. The length
    /// of the pause is then no sign that the move has ended.
    pub(super) fn continues_move(&self, last_move: Option<WallTime>) -> bool {
        self.operation_start.is_some_and(|start| last_move >= Some(start))
    }

    /// Checks that the cluster exists, the actor is active and their token is valid, and loads the
    /// actor's permissions.
    pub(super) fn authenticate(&mut self, actor: &Actor) -> Result<(), Stop> {
        if self.draft.get(keys::SETTINGS)?.is_none() {
            return Err(Refusal::NotFounded.into());
        }
        if self.is_s3 && actor.is_anonymous() && self.level()? >= feature::DATA_SAFETY {
            (self.actor, self.privilege) = (actor.clone(), Privilege::User(UserName::anonymous()));
            return Ok(());
        }
        if let Some(user) = actor.user() {
            self.require_active(user)?;
        }
        if let Actor::Bearer { token, .. } = actor
            && !query::is_valid(&self.draft, actor)?
        {
            return Err(Refusal::TokenRevoked { id: *token }.into());
        }
        self.actor = actor.clone();
        if let Actor::Bearer { user, token } = actor
            && let Some(session) = accounts::query::session(&self.draft, *token)?
        {
            if self.at >= session.expires {
                return Err(AccountRefusal::SessionEnded.into());
            }
            self.login_session = Some(session.id);
            let token = session.token.unwrap_or(session.id);
            self.actor = Actor::Bearer { user: user.clone(), token };
        }
        if let Actor::Bearer { token, .. } = actor
            && self.token_expiry()?.is_some_and(|expires| self.at >= expires)
        {
            return Err(Refusal::TokenExpired { id: *token }.into());
        }
        let Some(name) = actor.user() else { return Ok(()) };
        let principal = Principal::of_actor(&self.draft, &self.actor)?;
        let principal = principal.ok_or_else(|| Refusal::UnknownActor { user: name.clone() })?;
        self.privilege = match principal.user().role {
            Role::Admin => Privilege::Admin(name.clone()),
            Role::User => Privilege::User(name.clone()),
        };
        self.principal = Some(principal.with_context(Arc::clone(&self.client)));
        Ok(())
    }

    /// Returns when the token that sent this command, or that opened its session, expires.
    pub(super) fn token_expiry(&self) -> Result<Option<WallTime>, Stop> {
        let Actor::Bearer { token, .. } = self.actor else { return Ok(None) };
        Ok(query::token_expiry(&self.draft, token)?)
    }

    // ---- Values ----------------------------------------------------------------------------

    pub(super) fn get<T: DeserializeOwned>(&self, key: &[u8]) -> Result<Option<T>, ApplyError> {
        table::get(&self.draft, key)
    }

    pub(super) fn draft_has(&self, key: &[u8]) -> Result<bool, Stop> {
        Ok(self.draft.get(key)?.is_some())
    }

    pub(super) fn set(&mut self, key: Vec<u8>, value: &impl Serialize) -> Result<(), ApplyError> {
        let bytes = table::bytes(&key, value)?;
        self.draft.put(key, bytes);
        Ok(())
    }

    /// Stores a key with an empty value.
    pub(super) fn set_flag(&mut self, key: Vec<u8>) {
        self.draft.put(key, Vec::new());
    }

    pub(super) fn delete(&mut self, key: Vec<u8>) {
        self.draft.delete(key);
    }

    /// Adds one to a counter, and returns its new value.
    pub(super) fn increment(&mut self, key: Vec<u8>) -> Result<usize, ApplyError> {
        let count = self.get::<usize>(&key)?.unwrap_or(0) + 1;
        self.set(key, &count)?;
        Ok(count)
    }

    /// Subtracts one from a counter. A counter at zero has no row.
    pub(super) fn decrement(&mut self, key: Vec<u8>) -> Result<(), ApplyError> {
        match self.get::<u64>(&key)? {
            Some(count @ 2..) => self.set(key, &(count - 1))?,
            Some(_) | None => self.delete(key),
        }
        Ok(())
    }

    pub(super) fn effect(&mut self, effect: Effect) {
        self.draft.effect(effect);
    }

    pub(super) fn level(&self) -> Result<FeatureLevel, Stop> {
        Ok(query::level(&self.draft)?)
    }

    /// Refuses the command unless the cluster has reached the level of a feature.
    pub(super) fn require_level(&self, required: FeatureLevel) -> Result<(), Stop> {
        self.level()?.require(required).map_err(|fault| invalid(fault.detail))
    }

    pub(super) fn settings(&self) -> Result<Settings, Stop> {
        Ok(self.get(keys::SETTINGS)?.ok_or(Refusal::NotFounded)?)
    }

    pub(super) fn totals(&self) -> Result<Totals, ApplyError> {
        Ok(self.get(keys::TOTALS)?.unwrap_or_default())
    }

    pub(super) fn set_totals(&mut self, totals: &Totals) -> Result<(), ApplyError> {
        self.set(keys::TOTALS.to_vec(), totals)
    }

    pub(super) fn bucket(&self, name: &BucketName) -> Result<Bucket, Stop> {
        let bucket = self.get(&keys::bucket(name))?;
        Ok(bucket.ok_or_else(|| Refusal::NoBucket { bucket: name.clone() })?)
    }

    pub(super) fn set_bucket_value(&mut self, bucket: &Bucket) -> Result<(), ApplyError> {
        self.set(keys::bucket(&bucket.name), bucket)
    }

    // ---- Permissions -----------------------------------------------------------------------

    /// Returns the acting user, or `None` for a peer.
    pub(super) const fn user(&self) -> Option<&UserName> {
        match &self.privilege {
            Privilege::System => None,
            Privilege::Admin(name) | Privilege::User(name) => Some(name),
        }
    }

    fn denied(&self, need: Need) -> Stop {
        let actor = self.user().map_or("the peer", UserName::as_str).to_owned();
        Refusal::Denied { actor, need }.into()
    }

    /// Requires an administrator or a peer.
    pub(super) fn require_admin(&self) -> Result<(), Stop> {
        match &self.privilege {
            Privilege::System | Privilege::Admin(_) => Ok(()),
            Privilege::User(_) => Err(self.denied(Need::Admin)),
        }
    }

    /// Requires `user`, an administrator or a peer.
    pub(super) fn require_self(&self, user: &UserName) -> Result<(), Stop> {
        match &self.privilege {
            Privilege::System | Privilege::Admin(_) => Ok(()),
            Privilege::User(name) if name == user => Ok(()),
            Privilege::User(_) => Err(self.denied(Need::Owner { user: user.clone() })),
        }
    }

    /// Requires a user rather than a peer.
    pub(super) fn require_user(&self) -> Result<UserName, Stop> {
        self.user().cloned().ok_or_else(|| self.denied(Need::User))
    }

    /// Refuses to create a bucket whose name is taken by one that the actor cannot see.
    pub(super) fn require_visible(&self, bucket: &Bucket) -> Result<(), Stop> {
        if let Some(principal) = &self.principal
            && principal.visible(&self.draft, &bucket.name)?.is_none()
        {
            return Err(Refusal::BucketNameTaken { bucket: bucket.name.clone() }.into());
        }
        Ok(())
    }

    /// Refuses a lock name that the actor may not use.
    pub(super) fn require_lock_access(&self, name: &LockName) -> Result<(), Stop> {
        let Some(principal) = &self.principal else { return Ok(()) };
        Ok(principal.authorize_lock(&self.draft, name, Access::Write)??)
    }

    pub(super) fn is_restricted(&self) -> bool {
        self.principal.as_ref().is_some_and(Principal::is_restricted)
    }
}

/// Rejects an addition once `count` has reached `limit`.
pub(super) fn check_limit(what: Bounded, count: u64, limit: u64) -> Result<(), Refusal> {
    if count < limit { Ok(()) } else { Err(Refusal::TooMany { what, limit }) }
}

/// Rejects an invalid argument.
pub(super) fn invalid(detail: impl Into<String>) -> Stop {
    Refusal::Invalid { detail: detail.into() }.into()
}
