//! Tests authentication, TLS, ACLs and quotas with our clients over TCP. tests/interop covers other
//! clients.

use std::path::Path;
use std::time::{Duration, Instant};
use wellhead::admin::{
    Acl, AclFilter, AlterOp, ConfigChange, ConfigResource, NewTopic, ResourceType,
};
use wellhead::{Admin, Broker, Code, Consumer, Event, Producer, ProducerRecord, Result};
use wellhead_net::http::{HttpEndpoint, HttpRequest};
use wellhead_net::tls;

const SOON: Duration = Duration::from_secs(20);

fn open(dir: &Path, properties: &[(&str, &str)]) -> Broker {
    Broker::start(dir, properties.iter().copied()).unwrap()
}

fn topic(name: &str) -> NewTopic {
    NewTopic { name: name.into(), partitions: 1, replication: -1, ..NewTopic::default() }
}

/// Client properties that authenticate as this user.
fn as_user<'a>(
    broker: &Broker,
    mechanism: &'a str,
    user: &'a str,
    password: &'a str,
) -> Vec<(&'a str, String)> {
    let mut all = vec![
        ("bootstrap.servers", broker.listen_addrs()[0].to_string()),
        ("security.protocol", "sasl_plaintext".into()),
    ];
    all.extend([
        ("sasl.mechanism", mechanism.into()),
        ("sasl.username", user.into()),
        ("sasl.password", password.into()),
    ]);
    all
}

/// The outcome of one record, and of one question about topics.
fn try_both(properties: &[(&str, String)], topic: &str) -> (Result<()>, Result<usize>) {
    try_within(properties, topic, SOON)
}
/// The same for a client that cannot connect, whose record fails only by its timeout.
fn try_refused(properties: &[(&str, String)], topic: &str) -> (Result<()>, Result<usize>) {
    try_within(properties, topic, Duration::from_secs(2))
}
fn try_within(
    properties: &[(&str, String)],
    topic: &str,
    timeout: Duration,
) -> (Result<()>, Result<usize>) {
    let mut own = properties.to_vec();
    own.push(("message.timeout.ms", timeout.as_millis().to_string()));
    let producer = Producer::new(own.iter().map(|(k, v)| (*k, v.as_str()))).unwrap();
    let sent = producer.send(&ProducerRecord::to(topic).value(b"x")).and_then(|()| {
        let reports = producer.poll_reports(1, timeout + SOON);
        let report = reports.into_iter().next().expect("each record has a report");
        report.error.map_or(Ok(()), Err)
    });
    let admin = Admin::new(properties.iter().map(|(k, v)| (*k, v.as_str()))).unwrap();
    (sent, admin.metadata(None, timeout * 2).map(|m| m.topics.len()))
}

#[test]
fn each_sasl_mechanism_authenticates_only_valid_users() {
    let dir = tempfile::tempdir().unwrap();
    let line =
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_tom=\"toms\";";
    let broker = open(
        dir.path(),
        &[
            ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
            ("listener.name.sasl_plaintext.plain.sasl.jaas.config", line),
            ("super.users", "User:ann;User:tom"),
        ],
    );

    // The program that opened the broker needs no login.
    let owner = Admin::new([("bootstrap.servers", broker.embedded_address())]).unwrap();
    owner.create_topics(&[topic("t")], SOON, false).unwrap();
    owner.set_password("ann", "anns", SOON).unwrap();

    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"] {
        let (sent, listed) = try_both(&as_user(&broker, mechanism, "ann", "anns"), "t");
        assert!(
            sent.is_ok() && listed.as_ref().is_ok_and(|n| *n == 1),
            "{mechanism}: {sent:?} {listed:?}"
        );
    }
    assert!(try_both(&as_user(&broker, "PLAIN", "tom", "toms"), "t").0.is_ok());

    for (mechanism, user, password) in [
        ("SCRAM-SHA-256", "ann", "x"),
        ("SCRAM-SHA-512", "bob", "x"),
        ("PLAIN", "ann", "x"),
        ("PLAIN", "tom", "x"),
    ] {
        let (sent, listed) = try_refused(&as_user(&broker, mechanism, user, password), "t");
        assert!(
            sent.is_err() && listed.as_ref().is_err_and(|e| e.code == Code::AUTHENTICATION),
            "{mechanism} {user}: {sent:?} {listed:?}"
        );
    }

    // Without a login nothing is served.
    let plain = vec![("bootstrap.servers", broker.listen_addrs()[0].to_string())];
    let (sent, listed) = try_refused(&plain, "t");
    assert!(sent.is_err() && listed.is_err());

    // The directory's owner needs no user.
    let (user, password) = Broker::owner_login(dir.path()).unwrap();
    assert!(try_both(&as_user(&broker, "SCRAM-SHA-512", &user, &password), "t").0.is_ok());
    assert!(owner.set_password(&user, "mine", SOON).is_err());
    broker.close().unwrap();
}

