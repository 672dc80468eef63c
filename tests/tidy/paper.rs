//! The manual holds itself: the files that it names are there, and its lines end at 100 columns.

use super::{files, root};
use std::path::Path;

const COLUMNS_MAX: usize = 100;
const CODE: &[&str] = &[".rs", ".py", ".pyi", ".go", ".sh", ".c", ".java"];
const SOURCES: &[&str] = &[".rs", ".py", ".go", ".md", ".sh", ".h", ".c", ".java", ".toml"];

/// Lines that are too long. A row of a table cannot be broken.
fn wide<'a>(path: &str, lines: impl Iterator<Item = (usize, &'a str)>) -> Vec<String> {
    let is_row = |line: &str| line.trim_start_matches([' ', '/', '!']).starts_with('|');
    let lines = lines.filter(|(_, line)| line.chars().count() > COLUMNS_MAX && !is_row(line));
    lines.map(|(i, _)| format!("{path}:{}: more than {COLUMNS_MAX} columns", i + 1)).collect()
}

/// What a page names and is not there: links, and `folder/file.rs`, which may be a path's end.
fn missing(page: &Path, text: &str, all: &[String]) -> Vec<String> {
    let plain = |s: &str| s.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    let is_source = |s: &&str| s.contains('/') && SOURCES.iter().any(|end| s.ends_with(end));
    let prose: String = text.split("```").step_by(2).collect();
    let named = prose.split('`').skip(1).step_by(2).filter(is_source).filter(|s| plain(s));
    let gone = named.filter(|name| !all.iter().any(|path| path.ends_with(&format!("/{name}"))));
    let links = prose.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
    let broken = links.filter(|link| plain(link) && !page.with_file_name(link).exists());
    gone.chain(broken).map(|name| format!("{}: there is no {name}", page.display())).collect()
}

#[test]
fn what_the_manual_names_is_there() {
    let all: Vec<_> = files(&root(), SOURCES).iter().map(|f| f.0.display().to_string()).collect();
    let pages = files(&root(), &[".md"]);
    let bad: Vec<_> = pages.iter().flat_map(|(page, text)| missing(page, text, &all)).collect();
    assert!(pages.len() > 20 && bad.is_empty(), "{} pages\n{}", pages.len(), bad.join("\n"));
}

/// Of code, rustfmt holds the width, and leaves comments alone.
#[test]
fn prose_ends_at_100_columns() {
    let mut bad = Vec::new();
    for (page, text) in files(&root(), &[".md"]) {
        bad.extend(wide(&page.to_string_lossy(), text.lines().enumerate()));
    }
    let mut rooms = files(&root(), &["rustfmt.toml"]);
    rooms.retain(|(_, settings)| settings.contains(&format!("max_width = {COLUMNS_MAX}")));
    for (settings, _) in &rooms {
        for (path, text) in files(settings.parent().expect("it lies in a room"), &[".rs"]) {
            let comments = text.lines().enumerate().filter(|l| l.1.trim_start().starts_with("//"));
            bad.extend(wide(&path.to_string_lossy(), comments));
        }
    }
    assert!(rooms.len() > 3 && bad.is_empty(), "{} rooms\n{}", rooms.len(), bad.join("\n"));
}

/// How many lines of source are too long in each folder, in files that nobody has worked on since
/// the rule. This is a bar: it comes down when a file is formatted, and does not go up.
const WIDE_LINES: &[(&str, usize)] = &[
    // One in a line, for the sake of merges.
    ("bench", 352),
    ("core", 359),
    ("examples", 211),
    ("ffi", 176),
    ("go", 494),
    ("packaging", 1),
    ("python", 865),
    ("tests", 1640),
];

#[test]
fn no_wide_line_of_source_is_added() {
    let written = |text: &str| !text.lines().take(5).any(|line| line.contains("enerated"));
    let mut bad = Vec::new();
    for (folder, bar) in WIDE_LINES {
        let mut sources = files(&root().join(folder), CODE);
        sources.retain(|(_, text)| written(text));
        let count: usize = sources.iter().map(|f| wide("", f.1.lines().enumerate()).len()).sum();
        if count > *bar {
            bad.push(format!("{folder}: {count} lines are wider than {COLUMNS_MAX}, not {bar}"));
        }
    }
    assert!(bad.is_empty(), "CONTRIBUTING.md says how to format a file\n{}", bad.join("\n"));
}

#[test]
fn these_rules_can_fail() {
    let long = "x".repeat(COLUMNS_MAX + 1);
    let row = format!("//! | {long} |");
    assert_eq!(wide("a.md", [&long[1..], &long, &row].into_iter().enumerate()).len(), 1);
    let page = root().join("README.md");
    let all = ["/r/core/log/src/dir.rs".to_owned()];
    let there = "`log/src/dir.rs`, [a](docs/format.md#the-wire), [b](https://example.org/c.md)";
    assert_eq!(missing(&page, there, &all), [""; 0]);
    assert_eq!(missing(&page, "`og/src/dir.rs`, [a](docs/none.md)", &all).len(), 2);
}
