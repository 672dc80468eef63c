//! Scalar expressions over the columns of a chunk.
//!
//! An [`Expr`] is built in Rust ([`col`], [`lit`], [`call`]) or parsed ([`Expr::parse_sql`]).
//! [`Bound`] type-checks it against a schema and evaluates it. [`functions`] lists the built-in
//! functions.
//!
//! The layers, from the bottom, are `eval`, `cast`, `typed`, `functions` and `bind`.

mod bind;
mod build;
mod cast;
mod checked;
pub(crate) mod datetime;
mod display;
pub(crate) mod eval;
pub mod functions;
pub(crate) mod json;
mod json_number;
pub mod json_order;
#[doc(hidden)]
pub mod lambda;
#[doc(hidden)]
pub mod modifiers;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod text;
mod typed;
#[doc(hidden)]
pub mod udf;
pub(crate) mod zone;

pub use bind::Bound;
pub use build::{CaseBuilder, call, case, col, lit};
pub use checked::invalid_text_state;
pub use datetime::{format_millis, parse_duration, parse_millis};
#[doc(hidden)]
pub use display::ident;
pub use eval::Value;
#[doc(hidden)]
pub use eval::decimal_column;
#[doc(inline)]
pub use udf::Signature;

use crate::decimal::Decimal;
use crate::types::{Schema, Type};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use wellhead_base::Result;

/// A literal value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scalar {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    /// Serialized as a string.
    Decimal(Decimal),
    String(String),
    /// Serialized as an array of numbers.
    Bytes(Vec<u8>),
    /// Milliseconds since the Unix epoch.
    Timestamp(i64),
}

/// An expression. As JSON: `{"col":"price"}`, `{"lit":{"int":100}}`,
/// `{"call":{"name":">","args":[...]}}`,
/// `{"case":{"when":[[cond,then],...],"otherwise":...}}`, `{"cast":{"expr":...,"to":"int"}}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Expr {
    /// A column, or one of `_timestamp`, `_topic`, `_partition`, `_offset`, `_headers`.
    Col(String),
    Lit(Scalar),
    /// A call of a function or operator in [`functions`].
    Call {
        name: String,
        args: Vec<Expr>,
    },
    Case {
        when: Vec<(Expr, Expr)>,
        otherwise: Option<Box<Expr>>,
    },
    Cast {
        expr: Box<Expr>,
        to: Type,
    },
}

/// The metadata pseudo-columns of every chunk, in addition to `_headers` (a JSON object). A schema
/// column of the same name takes precedence.
pub const PSEUDO: [(&str, Type); 4] = [
    ("_timestamp", Type::Timestamp),
    ("_topic", Type::String),
    ("_partition", Type::Int),
    ("_offset", Type::Int),
];

/// The call that `now()` and its synonyms parse to. The planner of a continuous query replaces it.
#[doc(hidden)]
pub const PROCTIME: &str = "proctime";

/// The maximum nesting depth. Expressions come from users, and all traversals are recursive.
pub const DEPTH_MAX: usize = 64;

impl Expr {
    /// The referenced columns, including pseudo-columns.
    pub fn columns(&self) -> BTreeSet<&str> {
        let mut found = BTreeSet::new();
        self.walk(&mut |e| {
            if let Expr::Col(name) = e {
                found.insert(name.as_str());
            }
        });
        found
    }
    /// Visits every subexpression in pre-order.
    pub fn walk<'a>(&'a self, visit: &mut impl FnMut(&'a Expr)) {
        visit(self);
        for part in self.parts() {
            part.walk(visit);
        }
    }
    fn parts(&self) -> Vec<&Expr> {
        match self {
            Expr::Col(_) | Expr::Lit(_) => Vec::new(),
            Expr::Call { args, .. } => args.iter().collect(),
            Expr::Case { when, otherwise } => {
                when.iter().flat_map(|(c, t)| [c, t]).chain(otherwise.as_deref()).collect()
            }
            Expr::Cast { expr, .. } => vec![expr],
        }
    }
    /// Type-checks the expression against `schema` and returns its result type.
    pub fn ty(&self, schema: &Schema) -> Result<Type> {
        Ok(Bound::new(self, schema)?.ty().clone())
    }
}
