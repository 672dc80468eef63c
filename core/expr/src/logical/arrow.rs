//! Converts between physical columns and Arrow's dates, times and intervals, at any depth.

use super::{Interval, SqlType, time};
use crate::calendar::{DAY_MS, date_of};
use crate::chunk::kernel as arrow_error;
use crate::numeric;
use crate::postgres::interval;
use crate::types::{Type, nested};
use arrow_array::cast::AsArray;
use arrow_array::types::{
    Date32Type, Float64Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType,
    Time64MicrosecondType,
};
use arrow_array::{
    Array, ArrayRef, Int64Array, IntervalMonthDayNanoArray, StringArray, Time64MicrosecondArray,
    make_array, new_empty_array,
};
use arrow_schema::{DataType, FieldRef, IntervalUnit, TimeUnit};
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};

const TIME: DataType = DataType::Time64(TimeUnit::Microsecond);
const DURATION: DataType = DataType::Duration(TimeUnit::Millisecond);
const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

type Convert = fn(&SqlType, &ArrayRef) -> Result<ArrayRef>;

impl SqlType {
    /// The type that can hold an Arrow column, if any.
    pub fn of_arrow(ty: &DataType) -> Option<SqlType> {
        let child = |field: &FieldRef| match SqlType::of_arrow(field.data_type())? {
            SqlType::String => nested::type_of(field).map(SqlType::from),
            other => Some(other),
        };
        Some(match ty {
            DataType::Date32 | DataType::Date64 => SqlType::Date,
            DataType::Time32(_) | DataType::Time64(_) => SqlType::Time,
            DataType::Duration(_) => SqlType::Duration,
            DataType::Interval(_) => SqlType::Interval,
            DataType::Dictionary(_, values) => SqlType::of_arrow(values)?,
            DataType::List(of) | DataType::LargeList(of) => SqlType::List(Box::new(child(of)?)),
            DataType::Struct(fields) => {
                let members = fields.iter().map(|f| Some((f.name().clone(), child(f)?)));
                SqlType::structure(members.collect::<Option<_>>()?).ok()?
            }
            DataType::Map(entries, _) => {
                let DataType::Struct(entry) = entries.data_type() else { return None };
                let [key, value] = &entry[..] else { return None };
                SqlType::map(&child(key)?, child(value)?).ok()?
            }
            other => Type::of_arrow(other)?.into(),
        })
    }

    /// The Arrow type of results.
    pub fn arrow(&self) -> DataType {
        if let SqlType::Opaque(ty) = self {
            return ty.clone();
        }
        let exported = self.export(&new_empty_array(&self.physical().arrow()));
        exported.expect("an empty column has no invalid value").data_type().clone()
    }

    /// Converts a physical column to [`Self::arrow`]. A numeric may get another scale that it
    /// needs.
    pub fn export(&self, physical: &ArrayRef) -> Result<ArrayRef> {
        self.convert(physical, export_scalars)
    }

    /// Like [`Self::export`] for a file, all of whose batches must have one type.
    pub fn export_to_file(&self, physical: &ArrayRef) -> Result<ArrayRef> {
        let exported = self.export(&numeric::round_all(physical, &self.physical()))?;
        if !self.physical().contains(&Type::Numeric) || *exported.data_type() == self.arrow() {
            return Ok(exported);
        }
        let why = "a numeric does not fit the file's numeric(38, 18): round it, or cast it to a \
                   type such as numeric(38, 4) or text";
        Err(Error::sql(SqlState::NumericValueOutOfRange, why))
    }

    /// Converts the dates and durations of a physical column to strings.
    pub fn printable(&self, physical: &ArrayRef) -> Result<(Type, ArrayRef)> {
        let text = |ty: &SqlType| {
            matches!(ty, Self::Date | Self::Duration | Self::FractionalDuration)
                .then_some(Type::String)
        };
        Ok((self.lower(&text), self.convert(physical, print_scalars)?))
    }

