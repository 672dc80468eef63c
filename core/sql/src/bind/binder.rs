//! The binder's entry points, its state and its limits.

use super::clauses::Checked;
use super::parameters::ParameterTypes;
use super::scope::Block;
use crate::plan::{BoundQuery, ColumnId, Columns, Query, TableOptions};
use crate::syntax::{self, Annotations, error, to_position};
use crate::typing::{DayCounts, Typed};
use crate::{Catalog, Position, Relation, RelationKind, SqlType};
use sqlparser::ast;
use sqlparser::tokenizer::TokenWithSpan;
use std::cell::OnceCell;
use std::rc::Rc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::DEPTH_MAX;
use wellhead_expr::expr::text::SourceText;

/// The maximum number of uses of views in a statement, including those in views.
const VIEWS_MAX: usize = 200;
/// Views, WITH queries and some operators copy expressions, which can be exponential in the text.
const NODES_MAX: usize = 2_000_000;

/// Selects the limits, and the default column names of a classic view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Continuous,
    OneOff,
}

/// Binds a query. It is recursive, so call it within [`crate::with_large_stack`].
pub fn bind(query: &syntax::Query, catalog: &dyn Catalog, mode: Mode) -> Result<BoundQuery> {
    bind_with(query, Binder::new(&query.annotations, catalog, mode))
}

pub(super) fn bind_with(query: &syntax::Query, mut binder: Binder<'_>) -> Result<BoundQuery> {
    let (tree, position) = (query.rows()?, query.position);
    match binder.statement(&tree).and_then(|query| binder.with_printed_result(query)) {
        Ok(query) => {
            let (columns, warnings) = (binder.columns, binder.warnings);
            let reads_clock = binder.usage.reads_clock;
            Ok(BoundQuery { query, columns, reads_clock, position, warnings })
        }
        Err(e) => Err(position.annotate(&binder.columns.name_in_error(&e))),
    }
}

pub(super) fn typed_constant(e: &ast::Expr, outer: &Binder<'_>) -> Result<Typed> {
    struct NoRelations;
    impl Catalog for NoRelations {
        fn relation(&self, name: &str, _: &TableOptions) -> Result<Relation> {
            Err(Error::sql(
                SqlState::FeatureNotSupported,
                format!("a value must be a constant, and cannot read {name}"),
            ))
        }
    }
    let mut binder = Binder::new(outer.text, &NoRelations, Mode::Continuous);
    binder.parameters = outer.parameters;
    binder.blocks.push(Block::default());
    binder.expr(e)
}

/// Rewords an error in the query of a view, whose positions are not those of the statement.
pub fn in_definition(name: &str, is_view: bool, e: &Error) -> Error {
    let why = e.without_position();
    let at = match e.position() {
        Some((line, column)) if is_view => {
            format!("; at line {line}, column {column} of the query of {name}")
        }
        _ => String::new(),
    };
    why.reworded(format!("in {name}: {why}{at}"))
}

/// Binds one text: a statement, or a definition that it reads.
pub(super) struct Binder<'a> {
    pub text: &'a Annotations,
    pub catalog: &'a dyn Catalog,
    pub mode: Mode,
    /// The relation whose definition the text is.
    pub defines: Option<&'a Relation>,
    pub columns: Columns,
    /// The SELECT blocks and the WITH queries in scope, innermost last.
    pub blocks: Vec<Block>,
    pub ctes: Vec<Cte>,
    pub usage: Usage,
    pub warnings: Vec<String>,
    /// Whether `random()` and the like may be called, because no row is evaluated twice.
    pub allows_volatile: bool,
    /// With them, placeholders get the types of their places, and the plan is not meant to run.
    pub parameters: Option<&'a ParameterTypes>,
    /// The columns of PostgreSQL's catalog that have one value in all rows.
    pub constants: Vec<(ColumnId, &'static str)>,
    /// The subqueries in branches of CASE that those values rule out.
    pub unreached: Vec<Position>,
    /// Those of the text, once a position has needed them.
    tokens: OnceCell<Vec<TokenWithSpan>>,
}

/// What counts against the limits of a statement.
#[derive(Clone, Copy, Default)]
pub(super) struct Usage {
    /// The number of queries around the current one.
    pub depth: usize,
    pub expression_depth: usize,
    pub day_counts: DayCounts,
    /// The calls of `random()` and the like.
    pub volatile_calls: usize,
    pub reads_clock: bool,
    relations: usize,
    views: usize,
    nodes: usize,
}

