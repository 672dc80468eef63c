//! Structural checks: crate dependencies, unsafe code, the Env seam, file sizes and forbidden
//! words. Each rule is a function that returns violations, so `rules_can_fail` can test it.

#[path = "tidy/paper.rs"]
mod paper;
#[path = "tidy/scripts.rs"]
mod scripts;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ lies in the workspace").to_owned()
}

/// Every file below `dir` with one of the endings, with its text; generated and foreign folders
/// left out.
fn files(dir: &Path, endings: &[&str]) -> Vec<(PathBuf, String)> {
    let mut out = Vec::new();
    let mut open = vec![dir.to_owned()];
    while let Some(d) = open.pop() {
        for e in fs::read_dir(&d).into_iter().flatten().flatten() {
            let (p, name) = (e.path(), e.file_name().to_string_lossy().into_owned());
            if p.is_dir() {
                if !matches!(
                    name.as_str(),
                    "target"
                        | ".git"
                        | "build"
                        | "vectors"
                        | "schema"
                        | "node_modules"
                        | "__pycache__"
                        | ".venv"
                ) {
                    open.push(p);
                }
            } else if endings.iter().any(|x| name.ends_with(x))
                && let Ok(text) = fs::read_to_string(&p)
            {
                out.push((p, text));
            }
        }
    }
    out.sort();
    out
}

/// The allowed dependencies between crates, as in docs/ARCHITECTURE.md.
const ARROWS: &[(&str, &[&str])] = &[
    ("core/sys", &[]),
    ("core/base", &["sys"]),
    ("core/auth", &["base"]),
    ("core/record", &["base"]),
    ("core/wire", &["base"]),
    ("core/log", &["sys", "base", "record"]),
    ("core/state", &["base", "auth", "wire"]),
    ("core/quorum", &["base", "record", "log"]),
    ("core/net", &["sys", "base", "auth"]),
    ("core/registry", &["base"]),
    ("core/bucket", &["sys", "base", "net"]),
    ("core/tier", &["base", "record", "log", "net", "bucket"]),
    (
        "core/broker",
        &[
            "sys", "base", "auth", "record", "wire", "log", "state", "quorum", "net", "registry",
            "bucket", "tier",
        ],
    ),
    ("core/client", &["base", "auth", "record", "wire", "net"]),
    ("core/expr", &["base", "record"]),
    ("core/sql", &["base", "expr"]),
    ("core/formats", &["base", "expr", "client", "net", "registry"]),
    ("core/streams_plan", &["base", "expr", "sql", "formats"]),
    (
        "core/streams_engine",
        &["sys", "base", "record", "client", "expr", "sql", "formats", "streams-plan"],
    ),
    ("core/streams_sql", &["sys", "base", "expr", "sql", "formats", "streams-plan"]),
    (
        "core/streams",
        &[
            "sys",
            "base",
            "record",
            "client",
            "net",
            "expr",
            "sql",
            "formats",
            "streams-plan",
            "streams-engine",
            "streams-sql",
        ],
    ),
    ("core/files", &["sys", "base", "expr", "formats"]),
    (
        "core/query",
        &[
            "sys",
            "base",
            "client",
            "expr",
            "sql",
            "streams",
            "files",
            "formats",
            "streams-plan",
            "streams-engine",
            "streams-sql",
        ],
    ),
    (
        "core/datafusion",
        &["base", "client", "files", "query", "session", "expr", "streams-plan", "streams-sql"],
    ),
    ("core/sinks", &["base", "client", "net", "bucket", "expr", "formats"]),
    (
        "core/session",
        &[
            "base",
            "client",
            "expr",
            "sql",
            "streams",
            "streams-sql",
            "formats",
            "streams-plan",
            "streams-engine",
        ],
    ),
    (
        "core/pipelines",
        &[
            "sys",
            "base",
            "broker",
            "client",
            "net",
            "session",
            "sinks",
            "streams",
            "sql",
            "streams-sql",
            "expr",
            "formats",
            "streams-plan",
            "streams-engine",
        ],
    ),
    (
        "core/console",
        &[
            "base",
            "auth",
            "client",
            "net",
            "expr",
            "sql",
            "streams",
            "query",
            "session",
            "streams-sql",
            "formats",
        ],
    ),
    (
        "core/wellhead",
        &[
            "base",
            "broker",
            "client",
            "streams",
            "net",
            "files",
            "datafusion",
            "pipelines",
            "session",
        ],
    ),
    (
        "core/commands",
        &[
            "sys",
            "base",
            "broker",
            "client",
            "record",
            "wellhead",
            "files",
            "query",
            "session",
            "console",
            "sql",
            "streams-sql",
        ],
    ),
    ("core/postgres", &["sys", "base", "net", "broker", "expr", "sql", "streams-sql", "session"]),
    ("core/cli", &["wellhead", "commands", "datafusion", "postgres"]),
    ("ffi", &["base", "wellhead"]),
    (
        "python",
        &[
            "sys",
            "base",
            "expr",
            "wellhead",
            "files",
            "session",
            "commands",
            "datafusion",
            "postgres",
        ],
    ),
    ("examples", &["wellhead"]),
];

