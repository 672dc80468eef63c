//! The PostgreSQL sink. `database` validates the connection, and `table` the sink's table and its
//! SQL. `changes` buffers rows, and `commit` writes them with the offsets in one transaction, over
//! a `session` with `tls`.

mod changes;
mod commit;
mod database;
mod session;
mod table;
mod tls;

pub use database::Database;
