//! `shoal login`: saves a login profile.

use std::path::PathBuf;

use cli_base::failure::{Failure, io_fault};
use cli_base::{address, output, platform};
use cli_client::discovery::{base_text, discover};
use cli_client::endpoint::{Endpoints, linked_root};
use cli_client::home::fetch;
use cli_client::profile;
use cli_client::profile::{ConnectionOptions, Profile, Profiles};
use cli_client::request::ApiRequest;
use cli_client::token::Token;
use cli_client::trust::{Trust, link_fingerprint};
use protocol_api::{Buckets, Login, Secret, SecretText, User, Users};
use protocol_base::Fault;
use reqwest::Method;
use serde_json::json;

use crate::args::Common;
use crate::common::logins::end_login;
use crate::common::{home_hint, secret};

/// Verifies a token, or creates one with the password of `user`, and saves it. A failed login leaves
/// the saved profiles unchanged.
pub(crate) async fn login(
    options: &Common,
    user: Option<&str>,
    mut discovers: bool,
) -> Result<(), Failure> {
    let name = options.profile.as_deref().unwrap_or(profile::DEFAULT);
    let profiles = Profiles::load()?;
    let mut urls = address::parse_all(&options.endpoints)?;
    let fingerprint = link_fingerprint(&options.endpoints)?;
    let mut trust = Trust { ca_cert: options.ca_cert.clone().map(PathBuf::from), cluster_ca: None };
    let mut learned = Vec::new();
    let mut previous_user = None;
    let mut held = Token::None;
    if let Some(previous) = profiles.by_name.get(name) {
        if options.endpoints.is_empty() {
            urls = address::parse_all(&previous.endpoints)?;
            discovers &= !previous.learned_endpoints.is_empty();
            if discovers {
                learned.clone_from(&previous.learned_endpoints);
            }
        }
        let saved = address::parse_all(&previous.all_endpoints());
        let saved = saved.unwrap_or_default();
        let is_known = urls.iter().any(|url| saved.contains(url));
        // The cluster returns a valid login instead of a new one, so that running programs go on.
        if urls.iter().all(|url| saved.contains(url)) {
            held = Token::given(&previous.token).unwrap_or(Token::None);
        }
        previous_user = previous.user.as_deref().filter(|_| is_known);
        if is_known && fingerprint.is_none() && trust.ca_cert.is_none() {
            trust = profiles.trust(previous);
        }
    } else if options.endpoints.is_empty() {
        urls = address::parse_all(&[address::DEFAULT.to_owned()])?;
    }
    if let Some(fingerprint) = &fingerprint {
        trust.cluster_ca = Some(linked_root(&urls, fingerprint).await?);
    }
    if let Some(path) = &mut trust.ca_cert {
        *path =
            std::path::absolute(&path).map_err(|error| io_fault("cannot resolve", path, &error))?;
    }
    for url in urls.iter().filter(|url| url.scheme() == "http" && !address::is_loopback(url)) {
        let secret = match (user, previous_user) {
            (Some(_), _) => "password",
            (None, Some(_)) if options.token.is_none() => "password or token",
            (None, _) => "token",
        };
        output::warning(&format!("the {secret} is sent to {url} unencrypted; prefer https://"));
    }
    let urls: Vec<_> = urls.iter().map(base_text).collect();
    let shown = urls.join(", ");
    if user.is_some() && options.token.is_some() {
        output::warning("--user logs in with a password, so --token and SHOAL_TOKEN are not used");
    }
    let unverified = Endpoints::open(&urls, &learned, &held, &trust)?;
    let token = match (user, &options.token, previous_user) {
        (Some(user), ..) => {
            let password = secret::read(&format!("Password of {user}")).await?;
            exchange_password(&unverified, &held, user, password).await?
        }
        (None, Some(token), _) => token.clone(),
        (None, None, Some(user)) => {
            let given = secret::read(&format!("Password of {user}, or an API token")).await?;
            let try_as_token = async || {
                let endpoints = Endpoints::open(&urls, &learned, &Token::given(&given)?, &trust)?;
                whoami(&endpoints).await
            };
            if may_be_password(&given) {
                match exchange_password(&unverified, &held, user, given.clone()).await {
                    // An operator can choose an admin token of any form.
                    Err(_) if Box::pin(try_as_token()).await.is_ok() => given.clone(),
                    exchanged => exchanged?,
                }
            } else {
                given.clone()
            }
        }
        (None, None, None) => secret::read(&format!("API token for {shown}")).await?,
    };
    let token = token.trim().to_owned();
    let endpoints = Endpoints::open(&urls, &learned, &Token::given(&token)?, &trust)?;
    let has_password = user.is_some();
    let user = whoami(&endpoints).await?;
    if has_password && user.role == "admin" {
        // The login does not depend on it, and the first write also creates the home.
        Box::pin(create_if_cluster_is_new(&endpoints)).await.ok();
    }
    let given = urls.len();
    let Trust { ca_cert, cluster_ca } = trust;
    let mut saved = Profile {
        endpoints: urls,
        token,
        ca_cert,
        learned_endpoints: learned,
        cluster_ca,
        user: Some(user.name.clone()),
    };
    if discovers && given == 1 {
        Box::pin(learn_endpoints(&endpoints, &mut saved)).await;
    }
    let urls = saved.all_endpoints();
    let replaced = profiles.by_name.get(name).filter(|previous| previous.token != saved.token);
    let replaced = replaced.map(|_| profile::endpoints(&ConnectionOptions::of_profile(name)));
    let path = Profiles::update(|profiles| {
        profiles.by_name.insert(name.to_owned(), saved);
        Ok(())
    })?;
    if let Some(replaced) = replaced {
        Box::pin(end_login(replaced)).await;
    }
    if options.json {
        return output::json(&json!({ "profile": name, "endpoints": urls, "user": user.name }));
    }
    output::line(&output::plain(&format!("logged in to {shown} as {}", user.name)))?;
    if urls.len() > given {
        output::line(&output::plain(&format!("fails over to {}", urls[given..].join(", "))))?;
    }
    output::line(&output::plain(&format!("saved profile {name:?} in {}", path.display())))?;
    if name != profile::DEFAULT {
        output::line("select it with --profile or SHOAL_PROFILE")?;
    }
    home_hint::print_hint(&endpoints).await
}

