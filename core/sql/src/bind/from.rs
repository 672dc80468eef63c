//! Binds one item of FROM.

use super::scope::{self, Binding, Block, Visibility, WINDOW_BOUNDS};
use super::{Binder, Mode, clauses};
use crate::plan::{
    Body, ColumnId, FromItem, Item, METADATA, Naming, Query, Scan, Select, Source, WindowTable,
};
use crate::syntax::{self, RelationName, WindowTableCall, table_position};
use crate::{Position, RelationKind, SqlType, typing};
use sqlparser::ast::{self, TableFactor};
use wellhead_base::{Error, Result, SqlState};

const METADATA_TYPES: [SqlType; 5] =
    [SqlType::Timestamp, SqlType::String, SqlType::Int, SqlType::Int, SqlType::Json];

/// An item of FROM, and the names that it adds to its block.
pub(super) struct Input {
    pub item: FromItem,
    pub bindings: Vec<Binding>,
}

impl Binder<'_> {
    pub fn table(&mut self, factor: &TableFactor) -> Result<Input> {
        let position = match factor {
            TableFactor::UNNEST { array_exprs, .. } => {
                array_exprs.first().map_or_default(|e| self.position(e))
            }
            _ => table_position(factor),
        };
        if self.postgres().is_some()
            && let Some(input) =
                self.set_function(factor, position).map_err(|e| position.annotate(&e))?
        {
            return Ok(input);
        }
        self.check(clauses::table(factor), position)?;
        self.count_relation()
            .and_then(|()| self.table_at(factor, position))
            .map_err(|e| position.annotate(&e))
    }

    fn table_at(&mut self, factor: &TableFactor, position: Position) -> Result<Input> {
        let (mut input, alias) = match factor {
            TableFactor::Derived { subquery, alias, lateral, .. } => {
                (self.derived_table(factor, subquery, *lateral, position)?, alias)
            }
            TableFactor::Table { name, alias, args, .. } => match RelationName::of(factor)? {
                Some(relation) => (self.named(&relation)?, alias),
                None => {
                    let args = args.as_ref().map_or(&[][..], |list| &list.args);
                    (self.table_function(name, args, position)?, alias)
                }
            },
            TableFactor::Function { name, args, alias, with_ordinality, .. } => {
                if name.to_string().eq_ignore_ascii_case("unnest") {
                    let lists = syntax::plain_arguments(name, args)?;
                    (self.unnest(&lists, *with_ordinality, alias.as_ref(), position)?, alias)
                } else {
                    self.check(clauses::ordinality(*with_ordinality), position)?;
                    (self.table_function(name, args, position)?, alias)
                }
            }
            TableFactor::UNNEST { alias, array_exprs, with_ordinality, .. } => {
                let lists: Vec<_> = array_exprs.iter().collect();
                (self.unnest(&lists, *with_ordinality, alias.as_ref(), position)?, alias)
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                (self.nested_join(table_with_joins)?, alias)
            }
            other => {
                return Err(Error::sql(
                    SqlState::FeatureNotSupported,
                    format!("{other} is not supported"),
                ));
            }
        };
        self.apply_version(factor, &mut input.item)?;
        if let Some(alias) = alias {
            self.apply_alias(&mut input, alias)?;
        }
        Ok(input)
    }

    fn derived_table(
        &mut self,
        factor: &TableFactor,
        query: &ast::Query,
        lateral: bool,
        position: Position,
    ) -> Result<Input> {
        if let Some((call, rows)) = WindowTableCall::of(factor) {
            let input = self.table(rows)?;
            return self.window_table(&call, input, position);
        }
        self.block().visible = (!lateral).then_some(0..0);
        let query = self.subquery(query);
        self.block().visible = None;
        let (qualifier, query) = (self.unnamed(), query?);
        if let (Mode::OneOff, Body::Select(select)) = (self.mode, &query.body) {
            let inner = select.inputs().map(|item| (item.qualifier.clone(), qualifier.clone()));
            self.block().inner_tables.extend(inner);
        }
        let rows = self.derived(query);
        Ok(self.input(&qualifier, rows, true, position))
    }

    fn unnamed(&mut self) -> String {
        format!("subquery{}", self.block().select.inputs().count())
    }

    pub fn derived(&mut self, query: Query) -> (Source, Vec<ColumnId>) {
        let columns = query.output.iter().map(|id| self.copy_column(*id)).collect();
        (Source::Query(Box::new(query)), columns)
    }

    pub fn input(
        &mut self,
        qualifier: &str,
        (source, columns): (Source, Vec<ColumnId>),
        has_metadata: bool,
        position: Position,
    ) -> Input {
        let binding = |id: &ColumnId| {
            let value = self.typed(*id);
            // The scan of a file or frame knows whether its times are text.
            let is_scan =
                matches!(source, Source::Scan(_)) && (has_metadata || value.ty != SqlType::Time);
            let value = match value.ty.clone() {
                ty @ (SqlType::PgTimestamp | SqlType::PgTimestampTz)
                    if is_scan && self.catalog.has_text_times() =>
                {
                    typing::postgres::of_micros(typing::postgres::micros(value), &ty)
                }
                _ if is_scan => typing::scanned(value),
                _ => value,
            };
            Binding::new(qualifier, &self.columns[*id].name, self.in_dialect(value))
        };
        let mut bindings: Vec<Binding> = columns.iter().map(binding).collect();
        let mut metadata = Vec::new();
        for (name, ty) in METADATA.into_iter().zip(METADATA_TYPES) {
            if has_metadata && bindings.iter().all(|b| b.name != name) {
                let id = self.add_column(name, ty, name == "_timestamp");
                metadata.push((name, id));
                bindings.push(Binding {
                    visibility: Visibility::Unlisted,
                    secondary: self.block().inputs.iter().any(|b| b.name == name),
                    ..Binding::new(qualifier, name, self.typed(id))
                });
            }
        }
        let qualifier = qualifier.to_owned();
        let item = FromItem { source, qualifier, columns, metadata, window: None, position };
        Input { item, bindings }
    }

    fn named(&mut self, written: &RelationName) -> Result<Input> {
        let RelationName { name, qualifier, options, position } = written;
        if let Some(rows) = self.cte(name)? {
            self.check(clauses::topic_options(!options.is_empty()), *position)?;
            return Ok(self.input(qualifier, rows, true, *position));
        }
        if let Some(rows) = self.system_relation(name, *position)? {
            let qualifier = name.rsplit('.').next().unwrap_or_default();
            return Ok(self.input(qualifier, rows, false, *position));
        }
        if self.mode == Mode::Continuous && self.text.files.contains(position) {
            return Err(Error::invalid_arg(syntax::not_a_file(name, "a stream or table")));
        }
        let relation = self.catalog.relation(name, options)?;
        let is_topic = relation.kind != RelationKind::External;
        self.check(clauses::topic_options(is_topic && !options.is_empty()), *position)?;
        let (name, is_view) = (relation.name.clone(), relation.kind == RelationKind::View);
        // The query of computed columns reads the stored rows of the same name.
        let is_stored = !is_view && self.defines.is_some_and(|own| own.name == name);
        let rows = match relation.definition.as_ref().filter(|_| !is_stored) {
            Some(text) => {
                let query = Box::new(self.definition(&relation, text)?);
                let columns = query.output.iter().map(|id| self.copy_column(*id)).collect();
                (Source::Definition { name, is_view, query }, columns)
            }
            None => {
                let (is_table, key_len) = (relation.kind == RelationKind::Table, relation.key_len);
                let columns = relation.columns.into_iter().map(|(name, ty)| {
                    self.add_column(&name, ty, relation.instants.contains(&name))
                });
                let scan = Scan { name, options: options.clone(), is_table, key_len, as_of: None };
                (Source::Scan(scan), columns.collect())
            }
        };
        let mut input = self.input(qualifier, rows, is_topic, *position);
        if let Some(listed) = relation.listed {
            let place = |b: &Binding| listed.iter().position(|name| *name == b.name);
            input.bindings.sort_by_cached_key(|b| place(b).unwrap_or(usize::MAX));
            let others = input.bindings.iter_mut().filter(|b| place(b).is_none());
            others.for_each(|b| b.visibility = Visibility::Unlisted);
        }
        Ok(input)
    }

    fn table_function(
        &mut self,
        name: &ast::ObjectName,
        args: &[ast::FunctionArg],
        position: Position,
    ) -> Result<Input> {
        let function = name.to_string().to_ascii_lowercase();
        if let Some(instead) = super::calls::alternative(&function) {
            let why = format!("{name} is not supported: {instead}");
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        if !["range", "generate_series"].contains(&function.as_str()) {
            return Err(Error::sql(
                SqlState::UndefinedFunction,
                format!(
                    "there is no table function {name}: select from a stream, a table or a file"
                ),
            ));
        }
        let args = self.exprs(&syntax::plain_arguments(name, args)?)?;
        let is_instant = args.iter().any(|arg| arg.is_instant);
        let (list, ty) = super::unnest::list_of(self.call(&function, args)?)?;
        let source = Source::Unnest { lists: vec![list], ordinality: false, members: Vec::new() };
        let columns = vec![self.add_column("value", ty, is_instant)];
        Ok(self.input(&function, (source, columns), false, position))
    }

    fn window_table(
        &mut self,
        call: &WindowTableCall,
        Input { mut item, mut bindings }: Input,
        position: Position,
    ) -> Result<Input> {
        let column = |name: &String| {
            let is_missing = scope::find(&bindings, None, name)?.is_none();
            let name = scope::synonym(name).filter(|_| is_missing).unwrap_or(name);
            let value = &bindings[scope::require(&bindings, None, name)?].value;
            ColumnId::all_in(&value.expr).pop().ok_or_else(|| {
                Error::sql(
                    SqlState::UndefinedColumn,
                    format!("{name} is not a column of the window's input"),
                )
            })
        };
        let time = column(&call.time)?;
        let partition_by = call.partition_by.iter().map(column).collect::<Result<_>>()?;
        if matches!(self.columns[time].ty, SqlType::PgTimestamp | SqlType::PgTimestampTz) {
            let why = "this window needs an event time: declare WATERMARK FOR its column";
            return Err(Error::invalid_arg(why));
        }
        let is_instant = self.columns[time].is_instant;
        let bounds =
            WINDOW_BOUNDS.map(|name| self.add_column(name, SqlType::Timestamp, is_instant));
        bindings.retain(|b| !WINDOW_BOUNDS.contains(&b.name.as_str()));
        for (name, id) in WINDOW_BOUNDS.into_iter().zip(bounds) {
            bindings.push(Binding::new(&item.qualifier, name, self.typed(id)));
        }
        let WindowTableCall { kind, size_ms, step_ms, .. } = *call;
        item.window =
            Some(WindowTable { kind, time, size_ms, step_ms, partition_by, bounds, position });
        item.position = position;
        Ok(Input { item, bindings })
    }

    pub fn nested_join(&mut self, tables: &ast::TableWithJoins) -> Result<Input> {
        let Block { mut select, inputs, .. } = self.in_block(&mut |b| b.joined_tables(tables))?;
        select.position = table_position(&tables.relation);
        Ok(self.as_subquery(select, inputs))
    }

    /// Turns joined items into one, whose columns keep their qualifiers.
    pub fn as_subquery(&mut self, mut select: Select, mut bindings: Vec<Binding>) -> Input {
        let position = select.position;
        // A back end refuses metadata that the rows lack, so it is only selected if it may be read.
        let is_read = |b: &Binding| self.text.mentions(&b.name) > 0;
        bindings.retain(|b| b.visibility != Visibility::Unlisted || is_read(b));
        for (nth, b) in bindings.iter().enumerate() {
            let name = format!("{}_{nth}", b.name);
            let id = self.add_column_like(&name, &b.value);
            let expr = b.value.expr.clone();
            select.items.push(Item { id, expr, naming: Naming::Alias, position });
        }
        let (qualifier, rows) = (self.unnamed(), self.derived(Query::of_select(select)));
        for (binding, id) in bindings.iter_mut().zip(&rows.1) {
            binding.value = self.typed(*id);
            self.columns[*id].name.clone_from(&binding.name);
        }
        Input { bindings, ..self.input(&qualifier, rows, true, position) }
    }

    pub fn apply_alias(&mut self, input: &mut Input, alias: &ast::TableAlias) -> Result<()> {
        input.item.qualifier.clone_from(&alias.name.value);
        input.bindings.retain(|b| b.visibility != Visibility::Qualified);
        input.bindings.iter_mut().for_each(|b| b.qualifier.clone_from(&alias.name.value));
        let mut listed: Vec<_> =
            input.bindings.iter_mut().filter(|b| b.visibility == Visibility::Listed).collect();
        for (binding, column) in listed.iter_mut().zip(&alias.columns) {
            binding.name.clone_from(&column.name.value);
        }
        let ids: Vec<_> = listed.iter().flat_map(|b| ColumnId::all_in(&b.value.expr)).collect();
        self.rename(&ids, alias)
    }

    /// Applies the names of `AS t (a, b)` to the first columns.
    pub fn rename(&mut self, ids: &[ColumnId], alias: &ast::TableAlias) -> Result<()> {
        if alias.columns.len() > ids.len() {
            return Err(wrong_width(alias.columns.len(), ids.len()));
        }
        for (id, column) in ids.iter().zip(&alias.columns) {
            self.columns[*id].name.clone_from(&column.name.value);
        }
        Ok(())
    }
}

pub(super) fn wrong_width(expected: usize, found: usize) -> Error {
    Error::sql(
        SqlState::InvalidColumnReference,
        format!("expected {expected} column(s) here, but there are {found}"),
    )
}
