//! The clauses of a continuous query for which [`Query`] has no public field.
//!
//! Programs can construct and destructure `Query`, `From` and `Join`, so these cannot gain fields.
//! The further clauses travel in the query's one opaque field.

use super::{From, Item, Position, Query};
use crate::expr::Expr;

use std::sync::Arc;
use wellhead_base::{Error, Result};

/// The maximum number of FROM items in a statement, counting each use of a view or WITH query.
pub(super) const RELATIONS_MAX: usize = 200;

/// The calls that become plan nodes, and are not scalar functions.
pub(super) const OVER: &str = "over";
pub(super) const UNNEST: &str = "unnest";
pub(super) const PROCTIME: &str = "proctime";
/// The time column of `TUMBLE(PROCTIME(), ...)`.
pub(super) const PROCTIME_COLUMN: &str = "proctime()";

#[derive(Clone, Debug, Default)]
pub(super) struct Extensions {
    /// The text of a statement's query, if the public fields do not describe it.
    pub text: Option<String>,
    /// For FROM and then for each join. Empty in a query that a program constructed.
    pub tables: Vec<TableRef>,
    pub distinct: bool,
    /// The integers in GROUP BY are constants, not positions.
    pub constant_groups: bool,
    pub qualify: Option<(Expr, Position)>,
    pub partition_by: Option<(Vec<Expr>, Position)>,
    pub state_ttl_ms: Option<(i64, Position)>,
}

/// An item of FROM, and how it is joined with those before it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct TableRef {
    pub input: Input,
    pub window: Option<WindowTable>,
    /// The names of `AS alias (a, b)`.
    pub columns: Vec<String>,
    pub kind: JoinKind,
    /// The conjuncts of ON that are not equalities.
    pub residual: Vec<Expr>,
    pub ttl_ms: Option<i64>,
    /// The time of FOR SYSTEM_TIME AS OF.
    pub as_of: Option<Expr>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum Input {
    /// An object of the catalog.
    #[default]
    Named,
    /// A subquery or a WITH query.
    Subquery(Arc<Query>),
    UnionAll(Vec<Query>),
    Unnest {
        lists: Vec<Expr>,
        ordinality: bool,
    },
}

/// Refines a join's `how`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum JoinKind {
    #[default]
    Plain,
    /// The rows of an outer join that have a right side.
    Right,
    /// IN or EXISTS: an inner join with the distinct rows of the subquery.
    Semi,
    /// NOT EXISTS: the rows of a left join that have no right side.
    Anti,
}

/// A window table function (Flink's windowing TVF).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WindowTable {
    pub function: WindowFunction,
    pub time: String,
    /// The size, the gap of a session, or the largest size of cumulating windows.
    pub size_ms: i64,
    /// The slide of HOP or the step of CUMULATE; otherwise the size.
    pub step_ms: i64,
    pub partition_by: Vec<String>,
    pub position: Position,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WindowFunction {
    Tumble,
    Hop,
    Cumulate,
    Session,
}

impl Query {
    /// Whether the public fields describe the whole query. They do not if it has a subquery,
    /// DISTINCT, OVER or another clause without a field.
    #[doc(hidden)]
    pub fn is_basic(&self) -> bool {
        self.extensions().text.is_none() && self.places.text().is_none()
    }

    /// `SELECT * FROM from`.
    pub(super) fn all_of(from: From, table: TableRef) -> Query {
        let mut places = super::QueryPositions::default();
        places.extensions.tables.push(table);
        Query {
            items: vec![Item::All(None)],
            from,
            joins: Vec::new(),
            filter: None,
            group_by: Vec::new(),
            window: None,
            having: None,
            emit: None,
            limit: None,
            places,
        }
    }

    pub(super) fn extensions(&self) -> &Extensions {
        &self.places.extensions
    }

    /// Reads the integers in GROUP BY as constants, as release 0.2.0 did. Returns whether there are
    /// any.
    #[doc(hidden)]
    pub fn group_by_constants(&mut self) -> bool {
        self.places.extensions.constant_groups = true;
        self.group_by.iter().any(|e| matches!(e, Expr::Lit(crate::expr::Scalar::Int(_))))
    }

    /// The items of FROM, in order.
    pub(super) fn tables(&self) -> impl Iterator<Item = (&From, &TableRef)> {
        static PLAIN: std::sync::LazyLock<TableRef> = std::sync::LazyLock::new(TableRef::default);
        let names = std::iter::once(&self.from).chain(self.joins.iter().map(|j| &j.with));
        names.zip(self.extensions().tables.iter().chain(std::iter::repeat(&*PLAIN)))
    }

