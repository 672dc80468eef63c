//! The schema registry of this node: its machine over the topic `_schemas`, asked over HTTP.
//!
//! Owns: the order of requests, the records' way to the topic and back, bounds on bodies and time.
//! Does not own: what is decided (`wellhead-registry`), connections (`http`).
//!
//! The state is what was read from the topic, and nothing else changes it. So an answer that
//! depends on a record is given only when that record is durable, and a registry that runs
//! elsewhere on the same topic, or a tool that copies one, is followed. One change is decided at a
//! time; whatever changes nothing does not wait for its turn.

use crate::config::Listener;
use crate::http::{self, Door, with_type};
use crate::login::web;
use crate::node::Node;
use crate::partitions::Partition;
use crate::security::rights::Rights;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::header::{CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE};
use hyper::{Method, Request, Response, StatusCode, body::Incoming};
use parking_lot::RwLock;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use wellhead_auth::acl::Operation;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_base::{Code, Result, TopicId};
use wellhead_log::{Origin, ReadUpTo};
use wellhead_record::{BatchBuilder, Batches, BuilderOptions, NO_HEADERS};
use wellhead_registry::{Answer, Decision, Record, State, TOPIC, store, too_large};
use wellhead_state::image::{CreateTopics, NewTopic};

const CONNECTIONS_MAX: usize = 512;
/// Clients keep connections for later; one that rests for longer is closed.
const HEAD: Duration = Duration::from_secs(120);
/// Long enough for none to end while it is in use.
const CONNECTION: Duration = Duration::from_secs(24 * 3600);
/// A request's body must come within this.
const BODY: Duration = Duration::from_secs(30);
const BODY_BYTES_MAX: usize = 4 << 20;
/// How long a change may take to become durable.
const DURABLE: Duration = Duration::from_secs(30);
/// Read from the topic in one go.
const READ_BYTES: usize = 1 << 20;
/// Records of one change go to the topic in batches of about this size, below what any topic takes.
const BATCH_BYTES: usize = 256 << 10;

const JSON: &str = "application/vnd.schemaregistry.v1+json";

/// See the module.
struct Registry {
    node: Arc<Node>,
    followed: RwLock<Followed>,
    /// Whoever changes something has it, from the decision until its records were read back.
    turn: tokio::sync::Mutex<()>,
    /// Whether clients log in.
    guarded: bool,
}

/// The state as of an offset of the topic.
#[derive(Default)]
struct Followed {
    state: State,
    /// The topic that it comes from: one made anew under the name is another.
    topic: TopicId,
    next: i64,
}

/// Answers on the listener until the task is aborted.
pub fn listen(node: &Arc<Node>, listener: &Listener) -> Result<(SocketAddr, JoinHandle<()>)> {
    let registry = Arc::new(Registry {
        node: node.clone(),
        followed: RwLock::default(),
        turn: tokio::sync::Mutex::new(()),
        guarded: listener.protocol.sasl,
    });
    let answer = move |request: Request<Incoming>| -> http::Answering {
        let registry = registry.clone();
        Box::pin(async move { registry.answer(request).await })
    };
    let door = Door {
        what: "the schema registry",
        connections_max: CONNECTIONS_MAX,
        head: HEAD,
        connection: CONNECTION,
        tls: node.certificate_of(listener),
        answer: Box::new(answer),
    };
    http::listen(&node.runtime, listener, door)
}

fn refused(status: u16, message: impl Into<String>) -> Answer {
    wellhead_registry::Refusal { status, code: u32::from(status), message: message.into() }.into()
}
fn failed(why: impl Into<String>) -> Answer {
    store(why).into()
}

fn response(answer: Answer) -> Response<Full<Bytes>> {
    let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    with_type(status, answer.body, JSON)
}

/// Whether a body is one of a client: a web page of elsewhere can send others without being asked.
fn is_json(request: &Request<Incoming>) -> bool {
    let given = request
        .headers()
        .get(CONTENT_TYPE)
        .and_then(|t| t.to_str().ok())
        .unwrap_or("")
        .to_ascii_lowercase();
    given.is_empty() && request.method() != Method::POST
        || given.contains("json")
        || given.starts_with("application/octet-stream")
}

