//! The modifiers of an aggregate call: ORDER BY, LIMIT and IGNORE NULLS.
//!
//! A plan carries modifiers as a call around the argument, so that everything that walks or
//! rewrites expressions also sees the sort keys:
//! `_modifiers(value, ignore_nulls, limit, [key, descending, nulls_first]...)`.

use super::{Expr, Scalar, call, lit};
use std::fmt;
use wellhead_base::{Error, Result, SqlState};

const MODIFIERS: &str = "_modifiers";

#[derive(Clone, Debug, PartialEq)]
pub struct SortKey {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Modifiers {
    pub order_by: Vec<SortKey>,
    pub limit: Option<u32>,
    pub ignore_nulls: bool,
}

impl Modifiers {
    /// The argument as a plan carries it.
    pub fn wrap(self, value: Expr) -> Expr {
        if self == Modifiers::default() {
            return value;
        }
        let limit = self.limit.map_or(Scalar::Null, |n| Scalar::Int(n.into()));
        let keys =
            self.order_by.into_iter().flat_map(|k| [k.expr, lit(k.descending), lit(k.nulls_first)]);
        call(MODIFIERS, [value, lit(self.ignore_nulls), lit(limit)].into_iter().chain(keys))
    }

    /// The inverse of [`Self::wrap`]. A malformed wrapper stays in the value, which fails to bind.
    pub fn split(argument: &Expr) -> (&Expr, Modifiers) {
        Self::parse(argument).unwrap_or((argument, Modifiers::default()))
    }

    /// None: the argument has no modifiers.
    pub fn parse(argument: &Expr) -> Option<(&Expr, Modifiers)> {
        let Expr::Call { name, args } = argument else { return None };
        let (MODIFIERS, [value, ignore_nulls, limit, keys @ ..]) = (name.as_str(), &args[..])
        else {
            return None;
        };
        let flag = |e: &Expr| if let Expr::Lit(Scalar::Bool(b)) = e { Some(*b) } else { None };
        let key = |k: &[Expr]| {
            let (descending, nulls_first) = (flag(k.get(1)?)?, flag(k.get(2)?)?);
            Some(SortKey { expr: k[0].clone(), descending, nulls_first })
        };
        let limit = match limit {
            Expr::Lit(Scalar::Null) => None,
            Expr::Lit(Scalar::Int(n)) => Some(u32::try_from(*n).ok()?),
            _ => return None,
        };
        let order_by = keys.chunks(3).map(key).collect::<Option<_>>()?;
        Some((value, Modifiers { order_by, limit, ignore_nulls: flag(ignore_nulls)? }))
    }

    /// Refuses, by name, a modifier that the function cannot honour.
    pub fn check(&self, function: &str) -> Result<()> {
        let list = matches!(function, "collect" | "string_agg");
        let positional = list || matches!(function, "first" | "last" | "any_value");
        let refused = if !self.order_by.is_empty() && !positional {
            "ORDER BY"
        } else if self.ignore_nulls && !positional && function != "collect_set" {
            "IGNORE NULLS"
        } else if self.limit.is_some() && !list {
            "LIMIT"
        } else if self.limit.is_some() && self.order_by.is_empty() {
            "LIMIT without ORDER BY"
        } else {
            return Ok(());
        };
        Err(Error::sql(
            SqlState::FeatureNotSupported,
            format!("{refused} is not supported inside {function}()"),
        ))
    }

    /// Writes a call as SQL. `rest` are the arguments after the first.
    pub fn write_call(
        &self,
        function: &str,
        value: &Expr,
        rest: &[Expr],
        f: &mut fmt::Formatter<'_>,
    ) -> fmt::Result {
        write!(f, "{function}({value}")?;
        rest.iter().try_for_each(|e| write!(f, ", {e}"))?;
        for (i, key) in self.order_by.iter().enumerate() {
            write!(f, "{} {}", if i == 0 { " ORDER BY" } else { "," }, key.expr)?;
            f.write_str(match (key.descending, key.nulls_first) {
                (false, false) => "",
                (false, true) => " NULLS FIRST",
                (true, false) => " DESC NULLS LAST",
                (true, true) => " DESC",
            })?;
        }
        self.limit.iter().try_for_each(|n| write!(f, " LIMIT {n}"))?;
        f.write_str(if self.ignore_nulls { ") IGNORE NULLS" } else { ")" })
    }
}
