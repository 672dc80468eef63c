//! Computes the hopping, session and sliding windows of a bounded input. For an external engine it
//! also rewrites the query, so that each row is repeated once per window before grouping.

use crate::nodes::{args, called, text_of};
use crate::tree::WINDOW;
use crate::walk::{AstVisitor, ExprVisitor, walk, walk_expr, walk_items};
use sqlparser::ast::{
    Expr, GroupByExpr, Ident, OrderByKind, Query, Select, SelectItem, SetExpr, Statement,
    TableAlias, TableFactor, TableWithJoins, Value,
};
use sqlparser::dialect::GenericDialect;
use sqlparser::parser::Parser;
use std::ops::ControlFlow;
use wellhead_base::{Error, Result};

/// The kind of a window, with its lengths in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WindowKind {
    Hop { size: i64, advance: i64 },
    Session { gap: i64 },
    Slide { size: i64 },
}

impl WindowKind {
    /// The window starts of each row. `times` must be of one group and ascending, except for
    /// hopping windows.
    pub fn starts(self, times: &[i64]) -> Vec<Vec<i64>> {
        match self {
            WindowKind::Hop { size, advance } => {
                times.iter().map(|t| hops(*t, size, advance).collect()).collect()
            }
            WindowKind::Session { gap } => {
                sessions(times, gap).into_iter().map(|s| vec![s]).collect()
            }
            WindowKind::Slide { size } => {
                let starts = slides(times, size);
                times.iter().map(|t| within(&starts, *t, size).to_vec()).collect()
            }
        }
    }
}

/// The starts of the hopping windows that contain `t`. None is negative unless `t` is.
pub fn hops(t: i64, size: i64, advance: i64) -> impl Iterator<Item = i64> {
    let first = ((t - size).div_euclid(advance) + 1) * advance;
    let first = if t >= 0 { first.max(0) } else { first };
    (0..).map(move |n| first + n * advance).take_while(move |s| *s <= t)
}

/// Of each row the first time of its session: the rows are at most a gap apart.
pub fn sessions(times: &[i64], gap: i64) -> Vec<i64> {
    let mut start = 0;
    let mut last = None;
    let one = |t: &i64| {
        if last.is_none_or(|l: i64| t.saturating_sub(l) > gap) {
            start = *t;
        }
        last = Some(*t);
        start
    };
    times.iter().map(one).collect()
}

/// The starts of a group's sliding windows: one that ends with each row, none of which begins
/// before the epoch, and, where rows come within the size behind it, the one right behind the row.
pub fn slides(times: &[i64], size: i64) -> Vec<i64> {
    let mut starts = Vec::new();
    for (i, t) in times.iter().enumerate() {
        let begin = t.saturating_sub(size);
        starts.push(if *t >= 0 { begin.max(0) } else { begin });
        let next = times[i..].partition_point(|x| x <= t) + i;
        if times.get(next).is_some_and(|n| *n <= t.saturating_add(1).saturating_add(size)) {
            starts.push(t + 1);
        }
    }
    starts.sort_unstable();
    starts.dedup();
    starts
}
/// Those of the sliding windows that a time is in.
pub fn within(starts: &[i64], t: i64, size: i64) -> &[i64] {
    &starts[starts.partition_point(|s| *s < t.saturating_sub(size))
        ..starts.partition_point(|s| *s <= t)]
}

/// The column with a row's window.
pub const START: &str = "wellhead_start";

/// Inserts window assignment below the query's grouping. Returns the named functions that the query
/// then calls, which map a group's ordered times to lists of window starts.
pub fn assign_windows(tree: &mut Statement) -> Result<Vec<(String, WindowKind)>> {
    let mut below = WindowAssigner(Vec::new());
    match walk(tree, &mut below) {
        ControlFlow::Break(e) => Err(e),
        ControlFlow::Continue(()) => Ok(below.0),
    }
}

