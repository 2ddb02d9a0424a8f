//! The leader's task that presents each user's refresh token to the provider and commits the result.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use node_peer::objects::{new_request, propose};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::oidc::{
    Discovery, ProviderTokens, SignInFlow, TokenError, TokenRequest, VerifiedClaims, redirect_uri,
};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::oidc::{
    self, OidcOp, OidcProvider, RefreshToken, Renewal, RenewalResult, Verdict,
};
use protocol_metadata::metadata::accounts::{self, LoginOp};
use protocol_metadata::metadata::{Actor, Op, Source};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::StoredSettings;
use super::client::ProviderClient;
use crate::common::Api;

/// How often the leader looks for accounts that are due.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The pause before a result is proposed again.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How long one result is proposed. The next round of renewals waits for it.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Renewals that wait for the provider at once.
const RENEWALS_MAX: usize = 8;

/// Keeps single-sign-on accounts in step with the provider until `stop` is cancelled.
pub async fn renew_accounts(api: Arc<Api>, stop: CancellationToken) {
    loop {
        // A new leader waits for one interval, so that its predecessor can commit a pending result.
        let was_leader = api.node.meta().status().is_leader;
        if stop
            .run_until_cancelled(api.node.env().sleep_until(api.now().after(POLL_INTERVAL)))
            .await
            .is_none()
        {
            return;
        }
        if was_leader && let Err(fault) = Box::pin(renew_due(&api)).await {
            debug!("cannot list the single sign-on accounts to renew: {fault}");
        }
    }
}

async fn renew_due(api: &Api) -> Result<(), Fault> {
    let stored = api.node.meta().read(Freshness::Local, StoredSettings::read).await?;
    let Some(provider) = stored.provider else { return Ok(()) };
    let mut due = api.node.meta().read(Freshness::Local, oidc::query::renewals).await?;
    due.retain(|renewal| renewal.is_due(&provider, api.node.env().wall()));
    if due.is_empty() {
        return Ok(());
    }
    due.sort_by_key(|renewal| renewal.attempted);
    let revision = provider.revision;
    let cluster_url = stored.cluster_url.unwrap_or_default();
    let round = &Round::start(api, provider, &cluster_url).await;
    let renew_one = |renewal: Renewal| async move {
        if !api.is_stopping()
            && let Err(fault) = renew(api, round, revision, &renewal).await
        {
            debug!(user = %renewal.user, "skipped a single sign-on renewal: {fault}");
        }
    };
    stream::iter(due).for_each_concurrent(RENEWALS_MAX, renew_one).await;
    Ok(())
}

async fn renew(
    api: &Api,
    round: &Result<Round, Fault>,
    revision: u64,
    renewal: &Renewal,
) -> Result<(), Fault> {
    let (meta, env) = (api.node.meta(), api.node.env());
    let user = renewal.user.clone();
    // The lease is granted only if the version, and so this token, is still current.
    let read = move |state: &dyn Source| {
        Ok(accounts::query::oidc_account(state, &user)?
            .zip(oidc::query::refresh_token(state, &user)?))
    };
    let Some((account, token)) = meta.read(Freshness::Local, read).await? else { return Ok(()) };
    let user = renewal.user.clone();
    let start = OidcOp::StartRenewal { user: user.clone(), version: renewal.version, revision };
    let commit = |request, op| propose(meta, request, Op::Login(LoginOp::Oidc(op)), Actor::System);
    let Some(lease) = commit(new_request(env), start).await?.created_id() else {
        return Ok(());
    };

    let (refresh_token, verdict) = match round {
        Ok(round) => round.ask(api, renewal, &account.subject, &token).await,
        Err(fault) => (None, Err(fault.clone())),
    };
    let verdict = verdict.unwrap_or_else(|fault| Verdict::Failed(fault.detail));
    if let (Verdict::Failed(reason) | Verdict::Unanswered(reason), None) =
        (&verdict, &renewal.error)
    {
        warn!(%user, "cannot renew a single sign-on account: {reason}");
    }
    let finish =
        OidcOp::FinishRenewal(Box::new(RenewalResult { user, lease, refresh_token, verdict }));
    // Only this task knows the next token, so it outwaits a short loss of the quorum.
    let request = new_request(env);
    let deadline = env.now().after(COMMIT_TIMEOUT);
    while let Err(fault) = commit(request, finish.clone()).await {
        // A sign-in or another peer has ended the lease.
        if fault.kind == Kind::Invalid {
            return Err(fault);
        }
        let is_temporary = matches!(fault.kind, Kind::Unavailable | Kind::Busy);
        if !is_temporary || env.now() >= deadline || api.is_stopping() {
            warn!(user = %renewal.user, "cannot store a single sign-on renewal: {fault}");
            break;
        }
        env.sleep_until(env.now().after(RETRY_INTERVAL)).await;
    }
    Ok(())
}

/// What the renewals that are due together share.
struct Round {
    provider: OidcProvider,
    redirect_uri: String,
    client: ProviderClient,
    discovery: Discovery,
    keys: Vec<u8>,
}

impl Round {
    async fn start(api: &Api, provider: OidcProvider, cluster_url: &str) -> Result<Self, Fault> {
        let client = ProviderClient::new(api, &provider).await?;
        let discovery = client.discover(&provider.issuer).await?;
        let keys = client.key_set(&discovery).await?;
        let redirect_uri = redirect_uri(cluster_url);
        Ok(Self { provider, redirect_uri, client, discovery, keys })
    }

    /// Returns the next refresh token, even if the rest of the response is unusable.
    async fn ask(
        &self,
        api: &Api,
        renewal: &Renewal,
        subject: &str,
        token: &RefreshToken,
    ) -> (Option<RefreshToken>, Result<Verdict, Fault>) {
        let request = TokenRequest::refresh(&self.provider, &self.discovery, token);
        match self.client.request_tokens(api, &self.discovery, request).await {
            Ok(mut tokens) => {
                let is_session_bound = token.is_session_bound;
                let next =
                    tokens.refresh_token.take().map(|it| RefreshToken { is_session_bound, ..it });
                (next, self.verify(api, subject, &tokens).await)
            }
            Err(TokenError::Refused) => (None, Ok(Verdict::Refused)),
            Err(TokenError::Unexplained)
                if renewal.has_succeeded && self.accepts_client(api).await =>
            {
                (None, Ok(Verdict::Refused))
            }
            Err(TokenError::Unanswered(fault)) => (None, Ok(Verdict::Unanswered(fault.detail))),
            Err(error) => (None, Err(error.into())),
        }
    }

    async fn verify(
        &self,
        api: &Api,
        subject: &str,
        tokens: &ProviderTokens,
    ) -> Result<Verdict, Fault> {
        let id_token = tokens.id_token.as_ref().map(|token| token.0.as_str());
        let now = api.node.env().wall();
        let mut claims =
            VerifiedClaims::of_renewal(&self.provider, id_token, &self.keys, subject, now)?;
        self.client.complete(&mut claims, &self.discovery, tokens).await?;
        let (groups, details) = (claims.groups(), claims.details());
        Ok(Verdict::Renewed { groups, details, has_profile: claims.has_profile() })
    }

    /// Tests the client's credentials with an invalid code. A provider checks the client first.
    async fn accepts_client(&self, api: &Api) -> bool {
        let flow = SignInFlow::start(&self.provider, "", None, api.node.env().wall());
        let request = flow.token_request(&self.discovery, &self.redirect_uri, "client-check");
        matches!(
            self.client.request_tokens(api, &self.discovery, request).await,
            Err(TokenError::Refused)
        )
    }
}
