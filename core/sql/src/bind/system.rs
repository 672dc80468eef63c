//! Binds the relations of PostgreSQL's catalog, and the types that only they have.

use super::Binder;
use super::naming::function_name;
use super::postgres_calls::parse;
use super::scope::Binding;
use crate::plan::{
    Body, ColumnId, FromItem, Item, JoinKind, Located, Naming, Query, Select, Source,
};
use crate::syntax::{arguments_of, integer, name_parts, query_position, unnested};
use crate::system::System;
use crate::system::names::array_text;
use crate::system::relations::{Relation, Values};
use crate::system::types::{ObjectKind, PgType, SystemType};
use crate::typing::postgres::evaluate;
use crate::typing::{self, Typed};
use crate::{Position, Postgres, SqlType};
use sqlparser::ast::{self, AccessExpr, Expr as E};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar, lit};

impl<'a> Binder<'a> {
    /// None unless the statement may read the catalog.
    pub fn system(&self) -> Option<(&'a System, &'a Postgres)> {
        self.text.system.as_deref().zip(self.postgres())
    }

    /// The rows of a relation of the catalog. Each varying column is one list of texts.
    pub fn system_relation(
        &mut self,
        name: &str,
        position: Position,
    ) -> Result<Option<(Source, Vec<ColumnId>)>> {
        let Some(((system, pg), relation)) = self.system().zip(Relation::find(name)) else {
            return Ok(None);
        };
        let rows = relation.rows(system);
        let mut select = Select { position, ..Select::default() };
        let mut lists = Vec::new();
        let mut cells = Vec::new();
        for column in relation.columns() {
            let text = match column.values {
                Values::Constant(text) => typing::literal(text.into()),
                Values::Varying if !rows.is_empty() => {
                    let values = rows.iter().map(|row| row[lists.len()].as_ref());
                    let list = typing::literal(array_text(values).into());
                    lists.push(pg.convert(list, &SqlType::List(SqlType::String.into()))?.expr);
                    cells.push(self.columns.add(column.name, SqlType::String));
                    self.typed(cells[cells.len() - 1])
                }
                _ => typing::literal(Scalar::Null),
            };
            let value = pg.convert(text, &column.ty.sql_type())?.with_system_type(Some(column.ty));
            let id = self.add_column_like(column.name, &value);
            select.items.push(Item { id, expr: value.expr, naming: Naming::Alias, position });
        }

        if rows.is_empty() {
            select.filter = Some(Located { expr: lit(false), position });
        } else {
            let source = Source::Unnest { lists, ordinality: false, members: Vec::new() };
            select.from = Some(self.input("cells", (source, cells), false, position).item);
        }
        let (source, ids) = self.derived(Query::of_select(select));
        for (id, column) in ids.iter().zip(relation.columns()) {
            if let Values::Constant(text) = column.values {
                self.constants.push((*id, text));
            }
        }
        Ok(Some((source, ids)))
    }

    /// Whether a subquery reads an empty relation of the catalog, so that no engine has to run it.
    pub fn has_no_rows(&self, query: &Query) -> bool {
        let (Body::Select(select), Some(_)) = (&query.body, self.system()) else { return false };
        let is_empty =
            |item: &FromItem| matches!(&item.source, Source::Query(q) if self.has_no_rows(q));

        let mut has_none = select.from.as_ref().is_some_and(is_empty);
        for join in &select.joins {
            has_none = match join.kind {
                JoinKind::Inner | JoinKind::Semi => has_none || is_empty(&join.right),
                JoinKind::Left | JoinKind::Anti => has_none,
                JoinKind::Right | JoinKind::Full => false,
            };
        }
        has_none |= select.filter.as_ref().is_some_and(|filter| filter.expr == lit(false));
        has_none && select.group_by.is_none()
    }

