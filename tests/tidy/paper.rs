//! Documentation checks: referenced files exist, and lines end at 100 columns.

use super::{files, root};
use std::path::Path;

const COLUMNS_MAX: usize = 100;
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
fn files_referenced_by_the_manual_exist() {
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
    for (path, text) in files(&root(), &[".rs"]) {
        if !text.lines().take(5).any(|line| line.contains("enerated")) {
            let comments = text.lines().enumerate().filter(|l| l.1.trim_start().starts_with("//"));
            bad.extend(wide(&path.to_string_lossy(), comments));
        }
    }
    assert!(bad.is_empty(), "{}", bad.join("\n"));
}

#[test]
fn these_rules_can_fail() {
    let long = "x".repeat(COLUMNS_MAX + 1);
    let row = format!("//! | {long} |");
    assert_eq!(wide("a.md", [&long[1..], &long, &row].into_iter().enumerate()).len(), 1);
    let page = root().join("README.md");
    let all = ["/r/core/log/src/dir.rs".to_owned()];
    let there =
        "`log/src/dir.rs`, [a](docs/internals/format.md#the-wire), [b](https://example.org/c.md)";
    assert_eq!(missing(&page, there, &all), [""; 0]);
    assert_eq!(missing(&page, "`og/src/dir.rs`, [a](docs/none.md)", &all).len(), 2);
}
