//! The tables of a session with their indexes and constraints, and the object ids of all these.

use super::names::{parse_name, words};
use super::relations::{RELATIONS, Relation};
use super::types::{ObjectKind, SystemType, all_types};
use super::{System, Table};
use std::collections::HashSet;
use wellhead_base::{Result, fnv};
use wellhead_expr::postgres::identifier;

pub const SCHEMAS: [(u32, &str); 3] =
    [(11, "pg_catalog"), (2200, "public"), (13000, "information_schema")];

/// PostgreSQL reserves lower ids for its own objects.
const FIRST_OID: u32 = 16384;
const OID_COUNT: u32 = (1 << 31) - FIRST_OID;

#[derive(Debug, PartialEq)]
pub struct TableObject {
    pub oid: u32,
    pub table: Table,
    pub key: Option<Constraint>,
    pub checks: Vec<Constraint>,
}

#[derive(Debug, PartialEq)]
pub struct Constraint {
    /// A primary key shares it with its index.
    pub oid: u32,
    pub name: String,
    /// Positions in the table, from 1.
    pub columns: Vec<usize>,
    /// The condition of a CHECK, or the list of a key's columns.
    pub body: String,
}

/// Gives the tables and their constraints their ids.
pub fn numbered(mut tables: Vec<Table>) -> Vec<TableObject> {
    // The order decides collisions, so it must be the same on all nodes.
    tables.sort_by(|a, b| a.name.cmp(&b.name));
    let mut taken = HashSet::new();
    let oids: Vec<_> = tables.iter().map(|table| allocate(&mut taken, &table.name)).collect();

    let object = |(table, oid)| TableObject::new(table, oid, &mut taken);
    tables.into_iter().zip(oids).map(object).collect()
}

impl System {
    /// Each primary key, with its table.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&TableObject, &Constraint)> {
        self.tables.iter().filter_map(|object| Some((object, object.key.as_ref()?)))
    }

    /// The ids and names of the rows of `pg_class`.
    pub(crate) fn classes(&self) -> impl Iterator<Item = (u32, &str)> {
        let tables = self.tables.iter().map(|object| (object.oid, object.table.name.as_str()));
        tables.chain(self.keys().map(|(_, key)| (key.oid, key.name.as_str())))
    }

    /// The id of each object of a kind, with the text that it prints as.
    pub(crate) fn printed_names(&self, kind: ObjectKind) -> Vec<(u32, String)> {
        let mut names = vec![(0, "-".to_owned())];
        match kind {
            ObjectKind::Class => {
                names.extend(self.classes().map(|(oid, name)| (oid, identifier::quote(name))));
                names.extend(RELATIONS.iter().map(|r| (r.oid, r.name.to_owned())));
            }
            ObjectKind::Type => names.extend(all_types().map(|ty| (ty.oid(), ty.sql_name()))),
            ObjectKind::Schema => names.extend(SCHEMAS.map(|(oid, name)| (oid, name.to_owned()))),
        }
        names
    }

    /// The id of the object that a text names.
    pub(crate) fn find_object(&self, kind: ObjectKind, text: &str) -> Result<Option<u32>> {
        if let Ok(oid) = text.parse() {
            return Ok(Some(oid));
        }
        if kind == ObjectKind::Type {
            let name = text.trim().to_ascii_lowercase();
            let name = name.trim_start_matches("pg_catalog.");
            let name = match name.split_once('(').zip(name.split_once(')')) {
                Some(((before, _), (_, after))) => format!("{}{after}", before.trim_end()),
                None => name.to_owned(),
            };
            let ty = SystemType::named(if name == "char" { "bpchar" } else { &name });
            return Ok(if let Some(SystemType::Plain(ty)) = ty { Some(ty.oid()) } else { None });
        }

        let parts = parse_name(text)?;
        let (schema, name) = match &parts[..] {
            [name] => (None, name),
            [.., schema, name] => (Some(schema.as_str()), name),
            [] => return Ok(None),
        };
        let own = || self.classes().find(|class| class.1 == name).map(|class| class.0);
        let system = |name: &str| Relation::find(name).map(|relation| relation.oid);
        Ok(match (kind, schema) {
            (ObjectKind::Schema, _) => SCHEMAS.iter().find(|s| s.1 == name).map(|s| s.0),
            (_, None) => system(name).or_else(own),
            (_, Some("public")) => own(),
            (_, Some("pg_catalog")) => system(name),
            (_, Some(schema)) => system(&format!("{schema}.{name}")),
        })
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
            let quoted: Vec<_> = table.key.iter().map(|name| identifier::quote(name)).collect();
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