struct WindowAssigner(Vec<(String, WindowKind)>);
impl AstVisitor for WindowAssigner {
    fn post_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        let SetExpr::Select(s) = &mut *q.body else { return ControlFlow::Continue(()) };
        let Some(start) = start(s) else { return ControlFlow::Continue(()) };
        if let Err(e) = self.place(s, &start) {
            return ControlFlow::Break(e);
        }
        let mut column = ExprVisitor(|e: &mut Expr| {
            if *e == start {
                *e = Expr::Identifier(Ident::with_quote('"', START));
            }
        });
        let _ = walk_items(&mut s.projection, &mut column);
        let mut others: Vec<&mut Expr> = s.having.iter_mut().chain(&mut s.qualify).collect();
        if let GroupByExpr::Expressions(groups, _) = &mut s.group_by {
            others.extend(groups);
        }
        if let Some(OrderByKind::Expressions(list)) = q.order_by.as_mut().map(|o| &mut o.kind) {
            others.extend(list.iter_mut().map(|o| &mut o.expr));
        }
        for e in others {
            let _ = walk_expr(e, &mut column);
        }
        ControlFlow::Continue(())
    }
}

/// The call that stands for a window's start, in GROUP BY.
fn start(s: &Select) -> Option<Expr> {
    let GroupByExpr::Expressions(groups, _) = &s.group_by else { return None };
    groups
        .iter()
        .find(|g| matches!(g, Expr::Function(f) if called(f).is_some_and(|n| n == WINDOW)))
        .cloned()
}

impl WindowAssigner {
    /// Rewrites the input of a SELECT to include each row's windows.
    fn place(&mut self, s: &mut Select, start: &Expr) -> Result<()> {
        let Expr::Function(f) = start else { return Ok(()) };
        let given = args(f);
        let (kind, time) =
            (given.first().and_then(|e| text_of(e)).unwrap_or_default(), given[1].clone());
        let ms = |i: usize| match given.get(i) {
            Some(Expr::Value(v)) => {
                if let Value::Number(n, _) = &v.value {
                    n.parse::<i64>().ok()
                } else {
                    None
                }
            }
            _ => None,
        };
        let wrong = || Error::invalid_arg("a window's size must be a constant");
        let size = ms(2).ok_or_else(wrong)?;
        let pane = match kind.as_str() {
            "HOP" => hop(size, ms(3).ok_or_else(wrong)?)?,
            "SESSION" => WindowKind::Session { gap: size },
            _ => WindowKind::Slide { size },
        };
        let [TableWithJoins { relation, joins }] = s.from.as_slice() else {
            return Err(one_table(&kind));
        };
        let (TableFactor::Table { .. } | TableFactor::Derived { .. }, []) =
            (relation, joins.as_slice())
        else {
            return Err(one_table(&kind));
        };
        let name = match relation {
            TableFactor::Table { alias: None, name, .. } => {
                name.0.last().and_then(|p| p.as_ident()).cloned()
            }
            TableFactor::Table { alias, .. } | TableFactor::Derived { alias, .. } => {
                alias.as_ref().map(|a| a.name.clone())
            }
            _ => None,
        };
        let function = format!("wellhead_panes_{}", self.0.len());
        self.0.push((function.clone(), pane));
        let groups = match &s.group_by {
            GroupByExpr::Expressions(groups, _) => {
                groups.iter().filter(|g| *g != start).map(ToString::to_string).collect::<Vec<_>>()
            }
            GroupByExpr::All(_) => Vec::new(),
        };
        // Numbers in GROUP BY mean what is selected.
        let groups = groups.into_iter().map(|g| {
            match g.parse::<usize>().ok().and_then(|n| s.projection.get(n.checked_sub(1)?)) {
                Some(SelectItem::UnnamedExpr(e) | SelectItem::ExprWithAlias { expr: e, .. }) => {
                    e.to_string()
                }
                _ => g,
            }
        });
        let groups = groups.collect::<Vec<_>>().join(", ");
        let time = format!("arrow_cast({time}, 'Timestamp(Millisecond, None)')");
        let over = match pane {
            WindowKind::Hop { .. } => String::new(),
            _ if groups.is_empty() => format!(" OVER (ORDER BY {time})"),
            _ => format!(" OVER (PARTITION BY {groups} ORDER BY {time})"),
        };
        let and = s.selection.take().map(|e| format!(" AND ({e})")).unwrap_or_default();
        let inner = format!(
            "SELECT *, unnest({function}({time}){over}) AS \"{START}\" FROM {relation} WHERE \
             {time} IS NOT NULL{and}"
        );
        let subquery =
            Parser::new(&GenericDialect {}).try_with_sql(&inner).and_then(|mut p| p.parse_query());
        let subquery =
            subquery.map_err(|e| Error::invalid_arg(format!("{kind} cannot be planned: {e}")))?;
        let alias =
            name.map(|name| TableAlias { explicit: true, name, columns: Vec::new(), at: None });
        let relation = TableFactor::Derived { lateral: false, subquery, alias, sample: None };
        s.from = vec![TableWithJoins { relation, joins: Vec::new() }];
        Ok(())
    }
}

