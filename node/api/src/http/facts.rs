//! Reads what the health checks need besides the status, from the documents of the other routes.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use node_runtime::env::Env;
use node_services::meta::Freshness::Local;
use protocol_api::doctor::{Facts, Input};
use protocol_base::Fault;
use protocol_metadata::metadata::accounts::wide_access;
use protocol_metadata::metadata::lineage::{self, Hold};
use protocol_metadata::metadata::{Source, alerts, home, query, trash};

use super::oidc::SignOnFacts;
use super::{cluster, encryption, friends, webhooks};
use crate::common::Api;
use crate::monitor::FactSource;
use crate::monitor::alerts::classify;

/// How long one input may delay the status.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Users, keys or buckets that one check reports at a time. Fixing one brings up the next.
const REPORTED_MAX: usize = 10;

/// Buckets whose trash period is checked. Every status pays for reading them.
const BUCKETS_EXAMINED_MAX: usize = 5_000;

pub(super) fn source(api: &Arc<Api>) -> FactSource {
    let (api, sign_on) = (Arc::downgrade(api), Arc::new(SignOnFacts::default()));
    Box::new(move || {
        let (api, sign_on) = (api.upgrade(), Arc::clone(&sign_on));
        async move { Some(read(&*api?, &sign_on).await) }.boxed()
    })
}

async fn read(api: &Api, sign_on: &SignOnFacts) -> Facts {
    let meta = api.node.meta();
    let (receivers, encryption, admin_token, webhooks, sign_on, friends, follows) = tokio::join!(
        input(api, meta.read(Local, alerts::receivers).boxed()),
        input(api, encryption::describe(api, Local).boxed()),
        input(api, meta.read(Local, cluster::admin_token_file).boxed()),
        input(api, webhooks::describe_all(api, Local, true).boxed()),
        input(api, sign_on.read(api).boxed()),
        input(api, friends::describe_all(api, Local).boxed()),
        input(api, api.node.follows(None).boxed()),
    );
    let is_held = |state: &dyn Source| {
        Ok(query::gc_paused(state)? && lineage::hold(state)? == Hold::Requested)
    };
    let wide_access = |state: &dyn Source| wide_access::find(state, REPORTED_MAX);
    let short_trash =
        |state: &dyn Source| trash::short_periods(state, REPORTED_MAX, BUCKETS_EXAMINED_MAX);
    Facts {
        short_trash: input(api, meta.read(Local, short_trash).boxed()).await,
        false_homes: input(api, meta.read(Local, home::lookalikes).boxed()).await,
        wide_access: input(api, meta.read(Local, wide_access).boxed()).await,
        holds_deliveries: input(api, meta.read(Local, query::holds_deliveries).boxed()).await,
        is_held_for_names: input(api, meta.read(Local, is_held).boxed()).await,
        safety: None,
        degraded_writes: None,
        reclaimable: None,
        receivers: receivers.map(|read| read.map(|all| classify(&all))),
        encryption: encryption.map(|read| read.map(|it| it.members)),
        admin_token,
        webhooks,
        sign_on,
        friends,
        relays: super::relays::facts(api),
        follows,
        stalled_followers: api.node.stalled_followers(),
    }
}

async fn input<T: Send>(api: &Api, read: BoxFuture<'_, Result<T, Fault>>) -> Input<T> {
    Some(api.node.env().in_time(TIMEOUT, read).await.map_err(|fault| fault.detail))
}
