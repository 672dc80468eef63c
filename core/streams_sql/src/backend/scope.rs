//! Which field of the plan holds each column of a SELECT.
//!
//! The plan's operators follow Kafka Streams: re-keying drops the old key, and a join has one key
//! for both sides. A SQL column that they drop is copied only if the query reads it, because a copy
//! widens stores and repartition topics. Reading a dropped column records a [`Demand`] and fails,
//! and the query is planned again with that copy in place.

use super::relation::{unchanged, unique};
use super::{Relation, clock};
use crate::expr::{Expr, PROCTIME, Scalar, call, col};
use crate::plan::{NodeOp, Plan};
use crate::types::Schema;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::plan::{ColumnId, Columns, arguments, conjunction, rewrite};
use wellhead_sql::rules::is_movable;

/// A step of the plan that drops columns. Joins are numbered in the order of the query.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Source,
    Rekey(usize),
    Join(usize),
}

/// Keep the column with this index at this step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Demand(pub usize, pub Step);

#[derive(Clone, PartialEq)]
pub(super) enum Binding {
    Field(String),
    Dropped(Step),
}

pub(super) struct Column {
    /// None for the merged key of a FULL JOIN.
    pub id: Option<ColumnId>,
    /// The alias of its stream.
    pub stream: String,
    pub name: String,
    /// Its name in the result, unless AS gives one.
    pub label: String,
    pub binding: Binding,
    /// `_offset` and the like.
    pub metadata: bool,
    /// For the merged key of a FULL JOIN: the left and the right key.
    pub merges: Option<[usize; 2]>,
    /// For the event time of a stream: by how much a joined row's event time can exceed it.
    pub time_lag_ms: Option<i64>,
}

impl Column {
    pub fn new(id: Option<ColumnId>, stream: &str, name: &str) -> Column {
        Column {
            id,
            stream: stream.to_owned(),
            name: name.to_owned(),
            label: name.to_owned(),
            binding: Binding::Field(name.to_owned()),
            metadata: false,
            merges: None,
            time_lag_ms: None,
        }
    }
}

pub(super) struct Scope<'a> {
    pub columns: Vec<Column>,
    pub declared: &'a Columns,
    pub demands: &'a RefCell<BTreeSet<Demand>>,
    /// The columns that later steps read. The others are pruned.
    pub live: Vec<ColumnId>,
    /// The value of each group key, aggregate, window function and `unnest()`.
    pub computed: Vec<(ColumnId, Expr)>,
    /// The field that holds the value of PROCTIME().
    pub proctime: Option<String>,
}

impl<'a> Scope<'a> {
    pub fn new(declared: &'a Columns, demands: &'a RefCell<BTreeSet<Demand>>) -> Self {
        let (columns, live, computed, proctime) = Default::default();
        Scope { columns, declared, demands, live, computed, proctime }
    }

    /// Adds a column of an input.
    pub fn add(&mut self, id: ColumnId, stream: &str, field: &str) -> &mut Column {
        let column = Column::new(Some(id), stream, &self.declared[id].name);
        self.columns.push(Column { binding: Binding::Field(field.to_owned()), ..column });
        self.columns.last_mut().expect("it was just added")
    }

    pub fn all(&self) -> Range<usize> {
        0..self.columns.len()
    }

    /// The expression over the fields of the plan's current node.
    pub fn resolve(&self, e: &Expr) -> Result<Expr> {
        try_rewrite(e, &mut |e| {
            if let Some(column) = self.column_of(e) {
                return self.read(column).map(Some);
            }
            if let Some(id) = ColumnId::of(e) {
                let found = self.computed.iter().find(|(other, _)| *other == id);
                let missing = || {
                    Error::sql(
                        SqlState::UndefinedColumn,
                        format!("{} is not available here", self.declared[id].name),
                    )
                };
                return Ok(Some(found.ok_or_else(missing)?.1.clone()));
            }
            if let Some([a, b]) = arguments(e, "coalesce") {
                // The key of a FULL JOIN has this value already.
                let key = self.merged_key(a, b).map(|c| self.read(c)).transpose()?;
                return Ok(key.map(|key| call("coalesce", [key.clone(), key])));
            }
            let is_sampled = arguments(e, PROCTIME).is_some_and(<[Expr]>::is_empty);
            Ok(self.proctime.as_ref().filter(|_| is_sampled).map(col))
        })
    }

    fn merged_key(&self, a: &Expr, b: &Expr) -> Option<usize> {
        let (a, b) = (self.column_of(a)?, self.column_of(b)?);
        let merges = |c: &Column| c.merges.is_some_and(|m| m == [a, b] || m == [b, a]);
        self.columns.iter().position(merges)
    }

