//! Rewrites one-off queries for the `datafusion` Python package.
//!
//! Expressions must mean the same as in streams. So each expression over known columns becomes a
//! UDF that the streams engine evaluates, while DataFusion keeps comparisons, joins and aggregates.
//! Other expressions are unchanged, except that failed divisions and casts give null. Windows,
//! column names and aggregates come from `wellhead_query::tree`, as in the standalone command.
//! Python resolves table names and runs the query.

mod json_order;

use crate::copy;
use crate::frame::Frame;
use crate::in_subquery;
use crate::streams::raise;
use arrow_array::builder::{ListBuilder, TimestampMillisecondBuilder};
use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::{Field as ArrowField, Schema as ArrowSchema};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use sqlparser::ast::{
    self, BinaryOperator as Op, CastKind, DataType, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentList, FunctionArguments, Ident, ObjectName, SelectItem, Statement, TableAlias,
    TableFactor,
};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use wellhead::streams::expr::Bound;
use wellhead::streams::sql::{OneOffQuery, Statement as Asked, parse_script};
use wellhead::streams::{Chunk, Expr, Field, Schema, Type};
use wellhead_base::Error;
use wellhead_query::limits::{MemoryLimit, check_literal_ranges};
use wellhead_query::tree::{self, RewrittenQuery};
use wellhead_query::walk::{AstVisitor, ExprVisitor, walk, walk_expr, walk_items};
use wellhead_query::window_bounds::{self, WindowKind};

type Columns = Vec<(String, String)>;
/// A generated UDF: (name, expression as JSON, input columns, result type).
type ScalarUdf = (String, String, Columns, String);

fn value_error(e: &dyn std::fmt::Display) -> PyErr {
    PyValueError::new_err(e.to_string())
}

/// Parses one query. A dotted table name becomes one identifier, since topic names may have dots.
fn parse_query(text: &str) -> PyResult<OneOffQuery> {
    const NONE: &str = "a query must begin with SELECT, WITH, VALUES or COPY: run other statements with \
         `wellhead sql`";
    let first = text.split_whitespace().next().unwrap_or_default().to_ascii_uppercase();
    if ["CREATE", "INSERT", "DROP", "SHOW", "DESCRIBE"].contains(&first.as_str()) {
        return Err(PyValueError::new_err(NONE));
    }
    let mut all = parse_script(text).map_err(|e| raise(&e))?;
    if all.len() != 1 {
        return Err(PyValueError::new_err(format!(
            "a query must be one statement, but found {}",
            all.len()
        )));
    }
    match all.remove(0).0 {
        Asked::Ask(mut q) => {
            let _ = walk(&mut q.tree, &mut DottedNameRewriter);
            Ok(q)
        }
        Asked::Select(_) | Asked::Explain(_) => Err(PyValueError::new_err(
            "EMIT starts a continuous query: run it with `App.sql` of wellhead.streams",
        )),
        _ => Err(PyValueError::new_err(NONE)),
    }
}

/// Pads a query's text so that error positions match the script that it came from.
pub fn text_at_script_position(q: &OneOffQuery) -> String {
    let lines = q.place.line.saturating_sub(1) as usize;
    let columns = q.place.column.saturating_sub(1) as usize;
    format!("{}{}{}", "\n".repeat(lines), " ".repeat(columns), q.text)
}

/// The options after a table name: `WITH (dates = 'dmy')`.
type TableOptions = Vec<(String, String)>;

/// The distinct tables that a statement reads, with their options. CTE names are excluded.
#[pyfunction]
pub fn _sql_names(text: &str) -> PyResult<Vec<(String, TableOptions)>> {
    // Normalize other dialects first: `read_csv('a.csv')` becomes a table name.
    let mut statement =
        tree::rewrite(&parse_query(text)?, &|_| Some(tree::RelationInfo::default()))
            .map_err(|e| raise(&e))?
            .tree;
    let mut hints = TableOptionsExtractor::default();
    if let ControlFlow::Break(e) = walk(&mut statement, &mut hints) {
        return Err(raise(&e));
    }
    let names = tree::relations_of(&statement).into_iter().map(|(name, _)| name);
    Ok(names
        .map(|name| {
            (
                name.clone(),
                hints
                    .0
                    .iter()
                    .filter(|(n, _)| *n == name)
                    .flat_map(|(_, given)| given.clone())
                    .collect(),
            )
        })
        .collect())
}

