//! Scalar SQL with its Arrow type: literals, conversions and calls of our functions.

use super::Translator;
use crate::function::{Function, Kernel};
use crate::output::{cast_exact, to_physical};
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, IntervalMonthDayNanoType};
use arrow_array::{Array, ArrayRef, UInt32Array};
use arrow_cast::display::array_value_to_string;
use arrow_schema::{DataType, IntervalUnit};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::chunk::kernel;
use wellhead_sql::SqlType;

#[derive(Clone, Debug)]
pub struct Value {
    /// It needs no parentheses as an operand.
    pub sql: String,
    /// A column of a file or frame keeps its own type until one of our functions reads it.
    pub ty: DataType,
    /// An array of one element.
    pub constant: Option<ArrayRef>,
}

impl Value {
    pub fn new(sql: impl Into<String>, ty: DataType) -> Value {
        Value { sql: sql.into(), ty, constant: None }
    }

    pub fn bool(sql: impl Into<String>) -> Value {
        Value::new(sql, DataType::Boolean)
    }

    pub fn int(sql: impl Into<String>) -> Value {
        Value::new(sql, DataType::Int64)
    }

    /// Another value of the same type.
    pub fn with_sql(&self, sql: impl Into<String>) -> Value {
        Value::new(sql, self.ty.clone())
    }

    /// Arrow's cast, to a type that is not nested.
    pub fn cast(&self, to: &DataType) -> Value {
        if self.ty == *to {
            return self.clone();
        }
        let folded = self.constant.as_ref().and_then(|c| Value::literal(&cast_exact(c, to).ok()?));
        folded.unwrap_or_else(|| Value::new(arrow_cast(&self.sql, to), to.clone()))
    }

    /// None if SQL cannot spell the value.
    pub fn literal(value: &ArrayRef) -> Option<Value> {
        let (ty, text) = (value.data_type(), || array_value_to_string(value, 0).ok());
        let sql = match ty {
            DataType::Null => "NULL".to_owned(),
            _ if ty.is_nested() => return None,
            _ if value.is_null(0) => arrow_cast("NULL", ty),
            DataType::Boolean | DataType::Int64 => text()?,
            DataType::Utf8 => quote(&text()?),
            DataType::Binary => format!("X'{}'", text()?),
            DataType::Float64 => match value.as_primitive::<Float64Type>().value(0) {
                x if x.is_finite() => format!("{:e}", x + 0.0),
                x => arrow_cast(&format!("'{x}'"), ty),
            },
            DataType::Interval(IntervalUnit::MonthDayNano) => {
                let i = value.as_primitive::<IntervalMonthDayNanoType>().value(0);
                let (months, days, nanoseconds) = (i.months, i.days, i.nanoseconds);
                format!("(INTERVAL '{months} months {days} days {nanoseconds} nanoseconds')")
            }
            DataType::Timestamp(..) | DataType::Date32 | DataType::Time64(_) => {
                let units = cast_exact(value, &DataType::Int64).ok()?;
                arrow_cast(&units.as_primitive::<Int64Type>().value(0).to_string(), ty)
            }
            _ if ty.is_numeric() || ty.is_string() => arrow_cast(&quote(&text()?), ty),
            _ => return None,
        };
        Some(Value { constant: Some(value.clone()), ..Value::new(sql, ty.clone()) })
    }
}

/// A function before it has a name.
pub struct Definition {
    pub description: String,
    /// Calls share a function if this and their types are equal.
    pub identity: Option<String>,
    pub returns: DataType,
    pub kernel: Kernel,
}

impl Definition {
    /// The description and the types must determine the kernel.
    pub fn new(description: &str, returns: DataType, kernel: Kernel) -> Definition {
        let identity = Some(description.to_owned());
        Definition { description: description.to_owned(), identity, returns, kernel }
    }
}

