//! Keeps the key of a table whose query has subqueries. Their joins would replace it by a row id.

use crate::plan::{Body, BoundQuery, ColumnId, Distinct, Query, Source};

/// The same result with DISTINCT ON its key. None unless the query selects a key.
pub fn with_result_key(bound: &BoundQuery) -> Option<BoundQuery> {
    let key = selected_key(&bound.query).filter(|key| !key.is_empty())?;
    let mut keyed = bound.clone();
    super::blocks::block(&mut keyed.query).distinct = Distinct::On(key);
    Some(keyed)
}

/// The output columns that hold the groups, or the key of the only input.
fn selected_key(query: &Query) -> Option<Vec<ColumnId>> {
    let Body::Select(select) = &query.body else { return None };
    if select.distinct != Distinct::No || !select.unnests.is_empty() {
        return None;
    }
    let item = select.from.as_ref()?;
    let key = match (&select.group_by, &item.source) {
        (Some(groups), _) if groups.sets.is_none() && groups.window.is_none() => {
            groups.keys.iter().map(|key| key.id).collect()
        }
        (Some(_), _) => return None,
        _ if !select.joins.is_empty() || item.window.is_some() => return None,
        (_, Source::Scan(scan)) if scan.is_table => item.columns[..scan.key_len].to_vec(),
        (_, Source::Query(input) | Source::Definition { query: input, .. }) => {
            let column = |id| Some(item.columns[input.output.iter().position(|own| *own == id)?]);
            selected_key(input)?.into_iter().map(column).collect::<Option<_>>()?
        }
        _ => return None,
    };
    let visible = || select.items.iter().filter(|item| query.output.contains(&item.id));
    key.iter().map(|id| Some(visible().find(|item| item.expr == id.expr())?.id)).collect()
}
