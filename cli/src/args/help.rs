//! Groups the commands by task in `shoal --help`. clap itself has only one heading for subcommands.

use clap::{Command, CommandFactory};

use super::Cli;

/// Each heading with its commands, in the order in which they are shown.
const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Everyday",
        &[
            "login", "ls", "upload", "download", "search", "share", "folder", "sync", "backup",
            "mount",
        ],
    ),
    (
        "Manage files",
        &[
            "cat",
            "stat",
            "du",
            "check",
            "mkdir",
            "cp",
            "mv",
            "rm",
            "trash",
            "versions",
            "activity",
            "restore",
            "operation",
            "tag",
            "home",
            "bucket",
            "unreadable",
        ],
    ),
    ("Automate", &["update", "write", "append", "watch", "lock", "webhook"]),
    (
        "Publish and exchange",
        &["publish", "unpublish", "freeze", "friend", "follow", "catalog", "car"],
    ),
    ("Control access", &["user", "group", "grant", "key", "session", "oidc", "audit"]),
    (
        "Run the cluster",
        &["cluster", "doctor", "alert", "top", "repair", "scrub", "fsck", "gc", "queue"],
    ),
    ("Set up this client", &["profiles", "logout", "completions", "man"]),
];

/// Returns the definition of `shoal`, with the grouped help.
pub(super) fn command() -> Command {
    let root = Cli::command();
    let groups = GROUPS.map(|(heading, names)| section(&root, heading, names)).join("\n");
    let style = *root.get_styles().get_header();
    root.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{groups}\n\
         Run `shoal help COMMAND` for a command's options and examples.\n\n\
         {style}Options:{style:#}\n{{options}}{{after-help}}"
    ))
}

/// Renders one group as the help of a command of its own, so that clap aligns, wraps and styles it.
fn section(root: &Command, heading: &'static str, names: &[&'static str]) -> String {
    let commands = names.iter().filter_map(|name| {
        Some(Command::new(*name).about(root.find_subcommand(name)?.get_about()?.clone()))
    });
    let mut group = Command::new(heading)
        .subcommands(commands)
        .subcommand_help_heading(heading)
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .help_template("{all-args}");
    group.render_help().ansi().to_string()
}

#[cfg(test)]
mod tests {
    use super::{GROUPS, command};

    #[test]
    fn every_command_is_in_one_group() {
        let root = command();
        let mut defined: Vec<_> = root.get_subcommands().map(clap::Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        defined.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, defined);
    }

    #[test]
    fn the_help_lists_the_groups_in_order_and_then_the_options() {
        let help = command().render_help().to_string();
        let mut rest = help.as_str();
        for (heading, names) in GROUPS {
            rest = rest.split_once(&format!("\n\n{heading}:")).expect(heading).1;
            for name in names {
                rest = rest.split_once(&format!("\n  {name}")).expect(name).1;
            }
        }
        assert!(rest.contains("--endpoint") && rest.contains("Exit status"), "{help}");
    }
}
