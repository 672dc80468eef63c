//! Name resolution: which SQL column a name means, and which field of the plan holds it.
//!
//! The plan's operators follow Kafka Streams: re-keying drops the old key, and a join has one key
//! for both sides. A SQL column that they drop is copied only if the query reads it, because a copy
//! widens stores and repartition topics. Reading a dropped column records a [`Demand`] and fails,
//! and the query is lowered again with that copy in place.

use crate::agg::aggregate_in;
use crate::expr::{Expr, call, col};
use crate::headers;
use crate::plan::{WINDOW_END, WINDOW_START};
use crate::sql::extensions::PROCTIME;
pub(super) use crate::sql::extensions::rewrite;
use crate::sql::{QueryPositions, names};
use crate::types::{Schema, nearest};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use wellhead_base::{Error, Result};

/// A step of the plan that drops columns. Joins are numbered in the order of the query.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Source,
    Rekey(usize),
    Join(usize),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Demand {
    /// Keep the column with this index at this step.
    Keep(usize, Step),
    /// Both sides' keys of a join are selected, so they need a name each.
    SeparateKeys,
    /// Releases 1 and 2 refused the query, so its columns are named as in standard SQL.
    StandardNames,
}

#[derive(Clone, PartialEq)]
pub(super) enum Binding {
    Field(String),
    Dropped(Step),
}

pub(super) struct Column {
    /// The alias of its stream; empty for the merged key of a FULL JOIN.
    pub stream: String,
    pub name: String,
    /// Its name in the result, unless AS gives one.
    pub label: String,
    pub binding: Binding,
    /// `_offset` and the like, which `*` omits.
    pub metadata: bool,
    /// A right key that `*` omits, although no other column has its value.
    pub unlisted: bool,
    /// An unqualified name means this column only if no other column has the name.
    pub secondary: bool,
    /// For a join key: the column that `*` lists in its place.
    pub listed_as: Option<usize>,
    /// For the merged key of a FULL JOIN: the left and the right key.
    pub merges: Option<[usize; 2]>,
    /// For the event time of a stream: by how much a joined row's event time can exceed it.
    pub time_lag_ms: Option<i64>,
}

impl Column {
    pub fn new(stream: &str, name: &str) -> Column {
        Column {
            stream: stream.to_owned(),
            name: name.to_owned(),
            label: name.to_owned(),
            binding: Binding::Field(name.to_owned()),
            metadata: false,
            unlisted: false,
            secondary: false,
            listed_as: None,
            merges: None,
            time_lag_ms: None,
        }
    }
}

pub(super) struct Scope<'a> {
    pub columns: Vec<Column>,
    pub places: &'a QueryPositions,
    pub demands: &'a RefCell<BTreeSet<Demand>>,
    /// In a subquery.
    pub nested: bool,
    /// The field that holds the value of PROCTIME().
    pub proctime: Option<String>,
}

