//! The names of a select list's columns.
//!
//! An expression has PostgreSQL's name. Readers of a stored classic view depend on the names of
//! that dialect, of which some differ between continuous and one-off queries.

use super::scope::{self, Binding, WINDOW_BOUNDS};
use super::{Binder, Mode};
use crate::plan::{ColumnId, Item, Naming, arguments};
use crate::syntax::{self, error, name_parts, unnested};
use crate::typing::Typed;
use crate::{Position, aggregate};
use sqlparser::ast;
use std::collections::{HashMap, HashSet};
use wellhead_base::{Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar, functions};

/// The functions that name their column when a one-off query reads a classic view.
#[rustfmt::skip]
const NAMING: &[&str] = &[
    "array_append", "array_avg", "array_cat", "array_concat", "array_distinct", "array_except",
    "array_intersect", "array_join", "array_length", "array_max", "array_min", "array_position",
    "array_prepend", "array_remove_all", "array_reverse", "array_slice", "array_sort", "array_sum",
    "array_to_string", "array_union", "arrays_overlap", "cardinality", "date_format", "flatten",
    "generate_series", "make_array", "map", "map_entries", "map_keys", "map_values", "named_struct",
    "row",
];

/// A column of the select list, whose name may not be unique yet.
pub(super) struct Selected {
    pub binding: Binding,
    pub naming: Naming,
    pub position: Position,
}

