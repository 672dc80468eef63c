//! Column pruning for source tables: their stores and changelogs keep only the columns that a plan
//! reads. Records are still decoded whole, so a bad value in an unread column has the same effect.
//!
//! Other columns mean another changelog, which is filled from the source topic, and retention may
//! have deleted rows there. Two rules keep an edit from losing those rows unnoticed:
//!
//! - A table is pruned only if all its rows go into other stores. An edit that reads a further
//!   column then rebuilds one of those, and a rebuild checks its sources' history.
//! - The caller records the columns, and an edit never removes one.
//!
//! An interactive query may ask for any column, so only stored queries are pruned.

use crate::expr::Expr;
use crate::plan::{Checked, CheckedNode, Kind, NodeKind, NodeOp};
use crate::types::Schema;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;

/// By topic, the value columns that a source table stores. Any other table stores all.
pub type TableColumns = BTreeMap<String, BTreeSet<String>>;

/// The columns for a plan. `earlier` has those of the plan that it replaces, if there is one.
pub fn choose(plan: &Checked, earlier: Option<&TableColumns>) -> TableColumns {
    let mut all = TableColumns::new();
    for table in (0..plan.nodes.len()).filter_map(|at| PrunableTable::new(plan, at)) {
        let kept = earlier.map_or(Some(BTreeSet::new()), |all| all.get(table.topic).cloned());
        if let Some(mut columns) = kept {
            columns.extend(table.columns.into_iter().map(str::to_owned));
            all.insert(table.topic.to_owned(), columns);
        }
    }
    all
}

/// Narrows the schemas of the source tables, and of the filters before their projections.
pub fn prune(plan: &mut Checked, stored: &TableColumns) -> Result<()> {
    for at in 0..plan.nodes.len() {
        let Some(table) = PrunableTable::new(plan, at) else { continue };
        let Some(columns) = stored.get(table.topic) else { continue };

        let whole = &plan.nodes[at].schema;
        let values = whole.value_fields().iter();
        let values =
            values.filter(|f| columns.contains(&f.name) || table.columns.contains(&*f.name));
        let fields = whole.key_fields().iter().chain(values).cloned().collect();
        let schema = Schema::new(fields, whole.key_len())?;
        table.nodes.into_iter().for_each(|at| plan.nodes[at].schema = schema.clone());
    }
    Ok(())
}

struct PrunableTable<'a> {
    topic: &'a str,
    /// The node that materializes it, and the filters that have its schema.
    nodes: BTreeSet<usize>,
    /// Those that the plan reads.
    columns: BTreeSet<&'a str>,
}

