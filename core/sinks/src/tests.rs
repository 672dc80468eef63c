//! Validation of connections and options, and the targets' guards. `tests/interop/test_sinks.py`
//! has the tests against real servers.

use crate::io::Io;
use crate::target::{Checkpoint, Target};
use crate::{Connections, Environment, Relation, Sink, User};
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::TcpListener;
use std::time::Duration;
use tokio::sync::watch;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Result};
use wellhead_bucket::options::Options;
use wellhead_expr::{Field, Type};
use wellhead_formats::format::{Format, SourceSchema};
use wellhead_net::http::{HttpClient, HttpEndpoint};

const ADMIN: User<'_> = User { principal: "User:admin", is_super_user: true };
// Validation does no I/O, so nothing opens these.
const FOLDER: &str = "url=file:///lake";
const DATABASE: &str = "url=postgresql://ann@db.invalid/shop";

fn pairs(text: &str) -> Vec<(String, String)> {
    text.split(' ').filter_map(|p| p.split_once('=')).map(|(k, v)| (k.into(), v.into())).collect()
}

fn connections(keys: &str) -> Result<Connections> {
    Connections::parse(&pairs(&format!(" {keys}").replace(' ', " wellhead.connection.c.")), "")
}

fn source() -> Relation {
    Relation::from(SourceSchema {
        topic: "orders".into(),
        is_stream: true,
        key: vec![Field::new("id", Type::Int)],
        key_format: Format::Text,
        fields: vec![Field::new("city", Type::String)],
        format: Format::Json,
        time: None,
        defaults: Vec::new(),
    })
}

/// The sink's destination, or its error.
fn validate(keys: &str, options: &str) -> String {
    let options = pairs(&format!("connection=c {options}"));
    let sink = connections(keys).and_then(|c| Sink::new(&c, ADMIN, &options, &source()));
    sink.map_or_else(|e| e.message().to_owned(), |sink| sink.destination())
}

fn target(keys: &str) -> (Box<dyn Target>, watch::Sender<()>) {
    target_of(keys, &source())
}

fn target_of(keys: &str, source: &Relation) -> (Box<dyn Target>, watch::Sender<()>) {
    let connection = connections(keys).unwrap().get("c", ADMIN).unwrap().clone();
    let destination = connection.destination(&mut Options::new([]).unwrap(), source).unwrap();
    let (running, receiver) = watch::channel(());
    let io = Io::new(receiver).unwrap();
    (
        destination.target(
            io,
            Rng::seeded(1),
            &destination.default_policy(),
            &Environment::default(),
        ),
        running,
    )
}

fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    (listener, url)
}

fn s3(endpoint: &str) -> String {
    format!("url=s3://bucket/prefix endpoint={endpoint} access.key.id=ann secret.access.key=SECRET")
}

/// Answers the sink's probe with this status and headers, and returns the request's head.
fn answer_probe(listener: &TcpListener, response: &str, body: &str) -> String {
    let (mut stream, mut head) = (BufReader::new(listener.accept().unwrap().0), String::new());
    while stream.read_line(&mut head).unwrap() > 2 {}
    let rest = format!("ETag: 1\r\nContent-Length: {}\r\nConnection: close", body.len());
    write!(stream.get_mut(), "HTTP/1.1 {response}\r\n{rest}\r\n\r\n{body}").unwrap();
    head
}

#[test]
fn a_statement_cannot_leave_its_connection() {
    assert_eq!(validate(FOLDER, ""), "connection c, path orders");
    assert_eq!(validate(FOLDER, "path=a/day=1/"), "connection c, path a/day=1");
    for path in ["", "/", "/a", "..", "a/../..", "a//b", "a\\b", "a%2f", "s3://b", "a/_wellhead"] {
        assert!(validate(FOLDER, &format!("path={path}")).contains("not a valid path"), "{path}");
    }
    assert_eq!(validate(DATABASE, "table=t"), "connection c, table t (from topic orders)");
    for table in ["", "other.t", "t\";", "wellhead_sink_offsets", &"t".repeat(64)] {
        let error = validate(DATABASE, &format!("table={table}"));
        assert!(error.contains("not a valid table"), "{table}");
    }
}

