//! Decides whether a statement repeats a query, edits one, or starts a new one.
//!
//! A query is identified by its canonical text and by its route: its target and its sources. Its
//! plan may change with a release or a schema. There are two kinds of record:
//!
//! | module | who runs the query | its record | an edited INSERT is recognized by |
//! |---|---|---|---|
//! | `stored` | the cluster | the statement, in the catalog | its absence from the script |
//! | `local`, `fingerprint` | `wellhead sql` | hashes, in a compacted topic | `--resume` |
//!
//! The callers read and write the records.

mod fingerprint;
pub mod local;
pub mod plan_topics;
pub mod stored;
