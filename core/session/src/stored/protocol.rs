//! The JSON bodies that clients exchange with the broker's extension API.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Field;
use wellhead_expr::notice::Notice;

pub use wellhead_base::ids::QUERY_PREFIX as PREFIX;

/// A random number, so that an object never inherits the state of an earlier one of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ObjectId(pub u64);

impl ObjectId {
    /// The query's `application.id`, `group.instance.id` and `transactional.id`.
    pub fn application(self) -> String {
        wellhead_base::ids::query_application(self.0)
    }
    pub fn parse(text: &str) -> Option<ObjectId> {
        u64::from_str_radix(text, 16).ok().map(ObjectId)
    }
}

impl std::fmt::Display for ObjectId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

pub fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("the catalog and the protocol are plain data")
}

/// A response, or a request between nodes. Fields may be added within a version.
#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    v1: T,
}

pub fn encode(body: &impl Serialize) -> Vec<u8> {
    to_json(&Versioned { v1: body }).into_bytes()
}

pub fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    decode_json(body).map(|Versioned { v1 }| v1)
}

pub(super) fn decode_json<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    serde_json::from_slice(body).map_err(|e| {
        let why = format!("the message is malformed, or from a newer release of Wellhead: {e}");
        Error::new(Code::INVALID_REQUEST, why)
    })
}

/// An error after which the client repeats its request. Nodes never wait long, because they serve
/// a limited number of requests at once.
pub fn try_again(why: impl Into<String>) -> Error {
    Error::new(Code::COORDINATOR_LOAD_IN_PROGRESS, why)
}

/// The error for a statement that needs a local query engine.
pub fn needs_local_engine(why: impl std::fmt::Display) -> Error {
    let text = format!("{why}; a connection runs such a statement");
    Error::new(Code::NOT_IMPLEMENTED, text)
}