impl<'a> Binder<'a> {
    pub fn new(text: &'a Annotations, catalog: &'a dyn Catalog, mode: Mode) -> Binder<'a> {
        let (columns, blocks, ctes, usage, warnings) = Default::default();
        Binder {
            text,
            catalog,
            mode,
            defines: None,
            columns,
            blocks,
            ctes,
            usage,
            warnings,
            allows_volatile: catalog.evaluates_rows_once(),
            parameters: None,
            constants: Vec::new(),
            unreached: Vec::new(),
            tokens: OnceCell::new(),
        }
    }

    fn statement(&mut self, tree: &ast::Query) -> Result<Query> {
        self.check_versions()?;
        let (emit, state_ttl_ms) = (self.text.emit, self.text.state_ttl_ms);
        Ok(Query { emit, state_ttl_ms, ..self.query(tree)? })
    }

    /// Binds one use of a view, or of a declaration with computed columns.
    pub fn definition(&mut self, relation: &Relation, text: &str) -> Result<Query> {
        self.usage.views += 1;
        if self.usage.views > VIEWS_MAX {
            let why = format!("a query can use views at most {VIEWS_MAX} times");
            return Err(Error::sql(SqlState::StatementTooComplex, why));
        }
        let is_view = relation.kind == RelationKind::View;
        let reword = |e| in_definition(&relation.name, is_view, &e);
        let parsed = crate::parse_definition(text).map_err(reword)?;
        let tree = parsed.rows().map_err(reword)?;
        let mut inner = Binder::new(&parsed.annotations, self.catalog, self.mode);
        (inner.columns, inner.usage) = (std::mem::take(&mut self.columns), self.usage);
        inner.defines = Some(relation);
        let query = inner.nested(&mut |inner| inner.statement(&tree));
        (self.columns, self.usage) = (inner.columns, inner.usage);
        for warning in inner.warnings {
            self.warn(format!("in {}: {warning}", relation.name));
        }
        query.map_err(reword)
    }

    pub fn warn(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Binds a query one level deeper.
    pub fn nested(&mut self, bind: &mut dyn FnMut(&mut Self) -> Result<Query>) -> Result<Query> {
        self.check_depth(1)?;
        self.usage.depth += 1;
        let query = bind(self);
        self.usage.depth -= 1;
        query
    }

    pub fn check_depth(&self, more: usize) -> Result<()> {
        let max = self.limit(33, 256);
        if self.usage.depth + more < max {
            return Ok(());
        }
        Err(Error::sql(
            SqlState::StatementTooComplex,
            format!(
                "subqueries, views and WITH queries are nested more than {} deep: compute a part with \
             CREATE ... AS SELECT",
                max - 1
            ),
        ))
    }

    pub fn expression_depth_max(&self) -> usize {
        self.limit(DEPTH_MAX, 2_100)
    }

    pub fn count_relation(&mut self) -> Result<()> {
        let max = self.limit(200, 10_000);
        self.usage.relations += 1;
        if self.usage.relations <= max {
            return Ok(());
        }
        Err(Error::sql(
            SqlState::StatementTooComplex,
            format!(
                "a statement can read at most {max} streams, tables and subqueries, counting each use \
             of a view or WITH query: compute a part with CREATE ... AS SELECT"
            ),
        ))
    }

    pub fn count_nodes(&mut self, nodes: usize) -> Result<()> {
        wellhead_expr::limits::check_cancelled()?;
        self.usage.nodes += nodes;
        if self.usage.nodes + self.columns.next_id().0 <= NODES_MAX {
            return Ok(());
        }
        Err(Error::sql(
            SqlState::StatementTooComplex,
            format!(
                "the statement expands to more than {NODES_MAX} columns and operators: compute a part \
             with CREATE ... AS SELECT"
            ),
        ))
    }

    pub fn limit(&self, continuous: usize, one_off: usize) -> usize {
        if self.mode == Mode::Continuous { continuous } else { one_off }
    }

    pub fn block(&mut self) -> &mut Block {
        self.blocks.last_mut().expect("expressions are bound inside a block")
    }

    pub fn typed(&self, id: ColumnId) -> Typed {
        let column = &self.columns[id];
        let value = Typed::new(id.expr(), column.ty.clone()).with_instant(column.is_instant);
        value.with_system_type(column.system_type)
    }

    /// A new column with the name and type of another.
    pub fn copy_column(&mut self, id: ColumnId) -> ColumnId {
        let column = self.columns[id].clone();
        self.add_column_like(&column.name, &self.typed(id))
    }

    /// A new column with all that is known of a value's type.
    pub fn add_column_like(&mut self, name: &str, value: &Typed) -> ColumnId {
        let id = self.add_column(name, value.ty.clone(), value.is_instant);
        self.columns[id].system_type = value.system_type;
        id
    }

    pub fn add_column(&mut self, name: &str, ty: SqlType, is_instant: bool) -> ColumnId {
        let id = self.columns.add(name, ty);
        self.columns[id].is_instant = is_instant;
        id
    }

    pub fn source(&self) -> SourceText<'a> {
        SourceText(&self.text.script)
    }

    pub fn position(&self, e: &ast::Expr) -> Position {
        self.source().start_among(e, &self.tokens).map_or_default(to_position)
    }

    /// Reports a refused clause at the first use of its keyword from `start` on.
    pub fn check(&self, checked: Checked, start: Position) -> Result<()> {
        checked.map_err(|refusal| {
            let keyword = refusal.split(' ').next().unwrap_or_default();
            error(self.text.keyword(&[keyword], start), &refusal)
                .with_state(SqlState::FeatureNotSupported)
        })
    }
}

/// A WITH query. It is bound at each use.
#[derive(Clone)]
pub(super) struct Cte {
    pub tree: Rc<ast::Cte>,
    pub recursive: bool,
    /// The number of blocks around its definition.
    pub blocks: usize,
    /// Inside its own query: its columns, once they are known.
    pub work_table: Option<Vec<ColumnId>>,
    pub is_used: bool,
}
