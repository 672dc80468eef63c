//! Validates a logical plan and derives the physical one: infers schemas, inserts repartitions and
//! materializations, names the stores and splits the graph into subtopologies. No I/O.

mod aggregate;
mod joins;
mod relational;
mod subtopologies;

pub(super) use aggregate::span;

use super::checked::{Checked, CheckedNode, Edge, Kind, NodeKind, StoreSpec};
use super::{
    FRACTIONAL_MS, Node, NodeId, NodeOp, Plan, RENAMED_KEY, Rules, SourceKind, WINDOW_END,
    WINDOW_START, names, properties,
};
use crate::expr::{Bound, Expr, col};
use crate::format::Format;
use crate::sink_columns::{default_key_format, sink_columns, sink_key_format};
use crate::types::{Field, Schema, Type};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use wellhead_base::{Error, Result};

struct Checker<'p> {
    plan: &'p Plan,
    nodes: Vec<CheckedNode>,
    of_plan: Vec<usize>,
    materialized: HashMap<usize, usize>,
    names: names::StoreNames,
    /// Refuses options with which release 0.1.0 gave wrong results.
    strict: bool,
}

impl Plan {
    /// Validates the plan and derives its physical plan.
    pub fn check(&self) -> Result<Checked> {
        self.checked(true)
    }
    pub(super) fn checked(&self, strict: bool) -> Result<Checked> {
        let names = names::StoreNames::of(self);
        let mut c = Checker {
            plan: self,
            nodes: Vec::new(),
            of_plan: Vec::new(),
            materialized: HashMap::new(),
            names,
            strict,
        };
        for (id, node) in self.nodes.iter().enumerate() {
            let named = |e: Error| e.in_plan_node(node.name.as_deref(), id, node.op.word());
            let at = c.node(id, node).map_err(named)?;
            c.of_plan.push(at);
        }
        if !self.nodes.iter().any(|n| matches!(n.op, NodeOp::Source(_))) {
            return Err(Error::invalid_arg(
                "the plan reads no topic: it needs a stream or a table",
            ));
        }
        Ok(c.finish())
    }
}

