//! Tests with real brokers in this process, and their helpers.

mod bounds;
mod chains;
mod dead_letters;
mod edited_chains;
mod edits;
mod instances;
mod isolation;
mod loans;
mod lookups;
mod names;
mod owners;
mod pipeline_edits;
mod pipelines;
mod programs;
mod pruning;
mod pull;
mod recovery;
mod refills;
mod shadowing;
mod statements;
mod whole_commits;

pub use bounds::simulated_volume;

use crate::{Client, PREFIX, QueryServer};
use serde_json::Value;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Result};
use wellhead_broker::ExtendedBroker;
use wellhead_client::{
    Admin, Consumer, Event, OFFSET_BEGINNING, Producer, ProducerRecord, TopicPartition,
};
use wellhead_expr::chunk::Chunk;
use wellhead_formats::format::Format;
use wellhead_session::{Connection, Output, Parameters};

type Broker = ExtendedBroker<QueryServer>;

const TIMEOUT: Duration = Duration::from_secs(180);
const ORDERS: &str = "CREATE STREAM orders (item string KEY, n int) WITH (partitions = 2);";
const TOTALS: &str =
    "CREATE MATERIALIZED VIEW totals AS SELECT item, sum(n) AS n FROM orders GROUP BY item;";
const COPIES: &str = "CREATE STREAM copies AS SELECT item, n FROM orders;";
const SMALL: [(&str, &str); 2] =
    [("offsets.topic.num.partitions", "2"), ("transaction.state.log.num.partitions", "2")];

fn open(directory: &Path, properties: &[(&str, &str)]) -> (Broker, User) {
    let broker = Broker::start(directory, SMALL.iter().chain(properties).copied()).unwrap();
    let user = User::new(&[("bootstrap.servers", &broker.embedded_address())]);
    (broker, user)
}

#[track_caller]
fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// The messages of a script, and then its warnings.
fn report(output: &Output) -> String {
    let warnings = output.warnings.iter().map(|warning| format!("\nWarning: {warning}"));
    output.message.clone() + &warnings.collect::<String>()
}

/// The values of one column.
fn column_of(rows: &Value, name: &str) -> Vec<Value> {
    rows.as_array().unwrap().iter().map(|row| row[name].clone()).collect()
}

fn json_rows(chunks: &[Chunk]) -> Value {
    let mut bytes = Vec::new();
    for chunk in chunks {
        let mut encoder = Format::Json.encoder(chunk.schema.fields()).unwrap();
        encoder.encode(&chunk.columns, &mut bytes, &mut Vec::new()).unwrap();
    }
    serde_json::Deserializer::from_slice(&bytes).into_iter::<Value>().map(Result::unwrap).collect()
}

struct User {
    connection: Mutex<Connection>,
    client: Arc<Client>,
    admin: Admin,
    properties: Vec<(String, String)>,
}

impl User {
    fn new(properties: &[(&str, &str)]) -> User {
        let properties: Vec<_> = properties.iter().map(|&(k, v)| (k.into(), v.into())).collect();
        let admin = Admin::new(properties.clone()).unwrap();
        let connection = Connection::new(&properties, TIMEOUT).unwrap();
        let client = connection.names().client.clone();
        User { connection: Mutex::new(connection), client, admin, properties }
    }

    /// Runs a script on a connection of its own, so that nothing temporary outlasts it.
    fn execute_with(&self, script: &str, parameters: &Parameters) -> Result<Output> {
        let mut connection = self.connection.lock().duplicate();
        connection.run(script, parameters, &mut || true)
    }

    fn execute(&self, script: &str) -> Result<Output> {
        self.execute_with(script, &Parameters::new())
    }

    #[track_caller]
    fn run(&self, script: &str) -> Output {
        self.execute(script).expect(script)
    }

    #[track_caller]
    fn says(&self, script: &str, parts: &[&str]) {
        let said = report(&self.run(script));
        assert!(parts.iter().all(|part| said.contains(part)), "{script}: {said}");
    }

    #[track_caller]
    fn refused(&self, script: &str, part: &str) -> Code {
        let e = self.execute(script).expect_err(script);
        assert!(e.message().contains(part), "{script}: {e}");
        e.code
    }

