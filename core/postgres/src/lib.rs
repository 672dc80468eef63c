//! Serves SQL over PostgreSQL's protocol, so that its drivers and dashboards can read topics and
//! stored tables. This crate is not a stable API.
//!
//! A connection authenticates on the broker's runtime. It then gets a thread of low priority, with
//! a session that reaches the cluster as its user, so the ACLs and quotas apply to every request.
//!
//! | module | responsibility |
//! |---|---|
//! | `server`, `limits` | the connections of a broker, and the memory and slots that they share |
//! | `wire`, `startup` | framing; TLS, authentication and cancel requests |
//! | `client` | the simple and the extended query protocol; statements and portals |
//! | `copy` | the text of COPY's rows |
//! | `settings`, `transaction` | SET and SHOW; BEGIN, which only reads |
//! | `backend` | describing and running one statement |
//! | `decode`, `encode` | parameters and values in both formats |
//! | `rows`, `spool` | a result on its way to a client that may be slow |
//! | `error` | the SQLSTATE of an error |

mod backend;
mod client;
mod copy;
mod decode;
mod encode;
mod error;
mod limits;
mod rows;
mod server;
mod settings;
mod spool;
mod startup;
mod transaction;
mod wire;

/// Enables the property `wellhead.postgres.listeners` for the brokers of this process.
pub fn register() {
    wellhead_broker::extension::postgres::register(server::start);
}