impl<'a> PrunableTable<'a> {
    /// None if the node is no source table, or if its whole rows reach more than filters.
    fn new(plan: &'a Checked, at: usize) -> Option<PrunableTable<'a>> {
        let topic = plan.nodes[at].store.as_ref()?.source.as_deref()?;
        if plan.nodes[at].shape != Kind::Table || reaches_sink_directly(plan, at) {
            return None;
        }

        let mut table = PrunableTable { topic, nodes: [at].into(), columns: BTreeSet::new() };
        for (at, node) in plan.nodes.iter().enumerate() {
            match &node.kind {
                _ if !reads_any(node, &table.nodes) => {}
                NodeKind::Plan(NodeOp::Filter { when }) => {
                    table.nodes.insert(at);
                    table.columns.extend(when.columns());
                }
                NodeKind::Plan(NodeOp::Select { columns, keep: false }) => {
                    table.columns.extend(columns.iter().flat_map(|(_, e)| Expr::columns(e)));
                }
                _ => return None,
            }
        }
        Some(table)
    }
}

/// Whether a table's rows reach a sink or a lookup without passing a store.
fn reaches_sink_directly(plan: &Checked, table: usize) -> bool {
    let mut reached = BTreeSet::from([table]);
    for (at, node) in plan.nodes.iter().enumerate() {
        if node.store.is_none() && reads_any(node, &reached) {
            match &node.kind {
                NodeKind::Move { .. }
                | NodeKind::Plan(
                    NodeOp::Filter { .. }
                    | NodeOp::Select { .. }
                    | NodeOp::SelectKey { .. }
                    | NodeOp::Join(_),
                ) if node.shape == Kind::Table => reached.insert(at),
                _ => return true,
            };
        }
    }
    false
}

fn reads_any(node: &CheckedNode, nodes: &BTreeSet<usize>) -> bool {
    node.inputs.iter().any(|edge| nodes.contains(&edge.node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::Builder;
    use crate::driver::TestDriver;
    use crate::engine::EngineOptions;
    use crate::ops::Functions;
    use wellhead_base::env::Rng;

    fn plan(query: &str) -> crate::plan::Plan {
        let source = "CREATE TABLE t (k string KEY, g int, v int, w int, note string)";
        let builder = Builder::new();
        builder.sql(&format!("{source}; CREATE MATERIALIZED VIEW out AS SELECT {query}")).unwrap();
        builder.plan().unwrap()
    }

    fn columns(query: &str, earlier: Option<&TableColumns>) -> TableColumns {
        choose(&plan(query).check().unwrap(), earlier)
    }

    /// The stored value columns, and the output and dropped records of seeded changes.
    fn run(query: &str, stored: &TableColumns) -> (Vec<String>, String) {
        let mut plan = plan(query).check().unwrap();
        prune(&mut plan, stored).unwrap();
        let table = plan.nodes.iter().find(|node| node.kind == NodeKind::Materialize).unwrap();
        let columns = table.schema.value_fields().iter().map(|f| f.name.clone()).collect();
        let (functions, options) = (Functions::default(), EngineOptions::new("test"));
        let mut driver = TestDriver::of(plan, functions, &BTreeMap::new(), options).unwrap();

        let mut rng = Rng::seeded(1);
        for time in 0..200 {
            let [key, g, v, w] = [8, 3, 10, 10].map(|n| rng.below(n));
            // An array is a bad value for `note`, which no query reads.
            let note = if w == 0 { "[]" } else { "\"x\"" };
            let row = format!(r#"{{"g":{g},"v":{v},"w":{w},"note":{note}}}"#);
            let value = (v > 0).then_some(row.as_bytes());
            driver.pipe("t", Some(key.to_string().as_bytes()), value, time).unwrap();
        }
        assert!(driver.counters().dead > 0);
        (columns, format!("{:?} {:?}", driver.read_all("out"), driver.dropped_records()))
    }

    #[test]
    fn a_source_table_stores_only_the_read_columns_and_gives_the_same_output() {
        for (query, stored) in [
            ("g, sum(v) AS n FROM t GROUP BY g", &["g", "v"][..]),
            ("sum(v + 1) AS n FROM t WHERE w > 3", &["v", "w"]),
            ("count(*) AS n FROM t", &[]),
            ("k, v FROM t WHERE w > 3", &["g", "v", "w", "note"]),
        ] {
            let (all, expected) = run(query, &TableColumns::new());
            let (columns, outcome) = run(query, &columns(query, None));
            assert_eq!((all.len(), outcome), (4, expected), "{query}");
            assert_eq!(columns, stored, "{query}");
        }
    }

    #[test]
    fn an_edit_never_removes_a_column() {
        let first = columns("sum(v) AS n, sum(w) AS m FROM t", None);
        assert_eq!(columns("sum(v) AS n FROM t", Some(&first)), first);
        let more = columns("sum(g) AS n FROM t", Some(&first));
        assert!(more["t"].iter().eq(["g", "v", "w"]));

        let whole = columns("k, v FROM t", Some(&first));
        assert_eq!(columns("sum(v) AS n FROM t", Some(&whole)), TableColumns::new());
    }
}
