//! Rewrites queries: resolves the names of relations and columns, and assembles the translation.

use super::casts::Type;
use super::expressions::{Facts, Known, is_catalog_schema, typed_null};
use super::objects::Objects;
use super::relations::{Relation, RelationColumn, Values};
use super::syntax::{identifier, name_of, parse_query, split_name, verbatim, words};
use super::{ColumnHint, Context, Translation};
use crate::types::PgType;
use sqlparser::ast::{
    AccessExpr, Cte, Expr, JoinConstraint, JoinOperator, ObjectName, OrderBy, Query, Select,
    SelectItem, SelectItemQualifiedWildcardKind, SetExpr, SetOperator, SetQuantifier, TableAlias,
    TableFactor, TableWithJoins, Value,
};
use std::collections::{BTreeMap, HashSet};
use wellhead_base::{Error, Result, SqlState};

/// The state of one translation.
pub struct Rewriter<'a> {
    pub objects: Objects<'a>,
    pub uses_catalog: bool,
    pub parameters: BTreeMap<usize, PgType>,
    pub settings: Vec<(String, String, bool)>,
    /// Counts the columns, tables and functions that only the engine can check.
    pub unchecked_names: usize,
    pub aggregates: usize,
    /// Whether the current expression may be evaluated other than exactly once.
    pub is_conditional: bool,
    /// One entry for each mention.
    pub relations: Vec<&'static Relation>,
    /// The relations whose columns the query may read without naming them.
    whole_relations: HashSet<&'static str>,
    /// The FROM items of each enclosing SELECT.
    scopes: Vec<Vec<Source>>,
    /// The visible WITH queries, each with the number of its mentions.
    named_queries: Vec<(Source, usize)>,
}

/// What is known of the rows of a query or a FROM item.
#[derive(Clone, Default)]
pub struct Shape {
    /// The first columns, or all if `is_complete`.
    pub columns: Vec<Output>,
    pub is_complete: bool,
    pub is_empty: bool,
}

#[derive(Clone)]
pub struct Output {
    pub name: String,
    pub facts: Facts,
}

#[derive(Clone, Default)]
struct Source {
    name: String,
    shape: Shape,
    relation: Option<&'static Relation>,
}

impl<'a> Rewriter<'a> {
    pub fn new(context: &'a dyn Context) -> Self {
        Rewriter {
            objects: Objects::new(context),
            uses_catalog: false,
            parameters: BTreeMap::new(),
            settings: Vec::new(),
            unchecked_names: 0,
            aggregates: 0,
            is_conditional: true,
            relations: Vec::new(),
            whole_relations: HashSet::new(),
            scopes: Vec::new(),
            named_queries: Vec::new(),
        }
    }

    pub fn translate(mut self, mut query: Query, text: &str) -> Result<Option<Translation>> {
        let shape = self.query(&mut query, true)?;
        if !self.uses_catalog {
            return Ok(None);
        }

        let words: HashSet<_> = words(text).map(str::to_ascii_lowercase).collect();
        self.relations.sort_by_key(|relation| relation.name);
        self.relations.dedup_by_key(|relation| relation.name);
        let mut definitions = Vec::new();
        for relation in &self.relations {
            let is_whole = self.whole_relations.contains(relation.name);
            definitions
                .push(relation.definition(&self.objects, |c| is_whole || words.contains(c))?);
        }

        let with = query.with.take();
        let keyword =
            if with.as_ref().is_some_and(|with| with.recursive) { " RECURSIVE" } else { "" };
        definitions.extend(with.iter().flat_map(|with| &with.cte_tables).map(Cte::to_string));
        let sql = match definitions[..] {
            [] => query.to_string(),
            _ => format!("WITH{keyword} {} {query}", definitions.join(", ")),
        };

        let columns = shape.columns.into_iter().map(hint).collect::<Result<_>>()?;
        let parameters = self.parameters.into_iter().collect();
        Ok(Some(Translation { sql, columns, parameters, settings: self.settings }))
    }