/// The workspace crates in a manifest's `[dependencies]`.
fn arrows_of(manifest: &str) -> Vec<String> {
    let mut section = "";
    let mut out = Vec::new();
    for line in manifest.lines() {
        let line = line.trim();
        if line.starts_with('[') {
            section = line;
        } else if section == "[dependencies]" {
            let name = line.split(['.', ' ', '=']).next().unwrap_or("");
            if let Some(room) = name.strip_prefix("wellhead-") {
                out.push(room.to_owned());
            } else if name == "wellhead" {
                out.push("wellhead".to_owned());
            }
        }
    }
    out
}

fn bad_arrows(room: &str, manifest: &str, allowed: &[&str]) -> Vec<String> {
    arrows_of(manifest)
        .into_iter()
        .filter(|a| !allowed.contains(&a.as_str()))
        .map(|a| format!("{room} depends on {a}, which docs/ARCHITECTURE.md does not allow"))
        .collect()
}

/// The broker's layers from the bottom up. A module may use only its own layer and earlier ones.
/// It belongs to the longest entry that is a prefix of its path.
const BROKER_LAYERS: &[&str] = &[
    "task",
    "task::blocking",
    "task::waiters",
    "clock",
    "network",
    "network::dial",
    "network::listeners",
    "network::request_metrics",
    "network::new_connections",
    "network::http",
    "partition::throttle",
    "partition::changes",
    "partition::replica_state",
    "partition",
    "partition::replica",
    "partition::fetch_session",
    "partition::open_transactions",
    "metadata",
    "security",
    "config::warnings",
    "config",
    "storage",
    "storage::identity",
    "storage::log_dirs",
    "storage::preflight",
    "processes",
    "local",
    "storage::schedule",
    "inter_broker",
    "replication",
    "cluster",
    "cluster::commands",
    "coordinator",
    "coordinator::runtime",
    "coordinator::group",
    "coordinator::markers",
    "coordinator::transaction",
    "coordinator::schema_registry",
    "coordinator::catalog",
    "coordinator::share",
    "tier",
    "repair",
    "share",
    "node",
    "authentication",
    "extension",
    "server",
    "server::admission",
    "server::hanging_transactions",
    "server::background",
    "server::maintenance",
    "server::lifecycle",
    "server::admin",
    "server::registry",
    "server::ingest",
    "server::broker",
    "server::shared",
    "api",
    "lib",
];

fn broker_layer(module: &[&str]) -> Option<usize> {
    let mut prefixes = (1..=module.len()).rev().map(|n| module[..n].join("::"));
    prefixes.find_map(|prefix| BROKER_LAYERS.iter().position(|layer| *layer == prefix))
}

/// The paths in `code`, with `a::{b, c}` expanded to `a::b` and `a::c`.
fn paths_in(code: &str) -> Vec<String> {
    let is_separator = |c: char| !c.is_alphanumeric() && !matches!(c, '_' | ':');
    let (mut paths, mut groups) = (Vec::new(), Vec::<String>::new());
    for token in code.split_inclusive(is_separator) {
        let name = token.trim_end_matches(is_separator);
        let path = format!("{}{name}", groups.last().map_or("", String::as_str));
        if token.ends_with("::{") {
            groups.push(path);
        } else if !name.is_empty() && path.contains("::") {
            paths.push(path);
        }
        if token.ends_with('}') {
            groups.pop();
        }
    }
    paths
}

