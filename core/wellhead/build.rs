//! Finds the git commit of this build, for `wellhead::COMMIT`. It runs in the facade, so that a new
//! commit does not rebuild the crates below it.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-env-changed=WELLHEAD_COMMIT");
    let commit = std::env::var("WELLHEAD_COMMIT").ok().or_else(of_package).or_else(of_checkout);
    let short: String = commit.as_deref().unwrap_or("unknown").chars().take(12).collect();
    println!("cargo:rustc-env=WELLHEAD_BUILD_COMMIT={short}");
}

/// `cargo package` records the commit in the crate.
fn of_package() -> Option<String> {
    let info = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(info.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned())
}

fn of_checkout() -> Option<String> {
    // Sources that were unpacked inside another repository do not take its commit.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    for name in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo:rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
