//! Commands that authenticate as the owner of a data directory.

use crate::common::{BIN, Server, serving};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{io, thread};

/// Runs `wellhead user list`. The error is its standard error.
fn list_users(data: &Path, address: &str, timeout: &str) -> Result<(), String> {
    let args = ["user", "list", "-b", address, "--timeout", timeout, "--data"];
    let output = Command::new(BIN).args(args).arg(data).output().expect("the command runs");
    output.status.success().then_some(()).ok_or(String::from_utf8_lossy(&output.stderr).into())
}

/// Starts a proxy that delays each new connection, and returns its address.
fn slow_proxy(target: String, delay: Duration) -> io::Result<String> {
    fn forward(mut from: &TcpStream, mut to: &TcpStream) {
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Write);
    }
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?.to_string();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&target) else { return };
            thread::spawn(move || {
                thread::sleep(delay);
                thread::scope(|scope| {
                    scope.spawn(|| forward(&client, &server));
                    forward(&server, &client);
                });
            });
        }
    });
    Ok(address)
}

#[test]
fn a_slow_login_is_not_a_protocol_mismatch() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&mut serving(dir.path(), &["--tls", "--sasl"]));
    // Longer than the command retries a rejected protocol.
    let proxy = slow_proxy(server.address.clone(), Duration::from_millis(2_200)).unwrap();
    list_users(dir.path(), &proxy, "120").unwrap();

    let error = list_users(dir.path(), &proxy, "1").unwrap_err();
    assert!(error.contains("--timeout") && !error.contains("another node"), "{error}");
}

#[test]
fn another_nodes_directory_fails_with_the_authentication_error() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let servers = dirs.each_ref().map(|dir| Server::start(&mut serving(dir.path(), &["--sasl"])));
    let error = list_users(dirs[0].path(), &servers[1].address, "120").unwrap_err();
    assert!(error.contains("Authentication failed") && error.contains("another node"), "{error}");
}

#[test]
fn overridden_credentials_get_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&mut serving(dir.path(), &["--sasl"]));
    let warnings = |properties: &[&str]| {
        let args = ["user", "list", "-b", &server.address, "--data"];
        let output =
            Command::new(BIN).args(args).arg(dir.path()).args(properties).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let warning = warnings(&["-X", "sasl.username=ann", "-X", "sasl.password=ann-secret"]);
    assert!(warning.contains("overrides the credentials"), "{warning}");
    assert!(!warning.contains("ann-secret"), "{warning}");
    assert!(!warnings(&["-X", "client.id=tool"]).contains("overrides"));
}

#[test]
fn the_owner_finds_the_listener_that_authenticates() {
    let dir = tempfile::tempdir().unwrap();
    let listeners = "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0";
    let mut serve = Command::new(BIN);
    let _server =
        Server::start(serve.args(["serve", "--listen", listeners, "--data"]).arg(dir.path()));
    let mut grant = Command::new(BIN);
    grant.args(["acl", "grant", "ann", "read", "orders", "--data"]).arg(dir.path());
    let output = grant.env_remove("WELLHEAD_BOOTSTRAP").output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
