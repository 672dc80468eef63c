//! A call of a window function, between parsing and lowering.
//!
//! It travels inside an expression, so that name resolution and GROUP BY see its operands:
//! `over('function', 'frame', _list(arguments), _list(partition), _list(sort keys))`.

use crate::expr::{Expr, Scalar, call, lit};
use crate::plan::{Frame, OrderBy};

const OVER: &str = "over";
const LIST: &str = "_list";

#[derive(Clone, PartialEq)]
pub(super) struct WindowCall {
    /// A ranking function, `lag` with a signed offset, or an aggregate's canonical name.
    pub function: String,
    pub args: Vec<Expr>,
    pub partition: Vec<Expr>,
    pub order: Vec<OrderBy>,
    pub frame: Frame,
}

impl WindowCall {
    pub fn into_expr(self) -> Expr {
        let frame = serde_json::to_string(&self.frame).expect("a frame is plain data");
        let keys = self.order.into_iter();
        let keys = keys.flat_map(|key| [key.expr, lit(key.descending), lit(key.nulls_first)]);
        let lists = [self.args, self.partition, keys.collect()].map(|list| call(LIST, list));
        call(OVER, [lit(self.function), lit(frame)].into_iter().chain(lists))
    }

    pub fn from_expr(e: &Expr) -> Option<WindowCall> {
        use {Expr::Lit, Scalar::String};
        let [Lit(String(function)), Lit(String(frame)), args, partition, keys] =
            arguments(e, OVER)?
        else {
            return None;
        };
        let key = |key: &[Expr]| OrderBy {
            expr: key[0].clone(),
            descending: key[1] == lit(true),
            nulls_first: key[2] == lit(true),
        };
        Some(WindowCall {
            function: function.clone(),
            args: arguments(args, LIST)?.to_vec(),
            partition: arguments(partition, LIST)?.to_vec(),
            order: arguments(keys, LIST)?.chunks_exact(3).map(key).collect(),
            frame: serde_json::from_str(frame).ok()?,
        })
    }

    /// The calls in an expression, outermost first.
    pub fn all_in(e: &Expr) -> Vec<WindowCall> {
        let mut calls = Vec::new();
        e.walk(&mut |e| calls.extend(WindowCall::from_expr(e)));
        calls
    }
}

/// The arguments, if the expression is a call of this function.
fn arguments<'a>(e: &'a Expr, function: &str) -> Option<&'a [Expr]> {
    match e {
        Expr::Call { name, args } if name == function => Some(args),
        _ => None,
    }
}

/// Replaces every occurrence of `old`. Returns whether there was one.
pub(super) fn replace(e: &mut Expr, old: &Expr, new: &Expr) -> bool {
    if e == old {
        e.clone_from(new);
        return true;
    }
    let parts: Vec<&mut Expr> = match e {
        Expr::Col(_) | Expr::Lit(_) => Vec::new(),
        Expr::Call { args, .. } => args.iter_mut().collect(),
        Expr::Cast { expr, .. } => vec![expr],
        Expr::Case { when, otherwise } => {
            when.iter_mut().flat_map(|(c, t)| [c, t]).chain(otherwise.as_deref_mut()).collect()
        }
    };
    parts.into_iter().fold(false, |found, part| replace(part, old, new) | found)
}