    /// `is_result` says that its rows go to the client.
    pub fn query(&mut self, query: &mut Query, is_result: bool) -> Result<Shape> {
        let visible = self.named_queries.len();
        if let Some(with) = &mut query.with {
            let mut is_recursive = false;
            for cte in &mut with.cte_tables {
                is_recursive |= self.named_query(cte, with.recursive)?;
            }
            with.recursive = is_recursive;
        }

        let shape = match &mut *query.body {
            SetExpr::Select(select) => {
                let shape = self.select(select, &mut query.order_by, is_result)?;
                if is_result {
                    type_nulls(select)?;
                }
                shape
            }
            body => self.set_expression(body, is_result)?,
        };
        self.all_in(&mut query.limit_clause)?;
        self.named_queries.truncate(visible);
        Ok(shape)
    }

    pub fn column(&mut self, table: Option<&str>, name: &str) -> Facts {
        for scope in self.scopes.iter().rev() {
            let sources = || scope.iter().filter(|s| table.is_none_or(|table| s.name == table));
            if let Some(found) = sources().flat_map(|s| &s.shape.columns).find(|c| c.name == name) {
                return found.facts.clone();
            }
            if sources().any(|source| table.is_some() || !source.shape.is_complete) {
                break;
            }
        }
        self.unchecked_names += 1;
        Facts::default()
    }

    pub fn may_have_column(&self, name: &str) -> bool {
        let mut shapes = self.scopes.iter().flatten().map(|source| &source.shape);
        shapes.any(|shape| !shape.is_complete || shape.columns.iter().any(|c| c.name == name))
    }

    /// Returns whether it is still recursive.
    fn named_query(&mut self, cte: &mut Cte, may_recurse: bool) -> Result<bool> {
        let query = &mut *cte.query;
        let (true, None, SetExpr::SetOperation { left, op, set_quantifier, right }) =
            (may_recurse, &query.with, &mut *query.body)
        else {
            let shape = self.query(query, false)?;
            self.named_queries.push((Source::new(shape, Some(&cte.alias)), 0));
            return Ok(may_recurse);
        };

        let shape = self.set_expression(left, false)?.types_only();
        let (index, relations) = (self.named_queries.len(), self.relations.len());
        self.named_queries.push((Source::new(shape, Some(&cte.alias)), 0));
        self.set_expression(right, false)?;

        let (source, mentions) = &self.named_queries[index];
        let walks_types = self.relations[relations..].iter().any(|r| r.name == "pg_type");
        let is_plain = (*op, *set_quantifier) == (SetOperator::Union, SetQuantifier::All)
            && query.limit_clause.is_none();
        if *mentions > 0
            && walks_types
            && is_plain
            && let Some(unrolled) = unroll(&cte.alias, source, left, right)
        {
            *query = unrolled;
            return Ok(false);
        }
        Ok(*mentions > 0)
    }

    fn set_expression(&mut self, body: &mut SetExpr, is_result: bool) -> Result<Shape> {
        match body {
            SetExpr::Select(select) => self.select(select, &mut None, is_result),
            SetExpr::Query(query) => self.query(query, is_result),
            SetExpr::SetOperation { left, right, .. } => {
                let mut shape = self.set_expression(left, is_result)?.types_only();
                let others = self.set_expression(right, is_result)?.columns;
                for (column, other) in shape.columns.iter_mut().zip(others) {
                    column.facts = Facts::one_of(&[column.facts.clone(), other.facts]);
                }
                Ok(shape)
            }
            _ => self.all_in(body).map(|_| Shape::default()),
        }
    }

    fn select(
        &mut self,
        select: &mut Select,
        order_by: &mut Option<OrderBy>,
        is_result: bool,
    ) -> Result<Shape> {
        let was_conditional = std::mem::replace(&mut self.is_conditional, true);
        self.scopes.push(Vec::new());
        let mut shape = Shape { is_complete: true, ..Shape::default() };
        for item in &mut select.from {
            shape.is_empty |= self.joined_tables(item)?;
        }

        // An aggregate gives a row even for no rows, and an unchecked function may be one.
        let before = (self.aggregates, self.unchecked_names);
        let runs_once = is_result && select.from.is_empty() && select.selection.is_none();
        for item in &mut select.projection {
            self.is_conditional = !runs_once || !is_call(item);
            let part = self.select_item(item, is_result)?;
            if shape.is_complete {
                shape.columns.extend(part.columns);
                shape.is_complete = part.is_complete;
            }
        }
        shape.is_empty &= before == (self.aggregates, self.unchecked_names);
        shape.is_empty &= select.having.is_none();

        self.is_conditional = true;
        self.all_in(&mut select.distinct)?;
        self.all_in(&mut select.selection)?;
        self.all_in(&mut select.group_by)?;
        self.all_in(&mut select.having)?;
        self.all_in(&mut select.named_window)?;
        self.all_in(order_by)?;
        self.scopes.pop();
        self.is_conditional = was_conditional;
        Ok(shape)
    }

