//! The SQL session behind every front end. It does the I/O that planning needs, runs the
//! statements that change nothing, and sends the others to the cluster.
//!
//! | module | responsibility |
//! |---|---|
//! | `parameters` | placeholders and their values |
//! | `namespace`, `scope` | the order in which names resolve; the names of one statement |
//! | `topics`, `sample`, `origin` | the schema of a topic without a declaration |
//! | `captured` | the columns of a declaration in Debezium's JSON that lists none |
//! | `connection`, `address` | running any statement, and reading its own writes |
//! | `session`, `sink` | running a statement that changes nothing, and receiving its result |
//! | `temporary` | the declarations that only one connection knows |
//! | `describe` | the types of a statement's parameters and columns |
//! | `guard`, `sandbox` | restrictions for the SQL of other users |
//! | `engine`, `bounded` | one-off queries, with DataFusion and without it |
//! | `push`, `deletions` | queries with EMIT; records that their sources lose meanwhile |
//! | `table_retention` | warnings about tables that lose rows to retention |
//! | `stored` | the client of the cluster's catalog |
//! | `identity` | which stored query a statement repeats or edits |
//! | `compat` | what released servers report only as text |
//!
//! Only what the crate `wellhead` exports is a stable interface.

mod address;
mod bounded;
mod captured;
mod change;
mod connection;
mod deletions;
mod describe;
mod engine;
mod guard;
pub mod identity;
pub mod information_schema;
mod lookups;
mod namespace;
mod origin;
mod parameters;
mod push;
mod sample;
pub mod sandbox;
mod scope;
mod session;
mod sink;
pub mod stored;
mod table_retention;
mod temporary;
mod tokens;
mod topics;

pub use address::bootstrap_servers;
pub use connection::{Connection, Settings, note_change};
pub use describe::Description;
pub use engine::{Engine, EngineFactory, EngineOptions, ResultStream, set_engine_factory};
pub use guard::{Admission, QueryGuard};
pub use namespace::{Namespace, is_file};
pub use origin::Origin;
pub use parameters::{BoundScript, Parameter, Parameters};
pub use push::PushQuery;
pub use scope::{Relation, Resolver, Scope};
pub use session::SessionOptions;
pub use sink::{Output, RowSink};
pub use stored::script::parse_script;
pub use topics::Topics;
pub use wellhead_expr::notice::{Notice, NoticeKind};

/// The prefix of the groups and transactional ids of `wellhead load`.
pub const LOAD_PREFIX: &str = "wellhead-load-";
