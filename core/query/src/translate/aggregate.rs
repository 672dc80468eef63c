//! Aggregate calls, with the meaning that they have in a continuous query. The approximate
//! functions are exact. What DataFusion lacks or computes differently is a `fold`.

use super::rows::clause;
use super::scalar::order_by;
use super::value::{Definition, Value, list};
use super::{Translator, fold, numeric_sum};
use crate::function::Kernel;
use arrow_schema::DataType;
use wellhead_base::{Error, Result};
use wellhead_expr::Type;
use wellhead_expr::expr::{Expr, json_order, lit};
use wellhead_sql::aggregate::{COVARIANCE, family, skips_nulls};
use wellhead_sql::plan::{AggregateCall, ColumnId, arguments, conjunction};

/// DataFusion's aggregates that can follow a moving frame. Its sums of floats cannot, because
/// subtracting a row does not undo its rounding.
const RETRACTABLE: [&str; 9] =
    ["count", "sum", "mean", "min", "max", "first", "last", "collect", "median"];

/// The aggregate or window calls of one select list.
#[derive(Default)]
pub struct Calls {
    pub list: Vec<String>,
    /// The window of the next call.
    pub over: Option<Over>,
}

pub struct Over {
    pub sql: String,
    /// Rows leave the frame.
    pub retracts: bool,
}

/// The clauses of a call, as SQL.
struct Clauses {
    distinct: &'static str,
    order: String,
    filter: String,
}

impl Clauses {
    fn call(&self, function: &str, args: &str, ty: DataType) -> Value {
        let Clauses { distinct, order, filter } = self;
        Value::new(format!("{function}({distinct}{args}{order}){filter}"), ty)
    }
}

