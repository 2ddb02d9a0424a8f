//! The operator's disaster recovery procedure: back up, recover one peer, rejoin the others and
//! resume garbage collection.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use node_runtime::env::{Disk as _, Env as _, Map};
use node_services::meta::Freshness;
use node_services::meta::recovery::{self, Survivor};
use protocol_base::level::FeatureLevel;
use protocol_base::{Fault, Kind};
use protocol_metadata::backup::BackupDecoder;
use protocol_metadata::metadata::{
    Actor, ControlOp, DisplayName, Member, MemberState, Op, SettingOp, query,
};
use protocol_metadata::raft::{Progress, decode};

use super::incidents::Site;
use super::ledger::State;
use crate::properties::Property;
use crate::scenario::cluster::{DEVICE_BYTES, Host};
use crate::scenario::operator;
use crate::{CrashKind, SimDisk};

const TIMEOUT: Duration = Duration::from_secs(5);

/// How often the operator tries a step, and the pause after each try.
const ATTEMPTS: usize = 60;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

impl Site {
    pub(super) async fn take_backup(&mut self) {
        let host = self.any_member();
        let backup = host.call(TIMEOUT, async |node| {
            let (mut backup, mut chunks) =
                (node.meta().backup(FeatureLevel::LATEST).await?, Vec::new());
            while let Some(chunk) = backup.next().await? {
                chunks.push(chunk);
            }
            Ok(chunks)
        });
        self.backups.extend(backup.await.and_then(Result::ok));
    }

    pub(super) async fn recover_from_backup(&mut self) {
        let age = self.prng.index(self.backups.len().min(3)).unwrap_or(0);
        let backup = self.backups.iter().rev().nth(age).cloned();
        self.recover(backup).await;
    }

    pub(super) async fn recover_from_survivor(&mut self) {
        self.recover(None).await;
    }

    async fn recover(&mut self, backup: Option<Vec<Bytes>>) {
        let mut survivor = self.any_member();
        self.cluster.blackout();
        // A recovery ends every membership, and with it any drain.
        self.draining = None;
        // The survivor acknowledges writes alone.
        self.tolerates_loss = false;
        // Under a wrong clock, restoring an earlier history would reuse log indexes.
        self.backups.clear();
        let mut others = self.members();
        let result = loop {
            others.retain(|host| host.number != survivor.number);
            let result = self.rewrite_metadata(&survivor, backup.clone()).await;
            let fault = result.as_ref().err().and_then(|error| error.downcast_ref::<Fault>());
            // A peer that has just joined may have no metadata yet. The operator then takes another.
            let is_empty = backup.is_none() && fault.is_some_and(|it| it.kind == Kind::NotFound);
            let Some(next) = others.first().filter(|_| is_empty) else { break result };
            survivor.crash(CrashKind::Power);
            survivor = Arc::clone(next);
        };
        if let Err(error) = result {
            self.ledger
                .record_violation(Property::Heals, format!("the recovery failed: {error:#}"));
        }
        self.locked_out = self.machines();
        self.locked_out.retain(|host| host.number != survivor.number);
        self.locked_out.iter().for_each(|host| host.revoke_invitation());
        survivor.crash(CrashKind::Power);
        // One peer may stay offline until after garbage collection has resumed.
        self.prng.shuffle(&mut self.locked_out);
        let offline = usize::from(self.prng.chance(1, 3));
        self.rejoin(offline).await;
        if self.prng.chance(2, 3) {
            self.resume_collection().await;
        }
    }

    /// Does what `shoald recover` does.
    async fn rewrite_metadata(
        &mut self,
        host: &Host,
        backup: Option<Vec<Bytes>>,
    ) -> anyhow::Result<()> {
        let env = host.machine.boot();
        let member = Member {
            raft_id: self.prng.next_u64().max(1),
            peer: host.machine.peer(),
            name: DisplayName::new(&format!("n{}", host.number))?,
            zone: host.zone(),
            capacity_bytes: if host.is_witness() { 0 } else { DEVICE_BYTES },
            addresses: Vec::new(),
            state: MemberState::Active,
            joined: env.wall(),
        };
        let (disk, survivor) = (env.disk(), Survivor { member, now: env.wall() });
        let (base, has_tail) = if let Some(chunks) = backup {
            host.machine.device().discard_metadata();
            let mut decoder = BackupDecoder::default();
            for chunk in chunks {
                let rows = decoder.push(&chunk)?;
                if !rows.is_empty() {
                    recovery::restore_rows(disk, rows).await?;
                }
            }
            let header = decoder.finish()?;
            recovery::finish_restore(disk, &header, survivor).await?;
            (header.index, false)
        } else {
            let found = recovery::inspect(disk).await?;
            recovery::recover(disk, survivor).await?;
            (found.last_index - found.tail_entries, found.tail_entries > 0)
        };
        let (state, index) = read_metadata(disk).await?;
        self.ledger.recovered(state, index, base, has_tail);
        Ok(())
    }

    /// Rejoins the locked-out peers, except for `offline` of them.
    pub(super) async fn rejoin(&mut self, offline: usize) {
        while self.locked_out.len() > offline {
            let (through, host) = (self.any_member(), Arc::clone(&self.locked_out[0]));
            host.machine.device().discard_metadata();
            host.set_rejoining();
            self.admit(&through, &host).await;
            self.locked_out.remove(0);
        }
    }

    /// Invites a peer and waits until it is a member.
    pub(super) async fn admit(&self, through: &Host, host: &Host) {
        // Peers cannot connect while their clocks disagree by years.
        self.correct_clocks();
        for _ in 0..ATTEMPTS {
            if host.needs_invitation() {
                operator::invite(&self.cluster, through, host).await;
            }
            self.run_for(RETRY_INTERVAL).await;
            if host.node().is_some() {
                return;
            }
        }
        self.ledger.record_violation(Property::Heals, format!("n{} cannot join", host.number));
    }

    /// Resumes garbage collection, and the deliveries that a recovery holds.
    pub(super) async fn resume_collection(&mut self) {
        for _ in 0..ATTEMPTS {
            let host = self.any_member();
            let resume = host.call(TIMEOUT, async |node| {
                let (meta, op) = (node.meta(), Op::Control(ControlOp::PauseGc { paused: false }));
                if meta.read(Freshness::Latest, query::holds_deliveries).await? {
                    let release = Op::Setting(SettingOp::HoldDeliveries(false));
                    meta.propose(release, Actor::System, TIMEOUT).await?;
                }
                meta.propose(op, Actor::System, TIMEOUT).await
            });
            if let Some(Ok(_)) = resume.await {
                return;
            }
            self.run_for(RETRY_INTERVAL).await;
        }
        self.ledger
            .record_violation(Property::Heals, "cannot resume garbage collection".to_owned());
    }
}

/// Returns the metadata on a stopped peer's disk and the index of its last entry.
async fn read_metadata(disk: &SimDisk) -> anyhow::Result<(State, u64)> {
    let progress = disk.get(Map::RaftState, Bytes::from_static(b"progress")).await?;
    let progress: Progress = decode("progress", &progress.context("there is no progress record")?)?;
    let prefix = progress.generation.to_be_bytes();
    let rows = disk.scan(Map::Metadata, Bytes::new(), None, usize::MAX).await?;
    let rows = rows.into_iter().filter(|(key, _)| key.starts_with(&prefix));
    let state = rows.map(|(key, value)| (key.slice(prefix.len()..), value)).collect();
    Ok((state, progress.applied.context("no entry is applied")?.index))
}