fn layer_offences(path: &str, text: &str) -> Vec<String> {
    let file = path.trim_start_matches("core/broker/src/").trim_end_matches(".rs");
    let module: Vec<&str> = file.trim_end_matches("/mod").split('/').collect();
    let Some(own) = broker_layer(&module) else {
        return vec![format!("{path}: its module has no entry in BROKER_LAYERS")];
    };
    if path.ends_with("/tests.rs") {
        return Vec::new();
    }
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or("");
    let code: Vec<&str> = code.lines().filter_map(|line| line.split("//").next()).collect();
    let is_above = |used: &String| {
        let mut target = module.clone();
        for segment in used.split("::") {
            match segment {
                "crate" => target.clear(),
                "super" => drop(target.pop()),
                "self" => {}
                name => target.push(name),
            }
        }
        broker_layer(&target).is_none_or(|layer| layer > own)
    };
    let above = paths_in(&code.join("\n")).into_iter().filter(is_above);
    above.map(|used| format!("{path}: {used} is not below it in BROKER_LAYERS")).collect()
}

/// Files in which `unsafe` may stand, by the end of their path: the one map, the calls at a fork, a
/// signal, SIMD, and a fuzz target that calls what C calls.
const FENCES: &[&str] = &[
    "core/formats/src/format/json/simd.rs",
    "core/log/src/map.rs",
    "core/net/src/runtime_tests.rs",
    "core/sys/src/crash.rs",
    "core/sys/src/fork.rs",
    "core/sys/src/linux_fast.rs",
    "core/sys/src/macos.rs",
    "core/sys/src/portable.rs",
    "core/sys/src/signal.rs",
    "core/sys/src/unix.rs",
    "tests/fuzz/fuzz_targets/c_abi_sequence.rs",
];
/// Directories in which every file may use it (the FFI layer).
const FENCED_FOLDERS: &[&str] = &["ffi/src/", "ffi/tests/"];

fn unsafe_offences(path: &str, text: &str) -> Vec<String> {
    let mut out = Vec::new();
    if path == "tests/tidy.rs" {
        return out; // It names what it looks for.
    }
    let fenced = FENCES.iter().any(|f| path.ends_with(f))
        || FENCED_FOLDERS.iter().any(|f| path.starts_with(f));
    let lines: Vec<&str> = text.lines().collect();
    for (i, line) in lines.iter().enumerate() {
        let code = line.split("//").next().unwrap_or("");
        let uses = code.contains("unsafe {")
            || code.contains("unsafe impl")
            || (code.contains("unsafe fn") && !code.contains("extern"));
        if !uses {
            continue;
        }
        if !fenced {
            out.push(format!("{path}:{}: unsafe outside the fences", i + 1));
        } else if code.contains("unsafe {")
            && !lines[i.saturating_sub(8)..=i].iter().any(|l| l.contains("SAFETY:"))
        {
            out.push(format!("{path}:{}: unsafe without // SAFETY:", i + 1));
        }
    }
    out
}

/// The number of unsafe blocks per file. Adding or removing one requires an edit here, which makes
/// the change visible in review.
const UNSAFE_BLOCKS: &[(&str, usize)] = &[
    ("core/formats/src/format/json/simd.rs", 8),
    ("core/log/src/map.rs", 1),
    ("core/net/src/runtime_tests.rs", 2),
    ("core/sys/src/crash.rs", 2),
    ("core/sys/src/fork.rs", 4),
    ("core/sys/src/linux_fast.rs", 1),
    ("core/sys/src/macos.rs", 6),
    ("core/sys/src/portable.rs", 2),
    ("core/sys/src/signal.rs", 3),
    ("core/sys/src/unix.rs", 2),
    ("ffi/src/admin.rs", 4),
    ("ffi/src/boundary.rs", 7),
    ("ffi/src/broker.rs", 4),
    ("ffi/src/connection.rs", 5),
    ("ffi/src/consumer.rs", 14),
    ("ffi/src/driver.rs", 10),
    ("ffi/src/event_store.rs", 8),
    ("ffi/src/follower.rs", 3),
    ("ffi/src/functions.rs", 6),
    ("ffi/src/borrow.rs", 1),
    ("ffi/src/lists.rs", 6),
    ("ffi/src/credentials.rs", 1),
    ("ffi/src/c_strings.rs", 6),
    ("ffi/src/producer.rs", 7),
    ("ffi/src/share.rs", 5),
    ("ffi/src/worker_pool.rs", 3),
    ("ffi/src/stats.rs", 1),
    ("ffi/src/streams.rs", 13),
    ("ffi/src/transaction.rs", 2),
    ("tests/fuzz/fuzz_targets/c_abi_sequence.rs", 2),
];

