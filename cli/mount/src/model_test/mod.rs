//! Runs two mounts against one cluster, with outages, refusals, full disks and kills.
//!
//! The programs check what they read. At the end, every line that a program has closed must be in a current file, both
//! mounts must list what the cluster has, and their journals must be empty. `SHOAL_FULL=1` runs more seeds.

mod programs;
mod world;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::{Context, Waker};

use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, join};
use programs::User;
use world::{Disk, Link, World};

use crate::volume::Volume;

type ModelVolume = Volume<Link, Rc<Disk>>;

const STEPS: usize = 3_000;

fn start(disk: &Rc<Disk>) -> Rc<ModelVolume> {
    let records = disk.records.borrow().clone();
    disk.bytes.borrow_mut().retain(|id, _| records.contains_key(id));
    let (is_cut, has_failed, cursor) = Default::default();
    let link = Link { world: Rc::clone(&disk.world), is_cut, has_failed, cursor };
    Rc::new(Volume::new(link, Rc::clone(disk), records.into_values().collect()))
}

/// Runs programs and the mount's background work until the faults end.
fn work<'a>(volume: &Rc<ModelVolume>, lines: &'a RefCell<Vec<String>>) -> LocalBoxFuture<'a, ()> {
    let volume = Rc::clone(volume);
    Box::pin(async move {
        let world = &volume.cluster.world;
        while volume.refresh().await.is_err() {}
        let user =
            User { volume: &volume, lines, program: Cell::new(0), looked_up: RefCell::default() };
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

/// Returns how many conflict copies the run has left.
fn run(seed: u64) -> usize {
    let (world, lines) = (Rc::new(World::new(seed)), RefCell::default());
    let mut mounts = [(); 2].map(|()| {
        let (bytes, records) = Default::default();
        let volume = start(&Rc::new(Disk {
            world: Rc::clone(&world),
            last_id: Cell::new(0),
            bytes,
            records,
        }));
        (work(&volume, &lines), volume)
    });
    for _ in 0..STEPS {
        let (running, volume) = &mut mounts[world::index(world.below(2))];
        if world.fails_once_in(500) {
            *volume = start(&Rc::clone(&volume.computer));
            *running = work(volume, &lines);
        }
        let is_cut = &volume.cluster.is_cut;
        is_cut.set(is_cut.get() ^ world.fails_once_in(if is_cut.get() { 30 } else { 300 }));
        assert!(running.poll_unpin(&mut Context::from_waker(Waker::noop())).is_pending());
    }
    world.has_faults.set(false);
    let volumes = mounts.map(|(running, volume)| {
        volume.cluster.is_cut.set(false);
        finish(running);
        finish(volume.refresh()).and(finish(volume.retry())).unwrap();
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
    objects.keys().filter(|path| path.contains("conflict")).count()
}

#[test]
fn two_mounts_lose_nothing_that_was_closed() {
    let seeds = if std::env::var_os("SHOAL_FULL").is_some() { 3_000 } else { 100 };
    let conflicts: usize = (0..seeds).map(run).sum();
    assert!(conflicts > 0, "the programs never raced");
}