pub fn random_id() -> Result<u64> {
    getrandom::u64()
        .map_err(|e| Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot generate an id: {e}")))
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientRequest {
    /// Returns [`Executed`].
    Execute(Execute),
    /// Returns [`Executed`]. It has the files of each statement.
    DryRun {
        script: String,
        files: Vec<Files>,
    },
    /// Returns the object's [`Status`], or null if it no longer has this revision.
    Status(ObjectId, u64),
    /// The rows of INSERT ... VALUES. It is the only request that must not be repeated.
    Produce {
        topic: String,
        records: Vec<InsertedRecord>,
    },
    /// Returns the [`Definitions`] of these names (null: of all), and of what their views read.
    Definitions(Option<BTreeSet<String>>),
    /// Returns an object for each query and sink that the caller may manage.
    DescribeQueries,
    /// Returns [`FoundRows`].
    Lookup(Lookup),
    /// Returns the ids of the running queries that feed these topics (null: any), upstream first.
    Upstream(Option<BTreeSet<String>>),
    CatchUp(ObjectId),
    /// Returns the [`ReadWarnings`] of these topics (null: of the caller's stopped queries).
    ReadWarnings(Option<BTreeSet<String>>),
    /// Returns the lines of a report.
    Rebuild(Rebuild),
    /// The same for a topic that is about to be restored. Only a dry run has a report.
    PrepareRestore(Rebuild),
    /// Returns the ids of the queries that carry an event to a projection, upstream first, once
    /// they can read it.
    ProjectionQueries(Projection),
    /// Waits until one of them has committed its current input. Returns false if it is gone.
    AwaitProjection {
        name: String,
        id: ObjectId,
        wait_ms: u64,
    },
}

/// A relation or query, and the version of an event store that it must reach.
#[derive(Clone, Serialize, Deserialize)]
pub struct Projection {
    pub name: String,
    pub topic_id: [u8; 16],
    /// Its partition and offset.
    pub last_event: Option<(i32, i64)>,
}

/// Computes the queries that read a topic again, after its records were replaced.
#[derive(Serialize, Deserialize)]
pub struct Rebuild {
    pub topic: String,
    pub request_id: u64,
    /// Only checks that it is possible.
    pub is_dry_run: bool,
}

/// The contents of the files that options such as `schema_file` name, by option.
pub type Files = BTreeMap<String, String>;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Execute {
    /// One statement, after whitespace that gives it its position in the script.
    pub text: String,
    pub files: Files,
    pub request_id: u64,
    /// Whether an earlier attempt may have been committed.
    pub is_retry: bool,
    /// The definitions that directly follow a replacement in its script.
    pub following: Vec<(String, Files)>,
    /// Their lines and columns.
    pub following_positions: Vec<(u64, u64)>,
    /// `Executed::updated` of the script's earlier statements.
    pub updated: Vec<String>,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Executed {
    pub message: String,
    pub warnings: Vec<String>,
    pub columns: Vec<Field>,
    pub rows: Vec<serde_json::Value>,
    /// The object whose node has yet to act on the statement.
    pub pending: Option<ObjectId>,
    /// The other objects that the statement has changed.
    pub updated: Vec<String>,
    /// For a dry run, that of its first statement.
    pub effect: Option<Effect>,
}

/// What a statement has done to the object that it defines.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    Unchanged,
    Replaced,
    #[serde(other)]
    Other,
}

impl Executed {
    pub fn message(message: String) -> Executed {
        Executed { message, effect: Some(Effect::Other), ..Executed::default() }
    }

    pub fn with_warnings(self, warnings: Vec<String>) -> Executed {
        Executed { warnings, ..self }
    }

    /// The message, with a line for each warning.
    pub fn report(&self) -> String {
        self.warnings.iter().fold(self.message.clone(), |text, next| text + "\nWarning: " + next)
    }

    pub fn with_effect(self, effect: Effect) -> Executed {
        Executed { effect: Some(effect), ..self }
    }
}

/// Key and value are base64.
#[derive(Serialize, Deserialize)]
pub struct InsertedRecord {
    pub key: Option<String>,
    pub value: Option<String>,
    pub timestamp_ms: Option<i64>,
}

#[derive(Serialize, Deserialize)]
pub struct Definitions {
    pub relations: Vec<String>,
    /// Without credentials.
    pub registry: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub struct Lookup {
    pub table: String,
    /// That of the definition for which the lookup was planned. The node refuses any other.
    pub revision: u64,
    /// The leading columns of the key in their ordered encoding, as base64.
    pub key: String,
    pub limit: Option<usize>,
    /// Whether the result must reflect everything that was committed before the request.
    pub fresh: bool,
}

#[derive(Serialize, Deserialize)]
pub struct FoundRows {
    /// Whole rows in the changelogs' encoding, as base64. JSON would lose NaN and long decimals.
    pub rows: Vec<String>,
    pub warnings: Vec<Notice>,
}

/// What the reader of a topic must know, such as that its query is paused.
#[derive(Default, Serialize, Deserialize)]
pub struct ReadWarnings {
    pub notices: Vec<Notice>,
    /// Whether waiting may help: a query is starting or behind, and none is stopped.
    pub is_transient: bool,
}

/// What a node observes of a query.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    pub revision: u64,
    /// Which of the query's instances the node runs.
    pub instance: u16,
    pub state: QueryState,
    /// It has yet to process its initial backlog, or its input waits for seconds.
    pub is_behind: bool,
    pub restarts: u32,
    pub dropped: u64,
    /// Since its last rebuild, it has dropped something that is no dead letter. A stored classic
    /// query does not report it.
    pub has_losses: bool,
    /// Rows of a stream have come before the table rows that they look up.
    pub has_missed_lookups: bool,
    /// Those that are stored for a replay. None while that is not known.
    pub dead_letters: Option<u64>,
    /// About records that are readable, but do not match their declaration.
    pub warnings: Option<String>,
    pub error: Option<String>,
    /// The records that a sink has committed, and the offsets that remain.
    pub written: Option<u64>,
    pub lag: Option<u64>,
    /// The partitions of a sink's topic, each with the next offset to write.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub offsets: Vec<(i32, i64)>,
}

impl Status {
    /// Whether the result lacks rows or values.
    pub fn is_incomplete(&self) -> bool {
        self.dropped > 0 || self.has_losses || self.dead_letters > Some(0)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QueryState {
    Starting,
    Restoring,
    Running,
    /// A sink's target is unavailable, or a query does not respond.
    Waiting,
    Failed,
    Paused,
    Parked,
    Dropping,
    Dropped,
    /// No node has acted on the latest statement yet.
    #[default]
    #[serde(other)]
    Pending,
}

impl QueryState {
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}
