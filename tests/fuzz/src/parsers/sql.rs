//! SQL scripts: parsed, bound and planned, as continuous and as one-off queries. The same text is
//! also read as a stored statement and as the definition of a view, which may be classic.

use wellhead::streams::Plan;
use wellhead::streams::sql::Catalog;
use wellhead_sql::parse::{Grammar, parse_stored};
use wellhead_sql::syntax::{Statement, option};
use wellhead_sql::{Mode, bind, parse_definition};

const DECLARATIONS: &str = "
    CREATE STREAM o (id int KEY, c int, s string, x float, p decimal(9,2), at timestamp, d date,
                     j json, l list<int>, r struct<a int>) WITH (timestamp = 'at');
    CREATE TABLE t (id int PRIMARY KEY, c int, s string, x float)";

/// Other options may name a schema file or a registry.
const OFFLINE_OPTIONS: [&str; 5] = ["topic", "format", "key_format", "timestamp", "partitions"];

pub fn sql(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let without_emit = text.replace("EMIT CHANGES", "");
    let mut catalog = Catalog::new();
    for declaration in parse_script(DECLARATIONS, Grammar::Application) {
        catalog.execute(&mut Plan::default(), &declaration).unwrap();
    }
    assert_eq!(catalog.entries().count(), 2);

    let mut script = parse_script(&text, Grammar::Application);
    script.extend(parse_script(&without_emit, Grammar::Cluster));
    execute(catalog.clone(), &script);

    // A stored statement is only parsed, but each reader of a view plans its text.
    let _ = parse_stored(&text);
    if parse_definition(&without_emit).is_ok() {
        catalog.add_view("stored", &without_emit).unwrap();
        for grammar in [Grammar::Application, Grammar::Cluster] {
            execute(catalog.clone(), &parse_script("SELECT * FROM stored", grammar));
        }
    }
}

/// An accepted statement leaves a valid plan that can be stored. A refused one changes nothing.
fn execute(mut catalog: Catalog, script: &[Statement]) {
    let mut plan = Plan::default();
    for statement in script.iter().filter(|statement| is_offline(statement)) {
        if let Statement::OneOff { query, .. } = statement
            && let Ok(bound) = bind(query, &catalog, Mode::OneOff)
        {
            assert!(!bound.to_string().is_empty());
        }
        let before = (plan.nodes.len(), catalog.entries().count());
        if catalog.execute(&mut plan, statement).is_err() {
            assert_eq!((plan.nodes.len(), catalog.entries().count()), before);
        } else if plan.nodes.len() > before.0 {
            Plan::from_json(&plan.to_json()).unwrap().check().unwrap();
        }
    }
}

/// A script with a syntax error has no statements.
fn parse_script(text: &str, grammar: Grammar) -> Vec<Statement> {
    let script = wellhead_sql::parse::parse_script(text, grammar).unwrap_or_default();
    script.into_iter().map(|parsed| parsed.statement).collect()
}

fn is_offline(statement: &Statement) -> bool {
    match statement {
        Statement::Replace(inner) => is_offline(inner),
        Statement::Create { with, .. } | Statement::CreateAs { with, .. } => with
            .iter()
            .all(|(name, _)| OFFLINE_OPTIONS.iter().chain(&option::ALL).any(|o| o == name)),
        _ => true,
    }
}