fn one_table(kind: &str) -> Error {
    Error::invalid_arg(format!(
        "{kind} in a one-off query must read one stream or table here: move the join into a \
         WITH query or a subquery"
    ))
}

/// Validates a hopping window like a continuous query does.
pub fn hop(size: i64, advance: i64) -> Result<WindowKind> {
    if advance < 1 || advance > size {
        return Err(Error::invalid_arg(format!(
            "a hopping window of {size} ms advances by 1 to {size} ms, not by {advance}"
        )));
    }
    let windows = size / advance;
    if windows > wellhead_streams::limits::WINDOWS_PER_ROW_MAX {
        let most = wellhead_streams::limits::WINDOWS_PER_ROW_MAX;
        return Err(Error::invalid_arg(format!(
            "each row would be in {windows} windows; the limit is {most}"
        )));
    }
    Ok(WindowKind::Hop { size, advance })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hopping_windows_begin_at_the_epoch() {
        assert_eq!(hops(12, 10, 5).collect::<Vec<_>>(), [5, 10]);
        assert_eq!(hops(3, 10, 5).collect::<Vec<_>>(), [0]);
        assert_eq!(hops(-1, 10, 5).collect::<Vec<_>>(), [-10, -5]);
    }

    #[test]
    fn sessions_merge_rows_within_the_gap() {
        assert_eq!(sessions(&[1, 3, 8, 14, 14, 20], 5), [1, 1, 1, 14, 14, 20]);
        assert_eq!(sessions(&[], 5), [0i64; 0]);
    }

    /// The example of KIP-450: rows at 8, 9.2 and 12.4 with windows of 10.
    #[test]
    fn a_row_makes_the_window_before_it_and_the_one_behind() {
        assert_eq!(slides(&[8_000, 9_200, 12_400], 10_000), [0, 2_400, 8_001, 9_201]);
        assert_eq!(slides(&[5, 5, 100], 10), [0, 90]);
    }

    #[test]
    fn external_engines_assign_windows_before_grouping() {
        let text = |sql: &str| {
            let mut tree = Parser::parse_sql(&GenericDialect {}, sql).expect("SQL").remove(0);
            assign_windows(&mut tree).map(|panes| (tree.to_string(), panes))
        };
        let start = "wellhead_window('SESSION', at, 5000)";
        let (sql, panes) = text(&format!(
            "SELECT k AS a, {start} AS s, count(*) FROM t WHERE x > 1 OR y GROUP BY 1, {start} \
             HAVING {start} > 0"
        ))
        .expect("one table");
        assert_eq!(panes, [("wellhead_panes_0".to_owned(), WindowKind::Session { gap: 5000 })]);
        assert_eq!(
            sql,
            "SELECT k AS a, \"wellhead_start\" AS s, count(*) FROM (SELECT *, \
             unnest(wellhead_panes_0(arrow_cast(at, 'Timestamp(Millisecond, None)')) OVER \
             (PARTITION BY k ORDER BY arrow_cast(at, 'Timestamp(Millisecond, None)'))) AS \
             \"wellhead_start\" FROM t WHERE arrow_cast(at, 'Timestamp(Millisecond, None)') IS NOT \
             NULL AND (x > 1 OR y)) AS t GROUP BY 1, \"wellhead_start\" HAVING \"wellhead_start\" \
             > 0"
        );
        assert!(
            text("SELECT count(*) FROM t JOIN u ON a = b GROUP BY wellhead_window('SLIDE', at, 5)")
                .is_err()
        );
        assert!(text("SELECT count(*) FROM t GROUP BY wellhead_window('HOP', at, 5, 9)").is_err());
    }
}
