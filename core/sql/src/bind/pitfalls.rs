//! Warnings about standard spellings that released queries give another meaning.

use crate::SqlType;
use crate::plan::arguments;
use crate::typing::Typed;
use wellhead_expr::calendar;
use wellhead_expr::expr::{Expr, Scalar};

/// As milliseconds this is in 1973, and as seconds in the year 5138.
const EPOCH_MS_MIN: i64 = 100_000_000_000;

#[derive(Default)]
pub(super) struct Pitfalls {
    warnings: Vec<String>,
    /// An index of a list may be meant to count from 1.
    has_doubtful_index: bool,
    /// The author evidently counts from 0.
    has_zero_index: bool,
}

impl Pitfalls {
    pub fn warn(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    pub fn into_warnings(mut self) -> Vec<String> {
        if self.has_doubtful_index && !self.has_zero_index {
            self.warn(
                "list indexes start at 0, so index 1 is the second element. To confirm that, \
                 write list_get(list, index)"
                    .to_owned(),
            );
        }
        self.warnings
    }

    /// Checks the call that a subscript stands for.
    pub fn check_subscript(&mut self, function: &str, args: &[Typed]) {
        match (function, args) {
            ("list_get", [Typed { ty: SqlType::List(_), .. }, index]) => self.index(&index.expr),
            ("json_get", [value, Typed { expr: Expr::Lit(Scalar::String(path)), .. }])
                if has_list(&value.ty) =>
            {
                for step in path.split('[').skip(1) {
                    if let Some(Ok(n)) = step.split_once(']').map(|(n, _)| n.parse::<i64>()) {
                        self.index(&n.into());
                    }
                }
            }
            _ => {}
        }
    }

    /// Checks a call as it is written.
    pub fn check_call(&mut self, function: &str, args: &[Typed]) {
        match (function, args) {
            ("element_at" | "list_element", _) => self.check_subscript("list_get", args),
            ("to_timestamp", [n]) if may_be_seconds(n) => self.warn(
                "to_timestamp reads a number as milliseconds, not seconds: write \
                 to_timestamp_seconds or to_timestamp_millis"
                    .to_owned(),
            ),
            ("hex" | "to_hex", [Typed { ty: SqlType::Int, .. }]) => self.warn(format!(
                "{function} encodes the decimal digits of an int as text, so 255 gives 323535. To \
                 confirm that, cast it to string"
            )),
            _ => {}
        }
    }

    /// Checks the text of an interval literal, with its unit.
    pub fn check_interval(&mut self, text: &str) {
        let words: Vec<_> = text.split_whitespace().collect();
        let has_digits = |pair: &[&str]| {
            let fraction = pair[0].split_once('.').map_or("", |(_, fraction)| fraction);
            pair[1].starts_with(['s', 'S']) && fraction.bytes().skip(3).any(|digit| digit != b'0')
        };
        if calendar::has_sub_millisecond_digits(text.as_bytes()) || words.windows(2).any(has_digits)
        {
            self.warn(format!(
                "the interval '{text}' is read in whole milliseconds: compare with a number of \
                 milliseconds instead, such as 0.5"
            ));
        }
    }

    pub fn repeated_volatile_query(&mut self, name: &str) {
        self.warn(format!(
            "the WITH query {name} runs again at each use, with other random values: derive them \
             from hash() of a key"
        ));
    }

    fn index(&mut self, index: &Expr) {
        match index {
            Expr::Lit(Scalar::Int(0)) => self.has_zero_index = true,
            Expr::Lit(Scalar::Int(..0)) => {}
            _ => self.has_doubtful_index |= !calls(index, &["-", "%", "neg"]),
        }
    }
}

fn may_be_seconds(number: &Typed) -> bool {
    match &number.expr {
        Expr::Lit(Scalar::Int(n)) => (1..EPOCH_MS_MIN).contains(n),
        e => {
            (number.ty.is_numeric() || number.ty == SqlType::Json) && !calls(e, &["*", "epoch_ms"])
        }
    }
}

pub(super) fn calls(e: &Expr, functions: &[&str]) -> bool {
    let mut found = false;
    e.walk(&mut |part| found |= functions.iter().any(|name| arguments(part, name).is_some()));
    found
}

fn has_list(ty: &SqlType) -> bool {
    match ty {
        SqlType::List(_) => true,
        SqlType::Map(_, value) => has_list(value),
        SqlType::Struct(members) => members.iter().any(|(_, ty)| has_list(ty)),
        _ => false,
    }
}
