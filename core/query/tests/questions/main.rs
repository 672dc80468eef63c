//! Questions over topics and files of a broker in the process. One program, as each links the
//! engine.

mod aggregates;
mod answers;
mod clauses;
#[path = "../common/mod.rs"]
mod common;
mod file_tables;
mod nested;
mod pushed_down;
