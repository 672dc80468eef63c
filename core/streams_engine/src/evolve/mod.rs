//! State evolution: what happens to an application's stores when its topology is edited. No I/O.
//!
//! - `lineage` traces each column back to the source topics, so that names do not matter.
//! - `layout` describes each store of a plan. An application records these descriptions.
//! - `compare` decides for each store whether it is unchanged, migrated, or rebuilt from history.
//! - `edit` decides whether an edited query can equal a fresh run without a replay.
//! - `seeds` finds the kept tables from which rebuilt stores can start without a replay.
//! - `table_columns` chooses the columns that a source table stores.
//! - `migrate` converts changelog entries from a recorded layout to the current one.
//!
//! Invariant: stored bytes are only ever decoded with the layout that wrote them.

mod compare;
pub mod edit;
mod layout;
mod lineage;
mod migrate;
mod seeds;
pub mod table_columns;
pub mod table_sinks;
#[cfg(test)]
mod tests;

pub use crate::compat::layouts::legacy_layouts;
pub use compare::{MatchRules, StoreChange, compare, compare_plans, compare_with};
pub use layout::{StoreLayout, describe};
pub(crate) use lineage::trace;
pub use migrate::Migration;
pub use seeds::{cut_at, seeds};
