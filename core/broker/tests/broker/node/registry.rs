//! Black-box tests of the schema registry and its topic.

use super::*;

const REGISTRY: &[(&str, &str)] = &[("registry.listeners", "127.0.0.1:0")];
const JSON: &str = "Content-Type: application/json\r\n";

impl Node {
    fn registry(&self) -> String {
        let url = self.broker.as_ref().expect("running").registry_url().expect("a registry");
        url.strip_prefix("http://").expect("HTTP").to_owned()
    }
}

/// The status and body of an answer.
fn ask(address: &str, request: &str, headers: &str, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).expect("connecting");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
    let length = body.len();
    let head = format!("{request} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n");
    write!(stream, "{head}{headers}Content-Length: {length}\r\n\r\n").expect("sending");
    // A body that is too large may be refused before it is sent.
    let _ = stream.write_all(body.as_bytes());
    let mut message = Vec::new();
    let _ = stream.read_to_end(&mut message);
    let message = String::from_utf8(message).expect("text");
    let (head, body) = message.split_once("\r\n\r\n").expect("an answer");
    (head.split(' ').nth(1).expect("a status").parse().expect("a number"), body.to_owned())
}

fn register(address: &str, subject: &str, schema: &str) -> (u16, String) {
    let body = format!("{{\"schema\":{schema:?}}}");
    ask(address, &format!("POST /subjects/{subject}/versions"), JSON, &body)
}

fn id(response: &(u16, String)) -> i32 {
    let rest = response.1.strip_prefix("{\"id\":").expect("an id");
    rest.split(',').next().expect("a number").parse().expect("a number")
}

/// Keys and values of the topic.
fn kept(node: &Node) -> Vec<(String, Option<String>)> {
    let r = node.client().call(12, &fetch_request(0, -1, &[("_schemas", 0, 0)]));
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
    let mut out = Vec::new();
    let mut scratch = Vec::new();
    for b in Batches::new(r.responses[0].partitions[0].records.as_ref().expect("records")) {
        for r in b.expect("a batch").records(&mut scratch, 1 << 20).expect("records") {
            let r = r.expect("a record");
            out.push((text(r.key.expect("a key")), r.value.map(text)));
        }
    }
    out
}