    fn select_item(&mut self, item: &mut SelectItem, is_result: bool) -> Result<Shape> {
        let (name, expr) = match item {
            SelectItem::UnnamedExpr(expr) => (column_name(expr), expr),
            SelectItem::ExprWithAlias { expr, alias } => (Some(name_of(alias)), expr),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                let (schema, table) = split_name(name);
                if schema.as_deref().is_some_and(is_catalog_schema) {
                    *name = identifier(&table).into();
                }
                return Ok(self.wildcard(Some(&table)));
            }
            SelectItem::Wildcard(_) => return Ok(self.wildcard(None)),
            _ => return Ok(Shape::default()),
        };

        let mut facts = self.expression(expr)?;
        if is_result && matches!(facts.ty, Type::Reference(_) | Type::Vector(_)) {
            *expr = verbatim(self.text_of(expr, facts.ty)?)?;
            facts = Facts::default();
        }
        // The reader may be on the nullable side of an outer join.
        facts.known = match facts.known {
            Known::Literal(value) => Known::ValueOrNull(value),
            Known::Parameter(_) => Known::Nothing,
            known => known,
        };

        if let (SelectItem::UnnamedExpr(expr), Some(name)) = (&*item, &name)
            && column_name(expr).as_ref() != Some(name)
        {
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: identifier(name) };
        }
        let columns = vec![Output { name: name.unwrap_or_else(|| "?column?".to_owned()), facts }];
        Ok(Shape { columns, is_complete: true, is_empty: false })
    }

    fn wildcard(&mut self, table: Option<&str>) -> Shape {
        let mut shape = Shape { is_complete: true, ..Shape::default() };
        let scope = self.scopes.last().into_iter().flatten();
        for source in scope.filter(|source| table.is_none_or(|table| source.name == table)) {
            self.whole_relations.extend(source.relation.map(|relation| relation.name));
            if shape.is_complete {
                shape.columns.extend(source.shape.columns.iter().cloned());
                shape.is_complete = source.shape.is_complete;
            }
        }
        shape.is_complete &= !shape.columns.is_empty();
        shape
    }

    /// Returns whether they give no row.
    fn joined_tables(&mut self, tables: &mut TableWithJoins) -> Result<bool> {
        use JoinOperator::{CrossJoin, FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};
        let mut is_empty = self.table(&mut tables.relation)?;
        for join in &mut tables.joins {
            let is_other_empty = self.table(&mut join.relation)?;
            self.all_in(&mut join.join_operator)?;
            let constraint;
            (is_empty, constraint) = match &join.join_operator {
                Join(on) | Inner(on) | CrossJoin(on) => (is_empty || is_other_empty, on),
                Left(on) | LeftOuter(on) => (is_empty, on),
                Right(on) | RightOuter(on) | FullOuter(on) => (false, on),
                _ => (false, &JoinConstraint::Natural),
            };

            // These merge and reorder columns, which only the engine tracks.
            if matches!(constraint, JoinConstraint::Natural | JoinConstraint::Using(_)) {
                self.wildcard(None);
                self.scopes
                    .last_mut()
                    .into_iter()
                    .flatten()
                    .for_each(|s| s.shape = Shape::default());
            }
        }
        Ok(is_empty)
    }

    /// Adds a FROM item to the scope. Returns whether it is empty.
    fn table(&mut self, factor: &mut TableFactor) -> Result<bool> {
        let source = match factor {
            TableFactor::Table { name, alias, args: None, .. } => self.named_table(name, alias)?,
            TableFactor::Table { name, alias, args: Some(arguments), .. } => {
                let (schema, function) = split_name(name);
                if schema.as_deref().is_some_and(is_catalog_schema) {
                    self.uses_catalog = true;
                    *name = ObjectName(name.0.split_off(name.0.len() - 1));
                }

                let alias = alias.get_or_insert_with(|| plain_alias(&function)).clone();
                let column = alias.columns.first().map_or(&alias.name, |column| &column.name);
                if SCALAR_FUNCTIONS.contains(&function.as_str()) {
                    let arguments: Vec<_> = arguments.args.iter().map(|a| a.to_string()).collect();
                    let sql = format!("SELECT {name}({}) AS {column}", arguments.join(", "));
                    if let Some(query) = parse_query(&sql) {
                        let (subquery, alias) = (Box::new(query), Some(alias));
                        *factor =
                            TableFactor::Derived { lateral: false, subquery, alias, sample: None };
                        return self.table(factor);
                    }
                }

                self.all_in(&mut arguments.args)?;
                let columns = vec![Output { name: name_of(column), facts: Facts::default() }];
                let is_series = function == "generate_series" && alias.columns.len() <= 1;
                let shape = Shape { columns, is_complete: true, is_empty: false };
                Source::new(if is_series { shape } else { Shape::default() }, Some(&alias))
            }
            TableFactor::Derived { subquery, alias, .. } => {
                Source::new(self.query(subquery, false)?, alias.as_ref())
            }
            TableFactor::NestedJoin { table_with_joins, .. } => {
                return self.joined_tables(table_with_joins);
            }
            _ => self.all_in(factor).map(|_| Source::default())?,
        };

        let is_empty = source.shape.is_empty;
        self.unchecked_names += usize::from(!source.shape.is_complete);
        self.scopes.last_mut().expect("a FROM item is in a SELECT").push(source);
        Ok(is_empty)
    }

    fn named_table(
        &mut self,
        name: &mut ObjectName,
        alias: &mut Option<TableAlias>,
    ) -> Result<Source> {
        let (schema, table) = split_name(name);
        let mut named = self.named_queries.iter_mut().rev().filter(|_| schema.is_none());
        if let Some((source, mentions)) = named.find(|(source, _)| source.name == table) {
            *mentions += 1;
            let renamed =
                alias.as_ref().map(|alias| Source::new(source.shape.clone(), Some(alias)));
            return Ok(renamed.unwrap_or_else(|| source.clone()));
        }

        let Some(relation) = Relation::find(schema.as_deref(), &table) else {
            if schema.as_deref().is_some_and(is_catalog_schema) {
                return Err(Error::sql(
                    SqlState::UndefinedTable,
                    format!(
                        "there is no table {name}: Wellhead has only a part of PostgreSQL's catalog, \
                     such as pg_class and information_schema.columns"
                    ),
                ));
            }
            let name = alias.as_ref().map_or(table, |alias| name_of(&alias.name));
            return Ok(Source { name, ..Source::default() });
        };

        self.uses_catalog = true;
        self.relations.push(relation);
        *name = identifier(&relation.query_name()).into();
        let alias = alias.get_or_insert_with(|| plain_alias(&table));
        if !alias.columns.is_empty() {
            self.whole_relations.insert(relation.name);
        }
        Ok(Source { relation: Some(relation), ..Source::new(relation.into(), Some(alias)) })
    }
}

