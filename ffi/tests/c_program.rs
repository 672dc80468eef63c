//! Builds and runs the C programs in ffi/tests/c against the committed header and the shared
//! library: round trips (abi.c), invalid handles and arguments (table.c), concurrency (threads.c),
//! streams (streams.c), transactions (transactions.c), share and KIP-848 groups (groups.c), the
//! event store (event_store.c) and convenience functions (plain.c).
//!
//! They use AddressSanitizer if the C compiler has it. `make soak-border` also instruments the
//! library and passes it in WELLHEAD_ASAN_LIB. Without a C compiler, the tests are reported as
//! skipped.

#[path = "../../tests/kit/artifact.rs"]
mod artifact;

use std::collections::BTreeSet;
use std::env::consts::DLL_SUFFIX;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// What `rustc --print native-static-libs` names on Linux, for the instrumented library.
const SYSTEM_LIBRARIES: &[&str] = &["-lgcc_s", "-lutil", "-lrt", "-lpthread", "-lm", "-ldl", "-lc"];
/// More than ten times the longest expected run.
const TIMEOUT: Duration = Duration::from_secs(300);

fn here() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The library built with AddressSanitizer, when `make soak-border` made one.
fn sanitized_library() -> Option<PathBuf> {
    std::env::var_os("WELLHEAD_ASAN_LIB").map(PathBuf::from)
}

/// The linker's arguments for the library. The shared one is linked into `folder` under its soname:
/// the unoptimized static one takes many seconds to link. tests/packages links statically.
fn library(folder: &Path) -> Vec<PathBuf> {
    if let Some(lib) = sanitized_library() {
        return [lib].into_iter().chain(SYSTEM_LIBRARIES.iter().map(PathBuf::from)).collect();
    }
    static SHARED: LazyLock<PathBuf> = LazyLock::new(|| {
        let name = format!("libwellhead_c{DLL_SUFFIX}");
        artifact::artifact("WELLHEAD_C_LIBRARY", &name, &["--test", "c_program"])
    });
    let link = folder.join(format!("libwellhead{DLL_SUFFIX}"));
    std::os::unix::fs::symlink(&*SHARED, &link).unwrap();
    vec![link, format!("-Wl,-rpath,{}", folder.display()).into()]
}

/// Prints the reason, and adds it to the list of skipped tests that `make test` shows.
fn skip(why: &str) {
    println!("skipped: {why}");
    let list = here().join("../build");
    if list.is_dir() {
        use std::io::Write;
        let _ = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(list.join("skipped"))
            .map(|mut f| writeln!(f, "the C ABI from C: {why}"));
    }
}

/// One program of ffi/tests/c, built.
struct Program {
    exe: PathBuf,
    tmp: tempfile::TempDir,
    asan: bool,
}

impl Program {
    /// Returns `None`, and reports a skip, if there is no C compiler.
    fn build(name: &str) -> Option<Program> {
        let tmp = tempfile::tempdir().unwrap();
        let cc = std::env::var("CC").unwrap_or_else(|_| "cc".into());
        if Command::new(&cc).arg("--version").output().is_err() {
            skip("there is no C compiler");
            return None;
        }
        let probe = tmp.path().join("probe.c");
        std::fs::write(&probe, "int main(void) { return 0; }\n").unwrap();
        let sanitizer = ["-fsanitize=address", "-fno-omit-frame-pointer"];
        let asan = Command::new(&cc)
            .args(sanitizer)
            .arg(&probe)
            .arg("-o")
            .arg(tmp.path().join("probe"))
            .output()
            .is_ok_and(|o| o.status.success());
        let exe = tmp.path().join(name);
        let mut build = Command::new(&cc);
        build.args(["-std=gnu23", "-Wall", "-Wextra", "-Werror", "-g"]);
        if asan {
            build.args(sanitizer);
        } else {
            assert!(
                sanitized_library().is_none(),
                "make soak-border needs a C compiler with AddressSanitizer"
            );
            skip("the C compiler has no AddressSanitizer: run without it");
        }
        build
            .arg("-I")
            .arg(here().join("include"))
            .arg(here().join("tests/c").join(name))
            .args(library(tmp.path()));
        let built = build.args(["-pthread", "-o"]).arg(&exe).output().unwrap();
        assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
        Some(Program { exe, tmp, asan })
    }

    /// Runs it to its end on a data directory of its own. One that hangs is ended, and fails.
    fn run(&self, args: &[&str]) -> Output {
        let mut child = Command::new(&self.exe)
            .arg(self.tmp.path().join("data"))
            .args(args)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let (out, err) = (child.stdout.take().unwrap(), child.stderr.take().unwrap());
        let read = |mut from: Box<dyn std::io::Read + Send>| {
            std::thread::spawn(move || {
                let mut all = Vec::new();
                let _ = from.read_to_end(&mut all);
                all
            })
        };
        let (out, err) = (read(Box::new(out)), read(Box::new(err)));
        let end = Instant::now() + TIMEOUT;
        let mut hangs = false;
        let status = loop {
            if let Some(status) = child.try_wait().unwrap() {
                break status;
            }
            if Instant::now() > end && !hangs {
                hangs = true;
                child.kill().unwrap();
            }
            std::thread::sleep(Duration::from_millis(10));
        };
        let done = Output { status, stdout: out.join().unwrap(), stderr: err.join().unwrap() };
        assert!(
            !hangs,
            "it hangs:\n{}\n{}",
            String::from_utf8_lossy(&done.stdout),
            String::from_utf8_lossy(&done.stderr)
        );
        done
    }

