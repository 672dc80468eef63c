//! Creates, alters and describes tables.

use super::session::{NOT_ALTERABLE, ROW_REJECTED, Session};
use super::table::{Attribute, Attributes, HIDDEN_RANK, RANK, Table, column_type, quote};
use super::values::Syntax;
use crate::relation::Column;
use crate::target::Checkpoint;
use serde::Deserialize;
use std::collections::BTreeMap;
use wellhead_base::{Error, Result};

/// Marks the tables and columns that a sink may alter.
const CREATED_COMMENT: &str = "Created by a Wellhead sink";
/// Serializes CREATE TABLE, which fails when it races even with IF NOT EXISTS.
const CREATE_LOCK: i64 = i64::from_be_bytes(*b"wellhead");

/// The columns of a table, and the types within their domains, arrays and composites. The path of
/// each has the names of attributes, and an empty name for an array's element.
const DESCRIBE: &str = "WITH RECURSIVE part(path, id, ty, identity, generated) AS (
        SELECT ARRAY[attname::text], atttypid, format_type(atttypid, atttypmod), attidentity = 'a',
            coalesce(to_jsonb(a) ->> 'attgenerated', '') <> ''
        FROM pg_attribute a WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped
        UNION ALL
        SELECT path || child.step, child.id, ty, identity, generated
        FROM part JOIN pg_type t ON t.oid = part.id, LATERAL (
            SELECT ARRAY[attname::text], atttypid FROM pg_attribute
                WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped
            UNION ALL SELECT ARRAY[]::text[], typbasetype WHERE typtype = 'd'
            UNION ALL SELECT ARRAY[''], typelem WHERE typtype <> 'd' AND typcategory = 'A'
        ) AS child(step, id))
    SELECT path, ty, identity, generated, typname FROM part JOIN pg_type t ON t.oid = part.id
    WHERE typtype <> 'd'";

#[derive(Deserialize)]
struct Part {
    path: Vec<String>,
    ty: String,
    identity: bool,
    generated: bool,
    typname: String,
}

pub fn describe(session: &mut Session, table: &Table) -> Result<Attributes> {
    let parts: Vec<Part> = session.rows(DESCRIBE, &[&table.qualified])?;
    let attribute = |part: &Part| Attribute {
        ty: part.ty.clone(),
        syntax: syntax(part, &parts),
        is_identity: part.identity,
        is_generated: part.generated,
    };
    Ok(parts
        .iter()
        .filter(|p| p.path.len() == 1)
        .map(|p| (p.path[0].clone(), attribute(p)))
        .collect())
}

fn syntax(part: &Part, all: &[Part]) -> Syntax {
    let child = |other: &Part| match other.path.strip_prefix(&part.path[..])? {
        [name] => Some((name.clone(), syntax(other, all))),
        _ => None,
    };
    let mut children: BTreeMap<_, _> = all.iter().filter_map(child).collect();
    if let Some(element) = children.remove("") {
        return Syntax::Array(Box::new(element));
    }
    match part.typname.as_str() {
        _ if !children.is_empty() => Syntax::Composite(children),
        "int2" | "int4" | "int8" => Syntax::Integer,
        "float4" | "float8" | "numeric" => Syntax::Number,
        "json" | "jsonb" => Syntax::Json,
        "bytea" => Syntax::Bytea,
        "time" | "timetz" => Syntax::Time,
        "interval" => Syntax::Interval,
        _ => Syntax::Text,
    }
}

/// Checks first, so that a user without the CREATE privilege can use an existing table.
pub fn create_if_missing(session: &mut Session, name: &str, script: &str) -> Result<()> {
    if session.holds("to_regclass($1) IS NOT NULL", &[name])? {
        return Ok(());
    }
    session.script(&format!("SELECT pg_advisory_xact_lock({CREATE_LOCK}); {script}"))
}

/// Creates a table that a sink can do without. Returns false if the user's privileges forbid it.
pub fn try_create(session: &mut Session, name: &str, script: &str) -> Result<bool> {
    let may_create = "has_schema_privilege((parse_ident($1))[1], 'CREATE')";
    if session.holds(may_create, &[name])? {
        create_if_missing(session, name, script)?;
    }
    is_usable(session, name)
}

/// Whether one of the sinks' own tables exists, and the user may read and change it.
pub fn is_usable(session: &mut Session, name: &str) -> Result<bool> {
    let all = ["SELECT", "INSERT", "DELETE"]
        .map(|p| format!("has_table_privilege(to_regclass($1), '{p}')"));
    session.holds(&all.join(" AND "), &[name])
}

/// Calls a hidden rank `rank`, unless the table has it under its internal name.
pub fn name_rank(session: &mut Session, table: &mut Table) -> Result<()> {
    let Some(index) = table.hidden_rank else { return Ok(()) };
    let exists =
        "EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass($1) AND attname = $2)";
    let is_kept = session.holds(exists, &[&table.qualified, HIDDEN_RANK])?;
    table.columns[index].name = if is_kept { HIDDEN_RANK } else { RANK }.into();
    Ok(())
}

pub fn create(session: &mut Session, table: &Table) -> Result<()> {
    let (name, definition) = (&table.qualified, table.definition());
    let comments: String = table.columns.iter().map(|column| mark(table, column)).collect();
    // Without IF NOT EXISTS, it fails instead of marking a table that a user has just created.
    let script = format!(
        "CREATE TABLE {name} ({definition}); {comments}
         COMMENT ON TABLE {name} IS '{CREATED_COMMENT}'"
    );
    create_if_missing(session, name, &script)
}

