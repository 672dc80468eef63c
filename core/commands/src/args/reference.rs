//! Generates the manual's command reference from the argument definitions.

use clap::{Arg, Command};
use std::fmt::Write;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/commands.md");
const HEADER: &str = "# Commands
<!-- Generated: WELLHEAD_REGENERATE=1 cargo test --workspace --lib command_reference -->
Results go to standard output, and all other messages to standard error. The exit code is 0 on
success, 1 on failure, 2 for a usage error, and 128 plus the signal number after an interruption.
The options of `wellhead` itself apply to every command.
";

fn row(arg: &Arg) -> String {
    let short = arg.get_short().filter(|_| arg.get_long().is_some());
    let short = short.map_or_default(|short| format!("`-{short}`, "));
    let mut help = arg.get_help().map_or_default(ToString::to_string);
    if arg.get_action().takes_values() {
        let values: Vec<_> =
            arg.get_possible_values().iter().map(|v| v.get_name().to_owned()).collect();
        if !values.is_empty() {
            write!(help, " [values: {}]", values.join(", ")).unwrap();
        }
        for default in arg.get_default_values() {
            write!(help, " [default: {}]", default.display()).unwrap();
        }
    }
    format!("| {short}`{arg}` | {} |\n", help.trim().replace('*', "\\*"))
}

fn render(command: &Command, path: &str, page: &mut String) {
    let depth = path.matches(' ').count();
    let about = command.get_long_about().or(command.get_about()).unwrap();
    writeln!(page, "\n{} {path}\n{about}", if depth < 2 { "##" } else { "###" }).unwrap();
    let own = command.get_arguments().filter(|arg| {
        depth == 0 || !(arg.is_global_set() || ["help", "version"].contains(&arg.get_id().as_str()))
    });
    let rows: String = own.map(row).collect();
    if !rows.is_empty() {
        write!(page, "\n| Argument | Description |\n|---|---|\n{rows}").unwrap();
    }
    if let Some(details) = command.get_after_long_help() {
        write!(page, "\n{details}").unwrap();
    }
    for sub in command.get_subcommands().filter(|c| !c.is_hide_set() && c.get_name() != "help") {
        render(sub, &format!("{path} {}", sub.get_name()), page);
    }
}

#[test]
fn command_reference_is_current() {
    let (mut command, mut page) = (super::command(), HEADER.to_owned());
    command.build();
    render(&command, "wellhead", &mut page);
    if std::env::var_os("WELLHEAD_REGENERATE").is_some() {
        std::fs::write(PAGE, &page).unwrap();
    }
    assert!(std::fs::read_to_string(PAGE).unwrap() == page, "set WELLHEAD_REGENERATE=1");
}