fn unsafe_blocks(text: &str) -> usize {
    text.lines().map(|l| l.split("//").next().unwrap_or("").matches("unsafe {").count()).sum()
}

/// The tests that the SAFETY comments of a text name: `(tested: one, other)`. A block without any
/// is an offence of the file.
fn tests_named(path: &str, text: &str) -> Result<Vec<String>, Vec<String>> {
    let lines: Vec<&str> = text.lines().collect();
    let (mut names, mut bad) = (Vec::new(), Vec::new());
    for (i, line) in lines.iter().enumerate() {
        if !line.split("//").next().unwrap_or("").contains("unsafe {") {
            continue;
        }
        let comment: String = lines[i.saturating_sub(8)..=i]
            .iter()
            .filter_map(|l| l.trim_start().strip_prefix("//"))
            .fold(String::new(), |a, l| a + l);
        let named = comment
            .rsplit_once("(tested:")
            .and_then(|(_, rest)| rest.split_once(')'))
            .map(|(list, _)| list);
        match named {
            Some(list) => names.extend(list.split(',').map(|n| n.trim().to_owned())),
            None => bad
                .push(format!("{path}:{}: the SAFETY comment names no test: (tested: ...)", i + 1)),
        }
    }
    if bad.is_empty() { Ok(names) } else { Err(bad) }
}

/// The files that may read the system's time or randomness: the Env seam and the outermost layers.
const ENV_RIM: &[&str] = &[
    "core/base/src/env.rs",
    "core/base/src/lock.rs",       // waits until a time that the rim gave
    "core/quorum/src/",            // on the clock of tokio's runtime, which its simulation stops
    "core/tier/src/",              // the same
    "core/bucket/src/drain.rs",    // the same
    "core/bucket/src/progress.rs", // the same
    "core/net/src/",
    "core/bucket/src/folder.rs",
    "core/broker/src/",
    "core/client/src/",
    "core/streams/src/run/",
    "bench/programs/",
    "core/sinks/src/runner.rs",
    "core/session/src/sample.rs",
    "core/session/src/stored/",
    "core/pipelines/src/server/",
    "core/console/src/",
    "core/commands/src/",
    "core/postgres/src/",
    "ffi/src/",
    "python/src/",
    "examples/",
];

fn env_offences(path: &str, text: &str) -> Vec<String> {
    if ENV_RIM.iter().any(|r| path.starts_with(r))
        || path.contains("/tests/")
        || path.starts_with("tests/")
    {
        return Vec::new();
    }
    let code = text.split("#[cfg(test)]").next().unwrap_or("");
    code.lines()
        .enumerate()
        .filter(|(_, l)| {
            let l = l.split("//").next().unwrap_or("");
            ["SystemTime::now", "Instant::now", "getrandom::", "thread_rng", "rand::random"]
                .iter()
                .any(|w| l.contains(w))
        })
        .map(|(i, _)| format!("{path}:{}: time or randomness outside the Env seam", i + 1))
        .collect()
}

/// Signs of a call to the operating system, or of code for only one system.
const SYSTEM_WORDS: &[&str] = &[
    "rustix",
    "libc::",
    "os::unix",
    "os::linux",
    "os::macos",
    "os::darwin",
    "os::fd",
    "os::{",
    "target_os",
    "cfg(unix",
    "\"/proc",
    "\"proc/",
    "\"/sys",
    "\"sys/",
];