#[test]
fn a_sink_refuses_the_folder_of_a_path_in_another_case() {
    let lake = tempfile::tempdir().unwrap();
    let url = format!("url=file://{}", lake.path().display());
    let (mut first, _running) = target(&url);
    assert_eq!(first.load().unwrap(), None);
    first.commit(&mut Checkpoint { version: 1, ..Checkpoint::default() }).unwrap();
    // Where the file system ignores case, these names exist already.
    for dir in [lake.path().to_owned(), lake.path().join("_wellhead")] {
        let _ = std::os::unix::fs::symlink("orders", dir.join("Orders"));
    }
    let mut twin = source();
    twin.schema.topic = "Orders".into();
    let (mut second, _running) = target_of(&url, &twin);
    let error = second.load().unwrap_err();
    assert!(error.message().contains("belongs to the sink with the path orders"), "{error}");
    assert!(first.load().unwrap().is_some());
}

#[test]
fn only_listed_principals_and_super_users_may_use_a_connection() {
    let ann = User { principal: "User:ann", is_super_user: false };
    for (listed, allowed) in
        [("", false), ("User:anna", false), ("User:b;User:ann", true), ("*", true)]
    {
        let connections = connections(&format!("{FOLDER} principals={listed}")).unwrap();
        let sink = Sink::new(&connections, ann, &pairs("connection=c"), &source());
        assert_eq!(sink.is_ok(), allowed, "{listed}");
    }
}

#[test]
fn sinks_stay_out_of_tiered_storage() {
    let create = |tier: &str, other: &str, options: &str| {
        let keys = |name, keys| format!(" {keys}").replace(' ', &format!(" {name}."));
        let properties = pairs(&(keys("tier", tier) + &keys("c", other)));
        let connections = Connections::parse(&properties, "tier").unwrap();
        let sink = Sink::new(&connections, ADMIN, &pairs(options), &source());
        sink.err().map(|e| e.message().to_owned())
    };
    let error = create(&format!("{FOLDER} principals=*"), DATABASE, "connection=tier").unwrap();
    assert!(error.contains("connection tier is reserved for tiered storage"), "{error}");

    let bucket = s3("https://s3.invalid");
    for (tier, other, path, overlaps) in [
        (FOLDER, FOLDER, "a", true),
        (FOLDER, "url=file:///lake/sinks", "a", true),
        (FOLDER, "url=file:///lakes", "a", false),
        (FOLDER, "url=file:///", "Lake/a", true),
        (FOLDER, "url=file:///other/..//./lake/", "a", true),
        ("url=file:///lake/a/tier", FOLDER, "a", true),
        ("url=file:///lake/a/tier", FOLDER, "a/b", false),
        ("url=file:///lake/_wellhead", FOLDER, "a", true),
        ("url=file:///bucket/prefix", &bucket, "a", false),
        (&bucket, &s3("https://S3.invalid:443/"), "a", true),
        (&bucket, &s3("https://other.invalid"), "a", false),
        (&bucket, &bucket.replace("/prefix", ""), "prefix", true),
        (&bucket, &bucket.replace("/prefix", ""), "prefix2", false),
    ] {
        let error = create(tier, other, &format!("connection=c path={path}"));
        let is_refused = error.map(|e| e.contains("overlaps the location of tiered storage"));
        assert_eq!(is_refused, overlaps.then_some(true), "{tier}, {other}, {path}");
    }
}

