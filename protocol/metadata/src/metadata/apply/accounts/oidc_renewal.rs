//! Leases refresh tokens to peers, and makes accounts follow what the provider says about them.

use std::collections::BTreeSet;

use protocol_base::WallTime;

use crate::metadata::accounts::keys::Section;
use crate::metadata::accounts::oidc::{
    self, ClaimDetails, GroupsClaim, OidcAdmission, OidcOp, OidcProvider, PROFILE_LOST,
    ProfileHistory, RefreshToken, Renewal, RenewalEvidence, RenewalResult, Verdict, is_outage,
    summary_of,
};
use crate::metadata::accounts::{DisabledBy, GroupName, clean_display_name, query};
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::feature;
use crate::metadata::name::{Label, UserName};
use crate::metadata::outcome::Outcome;

impl Step<'_> {
    /// Stores a sign-in's refresh token, and outdates the verdict of a renewal in progress.
    pub(super) fn restart_renewals(
        &mut self,
        user: &UserName,
        provider: &OidcProvider,
        admission: &OidcAdmission,
    ) -> Result<(), Stop> {
        let earlier = oidc::query::renewal(&self.draft, user)?.filter(|it| it.belongs_to(provider));
        let mut token_accepted = Some(self.at);
        let renewal = match (&admission.refresh_token, earlier) {
            (Some(token), earlier) if token.is_storable() => Renewal {
                user: user.clone(),
                issuer: provider.issuer.clone(),
                client_id: provider.client_id.clone(),
                version: self.index,
                lease: None,
                attempted: None,
                confirmed: self.at,
                has_succeeded: earlier.as_ref().is_some_and(|it| it.has_succeeded),
                rotates: false,
                may_be_spent: false,
                seen_claim: earlier.and_then(|it| it.seen_claim),
                error: None,
            },
            // Some providers issue a token only once. A refused one would disable the user again.
            (None, Some(earlier))
                if !query::is_disabled_by(&self.draft, user, DisabledBy::Provider)? =>
            {
                token_accepted = Some(self.token_accepted(&earlier)?);
                Renewal { version: self.index, confirmed: self.at, ..earlier }
            }
            _ => {
                self.delete_renewal(user);
                return self.change_evidence(user, |it| *it = RenewalEvidence::default());
            }
        };
        self.change_evidence(user, |evidence| {
            evidence.token_accepted = token_accepted;
            // The provider may have stopped sending profiles, which must not disable the user again.
            if matches!(evidence.profile, ProfileHistory::Sent(_)) {
                evidence.profile = ProfileHistory::Unknown;
            }
        })?;
        self.set_renewal(&renewal, admission.refresh_token.as_ref())
    }

    pub(super) fn start_renewal(
        &mut self,
        user: &UserName,
        version: u64,
        revision: u64,
    ) -> Result<Outcome, Stop> {
        let provider = self.provider_at(revision)?;
        let mut renewal = oidc::query::renewal(&self.draft, user)?
            .filter(|renewal| renewal.version == version && renewal.is_due(&provider, self.at))
            .ok_or_else(|| invalid(format!("the renewal of {user} is not due")))?;
        renewal.may_be_spent |= renewal.rotates && renewal.lease.is_some();
        let id = self.index;
        self.set_renewal(
            &Renewal { version: id, lease: Some(id), attempted: Some(self.at), ..renewal },
            None,
        )?;
        Ok(Outcome::created(id))
    }

    /// No verdict makes this command fail, because that would lose the next token.
    pub(super) fn finish_renewal(&mut self, result: &RenewalResult) -> Result<Outcome, Stop> {
        let RenewalResult { user, lease, refresh_token, verdict } = result;
        let mut renewal = oidc::query::renewal(&self.draft, user)?
            .filter(|renewal| renewal.lease == Some(*lease) && self.user().is_none())
            .ok_or_else(|| invalid(format!("the sender has no lease on the renewal of {user}")))?;
        renewal.lease = None;
        let sent = oidc::query::refresh_token(&self.draft, user)?;
        let is_renewed = matches!(verdict, Verdict::Confirmed { .. } | Verdict::Renewed { .. });
        if is_renewed || refresh_token.is_some() {
            let at = self.at;
            self.change_evidence(user, |evidence| evidence.token_accepted = Some(at))?;
        }
        if let Some(next) = refresh_token {
            renewal.rotates |= sent.as_ref().is_some_and(|sent| sent.secret != next.secret);
            renewal.may_be_spent = !next.is_storable();
        } else if is_renewed {
            renewal.may_be_spent = false;
        } else if matches!(verdict, Verdict::Unanswered(_)) {
            renewal.may_be_spent |= renewal.rotates;
        }
        self.set_renewal(&renewal, refresh_token.as_ref().filter(|it| it.is_storable()))?;
        // A later sign-in knows better, and later settings may mention other groups.
        let provider = query::oidc_provider(&self.draft)?
            .filter(|provider| renewal.version == *lease && provider.revision < *lease);
        let Some(provider) = provider else { return Ok(Outcome::Done) };

        let before @ (was_disabled, _) = &self.followed_state(user)?;
        let is_session_bound = sent.as_ref().is_some_and(|token| token.is_session_bound);
        // A token that worked after its stated expiry has a sliding one.
        let has_expired = sent
            .and_then(|token| token.expires)
            .is_some_and(|expires| renewal.confirmed < expires && expires <= self.at);
        // Most providers state no expiry, and refuse an expired token as they refuse a leaver's.
        let may_have_expired = self.level()? >= feature::OIDC_OUTAGES
            && is_outage(&provider, self.token_accepted(&renewal)?, self.at);
        let is_unusable = has_expired || may_have_expired || renewal.may_be_spent;
        renewal.error = None;
        match verdict {
            Verdict::Confirmed { groups, details } => {
                self.confirm(&mut renewal, &provider, groups, details)?;
            }
            Verdict::Renewed { groups, details, has_profile } => {
                if self.check_profile(&mut renewal, &provider, *has_profile)? {
                    self.confirm(&mut renewal, &provider, groups, details)?;
                }
            }
            // The person may only have signed out at the provider.
            Verdict::Refused if !was_disabled && is_session_bound => {
                self.delete_renewal(user);
                self.audit_for(user, OidcOp::FinishRenewal(Box::new(result.clone())))?;
                return Ok(Outcome::Done);
            }
            // The provider would refuse this token for anyone. Devices and links keep working, as
            // without a token, and the next visit to the console fetches a new one.
            Verdict::Refused if !was_disabled && is_unusable => {
                self.delete_renewal(user);
                self.sign_out_everywhere(user)?;
                self.audit_for(user, OidcOp::FinishRenewal(Box::new(result.clone())))?;
                return Ok(Outcome::Done);
            }
            Verdict::Refused => {
                self.set_disabled(user, DisabledBy::Provider, true)?;
            }
            Verdict::Failed(reason) | Verdict::Unanswered(reason) => {
                renewal.error = Some(summary_of(reason));
            }
        }
        // The provider is asked about a leaver only until their credentials expire.
        if *verdict == Verdict::Refused && self.at >= self.linked_account(user)?.expires {
            self.delete_renewal(user);
        } else {
            self.set_renewal(&renewal, None)?;
        }
        if self.followed_state(user)? != *before {
            self.audit_for(user, OidcOp::FinishRenewal(Box::new(result.clone())))?;
        }
        Ok(Outcome::Done)
    }

    /// Returns when the provider last issued or accepted the stored token.
    fn token_accepted(&self, renewal: &Renewal) -> Result<WallTime, Stop> {
        let evidence = oidc::query::evidence(&self.draft, &renewal.user)?;
        Ok(evidence.and_then(|it| it.token_accepted).unwrap_or(renewal.confirmed))
    }

    /// Does nothing below feature level 6.
    fn change_evidence(
        &mut self,
        user: &UserName,
        change: impl FnOnce(&mut RenewalEvidence),
    ) -> Result<(), Stop> {
        if self.level()? >= feature::OIDC_OUTAGES {
            let mut evidence = oidc::query::evidence(&self.draft, user)?.unwrap_or_default();
            change(&mut evidence);
            self.set(Section::OidcEvidence.of(user.as_str()), &evidence)?;
        }
        Ok(())
    }

    /// Compares a renewal with the earlier ones. Returns false if the profile has disappeared.
    fn check_profile(
        &mut self,
        renewal: &mut Renewal,
        provider: &OidcProvider,
        has_profile: bool,
    ) -> Result<bool, Stop> {
        let user = &renewal.user;
        let sent = ProfileHistory::Sent(provider.name_claim.clone());
        let history = oidc::query::evidence(&self.draft, user)?.unwrap_or_default().profile;
        // Another name claim may explain a missing profile, but must not let a leaver back in.
        let was_sent = history == sent
            || (matches!(history, ProfileHistory::Sent(_))
                && query::is_disabled_by(&self.draft, user, DisabledBy::Provider)?);
        if has_profile || !was_sent {
            let profile = if has_profile { sent } else { ProfileHistory::NeverSent };
            self.change_evidence(user, |evidence| evidence.profile = profile)?;
            return Ok(true);
        }
        // After a power cut, the provider may be running before its directory of users is.
        if !is_outage(provider, renewal.confirmed, self.at) {
            self.withdraw_access(user, provider)?;
        }
        renewal.error = Some(PROFILE_LOST.to_owned());
        Ok(false)
    }

    /// Returns whether the provider has disabled a user, and their groups.
    fn followed_state(&self, user: &UserName) -> Result<(bool, BTreeSet<GroupName>), Stop> {
        let is_disabled = query::is_disabled_by(&self.draft, user, DisabledBy::Provider)?;
        Ok((is_disabled, query::groups_of(&self.draft, user)?))
    }

    fn confirm(
        &mut self,
        renewal: &mut Renewal,
        provider: &OidcProvider,
        groups: &BTreeSet<String>,
        details: &ClaimDetails,
    ) -> Result<(), Stop> {
        let user = &renewal.user;
        renewal.has_succeeded = true;
        if details.groups_claim == GroupsClaim::Present {
            renewal.seen_claim = Some(provider.groups_claim.clone());
        }
        let knows_groups = details.groups_claim != GroupsClaim::Withheld
            && renewal.seen_claim.as_ref() == Some(&provider.groups_claim);
        if !knows_groups && provider.relevant_groups().next().is_some() {
            if provider.required_group.is_some() || !self.linked_account(user)?.groups.is_empty() {
                renewal.error = Some(summary_of(&details.summary));
            }
            if provider.required_group.is_some() {
                return Ok(());
            }
        } else if provider.admits(groups) {
            match self.set_provider_groups(user, provider, groups) {
                Ok(_) => {}
                Err(Stop::Refused(full)) => renewal.error = Some(full.to_string()),
                Err(failure @ Stop::Failed(_)) => return Err(failure),
            }
        } else {
            if self.withdraw_access(user, provider)? {
                self.record_refusal(user, &details.summary)?;
            }
            return Ok(());
        }
        // A peer with a slower clock must not shorten the account, which would end its sessions.
        renewal.confirmed = renewal.confirmed.max(self.at);
        let mut account = self.linked_account(user)?;
        account.expires = renewal.confirmed.after_millis(provider.lifetime_ms);
        self.set_oidc_account(user, &account)?;
        self.set_disabled(user, DisabledBy::Provider, false)?;
        self.follow_display_name(user, &details.display_name)?;
        self.cap_credentials(user)
    }

    /// Disables a user and removes them from the mapped groups. Returns whether they were enabled.
    pub(super) fn withdraw_access(
        &mut self,
        user: &UserName,
        provider: &OidcProvider,
    ) -> Result<bool, Stop> {
        self.set_provider_groups(user, provider, &BTreeSet::new())?;
        self.set_disabled(user, DisabledBy::Provider, true)
    }

    /// Returns whether the refusal differs from the last one.
    pub(super) fn record_refusal(&mut self, name: &UserName, summary: &str) -> Result<bool, Stop> {
        let (at, text) = (self.at, summary_of(&format!("{name}: {summary}")));
        let last = oidc::query::state(&self.draft)?.last_refusal;
        let is_new = last.is_none_or(|(_, last)| last != text);
        self.change_oidc_state(|state| state.last_refusal = Some((at, text)))?;
        Ok(is_new)
    }

    /// Adopts the provider's display name when it changes, so that one chosen here lasts until then.
    pub(super) fn follow_display_name(
        &mut self,
        user: &UserName,
        name: &Label,
    ) -> Result<(), Stop> {
        let key = Section::OidcDisplayName.of(user.as_str());
        if !name.as_str().is_empty() && self.get::<Label>(&key)?.as_ref() != Some(name) {
            self.set(key, name)?;
            self.set_display_name(user, &clean_display_name(name.as_str()))?;
        }
        Ok(())
    }

    /// Keeps the stored token if `token` is `None`.
    pub(super) fn set_renewal(
        &mut self,
        renewal: &Renewal,
        token: Option<&RefreshToken>,
    ) -> Result<(), Stop> {
        if let Some(token) = token {
            self.set(Section::OidcRefreshToken.of(renewal.user.as_str()), token)?;
        }
        Ok(self.set(Section::OidcRenewal.of(renewal.user.as_str()), renewal)?)
    }

    pub(super) fn delete_renewal(&mut self, user: &UserName) {
        self.delete(Section::OidcRenewal.of(user.as_str()));
        self.delete(Section::OidcRefreshToken.of(user.as_str()));
    }
}
