//! The rows of the catalog's relations. Each has the varying columns of its entry in `RELATIONS`.

use super::names::array_text;
use super::objects::{Constraint, SCHEMAS, TableObject};
use super::types::{Base, PgType, all_types, pg_type, type_name};
use super::{System, TableKind};

/// Values in their text form.
pub type Rows = Vec<Vec<Option<String>>>;

const HEAP: u32 = 2;
const BTREE: u32 = 403;
pub const DEFAULT_COLLATION: u32 = 100;
pub const C_COLLATION: u32 = 950;

/// `=> ?` follows a value that is an `Option`.
macro_rules! row {
    (@cell ? $value:expr) => { $value.map(|value| value.to_string()) };
    (@cell $value:expr) => { Some($value.to_string()) };
    ($($value:expr $(=> $optional:tt)?),*) => { vec![$(row!(@cell $($optional)? $value)),*] };
}

pub fn access_methods(_: &System) -> Rows {
    vec![row![HEAP, "heap", 't'], row![BTREE, "btree", 'i']]
}

pub fn collations(_: &System) -> Rows {
    vec![row![DEFAULT_COLLATION, "default"], row![C_COLLATION, "C"]]
}

pub fn databases(system: &System) -> Rows {
    vec![row![system.database()]]
}

pub fn roles(system: &System) -> Rows {
    vec![row![system.user()]]
}

pub fn schemas(_: &System) -> Rows {
    SCHEMAS.iter().map(|(oid, name)| row![oid, name]).collect()
}

pub fn tablespaces(_: &System) -> Rows {
    vec![row!["pg_default"]]
}

pub fn types(_: &System) -> Rows {
    let row = |ty: PgType| {
        let definition = ty.base.definition();
        let (category, separator) = match ty.base {
            Base::Bool => ('B', ""),
            Base::Bytea => ('U', ""),
            Base::Char => ('Z', ""),
            Base::Name | Base::Text | Base::Bpchar | Base::Varchar => ('S', ""),
            Base::Int2 | Base::Int4 | Base::Int8 | Base::Oid => ('N', ""),
            Base::Float4 | Base::Float8 => ('N', ""),
            Base::Numeric => ('N', "_"),
            Base::Date | Base::Time | Base::Timestamp | Base::TimestampTz => ('D', "_"),
            Base::Interval => ('T', "_"),
            Base::Record => ('P', "_"),
            Base::Json | Base::Jsonb | Base::Uuid => ('U', "_"),
        };
        let (category, element, array, stem) = if ty.is_array {
            ('A', definition.oid, 0, "array_".to_owned())
        } else {
            (category, 0, definition.array_oid, format!("{}{separator}", definition.name))
        };

        let functions = ["in", "out", "recv", "send"].map(|suffix| Some(stem.clone() + suffix));
        let start = row![ty.oid(), type_name(ty), ty.bytes(), category, element, array];
        [start, functions.to_vec(), row![collation(ty)]].concat()
    };
    all_types().map(row).collect()
}

pub fn classes(system: &System) -> Rows {
    let mut rows = Vec::new();
    for TableObject { oid, table, key, checks } in &system.tables {
        let (kind, method, identity) = match table.kind {
            TableKind::Table | TableKind::Stream | TableKind::Topic => ('r', HEAP, 'd'),
            TableKind::View => ('v', 0, 'n'),
            TableKind::MaterializedView => ('m', HEAP, 'd'),
        };
        let (name, width, checks) = (&table.name, table.columns.len(), checks.len());
        rows.push(row![oid, name, method, key.is_some(), kind, width, checks, identity]);
        if let Some(Constraint { oid, name, columns, .. }) = key {
            rows.push(row![oid, name, BTREE, false, 'i', columns.len(), 0, 'n']);
        }
    }
    rows
}

pub fn attributes(system: &System) -> Rows {
    let row = |oid: u32, name: &str, ty: PgType, number: i32, flags: [bool; 2]| {
        let storage = if ty.bytes() < 0 { 'x' } else { 'p' };
        let start = row![oid, name, ty.oid(), ty.bytes(), number, u8::from(ty.is_array)];
        [start, row![ty.modifier, storage, flags[0], flags[1], collation(ty)]].concat()
    };

    let mut rows = Vec::new();
    for TableObject { oid, table, key, .. } in &system.tables {
        for (column, number) in table.columns.iter().zip(1..) {
            let flags = [!column.is_nullable, column.default.is_some()];
            rows.push(row(*oid, &column.name, pg_type(&column.target), number, flags));
        }
        let Some(key) = key else { continue };
        for (position, number) in key.columns.iter().zip(1..) {
            let column = &table.columns[position - 1];
            rows.push(row(key.oid, &column.name, pg_type(&column.target), number, [false; 2]));
        }
    }
    rows
}

pub fn defaults(system: &System) -> Rows {
    let mut rows = Vec::new();
    for TableObject { oid, table, .. } in &system.tables {
        for (column, number) in table.columns.iter().zip(1..) {
            rows.extend(column.default.as_ref().map(|default| row![oid, number, default]));
        }
    }
    rows
}

