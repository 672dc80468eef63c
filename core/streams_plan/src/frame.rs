//! The general frame clause of a window function.

use crate::expr::Expr;
use serde::{Deserialize, Serialize};

/// The rows of a partition from `start` to `end`, both included.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WindowFrame {
    pub start: FrameBound,
    pub end: FrameBound,
    pub exclude: FrameExclusion,
}

/// One end of a frame. A negative offset is PRECEDING.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FrameBound {
    Unbounded,
    Rows(i64),
    /// Counts groups of peers. The CURRENT ROW of a RANGE frame is 0.
    Groups(i64),
    /// A RANGE offset, as the value that the only sort key has at the bound.
    Value(Expr),
}

/// SQL's EXCLUDE.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FrameExclusion {
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

impl WindowFrame {
    #[doc(hidden)]
    pub fn between(start: FrameBound, end: FrameBound) -> WindowFrame {
        WindowFrame { start, end, exclude: FrameExclusion::NoOthers }
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Expr> {
        [&self.start, &self.end].into_iter().filter_map(|bound| match bound {
            FrameBound::Value(value) => Some(value),
            _ => None,
        })
    }
}
