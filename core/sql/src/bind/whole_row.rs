//! Binds the name of an item of FROM as its row, and tests rows for null.

use super::Binder;
use super::expression::fields;
use super::naming::function_name;
use super::scope::{Binding, Visibility};
use crate::plan::JoinKind;
use crate::system::types::{Base, SystemType};
use crate::typing::{self, Typed};
use sqlparser::ast::{self, Expr as E, FunctionArg, FunctionArgExpr, FunctionArguments};
use wellhead_base::Result;

impl Binder<'_> {
    /// None if a column has this name, or no item of FROM.
    pub fn whole_row(&mut self, name: &str) -> Result<Option<Typed>> {
        let Some(columns) = self.row_columns(name) else { return Ok(None) };
        let args =
            columns.iter().flat_map(|b| [typing::literal(b.name.as_str().into()), b.value.clone()]);
        let mut row = self.call("named_struct", args.collect())?;

        // An outer join without a match has no row, and nulls in all of its columns.
        if columns.first().is_some_and(|column| self.may_lack_row(&column.qualifier)) {
            let values = columns.into_iter().map(|column| column.value).collect();
            let is_missing = self.all_are("is_null", values)?;
            row = typing::case(vec![(self.negate_if(true, is_missing)?, row)], None)?;
        }
        Ok(Some(row.with_system_type(Some(SystemType::Plain(Base::Record.into())))))
    }

    /// `IS NULL` or `IS NOT NULL` of a row, which must hold for each field. None for another value.
    pub fn all_fields(&mut self, test: &str, row: &E) -> Result<Option<Typed>> {
        let values = match (row, fields(row)) {
            (_, Some(fields)) => self.exprs(&fields)?,
            (E::Identifier(name), _) if let Some(columns) = self.row_columns(&name.value) => {
                columns.into_iter().map(|column| column.value).collect()
            }
            _ => return Ok(None),
        };
        self.all_are(test, values).map(Some)
    }

    fn all_are(&mut self, test: &str, values: Vec<Typed>) -> Result<Typed> {
        let tests = values.into_iter().map(|value| self.call(test, vec![value]));
        let tests = tests.collect::<Result<_>>()?;
        self.connect("and", tests)
    }

    fn row_columns(&mut self, name: &str) -> Option<Vec<Binding>> {
        self.columns_of(name).filter(|_| self.column(&[name]).is_err())
    }

    fn columns_of(&mut self, table: &str) -> Option<Vec<Binding>> {
        let block = self.block();
        let qualifier = block.qualifier(table)?;
        let is_own =
            |b: &&Binding| b.qualifier == qualifier && b.visibility != Visibility::Unlisted;
        Some(block.inputs.iter().filter(is_own).cloned().collect())
    }

    /// The items within a nested join count as such, whatever its kind.
    fn may_lack_row(&mut self, qualifier: &str) -> bool {
        let select = &self.block().select;
        let keeps_left = |kind| matches!(kind, JoinKind::Inner | JoinKind::Left);
        select.inputs().all(|item| item.qualifier != qualifier)
            || select.joins.iter().any(|join| {
                !keeps_left(join.kind)
                    || join.kind == JoinKind::Left && join.right.qualifier == qualifier
            })
    }

    /// Replaces each argument `t.*`, in ROW by the table's columns and elsewhere by its row. None
    /// if there is none.
    pub fn without_stars(&mut self, f: &ast::Function) -> Option<E> {
        let table_of = |arg: &FunctionArg| match arg {
            FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(table)) => {
                table.0.last()?.as_ident().cloned()
            }
            _ => None,
        };
        let FunctionArguments::List(list) = &f.args else { return None };
        list.args.iter().find_map(table_of)?;

        let mut args = Vec::new();
        let plain = |e| FunctionArg::Unnamed(FunctionArgExpr::Expr(e));
        for arg in &list.args {
            match table_of(arg) {
                None => args.push(arg.clone()),
                Some(table) if function_name(f) == "row" => {
                    args.extend(self.columns_of(&table.value)?.into_iter().map(|column| {
                        let name = ast::Ident::with_quote('"', &column.name);
                        plain(E::CompoundIdentifier(vec![table.clone(), name]))
                    }));
                }
                Some(table) => args.push(plain(E::Identifier(table))),
            }
        }
        let args = FunctionArguments::List(ast::FunctionArgumentList { args, ..list.clone() });
        Some(E::Function(ast::Function { args, ..f.clone() }))
    }
}