/// Only `core/sys` and tests may use them. `RawFd` is an integer in released signatures.
fn system_offences(path: &str, text: &str) -> Vec<String> {
    let is_test = path.contains("/tests/") || path.ends_with("tests.rs");
    if is_test || path.starts_with("core/sys/") || !path.contains("/src/") {
        return Vec::new();
    }
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let offence = |(i, line): (usize, &str)| {
        let line = line.split("//").next().unwrap_or_default().replace("os::fd::RawFd", "");
        // A word must end there: "/process" may be a route.
        let ends = |at: usize| !line[at..].starts_with(char::is_alphabetic);
        let is_used = |word: &&&str| {
            line.match_indices(**word)
                .any(|(at, w)| !w.ends_with(char::is_alphabetic) || ends(at + w.len()))
        };
        let word = SYSTEM_WORDS.iter().find(is_used)?;
        Some(format!("{path}:{}: {word} belongs in core/sys", i + 1))
    };
    code.lines().enumerate().filter_map(offence).collect()
}

/// The crates of SQL, which name each type by the crate that owns it.
const SQL_CRATES: [&str; 5] = ["console", "datafusion", "pipelines", "query", "session"];

/// Only `sql` and `expr` tokenize SQL, and the SQL crates take only the runtime from `streams`.
fn import_offences(path: &str, text: &str) -> Vec<String> {
    let is_in = |name: &&str| path.starts_with(&format!("core/{name}/src/"));
    let offence = |(i, line): (usize, &str)| {
        let why = if line.contains("sqlparser::tokenizer") && !["sql", "expr"].iter().any(is_in) {
            "only core/sql and core/expr tokenize SQL"
        } else if line.replace("wellhead_streams::run", "").contains("wellhead_streams::")
            && SQL_CRATES.iter().any(is_in)
        {
            "import the name from the crate that defines it"
        } else {
            return None;
        };
        Some(format!("{path}:{}: {why}", i + 1))
    };
    text.lines().enumerate().filter_map(offence).collect()
}

const LINES_MAX: usize = 1_000;

fn length_offences(path: &str, text: &str) -> Vec<String> {
    let generated =
        text.lines().take(5).any(|l| l.contains("generated") || l.contains("Generated"));
    let lines = text.lines().count();
    if lines > LINES_MAX && !generated {
        vec![format!("{path}: {lines} lines; redraw the room (the aim is below 800)")]
    } else {
        Vec::new()
    }
}

fn todo_offences(path: &str, text: &str) -> Vec<String> {
    if path.ends_with("tests/tidy.rs") {
        return Vec::new();
    }
    text.lines()
        .enumerate()
        .filter(|(_, l)| {
            l.contains("todo!(") || l.contains("unimplemented!(") || l.contains("dbg!(")
        })
        .map(|(i, _)| format!("{path}:{}: a stub", i + 1))
        .collect()
}

fn header_offences(path: &str, text: &str) -> Vec<String> {
    if text.starts_with("//!") || text.starts_with("// @generated") || text.starts_with("//") {
        Vec::new()
    } else {
        vec![format!("{path}: no module header")]
    }
}

fn check(rule: impl Fn(&str, &str) -> Vec<String>, folders: &[&str]) {
    let root = root();
    let mut bad = Vec::new();
    let mut seen = 0;
    for folder in folders {
        for (path, text) in files(&root.join(folder), &[".rs"]) {
            seen += 1;
            let rel = path
                .strip_prefix(&root)
                .expect("found below the root")
                .to_string_lossy()
                .into_owned();
            bad.extend(rule(&rel, &text));
        }
    }
    assert!(seen > 10, "only {seen} files were looked at: the test looks in the wrong place");
    assert!(bad.is_empty(), "\n{}", bad.join("\n"));
}

const ALL: &[&str] = &["core", "ffi", "python", "tests", "examples", "bench"];

#[test]
fn crate_dependencies_follow_the_layers() {
    let root = root();
    let table: BTreeMap<_, _> = ARROWS.iter().copied().collect();
    let mut bad = Vec::new();
    for (room, allowed) in &table {
        let manifest = fs::read_to_string(root.join(room).join("Cargo.toml"))
            .unwrap_or_else(|e| panic!("{room}: {e}"));
        bad.extend(bad_arrows(room, &manifest, allowed));
    }
    for e in fs::read_dir(root.join("core")).expect("core/ is there").flatten() {
        if e.path().join("Cargo.toml").exists() {
            let room = format!("core/{}", e.file_name().to_string_lossy());
            assert!(
                table.contains_key(room.as_str()),
                "{room} has no row in ARROWS and in docs/ARCHITECTURE.md"
            );
        }
    }
    assert!(bad.is_empty(), "\n{}", bad.join("\n"));
}

