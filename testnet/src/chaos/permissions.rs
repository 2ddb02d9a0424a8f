//! A restricted user works through the CLI, on peers that each hold only some of the blocks.

use std::fs;

use anyhow::{Context, ensure};
use serde_json::Value;

use super::client::{CommandOutput, shoal};
use super::context::{Ctx, TestCluster};
use super::vectors::write;
use crate::content::Content;
use crate::harness::UpOptions;

/// Large enough to be uploaded block by block.
const LARGE: Content = Content { seed: 1, size: 33 << 20 };
const SMALL: Content = Content { seed: 2, size: 3 << 20 };

const NOT_FOUND: i32 = 3;
const DENIED: i32 = 5;

/// Runs commands as the administrator, or with a token.
struct Client<'a> {
    cluster: &'a TestCluster,
    token: Option<&'a str>,
}

impl Client<'_> {
    async fn exits(&self, status: i32, line: &str) -> anyhow::Result<CommandOutput> {
        let urls = self.cluster.urls();
        let urls: Vec<_> = urls.iter().map(String::as_str).collect();
        let mut arguments: Vec<_> = line.split(' ').collect();
        arguments.splice(1..1, self.token.iter().flat_map(|token| ["--token", token]));
        let ended = shoal(&self.cluster.files()?, &urls, &arguments).await?;
        ended.expect(status).context(line.to_owned())
    }

    async fn run(&self, line: &str) -> anyhow::Result<String> {
        Ok(self.exits(0, line).await?.out)
    }

    async fn json(&self, line: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.run(&format!("{line} --json")).await?)?)
    }
}

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::peers(3).replicas(2)).await?;
    let files = cluster.files()?;
    fs::create_dir(files.join("tree"))?;
    write(&files.join("tree/large"), LARGE)?;
    write(&files.join("tree/ü?%+#"), SMALL)?;
    fs::write(files.join("note"), "confidential")?;
    let has = |path: &str, content: Content| {
        ensure!(fs::read(files.join(path))? == content.slice(0, content.size), "{path} differs");
        Ok(())
    };

    let admin = Client { cluster: &cluster, token: None };
    let secret = admin.exits(0, "upload note --to shoal://vault/note").await?.cid()?.to_owned();
    admin.run("bucket create team").await?;
    admin.run("user create ann --restricted").await?;
    admin.run("grant team --user ann --write").await?;
    let token = admin.run("key create --user ann --expires 30d").await?;
    let ann = Client { cluster: &cluster, token: Some(token.trim()) };

    ann.run("sync tree shoal://team/tree").await?;
    let listed = ann.json("ls team/tree/").await?;
    ann.run("sync tree shoal://team/tree").await?;
    ensure!(ann.json("ls team/tree/").await? == listed, "a second sync uploaded again");
    ann.run("sync shoal://team/tree synced").await?;
    has("synced/large", LARGE)?;
    has("synced/ü?%+#", SMALL)?;

    let first = listed["objects"][0]["version"].as_str().context("no version")?;
    ann.run("append team/tree/large note").await?;
    ann.run("stat team/tree/large").await?;
    ann.run(&format!("download team/tree/large --version {first} -o old")).await?;
    has("old", LARGE)?;
    let tail = format!("cat team/tree/large --range {}-{}", LARGE.size, LARGE.size + 11);
    ensure!(ann.run(&tail).await? == "confidential", "the appended bytes differ");

    let pinned = ann.exits(0, "upload --pin tree").await?.cid()?.to_owned();
    ann.run(&format!("download {pinned} -o pinned")).await?;
    has("pinned/large", LARGE)?;
    ann.run("lock team/job -- true").await?;

    ann.exits(DENIED, "lock job -- true").await?;
    ann.exits(DENIED, "audit").await?;
    for line in ["ls vault", "cat vault/note", "cp vault/note team/note", &format!("cat {secret}")]
    {
        ann.exits(NOT_FOUND, line).await?;
    }
    admin.run("user set ann --unrestricted").await?;
    ensure!(ann.run("cat vault/note").await? == "confidential", "the restriction was not lifted");
    admin.run("user set ann --restricted").await?;
    admin.run("grant team --user ann --read").await?;
    ann.exits(DENIED, "rm team/tree/large").await?;
    ensure!(ann.json("grant").await?["grants"][0]["access"] == "read", "the grant is not listed");
    admin.run("grant team --user ann --revoke").await?;
    ann.exits(NOT_FOUND, &tail).await?;

    let log = admin.json("audit --limit 1").await?;
    ensure!(log["entries"][0]["action"] == "grant.revoke", "unexpected audit log: {log}");
    Ok(())
}