    /// Applies `scalars` to each column of dates, times or intervals within `array`.
    fn convert(&self, array: &ArrayRef, scalars: Convert) -> Result<ArrayRef> {
        let types = match self {
            _ if self.is_physical() => return Ok(array.clone()),
            SqlType::List(of) => vec![(**of).clone()],
            SqlType::Struct(members) => members.iter().map(|(_, ty)| ty.clone()).collect(),
            SqlType::Map(key, value) => {
                vec![SqlType::Struct([key, value].map(|t| (String::new(), (**t).clone())).into())]
            }
            _ => return scalars(self, array),
        };
        let (data, mut children) = (array.to_data(), Vec::new());
        for (ty, child) in types.iter().zip(data.child_data()) {
            children.push(ty.convert(&make_array(child.clone()), scalars)?.to_data());
        }
        let field = |(i, old): (usize, &FieldRef)| {
            Arc::new((**old).clone().with_data_type(children[i].data_type().clone()))
        };
        let data_type = match data.data_type() {
            DataType::List(of) => DataType::List(field((0, of))),
            DataType::LargeList(of) => DataType::LargeList(field((0, of))),
            DataType::Map(entries, sorted) => DataType::Map(field((0, entries)), *sorted),
            DataType::Struct(all) if all.len() == children.len() => {
                DataType::Struct(all.iter().enumerate().map(field).collect())
            }
            other => return Err(Error::invalid_arg(format!("{other} does not hold a {self}"))),
        };
        let converted = data.into_builder().data_type(data_type).child_data(children).build();
        converted.map(make_array).map_err(arrow_error)
    }
}

/// Converts Arrow's dates, times and intervals to their physical types. Others are unchanged.
pub fn import(array: &ArrayRef) -> Result<ArrayRef> {
    match SqlType::of_arrow(array.data_type()) {
        Some(ty) => ty.convert(array, import_scalars),
        None => Ok(array.clone()),
    }
}

fn cast(array: &dyn Array, to: &DataType) -> Result<ArrayRef> {
    let options = arrow_cast::CastOptions { safe: false, ..Default::default() };
    arrow_cast::cast_with_options(array, to, &options).map_err(arrow_error)
}