/// Adds the peers' endpoints and the cluster's root to a profile. A login succeeds without them.
async fn learn_endpoints(endpoints: &Endpoints, profile: &mut Profile) {
    let found = match discover(endpoints).await {
        Ok(found) => found,
        Err(fault) => {
            output::warning(&format!("learned no other endpoints: {}", fault.detail));
            return;
        }
    };
    if profile.learned_endpoints.is_empty() {
        profile.learned_endpoints.clone_from(&found.urls);
    }
    found.refresh(profile);
    if !found.urls.is_empty() && !found.missing.is_empty() {
        output::warning(&format!(
            "learned no endpoint for {}, which may be offline; run `shoal login` again later",
            found.missing.join(", ")
        ));
    }
}

async fn whoami(endpoints: &Endpoints) -> Result<User, Fault> {
    ApiRequest::get("whoami", "log in").send(endpoints).await
}

/// A cluster accepts no password that has the form of a token.
fn may_be_password(secret: &str) -> bool {
    let digits = secret.trim().trim_start_matches("shoal_");
    let is_token = digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    !is_token && !digits.is_empty()
}

/// Returns a login for this machine. `held` is the token that `endpoints` sends.
async fn exchange_password(
    endpoints: &Endpoints,
    held: &Token,
    user: &str,
    password: String,
) -> Result<String, Fault> {
    let password = SecretText(password);
    let label = format!("shoal login on {}", platform::host_name());
    let body = Login { user: user.to_owned(), password, label, expires_in_ms: None };
    let request = ApiRequest::write(Method::POST, "login", "log in").header("x-shoal-csrf", "1");
    let created: Result<Secret, Fault> = request.with_password().json(&body).send(endpoints).await;
    // The client's usual advice after a 401 response is about tokens.
    let advice = format!("; {}", held.rejection(&endpoints.last_used().url_of("")));
    created
        .map(|created| created.token)
        .map_err(|fault| Fault { detail: fault.detail.replace(&advice, ""), ..fault })
}

/// Creates the home of the only user of a cluster that has no bucket. Elsewhere a home would hide
/// an administrator's pins from the other users, so it waits for a first write.
async fn create_if_cluster_is_new(endpoints: &Endpoints) -> Result<(), Fault> {
    let list = |path: &str| ApiRequest::get(path, "create your home").parameter("limit", 2);
    if list("buckets").send::<Buckets>(endpoints).await?.buckets.is_empty()
        && list("users").send::<Users>(endpoints).await?.users.len() == 1
    {
        fetch(endpoints, true).await?;
    }
    Ok(())
}
