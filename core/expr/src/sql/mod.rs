//! The SQL rules that the continuous and one-off engines share. Statements are parsed in
//! `wellhead-streams`, because they refer to its windows, joins and catalog.

pub mod clauses;
pub mod names;
mod position;

pub use position::Position;