    /// None for an expression that means the same without the catalog.
    pub fn system_node(&mut self, e: &E) -> Result<Option<Typed>> {
        if self.system().is_none() {
            return Ok(None);
        }
        match e {
            E::Identifier(name) => self.system_keyword(name),
            E::Function(call) => match self.kept_type(call) {
                Some(ty) => Ok(Some(self.function(e, call)?.with_system_type(Some(ty)))),
                None => self.system_function(call),
            },
            // Drivers guard subqueries that no engine can run, such as a correlated recursion.
            E::Case { operand: None, conditions, .. } => {
                for ast::CaseWhen { condition, result } in conditions {
                    if let E::Subquery(query) = unnested(result)
                        && self.is_never_true(condition)
                    {
                        self.unreached.push(query_position(query));
                    }
                }
                Ok(None)
            }
            E::Cast { expr, data_type, .. } => {
                match SystemType::named(&data_type.to_string().to_ascii_lowercase()) {
                    None | Some(SystemType::Plain(_)) => Ok(None),
                    Some(ty) => self.system_cast(expr, ty).map(Some),
                }
            }
            E::CompoundFieldAccess { root, access_chain } => match &access_chain[..] {
                [AccessExpr::Dot(E::Identifier(field))] => self.expanded_field(root, &field.value),
                _ => Ok(None),
            },
            // The function with the id 0 is none.
            E::BinaryOp {
                left,
                op: op @ (ast::BinaryOperator::Eq | ast::BinaryOperator::NotEq),
                right,
            } if integer(right) == Some(0) && self.is_column_of(left, SystemType::Procedure) => {
                let name = self.expr(left)?;
                self.template(&format!("_1 {op} '-'"), vec![name]).map(Some)
            }
            _ => Ok(None),
        }
    }

    fn system_column(&self, e: &E) -> Option<Typed> {
        let (_, column) = self.column(&name_parts(unnested(e))?).ok()?;
        Some(column.value)
    }

    fn is_column_of(&self, e: &E, ty: SystemType) -> bool {
        self.system_column(e).is_some_and(|value| value.system_type == Some(ty))
    }

    /// Whether a condition compares a constant column of the catalog with another text.
    fn is_never_true(&self, condition: &E) -> bool {
        let E::BinaryOp { left, op: ast::BinaryOperator::Eq, right } = unnested(condition) else {
            return false;
        };
        let E::Value(written) = unnested(right) else { return false };
        let ast::Value::SingleQuotedString(written) = &written.value else { return false };
        let Some(Typed { expr, ty: SqlType::String, .. }) = self.system_column(left) else {
            return false;
        };
        self.constants.iter().any(|(id, text)| id.expr() == expr && text != written)
    }

