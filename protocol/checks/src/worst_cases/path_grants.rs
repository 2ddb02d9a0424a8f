//! Commands on shares with users and groups, and the creation of a home.

use protocol_base::limits::*;
use protocol_base::{Cid, Codec};
use protocol_metadata::metadata::accounts::handover::{HANDOVER_STEP, Holding};
use protocol_metadata::metadata::accounts::{AccountOp, GroupName, GroupOp};
use protocol_metadata::metadata::path_grant::{PathGrantOp, Recipient};
use protocol_metadata::metadata::s3::Origin;
use protocol_metadata::metadata::share::ShareOp;
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, Grant, ObjectName, Op, Role, SettingOp, UserName,
};

use super::folders::{measure_operation, move_to};
use super::inputs::*;
use super::objects::move_and_discard_many;
use super::world::World;

fn named(key: &str) -> ObjectName {
    ObjectName { bucket: bucket(0), key: key.parse().expect("the key is valid") }
}

fn give(ObjectName { bucket, key }: ObjectName, recipient: Recipient) -> Op {
    PathGrantOp::Set { bucket, key, recipient, access: Access::Write }.into()
}

fn create_users(world: &mut World, count: usize) {
    for number in 1..=count {
        world.run(Op::Access(AccessOp::CreateRestrictedUser { name: user(number) }));
    }
}

/// One file keeps all the shared folders of a bucket in existence.
pub(super) fn nested(world: &mut World) {
    world.state = "most shares of nested folders";
    create_users(world, PATH_RECIPIENTS_MAX);
    let depth = KEY_BYTES_MAX / 2 - 1;
    let folder = "0/".repeat(depth);
    let file = named(&format!("{folder}f"));
    let earlier = named(&format!("{folder}e"));
    let version = world.write(&earlier, &small_object(), 1);
    let marker = world.run(delete_op(earlier.clone()));
    world.write(&file, &small_object(), 1);
    let nth = |number: usize| {
        let level = depth - number / PATH_RECIPIENTS_MAX;
        give(named(&"0/".repeat(level)), Recipient::User(user(1 + number % PATH_RECIPIENTS_MAX)))
    };
    for number in 1..BUCKET_PATH_GRANTS_MAX {
        world.run_as(admin(), nth(number));
    }
    let id = world.measure_and_run(admin(), nth(0));
    let links =
        Vec::from_iter((0..USER_SHARES_MAX).map(|_| world.run_as(admin(), world.drop_box_op())));
    world.run(Op::CreateUser { name: user(PATH_RECIPIENTS_MAX + 1), role: Role::Admin });
    let to = user(PATH_RECIPIENTS_MAX + 1);
    world.run(Op::CreateToken { user: to.clone(), hash: hash(world.index), label: label() });
    let holding = Holding::Bucket(bucket(0));
    world.measure(admin(), [AccountOp::HandOver { user: UserName::admin(), to, holding }.into()]);
    for id in links {
        world.run(Op::Share(ShareOp::Revoke { id }));
    }
    let end = Op::Share(ShareOp::End { name: named(&folder), drop_box: None });
    let end_all = Op::Trash(TrashOp::Undelete { name: earlier.clone(), version });
    world.measure(owner(), [Op::from(PathGrantOp::Revoke { id }), end, end_all]);
    world.run(Op::Trash(TrashOp::Discard { name: earlier, marker }));

    measure_operation(world, "0/", move_to("1/"));
    let renamed = folder.replacen('0', "1", 1);
    let moved = named(&format!("{renamed}f"));
    world.measure_and_run(owner(), move_op(file.clone(), moved.clone()));
    let follow =
        PathGrantOp::Follow { bucket: bucket(0), from: named(&folder).key, to: Some(renamed) };
    let take_name = world.put_op(file, small_object(), Origin::Body);
    world.measure(owner(), [Op::from(follow), take_name]);

    let marker = world.run(delete_op(moved.clone()));
    world.run(Op::Trash(TrashOp::Discard { name: moved, marker }));
    world.measure(
        owner(),
        [Op::RemoveBucket { name: bucket(0) }, Op::Setting(SettingOp::CreateHome)],
    );
}

/// One user receives the most shares from the most givers, directly and through a group.
pub(super) fn givers(world: &mut World) {
    world.state = "most shares and givers";
    create_users(world, GRANT_PAIRS_MAX + 1);
    let name = user(GRANT_PAIRS_MAX + 1);
    let group: GroupName = padded(0, USER_NAME_BYTES_MAX);
    world.run(Op::Group(GroupOp::Create { group: group.clone() }));
    world.run(Op::Group(GroupOp::AddMember { group: group.clone(), user: name.clone() }));
    for number in 1..=GRANT_PAIRS_MAX {
        let grant = Grant { bucket: bucket(0), user: user(number), access: Access::Write };
        world.run(Op::Access(AccessOp::Grant(grant)));
    }
    let folder = |number: usize| padded::<String>(number, KEY_BYTES_MAX - 2) + "/";
    let hide = |id| Op::from(PathGrantOp::Hide { id, is_hidden: true });
    let mut id = 0;
    for number in 0..RECEIVED_PATH_GRANTS_MAX {
        world.write(&named(&(folder(number) + "f")), &small_object(), 1);
        for recipient in [Recipient::User(name.clone()), Recipient::Group(group.clone())] {
            let giver = Actor::User(user(1 + number % GRANT_PAIRS_MAX));
            id = world.run_as(giver, give(named(&folder(number)), recipient));
        }
        world.run_as(Actor::User(name.clone()), hide(id));
    }
    world.run(slow_policy(Subject::Name));
    let rename = move_op(named(&(folder(0) + "f")), named(&(folder(1) + "g")));
    world.measure(Actor::User(name.clone()), [rename, hide(id)]);
    world.measure(admin(), [Op::RemoveUser { name }, Op::Group(GroupOp::Remove { group })]);
}

/// Each version has a further row, which names its share.
pub(super) fn shared_versions(world: &mut World) {
    world.state = "many shared versions";
    create_users(world, 1);
    world.write(&named("0"), &small_object(), 1);
    world.run_as(owner(), give(named("0"), Recipient::User(user(1))));
    move_and_discard_many(world);
}

/// The heir needs a home, and each pin replaces one of theirs.
pub(super) fn pins(world: &mut World) {
    world.state = "most pins in a handover";
    world.run_as(owner(), Op::Setting(SettingOp::CreateHome));
    let roots = Vec::from_iter((0..HANDOVER_STEP).map(|it| Cid::of(Codec::Raw, &it.to_be_bytes())));
    for &root in &roots {
        for actor in [owner(), admin()] {
            world.run_as(actor, Op::Pin { root, size: 1, upload: world.upload() });
        }
        world.run_as(owner(), Op::SetPin { root, public: true });
    }
    let holding = Holding::Pins(roots);
    let op = AccountOp::HandOver { user: user(0), to: UserName::admin(), holding };
    world.measure(admin(), [op.into()]);
}