impl Checker<'_> {
    fn add(&mut self, node: CheckedNode) -> usize {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// The checked node for one of a node's inputs.
    fn input(&self, node: &Node, index: usize) -> Result<usize> {
        let id = *node.inputs.get(index).ok_or_else(|| {
            Error::invalid_arg(format!("{} needs {} input(s)", node.op.word(), index + 1))
        })?;
        self.of_plan
            .get(id)
            .copied()
            .ok_or_else(|| Error::invalid_arg(format!("its input {id} is not an earlier node")))
    }

    fn node(&mut self, id: NodeId, node: &Node) -> Result<usize> {
        check_node(node)?;
        if let NodeOp::Source(s) = &node.op {
            return self.source(id, s);
        }
        let input = self.input(node, 0)?;
        if node.is_marker() {
            return Ok(input);
        }

        let from = self.nodes[input].clone();
        let edge = vec![Edge { node: input, port: 0 }];
        if from.shape == Kind::Global {
            return Err(Error::invalid_arg("a global table can only be the right side of a join"));
        }

        // Start from the input's properties. Each operator overrides what differs.
        let same = CheckedNode {
            kind: NodeKind::Plan(node.op.clone()),
            inputs: edge,
            store: None,
            origin: id,
            ..from.clone()
        };
        let schema = from.schema.clone();

        Ok(match &node.op {
            NodeOp::Source(_) | NodeOp::Marker | NodeOp::Unsupported { .. } => {
                unreachable!("these are handled above")
            }
            NodeOp::DeadLetters => self.dead_letters(input, same)?,
            NodeOp::Late => self.late(input, same)?,
            NodeOp::Filter { when } => {
                let t = Bound::new(when, &schema)?.ty().clone();
                if t != Type::Bool {
                    return Err(Error::invalid_arg(format!(
                        "a filter needs a condition, but \"{when}\" is of type {t}"
                    )));
                }
                self.add(same)
            }
            NodeOp::Select { columns, keep } => {
                self.add(CheckedNode { schema: select_schema(&schema, columns, *keep)?, ..same })
            }
            NodeOp::SelectKey { columns } => self.select_key(id, input, columns)?,
            NodeOp::Explode { column } => {
                self.add(CheckedNode { schema: explode_schema(&from, column)?, ..same })
            }
            NodeOp::Unnest(unnest) => self.unnest(same, unnest)?,
            NodeOp::Map { fields, .. } => {
                Self::require_stream(&from)?;
                let all = [schema.key_fields(), fields].concat();
                self.add(CheckedNode { schema: Schema::new(all, schema.key_len())?, ..same })
            }

            NodeOp::Process { fields, .. } => self.process(input, fields, same)?,
            NodeOp::Foreach { .. } => self.add(same),
            NodeOp::Merge => self.merge(node, same)?,
            NodeOp::Aggregate(a) => self.aggregate(id, input, a)?,
            NodeOp::Rank(rank) => self.rank(id, input, rank)?,
            NodeOp::Over(over) => self.over(id, input, over)?,
            NodeOp::UnboundedJoin(join) => {
                self.unbounded_join(id, [input, self.input(node, 1)?], join)?
            }
            NodeOp::ClockFilter(filter) => self.clock_filter(id, input, filter)?,
            NodeOp::AssignWindows { window } => {
                span(Some(*window), 0)?;
                window.grid().ok_or_else(|| {
                    Error::invalid_arg("session and sliding windows need an aggregation")
                })?;
                self.add_columns(same, &[WINDOW_START, WINDOW_END], &Type::Timestamp)?
            }
            NodeOp::ProcessingTime { column } => {
                self.add_columns(same, column.as_deref().as_slice(), &Type::Timestamp)?
            }

            NodeOp::ToTable => self.table(input, same)?,
            NodeOp::ToStream => {
                if from.shape != Kind::Table {
                    return Err(Error::invalid_arg("the input is already a stream"));
                }
                self.add(CheckedNode { shape: Kind::Stream, ..same })
            }
            NodeOp::Join(j) => {
                let right = self.input(node, 1)?;
                self.join(id, input, right, j)?
            }
            NodeOp::Repartition { partitions: Some(0) } => {
                return Err(Error::invalid_arg("a repartition needs at least 1 partition, not 0"));
            }
            NodeOp::Repartition { partitions } => {
                self.repartition(id, input, schema.key_len(), partitions.filter(|n| *n > 0), None)?
            }
            NodeOp::Sink(s) => {
                check_sink(s, &schema)?;
                self.add(same)
            }
        })
    }

    fn unnest(&mut self, same: CheckedNode, unnest: &super::Unnest) -> Result<usize> {
        let distinct: HashSet<&String> = unnest.columns.iter().collect();
        if distinct.is_empty() || distinct.len() < unnest.columns.len() {
            return Err(Error::invalid_arg("unnest needs list columns, each named once"));
        }
        let (shape, mut rows) = (same.shape, CheckedNode { shape: Kind::Stream, ..same });
        for column in &unnest.columns {
            rows.schema = explode_schema(&rows, column)?;
        }
        if shape == Kind::Stream {
            return self.add_columns(rows, unnest.ordinality.as_deref().as_slice(), &Type::Int);
        }
        let Some(ordinality) = &unnest.ordinality else {
            return Err(Error::invalid_arg("unnest of a table needs an ordinality column"));
        };
        let (mut fields, key) = (rows.schema.fields().to_vec(), rows.schema.key_len());
        fields.insert(key, Field::new(ordinality, Type::Int));
        Ok(self.add(CheckedNode {
            schema: Schema::new(fields, key + 1)?,
            shape,
            window: None,
            ..rows
        }))
    }

    /// Adds a node that appends columns of one type to a stream.
    fn add_columns(&mut self, same: CheckedNode, names: &[&str], ty: &Type) -> Result<usize> {
        Self::require_stream(&same)?;
        let mut fields = same.schema.fields().to_vec();
        fields.extend(names.iter().map(|name| Field::new(*name, ty.clone())));
        Ok(self.add(CheckedNode { schema: Schema::new(fields, same.schema.key_len())?, ..same }))
    }

    fn dead_letters(&mut self, input: usize, same: CheckedNode) -> Result<usize> {
        let from = &self.nodes[input];
        if !matches!(from.kind, NodeKind::Plan(NodeOp::Source(_)))
            && !matches!(from.kind, NodeKind::Materialize)
        {
            return Err(Error::invalid_arg("only a source has dead letters"));
        }
        // A table source is followed by its materialization. Dead letters come from the source.
        let source =
            if matches!(from.kind, NodeKind::Materialize) { from.inputs[0].node } else { input };
        let fields = dead_letter_fields();
        let inputs = vec![Edge { node: source, port: 1 }];
        Ok(self.add(CheckedNode {
            inputs,
            schema: Schema::new(fields, 1)?,
            shape: Kind::Stream,
            located: None,
            window: None,
            ..same
        }))
    }

    fn late(&mut self, input: usize, same: CheckedNode) -> Result<usize> {
        let from = &self.nodes[input];
        let shape = |n: usize| self.nodes[from.inputs[n].node].shape;
        let (schema, located) = match &from.kind {
            NodeKind::Plan(NodeOp::Aggregate(a)) if a.window.is_some() => {
                let of = &self.nodes[from.inputs[0].node];
                (of.schema.clone(), of.located)
            }
            NodeKind::Plan(NodeOp::Over(_)) => {
                let declared = self.input(&self.plan.nodes[from.origin], 0)?;
                (self.nodes[declared].schema.clone(), from.located)
            }
            // Late rows can come from either side, so they have the join's columns, padded with
            // nulls.
            NodeKind::Plan(NodeOp::Join(_))
                if shape(0) == Kind::Stream && shape(1) == Kind::Stream =>
            {
                (from.schema.clone(), from.located)
            }
            _ => {
                return Err(Error::invalid_arg(
                    "only a windowed aggregate, a windowed join and an OVER window have late rows",
                ));
            }
        };
        let inputs = vec![Edge { node: input, port: 1 }];
        Ok(self.add(CheckedNode {
            inputs,
            schema,
            located,
            shape: Kind::Stream,
            window: None,
            ..same
        }))
    }

    fn process(&mut self, input: usize, fields: &[Field], same: CheckedNode) -> Result<usize> {
        let schema = same.schema.clone();
        Self::require_stream(&same)?;
        let input = self.ensure_partitioned(same.origin, input, schema.key_len())?;
        let all = [schema.key_fields(), fields].concat();
        let store = Some(self.store(same.origin, "process", None));
        let inputs = vec![Edge { node: input, port: 0 }];
        let located = self.nodes[input].located;
        Ok(self.add(CheckedNode {
            inputs,
            schema: Schema::new(all, schema.key_len())?,
            store,
            located,
            ..same
        }))
    }

    fn merge(&mut self, node: &Node, same: CheckedNode) -> Result<usize> {
        let schema = &same.schema;
        let mut inputs = Vec::new();
        let mut located = same.located;
        for i in 0..node.inputs.len() {
            let at = self.input(node, i)?;
            let other = &self.nodes[at];
            Self::require_stream(other)?;
            if other.schema != *schema {
                return Err(Error::invalid_arg(format!(
                    "merged streams must have the same columns, but these have {schema} and {}",
                    other.schema
                )));
            }
            located = located.filter(|l| other.located == Some(*l));
            inputs.push(Edge { node: at, port: 0 });
        }
        Ok(self.add(CheckedNode { inputs, located, ..same }))
    }

    /// A stream as the table of each key's latest row.
    fn table(&mut self, input: usize, same: CheckedNode) -> Result<usize> {
        let (id, key) = (same.origin, same.schema.key_len());
        Self::require_stream(&same)?;
        if key == 0 && self.plan.rules(id) != Rules::Standard {
            return Err(Error::invalid_arg(
                "a table needs a key: give the source one, or use select_key",
            ));
        }
        let partitioned = self.ensure_partitioned(id, input, key)?;
        let table = self.add(CheckedNode {
            inputs: vec![Edge { node: partitioned, port: 0 }],
            shape: Kind::Table,
            located: self.nodes[partitioned].located,
            ..same
        });
        Ok(self.materialize(id, table))
    }

    fn require_stream(n: &CheckedNode) -> Result<()> {
        if n.shape == Kind::Stream {
            Ok(())
        } else {
            Err(Error::invalid_arg("this operator needs a stream: use to_stream"))
        }
    }

    fn source(&mut self, id: NodeId, s: &super::Source) -> Result<usize> {
        check_topic_name(&s.topic)?;
        let schema = Schema::new([s.key.clone(), s.fields.clone()].concat(), s.key.len())?;
        if !s.key.is_empty() {
            s.key_format.decoder(&s.key)?;
        }
        s.format.decoder(&s.fields)?;
        if let Some((t, expr)) = s.time.as_ref().zip(s.time_expr(&schema)) {
            // `_timestamp` is the record's here, and the event time in a computed column. Only a
            // cap has the same value by both.
            let operands = match &expr {
                Expr::Call { name, args } if name == "least" => {
                    args.iter().filter(|arg| **arg != col("_timestamp")).collect()
                }
                _ => vec![&expr],
            };
            let mut names = operands.into_iter().flat_map(Expr::columns);
            names.try_for_each(|name| schema.find(name).map(drop))?;
            let ty = expr.ty(&schema)?;
            if !matches!(ty, Type::Timestamp | Type::Int) {
                return Err(Error::invalid_arg(format!(
                    "the event time \"{t}\" is of type {ty}; it must be a timestamp, or an \
                     int in milliseconds"
                )));
            }
        }

        let mut s = s.clone();
        if s.kind == SourceKind::Global {
            // It is read whole and has no event time (`Checked::warnings`).
            (s.from_latest, s.idle_after_ms) = (false, None);
        }
        let is_single_row = s.is_single_row() && self.plan.precedes_marker(id);
        if s.kind != SourceKind::Stream && s.key.is_empty() && !is_single_row {
            return Err(Error::invalid_arg(format!(
                "a table needs key columns: without a key the topic {} is a single row, which \
                 only SQL can read",
                s.topic
            )));
        }

        if self
            .nodes
            .iter()
            .any(|n| matches!(&n.kind, NodeKind::Plan(NodeOp::Source(o)) if o.topic == s.topic))
        {
            return Err(Error::invalid_arg(format!(
                "the topic {} is read twice: read it once and use it twice",
                s.topic
            )));
        }

        let shape = match s.kind {
            SourceKind::Stream => Kind::Stream,
            SourceKind::Table => Kind::Table,
            SourceKind::Global => Kind::Global,
        };
        let located = (!s.key.is_empty()).then_some(s.key.len());
        let node = CheckedNode {
            kind: NodeKind::Plan(NodeOp::Source(s.clone())),
            inputs: vec![],
            schema,
            shape,
            located,
            window: None,
            subtopology: 0,
            store: None,
            origin: id,
        };
        let at = self.add(node);
        if shape == Kind::Stream {
            return Ok(at);
        }

        if is_single_row {
            // Producers may put records without a key into any partition.
            let gathered = self.ensure_partitioned(id, at, 0)?;
            return Ok(self.materialize(id, gathered));
        }

        let materialized = self.materialize(id, at);
        self.nodes[materialized].store = Some(StoreSpec {
            name: self.names.store(id, "source"),
            source: Some(s.topic.clone()),
            retention_ms: None,
        });
        Ok(materialized)
    }

    fn store(&mut self, id: NodeId, what: &str, retention_ms: Option<i64>) -> StoreSpec {
        StoreSpec { name: self.names.store(id, what), source: None, retention_ms }
    }

    /// The node that stores a table's rows for lookups. Inserts one if necessary.
    fn materialize(&mut self, id: NodeId, table: usize) -> usize {
        if matches!(self.nodes[table].kind, NodeKind::Materialize) {
            return table;
        }
        if let Some(at) = self.materialized.get(&table) {
            return *at;
        }
        let store = Some(self.store(id, "table", None));
        let n = CheckedNode {
            kind: NodeKind::Materialize,
            inputs: vec![Edge { node: table, port: 0 }],
            store,
            ..self.nodes[table].clone()
        };
        let at = self.add(n);
        self.materialized.insert(table, at);
        at
    }

    fn select_key(
        &mut self,
        id: NodeId,
        input: usize,
        columns: &[(String, Expr)],
    ) -> Result<usize> {
        let from = self.nodes[input].clone();
        let mut fields = Vec::new();
        for (name, e) in columns {
            fields.push(Field::new(name, Bound::new(e, &from.schema)?.ty().clone()));
        }
        let key = fields.len();
        fields.extend(
            from.schema
                .value_fields()
                .iter()
                .filter(|f| !columns.iter().any(|(n, _)| *n == f.name))
                .cloned(),
        );
        // An unchanged key needs no repartition.
        let same = from.schema.key_len() == key
            && columns.iter().zip(from.schema.key_fields()).all(|((n, e), f)| {
                (*n == f.name || n.strip_prefix(RENAMED_KEY) == Some(&f.name))
                    && *e == Expr::Col(f.name.clone())
            });
        let located = if same { from.located } else { None };
        let kind = NodeKind::Plan(NodeOp::SelectKey { columns: columns.to_vec() });
        let inputs = vec![Edge { node: input, port: 0 }];
        Ok(self.add(CheckedNode {
            kind,
            inputs,
            schema: Schema::new(fields, key)?,
            located,
            window: None,
            store: None,
            origin: id,
            ..from
        }))
    }

    /// Inserts a repartition unless the input is partitioned by its first `by` key columns.
    fn ensure_partitioned(&mut self, id: NodeId, input: usize, by: usize) -> Result<usize> {
        if self.nodes[input].located == Some(by) {
            Ok(input)
        } else {
            self.repartition(id, input, by, None, None)
        }
    }

    fn repartition(
        &mut self,
        id: NodeId,
        input: usize,
        by: usize,
        partitions: Option<i32>,
        key_format: Option<Format>,
    ) -> Result<usize> {
        let from = self.nodes[input].clone();
        let key_format =
            key_format.unwrap_or_else(|| default_key_format(&from.schema.key_fields()[..by]));
        if by > 0 {
            key_format.encoder(&from.schema.key_fields()[..by])?;
        }
        let topic = self.names.store(id, "move");
        let kind = NodeKind::Move { by, topic, key_format, partitions };
        let at = self.add(CheckedNode {
            kind,
            inputs: vec![Edge { node: input, port: 0 }],
            located: Some(by),
            store: None,
            origin: id,
            ..from
        });
        if !properties::follows_wall_clock(&self.nodes, input) {
            return Ok(at);
        }
        // Stamped again, no row is late for its time in transit or for the sender's clock.
        let kind = NodeKind::Plan(NodeOp::ProcessingTime { column: None });
        let inputs = vec![Edge { node: at, port: 0 }];
        Ok(self.add(CheckedNode { kind, inputs, ..self.nodes[at].clone() }))
    }
}