    fn holds(&self, args: &[&str]) -> String {
        let ran = self.run(args);
        let (out, err) =
            (String::from_utf8_lossy(&ran.stdout), String::from_utf8_lossy(&ran.stderr));
        assert!(
            ran.status.success() && out.ends_with("the C ABI holds\n"),
            "{}\n{out}\n{err}",
            ran.status
        );
        out.into_owned()
    }
}

/// WELLHEAD_SEED, or a fixed one; the programs print it.
fn seed() -> String {
    wellhead_base::testing::seed(20_261_226).to_string()
}

#[test]
fn the_abi_holds_in_c() {
    let Some(program) = Program::build("abi.c") else { return };
    program.holds(&[]);
}

#[test]
fn the_sanitizer_detects_use_after_free() {
    let Some(program) = Program::build("abi.c") else { return };
    let kinds = [("program", program.asan), ("library", sanitized_library().is_some())];
    for (kind, _) in kinds.iter().filter(|k| k.1) {
        let ran = program.run(&[kind]);
        let output = String::from_utf8_lossy(&ran.stderr);
        assert!(
            !ran.status.success() && output.contains("heap-use-after-free"),
            "{kind}: {}\n{output}",
            ran.status
        );
    }
}

#[test]
fn close_is_safe_during_concurrent_calls() {
    let Some(program) = Program::build("threads.c") else { return };
    program.holds(&[&seed()]);
}

#[test]
fn streams_applications_and_callbacks() {
    let Some(program) = Program::build("streams.c") else { return };
    program.holds(&[]);
}

#[test]
fn convenience_functions_and_macros() {
    let Some(program) = Program::build("plain.c") else { return };
    program.holds(&[]);
}

#[test]
fn transactions() {
    let Some(program) = Program::build("transactions.c") else { return };
    program.holds(&[]);
}

#[test]
fn share_and_consumer_groups() {
    let Some(program) = Program::build("groups.c") else { return };
    program.holds(&[]);
}

#[test]
fn event_store() {
    let Some(program) = Program::build("event_store.c") else { return };
    program.holds(&[]);
}

#[test]
fn prepared_statements() {
    let Some(program) = Program::build("sql.c") else { return };
    program.holds(&[]);
}

#[test]
fn the_header_is_cpp_too() {
    let cpp = std::env::var("CXX").unwrap_or_else(|_| "c++".into());
    if Command::new(&cpp).arg("--version").output().is_err() {
        return skip("there is no C++ compiler");
    }
    let tmp = tempfile::tempdir().unwrap();
    let file = tmp.path().join("header.cpp");
    let text = "#include <wellhead.h>\nwh_send s = WH_SEND_INIT;\nwh_partition p = \
                WH_PARTITION_INIT;\nint f(uint64_t b) { wh_property q[] = {WH_PROPERTY(\"a\", \
                \"b\")}; return wh_broker_open(WH_TEXT(\"d\"), q, 1, &b, nullptr); }\n";
    std::fs::write(&file, text).unwrap();
    let mut check = Command::new(cpp);
    check
        .args(["-std=c++23", "-Wall", "-Wextra", "-Werror", "-fsyntax-only", "-I"])
        .arg(here().join("include"))
        .arg(&file);
    let done = check.output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

/// The functions of the header, with whether one has a pointer parameter beside its error.
fn functions() -> Vec<(String, bool)> {
    let header = std::fs::read_to_string(here().join("include/wellhead.h")).unwrap();
    let header = header.split("/* --- Convenience macros --- */").next().unwrap_or_default();
    let code =
        header.lines().filter(|l| !l.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n");
    let mut out = Vec::new();
    for part in code.split(';') {
        let Some((before, parameters)) = part.split_once('(') else { continue };
        let name = before.rsplit(|c: char| !(c.is_alphanumeric() || c == '_')).next().unwrap_or("");
        if name.starts_with("wh_") {
            out.push((
                name.to_owned(),
                parameters.replace("struct wh_error *err", "").contains('*'),
            ));
        }
    }
    out
}

/// A function that is new in the header, and has no row in rows.inc or no bad argument in table.c,
/// fails here.
#[test]
fn every_function_refuses_every_bad_handle_and_argument() {
    let Some(program) = Program::build("table.c") else { return };
    let out = program.holds(&[&seed()]);
    let output = |what: &str| {
        out.lines().filter_map(|l| l.strip_prefix(what)).map(str::to_owned).collect::<BTreeSet<_>>()
    };
    let (rows, arguments) = (output("row "), output("argument "));
    let functions = functions();
    assert!(functions.len() > 30, "the header was not read: {functions:?}");
    // They cannot fail.
    let free = ["wh_version", "wh_commit", "wh_error_name", "wh_error_text"];
    let missing: Vec<_> = functions
        .iter()
        .filter(|(f, _)| !free.contains(&f.as_str()) && !rows.contains(f))
        .collect();
    assert!(missing.is_empty(), "no row in tests/c/rows.inc: {missing:?}");
    let missing: Vec<_> =
        functions.iter().filter(|(f, pointers)| *pointers && !arguments.contains(f)).collect();
    assert!(missing.is_empty(), "no bad argument in tests/c/table.c: {missing:?}");
}
