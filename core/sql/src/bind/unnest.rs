//! Binds UNNEST in FROM, and `unnest()` in a select list.

use super::from::Input;
use super::naming::function_name;
use super::scope::{Binding, Clause, Visibility};
use super::{Binder, Mode, clauses};
use crate::plan::{Source, UnnestCall};
use crate::syntax::arguments_of;
use crate::typing::{self, Typed};
use crate::{Position, SqlType};
use sqlparser::ast;
use std::iter::repeat;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::Expr;

impl Binder<'_> {
    pub fn unnest(
        &mut self,
        lists: &[&ast::Expr],
        ordinality: bool,
        alias: Option<&ast::TableAlias>,
        position: Position,
    ) -> Result<Input> {
        self.unnest_as("unnest", lists, ordinality, alias, position)
    }

    /// `function` names the column, unless there is an alias.
    pub fn unnest_as(
        &mut self,
        function: &str,
        lists: &[&ast::Expr],
        ordinality: bool,
        alias: Option<&ast::TableAlias>,
        position: Position,
    ) -> Result<Input> {
        let (lists, is_postgres) = (self.exprs(lists)?, self.postgres().is_some());
        let instants: Vec<bool> = lists.iter().map(|list| list.is_instant).collect();
        let lists = lists.into_iter().map(list_of).collect::<Result<Vec<_>>>()?;
        let (lists, elements): (Vec<Expr>, Vec<SqlType>) = lists.into_iter().unzip();
        let name = alias.map_or(function, |alias| &alias.name.value);
        let named = alias.map_or(0, |alias| alias.columns.len());
        let fields = match &elements[..] {
            [] => {
                return Err(Error::sql(SqlState::DatatypeMismatch, "UNNEST needs a list or a map"));
            }
            [SqlType::Struct(fields)] if named != 1 + usize::from(ordinality) => fields.clone(),
            _ => Vec::new(),
        };
        // In a one-off query `*` has the whole struct.
        let expands =
            !fields.is_empty() && (named > 0 || self.mode == Mode::Continuous || is_postgres);
        let whole = elements.into_iter().map(|ty| (name.to_owned(), ty));
        let mut columns = if expands { fields.clone() } else { whole.collect() };
        columns.extend(ordinality.then(|| ("ordinality".to_owned(), SqlType::Int)));
        if named != columns.len() && named > 0 && !is_postgres {
            return Err(Error::sql(
                SqlState::InvalidColumnReference,
                format!(
                    "this UNNEST has {} column(s): name each, as in AS {name} (a, b)",
                    columns.len()
                ),
            ));
        }
        let columns = columns.into_iter().zip(instants.into_iter().chain(repeat(false)));
        let columns =
            columns.map(|((name, ty), is_instant)| self.add_column(&name, ty, is_instant));
        let columns = columns.collect();
        let members = fields.iter().filter(|_| expands).map(|(name, _)| name.clone()).collect();
        let source = Source::Unnest { lists, ordinality, members };
        let mut input = self.input(name, (source, columns), false, position);
        for (member, _) in fields.iter().filter(|_| !expands) {
            let value = member_of(input.bindings[0].value.clone(), member)?;
            let binding = Binding::new(name, member, value);
            input.bindings.push(Binding { visibility: Visibility::Unlisted, ..binding });
        }
        Ok(input)
    }

    /// The select item `unnest(value)` of a struct stands for its members.
    pub fn unnested_struct(&mut self, e: &ast::Expr) -> Option<Vec<Binding>> {
        let ast::Expr::Function(f) = e else { return None };
        let [column] = arguments_of(f).ok().filter(|_| function_name(f) == "unnest")?[..] else {
            return None;
        };
        clauses::function(f).and(clauses::scalar_function(f)).ok()?;
        let (prefix, value) = match (self.whole_column(column), column) {
            (Some(b), _) => (format!("{}.{}.", b.qualifier, b.name), b.value),
            (None, ast::Expr::Function(f)) if function_name(f) == "named_struct" => {
                (String::new(), self.expr(column).ok()?)
            }
            (None, ast::Expr::Struct { .. } | ast::Expr::Dictionary(_)) => {
                (String::new(), self.expr(column).ok()?)
            }
            _ => return None,
        };
        let SqlType::Struct(members) = &value.ty else { return None };
        let binding = |(member, _): &(String, SqlType)| {
            let value = member_of(value.clone(), member).ok()?;
            Some(Binding::new("", &format!("{prefix}{member}"), value))
        };
        members.iter().map(binding).collect()
    }

    pub fn unnest_call(&mut self, args: &[&ast::Expr], position: Position) -> Result<Typed> {
        if !matches!(self.block().clause, Clause::Select | Clause::GroupBy | Clause::OrderBy) {
            let why = "unnest() is only allowed in the select list and in FROM";
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        let [list] = args else {
            return Err(Error::sql(SqlState::UndefinedFunction, "unnest takes one list"));
        };
        let list = self.expr(list)?;
        let (is_instant, (list, element)) = (list.is_instant, list_of(list)?);
        let known = self.block().select.unnests.iter().find(|u| u.list == list).map(|u| u.id);
        let id = known.unwrap_or_else(|| {
            let id = self.add_column("unnest", element, is_instant);
            self.block().select.unnests.push(UnnestCall { id, list, position });
            id
        });
        Ok(self.typed(id))
    }
}

/// A list, a JSON array or the entries of a map as a list, with the type of its elements.
pub(super) fn list_of(value: Typed) -> Result<(Expr, SqlType)> {
    let list = match value.ty {
        SqlType::Json | SqlType::PgJson => {
            typing::cast(value, &SqlType::List(Box::new(SqlType::Json)))?
        }
        SqlType::Map(..) => typing::call("map_entries", vec![value])?,
        _ => value,
    };
    match list.ty {
        SqlType::List(element) => Ok((list.expr, *element)),
        other => Err(Error::sql(
            SqlState::DatatypeMismatch,
            format!("UNNEST needs a list or a map, but {} is {other}", list.expr),
        )),
    }
}

fn member_of(value: Typed, member: &str) -> Result<Typed> {
    let path = format!("$[\"{}\"]", member.replace('"', "\"\""));
    typing::call("json_get", vec![value, typing::literal(path.into())])
}