/// Collects table options and removes them from the statement, since DataFusion does not use them.
#[derive(Default)]
struct TableOptionsExtractor(Vec<(String, TableOptions)>);
impl AstVisitor for TableOptionsExtractor {
    fn pre_visit_table_factor(&mut self, t: &mut TableFactor) -> ControlFlow<Error> {
        let TableFactor::Table { name, with_hints, .. } = t else {
            return ControlFlow::Continue(());
        };
        let mut given = Vec::new();
        for hint in std::mem::take(with_hints) {
            let ast::Expr::BinaryOp { left, op: Op::Eq, right } = &hint else {
                return ControlFlow::Break(Error::invalid_arg(format!(
                    "WITH expects name = 'value', such as dates = 'dmy', not {hint}"
                )));
            };
            let value = match &**right {
                ast::Expr::Value(v) => {
                    v.value.clone().into_string().unwrap_or_else(|| v.value.to_string())
                }
                other => other.to_string(),
            };
            given.push((left.to_string().trim_matches('"').to_owned(), value));
        }
        self.0.push((dotted(name), given));
        ControlFlow::Continue(())
    }
}

/// The memory limit in bytes, and DataFusion's settings for it and for rows of `row_bytes`.
#[pyfunction]
pub fn _sql_limits(
    limit: Option<&str>,
    row_bytes: usize,
) -> PyResult<(usize, Vec<(&'static str, usize)>)> {
    let limit =
        limit.map_or_else(MemoryLimit::detect, MemoryLimit::parse).map_err(|e| raise(&e))?;
    Ok((limit.bytes(), limit.settings(row_bytes).to_vec()))
}

/// A topic's columns, including metadata columns, and its key columns if it is a table.
type TopicSchema = (Columns, Option<Vec<String>>);

/// Rewrites a statement for DataFusion. Returns its text, its UDFs, whether it reads metadata
/// columns, whether its rows keep topic order, and its window UDFs (see `_panes`).
///
/// `topics` and `others` (files and data frames) are keyed by their names in FROM. Columns with
/// types that streams lack are left to DataFusion. `scalars` names DataFusion's scalar functions.
#[pyfunction]
pub fn _sql_ready(
    text: &str,
    topics: HashMap<String, TopicSchema>,
    others: HashMap<String, Columns>,
    memory_bytes: usize,
    scalars: HashSet<String>,
) -> PyResult<(copy::RenderedStatement, Vec<ScalarUdf>, bool, bool, Vec<WindowUdf>)> {
    let q = parse_query(text)?;
    let known = |name: &str| {
        let (_, key) = topics.get(name)?;
        Some(tree::RelationInfo { table: key.is_some(), key: key.clone().unwrap_or_default() })
    };
    let RewrittenQuery { tree: mut statement, pseudo, in_order } =
        tree::rewrite(&q, &known).map_err(|e| raise(&e))?;
    tree::check_clauses(&q, &mut statement, &|f| scalars.contains(f), &|t| topics.contains_key(t))
        .map_err(|e| raise(&e))?;
    MemoryLimit::new(memory_bytes)
        .and_then(|limit| check_literal_ranges(&mut statement, limit))
        .map_err(|e| raise(&e))?;
    let tables: HashMap<String, Columns> =
        topics.into_iter().map(|(name, (columns, _))| (name, columns)).chain(others).collect();
    let _ = walk(&mut statement, &mut CastRewriter);
    let _ = walk(&mut statement, &mut TableOptionsExtractor::default());
    let windows =
        window_bounds::assign_windows(&mut statement).map_err(|e| raise(&q.place.annotate(&e)))?;
    let mut names = StatementNames::default();
    let _ = walk(&mut statement, &mut names);
    resolve_column_case(&mut statement, &names, &tables);
    let mut writer = ExprRewriter::default();
    for (name, shown) in &names.tables {
        for (column, ty) in tables.get(name).into_iter().flatten() {
            let Ok(ty) = Type::parse(ty) else {
                writer.known.insert(format!("{shown}.{column}"), None);
                writer.known.insert(column.clone(), None);
                continue;
            };
            let quoted = |name: &String| Ident::with_quote('"', name);
            writer.add_column(
                format!("{shown}.{column}"),
                &ty,
                ast::Expr::CompoundIdentifier(vec![quoted(shown), quoted(column)]),
            );
            writer.add_column(column.clone(), &ty, ast::Expr::Identifier(quoted(column)));
        }
    }
    writer.find_json_aliases(&mut statement);
    // In an outer scope, an alias may shadow a column of the same name.
    writer.all_columns = writer.known.clone();
    for name in names.aliases {
        writer.known.insert(name, None);
    }
    // A window's end is computed from it.
    writer.known.insert(
        window_bounds::START.to_owned(),
        Some((
            Type::Timestamp,
            ast::Expr::Identifier(Ident::with_quote('"', window_bounds::START)),
        )),
    );
    writer.tables = tables.into_keys().collect();
    let _ = walk(&mut statement, &mut writer);
    let (text, unescaped) = copy::render(&statement, q.escape_formulas).map_err(|e| raise(&e))?;
    let text = if q.explains() { format!("EXPLAIN {text}") } else { text };
    Ok((
        (text, unescaped),
        writer.udfs,
        pseudo,
        in_order,
        windows
            .into_iter()
            .map(|(name, pane)| (name, needs_whole_group(pane), lengths(pane)))
            .collect(),
    ))
}

/// Resolves unquoted column names case-insensitively where that is unambiguous.
fn resolve_column_case(
    statement: &mut Statement,
    names: &StatementNames,
    tables: &HashMap<String, Columns>,
) {
    let columns: Vec<&str> = names
        .tables
        .iter()
        .filter_map(|(name, _)| tables.get(name))
        .flatten()
        .map(|(c, _)| c.as_str())
        .collect();
    let mut others = Vec::new();
    let each = |e: &mut ast::Expr| {
        let name = match e {
            ast::Expr::Identifier(i) => Some(i),
            ast::Expr::CompoundIdentifier(parts) => parts.last_mut(),
            _ => None,
        };
        if let Some(i) = name.filter(|i| {
            i.quote_style.is_none()
                && !columns.contains(&i.value.as_str())
                && !names.aliases.contains(&i.value)
        }) && let Some(meant) = tree::match_ignoring_case(&i.value, columns.iter().copied())
        {
            others.push((i.value.clone(), meant));
        }
    };
    let _ = walk(statement, &mut ExprVisitor(each));
    for (name, meant) in others {
        tree::rename(statement, &name, &meant);
    }
}

/// Turns a dotted topic name into one quoted identifier.
struct DottedNameRewriter;
impl AstVisitor for DottedNameRewriter {
    fn pre_visit_table_factor(&mut self, t: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::Table { name, alias, args: None, .. } = t
            && name.0.len() > 1
            && let Some(last) = name.0.last().and_then(|p| p.as_ident()).cloned()
        {
            let whole = Ident { value: dotted(name), quote_style: Some('"'), span: last.span };
            *name = ObjectName::from(vec![whole]);
            // The last part can still qualify columns.
            alias.get_or_insert_with(|| TableAlias {
                explicit: true,
                name: last,
                columns: Vec::new(),
                at: None,
            });
        }
        ControlFlow::Continue(())
    }
}

/// Turns internal cast calls back into SQL CAST expressions.
struct CastRewriter;
impl AstVisitor for CastRewriter {
    fn post_visit_expr(&mut self, e: &mut ast::Expr) -> ControlFlow<Error> {
        let ast::Expr::Function(f) = e else { return ControlFlow::Continue(()) };
        let FunctionArguments::List(list) = &f.args else { return ControlFlow::Continue(()) };
        let arg = |i: usize| match list.args.get(i) {
            Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(e))) => Some(e.clone()),
            _ => None,
        };
        let text = |e: Option<ast::Expr>| match e {
            Some(ast::Expr::Value(v)) => v.value.into_string(),
            _ => None,
        };
        if dotted(&f.name) == tree::CAST {
            let ty = text(arg(1)).and_then(|t| sql_type(&Type::parse(&t).ok()?));
            if let (Some(of), Some(ty)) = (arg(0), ty) {
                *e = ast::Expr::Cast {
                    kind: CastKind::Cast,
                    expr: Box::new(of),
                    data_type: ty,
                    format: None,
                };
            }
        }
        ControlFlow::Continue(())
    }
}