impl Registry {
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let rights = match web::let_in(&self.node, &request, self.guarded).await {
            Ok(rights) => rights,
            Err(why) => {
                let mut response = response(refused(401, why));
                response.headers_mut().insert(
                    WWW_AUTHENTICATE,
                    HeaderValue::from_static("Basic realm=\"schema registry\", charset=\"UTF-8\""),
                );
                return response;
            }
        };
        let method = request.method().as_str().to_owned();
        let target = request.uri().path_and_query().map_or("/", |p| p.as_str()).to_owned();
        if matches!(*request.method(), Method::POST | Method::PUT) && !is_json(&request) {
            return response(refused(
                415,
                format!("HTTP 415 Unsupported Media Type: send Content-Type: {JSON}"),
            ));
        }
        let body = match tokio::time::timeout(
            BODY,
            Limited::new(request.into_body(), BODY_BYTES_MAX).collect(),
        )
        .await
        {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(e)) if e.is::<LengthLimitError>() => {
                return response(refused(
                    413,
                    format!("a request's body has at most {BODY_BYTES_MAX} bytes"),
                ));
            }
            Ok(Err(_)) | Err(_) => {
                return response(refused(
                    408,
                    format!("the request's body did not come within {} s", BODY.as_secs()),
                ));
            }
        };
        // What was begun is brought to its end, whether or not the client waits for it.
        let runtime = self.node.runtime.clone();
        let answered =
            runtime.spawn(async move { self.serve(&method, &target, &body, &rights).await }).await;
        response(answered.unwrap_or_else(|_| {
            failed("the node is stopping, or the request broke it; its log says which")
        }))
    }

    async fn serve(
        self: Arc<Self>,
        method: &str,
        target: &str,
        body: &Bytes,
        rights: &Rights,
    ) -> Answer {
        let may = |operation: Operation| rights.topic(operation, TOPIC).is_ok();
        if !may(Operation::Read) && !may(Operation::Write) {
            return refused(
                403,
                format!("no right to read the topic {TOPIC}, where the schemas are"),
            );
        }
        let decision = match self.decide(method, target, body).await {
            Ok(decision) if decision.records.is_empty() => return decision.answer,
            Ok(_) if !may(Operation::Write) => {
                return refused(
                    403,
                    format!("no right to write to the topic {TOPIC}, where the schemas are"),
                );
            }
            Ok(_) => {
                // Something is to be changed: decided again when nobody else changes anything.
                let _turn = self.turn.lock().await;
                match self.decide(method, target, body).await {
                    Ok(decision) => self.carry_out(decision).await,
                    Err(answer) => Err(answer),
                }
            }
            Err(answer) => Err(answer),
        };
        decision.unwrap_or_else(|answer| answer)
    }

    /// What the request comes to, now that everything visible was read. Reading schemas may take
    /// long, so it runs where blocking is allowed.
    async fn decide(
        self: &Arc<Self>,
        method: &str,
        target: &str,
        body: &Bytes,
    ) -> Result<Decision, Answer> {
        let (registry, method, target, body) =
            (self.clone(), method.to_owned(), target.to_owned(), body.clone());
        let decided = self.node.spawn_blocking(move || {
            registry.follow()?;
            let cluster = registry.node.metadata.image().cluster_id().to_owned();
            let request =
                wellhead_registry::Request { method: &method, target: &target, body: &body };
            Ok(registry.followed.read().state.decide(request, &cluster))
        });
        decided.await.unwrap_or_else(|_| {
            Err(failed("the node is stopping, or the request broke it; its log says which"))
        })
    }

    /// Writes the records, waits until they are durable and reads them back.
    async fn carry_out(self: &Arc<Self>, decision: Decision) -> Result<Answer, Answer> {
        if decision.records.is_empty() {
            return Ok(decision.answer);
        }
        let partition = self.topic().await?;
        let last = self.append(&partition, &decision.records)?;
        match partition.visible(last, Instant::now() + DURABLE).await {
            Ok(()) => {}
            Err(Code::REQUEST_TIMED_OUT) => {
                return Err(failed(format!(
                    "the change did not become durable within {} s; it may still",
                    DURABLE.as_secs()
                )));
            }
            Err(code) => {
                return Err(failed(format!("the topic {TOPIC} cannot be written: {code}")));
            }
        }
        let registry = self.clone();
        let followed = self.node.spawn_blocking(move || registry.follow()).await;
        followed.unwrap_or_else(|_| Err(failed("the node is stopping")))?;
        Ok(decision.answer)
    }

    fn append(&self, partition: &Partition, records: &[Record]) -> Result<i64, Answer> {
        let broken = |e: String| failed(format!("the topic {TOPIC} cannot be written: {e}"));
        let now = self.node.clock.wall_ms();
        let mut last = -1;
        let mut rest = records;
        while !rest.is_empty() {
            let mut builder = BatchBuilder::new(BuilderOptions::default());
            let mut bytes = 0;
            while let [record, after @ ..] = rest
                && (bytes == 0 || bytes < BATCH_BYTES)
            {
                let value = record.value.as_ref().map(String::as_bytes);
                builder
                    .append(now, Some(record.key.as_bytes()), value, NO_HEADERS)
                    .map_err(|e| broken(e.to_string()))?;
                bytes += record.key.len() + value.map_or(0, <[u8]>::len);
                rest = after;
            }
            let mut batch = builder.finish().map_err(|e| broken(e.to_string()))?;
            let appended = partition
                .append(&mut batch, Origin::Client, &*self.node.clock)
                .map_err(|e| match e.code {
                    Code::MSG_SIZE_TOO_LARGE => Answer::from(too_large(format!(
                        "the schema does not fit into the topic {TOPIC}: {e}; its \
                         max.message.bytes can be set"
                    ))),
                    _ => broken(e.to_string()),
                })?;
            last = appended.last_offset;
        }
        Ok(last)
    }

    /// The topic's one partition, made if it is not there.
    async fn topic(&self) -> Result<Arc<Partition>, Answer> {
        if self.node.topic(TOPIC).is_none() {
            let topic = NewTopic {
                name: TOPIC.to_owned(),
                num_partitions: 1,
                replication_factor: 1,
                assignments: Vec::new(),
                configs: vec![("cleanup.policy".to_owned(), Some("compact".to_owned()))],
            };
            let made = self
                .node
                .create_topics(CreateTopics { topics: vec![topic], validate_only: false })
                .await;
            let why = match made.map(|mut m| m.pop()) {
                Ok(created) => created
                    .and_then(|c| c.result.err())
                    .filter(|e| e.code != Code::TOPIC_ALREADY_EXISTS)
                    .map(|e| e.to_string()),
                Err(e) => Some(e.to_string()),
            };
            if let Some(why) = why {
                return Err(failed(format!("the topic {TOPIC} cannot be made: {why}")));
            }
        }
        let partition = self
            .node
            .partition(TOPIC, 0)
            .map_err(|code| failed(format!("the topic {TOPIC} cannot be opened: {code}")))?;
        if partition.log.config().cleanup.delete {
            return Err(failed(format!(
                "the topic {TOPIC} deletes old records, and schemas with them; set its \
                 cleanup.policy to compact before anything is registered"
            )));
        }
        Ok(partition)
    }

    /// Reads what became visible since the last time.
    fn follow(&self) -> Result<(), Answer> {
        let Some(topic) = self.node.topic(TOPIC) else {
            if self.followed.read().next != 0 {
                *self.followed.write() = Followed::default();
            }
            return Ok(());
        };
        if topic.partitions.len() != 1 {
            let why = "their order says which schema is the newest, and only one partition has an \
                       order";
            return Err(failed(format!(
                "the topic {TOPIC} has {} partitions: {why}",
                topic.partitions.len()
            )));
        }
        let partition = self
            .node
            .partition(TOPIC, 0)
            .map_err(|code| failed(format!("the topic {TOPIC} cannot be read: {code}")))?;
        let end = partition.log.high_watermark();
        {
            let followed = self.followed.read();
            if followed.topic == topic.id && followed.next >= end {
                return Ok(());
            }
        }
        let mut followed = self.followed.write();
        if followed.topic != topic.id {
            *followed = Followed { topic: topic.id, ..Followed::default() };
        }
        followed.read(&partition, end).map_err(|why| {
            tracing::error!("the schema registry stands still: {why}");
            failed(why)
        })
    }
}

