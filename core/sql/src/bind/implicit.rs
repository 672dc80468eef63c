//! DataFusion's implicit conversions between strings and other types. Released one-off queries
//! rely on them. They apply only where the standard rules refuse an expression.

use super::{Binder, Mode};
use crate::SqlType;
use crate::typing::{self, Typed};

impl Binder<'_> {
    /// The operands of a comparison, with each string column read as the others' type.
    pub fn parse_compared_strings(&self, operator: &str, args: Vec<Typed>) -> Vec<Typed> {
        let compares =
            ["=", "!=", "<", "<=", ">", ">=", "is_distinct", "in", "between"].contains(&operator);
        let is_parsed = |ty: &SqlType| {
            ty.physical().numeric() || matches!(ty, SqlType::Date | SqlType::Timestamp)
        };
        let other = args.iter().map(|arg| &arg.ty).find(|ty| is_parsed(ty)).cloned();
        let Some(to) = other.filter(|_| compares && self.mode == Mode::OneOff) else { return args };
        let parse = |arg: Typed| {
            let is_text = arg.ty == SqlType::String && !arg.expr.columns().is_empty();
            if is_text { typing::cast(arg.clone(), &to).unwrap_or(arg) } else { arg }
        };
        args.into_iter().map(parse).collect()
    }

    /// Whether values without a common type become strings, as in `n UNION ALL 'total'`.
    pub fn unify_as_strings(&self, values: &[Typed]) -> bool {
        self.mode == Mode::OneOff
            && values.iter().any(|value| value.ty == SqlType::String)
            && values.iter().all(|value| !value.ty.physical().is_nested())
    }
}
