//! Predicts what a deployment does for each result of an edited plan, if `state.version` stays.

use super::{InputChanges, OutputChange, results, source_of};
use crate::evolve::compare::shares_aggregate;
use crate::evolve::layout::logged_stores;
use crate::evolve::seeds::{has_all_rows, has_computed_store};
use crate::evolve::{MatchRules, StoreChange, compare_with, cut_at, describe, seeds};
use crate::plan::{Checked, Kind, SourceKind};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;

#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct OutputEdit {
    /// None if the old plan lacks it.
    pub change: Option<OutputChange>,
    /// A store behind it is computed again, from these topics and from the rows of kept tables.
    pub rebuilds: bool,
    pub replayed_topics: BTreeSet<String>,
    /// An aggregate that it had before is computed again from those topics.
    pub resets_totals: bool,
    /// Only the rebuild of another result's store makes that necessary.
    pub is_collateral: bool,
    /// An aggregate behind it starts empty.
    pub adds_aggregates: bool,
    /// It changes, but neither the state nor the rebuild has its earlier rows.
    pub leaves_old_rows: bool,
}

/// By topic.
pub fn output_edits(
    old: &Checked,
    new: &Checked,
    rules: MatchRules,
) -> BTreeMap<String, OutputEdit> {
    let changes = compare_with(&describe(old), new, rules);
    let stores = |is_wanted: &dyn Fn(&StoreChange) -> bool| -> BTreeSet<usize> {
        let has_store = |at: &usize| {
            let name = new.nodes[*at].store.as_ref().map(|store| &store.name);
            changes.iter().any(|(store, change)| Some(store) == name && is_wanted(change))
        };
        (0..new.nodes.len()).filter(has_store).collect_btree()
    };
    let changed = stores(&|change| matches!(change, StoreChange::Rebuild(_)));
    let extended =
        stores(&|change| matches!(change, StoreChange::Migrate(m) if m.adds_aggregates()));

    let mut cut = cut_at(new, &seeds(new, &changed));
    let mut rebuilt = changed.clone();
    if changed.iter().any(|store| needs_all_stores(old, &cut, *store, &changed)) {
        (rebuilt, cut) = (stores(&|_| true), new.clone());
    }

    let (old_stores, mut replayed_stores) = (logged_stores(old), logged_stores(new));
    replayed_stores.retain(|(at, _)| {
        let above = cut.ancestors([*at]);
        rebuilt.contains(at) && new.sources().any(|(source, _)| above.contains(&source))
    });
    let resets_totals = |topic: &str, above: &BTreeSet<usize>| {
        let before = old.ancestors(results(old).filter(|(_, t)| *t == topic).map(|(at, _)| at));
        replayed_stores.iter().filter(|(at, _)| above.contains(at)).any(|(_, is)| {
            old_stores.iter().any(|(at, was)| before.contains(at) && shares_aggregate(was, is))
        })
    };

    let mut outputs = OutputChange::of_topics(old, new, &InputChanges::new());
    let edit = |(sink, topic): (usize, &str)| {
        let (above, change) = (new.ancestors([sink]), outputs.remove(topic));
        let replayed = cut.ancestors(above.intersection(&rebuilt).copied());
        let sources = new.sources().filter(|(at, _)| replayed.contains(at));
        let rebuilds = !replayed.is_empty();
        let is_rewritten = new.nodes[sink].shape == Kind::Table
            && (rebuilds || has_all_rows(new, new.sink_input(sink)));
        let edit = OutputEdit {
            rebuilds,
            replayed_topics: sources.map(|(_, source)| source.topic.clone()).collect_btree(),
            resets_totals: resets_totals(topic, &above),
            is_collateral: rebuilds && above.is_disjoint(&changed),
            adds_aggregates: !above.is_disjoint(&extended),
            leaves_old_rows: !is_rewritten && change.as_ref().is_none_or(|c| !c.is_empty()),
            change,
        };
        (topic.to_owned(), edit)
    };
    results(new).map(edit).collect_btree()
}

/// Whether a rebuilt store could disagree with kept ones. See `TargetState::include_related`.
fn needs_all_stores(old: &Checked, cut: &Checked, store: usize, rebuilt: &BTreeSet<usize>) -> bool {
    let above = cut.ancestors([store]);
    let is_kept = |at: &usize| {
        !rebuilt.contains(at) && has_computed_store(cut, *at) && !cut.nodes[*at].inputs.is_empty()
    };
    let retracts = cut.nodes[cut.nodes[store].inputs[0].node].shape == Kind::Table;

    let sources =
        cut.sources().filter(|(at, s)| above.contains(at) && s.kind != SourceKind::Global);
    let (known, added): (Vec<_>, Vec<_>) =
        sources.partition(|(_, source)| source_of(old, &source.topic).is_some());
    retracts && above.iter().any(is_kept) || !known.is_empty() && !added.is_empty()
}
