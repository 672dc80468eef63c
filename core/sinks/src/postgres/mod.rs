//! The PostgreSQL sink.
//!
//! - `database`, `url`: the connection. `session` and `tls` connect to it.
//! - `table`: the sink's table and its SQL. `schema` creates, alters and describes it.
//! - `changes`: buffered rows, whose `values` are encoded for their columns.
//! - `commit`: one transaction with the rows, their `offsets`, `failures` and `versions`.
//! - `exchange`: rows that swap unique values. `repair`: rows that the topic no longer has.

mod changes;
mod commit;
mod database;
mod exchange;
mod failures;
mod offsets;
mod repair;
mod schema;
mod session;
mod table;
mod tls;
mod url;
mod values;
mod versions;

pub use database::Database;
