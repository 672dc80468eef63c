//! What is served to whom: every API that is there is looked at, so that a new one has to say it.

use wellhead_broker::Broker;
use wellhead_broker::api::{TABLE, Who};
use wellhead_net::{Address, ConnectOptions, Connection, NetError, runtime};
use wellhead_wire::headers::encode_request_header;
use wellhead_wire::{ApiKey, Writer};

/// What a client says before it has logged in.
const BEFORE_LOGIN: [ApiKey; 3] =
    [ApiKey::SaslHandshake, ApiKey::ApiVersions, ApiKey::SaslAuthenticate];
/// What asks for a token that one has, or names the nodes of the cluster.
const NO_RIGHT: [ApiKey; 3] =
    [ApiKey::RenewDelegationToken, ApiKey::ExpireDelegationToken, ApiKey::DescribeCluster];

#[test]
fn what_needs_no_right_stands_here() {
    let free: Vec<ApiKey> = TABLE.iter().filter(|r| r.needs.is_empty()).map(|r| r.key).collect();
    let mut want = [&BEFORE_LOGIN[..], &NO_RIGHT].concat();
    want.sort_by_key(|k| *k as i16);
    assert_eq!(free, want);
    assert!(TABLE.iter().filter(|r| r.who == Who::Nodes).all(|r| !r.needs.is_empty()));
}

#[test]
fn who_has_not_logged_in_gets_no_answer() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path(), [("listeners", "SASL_PLAINTEXT://127.0.0.1:0")])
        .expect("a broker");
    let at = broker.listen_addrs()[0];
    runtime().expect("a runtime").block_on(async {
        for row in TABLE.iter().filter(|r| !BEFORE_LOGIN.contains(&r.key)) {
            let (host, port) = (at.ip().to_string(), at.port());
            let stranger =
                Connection::connect(&Address::Tcp { host, port }, &ConnectOptions::default())
                    .await
                    .expect("connecting");
            let mut w = Writer::new();
            encode_request_header(&mut w, row.key as i16, row.key.api().max, 1, Some("stranger"))
                .expect("a header");
            let said = stranger.call(vec![w.into_bytes()]).await;
            assert!(matches!(said, Err(NetError::Closed)), "{:?}: {said:?}", row.key);
        }
    });
    broker.close().expect("it ends");
}
