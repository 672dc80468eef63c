//! Binds the clauses of one SELECT, and expands its wildcards.

use super::naming::Selected;
use super::scope::{self, Binding, Clause, Visibility};
use super::{Binder, Mode, clauses};
use crate::Position;
use crate::plan::{ColumnId, Distinct, Located, Naming, Query, SortKey};
use crate::syntax::{self, Part, error, to_position};
use sqlparser::ast::{self, SelectItem, SelectItemQualifiedWildcardKind as Qualified};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar};

/// `SELECT *, *` doubles the columns at each level.
const COLUMNS_MAX: usize = 32_768;

impl Binder<'_> {
    pub fn select(&mut self, select: &ast::Select, order: Option<&ast::OrderBy>) -> Result<Query> {
        let (position, mut order_by) = (to_position(select.select_token.0.span.start), Vec::new());
        self.check(clauses::select(select), position)?;
        let mut block = self.in_block(&mut |binder| {
            binder.block().select.position = position;
            order_by = binder.select_clauses(select, order)?;
            Ok(())
        })?;
        self.distinguish_by_value(&mut block.select);
        let mut query = Query { order_by, ..Query::of_select(block.select) };
        if let Some(top) = &select.top {
            self.top(top, &mut query)?;
        }
        Ok(query)
    }

    /// `SELECT * FROM rows ORDER BY ...`.
    pub fn select_all(&mut self, rows: Query, order: Option<&ast::OrderBy>) -> Result<Query> {
        let (position, mut order_by) = (rows.position, Vec::new());
        let mut rows = Some(self.derived(rows));
        let block = self.in_block(&mut |binder| {
            binder.block().select.position = position;
            let input =
                binder.input("UNION", rows.take().expect("it is bound once"), true, position);
            binder.cross_join(input)?;
            binder.select_list(&[])?;
            order_by = binder.order_by(order)?;
            binder.apply_grouping(false)
        })?;
        Ok(Query { order_by, ..Query::of_select(block.select) })
    }

    fn select_clauses(
        &mut self,
        select: &ast::Select,
        order: Option<&ast::OrderBy>,
    ) -> Result<Vec<SortKey>> {
        self.block().named_windows.clone_from(&select.named_window);
        self.bind_from(&select.from)?;
        if let Some(filter) = &select.selection {
            self.share_in_filter(filter)?;
            self.block().select.filter = Some(self.clause(Clause::Where, Part::Where, filter)?);
        }
        let groups = self.group_window(&select.group_by)?;
        let has_no_columns =
            select.projection.is_empty() && select.flavor == ast::SelectFlavor::Standard;
        if has_no_columns && self.usage.depth == 0 && self.postgres().is_some() {
            let why = "a result needs a column: write SELECT * or SELECT 1";
            let position = self.block().select.position;
            return Err(error(position, why).with_state(SqlState::FeatureNotSupported));
        }
        self.select_list(&select.projection)?;
        let not_positions = self.group_keys(groups.as_deref())?;
        if let Some(having) = &select.having {
            self.block().select.having = Some(self.clause(Clause::Having, Part::Having, having)?);
        }
        if let Some(qualify) = &select.qualify {
            let qualify = self.clause(Clause::Qualify, Part::Other, qualify)?;
            if self.block().select.windows.is_empty() {
                return Err(error(qualify.position, "QUALIFY needs a function with OVER"));
            }
            self.block().select.qualify = Some(qualify);
        }
        self.partition_by(&select.distribute_by)?;
        if self.mode == Mode::OneOff && self.usage.depth == 0 {
            self.select_window_key();
        }
        self.block().select.distinct = match &select.distinct {
            None | Some(ast::Distinct::All) => Distinct::No,
            Some(ast::Distinct::Distinct) => Distinct::Rows,
            Some(ast::Distinct::On(keys)) => {
                Distinct::On(keys.iter().map(|e| self.sort_item(e)).collect::<Result<_>>()?)
            }
        };
        let order_by = self.order_by(order)?;
        self.check_distinct_on()?;
        let is_grouped = select.having.is_some() || groups.is_none_or(|groups| !groups.is_empty());
        self.apply_grouping(is_grouped).map_err(|e| not_positions.unwrap_or(e))?;
        Ok(order_by)
    }

    /// PostgreSQL expands a set after DISTINCT ON, unless a key has one.
    fn check_distinct_on(&mut self) -> Result<()> {
        let is_postgres = self.postgres().is_some();
        let select = &self.block().select;
        let Distinct::On(keys) = &select.distinct else { return Ok(()) };
        let keys = select.items.iter().filter(|item| keys.contains(&item.id));
        let read: Vec<_> = keys.flat_map(|item| ColumnId::all_in(&item.expr)).collect();
        match select.unnests.first() {
            Some(call) if is_postgres && select.unnests.iter().all(|u| !read.contains(&u.id)) => {
                let why = "DISTINCT ON cannot have a set in its select list: use a subquery";
                Err(error(call.position, why).with_state(SqlState::FeatureNotSupported))
            }
            _ => Ok(()),
        }
    }

    /// Where the `nth` expression of a clause of the current SELECT starts.
    pub fn start_of(&mut self, part: Part, nth: usize) -> Option<Position> {
        let select = self.block().select.position;
        self.text.start_of(select, part, nth)
    }

    fn clause(&mut self, clause: Clause, part: Part, e: &ast::Expr) -> Result<Located> {
        self.block().clause = clause;
        let position = self.start_of(part, 0).unwrap_or_else(|| self.position(e));
        Ok(Located { expr: self.condition(e).map_err(|e| position.annotate(&e))?, position })
    }

    fn select_list(&mut self, items: &[SelectItem]) -> Result<()> {
        self.block().clause = Clause::Select;
        let all = [SelectItem::Wildcard(ast::WildcardAdditionalOptions::default())];
        let mut selected = Vec::new();
        for (nth, item) in if items.is_empty() { &all } else { items }.iter().enumerate() {
            let position = self.start_of(Part::Select, nth).unwrap_or(self.block().select.position);
            let index = if self.mode == Mode::OneOff { nth } else { selected.len() };
            let columns = self.item(item, index, &selected).map_err(|e| position.annotate(&e))?;
            selected.extend(columns.into_iter().map(|(binding, naming)| Selected {
                binding,
                naming,
                position,
            }));
            if selected.len() > COLUMNS_MAX {
                let why = format!("a SELECT can have at most {COLUMNS_MAX} columns");
                return Err(error(position, &why).with_state(SqlState::TooManyColumns));
            }
        }
        if selected.is_empty() {
            return Err(error(self.block().select.position, "this SELECT has no columns"));
        }
        self.count_nodes(selected.len())?;
        self.add_items(selected)
    }

    fn item(
        &mut self,
        item: &SelectItem,
        index: usize,
        before: &[Selected],
    ) -> Result<Vec<(Binding, Naming)>> {
        match item {
            SelectItem::UnnamedExpr(e) => Ok(match self.unnested_struct(e) {
                Some(members) => members.into_iter().map(|m| (m, Naming::Derived)).collect(),
                None => vec![self.unaliased(e, index, before)?],
            }),
            SelectItem::ExprWithAlias { expr, alias } => {
                Ok(vec![(Binding::new("", &alias.value, self.expr(expr)?), Naming::Alias)])
            }
            SelectItem::Wildcard(options) => self.wildcard(None, options),
            SelectItem::QualifiedWildcard(Qualified::ObjectName(of), options) => {
                let of = syntax::dotted(of);
                let found = self.block().qualifier(&of).map(str::to_owned).ok_or_else(|| {
                    Error::sql(
                        SqlState::UndefinedTable,
                        format!("{of}.*: the query reads no such stream"),
                    )
                })?;
                self.wildcard(Some(found), options)
            }
            other => Err(Error::sql(
                SqlState::FeatureNotSupported,
                format!("{other} is not supported: list the columns"),
            )),
        }
    }

    fn wildcard(
        &mut self,
        of: Option<String>,
        options: &ast::WildcardAdditionalOptions,
    ) -> Result<Vec<(Binding, Naming)>> {
        if self.block().select.from.is_none() {
            return Err(Error::sql(
                SqlState::SyntaxError,
                "expected FROM: * selects the columns of its inputs",
            ));
        }
        let is_listed = |b: &&Binding| match &of {
            None => b.visibility == Visibility::Listed,
            Some(of) => b.qualifier == *of && b.visibility != Visibility::Unlisted,
        };
        let mut columns: Vec<_> = self.block().inputs.iter().filter(is_listed).cloned().collect();
        for name in excluded(options) {
            let mut found = scope::matching(&columns, &name);
            if found.is_empty() {
                let (of, name) = name.split_once('.').map_or((None, &*name), |(a, b)| (Some(a), b));
                found.push(scope::require(&columns, of, name)?);
            }
            found.into_iter().rev().for_each(|at| drop(columns.remove(at)));
        }
        let mut namings = vec![Naming::Wildcard(of); columns.len()];
        for replacement in options.opt_replace.iter().flat_map(|replace| &replace.items) {
            let at = scope::require(&columns, None, &replacement.column_name.value)?;
            (columns[at].value, namings[at]) = (self.expr(&replacement.expr)?, Naming::Alias);
        }
        Ok(columns.into_iter().zip(namings).collect())
    }

    fn partition_by(&mut self, written: &[ast::Expr]) -> Result<()> {
        let Some(position) = written.first().map(|e| self.position(e)) else { return Ok(()) };
        self.block().clause = Clause::PartitionBy;
        let mut keys = Vec::new();
        for e in written {
            let key = self.expr(e)?.expr;
            if keys.contains(&key) {
                return Err(error(position, &format!("PARTITION BY has {e} twice")));
            }
            keys.push(key);
        }
        if keys == [Expr::Lit(Scalar::Null)] {
            keys.clear();
        }
        self.block().select.partition_by = Some((keys, position));
        Ok(())
    }
}

/// The names after EXCLUDE and EXCEPT.
fn excluded(options: &ast::WildcardAdditionalOptions) -> Vec<String> {
    let mut names = match &options.opt_exclude {
        None => Vec::new(),
        Some(ast::ExcludeSelectItem::Single(name)) => vec![syntax::dotted(name)],
        Some(ast::ExcludeSelectItem::Multiple(all)) => all.iter().map(syntax::dotted).collect(),
    };
    if let Some(except) = &options.opt_except {
        let all = std::iter::once(&except.first_element).chain(&except.additional_elements);
        names.extend(all.map(|name| name.value.clone()));
    }
    names
}
