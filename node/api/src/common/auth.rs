//! Authentication by bearer token, session cookie or password. Each has an id that commands carry,
//! so the permission checks in `protocol_metadata::metadata` treat them alike.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{FromRequestParts, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use node_drivers::env::real::RealEnv;
use node_peer::objects::ObjectContext;
use node_runtime::env::Env;
use node_services::meta::{Freshness, Meta};
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::accounts::AccountRefusal;
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::{
    Actor, Principal, Role, Source, SourceError, User, UserName, accounts, query,
};

use super::client::context_of;
use super::passwords::Attempt;
use super::problem::{self, Failure};
use super::session_store::{LocalSession, SecretHash};
use super::{Api, Services, body, cookie};
use crate::monitor::outage_reason;
use crate::token;

/// The freshness that `GET` handlers read with. [`guard`] has already waited for every write that
/// was acknowledged before the request arrived.
pub(crate) const GUARDED: Freshness = Freshness::Local;

/// The credential id of a caller on the administration socket. No log index reaches it.
const SOCKET_ID: u64 = u64::MAX;

/// The authenticated user and the id of their token, session or password.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) principal: Principal,
    token: u64,
}

impl Caller {
    pub(crate) const fn new(principal: Principal, credential_id: u64) -> Self {
        Self { principal, token: credential_id }
    }

    /// Checks a user's password. An unknown user, or one without a password, gets the same result
    /// as a wrong password, after the same time. Only the right password reveals a disabled account.
    pub(crate) async fn by_password(
        api: &Api,
        services: &Services,
        (user, password): (&str, &str),
        context: Arc<RequestContext>,
        freshness: Freshness,
    ) -> Result<Option<Self>, Fault> {
        let name = UserName::new(user).ok();
        let read = move |state: &dyn Source| {
            let Some(name) = &name else { return Ok(None) };
            let Some(name) = &query::user_ignoring_case(state, name)? else { return Ok(None) };
            Ok(Principal::named(state, name)?.zip(accounts::query::password(state, name)?))
        };
        let found = api.node.meta().read(freshness, read).await?;
        // All spellings of a name share one allowance of guesses, whether or not the user exists.
        let subject = match &found {
            Some((principal, _)) => format!("user:{}", principal.user().name),
            None => format!("user:{}", user.to_ascii_lowercase()),
        };
        let attempt = Attempt { subject: &subject, address: context.source, password };
        let stored = found.as_ref().map(|(_, password)| &password.hash);
        let is_right = services.passwords.verify(api.node.env(), attempt, stored).await?;
        let Some((principal, stored)) = found.filter(|_| is_right) else { return Ok(None) };
        if !principal.is_active() {
            return Err(AccountRefusal::Disabled(principal.user().name.clone()).into());
        }
        Ok(Some(Self::new(principal, stored.id).with_context(context)))
    }

    /// Sets the request that policies are tested against.
    pub(crate) fn with_context(self, context: Arc<RequestContext>) -> Self {
        Self { principal: self.principal.with_context(context), token: self.token }
    }

    /// Marks the caller's commands as possible steps of an editor's save.
    pub(crate) fn on_drive(self) -> Self {
        let mut context = RequestContext::clone(self.principal.context());
        context.mark_from_drive();
        self.with_context(Arc::new(context))
    }

    /// Returns the id of the token, session or password.
    pub(crate) const fn credential_id(&self) -> u64 {
        self.token
    }

    pub(crate) const fn user(&self) -> &User {
        self.principal.user()
    }

    /// Returns the actor for a command. The command applies only if the credential is still valid.
    pub(crate) fn actor(&self) -> Actor {
        let user = self.user().name.clone();
        match self.token {
            SOCKET_ID => Actor::User(user),
            token => Actor::Bearer { user, token },
        }
    }

    /// Returns the metadata handle through which the caller's commands are proposed.
    pub(crate) fn meta(&self, api: &Api) -> Meta<RealEnv> {
        api.node.meta().for_client(self.principal.context())
    }

    /// Returns the context for the caller's writes.
    pub(crate) fn objects(&self, api: &Api) -> ObjectContext<RealEnv> {
        api.node.objects().for_client(self.principal.context())
    }

    pub(crate) fn is_admin(&self) -> bool {
        self.user().role == Role::Admin
    }

    /// Requires the named user or an administrator.
    pub(crate) fn must_be(&self, user: &UserName) -> Result<(), Failure> {
        if self.user().name == *user { Ok(()) } else { self.must_be_admin() }
    }

