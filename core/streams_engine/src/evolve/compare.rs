//! Matches the stores of a plan with the recorded ones.

use super::layout::{
    AggregateLayout, ENCODING, StoreKind, StoreLayout, all_stores, column_list, logged_stores,
};
use super::lineage::{Column, logical_inputs, widens};
use super::migrate::Migration;
use crate::plan::{Checked, Window};
use std::collections::BTreeSet;

/// What a store of the current plan needs before the application runs.
#[derive(Clone, Debug, PartialEq)]
pub enum StoreChange {
    /// The recorded store of the same name has the same bytes.
    Unchanged,
    /// Its entries are converted from those of a recorded store.
    Migrate(Migration),
    /// It can only be computed from the source topics. The text is a clause that says why.
    Rebuild(String),
}

/// Which recorded stores may continue. The default is that of programs.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct MatchRules {
    /// Other filters or functions before a store make it another store.
    pub is_exact: bool,
    /// An aggregate of a stream may gain columns, which start empty, if it keeps any.
    pub adds_aggregates: bool,
}

impl MatchRules {
    pub fn exact(self, is_exact: bool) -> MatchRules {
        MatchRules { is_exact, ..self }
    }

    pub fn adding_aggregates(self, adds_aggregates: bool) -> MatchRules {
        MatchRules { adds_aggregates, ..self }
    }
}

/// Returns the name and change of each store, in the order of [`super::describe`]. A recorded store
/// continues in at most one of them; one that continues in none was removed from the topology.
pub fn compare(recorded: &[StoreLayout], plan: &Checked) -> Vec<(String, StoreChange)> {
    compare_with(recorded, plan, MatchRules::default())
}

pub fn compare_with(
    recorded: &[StoreLayout],
    plan: &Checked,
    rules: MatchRules,
) -> Vec<(String, StoreChange)> {
    match_stores(recorded, &logged_stores(plan), plan, rules)
}

/// The same for two plans, including source tables: a test driver cannot read those again.
pub fn compare_plans(old: &Checked, new: &Checked) -> Vec<(String, StoreChange)> {
    let recorded: Vec<_> = all_stores(old).into_iter().map(|(_, layout)| layout).collect();
    match_stores(&recorded, &all_stores(new), new, MatchRules::default())
}

pub(super) fn match_stores(
    recorded: &[StoreLayout],
    stores: &[(usize, StoreLayout)],
    plan: &Checked,
    rules: MatchRules,
) -> Vec<(String, StoreChange)> {
    let mut unclaimed: Vec<&StoreLayout> = recorded.iter().collect();
    let mut matched: Vec<Option<Migration>> = vec![None; stores.len()];
    let mut claim = |find: &dyn Fn(&StoreLayout, &StoreLayout) -> Option<Migration>| {
        for ((_, new), found) in stores.iter().zip(&mut matched).filter(|(_, m)| m.is_none()) {
            *found = unclaimed.iter().find_map(|old| find(old, new));
            unclaimed.retain(|old| found.as_ref().is_none_or(|m| m.from() != old.name));
        }
    };

    // Steps count before names: branches that differ only in a filter are numbered by position,
    // so their names shift when one is added or removed. If both differ, it is another query.
    let likenesses = [(true, true), (false, true), (true, false)];
    let likenesses = &likenesses[..likenesses.len() - usize::from(rules.is_exact)];
    let likeness =
        |old: &StoreLayout, new: &StoreLayout| (old.name == new.name, old.steps == new.steps);
    if rules.is_exact || rules.adds_aggregates {
        // A new statement must not take the store of an unchanged one.
        for wanted in &likenesses[..2] {
            claim(&|old, new| {
                let migration = plan_migration(old, new, false).ok();
                migration.filter(|m| likeness(old, new) == *wanted && m.keeps_bytes())
            });
        }
    }
    for adds in [false, true].into_iter().filter(|adds| !adds || rules.adds_aggregates) {
        for wanted in likenesses {
            claim(&|old, new| {
                (likeness(old, new) == *wanted).then(|| plan_migration(old, new, adds).ok())?
            });
        }
    }

    let rebuilt: Vec<_> =
        stores.iter().zip(&matched).filter(|(_, m)| m.is_none()).map(|(s, _)| s).collect();
    let change = |((at, new), migration): (&(usize, StoreLayout), Option<Migration>)| {
        let upstream = upstream(plan, *at);
        let change = match (migration, rebuilt.iter().find(|(n, _)| upstream.contains(n))) {
            (None, _) => StoreChange::Rebuild(reason(&unclaimed, new)),
            (_, Some((_, input))) => StoreChange::Rebuild(format!(
                "it reads from store {}, which is rebuilt",
                input.name
            )),
            (Some(m), None) if m.from() == new.name && m.keeps_bytes() => StoreChange::Unchanged,
            (Some(m), None) => StoreChange::Migrate(m),
        };
        (new.name.clone(), change)
    };
    stores.iter().zip(matched).map(change).collect()
}

