//! Decides what a load will send, and refuses it before it writes anything.
//!
//! Every input is opened and compared with its earlier loads. A strict load also checks the rows
//! that are left to send, their types against those of the topic, and the topic's limits.

use super::checkpoint::{Checkpoint, CheckpointStore, FileDigest, FileId, checksum};
use super::job::{LoadObserver, TopicInfo, stopped};
use super::records::RecordEncoder;
use super::schema;
use super::settings::Job;
use wellhead::admin::{ConfigResource, ResourceType};
use wellhead::streams::topic_schema::TopicSchema;
use wellhead::{Admin, Code, Error, Producer, Result};
use wellhead_files::{Extremes, Overrides, SetInference};

/// A byte of a value becomes at most six in JSON, and the key may repeat it.
const GROWTH_MAX: usize = 12;
/// The most bytes that a column adds to a record, apart from its name and its value's text.
const COLUMN_BYTES_MAX: usize = 64;

/// What is left to do for one input.
#[derive(Default)]
pub struct FilePlan {
    /// None for a pipe or a table, whose load cannot resume.
    pub id: Option<FileId>,
    /// The earlier load that this one continues.
    pub start: Option<Checkpoint>,
    pub is_loaded: bool,
    /// Those of the earlier load, or else those that the topic and the other files demand.
    pub overrides: Overrides,
    /// How the file may differ from its earlier load.
    pub warning: Option<String>,
    /// Zero unless the rows were checked.
    record_bytes_max: usize,
    time_range_ms: Option<(i64, i64)>,
}

pub struct Planner<'a> {
    pub job: &'a Job,
    pub admin: &'a Admin,
    pub producer: &'a Producer,
    pub files: &'a SetInference,
    pub observer: &'a mut dyn LoadObserver,
}

