//! `shoal bucket versioning`, `lifecycle`, `cors`, `object-lock`, `policy`, `public-access-block`,
//! `website` and `notification`.
//!
//! Documents are handled as plain JSON, so that an edit keeps the fields of a newer peer.

use cli_base::failure::Failure;
use cli_client::endpoint::Endpoints;
use serde_json::{Value, json};

use crate::args::bucket_settings::{
    BlockCommand, CorsCommand, LifecycleCommand, ObjectLockCommand, PolicyCommand, Removal,
    SettingCommand, VersioningCommand, WebsiteCommand,
};
use crate::args::webhook::NotificationCommand;
use crate::common::bucket_settings::edits;
use crate::common::bucket_settings::edits::{Addition, List};
use crate::common::bucket_settings::setting::{
    BLOCK, CORS, LIFECYCLE, NOTIFICATION, OBJECT_LOCK, POLICY, Setting, VERSIONING, WEBSITE,
};

pub(crate) async fn run(
    endpoints: &Endpoints,
    command: &SettingCommand,
    json: bool,
) -> Result<(), Failure> {
    let on = |name, bucket| Setting { endpoints, name, bucket, json };
    match command {
        SettingCommand::Versioning(command) => match command {
            VersioningCommand::Show(bucket) => on(VERSIONING, &bucket.name).show().await,
            VersioningCommand::Enable(bucket) => {
                let document = json!({ "Status": "Enabled" });
                on(VERSIONING, &bucket.name).set(&document, "enabled versioning").await
            }
            VersioningCommand::Suspend(bucket) => {
                let document = json!({ "Status": "Suspended" });
                on(VERSIONING, &bucket.name).set(&document, "suspended versioning").await
            }
            VersioningCommand::Set(it) => on(VERSIONING, &it.bucket.name).load(&it.file).await,
        },
        SettingCommand::Lifecycle(command) => match command {
            LifecycleCommand::Show(bucket) => on(LIFECYCLE, &bucket.name).show().await,
            LifecycleCommand::Add(rule) => {
                add(on(LIFECYCLE, &rule.bucket.name), edits::lifecycle_rule(rule)).await
            }
            LifecycleCommand::Set(it) => on(LIFECYCLE, &it.bucket.name).load(&it.file).await,
            LifecycleCommand::Rm(it) => {
                remove(on(LIFECYCLE, &it.bucket.name), edits::LIFECYCLE_RULES, it).await
            }
        },
        SettingCommand::Cors(command) => match command {
            CorsCommand::Show(bucket) => on(CORS, &bucket.name).show().await,
            CorsCommand::Add(rule) => {
                add(on(CORS, &rule.bucket.name), edits::cors_rule(rule)?).await
            }
            CorsCommand::Set(it) => on(CORS, &it.bucket.name).load(&it.file).await,
            CorsCommand::Rm(it) => remove(on(CORS, &it.bucket.name), edits::CORS_RULES, it).await,
        },
        SettingCommand::ObjectLock(command) => match command {
            ObjectLockCommand::Show(bucket) => on(OBJECT_LOCK, &bucket.name).show().await,
            ObjectLockCommand::Enable(lock) => {
                let change = |old| Ok(edits::object_lock(old, lock));
                on(OBJECT_LOCK, &lock.bucket.name).edit(change, "enabled object lock").await
            }
            ObjectLockCommand::Set(it) => on(OBJECT_LOCK, &it.bucket.name).load(&it.file).await,
            ObjectLockCommand::Rm(bucket) => {
                on(OBJECT_LOCK, &bucket.name)
                    .set(&Value::Null, "removed the default retention")
                    .await
            }
        },
        SettingCommand::Policy(command) => match command {
            PolicyCommand::Show(bucket) => on(POLICY, &bucket.name).show().await,
            PolicyCommand::Allow(it) => {
                add(on(POLICY, &it.folder.bucket), edits::statements(it)?).await
            }
            PolicyCommand::Set(it) => on(POLICY, &it.bucket.name).load(&it.file).await,
            PolicyCommand::Rm(it) => {
                remove(on(POLICY, &it.bucket.name), edits::STATEMENTS, it).await
            }
        },
        SettingCommand::PublicAccessBlock(command) => match command {
            BlockCommand::Show(bucket) => on(BLOCK, &bucket.name).show().await,
            BlockCommand::Enable(bucket) => {
                let document = json!({
                    "BlockPublicAcls": true,
                    "IgnorePublicAcls": true,
                    "BlockPublicPolicy": true,
                    "RestrictPublicBuckets": true,
                });
                on(BLOCK, &bucket.name).set(&document, "blocked public access").await
            }
            BlockCommand::Set(it) => on(BLOCK, &it.bucket.name).load(&it.file).await,
            BlockCommand::Rm(bucket) => on(BLOCK, &bucket.name).remove().await,
        },
        SettingCommand::Notification(command) => match command {
            NotificationCommand::Show(bucket) => on(NOTIFICATION, &bucket.name).show().await,
            NotificationCommand::Add(rule) => {
                add(on(NOTIFICATION, &rule.bucket.name), edits::notification_rule(rule)?).await
            }
            NotificationCommand::Set(it) => on(NOTIFICATION, &it.bucket.name).load(&it.file).await,
            NotificationCommand::Rm(it) => {
                remove(on(NOTIFICATION, &it.bucket.name), edits::NOTIFICATION_RULES, it).await
            }
        },
        SettingCommand::Website(command) => match command {
            WebsiteCommand::Show(bucket) => on(WEBSITE, &bucket.name).show().await,
            WebsiteCommand::Enable(pages) => {
                let change = |old| edits::website(old, pages);
                on(WEBSITE, &pages.bucket.name).edit(change, "enabled the website").await
            }
            WebsiteCommand::Set(it) => on(WEBSITE, &it.bucket.name).load(&it.file).await,
            WebsiteCommand::Rm(bucket) => on(WEBSITE, &bucket.name).remove().await,
        },
    }
}

async fn add(setting: Setting<'_>, addition: Addition) -> Result<(), Failure> {
    let done = format!("added {:?} to the {}", addition.id, setting.name.noun);
    setting.edit(|old| addition.add_to(old), &done).await
}

async fn remove(setting: Setting<'_>, list: List, removal: &Removal) -> Result<(), Failure> {
    if removal.ids.is_empty() {
        return setting.remove().await;
    }
    let ids: Vec<_> = removal.ids.iter().map(|id| format!("{id:?}")).collect();
    let done = format!("removed {} from the {}", ids.join(", "), setting.name.noun);
    setting.edit(|old| list.without(old, &removal.ids), &done).await
}
