//! Server logs: JSON lines on request, and never a secret.

mod common;

use common::{BIN, Server, serving};
use std::fs::File;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

const SECRET: &str = "hunter2-never-in-a-log";

/// Serves with everything logged into a file.
fn logged(dir: &Path, args: &[&str]) -> Server {
    let log = File::create(dir.join("log")).expect("a file");
    let server = Server::start(
        serving(&dir.join("data"), args).env("WELLHEAD_LOG", "trace").stderr(Stdio::from(log)),
    );
    assert!(
        server.ready_line.contains("listens on") && !server.ready_line.contains(SECRET),
        "{}",
        server.ready_line
    );
    server
}
fn log(dir: &Path) -> String {
    std::fs::read_to_string(dir.join("log")).expect("the log")
}

#[test]
fn json_logs_have_structured_fields() {
    let dir = tempfile::tempdir().expect("a directory");
    let server =
        logged(dir.path(), &["--log-format", "json", "-c", "controlled.shutdown.enable=true"]);
    // A peer that speaks no Kafka is named in the log.
    let mut peer = TcpStream::connect(&server.address).expect("it listens");
    std::io::Write::write_all(&mut peer, b"GET / HTTP/1.0\r\n\r\n").expect("it is sent");
    let me = peer.local_addr().expect("an address").to_string();
    let mut rest = Vec::new();
    let _ = std::io::Read::read_to_end(&mut peer, &mut rest);
    drop(server);
    let text = log(dir.path());
    let lines: Vec<serde_json::Value> = text
        .lines()
        .map(|l| serde_json::from_str(l).unwrap_or_else(|e| panic!("{e}: {l}")))
        .collect();
    assert!(
        !lines.is_empty()
            && lines.iter().all(|l| l["timestamp"].is_string()
                && l["level"].is_string()
                && l["target"].is_string()),
        "{text}"
    );
    let closed = lines
        .iter()
        .find(|l| l["fields"]["peer"] == me.as_str())
        .unwrap_or_else(|| panic!("no log line mentions {me}:\n{text}"));
    assert_eq!(closed["level"], "WARN", "{closed}");
    assert!(
        closed["fields"]["message"].as_str().is_some_and(|m| m.contains("connection closed")),
        "{closed}"
    );
    let ignored = lines.iter().find(|l| {
        l["fields"]["message"].as_str().is_some_and(|m| m.contains("controlled.shutdown.enable"))
    });
    assert_eq!(ignored.map(|l| &l["level"]), Some(&"WARN".into()), "{text}");
}

/// Where a secret can be given: it is in no line of any level, and in no message of the command.
#[test]
fn secrets_are_never_logged() {
    let dir = tempfile::tempdir().expect("a directory");
    let refused = |args: &[&str]| {
        let o = Command::new(BIN)
            .args(args)
            .env("WELLHEAD_LOG", "trace")
            .stdin(Stdio::null())
            .output()
            .expect("it ends");
        let output =
            format!("{}{}", String::from_utf8_lossy(&o.stdout), String::from_utf8_lossy(&o.stderr));
        assert!(!output.contains(SECRET), "{args:?}: {output}");
        (o.status.code(), output)
    };

    // Those of a server: on its command line and in its file.
    let names = [
        "ssl.keystore.password",
        "ssl.key.password",
        "ssl.truststore.password",
        "sasl.jaas.config",
        "listener.name.x.scram-sha-256.sasl.jaas.config",
    ];
    let pairs: Vec<String> = names.iter().map(|name| format!("{name}={SECRET}")).collect();
    let file = dir.path().join("server.properties");
    std::fs::write(&file, pairs.join("\n")).expect("a file");
    let file = file.to_str().expect("text");
    for args in
        [pairs.iter().flat_map(|p| ["-c", p.as_str()]).collect::<Vec<_>>(), vec!["--config", file]]
    {
        drop(logged(dir.path(), &args));
        assert!(!log(dir.path()).contains(SECRET));
    }
    refused(&["doctor", "--config", file]);

    // A startup error names the secret property but not its value.
    let data = dir.path().join("none");
    let serve =
        ["serve", "--listen", "SSL://127.0.0.1:0", "--data", data.to_str().expect("text"), "-c"];
    let (code, output) = refused(&[&serve[..], &[&format!("ssl.keystore.key={SECRET}")]].concat());
    assert!(code == Some(1) && output.contains("ssl.keystore"), "{code:?} {output}");

    // Those of a client.
    let server = logged(dir.path(), &[]);
    for name in [
        "sasl.password",
        "sasl.oauthbearer.client.secret",
        "ssl.key.password",
        "ssl.keystore.password",
        "ssl.key.pem",
    ] {
        refused(&["topic", "list", "-b", &server.address, "-X", &format!("{name}={SECRET}")]);
        refused(&[
            "consume",
            "nothing",
            "-b",
            &server.address,
            "-n",
            "0",
            "-X",
            &format!("{name}={SECRET}"),
            "-X",
            "sasl.mechanism=PLAIN",
        ]);
    }
    refused(&["topic", "list", "-b", &server.address, "-X", &format!("sasl.pasword={SECRET}")]);

    // Topic configuration must not leak secrets either: unknown names are rejected without their
    // value.
    let (code, output) = refused(&[
        "topic",
        "create",
        "t",
        "-b",
        &server.address,
        "-c",
        &format!("ssl.key.password={SECRET}"),
    ]);
    assert!(code == Some(1) && output.contains("ssl.key.password"), "{output}");

    drop(server);
    assert!(!log(dir.path()).contains(SECRET));
}
