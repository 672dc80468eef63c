//! The Makefile and the shell scripts also run on macOS, which has bash 3.2, GNU make 3.81 and the
//! BSD tools. This finds the usual mistakes; only a run on macOS finds them all.

use super::{files, root};

/// The scripts that build the Linux packages.
const LINUX_ONLY: &[&str] =
    &["packaging/image.sh", "packaging/library.sh", "packaging/make.sh", "packaging/version.sh"];

/// Commands that macOS lacks. It has `realpath` only since version 13.
const COMMANDS: &str =
    "coproc flock ldd mapfile nproc objcopy readarray readelf realpath sha256sum tac timeout";

/// Options that macOS lacks, or that mean something else there.
const OPTIONS: &[(&str, &str)] = &[
    ("cp", "-s -t -T -u"),
    ("date", "-d"),
    ("declare", "-A -g -n"),
    ("du", "-b"),
    ("find", "-printf -readable -executable -regextype"),
    ("grep", "-P"),
    ("install", "-D -t -T"),
    ("ln", "-r -t -T"),
    ("local", "-A -n"),
    ("mktemp", "-p"),
    ("mv", "-t -T"),
    ("readlink", "-e -f -m"),
    ("sed", "-i -r -z"),
    ("stat", "-c"),
    ("wait", "-n"),
    ("xargs", "-d"),
];
/// Of these commands, only the GNU versions have long options.
const NO_LONG_OPTIONS: &str =
    "cp cut date du ln mkdir mv readlink rm sed stat strip touch tr wc xargs";

/// Linux's paths, and syntax from bash 4 and make 3.82 onwards.
const TEXTS: &[&str] = &[
    "/proc/",
    "_c.so",
    "_wellhead.so",
    "libwellhead.so",
    "|&",
    "&>>",
    ";;&",
    ",,}",
    "^^}",
    "[-1]}",
    "@Q}",
    "globstar",
    ".ONESHELL",
    ".SHELLFLAGS",
    "::=",
    "$(file ",
];

fn is_gnu_option(command: &str, word: &str) -> bool {
    if word.starts_with("--") {
        return word != "--" && NO_LONG_OPTIONS.split(' ').any(|name| name == command);
    }
    let options = OPTIONS.iter().filter(|row| row.0 == command).flat_map(|row| row.1.split(' '));
    // Options of one letter may be combined, as in `cp -rs`.
    let is_combined = |option: &str| option.len() == 2 && word.contains(&option[1..]);
    word.starts_with('-') && options.into_iter().any(|option| word == option || is_combined(option))
}

fn offences(path: &str, text: &str) -> Vec<String> {
    let mut bad = Vec::new();
    for (i, line) in text.lines().enumerate() {
        let code = if line.trim_start().starts_with('#') { "" } else { line };
        let code = code.split(" #").next().unwrap_or_default();
        let mut found: Vec<_> = TEXTS.iter().copied().filter(|text| code.contains(text)).collect();
        for command in code.split(['|', '&', ';', '(', ')', '`']) {
            let words: Vec<_> =
                command.split_whitespace().map(|word| word.trim_start_matches('@')).collect();
            for (at, word) in words.iter().enumerate() {
                found.extend(COMMANDS.split(' ').filter(|name| name == word));
                found.extend(words[at + 1..].iter().filter(|option| is_gnu_option(word, option)));
            }
        }
        bad.extend(found.iter().map(|what| format!("{path}:{}: macOS has no `{what}`", i + 1)));
    }
    bad
}

#[test]
fn scripts_use_only_what_macos_has() {
    let root = root();
    let makefile = root.join("Makefile");
    let mut scripts = vec![(makefile.clone(), std::fs::read_to_string(makefile).unwrap())];
    for folder in ["examples", "packaging"] {
        scripts.extend(files(&root.join(folder), &[".sh"]));
    }
    let tools = files(&root.join("tests/tools"), &[""]);
    scripts.extend(tools.into_iter().filter(|(_, text)| text.starts_with("#!/bin/")));
    scripts.retain(|(path, _)| !LINUX_ONLY.iter().any(|name| path.ends_with(name)));
    let bad: Vec<_> =
        scripts.iter().flat_map(|(path, text)| offences(&path.to_string_lossy(), text)).collect();
    assert!(scripts.len() > 12 && bad.is_empty(), "{} scripts\n{}", scripts.len(), bad.join("\n"));
}

#[test]
fn the_rule_for_scripts_can_fail() {
    for (line, what) in [
        ("to=$(realpath -m \"$1\")", "realpath"),
        ("\t@install -D -m 644 a b", "-D"),
        ("true && cp -rs a b", "-rs"),
        ("find . -type f -readable", "-readable"),
        ("rm --force a", "--force"),
        ("read -ra stat </proc/$$/stat", "/proc/"),
    ] {
        assert_eq!(offences("a", line), [format!("a:1: macOS has no `{what}`")]);
    }
    assert_eq!(offences("a", "# sed -i\nsed -nE p a | grep -i b # not sed -i"), [""; 0]);
}