    /// The type of a call that only chooses or collects values of the catalog's columns.
    fn kept_type(&self, call: &ast::Function) -> Option<SystemType> {
        let name = function_name(call);
        let ast::FunctionArguments::List(list) = &call.args else { return None };
        if !matches!(name.as_str(), "array_agg" | "coalesce") {
            return None;
        }
        let mut types = list.args.iter().map(|argument| match argument {
            ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(e)) => {
                self.system_column(e)?.system_type
            }
            _ => None,
        });
        let first = types.next()??;
        match (name.as_str(), first) {
            ("array_agg", SystemType::Plain(ty)) if !ty.is_array => {
                Some(SystemType::Plain(PgType::array_of(ty.base)))
            }
            ("coalesce", _) => types.all(|ty| ty == Some(first)).then_some(first),
            _ => None,
        }
    }

    /// The element `x` or its position `n`, of a row of `_pg_expandarray`.
    fn expanded_field(&mut self, row: &E, field: &str) -> Result<Option<Typed>> {
        let is_field = |name: &str| field.eq_ignore_ascii_case(name);
        if let E::Function(call) = unnested(row)
            && function_name(call) == "_pg_expandarray"
            && (is_field("x") || is_field("n"))
        {
            let array = self.exprs(&arguments_of(call)?)?;
            let text =
                if is_field("x") { "unnest(_1)" } else { "generate_series(1, cardinality(_1))" };
            return self.template(text, array).map(Some);
        }
        if !self.is_column_of(row, SystemType::Element) {
            return Ok(None);
        }
        if !is_field("x") {
            let why = format!("cannot read the field {field} of {row}: read it of the call itself");
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        Ok(Some(self.expr(row)?.with_system_type(None)))
    }

    fn system_cast(&mut self, operand: &E, to: SystemType) -> Result<Typed> {
        self.expect_parameter(operand, SqlType::String);
        let value = self.expr(operand)?;
        let value = match to {
            _ if value.system_type == Some(to) => value,
            SystemType::Reference(kind) if value.ty == SqlType::String => {
                self.object_id(kind, &value, false)?
            }
            SystemType::Procedure => match constant_text("a cast to regproc", &value)? {
                Some(name) => typing::literal(name.trim_start_matches("pg_catalog.").into()),
                None => value,
            },
            _ => value,
        };
        let ty = to.sql_type();
        Ok(Typed::new(self.convert(value, &ty)?, ty).with_system_type(Some(to)))
    }

    /// The id of the object that a constant names.
    pub fn object_id(&self, kind: ObjectKind, name: &Typed, may_be_missing: bool) -> Result<Typed> {
        let (system, pg) = self.system().expect("the caller has checked that");
        let name = constant_text("a cast of a name to its id", name)?;
        let found = name.as_ref().map(|name| system.find_object(kind, name)).transpose()?.flatten();
        if let (Some(name), None, false) = (name, found, may_be_missing) {
            let (state, noun, list) = match kind {
                ObjectKind::Class => (SqlState::UndefinedTable, "table", "pg_class"),
                ObjectKind::Type => (SqlState::UndefinedObject, "type", "pg_type"),
                ObjectKind::Schema => (SqlState::UndefinedObject, "schema", "pg_namespace"),
            };
            let why = format!("there is no {noun} {name}: {list} lists those that exist");
            return Err(Error::sql(state, why));
        }

        let id = typing::literal(found.map_or(Scalar::Null, |oid| i64::from(oid).into()));
        Ok(pg.convert(id, &SqlType::Int)?.with_system_type(Some(SystemType::Reference(kind))))
    }

    /// The text of an object id or a vector. Any other value stays as it is.
    pub fn printed(&mut self, value: Typed) -> Result<Typed> {
        match (value.system_type, self.system()) {
            (Some(SystemType::Reference(kind)), Some((system, _))) => {
                let name = self.looked_up(&value, &system.printed_names(kind))?;
                self.template("coalesce(_1, CAST(_2 AS text))", vec![name, value])
            }
            (Some(SystemType::Vector(_)), _) => {
                self.template("array_to_string(_1, ' ')", vec![value])
            }
            _ => Ok(value),
        }
    }

    /// A client gets object ids and vectors as they are printed.
    pub fn with_printed_result(&mut self, mut query: Query) -> Result<Query> {
        let is_printed = |id: &ColumnId| {
            let ty = self.columns[*id].system_type;
            matches!(ty, Some(SystemType::Reference(_) | SystemType::Vector(_)))
        };
        if !query.output.iter().any(is_printed) {
            return Ok(query);
        }
        if !matches!(query.body, Body::Select(_)) {
            query = self.select_all(query, None)?;
        }

        let Body::Select(select) = &mut query.body else { unreachable!("it was made one") };
        self.in_block(&mut |binder| {
            for item in select.items.iter_mut().filter(|item| item.naming != Naming::Hidden) {
                let value = Typed { expr: item.expr.clone(), ..binder.typed(item.id) };
                let Typed { expr, ty, system_type, .. } = binder.printed(value)?;
                item.expr = expr;
                binder.columns[item.id].ty = ty;
                binder.columns[item.id].system_type = system_type;
            }
            Ok(())
        })?;
        Ok(query)
    }

    /// The text that `entries` has for an object id, or null.
    pub fn looked_up(&mut self, oid: &Typed, entries: &[(u32, String)]) -> Result<Typed> {
        let oids = array_text(entries.iter().map(|(oid, _)| Some(oid.to_string())));
        let texts = array_text(entries.iter().map(|(_, text)| Some(text)));
        let args = vec![oid.clone(), typing::literal(oids.into()), typing::literal(texts.into())];
        self.template("(CAST(_3 AS text[]))[array_position(CAST(_2 AS bigint[]), _1)]", args)
    }

    /// Binds an expression of our own, which calls its arguments `_1`, `_2` and so on.
    pub fn template(&mut self, text: &str, args: Vec<Typed>) -> Result<Typed> {
        let named = args.into_iter().zip(1..).map(|(value, number)| {
            Binding::new("", &format!("_{number}"), value.with_system_type(None))
        });
        self.with_parameters(named.collect(), &parse(text))
    }
}

/// None for a null, which a placeholder is while its statement is described.
pub(super) fn constant_text(what: &str, value: &Typed) -> Result<Option<String>> {
    let text: Expr = value.expr.clone().cast(wellhead_expr::Type::String);
    match evaluate(&text) {
        Some(Some(Scalar::String(text))) => Ok(Some(text)),
        Some(None) => Ok(None),
        _ => {
            let why = format!("{what} is supported only for constants: pass a literal");
            Err(Error::sql(SqlState::FeatureNotSupported, why))
        }
    }
}
