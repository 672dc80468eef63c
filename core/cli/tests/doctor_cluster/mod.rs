//! The checks of `wellhead doctor -b` against a running broker.

use crate::common::{BIN, Server, serving};
use serde_json::Value;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

/// The level and observation of each finding about `subject`.
fn findings(dir: &Path, bootstrap: &str, subject: &str) -> Vec<(String, String)> {
    let args = ["doctor", "--json", "-b", bootstrap];
    let output = Command::new(BIN).args(args).current_dir(dir).output().expect("the command runs");
    let all: Vec<Value> = serde_json::from_slice(&output.stdout).expect("a JSON array");
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    let about_subject = all.iter().filter(|finding| finding["about"] == subject);
    about_subject.map(|finding| (text(&finding["level"]), text(&finding["seen"]))).collect()
}

#[test]
fn an_unresponsive_address_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&mut serving(&dir.path().join("data"), &[]));
    assert_eq!(findings(dir.path(), &server.address, "cluster id"), []);

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = listener.local_addr().unwrap();
    let found = findings(dir.path(), &format!("{},{silent}", server.address), "cluster id");
    let expected = format!("{silent} was not checked");
    assert!(
        found.iter().any(|(level, seen)| level == "warning" && seen.starts_with(&expected)),
        "{found:?}"
    );
}

#[test]
fn an_unreadable_durability_class_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let server = Server::start(&mut serving(&dir.path().join("data"), &["-c", authorizer]));
    let found = findings(dir.path(), &server.address, "durability");
    assert!(
        matches!(&found[..], [(level, seen)] if level == "warning" && seen.contains("not checked")),
        "{found:?}"
    );
}

#[test]
fn a_trailing_comma_is_not_a_remote_address() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&mut serving(&dir.path().join("data"), &[]));
    let found = findings(dir.path(), &format!("{},", server.address), "advertised address");
    assert!(matches!(&found[..], [(level, _)] if level == "ok"), "{found:?}");
}

#[test]
fn durability_is_checked_under_another_name_of_the_host() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&mut serving(&dir.path().join("data"), &[]));
    let found =
        findings(dir.path(), &server.address.replace("127.0.0.1", "localhost"), "durability");
    assert!(matches!(&found[..], [(level, _)] if level == "ok"), "{found:?}");
}