    /// Visits the FROM items of the query and its subqueries.
    pub(super) fn walk_tables<'a>(&'a self, visit: &mut dyn FnMut(&'a From, &'a TableRef)) {
        for (from, table) in self.tables() {
            visit(from, table);
            match &table.input {
                Input::Subquery(q) => q.walk_tables(visit),
                Input::UnionAll(branches) => branches.iter().for_each(|q| q.walk_tables(visit)),
                Input::Named | Input::Unnest { .. } => {}
            }
        }
    }

    /// The expressions of the select list, HAVING and QUALIFY.
    pub(super) fn results(&self) -> impl Iterator<Item = &Expr> {
        let items = self.items.iter().filter_map(|item| match item {
            Item::Expr { expr, .. } => Some(expr),
            Item::All(_) => None,
        });
        items.chain(&self.having).chain(self.extensions().qualify.iter().map(|(e, _)| e))
    }

    /// All expressions, but not those of subqueries.
    pub(super) fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let mut all: Vec<&mut Expr> = self.filter.iter_mut().chain(&mut self.having).collect();
        all.extend(&mut self.group_by);
        for item in &mut self.items {
            if let Item::Expr { expr, .. } = item {
                all.push(expr);
            }
        }
        all.extend(self.joins.iter_mut().flat_map(|j| &mut j.on).flat_map(|(a, b)| [a, b]));
        let Extensions { tables, qualify, partition_by, .. } = &mut self.places.extensions;
        all.extend(qualify.iter_mut().map(|(e, _)| e));
        all.extend(partition_by.iter_mut().flat_map(|(keys, _)| keys));
        for table in tables {
            all.extend(table.residual.iter_mut().chain(&mut table.as_of));
            if let Input::Unnest { lists, .. } = &mut table.input {
                all.extend(lists);
            }
        }
        all
    }

    pub(super) fn is_aggregation(&self) -> bool {
        self.window.is_some()
            || self.having.is_some()
            || !self.group_by.is_empty()
            || self.results().any(super::aggregates)
    }
}

pub(super) fn check_relation_count(relations: usize) -> Result<()> {
    if relations <= RELATIONS_MAX {
        return Ok(());
    }
    Err(Error::invalid_arg(format!(
        "a statement can read at most {RELATIONS_MAX} streams, tables and subqueries, counting \
         each use of a view or WITH query: compute a part with CREATE ... AS SELECT"
    )))
}

/// The arguments, if `e` is a call of `function`.
pub(super) fn arguments<'a>(e: &'a Expr, function: &str) -> Option<&'a [Expr]> {
    match e {
        Expr::Call { name, args } if name == function => Some(args),
        _ => None,
    }
}

/// Whether `e` contains a call of `function`.
pub(super) fn calls(e: &Expr, function: &str) -> bool {
    let mut found = false;
    e.walk(&mut |part| found |= arguments(part, function).is_some());
    found
}

/// The operands of a condition's top-level ANDs.
pub(super) fn conjuncts(e: &Expr) -> Vec<&Expr> {
    arguments(e, "and").map_or_else(|| vec![e], |args| args.iter().flat_map(conjuncts).collect())
}

pub(super) fn conjunction(mut parts: Vec<Expr>) -> Option<Expr> {
    if parts.len() > 1 { Some(crate::expr::call("and", parts)) } else { parts.pop() }
}

/// Copies an expression with the replacements that `f` returns. Replacements are not visited.
pub(super) fn rewrite(e: &Expr, f: &mut dyn FnMut(&Expr) -> Result<Option<Expr>>) -> Result<Expr> {
    if let Some(new) = f(e)? {
        return Ok(new);
    }
    let mut many = |list: &[Expr]| list.iter().map(|x| rewrite(x, f)).collect::<Result<Vec<_>>>();
    Ok(match e {
        Expr::Col(_) | Expr::Lit(_) => e.clone(),
        Expr::Call { name, args } => Expr::Call { name: name.clone(), args: many(args)? },
        Expr::Cast { expr, to } => Expr::Cast { expr: Box::new(rewrite(expr, f)?), to: to.clone() },
        Expr::Case { when, otherwise } => Expr::Case {
            when: when
                .iter()
                .map(|(c, t)| Ok((rewrite(c, f)?, rewrite(t, f)?)))
                .collect::<Result<_>>()?,
            otherwise: otherwise.as_deref().map(|x| rewrite(x, f)).transpose()?.map(Box::new),
        },
    })
}
