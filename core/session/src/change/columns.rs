//! The rows of a changing statement, as typed columns.

use crate::sink::Output;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, UInt32Array};
use arrow_select::concat::concat;
use arrow_select::take::take_arrays;
use wellhead_base::Result;
use wellhead_expr::chunk::{Chunk, kernel};
use wellhead_expr::expr::{Bound, Expr, col};
use wellhead_expr::failures::FailureScope;
use wellhead_expr::logical::SqlType;
use wellhead_expr::{Field, Schema, Type};
use wellhead_sql::Postgres;
use wellhead_sql::parse::quoted;
use wellhead_sql::typing::Typed;
use wellhead_sql::typing::postgres::{from_engine, type_name};

/// Rows, whose columns an expression reads by their indexes.
#[derive(Clone)]
pub struct Columns {
    pub names: Vec<(String, SqlType)>,
    pub arrays: Vec<ArrayRef>,
    len: usize,
}

impl Columns {
    pub fn new(names: Vec<(String, SqlType)>, arrays: Vec<ArrayRef>, len: usize) -> Columns {
        debug_assert!(names.len() == arrays.len() && arrays.iter().all(|array| array.len() == len));
        Columns { names, arrays, len }
    }

    pub fn blank(len: usize) -> Columns {
        Columns::new(Vec::new(), Vec::new(), len)
    }

    pub fn of_result(output: &Output) -> Result<Columns> {
        let all = Chunk::concat(&output.chunks)?.or_else(|| output.chunks.first().cloned());
        let all = all.expect("a query has a chunk with its columns");
        let names = all.schema.fields().iter().map(|field| field.name.clone());
        Ok(Columns::new(names.zip(output.types.clone()).collect(), all.columns.clone(), all.len()))
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn take(&self, rows: &[u32]) -> Result<Columns> {
        let arrays = take_arrays(&self.arrays, &UInt32Array::from(rows.to_vec()), None);
        Ok(Columns::new(self.names.clone(), arrays.map_err(kernel)?, rows.len()))
    }

    pub fn filter(&self, condition: &Expr) -> Result<Columns> {
        let holds = self.evaluate(&condition.clone().cast(Type::Bool))?;
        let matching = holds.as_boolean().iter().zip(0..).filter(|(holds, _)| *holds == Some(true));
        self.take(&matching.map(|(_, row)| row).collect::<Vec<_>>())
    }

    pub fn followed_by(&self, more: &Columns) -> Result<Columns> {
        let both =
            self.arrays.iter().zip(&more.arrays).map(|(a, b)| concat(&[a, b]).map_err(kernel));
        Ok(Columns::new(self.names.clone(), both.collect::<Result<_>>()?, self.len + more.len))
    }

    pub fn beside(&self, other: &Columns) -> Columns {
        Columns::new(
            [&self.names[..], &other.names].concat(),
            [&self.arrays[..], &other.arrays].concat(),
            self.len,
        )
    }

    pub fn column(&self, index: usize) -> Typed {
        from_engine(Typed::new(col(index.to_string()), self.names[index].1.clone()))
    }

    /// The column list of a table for these rows.
    pub fn definitions(&self) -> Vec<String> {
        let spelled = |ty: &SqlType| match ty {
            SqlType::Decimal { .. } => ty.to_string(),
            SqlType::Null => "text".to_owned(),
            _ => type_name(ty),
        };
        self.names.iter().map(|(name, ty)| format!("{} {}", quoted(name), spelled(ty))).collect()
    }

    /// A value, for a message.
    pub fn text(&self, column: usize, row: usize) -> String {
        let text = Postgres::default().convert(self.column(column), &SqlType::String);
        let text = text.and_then(|text| self.take(&[row as u32])?.evaluate(&text.expr));
        text.map_or_else(|_| "?".to_owned(), |text| text.as_string::<i32>().value(0).to_owned())
    }

    /// An overflow, an invalid text or the like is an error.
    pub fn evaluate(&self, e: &Expr) -> Result<ArrayRef> {
        let field =
            |(index, (_, ty)): (usize, &(_, SqlType))| Field::new(index.to_string(), ty.physical());
        let schema = Schema::new(self.names.iter().enumerate().map(field).collect(), 0)?;
        let (bound, failures) = (Bound::new(e, &schema)?, FailureScope::enter());
        let values = bound.eval(&Chunk::new(schema, self.arrays.clone(), vec![0; self.len]))?;
        match failures.take().iter().next() {
            Some(failure) => Err(failure.to_error()),
            None => Ok(values),
        }
    }
}
