//! A SELECT while it is planned: its inputs, and what remains to be computed.

use super::window_functions::WindowCall;
use super::{Context, Items, Relation};
use crate::expr::{Expr, call};
use wellhead_sql::plan::{BoundQuery, JoinKind, Select, WindowTable};

/// A SELECT whose inputs are planned.
pub(super) struct Block<'a> {
    pub select: &'a Select,
    pub bound: &'a BoundQuery,
    pub inputs: Vec<Input>,
    pub cx: Context,
    /// The window table function of the first input, if it is the window of the aggregate.
    pub grouped_window: Option<&'a WindowTable>,
}

/// An item of FROM.
pub(super) enum Input {
    Rows(Relation),
    /// Lists that are unnested for each row of the items before it.
    Lists(Vec<Expr>),
}

/// What remains to be computed, over the fields of the current node.
pub(super) struct Results {
    pub items: Items,
    pub qualify: Option<Expr>,
    pub windows: Vec<WindowCall>,
    /// The list of each `unnest()`, by the column that stands for its element.
    pub unnests: Items,
}

impl Block<'_> {
    /// Whether one of the joins from `nth` on pads its left side with nulls.
    pub fn pads_left_side(&self, nth: usize) -> bool {
        self.select.joins[nth..].iter().any(|j| matches!(j.kind, JoinKind::Right | JoinKind::Full))
    }
}

impl Input {
    /// The rows of VALUES, as a list per column.
    pub fn constants(rows: &[Vec<Expr>]) -> Input {
        let column = |i: usize| call("make_array", rows.iter().map(|row| row[i].clone()));
        Input::Lists((0..rows[0].len()).map(column).collect())
    }
}

impl Results {
    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let named = self.items.iter_mut().chain(&mut self.unnests).map(|(_, e)| e);
        let windows = self.windows.iter_mut().flat_map(WindowCall::expressions_mut);
        named.chain(&mut self.qualify).chain(windows).collect()
    }

    pub fn reads(&mut self, field: &str) -> bool {
        self.expressions_mut().iter().any(|e| e.columns().contains(field))
    }

    pub fn rename(&mut self, old: &str, new: &str) {
        self.expressions_mut().into_iter().for_each(|e| super::scope::rename(e, old, new));
    }
}
