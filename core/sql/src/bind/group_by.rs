//! Binds GROUP BY, and makes the later clauses read its results.

use super::naming::{first_argument, function_name};
use super::scope::{Binding, Block, Clause, ROW_METADATA, WINDOW_BOUNDS};
use super::{Binder, Mode, clauses};
use crate::plan::{
    ColumnId, FromItem, GroupKey, GroupWindow, Join, JoinKind, Select, Source, SubqueryKind,
    WindowTableKind, rewrite,
};
use crate::syntax::{self, Part, error, integer};
use crate::typing::{Typed, postgres};
use crate::{Position, SqlType};
use sqlparser::ast;
use std::collections::HashSet;
use std::ops::ControlFlow;
use wellhead_base::error::Cause;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, lit};
use wellhead_expr::sql::names;

/// As in PostgreSQL.
const GROUPING_SETS_MAX: usize = 4_096;

/// Sets of indexes into the keys.
type Sets = Vec<Vec<usize>>;

/// An element of GROUP BY.
#[derive(Clone, Copy)]
struct Element {
    index: usize,
    position: Position,
    /// An integer is a constant, and not a position in the select list.
    constants: bool,
}

impl Binder<'_> {
    /// Binds the window, and returns the other groups. None is GROUP BY ALL.
    pub fn group_window<'e>(
        &mut self,
        group_by: &'e ast::GroupByExpr,
    ) -> Result<Option<Vec<&'e ast::Expr>>> {
        let ast::GroupByExpr::Expressions(written, _) = group_by else { return Ok(None) };
        let mut groups = Vec::new();
        self.block().clause = Clause::From;
        for e in written {
            let Some((call, clause)) = self.text.window_of(e) else {
                groups.push(e);
                continue;
            };
            let syntax::WindowClause { window, grace_ms, position } = *clause;
            self.check(clauses::scalar_function(call), position)?;
            let time = first_argument(call).filter(|e| integer(e).is_none());
            let time = time.map(|e| self.window_time(e)).transpose()?.map(postgres::to_engine);
            let is_instant = time.as_ref().is_some_and(|time| time.is_instant);
            let [start, end] =
                [0, 1].map(|i| self.add_column(WINDOW_BOUNDS[i], SqlType::Timestamp, is_instant));
            let time = time.map(|time| time.expr);
            self.block().has_window_of_instants = is_instant;
            self.block().group_by.window =
                Some(GroupWindow { window, time, grace_ms, start, end, position });
        }
        Ok(Some(groups))
    }

    /// A name that several inputs have is that of the first.
    fn window_time(&mut self, e: &ast::Expr) -> Result<Typed> {
        let first = self.block().select.from.as_ref().map(|item| item.qualifier.clone());
        match (self.expr(e), e, first) {
            (Err(why), ast::Expr::Identifier(name), Some(first)) => {
                self.column(&[&first, &name.value]).map(|(_, b)| b.value).map_err(|_| why)
            }
            (time, ..) => time,
        }
    }

    /// Binds the groups. Like ksqlDB, a continuous query reads integers as constants if they
    /// cannot be positions; the result then says why they cannot.
    pub fn group_keys(&mut self, groups: Option<&[&ast::Expr]>) -> Result<Option<Error>> {
        self.block().clause = Clause::GroupBy;
        let Some(groups) = groups else {
            let position = self.block().select.position;
            for (index, item) in self.block().aliases.clone().into_iter().enumerate() {
                let e = &item.value.expr;
                if !e.columns().is_empty() && self.block().call_in(e).is_none() {
                    self.add_key(item.value, Element { index, position, constants: false });
                }
            }
            return Ok(None);
        };
        match self.grouping_sets(groups, false) {
            Err(e)
                if self.mode == Mode::Continuous
                    && e.typed_cause() == Some(Cause::InvalidGroupKey) =>
            {
                self.grouping_sets(groups, true).map(|()| Some(e))
            }
            bound => bound.map(|()| None),
        }
    }

    fn grouping_sets(&mut self, groups: &[&ast::Expr], constants: bool) -> Result<()> {
        self.block().group_by.keys.clear();
        let mut sets: Sets = vec![Vec::new()];
        for (index, e) in groups.iter().enumerate() {
            let position = self.start_of(Part::GroupBy, index).unwrap_or_default();
            let more = self.sets_of(e, Element { index, position, constants });
            sets =
                more.and_then(|more| product(&sets, &more)).map_err(|e| position.annotate(&e))?;
        }
        if sets.len() > 1 {
            self.check_distinct_aliases(groups)?;
        }
        self.block().group_by.sets = (sets.len() > 1).then_some(sets);
        Ok(())
    }

    /// Two aliases of one value are one key, which a grouping set cannot have and also lack.
    fn check_distinct_aliases(&mut self, groups: &[&ast::Expr]) -> Result<()> {
        let mut named: Vec<&Binding> = Vec::new();
        let block = &*self.block();
        for group in groups {
            let _ = ast::visit_expressions(*group, |e| {
                if let ast::Expr::Identifier(name) = e
                    && block.inputs.iter().all(|input| input.name != name.value)
                {
                    named.extend(block.aliases.iter().find(|alias| alias.name == name.value));
                }
                ControlFlow::<()>::Continue(())
            });
        }

        let is_twin = |a: &Binding, b: &Binding| a.name != b.name && a.value.expr == b.value.expr;
        let Some(alias) = named.iter().find(|a| named.iter().any(|b| is_twin(a, b))) else {
            return Ok(());
        };
        let why =
            format!("{} has two names in these grouping sets: copy it in a subquery", alias.name);
        Err(Error::sql(SqlState::FeatureNotSupported, why))
    }

    fn sets_of(&mut self, e: &ast::Expr, element: Element) -> Result<Sets> {
        let lists = match e {
            ast::Expr::Rollup(lists) | ast::Expr::Cube(lists) | ast::Expr::GroupingSets(lists) => {
                lists
            }
            ast::Expr::Tuple(list) => std::slice::from_ref(list),
            _ => return Ok(vec![self.group_key(e, element)?.into_iter().collect()]),
        };
        check_set_count(lists.len())?;
        let mut units = Sets::new();
        for list in lists {
            if let (ast::Expr::GroupingSets(_), Some(nested)) = (e, rollup_or_cube(list)) {
                units.extend(self.sets_of(&nested, element)?);
                check_set_count(units.len())?;
                continue;
            }
            let keys = list.iter().filter_map(|e| self.group_key(e, element).transpose());
            units.push(keys.collect::<Result<_>>()?);
        }
        match e {
            ast::Expr::Rollup(_) => {
                Ok((0..=units.len()).rev().map(|n| units[..n].concat()).collect())
            }
            ast::Expr::Cube(_) => units
                .into_iter()
                .try_fold(vec![Vec::new()], |sets, unit| product(&sets, &[unit, Vec::new()])),
            _ => Ok(units),
        }
    }

    fn group_key(&mut self, e: &ast::Expr, element: Element) -> Result<Option<usize>> {
        let value = match integer(e).filter(|_| !element.constants) {
            Some(n) => names::ordinal(n, &self.block().aliases)?.value.clone(),
            None => self.expr(e)?,
        };
        if let Some(id) = self.block().call_in(&value.expr) {
            return Err(Error::sql(
                SqlState::GroupingError,
                format!(
                    "GROUP BY {e} refers to the aggregate {}, which cannot be grouped by",
                    self.columns[id].name
                ),
            )
            .with_cause(Cause::InvalidGroupKey));
        }
        Ok(self.add_key(value, element))
    }

    /// Returns the key's index, or None for a bound of the window.
    fn add_key(
        &mut self,
        Typed { expr, ty, is_instant, system_type }: Typed,
        element: Element,
    ) -> Option<usize> {
        let Element { index, position, .. } = element;
        let group_by = &self.block().group_by;
        if let Some(window) = &group_by.window
            && let ids @ [_, ..] = &ColumnId::all_in(&expr)[..]
            && ids.iter().all(|id| [window.start, window.end].contains(id))
        {
            return None;
        }
        let count = group_by.keys.len();
        group_by.keys.iter().position(|key| key.expr == expr).or_else(|| {
            let name = if let Expr::Col(name) = self.columns.named(&expr) {
                name
            } else {
                format!("group{index}")
            };
            let id = self.add_column(&name, ty, is_instant);
            self.columns[id].system_type = system_type;
            self.block().group_by.keys.push(GroupKey { id, expr, index, position });
            Some(count)
        })
    }

    /// Makes the clauses after GROUP BY read its keys, if the block aggregates.
    pub fn apply_grouping(&mut self, is_grouped: bool) -> Result<()> {
        if !is_grouped && !self.block().aggregates() {
            return Ok(());
        }
        self.block().unnest_before_grouping();
        self.add_dependent_bounds();
        if self.postgres().is_some() {
            self.add_dependent_columns();
        }

        let block = self.block();
        let mut grouped = block.grouped();
        for (id, args) in std::mem::take(&mut block.groupings) {
            let index = |e: &Expr| block.group_by.keys.iter().position(|key| key.expr == *e);
            let keys = args.iter().map(index).collect::<Option<_>>().ok_or_else(|| {
                error(block.select.position, "the arguments of grouping() must be in GROUP BY")
                    .with_state(SqlState::GroupingError)
            })?;
            match block.group_by.sets {
                Some(_) => block.group_by.groupings.push((id, keys)),
                None => grouped.keys.push((id.expr(), lit(0))),
            }
        }

        let mut read = Vec::new();
        for (e, position) in after_grouping(&mut block.select) {
            grouped.apply(e, true).map_err(|e| position.annotate(&e))?;
            read.extend(ColumnId::all_in(e));
        }

        for subquery in block.select.subqueries.iter_mut().rev() {
            if !read.contains(&subquery.id) {
                continue;
            }
            let mut applied = Ok(());
            subquery
                .query
                .visit_expressions(&mut |e| applied = applied.clone().and(grouped.apply(e, false)));
            if let SubqueryKind::Any(comparisons) = &mut subquery.kind {
                applied =
                    applied.and(comparisons.iter_mut().try_for_each(|e| grouped.apply(e, true)));
                read.extend(comparisons.iter().flat_map(ColumnId::all_in));
            }
            applied.map_err(|e| subquery.position.annotate(&e))?;
        }

        let mut group_by = std::mem::take(&mut block.group_by);
        self.group_equal_values(&mut group_by);
        self.block().select.group_by = Some(group_by);
        Ok(())
    }

    /// The key of a table determines its other columns.
    fn add_dependent_columns(&mut self) {
        let block = self.block();
        let later = after_grouping(&mut block.select);
        let read: Vec<_> = later.iter().flat_map(|(e, _)| ColumnId::all_in(e)).collect();
        let is_grouped =
            |id: &ColumnId| block.group_by.keys.iter().any(|key| key.expr == id.expr());

        let mut dependent = Vec::new();
        for item in block.select.inputs().filter(|_| block.group_by.sets.is_none()) {
            if let Source::Scan(scan) = &item.source
                && (scan.is_table && item.columns[..scan.key_len].iter().all(is_grouped))
                && scan.key_len > 0
            {
                dependent.extend(item.columns.iter().filter(|id| read.contains(id)).copied());
            }
        }
        for id in dependent {
            let (index, position) =
                (self.block().group_by.keys.len(), self.block().select.position);
            self.add_key(self.typed(id), Element { index, position, constants: false });
        }
    }

    /// One bound of a window table function determines the others.
    fn add_dependent_bounds(&mut self) {
        let block = self.block();
        let Some(window) = block.select.from.as_ref().and_then(|item| item.window.clone()) else {
            return;
        };
        let determining = &window.bounds[usize::from(window.kind == WindowTableKind::Cumulate)..];
        let determines = |key: &GroupKey| determining.iter().any(|id| id.expr() == key.expr);
        if block.group_by.sets.is_some() || !block.group_by.keys.iter().any(determines) {
            return;
        }
        let later = after_grouping(&mut block.select);
        let read: Vec<_> = later.iter().flat_map(|(e, _)| ColumnId::all_in(e)).collect();
        for id in window.bounds.into_iter().filter(|id| read.contains(id)) {
            let (index, position) = (self.block().group_by.keys.len(), window.position);
            self.add_key(self.typed(id), Element { index, position, constants: false });
        }
    }
}