/// The functions of one value that clients call in FROM, where the engine takes only sets.
const SCALAR_FUNCTIONS: [&str; 5] =
    ["current_database", "current_schema", "current_setting", "string_to_array", "version"];

impl Source {
    fn new(mut shape: Shape, alias: Option<&TableAlias>) -> Source {
        for (column, name) in shape.columns.iter_mut().zip(alias.iter().flat_map(|a| &a.columns)) {
            column.name = name_of(&name.name);
        }
        Source { name: alias.map_or_default(|a| name_of(&a.name)), shape, relation: None }
    }
}

impl Shape {
    /// What still holds when a set operation adds other rows.
    fn types_only(mut self) -> Shape {
        self.columns.iter_mut().for_each(|column| column.facts.known = Known::Nothing);
        Shape { is_empty: false, ..self }
    }
}

impl From<&Relation> for Shape {
    fn from(relation: &Relation) -> Shape {
        let output = |RelationColumn { name, ty, values }| {
            let known = match values {
                Values::Varying => Known::Nothing,
                Values::Null => Known::Null,
                Values::Constant(value) => Known::ValueOrNull(value.to_owned()),
            };
            Output { name: name.to_owned(), facts: Facts { ty, known } }
        };
        let columns = relation.columns().map(output).collect();
        Shape { columns, is_complete: true, is_empty: relation.is_empty() }
    }
}

