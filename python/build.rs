//! Functions that came out the same are in the module once, and those that are alike side by side,
//! where the linker can do that: see core/cli/build.rs, which has tried it.

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    for told in ["DEP_WELLHEAD_CLI_FOLD", "DEP_WELLHEAD_CLI_ORDER"] {
        if let Ok(option) = std::env::var(told) {
            println!("cargo:rustc-link-arg-cdylib={option}");
        }
    }
}
