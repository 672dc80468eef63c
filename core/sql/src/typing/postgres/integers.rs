//! The widths of integers. All have 64 bits in a column, so calls are typed for `bigint`, and their
//! results then get the width that PostgreSQL gives them.

use super::super::Typed;
use super::coercion::is_untyped;
use super::{constant_int, kernel, list_of};
use SqlType::{Date, Int, Integer, List, SmallInt};
use wellhead_expr::expr::functions::{self, CHECK_INTEGER, CHECK_SMALLINT};
use wellhead_expr::expr::{Expr, Scalar, call};
use wellhead_expr::logical::SqlType;

/// Their result has the widest type of their arguments, and may exceed it.
const OVERFLOWING: [&str; 8] = ["+", "-", "*", "/", "neg", "abs", "gcd", "lcm"];

/// Their result, or its element, has that type too.
#[rustfmt::skip]
const PRESERVING: &[&str] = &[
    "%", "&", "|", "#", "~", "||", "coalesce", "nullif", "greatest", "least",
    "make_array", "array_append", "array_prepend", "array_cat", "array_concat", "array_remove",
    "array_replace", "generate_series", "_generate_series",
];

/// They return an `integer`, whatever their arguments.
#[rustfmt::skip]
const COUNTING: &[&str] = &[
    "length", "char_length", "character_length", "octet_length", "bit_length", "strpos", "ascii",
    "array_length", "array_lower", "array_upper", "array_position", "cardinality",
    "json_array_length", "jsonb_array_length", "num_nulls", "num_nonnulls", "width_bucket",
    "regexp_count", "regexp_instr", "array_positions", "min_scale", "get_byte",
];

impl Typed {
    /// The same value with `bigint` for its narrower integers.
    pub(super) fn with_bigints(self) -> Typed {
        let widen = |ty: &SqlType| if ty.is_integer() { Int } else { ty.clone() };
        Typed { ty: self.ty.map_scalars(&widen), ..self }
    }
}

/// What a call's result is, if the rules for `bigint` give an integer or a list of them.
pub(super) struct Width {
    ty: SqlType,
    may_overflow: bool,
}

impl Width {
    pub fn of_call(name: &str, args: &[Typed]) -> Width {
        let is_among =
            |all: &[&str]| all.contains(&name) || all.contains(&functions::canonical(name));
        let is_date_difference = name == "-" && args.iter().any(|arg| arg.ty == Date);
        match name {
            _ if is_among(COUNTING) || is_date_difference => {
                Width { ty: Integer, may_overflow: false }
            }
            "<<" | ">>" => Width { may_overflow: true, ..Width::of_values(args.first()) },
            _ if is_among(&OVERFLOWING) => Width { may_overflow: true, ..Width::of_values(args) },
            "array_fill" => Width::of_values(args.first()),
            "if" => Width::of_values(args.iter().skip(1)),
            _ if is_among(PRESERVING) => Width::of_values(args),
            _ => Width { ty: Int, may_overflow: false },
        }
    }

    /// The widest type of these values or their elements. It is `bigint` unless all are integers.
    pub fn of_values<'a>(values: impl IntoIterator<Item = &'a Typed>) -> Width {
        let typed = values.into_iter().filter(|value| !is_untyped(value));
        let rank = |value: &Typed| match element(&value.ty) {
            SmallInt => 0,
            Integer => 1,
            _ => 2,
        };
        let ty = typed.map(rank).max().map_or(Int, |rank| [SmallInt, Integer, Int][rank].clone());
        Width { ty, may_overflow: false }
    }

    /// The type with this width. Any other than an integer or a list of them stays as it is.
    pub fn of_type(&self, ty: SqlType) -> SqlType {
        match ty {
            Int => self.ty.clone(),
            List(of) => list_of(self.of_type(*of)),
            other => other,
        }
    }

    pub fn apply(&self, value: Typed) -> Typed {
        let check = if self.ty == SmallInt { CHECK_SMALLINT } else { CHECK_INTEGER };
        let is_safe = || constant_int(&value.expr).is_some_and(|n| fits(n, &self.ty));
        if self.may_overflow && self.ty != Int && value.ty == Int && !is_safe() {
            let Expr::Call { name, mut args } = value.expr else {
                return narrowed(value, &self.ty);
            };
            args.insert(0, name.into());
            return Typed::new(call(check, args), self.ty.clone());
        }
        Typed { ty: self.of_type(value.ty.clone()), ..value }
    }
}

fn element(ty: &SqlType) -> &SqlType {
    if let List(of) = ty { element(of) } else { ty }
}

pub(super) fn fits(n: i64, ty: &SqlType) -> bool {
    match ty {
        SmallInt => i16::try_from(n).is_ok(),
        Integer => i32::try_from(n).is_ok(),
        _ => true,
    }
}

/// The cast of an integer to `smallint` or `integer`.
pub(super) fn narrowed(value: Typed, to: &SqlType) -> Typed {
    match value.expr {
        Expr::Lit(Scalar::Int(n)) if fits(n, to) => value.with_type(to.clone()),
        expr => kernel(if *to == SmallInt { "_pg_int2" } else { "_pg_int4" }, [expr], to.clone()),
    }
}