/// The SQL type for a streams type.
fn sql_type(ty: &Type) -> Option<DataType> {
    Some(match ty {
        Type::Bool => DataType::Boolean,
        Type::Int => DataType::BigInt(None),
        Type::Float => DataType::Double(ast::ExactNumberInfo::None),
        Type::Decimal { precision, scale } => DataType::Decimal(
            ast::ExactNumberInfo::PrecisionAndScale(u64::from(*precision), i64::from(*scale)),
        ),
        Type::String => DataType::Varchar(None),
        Type::Bytes => DataType::Bytea,
        Type::Timestamp => DataType::Timestamp(None, ast::TimezoneInfo::None),
        Type::Json => DataType::JSON,
        // Only streams' own parser reads this.
        Type::Struct(_) | Type::Map(..) => {
            DataType::Custom(ObjectName::from(vec![Ident::new(ty.to_string())]), Vec::new())
        }
        Type::List(of) => {
            DataType::Array(ast::ArrayElemTypeDef::AngleBracket(Box::new(sql_type(of)?)))
        }
    })
}

/// A UDF that computes window starts: (name, whether it needs a group's sorted times, lengths).
type WindowUdf = (String, bool, (i64, i64, i64));

fn needs_whole_group(pane: WindowKind) -> bool {
    !matches!(pane, WindowKind::Hop { .. })
}
/// A hopping window's size and advance, a session's gap, a sliding window's size; the others are 0.
fn lengths(pane: WindowKind) -> (i64, i64, i64) {
    match pane {
        WindowKind::Hop { size, advance } => (size, advance, 0),
        WindowKind::Session { gap } => (0, gap, 0),
        WindowKind::Slide { size } => (0, 0, size),
    }
}

