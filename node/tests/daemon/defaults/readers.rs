//! Strangers and the visitors of links get only what was put there for them.

use std::process::Command;

use super::Home;

fn with_album() -> Home {
    let home = Home::new();
    for key in ["album/kept", "album/weeded", "album/inner/mistake"] {
        home.ok(&format!("upload file --to home-admin/{key}"));
    }
    home
}

fn public(home: &Home) -> String {
    home.ok("ls --public home-admin")
}

#[test]
fn the_first_publication_chooses_the_audience_and_widening_it_lists_what_is_published() {
    let home = with_album();
    for line in ["publish --folder home-admin/album", "upload file --to home-admin/new --public"] {
        home.fails(line, "--audience friends or --audience everyone");
    }
    assert_eq!(
        home.daemon.request(home.daemon.connect(), "PUT /api/v1/objects/docs/a?public", "a").0,
        409
    );
    for mistake in [
        "publish home-admin/typo",
        "publish --folder typo/album",
        "upload typo --to shoal://docs/ --public",
    ] {
        home.fails(&format!("{mistake} --audience everyone"), "typo");
    }
    home.ok("publish --folder home-admin/album --audience friends");
    home.fails("upload file --to home-admin/new --public --audience everyone", "another audience");
    home.ok("upload file --to home-admin/new --public");
    for listed in ["home-admin/album/", "home-admin/new"] {
        home.fails("cluster config --audience everyone", listed);
    }
    assert_eq!(home.status("/public/home-admin/new", ""), 404);
    home.ok("cluster config --audience everyone --yes");
    assert_eq!(home.status("/public/home-admin/new", ""), 200);
}

#[test]
fn each_way_to_unpublish_withdraws_everything_below_its_path() {
    let home = with_album();
    for target in ["-r home-admin/album", "--folder home-admin/album", "--bucket home-admin"] {
        home.ok("publish home-admin/album/kept --audience everyone");
        home.ok("publish --folder home-admin/album/inner");
        home.ok(&format!("unpublish {target}"));
        home.ok("upload file --to home-admin/album/inner/later");
        assert_eq!(public(&home), "", "{target}");
    }
}

#[test]
fn a_whole_home_and_a_public_drop_box_are_refused() {
    let home = with_album();
    home.ok("publish --folder home-admin/album --audience everyone");
    home.fails("share create home-admin/album/inbox/ --upload", "would be public");
    let drop_box = home.ok("share create home-admin/inbox/ --upload");
    assert_eq!(home.status(&drop_box, ""), 200);
    for line in
        ["publish -r home-admin/", "publish --bucket home-admin", "share create home-admin/"]
    {
        home.fails(line, "--whole-home");
        home.ok(&format!("{line} --whole-home"));
    }
    assert_eq!(home.status(&drop_box, ""), 404);
    home.says(
        "publish --folder home-admin/inbox",
        true,
        "drop box home-admin/inbox/ accepts nothing",
    );
}

#[test]
fn neither_a_link_nor_a_published_folder_serves_a_desktops_trash() {
    let home = with_album();
    home.ok("publish --folder home-admin/album --audience everyone");
    let link = home.ok("share create home-admin/album/");
    let link = link.trim_end_matches('/');
    let trashed = ".Trash-1000/files/weeded";
    home.ok(&format!("mv home-admin/album/weeded home-admin/album/{trashed}"));
    for page in [format!("{link}/"), format!("{link}/?download")] {
        let response = home.get(&page, "");
        assert!(response.contains("kept") && !response.contains("Trash"), "{response}");
    }
    for base in [link, "/public/home-admin/album"] {
        assert_eq!(home.status(&format!("{base}/kept"), ""), 200);
        assert_eq!(home.status(&format!("{base}/{trashed}"), ""), 404);
    }
    assert_eq!(home.status(&format!("{link}/.Trash-1000/"), ""), 404);
}

#[test]
fn restoring_a_folder_leaves_out_what_was_deleted_before_it_had_readers() {
    for share in
        ["share create home-admin/album/", "publish --folder home-admin/album --audience friends"]
    {
        let home = with_album();
        let now = Command::new("date").args(["-u", "+%FT%T.%3NZ"]).output().unwrap().stdout;
        home.ok("rm home-admin/album/weeded");
        home.ok(share);
        home.ok("rm home-admin/album/inner/mistake");
        home.fails("restore -r home-admin/album", "weeded: it stays deleted");
        let at = str::from_utf8(&now).unwrap().trim();
        home.fails(&format!("restore -r home-admin/album --at {at}"), "weeded stays deleted");
        let files = home.ok("ls -r home-admin");
        assert!(files.contains("mistake") && !files.contains("weeded"), "{files}");
        home.ok("restore home-admin/album/weeded");
    }
}
