//! A sink's row in `wellhead_sink_offsets`, and the cases in which it parts from the table's rows.
//!
//! The row refers to its table by `regclass`, which survives a dump and restore, and also has its
//! name. If only the name matches, the table was replaced: by an empty one, or by a copy.
//!
//! A crash empties an unlogged table. A marker in `wellhead_sink_unlogged` vanishes with its rows.

use super::schema;
use super::session::Session;
use super::table::Table;
use crate::target::{Checkpoint, conflict};
use serde::{Deserialize, Serialize};
use wellhead_base::{Code, Error, Result};

const IS_UNLOGGED: &str = "EXISTS (WITH RECURSIVE tree(id) AS (
        SELECT $1::regclass::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id)
    SELECT FROM tree JOIN pg_class c ON c.oid = id WHERE relpersistence = 'u')";

/// The fields of a stored checkpoint that describe its table. Release 0.3 has none of them.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Binding {
    table: Option<String>,
    has_unlogged_marker: bool,
    /// Whether the table had no rows when the sink first started.
    was_empty: bool,
}

#[derive(Deserialize)]
struct Row {
    oid: u32,
    is_own: bool,
    table_exists: bool,
    checkpoint: String,
}

impl Row {
    fn binding(&self) -> Binding {
        serde_json::from_str(&self.checkpoint).unwrap_or_default()
    }

    fn parse(&self, table: &Table) -> Result<Checkpoint> {
        serde_json::from_str(&self.checkpoint).map_err(|e| {
            let message = format!(
                "the sink's row in {} is corrupt ({e}): restore it, or delete it to write the \
                 topic again",
                table.sibling("offsets")
            );
            Error::new(Code::BAD_MSG, message)
        })
    }
}

#[derive(Default)]
pub struct Offsets {
    /// The text of the checkpoint that was last loaded or stored.
    stored: Option<String>,
    binding: Binding,
    /// Whether a new sink appends to rows of unknown origin.
    found_rows: bool,
}

impl Offsets {
    /// `has_start` tells whether the statement says where to start in a table without offsets.
    pub fn load(
        &mut self,
        session: &mut Session,
        table: &Table,
        has_start: bool,
    ) -> Result<Option<Checkpoint>> {
        let rows = read_rows(session, table)?;
        let own = rows.iter().find(|row| row.is_own);
        let named = rows.iter().find(|row| row.binding().table.as_ref() == Some(&table.name));
        // The OID of a dropped table can denote another one after a restore.
        let own = own.filter(|row| {
            row.binding().table.is_none_or(|name| name == table.name) || named.is_none()
        });
        let found = match own.or(named) {
            None if !has_start => find_unnamed(session, table, &rows)?,
            found => found,
        };

        let Some(row) = found else {
            let found_rows = !has_start && check_first_start(session, table)?;
            let was_empty = count(session, table, 1)? == Some(0);
            let binding = Binding { was_empty, ..Binding::default() };
            *self = Offsets { stored: None, binding, found_rows };
            return Ok(None);
        };

        let (binding, mut checkpoint) = (row.binding(), row.parse(table)?);
        *self = Offsets { stored: Some(row.checkpoint.clone()), binding, found_rows: false };
        let loss = if !row.is_own {
            adopt(session, table, row, &checkpoint)?.then_some("the table was replaced")
        } else if let Some(former) = self.binding.table.as_ref().filter(|n| **n != table.name) {
            super::failures::rename(session, table, former)?;
            may_refill(session, table)?.then_some("the offsets were those of another table")
        } else if self.lost_marker(session, table)? {
            check_refill_after_crash(session, table)?;
            Some("a crash of PostgreSQL emptied the unlogged table")
        } else {
            None
        };

        if let Some(cause) = loss {
            checkpoint.needs_refill = true;
            checkpoint.warn(&format!("{cause}: the sink writes what the topic still has again"));
        }
        if loss.is_some() || !row.is_own {
            self.binding.has_unlogged_marker = false;
            self.store(session, table, &checkpoint)?;
        }

        // An empty successor is a new table, to which the option `from` applies again.
        let is_new = !row.is_own && loss.is_some() && count(session, table, 1)? == Some(0);
        Ok((!is_new).then_some(checkpoint))
    }

