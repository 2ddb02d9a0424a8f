//! Gives the CLI folders and deleted files where it expects a file, and runs what it suggests.

use std::fs;

use super::friends::Home;

fn with_files(names: &[&str]) -> Home {
    let home = Home::start();
    home.daemon.open_to_everyone();
    names.iter().for_each(|name| home.put(&format!("docs/{name}"), name));
    home
}

/// Runs `line`, checks its status and the last command that it suggests, and runs that.
#[track_caller]
fn follow(home: &Home, line: &str, status: i32, expected: &str) {
    let output = home.laptop.run(line);
    let said = String::from_utf8_lossy(&output.stderr);
    let command = said.rsplit('`').nth(1).and_then(|it| it.strip_prefix("shoal "));
    assert_eq!((output.status.code(), command), (Some(status), Some(expected)), "{line}: {said}");
    home.run(expected);
}

#[test]
fn a_command_that_cannot_use_a_path_suggests_one_that_can() {
    let home = with_files(&["Work/plan", "Work/Old/note", "Workshop", "one", "two"]);
    for (line, status, suggestion) in [
        ("cat docs/Work/ --profile default", 2, "ls docs/Work/ --profile default"),
        ("versions docs/Work", 2, "ls docs/Work"),
        ("tag docs/Work a=b", 2, "ls docs/Work"),
        ("append docs/Work", 2, "ls docs/Work"),
        ("rm docs/Work --version 1", 2, "ls docs/Work"),
        ("download docs/Work --range 0-1", 2, "ls docs/Work/"),
        ("cp -- docs/Work docs/Other", 2, "cp -r -- docs/Work docs/Other"),
        ("cp docs/Work docs/Copy", 2, "cp docs/Work docs/Copy -r"),
        ("mv docs/Copy/ docs/Moved/", 2, "mv docs/Copy/ docs/Moved/ -r"),
        ("rm docs/one docs/Moved", 2, "rm -r docs/Moved"),
        ("cat docs/one", 3, "restore docs/one"),
        ("cp docs/Moved docs/x", 3, "restore -r docs/Moved"),
        ("rm docs/Moved/Old", 2, "rm -r docs/Moved/Old"),
        ("rm --deleted docs/Moved/Old", 2, "rm -r docs/Moved/Old --deleted"),
        ("restore docs/two --version 1", 3, "versions docs/two"),
        ("restore docs/two", 2, "versions docs/two"),
    ] {
        follow(&home, line, status, suggestion);
    }
    home.run("cp docs/two docs/Work");
    assert_eq!(home.run("cat docs/Work/two"), "two");
    home.fails("cat docs/Wor", 3, "does not exist");
    home.put("docs/Work/", "");
    follow(&home, "rm docs/Work/", 2, "rm -r docs/Work/");
    assert_eq!(home.run("cat docs/Workshop"), "Workshop");
}

#[test]
fn restore_needs_r_for_a_folder_that_exists_or_could_be_public() {
    let home = with_files(&["a", "ab", "Gone/x", "Half/x", "Half/y", "Open/kept", "Open/Gone/x"]);
    home.run("publish --folder docs/Open");
    home.run("rm -r docs/a docs/ab docs/Gone docs/Half/x docs/Open/Gone");
    assert!(home.run("restore docs/a").starts_with("restored docs/a\n1 restored"));
    assert!(home.run("restore docs/Gone/").starts_with("restored docs/Gone/x\n1 restored"));
    follow(&home, "restore docs/Half", 2, "restore docs/Half -r");
    follow(&home, "restore docs/Open/Gone/", 2, "restore docs/Open/Gone/ -r");
    home.fails("restore docs/never", 3, "the trash holds nothing there");

    let version = home.run("versions docs/a").split_whitespace().next().unwrap().to_owned();
    home.put("docs/a", "newer");
    follow(&home, "restore docs/a", 2, &format!("restore docs/a {version}"));
    assert_eq!(home.run("cat docs/a"), "a");
}

#[test]
fn download_to_a_directory_keeps_the_name_of_a_file_or_folder() {
    let home = with_files(&["Work/Old/note", "one"]);
    for (source, directory, name) in [("Work", "a/b", "Work/Old/note"), ("one", "c/d", "one")] {
        home.run(&format!("download docs/{source} --to {directory}"));
        let path = home.laptop.home.path().join(directory).join(name);
        assert_eq!(fs::read_to_string(path).unwrap(), name);
    }
}
