//! The operators with SQL's rules: `models` compares them with nested loops, and `rules` has single
//! cases.

mod models;
mod rules;
