//! Commands from a drive on a file in the deepest folder, where every level has a link.

use protocol_base::limits::{KEY_BYTES_MAX, SAVE_VERSIONS_MAX, SHARE_FOLLOW_MAX};
use protocol_metadata::metadata::folders::{
    Folder, FolderAction, FolderOp, FolderRequest, Merge, record,
};
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::share::{Scope, ShareOp};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::trash::late_edit::EditBase;
use protocol_metadata::metadata::{Actor, ObjectName, Op};

use super::inputs::*;
use super::world::World;

/// Enough to pass the links that have followed their file, and to reach those of folders.
const STEPS_MEASURED: usize = 12;

fn named(key: &str) -> ObjectName {
    ObjectName { bucket: bucket(0), key: key.parse().expect("the key is valid") }
}

pub(super) fn deepest(world: &mut World) {
    world.state = "deepest shared folder";
    let depth = KEY_BYTES_MAX / 2 - 1;
    let folder = "0/".repeat(depth);
    let file = named(&format!("{folder}f"));
    let large = world.large_object();
    let version = world.write(&file, &large, SAVE_VERSIONS_MAX);
    let without_links = world.rows.clone();
    for _ in 0..SHARE_FOLLOW_MAX {
        world.run_as(owner(), world.fixed_link_op(&file));
    }
    for level in 1..=depth {
        world.run_as(owner(), world.share_op(Scope::Folder("0/".repeat(level))));
    }
    let id = world.index;
    world.run(slow_policy(Subject::Name));
    world.client.insert(RequestContext::default()).mark_from_drive();
    let renamed = folder.replacen('0', "1", 1);
    let rename = move_op(file.clone(), named(&format!("{renamed}f")));
    let back_up = move_op(file.clone(), named(&format!("{folder}f~")));
    world.measure(owner(), [back_up, delete_op(file.clone()), world.fixed_link_op(&file)]);

    // An edit with an unknown base examines the sharing of every level, and is then refused.
    let on_drive = world.client.clone();
    let base = EditBase { key: file.key.clone(), version: 1 };
    world.client.get_or_insert_default().set_edit_base(&base);
    let late_edit = move_op(file.clone(), named(&format!("{folder}g")));
    world.attempt(owner(), late_edit).expect_err("the links are newer than the base");
    world.client = on_drive;

    let copy = FolderAction::Copy {
        to: Folder { bucket: bucket(0), prefix: "1/".into() },
        merge: Merge::Never,
        tags: Some(tags(0)),
        content_type: None,
    };
    for action in [move_to("1/"), copy, FolderAction::Delete] {
        measure_operation(world, "0/", action);
    }
    let with_file = (world.rows.clone(), world.index);
    world.run(delete_op(file.clone()));
    for action in [FolderAction::Restore { allows_new_readers: true }, FolderAction::Purge] {
        measure_operation(world, "0/", action);
    }
    (world.rows, world.index) = with_file;

    let to = world.now();
    world.elapsed_ms += 1;
    world.measure_and_run(owner(), rename);
    let [from, new] = [&folder, &renamed].map(|it| named(it).key);
    world.measure(owner(), [Op::Trash(TrashOp::ReportRename { bucket: bucket(0), from, to: new })]);
    let follow = ShareOp::Follow { id, from: folder.clone(), to: Some(renamed.clone()) };
    world.measure_and_run(owner(), Op::Share(follow));
    world.run(move_op(named(&format!("{renamed}f")), file.clone()));
    world.measure(owner(), [Op::Share(ShareOp::Return { id, to })]);

    // A restore examines each file that has the name of one of its folders. It continues only past
    // those that have been restored too.
    world.rows = without_links;
    world.run(slow_policy(Subject::Name));
    let parents = (1..=depth).map(|level| named(&folder[..2 * level - 1]));
    let parents: Vec<_> = parents.map(|name| (world.write(&name, &large, 1), name)).collect();

    for (_, name) in &parents {
        world.run(delete_op(name.clone()));
    }
    world.run(delete_op(file.clone()));
    for (version, name) in parents.into_iter().rev() {
        world.run(Op::Trash(TrashOp::Undelete { name, version }));
    }
    world.measure(owner(), [Op::Trash(TrashOp::Undelete { name: file, version })]);
}

/// Measures every step of an operation on the state as it is, and leaves that state unchanged.
pub(super) fn measure_operation(world: &mut World, prefix: &str, action: FolderAction) {
    let (rows, index) = (world.rows.clone(), world.index);
    let folder = Folder { bucket: bucket(0), prefix: prefix.to_owned() };
    let request = Box::new(FolderRequest::new(folder, action));
    let id = world.measure_and_run(owner(), FolderOp::Begin { request, files: 1 }.into());
    world.measure(owner(), [FolderOp::Stop { id }.into()]);
    let read =
        |world: &World| record::operation(&world.rows, id).ok().flatten().expect("it is recorded");
    // Later steps only repeat the work for further links.
    for _ in 0..STEPS_MEASURED {
        if read(world).ending().is_none() {
            world.measure_and_run(Actor::System, FolderOp::Step { id }.into());
        }
    }
    assert!(
        read(world).counts.done > 0,
        "a refusal would skip the work: {:?}",
        record::remarks(&world.rows, id)
    );
    (world.rows, world.index) = (rows, index);
}

/// Returns the move of a folder to `prefix`, which may have files.
pub(super) fn move_to(prefix: &str) -> FolderAction {
    FolderAction::Move {
        to: Folder { bucket: bucket(0), prefix: prefix.to_owned() },
        merge: Merge::Replace,
    }
}
