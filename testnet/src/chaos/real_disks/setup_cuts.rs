//! Cuts the power before the syncs of each kind of start and of each offline command. Repeating the
//! command must then succeed, and the peer must serve all its objects.
//!
//! By default the three file systems share the cuts, and the syncs that every start repeats are
//! sampled. A full run cuts before every sync on every file system.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use reqwest::Method;

use self::Step::{Backup, Delete, Invite, Offline, Second, Start, Upload};
use super::disk::FileSystem;
use super::pool::{DISK_BYTES, POOL_BYTES, Pool};
use super::shim::{ANY_PATH, SyncFault, SyncShim};
use crate::chaos::context::Ctx;
use crate::chaos::peer::Peer;
use crate::chaos::scale::scaled;
use crate::chaos::wait::{TIMEOUT, eventually, until};
use crate::content::Content;
use crate::harness::{output_of, tokens};
use crate::http::Http;

/// One action of an operator. In arguments, `@` is the directory that holds all files of a case.
#[derive(Clone, Copy, Debug)]
enum Step {
    Start(&'static str),
    Offline(&'static str),
    /// Starts a second peer with this flag and the last ticket.
    Second(&'static str),
    Invite,
    Upload,
    Backup,
    Delete(&'static str),
}

#[derive(Debug)]
struct Case {
    before: &'static [Step],
    interrupted: Step,
    after: &'static [Step],
    /// A directory that must not be left behind.
    vacated: Option<&'static str>,
}

const PLAIN: Step = Start("");
const ON_A: Step = Start("--blocks-dir @/a");
const ON_BOTH: Step = Start("--blocks-dir @/a,@/b");
const RESTART: Case =
    Case { before: &[PLAIN, Upload], interrupted: PLAIN, after: &[], vacated: None };

const CASES: &[Case] = &[
    Case {
        before: &[],
        interrupted: Start("--blocks-dir @/a --encryption-key-file @/old.key"),
        ..RESTART
    },
    Case { before: &[ON_A, Upload], interrupted: ON_BOTH, ..RESTART },
    Case { interrupted: Start("--reset-admin-token"), ..RESTART },
    Case { before: &[PLAIN, Upload, Delete("data/index/CURRENT")], ..RESTART },
    Case { before: &[PLAIN, Upload, Invite], interrupted: Second("--join"), ..RESTART },
    Case {
        before: &[PLAIN, Upload, Invite, Second("--join"), Invite],
        interrupted: Second("--rejoin"),
        ..RESTART
    },
    Case { interrupted: Offline("recover --yes"), after: &[PLAIN], ..RESTART },
    Case {
        before: &[PLAIN, Upload, Backup],
        interrupted: Offline("recover --yes --from @/backup"),
        after: &[PLAIN],
        vacated: None,
    },
    Case {
        interrupted: Offline("move-blocks --to @/a"),
        after: &[ON_A],
        vacated: Some("data/segments"),
        ..RESTART
    },
    Case {
        before: &[ON_A, Upload],
        interrupted: Offline("move-blocks --to @/b"),
        after: &[Start("--blocks-dir @/b")],
        vacated: Some("a/segments"),
    },
    Case {
        before: &[ON_A, Upload],
        interrupted: Offline("move-blocks --to-data-dir"),
        after: &[PLAIN],
        vacated: Some("a/segments"),
    },
    Case {
        before: &[ON_A, Upload, ON_BOTH],
        interrupted: Offline("remove-disk @/b"),
        after: &[ON_A],
        vacated: Some("b/segments"),
    },
    Case {
        before: &[Start("--encryption-key-file @/old.key"), Upload],
        interrupted: Offline("rotate-key --encryption-key-file @/old.key --new-key-file @/new.key"),
        after: &[Start("--encryption-key-file @/new.key")],
        vacated: None,
    },
];

/// How an offline command says that the interrupted run had already finished its work.
const ALREADY_DONE: [&str; 2] = ["the segments are already in", "is not a blocks directory"];

pub(in crate::chaos) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let runs = FileSystem::ALL.into_iter().enumerate().map(async |(share, file_system)| {
        let Some(pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
        let mut site = Site::new(ctx, pool, file_system)?;
        let mut cuts = 0;
        for case in CASES {
            let survived = site.interrupt(case, share).await;
            cuts += survived.with_context(|| format!("{case:?} on {file_system}"))?;
        }
        ctx.note(format!("{file_system}: {cuts} cuts in {} commands", CASES.len()));
        anyhow::Ok(())
    });
    try_join_all(runs).await.map(drop)
}

/// Two peers on one disk.
struct Site<'a> {
    http: &'a Http,
    peers: [Peer; 2],
    pool: Pool,
    shim: SyncShim,
    root: PathBuf,
    ticket: String,
    stored: Vec<(String, Content)>,
}

impl<'a> Site<'a> {
    fn new(ctx: &'a Ctx, mut pool: Pool, file_system: FileSystem) -> anyhow::Result<Self> {
        let disk = pool.add_disk(file_system, DISK_BYTES)?;
        let root = disk.path().join("case");
        let mut peers = [Peer::on(&disk)?, Peer::on(&disk)?];
        peers[0].data_dir = root.join("data");
        peers[1].data_dir = root.join("second");
        let shim = SyncShim::build(ctx.folder()?)?;
        Ok(Self {
            http: &ctx.http,
            peers,
            pool,
            shim,
            root,
            ticket: String::new(),
            stored: Vec::new(),
        })
    }

    /// Runs this file system's share of a case's cuts, and returns their number.
    async fn interrupt(&mut self, case: &Case, share: usize) -> anyhow::Result<u32> {
        self.prepare(case).await?;
        // A run without a cut lists the syncs.
        self.shim.arm(SyncFault::Skip, 1..=u32::MAX, ANY_PATH)?;
        let peer = self.launch_from_template(case.interrupted).await?;
        self.finish(case.interrupted, peer).await?;
        let syncs = (1u32..).zip(self.shim.hits());
        let syncs =
            syncs.filter(|(number, path)| !is_routine(path) || number.is_multiple_of(scaled(7, 1)));
        let mut cuts = 0;
        for (number, path) in syncs.skip(scaled(share, 0)).step_by(scaled(FileSystem::ALL.len(), 1))
        {
            let survived = self.cut_before(case, number).await;
            cuts += u32::from(survived.with_context(|| format!("sync {number}, of {path}"))?);
        }
        ensure!(cuts > 0, "the command was never interrupted");
        Ok(cuts)
    }

    /// Saves the state from which each of a case's runs starts.
    async fn prepare(&mut self, case: &Case) -> anyhow::Result<()> {
        self.stop().await?;
        self.stored.clear();
        remove(&self.root)?;
        for name in ["a", "b"] {
            fs::create_dir_all(self.root.join(name))?;
        }
        for name in ["old.key", "new.key"] {
            fs::write(self.root.join(name), name.repeat(8))?;
        }
        self.perform(case.before).await?;
        // Without these files, the peers accept a copy of their directories.
        self.perform(&[Delete("data/place"), Delete("second/place")]).await?;
        copy(&self.root, &self.root.with_file_name("template"))
    }

    async fn launch_from_template(&mut self, step: Step) -> anyhow::Result<usize> {
        self.stop().await?;
        copy(&self.root.with_file_name("template"), &self.root)?;
        self.launch(step, Some(self.shim.library())).await
    }

    /// Returns `false` if this run had fewer syncs, so that the cut came after the command.
    async fn cut_before(&mut self, case: &Case, number: u32) -> anyhow::Result<bool> {
        self.stop().await?;
        self.shim.arm(SyncFault::Stop, number..=number, ANY_PATH)?;
        let peer = self.launch_from_template(case.interrupted).await?;
        let peer = &mut self.peers[peer];
        let is_hit = tokio::select! {
            biased; // a stopped daemon never answers
            hit = until(TIMEOUT, async || self.shim.first_hit().map(drop).context("no sync")) => {
                hit.map(|_| true)?
            }
            _ = peer.wait_until_ready(self.http) => false,
        };
        self.pool.cut_power(&mut self.peers).await?;
        self.perform(&[case.interrupted]).await?;
        self.perform(case.after).await?;
        let url = self.peers[usize::from(matches!(case.interrupted, Second(_)))].url();
        for (cid, content) in &self.stored {
            eventually(async || Ok(self.http.check(&url, cid, *content).await?)).await?;
        }
        self.http.upload(&self.peers[0].url(), Content { seed: 0, size: 100_000 }).await?;
        ensure!(!case.vacated.is_some_and(|name| self.root.join(name).is_dir()), "segments remain");
        Ok(is_hit)
    }

    async fn perform(&mut self, steps: &[Step]) -> anyhow::Result<()> {
        let url = self.peers[0].url();
        for step in steps {
            match *step {
                Start(_) | Offline(_) | Second(_) => {
                    let peer = self.launch(*step, None).await?;
                    self.finish(*step, peer).await?;
                }
                Invite => self.ticket = self.peers[0].invite(self.http).await?,
                Upload => {
                    for content in [1_000, 200_000].map(|size| Content { seed: 1, size }) {
                        self.stored.push((self.http.upload(&url, content).await?.cid, content));
                    }
                }
                Backup => {
                    let url = format!("{url}/api/v1/cluster/backup");
                    let response = self.http.request(Method::GET, &url).send().await?;
                    fs::write(
                        self.root.join("backup"),
                        response.error_for_status()?.bytes().await?,
                    )?;
                }
                Delete(name) => {
                    self.stop().await?;
                    remove(&self.root.join(name))?;
                }
            }
        }
        Ok(())
    }

    /// Starts a step's process, and returns the index of its peer.
    async fn launch(&mut self, step: Step, preload: Option<PathBuf>) -> anyhow::Result<usize> {
        self.stop().await?;
        let [first, second] = &mut self.peers;
        match step {
            Start(line) | Offline(line) => {
                let root = self.root.to_string_lossy();
                let words: Vec<_> =
                    line.split_whitespace().map(|word| word.replace('@', &root)).collect();
                let words: Vec<_> =
                    words.iter().map(String::as_str).chain(["--replicas", "1"]).collect();
                first.preload = preload;
                if matches!(step, Start(_)) { first.launch(&words) } else { first.spawn(&words) }?;
                Ok(0)
            }
            Second(flag) => {
                first.preload = None;
                first.start(self.http, &[]).await?;
                tokens::register(second.url(), &tokens::of(&first.url()).context("no token")?);
                second.preload = preload;
                second.launch(&[flag, &self.ticket])?;
                Ok(1)
            }
            Invite | Upload | Backup | Delete(_) => anyhow::bail!("{step:?} is not a process"),
        }
    }

    async fn finish(&mut self, step: Step, peer: usize) -> anyhow::Result<()> {
        let peer = &mut self.peers[peer];
        if !matches!(step, Offline(_)) {
            return peer.wait_until_ready(self.http).await;
        }
        let status = peer.wait_for_exit().await?;
        let log = peer.log();
        let last = log.lines().next_back().unwrap_or_default();
        ensure!(status == Some(0) || ALREADY_DONE.iter().any(|text| last.contains(text)), log);
        Ok(())
    }

    async fn stop(&mut self) -> anyhow::Result<()> {
        try_join_all(self.peers.iter_mut().map(Peer::kill)).await.map(drop)
    }
}

/// Returns whether a sync is part of opening a database or a search index, as opposed to a write.
fn is_routine(path: &str) -> bool {
    let is_database = |name| matches!(name, "index" | "metadata" | "names" | "catalogs");
    path.split('/').any(is_database) && !path.ends_with(".log")
}

fn remove(path: &Path) -> anyhow::Result<()> {
    output_of(Command::new("rm").arg("-rf").arg(path)).map(drop)
}

/// Durably replaces a directory with a copy of another.
fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    remove(to)?;
    output_of(Command::new("cp").arg("-a").args([from, to]))?;
    Ok(rustix::fs::syncfs(File::open(to)?)?)
}
