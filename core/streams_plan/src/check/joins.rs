//! Validates joins, copartitions and materializes their inputs, and derives their output schema.

use super::{CheckedNode, Checker, Edge, Kind, NodeKind, StoreSpec, default_key_format};
use crate::expr::{Bound, Expr};
use crate::format::Format;
use crate::types::{Field, Schema, Type};
use crate::{HAS_SIDE, How, Join, NodeId, NodeOp};
use std::sync::Arc;
use wellhead_base::{Error, Result};

impl Checker<'_> {
    pub(super) fn join(
        &mut self,
        id: NodeId,
        left: usize,
        right: usize,
        j: &Join,
    ) -> Result<usize> {
        let (l, r) = (self.nodes[left].clone(), self.nodes[right].clone());
        if j.before_ms < 0 || j.after_ms < 0 || j.grace_ms.is_some_and(|g| g < 0) {
            return Err(Error::invalid_arg(
                "a join's window and grace period must not be negative",
            ));
        }
        if self.strict {
            Self::joined_by_key(&l, &r, j)?;
        }

        let schema = joined_schema(&l.schema, &r.schema, &j.prefix, self.reads_sides(id))?;
        // A global table is looked up at once, whatever the grace period (`Checked::warnings`).
        let grace_ms = j.grace_ms.filter(|_| r.shape != Kind::Global);
        let kind = NodeKind::Plan(NodeOp::Join(Join { grace_ms, ..j.clone() }));
        let out = |inputs: [usize; 2],
                   shape: Kind,
                   located: Option<usize>,
                   store: Option<StoreSpec>| CheckedNode {
            kind: kind.clone(),
            inputs: inputs.iter().map(|n| Edge { node: *n, port: 0 }).collect(),
            schema: schema.clone(),
            shape,
            located,
            window: l.window,
            subtopology: 0,
            store,
            origin: id,
        };

        Ok(match (l.shape, r.shape) {
            (Kind::Stream, Kind::Stream) => {
                check_key_types(&l, &r)?;
                if j.on.is_some() {
                    return Err(Error::invalid_arg(
                        "two streams are joined by their keys: use select_key",
                    ));
                }
                let (left, right) = self.copartition(id, left, right)?;
                let span =
                    j.before_ms.saturating_add(j.after_ms).saturating_add(j.grace_ms.unwrap_or(0));
                let store = Some(self.store(id, "join", Some(span)));
                let located = self.nodes[left].located;
                self.add(out([left, right], Kind::Stream, located, store))
            }

            (Kind::Stream, Kind::Table) => {
                reject_outer(j, "stream-table")?;
                check_key_types(&l, &r)?;
                let (left, right) = self.copartition(id, left, right)?;
                // Materialize after any repartition, in the stream's task.
                let materialized = self.materialize(id, right);
                let store = j.grace_ms.map(|g| self.store(id, "join", Some(g)));
                let located = self.nodes[left].located;
                self.add(out([left, materialized], Kind::Stream, located, store))
            }

            (_, Kind::Global) => {
                reject_outer(j, "global table")?;
                Self::require_stream(&l)?;
                let on = j.on.clone().unwrap_or_else(|| {
                    l.schema.key_fields().iter().map(|f| Expr::Col(f.name.clone())).collect()
                });
                Self::lookup_types(&on, &l, &r)?;
                self.add(out([left, right], Kind::Stream, l.located, None))
            }

            (Kind::Table, Kind::Table) if j.on.is_some() => {
                self.foreign_key_join(id, left, right, j, schema.clone())?
            }
            (Kind::Table, Kind::Table) => {
                check_key_types(&l, &r)?;
                // Each row would match itself, and each change would be emitted twice.
                if left == right {
                    return Err(Error::invalid_arg(
                        "a table cannot be joined with itself by its own key: use with or \
                         select to copy columns",
                    ));
                }
                let (left, right) = self.copartition(id, left, right)?;
                let (left, right) = (self.materialize(id, left), self.materialize(id, right));
                let located = self.nodes[left].located;
                self.add(out([left, right], Kind::Table, located, None))
            }

            (Kind::Table, Kind::Stream) => {
                return Err(Error::invalid_arg(
                    "a table cannot be joined with a stream: put the stream first",
                ));
            }
            (Kind::Global, _) => {
                return Err(Error::invalid_arg(
                    "a global table can only be the right side of a join",
                ));
            }
        })
    }

    /// Whether a Select directly after this join reads one of `HAS_SIDE`.
    pub(super) fn reads_sides(&self, join: NodeId) -> bool {
        let reads = |(_, e): &(String, Expr)| e.columns().iter().any(|c| HAS_SIDE.contains(c));
        self.plan.nodes[join..]
            .iter()
            .filter(|n| n.inputs == [join])
            .any(|n| matches!(&n.op, NodeOp::Select { columns, .. } if columns.iter().any(reads)))
    }

    /// A stream-table join uses the key. Ignoring `on` would join the wrong rows.
    fn joined_by_key(l: &CheckedNode, r: &CheckedNode, j: &Join) -> Result<()> {
        let with_table = (l.shape, r.shape) == (Kind::Stream, Kind::Table);
        let key = || l.schema.key_fields().iter().map(|f| Expr::Col(f.name.clone()));
        if with_table && j.on.as_ref().is_some_and(|on| !on.iter().cloned().eq(key())) {
            return Err(Error::invalid_arg(
                "a stream and a table are joined by their keys, not on other columns: re-key \
                 the stream first (select_key), or use a global table, which can be joined on \
                 any column",
            ));
        }
        Ok(())
    }

    fn lookup_types(on: &[Expr], l: &CheckedNode, r: &CheckedNode) -> Result<()> {
        let key = r.schema.key_fields();
        if on.len() != key.len() {
            return Err(Error::invalid_arg(format!(
                "the right side's key has {} column(s), but the join looks up {}",
                key.len(),
                on.len()
            )));
        }
        for (e, f) in on.iter().zip(key) {
            let t = Bound::new(e, &l.schema)?.ty().clone();
            if t != f.ty {
                return Err(Error::invalid_arg(format!(
                    "\"{e}\" is of type {t}, but the key \"{}\" is of type {}",
                    f.name, f.ty
                )));
            }
        }
        Ok(())
    }

    /// Repartitions the sides as needed, so that both hash the same key bytes.
    fn copartition(&mut self, id: NodeId, left: usize, right: usize) -> Result<(usize, usize)> {
        let (l, r) = (&self.nodes[left], &self.nodes[right]);
        if l.located.is_some()
            && l.located == r.located
            && self.key_format(left) == self.key_format(right)
        {
            return Ok((left, right));
        }

        let by = if l.window.is_some() && r.window.is_some() {
            l.schema.key_len() - 2
        } else {
            l.schema.key_len()
        };
        let (mut left, mut right) = (left, right);
        let placed = [l, r].map(|side| side.located == Some(by));

        // With different key formats, a stream adopts its table's format, and a right table the
        // left's.
        let to_table = placed[1] && (l.shape, r.shape) == (Kind::Stream, Kind::Table);
        if placed[0] && !to_table {
            let format = self.key_format(left);
            if r.shape != Kind::Stream && !placed[1] {
                return Err(Error::invalid_arg(
                    "the right table is not partitioned by the key that it is joined by: write its \
                     source topic under that key",
                ));
            }
            right = self.repartition(id, right, by, None, Some(format))?;
        } else if placed[1] {
            let format = self.key_format(right);
            if self.nodes[left].shape != Kind::Stream {
                return Err(Error::invalid_arg(
                    "the left table is not partitioned by the key that it is joined by",
                ));
            }
            left = self.repartition(id, left, by, None, Some(format))?;
        } else {
            let format = default_key_format(&self.nodes[left].schema.key_fields()[..by]);
            left = self.repartition(id, left, by, None, Some(format.clone()))?;
            right = self.repartition(id, right, by, None, Some(format))?;
        }
        Ok((left, right))
    }

    /// The key format by which a node's rows are partitioned.
    pub(super) fn key_format(&self, at: usize) -> Format {
        let n = &self.nodes[at];
        match &n.kind {
            NodeKind::Plan(NodeOp::Source(s)) => s.key_format.clone(),
            NodeKind::Move { key_format, .. } => key_format.clone(),
            _ => n.inputs.first().map_or(Format::Text, |e| self.key_format(e.node)),
        }
    }

    fn foreign_key_join(
        &mut self,
        id: NodeId,
        left: usize,
        right: usize,
        j: &Join,
        schema: Arc<Schema>,
    ) -> Result<usize> {
        reject_outer(j, "foreign-key")?;
        let on = j.on.clone().unwrap_or_default();
        let (l, r) = (self.nodes[left].clone(), self.nodes[right].clone());
        Self::lookup_types(&on, &l, &r)?;

        let right = self.materialize(id, right);
        let store = Some(self.store(id, "foreign-left", None));
        // A subscription is keyed by the foreign key. It has the left key, the row's version, and
        // whether it subscribes or unsubscribes.
        let mut fields: Vec<Field> = r.schema.key_fields().to_vec();
        let key = fields.len();
        fields.extend([
            Field::new("_left", Type::Bytes),
            Field::new("_version", Type::Int),
            Field::new("_wants", Type::Bool),
        ]);
        let subscriptions = self.add(CheckedNode {
            kind: NodeKind::ForeignLeft { on },
            inputs: vec![Edge { node: left, port: 0 }],
            schema: Schema::new(fields, key)?,
            shape: Kind::Stream,
            located: None,
            window: None,
            subtopology: 0,
            store,
            origin: id,
        });

        let format = self.key_format(right);
        let there = self.repartition(id, subscriptions, key, None, Some(format))?;

        // A response is keyed by the left key. It has the version and the right row, if any.
        let mut fields = l.schema.key_fields().to_vec();
        let key = fields.len();
        fields.extend([Field::new("_version", Type::Int), Field::new("_row", Type::Bytes)]);
        let store = Some(self.store(id, "foreign-right", None));
        let responses = self.add(CheckedNode {
            kind: NodeKind::ForeignRight { how: j.how },
            inputs: vec![Edge { node: there, port: 0 }, Edge { node: right, port: 0 }],
            schema: Schema::new(fields, key)?,
            shape: Kind::Stream,
            located: None,
            window: None,
            subtopology: 0,
            store,
            origin: id,
        });

        let by = l.located.unwrap_or(key);
        let format = self.key_format(left);
        let back = self.repartition(id, responses, by, None, Some(format))?;
        Ok(self.add(CheckedNode {
            kind: NodeKind::ForeignResolve { left: subscriptions, how: j.how },
            inputs: vec![Edge { node: back, port: 0 }],
            schema,
            shape: Kind::Table,
            located: l.located,
            window: None,
            subtopology: 0,
            store: None,
            origin: id,
        }))
    }
}