impl Scope<'_> {
    pub fn all(&self) -> Range<usize> {
        0..self.columns.len()
    }

    /// Whether a join's right key has its own name and appears in `*`. Otherwise it shares the left
    /// key's column, which the output schemas and store names of released programs depend on.
    pub fn separate_keys(&self) -> bool {
        !self.demands.borrow().is_empty()
    }

    pub fn standard_names(&self) -> bool {
        self.demands.borrow().contains(&Demand::StandardNames)
    }

    /// The expression over the fields of the plan's current node.
    pub fn resolve(&self, e: &Expr) -> Result<Expr> {
        self.resolve_among(e, &self.all())
    }

    pub fn resolve_among(&self, e: &Expr, among: &Range<usize>) -> Result<Expr> {
        rewrite(e, &mut |e| match e {
            Expr::Col(name) => self.find(name, among)?.map(|c| self.read(c)).transpose(),
            Expr::Call { name, .. } if name == PROCTIME => Ok(self.proctime.as_ref().map(col)),
            // The key of a FULL JOIN has this value already.
            Expr::Call { name, args } if name == "coalesce" => {
                let key = self.merged_key(args).map(|c| self.read(c)).transpose()?;
                Ok(key.map(|key| call("coalesce", [key.clone(), key])))
            }
            _ => Ok(None),
        })
    }

    /// Resolves an expression that may use the select list's aliases. An input column hides an
    /// alias of the same name.
    pub fn resolve_with_aliases(&self, e: &Expr, items: &[(String, Expr)]) -> Result<Expr> {
        let alias = |name: &str| {
            let (alias, value) = &items[names::find(name, items.iter().map(|(n, _)| n.as_str()))?];
            let input = self.column_of(&col(name)).map(|c| &self.columns[c].name);
            input.is_none_or(|input| input != name && alias == name).then_some(value)
        };
        rewrite(e, &mut |part| {
            let aggregate = aggregate_in(part) == Some(part);
            if aggregate || part.columns().iter().all(|c| alias(c).is_none()) {
                return self.resolve(part).map(Some);
            }
            Ok(if let Expr::Col(name) = part { alias(name).cloned() } else { None })
        })
    }

    fn merged_key(&self, args: &[Expr]) -> Option<usize> {
        let [a, b] = args else { return None };
        let (a, b) = (self.column_of(a)?, self.column_of(b)?);
        self.columns.iter().position(|c| c.merges.is_some_and(|m| m == [a, b] || m == [b, a]))
    }

    /// The column that an expression consists of, if it is one.
    pub fn column_of(&self, e: &Expr) -> Option<usize> {
        if let Expr::Col(name) = e { self.find(name, &self.all()).ok()? } else { None }
    }

    pub fn read(&self, column: usize) -> Result<Expr> {
        let Column { stream, name, binding, .. } = &self.columns[column];
        match binding {
            Binding::Field(field) => Ok(col(field)),
            Binding::Dropped(step) => {
                self.demands.borrow_mut().insert(Demand::Keep(column, *step));
                Err(Error::invalid_arg(format!("{stream}.{name} is not available here")))
            }
        }
    }

    /// The columns that a field holds. After an inner join, its key holds those of both sides.
    pub fn held_by(&self, field: &str, among: &Range<usize>) -> Vec<usize> {
        let binding = Binding::Field(field.to_owned());
        among.clone().filter(|c| self.columns[*c].binding == binding).collect()
    }

    /// Records that `step` drops a column. If the query needs it, binds it to a new field instead,
    /// which the caller has to add to `schema`.
    pub fn drop_or_keep(&mut self, column: usize, step: Step, schema: &Schema) -> Option<String> {
        let needed = self.demands.borrow().contains(&Demand::Keep(column, step));
        let Column { stream, name, .. } = &self.columns[column];
        let taken = |f: &str| schema.index(f).is_some() || !self.held_by(f, &self.all()).is_empty();
        let field = needed.then(|| unique(format!("_{stream}_{name}"), taken));
        self.columns[column].binding = field.clone().map_or(Binding::Dropped(step), Binding::Field);
        field
    }

    /// The column that a name means. None: the name belongs to the current row or window.
    pub fn find(&self, name: &str, among: &Range<usize>) -> Result<Option<usize>> {
        self.lookup(name, among)
            .map_err(|why| self.places.name(name).annotate(&Error::invalid_arg(why)))
    }

    fn lookup(&self, written: &str, among: &Range<usize>) -> Result<Option<usize>, String> {
        let qualified = self.columns[among.clone()].iter().find_map(|c| {
            Some((c.stream.as_str(), written.strip_prefix(&c.stream)?.strip_prefix('.')?))
        });
        let name = qualified.map_or(written, |(_, name)| name);
        let of_row = qualified.is_none() && ["_timestamp", headers::COLUMN].contains(&name);
        let candidates: Vec<(usize, &Column)> = among
            .clone()
            .map(|i| (i, &self.columns[i]))
            .filter(|(_, c)| qualified.is_none_or(|(stream, _)| c.stream == stream))
            .filter(|(_, c)| !(of_row && c.metadata))
            .collect();
        let matches = names::matching(name, candidates.iter().map(|(_, c)| c.name.as_str()));
        let mut found: Vec<_> = matches.into_iter().map(|i| candidates[i]).collect();
        let rank = |c: &Column| (c.metadata, c.secondary);
        let best = found.iter().map(|(_, c)| rank(c)).min();
        found.retain(|(_, c)| Some(rank(c)) == best);
        found.dedup_by(|a, b| {
            matches!(a.1.binding, Binding::Field(_)) && a.1.binding == b.1.binding
        });
        match found.as_slice() {
            [(one, _)] => Ok(Some(*one)),
            [] if of_row || [WINDOW_START, WINDOW_END].contains(&written) => Ok(None),
            [] => {
                let declared = candidates.iter().filter(|(_, c)| !c.metadata && c.merges.is_none());
                let all: Vec<&str> = declared.map(|(_, c)| c.name.as_str()).collect();
                let near = nearest(name, &all).map(|n| format!("; did you mean \"{n}\"?"));
                let (near, all) = (near.unwrap_or_default(), names::listed(all.into_iter()));
                Err(match qualified {
                    Some((stream, _)) => {
                        format!("{stream} has no column \"{name}\" among {all}{near}")
                    }
                    None => format!("there is no column \"{name}\" among {all}{near}"),
                })
            }
            [(_, a), (_, b), ..] if a.stream == b.stream => Err(format!(
                "more than one column is called \"{name}\", ignoring case: {}, {}",
                a.name, b.name
            )),
            [.., (_, last)] => Err(format!(
                "more than one stream has a column \"{name}\": qualify it, as in {}.{name}",
                last.stream
            )),
        }
    }
}

/// Appends underscores to a generated field name until it is free.
pub(super) fn unique(mut name: String, taken: impl Fn(&str) -> bool) -> String {
    while taken(&name) {
        name.push('_');
    }
    name
}

/// `coalesce(key, key)` as `key`.
pub(super) fn without_coalesce(e: &Expr) -> &Expr {
    match e {
        Expr::Call { name, args }
            if name == "coalesce" && args.len() == 2 && args[0] == args[1] =>
        {
            &args[0]
        }
        _ => e,
    }
}