    pub(crate) fn must_be_admin(&self) -> Result<(), Failure> {
        if self.is_admin() {
            return Ok(());
        }
        let detail = format!(
            "user {} is not an administrator; use an administrator's token",
            self.user().name
        );
        Err(Failure(Fault::new(Kind::Denied, detail)))
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Failure> {
        let unknown =
            || Fault::new(Kind::Internal, "internal error: the route has no authentication layer");
        Ok(parts.extensions.get::<Self>().cloned().ok_or_else(unknown)?)
    }
}

/// The hashed secret that a request presents.
#[derive(Clone, Copy)]
pub(crate) enum Credential {
    Token(SecretHash),
    /// A replicated session.
    Session(SecretHash),
    /// A session that only this peer knows.
    LocalSession(SecretHash),
    /// No secret: the request came through the administration socket.
    Socket,
}

/// How to find a credential in the metadata.
#[derive(Clone)]
enum CredentialLookup {
    Token(SecretHash),
    Session(SecretHash),
    Local(LocalSession),
    Administrator,
}

impl CredentialLookup {
    /// Returns the caller, and when their credential expires.
    fn find(&self, state: &dyn Source) -> Result<Option<(Caller, Option<WallTime>)>, SourceError> {
        let (user, id, expires) = match self {
            Self::Administrator => {
                let principal = accounts::token_file::administrator(state)?;
                return Ok(principal.map(|principal| (Caller::new(principal, SOCKET_ID), None)));
            }
            Self::Token(hash) => {
                let Some((user, id)) = query::user_of_token(state, hash)? else { return Ok(None) };
                (Some(user), id, query::token_expiry(state, id)?)
            }
            Self::Session(hash) => {
                let Some(session) = accounts::query::session_with_secret(state, hash)? else {
                    return Ok(None);
                };
                (query::user(state, &session.user)?, session.id, Some(session.expires))
            }
            Self::Local(LocalSession { user, credential, signed_out, .. }) => {
                let actor = Actor::Bearer { user: user.clone(), token: *credential };
                if !query::is_valid(state, &actor)?
                    || accounts::query::signed_out(state, user)? != *signed_out
                {
                    return Ok(None);
                }
                (query::user(state, user)?, *credential, query::token_expiry(state, *credential)?)
            }
        };
        let Some(user) = user else { return Ok(None) };
        let principal = Principal::of_credential(state, user, id)?;
        Ok(principal.map(|principal| (Caller::new(principal, id), expires)))
    }
}

impl Credential {
    /// Extracts the credential. A bearer token takes precedence; a cookie must pass the CSRF check.
    pub(crate) fn of(
        services: &Services,
        method: &Method,
        headers: &HeaderMap,
    ) -> Result<Option<Self>, Fault> {
        if let Some(token) = Self::bearer(headers) {
            return Ok(Some(token));
        }
        let replicated = cookie::secret_in(headers, &services.cookie_names.cluster);
        let local = cookie::secret_in(headers, &services.cookie_names.peer);
        // Signing in removes the peer-local session, so one that exists is the newer.
        let session = match (local, replicated) {
            (Some(local), _) if services.sessions().contains(&local) => Self::LocalSession(local),
            (_, Some(replicated)) => Self::Session(replicated),
            (Some(local), None) => Self::LocalSession(local),
            (None, None) => return Ok(None),
        };
        cookie::check_csrf(method, headers)?;
        Ok(Some(session))
    }

    /// Extracts a bearer token, and ignores cookies.
    pub(crate) fn bearer(headers: &HeaderMap) -> Option<Self> {
        bearer_token(headers).map(|token| Self::Token(token::hash_of(token)))
    }

    /// Looks the user up after catching up with every acknowledged write.
    pub(crate) async fn latest_principal(
        self,
        api: &Api,
        services: &Services,
    ) -> Result<Option<Principal>, Fault> {
        Ok(self.caller(api, services, &[Freshness::Latest]).await?.map(|caller| caller.principal))
    }

