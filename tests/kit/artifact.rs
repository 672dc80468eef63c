//! Finds what Cargo has built beside a test. The layout of its build folder is private to Cargo.

use std::path::PathBuf;
use std::process::Command;

/// The file in the environment `variable`, which `make` sets. Without it, Cargo builds `targets`,
/// and reports the file whose name is `name`.
///
/// `targets` should include the calling test: its dependencies then have the features of `cargo
/// test --workspace`, so that nothing is compiled twice.
pub fn artifact(variable: &str, name: &str, targets: &[&str]) -> PathBuf {
    if let Some(path) = std::env::var_os(variable) {
        return path.into();
    }

    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--locked", "--workspace", "--message-format=json"]).args(targets);
    let built = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).output().expect("Cargo starts");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));

    let messages = serde_json::Deserializer::from_slice(&built.stdout).into_iter();
    messages
        .map(|message| message.expect("Cargo prints JSON"))
        .filter_map(|message: serde_json::Value| message["filenames"].as_array().cloned())
        .flatten()
        .filter_map(|file| file.as_str().map(PathBuf::from))
        .find(|path| path.ends_with(name))
        .unwrap_or_else(|| panic!("Cargo has not built {name}"))
}