#[test]
fn an_expiring_session_reauthenticates_on_the_same_connection() {
    let dir = tempfile::tempdir().unwrap();
    let broker = open(
        dir.path(),
        &[
            ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
            ("connections.max.reauth.ms", "4000"),
            ("super.users", "User:ann"),
        ],
    );
    let owner = Admin::new([("bootstrap.servers", broker.embedded_address())]).unwrap();
    owner.create_topics(&[topic("t")], SOON, false).unwrap();
    owner.set_password("ann", "anns", SOON).unwrap();

    let mut properties = as_user(&broker, "SCRAM-SHA-256", "ann", "anns");
    let producer = Producer::new(properties.iter().map(|(k, v)| (*k, v.as_str()))).unwrap();
    properties.extend([("group.id", "g".to_owned()), ("auto.offset.reset", "earliest".to_owned())]);
    let consumer = Consumer::new(properties.iter().map(|(k, v)| (*k, v.as_str()))).unwrap();
    consumer.subscribe(&["t"]).unwrap();

    let (mut sent, mut read) = (0, 0);
    // Two sessions. A client has the last 15 % of each to renew it, also on a busy machine.
    let until = Instant::now() + Duration::from_millis(8500);
    while Instant::now() < until || read < sent {
        assert!(Instant::now() < until + SOON, "{read} of {sent}");
        if Instant::now() < until {
            producer.send(&ProducerRecord::to("t").value(b"x")).unwrap();
            sent += 1;
        }
        for event in consumer.poll(100, Duration::from_millis(5)).unwrap() {
            match event {
                Event::Records(r) => read += r.len(),
                Event::Error(e) => panic!("{e}"),
                _ => {}
            }
        }
    }

    for stats in [producer.stats(), consumer.stats()] {
        assert!(
            stats.brokers.iter().all(|b| b.disconnects == 0 && b.tx_errors == 0),
            "{:?}",
            stats.brokers
        );
    }

    drop((owner, producer, consumer));
    broker.close().unwrap();
}

