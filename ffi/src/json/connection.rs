//! The operation `execute`, which runs SQL for a program that reads JSON and not Arrow.

use super::RequestField;
use crate::result_handle::{columns_of, summary};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use wellhead::sql::{Connection, Output, Parameters};
use wellhead::streams::expr::{Bound, col};
use wellhead::streams::logical::SqlType;
use wellhead::streams::{Chunk, Field, Format, Type};
use wellhead_base::{Error, Result};

/// The connection of an admin handle, which its first statement opens.
pub struct LazyConnection {
    properties: Option<Vec<(String, String)>>,
    connection: Mutex<Option<Connection>>,
    is_closed: AtomicBool,
}

impl LazyConnection {
    pub fn new(properties: Option<Vec<(String, String)>>) -> LazyConnection {
        LazyConnection { properties, connection: Mutex::new(None), is_closed: false.into() }
    }

    /// Interrupts a statement that runs. The connection ends with the handle's last call.
    pub fn close(&self) {
        self.is_closed.store(true, Relaxed);
    }

    pub(super) fn execute(&self, r: &RequestField<'_>, timeout: Duration) -> Result<String> {
        let Some(properties) = &self.properties else {
            return Err(Error::invalid_arg("execute needs a handle of wh_admin_new"));
        };
        let script = r.get("script").text()?;
        let parameters = Parameters::from_json(r.get("params").0)?.adapting();

        let mut held = self.connection.lock();
        let connection = match &mut *held {
            Some(connection) => connection,
            none => none.insert(Connection::with_properties(properties, timeout)?),
        };
        let is_open = &mut || !self.is_closed.load(Relaxed);
        to_json(&connection.execute_while(script, &parameters, is_open)?)
    }
}

/// Returns JSON text, because a `Value` would round the decimals in nested values.
fn to_json(output: &Output) -> Result<String> {
    let head = summary(&columns_of(output), output);
    let mut rows = Vec::new();
    output.chunks.iter().try_for_each(|chunk| append_rows(chunk, &output.types, &mut rows))?;
    rows.pop();
    let (head, rows) = (head.to_string(), String::from_utf8_lossy(&rows));
    Ok(format!(r#"{{"rows":[{rows}],{}"#, &head[1..]))
}

/// Appends each row and a comma. As text, a float can be NaN, and JSON's null differs from SQL's.
fn append_rows(chunk: &Chunk, types: &[SqlType], out: &mut Vec<u8>) -> Result<()> {
    let (mut fields, mut columns): (Vec<Field>, _) =
        (chunk.schema.fields().to_vec(), chunk.columns.clone());
    for ((field, column), ty) in fields.iter_mut().zip(&mut columns).zip(types) {
        match field.ty {
            Type::Float if !ty.is_float() => continue,
            Type::Float | Type::Decimal { .. } | Type::Numeric => {
                let text = col(&field.name).cast(Type::String);
                *column = Bound::new(&text, &chunk.schema)?.eval(chunk)?;
            }
            Type::Json => {}
            _ => continue,
        }
        field.ty = Type::String;
    }

    let (mut bytes, mut ends) = (Vec::new(), Vec::new());
    Format::Json.encoder(&fields)?.encode(&columns, &mut bytes, &mut ends)?;
    let mut start = 0;
    for end in ends {
        out.extend_from_slice(&bytes[std::mem::replace(&mut start, end)..end]);
        out.push(b',');
    }
    Ok(())
}
