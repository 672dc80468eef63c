//! The settings of a load, and the clients' calls that depend only on them.

use super::records::Shape;
use std::time::Duration;
use wellhead::admin::OffsetSpec;
use wellhead::streams::Format;
use wellhead::{Admin, Producer, Result, TopicPartition};
use wellhead_files::ReadOptions;
use wellhead_files::options_text::{optional, quoted};

/// The settings of a load.
#[derive(Clone, Debug, Default)]
pub struct Job {
    pub topic: String,
    pub shape: Shape,
    /// From [`Shape::read_options`].
    pub options: ReadOptions,
    /// The partition count if the topic is created.
    pub partitions: Option<i32>,
    pub replicas: Option<i32>,
    /// Reloads files that are already in the topic.
    pub again: bool,
    /// Deletes the topic's earlier records after the load. Implies `again`.
    pub replace: bool,
    /// Properties for all clients, then the producer's overrides.
    pub properties: Vec<(String, String)>,
    pub producer: Vec<(String, String)>,
    pub timeout: Duration,
}

impl Job {
    /// Identifies how rows become records. Checkpoints store its hash, so the text must not change.
    pub(super) fn fingerprint(&self, options: &ReadOptions) -> String {
        let Shape { key, time, format } = &self.shape;
        let [key, time] = [key, time].map(|column| optional(column.as_deref().map(quoted)));
        let (format, options) = (optional(format.as_ref().map(format_text)), options.fingerprint());
        format!("Shape {{ key: {key}, time: {time}, format: {format} }} {options}")
    }

    /// An offset of each of the topic's partitions.
    pub(super) fn offsets(
        &self,
        admin: &Admin,
        partitions: usize,
        spec: OffsetSpec,
    ) -> Result<Vec<i64>> {
        let partition = |p| (TopicPartition::new(self.topic.as_str(), p as i32), spec);
        let specs: Vec<_> = (0..partitions).map(partition).collect();
        let found = admin.list_offsets(&specs, false, self.timeout)?;
        found.into_iter().map(|(_, found)| Ok(found?.offset)).collect()
    }
}

fn format_text(format: &Format) -> String {
    match format {
        Format::Json => "Json".into(),
        Format::Text => "Text".into(),
        Format::Csv { delimiter: ',' } => "Csv { delimiter: ',' }".into(),
        // A registry may have several addresses, and a load sets only the subject.
        Format::Registered(registered) => format!(
            "Registered(Registered {{ registry: \"\", subject: {}, kind: None, message: None, \
             schemas: [] }})",
            quoted(&registered.subject)
        ),
        // No release loads in another format.
        other => serde_json::json!(other).to_string(),
    }
}

pub(super) fn producer(job: &Job, own: &[(&str, &str)]) -> Result<Producer> {
    let defaults = [
        // Retries must not create duplicates.
        ("enable.idempotence", "true"),
        ("linger.ms", "5"),
        // With the client's default of 1 GiB, a slow broker makes memory grow with the file.
        ("queue.buffering.max.kbytes", "32768"),
    ];
    let more = job.producer.iter().chain(&job.properties).map(|(k, v)| (k.as_str(), v.as_str()));
    Producer::new(defaults.iter().chain(own).copied().chain(more))
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead::streams::format::Registered;

    #[test]
    fn the_fingerprint_is_that_of_the_releases() {
        let options = ReadOptions::default().fingerprint();
        let plain = format!("Shape {{ key: None, time: None, format: None }} {options}");
        assert_eq!(Job::default().fingerprint(&ReadOptions::default()), plain);
        for (format, text) in [
            (Format::Json, "Json"),
            (Format::Text, "Text"),
            (Format::Csv { delimiter: ',' }, "Csv { delimiter: ',' }"),
            (
                Format::Registered(Registered::value("http://registry.invalid", "t")),
                "Registered(Registered { registry: \"\", subject: \"t-value\", kind: None, \
                 message: None, schemas: [] })",
            ),
        ] {
            let (key, time) = (Some("k\"".into()), Some("at".into()));
            let job = Job { shape: Shape { key, time, format: Some(format) }, ..Job::default() };
            let shape = format!(r#"key: Some("k\""), time: Some("at"), format: Some({text})"#);
            assert_eq!(job.fingerprint(&job.options), format!("Shape {{ {shape} }} {options}"));
        }
    }

    #[test]
    fn the_producer_queue_is_small_unless_the_user_sets_it() {
        let directory = tempfile::tempdir().unwrap();
        let servers = format!("embedded:{}", directory.path().display());
        let properties = vec![("bootstrap.servers".into(), servers)];
        let mut job = Job { properties, ..Job::default() };
        let default = producer(&job, &[]).unwrap();
        assert_eq!(default.stats().bytes_max, 32 << 20);
        job.properties.push(("queue.buffering.max.kbytes".into(), "64".into()));
        assert_eq!(producer(&job, &[]).unwrap().stats().bytes_max, 64 << 10);
    }
}