/// The checks that do not depend on other nodes.
fn check_node(node: &Node) -> Result<()> {
    let arity = match &node.op {
        NodeOp::Unsupported { reason, .. } => {
            let text = format!("the plan needs a later version of Wellhead: {reason}");
            return Err(Error::invalid_arg(text));
        }
        NodeOp::Source(_) => 0..=0,
        NodeOp::Join(_) | NodeOp::UnboundedJoin(_) => 2..=2,
        NodeOp::Merge => 1..=usize::MAX,
        _ => 1..=1,
    };
    if !arity.contains(&node.inputs.len()) {
        return Err(Error::invalid_arg(format!("wrong number of inputs: {}", node.inputs.len())));
    }
    if node.op.durations().contains(&FRACTIONAL_MS) {
        return Err(Error::invalid_arg("a duration must be a whole number of milliseconds"));
    }
    Ok(())
}

fn check_topic_name(topic: &str) -> Result<()> {
    if wellhead_base::ids::topic_name_valid(topic) {
        Ok(())
    } else {
        Err(Error::invalid_arg(format!("\"{topic}\" is not a valid topic name")))
    }
}

/// The output schema of a select. `keep`: existing value columns are kept.
fn select_schema(schema: &Schema, columns: &[(String, Expr)], keep: bool) -> Result<Arc<Schema>> {
    let mut fields = schema.key_fields().to_vec();
    let key = fields.len();
    if keep {
        fields.extend_from_slice(schema.value_fields());
    }
    for (name, e) in columns {
        let ty = Bound::new(e, schema)?.ty().clone();
        if fields[..key].iter().any(|f| f.name == *name) {
            return Err(Error::invalid_arg(format!(
                "\"{name}\" is a key column: use select_key to change the key"
            )));
        }
        match fields[key..].iter_mut().find(|f| f.name == *name) {
            Some(f) if keep => f.ty = ty,
            _ => fields.push(Field::new(name, ty)),
        }
    }
    Schema::new(fields, key)
}