    /// Looks the user up with each freshness in turn, until one finds the credential. An expired
    /// one has no user.
    pub(crate) async fn caller(
        self,
        api: &Api,
        services: &Services,
        attempts: &[Freshness],
    ) -> Result<Option<Caller>, Fault> {
        let lookup = match self {
            Self::Socket => Some(CredentialLookup::Administrator),
            Self::Token(hash) => Some(CredentialLookup::Token(hash)),
            Self::Session(hash) => {
                (!services.sessions().is_closed(&hash)).then_some(CredentialLookup::Session(hash))
            }
            Self::LocalSession(hash) => {
                services.sessions().get(&hash, api.now()).map(CredentialLookup::Local)
            }
        };
        let Some(lookup) = lookup else { return Ok(None) };
        for freshness in attempts {
            let lookup = lookup.clone();
            let read = move |state: &dyn Source| lookup.find(state);
            if let Some((caller, expires)) = api.node.meta().read(*freshness, read).await? {
                let is_expired = expires.is_some_and(|expires| api.node.env().wall() >= expires);
                return Ok((!is_expired).then_some(caller));
            }
        }
        Ok(None)
    }

    /// Looks the user up in this peer's copy of the metadata.
    pub(crate) async fn local_caller(
        self,
        api: &Api,
        services: &Services,
    ) -> Result<Option<Caller>, Fault> {
        self.caller(api, services, &[Freshness::Local]).await
    }
}

/// Returns the secret of a request's `Authorization: Bearer` header.
pub(crate) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Tries the local metadata first, which needs no quorum. Falls back to a linearizable read in case
/// the token is too new for this peer to know it.
pub(crate) const LOCAL_FIRST: &[Freshness] = &[Freshness::Local, Freshness::Latest];

/// Requires a valid credential. Reads first catch up with all revocations; writes are checked again
/// when they commit.
pub(crate) async fn guard(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    request: Request,
    next: Next,
) -> Result<Response, Failure> {
    let attempts = if request.method().is_safe() { &[Freshness::Latest] } else { LOCAL_FIRST };
    authenticate(&api, &services, attempts, request, next).await
}

/// Requires a valid credential on routes that work without quorum. A revoked token is accepted until
/// this peer learns of the revocation.
pub(crate) async fn guard_local(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    request: Request,
    next: Next,
) -> Result<Response, Failure> {
    authenticate(&api, &services, LOCAL_FIRST, request, next).await
}

async fn authenticate(
    api: &Api,
    services: &Services,
    attempts: &[Freshness],
    mut request: Request,
    next: Next,
) -> Result<Response, Failure> {
    let presented = Credential::of(services, request.method(), request.headers())?;
    let Some(credential) = presented.or_else(|| request.extensions().get().copied()) else {
        return Ok(unauthorized(
            "a valid token is required: send Authorization: Bearer TOKEN (the admin token is in the \
             file admin-token in the data directory of the cluster's first peer)",
        ));
    };
    let is_read = request.method().is_safe();
    let response = match (credential.caller(api, services, attempts).await, credential) {
        (Ok(Some(caller)), _) => {
            let caller = caller.with_context(context_of(request.extensions()));
            let admitted =
                services.transfers.admit(&caller.user().name, request.method(), request.headers());
            request.extensions_mut().insert(caller);
            request.extensions_mut().insert(credential);
            match admitted {
                Ok(admitted) => admitted.respond(next.run(request).await)?,
                Err(busy) => {
                    drop(body::pieces(api.node.env().clone(), request.into_body()));
                    return Err(busy.into());
                }
            }
        }
        (Ok(None), Credential::Socket) => unauthorized("the cluster has no active administrator"),
        (Ok(None), Credential::Token(_)) => unauthorized(INVALID_TOKEN),
        (Ok(None), Credential::Session(_) | Credential::LocalSession(_)) => {
            unauthorized("the session has ended; sign in again")
        }
        (Err(fault), _) => Failure(fault).into_response(),
    };
    // The explanation of an outage names peers, so only known users get it.
    let fault = response.extensions().get::<Fault>().cloned();
    if let Some(fault) = fault.filter(|fault| fault.kind == Kind::Unavailable)
        && let Some(reason) = outage_reason(&api.node, !is_read).await
        && let Ok(Some(_)) = credential.local_caller(api, services).await
    {
        // For a write, the original error says whether it may have been applied.
        let detail = if is_read { reason } else { format!("{reason} ({})", fault.detail) };
        return Err(Failure(Fault { detail, ..fault }));
    }
    Ok(response)
}

pub(crate) const INVALID_TOKEN: &str = "a valid token is required: this one is mistyped, expired, revoked, only for metrics or belongs to another cluster, or its account is disabled; with single sign-on, sign in again in the console";

pub(crate) fn unauthorized(detail: &str) -> Response {
    let mut response =
        problem::at_status(StatusCode::UNAUTHORIZED, &Fault::new(Kind::Denied, detail));
    response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    response
}