#[test]
fn schemas_that_many_register_at_once_have_one_id_each() {
    let node = Node::start(REGISTRY);
    let address = &node.registry();
    let schemas = [r#""int""#, r#""long""#, r#""string""#];
    // Eight clients, each with all schemas; two subjects for each schema.
    let client = |i: usize| {
        let one = |n: usize| register(address, &format!("s{n}-{}", i % 2), schemas[n]);
        [0, 1, 2].map(one)
    };
    let message: Vec<_> = std::thread::scope(|s| {
        let clients: Vec<_> = (0..8).map(|i| s.spawn(move || client(i))).collect();
        clients.into_iter().map(|c| c.join().expect("no panic")).collect()
    });
    assert!(message.iter().all(|all| *all == message[0]), "{message:?}");
    let ids: std::collections::BTreeSet<_> = message[0].iter().collect();
    assert_eq!(ids.len(), 3, "{ids:?}");
    assert_eq!(kept(&node).len(), 6);
}

#[test]
fn acknowledged_writes_are_in_the_topic_and_survive_a_restart() {
    let mut node = Node::start(REGISTRY);
    assert_eq!(ask(&node.registry(), "GET /subjects", "", ""), (200, "[]".into()));
    assert_eq!(id(&register(&node.registry(), "t-value", r#""string""#)), 1);
    let level = r#"{"compatibility":"FULL"}"#;
    assert_eq!(ask(&node.registry(), "PUT /config/t-value", JSON, level), (200, level.into()));
    assert_eq!(ask(&node.registry(), "DELETE /subjects/t-value", "", ""), (200, "[1]".into()));
    let version = concat!(
        r#"{"subject":"t-value","version":1,"id":1,"schemaType":"AVRO","#,
        r#""schema":"\"string\"","deleted":false}"#
    );
    let want = [
        (r#"{"keytype":"SCHEMA","subject":"t-value","version":1,"magic":1}"#, version),
        (
            r#"{"keytype":"CONFIG","subject":"t-value","magic":0}"#,
            r#"{"subject":"t-value","compatibilityLevel":"FULL"}"#,
        ),
        (
            r#"{"keytype":"DELETE_SUBJECT","subject":"t-value","magic":0}"#,
            r#"{"subject":"t-value","version":1}"#,
        ),
    ];
    assert_eq!(kept(&node)[..3], want.map(|(k, v)| (k.to_owned(), Some(v.to_owned()))));
    node.restart(REGISTRY);
    assert_eq!(ask(&node.registry(), "GET /subjects?deleted=true", "", "").1, r#"["t-value"]"#);
    assert_eq!(id(&register(&node.registry(), "t-value", r#""string""#)), 1);
    assert_eq!(id(&register(&node.registry(), "u", r#""int""#)), 2);
    assert_eq!(ask(&node.registry(), "GET /subjects/t-value/versions", "", "").1, "[2]");
}

/// A record that another program wrote is followed, and one that makes no sense is passed over.
#[test]
fn the_topic_is_the_source_of_truth() {
    let node = Node::start(REGISTRY);
    let mut c = node.client();
    c.create("_schemas", 1, &[("cleanup.policy", "compact")]);
    let mut b = BatchBuilder::new(BuilderOptions::default());
    let key = br#"{"keytype":"SCHEMA","subject":"a","version":4,"magic":1}"#;
    let value = br#"{"subject":"a","version":4,"id":70,"schema":"\"int\"","deleted":false}"#;
    for (key, value) in [(&b"?"[..], &b"?"[..]), (key, value)] {
        b.append(1000, Some(key), Some(value), NO_HEADERS).expect("a record");
    }
    c.produce_with(9, "_schemas", TopicId::ZERO, 0, -1, b.finish().expect("a batch"));
    assert_eq!(
        ask(&node.registry(), "GET /schemas/ids/70/schema", "", ""),
        (200, r#""int""#.into())
    );
    assert_eq!(id(&register(&node.registry(), "b", r#""long""#)), 71);
}

#[test]
fn a_topic_that_would_lose_schemas_takes_none() {
    for (partitions, configs, reason) in [
        (1, &[("cleanup.policy", "delete")][..], "cleanup.policy"),
        (2, &[("cleanup.policy", "compact")], "2 partitions"),
    ] {
        let node = Node::start(REGISTRY);
        node.client().create("_schemas", partitions, configs);
        let (status, message) = register(&node.registry(), "a", r#""int""#);
        assert!(status == 500 && message.contains(reason), "{status} {message}");
    }
}

#[test]
fn invalid_requests_fail_and_change_nothing() {
    let node = Node::start(REGISTRY);
    let address = node.registry();
    let post = "POST /subjects/a/versions";
    let large = format!("{{\"schema\":\"{}\"}}", "x".repeat(5 << 20));
    for (request, headers, body, status) in [
        (post, JSON, large.as_str(), 413),
        (post, "Content-Type: text/plain\r\n", r#"{"schema":"\"int\""}"#, 415),
        (post, "", r#"{"schema":"\"int\""}"#, 415),
        (post, JSON, "{", 400),
        (post, JSON, "\u{0}", 400),
        ("GET /subjects/%ff%00/versions", "", "", 400),
        ("GET /none", "", "", 404),
        ("PATCH /subjects", "", "", 405),
    ] {
        let (got, message) = ask(&address, request, headers, body);
        assert_eq!(got, status, "{request}: {message}");
    }
    assert_eq!(ask(&address, "GET /subjects", "", ""), (200, "[]".into()));
}
