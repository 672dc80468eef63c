//! Compares the schema of a load with its topic's, and stores it.

use super::settings::Job;
use wellhead::streams::topic_schema::{self, Column, SqlType, TopicSchema, Types, common_type};
use wellhead::{Admin, Error, Result};
use wellhead_base::SqlState;
use wellhead_files::Reader;
use wellhead_session::Connection;

/// The schema of a file's records. The reader must still have all its columns.
pub fn of_file(reader: &Reader, job: &Job) -> TopicSchema {
    let mut schema = reader.topic_schema(job.shape.format_of(reader));
    let named =
        |name: &Option<String>| schema.value.iter().find(|c| name.as_ref() == Some(&c.name));
    schema.key.extend(named(&job.shape.key).cloned());
    // A numeric column keeps its type. The records' timestamps hold the same times.
    let time =
        named(&job.shape.time).filter(|c| matches!(c.ty, SqlType::Timestamp | SqlType::Date));
    schema.time = time.map(|c| c.name.clone());
    schema
}

/// The columns that SQL has declared under the name of an existing topic. A user who may only write
/// to it sees none.
pub fn declared(job: &Job) -> Result<Vec<Column>> {
    let connection = Connection::new(&job.properties, job.timeout)?;
    let columns = unless_denied(connection.stored_columns(&job.topic))?;
    Ok(columns.iter().map(|(name, ty)| Column::new(name, ty.widened())).collect())
}

/// The schema that new records will join, without the columns that SQL has declared. None for a
/// replacement, and if the topic has none that may be read.
pub fn stored(admin: &Admin, job: &Job, declared: &[Column]) -> Result<Option<TopicSchema>> {
    if job.replace {
        return Ok(None);
    }

    let mut stored = unless_denied(topic_schema::fetch(admin, &job.topic, job.timeout))?;
    if let Some(schema) = &mut stored {
        schema.value.retain(|column| declared.iter().all(|own| own.name != column.name));
    }
    Ok(stored)
}

fn unless_denied<T: Default>(read: Result<T>) -> Result<T> {
    match read {
        Err(e) if e.sql_state() == SqlState::InsufficientPrivilege => Ok(T::default()),
        read => read,
    }
}

/// Fails if a file's column would turn the known values into text or JSON, so that equal values
/// would differ. Otherwise it widens `known` for the file.
pub fn check_types(
    known: &mut Option<TopicSchema>,
    new: TopicSchema,
    file: &str,
    job: &Job,
) -> Result<()> {
    use SqlType::{Bool, Date, Decimal, Float, Int, Json, String, Timestamp};
    let Some(known) = known else {
        *known = Some(new);
        return Ok(());
    };
    let usual = |c: &Column| c.usual_type.clone().unwrap_or_else(|| c.ty.clone());
    for column in &new.value {
        let Some(old) = known.value.iter().find(|c| c.name == column.name) else { continue };
        let (old, new) = (usual(old), usual(column));
        let common = common_type(&old, &new);
        if matches!(old, Bool | Int | Float | Decimal { .. } | Date | Timestamp | String)
            && matches!(common, Json | String)
            && common != old
        {
            let advice =
                if job.replace { "" } else { ", or load all rows with the option replace" };
            return Err(Error::invalid_arg(format!(
                "{file}: column {:?} is {new}, but {old} in the other rows of {}. Correct the file \
                 or how it is read (type, dates, decimal){advice}",
                column.name, job.topic
            )));
        }
    }
    // Storing the schema reports any other difference.
    let _ = known.widen(&new);
    Ok(())
}

/// Says how queries read the columns that were widened for outliers.
pub fn outlier_notices(job: &Job, schema: &TopicSchema) -> Vec<String> {
    let usual = schema.value.iter().filter_map(|c| Some((&c.name, c.usual_type.as_ref()?)));
    let notices = usual.map(|(name, ty)| {
        format!(
            "topic {}: queries without a declaration read column {name:?} as {ty}, and report its \
             other values",
            job.topic
        )
    });
    notices.collect()
}

/// Widens the topic's schema, and returns the notices. A failure is one of them.
pub fn store(admin: &Admin, job: &Job, schema: &TopicSchema) -> Vec<String> {
    topic_schema::store(admin, &job.topic, schema, Types::Logical, job.timeout)
        .unwrap_or_else(|e| vec![e.message().to_owned()])
}

/// Leaves only the schemas of the loaded files, and returns the notices.
pub fn replace(admin: &Admin, job: &Job, schemas: &[TopicSchema]) -> Vec<String> {
    let Some((first, others)) = schemas.split_first() else { return Vec::new() };
    match topic_schema::replace(admin, &job.topic, first, job.timeout) {
        Ok(()) => others.iter().flat_map(|schema| store(admin, job, schema)).collect(),
        Err(e) => vec![e.message().to_owned()],
    }
}