fn mark(table: &Table, column: &Column) -> String {
    format!("COMMENT ON COLUMN {}.{} IS '{CREATED_COMMENT}';", table.qualified, quote(&column.name))
}

pub fn is_created_by_sink(session: &mut Session, table: &Table) -> Result<bool> {
    session.holds(
        "obj_description($1::regclass, 'pg_class') = $2",
        &[&table.qualified, CREATED_COMMENT],
    )
}

/// Follows a change from the `old` columns, or warns. Returns whether it has added a column.
pub fn migrate(
    session: &mut Session,
    table: &Table,
    old: &BTreeMap<String, String>,
    is_shared: bool,
    next: &mut Checkpoint,
) -> Result<bool> {
    let mut warnings = Vec::new();
    let has_added = is_created_by_sink(session, table)?
        && alter_columns(session, table, old, is_shared, &mut warnings)?;
    let stale = stale_columns(&describe(session, table)?, table, old).join(", ");
    if !stale.is_empty() {
        warnings.insert(
            0,
            format!(
                "the source no longer has the column(s) {stale}, whose values in {} are now stale: \
             drop them there, or restore them in the source",
                table.name
            ),
        );
    }
    if !warnings.is_empty() {
        next.warn(&warnings.join("; "));
    }
    Ok(has_added)
}

/// The columns that the sink has written, and that its upserts no longer update.
fn stale_columns<'a>(
    existing: &Attributes,
    table: &Table,
    old: &'a BTreeMap<String, String>,
) -> Vec<&'a str> {
    let is_stale = |name: &&str| {
        !table.key.is_empty()
            && existing.get(*name).is_some_and(|a| !a.is_generated && !a.is_identity)
            && table.columns.iter().all(|column| column.name != *name)
    };
    old.keys().map(String::as_str).filter(is_stale).collect()
}

/// Alters a table that a sink has created. Returns whether it has added a column.
fn alter_columns(
    session: &mut Session,
    table: &Table,
    old: &BTreeMap<String, String>,
    is_shared: bool,
    warnings: &mut Vec<String>,
) -> Result<bool> {
    let (existing, qualified) = (describe(session, table)?, &table.qualified);
    let mut added = table.columns.iter().filter(|column| !existing.contains_key(&column.name));
    for column in added.clone() {
        let (name, ty, comment) =
            (quote(&column.name), column_type(&column.ty), mark(table, column));
        session.script(&format!("ALTER TABLE {qualified} ADD {name} {ty}; {comment}"))?;
    }

    let created = session.query(
        "SELECT attname::text FROM pg_attribute WHERE attrelid = $1::regclass AND NOT attisdropped \
         AND col_description(attrelid, attnum) = $2",
        &[qualified, CREATED_COMMENT],
    )?;

    // The topic of a table has all of its rows, while PostgreSQL may have a stream's only copy.
    let is_mirror = !table.is_stream && !is_shared;
    for (name, attribute) in existing.iter().filter(|(name, _)| is_mirror && created.contains(name))
    {
        let outcome = session.savepoint(|session| {
            match table.columns.iter().find(|column| column.name == *name) {
                Some(column) if is_retyped(column, old) => {
                    retype(session, table, column, attribute)
                }
                None if table.drops_columns && old.contains_key(name) => {
                    session.script(&format!("ALTER TABLE {qualified} DROP {}", quote(name)))
                }
                _ => Ok(()),
            }
        })?;
        match outcome {
            Err(e) if [ROW_REJECTED, NOT_ALTERABLE].contains(&e.code) => {
                warnings.push(format!("the column {name} stays as it was: {}", e.message()));
            }
            outcome => outcome?,
        }
    }
    Ok(added.next().is_some())
}

/// Fails unless every value survives, because the topic may not have all rows of the table.
fn retype(session: &mut Session, table: &Table, column: &Column, old: &Attribute) -> Result<()> {
    let (table, name, ty) = (&table.qualified, quote(&column.name), column_type(&column.ty));
    let cast = format!("{name}::text::{ty}");
    session.script(&format!("LOCK TABLE {table}"))?;
    let differs = format!("EXISTS (SELECT FROM {table} WHERE {cast}::{} <> {name})", old.ty);
    if session.holds(&differs, &[])? {
        return Err(Error::new(NOT_ALTERABLE, format!("{ty} cannot hold all of its values")));
    }
    session.script(&format!("ALTER TABLE {table} ALTER {name} TYPE {ty} USING {cast}"))
}

/// A column that returns to the source may have stayed in the table with another type.
fn is_retyped(column: &Column, old: &BTreeMap<String, String>) -> bool {
    !old.is_empty()
        && old.get(&column.name).is_none_or(|ty| *ty != column.ty.physical().to_string())
}

/// A primary key cannot hold the null group. In a table of the user's, it rejects that row.
pub fn allow_null_keys(session: &mut Session, table: &Table) -> Result<()> {
    let primary_key = session.query(
        "SELECT quote_ident(conname) FROM pg_constraint WHERE conrelid = $1::regclass \
         AND contype = 'p' AND obj_description(conrelid, 'pg_class') = $2",
        &[&table.qualified, CREATED_COMMENT],
    )?;
    let mut statements = primary_key.iter().flat_map(|name| table.allow_null_keys(name));
    statements.try_for_each(|sql| session.script(&sql))
}
