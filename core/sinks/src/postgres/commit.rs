//! Writes rows, rejected rows and offsets in one PostgreSQL transaction.
//!
//! Offsets refer to their table by `regclass`, which survives a dump and restore, and tells a
//! recreated table from the one that they describe.

use super::changes::{Change, Changes};
use super::session::{ROW_REJECTED, Server, Session};
use super::table::{Statements, Table};
use crate::io::Io;
use crate::rows::Rows;
use crate::target::{Checkpoint, Policy, Target, conflict};
use wellhead_base::{Code, Error, Result};

const OFFSETS_DEFINITION: &str =
    "target regclass, topic text, checkpoint text NOT NULL, PRIMARY KEY (target, topic)";
const REJECTED_DEFINITION: &str = "rejected_at timestamptz DEFAULT now(), target text, topic text, \
    record_partition integer, record_offset bigint, deleted boolean, data text, reason text";
/// Marks the tables that a sink may alter.
const CREATED_COMMENT: &str = "Created by a Wellhead sink";
/// Serializes CREATE TABLE, which fails when it races even with IF NOT EXISTS.
const CREATE_LOCK: i64 = i64::from_be_bytes(*b"wellhead");
/// Into how many parts a rejected batch is split. With halves, a batch of bad rows would be sent
/// many times over.
const SPLIT_PARTS: usize = 16;

pub struct PostgresTarget {
    io: Io,
    server: Server,
    table: Table,
    policy: Policy,
    changes: Changes,
    /// Dropped at any error.
    session: Option<Session>,
    /// The text of the checkpoint that was last loaded or committed.
    stored: Option<String>,
}

