//! HTTP ingest.

use crate::fixture::*;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use wellhead_broker::extension::Operation;
use wellhead_client::Admin;
use wellhead_client::admin::NewTopic;
use wellhead_net::http::{HttpEndpoint, HttpRequest};
use wellhead_net::tls;
use wellhead_record::partitioner::{crc32, murmur2};

const NDJSON: &str = "Content-Type: application/x-ndjson\r\n";
const JSON: &str = "Content-Type: application/json\r\n";

fn post(cluster: &Cluster, node: usize, user: &str, path: &str, body: &str) -> (u16, Value) {
    let url =
        cluster.nodes[node].ingest_url().unwrap().replace("https://", &format!("https://{user}"));
    let ca_certificates =
        tls::read_ca_certificates(&std::fs::read(&cluster.ca).unwrap(), None).ok();
    let trusted =
        tls::Client::new(&tls::ClientSettings { ca_certificates, ..Default::default() }).unwrap();
    let is_otlp = path.starts_with("/v1/");
    let media_type = if is_otlp { "application/x-protobuf" } else { "application/json" };
    let request =
        HttpRequest { method: "POST", path, headers: &[("Content-Type", media_type)], body };
    let response = HttpEndpoint::parse(&url).unwrap().execute(&request, Some(&trusted)).unwrap();
    let body = if is_otlp { Value::Null } else { serde_json::from_slice(&response.body).unwrap() };
    (response.status, body)
}

fn check_access(cluster: &Cluster) {
    let status = |user, path: &str| post(cluster, cluster.nodes.len() - 1, user, path, "{}").0;
    cluster.create_topic("t");
    assert_eq!(
        ["", "ann:wrong@", "ann:pw@"].map(|user| status(user, "/topics/t")),
        [401, 401, 403]
    );
    assert_eq!(status("ann:pw@", "/producers"), 403);
    let otlp = |user| post(cluster, cluster.nodes.len() - 1, user, "/v1/logs", "").0;
    assert_eq!(["", "ann:pw@", "root:pw@"].map(otlp), [401, 403, 200]);
    eventually(|| {
        otlp("root:pw@") == 200
            && cluster.admin.topic_schema("otel_logs", SOON).is_ok_and(|s| s.contains("trace_id"))
    });
    cluster.set_acl(true, Operation::Write, "*", "127.0.0.1");
    assert_eq!(["/topics/t", "/topics/new"].map(|path| status("ann:pw@", path)), [200, 403]);
    assert_eq!(
        ["new", "__wellhead_catalog", "__consumer_offsets", "a/b"]
            .map(|t| status("root:pw@", &format!("/topics/{t}"))),
        [200, 400, 400, 400]
    );
    let created = cluster.nodes.last().unwrap().node().topic("new").unwrap();
    assert_eq!(created.partitions[0].replicas.len(), cluster.nodes.len());
    cluster.set_byte_rate(Some(1.0));
    assert_eq!([(); 2].map(|()| status("ann:pw@", "/topics/t?partition=0")), [200, 429]);
}

#[test]
fn one_node_applies_authentication_acls_and_quotas() {
    check_access(&Cluster::start(1));
}

#[test]
fn any_of_three_nodes_writes_each_line_once_through_a_failover() {
    let cluster = Cluster::start(3);
    check_access(&cluster);
    cluster.create_topic("u");
    let post = |node, path: &str, body: &str| post(&cluster, node, "root:pw@", path, body);
    let producer = post(0, "/producers", "").1["producer"].as_str().unwrap().to_owned();
    let path = |sequence| format!("/topics/u?partition=2&producer={producer}&sequence={sequence}");
    let first =
        (200, json!({ "records": 2, "offsets": [{ "partition": 2, "offset": 0, "records": 2 }] }));
    (0..3).for_each(|node| assert_eq!(post(node, &path(0), "{}\n{}"), first));
    assert_eq!(post(0, &path(3), "{}").0, 409);

    let mut expected = vec!["={}".to_owned(); 2];
    std::thread::scope(|scope| {
        let closing = scope.spawn(|| cluster.nodes[2].close().unwrap());
        eventually(|| {
            let (is_last, line) =
                (closing.is_finished(), json!({ "n": expected.len() }).to_string());
            let (_, response) = post(0, "/topics/u?partition=2", &line);
            assert_eq!(response["offsets"][0]["offset"], expected.len(), "{response}");
            expected.push(format!("={line}"));
            is_last
        });
    });
    assert_eq!(post(1, &path(0), "{}\n{}"), first);
    assert_eq!(read(&cluster.as_user("root"), "u", 2, expected.len()), expected);
}

