//! Reads and updates the schema that the cluster's metadata holds for a topic.

use super::TopicSchema;
use super::schema::find;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::Admin;

/// What a writer knows of its columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Types {
    Logical,
    /// A stored date, time or interval column keeps its type if the physical one is the same.
    Physical,
}

/// The stored JSON text.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Document {
    V1(Box<TopicSchema>),
    /// No schema reads all records. Without this mark, the next writer's would misread the others.
    Mixed,
}

/// The stored schema. None if there is none that this release reads, as on Apache Kafka.
pub fn fetch(admin: &Admin, topic: &str, timeout: Duration) -> Result<Option<TopicSchema>> {
    match admin.topic_schema(topic, timeout) {
        Err(e) if e.code == Code::UNSUPPORTED_FEATURE => Ok(None),
        text => Ok(parse(&text?)),
    }
}

pub(super) fn parse(text: &str) -> Option<TopicSchema> {
    match serde_json::from_str(text).ok()? {
        Document::V1(schema) => Some(schema.with_registry("")),
        Document::Mixed => None,
    }
}

/// Announces records of this schema, and returns notices for the user. It widens the stored
/// schema. Only a table's sole writer replaces it, because that writer rewrites its rows.
pub fn store(
    admin: &Admin,
    topic: &str,
    schema: &TopicSchema,
    types: Types,
    timeout: Duration,
) -> Result<Vec<String>> {
    let schema = schema.clone();
    let update = Box::new(move |stored: &str| update(stored, schema.clone(), types));
    let notices = admin.update_topic_schema(topic, update, timeout);
    let notices = notices.map_err(|e| not_stored(topic, &e))?;
    Ok(notices.iter().map(|notice| format!("topic {topic}: {notice}")).collect())
}

/// Replaces the stored schema, after all records of other schemas were deleted.
pub fn replace(admin: &Admin, topic: &str, schema: &TopicSchema, timeout: Duration) -> Result<()> {
    let schema = schema.clone();
    let update = Box::new(move |_: &str| update("", schema.clone(), Types::Logical));
    admin.update_topic_schema(topic, update, timeout).map(drop).map_err(|e| not_stored(topic, &e))
}

fn not_stored(topic: &str, cause: &Error) -> Error {
    let text = format!(
        "topic {topic}: its schema is not stored, so queries infer the types: {}",
        cause.message()
    );
    Error::new(cause.code, text)
}

/// The next stored text, and the notices.
pub(super) fn update(text: &str, new: TopicSchema, types: Types) -> Result<(String, Vec<String>)> {
    let mixed = |what: &str| {
        vec![format!(
            "its records have different {what}, so it has no stored schema; declare one, or write \
             to another topic"
        )]
    };
    let (stored, mut new) = (parse(text), new.with_registry(""));
    new.format = new.format.declared().clone();
    if let (Some(stored), Types::Physical) = (&stored, types) {
        let known = stored.columns();
        for column in new.key.iter_mut().chain(&mut new.value) {
            let is_same =
                |c: &&super::Column| c.ty != super::SqlType::Null && c.field() == column.field();
            if let Some(known) = find(&known, &column.name).filter(is_same) {
                column.clone_from(known);
            }
        }
    }
    let is_sole_writer =
        stored.as_ref().is_some_and(|s| s.writer.is_some() && s.writer == new.writer);
    let (document, notices) = match stored {
        _ if text.is_empty() || new.is_table && is_sole_writer => {
            (Document::V1(Box::new(new)), Vec::new())
        }
        None => return Ok((text.to_owned(), mixed("schemas"))),
        Some(mut stored) => match stored.widen(&new) {
            Ok(changes) => (Document::V1(Box::new(stored)), changes),
            Err(what) => (Document::Mixed, mixed(what)),
        },
    };
    let text = serde_json::to_string(&document).map_err(|e| Error::invalid_arg(e.to_string()))?;
    Ok((text, notices))
}
