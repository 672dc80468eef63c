//! Stores the schema of a load, and replaces a topic's earlier records.

use super::job::Job;
use wellhead::admin::OffsetSpec;
use wellhead::streams::topic_schema::{self, SqlType, TopicSchema, Types};
use wellhead::{Admin, Error, Result, TopicPartition, TopicPartitionOffset};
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

/// Widens the topic's schema, and returns the notices. A failure is one of them.
pub fn store(admin: &Admin, job: &Job, schema: &TopicSchema) -> Vec<String> {
    topic_schema::store(admin, &job.topic, schema, Types::Logical, job.timeout)
        .unwrap_or_else(|e| vec![e.message().to_owned()])
}

/// Deletes a topic's earlier records only after the new ones are acknowledged, so a failed load
/// loses nothing. The topic keeps its id, settings and consumers.
pub struct Replacement {
    end_offsets: Vec<TopicPartitionOffset>,
}

impl Replacement {
    /// Fails if the records could not be deleted later.
    pub fn begin(admin: &Admin, job: &Job, partitions: usize) -> Result<Replacement> {
        let latest = |p| (TopicPartition::new(job.topic.as_str(), p as i32), OffsetSpec::Latest);
        let specs: Vec<_> = (0..partitions).map(latest).collect();
        let (mut end_offsets, mut nothing) = (Vec::new(), Vec::new());
        for (partition, end) in admin.list_offsets(&specs, false, job.timeout)? {
            end_offsets.push(partition.clone().at(end?.offset));
            nothing.push(partition.at(0));
        }
        delete_before(admin, job, &nothing)?;
        Ok(Replacement { end_offsets })
    }

    /// Leaves only the records and the schemas of the loaded files. Returns the notices.
    pub fn finish(self, admin: &Admin, job: &Job, schemas: &[TopicSchema]) -> Result<Vec<String>> {
        delete_before(admin, job, &self.end_offsets)?;
        wellhead_query::cache::purge(admin, job.timeout);
        let Some((first, others)) = schemas.split_first() else { return Ok(Vec::new()) };
        Ok(match topic_schema::replace(admin, &job.topic, first, job.timeout) {
            Ok(()) => others.iter().flat_map(|schema| store(admin, job, schema)).collect(),
            Err(e) => vec![e.message().to_owned()],
        })
    }
}

fn delete_before(admin: &Admin, job: &Job, offsets: &[TopicPartitionOffset]) -> Result<()> {
    let deleted = admin.delete_records(offsets, job.timeout)?;
    let Some(e) = deleted.into_iter().find_map(|partition| partition.error) else { return Ok(()) };
    let text = format!(
        "cannot replace the records of {}, which needs the Delete permission and a topic that is \
         not compacted: {}",
        job.topic,
        e.message()
    );
    Err(Error::new(e.code, text))
}
