//! Replaces a topic's records. The topic keeps its id, settings and consumers.
//!
//! The new records are one transaction, so a load that fails leaves the topic as it was. After the
//! commit, it deletes the earlier records, replaces the schema and rebuilds the stored queries.
//! Repeating the load repairs a crash between these steps.

use super::schema;
use super::settings::{Job, producer};
use std::time::{Duration, Instant};
use wellhead::admin::OffsetSpec;
use wellhead::streams::topic_schema::TopicSchema;
use wellhead::{Admin, Code, Error, Producer, Result, TopicPartition};
use wellhead_base::ids::LOAD_PREFIX;
use wellhead_base::props::purpose::Purpose;
use wellhead_session::stored::Client;

/// The brokers' default `transaction.max.timeout.ms`.
const TRANSACTION_TIMEOUT_MS: &str = "900000";
const MARKER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Dropping it aborts its transaction.
pub struct Replacement<'a> {
    admin: &'a Admin,
    job: &'a Job,
    pub producer: Producer,
    /// Where the earlier records end, by partition.
    end_offsets: Vec<i64>,
    /// None if no transaction is open.
    transaction_began: Option<Instant>,
    /// Whether an abort would withdraw all new records.
    is_atomic: bool,
}

impl<'a> Replacement<'a> {
    /// Fails if the records could not be deleted later, or the stored queries not be rebuilt.
    pub fn begin(admin: &'a Admin, job: &'a Job, partitions: usize) -> Result<Replacement<'a>> {
        check_keeps_events(admin, job)
            .and_then(|()| delete_before(admin, job, &vec![0; partitions]))
            .and_then(|()| rebuild_readers(admin, job, true))
            .map_err(|e| context(&format!("cannot replace the records of {}", job.topic), &e))?;
        let transactional = begin_transaction(job)?;
        Ok(Replacement {
            admin,
            job,
            end_offsets: job.offsets(admin, partitions, OffsetSpec::Latest)?,
            transaction_began: transactional.is_some().then(Instant::now),
            is_atomic: transactional.is_some(),
            producer: transactional.map_or_else(|| producer(job, &[]), Ok)?,
        })
    }

    /// Continues in a new transaction before the broker would abort this one.
    pub fn renew(&mut self) -> Result<()> {
        let open = self.transaction_began.zip(self.producer.transaction_timeout());
        if open.is_some_and(|(began, timeout)| began.elapsed() > timeout * 2 / 3) {
            self.commit()?;
            self.producer.begin_transaction()?;
            self.transaction_began = Some(Instant::now());
        }
        Ok(())
    }

    /// Leaves only the records and the schemas of the loaded files. Returns the notices.
    pub fn finish(
        &mut self,
        completeness: Result<()>,
        schemas: &[TopicSchema],
    ) -> Result<Vec<String>> {
        let (admin, job) = (self.admin, self.job);
        completeness
            .and_then(|()| self.commit())
            .and_then(|()| delete_before(admin, job, &self.end_offsets))
            .map_err(|e| self.failure(&e))?;
        wellhead_query::cache::purge(admin, job.timeout);
        let notices = schema::replace(admin, job, schemas);
        let stale = format!("{} is replaced, but its stored queries are not rebuilt", job.topic);
        let report = rebuild_readers(admin, job, false).map_err(|e| context(&stale, &e))?;
        Ok([notices, report].concat())
    }

    fn failure(&self, cause: &Error) -> Error {
        let state = if self.is_atomic {
            "is unchanged"
        } else {
            "may have both earlier and new records: repeat the load"
        };
        Error::new(cause.code, format!("{}; {} {state}", cause.message(), self.job.topic))
    }

    /// Also waits for the markers, so that readers never find the topic empty.
    fn commit(&mut self) -> Result<()> {
        if self.transaction_began.is_none() {
            return Ok(());
        }
        let (id, timeout) = (transactional_id(self.job), self.job.timeout);
        self.is_atomic = false;
        self.producer.commit_transaction(timeout)?;
        self.transaction_began = None;
        let committed = Instant::now();
        while let Some((_, Ok(found))) = self.admin.describe_transactions(&[&id], timeout)?.pop()
            && found.state == "PrepareCommit"
            && committed.elapsed() < timeout
        {
            std::thread::sleep(MARKER_POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Drop for Replacement<'_> {
    fn drop(&mut self) {
        if self.transaction_began.is_some() {
            // Otherwise its timeout or the next replacement aborts it.
            let _ = self.producer.abort_transaction(self.job.timeout);
        }
    }
}

/// One id per topic, so that a replacement fences one that has crashed or still runs.
fn transactional_id(job: &Job) -> String {
    format!("{LOAD_PREFIX}{}", job.topic)
}

/// None if the cluster does not allow this transaction.
fn begin_transaction(job: &Job) -> Result<Option<Producer>> {
    let id = transactional_id(job);
    let own = [
        ("transactional.id", &*id),
        ("transaction.timeout.ms", TRANSACTION_TIMEOUT_MS),
        // The load reports an oversized row itself, with its file and line.
        ("wellhead.transaction.strict", "false"),
    ];
    let producer = producer(job, &own)?;
    let refusals = [
        Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        Code::INVALID_TRANSACTION_TIMEOUT,
        Code::UNSUPPORTED_FEATURE,
        Code::UNSUPPORTED_VERSION,
        // Apache Kafka has no coordinator while it lacks the brokers for its transaction log.
        Code::TIMED_OUT,
    ];
    match producer.init_transactions(job.timeout) {
        Err(e) if refusals.contains(&e.code) => {
            tracing::warn!("replacing {} without a transaction: {}", job.topic, e.message());
            Ok(None)
        }
        result => result.and_then(|()| producer.begin_transaction()).map(|()| Some(producer)),
    }
}

fn delete_before(admin: &Admin, job: &Job, offsets: &[i64]) -> Result<()> {
    let at = |(p, offset): (i32, &i64)| TopicPartition::new(job.topic.as_str(), p).at(*offset);
    let offsets: Vec<_> = (0..).zip(offsets).map(at).collect();
    let error = admin.delete_records(&offsets, job.timeout)?.into_iter().find_map(|p| p.error);
    let needs = "deleting records needs the Delete permission and a topic that is not compacted";
    let refusals = [Code::TOPIC_AUTHORIZATION_FAILED, Code::POLICY_VIOLATION];
    error.map_or(Ok(()), |e| Err(if refusals.contains(&e.code) { context(needs, &e) } else { e }))
}

fn rebuild_readers(admin: &Admin, job: &Job, is_dry_run: bool) -> Result<Vec<String>> {
    match Client::from_admin(admin.clone()).rebuild_readers(&job.topic, is_dry_run, job.timeout) {
        // These brokers have no stored queries.
        Err(e) if matches!(e.code, Code::UNSUPPORTED_FEATURE | Code::UNSUPPORTED_VERSION) => {
            Ok(Vec::new())
        }
        report => report,
    }
}

fn context(what: &str, cause: &Error) -> Error {
    Error::new(cause.code, format!("{what}: {}", cause.message()))
}

fn check_keeps_events(admin: &Admin, job: &Job) -> Result<()> {
    if admin.has_purpose(&job.topic, Purpose::Events, job.timeout)? {
        return Err(Error::invalid_arg(format!(
            "it is an event store. To give up its history, first run `wellhead topic alter {} -c \
             wellhead.purpose=history`",
            job.topic
        )));
    }
    Ok(())
}