pub fn constraints(system: &System) -> Rows {
    let mut rows = Vec::new();
    for object in &system.tables {
        if let Some(Constraint { oid, name, columns, .. }) = &object.key {
            rows.push(row![oid, name, 'p', object.oid, oid, numbers(columns), None::<u8> => ?]);
        }
        for Constraint { oid, name, columns, body } in &object.checks {
            rows.push(row![oid, name, 'c', object.oid, 0, numbers(columns), body]);
        }
    }
    rows
}

pub fn indexes(system: &System) -> Rows {
    let row = |(object, key): (&TableObject, &Constraint)| {
        let width = key.columns.len();
        let zeros = numbers(&vec![0; width]);
        row![key.oid, object.oid, width, width, numbers(&key.columns), zeros, zeros]
    };
    system.keys().map(row).collect()
}

pub fn plain_tables(system: &System) -> Rows {
    tables_of_kind(system, TableKind::is_table)
}

pub fn materialized_views(system: &System) -> Rows {
    tables_of_kind(system, |kind| kind == TableKind::MaterializedView)
}

pub fn views(system: &System) -> Rows {
    let views = system.tables.iter().filter(|object| object.table.kind == TableKind::View);
    views.map(|view| row![view.table.name, system.user()]).collect()
}

pub fn standard_schemas(system: &System) -> Rows {
    let (database, user) = (system.database(), system.user());
    SCHEMAS.iter().map(|(_, name)| row![database, name, user]).collect()
}

/// Unlike PostgreSQL, this lists materialized views, so that query builders offer them.
pub fn standard_tables(system: &System) -> Rows {
    let row = |TableObject { table, .. }: &TableObject| {
        let is_table = table.kind.is_table();
        let kind = if is_table { "BASE TABLE" } else { "VIEW" };
        row![system.database(), table.name, kind, yes_or_no(is_table)]
    };
    system.tables.iter().map(row).collect()
}

pub fn standard_columns(system: &System) -> Rows {
    let database = system.database();
    let mut rows = Vec::new();
    for TableObject { table, .. } in &system.tables {
        for (column, number) in table.columns.iter().zip(1..) {
            let ty = pg_type(&column.target);
            let data_type = if ty.is_array { "ARRAY" } else { ty.base.definition().sql_name };
            let mut row = row![database, table.name, column.name, number];
            row.extend(
                row![column.default.as_ref() => ?, yes_or_no(column.is_nullable), data_type],
            );
            row.extend(sizes(ty).map(|size| size.map(|size| size.to_string())));
            row.extend(row![database, type_name(ty)]);
            rows.push(row);
        }
    }
    rows
}

pub fn standard_constraints(system: &System) -> Rows {
    let database = system.database();
    let mut rows = Vec::new();
    for TableObject { table, key, checks, .. } in &system.tables {
        let row = |c: &Constraint, kind: &str| row![database, c.name, database, table.name, kind];
        rows.extend(key.iter().map(|key| row(key, "PRIMARY KEY")));
        rows.extend(checks.iter().map(|check| row(check, "CHECK")));
    }
    rows
}

pub fn standard_key_columns(system: &System) -> Rows {
    let database = system.database();
    let mut rows = Vec::new();
    for (TableObject { table, .. }, key) in system.keys() {
        for (column, number) in table.key.iter().zip(1..) {
            rows.push(row![database, key.name, database, table.name, column, number]);
        }
    }
    rows
}

fn tables_of_kind(system: &System, is_kind: fn(TableKind) -> bool) -> Rows {
    let found = system.tables.iter().filter(|object| is_kind(object.table.kind));
    let user = system.user();
    found.map(|object| row![object.table.name, user, object.key.is_some()]).collect()
}

/// The length in characters and in bytes; a number's precision, radix and scale; and a time's
/// precision.
fn sizes(ty: PgType) -> [Option<i32>; 6] {
    let modifier = (ty.modifier >= 0).then_some(ty.modifier);
    let size = modifier.map(|modifier| modifier - 4);
    let number = |precision, radix, scale| [None, None, precision, Some(radix), scale, None];
    let time = |precision| [None, None, None, None, None, Some(precision)];
    match ty.base {
        _ if ty.is_array => [None; 6],
        Base::Text | Base::Bpchar | Base::Varchar => {
            let bytes = size.map_or(1 << 30, |characters| characters.saturating_mul(4));
            [size, Some(bytes), None, None, None, None]
        }
        Base::Int2 | Base::Int4 | Base::Int8 => number(Some(i32::from(ty.bytes()) * 8), 2, Some(0)),
        Base::Float4 => number(Some(24), 2, None),
        Base::Float8 => number(Some(53), 2, None),
        Base::Numeric => number(size.map(|size| size >> 16), 10, size.map(|size| size & 0xffff)),
        Base::Date => time(0),
        Base::Time | Base::Timestamp | Base::TimestampTz => time(modifier.unwrap_or(6)),
        Base::Interval => time(6),
        _ => [None; 6],
    }
}

fn collation(ty: PgType) -> u32 {
    match ty.base {
        Base::Text | Base::Bpchar | Base::Varchar => DEFAULT_COLLATION,
        Base::Name => C_COLLATION,
        _ => 0,
    }
}

fn numbers(numbers: &[usize]) -> String {
    array_text(numbers.iter().map(|number| Some(number.to_string())))
}

fn yes_or_no(value: bool) -> &'static str {
    if value { "YES" } else { "NO" }
}