/// Returns the list of window starts for each timestamp in the single input column.
#[pyfunction]
pub fn _panes(lengths: (i64, i64, i64), times: &Frame) -> PyResult<Frame> {
    let pane = match lengths {
        (0, 0, size) => WindowKind::Slide { size },
        (0, gap, _) => WindowKind::Session { gap },
        (size, advance, _) => WindowKind::Hop { size, advance },
    };
    let rows = times.batch();
    let times =
        arrow_cast::cast(rows.column(0), &Type::Timestamp.arrow()).map_err(|e| value_error(&e))?;
    let times = times.as_primitive::<TimestampMillisecondType>().values();
    let mut out = ListBuilder::new(TimestampMillisecondBuilder::new());
    for starts in pane.starts(times) {
        out.values().append_slice(&starts);
        out.append(true);
    }
    let lists: ArrayRef = Arc::new(out.finish());
    let field = ArrowField::new("value", lists.data_type().clone(), true);
    let batch = RecordBatch::try_new(Arc::new(ArrowSchema::new(vec![field])), vec![lists])
        .map_err(|e| value_error(&e))?;
    Ok(Frame::new(&batch))
}

/// Computes an expression for some rows.
#[pyfunction]
pub fn _compute(expression: &str, columns: Columns, given: &Frame) -> PyResult<Frame> {
    let e: Expr = serde_json::from_str(expression).map_err(|e| value_error(&e))?;
    let schema = schema(&columns)?;
    let ready = Bound::new(&e, &schema).map_err(|e| raise(&e))?;
    let rows = given.batch();
    let own = |(c, f): (&ArrayRef, &Field)| {
        arrow_cast::cast(c, &f.ty.arrow()).map_err(|e| value_error(&e))
    };
    let own = rows.columns().iter().zip(schema.fields()).map(own).collect::<PyResult<Vec<_>>>()?;
    let value =
        ready.eval(&Chunk::new(schema, own, vec![0; rows.num_rows()])).map_err(|e| raise(&e))?;
    let field = ArrowField::new("value", value.data_type().clone(), true);
    let batch = RecordBatch::try_new(Arc::new(ArrowSchema::new(vec![field])), vec![value])
        .map_err(|e| value_error(&e))?;
    Ok(Frame::new(&batch))
}

