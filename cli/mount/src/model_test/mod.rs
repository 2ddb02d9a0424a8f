//! Runs two mounts against one cluster, with outages, quotas, full disks, expired uploads, new shares, and kills of programs
//! and mounts. A partial rewrite may replace a file only if its program was killed, and the old content must then survive.
//!
//! The programs check what they read. At the end, every line that a program has closed must be in a current file, both
//! mounts must list what the cluster has, and their journals must be empty. `SHOAL_FULL=1` runs more seeds.

mod programs;
mod world;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::task::{Context, Waker};

use futures::FutureExt as _;
use futures::future::{Either, LocalBoxFuture, Shared, join, select};
use programs::User;
use rustix::io::Errno;
use world::{Disk, Link, World};

use crate::volume::Volume;

type ModelVolume = Volume<Link, Rc<Disk>>;

const STEPS: usize = 6_000;

fn start(disk: &Rc<Disk>) -> Rc<ModelVolume> {
    let records = disk.records.borrow().clone();
    disk.bytes.borrow_mut().retain(|id, _| records.contains_key(id));
    let (is_cut, has_failed, cursor) = Default::default();
    let link = Link { world: Rc::clone(&disk.world), is_cut, has_failed, cursor };
    Rc::new(Volume::new(link, Rc::clone(disk), records.into_values().collect()))
}

/// A mount's senders, which must run for as long as any of its work does.
type Senders = Shared<LocalBoxFuture<'static, ()>>;

fn senders_of(volume: &Rc<ModelVolume>) -> Senders {
    let volume = Rc::clone(volume);
    async move { volume.run_senders().await }.boxed_local().shared()
}

async fn beside<T>(senders: &Senders, work: impl Future<Output = T>) -> T {
    match select(Box::pin(work), senders.clone()).await {
        Either::Left((output, _)) => output,
        Either::Right(_) => unreachable!("the senders never end"),
    }
}

/// Turns a condition on or off now and then. It is on for about a fifth of the time.
fn toggled(world: &World, is_on: bool) -> bool {
    is_on ^ world.fails_once_in(if is_on { 150 } else { 600 })
}

/// Runs programs and the mount's background work until the faults end.
fn work<'a>(volume: &Rc<ModelVolume>, lines: &'a RefCell<Vec<String>>) -> LocalBoxFuture<'a, ()> {
    let volume = Rc::clone(volume);
    Box::pin(async move {
        let world = &volume.cluster.world;
        while volume.refresh().await.is_err() {}
        let (program, looked_up, refused_pages) = Default::default();
        let user = User { volume: &volume, lines, program, looked_up, refused_pages };
        let programs = async {
            while world.has_faults.get() {
                user.run_program().await;
                world.pause().await;
            }
            user.forget_all();
        };
        let background = async {
            while world.has_faults.get() {
                for _ in 0..world.below(20) {
                    world.pause().await;
                }
                drop(if world.below(4) == 0 {
                    volume.retry().await
                } else {
                    volume.refresh().await
                });
            }
        };
        join(Box::pin(programs), Box::pin(background)).await;
    })
}

fn finish<T>(future: impl Future<Output = T>) -> T {
    let (mut future, mut context) = (Box::pin(future), Context::from_waker(Waker::noop()));
    let mut polls = (0..1_000_000).map(|_| future.poll_unpin(&mut context));
    let ready =
        polls.find_map(
            |poll| if let std::task::Poll::Ready(output) = poll { Some(output) } else { None },
        );
    ready.expect("a mount is deadlocked")
}

/// Returns the rare situations that the run has reached.
fn run(seed: u64) -> BTreeSet<&'static str> {
    let (world, lines) = (Rc::new(World::new(seed)), RefCell::default());
    let mut mounts = [(); 2].map(|()| {
        let (bytes, records) = Default::default();
        let volume = start(&Rc::new(Disk {
            world: Rc::clone(&world),
            last_id: Cell::new(0),
            is_nearly_full: Cell::new(false),
            bytes,
            records,
        }));
        (work(&volume, &lines), senders_of(&volume), volume)
    });
    for _ in 0..STEPS {
        let (running, senders, volume) = &mut mounts[world::index(world.below(2))];
        if world.fails_once_in(500) {
            *volume = start(&Rc::clone(&volume.computer));
            *running = work(volume, &lines);
            *senders = senders_of(volume);
        }
        let is_cut = &volume.cluster.is_cut;
        is_cut.set(is_cut.get() ^ world.fails_once_in(if is_cut.get() { 30 } else { 300 }));
        volume.computer.is_nearly_full.update(|is_on| toggled(&world, is_on));
        world.has_new_share.update(|is_on| toggled(&world, is_on));
        world.quota.update(|quota| {
            toggled(&world, quota.is_some())
                .then(|| quota.unwrap_or_else(|| world.used_bytes() + world.below(200)))
        });
        if world.fails_once_in(500) {
            world.expire_uploads();
        }
        assert!(beside(senders, running).now_or_never().is_none());
    }
    world.has_faults.set(false);
    world.has_new_share.set(false);
    world.quota.set(None);
    let volumes = mounts.map(|(running, senders, volume)| {
        volume.cluster.is_cut.set(false);
        finish(beside(&senders, async {
            running.await;
            volume.refresh().await.unwrap();
            // The first attempt reports each draft whose upload has expired.
            assert!(
                volume.retry().await.err().is_none_or(|error| error.errno() == Errno::STALE),
                "seed {seed}"
            );
            volume.retry().await.unwrap();
        }));
        volume
    });

    for volume in volumes {
        finish(volume.refresh()).unwrap();
        assert_eq!(*volume.listing().entries(), *world.objects.borrow(), "seed {seed}");
        let Disk { records, bytes, .. } = &*volume.computer;
        assert!(
            records.borrow().is_empty() && bytes.borrow().is_empty(),
            "seed {seed}: {records:?} {bytes:?}"
        );
    }
    let (objects, contents) = (world.objects.borrow(), world.contents.borrow());
    let text =
        String::from_iter(objects.values().map(|it| String::from_utf8_lossy(&contents[&it.cid])));
    for line in lines.take() {
        assert!(text.contains(&line), "seed {seed} has lost {line}");
    }
    assert!(!world.has_uncommitted_blocks(), "seed {seed} has left an upload open");
    if objects.keys().any(|path| path.contains("conflict")) {
        world.note("conflict");
    }
    world.events.take()
}

#[test]
fn two_mounts_lose_nothing_that_was_closed() {
    let seeds = if std::env::var_os("SHOAL_FULL").is_some() { 3_000 } else { 50 };
    // This seed kills a mount that has overwritten a sent leaf since it recorded the draft.
    let events = BTreeSet::from_iter((0..seeds).chain([1657]).flat_map(run));
    assert_eq!(
        events,
        [
            "abandoned",
            "conflict",
            "dropped",
            "expired",
            "followed",
            "held",
            "killed",
            "notified",
            "refused"
        ]
        .into()
    );
}
