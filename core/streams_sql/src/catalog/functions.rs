//! Declares user-defined scalar functions.

use super::Catalog;
use crate::expr::{PROCTIME, Signature, functions};
use crate::plan::agg;
use wellhead_base::{Error, Result};

/// Functions that the planner handles itself.
const PLANNED: [&str; 12] = [
    PROCTIME,
    "unnest",
    "explode",
    "row_number",
    "rank",
    "dense_rank",
    "lag",
    "lead",
    "tumble",
    "hop",
    "session",
    "slide",
];

impl Catalog {
    /// Declares a scalar function for later statements. Its name is case-insensitive.
    pub fn declare_function(&mut self, signature: Signature) -> Result<()> {
        let name = signature.name.to_ascii_lowercase();
        let why = if !name.starts_with(char::is_alphabetic)
            || !name.chars().all(|c| c.is_alphanumeric() || c == '_')
        {
            "a name starts with a letter, and has only letters, digits and underscores"
        } else if functions::lookup(&name).is_some()
            || functions::deterministic_alternative(&name).is_some()
            || agg::resolve_name(&name).is_some()
            || agg::arg_extreme(&name).is_some()
            || PLANNED.contains(&name.as_str())
        {
            "it is built in; choose another name"
        } else if self.functions.contains(&signature) {
            return Ok(());
        } else if self.functions.iter().any(|f| f.name.eq_ignore_ascii_case(&name)) {
            "it already has another signature; choose another name"
        } else {
            self.functions.push(signature);
            return Ok(());
        };
        Err(Error::invalid_arg(format!(
            "cannot declare the function \"{}\": {why}",
            signature.name
        )))
    }
}
