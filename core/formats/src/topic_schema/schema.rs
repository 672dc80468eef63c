//! The columns and formats of a topic's records.

use super::SqlType;
use crate::format::{Format, Registered};
use serde::{Deserialize, Serialize};
use serde_json::json;
use wellhead_expr::Field;

/// A column with its logical type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Column {
    pub name: String,
    /// `Null` in a stored schema if the writer saw no value.
    #[serde(rename = "type")]
    pub ty: SqlType,
    /// The time zone of a data frame's timestamps, or empty if they are naive. The values are UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The type of all values but the outliers, if `ty` was widened for those. It is `Null` if
    /// writers disagree, so that only the records can show which values are rare.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usual_type: Option<SqlType>,
    /// Its timestamps are text, and some have digits below a millisecond.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_microseconds: bool,
}

impl Column {
    pub fn new(name: &str, ty: SqlType) -> Column {
        Column { name: name.to_owned(), ty, zone: None, usual_type: None, has_microseconds: false }
    }

    /// The column with its physical type.
    pub fn field(&self) -> Field {
        Field::new(&self.name, self.ty.physical())
    }
}

/// What a query needs to read a topic without a declaration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TopicSchema {
    pub is_table: bool,
    /// The value may repeat these columns.
    pub key: Vec<Column>,
    pub key_format: Format,
    pub value: Vec<Column>,
    pub format: Format,
    /// The event time column.
    pub time: Option<String>,
    /// A data frame's index columns.
    pub index: Vec<String>,
    /// Identifies the application that stored the schema, while no other writer has stored one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<String>,
}

impl TopicSchema {
    /// A stream without a key.
    pub fn new(format: Format, value: Vec<Column>) -> TopicSchema {
        let (key, key_format, index) = (Vec::new(), Format::Text, Vec::new());
        TopicSchema {
            is_table: false,
            key,
            key_format,
            value,
            format,
            time: None,
            index,
            writer: None,
        }
    }

    /// The columns of `SELECT *`: those that only the key has, then the value's.
    pub fn columns(&self) -> Vec<Column> {
        let key = self.key.iter().filter(|c| find(&self.value, &c.name).is_none());
        key.chain(&self.value).cloned().collect()
    }

    /// Gives the columns with microseconds PostgreSQL's type. An event time keeps its milliseconds.
    #[doc(hidden)]
    pub fn use_microseconds(&mut self, is_event_time: &dyn Fn(&str) -> bool) {
        for column in self.value.iter_mut().filter(|_| self.format == Format::Json) {
            let is_timed = self.time.as_ref() == Some(&column.name) || is_event_time(&column.name);
            if column.has_microseconds && column.ty == SqlType::Timestamp && !is_timed {
                column.ty = SqlType::PgTimestampTz;
            } else if column.ty == SqlType::Interval {
                column.ty = SqlType::PgInterval;
            }
        }
    }

    /// The key and value columns of a source, with no name twice.
    pub fn source_columns(&self) -> (Vec<Column>, Vec<Column>) {
        let mut value = self.value.clone();
        if !self.needs_key() {
            return (Vec::new(), value);
        }
        let is_key = |c: &Column| find(&self.key, &c.name).is_some();
        if matches!(self.format.without_time_units(), Format::Csv { .. }) {
            // Fields are matched by position, so the copy keeps its place under a hidden name.
            value.iter_mut().filter(|c| is_key(c)).for_each(|c| c.name.insert_str(0, "_value_"));
        }
        value.retain(|c| !is_key(c));
        (self.key.clone(), value)
    }

    /// False for a stream whose value repeats its key.
    pub(super) fn needs_key(&self) -> bool {
        self.is_table || self.key.iter().any(|c| find(&self.value, &c.name).is_none())
    }

    /// Whether the reader must supply a schema registry. Its URL is never stored: it may hold a
    /// password, and a topic's writer must not choose a host that its readers contact.
    pub fn needs_registry(&self) -> bool {
        [&self.key_format, &self.format].into_iter().any(|f| subject(&mut f.clone()).is_some())
    }

    /// Sets the registry's URL, and forgets the schemas that were fetched.
    pub fn with_registry(mut self, url: &str) -> TopicSchema {
        for subject in [&mut self.key_format, &mut self.format].into_iter().filter_map(subject) {
            url.clone_into(&mut subject.registry);
            subject.schemas.clear();
        }
        self
    }

    /// The Arrow schema metadata `pandas`, from which `to_pandas()` restores the index.
    pub fn pandas_metadata(&self) -> Option<String> {
        let column = |name: &String| {
            json!({
                "name": name,
                "field_name": name,
                "pandas_type": "object",
                "numpy_type": "object",
                "metadata": null,
            })
        };
        let columns: Vec<_> = self.index.iter().map(column).collect();
        let metadata = json!({ "index_columns": self.index, "columns": columns });
        (!self.index.is_empty()).then(|| metadata.to_string())
    }
}

pub(super) fn find<'a>(columns: &'a [Column], name: &str) -> Option<&'a Column> {
    columns.iter().find(|c| c.name == name)
}

fn subject(format: &mut Format) -> Option<&mut Registered> {
    match format {
        Format::Registered(subject) => Some(subject),
        Format::Debezium(of) | Format::TimeUnits { of, .. } => subject(of),
        _ => None,
    }
}
