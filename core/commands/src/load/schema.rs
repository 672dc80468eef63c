//! Stores the schema of a load.

use super::settings::Job;
use wellhead::Admin;
use wellhead::streams::topic_schema::{self, Inference, SqlType, TopicSchema, Types};
use wellhead_files::Reader;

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

/// The schema of all records of a pipe. `inference` started from `head`, and has observed them.
pub fn of_pipe(head: &TopicSchema, inference: &Inference) -> TopicSchema {
    let mut schema = inference.schema();
    for (column, first) in schema.value.iter_mut().zip(&head.value) {
        // Inference takes a column without values for text, but a later load may know better.
        if first.ty == SqlType::Null && column.ty == SqlType::String {
            column.ty = SqlType::Null;
        }
    }
    schema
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