    /// The input column that an expression consists of, if it is one.
    pub fn column_of(&self, e: &Expr) -> Option<usize> {
        // The binder's form of the shared column of an outer join.
        if let Some([a, b, Expr::Lit(Scalar::Null)]) = arguments(e, "coalesce") {
            return self.merged_key(a, b);
        }
        let id = ColumnId::of(e)?;
        self.columns.iter().position(|column| column.id == Some(id))
    }

    /// Whether all ids in an expression are those of these columns.
    pub fn reads_only(&self, e: &Expr, among: &Range<usize>) -> bool {
        let is_among =
            |id: &ColumnId| self.columns[among.clone()].iter().any(|c| c.id == Some(*id));
        ColumnId::all_in(e).iter().all(is_among)
    }

    /// Applies and removes the conditions that read only the columns of `rows`.
    pub fn filter(
        &self,
        plan: &mut Plan,
        rows: &mut Relation,
        columns: &Range<usize>,
        conditions: &mut Vec<Expr>,
    ) -> Result<()> {
        let applies =
            |e: &mut Expr| !e.columns().is_empty() && is_movable(e) && self.reads_only(e, columns);
        let Some(own) = conjunction(conditions.extract_if(.., applies).collect()) else {
            return Ok(());
        };
        clock::filter(plan, rows, self.resolve(&own)?)
    }

    fn is_live(&self, column: usize) -> bool {
        let Column { id, merges, .. } = &self.columns[column];
        id.is_some_and(|id| self.live.contains(&id))
            || merges.is_some_and(|sides| sides.iter().all(|side| self.is_live(*side)))
    }

    /// Drops the value fields that neither a later step nor `read` needs.
    pub fn prune(
        &mut self,
        plan: &mut Plan,
        rows: &mut Relation,
        columns: &Range<usize>,
        read: &[Expr],
    ) -> Result<()> {
        let mut kept = unchanged(rows.schema.value_fields());
        kept.retain(|(field, _)| {
            let held = self.held_by(field, columns);
            let needed = held.iter().any(|column| self.is_live(*column))
                || read.iter().any(|e| e.columns().contains(field.as_str()));
            for column in held.into_iter().filter(|_| !needed) {
                self.columns[column].binding = Binding::Dropped(Step::Source);
            }
            needed
        });
        if kept.len() < rows.schema.value_fields().len() {
            rows.push(plan, NodeOp::Select { columns: kept, keep: false })?;
            rows.time.take_if(|field| rows.schema.index(field).is_none());
        }
        Ok(())
    }

    pub fn read(&self, column: usize) -> Result<Expr> {
        let Column { stream, name, binding, .. } = &self.columns[column];
        match binding {
            Binding::Field(field) => Ok(col(field)),
            Binding::Dropped(step) => {
                self.demands.borrow_mut().insert(Demand(column, *step));
                Err(Error::sql(
                    SqlState::UndefinedColumn,
                    format!("{stream}.{name} is not available here"),
                ))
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
        let needed = self.is_live(column) || self.demands.borrow().contains(&Demand(column, step));
        let Column { stream, name, .. } = &self.columns[column];
        let taken = |f: &str| schema.index(f).is_some() || !self.held_by(f, &self.all()).is_empty();
        let field = needed.then(|| unique(format!("_{stream}_{name}"), taken));
        self.columns[column].binding = field.clone().map_or(Binding::Dropped(step), Binding::Field);
        field
    }
}

/// Copies an expression with the replacements that `replace` returns. It also visits the rest after
/// an error, so that one attempt records all demands.
pub(super) fn try_rewrite(
    e: &Expr,
    replace: &mut dyn FnMut(&Expr) -> Result<Option<Expr>>,
) -> Result<Expr> {
    let (mut copy, mut error) = (e.clone(), None);
    rewrite(&mut copy, &mut |part| {
        replace(part).unwrap_or_else(|e| {
            error.get_or_insert(e);
            Some(part.clone())
        })
    });
    error.map_or(Ok(copy), Err)
}

pub(super) fn rename(e: &mut Expr, old: &str, new: &str) {
    rewrite(e, &mut |part| matches!(part, Expr::Col(name) if name == old).then(|| col(new)));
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

/// The stored text of a UUID, which is a record's key if its column is.
pub(super) fn stored_uuid(e: &Expr) -> Option<&Expr> {
    arguments(e, "_pg_uuid")?.first()
}
