//! Histories in which the owner renames a folder that holds only a subfolder, or moves that subfolder.

use cli_plan::two_way::base::RemoteObject;
use protocol_base::{Cid, Codec};

use super::run::Run;
use super::world::{Computer, Request, World, object};

const SEEDS: u64 = 24;

fn sync(run: &mut Run) {
    let result = run.converge();
    assert_eq!(result, Ok(()), "{}", run.world.borrow().trace.join("\n"));
}

/// Applies `change` to random trees below `old/sub`, and checks where the shares of `old` go.
fn check(expected: Option<&str>, change: fn(&mut Computer)) {
    for seed in 0..SEEDS {
        let mut world = World::new(seed, true);
        for number in 0..=world.random.below(3) {
            let path = format!("old/sub/{}{number}", world.any_path());
            world.save(0, &path);
        }
        if world.random.chance(1, 2) {
            let marker = RemoteObject { size: 0, ..object(Cid::of(Codec::Raw, b""), None, None) };
            let key = "old/".to_owned();
            world
                .apply("S3", Request::Write { key, expected: None, object: Some(marker) })
                .unwrap();
        }
        let restarts = world.random.chance(1, 2);
        let adds_file = world.random.chance(1, 2);
        let mut run = Run::new(world);
        sync(&mut run);
        if restarts {
            run.kill(0);
        }
        change(&mut run.world.borrow_mut().computers[0]);
        if adds_file {
            run.world.borrow_mut().save(0, "new/added");
        }
        sync(&mut run);
        let world = run.world.borrow();
        let found = world.folder_moves.get("old").map(String::as_str);
        assert_eq!(found, expected, "seed {seed}\n{}", world.trace.join("\n"));
    }
}

#[test]
fn shares_follow_a_renamed_folder_that_holds_only_subfolders() {
    check(Some("new"), |owner| owner.rename("old", "new").unwrap());
    check(Some("new/inner"), |owner| owner.rename("old", "new/inner").unwrap());
}

#[test]
fn shares_do_not_follow_the_only_subfolder_into_another_folder() {
    check(None, |owner| owner.rename("old/sub", "new/sub").unwrap());
    check(None, |owner| {
        owner.rename("old/sub", "new/sub").unwrap();
        owner.take("old");
    });
}
