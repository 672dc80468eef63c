//! The signatures of aggregate functions: their arguments, result types and kinds of state.
//! The engine's `agg` computes them.

pub use crate::expr::modifiers::{Modifiers, SortKey};
pub use wellhead_sql::aggregate::{
    FUNCTIONS, arg_extreme, arity, family, is_percentile, resolve_name, skips_nulls,
};

use crate::expr::{Bound, Expr, Scalar, call, json_order, lit};
use crate::types::{Schema, Type, nearest};
use serde::{Deserialize, Serialize};
use wellhead_base::{Error, Result};

/// A call of an aggregate function.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Agg {
    /// One of the functions in docs/reference/aggregates.md.
    pub function: String,
    #[serde(default)]
    pub arg: Option<Expr>,
    /// The fraction of a quantile, from 0 to 1.
    #[serde(default)]
    pub param: Option<f64>,
    /// For `reduce`, an expression over `acc` and `value`; the first value initializes `acc`. For
    /// `string_agg`, the separator.
    #[serde(default)]
    pub reduce: Option<Expr>,
}

fn is_aggregate(name: &str) -> bool {
    FUNCTIONS.contains(&name) || name == wellhead_sql::aggregate::COVARIANCE
}

/// The first aggregate inside an expression.
pub fn aggregate_in(e: &Expr) -> Option<&Expr> {
    let mut found = None;
    e.walk(&mut |part| {
        if let Expr::Call { name, .. } = part
            && is_aggregate(name)
        {
            found.get_or_insert(part);
        }
    });
    found
}

pub fn arg_type(a: &Agg, schema: &Schema) -> Result<Option<Type>> {
    Ok(BoundArgument::new(a, schema)?.map(|arg| arg.value.ty().clone()))
}

/// The result type of an aggregate. `table`: the input may retract rows.
pub fn result_type(a: &Agg, schema: &Schema, table: bool) -> Result<Type> {
    let arg = arg_type(a, schema)?;
    let name = a.function.as_str();
    if !is_aggregate(name) {
        let near = nearest(name, FUNCTIONS).map(|n| format!("; did you mean {n}?"));
        return Err(Error::invalid_arg(format!(
            "unknown aggregate function \"{name}\"; the functions are {}{}",
            FUNCTIONS.join(", "),
            near.unwrap_or_default()
        )));
    }
    let arg = match arg {
        Some(arg) => arg,
        None if name == "count" => return Ok(Type::Int),
        None => return Err(Error::invalid_arg(format!("{name}() needs a column"))),
    };
    check_parameters(a, &arg, table)?;
    let digits = a.param.filter(|_| a.state_param().is_none()).map(|scale| scale as u8);
    wellhead_sql::aggregate::result_type(name, &arg, digits)
}

fn check_parameters(a: &Agg, arg: &Type, table: bool) -> Result<()> {
    let is_fraction = a.param.is_some_and(|p| (0.0..=1.0).contains(&p));
    let why = match (a.function.as_str(), &a.reduce) {
        (name, _) if is_percentile(name) && !is_fraction => format!(
            "{name}() needs a number and a parameter from 0 to 1, as in {name}(delay, 0.99)"
        ),
        ("string_agg", Some(e)) if !matches!(e, Expr::Lit(Scalar::String(_))) => {
            "the separator of string_agg() must be a string literal, as in string_agg(name, ', ')"
                .to_owned()
        }
        ("reduce", None) => "reduce() needs an expression over acc and value".to_owned(),
        ("reduce", Some(r)) => match r.ty(&*reduce_schema(arg)?)? {
            got if got != *arg => {
                format!("reduce() over {arg} must return {arg}, but \"{r}\" returns {got}")
            }
            _ if table => "reduce() cannot retract rows, so it cannot aggregate a table".to_owned(),
            _ => return Ok(()),
        },
        _ => return Ok(()),
    };
    Err(Error::invalid_arg(why))
}

pub fn without_distinct(a: &Agg) -> Agg {
    Agg { function: a.function.replace("_distinct", ""), ..a.clone() }
}

/// The input schema of a reduce expression.
pub fn reduce_schema(t: &Type) -> Result<std::sync::Arc<Schema>> {
    use crate::types::Field;
    Schema::new(vec![Field::new("acc", t.clone()), Field::new("value", t.clone())], 0)
}

/// Whether a group's state grows with its rows, and so may have a journal.
pub fn has_unbounded_state(function: &str, table: bool) -> bool {
    match family(function) {
        "collect" | "string_agg" | "median" | "quantile_disc" | "mode" | "single_value" => true,
        "collect_set" | "histogram" | "sum_distinct" | "mean_distinct" => true,
        "count_distinct" | "quantile" => table || !function.starts_with("approx_"),
        "min" | "max" | "first" | "last" => table,
        _ => false,
    }
}

/// Whether the result depends on the event times of the rows.
pub fn uses_event_time(a: &Agg) -> bool {
    matches!(a.function.as_str(), "first" | "last" | "any_value")
        && modifiers_of(a).order_by.is_empty()
}

/// The modifiers of an aggregate, including those that its function implies.
pub fn modifiers_of(a: &Agg) -> Modifiers {
    let mut modifiers = a.arg.as_ref().map_or_default(|e| Modifiers::split(e).1);
    modifiers.ignore_nulls |= skips_nulls(&a.function) || a.function == "string_agg";
    modifiers
}

/// An aggregate's value and sort keys, bound to the input's schema.
pub struct BoundArgument {
    pub value: Bound,
    pub keys: Vec<Bound>,
    pub modifiers: Modifiers,
}

impl BoundArgument {
    /// None: the aggregate has no argument.
    pub fn new(a: &Agg, schema: &Schema) -> Result<Option<BoundArgument>> {
        let Some((value, written)) = a.arg.as_ref().map(Modifiers::split) else { return Ok(None) };
        written.check(&a.function)?;
        let bind = |key: &SortKey| {
            let bound = Bound::new(&key.expr, schema)?;
            match bound.ty() {
                Type::Bool
                | Type::String
                | Type::Bytes
                | Type::Numeric
                | Type::Timestamp
                | Type::Micros { .. } => Ok(bound),
                ty if ty.numeric() => Ok(bound),
                Type::Json => Bound::new(&call("json_sort_key", [key.expr.clone()]), schema),
                ty => Err(Error::invalid_arg(format!(
                    "ORDER BY inside {}() cannot sort {ty}: CAST {} to a number or a string",
                    a.function, key.expr
                ))),
            }
        };
        let (mut value, mut modifiers) = (value.clone(), modifiers_of(a));
        let is_json = value.ty(schema)? == Type::Json;
        match json_order::argument_type(&a.function).filter(|_| is_json) {
            // min and max order JSON by its sort key, which a JSON null does not have.
            Some(Type::Json) => {
                let key = SortKey { expr: value.clone(), descending: false, nulls_first: false };
                let present = call("json_sort_key", [value.clone()]).is_not_null();
                value = call("if", [present, value, lit(Scalar::Null)]);
                modifiers = Modifiers { order_by: vec![key], limit: None, ignore_nulls: true };
            }
            // Unlike a cast, the addition reports an integer that it rounds.
            Some(Type::Float) if a.function == "sum" => value = call("+", [value, lit(0)]),
            Some(ty) => value = value.cast(ty),
            None => {}
        }
        let keys = modifiers.order_by.iter().map(bind).collect::<Result<_>>()?;
        Ok(Some(BoundArgument { value: Bound::new(&value, schema)?, keys, modifiers }))
    }
}