/// An unsecured node with the topic `t`, for raw requests.
struct Server {
    broker: Broker,
    client: Pairs,
    _dir: tempfile::TempDir,
}

impl Server {
    fn start() -> Server {
        let dir = tempfile::tempdir().unwrap();
        let properties = [
            ("wellhead.ingest.listeners", "127.0.0.1:0"),
            ("registry.listeners", "127.0.0.1:0"),
            ("wellhead.ingest.max.bytes", "100000"),
            ("message.max.bytes", "1000"),
        ];
        let broker = Broker::start(&dir, properties).unwrap();
        let client = pairs(&[("bootstrap.servers", &broker.embedded_address())]);
        create(&Admin::new(client.clone()).unwrap(), NewTopic { partitions: 5, ..topic("t") })
            .unwrap();
        Server { broker, client, _dir: dir }
    }

    fn send(&self, head: &str, body: &[u8]) -> TcpStream {
        let mut socket =
            TcpStream::connect(&self.broker.ingest_url().unwrap()["http://".len()..]).unwrap();
        socket.write_all(&[head.as_bytes(), b"Connection: close\r\n\r\n", body].concat()).unwrap();
        socket
    }

    fn post(&self, target: &str, headers: &str, body: &[u8]) -> (u16, Value) {
        response(self.send(
            &format!(
                "POST /topics/{target} HTTP/1.1\r\n{headers}Content-Length: {}\r\n",
                body.len()
            ),
            body,
        ))
    }
}

fn response(mut socket: TcpStream) -> (u16, Value) {
    let mut text = String::new();
    socket.read_to_string(&mut text).unwrap();
    assert!(!text.contains("access-control"), "{text}");
    (
        text[9..12].parse().unwrap(),
        serde_json::from_str(text.split_once("\r\n\r\n").unwrap().1).unwrap(),
    )
}

fn gzip(text: &str) -> Vec<u8> {
    let mut out = Vec::new();
    wellhead_record::compress(wellhead_record::Codec::Gzip, 1, text.as_bytes(), &mut out).unwrap();
    out
}

