//! Linker options of the released command. The libraries of the same profile do not get them.
//!
//! Cargo's `strip` has no effect on a package with its own `opt-level`, so the linker strips.

use std::env::var;
use std::process::Command;

/// The first glibc that loads packed relocations (`DT_RELR`).
const RELR_GLIBC_MINOR: u32 = 36;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let is = |name: &str, value: &str| var(name).is_ok_and(|v| v == value);
    if is("PROFILE", "release") && is("CARGO_CFG_TARGET_OS", "linux") {
        // Only a debugger reads the symbol table.
        println!("cargo:rustc-link-arg-bins=-Wl,--strip-all");
        // The plain relocation table has over 5 MB, which every start reads and keeps mapped.
        let is_native_glibc = var("HOST") == var("TARGET") && is("CARGO_CFG_TARGET_ENV", "gnu");
        if is_native_glibc && glibc_minor() >= Some(RELR_GLIBC_MINOR) {
            println!("cargo:rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
        }
    }
}

fn glibc_minor() -> Option<u32> {
    let version = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?.stdout;
    String::from_utf8(version).ok()?.trim().split('.').nth(1)?.parse().ok()
}