/// Unrolls a recursion over `pg_type`, as only DataFusion runs WITH RECURSIVE. Types nest one
/// level deep, as an array and its element. If the next level has a row, a cast fails.
fn unroll(alias: &TableAlias, source: &Source, start: &SetExpr, step: &SetExpr) -> Option<Query> {
    let names = source.shape.columns.iter().map(|column| identifier(&column.name).to_string());
    let names = source.shape.is_complete.then(|| names.collect::<Vec<_>>().join(", "))?;
    let after = |level| format!("(WITH {alias} AS (SELECT * FROM {level}) {step})");
    let (one, two) = (after("_level_0"), after("_level_1"));
    parse_query(&format!(
        "WITH _level_0 ({names}) AS ({start}), _level_1 ({names}) AS {one}, \
         _level_2 ({names}) AS {two} \
         SELECT * FROM _level_0 UNION ALL SELECT * FROM _level_1 WHERE (SELECT CAST(CASE count(*) \
         WHEN 0 THEN 'true' ELSE 'a recursion over pg_type can take only one step' END AS boolean) \
         FROM _level_2)"
    ))
}

/// PostgreSQL gives a bare NULL the type `text`.
fn type_nulls(select: &mut Select) -> Result<()> {
    for item in &mut select.projection {
        if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item
            && *expr == Expr::value(Value::Null)
        {
            *expr = typed_null(Type::Unknown)?;
        }
    }
    Ok(())
}

fn is_call(item: &SelectItem) -> bool {
    use SelectItem::{ExprWithAlias, UnnamedExpr};
    let (UnnamedExpr(expr) | ExprWithAlias { expr, .. }) = item else { return false };
    matches!(expr, Expr::Function(function) if split_name(&function.name).1 == "set_config")
}

/// The name that PostgreSQL gives to a column without an alias.
fn column_name(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Identifier(ident) => Some(name_of(ident)),
        Expr::CompoundIdentifier(parts) => parts.last().map(name_of),
        Expr::Function(function) => Some(split_name(&function.name).1),
        Expr::Nested(expr) | Expr::Collate { expr, .. } => column_name(expr),
        Expr::Cast { expr, data_type, .. } => column_name(expr).or_else(|| {
            let name = data_type.to_string().to_ascii_lowercase();
            let name = name.trim_start_matches("pg_catalog.").split(['(', '[']).next()?;
            Some(match Type::named(name) {
                Some(Type::Plain(ty)) => ty.base.definition().name.to_owned(),
                _ => name.to_owned(),
            })
        }),
        Expr::Case { else_result, .. } => {
            let inner = else_result.as_deref().and_then(column_name);
            Some(inner.unwrap_or_else(|| "case".to_owned()))
        }
        Expr::CompoundFieldAccess { root, access_chain } => {
            let field = access_chain.iter().rev().find_map(|access| match access {
                AccessExpr::Dot(field) => Some(field),
                AccessExpr::Subscript(_) => None,
            });
            column_name(field.unwrap_or(root))
        }
        Expr::Subquery(query) => match query.body.as_select()?.projection.first()? {
            SelectItem::UnnamedExpr(expr) => column_name(expr),
            SelectItem::ExprWithAlias { alias, .. } => Some(name_of(alias)),
            _ => None,
        },
        Expr::Array(_) => Some("array".to_owned()),
        Expr::Exists { negated: false, .. } => Some("exists".to_owned()),
        Expr::Extract { .. } => Some("extract".to_owned()),
        _ => None,
    }
}

fn plain_alias(name: &str) -> TableAlias {
    TableAlias { explicit: true, name: identifier(name), columns: Vec::new(), at: None }
}

fn hint(Output { name, facts }: Output) -> Result<ColumnHint> {
    let ty = match facts.ty {
        Type::Plain(ty) => Some(ty),
        Type::Reference(_) | Type::Element => {
            return Err(Error::invalid_arg(format!(
                "`*` cannot return the column {name}, whose type exists only in the catalog: \
                 name it in the select list"
            )));
        }
        _ => None,
    };
    Ok(ColumnHint { name: Some(name), ty })
}