impl Binder<'_> {
    /// The column that an expression consists of.
    pub fn whole_column(&self, e: &ast::Expr) -> Option<Binding> {
        let parts = name_parts(unnested(e))?;
        self.column(&parts).ok().filter(|(used, _)| *used == parts.len()).map(|(_, found)| found)
    }

    /// Binds and names an item without an alias.
    pub fn unaliased(
        &mut self,
        e: &ast::Expr,
        index: usize,
        before: &[Selected],
    ) -> Result<(Binding, Naming)> {
        let value = self.expr(e)?;
        if self.postgres().is_some() && name_parts(e).and_then(|_| self.whole_column(e)).is_none() {
            let name = super::column_name(e);
            let is_free = before.iter().all(|other| other.binding.name != name);
            let naming = if is_free { Naming::Alias } else { Naming::Derived };
            return Ok((Binding::new("", &name, value), naming));
        }

        let e = if self.mode == Mode::Continuous { unnested(e) } else { e };
        if let Some(column) = name_parts(e).and_then(|_| self.whole_column(e)) {
            let is_synonym = scope::synonym(&column.name).is_some()
                && ColumnId::of(&value.expr).is_none_or(|id| self.columns[id].name != column.name);
            return Ok((column, if is_synonym { Naming::Alias } else { Naming::Column }));
        }
        let positional = format!("col{index}");
        let derived = match (e, self.mode) {
            (ast::Expr::Function(f), Mode::OneOff) => one_off_name(f),
            (ast::Expr::Function(f), Mode::Continuous) => self.continuous_name(f, &value),
            _ => None,
        };
        let is_free = |name: &String| before.iter().all(|other| other.binding.name != *name);
        Ok(match derived.or_else(|| self.member_name(e, &value, &positional).filter(is_free)) {
            Some(name) => (Binding::new("", &name, value), Naming::Derived),
            None => (Binding::new("", &positional, value), Naming::Positional),
        })
    }

    /// The `id` of a subquery's `person.id`.
    fn member_name(&self, e: &ast::Expr, value: &Typed, positional: &str) -> Option<String> {
        let [_, Expr::Lit(Scalar::String(path))] = arguments(&value.expr, "json_get")? else {
            return None;
        };
        let name = path.rsplit_once('.')?.1;
        let is_read = || self.text.mentions(name) > 1 && self.text.mentions(positional) == 0;
        let applies = self.usage.depth > 0
            && name.chars().all(|c| c.is_alphanumeric() || c == '_')
            && (self.mode == Mode::Continuous
                || (name_parts(e).is_some() && (self.defines.is_some() || is_read())));
        applies.then(|| name.to_owned())
    }

    fn continuous_name(&self, f: &ast::Function, value: &Typed) -> Option<String> {
        let (name, mut argument) = (function_name(f), first_argument(f));
        let function = if name == "unnest" {
            name
        } else {
            let ids = ColumnId::all_in(&value.expr);
            let all =
                &self.blocks.last().filter(|_| aggregate::is_known(&name))?.group_by.aggregates;
            let call = &all.iter().find(|a| ids.contains(&a.id))?.call;
            let Expr::Call { name: outermost, .. } = call.to_expr().ok()? else { return None };
            if aggregate::is_percentile(&outermost) {
                argument = f.within_group.first().map(|key| &key.expr).or(argument);
            }
            argument =
                argument.filter(|_| f.filter.is_none() && aggregate::arg_extreme(&name).is_none());
            aggregate::family(aggregate::resolve_name(&outermost)?).to_owned()
        };
        let column = argument.and_then(|e| {
            let (written, found) = (name_parts(unnested(e))?.pop()?, self.whole_column(e)?);
            let is_stored = ColumnId::of(&found.value.expr)
                .is_some_and(|id| self.columns[id].name == found.name);
            scope::synonym(written).filter(|_| !is_stored).or(written.rsplit('.').next())
        });
        Some(column.map_or(function.clone(), |column| format!("{function}_{column}")))
    }

    /// Makes the names unique, and adds the items to the block.
    pub fn add_items(&mut self, selected: Vec<Selected>) -> Result<()> {
        let has_joins = self.block().inputs.windows(2).any(|b| b[0].qualifier != b[1].qualifier);
        let is_stored = self.mode == Mode::Continuous && self.usage.depth == 0;
        let may_repeat = self.postgres().is_some() && !is_stored;
        let aliases = selected.iter().filter(|s| has_joins && s.naming == Naming::Alias);
        let aliases: HashSet<String> = aliases.map(|s| s.binding.name.clone()).collect();
        // Each name with its value, and the last suffix that was tried for it.
        let mut taken: HashMap<String, (Expr, usize)> = HashMap::new();
        for Selected { mut binding, naming, position } in selected {
            let is_wildcard = matches!(naming, Naming::Wildcard(_));
            let namesake = taken.get(&binding.name).map(|(value, _)| value);
            if is_wildcard && self.mode == Mode::Continuous && namesake == Some(&binding.value.expr)
            {
                continue;
            }
            let can_qualify = is_wildcard || (has_joins && naming == Naming::Column);
            if namesake.is_some()
                && !may_repeat
                && (naming == Naming::Alias || (is_stored && !can_qualify))
            {
                let name = &binding.name;
                let why = format!("two columns of the query are called {name}: rename one with AS");
                return Err(error(position, &why).with_state(SqlState::DuplicateColumn));
            }
            let collides = namesake.is_some() || aliases.contains(&binding.name);
            if collides && can_qualify && !binding.qualifier.is_empty() {
                binding.name = format!("{}_{}", binding.qualifier, binding.name);
            }
            let base = binding.name.clone();
            while taken.contains_key(&binding.name)
                && let Some((_, suffix)) = taken.get_mut(&base)
            {
                *suffix += 1;
                binding.name = format!("{base}_{suffix}");
            }
            let value = &binding.value;
            let id = self.add_column_like(&binding.name, value);
            let expr = binding.value.expr.clone();
            taken.insert(binding.name.clone(), (expr.clone(), 0));
            self.block().select.items.push(Item { id, expr, naming, position });
            self.block().aliases.push(binding);
        }
        Ok(())
    }

    /// The result of a windowed aggregate begins with its groups and window bounds.
    pub fn select_window_key(&mut self) {
        let block = self.blocks.last_mut().expect("a SELECT has a block");
        let Some(window) = &block.group_by.window else { return };
        let mut rest = std::mem::take(&mut block.select.items);
        let groups = block.group_by.keys.iter().map(|key| (key.id, key.expr.clone()));
        for (key, expr) in groups.chain([window.start, window.end].map(|id| (id, id.expr()))) {
            let mut column = self.columns[key].clone();
            let has_name = |item: &Item, name: &str| self.columns[item.id].name == name;
            let is_bound = WINDOW_BOUNDS.contains(&column.name.as_str());
            let selects =
                |item: &Item| item.expr == expr || (is_bound && has_name(item, &column.name));
            if let Some(at) = rest.iter().position(selects) {
                block.select.items.push(rest.remove(at));
                continue;
            }
            while rest.iter().chain(&block.select.items).any(|item| has_name(item, &column.name)) {
                column.name.push_str("_1");
            }
            let id = self.columns.add(&column.name, column.ty);
            self.columns[id].is_instant = column.is_instant;
            block.select.items.push(Item {
                id,
                expr,
                naming: Naming::Alias,
                position: window.position,
            });
        }
        block.select.items.extend(rest);
        for (index, item) in block.select.items.iter().enumerate() {
            let name = format!("col{index}");
            let is_taken =
                |i: &Item| i.naming != Naming::Positional && self.columns[i.id].name == name;
            if item.naming == Naming::Positional {
                let suffix = if block.select.items.iter().any(is_taken) { "_1" } else { "" };
                self.columns[item.id].name = name + suffix;
            }
        }
    }
}

/// The lowercase name of a call.
pub(super) fn function_name(f: &ast::Function) -> String {
    match syntax::dotted(&f.name).to_ascii_lowercase().as_str() {
        "explode" => "unnest".to_owned(),
        "proctime" => "now".to_owned(),
        "information_schema._pg_expandarray" => "_pg_expandarray".to_owned(),
        other => other.to_owned(),
    }
}

pub(super) fn first_argument(f: &ast::Function) -> Option<&ast::Expr> {
    syntax::arguments_of(f).ok()?.first().copied()
}

fn one_off_name(f: &ast::Function) -> Option<String> {
    let name = function_name(f);
    let is_distinct = matches!(&f.args, ast::FunctionArguments::List(list)
        if list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct));
    let is_built_in = functions::lookup(&name).is_some();
    let function = match aggregate::resolve_name(&name) {
        None if is_built_in && !NAMING.contains(&name.as_str()) => return None,
        Some("count") if is_distinct => "count_distinct",
        Some(known) if name != "percentile_cont" => aggregate::family(known),
        _ => &name,
    };
    Some(match first_argument(f).and_then(name_parts).and_then(|mut parts| parts.pop()) {
        Some(column) => format!("{function}_{}", scope::synonym(column).unwrap_or(column)),
        None => function.to_owned(),
    })
}