    /// The rows of a script's last statement.
    #[track_caller]
    fn select(&self, script: &str) -> Value {
        json_rows(&self.run(script).chunks)
    }

    /// One column of a statement's rows.
    #[track_caller]
    fn column(&self, statement: &str, name: &str) -> Vec<Value> {
        column_of(&self.select(statement), name)
    }

    /// Inserts an order, and returns its item's row in `totals`.
    #[track_caller]
    fn order(&self, item: &str, n: i64) -> Value {
        self.run(&format!("INSERT INTO orders VALUES ('{item}', {n})"));
        self.client.catch_up(TIMEOUT).unwrap();
        self.select(&format!("SELECT * FROM totals WHERE item = '{item}'"))[0].clone()
    }

    /// A row of SHOW QUERIES, or null.
    fn query(&self, name: &str) -> Value {
        let all = self.select("SHOW QUERIES");
        all.as_array().unwrap().iter().find(|row| row["name"] == name).cloned().unwrap_or_default()
    }

    #[track_caller]
    fn await_state(&self, name: &str, state: &str, error: &str) {
        let mut last = Value::Null;
        until(&format!("{name} to be {state}: {error}"), || {
            if std::mem::replace(&mut last, self.query(name)) != last {
                eprintln!("{last}");
            }
            last["state"] == state && last["error"].as_str().unwrap_or("").contains(error)
        });
    }

    fn topics(&self) -> Vec<String> {
        let topics = self.admin.metadata(None, TIMEOUT).unwrap().topics;
        topics.iter().map(|topic| topic.name.to_string()).collect()
    }

    /// The internal topics and groups of stored queries.
    fn query_resources(&self) -> Vec<String> {
        let groups = self.admin.list_groups(&[], &[], TIMEOUT).unwrap().0;
        let names = groups.into_iter().map(|group| group.group_id).chain(self.topics());
        names.filter(|name| name.starts_with(PREFIX)).collect()
    }

    fn produce(&self, record: &ProducerRecord<'_>) {
        let producer = Producer::new(self.properties.clone()).unwrap();
        producer.send(record).unwrap();
        assert_eq!(producer.flush(TIMEOUT), 0);
    }

    fn write(&self, topic: &str, value: &Value) {
        self.produce(&ProducerRecord::to(topic).value(value.to_string().as_bytes()));
    }

    /// Deletes all records of a topic, as retention does.
    fn expire(&self, topic: &str) {
        let found = self.admin.describe_topics(&[topic], TIMEOUT).unwrap().remove(0).partitions;
        let ends: Vec<_> = found.iter().map(|p| TopicPartition::new(topic, p.id).at(-1)).collect();
        assert!(
            self.admin.delete_records(&ends, TIMEOUT).unwrap().iter().all(|o| o.error.is_none())
        );
    }

    /// The rows of a table by its first column, once all queries have caught up.
    #[track_caller]
    fn table(&self, name: &str) -> Value {
        self.client.catch_up(TIMEOUT).unwrap();
        self.select(&format!("SELECT * FROM {name} ORDER BY 1"))
    }

    /// The committed values of a topic, sorted.
    fn values(&self, topic: &str) -> Vec<String> {
        let eof = ("enable.partition.eof".to_owned(), "true".to_owned());
        let consumer = Consumer::new(self.properties.iter().cloned().chain([eof])).unwrap();
        let found = self.admin.describe_topics(&[topic], TIMEOUT).unwrap().remove(0).partitions;
        let mut open: Vec<_> =
            found.iter().map(|p| TopicPartition::new(topic, p.id).at(OFFSET_BEGINNING)).collect();
        consumer.assign(&open).unwrap();
        let mut values = Vec::new();
        until("the end of the topic", || {
            for event in consumer.poll(1_000, Duration::from_secs(1)).unwrap() {
                match event {
                    Event::Records(set) => values.extend(
                        set.iter()
                            .filter_map(|r| Some(String::from_utf8_lossy(r.value?).into_owned())),
                    ),
                    Event::PartitionEof { partition, .. } => {
                        open.retain(|p| p.partition != partition);
                    }
                    _ => {}
                }
            }
            open.is_empty()
        });
        values.sort();
        values
    }
}
