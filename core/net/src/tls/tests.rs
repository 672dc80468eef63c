//! TLS handshakes over real sockets: accepted peers, and the errors for rejected ones.

use super::*;
use crate::{
    Address, ConnectOptions, Connection, NetError, Peer, Server as Listener, ServerOptions,
    Service, ServiceReply,
};
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Echoes each request from the correlation id on, and records the peer certificate's identity.
#[derive(Default)]
struct Echo {
    tls: Option<Server>,
    nodes: Option<Server>,
    subjects: Mutex<Vec<Option<String>>>,
}

impl Service for Echo {
    fn call(&self, _: &Arc<Peer>, request: BytesMut) -> ServiceReply {
        ServiceReply::Now(request.freeze().slice(4..).into())
    }
    fn tls(&self, _: usize) -> Option<Server> {
        self.tls.clone()
    }
    fn inter_node_tls(&self) -> Pin<Box<dyn Future<Output = Option<Server>> + Send>> {
        Box::pin(ready(self.nodes.clone()))
    }
    fn connected(&self, peer: &Peer) {
        self.subjects.lock().push(peer.subject.clone());
    }
}

fn listen(echo: Echo) -> (Arc<Echo>, Listener, u16) {
    let echo = Arc::new(echo);
    let server =
        Listener::new(echo.clone(), ServerOptions::default(), tokio::runtime::Handle::current());
    let port = server.listen_tcp("127.0.0.1:0".parse().unwrap()).unwrap().port();
    (echo, server, port)
}

fn own() -> GeneratedCertificate {
    generate_certificate(&["localhost".into(), "127.0.0.1".into()]).unwrap()
}
fn server(
    made: &GeneratedCertificate,
    client_auth: ClientAuth,
    authorities: &[&GeneratedCertificate],
) -> Option<Server> {
    let identity = identity(made.identity.as_bytes(), None, None).unwrap();
    let all = authorities
        .iter()
        .flat_map(|m| read_ca_certificates(m.ca_certificate.as_bytes(), None).unwrap())
        .collect();
    Some(
        Server::new(&ServerSettings {
            identity,
            client_auth,
            ca_certificates: all,
            protocols: ProtocolOptions::default(),
        })
        .unwrap(),
    )
}
fn trusting(made: &GeneratedCertificate) -> ClientSettings {
    ClientSettings {
        ca_certificates: Some(read_ca_certificates(made.ca_certificate.as_bytes(), None).unwrap()),
        ..ClientSettings::default()
    }
}

/// Sends a large request and reads it back; returns the client's error.
async fn talk(port: u16, host: &str, tls: Option<Client>) -> Result<(), String> {
    let at = Address::Tcp { host: host.into(), port };
    let options =
        ConnectOptions { tls, setup_timeout: Duration::from_secs(20), ..ConnectOptions::default() };
    let connection = Connection::connect(&at, &options).await.map_err(|e| e.to_string())?;
    let body = Bytes::from(vec![7; 300_000]);
    for id in 0..3i32 {
        let head = [&[0, 18, 0, 0][..], &id.to_be_bytes()].concat();
        let response =
            connection.call(vec![head.into(), body.clone()]).await.map_err(|e| e.to_string())?;
        assert_eq!((&response[..4], response.len()), (&id.to_be_bytes()[..], 4 + body.len()));
    }
    Ok(())
}

#[tokio::test]
async fn clients_need_the_ca_and_errors_name_the_cause() {
    let made = generate_certificate(&["localhost".into()]).unwrap();
    let (_, _server, port) =
        listen(Echo { tls: server(&made, ClientAuth::None, &[]), ..Echo::default() });
    let with = |s: ClientSettings| Some(Client::new(&s).unwrap());
    talk(port, "localhost", with(trusting(&made))).await.unwrap();
    let named = |s: Result<(), String>, part: &str| {
        let message = s.unwrap_err();
        assert!(message.contains(part), "{message}");
    };
    named(talk(port, "localhost", with(trusting(&own()))).await, "ssl.ca.location");

    named(talk(port, "127.0.0.1", with(trusting(&made))).await, "other names");
    talk(port, "127.0.0.1", with(ClientSettings { skip_hostname_check: true, ..trusting(&made) }))
        .await
        .unwrap();
    talk(
        port,
        "127.0.0.1",
        with(ClientSettings { skip_verification: true, ..ClientSettings::default() }),
    )
    .await
    .unwrap();
    let choice =
        |v: &str, c: &str| ProtocolOptions { versions: vec![v.into()], ciphers: vec![c.into()] };
    talk(
        port,
        "localhost",
        with(ClientSettings {
            protocols: choice("TLSv1.2", "ECDHE-ECDSA-AES128-GCM-SHA256"),
            ..trusting(&made)
        }),
    )
    .await
    .unwrap();
    talk(
        port,
        "localhost",
        with(ClientSettings {
            protocols: choice("TLSv1.3", "TLS_CHACHA20_POLY1305_SHA256"),
            ..trusting(&made)
        }),
    )
    .await
    .unwrap();
    // Plain text where TLS is spoken.
    named(talk(port, "localhost", None).await, "security.protocol=ssl");
}

