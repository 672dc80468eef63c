//! Calls of the functions and operators that only DataFusion has. The executor types them.

use super::Translator;
use super::compile::Compiled;
use super::value::{Definition, Value, list};
use crate::executor::{ARGUMENTS, Executor};
use crate::function::Kernel;
use crate::input;
use crate::limits::{check_generated_lists, generates_lists};
use crate::output::cast_exact;
use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, BinaryArray};
use arrow_schema::{DataType, Field, IntervalUnit, Schema, TimeUnit};
use sha2::{Digest, Sha224, Sha384};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::{Expr, Scalar, json_order};
use wellhead_sql::plan::ForeignCall;
use wellhead_sql::{FunctionKind, SqlType};

const OPERATORS: [&str; 11] = ["&", "|", "#", "<<", ">>", "~", "~*", "!~", "!~*", "@>", "<@"];
const TABLE_FUNCTIONS: [&str; 2] = ["range", "generate_series"];
const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

pub fn kind(executor: &dyn Executor, name: &str) -> Option<FunctionKind> {
    if OPERATORS.contains(&name) || sha2(name).is_some() {
        return Some(FunctionKind::Scalar);
    }
    executor.function_kind(name)
}

pub fn sql_type(
    executor: &dyn Executor,
    kind: FunctionKind,
    name: &str,
    args: &[(SqlType, Option<Scalar>)],
) -> Result<SqlType> {
    match (kind, args) {
        (FunctionKind::Table, _) if !TABLE_FUNCTIONS.contains(&name) => {
            return Err(Error::invalid_arg(format!("there is no table function {name}")));
        }
        (FunctionKind::Table, [(SqlType::Int | SqlType::Null, _), ..]) => return Ok(SqlType::Int),
        (FunctionKind::Table, _) => return Ok(SqlType::Timestamp),
        _ if sha2(name).is_none() => {}
        (_, [(SqlType::String | SqlType::Bytes | SqlType::Json | SqlType::Null, _)]) => {
            return Ok(SqlType::Bytes);
        }
        _ => return Err(Error::invalid_arg(format!("{name} takes one string or bytes value"))),
    }
    let sample = |(ty, constant): &(SqlType, Option<Scalar>)| {
        let arrow = match (ty, json_order::argument_type(name)) {
            (SqlType::Json, Some(read)) if kind == FunctionKind::Aggregate => read.arrow(),
            (SqlType::Null, _) => DataType::Null,
            (SqlType::Duration, _) => INTERVAL,
            _ => ty.arrow(),
        };
        let literal = constant.clone().and_then(|scalar| {
            Value::literal(&Compiled::new(&Expr::Lit(scalar), Vec::new()).ok()?.eval(&[]).ok()?)
        });
        literal.filter(|value| value.ty == arrow).unwrap_or_else(|| Value::new("", arrow))
    };
    let samples: Vec<_> = args.iter().map(sample).collect();
    Ok(input::sql_type(&arrow_type(executor, name, &samples)?))
}

pub fn arrow_type(executor: &dyn Executor, name: &str, args: &[Value]) -> Result<DataType> {
    let sample = |(i, arg): (usize, &Value)| {
        let literal = arg.constant.as_ref().and_then(Value::literal);
        let column = format!("argument{}", i + 1);
        (literal.unwrap_or_else(|| arg.with_sql(&column)), Field::new(column, arg.ty.clone(), true))
    };
    let (samples, fields): (Vec<_>, Vec<_>) = args.iter().enumerate().map(sample).unzip();
    let query = format!("SELECT {} FROM {ARGUMENTS}", spell(name, &samples));
    executor.type_of(&query, Arc::new(Schema::new(fields)))
}

impl Translator<'_> {
    pub fn foreign_scalar(&mut self, call: &ForeignCall) -> Result<Value> {
        let (name, mut args) = (call.name.clone(), self.foreign_arguments(call)?);
        if let Some(hash) = sha2(&name) {
            let digest: Kernel = Box::new(move |args| {
                let bytes = cast_exact(&args[0], &DataType::Binary)?;
                let hashes = bytes.as_binary::<i32>().iter().map(|value| value.map(hash));
                Ok(Arc::new(hashes.collect::<BinaryArray>()))
            });
            return self.apply(Definition::new(&name, DataType::Binary, digest), &args);
        }
        let ty = arrow_type(self.catalog.request.executor, &name, &args)?;
        if generates_lists(&name) && !args.is_empty() {
            let (description, memory) = (format!("limit {name}"), self.catalog.request.memory);
            let check: Kernel = Box::new(move |args: &[ArrayRef]| {
                check_generated_lists(&name, args, memory).map(|()| args[0].clone())
            });
            args[0] =
                self.apply(Definition::new(&description, args[0].ty.clone(), check), &args)?;
        }
        Ok(Value::new(spell(&call.name, &args), ty))
    }

    /// The call for FROM, and its column.
    pub fn table_function(&mut self, call: &ForeignCall) -> Result<(String, Value)> {
        let mut args = self.foreign_arguments(call)?;
        for time in args.iter_mut().filter(|arg| matches!(arg.ty, DataType::Timestamp(..))) {
            *time = time.cast(&DataType::Timestamp(TimeUnit::Nanosecond, None));
        }
        let from = spell(&call.name, &args);
        let query = format!("SELECT * FROM {from}");
        let ty = self.catalog.request.executor.type_of(&query, Arc::new(Schema::empty()))?;
        Ok((from, Value::new("\"value\"", ty)))
    }

    fn foreign_arguments(&mut self, call: &ForeignCall) -> Result<Vec<Value>> {
        let translate = |(e, ty): &(Expr, SqlType)| {
            if *ty == SqlType::Null {
                return Ok(self.constant(&arrow_array::new_null_array(&DataType::Null, 1)));
            }
            let value = self.scalar(e)?;
            if *ty != SqlType::Duration {
                return self.exported(&value, ty);
            }
            let millis = self.physical(&value, ty)?;
            self.apply(Definition::new("as interval", INTERVAL, Box::new(interval)), &[millis])
        };
        call.args.iter().map(translate).collect()
    }
}

/// Whole days are not nanoseconds, because a range of dates reads only the days.
#[expect(clippy::unnecessary_wraps, reason = "it is a kernel")]
fn interval(args: &[ArrayRef]) -> Result<ArrayRef> {
    use arrow_array::types::{Int64Type, IntervalMonthDayNanoType as Interval};
    const DAY_MS: i64 = 86_400_000;
    let split = |ms: i64| {
        Some(Interval::make_value(0, (ms / DAY_MS).try_into().ok()?, ms % DAY_MS * 1_000_000))
    };
    Ok(Arc::new(args[0].as_primitive::<Int64Type>().unary_opt::<_, Interval>(split)))
}

fn spell(name: &str, args: &[Value]) -> String {
    match args {
        [a, b] if OPERATORS.contains(&name) => {
            format!("({} {} {})", a.sql, name.replace('#', "^"), b.sql)
        }
        _ => format!("{name}({})", list(args)),
    }
}

type HashFunction = fn(&[u8]) -> Vec<u8>;

/// The linked DataFusion is built without these.
fn sha2(name: &str) -> Option<HashFunction> {
    match name {
        "sha224" => Some(|bytes| Sha224::digest(bytes).to_vec()),
        "sha384" => Some(|bytes| Sha384::digest(bytes).to_vec()),
        _ => None,
    }
}
