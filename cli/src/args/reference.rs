//! Generates the reference part of `docs/using/cli.md` from the clap definitions.

use std::{env, fs};

use clap::{Arg, Command, CommandFactory};

use super::Cli;

const PAGE: &str = "../docs/using/cli.md";
const MARKER: &str = "<!-- The rest is generated from cli/src/args. Run the tests with SHOAL_UPDATE_DOCS=1 to update it. -->\n";

fn reference() -> String {
    let mut root = Cli::command().disable_help_subcommand(true);
    root.build();
    let options = table(root.get_arguments().filter(|arg| arg.is_global_set()));
    let links = root.get_subcommands().map(|command| format!("[{command}](#shoal-{command})"));
    let links = links.collect::<Vec<_>>().join(", ");
    let mut page = format!("\n## Global options\n{options}\n## Commands\n\n{links}\n");
    for command in root.get_subcommands() {
        page += &section(command, "###");
    }
    page
}

fn section(command: &Command, heading: &str) -> String {
    let (name, about) = (command.get_bin_name().unwrap(), command.get_about().unwrap());
    let mut text = format!("\n{heading} {name}\n\n{}.", escape(&about.to_string()));
    let help = command.get_after_help().unwrap().to_string();
    let (examples, notes): (Vec<_>, Vec<_>) =
        help.split("\n\n").partition(|paragraph| paragraph.starts_with("Example"));
    if !notes.is_empty() {
        text += &format!(" {}", escape(&notes.join("\n\n")));
    }
    text += "\n";
    if !command.is_subcommand_required_set() {
        let lines = examples.iter().flat_map(|text| text.split_once(':').unwrap().1.trim().lines());
        text +=
            &format!("\n```text\n{}\n```\n", lines.map(str::trim).collect::<Vec<_>>().join("\n"));
    }
    text += &table(
        command.get_arguments().filter(|arg| !arg.is_global_set() && arg.get_id() != "help"),
    );
    text.extend(command.get_subcommands().map(|command| section(command, "####")));
    text
}

fn table<'a>(args: impl Iterator<Item = &'a Arg>) -> String {
    let rows: String = args.filter(|arg| !arg.is_hide_set()).map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| Argument | Description |\n|---|---|\n{rows}") }
}

fn row(arg: &Arg) -> String {
    let short = arg.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let mut help = escape(&arg.get_help().unwrap().to_string());
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values: Vec<_> = values.iter().map(|value| value.get_name()).collect();
        if !values.is_empty() {
            help += &format!(" [values: {}]", values.join(", "));
        }
        for value in arg.get_default_values().iter().filter(|value| !value.is_empty()) {
            help += &format!(" [default: {}]", value.to_string_lossy());
        }
    }
    if let Some(variable) = arg.get_env() {
        help += &format!(" [env: `{}`]", variable.to_string_lossy());
    }
    format!("| `{short}{arg}` | {} |\n", help.replace('|', "\\|"))
}

/// Escapes Markdown outside code spans.
fn escape(text: &str) -> String {
    let parts = text.split('`').zip([false, true].into_iter().cycle()).map(|(part, is_code)| {
        if is_code { part.to_owned() } else { part.replace('*', "\\*").replace('<', "\\<") }
    });
    parts.collect::<Vec<_>>().join("`")
}

#[test]
fn the_reference_page_is_current() {
    let page = fs::read_to_string(PAGE).unwrap();
    let (introduction, generated) = page.split_once(MARKER).unwrap();
    if env::var_os("SHOAL_UPDATE_DOCS").is_some_and(|value| value == "1") {
        fs::write(PAGE, format!("{introduction}{MARKER}{}", reference())).unwrap();
    } else {
        assert!(
            generated == reference(),
            "docs/using/cli.md is stale; rerun with SHOAL_UPDATE_DOCS=1"
        );
    }
}