#[tokio::test]
async fn tls_to_a_plaintext_listener_is_reported() {
    let (_, _server, port) = listen(Echo::default());
    let message =
        talk(port, "localhost", Some(Client::new(&trusting(&own())).unwrap())).await.unwrap_err();
    assert!(message.contains("plaintext"), "{message}");
}

#[tokio::test]
async fn mutual_tls_identifies_clients() {
    let (made, ann) = (own(), generate_certificate(&["ann".into()]).unwrap());
    let (echo, _server, port) =
        listen(Echo { tls: server(&made, ClientAuth::Required, &[&ann]), ..Echo::default() });
    let message =
        talk(port, "localhost", Some(Client::new(&trusting(&made)).unwrap())).await.unwrap_err();
    assert!(message.contains("ssl.certificate.location"), "{message}");
    let with = |m: &GeneratedCertificate| {
        let identity = Some(identity(m.identity.as_bytes(), None, None).unwrap());
        Some(Client::new(&ClientSettings { identity, ..trusting(&made) }).unwrap())
    };
    talk(port, "127.0.0.1", with(&ann)).await.unwrap();
    let message = talk(port, "localhost", with(&own())).await.unwrap_err();
    assert!(message.contains("does not accept this client's certificate"), "{message}");
    assert_eq!(*echo.subjects.lock(), [Some("CN=ann".to_owned())]);
}

/// By OpenSSL 3.0: `openssl req -x509 ... -subj /CN=authority -days 36500`, and `openssl x509 -req
/// -CA ca.pem ...` of a request for /CN=localhost.
const AUTHORITY: &str = "-----BEGIN CERTIFICATE-----
MIIBfjCCASWgAwIBAgIUEzkeG+My4D16Wuwd0w1HMOTc/aswCgYIKoZIzj0EAwIw
FDESMBAGA1UEAwwJYXV0aG9yaXR5MCAXDTI2MTIyMTExMDYxOFoYDzIxMjYxMTI3
MTEwNjE4WjAUMRIwEAYDVQQDDAlhdXRob3JpdHkwWTATBgcqhkjOPQIBBggqhkjO
PQMBBwNCAASTrMOu/FE9a25ATRDNZ5kpKwtPM6pHhVnMesd9OtoW8tu4SFuxsds7
K/RsQPWZiqmXWN/wnN5WrO0sSbBk3e3Zo1MwUTAdBgNVHQ4EFgQUOfdBwF7Blp+M
4ppPdpbAtgqTSVgwHwYDVR0jBBgwFoAUOfdBwF7Blp+M4ppPdpbAtgqTSVgwDwYD
VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNHADBEAiBMiQAFuyeVmagtwX88fwvE
m+eFsCRnd6SityydII76NQIgelU+cJjBIC/Gcy7H5pcJWFua4k4ZI1vztbURnQJB
qI8=
-----END CERTIFICATE-----";
const VERSION_1: &str = "-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgr1kmQPY9VJDK3BL3
84MJviVzXBCQaYoC8QGTgzU4+POhRANCAARHUu7Y/5AurnwpGNyX0pd2jN9Jtk9O
xDLdIhgSBQ/xy4d+2y7+P9n/3XK3a/nfPNj/ykemyfLyezbdNWns0Qmr
-----END PRIVATE KEY-----
-----BEGIN CERTIFICATE-----
MIIBJTCBywIUd9UzwXpddRgl8/yC0bQeJdfbrlAwCgYIKoZIzj0EAwIwFDESMBAG
A1UEAwwJYXV0aG9yaXR5MCAXDTI2MTIyMTExMDYxOFoYDzIxMjYxMTI3MTEwNjE4
WjAUMRIwEAYDVQQDDAlsb2NhbGhvc3QwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC
AARHUu7Y/5AurnwpGNyX0pd2jN9Jtk9OxDLdIhgSBQ/xy4d+2y7+P9n/3XK3a/nf
PNj/ykemyfLyezbdNWns0QmrMAoGCCqGSM49BAMCA0kAMEYCIQCLnniUO5lTgKXg
Wk5AovdArYhfSH0vJ8N6ctPl3+bwgAIhAIczOJKSPHx6okAgeNX4H54dj0BSNkXW
WPZ2M0MbT33b
-----END CERTIFICATE-----";