impl Planner<'_> {
    /// One plan for each input. `stored` is the schema that the new records will join.
    pub fn plan(
        &mut self,
        topic: Option<&TopicInfo>,
        mut stored: Option<TopicSchema>,
    ) -> Result<Vec<FilePlan>> {
        let (job, files, mut plans) = (self.job, self.files, Vec::new());
        for (index, input) in files.inputs().enumerate() {
            let mut plan =
                FilePlan { overrides: files.overrides(index).clone(), ..FilePlan::default() };
            // It words the errors of an unreadable file, so it comes first.
            let mut reader = files.open(index, &plan.overrides)?;
            if let Some(digest) = input.file().and_then(FileDigest::of) {
                plan.id = Some(digest.id(job, &job.options));
                if let Some(topic) = topic.filter(|_| !job.again && !job.replace) {
                    self.find_start(index, &digest, topic, &mut plan)?;
                }
            }
            if plan.overrides != *files.overrides(index) {
                reader = files.open(index, &plan.overrides)?;
            }
            job.shape.columns_of(&reader)?;

            if job.options.base.strict && !plan.is_loaded {
                schema::check_types(&mut stored, schema::of_file(&reader, job), input.name(), job)?;
                let names = reader.columns().iter().map(|c| c.field.name.len());
                let fixed: usize = names.map(|name| GROWTH_MAX * name + COLUMN_BYTES_MAX).sum();
                let Extremes { row_bytes_max, time_range_ms } =
                    reader.check_while(&mut || self.observer.should_continue(None))?;
                plan.record_bytes_max =
                    row_bytes_max.saturating_mul(GROWTH_MAX).saturating_add(fixed);
                plan.time_range_ms = time_range_ms;
                let limit = self.producer.record_bytes_max();
                self.check_sizes(index, &plan, limit, "the producer's message.max.bytes")?;
            }
            plans.push(plan);
        }
        Ok(plans)
    }

    /// Finds the earlier load to continue. Fails if the topic has other rows of this file.
    fn find_start(
        &mut self,
        index: usize,
        digest: &FileDigest,
        topic: &TopicInfo,
        plan: &mut FilePlan,
    ) -> Result<()> {
        let (job, file) = (self.job, self.name(index));
        let id = digest.id(job, &job.options);
        let store = CheckpointStore::open(self.admin, job, topic, id)?;
        let (same_content, same_path) = (store.read(id.content)?, store.read(id.path)?);
        // Keyed rows were overwritten by the later version, so a file that is changed back counts
        // as changed.
        let is_overwritten = |c: &Checkpoint| {
            job.shape.key.is_some()
                && c.complete
                && same_path.as_ref().is_some_and(|last| last.checksum != c.checksum)
        };
        let refusal = |why: &str| {
            Error::invalid_arg(format!(
                "{file} {why}, so its rows would count twice. Replace all records of {} with the \
                 option replace, or add the file to them with the option again",
                job.topic
            ))
        };

        if let Some(same) = same_content.filter(|c| !is_overwritten(c)) {
            (plan.is_loaded, plan.start) = (same.complete, Some(same));
        } else if let Some(last) = same_path {
            if !self.extends(index, &last)? {
                return Err(refusal(
                    "has changed since it was loaded, in a row or a column's type",
                ));
            }
            plan.start = Some(last);
        } else if let Some(same) = store.read(id.ends)? {
            plan.warning = Some(format!(
                "{file} was loaded by an older version, which recorded only its size and its ends: \
                 if it has changed in the middle, load it with the option replace"
            ));
            (plan.is_loaded, plan.start) = (same.complete, Some(same));
        } else {
            let fewer = job.options.with_fewer_confirmations();
            let ids = fewer.iter().skip(1).map(|options| digest.id(job, options));
            for hash in ids.flat_map(|id| [id.content, id.path]) {
                if let Some(guessed) = store.read(hash)? {
                    if !self.extends(index, &guessed)? {
                        return Err(refusal("was loaded with other options or other content"));
                    }
                    plan.start = Some(guessed);
                    break;
                }
            }
            if plan.start.is_none() && store.read(id.any_options)?.is_some() {
                return Err(refusal("was loaded with other options"));
            }
        }

        if let Some(earlier) = plan.start.as_ref().and_then(|c| c.overrides.clone()) {
            if !earlier.includes(&plan.overrides) {
                plan.warning = Some(format!(
                    "{file} keeps the types of its earlier load, which differ from those of the \
                     other files, so {} has mixed types: load all files with the option replace",
                    job.topic
                ));
            }
            plan.overrides = earlier;
        }
        Ok(())
    }

    /// Whether the file still begins with the rows that were loaded up to the checkpoint.
    fn extends(&mut self, index: usize, checkpoint: &Checkpoint) -> Result<bool> {
        Ok(self.has_checksum(index, checkpoint, false)?
            || self.has_checksum(index, checkpoint, true)?)
    }

    fn has_checksum(
        &mut self,
        index: usize,
        checkpoint: &Checkpoint,
        has_only_milliseconds: bool,
    ) -> Result<bool> {
        let overrides = checkpoint.overrides.as_ref().unwrap_or(self.files.overrides(index));
        let mut reader = match self.files.open(index, overrides) {
            // The file has lost a column that the earlier overrides name.
            Err(e) if e.code == Code::INVALID_ARG => return Ok(false),
            opened => opened?,
        };
        let mut encoder = RecordEncoder::new(&mut reader, self.job)?;
        encoder.has_only_milliseconds = has_only_milliseconds;
        let (mut sum, mut left) = (checksum(), checkpoint.rows as usize);
        while left > 0
            && let Some(records) = encoder.next(&mut reader)?
        {
            (0..records.len().min(left)).for_each(|i| records.hash(i, &mut sum));
            left = left.saturating_sub(records.len());
            if !self.observer.should_continue(None) {
                return Err(stopped());
            }
        }
        Ok(left == 0 && checkpoint.checksum == Some(sum.finalize()))
    }

    /// Fails if the topic, which exists now, would reject a row. If its settings may not be read,
    /// the load stops at that row instead.
    pub fn check_topic_limits(&mut self, plans: &[FilePlan]) -> Result<()> {
        let job = self.job;
        let resource = ConfigResource { kind: ResourceType::Topic, name: job.topic.clone() };
        let described = self.admin.describe_configs(&[resource], job.timeout);
        let Some((_, Ok(configs))) = described.ok().and_then(|mut all| all.pop()) else {
            return Ok(());
        };
        let text = |name: &str| configs.iter().find(|c| c.name == name)?.value.as_deref();
        let number = |name: &str| text(name).and_then(|n| n.parse().ok()).unwrap_or(i64::MAX);
        let is_compressed = job.producer.iter().chain(&job.properties).any(|(name, value)| {
            matches!(name.as_str(), "compression.codec" | "compression.type") && value != "none"
        });
        let size_limit = number("max.message.bytes") as usize;

        let now = self.producer.wall_ms();
        for (index, plan) in plans.iter().enumerate() {
            if !is_compressed && size_limit < self.producer.record_bytes_max() {
                self.check_sizes(index, plan, size_limit, "the topic's max.message.bytes")?;
            }
            let has_own_times = text("message.timestamp.type") != Some("LogAppendTime");
            let Some((earliest, latest)) = plan.time_range_ms.filter(|_| has_own_times) else {
                continue;
            };
            for (ms, distance, limit) in [
                (latest, latest.saturating_sub(now), "message.timestamp.after.max.ms"),
                (earliest, now.saturating_sub(earliest), "message.timestamp.before.max.ms"),
            ] {
                if distance > number(limit) {
                    let mut time = Vec::new();
                    wellhead_files::write_time(ms, 0, &mut time);
                    return Err(Error::invalid_arg(format!(
                        "{}: the time {} is further from now than the topic's {limit}={} allows. \
                         Correct the time or its zone, or raise that limit with `wellhead topic \
                         alter {}`",
                        self.name(index),
                        String::from_utf8_lossy(&time),
                        number(limit),
                        job.topic
                    )));
                }
            }
        }
        Ok(())
    }

    /// Encodes the rows only if one of them may be too large.
    fn check_sizes(
        &mut self,
        index: usize,
        plan: &FilePlan,
        limit: usize,
        name: &str,
    ) -> Result<()> {
        if plan.record_bytes_max <= limit {
            return Ok(());
        }
        let mut reader = self.files.open(index, &plan.overrides)?;
        let (mut encoder, mut rows) = (RecordEncoder::new(&mut reader, self.job)?, 0);
        while let Some(records) = encoder.next(&mut reader)? {
            if let Some(i) = (0..records.len()).find(|i| records.bytes(*i) > limit) {
                return Err(Error::invalid_arg(format!(
                    "{}: row {} needs {} bytes, but {name} is {limit}. Raise that limit, or skip \
                     such rows with the option strict=false",
                    reader.name(),
                    rows + i + 1,
                    records.bytes(i)
                )));
            }
            rows += records.len();
            if !self.observer.should_continue(None) {
                return Err(stopped());
            }
        }
        Ok(())
    }

    fn name(&self, index: usize) -> String {
        self.files.inputs().nth(index).map_or_default(|input| input.name().to_owned())
    }
}