    /// The compare-and-set. It also locks out other instances until the transaction ends.
    pub fn store(&mut self, session: &mut Session, table: &Table, next: &Checkpoint) -> Result<()> {
        let (Table { qualified, topic, .. }, offsets) = (table, table.sibling("offsets"));
        self.binding.table = Some(table.name.clone());
        let [binding, fields] = [serde_json::to_string(&self.binding), serde_json::to_string(next)]
            .map(|text| text.expect("plain data"));
        let text = format!("{},{}", &binding[..binding.len() - 1], &fields[1..]);
        let changed = match &self.stored {
            None => session.query(
                &format!(
                    "INSERT INTO {offsets} VALUES ($1::regclass, $2, $3) \
                     ON CONFLICT DO NOTHING RETURNING topic"
                ),
                &[qualified, topic, &text],
            ),
            Some(expected) => session.query(
                &format!(
                    "UPDATE {offsets} SET checkpoint = $3 \
                     WHERE target = $1::regclass AND topic = $2 AND checkpoint = $4 RETURNING topic"
                ),
                &[qualified, topic, &text, expected],
            ),
        }?;
        self.stored = Some(text);
        if changed.is_empty() { Err(conflict()) } else { Ok(()) }
    }

    /// Fails if the rows before `next` are lost, and warns of what cannot be verified.
    pub fn verify(
        &mut self,
        session: &mut Session,
        table: &Table,
        next: &mut Checkpoint,
    ) -> Result<()> {
        if std::mem::take(&mut self.found_rows) {
            next.warn("the table had rows but no offsets: the sink appends the whole topic");
        }
        if self.lost_marker(session, table)? {
            return Err(conflict());
        }
        let is_unlogged = session.holds(IS_UNLOGGED, &[&table.qualified])?;
        if is_unlogged && !self.binding.has_unlogged_marker && !set_marker(session, table)? {
            next.warn(&format!(
                "the table is unlogged, and the sink cannot notice a crash without the privileges \
                 to create and change {}",
                table.sibling("unlogged")
            ));
        } else {
            self.binding.has_unlogged_marker = is_unlogged;
        }
        Ok(())
    }

    /// Whether the table is meant to have only this sink's rows.
    pub fn owns_rows(&self, session: &mut Session, table: &Table) -> Result<bool> {
        Ok((self.binding.was_empty || schema::is_created_by_sink(session, table)?)
            && !is_shared(session, table)?)
    }

    fn lost_marker(&self, session: &mut Session, table: &Table) -> Result<bool> {
        let markers = table.sibling("unlogged");
        let is_marked = format!("EXISTS (SELECT FROM {markers} WHERE target = $1 AND topic = $2)");
        Ok(self.binding.has_unlogged_marker
            && !(schema::is_usable(session, &markers)?
                && session.holds(&is_marked, &table.id())?))
    }
}

fn read_rows(session: &mut Session, table: &Table) -> Result<Vec<Row>> {
    let offsets = table.sibling("offsets");
    let create = format!(
        "CREATE TABLE IF NOT EXISTS {offsets}
         (target regclass, topic text, checkpoint text NOT NULL, PRIMARY KEY (target, topic))"
    );
    schema::create_if_missing(session, &offsets, &create)?;
    let select = format!(
        "SELECT target::oid::bigint AS oid, target = $1::regclass AS is_own, checkpoint,
             EXISTS (SELECT FROM pg_class c WHERE c.oid = target) AS table_exists
         FROM {offsets} WHERE topic = $2 ORDER BY 1 DESC"
    );
    session.rows(&select, &[&table.qualified, &table.topic])
}

/// The offsets of release 0.3 have no name, so any of them may be those of a copied table.
fn find_unnamed<'a>(
    session: &mut Session,
    table: &Table,
    rows: &'a [Row],
) -> Result<Option<&'a Row>> {
    let unnamed = rows.iter().filter(|row| row.binding().table.is_none());
    match unnamed.min_by_key(|row| row.table_exists) {
        Some(row) if !may_refill(session, table)? => Ok(Some(row)),
        _ => Ok(None),
    }
}

