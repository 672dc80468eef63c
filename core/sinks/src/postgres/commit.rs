//! Writes rows, failed rows and offsets in one PostgreSQL transaction.

use super::changes::{self, Change, Changes, Operation};
use super::offsets::{self, Offsets};
use super::schema;
use super::session::{ROW_CONFLICTS, ROW_DEPENDS, ROW_ERRORS, ROW_SUSPECTED, Server, Session};
use super::table::{Attributes, Statements, Table};
use super::{exchange, failures, repair, versions};
use crate::io::Io;
use crate::placement::Placement;
use crate::policy::Policy;
use crate::rows::Rows;
use crate::target::{Appended, Checkpoint, NextRows, RepairCause, Replay, Target};
use std::collections::{BTreeMap, HashMap};
use std::mem::take;
use wellhead_base::{Code, Error, Result};

/// How many deferred rows a commit retries. The number doubles while they succeed.
const RETRY_ROWS_MIN: usize = 256;
const RETRY_ROWS_MAX: usize = 16_384;
/// Into how many parts a rejected batch is split. With halves, a batch of bad rows would be sent
/// many times over.
const SPLIT_PARTS: usize = 16;
const HAS_OTHER_ROWS: &str = "the table also has rows of other origin";

pub struct PostgresTarget {
    io: Io,
    server: Server,
    table: Table,
    policy: Policy,
    changes: Changes,
    /// Dropped at any error.
    session: Option<Session>,
    offsets: Offsets,
    /// The columns for which `changes` are encoded.
    attributes: Attributes,
    /// The columns of the loaded checkpoint, until the next commit.
    loaded_columns: Option<BTreeMap<String, String>>,
    replay: Option<Replay>,
    retry_rows: usize,
    truncation: Truncation,
}

/// The lost records of a table with `position_columns`, until the next commit.
#[derive(Default)]
struct Truncation {
    /// The first one of each partition.
    offsets: BTreeMap<i32, i64>,
    /// How many of their rows were still buffered.
    discarded_rows: u64,
}

impl PostgresTarget {
    pub fn new(io: Io, server: Server, table: Table, policy: Policy) -> PostgresTarget {
        let (changes, session, offsets, attributes, loaded_columns, replay) = Default::default();
        PostgresTarget {
            io,
            server,
            table,
            policy,
            changes,
            session,
            offsets,
            attributes,
            loaded_columns,
            replay,
            retry_rows: RETRY_ROWS_MIN,
            truncation: Truncation::default(),
        }
    }

    fn transaction<T>(
        &mut self,
        body: impl FnOnce(&mut Self, &mut Session) -> Result<T>,
    ) -> Result<T> {
        // The server or a firewall may have closed an idle session.
        let reused = self.session.take().and_then(|mut s| s.begin().is_ok().then_some(s));
        let mut session = match reused {
            Some(session) => session,
            None => self.server.connect(&self.io).and_then(|mut s| s.begin().map(|()| s))?,
        };
        let result = body(self, &mut session)?;
        session.script("COMMIT")?;
        self.session = Some(session);
        Ok(result)
    }

    /// The first commit after a load follows an edit or starts a replay. A load cannot, because an
    /// instance that was replaced loads too.
    fn resume(&mut self, session: &mut Session, next: &mut Checkpoint) -> Result<()> {
        let (Some(old_columns), table) = (self.loaded_columns.take(), &self.table) else {
            return Ok(());
        };
        let is_altered = old_columns != next.columns && {
            let is_shared = offsets::is_shared(session, table)?;
            schema::migrate(session, table, &old_columns, is_shared, next)?
        };
        match self.replay.take() {
            Some(Replay::DeadLetters) => failures::replay(session, table, next)?,
            Some(Replay::Topic) => {
                failures::forget(session, table, &next.offsets.clone(), next)?;
                versions::forget(session, table)?;
            }
            None => {}
        }
        count_failures(session, table, next)?;
        // Release 0.3 stored no columns, and may have written past a deferred row of the same key.
        let is_stale = old_columns.is_empty() && (is_altered || next.deferred > 0);
        next.needs_refill |= is_stale && !table.key.is_empty();
        Ok(())
    }

