//! An embedded broker, and a session that queries its topics.
#![allow(dead_code, reason = "each test file uses some of it")]

use std::path::Path;
use std::time::Duration;
use wellhead_broker::Broker;
use wellhead_client::admin::NewTopic;
use wellhead_client::{Admin, Producer, ProducerRecord};
use wellhead_datafusion::Engine;
use wellhead_sql::parse::{Grammar, parse_script};
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams::plan::Plan;
use wellhead_streams::sql::{Catalog, OneOffQuery};
use wellhead_streams::{Chunk, Format};
use wellhead_streams_sql::one_off_query;

pub const WAIT: Duration = Duration::from_secs(30);

pub struct Session {
    pub engine: Engine,
    pub catalog: Catalog,
    pub admin: Admin,
    pub producer: Producer,
    pub broker: Broker,
    dir: tempfile::TempDir,
}

impl Session {
    pub fn open() -> Session {
        Session::with(&[])
    }
    /// With client properties for the connection that queries read through.
    pub fn with(reader: &[(&str, &str)]) -> Session {
        Session::start(tempfile::tempdir().expect("a directory"), &[], reader)
    }
    /// Stops the broker, passes its data directory to `offline`, and starts it with `properties`.
    pub fn restart(self, properties: &[(&str, &str)], offline: impl FnOnce(&Path)) -> Session {
        self.broker.close().expect("a clean shutdown");
        offline(&self.dir.path().join("data"));
        Session { catalog: self.catalog, ..Session::start(self.dir, properties, &[]) }
    }
    fn start(
        dir: tempfile::TempDir,
        properties: &[(&str, &str)],
        reader: &[(&str, &str)],
    ) -> Session {
        let pair = |k: &str, v: &str| (k.to_owned(), v.to_owned());
        let defaults = [("listeners", "127.0.0.1:0"), ("wellhead.durability", "page-cache")];
        let properties: Vec<_> =
            defaults.iter().chain(properties).map(|(k, v)| pair(k, v)).collect();
        let broker = Broker::open(&dir.path().join("data"), &properties);
        let broker = broker.expect("a broker");
        let client = [pair("bootstrap.servers", &broker.bootstrap_servers())];
        let given: Vec<(String, String)> =
            client.iter().cloned().chain(reader.iter().map(|(k, v)| pair(k, v))).collect();
        Session {
            engine: Engine::new(&given, WAIT).expect("an engine").with_cache(None),
            catalog: Catalog::new(),
            admin: Admin::new(client.iter().cloned()).expect("an admin"),
            producer: Producer::new(client.iter().cloned()).expect("a producer"),
            broker,
            dir,
        }
    }
    /// Runs the statements and returns the query results as JSON lines.
    pub fn run(&mut self, text: &str) -> Result<Vec<String>, String> {
        let mut lines = Vec::new();
        let script = parse_script(text, Grammar::Cluster).map_err(|e| e.message().to_owned())?;
        for Parsed { statement, position: at, .. } in script {
            match statement {
                Statement::OneOff { query, describes } => {
                    let q = one_off_query(&query, describes).unwrap();
                    lines.extend(self.ask(&q).map_err(|e| at.annotate(&e).message().to_owned())?);
                }
                s => {
                    self.catalog.execute(&mut Plan::default(), &s).expect("a declaration");
                    if let Statement::Create { name, .. } = &s
                        && let Some(sink) = &self.catalog.find(name).expect("it was made").0.sink
                    {
                        self.topic(&sink.topic, sink.partitions.unwrap_or(1));
                    }
                }
            }
        }
        Ok(lines)
    }
    /// Writes rows as INSERT would. Each is a line of CSV, whose times are milliseconds.
    pub fn insert(&self, into: &str, rows: &[&str]) {
        self.write(into, rows, false);
    }
    /// Writes a tombstone for the key of each row.
    pub fn delete(&self, from: &str, rows: &[&str]) {
        self.write(from, rows, true);
    }
    fn write(&self, name: &str, rows: &[&str], deletes: bool) {
        let (entry, _, schema) = self.catalog.find(name).expect("it is declared");
        let topic = &entry.sink.as_ref().expect("a topic").topic;
        let lines: Vec<_> = rows.iter().map(|row| Some(row.as_bytes())).collect();
        let csv = Format::Csv { delimiter: ',' };
        let decoded = csv.decoder(schema.fields()).expect("a decoder").decode(&lines);
        assert!(decoded.bad.is_empty(), "{rows:?} do not fit {name}");

        for r in self.catalog.encode_columns(name, &decoded.columns, deletes).expect("rows") {
            let (key, value) = (r.key.as_deref(), r.value.as_deref());
            let timestamp_ms = r.timestamp.unwrap_or(0);
            let record = ProducerRecord { key, value, timestamp_ms, ..ProducerRecord::to(topic) };
            self.producer.send(&record).expect("it is sent");
        }
        assert_eq!(self.producer.flush(WAIT), 0);
    }
    pub fn topic(&self, name: &str, partitions: i32) {
        let new =
            NewTopic { name: name.to_owned(), partitions, replication: -1, ..NewTopic::default() };
        self.admin.create_topics(&[new], WAIT, false).expect("an answer");
    }
    pub fn ask(&self, q: &OneOffQuery) -> wellhead_base::Result<Vec<String>> {
        let mut answer = self.engine.execute(q, &self.catalog)?;
        let schema = answer.schema().clone();
        let mut lines = Vec::new();
        while let Some(columns) = answer.next(q, || true)? {
            let rows = columns.first().map_or(0, |c| c.len());
            let chunk = Chunk::new(schema.clone(), columns, vec![0; rows]);
            let (mut bytes, mut ends) = (Vec::new(), Vec::new());
            Format::Json.encoder(schema.fields())?.encode(&chunk.columns, &mut bytes, &mut ends)?;
            let mut from = 0;
            for end in ends {
                lines.push(String::from_utf8_lossy(&bytes[from..end]).into_owned());
                from = end;
            }
        }
        // A connection fails the query for a value that cannot be computed.
        if let Some(failure) = answer.warnings().failures().iter().next() {
            return Err(failure.to_error());
        }
        for u in answer.warnings().all() {
            lines.push(format!(
                "{} of {} at {}-{}: {}",
                u.count, u.topic, u.partition, u.offset, u.why
            ));
        }
        Ok(lines)
    }
    #[track_caller]
    pub fn is(&mut self, text: &str, want: &[&str]) {
        assert_eq!(self.run(text).unwrap_or_else(|e| panic!("{text}: {e}")), want, "{text}");
    }
}

/// The one-off query that ends a script.
pub fn one_off(text: &str) -> wellhead_base::Result<OneOffQuery> {
    match parse_script(text, Grammar::Cluster)?.pop().map(|last| last.statement) {
        Some(Statement::OneOff { query, describes }) => one_off_query(&query, describes),
        _ => panic!("{text} has no one-off query"),
    }
}
