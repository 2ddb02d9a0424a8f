//! Applies [`LoginOp`]: passwords, invitations and browser sessions.

use protocol_base::WallTime;
use protocol_base::limits::{
    LIST_ROWS_MAX, LOGIN_TTL_MS_MAX, SESSION_PURGE_STEP, USER_SESSIONS_MAX,
};

use crate::metadata::accounts::keys::{self, Section};
use crate::metadata::accounts::maker::Issued;
use crate::metadata::accounts::{
    AccountRefusal, Invitation, LoginOp, LoginSession, Password, PasswordHash, query,
};
use crate::metadata::actor::Actor;
use crate::metadata::apply::step::{Privilege, Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::keys::{prefix_end, token_id};
use crate::metadata::name::{Label, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::source::Source;
use crate::metadata::table;

impl From<AccountRefusal> for Stop {
    fn from(refusal: AccountRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl Step<'_> {
    pub(crate) fn change_login(&mut self, op: &LoginOp) -> Result<Outcome, Stop> {
        self.require_accounts_level()?;
        let mut outcome = Outcome::Done;
        match op {
            LoginOp::SetPassword { user, hash, verified } => {
                outcome = self.set_password(user, hash, *verified)?;
            }
            LoginOp::RemovePassword { user } => {
                self.require_admin()?;
                self.existing_user(user)?;
                self.delete_password(user)?;
                let users = self.end_what_password_made(user)?;
                self.keep_an_administrator(&[std::slice::from_ref(user), &users].concat())?;
            }
            LoginOp::Invite { user, secret_hash, ttl_ms } => {
                self.invite_user(user, secret_hash, *ttl_ms)?;
            }
            LoginOp::RevokeInvitation { user } => {
                self.require_admin()?;
                if !self.delete_invitation(user)? {
                    return Err(AccountRefusal::NoInvitation(user.clone()).into());
                }
            }
            LoginOp::AcceptInvitation { user, secret_hash, hash } => {
                outcome = self.accept_invitation(user, secret_hash, hash)?;
            }
            // Signing in and out is not audited, because it would push everything else out.
            LoginOp::OpenSession { secret_hash, ttl_ms, client } => {
                return self.open_login_session(secret_hash, *ttl_ms, client);
            }
            LoginOp::CloseSession { id } => {
                self.close_login_session(*id)?;
                if self.login_session == Some(*id) {
                    self.detach_operations(*id)?;
                    return Ok(outcome);
                }
            }
            LoginOp::CloseSessions { user } => {
                self.require_self(user)?;
                self.existing_user(user)?;
                self.sign_out_everywhere(user)?;
            }
            LoginOp::Oidc(op) => return self.change_oidc(op),
            LoginOp::Account(op) => outcome = self.change_account(op)?,
        }
        self.audit(Op::Login(op.redacted()))?;
        Ok(outcome)
    }

    pub(super) fn require_accounts_level(&self) -> Result<(), Stop> {
        if self.level()? < feature::DATA_SAFETY {
            return Err(invalid("this needs feature level 3; run `shoal cluster upgrade`"));
        }
        Ok(())
    }

    fn set_password(
        &mut self,
        user: &UserName,
        hash: &PasswordHash,
        verified: Option<u64>,
    ) -> Result<Outcome, Stop> {
        self.require_self(user)?;
        self.require_whole_account()?;
        self.require_lasting_credential()?;
        self.require_local_user(user)?;
        let current = query::password(&self.draft, user)?.map(|password| password.id);
        let needs_proof = matches!(self.privilege, Privilege::User(_)) || verified.is_some();
        if needs_proof && verified != current {
            return Err(AccountRefusal::WrongPassword.into());
        }
        // Whoever has the old password, or a credential that was made with it, makes a routine change.
        if verified.is_some() || self.acts_through_password(user)? {
            self.end_other_logins(user)?;
        } else {
            self.end_what_password_made(user)?;
        }
        self.store_password(user, hash)
    }

    /// Resets a password that may be in the wrong hands. Returns the users who lost a token.
    fn end_what_password_made(&mut self, user: &UserName) -> Result<Vec<UserName>, Stop> {
        let tokens = self.take_password_root(user)?;
        self.end_tokens(&tokens)
    }

    /// A password does not expire, so it would let the holder of a token escape its expiry.
    fn require_lasting_credential(&self) -> Result<(), Stop> {
        match self.token_expiry()? {
            Some(_) => Err(AccountRefusal::PasswordOutlivesToken.into()),
            None => Ok(()),
        }
    }

    fn store_password(&mut self, user: &UserName, hash: &PasswordHash) -> Result<Outcome, Stop> {
        self.delete_password(user)?;
        let password = Password { id: self.index, hash: *hash, changed: self.at };
        self.set(Section::Password.of(user.as_str()), &password)?;
        Ok(Outcome::created(password.id))
    }

    pub(super) fn delete_password(&mut self, user: &UserName) -> Result<(), Stop> {
        self.delete(Section::Password.of(user.as_str()));
        self.delete_invitation(user)?;
        self.sign_out_everywhere(user)
    }

    fn login_expiry(&self, ttl_ms: u64) -> Result<WallTime, Stop> {
        if !(1..=LOGIN_TTL_MS_MAX).contains(&ttl_ms) {
            let days = LOGIN_TTL_MS_MAX / 86_400_000;
            return Err(invalid(format!("the lifetime must be between 1 ms and {days} days")));
        }
        Ok(self.at.after_millis(ttl_ms))
    }

    fn invite_user(
        &mut self,
        user: &UserName,
        secret_hash: &[u8; 32],
        ttl_ms: u64,
    ) -> Result<(), Stop> {
        self.require_admin()?;
        self.require_lasting_credential()?;
        self.require_local_user(user)?;
        self.require_active(user)?;
        let expires = self.login_expiry(ttl_ms)?;
        if query::invitation(&self.draft, secret_hash)?.is_some() {
            return Err(invalid("an invitation with this secret already exists"));
        }
        self.delete_invitation(user)?;
        let invitation = Invitation { user: user.clone(), secret_hash: *secret_hash, expires };
        self.set(Section::Invitation.of(user.as_str()), &invitation)?;
        self.record_maker(Issued::Invitation(user))?;
        Ok(self.set(Section::InvitationSecret.of_secret(secret_hash), user)?)
    }

    fn accept_invitation(
        &mut self,
        user: &UserName,
        secret_hash: &[u8; 32],
        hash: &PasswordHash,
    ) -> Result<Outcome, Stop> {
        self.require_admin()?;
        query::invitation(&self.draft, secret_hash)?
            .filter(|invitation| invitation.user == *user && self.at < invitation.expires)
            .ok_or(AccountRefusal::InvalidInvitation)?;
        if !query::may_accept_invitation(&self.draft, user)? {
            return Err(AccountRefusal::InvalidInvitation.into());
        }
        self.offer_home(user)?;
        self.end_what_password_made(user)?;
        // The audit log names the invited user, not the peer.
        (self.actor, self.privilege) = (Actor::User(user.clone()), Privilege::User(user.clone()));
        self.store_password(user, hash)
    }

    /// Returns whether the user had an invitation.
    fn delete_invitation(&mut self, user: &UserName) -> Result<bool, Stop> {
        let Some(invitation) = query::invitation_of(&self.draft, user)? else { return Ok(false) };
        self.delete(Section::InvitationSecret.of_secret(&invitation.secret_hash));
        self.delete(Section::Invitation.of(user.as_str()));
        self.forget_maker(Issued::Invitation(user))?;
        Ok(true)
    }

    fn open_login_session(
        &mut self,
        secret_hash: &[u8; 32],
        ttl_ms: u64,
        client: &Label,
    ) -> Result<Outcome, Stop> {
        // A session that opened another could renew itself forever.
        let (Actor::Bearer { user, token }, None) = (self.actor.clone(), self.login_session) else {
            return Err(invalid("only a token or a password can open a session"));
        };
        let expires = self.login_expiry(ttl_ms)?;
        let expires = self.token_expiry()?.map_or(expires, |limit| limit.min(expires));
        let token = self.draft.get(&token_id(token))?.map(|_| token);
        self.add_login_session(user, token, secret_hash, expires, client)
    }

    pub(super) fn add_login_session(
        &mut self,
        user: UserName,
        token: Option<u64>,
        secret_hash: &[u8; 32],
        expires: WallTime,
        client: &Label,
    ) -> Result<Outcome, Stop> {
        if query::session_with_secret(&self.draft, secret_hash)?.is_some() {
            return Err(invalid("a session with this secret already exists"));
        }
        self.purge_login_sessions()?;
        let others = self.login_sessions_of(&user)?;
        if others.len() >= USER_SESSIONS_MAX
            && let Some(oldest) = others.iter().min_by_key(|it| (self.at < it.expires, it.id))
        {
            self.delete_login_session(oldest);
        }
        let session = LoginSession {
            id: self.index,
            user,
            secret_hash: *secret_hash,
            token,
            created: self.at,
            expires,
            address: self.client.source,
            client: client.clone(),
        };
        self.set(keys::session(session.id), &session)?;
        self.set(Section::SessionSecret.of_secret(secret_hash), &session.id)?;
        self.set_flag(keys::sessions_of(&session.user).number(session.id).end());
        self.set_flag(keys::session_expiry(&session));
        Ok(Outcome::created(session.id))
    }

    /// Removes the sessions that expired first, whoever they belong to.
    fn purge_login_sessions(&mut self) -> Result<(), Stop> {
        let from = Section::SessionExpiry.prefix().end();
        let now = Section::SessionExpiry.prefix().number(self.at.as_unix_millis()).end();
        for (key, _) in self.draft.scan(&from, Some(&prefix_end(&now)), SESSION_PURGE_STEP)? {
            let session = query::session(&self.draft, table::number_in(&key)?)?;
            self.delete_login_session(&session.ok_or_else(|| table::missing(&key))?);
        }
        Ok(())
    }

    fn close_login_session(&mut self, id: u64) -> Result<(), Stop> {
        // Do not reveal that another user's session exists.
        let session = query::session(&self.draft, id)?
            .filter(|session| self.require_self(&session.user).is_ok())
            .ok_or(AccountRefusal::NoSession(id))?;
        self.delete_login_session(&session);
        Ok(())
    }

    pub(super) fn login_sessions_of(&self, user: &UserName) -> Result<Vec<LoginSession>, Stop> {
        Ok(query::sessions(&self.draft, Some(user), None, USER_SESSIONS_MAX)?)
    }

    pub(super) fn delete_login_session(&mut self, session: &LoginSession) {
        self.delete(keys::session(session.id));
        self.delete(Section::SessionSecret.of_secret(&session.secret_hash));
        self.delete(keys::sessions_of(&session.user).number(session.id).end());
        self.delete(keys::session_expiry(session));
    }

    pub(super) fn sign_out_everywhere(&mut self, user: &UserName) -> Result<(), Stop> {
        for session in self.login_sessions_of(user)? {
            self.delete_login_session(&session);
        }
        let index = self.index;
        Ok(self.set(Section::SignedOut.of(user.as_str()), &index)?)
    }

    /// Ends the sessions that any of a user's tokens `ids` opened.
    pub(super) fn end_sessions_of_tokens(
        &mut self,
        user: &UserName,
        ids: &[u64],
    ) -> Result<(), Stop> {
        for session in self.login_sessions_of(user)? {
            if session.token.is_some_and(|id| ids.contains(&id)) {
                self.delete_login_session(&session);
            }
        }
        Ok(())
    }

    /// Removes the password, invitation, sessions and provider link of a user who is being removed.
    pub(super) fn delete_logins(&mut self, user: &UserName) -> Result<(), Stop> {
        self.delete_password(user)?;
        // The keys that they made for other administrators outlive them.
        self.take_password_root(user)?;
        self.delete_oidc_account(user)?;
        self.delete(Section::SignedOut.of(user.as_str()));
        Ok(())
    }

    /// Ends all sessions, invitations and refresh tokens after a disaster recovery, because the lost
    /// history may have revoked or used any of them.
    pub(crate) fn end_all_logins(&mut self) -> Result<(), Stop> {
        for section in [
            Section::Invitation,
            Section::InvitationSecret,
            Section::InvitationMaker,
            Section::Session,
            Section::SessionSecret,
            Section::UserSession,
            Section::SessionExpiry,
            Section::OidcRenewal,
            Section::OidcRefreshToken,
        ] {
            let prefix = section.prefix().end();
            let mut from = None::<Vec<u8>>;
            loop {
                let rows = table::rows(&self.draft, &prefix, from.as_deref(), LIST_ROWS_MAX)?;
                let Some((last, _)) = rows.last() else { break };
                from = Some(last.to_vec());
                for (key, _) in rows {
                    self.delete(key.to_vec());
                }
            }
        }
        Ok(())
    }
}