impl Block {
    pub fn aggregates(&self) -> bool {
        let group_by = &self.group_by;
        group_by.window.is_some()
            || !(group_by.keys.is_empty()
                && group_by.aggregates.is_empty()
                && self.groupings.is_empty())
    }

    /// An aggregate or window function that the expression reads.
    fn call_in(&self, e: &Expr) -> Option<ColumnId> {
        let read = ColumnId::all_in(e);
        let aggregates = self.group_by.aggregates.iter().map(|a| a.id);
        let windows = self.select.windows.iter().map(|w| w.id);
        let groupings = self.groupings.iter().map(|(id, _)| *id);
        aggregates.chain(windows).chain(groupings).find(|id| read.contains(id))
    }

    pub fn grouped(&self) -> Grouped {
        let keys = self.group_by.keys.iter().map(|key| (key.expr.clone(), key.id.expr()));
        let mut inputs = HashSet::new();
        for item in self.select.inputs() {
            inputs.extend(item.columns.iter().chain(item.metadata.iter().map(|(_, id)| id)));
            inputs.extend(item.window.iter().flat_map(|window| window.bounds));
        }
        Grouped { keys: keys.collect(), inputs }
    }

    /// `SELECT unnest(tags), count(*) ... GROUP BY 1` groups the elements.
    fn unnest_before_grouping(&mut self) {
        let read: Vec<_> =
            self.group_by.keys.iter().flat_map(|k| ColumnId::all_in(&k.expr)).collect();
        let calls: Vec<_> = self.select.unnests.extract_if(.., |u| read.contains(&u.id)).collect();
        let Some(position) = calls.first().map(|call| call.position) else { return };
        let (columns, lists) = calls.into_iter().map(|call| (call.id, call.list)).unzip();
        let source = Source::Unnest { lists, ordinality: false, members: Vec::new() };
        let (qualifier, metadata) = ("unnest".to_owned(), Vec::new());
        let item = FromItem { source, qualifier, columns, metadata, window: None, position };
        match self.select.from {
            None => self.select.from = Some(item),
            Some(_) => self.select.joins.push(Join::new(JoinKind::Inner, item, Vec::new())),
        }
    }
}