/// The nodes whose results reach this one. A source table only mirrors its topic, and is left out.
fn upstream(plan: &Checked, at: usize) -> BTreeSet<usize> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![at]);
    while let Some(at) = pending.pop() {
        let inputs = plan.nodes[at].inputs.iter().map(|edge| edge.node);
        pending.extend(inputs.chain(logical_inputs(plan, at)).filter(|n| found.insert(*n)));
    }
    found.retain(|n| !plan.plan.nodes[plan.nodes[*n].origin].inputs.is_empty());
    found
}

/// Explains a store without a match by its difference from the most similar recorded one.
fn reason(unclaimed: &[&StoreLayout], new: &StoreLayout) -> String {
    let related = |old: &&&StoreLayout| {
        old.name == new.name
            || std::mem::discriminant(&old.kind) == std::mem::discriminant(&new.kind)
    };
    let similarity = |old: &&&StoreLayout| {
        (old.name == new.name, old.input == new.input, old.key == new.key, old.kind == new.kind)
    };
    match unclaimed.iter().filter(related).max_by_key(similarity) {
        None => "it is new".to_owned(),
        Some(old) => plan_migration(old, new, false).err().unwrap_or_else(|| {
            format!("its filters or functions differ from those of store {}", old.name)
        }),
    }
}

fn plan_migration(
    old: &StoreLayout,
    new: &StoreLayout,
    adds_aggregates: bool,
) -> Result<Migration, String> {
    if old.encoding > ENCODING {
        return Err(format!("a later release wrote it, with encoding version {}", old.encoding));
    }
    if old.kind != new.kind {
        return Err(format!("it changed from {} to {}", old.kind, new.kind));
    }
    if old.input != new.input {
        return Err(format!("its input changed from {} to {}", old.input, new.input));
    }
    same_key(&old.key, &new.key)?;
    same_key(&old.right_key, &new.right_key)?;
    if old.placement != new.placement {
        return Err("the edit moves its keys to other partitions".to_owned());
    }
    if old.time != new.time {
        return Err("its event time comes from another column".to_owned());
    }
    if old.fixed != new.fixed {
        return Err("its window functions, its TTL or the columns of an input table changed".into());
    }
    let columns = |old: &[Column], new: &[Column]| -> Result<Vec<usize>, String> {
        new.iter().map(|column| find_column(old, column)).collect()
    };
    // A retraction would not find its row in an empty state, and a sliding window stores rows.
    let may_add = adds_aggregates
        && matches!(new.kind, StoreKind::Aggregate { window } if !matches!(window, Some(Window::Sliding { .. })))
        && new.aggregates.iter().any(|aggregate| find_aggregate(old, aggregate, &[]).is_ok());
    let mut aggregates = Vec::new();
    for aggregate in &new.aggregates {
        let found = find_aggregate(old, aggregate, &aggregates);
        aggregates.push(if may_add { found.ok() } else { Some(found?) });
    }
    Ok(Migration {
        values: columns(&old.values, &new.values)?,
        right_values: columns(&old.right_values, &new.right_values)?,
        aggregates,
        old: Box::new(old.clone()),
        new: Box::new(new.clone()),
    })
}

/// Whether both stores compute one of their aggregates for the same groups.
pub(super) fn shares_aggregate(old: &StoreLayout, new: &StoreLayout) -> bool {
    old.kind == new.kind
        && same_key(&old.key, &new.key).is_ok()
        && new.aggregates.iter().any(|aggregate| find_aggregate(old, aggregate, &[]).is_ok())
}

/// Keys are never converted, because their bytes decide their partition.
fn same_key(old: &[Column], new: &[Column]) -> Result<(), String> {
    if old.iter().map(|c| (&c.origin, &c.ty)).eq(new.iter().map(|c| (&c.origin, &c.ty))) {
        return Ok(());
    }
    let (old, new) = (column_list(old), column_list(new));
    Err(if old == new {
        format!("its key {new} is computed differently")
    } else {
        format!("its key changed from {old} to {new}")
    })
}

fn find_column(old: &[Column], new: &Column) -> Result<usize, String> {
    let same = || (0..old.len()).filter(|i| old[*i].origin == new.origin);
    let usable = same().filter(|i| widens(&old[*i].ty, &new.ty));
    usable.min_by_key(|i| old[*i].name != new.name).ok_or_else(|| match same().next() {
        Some(i) => format!("column \"{}\" changed from {} to {}", new.name, old[i].ty, new.ty),
        None => missing("column", &new.name, old.iter().any(|c| c.name == new.name)),
    })
}

fn find_aggregate(
    store: &StoreLayout,
    new: &AggregateLayout,
    taken: &[Option<usize>],
) -> Result<usize, String> {
    let mut reason =
        missing("aggregate", &new.name, store.aggregates.iter().any(|a| a.name == new.name));
    for (i, old) in store.aggregates.iter().enumerate() {
        if taken.contains(&Some(i)) || old.origin != new.origin || old.sort_keys != new.sort_keys {
            continue;
        }
        let (Some(from), Some(to)) = (&old.argument, &new.argument) else { return Ok(i) };
        if widens(from, to) && old.format(store.kind).widens_to(to) {
            return Ok(i);
        }
        reason = format!("the argument of \"{}\" changed from {from} to {to}", new.name);
    }
    Err(reason)
}

fn missing(what: &str, name: &str, existed: bool) -> String {
    format!("{what} \"{name}\" is {}", if existed { "computed differently" } else { "new" })
}
