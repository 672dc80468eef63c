//! Makes the released command smaller: names of functions, which only a debugger would read, are
//! left out, and functions that came out the same are there once. Cargo's own `strip` does the
//! first, but not in a package whose optimization differs from the profile's.

use std::io::Write;
use std::process::{Command, Stdio};

const FOLD: &str = "-Wl,--icf=all";
/// Lays functions that are alike side by side, where a zip finds them: 6 % of the wheel.
const ORDER: &str = "-Wl,--bp-compression-sort=both";

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let is = |name: &str, value: &str| std::env::var(name).is_ok_and(|v| v == value);
    if is("PROFILE", "release") && is("CARGO_CFG_TARGET_OS", "linux") {
        println!("cargo:rustc-link-arg-bins=-Wl,--strip-all");
        // The Python module is linked in a package of its own, which hears of both by this.
        if links_with(FOLD).is_some() {
            println!("cargo:rustc-link-arg-bins={FOLD}");
            println!("cargo:fold={FOLD}");
        }
        if links_with(ORDER).is_some() {
            println!("cargo:order={ORDER}");
        }
    }
}

/// Whether the linker knows the option: rustc's own on most machines does, GNU's does not.
fn links_with(option: &str) -> Option<()> {
    let var = |name: &str| std::env::var(name).ok();
    let mut rustc = Command::new(var("RUSTC")?);
    rustc.args(["-", "--crate-name", "probe", "--target", &var("TARGET")?]);
    rustc.args(["-C", &format!("link-arg={option}"), "--out-dir", &var("OUT_DIR")?]);
    if let Some(linker) = var("RUSTC_LINKER") {
        rustc.args(["-C", &format!("linker={linker}")]);
    }
    rustc.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut tried = rustc.spawn().ok()?;
    tried.stdin.take()?.write_all(b"fn main() {}").ok()?;
    tried.wait().ok()?.success().then_some(())
}
