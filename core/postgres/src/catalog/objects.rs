//! The tables of a session with their indexes and constraints, and the object ids of all these.

use super::syntax::{quote_ident, words};
use super::{Context, Table};
use std::cell::OnceCell;
use std::collections::HashSet;
use wellhead_base::{Result, fnv};

pub const SCHEMAS: [(u32, &str); 3] =
    [(11, "pg_catalog"), (2200, "public"), (13000, "information_schema")];
/// The session's user, who appears as the owner of everything.
pub const OWNER: u32 = 10;

/// PostgreSQL reserves lower ids for its own objects.
const FIRST_OID: u32 = 16384;
const OID_COUNT: u32 = (1 << 31) - FIRST_OID;

/// Asks the context for its tables when they are first needed.
pub struct Objects<'a> {
    pub context: &'a dyn Context,
    tables: OnceCell<Vec<TableObject>>,
}

pub struct TableObject {
    pub oid: u32,
    pub table: Table,
    pub key: Option<Constraint>,
    pub checks: Vec<Constraint>,
}

pub struct Constraint {
    /// A primary key shares it with its index.
    pub oid: u32,
    pub name: String,
    /// Positions in the table, from 1.
    pub columns: Vec<usize>,
    /// The condition of a CHECK, or the list of a key's columns.
    pub body: String,
}

impl<'a> Objects<'a> {
    pub fn new(context: &'a dyn Context) -> Self {
        Objects { context, tables: OnceCell::new() }
    }

    pub fn tables(&self) -> Result<&[TableObject]> {
        if let Some(tables) = self.tables.get() {
            return Ok(tables);
        }

        // The order decides collisions, so it must be the same on all nodes.
        let mut tables = self.context.tables()?;
        tables.sort_by(|a, b| a.name.cmp(&b.name));
        let mut taken = HashSet::new();
        let oids: Vec<_> = tables.iter().map(|table| allocate(&mut taken, &table.name)).collect();

        let object = |(table, oid)| TableObject::new(table, oid, &mut taken);
        Ok(self.tables.get_or_init(|| tables.into_iter().zip(oids).map(object).collect()))
    }

    /// Each primary key, with its table.
    pub fn keys(&self) -> Result<impl Iterator<Item = (&TableObject, &Constraint)>> {
        Ok(self.tables()?.iter().filter_map(|object| Some((object, object.key.as_ref()?))))
    }

    /// The ids and names of the rows of `pg_class`.
    pub fn classes(&self) -> Result<impl Iterator<Item = (u32, &str)>> {
        let tables = self.tables()?.iter().map(|object| (object.oid, object.table.name.as_str()));
        Ok(tables.chain(self.keys()?.map(|(_, key)| (key.oid, key.name.as_str()))))
    }
}

impl TableObject {
    fn new(table: Table, oid: u32, taken: &mut HashSet<u32>) -> Self {
        let position = |name: &str| Some(table.columns.iter().position(|c| c.name == name)? + 1);
        let mut names = HashSet::new();
        let mut constraint = |suffix: &str, columns, body| {
            let stem = format!("{}_{suffix}", table.name);
            let (mut name, mut number) = (stem.clone(), 0);
            while !names.insert(name.clone()) {
                number += 1;
                name = format!("{stem}{number}");
            }
            Constraint { oid: allocate(taken, &name), name, columns, body }
        };

        let key = (!table.key.is_empty()).then(|| {
            let quoted: Vec<_> = table.key.iter().map(|name| quote_ident(name)).collect();
            let columns = table.key.iter().filter_map(|name| position(name)).collect();
            constraint("pkey", columns, quoted.join(", "))
        });

        let check = |condition: &String| {
            let mut columns: Vec<_> = words(condition).filter_map(position).collect();
            columns.sort_unstable();
            columns.dedup();
            let suffix = match columns[..] {
                [only] => format!("{}_check", table.columns[only - 1].name),
                _ => "check".to_owned(),
            };
            constraint(&suffix, columns, condition.clone())
        };
        let checks = table.checks.iter().map(check).collect();
        TableObject { oid, table, key, checks }
    }
}

/// Hashes the name, with linear probing.
fn allocate(taken: &mut HashSet<u32>, name: &str) -> u32 {
    let mut slot = (fnv::hash(&[name.as_bytes()]) % u64::from(OID_COUNT)) as u32;
    while !taken.insert(slot) {
        slot = (slot + 1) % OID_COUNT;
    }
    FIRST_OID + slot
}
