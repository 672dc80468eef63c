//! DataFusion's implicit conversions between strings and other types. Released one-off queries
//! rely on them. They apply only where the standard rules refuse an expression.

use super::{Binder, Mode};
use crate::SqlType;
use crate::typing::{self, Typed};
use wellhead_expr::decimal::DIGITS_MAX;

/// The functions that read an int as its text.
const TEXT_FUNCTIONS: [&str; 6] = ["lpad", "rpad", "left", "right", "length", "reverse"];
/// The digits of the largest int.
const INT_DIGITS: u8 = 20;

impl Binder<'_> {
    /// The arguments of a call, with the conversions from and to strings that it implies.
    pub fn convert_strings(&self, function: &str, mut args: Vec<Typed>) -> Vec<Typed> {
        let as_text = |arg: Typed| typing::cast(arg.clone(), &SqlType::String).unwrap_or(arg);
        match function {
            _ if self.mode != Mode::OneOff => args,
            "=" | "!=" | "<" | "<=" | ">" | ">=" | "is_distinct" | "in" | "between" => {
                parse_compared_strings(args)
            }
            "nvl" | "ifnull"
                if self.unify_as_strings(&args) && typing::common_type(&args).is_err() =>
            {
                args.into_iter().map(as_text).collect()
            }
            _ => {
                if let Some(first) = args.first_mut().filter(|first| first.ty == SqlType::Int)
                    && TEXT_FUNCTIONS.contains(&function)
                {
                    *first = as_text(first.clone());
                }
                args
            }
        }
    }

    /// Whether values without a common type become strings, as in `n UNION ALL 'total'`.
    pub fn unify_as_strings(&self, values: &[Typed]) -> bool {
        self.mode == Mode::OneOff
            && self.postgres().is_none()
            && values.iter().any(|value| value.ty == SqlType::String)
            && values.iter().all(|value| !value.ty.physical().is_nested())
    }
}

/// Reads each string column as the type of the other operands.
fn parse_compared_strings(args: Vec<Typed>) -> Vec<Typed> {
    let parsed_type = |arg: &Typed| match arg.ty {
        // A cast to the number's own type would round the text.
        SqlType::Int => Some(widest_decimal(INT_DIGITS, 0)),
        SqlType::Decimal { precision, scale } => Some(widest_decimal(precision - scale, scale)),
        SqlType::Date | SqlType::Timestamp => Some(arg.ty.clone()),
        _ => arg.ty.physical().numeric().then(|| arg.ty.clone()),
    };
    let Some(to) = args.iter().find_map(parsed_type) else { return args };
    let parse = |arg: Typed| {
        let is_text = arg.ty == SqlType::String && !arg.expr.columns().is_empty();
        if is_text { typing::cast(arg.clone(), &to).unwrap_or(arg) } else { arg }
    };
    args.into_iter().map(parse).collect()
}

/// The decimal with the most places that holds these digits before and after the point.
fn widest_decimal(integer: u8, scale: u8) -> SqlType {
    let scale = scale.max(DIGITS_MAX - integer.max(INT_DIGITS));
    SqlType::Decimal { precision: DIGITS_MAX, scale }
}