/// Returns whether the sink will append to existing rows.
fn check_first_start(session: &mut Session, table: &Table) -> Result<bool> {
    if !table.key.is_empty() || count(session, table, 1)? != Some(1) || is_shared(session, table)? {
        return Ok(false);
    } else if !schema::is_created_by_sink(session, table)? {
        return Ok(true);
    }
    Err(Error::invalid_arg(format!(
        "table {} has a sink's rows but not its offsets: restore {}, empty the table, or replace \
         the sink with the option from",
        table.name,
        table.sibling("offsets")
    )))
}

/// Moves the offsets of a replaced table to its successor. Returns whether that must be filled.
fn adopt(session: &mut Session, table: &Table, row: &Row, checkpoint: &Checkpoint) -> Result<bool> {
    let (offsets, written) = (table.sibling("offsets"), checkpoint.written);
    let literal = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let selected = format!("WHERE target::oid = {} AND topic = {}", row.oid, literal(&table.topic));
    let update = format!("UPDATE {offsets} SET target = {} {selected}", literal(&table.qualified));
    let may_be_another_sinks = row.table_exists && row.binding().table.is_none();
    let needs_refill = !table.key.is_empty()
        || match count(session, table, written.saturating_add(1))? {
            Some(rows) if rows == written && !may_be_another_sinks => false,
            // While the old table exists, its rows may still be copied.
            Some(0) if !row.table_exists => true,
            _ => {
                let restart =
                    if may_be_another_sinks { "set from = 'earliest'" } else { "delete that row" };
                return Err(Error::invalid_arg(format!(
                    "table {} seems to replace one with {written} rows of the topic, and the sink \
                     cannot verify that it has them. To continue after them, run: {update}. To \
                     write them again, {restart} instead",
                    table.name
                )));
            }
        };
    let stale = format!("FROM {offsets} WHERE target = $1::regclass AND topic = $2");
    if session.holds(&format!("EXISTS (SELECT {stale})"), &[&table.qualified, &table.topic])? {
        session.query(&format!("DELETE {stale}"), &[&table.qualified, &table.topic])?;
    }
    session.query(&update, &[]).map(|_| needs_refill)
}

fn check_refill_after_crash(session: &mut Session, table: &Table) -> Result<()> {
    if may_refill(session, table)? {
        return Ok(());
    }
    Err(Error::invalid_arg(format!(
        "table {} was unlogged and PostgreSQL has crashed, but the table has rows: truncate it to \
         write the topic again, or insert its name and topic into {} to continue",
        table.name,
        table.sibling("unlogged")
    )))
}

fn set_marker(session: &mut Session, table: &Table) -> Result<bool> {
    let markers = table.sibling("unlogged");
    let create = format!(
        "CREATE UNLOGGED TABLE IF NOT EXISTS {markers}
         (target text, topic text, PRIMARY KEY (target, topic))"
    );
    let insert = format!("INSERT INTO {markers} VALUES ($1, $2) ON CONFLICT DO NOTHING");
    Ok(schema::try_create(session, &markers, &create)?
        && session.query(&insert, &table.id()).map(|_| true)?)
}

/// Whether the topic can be written again without duplicates.
fn may_refill(session: &mut Session, table: &Table) -> Result<bool> {
    Ok(!table.key.is_empty() || count(session, table, 1)? == Some(0))
}

/// The number of rows, up to `limit`. None if the user may not read them, or it takes too long.
pub fn count(session: &mut Session, table: &Table, limit: u64) -> Result<Option<u64>> {
    let sql =
        format!("SELECT count(*)::text FROM (SELECT FROM {} LIMIT {limit}) t", table.qualified);
    let counted = session.savepoint(|session| session.query(&sql, &[]))?;
    Ok(counted.ok().and_then(|rows| rows.concat().parse().ok()))
}

/// Whether sinks of other topics have written to the table.
pub fn is_shared(session: &mut Session, table: &Table) -> Result<bool> {
    let offsets = table.sibling("offsets");
    let others =
        format!("EXISTS (SELECT FROM {offsets} WHERE target = $1::regclass AND topic <> $2)");
    session.holds(&others, &[&table.qualified, &table.topic])
}