fn schema(columns: &Columns) -> PyResult<Arc<Schema>> {
    let field = |(name, ty): &(String, String)| {
        Ok(Field::new(name, Type::parse(ty).map_err(|e| raise(&e))?))
    };
    Schema::new(columns.iter().map(field).collect::<PyResult<_>>()?, 0).map_err(|e| raise(&e))
}

/// The table names and column aliases of a statement.
#[derive(Default)]
struct StatementNames {
    /// (table, qualifier) pairs.
    tables: Vec<(String, String)>,
    aliases: Vec<String>,
}
impl AstVisitor for StatementNames {
    fn pre_visit_query(&mut self, q: &mut ast::Query) -> ControlFlow<Error> {
        for cte in q.with.iter().flat_map(|w| &w.cte_tables) {
            self.aliases.extend(cte.alias.columns.iter().map(|c| c.name.value.clone()));
        }
        ControlFlow::Continue(())
    }
    fn pre_visit_select(&mut self, s: &mut ast::Select) -> ControlFlow<Error> {
        self.aliases.extend(s.projection.iter().filter_map(|i| match i {
            SelectItem::ExprWithAlias { expr, alias } => {
                let same = matches!(expr, ast::Expr::Identifier(i) if i.value == alias.value);
                (!same).then(|| alias.value.clone())
            }
            _ => None,
        }));
        ControlFlow::Continue(())
    }
    fn pre_visit_table_factor(&mut self, t: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::Table { name, alias, args: None, .. } = t {
            let last = name.0.last().and_then(|p| p.as_ident()).map(|i| i.value.clone());
            let qualifier = alias.as_ref().map(|a| a.name.value.clone()).or(last);
            self.tables.push((dotted(name), qualifier.unwrap_or_default()));
        }
        ControlFlow::Continue(())
    }
}

type KnownColumns = BTreeMap<String, Option<(Type, ast::Expr)>>;

