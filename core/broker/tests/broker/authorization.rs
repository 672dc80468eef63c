//! Checks that every API declares its audience and its ACL permissions.

use wellhead_base::Code;
use wellhead_broker::Broker;
use wellhead_broker::api::{Audience, TABLE};
use wellhead_net::{Address, ConnectOptions, Connection, NetError, runtime};
use wellhead_wire::headers::{decode_response, encode_request, encode_request_header};
use wellhead_wire::messages::*;
use wellhead_wire::{ApiKey, Request, Writer};

/// Requests sent before authentication.
const BEFORE_LOGIN: [ApiKey; 3] =
    [ApiKey::SaslHandshake, ApiKey::ApiVersions, ApiKey::SaslAuthenticate];
/// Requests that concern the caller's own token or list the cluster's nodes.
const NO_RIGHT: [ApiKey; 3] =
    [ApiKey::RenewDelegationToken, ApiKey::ExpireDelegationToken, ApiKey::DescribeCluster];

#[test]
fn only_these_apis_need_no_acl() {
    let free: Vec<ApiKey> =
        TABLE.iter().filter(|r| r.permissions.is_empty()).map(|r| r.key).collect();
    let mut want = [&BEFORE_LOGIN[..], &NO_RIGHT].concat();
    want.sort_by_key(|k| *k as i16);
    assert_eq!(free, want);
    assert!(
        TABLE.iter().filter(|r| r.audience == Audience::Nodes).all(|r| !r.permissions.is_empty())
    );
}

#[test]
fn unauthenticated_requests_close_the_connection() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path(), [("listeners", "SASL_PLAINTEXT://127.0.0.1:0")])
        .expect("a broker");
    let at = broker.listen_addrs()[0];
    runtime().expect("a runtime").block_on(async {
        for row in TABLE.iter().filter(|r| !BEFORE_LOGIN.contains(&r.key)) {
            let (host, port) = (at.ip().to_string(), at.port());
            let anonymous =
                Connection::connect(&Address::Tcp { host, port }, &ConnectOptions::default())
                    .await
                    .expect("connecting");
            let mut w = Writer::new();
            encode_request_header(&mut w, row.key as i16, row.key.api().max, 1, Some("anonymous"))
                .expect("a header");
            let message = anonymous.call(vec![w.into_bytes()]).await;
            assert!(matches!(message, Err(NetError::Closed)), "{:?}: {message:?}", row.key);
        }
    });
    broker.close().expect("it ends");
}

async fn call<R: Request>(connection: &Connection, request: R) -> R::Response {
    let frame = encode_request(&request, 1, 1, None).expect("a request");
    let response = connection.call(vec![frame]).await.expect("a response");
    decode_response::<R::Response>(&response, 1).expect("a valid response").1
}

/// A broker, with connections of the user ann and of its owner.
fn start_with_ann(dir: &std::path::Path) -> (Broker, Connection, Connection) {
    let properties = [
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
        ("sasl.jaas.config", "PlainLoginModule required user_ann=pw;"),
    ];
    let broker = Broker::start(dir, properties).expect("a broker");
    let (owner, password) = Broker::owner_login(dir).expect("the owner's password");
    let at = Address::Tcp { host: "127.0.0.1".into(), port: broker.listen_addrs()[0].port() };
    let connect = async |user: &str, password: &str| {
        let c = Connection::connect(&at, &ConnectOptions::default()).await.expect("connecting");
        call(&c, SaslHandshakeRequest { mechanism: "PLAIN".into() }).await;
        let auth_bytes = format!("\0{user}\0{password}").into();
        assert_eq!(call(&c, SaslAuthenticateRequest { auth_bytes }).await.error_code, 0);
        c
    };
    runtime()
        .expect("a runtime")
        .block_on(async { (broker, connect("ann", "pw").await, connect(&owner, &password).await) })
}

#[test]
fn the_owner_lists_and_expires_the_tokens_of_users() {
    let dir = tempfile::tempdir().expect("a directory");
    let (broker, ann, owner) = start_with_ann(dir.path());
    runtime().expect("a runtime").block_on(async {
        assert_ne!(call(&owner, CreateDelegationTokenRequest::default()).await.error_code, 0);
        assert_eq!(call(&ann, CreateDelegationTokenRequest::default()).await.error_code, 0);
        let list = async || call(&owner, DescribeDelegationTokenRequest { owners: None }).await;
        let hmac = list().await.tokens.remove(0).hmac;
        call(&owner, ExpireDelegationTokenRequest { hmac, expiry_time_period_ms: -1 }).await;
        assert!(list().await.tokens.is_empty());
    });
    broker.close().expect("it ends");
}

#[test]
fn a_group_member_is_assigned_only_topics_that_it_may_describe() {
    const TOPIC: i8 = 2;
    const GROUP: i8 = 3;
    let dir = tempfile::tempdir().expect("a directory");
    let (broker, ann, owner) = start_with_ann(dir.path());

    let allow_read = async |resource_type, name: &str| {
        let creations = vec![create_acls_request::AclCreation {
            resource_type,
            resource_name: name.into(),
            resource_pattern_type: 3,
            principal: "User:ann".into(),
            host: "*".into(),
            operation: 3,
            permission_type: 3,
        }];
        assert_eq!(call(&owner, CreateAclsRequest { creations }).await.results[0].error_code, 0);
    };

    let join = async |connection, member: &str, name: &str| {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: member.into(),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec![name.into()]),
            subscribed_topic_regex: Some("[a-z]".into()),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        let response = call(connection, request).await;
        response.assignment.map(|a| a.topic_partitions.len()).ok_or(Code(response.error_code))
    };

    let describe = async |connection| {
        let request =
            ConsumerGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() };
        call(connection, request).await.groups.remove(0)
    };
    let create = async |letters: &str| {
        let topics = letters.chars().map(|name| metadata_request::MetadataRequestTopic {
            name: Some(name.into()),
            ..Default::default()
        });
        call(&owner, MetadataRequest { topics: Some(topics.collect()), ..Default::default() }).await
    };

    runtime().expect("a runtime").block_on(async {
        create("abcdef").await;
        allow_read(TOPIC, "a").await;
        assert_eq!(join(&ann, "ann", "a").await, Err(Code::GROUP_AUTHORIZATION_FAILED));
        assert_eq!(Code(describe(&ann).await.error_code), Code::GROUP_AUTHORIZATION_FAILED);

        allow_read(GROUP, "g").await;
        assert_eq!(join(&ann, "ann", "b").await, Err(Code::TOPIC_AUTHORIZATION_FAILED));
        assert_eq!(join(&ann, "ann", "a").await, Ok(1));
        allow_read(TOPIC, "b").await;
        assert_eq!(join(&ann, "ann", "a").await, Ok(2));

        // The same pattern matches more for the owner.
        assert_eq!(join(&owner, "owner", "a").await, Ok(4));
        assert_eq!(Code(describe(&ann).await.error_code), Code::TOPIC_AUTHORIZATION_FAILED);
        assert_eq!(describe(&owner).await.members.len(), 2);

        // The owner's heartbeat discovers new topics first.
        create("ghij").await;
        join(&owner, "owner", "a").await.expect("an assignment");
        assert_eq!(join(&ann, "ann", "a").await, Ok(2));
        assert_eq!(join(&owner, "owner", "a").await, Ok(8));
    });
    broker.close().expect("it ends");
}
