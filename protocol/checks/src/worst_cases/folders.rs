//! Commands from a drive on a file in the deepest folder, where every level has a link.

use protocol_base::limits::{KEY_BYTES_MAX, SAVE_VERSIONS_MAX, SHARE_FOLLOW_MAX};
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::share::{Scope, ShareOp};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::trash::late_edit::EditBase;
use protocol_metadata::metadata::{ObjectName, Op};

use super::inputs::*;
use super::world::World;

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