/// Replaces expressions with UDF calls.
#[derive(Default)]
struct ExprRewriter {
    /// Maps each spelling of a column to its type and its reference in DataFusion. `None` if the
    /// name is ambiguous.
    known: KnownColumns,
    /// Like `known`, but including the columns that an alias shadows.
    all_columns: KnownColumns,
    tables: Vec<String>,
    udfs: Vec<ScalarUdf>,
    /// Aliases of json expressions, which an outer query sees as text.
    json_aliases: HashSet<String>,
    /// GROUP BY expressions, and the placeholder columns that stand for them in other expressions.
    groups: Vec<(ast::Expr, String)>,
}
impl ExprRewriter {
    fn add_column(&mut self, name: String, ty: &Type, reference: ast::Expr) {
        let known = self.known.entry(name).or_insert_with(|| Some((ty.clone(), reference)));
        if known.as_ref().is_some_and(|(other, _)| other != ty) {
            *known = None;
        }
    }
    /// The UDF call for an expression over known columns, or `None` if streams cannot evaluate it.
    /// A JSON result is cast to text, which removes the quotes of a JSON string.
    fn udf_call(&mut self, e: &ast::Expr) -> Option<ast::Expr> {
        let known = self.udfs.len();
        let (ty, call) = self.typed(e)?;
        if ty != Type::Json || !matches!(call, ast::Expr::Function(_)) {
            return Some(call);
        }
        self.udfs.truncate(known);
        Some(self.typed(&cast(e.clone(), DataType::Varchar(None)))?.1)
    }
    /// Whether this compares JSON values, as in `place.height > 9`, which DataFusion would compare
    /// as text. Equality of two columns is excluded, because join planning needs it.
    fn compares_json(&mut self, e: &ast::Expr) -> bool {
        let sides = match e {
            ast::Expr::BinaryOp { left, op: Op::Eq | Op::NotEq, right }
                if [left, right].iter().any(|s| matches!(***s, ast::Expr::Value(_))) =>
            {
                [left, right]
            }
            ast::Expr::BinaryOp { left, op: Op::Lt | Op::LtEq | Op::Gt | Op::GtEq, right } => {
                [left, right]
            }
            ast::Expr::InList { expr, .. } => [expr, expr],
            _ => return false,
        };
        let known = self.udfs.len();
        let found = sides.iter().any(|s| self.typed(s).is_some_and(|(ty, _)| ty == Type::Json));
        self.udfs.truncate(known);
        found
    }
    fn typed(&mut self, e: &ast::Expr) -> Option<(Type, ast::Expr)> {
        let mut e = e.clone();
        let grouped = |x: &mut ast::Expr| {
            if let Some((_, name)) = self.groups.iter().find(|(g, _)| g == x) {
                *x = ast::Expr::Identifier(Ident::with_quote('"', name));
            }
        };
        let _ = walk_expr(&mut e, &mut ExprVisitor(grouped));
        // This runs second, because GROUP BY expressions are matched as written.
        let column = |x: &mut ast::Expr| {
            // `e.user.tags[0]`, where `e` is a table.
            if let ast::Expr::CompoundFieldAccess { root, access_chain } = x
                && let (ast::Expr::Identifier(of), Some(ast::AccessExpr::Dot(first))) =
                    (&**root, access_chain.first())
            {
                let name = format!("{}.{}", of.value, first.to_string().trim_matches('"'));
                if self.known.contains_key(&name) {
                    **root = ast::Expr::Identifier(Ident::with_quote('"', name));
                    access_chain.remove(0);
                }
            }
            if let ast::Expr::CompoundIdentifier(parts) = x {
                // The parts after a known column are a path into it.
                let named = |n: &usize| {
                    parts[..*n].iter().map(|p| p.value.as_str()).collect::<Vec<_>>().join(".")
                };
                if let Some(n) =
                    (1..=parts.len()).rev().find(|n| self.known.contains_key(&named(n)))
                {
                    let column = Ident::with_quote('"', named(&n));
                    *x = match parts.split_off(n) {
                        path if path.is_empty() => ast::Expr::Identifier(column),
                        path => ast::Expr::CompoundIdentifier(
                            std::iter::once(column).chain(path).collect(),
                        ),
                    };
                }
            }
        };
        let _ = walk_expr(&mut e, &mut ExprVisitor(column));
        if let ast::Expr::Identifier(i) = &e {
            return self.known.get(&i.value)?.clone();
        }
        let ours = Expr::parse(&e.to_string()).ok()?;
        let columns: Columns = ours
            .columns()
            .into_iter()
            .map(|c| Some((c.to_owned(), self.known.get(c)?.as_ref()?.0.to_string())))
            .collect::<Option<_>>()?;
        let ready = Bound::new(&ours, &*schema(&columns).ok()?).ok()?;
        if columns.is_empty() {
            let none = Chunk::new(schema(&columns).ok()?, Vec::new(), vec![0]);
            return Some((ready.ty().clone(), constant(ready.ty(), &ready.eval(&none).ok()?)?));
        }
        let json = serde_json::to_string(&ours).ok()?;
        // `_compute` must be able to read it back, and serde_json limits the nesting.
        serde_json::from_str::<Expr>(&json).ok()?;
        let name = match self.udfs.iter().find(|(_, known, ..)| *known == json) {
            Some((name, ..)) => name.clone(),
            None => {
                let name = format!("wellhead_{}", self.udfs.len());
                self.udfs.push((name.clone(), json, columns.clone(), ready.ty().to_string()));
                name
            }
        };
        let reference = |(c, _): &(String, String)| {
            self.known.get(c)?.as_ref().map(|(_, reference)| reference.clone())
        };
        Some((ready.ty().clone(), call(&name, columns.iter().filter_map(reference).collect())))
    }
    fn groups(&mut self, by: &ast::GroupByExpr) {
        let ast::GroupByExpr::Expressions(by, _) = by else { return };
        for g in by.iter().filter(|g| is_computation(g)) {
            if let Some(value) = self.typed(g) {
                let name = format!("wellhead_group_{}", self.groups.len());
                self.all_columns.insert(name.clone(), Some(value.clone()));
                self.known.insert(name.clone(), Some(value));
                self.groups.push((g.clone(), name));
            }
        }
    }
}