    /// Reads the column types in each transaction, so that ALTER TABLE takes effect at once.
    fn statements(&mut self, session: &mut Session) -> Result<Statements> {
        let encoded_for =
            std::mem::replace(&mut self.attributes, schema::describe(session, &self.table)?);
        let statements = self.table.statements(&self.attributes)?;
        if self.changes.valid.is_empty() {
            // Reports a missing key or privilege before the first row arrives.
            session.query(&format!("EXPLAIN {}", statements.upsert), &["[]"])?;
        } else if encoded_for != self.attributes {
            return Err(Error::new(
                Code::CONFLICT,
                "the table was altered: the sink reads it again",
            ));
        }
        Ok(statements)
    }

    /// With `repair`, it first deletes the rows whose keys are not in the topic.
    fn commit_with(
        &mut self,
        next: &mut Checkpoint,
        repair: Option<(RepairCause, NextRows<'_>)>,
    ) -> Result<()> {
        self.transaction(|target, session| {
            target.offsets.store(session, &target.table, next)?;
            target.offsets.verify(session, &target.table, next)?;
            target.resume(session, next)?;
            let statements = target.statements(session)?;
            if let Some((cause, topic)) = repair {
                target.repair(session, cause, topic, next)?;
            }
            let removed_rows = target.remove_truncated(session, next)?;
            target.write(session, &statements, next)?;
            next.written = next.written.saturating_sub(removed_rows);
            // This also fails if the table was replaced before the rows locked it.
            target.offsets.store(session, &target.table, next)
        })
    }

    fn repair(
        &self,
        session: &mut Session,
        cause: RepairCause,
        topic: NextRows<'_>,
        next: &mut Checkpoint,
    ) -> Result<()> {
        if !self.offsets.owns_rows(session, &self.table)? {
            next.warn_of_stale_rows(cause, HAS_OTHER_ROWS);
            return Ok(());
        }
        repair::delete_vanished_rows(session, &self.table, &self.attributes, cause, topic, next)?;
        next.deferred = failures::count(session, &self.table, "retries")?.unwrap_or(next.deferred);
        Ok(())
    }

    /// Returns how many rows that count as written are no longer in the table or the buffer.
    fn remove_truncated(&mut self, session: &mut Session, next: &mut Checkpoint) -> Result<u64> {
        let (Truncation { offsets, discarded_rows }, table) =
            (take(&mut self.truncation), &self.table);
        if offsets.is_empty() {
            return Ok(0);
        }
        // The rows of a former topic have the same partitions and offsets.
        if next.former_topic_id.is_some() || !self.offsets.owns_rows(session, table)? {
            next.warn_of_stale_rows(RepairCause::Truncation, HAS_OTHER_ROWS);
            return Ok(discarded_rows);
        }

        failures::forget(session, table, &offsets, next)?;
        count_failures(session, table, next)?;
        Ok(discarded_rows + repair::delete_truncated_rows(session, table, &offsets, next)?)
    }

    fn write(
        &mut self,
        session: &mut Session,
        statements: &Statements,
        next: &mut Checkpoint,
    ) -> Result<()> {
        let (Changes { mut valid, invalid, altered, .. }, table) =
            (take(&mut self.changes), &self.table);
        if let Some((partition, offset, how)) = altered {
            next.warn(&next.cause(partition, offset, how));
        }

        for (change, reason) in &invalid {
            self.check_may_pass(change, reason)?;
            failures::reject(session, table, change, reason, next)?;
        }
        if next.placement == Placement::ARBITRARY && !valid.is_empty() {
            versions::retain_latest(session, table, &mut valid, next)?;
        }

        if next.deferred > 0 {
            let bytes_max = self.policy.commit_bytes;
            let retries =
                failures::take_retries(session, table, &valid, self.retry_rows, bytes_max)?;
            next.written += retries.len() as u64;
            next.deferred = failures::count(session, table, "retries")?.unwrap_or(0);
            valid.splice(..0, retries);
        }

        let changes = changes::merge_patches(valid);
        if changes.iter().any(|c| c.has_null_key && c.operation != Operation::Delete) {
            schema::allow_null_keys(session, table)?;
        }

        let mut failed = Vec::new();
        for part in changes.chunk_by(|a, b| a.deferred_at.is_some() == b.deferred_at.is_some()) {
            self.apply(session, statements, part, &mut failed)?;
        }
        let keyed = changes.iter().filter(|_| !failed.is_empty());
        let last: LastChanges<'_> = keyed.filter_map(|c| Some((c.key.as_deref()?, c))).collect();
        self.resolve_conflicts(session, statements, &last, &mut failed)?;
        self.retry_rows = if failed.is_empty() {
            RETRY_ROWS_MAX.min(2 * self.retry_rows)
        } else {
            RETRY_ROWS_MIN
        };

        if !failed.is_empty() {
            self.record_failures(session, &last, failed, next)?;
        }
        next.deferral_cause.take_if(|_| next.deferred == 0);
        Ok(())
    }

    /// Applies the changes, splitting them until each refused one is alone. They are split before
    /// compaction, so a key keeps its last accepted value wherever the commits fall.
    fn apply<'a>(
        &self,
        session: &mut Session,
        statements: &Statements,
        changes: &'a [Change],
        failed: &mut Vec<(&'a Change, Error)>,
    ) -> Result<()> {
        let error = match session.savepoint(|session| execute(session, statements, changes))? {
            Err(e) if ROW_ERRORS.contains(&e.code) => e,
            other => return other,
        };
        if let [change] = changes {
            let Change { partition, offset, .. } = *change;
            if error.code == ROW_SUSPECTED && !self.policy.skips(partition, offset) {
                let cause = failures::cause(&self.table, change, error.message());
                return Err(self.policy.suggest_skip(Code::FAIL, partition, offset, &cause));
            } else if !may_be_resolved(change, &error) {
                self.check_may_pass(change, error.message())?;
            }
            failed.push((change, error));
            return Ok(());
        }
        changes
            .chunks(changes.len().div_ceil(SPLIT_PARTS))
            .try_for_each(|part| self.apply(session, statements, part, failed))
    }

    /// Tries the conflicting rows again, after those that swap their values have done so.
    fn resolve_conflicts(
        &self,
        session: &mut Session,
        statements: &Statements,
        last: &LastChanges<'_>,
        failed: &mut Vec<(&Change, Error)>,
    ) -> Result<()> {
        let is_open = |(c, error): &(&Change, Error)| may_be_resolved(c, error) && is_last(last, c);
        let conflicts: Vec<_> = failed.iter().filter(|f| is_open(f)).map(|f| f.0).collect();
        // A later change in this commit may have freed the value, too.
        exchange::apply(session, &self.table, &self.attributes, conflicts.clone())?;
        failed.retain(|failure| !is_open(failure));
        for change in conflicts {
            self.apply(session, statements, std::slice::from_ref(change), failed)?;
        }
        let mut remaining = failed.iter().filter(|failure| is_open(failure));
        remaining.try_for_each(|(change, error)| self.check_may_pass(change, error.message()))
    }

    fn check_may_pass(&self, change: &Change, reason: &str) -> Result<()> {
        if change.deferred_at.is_some() {
            return Ok(());
        }
        let cause = failures::cause(&self.table, change, reason);
        self.policy.check_may_drop(change.partition, change.offset, &cause)
    }

    fn record_failures(
        &self,
        session: &mut Session,
        last: &LastChanges<'_>,
        failed: Vec<(&Change, Error)>,
        next: &mut Checkpoint,
    ) -> Result<()> {
        let mut deferred = Vec::new();
        for (change, error) in failed {
            let may_succeed = error.code == ROW_DEPENDS || may_be_resolved(change, &error);
            let is_skipped = self.policy.skips(change.partition, change.offset);
            if !may_succeed || is_skipped || change.is_last_attempt {
                failures::reject(session, &self.table, change, error.message(), next)?;
            } else if is_last(last, change) {
                deferred.push((change, error.message().to_owned()));
            }
        }
        failures::defer(session, &self.table, &self.policy, &deferred, next)
    }
}

fn count_failures(session: &mut Session, table: &Table, next: &mut Checkpoint) -> Result<()> {
    next.rejected = failures::count(session, table, "rejected")?.unwrap_or(next.rejected);
    next.deferred = failures::count(session, table, "retries")?.unwrap_or(next.deferred);
    Ok(())
}

/// The last change of each key in a commit.
type LastChanges<'a> = HashMap<&'a str, &'a Change>;

fn is_last(last: &LastChanges<'_>, change: &Change) -> bool {
    change.key.as_deref().is_none_or(|key| std::ptr::eq(last[key], change))
}

/// Another update can free a unique value. Without a key, the row is a duplicate.
fn may_be_resolved(change: &Change, error: &Error) -> bool {
    error.code == ROW_CONFLICTS && change.key.is_some()
}

fn execute(session: &mut Session, statements: &Statements, changes: &[Change]) -> Result<()> {
    let latest = changes::compact(changes);
    let mut run = |sql: &str, is_selected: fn(&Change) -> bool| {
        let rows = changes::rows_json(latest.iter().copied().filter(|change| is_selected(change)));
        if rows == "[]" { Ok(()) } else { session.query(sql, &[&rows]).map(drop) }
    };
    run(&statements.delete_null_keys, |c| c.has_null_key)?;
    run(&statements.delete, |c| c.operation == Operation::Delete)?;
    run(&statements.patch, |c| c.operation == Operation::Patch)?;
    run(&statements.upsert, |c| c.operation == Operation::Upsert)
}

impl Target for PostgresTarget {
    fn load(&mut self) -> Result<Option<Checkpoint>> {
        (self.changes, self.truncation) = Default::default();
        let loaded = self.transaction(|target, session| {
            failures::create_rejected(session, &target.table)?;
            schema::name_rank(session, &mut target.table)?;
            schema::create(session, &target.table)?;
            target.attributes = schema::describe(session, &target.table)?;
            target.offsets.load(session, &target.table, target.policy.start.is_some())
        })?;
        self.loaded_columns = Some(loaded.iter().flat_map(|c| c.columns.clone()).collect());
        self.replay = loaded.is_none().then_some(Replay::Topic);
        Ok(loaded)
    }