#[test]
fn the_broker_keeps_its_layers() {
    check(layer_offences, &["core/broker/src"]);
}

#[test]
fn unsafe_stays_in_its_fences() {
    check(unsafe_offences, ALL);
}

#[test]
fn unsafe_blocks_are_counted_and_each_has_its_test() {
    let root = root();
    let bar: BTreeMap<_, _> = UNSAFE_BLOCKS.iter().copied().collect();
    let rust: Vec<_> = ALL.iter().flat_map(|f| files(&root.join(f), &[".rs"])).collect();
    let mut bad = Vec::new();
    for (path, text) in &rust {
        let rel =
            path.strip_prefix(&root).expect("found below the root").to_string_lossy().into_owned();
        if rel == "tests/tidy.rs" {
            continue; // It names what it looks for.
        }
        let (count, allowed) = (unsafe_blocks(text), bar.get(rel.as_str()).copied().unwrap_or(0));
        if count != allowed {
            bad.push(format!("{rel}: {count} blocks of unsafe, and UNSAFE_BLOCKS says {allowed}"));
        }
        match tests_named(&rel, text) {
            Ok(names) => bad.extend(
                names
                    .into_iter()
                    .filter(|n| !test_exists(&root, &rust, n))
                    .map(|n| format!("{rel}: there is no test {n}")),
            ),
            Err(why) => bad.extend(why),
        }
    }
    assert!(bad.is_empty(), "\n{}", bad.join("\n"));
}

/// A function of ours that is a test, or a C program among the tests.
fn test_exists(root: &Path, rust: &[(PathBuf, String)], name: &str) -> bool {
    if Path::new(name).extension().is_some_and(|e| e == "c") {
        return root.join("ffi/tests/c").join(name).exists();
    }
    rust.iter().any(|(_, text)| {
        text.contains(&format!("#[test]\nfn {name}("))
            || text.contains(&format!("#[test]\n    fn {name}("))
    })
}

#[test]
fn time_and_randomness_come_through_the_env() {
    check(env_offences, ALL);
}

#[test]
fn system_calls_stay_in_sys() {
    check(system_offences, &["core", "ffi", "python"]);
}

#[test]
fn names_come_from_their_owners() {
    check(import_offences, &["core", "ffi", "python"]);
}

#[test]
fn files_stay_readable() {
    check(length_offences, ALL);
}

#[test]
fn nothing_is_a_stub() {
    check(todo_offences, ALL);
}

#[test]
fn modules_have_headers() {
    check(header_offences, &["core", "ffi/src", "python/src", "examples", "bench"]);
}

#[test]
fn every_dependency_says_why() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("the root manifest");
    let section = manifest
        .split("[workspace.dependencies]")
        .nth(1)
        .and_then(|s| s.split("\n[workspace.lints").next())
        .expect("the section is there");
    let bad: Vec<_> = section
        .lines()
        .filter(|l| {
            l.contains('=')
                && !l.starts_with('#')
                && !l.starts_with("wellhead")
                && !l.contains(" # ")
        })
        .collect();
    assert!(bad.is_empty(), "no sentence says why: {bad:?}");
}

/// The crates that may enable the simulated disk and the deliberate bugs, which must not reach
/// users' builds. (tests/fuzz is a separate workspace.)
const TEST_FEATURES: &[(&str, &[&str])] = &[
    (
        "\"bugs\"",
        &["tests/sim/Cargo.toml", "tests/quorum/Cargo.toml", "tests/cluster-sim/Cargo.toml"],
    ),
    (
        "\"sim\"",
        &[
            "tests/sim/Cargo.toml",
            "tests/quorum/Cargo.toml",
            "tests/cluster-sim/Cargo.toml",
            "tests/fuzz/Cargo.toml",
        ],
    ),
];

fn feature_offences(path: &str, manifest: &str) -> Vec<String> {
    let mut out = Vec::new();
    for (feature, allowed) in TEST_FEATURES {
        let asks = manifest.lines().any(|l| l.contains("features") && l.contains(feature));
        if asks && !allowed.contains(&path) {
            out.push(format!("{path}: asks for the feature {feature}"));
        }
    }
    let defaults = manifest
        .split("default-members")
        .nth(1)
        .filter(|_| path == "Cargo.toml")
        .unwrap_or_default();
    for simulation in ["tests/sim", "tests/quorum", "tests/cluster-sim"] {
        if defaults.contains(simulation) {
            out.push(format!("Cargo.toml: {simulation} is a default member"));
        }
    }
    out
}