#[test]
fn invalid_settings_are_named_without_their_secrets() {
    let bucket = "url=s3://bucket endpoint=https://s3.invalid";
    for (keys, options, expected) in [
        (bucket, "", "wellhead.connection.c: the option access.key.id is required"),
        (&format!("{bucket} access.key.id=a secret.access.key="), "", "secret.access.key is req"),
        ("url=s3://bucket access.key.id=a secret.access.key=SECRET", "", "endpoint is required"),
        (&s3("https://a:SECRET@s3.invalid"), "", "the endpoint must be"),
        ("url=s3://a:SECRET@bucket", "", "the url must be s3://BUCKET"),
        ("url=postgresql://a:SECRET@db.invalid?SECRET=1", "", "the url must be postgresql://"),
        ("url=postgresql://db.invalid?service=SECRET", "", "service is not supported"),
        (&format!("{bucket} credentials=instance"), "", "credentials.endpoint is required"),
        (&format!("{bucket} credentials=container"), "", "credentials.endpoint is required"),
        (&format!("{bucket} credentials=web_identity"), "", "credentials.endpoint is required"),
        ("url=https://a:SECRET@hook.invalid/", "", "credentials belong in header.Authorization"),
        ("url=https://hook.invalid/SECRET secret=SECRET!", "", "the secret must be whsec_"),
        ("url=https://hook.invalid/ header.Webhook-Id=SECRET", "", "invalid or reserved"),
        ("url=https://hook.invalid/ header.A=SECRET\n", "", "invalid or reserved"),
        ("url=https://hook.invalid/SECRET", "batch=0", "batch must be from 1"),
        ("url=https://hook.invalid/SECRET", "max_backoff=0s", "max_backoff must be a duration"),
        ("url=https://hook.invalid/SECRET", "path=a", "unknown option path"),
        ("url=https://hook.invalid/SECRET", "", "connection c, webhook (from topic orders)"),
        (FOLDER, "from=0@-1", "from must be 'earliest'"),
        (FOLDER, "partition_by=city", "'day' or 'hour'"),
        ("url=mysql://a:SECRET@db.invalid", "", "must start with file://"),
        ("url=file://lake", "", "absolute path"),
        ("url=file:///lake password=SECRET", "", "unknown option password"),
        (FOLDER, "url=file:///other", "unknown option url"),
        (FOLDER, "connection=d", "connection is set twice"),
        (FOLDER, "commit_interval=0s", "commit_interval must be a duration"),
        (FOLDER, "commit_bytes=-1", "commit_bytes must be from 1"),
        (DATABASE, "schema=other", "unknown option schema"),
        (DATABASE, "key=id,town", "'town' is unknown"),
    ] {
        let error = validate(keys, options);
        assert!(error.contains(expected) && !error.contains("SECRET"), "{keys}: {error}");
    }
}

#[test]
fn a_folder_commits_by_compare_and_set_and_notices_lost_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("lake");
    let keys = format!("url=file://{}", root.display());
    let (mut first, mut second) = (target(&keys), target(&keys));
    assert!(first.0.load().unwrap_err().message().contains("create or mount"));
    std::fs::create_dir(&root).unwrap();
    assert_eq!((first.0.load(), second.0.load()), (Ok(None), Ok(None)));

    let checkpoint = |writer| Checkpoint { version: 1, writer, ..Checkpoint::default() };
    first.0.commit(&mut checkpoint(1)).unwrap();
    assert_eq!(second.0.commit(&mut checkpoint(2)).unwrap_err().code, Code::CONFLICT);
    assert_eq!(second.0.load(), Ok(Some(checkpoint(1))));

    std::fs::write(root.join("_wellhead/orders/000000000001.json"), "{").unwrap();
    assert!(first.0.load().unwrap_err().message().contains("corrupt"));
    std::fs::write(root.join("orders/wellhead-1.parquet"), "").unwrap();
    std::fs::remove_dir_all(root.join("orders/_wellhead")).unwrap();
    assert!(first.0.load().unwrap_err().message().contains("orders/_wellhead is missing"));
    std::fs::remove_dir_all(root.join("_wellhead")).unwrap();
    assert!(first.0.load().unwrap_err().message().contains("but not its offsets"));
}