    fn append(&mut self, rows: &Rows, _: &Checkpoint) -> Result<Appended> {
        self.changes.append(&self.table, &self.attributes, rows, self.policy.strict);
        Ok(Appended::Accepted)
    }

    fn truncate(&mut self, partition: i32, offset: i64) {
        if self.table.position_columns.is_some() {
            let first_lost = self.truncation.offsets.entry(partition).or_insert(offset);
            *first_lost = offset.min(*first_lost);
            self.truncation.discarded_rows += self.changes.truncate(partition, offset);
        }
    }

    fn buffered_bytes(&self) -> usize {
        self.changes.memory_bytes
    }

    fn discard_superseded(&mut self) {
        self.changes.discard_superseded();
    }

    fn commit(&mut self, next: &mut Checkpoint) -> Result<()> {
        self.commit_with(next, None)
    }

    fn commit_retaining(
        &mut self,
        next: &mut Checkpoint,
        cause: RepairCause,
        topic: NextRows<'_>,
    ) -> Result<()> {
        self.commit_with(next, Some((cause, topic)))
    }

    fn is_empty(&mut self) -> Result<bool> {
        self.transaction(
            |target, session| Ok(offsets::count(session, &target.table, 1)? == Some(0)),
        )
    }

    fn prepare(&mut self, replay: Replay) {
        self.replay = Some(replay);
    }
}