#[tokio::test]
async fn certificates_without_extensions_are_taken_from_both_sides() {
    let made =
        GeneratedCertificate { ca_certificate: AUTHORITY.into(), identity: VERSION_1.into() };
    let (echo, _server, port) =
        listen(Echo { tls: server(&made, ClientAuth::Required, &[&made]), ..Echo::default() });
    let with = |trusted: &GeneratedCertificate, version: &str| {
        let protocols =
            ProtocolOptions { versions: vec![version.into()], ..ProtocolOptions::default() };
        let identity = Some(identity(VERSION_1.as_bytes(), None, None).unwrap());
        Some(Client::new(&ClientSettings { identity, protocols, ..trusting(trusted) }).unwrap())
    };
    for version in ["TLSv1.2", "TLSv1.3"] {
        talk(port, "localhost", with(&made, version)).await.unwrap();
        let message = talk(port, "127.0.0.1", with(&made, version)).await.unwrap_err();
        assert!(message.contains("other names"), "{message}");
        assert!(talk(port, "localhost", with(&own(), version)).await.is_err());
    }
    assert_eq!(echo.subjects.lock()[0].as_deref(), Some("CN=localhost"));
}

#[tokio::test]
async fn nodes_know_each_other_by_the_clusters_secret() {
    let (made, nodes) = (own(), InterNodeTls::of(b"secret").unwrap());
    let tls = server(&made, ClientAuth::Required, &[&made]);
    let (_, _server, port) = listen(Echo { tls, nodes: Some(nodes.server), ..Echo::default() });
    // Another process has made its own from the same secret.
    talk(port, "127.0.0.1", Some(InterNodeTls::of(b"secret").unwrap().client)).await.unwrap();
    let message = talk(port, "127.0.0.1", Some(InterNodeTls::of(b"other").unwrap().client))
        .await
        .unwrap_err();
    assert!(message.contains("secret"), "{message}");
}

/// A client with the inter-node SNI name needed no certificate, whatever the listener demanded.
#[tokio::test]
async fn inter_node_tls_requires_the_cluster_key() {
    let (made, nodes) = (own(), InterNodeTls::of(b"secret").unwrap());
    let tls = server(&made, ClientAuth::Required, &[&made]);
    let (echo, _server, port) = listen(Echo { tls, nodes: Some(nodes.server), ..Echo::default() });
    let another = || identity(own().identity.as_bytes(), None, None).unwrap();
    for identity in [None, Some(another())] {
        let settings =
            ClientSettings { skip_verification: true, identity, ..ClientSettings::default() };
        let client =
            Client { name: Some(INTER_NODE_SERVER_NAME), ..Client::new(&settings).unwrap() };
        talk(port, "127.0.0.1", Some(client)).await.unwrap_err();
    }
    assert_eq!(*echo.subjects.lock(), []);
    talk(port, "127.0.0.1", Some(nodes.client)).await.unwrap();
    assert_eq!(*echo.subjects.lock(), [None], "a node is no user");
}

/// Half a handshake holds its place for ten seconds at most, and no other connection.
#[tokio::test]
async fn an_unfinished_handshake_blocks_no_other_client() {
    let made = own();
    let (echo, _server, port) =
        listen(Echo { tls: server(&made, ClientAuth::None, &[]), ..Echo::default() });
    let mut half = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    half.write_all(&[0x16, 0x03, 0x01]).await.unwrap();
    talk(port, "localhost", Some(Client::new(&trusting(&made)).unwrap())).await.unwrap();
    assert_eq!(echo.subjects.lock().len(), 1);
    // Non-TLS input gets an alert, and the connection is closed.
    half.write_all(&[0xff; 64]).await.unwrap();
    let mut rest = Vec::new();
    let _ = half.read_to_end(&mut rest).await;
    assert!(rest.len() < 100, "{rest:?}");
}

/// The same key, encrypted by OpenSSL with Triple DES (`openssl req -newkey` does that), and with
/// SHA-1 in the derivation, as the releases before 1.1 have it. The password is `pw`.
const ENCRYPTED: [&str; 2] = [
    "\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHjME4GCSqGSIb3DQEFDTBBMCkGCSqGSIb3DQEFDDAcBAhO5GExL18A8wICCAAw
DAYIKoZIhvcNAgkFADAUBggqhkiG9w0DBwQInN7L9O3ELeoEgZBudtTZOxBo6eBw
vZE90gvSF9i8Z1nR8K1F3GAKRCE3OxZA8LATWH7C6pjky2LsvbnIxpr1ZD4Im8ph
RINb9bID66cyUzhh5c8tg6XFnnK8ttgNvdeYx37S+5xOq2fJ1xirAginQhS5bdRk
jL/t2ZuaPmCiX74euUVHDb2MJR89L645+r1IwLnEO3Qkev10bcI=
-----END ENCRYPTED PRIVATE KEY-----
",
    "\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHeMEkGCSqGSIb3DQEFDTA8MBsGCSqGSIb3DQEFDDAOBAjEuB/IC4/FXQICCAAw
HQYJYIZIAWUDBAEqBBDCI9nDCHl2EqxcthieRZpQBIGQ9Q8Oe/4CwCMMMNUuBMuO
Ql/sVyvNcQFgsgU5Xx/wVY/OC652PweyMqAFbYisVI7GjTS+F9bclvmv4vawVHNA
zmmPtlxp5ej0OnzfhkYSLxwyCJdGP+UtQjZKWEsXQkPBV7DrKBmRQ0S+zHCjgftQ
1j0IOmYAu0mj623KZBEU3LH9+3n3cIAUBi+rX5+OqFM/
-----END ENCRYPTED PRIVATE KEY-----
",
];