#[test]
fn access_is_denied_unless_an_acl_allows_it() {
    let dir = tempfile::tempdir().unwrap();
    let broker = open(
        dir.path(),
        &[("listeners", "SASL_PLAINTEXT://127.0.0.1:0"), ("super.users", "User:root;User:boss")],
    );
    let owner = Admin::new([("bootstrap.servers", broker.embedded_address())]).unwrap();
    for name in ["orders", "secrets"] {
        owner.create_topics(&[topic(name)], SOON, false).unwrap();
    }
    for user in ["ann", "bob", "root"] {
        owner.set_password(user, "pw", SOON).unwrap();
    }

    let of = |user| as_user(&broker, "SCRAM-SHA-256", user, "pw");
    let (sent, listed) = try_both(&of("bob"), "secrets");
    assert_eq!((sent.unwrap_err().code, listed.unwrap()), (Code::TOPIC_AUTHORIZATION_FAILED, 0));

    let acl = |name: &str, operation, kind| Acl {
        resource_type: kind,
        name: name.into(),
        pattern: 3,
        principal: "User:ann".into(),
        host: "*".into(),
        operation,
        permission: 3,
    };
    let made = owner
        .create_acls(&[acl("orders", 4, 2), acl("orders", 3, 2), acl("readers", 3, 3)], SOON)
        .unwrap();
    assert!(made.iter().all(Result::is_ok), "{made:?}");

    let (sent, listed) = try_both(&of("ann"), "orders");
    assert!(
        sent.is_ok() && listed.as_ref().is_ok_and(|n| *n == 1),
        "she sees her own topic alone: {sent:?} {listed:?}"
    );
    assert_eq!(
        try_both(&of("ann"), "secrets").0.unwrap_err().code,
        Code::TOPIC_AUTHORIZATION_FAILED
    );
    let (sent, listed) = try_both(&of("bob"), "orders");
    assert_eq!((sent.unwrap_err().code, listed.unwrap()), (Code::TOPIC_AUTHORIZATION_FAILED, 0));
    assert_eq!(try_both(&of("root"), "secrets").1.unwrap(), 2);

    // A member of her group, and of another one.
    for (group, want) in [("readers", None), ("others", Some(Code::GROUP_AUTHORIZATION_FAILED))] {
        let mut properties = of("ann");
        properties
            .extend([("group.id", group.to_owned()), ("auto.offset.reset", "earliest".to_owned())]);
        let consumer = Consumer::new(properties.iter().map(|(k, v)| (*k, v.as_str()))).unwrap();
        consumer.subscribe(&["orders"]).unwrap();
        let until = Instant::now() + SOON;
        let mut got = Err(None);
        while got == Err(None) && Instant::now() < until {
            got = match consumer.poll(1, Duration::from_millis(500)) {
                Ok(events) if events.iter().any(|e| matches!(e, Event::Records(_))) => Ok(()),
                Ok(events) => Err(events
                    .iter()
                    .find_map(|e| if let Event::Error(e) = e { Some(e.code) } else { None })),
                Err(e) => Err(Some(e.code)),
            };
        }
        assert_eq!(got, want.map_or(Ok(()), |c| Err(Some(c))), "{group}");
    }

    // Ann may not give rights; after a restart everything is as it was.
    let admin = Admin::new(of("ann").iter().map(|(k, v)| (*k, v.as_str()))).unwrap();
    assert_eq!(
        admin.describe_acls(&AclFilter::default(), SOON).unwrap_err().code,
        Code::CLUSTER_AUTHORIZATION_FAILED
    );

    drop((owner, admin));
    broker.close().unwrap();
    let broker = open(dir.path(), &[("listeners", "SASL_PLAINTEXT://127.0.0.1:0")]);
    let of = |user| as_user(&broker, "SCRAM-SHA-256", user, "pw");
    assert!(try_both(&of("ann"), "orders").0.is_ok() && try_both(&of("bob"), "orders").0.is_err());

    // Deleting the last ACL opens nothing.
    let owner = Admin::new([("bootstrap.servers", broker.embedded_address())]).unwrap();
    assert_eq!(owner.delete_acls(&[AclFilter::default()], SOON).unwrap()[0].acls.len(), 3);
    let (sent, listed) = try_both(&of("bob"), "orders");
    assert_eq!((sent.unwrap_err().code, listed.unwrap()), (Code::TOPIC_AUTHORIZATION_FAILED, 0));
    drop(owner);
    broker.close().unwrap();
}

#[test]
fn the_metrics_of_a_secured_node_need_describe_on_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let broker = open(
        dir.path(),
        &[
            ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
            ("sasl.jaas.config", "PlainLoginModule required user_ann=pw user_eve=pw;"),
            ("wellhead.admin.listener", "127.0.0.1:0"),
        ],
    );
    let owner = Admin::new([("bootstrap.servers", broker.embedded_address())]).unwrap();
    owner.create_topics(&[topic("salaries")], SOON, false).unwrap();
    let describe_cluster = Acl {
        resource_type: 4,
        name: "kafka-cluster".into(),
        pattern: 3,
        principal: "User:ann".into(),
        host: "*".into(),
        operation: 8,
        permission: 3,
    };
    owner.create_acls(&[describe_cluster], SOON).unwrap().remove(0).unwrap();

    let get = |login: &str, path| {
        let url = format!("http://{login}{}", broker.admin_addr().unwrap());
        let request = HttpRequest { method: "GET", path, ..HttpRequest::default() };
        let response = HttpEndpoint::parse(&url).unwrap().request(&request, None).unwrap();
        (response.status, String::from_utf8(response.body).unwrap().contains("salaries"))
    };
    assert_eq!(
        ["", "ann:wrong@", "eve:pw@", "ann:pw@"].map(|login| get(login, "/metrics")),
        [(401, false), (401, false), (403, false), (200, true)]
    );
    assert_eq!(["/healthz", "/readyz", "/restartz"].map(|path| get("", path)), [(200, false); 3]);
    drop(owner);
    broker.close().unwrap();
}

