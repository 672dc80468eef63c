//! Predicate pushdown for one-off queries: tests a record's key and position before its value is
//! parsed. The conditions stay in the plan too.

use super::input::with_input_batch;
use crate::chunk::{Chunk, Origin};
use crate::expr::{Bound, Expr, call, col, lit};
use crate::format::{Decoder, InputCheck, SourceDecoder};
use crate::types::Schema;
use arrow_array::cast::AsArray;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_client::{RecordSet, TopicPartition};
use wellhead_expr::failures::FailureScope;
use wellhead_sql::plan::{conjunction, conjuncts, rewrite};
use wellhead_streams_engine::engine::{Engine, InputBatch};
use wellhead_streams_plan::{Checked, NodeKind, NodeOp, Plan, Source, SourceKind};

/// By topic.
#[derive(Default)]
pub(super) struct RecordFilters(HashMap<String, RecordFilter>);

struct RecordFilter {
    key: Arc<Schema>,
    decoder: Option<SourceDecoder>,
    condition: Bound,
}

/// The fields that are known before parsing, each with the source's column that it copies.
type EarlyFields = BTreeMap<String, Expr>;

impl RecordFilters {
    pub fn new(plan: &Plan) -> Result<RecordFilters> {
        let (plan, mut filters) = (plan.check()?, HashMap::new());
        for (at, source) in plan.sources() {
            let Some(condition) = source_condition(&plan, at, source) else {
                continue;
            };
            let key = Schema::new(source.key.clone(), source.key.len())?;
            // Together, the conditions may be nested too deeply.
            let Ok(condition) = Bound::new(&condition, &key) else { continue };
            let decoder = || SourceDecoder::key(source, &source.key, &InputCheck::default());
            let decoder = (!source.key.is_empty()).then(decoder).transpose()?;
            filters.insert(source.topic.clone(), RecordFilter { key, decoder, condition });
        }
        Ok(RecordFilters(filters))
    }

    /// Feeds the records that may pass. `tp` has the topic's name in the plan.
    pub fn feed(
        &mut self,
        engine: &mut Engine,
        tp: &TopicPartition,
        set: &RecordSet,
        now_ms: i64,
    ) -> Result<()> {
        with_input_batch(set, set.len(), |all| {
            self.apply(tp, all, &mut |kept| engine.feed(&tp.topic, tp.partition, kept, now_ms))
        })
    }

    /// Passes on the records that the query may need.
    fn apply(
        &mut self,
        tp: &TopicPartition,
        all: &InputBatch<'_>,
        feed: &mut dyn FnMut(&InputBatch<'_>) -> Result<()>,
    ) -> Result<()> {
        let filter = self.0.get_mut(&*tp.topic);
        let Some(rows) = filter.and_then(|filter| filter.matches(tp, all)) else {
            return feed(all);
        };
        let (keys, values): (Vec<_>, Vec<_>) =
            rows.iter().map(|i| (all.keys[*i], all.values[*i])).unzip();
        let (times, offsets): (Vec<_>, Vec<_>) =
            rows.iter().map(|i| (all.times[*i], all.offsets[*i])).unzip();
        let headers = all.headers.and_then(|headers| headers.take(rows.iter().copied().map(Some)));
        let kept = InputBatch {
            keys: &keys,
            values: &values,
            times: &times,
            offsets: &offsets,
            headers: headers.as_ref(),
        };
        if kept.is_empty() { Ok(()) } else { feed(&kept) }
    }
}

impl RecordFilter {
    /// None if a key or the condition fails, which the query then reports.
    fn matches(&mut self, tp: &TopicPartition, all: &InputBatch<'_>) -> Option<Vec<usize>> {
        let keys = match self.decoder.as_mut().map(|decoder| decoder.decode(all.keys)) {
            Some(keys) if keys.stop.is_some() || !keys.bad.is_empty() => return None,
            keys => keys.map_or_default(|keys| keys.columns),
        };
        let mut rows = Chunk::new(self.key.clone(), keys, all.times.to_vec());
        let (topic, offsets) = (tp.topic.clone(), all.offsets.to_vec().into());
        rows.origin = Some(Arc::new(Origin { topic, partition: tp.partition, offsets }));
        let failures = FailureScope::enter();
        let mask = self.condition.eval(&rows).ok().filter(|_| failures.take().is_empty())?;
        Some(
            mask.as_boolean()
                .iter()
                .enumerate()
                .filter_map(|(i, holds)| holds?.then_some(i))
                .collect(),
        )
    }
}

/// A condition on the key and position that every record of the result meets.
pub(super) fn source_condition(plan: &Checked, at: usize, source: &Source) -> Option<Expr> {
    condition_after(plan, at, early_fields(source))
}

/// A table's position is not among them: a later record replaces the row.
fn early_fields(source: &Source) -> EarlyFields {
    let time = source.time.is_none().then_some("_timestamp");
    let metadata = ["_topic", "_partition", "_offset"].into_iter().chain(time).filter(|name| {
        source.kind == SourceKind::Stream && source.fields.iter().all(|field| field.name != *name)
    });
    let names = source.key.iter().map(|field| field.name.as_str()).chain(metadata);
    names.map(|name| (name.to_owned(), col(name))).collect()
}

/// A condition without which the node or all of its readers discard a record.
fn condition_after(plan: &Checked, at: usize, mut early: EarlyFields) -> Option<Expr> {
    let of_source =
        |e: &Expr| if let Expr::Col(name) = e { early.get(name).cloned() } else { None };
    let mut parts = Vec::new();
    match &plan.nodes[at].kind {
        NodeKind::Plan(NodeOp::Source(_) | NodeOp::ToStream) | NodeKind::Materialize => {}
        NodeKind::Plan(NodeOp::ToTable) => {
            let key = plan.nodes[at].schema.key_fields();
            early.retain(|name, _| key.iter().any(|field| field.name == *name));
        }
        NodeKind::Plan(NodeOp::Filter { when }) => {
            parts.extend(conjuncts(when).into_iter().cloned());
            parts.retain(|part| part.columns().iter().all(|name| early.contains_key(*name)));
            parts.iter_mut().for_each(|part| rewrite(part, &mut |e| of_source(e)));
        }
        NodeKind::Plan(NodeOp::Select { columns, .. }) => {
            let copies: Vec<_> = columns
                .iter()
                .filter_map(|(name, e)| Some((name.clone(), of_source(e)?)))
                .collect();
            early.retain(|field, _| columns.iter().all(|(name, _)| name != field));
            early.extend(copies);
        }
        _ => return None,
    }
    let readers =
        (at..plan.nodes.len()).filter(|n| plan.nodes[*n].inputs.iter().any(|edge| edge.node == at));
    let each: Option<Vec<_>> = readers.map(|n| condition_after(plan, n, early.clone())).collect();
    let any = |each: Vec<Expr>| call("or", each.into_iter().chain([lit(false)]));
    parts.extend(each.filter(|each| !each.is_empty()).map(any));
    conjunction(parts)
}