fn reject_outer(j: &Join, kind: &str) -> Result<()> {
    if j.how == How::Outer {
        Err(Error::invalid_arg(format!("a {kind} join must be inner or left, not outer")))
    } else {
        Ok(())
    }
}

pub(super) fn check_key_types(l: &CheckedNode, r: &CheckedNode) -> Result<()> {
    let types =
        |n: &CheckedNode| n.schema.key_fields().iter().map(|f| f.ty.clone()).collect::<Vec<_>>();
    if l.schema.key_len() == 0 || r.schema.key_len() == 0 {
        return Err(Error::invalid_arg(
            "both sides of a join need a key: give the source one, or use select_key",
        ));
    }
    if types(l) != types(r) {
        return Err(Error::invalid_arg(format!(
            "the keys of a join must have the same types, but the inputs are {} and {}",
            l.schema, r.schema
        )));
    }
    Ok(())
}

/// The left side's columns and the right side's value columns.
pub(super) fn joined_schema(
    l: &Schema,
    r: &Schema,
    prefix: &str,
    has_side: bool,
) -> Result<Arc<Schema>> {
    let mut fields = l.fields().to_vec();
    for f in r.value_fields() {
        let name = if fields.iter().any(|g| g.name == f.name) {
            format!("{prefix}{}", f.name)
        } else {
            f.name.clone()
        };
        fields.push(Field::new(name, f.ty.clone()));
    }
    if has_side {
        fields.extend(HAS_SIDE.map(|name| Field::new(name, Type::Bool)));
    }
    Schema::new(fields, l.key_len())
}