/// What is left of a block's input after grouping.
pub(super) struct Grouped {
    /// Each expression, and the column that has its value.
    keys: Vec<(Expr, Expr)>,
    inputs: HashSet<ColumnId>,
}

impl Grouped {
    /// `is_own`: the expression is not that of a subquery.
    pub fn apply(&self, e: &mut Expr, is_own: bool) -> Result<()> {
        // A constant inside a call stays one, since the function may need that.
        let is_constant = is_own && e.columns().is_empty();
        let mut is_root = true;
        rewrite(e, &mut |part| {
            let is_root = std::mem::take(&mut is_root);
            let (_, column) = self.keys.iter().find(|(key, _)| key == part)?;
            let varies = if is_own {
                !part.columns().is_empty()
            } else {
                !ColumnId::all_in(part).is_empty()
            };
            (varies || (is_constant && is_root)).then(|| column.clone())
        });
        let is_input = |name: &&str| match ColumnId::parse(name) {
            Some(id) => self.inputs.contains(&id),
            None => is_own && ROW_METADATA.iter().any(|(n, _)| n == name),
        };
        let Some(name) = e.columns().into_iter().find(is_input) else { return Ok(()) };
        Err(Error::sql(
            SqlState::GroupingError,
            format!(
                "the column \"{}\" is neither grouped by nor inside an aggregate",
                wellhead_expr::expr::col(name)
            ),
        ))
    }
}