#[test]
fn keys_are_read_as_openssl_encrypts_them() {
    let made = own();
    for key in ENCRYPTED {
        assert!(
            identity(made.identity.as_bytes(), Some(key.as_bytes()), Some("pw")).is_ok(),
            "{key}"
        );
        assert!(
            identity(made.identity.as_bytes(), Some(key.as_bytes()), Some("x"))
                .unwrap_err()
                .contains("ssl.key.password")
        );
    }
}

/// As editors, variables of the environment and files of properties leave them.
#[test]
fn keys_are_read_whatever_became_of_their_lines() {
    let made = own();
    let ends = |end: &str| made.identity.replace('\n', end);
    let whole = identity(made.identity.as_bytes(), None, None).unwrap();
    for text in [
        ends("\r\n"),
        ends("\\n"),
        ends(" "),
        ends("\\r\\n"),
        format!("\u{feff}{}", made.identity),
        format!("Subject: x\n{}\n\n", made.identity),
    ] {
        let read = identity(text.as_bytes(), None, None).unwrap();
        assert!(read.chain == whole.chain && read.key == whole.key, "{text}");
        assert!(read_ca_certificates(text.as_bytes(), None).is_ok());
    }
    // The key's own certificate is placed first, regardless of its input position.
    let turned =
        identity(format!("{}\n{}", made.ca_certificate, made.identity).as_bytes(), None, None)
            .unwrap();
    assert!(
        turned.chain[0] == whole.chain[0]
            && Server::new(&ServerSettings {
                identity: turned,
                client_auth: ClientAuth::None,
                ca_certificates: vec![],
                protocols: ProtocolOptions::default()
            })
            .is_ok()
    );
    // The error does not include the value itself.
    for broken in [
        made.identity.replace("-----END", "----END"),
        made.identity.replacen("MI", "M?", 1),
        made.identity[..made.identity.len() / 3].to_owned(),
    ] {
        let message = identity(broken.as_bytes(), None, None).unwrap_err();
        assert!(message.contains("invalid PEM") && message.len() < 100, "{message}");
    }
}

#[test]
fn unreadable_keys_give_actionable_errors() {
    let made = own();
    let both = made.identity.as_bytes();
    let message = |r: Result<Identity, String>| r.unwrap_err();
    assert!(
        message(identity(made.ca_certificate.as_bytes(), None, None)).contains("no private key")
    );
    assert!(
        message(identity(&[0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2], None, None))
            .contains("keytool -importkeystore")
    );
    assert!(message(identity(b"nonsense", None, Some("x"))).contains("PKCS#12"));
    assert!(message(identity(b"", None, None)).contains("PKCS#12"));
    for n in (0..both.len()).step_by(50) {
        let _ = identity(&both[..n], None, None);
    }
    // A certificate for another identity.
    let other = own();
    let mixed = identity(both, Some(other.identity.as_bytes()), None).unwrap();
    let settings = ServerSettings {
        identity: mixed,
        client_auth: ClientAuth::None,
        ca_certificates: vec![],
        protocols: ProtocolOptions::default(),
    };
    assert!(Server::new(&settings).unwrap_err().contains("private key does not match"));
    let choice = |v: &[&str], c: &[&str]| {
        let text = |l: &[&str]| l.iter().map(|s| (*s).to_owned()).collect();
        let client = ClientSettings {
            protocols: ProtocolOptions { versions: text(v), ciphers: text(c) },
            ..trusting(&made)
        };
        Client::new(&client).map(|_| ()).unwrap_err()
    };
    assert!(choice(&["TLSv1.1"], &[]).contains("insecure"));
    assert!(choice(&["TLSv2"], &[]).contains("unknown TLS version"));
    assert!(choice(&[], &["RC4-MD5"]).contains("TLS_AES_256_GCM_SHA384"));
}

#[test]
fn errors_of_a_connection_have_their_code() {
    assert_eq!(NetError::Tls(String::new()).code(), wellhead_base::Code::SSL);
}