impl Translator<'_> {
    pub fn add_call(&mut self, calls: &mut Calls, call: &Value) -> Value {
        let over = calls.over.as_ref().map_or("", |over| &over.sql);
        self.alias(&mut calls.list, &call.with_sql(format!("{}{over}", call.sql)))
    }

    /// Adds what DataFusion computes to `calls`, and returns the value of the column `id`.
    pub fn aggregate(
        &mut self,
        call: &AggregateCall,
        id: ColumnId,
        calls: &mut Calls,
    ) -> Result<Value> {
        let result = self.columns[id].ty.physical();
        self.physical_aggregate(&self.normalized(call.clone())?, &result, calls)
    }

    fn physical_aggregate(
        &mut self,
        call: &AggregateCall,
        result: &Type,
        calls: &mut Calls,
    ) -> Result<Value> {
        let name = call.function.as_str();
        if calls.over.as_ref().is_some_and(|over| !is_native_over(call, result, over)) {
            return self.fold_frames(call, result, calls);
        }

        let clauses = self.clauses(call, calls.over.is_some())?;
        if name == COVARIANCE {
            let pair = self.scalars(&pair_of(&call.args[0]))?;
            return Ok(
                self.add_call(calls, &clauses.call("covar_pop", &list(&pair), result.arrow()))
            );
        }
        let args = self.scalars(&call.args)?;
        let Some(value) = args.first() else {
            return Ok(self.add_call(calls, &clauses.call("count", "*", DataType::Int64)));
        };

        let input = self.type_of(&call.args[0])?;
        let of = |function: &str, value: &Value| {
            value.with_sql(clauses.call(function, &value.sql, value.ty.clone()).sql)
        };
        let native = match name {
            "count" => clauses.call(name, &value.sql, DataType::Int64),
            "first" | "last" => of(&format!("{name}_value"), value),
            "min" | "max" if input == Type::Json => {
                let with_keys: Kernel = Box::new(|args| Ok(json_order::with_keys(&args[0])));
                let without: Kernel = Box::new(|args| Ok(json_order::without_keys(&args[0])));
                let define = |text, kernel| Definition::new(text, DataType::Utf8, kernel);
                let text = [value.cast(&DataType::Utf8)];
                let keyed = self.apply(define("prefix the sort key", with_keys), &text)?;
                let extreme = self.add_call(calls, &of(name, &keyed));
                return self.apply(define("remove the sort key", without), &[extreme]);
            }
            "min" | "max" => match &value.ty {
                DataType::Dictionary(_, values) => of(name, &value.cast(values)),
                _ => of(name, value),
            },
            "sum" if *result == Type::Numeric => return self.numeric_sum(value, &clauses, calls),
            "sum" | "mean" if *result != Type::Float => {
                let value = self.physical(value, &(&input).into())?;
                return self.exact_sum(&value, name == "mean", result, &clauses, calls);
            }

            _ if name == "collect" || !is_native(call, result) => {
                let lists = DataType::new_list(value.ty.clone(), true);
                let mut values =
                    self.add_call(calls, &clauses.call("array_agg", &value.sql, lists));
                if let Some(limit) = call.limit {
                    values.sql = format!("array_slice({}, 1, {limit})", values.sql);
                }
                return match name {
                    "collect" => Ok(values),
                    _ => self.apply(fold::of_lists(call, input, result)?, &[values]),
                };
            }

            "string_agg" => {
                let texts = self.coerced(&call.args, &Type::String, 0)?;
                clauses.call(name, &list(&texts), DataType::LargeUtf8)
            }
            _ => {
                let value = self.physical(value, &input.into())?.cast(&result.arrow());
                let native = of(&name.replace("mean", "avg").replace("variance", "var"), &value);
                if matches!(name, "var_pop" | "stddev_pop") {
                    // DataFusion's result is 0 for one value, also if that is not finite.
                    let spread = self.add_call(calls, &native);
                    let greatest = self.add_call(calls, &of("max", &value)).sql;
                    let sql = format!("({} + ({greatest} - {greatest}))", spread.sql);
                    return Ok(spread.with_sql(sql));
                }
                native
            }
        };

        Ok(self.add_call(calls, &native))
    }

    /// Expresses the variants of a function by its clauses.
    fn normalized(&self, mut call: AggregateCall) -> Result<AggregateCall> {
        if let Some(ty) = json_order::argument_type(&call.function).filter(|ty| *ty != Type::Json) {
            for arg in &mut call.args {
                if self.type_of(arg)? == Type::Json {
                    // The addition counts an integer that it rounds.
                    let is_sum = call.function == "sum";
                    let sum = wellhead_expr::expr::call("+", [arg.clone(), lit(0)]);
                    *arg = if is_sum { sum } else { arg.clone() }.cast(ty.clone());
                }
            }
        }
        let name = family(&call.function);
        if name == "reduce" {
            return Err(Error::invalid_arg("reduce() needs a continuous query: add EMIT CHANGES"));
        }
        if name == "string_agg" && call.args.len() == 1 {
            call.args.push(lit(","));
        }
        call.ignore_nulls |= skips_nulls(&call.function) || name == "string_agg";
        call.distinct |= name.ends_with("_distinct");
        let function = name.trim_end_matches("_distinct").to_owned();
        Ok(AggregateCall { function, ..call })
    }

    fn clauses(&mut self, call: &AggregateCall, has_window: bool) -> Result<Clauses> {
        let keys = call.order_by.iter().map(|key| self.sort_value(key));
        let order = order_by(&call.order_by, &keys.collect::<Result<Vec<_>>>()?);
        let filter = match row_filter(call) {
            None => String::new(),
            Some(_) if has_window && is_first_or_last(call) => " IGNORE NULLS".to_owned(),
            Some(e) => clause("FILTER", &format!("(WHERE {})", self.condition(&e, 0)?)),
        };
        Ok(Clauses { distinct: if call.distinct { "DISTINCT " } else { "" }, order, filter })
    }

    /// DataFusion's sums wrap around, so this one has ten more digits than its values.
    fn exact_sum(
        &mut self,
        value: &Value,
        is_mean: bool,
        result: &Type,
        clauses: &Clauses,
        calls: &mut Calls,
    ) -> Result<Value> {
        use DataType::{Decimal128, Decimal256};
        let (term, total) = match value.ty {
            Decimal128(p @ ..=28, s) => (Decimal128(p, s), Decimal128(p + 10, s)),
            Decimal128(p, s) => (Decimal256(p, s), Decimal256(p + 10, s)),
            _ => (Decimal128(20, 0), Decimal128(30, 0)),
        };
        let mut parts =
            vec![self.add_call(calls, &clauses.call("sum", &value.cast(&term).sql, total))];
        if is_mean {
            parts.push(self.add_call(calls, &clauses.call("count", &value.sql, DataType::Int64)));
        } else if parts[0].ty == result.arrow() {
            return Ok(parts.remove(0));
        }
        self.apply(fold::narrowed(result, is_mean), &parts)
    }

    /// The whole parts and the fractions are added apart, since no type holds both.
    fn numeric_sum(
        &mut self,
        value: &Value,
        clauses: &Clauses,
        calls: &mut Calls,
    ) -> Result<Value> {
        let mut totals = Vec::new();
        for (part, function, ty) in numeric_sum::parts() {
            let part = self.apply(part, std::slice::from_ref(value))?;
            totals.push(self.add_call(calls, &clauses.call(function, &part.sql, ty)));
        }
        self.apply(numeric_sum::of_totals(), &totals)
    }

    fn fold_frames(
        &mut self,
        call: &AggregateCall,
        result: &Type,
        calls: &mut Calls,
    ) -> Result<Value> {
        let mut args = vec![call.args[0].clone()];
        args.extend(call.order_by.iter().map(|key| key.expr.clone()));
        let types = args.iter().map(|e| self.type_of(e)).collect::<Result<_>>()?;
        args.extend(row_filter(call).map(|e| e.cast(Type::Bool)));
        let args = self.scalars(&args)?;
        let definition = if sums_floats(call, result) && !call.distinct {
            fold::float_sum_of_frame(call.function == "mean")
        } else {
            fold::of_frame(call, types, result)?
        };
        let function = self.register(definition, &args, true);
        Ok(self.add_call(calls, &function))
    }
}

