//! Time and memory to restore and back up the metadata of many objects.
//!
//! The first backup is generated with the state machine, which is faster than uploading the objects.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use protocol_base::invite::secret_hash;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, ClusterId, Codec, PeerId, WallTime};
use protocol_metadata::backup::{BackupEncoder, BackupHeader};
use protocol_metadata::metadata::{
    self, Actor, BucketName, Content, ContentType, ControlOp, DisplayName, Draft, FeatureLevel,
    Member, MemberState, ObjectKey, Op, RequestId, UserName, upload_in,
};
use protocol_samples::ops;
use serde::Serialize;
use tokio::process::Command;

use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::{eventually, pause};
use crate::harness::{free_ports, program, tokens};
use crate::http::Http;
use crate::process::peak_bytes;

const TOKEN: &str = "benchmark";
/// The file that [`round_trip`] leaves in its directory.
pub(super) const SAVED: &str = "saved";
const PAGE_ROWS: usize = 4_096;

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Cost {
    pub(super) seconds: f64,
    pub(super) peak_bytes: u64,
}

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Backup {
    objects: u64,
    file_bytes: u64,
    restore: Cost,
    client: Cost,
    daemon_peak_bytes: u64,
}

impl Backup {
    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!("backup: {} objects, {} MiB", self.objects, self.file_bytes >> 20);
        let mut table = Table::new(title, &["process", "seconds", "peak MiB"]);
        let daemon = Cost { peak_bytes: self.daemon_peak_bytes, ..self.client };
        let rows = [
            ("shoald recover --from", self.restore),
            ("shoal cluster backup", self.client),
            ("serving daemon", daemon),
        ];
        for (name, cost) in rows {
            table.row([
                name.to_owned(),
                format!("{:.1}", cost.seconds),
                (cost.peak_bytes >> 20).to_string(),
            ]);
        }
        table.remark("the daemon builds its search index during the backup");
        vec![table]
    }
}

pub(super) async fn run(scratch: &Scratch, objects: u64) -> anyhow::Result<Backup> {
    let dir = tempfile::tempdir_in(scratch.path())?;
    generate(&dir.path().join("generated"), objects)?;
    let restore = restore(dir.path(), "generated").await?;

    let address = format!("127.0.0.1:{}", free_ports(1)?[0]);
    let flags =
        ["--data-dir=data", "--listen=/ip4/127.0.0.1/tcp/0", "--log=error", "--http", &address];
    let mut daemon = command(dir.path(), "shoald", &flags)?.spawn()?;
    let (http, url) = (Http::new()?, format!("http://{address}"));
    eventually(async || Ok(http.get(&format!("{url}/readyz")).await.map(drop)?)).await?;
    let client = save(dir.path(), &url, TOKEN).await?;
    let daemon_peak_bytes = daemon.id().and_then(peak_bytes).context("the daemon exited")?;
    daemon.kill().await?;
    let file_bytes = fs::metadata(dir.path().join(SAVED))?.len();
    Ok(Backup { objects, file_bytes, restore, client, daemon_peak_bytes })
}

/// Backs up a running cluster through the peer at `url`, and restores that in `dir`. Returns both costs.
pub(super) async fn round_trip(dir: &Path, url: &str) -> anyhow::Result<(Cost, Cost)> {
    let token = tokens::of(url).context("the peer has no admin token")?;
    Ok((save(dir, url, &token).await?, restore(dir, SAVED).await?))
}

async fn save(dir: &Path, url: &str, token: &str) -> anyhow::Result<Cost> {
    let mut command = command(dir, "shoal", &["cluster", "backup", SAVED, "--endpoint", url])?;
    command.env("SHOAL_TOKEN", token);
    measure(command).await
}

/// Restores `file` into the new data directory `data`. Both are in `dir`.
async fn restore(dir: &Path, file: &str) -> anyhow::Result<Cost> {
    measure(command(dir, "shoald", &["recover", "--data-dir=data", "--from", file, "--yes"])?).await
}

fn command(dir: &Path, name: &str, arguments: &[&str]) -> anyhow::Result<Command> {
    let mut command = Command::new(program(name)?);
    command.env_clear().current_dir(dir).args(arguments);
    command.stdout(Stdio::null()).kill_on_drop(true);
    Ok(command)
}

async fn measure(mut command: Command) -> anyhow::Result<Cost> {
    let (started, mut child, mut peak) = (Instant::now(), command.spawn()?, 0);
    loop {
        peak = child.id().and_then(peak_bytes).unwrap_or(peak);
        if let Some(status) = child.try_wait()? {
            let arguments: Vec<_> = command.as_std().get_args().collect();
            ensure!(status.success(), "{arguments:?} failed: {status}");
            return Ok(Cost { seconds: started.elapsed().as_secs_f64(), peak_bytes: peak });
        }
        pause(Duration::from_millis(10)).await;
    }
}

fn generate(path: &Path, objects: u64) -> anyhow::Result<()> {
    let (cluster, name) = (ClusterId::from_bytes([1; 16]), DisplayName::new("bench")?);
    let (created, grace_ms) = (WallTime::default(), 3_600_000);
    let empty = BTreeMap::<Bytes, Bytes>::new();
    let (mut state, mut index) = (Draft::new(&empty), 0_u64);
    let mut apply = |actor: Actor, op: Op| {
        index += 1;
        let request = RequestId(u128::from(index).to_be_bytes());
        let command = metadata::Command { request, at: created, actor, op };
        metadata::apply(&mut state, index, &command)?.map_err(|refusal| anyhow!("{refusal}"))?;
        state.take_effects();
        anyhow::Ok(index)
    };
    let first = Member {
        raft_id: 1,
        peer: PeerId::from_public_key([1; 32]),
        name: name.clone(),
        zone: Zone::default(),
        capacity_bytes: 1 << 40,
        addresses: Vec::new(),
        state: MemberState::Active,
        joined: created,
    };
    let (admin_token_hash, replicas) = (secret_hash(TOKEN.as_bytes()), ReplicaCount::MIN);
    apply(
        Actor::System,
        Op::Found { cluster, name: name.clone(), first, admin_token_hash, replicas, grace_ms },
    )?;
    let level = FeatureLevel::LATEST;
    apply(Actor::System, Op::Control(ControlOp::RaiseLevel { level, members: [1].into() }))?;
    let session = apply(Actor::System, Op::OpenSession { raft_id: 1, ttl_ms: 60_000 })?;
    for number in 0..objects {
        let content = Content {
            root: Cid::of(Codec::Raw, &number.to_be_bytes()),
            size: 8,
            content_type: ContentType::default(),
            upload: upload_in(session, number),
        };
        let op = ops::put_creating(
            BucketName::new("photos")?,
            ObjectKey::new(&format!("album-{}/image-{number}.jpg", number / 1_000))?,
            content,
        );
        apply(Actor::User(UserName::admin()), op)?;
    }
    let header = BackupHeader { level, cluster, name, index, created, grace_ms };
    let (mut encoder, start) = BackupEncoder::start(header)?;
    let mut file = File::create(path)?;
    file.write_all(&start)?;
    for page in state.into_changes().chunks(PAGE_ROWS) {
        let rows = page.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
        file.write_all(&encoder.rows(rows.collect())?)?;
    }
    Ok(file.write_all(&encoder.finish()?)?)
}
