//! SQL scripts: parsed, bound and planned, as continuous and as one-off queries.

use wellhead::streams::Plan;
use wellhead::streams::sql::Catalog;
use wellhead_sql::parse::Grammar;
use wellhead_sql::syntax::Statement;
use wellhead_sql::{Mode, bind};

const DECLARATIONS: &str = "
    CREATE STREAM o (id int KEY, c int, s string, x float, p decimal(9,2), at timestamp, d date,
                     j json, l list<int>, r struct<a int>) WITH (timestamp = 'at');
    CREATE TABLE t (id int PRIMARY KEY, c int, s string, x float)";

/// Other options may name a schema file or a registry.
const OFFLINE_OPTIONS: [&str; 5] = ["topic", "format", "key_format", "timestamp", "partitions"];

/// An accepted statement leaves a valid plan that can be stored. A refused one changes nothing.
pub fn sql(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let Ok(mut script) = parse_script(&text) else { return };
    script.extend(parse_script(&text.replace("EMIT CHANGES", "")).unwrap_or_default());
    let (mut catalog, mut plan) = (Catalog::new(), Plan::default());
    for declaration in parse_script(DECLARATIONS).unwrap() {
        catalog.execute(&mut plan, &declaration).unwrap();
    }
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

fn parse_script(text: &str) -> wellhead::Result<Vec<Statement>> {
    let script = wellhead_sql::parse::parse_script(text, Grammar::Cluster)?;
    Ok(script.into_iter().map(|parsed| parsed.statement).collect())
}

fn is_offline(statement: &Statement) -> bool {
    match statement {
        Statement::Replace(inner) => is_offline(inner),
        Statement::Create { with, .. } | Statement::CreateAs { with, .. } => {
            with.iter().all(|(name, _)| OFFLINE_OPTIONS.contains(&name.as_str()))
        }
        _ => true,
    }
}