/// The output schema of an explode.
fn explode_schema(from: &CheckedNode, column: &str) -> Result<Arc<Schema>> {
    let schema = &from.schema;
    let at = schema.find(column)?;
    let Type::List(of) = &schema.fields()[at].ty else {
        return Err(Error::invalid_arg(format!(
            "\"{column}\" must be a list, not {}",
            schema.fields()[at].ty
        )));
    };
    if from.shape != Kind::Stream || at < schema.key_len() {
        return Err(Error::invalid_arg("only a value column of a stream can be exploded"));
    }
    let mut fields = schema.fields().to_vec();
    fields[at].ty = (**of).clone();
    Schema::new(fields, schema.key_len())
}

/// Checks that the sink can encode this schema.
fn check_sink(s: &super::Sink, schema: &Schema) -> Result<()> {
    check_topic_name(&s.topic)?;
    let (key, value) = sink_columns(s, schema)?;
    let picked =
        |list: &[usize]| list.iter().map(|i| schema.fields()[*i].clone()).collect::<Vec<_>>();
    sink_key_format(s, &picked(&key)).encoder(&picked(&key))?;
    s.format.encoder(&picked(&value))?;
    Ok(())
}

/// The schema of dead letters: the raw key, the reason, the raw value and the record's position.
pub fn dead_letter_fields() -> Vec<Field> {
    vec![
        Field::new("key", Type::Bytes),
        Field::new("reason", Type::String),
        Field::new("value", Type::Bytes),
        Field::new("topic", Type::String),
        Field::new("partition", Type::Int),
        Field::new("offset", Type::Int),
    ]
}