impl Translator<'_> {
    /// Calls a scalar function, at once if its arguments are constant.
    pub fn apply(&mut self, definition: Definition, args: &[Value]) -> Result<Value> {
        match args.iter().map(|arg| arg.constant.clone()).collect::<Option<Vec<_>>>() {
            Some(constants) => {
                let function = self.function(definition, args, false);
                Ok(self.constant(&function.call(&constants, &self.catalog.warnings)?))
            }
            None => Ok(self.register(definition, args, false)),
        }
    }

    /// Adds a function to the program, and returns its call.
    pub fn register(&mut self, mut definition: Definition, args: &[Value], window: bool) -> Value {
        let identity = definition.identity.take();
        let new = self.function(definition, args, window);
        let known = self.functions.iter().position(|(other, f)| {
            identity.is_some()
                && (other, &f.arguments, &f.returns, f.is_window)
                    == (&identity, &new.arguments, &new.returns, window)
        });
        let index = known.unwrap_or_else(|| {
            self.functions.push((identity, Arc::new(new)));
            self.functions.len() - 1
        });
        let function = &self.functions[index].1;
        Value::new(format!("{}({})", function.name, list(args)), function.returns.clone())
    }

    fn function(&self, definition: Definition, args: &[Value], is_window: bool) -> Function {
        let Definition { description, returns, kernel, .. } = definition;
        let name = format!("wellhead_{}", self.functions.len());
        let arguments = args.iter().map(|arg| arg.ty.clone()).collect();
        let cancellation = self.cancellation.clone();
        Function { name, arguments, returns, is_window, description, kernel, cancellation }
    }

    pub fn constant(&mut self, value: &ArrayRef) -> Value {
        Value::literal(value).unwrap_or_else(|| {
            let one = value.clone();
            let repeat: Kernel = Box::new(move |args| {
                let indices = UInt32Array::from_value(0, args[0].len());
                arrow_select::take::take(&one, &indices, None).map_err(kernel)
            });
            let definition = Definition::new("a constant", value.data_type().clone(), repeat);
            let definition = Definition { identity: None, ..definition };
            let call = self.register(definition, &[Value::int("0")], false);
            Value { constant: Some(value.clone()), ..call }
        })
    }

    /// The value in the Arrow type that our expressions have for `ty`.
    pub fn physical(&mut self, value: &Value, ty: &SqlType) -> Result<Value> {
        let (from, to) = (&value.ty, ty.physical().arrow());
        let is_plain = from.is_numeric() && to.is_numeric()
            || from.is_string()
            || matches!(from, DataType::Date32 | DataType::Timestamp(..));
        if *from == to || is_plain {
            return Ok(value.cast(&to));
        }
        let (description, ty) = (format!("read as {ty}"), ty.clone());
        let convert: Kernel = Box::new(move |args| to_physical(&args[0], &ty));
        self.apply(Definition::new(&description, to, convert), std::slice::from_ref(value))
    }

    /// Gives values of the type `ty` one Arrow type. Constants adapt to the columns if they can,
    /// so that a comparison prunes Parquet.
    pub fn unify(&mut self, values: &[Value], ty: &SqlType) -> Result<Vec<Value>> {
        let own = &values.iter().find(|v| v.constant.is_none()).unwrap_or(&values[0]).ty;
        let adapt = |value: &Value| match &value.constant {
            _ if value.ty == *own => Some(value.clone()),
            Some(constant) => Value::literal(&lossless_cast(constant, own, ty)?),
            None => None,
        };
        if let Some(adapted) = values.iter().map(adapt).collect() {
            return Ok(adapted);
        }
        values.iter().map(|value| self.physical(value, ty)).collect()
    }
}

fn lossless_cast(constant: &ArrayRef, to: &DataType, ty: &SqlType) -> Option<ArrayRef> {
    let cast = match to {
        // Arrow would read a timestamp without a zone as local time.
        DataType::Timestamp(unit, Some(_)) => {
            let utc = DataType::Timestamp(*unit, Some("+00:00".into()));
            cast_exact(&cast_exact(constant, &utc).ok()?, to).ok()?
        }
        _ => cast_exact(constant, to).ok()?,
    };
    let back = cast_exact(&cast, constant.data_type()).ok();
    (back.as_ref() == Some(constant) && *ty != SqlType::Null).then_some(cast)
}

fn arrow_cast(sql: &str, to: &DataType) -> String {
    format!("arrow_cast({sql}, {})", quote(&to.to_string()))
}

fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

pub fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

pub fn list(values: &[Value]) -> String {
    values.iter().map(|value| value.sql.as_str()).collect::<Vec<_>>().join(", ")
}

/// Joins operands in a tree of logarithmic depth, since DataFusion's planning is at least
/// quadratic in the depth.
pub fn balanced(operands: &[String], operator: &str) -> String {
    if operands.len() < 2 {
        return operands.concat();
    }
    let (left, right) = operands.split_at(operands.len() / 2);
    format!("({} {operator} {})", balanced(left, operator), balanced(right, operator))
}
