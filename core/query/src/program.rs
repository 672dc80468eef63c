//! A one-off query in the form that an executor runs.

use crate::Cancellation;
use crate::executor::SETTINGS;
use crate::export::Export;
use crate::function::Function;
use crate::input::Input;
use crate::output::Output;
use crate::warnings::QueryWarnings;
use std::sync::Arc;
use wellhead_streams_sql::memory::MemoryLimit;
use wellhead_streams_sql::{Catalog, OneOffQuery};

pub struct Request<'a> {
    pub query: &'a OneOffQuery,
    pub catalog: &'a Catalog,
    pub memory: MemoryLimit,
}

pub struct Program {
    /// A SELECT over `inputs` that calls `functions`.
    pub sql: String,
    pub inputs: Vec<Input>,
    pub functions: Vec<Arc<Function>>,
    pub output: Output,
    /// Where COPY writes the rows.
    pub export: Option<Export>,
    /// Rows must stay in log order, so they cannot be spread across threads.
    pub in_order: bool,
    /// The estimated size of a row of the widest file.
    pub row_bytes: usize,
    pub memory: MemoryLimit,
    /// Guesses about files, and the failures of constant expressions.
    pub warnings: QueryWarnings,
    /// Makes its functions fail, and with them its joins.
    pub cancellation: Cancellation,
    /// An optimizer rule that the executor must remove.
    pub disabled_rule: Option<&'static str>,
}

impl Program {
    /// DataFusion's settings for this query.
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        let mut all = SETTINGS.map(|(name, value)| (name, value.to_owned())).to_vec();
        all.extend(self.memory.settings(self.row_bytes).map(|(name, n)| (name, n.to_string())));
        let spread = (!self.in_order).to_string();
        all.push(("datafusion.optimizer.enable_round_robin_repartition", spread));
        all
    }

    /// The text of EXPLAIN: the executor's plan, and what the functions in it compute.
    pub fn explain(&self, plan: &str) -> String {
        let called = self.functions.iter().filter(|f| plan.contains(&format!("{}(", f.name)));
        let lines: Vec<_> = called.map(|f| format!("{}: {}\n", f.name, f.description)).collect();
        format!("{}\n{}", plan.trim_end(), lines.concat())
    }
}