#[test]
fn test_features_reach_no_other_build() {
    let root = root();
    let mut bad = Vec::new();
    let mut seen = 0;
    for (path, text) in files(&root, &["Cargo.toml"]) {
        seen += 1;
        bad.extend(feature_offences(
            &path.strip_prefix(&root).expect("found below the root").to_string_lossy(),
            &text,
        ));
    }
    assert!(seen > 10, "only {seen} manifests were looked at");
    assert!(bad.is_empty(), "\n{}", bad.join("\n"));
}

#[test]
fn rules_can_fail() {
    let imports = "use sqlparser::tokenizer::Token;\nuse wellhead_streams::Chunk;\n\
                   use wellhead_streams::run::App;";
    assert_eq!(import_offences("core/session/src/lib.rs", imports).len(), 2);
    assert_eq!(import_offences("core/sql/src/lib.rs", imports).len(), 0);
    assert_eq!(
        feature_offences(
            "core/cli/Cargo.toml",
            "wellhead-base = { workspace = true, features = [\"bugs\"] }"
        )
        .len(),
        1
    );
    assert_eq!(feature_offences("Cargo.toml", "default-members = [\n \"tests/sim\"]").len(), 1);
    assert_eq!(
        bad_arrows("core/base", "[dependencies]\nwellhead-log.workspace = true\n", &[]).len(),
        1
    );
    assert!(
        bad_arrows("core/base", "[dev-dependencies]\nwellhead-log.workspace = true\n", &[])
            .is_empty()
    );

    let layers = |file: &str, text| layer_offences(&format!("core/broker/src/{file}"), text).len();
    assert_eq!(layers("authentication/mod.rs", "use crate::api::Body;\nuse crate::node::Node;"), 1);
    assert_eq!(layers("security/mod.rs", "use crate::node::Node;\nuse crate::Node;"), 2);
    assert_eq!(layers("coordinator/runtime/mod.rs", "use super::group::GroupCoordinator;"), 1);
    assert_eq!(layers("cluster/roles.rs", "use super::{\n    Cluster, commands,\n};"), 1);
    assert_eq!(layers("partition/mod.rs", "use replica::LeaderHint;"), 1);
    assert_eq!(layers("new.rs", ""), 1);

    assert_eq!(unsafe_offences("core/log/src/x.rs", "fn a() { unsafe { b() } }").len(), 1);
    assert_eq!(unsafe_offences("core/log/src/map.rs", "fn a() { unsafe { b() } }").len(), 1);
    assert!(
        unsafe_offences("core/log/src/map.rs", "// SAFETY: fine\nfn a() { unsafe { b() } }")
            .is_empty()
    );
    assert_eq!(unsafe_blocks("// unsafe { }\nfn a() { unsafe { b() } }"), 1);
    assert!(tests_named("x.rs", "// SAFETY: fine\nunsafe { b() }").is_err());
    assert_eq!(
        tests_named("x.rs", "// SAFETY: fine (tested:\n// a, b.c)\nunsafe { b() }").unwrap(),
        ["a", "b.c"]
    );
    assert!(
        !test_exists(&root(), &[], "no-such-program.c") && test_exists(&root(), &[], "table.c")
    );

    assert_eq!(env_offences("core/log/src/x.rs", "let t = Instant::now();").len(), 1);
    let system = |text| system_offences("core/log/src/x.rs", text).len();
    assert_eq!(system("use rustix::fs;\nuse std::os::unix::fs;\nread(\"/proc/self/stat\");"), 3);
    assert_eq!(system("use std::os::fd::RawFd; // not libc::c_int\nget(\"/processes\");"), 0);
    assert_eq!(length_offences("x.rs", &"\n".repeat(LINES_MAX + 1)).len(), 1);
    assert_eq!(todo_offences("x.rs", concat!("todo", "!()")).len(), 1);
    assert_eq!(header_offences("x.rs", "fn a() {}").len(), 1);
}