impl PostgresTarget {
    pub fn new(io: Io, server: Server, table: Table, policy: Policy) -> PostgresTarget {
        let (changes, session, stored) = Default::default();
        PostgresTarget { io, server, table, policy, changes, session, stored }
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

    /// Checks first, so that a user without the CREATE privilege can use existing tables.
    fn create_tables(&self, session: &mut Session) -> Result<()> {
        for (name, definition) in [
            (&self.table.offsets_table, OFFSETS_DEFINITION),
            (&self.table.rejected_table, REJECTED_DEFINITION),
            (&self.table.qualified, &self.table.definition()),
        ] {
            if session.query("SELECT $1 WHERE to_regclass($1) IS NOT NULL", &[name])?.is_empty() {
                session.script(&format!("SELECT pg_advisory_xact_lock({CREATE_LOCK})"))?;
                session.query(&format!("CREATE TABLE IF NOT EXISTS {name} ({definition})"), &[])?;
                if *name == self.table.qualified {
                    session
                        .query(&format!("COMMENT ON TABLE {name} IS '{CREATED_COMMENT}'"), &[])?;
                }
            }
        }
        Ok(())
    }

    /// A primary key cannot hold the null group. In a table of the user's, it rejects that row.
    fn allow_null_keys(&self, session: &mut Session) -> Result<()> {
        let primary_key = session.query(
            "SELECT quote_ident(conname) FROM pg_constraint WHERE conrelid = $1::regclass \
             AND contype = 'p' AND obj_description(conrelid, 'pg_class') = $2",
            &[&self.table.qualified, CREATED_COMMENT],
        )?;
        let mut statements = primary_key.iter().flat_map(|name| self.table.allow_null_keys(name));
        statements.try_for_each(|sql| session.query(&sql, &[]).map(drop))
    }

    /// Reads the column types in each transaction, so that ALTER TABLE takes effect at once.
    fn statements(&self, session: &mut Session) -> Result<Statements> {
        let types = session.query(
            "SELECT json_object_agg(attname, format_type(atttypid, atttypmod))::text \
             FROM pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped",
            &[&self.table.qualified],
        )?;
        self.table.statements(&serde_json::from_str(&types.concat()).unwrap_or_default())
    }

    /// The compare-and-set. It also locks out other instances until the transaction ends.
    fn store_checkpoint(&mut self, session: &mut Session, next: &Checkpoint) -> Result<()> {
        let Table { qualified, topic, offsets_table, .. } = &self.table;
        let text = serde_json::to_string(next).expect("plain data");
        let changed = match &self.stored {
            None => session.query(
                &format!(
                    "INSERT INTO {offsets_table} VALUES ($1::regclass, $2, $3) \
                     ON CONFLICT DO NOTHING RETURNING topic"
                ),
                &[qualified, topic, &text],
            ),
            Some(expected) => session.query(
                &format!(
                    "UPDATE {offsets_table} SET checkpoint = $3 \
                     WHERE target = $1::regclass AND topic = $2 AND checkpoint = $4 RETURNING topic"
                ),
                &[qualified, topic, &text, expected],
            ),
        }?;
        self.stored = Some(text);
        if changed.is_empty() { Err(conflict()) } else { Ok(()) }
    }

    /// Applies the changes, splitting them until each rejected one is alone. They are split before
    /// compaction, so a key keeps its last accepted value wherever the commits fall.
    fn apply(
        &self,
        session: &mut Session,
        statements: &Statements,
        changes: &[Change],
        next: &mut Checkpoint,
    ) -> Result<()> {
        session.script("SAVEPOINT batch")?;
        let result = [&statements.delete_null_keys, &statements.delete, &statements.upsert]
            .into_iter()
            .zip(self.changes.compact(changes))
            .filter_map(|(sql, rows)| Some((sql, rows?)))
            .try_for_each(|(sql, rows)| session.query(sql, &[&rows]).map(drop));
        let error = match result {
            Ok(()) => return session.script("RELEASE batch"),
            Err(error) if error.code == ROW_REJECTED => error,
            Err(error) => return Err(error),
        };
        session.script("ROLLBACK TO batch; RELEASE batch")?;
        if let [change] = changes {
            return self.reject(session, change, error.message(), next);
        }
        changes
            .chunks(changes.len().div_ceil(SPLIT_PARTS))
            .try_for_each(|part| self.apply(session, statements, part, next))
    }

    fn reject(
        &self,
        session: &mut Session,
        change: &Change,
        reason: &str,
        next: &mut Checkpoint,
    ) -> Result<()> {
        let Table { name, topic, rejected_table, .. } = &self.table;
        let Change { partition, offset, is_delete, .. } = change;
        let cause = format!("{topic} [{partition}] at offset {offset} was rejected: {reason}");
        self.policy.check_may_drop(&cause)?;
        next.written -= 1;
        next.record_dropped(1, &format!("{cause}; see {rejected_table}"));
        let sql = format!(
            "INSERT INTO {rejected_table} \
             VALUES (DEFAULT, $1, $2, {partition}, {offset}, {is_delete}, $3, $4)"
        );
        session.query(&sql, &[name, topic, self.changes.object(change), reason]).map(drop)
    }
}

impl Target for PostgresTarget {
    fn load(&mut self) -> Result<Option<Checkpoint>> {
        self.changes = Changes::default();
        self.stored = self.transaction(|target, session| {
            target.create_tables(session)?;
            let Table { qualified, topic, offsets_table, .. } = &target.table;
            // Reports a missing column, key or privilege before the first row arrives.
            let upsert = target.statements(session)?.upsert;
            session.query(&format!("EXPLAIN {upsert}"), &["[]"])?;
            let sql = format!(
                "SELECT checkpoint FROM {offsets_table} WHERE target = $1::regclass AND topic = $2"
            );
            Ok(session.query(&sql, &[qualified, topic])?.pop())
        })?;
        self.stored.as_deref().map(serde_json::from_str).transpose().map_err(|e| {
            let message = format!(
                "the sink's row in {} is corrupt ({e}): restore it, or delete it to write the \
                 topic again",
                self.table.offsets_table
            );
            Error::new(Code::BAD_MSG, message)
        })
    }

    fn append(&mut self, rows: &Rows) -> Result<()> {
        self.changes.append(&self.table, rows);
        Ok(())
    }

    fn buffered_bytes(&self) -> usize {
        self.changes.memory_bytes()
    }

    fn commit(&mut self, next: &mut Checkpoint) -> Result<()> {
        self.transaction(|target, session| {
            target.store_checkpoint(session, next)?;
            let dropped = next.dropped;
            for (change, reason) in &target.changes.invalid {
                target.reject(session, change, reason, next)?;
            }
            if target.changes.valid.iter().any(|c| c.has_null_key && !c.is_delete) {
                target.allow_null_keys(session)?;
            }
            let statements = target.statements(session)?;
            target.apply(session, &statements, &target.changes.valid, next)?;
            target.changes = Changes::default();
            if next.dropped == dropped { Ok(()) } else { target.store_checkpoint(session, next) }
        })
    }
}