/// The two elements of a list.
fn pair_of(list: &Expr) -> [Expr; 2] {
    match arguments(list, "make_array") {
        Some([first, second]) => [first.clone(), second.clone()],
        _ => [0, 1].map(|nth| wellhead_expr::expr::call("list_get", [list.clone(), lit(nth)])),
    }
}

/// FILTER and IGNORE NULLS as one condition.
fn row_filter(call: &AggregateCall) -> Option<Expr> {
    let present = call.args.first().filter(|_| call.ignore_nulls).map(|e| e.clone().is_not_null());
    conjunction(call.filter.iter().cloned().chain(present).collect())
}

fn is_first_or_last(call: &AggregateCall) -> bool {
    matches!(call.function.as_str(), "first" | "last")
}

fn is_native(call: &AggregateCall, result: &Type) -> bool {
    match call.function.as_str() {
        // DataFusion's percentile truncates its interpolation weight to six digits.
        "quantile" | "quantile_disc" | "collect_set" | "histogram" | "mode" | "single_value" => {
            false
        }
        "median" => *result == Type::Float,

        _ => call.limit.is_none(),
    }
}

fn sums_floats(call: &AggregateCall, result: &Type) -> bool {
    matches!(call.function.as_str(), "sum" | "mean") && *result == Type::Float
}

fn is_native_over(call: &AggregateCall, result: &Type, over: &Over) -> bool {
    let name = call.function.as_str();
    let can_retract = RETRACTABLE.contains(&name)
        && (!call.distinct || name == "count")
        && !sums_floats(call, result);
    is_native(call, result)
        && call.order_by.is_empty()
        && (can_retract || !over.retracts)
        && !(is_first_or_last(call) && call.filter.is_some())
}
