//! Completes a declaration in the format `debezium_json` that lists no columns, from the schemas in
//! its topic's records. The columns stay as they are until the statement runs again.

use crate::sample;
use crate::topics::Topics;
use std::borrow::Cow;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::Scalar;
use wellhead_expr::logical::SqlType;
use wellhead_formats::topic_schema::CapturedTable;
use wellhead_sql::syntax::{Column, Kind, Statement};

/// Only the sample's newest event counts, but its last records may be tombstones.
const SAMPLE_BYTES: usize = 4 << 20;

impl Topics {
    /// Any other statement is returned as it is.
    #[doc(hidden)]
    pub fn with_captured_columns<'a>(
        &self,
        statement: &'a Statement,
    ) -> Result<Cow<'a, Statement>> {
        let (Statement::Create { kind, name, if_not_exists, with, .. }, true) =
            (statement.body(), statement.infers_columns())
        else {
            return Ok(Cow::Borrowed(statement));
        };

        let topic = match with.iter().find(|(name, _)| name == "topic" || name == "kafka_topic") {
            Some((_, Scalar::String(topic))) => topic,
            _ => name,
        };
        let create = Statement::Create {
            kind: *kind,
            name: name.clone(),
            if_not_exists: *if_not_exists,
            columns: self.captured_columns(topic, *kind)?,
            with: with.clone(),
        };
        let replaces = matches!(statement, Statement::Replace(_));
        Ok(Cow::Owned(if replaces { Statement::Replace(Box::new(create)) } else { create }))
    }

    fn captured_columns(&self, topic: &str, kind: Kind) -> Result<Vec<Column>> {
        let refused = |why: &str| {
            Error::invalid_arg(format!(
                "cannot infer the columns from the topic {topic}: {why}. List them in parentheses \
                 after the name"
            ))
        };
        let found = self.find(topic)?.ok_or_else(|| refused("it does not exist yet"))?;
        self.check_readable(topic)?;
        let mut table = CapturedTable::default();
        sample::observe(self, &found, SAMPLE_BYTES, &mut |records| table.observe(records))?;

        let columns = table.columns(kind != Kind::Stream).map_err(refused)?;
        let column = |(name, ty, key)| {
            // As in a declaration with this format.
            let is_instant = ty == SqlType::Timestamp;
            Column { name, ty, key, is_instant }
        };
        Ok(columns.into_iter().map(column).collect())
    }
}