#[test]
fn an_open_listener_for_other_hosts_is_refused_before_anything_is_written() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("data");
    let error = Broker::start(&dir, [("listeners", "0.0.0.0:0")]).unwrap_err();
    for part in ["the listener 0.0.0.0:0", "--tls --sasl", "127.0.0.1", "--allow-unauthenticated"] {
        assert!(error.message().contains(part), "{error}");
    }
    assert!(!dir.exists());
}

#[test]
fn tls_by_one_file_on_each_side() {
    let dir = tempfile::tempdir().unwrap();
    let made = Broker::certificate(dir.path(), &["127.0.0.1".into()]).unwrap();
    let identity = made.identity.to_string_lossy().into_owned();
    let broker = open(
        dir.path(),
        &[("listeners", "SSL://127.0.0.1:0"), ("ssl.keystore.location", &identity)],
    );
    let at = broker.listen_addrs()[0].to_string();
    let mut properties = vec![
        ("bootstrap.servers", at.clone()),
        ("security.protocol", "ssl".into()),
        ("ssl.ca.location", made.authority.to_string_lossy().into_owned()),
    ];
    let (sent, listed) = try_both(&properties, "t");
    assert!(sent.is_ok() && listed.is_ok(), "{sent:?} {listed:?}");
    properties.pop();
    let listed = try_refused(&properties, "t").1.unwrap_err();
    assert!(listed.code == Code::SSL && listed.message().contains("ssl.ca.location"), "{listed}");
    let listed = try_refused(&[("bootstrap.servers", at)], "t").1.unwrap_err();
    assert!(listed.message().contains("security.protocol=ssl"), "{listed}");
    broker.close().unwrap();
}

#[test]
fn a_listener_gets_another_certificate_while_the_node_runs() {
    let dir = tempfile::tempdir().unwrap();
    let made = ["a", "b"]
        .map(|name| Broker::certificate(&dir.path().join(name), &["127.0.0.1".into()]).unwrap());
    let broker = open(
        &dir.path().join("a"),
        &[
            ("listeners", "SSL://127.0.0.1:0"),
            ("ssl.keystore.location", &made[0].identity.to_string_lossy()),
        ],
    );

    let sees = |i: usize| {
        let own = [
            ("bootstrap.servers", broker.listen_addrs()[0].to_string()),
            ("security.protocol", "ssl".into()),
            ("ssl.ca.location", made[i].authority.to_string_lossy().into_owned()),
        ];
        Admin::new(own.iter().map(|(k, v)| (*k, v.as_str())))
            .unwrap()
            .metadata(None, Duration::from_secs(4))
            .map(drop)
    };

    let owner = Admin::new([("bootstrap.servers", broker.embedded_address())]).unwrap();
    let id = owner.metadata(None, SOON).unwrap().brokers[0].id.to_string();
    let of = |name: &str| ConfigResource { kind: ResourceType::Broker, name: name.into() };
    let name = "listener.name.ssl.ssl.keystore.location";
    let alter = |node: &str, name: &str, op, value: Option<String>| {
        let change = ConfigChange { name: name.into(), op, value };
        owner
            .incremental_alter_configs(&[(of(node), vec![change])], SOON, false)
            .unwrap()
            .remove(0)
            .1
    };
    assert!(sees(0).is_ok() && sees(1).is_err());

    let refused = alter(&id, name, AlterOp::Set, Some("/nowhere/k.pem".into())).unwrap_err();
    assert!(refused.message().contains("/nowhere/k.pem"), "{refused}");
    let refused =
        alter(&id, "listener.name.other.ssl.keystore.location", AlterOp::Set, Some("/k".into()))
            .unwrap_err();
    assert!(refused.message().contains("no listener OTHER"), "{refused}");
    assert!(alter("", name, AlterOp::Set, Some("/k".into())).is_err(), "each node has its own");
    assert!(sees(0).is_ok());

    let other = made[1].identity.to_string_lossy().into_owned();
    alter(&id, name, AlterOp::Set, Some(other.clone())).unwrap();
    assert!(sees(1).is_ok() && sees(0).is_err());
    let reported = owner.describe_configs(&[of(&id)], SOON).unwrap().remove(0).1.unwrap();
    assert!(reported.iter().any(|c| c.name == name && c.value.as_ref() == Some(&other)));

    alter(&id, name, AlterOp::Delete, None).unwrap();
    assert!(sees(0).is_ok() && sees(1).is_err());
    drop(owner);
    broker.close().unwrap();
}