/// A topic's name may have dots.
fn dotted(name: &ObjectName) -> String {
    name.0
        .iter()
        .filter_map(|p| p.as_ident())
        .map(|i| i.value.as_str())
        .collect::<Vec<_>>()
        .join(".")
}

fn call(name: &str, args: Vec<ast::Expr>) -> ast::Expr {
    let args = args.into_iter().map(|e| FunctionArg::Unnamed(FunctionArgExpr::Expr(e))).collect();
    ast::Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args,
            clauses: Vec::new(),
        }),
        within_group: Vec::new(),
        filter: None,
        null_treatment: None,
        over: None,
    })
}

/// Converts a value to a SQL literal.
fn constant(ty: &Type, value: &ArrayRef) -> Option<ast::Expr> {
    let text = |s: String| ast::Expr::Value(ast::Value::SingleQuotedString(s).into());
    if value.is_null(0) {
        return Some(cast(ast::Expr::Value(ast::Value::Null.into()), sql_type(ty)?));
    }
    Some(match ty {
        Type::Bool => ast::Expr::Value(ast::Value::Boolean(value.as_boolean().value(0)).into()),
        Type::String | Type::Json => text(value.as_string::<i32>().value(0).to_owned()),
        Type::Timestamp => {
            let at = value.as_primitive::<TimestampMillisecondType>().value(0);
            let zone = text("Timestamp(Millisecond, Some(\"UTC\"))".to_owned());
            call(
                "arrow_cast",
                vec![ast::Expr::Value(ast::Value::Number(at.to_string(), false).into()), zone],
            )
        }
        Type::Int | Type::Float | Type::Decimal { .. } => {
            cast(text(arrow_cast::display::array_value_to_string(value, 0).ok()?), sql_type(ty)?)
        }
        Type::Bytes | Type::List(_) | Type::Struct(_) | Type::Map(..) => return None,
    })
}

/// Whether to evaluate this in a UDF. Comparisons and logic stay in DataFusion, which plans joins
/// and filters with them.
fn is_computation(e: &ast::Expr) -> bool {
    use ast::Expr as E;
    match e {
        E::BinaryOp { op: Op::Arrow | Op::LongArrow, .. } | E::CompoundFieldAccess { .. } => true,
        E::BinaryOp { op, .. } => matches!(
            op,
            Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::Modulo | Op::StringConcat
        ),
        E::Function(f) => {
            let name = dotted(&f.name).to_ascii_lowercase();
            // Older versions of the Python package lack these two.
            !tree::NATIVE.contains(&name.as_str()) || name == "array_sum" || name == "array_avg"
        }
        E::Cast { .. }
        | E::Extract { .. }
        | E::Substring { .. }
        | E::Trim { .. }
        | E::Position { .. } => true,
        E::Ceil { .. } | E::Floor { .. } => true,
        _ => false,
    }
}

