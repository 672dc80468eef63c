//! Column pruning: removes the select items, aggregates and window functions that nothing reads.

use super::blocks::inputs_mut;
use super::references::read_by;
use crate::plan::{Body, Distinct, Query, Source};

pub(super) fn columns(query: &mut Query) {
    if let Body::Select(select) = &mut query.body {
        let read = read_by(select.expressions_mut());
        select.windows.retain(|call| read.contains(&call.id));
        let read = read_by(select.expressions_mut());
        if let Some(group_by) = &mut select.group_by {
            group_by.aggregates.retain(|aggregate| read.contains(&aggregate.id));
        }
        let read = read_by(select.expressions_mut());
        for item in inputs_mut(select).filter(|item| item.window.is_none()) {
            if let Source::Query(query) | Source::Definition { query, .. } = &mut item.source
                && let Body::Select(inner) = &mut query.body
                && inner.distinct == Distinct::No
            {
                let mut columns = item.columns.iter();
                query.output.retain(|_| columns.next().is_some_and(|id| read.contains(id)));
                item.columns.retain(|id| read.contains(id));
                inner.items.retain(|item| query.output.contains(&item.id));
            }
        }
    }
    query.children_mut().into_iter().for_each(columns);
}
