//! The SQL session behind every front end. It does the I/O that planning needs, runs the
//! statements that change nothing, and sends the others to the cluster.
//!
//! | module | responsibility |
//! |---|---|
//! | `prepared`, `lookup` | the scripts that a connection has parsed; the plan of a lookup by key |
//! | `namespace`, `scope` | the order in which names resolve; the names of one statement |
//! | `topics`, `sample`, `origin` | the schema of a topic without a declaration |
//! | `captured` | the columns of a declaration in Debezium's JSON that lists none |
//! | `connection`, `address` | running any statement, and reading its own writes |
//! | `session`, `sink` | running a statement that changes nothing, and receiving its result |
//! | `change`, `collector` | INSERT, UPDATE and DELETE; a result in memory |
//! | `temporary` | the declarations that only one connection knows |
//! | `describe` | the types of a statement's parameters and columns |
//! | `guard`, `sandbox` | restrictions for the SQL of other users |
//! | `engine`, `bounded` | one-off queries, with DataFusion and without it |
//! | `push`, `deletions` | queries with EMIT; records that their sources lose meanwhile |
//! | `table_retention` | warnings about tables that lose rows to retention |
//! | `stored` | the client of the cluster's catalog |
//!
//! Only what the crate `wellhead` exports is a stable interface.

mod address;
mod bounded;
mod captured;
mod change;
mod collector;
mod connection;
mod deletions;
mod describe;
mod engine;
mod guard;
mod information_schema;
mod lookup;
mod namespace;
mod origin;
mod prepared;
mod push;
mod sample;
pub mod sandbox;
mod scope;
mod session;
mod sink;
pub mod stored;
mod table_retention;
mod temporary;
mod topics;

pub use address::bootstrap_servers;
pub use connection::{Connection, Settings, note_change};
pub use describe::Description;
pub use engine::{Engine, EngineFactory, EngineOptions, ResultStream, set_engine_factory};
pub use guard::{Admission, QueryGuard};
pub use namespace::{Namespace, is_file};
pub use origin::Origin;
pub use prepared::Prepared;
pub use push::PushQuery;
pub use scope::{Relation, Resolver, Scope};
pub use session::SessionOptions;
pub use sink::{Output, RowSink};
pub use stored::script::parse_script;
pub use topics::Topics;
pub use wellhead_expr::notice::{Notice, NoticeKind};
pub use wellhead_sql::{Parameter, Parameters};