impl AstVisitor for ExprRewriter {
    fn pre_visit_query(&mut self, q: &mut ast::Query) -> ControlFlow<Error> {
        self.order_json_by_value(q);
        ControlFlow::Continue(())
    }
    fn pre_visit_select(&mut self, s: &mut ast::Select) -> ControlFlow<Error> {
        // `FROM orders` has its columns by now.
        s.flavor = ast::SelectFlavor::Standard;
        in_subquery::rewrite_nulls(s);
        self.groups(&s.group_by);
        let ours = |t: &TableFactor| match t {
            TableFactor::Table { name, args: None, .. } => self.tables.contains(&dotted(name)),
            _ => false,
        };
        if !s.from.is_empty()
            && s.from.iter().all(|f| ours(&f.relation) && f.joins.iter().all(|j| ours(&j.relation)))
        {
            // A SELECT's own aliases are not visible in its select list or WHERE clause.
            let reduced = std::mem::replace(&mut self.known, self.all_columns.clone());
            let _ = walk_items(&mut s.projection, self);
            if let Some(e) = &mut s.selection {
                let _ = walk_expr(e, self);
            }
            self.known = reduced;
        }
        ControlFlow::Continue(())
    }
    fn pre_visit_expr(&mut self, e: &mut ast::Expr) -> ControlFlow<Error> {
        self.aggregate_json_by_value(e);
        self.compare_json_aliases(e);
        // A path into a JSON column, as opposed to `table.column`.
        let path = match &*e {
            ast::Expr::CompoundIdentifier(parts) => {
                let parts: Vec<_> = parts.iter().map(|p| p.value.as_str()).collect();
                !self.known.contains_key(&parts.join("."))
            }
            _ => false,
        };
        if (is_computation(e) || path || self.compares_json(e))
            && let Some(call) = self.udf_call(e)
        {
            *e = call;
        }
        ControlFlow::Continue(())
    }
    fn post_visit_expr(&mut self, e: &mut ast::Expr) -> ControlFlow<Error> {
        match e {
            // `user.age`, where that is the name of one column.
            ast::Expr::CompoundIdentifier(parts) => {
                let name: Vec<&str> = parts.iter().map(|p| p.value.as_str()).collect();
                if let Some(Some((_, reference @ ast::Expr::Identifier(_)))) =
                    self.known.get(&name.join("."))
                {
                    *e = reference.clone();
                }
            }
            // A part may be walked twice.
            ast::Expr::BinaryOp { left, op: op @ (Op::Divide | Op::Modulo), right }
                if !is_nullif(right) =>
            {
                let zero = ast::Expr::Value(ast::Value::Number("0".to_owned(), false).into());
                **right = call("nullif", vec![(**right).clone(), zero]);
                if *op == Op::Divide {
                    **left = cast((**left).clone(), DataType::Double(ast::ExactNumberInfo::None));
                }
            }
            ast::Expr::Cast { kind: kind @ CastKind::Cast, .. } => *kind = CastKind::TryCast,
            // DataFusion's parser would take a following AND as part of the operand.
            ast::Expr::IsDistinctFrom(..) | ast::Expr::IsNotDistinctFrom(..) => {
                *e = ast::Expr::Nested(Box::new(e.clone()));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

fn is_nullif(e: &ast::Expr) -> bool {
    matches!(e, ast::Expr::Function(f) if dotted(&f.name) == "nullif")
}

fn cast(e: ast::Expr, to: DataType) -> ast::Expr {
    ast::Expr::Cast { kind: CastKind::TryCast, expr: Box::new(e), data_type: to, format: None }
}
