//! The least upper bound of two types or schemas: one that reads the records of both.

use super::outliers::common_usual_type;
use super::{Column, SqlType, TopicSchema};
use crate::Format;

/// The decimal digits of a 64-bit integer, and those that a float holds exactly.
const INT_DIGITS: u8 = 19;
const FLOAT_DIGITS: u8 = 15;

/// The type that reads the JSON values of both types.
pub fn common_type(a: &SqlType, b: &SqlType) -> SqlType {
    use SqlType::{
        Date, Decimal, Float, Int, Json, List, Map, Null, Numeric, String, Struct, Timestamp,
    };
    let is_text = |ty: &SqlType| {
        matches!(ty, Date | Timestamp | String | SqlType::Time | SqlType::Interval | SqlType::Bytes)
    };
    match (a, b) {
        _ if a == b => a.clone(),
        (Null, other) | (other, Null) => other.clone(),
        (Int | Float, Int | Float) => Float,
        (Numeric, Int | Float | Decimal { .. }) | (Int | Float | Decimal { .. }, Numeric) => {
            Numeric
        }
        (Decimal { precision, .. }, Float) | (Float, Decimal { precision, .. })
            if *precision <= FLOAT_DIGITS =>
        {
            Float
        }
        (Int | Decimal { .. }, Int | Decimal { .. }) => common_decimal(a, b),
        (Date | Timestamp, Date | Timestamp) => Timestamp,
        _ if is_text(a) && is_text(b) => String,
        (List(a), List(b)) => List(Box::new(common_type(a, b))),
        (Map(key, a), Map(other, b)) if key == other => {
            Map(key.clone(), Box::new(common_type(a, b)))
        }
        (Struct(a), Struct(b)) => {
            let mut members = a.clone();
            for (name, ty) in b {
                match members.iter_mut().find(|(known, _)| known == name) {
                    Some((_, known)) => *known = common_type(known, ty),
                    None => members.push((name.clone(), ty.clone())),
                }
            }
            Struct(members)
        }
        _ => Json,
    }
}

fn common_decimal(a: &SqlType, b: &SqlType) -> SqlType {
    let digits = |ty: &SqlType| match ty {
        SqlType::Decimal { precision, scale } => (precision - scale, *scale),
        _ => (INT_DIGITS, 0),
    };
    let (a, b) = (digits(a), digits(b));
    let (whole, scale) = (a.0.max(b.0), a.1.max(b.1));
    wellhead_expr::Type::decimal(whole + scale, scale).map_or(SqlType::Json, SqlType::from)
}

impl TopicSchema {
    /// Widens the schema for records of the `new` one, and returns what changed. An error names the
    /// difference that no single schema covers.
    pub fn widen(&mut self, new: &TopicSchema) -> Result<Vec<String>, &'static str> {
        if self.format != new.format {
            return Err("formats");
        }
        let is_key_needed = self.needs_key() || new.needs_key();
        let mut changes = widen_columns(&mut self.value, &new.value, &self.format)?;
        if self.key_format == new.key_format && has_same_names(&self.key, &new.key) {
            changes.extend(widen_columns(&mut self.key, &new.key, &self.key_format)?);
        } else if is_key_needed {
            return Err("keys");
        } else {
            (self.key, self.key_format) = (Vec::new(), Format::Text);
        }
        if new.writer.is_some() {
            // An application declares its types, so none of its values is an outlier.
            self.value.iter_mut().for_each(|column| column.usual_type = None);
        }
        self.time.take_if(|time| new.time.as_ref() != Some(time));
        self.writer.take_if(|writer| new.writer.as_ref() != Some(writer));
        if self.index != new.index {
            self.index.clear();
        }
        changes.dedup();
        Ok(changes)
    }
}

fn has_same_names(a: &[Column], b: &[Column]) -> bool {
    a.iter().map(|c| &c.name).eq(b.iter().map(|c| &c.name))
}

fn widen_columns(
    columns: &mut Vec<Column>,
    new: &[Column],
    format: &Format,
) -> Result<Vec<String>, &'static str> {
    let format = format.without_time_units();
    let is_by_name = format.is_json() || matches!(format, Format::Registered(_));
    if !is_by_name && !has_same_names(columns, new) {
        return Err("columns");
    }
    let mut changes = Vec::new();
    for new in new {
        let Some(column) = columns.iter_mut().find(|c| c.name == new.name) else {
            changes.push(format!("column {:?} is new, and null in earlier records", new.name));
            columns.push(new.clone());
            continue;
        };
        let ty = match common_type(&column.ty, &new.ty) {
            _ if column.ty == SqlType::Null => {
                column.clone_from(new);
                continue;
            }
            _ if new.ty == SqlType::Null => continue,
            SqlType::Json if !is_by_name && column.ty != new.ty => SqlType::String,
            ty => ty,
        };
        if ty != column.ty {
            changes.push(format!("column {:?} is widened from {} to {ty}", new.name, column.ty));
        }
        column.usual_type = common_usual_type(column, new).filter(|_| *format == Format::Json);
        column.ty = ty;
        column.has_microseconds |= new.has_microseconds;
        column.zone.take_if(|zone| new.zone.as_ref() != Some(zone));
    }
    Ok(changes)
}