fn after_grouping(select: &mut Select) -> Vec<(&mut Expr, Position)> {
    let conditions = select.having.iter_mut().chain(&mut select.qualify);
    let mut all: Vec<_> = conditions.map(|c| (&mut c.expr, c.position)).collect();
    all.extend(select.items.iter_mut().map(|item| (&mut item.expr, item.position)));
    all.extend(select.unnests.iter_mut().map(|call| (&mut call.list, call.position)));
    for window in &mut select.windows {
        let position = window.position;
        all.extend(window.expressions_mut().into_iter().map(|e| (e, position)));
    }
    if let Some((keys, position)) = &mut select.partition_by {
        all.extend(keys.iter_mut().map(|e| (e, *position)));
    }
    all
}

/// Inside GROUPING SETS, sqlparser reads ROLLUP and CUBE as calls.
fn rollup_or_cube(set: &[ast::Expr]) -> Option<ast::Expr> {
    let [ast::Expr::Function(call)] = set else { return None };
    clauses::function(call).and(clauses::scalar_function(call)).ok()?;
    let unit =
        |e: &ast::Expr| if let ast::Expr::Tuple(list) = e { list.clone() } else { vec![e.clone()] };
    let units = syntax::arguments_of(call).ok()?.into_iter().map(unit);
    match &*function_name(call) {
        "rollup" => Some(ast::Expr::Rollup(units.collect())),
        "cube" => Some(ast::Expr::Cube(units.collect())),
        _ => None,
    }
}

/// The union of each set of `a` with each set of `b`.
fn product(a: &[Vec<usize>], b: &[Vec<usize>]) -> Result<Sets> {
    check_set_count(a.len() * b.len())?;
    let union = |a: &[usize], b: &[usize]| {
        let mut set = [a, b].concat();
        set.sort_unstable();
        set.dedup();
        set
    };
    Ok(a.iter().flat_map(|a| b.iter().map(|b| union(a, b))).collect())
}

fn check_set_count(sets: usize) -> Result<()> {
    if sets <= GROUPING_SETS_MAX {
        return Ok(());
    }
    Err(Error::sql(
        SqlState::StatementTooComplex,
        format!(
            "GROUP BY exceeds the limit of {GROUPING_SETS_MAX} grouping sets (a CUBE of {} \
         expressions): list those that you need in GROUPING SETS",
            GROUPING_SETS_MAX.ilog2()
        ),
    ))
}
