//! Tests of the rewrites, without an engine.

use super::objects::Objects;
use super::relations::RELATIONS;
use super::*;
use crate::types::Base;
use std::cell::Cell;
use wellhead_base::{Error, fnv};

#[derive(Default)]
struct Session {
    names: Vec<&'static str>,
    listings: Cell<usize>,
}

impl Session {
    fn with_tables(names: &[&'static str]) -> Session {
        Session { names: names.to_vec(), ..Session::default() }
    }

    fn oid(&self, name: &str) -> u32 {
        Objects::new(self).classes().unwrap().find(|class| class.1 == name).unwrap().0
    }
}

impl Context for Session {
    fn tables(&self) -> Result<Vec<Table>> {
        self.listings.set(self.listings.get() + 1);
        let default = Some("1".to_owned());
        let id = Column { name: "id".into(), ty: Base::Int4.into(), is_nullable: false, default };
        let table = |(name, kind): (&&str, _)| Table {
            name: (*name).to_owned(),
            kind,
            columns: vec![id.clone()],
            key: vec!["id".into()],
            checks: vec!["id > 0".into()],
        };
        let kinds = [TableKind::Table, TableKind::View, TableKind::MaterializedView];
        Ok(self.names.iter().zip(kinds.into_iter().cycle()).map(table).collect())
    }

    fn setting(&self, name: &str) -> Result<String> {
        Err(Error::invalid_arg(format!("there is no setting {name}")))
    }

    fn user(&self) -> &'static str {
        r"o\'neil"
    }

    fn database(&self) -> &'static str {
        "shop"
    }

    fn connection_id(&self) -> i32 {
        7
    }
}

fn translated(statement: &str) -> Translation {
    translate(statement, &Session::with_tables(&["orders"])).unwrap().unwrap()
}

#[test]
fn other_statements_are_left_alone() {
    let session = Session::default();
    for statement in [
        "SELECT version, t.user, \"user\", 1 AS user, pg_x FROM pg_x AS t",
        "SELECT user FROM clicks",
        "SELECT * FROM public.pg_class",
        "WITH pg_class AS (SELECT 1) SELECT * FROM pg_class",
        "WITH t AS (SELECT version()) INSERT INTO log SELECT * FROM t",
        "SELECT version() FROM",
    ] {
        assert!(translate(statement, &session).unwrap().is_none(), "{statement}");
    }
    assert_eq!(session.listings.get(), 0);
}

#[test]
fn quotes_survive() {
    assert_eq!(
        translated(r#"SELECT user, 'a\''''b' AS "c\""d", - -1"#).sql,
        r#"SELECT CAST('o\''neil' AS text) AS "user", 'a\''''b' AS "c\""d", -(-1)"#
    );
}

#[test]
fn hints_have_the_names_and_types_of_postgresql() {
    let translation = translated(
        "SELECT * FROM (SELECT oid, relkind AS Kind, pg_get_userbyid(relowner) FROM pg_class) c \
         WHERE oid OPERATOR(pg_catalog.=) ANY ($2::pg_catalog.oid[])",
    );
    let hints =
        translation.columns.iter().map(|c| (c.name.as_deref().unwrap(), c.ty.unwrap().base));
    assert_eq!(
        hints.collect::<Vec<_>>(),
        [("oid", Base::Oid), ("kind", Base::Char), ("pg_get_userbyid", Base::Name)]
    );
    assert_eq!(translation.parameters, [(1, PgType::array_of(Base::Oid))]);
    assert!(!translation.sql.contains("relname"));
}

#[test]
fn folding_keeps_aggregates_and_unknown_names() {
    let is_folded = |item: &str| {
        let sql = translated(&format!("SELECT (SELECT {item} FROM pg_enum)")).sql;
        sql.starts_with("SELECT CAST(NULL AS ")
    };
    assert!(is_folded("enumlabel"));
    assert!(!is_folded("max(enumlabel)"));
    assert!(!is_folded("count(*)::text"));
    assert!(!is_folded("missing::text"));
}

#[test]
fn set_config_is_reported_only_if_it_runs_once() {
    let settings = translated("SELECT set_config('jit', ('off'), true)").settings;
    assert_eq!(settings, [("jit".to_owned(), "off".to_owned(), true)]);
    assert!(translated("SELECT set_config('jit', $1, false)").settings.is_empty());

    let conditional = "SELECT set_config('jit', 'off', true) WHERE false";
    assert!(translate(conditional, &Session::default()).is_err());
}

#[test]
fn unknown_objects_are_errors() {
    for statement in
        ["SELECT * FROM pg_catalog.pg_x", "SELECT 'x'::regclass", "SELECT current_setting('x')"]
    {
        assert!(translate(statement, &Session::default()).is_err(), "{statement}");
    }
}

#[test]
fn object_ids_are_stable_and_distinct() {
    assert_eq!(Session::with_tables(&["orders"]).oid("orders"), 2139900748);
    assert_eq!(Session::with_tables(&["a", "orders", "z"]).oid("orders"), 2139900748);

    let [a, b] = ["t343229", "t521234"];
    let slot = |name: &str| fnv::hash(&[name.as_bytes()]) % ((1 << 31) - 16384);
    assert_eq!(slot(a), slot(b));
    let (forward, backward) = (Session::with_tables(&[a, b]), Session::with_tables(&[b, a]));
    assert_ne!(forward.oid(a), forward.oid(b));
    assert_eq!(forward.oid(a), backward.oid(a));
}

/// `Relation::definition` asserts that the rows have the declared columns.
#[test]
fn all_relations_can_be_read_with_one_listing() {
    let session = Session::with_tables(&["a", "b", "c"]);
    let names: Vec<_> = RELATIONS.iter().map(|relation| relation.name).collect();
    let translation = translate(&format!("SELECT * FROM {}", names.join(", ")), &session);
    let width: usize = RELATIONS.iter().map(|relation| relation.columns().count()).sum();
    assert_eq!(translation.unwrap().unwrap().columns.len(), width);
    assert_eq!(session.listings.get(), 1);
}

#[test]
fn nesting_is_bounded() {
    let chain = format!("SELECT version(), 1{}", " IS NULL".repeat(1400));
    let thread = std::thread::Builder::new().stack_size(64 << 20);
    let refused = thread.spawn(move || translate(&chain, &Session::default()).unwrap().is_none());
    assert!(refused.unwrap().join().unwrap());

    let nested = format!("SELECT {}'a'{}", "quote_ident(".repeat(20), ")".repeat(20));
    assert!(translate(&nested, &Session::default()).is_err());
}
