//! An edit of `Smith/costing` follows its file, and is refused where it would gain readers.

use protocol_metadata::metadata::accounts::GroupOp;
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::share::Scope;
use protocol_metadata::metadata::trash::TrashRefusal;
use protocol_metadata::metadata::trash::late_edit::{EditBase, judge};
use protocol_metadata::metadata::{Access, Content, ContentType, Op, SettingOp};
use protocol_samples::ops;

use super::{give, moved};
use crate::cluster::{grant, name, root};
use crate::files::{Drive, MODES};

/// Runs steps after the base was written, and then sends the edit as `author`. Returns where the file
/// is, and `waits` if the edit was refused.
fn late_edit(mode: Versioning, author: &str, steps: &'static str) -> String {
    let mut drive = Drive::new(mode);
    let on_drive = drive.cluster.client.take();
    drive.create_team();
    drive.script("put Smith/; put Open/; put Smith/costing 1");
    let base = EditBase { key: name("Smith/costing"), version: drive.cluster.index };
    for step in steps.split("; ") {
        match Vec::from_iter(step.split(' '))[..] {
            ["as", user] => drive.user = user,
            ["drive"] => drive.cluster.client.clone_from(&on_drive),
            ["keep", count] => drive.keep_versions(count.parse().ok()),
            ["link"] => _ = drive.share(Scope::Folder(String::new())),
            ["link", folder] => _ = drive.share(Scope::Folder(folder.to_owned())),
            ["give", key, to] => _ = drive.run(give(key, to, Access::Write)),
            ["grant", user] => _ = drive.run(grant("box", user, Access::Read)),
            ["follow", from, to] => _ = drive.run(moved(from, to)),
            ["join", user] => {
                let join = GroupOp::AddMember { group: name("team"), user: name(user) };
                drive.cluster.admin(Op::Group(join));
            }
            ["publish", folder] => {
                let (bucket, prefix) = (name("box"), name(folder));
                drive.run(Op::Setting(SettingOp::PublishFolder { bucket, prefix, public: true }));
            }
            _ => drive.script(step),
        }
    }
    let mut cluster = drive.cluster;
    let rights = cluster.principal(author).rights(&cluster.state, &name("box")).unwrap().unwrap();
    let verdict = judge(&cluster.state, &name(author), &rights, &base, None, cluster.now).unwrap();
    cluster.client.insert(RequestContext::default()).set_edit_base(&base);
    let content_type = ContentType::default();
    let content = Content { root: root("edit"), size: 4, content_type, upload: cluster.upload() };
    let write = ops::put(name("box"), verdict.key.clone().unwrap_or(base.key), content);
    let refusal = verdict.gains_readers.then(|| TrashRefusal::NewReaders.into());
    assert_eq!(cluster.run(author, write).err(), refusal, "{steps}");
    let key = verdict.key.map_or("gone".to_owned(), String::from);
    if verdict.gains_readers { format!("{key} waits") } else { key }
}

#[test]
fn an_edit_follows_its_file_unless_another_users_move_adds_readers() {
    for (steps, expected) in [
        ("put Smith/costing 2; link Smith/", "Smith/costing"),
        ("mv Smith/costing a; put Smith/costing other; link Smith/", "a"),
        ("link Open/; mv Smith/costing a; put a 2; mv a Open/a", "Open/a"),
        ("keep 1; put Smith/costing 2; mv Smith/costing a; put a 3", "a"),
        ("drive; mv Smith/costing Smith/costing~; put Smith/costing 2; mv Smith/costing a", "a"),
        ("link Open/; as admin; mv Smith/costing Open/a", "Open/a waits"),
        ("link Open/; as admin; mv Smith/costing Open/a; as bob; mv Open/a Open/b", "Open/b waits"),
        ("as admin; mv Smith/costing Smith/a; link Smith/; grant ann", "Smith/a"),
        ("give Smith/ ann; give Open/ ann; as ann; mv Smith/costing Open/a", "Open/a"),
        ("give Smith/ ann; give Open/ team; as ann; mv Smith/costing Open/a", "Open/a waits"),
        (
            "give Smith/ ann; as admin; mv Smith/ New/; mv Smith/costing New/costing; follow Smith/ New/",
            "New/costing",
        ),
    ] {
        assert_eq!(late_edit(Versioning::Native, "bob", steps), expected, "{steps}");
    }
}

#[test]
fn an_edit_of_a_deleted_file_waits_only_for_later_readers() {
    for mode in MODES {
        for steps in [
            "rm Smith/costing; link Smith/",
            "rm Smith/costing; link",
            "mv Smith/costing .Trash-0/files/costing; link Smith/",
            "rm Smith/costing; give Smith/ ann",
            "rm Smith/costing; grant ann",
            "rm Smith/costing; publish Smith/",
            "give Smith/ team; rm Smith/costing; join admin",
            "rm Smith/costing; put Smith/costing other; link Smith/",
            "rm Smith/costing; put Smith/costing other; mv Smith/costing a; link Smith/",
        ] {
            assert_eq!(late_edit(mode, "bob", steps), "gone waits", "{mode:?}: {steps}");
        }
        assert_eq!(late_edit(mode, "bob", "rm Smith/costing; link Open/"), "gone");
    }
    let earlier = "link Smith/; give Smith/ team; grant ann; publish Smith/; rm Smith/costing";
    assert_eq!(late_edit(Versioning::Native, "bob", earlier), "gone");
}

#[test]
fn a_recipient_learns_no_name_outside_their_share() {
    for (steps, expected) in [
        ("give Smith/ ann; mv Smith/costing Smith/a", "Smith/a"),
        ("give Smith/ ann; link Open/; mv Smith/costing Open/a", "gone"),
        ("give Smith/ ann; mv Smith/costing a; link Smith/", "gone waits"),
    ] {
        assert_eq!(late_edit(Versioning::Native, "ann", steps), expected, "{steps}");
    }
}