fn millis(array: &ArrayRef) -> Result<Int64Array> {
    Ok(cast(array, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

fn import_scalars(ty: &SqlType, array: &ArrayRef) -> Result<ArrayRef> {
    let texts: StringArray = match ty {
        SqlType::Date => return cast(array, &Type::Timestamp.arrow()),
        SqlType::Duration => return cast(&cast(array, &DURATION)?, &DataType::Int64),
        SqlType::Time => {
            let times = cast(array, &TIME)?;
            let times = times.as_primitive::<Time64MicrosecondType>();
            times.iter().map(|micros| micros.map(time::format)).collect()
        }
        _ => {
            let text = |i: IntervalMonthDayNano| {
                let ms = i64::from(i.days) * DAY_MS + i.nanoseconds / 1_000_000;
                Interval { months: i.months, ms }.to_string()
            };
            let all = cast(array, &INTERVAL)?;
            all.as_primitive::<IntervalMonthDayNanoType>().iter().map(|i| i.map(text)).collect()
        }
    };
    Ok(Arc::new(texts))
}

fn export_scalars(ty: &SqlType, array: &ArrayRef) -> Result<ArrayRef> {
    let invalid = |value: &str| {
        Error::sql(SqlState::InvalidTextRepresentation, format!("'{value}' is not a valid {ty}"))
    };
    let texts = || Ok::<_, Error>(cast(array, &DataType::Utf8)?.as_string::<i32>().clone());
    Ok(match ty {
        SqlType::Date => Arc::new(millis(array)?.try_unary::<_, Date32Type, _>(|ms| {
            i32::try_from(ms.div_euclid(DAY_MS)).map_err(|_| invalid(&ms.to_string()))
        })?),
        SqlType::PgUuid | SqlType::PgJson => array.clone(),
        SqlType::Real => cast(array, &DataType::Float32)?,
        SqlType::Numeric => numeric::export(array),
        SqlType::SmallInt => cast(array, &DataType::Int16)?,
        SqlType::Integer => cast(array, &DataType::Int32)?,
        SqlType::Duration => cast(array, &DURATION)?,
        SqlType::FractionalDuration => {
            let ms = cast(array, &DataType::Float64)?;
            let micros =
                ms.as_primitive::<Float64Type>().unary::<_, Float64Type>(|x| (x * 1e3).round());
            cast(&cast(&micros, &DataType::Int64)?, &DataType::Duration(TimeUnit::Microsecond))?
        }
        SqlType::Time => {
            let one = |text: &str| time::parse(text).ok_or_else(|| invalid(text));
            let all: Result<Time64MicrosecondArray> =
                texts()?.iter().map(|text| text.map(one).transpose()).collect();
            Arc::new(all?)
        }
        SqlType::PgInterval => {
            let one = |text: &str| {
                let interval::Interval { months, days, micros } = interval::Interval::parse(text)?;
                let (months, days) = (months.try_into().ok()?, days.try_into().ok()?);
                Some(IntervalMonthDayNano::new(months, days, micros.checked_mul(1000)?))
            };
            let one = |text| one(text).ok_or_else(|| invalid(text));
            let texts = texts()?;
            let all: Result<IntervalMonthDayNanoArray> =
                texts.iter().map(|text| text.map(one).transpose()).collect();
            Arc::new(all?)
        }
        _ => {
            let one = |text: &str| {
                let Interval { months, ms } = Interval::parse(text)?;
                let days = i32::try_from(ms / DAY_MS).map_err(|_| invalid(text))?;
                Ok(IntervalMonthDayNano::new(months, days, ms % DAY_MS * 1_000_000))
            };
            let all: Result<IntervalMonthDayNanoArray> =
                texts()?.iter().map(|text| text.map(one).transpose()).collect();
            Arc::new(all?)
        }
    })
}

fn print_scalars(ty: &SqlType, array: &ArrayRef) -> Result<ArrayRef> {
    let text: fn(i64) -> String = match ty {
        SqlType::Date => |ms| {
            let (year, month, day) = date_of(ms.div_euclid(DAY_MS));
            format!("{year:04}-{month:02}-{day:02}")
        },
        SqlType::Duration | SqlType::FractionalDuration => {
            |ms| Interval { months: 0, ms }.to_string()
        }
        _ => return Ok(array.clone()),
    };
    Ok(Arc::new(millis(array)?.iter().map(|ms| ms.map(text)).collect::<StringArray>()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decode::from_json_or_null;

    #[test]
    fn nested_columns_round_trip_through_arrow() {
        let name = "struct<d: list<date>, t: map<string, time>, s: interval day to second, \
                    i: interval, j: json>";
        let ty = SqlType::parse(name).unwrap();
        assert_eq!(ty.to_string(), name);
        assert_eq!(SqlType::of_arrow(&ty.arrow()).as_ref(), Some(&ty));
        let row = r#"{"d":["1969-12-31",null],"t":{"a":"09:30:00.000001"},"s":-90000500,
            "i":"1 year -2 days","j":[1]}"#;
        let rows = StringArray::from(vec![Some(row), None, Some(row)]);
        let physical = from_json_or_null(&rows, &ty.physical()).slice(1, 2);
        let exported = ty.export(&physical).unwrap();
        assert_eq!((exported.data_type(), exported.null_count()), (&ty.arrow(), 1));
        assert_eq!(&import(&exported).unwrap(), &physical);

        let (printed_type, printed) = ty.printable(&physical).unwrap();
        let row = row.replace("-90000500", "\"-1 day -01:00:00.5\"");
        assert_eq!(&printed, &from_json_or_null(&vec![None, Some(row)].into(), &printed_type));
    }
}