#[test]
fn an_interrupted_commit_is_finished_only_with_its_file() {
    let root = tempfile::tempdir().unwrap();
    let (mut target, _running) = target(&format!("url=file://{}", root.path().display()));
    let log = root.path().join("orders/_wellhead");
    std::fs::create_dir_all(&log).unwrap();
    let commit = |version: u64, more: &str| {
        let manifest = format!(
            r#"{{"checkpoint": {{"version": {version}, "epoch": 0, "writer": 1, "topic": "orders",
                "topic_id": "a", "offsets": {{"0": 5}}, "written": 5, "dropped": 0}},
                "file_id": 1{more}}}"#
        );
        std::fs::write(log.join(format!("{version:012}.json")), manifest).unwrap();
    };
    // As release 0.3 wrote it.
    commit(2, "");
    std::fs::write(log.join("000000000002-0000000000000001.staged"), "rows").unwrap();
    assert_eq!(target.load().unwrap().unwrap().offsets[&0], 5);
    let published = root.path().join("orders/wellhead-000000000002-0000000000000001.parquet");
    std::fs::remove_file(published).unwrap();

    commit(3, r#", "folders": [""]"#);
    let error = target.load().unwrap_err();
    assert!(error.message().contains("or delete orders/_wellhead/000000000003.json"), "{error}");
    std::fs::remove_file(log.join("000000000003.json")).unwrap();
    assert_eq!(target.load().unwrap().unwrap().version, 2);
}

#[test]
fn a_store_that_ignores_conditional_writes_is_refused() {
    let (listener, url) = listen();
    let store = std::thread::spawn(move || [(); 2].map(|()| answer_probe(&listener, "200 OK", "")));
    assert_eq!(target(&s3(&url)).0.load().unwrap_err().code, Code::UNSUPPORTED_FEATURE);
    for head in store.join().unwrap() {
        assert!(head.starts_with("PUT /bucket/prefix/orders/_wellhead/probe "), "{head}");
        assert!(head.contains("if-none-match: *") && head.contains("Credential=ann/"), "{head}");
    }
}

#[test]
fn an_s3_error_does_not_echo_credentials() {
    let (listener, url) = listen();
    let body = "<Error><Code>Expired</Code><Message>Old</Message><Token-0>SECRET</Token-0></Error>";
    let store = std::thread::spawn(move || answer_probe(&listener, "400 Bad Request", body));
    let error = target(&s3(&url)).0.load().unwrap_err().to_string();
    assert!(error.contains("Expired: Old") && !error.contains("SECRET"), "{error}");
    store.join().unwrap();
}

#[test]
fn the_s3_client_contacts_only_its_endpoint() {
    let ((listener, url), (other, other_url)) = (listen(), listen());
    let redirect = format!("303 See Other\r\nLocation: {other_url}/");
    let store = std::thread::spawn(move || answer_probe(&listener, &redirect, ""));
    assert!(target(&s3(&url)).0.load().unwrap_err().message().contains("303"));
    store.join().unwrap();

    let client = HttpClient::new(HttpEndpoint::parse(&url).unwrap(), None, Duration::from_secs(5));
    let request = ureq::http::Request::get(other_url).body(&[][..]).unwrap();
    assert!(client.execute(request).unwrap_err().message().contains("not the configured endpoint"));

    other.set_nonblocking(true).unwrap();
    assert_eq!(other.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn stopping_interrupts_a_stalled_request() {
    let postgres = |url: &str| url.replace("http://", "url=postgresql://a@") + "?sslmode=disable";
    for keys in [s3, postgres] {
        let (listener, url) = listen();
        let (mut target, running) = target(&keys(&url));
        let server = std::thread::spawn(move || listener.accept().inspect(|_| drop(running)));
        assert_eq!(target.load().unwrap_err().code, Code::DESTROY);
        drop(target);
        server.join().unwrap().unwrap();
    }
}