impl Followed {
    /// Up to `end`. Damage is not passed over: an id that it held would be given to another schema.
    fn read(&mut self, partition: &Partition, end: i64) -> Result<(), String> {
        let broken = |offset: i64, why: &dyn std::fmt::Display| {
            format!(
                "the topic {TOPIC} cannot be read at offset {offset}: {why}; restore it, or delete \
                 its records up to there if they may go"
            )
        };
        let start = partition.log.offsets().map_err(|e| broken(self.next, &e))?.log_start;
        self.next = self.next.max(start);
        let mut scratch = Vec::new();
        while self.next < end {
            let before = self.next;
            let slice = partition
                .log
                .read(before, READ_BYTES, ReadUpTo::HighWatermark, true)
                .map_err(|e| broken(before, &e))?;
            let bytes = slice.to_bytes().map_err(|e| broken(before, &e))?;
            for batch in Batches::new(&bytes) {
                let batch = batch.map_err(|e| broken(self.next, &e))?;
                batch.verify_crc().map_err(|e| broken(batch.base_offset(), &e))?;
                if !batch.is_control() {
                    let records = batch
                        .records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX)
                        .map_err(|e| broken(batch.base_offset(), &e))?;
                    for record in records {
                        let record = record.map_err(|e| broken(batch.base_offset(), &e))?;
                        if record.offset < self.next {
                            continue;
                        }
                        let taken = self.state.replay(
                            record.key.unwrap_or_default(),
                            record.value,
                            record.timestamp,
                        );
                        if let Err(why) = taken {
                            tracing::warn!(
                                offset = record.offset,
                                "a record of {TOPIC} is left out: {why}"
                            );
                        }
                    }
                }
                self.next = self.next.max(batch.last_offset() + 1);
            }
            if self.next == before {
                return Err(broken(before, &"no batch begins there"));
            }
        }
        Ok(())
    }
}
