//! `--reset-admin-token`: replaces the token in the file `admin-token`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use node_api::token;
use node_drivers::env::real::RealEnv;
use node_peer::Node;
use node_services::meta::Freshness;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{
    Actor, Label, Op, Role, Source, SourceError, Token, User, UserName, query,
};
use tracing::{error, info, warn};

use super::data_dir::{ADMIN_TOKEN, write_atomically};

/// The label of tokens that a reset issued.
const LABEL: &str = "admin-token file";

const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How long startup waits for the reset, so that a ready peer normally has the new token.
const STARTUP_WAIT: Duration = Duration::from_secs(15);

/// Resets the token. Without a quorum, the reset continues in the background.
pub(crate) async fn reset(node: &Node<RealEnv>, dir: &Path) {
    let task = tokio::spawn(retry(node.clone(), dir.to_owned()));
    if tokio::time::timeout(STARTUP_WAIT, task).await.is_err() {
        warn!("the admin token will be reset once the cluster has a quorum");
    }
}

async fn retry(node: Node<RealEnv>, dir: PathBuf) {
    let token = token::new_token();
    loop {
        let Err(error) = replace(&node, &dir, &token).await else {
            return info!(path = %dir.join(ADMIN_TOKEN).display(), "admin token reset");
        };
        if error.downcast_ref::<Fault>().is_none_or(|fault| fault.kind != Kind::Unavailable) {
            return error!(err = %format_args!("{error:#}"), "cannot reset the admin token");
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Registers the token, saves it, and revokes its predecessors. Each step can be repeated.
async fn replace(node: &Node<RealEnv>, dir: &Path, token: &str) -> anyhow::Result<()> {
    let (meta, hash) = (node.meta(), token::hash_of(token));
    let found = meta.read(Freshness::Latest, issued_tokens).await?;
    let (user, issued) = found.context("the cluster has no administrator")?;
    if issued.iter().all(|token| token.hash != hash) {
        let op = Op::CreateToken { user, hash, label: Label::new(LABEL)? };
        meta.propose(op, Actor::System, COMMIT_TIMEOUT).await?;
    }
    write_atomically(dir, ADMIN_TOKEN, format!("{token}\n").as_bytes())?;
    for old in issued.iter().filter(|token| token.hash != hash) {
        meta.propose(Op::RevokeToken { id: old.id }, Actor::System, COMMIT_TIMEOUT).await?;
    }
    Ok(())
}

/// Returns the administrator, preferably `admin`, and the tokens that daemons have written to files.
fn issued_tokens(state: &dyn Source) -> Result<Option<(UserName, Vec<Token>)>, SourceError> {
    let is_admin = |user: &User| user.role == Role::Admin;
    let mut admin = query::user(state, &UserName::admin())?.filter(is_admin);
    let mut after = None;
    while admin.is_none() {
        let page = query::users(state, after.as_ref(), usize::MAX)?;
        let Some(last) = page.last() else { break };
        after = Some(last.name.clone());
        admin = page.into_iter().find(is_admin);
    }
    let Some((admin, settings)) = admin.zip(query::settings(state)?) else { return Ok(None) };
    let mut tokens = query::tokens(state, Some(&admin.name), None, usize::MAX)?;
    // Token ids are log indexes, so the founding token is the first one created with the cluster.
    let founding = tokens.iter().filter(|token| token.created == settings.founded);
    let founding = founding.map(|token| token.id).min();
    tokens.retain(|token| Some(token.id) == founding || token.label.as_str() == LABEL);
    Ok(Some((admin.name, tokens)))
}
