//! Tests of the catalog's rows and ids, without an engine.

use super::relations::RELATIONS;
use super::*;
use crate::{SqlType, parse_query};
use wellhead_base::fnv;

fn tables(names: &[&str]) -> Vec<Table> {
    let default = Some("1".to_owned());
    let id =
        Column { name: "id".into(), target: SqlType::Integer.into(), is_nullable: false, default };
    let table = |(name, kind): (&&str, _)| Table {
        name: (*name).to_owned(),
        kind,
        columns: vec![id.clone()],
        key: vec!["id".into()],
        checks: vec!["id > 0".into()],
    };
    let kinds = [TableKind::Table, TableKind::View, TableKind::MaterializedView];
    names.iter().zip(kinds.into_iter().cycle()).map(table).collect()
}

fn system(names: &[&str]) -> System {
    System { login: None, tables: objects::numbered(tables(names)) }
}

fn oid(names: &[&str], name: &str) -> u32 {
    system(names).classes().find(|class| class.1 == name).unwrap().0
}

#[test]
fn only_a_query_that_reads_them_lists_the_tables() {
    for (query, is_attached, is_listed) in [
        ("SELECT pg_x FROM pg_x AS t", false, false),
        ("WITH pg_class AS (SELECT 1) SELECT * FROM pg_class", false, false),
        ("SELECT version(), typname FROM pg_catalog.pg_type", true, false),
        ("SELECT 'orders'::regclass", true, true),
        ("SELECT * FROM INFORMATION_SCHEMA.tables", true, true),
    ] {
        let mut was_listed = false;
        let list = || {
            was_listed = true;
            Ok(Vec::new())
        };
        let attached = System::attach(&parse_query(query).unwrap(), None, list).unwrap();
        assert_eq!((attached.is_some(), was_listed), (is_attached, is_listed), "{query}");
    }
}

#[test]
fn object_ids_are_stable_and_distinct() {
    assert_eq!(oid(&["orders"], "orders"), 2139900748);
    assert_eq!(oid(&["a", "orders", "z"], "orders"), 2139900748);

    let [a, b] = ["t343229", "t521234"];
    let slot = |name: &str| fnv::hash(&[name.as_bytes()]) % ((1 << 31) - 16384);
    assert_eq!(slot(a), slot(b));
    assert_ne!(oid(&[a, b], a), oid(&[a, b], b));
    assert_eq!(oid(&[a, b], a), oid(&[b, a], a));
}

/// `Relation::rows` asserts that the rows have the declared columns.
#[test]
fn a_relation_says_whether_its_rows_depend_on_the_tables() {
    let (empty, filled) = (system(&[]), system(&["a", "b", "c"]));
    for relation in RELATIONS {
        let differs = relation.rows(&empty) != relation.rows(&filled);
        assert_eq!(differs, relation.lists_tables(), "{}", relation.name);
    }
}