#[test]
fn lines_keep_their_bytes_and_order_and_are_partitioned_by_key() {
    let server = Server::start();
    let lines: Vec<_> = (0..500).map(|n| format!(r#"{{"n": {n}.0, "a b":"\u00e9"}}"#)).collect();
    // Readers that stop after the first gzip member lose lines (Data Prepper #1568).
    let body =
        [gzip(&format!("\u{feff}{}\r\n\n", lines[0])), gzip(&lines[1..].join("\n"))].concat();
    let (_, response) =
        server.post("t?key=a%20b", &format!("{NDJSON}Content-Encoding: gzip\r\n"), &body);
    assert_eq!(response["records"], 500, "{response}");
    let expected: Vec<_> = lines.iter().map(|line| format!("é={line}")).collect();
    assert_eq!(read(&server.client, "t", (crc32("é".as_bytes()) % 5) as i32, 500), expected);
    for key in -3..3 {
        let (_, response) = server.post(
            "t?key=k&partitioner=murmur2",
            NDJSON,
            json!({ "k": key }).to_string().as_bytes(),
        );
        assert_eq!(
            response["offsets"][0]["partition"],
            (murmur2(key.to_string().as_bytes()) & 0x7fff_ffff) % 5
        );
    }
    assert_eq!(server.post("t", NDJSON, b"\n"), (200, json!({ "records": 0, "offsets": [] })));
}

#[test]
fn keys_follow_the_partitioner_of_their_topic() {
    let server = Server::start();
    let configs = pairs(&[("wellhead.key.partitioner", "murmur2")]);
    let events = NewTopic { partitions: 7, configs, ..topic("events") };
    create(&Admin::new(server.client.clone()).unwrap(), events).unwrap();
    let post = |query| {
        server.post(&format!("events?key=k{query}"), NDJSON, b"{\"k\":\"a\"}\n{\"k\":\"kafka\"}")
    };
    for (query, line) in [("&partitioner=consistent", 1), ("&partition=5", 2)] {
        let (status, response) = post(query);
        assert_eq!((status, &response["error"]), (400, &json!("INVALID_RECORD")));
        assert_eq!(response["line"], line);
    }
    let first = |partition| json!({ "partition": partition, "offset": 0, "records": 1 });
    assert_eq!(post("").1["offsets"], json!([first(3), first(5)]));
}

#[test]
fn a_rejected_request_writes_nothing() {
    let server = Server::start();
    let (long, deep) =
        (json!({ "k": "x".repeat(500) }).to_string(), format!(r#"{{"a":{}"#, "[".repeat(90_000)));
    for (line, status, reason) in [
        (&br#"{"k":1,}"#[..], 400, "column 8"),
        // WaveHouse #398 dropped the second object.
        (br#"{"k":1}{"k":2}"#, 400, "trailing characters"),
        (br#"[{"k":1}]"#, 400, "one JSON object per line"),
        (b"{\"k\":1,\"v\":\xff}", 400, "expected value"),
        (br#"{"a":{"k":1}}"#, 400, "is missing"),
        (br#"{"k":null}"#, 400, "as the key"),
        (br#"{"k":123456789012345678901}"#, 400, "as the key"),
        (deep.as_bytes(), 400, "EOF"),
        (long.as_bytes(), 413, "max.message.bytes"),
    ] {
        for target in ["t?key=k&partition=0", "new?key=k"] {
            let (got, error) = server.post(target, NDJSON, &[b"{\"k\":1}\n\n", line].concat());
            assert_eq!((got, &error["line"]), (status, &json!(3)), "{error}");
            assert!(error["message"].as_str().unwrap().contains(reason), "{error}");
        }
    }

    let status = |headers: &str, body: &[u8]| server.post("t?partition=0", headers, body).0;
    let (zipped, many) = (format!("{NDJSON}Content-Encoding: gzip\r\n"), "{}\n".repeat(40_000));
    assert_eq!(status(NDJSON, many.repeat(10).as_bytes()), 413);
    assert_eq!(status(&zipped, &gzip(&many)), 413);
    assert_eq!(status(&zipped, gzip("{}\n").split_last().unwrap().1), 400);
    assert_eq!(status(&zipped, &[gzip("{}\n"), b"{}".into()].concat()), 400);
    assert_eq!(status(&format!("{NDJSON}Content-Encoding: br\r\n"), b"{}"), 415);

    let head = format!("POST /topics/t?partition=0 HTTP/1.1\r\n{NDJSON}");
    let chunks = format!("{:x}\r\n{many}\r\n0\r\n\r\n", many.len());
    assert_eq!(
        response(server.send(&format!("{head}Transfer-Encoding: chunked\r\n"), chunks.as_bytes()))
            .0,
        413
    );
    let mut truncated = server.send(&format!("{head}Content-Length: 9\r\n"), b"{}\n");
    truncated.shutdown(Shutdown::Write).unwrap();
    truncated.read_to_end(&mut Vec::new()).unwrap();

    for query in ["kye=k", "partition=1", "sequence=0", "producer=0-00000000&sequence=0"] {
        assert_eq!(server.post(&format!("t?partition=0&{query}"), NDJSON, b"{}").0, 400, "{query}");
    }
    assert_eq!(server.post("t?partition=5", NDJSON, b"{}").0, 404);

    assert!(server.broker.node().topic("new").is_none());
    assert_eq!(server.post("t?partition=0", NDJSON, b"{}").1["offsets"][0]["offset"], 0);
}

#[test]
fn json_is_any_sequence_of_objects_and_arrays() {
    let (server, mut expected) = (Server::start(), Vec::new());
    for (body, records) in [
        (
            &br#" [ {"k":1} , {"k":"]},{\""} ] "#[..],
            &[r#"1={"k":1}"#, r#"]},{"={"k":"]},{\""}"#][..],
        ),
        (br#"{"k":2}{"k":3}[][{"k":4}]"#, &[r#"2={"k":2}"#, r#"3={"k":3}"#, r#"4={"k":4}"#]),
        (b"\xef\xbb\xbf{\r\n  \"k\": 5,\n  \"v\": [\n1.0 ]\n}\n", &[r#"5={"k": 5,"v": [1.0 ]}"#]),
        (b"[]", &[]),
    ] {
        for media_type in [JSON, "Content-Type: application/cloudevents+json; charset=utf-8\r\n"] {
            let (_, response) = server.post("t?partition=0&key=k", media_type, body);
            assert_eq!(response["records"], records.len(), "{response}");
            expected.extend_from_slice(records);
        }
    }
    for (body, reason) in [
        ("[{},\n {\"a\":\n  x}]", "line 3: expected value at column 3"),
        ("[{},]", "expected value at column 5"),
        ("[{} {}]", "expected `,` or `]` at column 5"),
        ("[{}", "expected `,` or `]`"),
        ("[{},", "not closed"),
        ("{},{}", "expected value at column 3"),
        ("{}{", "EOF"),
        ("[{},\n [{}]]", "line 2: expected a JSON object (the value at column 2)"),
    ] {
        let (status, error) = server.post("t?partition=0", JSON, body.as_bytes());
        assert!(status == 400 && error["message"].as_str().unwrap().contains(reason), "{error}");
    }
    assert_eq!(read(&server.client, "t", 0, expected.len()), expected);
}

#[test]
fn only_an_array_may_have_twice_the_body_limit() {
    let server = Server::start();
    for (json, padding, status) in
        [("[{}]", 150_000, 200), ("[{}]", 200_000, 413), ("{}", 150_000, 413)]
    {
        let body = json.to_owned() + &" ".repeat(padding);
        assert_eq!(
            server.post("t?partition=0", JSON, body.as_bytes()).0,
            status,
            "{json} {padding}"
        );
    }
}

#[test]
fn one_bad_record_need_not_cost_its_batch() {
    let (server, mut expected) = (Server::start(), Vec::new());
    let invalid = format!("{{\"k\":2}}\n7\n{{}}\n{}\n{{\"k\":3}}", json!({ "k": "x".repeat(500) }));
    for media_type in [NDJSON, JSON] {
        let post = |query, body| server.post(&format!("t?partition=0&{query}"), media_type, body).1;
        let response = post("key=k", b"{\"k\":1,\"\xff\":\"caf\xe9\"}");
        assert_eq!(response["warning"], "replaced invalid UTF-8 with U+FFFD in 1 record(s)");
        let cut = post("key=k", br#"{"k":"\ud83d","\uDE00":"\ud83d\ud83d\ude00\\ud83d"}"#);
        assert_eq!(cut["warning"], response["warning"]);
        let response = post("key=k&on_error=skip", invalid.as_bytes());
        assert_eq!(response["rejected"], 3);
        assert!(response["warning"].as_str().unwrap().contains("line 2: expected"), "{response}");
        expected.extend([
            "1={\"k\":1,\"\u{fffd}\":\"caf\u{fffd}\"}",
            concat!("\u{fffd}=", r#"{"k":"\ufffd","\ufffd":"\ufffd\ud83d\ude00\\ud83d"}"#),
            r#"2={"k":2}"#,
            r#"3={"k":3}"#,
        ]);
    }
    assert_eq!(read(&server.client, "t", 0, expected.len()), expected);
}

#[test]
fn a_web_page_cannot_post() {
    let server = Server::start();
    let disguised = "text/plain; application/json";
    for headers in [String::new(), format!("Content-Type: {disguised}\r\n")] {
        assert_eq!(server.post("t", &headers, b"{}").0, 415);
    }
    assert_eq!(server.post("t", &format!("{NDJSON}Origin: null\r\n"), b"{}").0, 403);
    assert_eq!(response(server.send("OPTIONS /topics/t HTTP/1.1\r\nOrigin: null\r\n", b"")).0, 403);
    assert_eq!(response(server.send("GET /topics/t HTTP/1.1\r\n", b"")).0, 405);

    let registry = HttpEndpoint::parse(&server.broker.registry_url().unwrap()).unwrap();
    let request = HttpRequest {
        method: "POST",
        path: "/subjects/t/versions",
        headers: &[("Content-Type", disguised)],
        body: r#"{"schema":"\"int\""}"#,
    };
    assert_eq!(registry.execute(&request, None).unwrap().status, 415);
}