#[test]
fn schemas_follow_the_acls_of_their_topic() {
    let dir = tempfile::tempdir().unwrap();
    let made = Broker::certificate(dir.path(), &["127.0.0.1".into()]).unwrap();
    let identity = made.identity.to_string_lossy().into_owned();
    let own = [
        ("listeners", "SASL_SSL://127.0.0.1:0"),
        ("ssl.keystore.location", &identity),
        ("registry.listeners", "127.0.0.1:0"),
    ];
    let broker = open(dir.path(), &own);

    let owner = Admin::new([("bootstrap.servers", broker.embedded_address())]).unwrap();
    for user in ["ann", "bob", "eve"] {
        owner.set_password(user, "pw", SOON).unwrap();
    }
    let acl = |user: &str, operation| Acl {
        resource_type: 2,
        name: "_schemas".into(),
        pattern: 3,
        principal: format!("User:{user}"),
        host: "*".into(),
        operation,
        permission: 3,
    };
    assert!(
        owner.create_acls(&[acl("ann", 4), acl("bob", 3)], SOON).unwrap().iter().all(Result::is_ok)
    );

    let url = broker.registry_url().unwrap();
    let authorities =
        tls::read_ca_certificates(&std::fs::read(&made.authority).unwrap(), None).unwrap();
    let trusted = tls::Client::new(&tls::ClientSettings {
        ca_certificates: Some(authorities),
        ..Default::default()
    })
    .unwrap();
    let ask = |login: &str, method: &str, path: &str, body: &str| {
        let place = HttpEndpoint::parse(&url.replace("://", &format!("://{login}"))).unwrap();
        let question =
            HttpRequest { method, path, headers: &[("Content-Type", "application/json")], body };
        let response = place.request(&question, Some(&trusted)).unwrap();
        (response.status, String::from_utf8(response.body).unwrap())
    };

    let schema = r#"{"schema":"\"int\""}"#;
    let register = |login: &str| ask(login, "POST", "/subjects/t/versions", schema).0;
    assert_eq!([register(""), register("ann:wrong@"), register("nobody:pw@")], [401; 3]);
    assert_eq!([register("bob:pw@"), register("eve:pw@")], [403; 2], "READ does not imply WRITE");
    assert_eq!(register("ann:pw@"), 200);
    assert_eq!(ask("bob:pw@", "GET", "/subjects", ""), (200, r#"["t"]"#.to_owned()));
    assert_eq!(ask("eve:pw@", "GET", "/subjects", "").0, 403);

    let why = HttpEndpoint::parse(&url)
        .unwrap()
        .request(&HttpRequest { method: "GET", path: "/subjects", ..HttpRequest::default() }, None)
        .err()
        .unwrap();
    assert!(why.contains("SSL_CERT_FILE"), "{why}");
    broker.close().unwrap();
}

#[test]
fn a_client_over_its_quota_is_throttled_without_loss() {
    let dir = tempfile::tempdir().unwrap();
    let broker = open(dir.path(), &[("listeners", "127.0.0.1:0")]);
    let at = broker.listen_addrs()[0].to_string();
    let owner = Admin::new([("bootstrap.servers", broker.embedded_address())]).unwrap();
    owner.create_topics(&[topic("t")], SOON, false).unwrap();
    let quota = wellhead::admin::Quota {
        entity: vec![("client-id".into(), Some("greedy".into()))],
        key: "producer_byte_rate".into(),
        value: Some(100_000.0),
    };
    owner.alter_quotas(&[quota], SOON).unwrap();
    let took = |client: &str| {
        let producer = Producer::new([
            ("bootstrap.servers", at.as_str()),
            ("client.id", client),
            ("linger.ms", "0"),
        ])
        .unwrap();
        let begun = Instant::now();
        for _ in 0..25 {
            producer.send(&ProducerRecord::to("t").value(&[7; 10_000])).unwrap();
            assert_eq!(producer.flush(SOON), 0);
        }
        let reports = producer.poll_reports(100, Duration::ZERO);
        assert!(reports.len() == 25 && reports.iter().all(|r| r.error.is_none()));
        (begun.elapsed(), producer.take_throttled().len())
    };
    // 250 kB at 100 kB a second, of which the first second is free.
    let (greedy, reported) = took("greedy");
    assert!(
        greedy >= Duration::from_millis(1_300) && reported > 0,
        "{greedy:?}, reported {reported} times"
    );
    assert_eq!(took("modest").1, 0);
    broker.close().unwrap();
}
