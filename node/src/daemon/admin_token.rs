//! Replaces the token in the file `admin-token`, and binds it to this peer.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use node_api::token;
use node_drivers::env::real::RealEnv;
use node_peer::Node;
use node_services::meta::Freshness;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::AccountOp;
use protocol_metadata::metadata::accounts::token_file::{self, LABEL};
use protocol_metadata::metadata::{Actor, Effect, Label, Op, Source};
use tracing::{debug, error, info, warn};

use super::data_dir::{ADMIN_TOKEN, write_atomically};

const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How long startup waits for the reset, so that a ready peer normally has the new token.
const STARTUP_WAIT: Duration = Duration::from_secs(15);

/// Resets the token if asked to, and then keeps it bound. Without a quorum, the reset
/// continues in the background.
pub(crate) async fn start(node: &Node<RealEnv>, dir: &Path, resets: bool) {
    let (node, dir) = (node.clone(), dir.to_owned());
    let (resetting, reset) = tokio::sync::oneshot::channel::<()>();
    tokio::spawn(async move {
        if resets {
            retry(&node, &dir).await;
        }
        drop(resetting);
        keep_bound(&node, &dir).await;
    });
    if tokio::time::timeout(STARTUP_WAIT, reset).await.is_err() {
        warn!("the admin token will be reset once the cluster has a quorum");
    }
}

async fn retry(node: &Node<RealEnv>, dir: &Path) {
    let token = token::new_token();
    loop {
        let Err(error) = replace(node, dir, &token).await else {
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
    let admin = meta.read(Freshness::Latest, token_file::administrator).await?;
    let user = admin.context("the cluster has no administrator")?.user().name.clone();
    let issued = meta.read(Freshness::Local, token_file::issued).await?;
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

/// Makes this peer's removal revoke the token in its file.
async fn keep_bound(node: &Node<RealEnv>, dir: &Path) {
    let is_relevant =
        |effect: &Effect| matches!(effect, Effect::SettingsChanged | Effect::TokensChanged);
    let mut changes = node.meta().effects(is_relevant);
    loop {
        if let Err(error) = bind(node, dir).await {
            debug!(err = %format_args!("{error:#}"), "cannot bind the admin token; will retry");
            tokio::time::sleep(RETRY_DELAY).await;
        } else if changes.next().await.is_none() {
            return;
        }
    }
}

async fn bind(node: &Node<RealEnv>, dir: &Path) -> anyhow::Result<()> {
    let hash = match tokio::fs::read_to_string(dir.join(ADMIN_TOKEN)).await {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        text => token::hash_of(text?.trim()),
    };
    let peer = node.peers().view().own();
    let unbound = move |state: &dyn Source| {
        let bound = token_file::binding(state)?.filter(|binding| binding.peers.contains(&peer));
        // Only the newest is bound, so that two peers do not take turns during a reset.
        let newest = token_file::issued(state)?.pop().filter(|token| token.hash == hash);
        Ok(newest.map(|token| token.id).filter(|id| bound.is_none_or(|it| it.token != *id)))
    };
    if let Some(token) = node.meta().read(Freshness::Local, unbound).await? {
        let op = AccountOp::BindTokenFile { token, peer };
        node.meta().propose(op.into(), Actor::System, COMMIT_TIMEOUT).await?;
    }
    Ok(())
}
