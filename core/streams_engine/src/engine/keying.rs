//! Copartitioning: which sources and repartitions must put equal keys into the same partition, and
//! which bytes of a key they hash.

use super::event_time::timing::DisjointSets;
use crate::format::{Encoder, Format, NULL_KEY, encode_null_key};
use crate::plan::{Checked, Kind, NodeKind, NodeOp, Rules};
use crate::types::Field;
use arrow_array::{Array, ArrayRef};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Code, Result};

/// How a key becomes the bytes that a partitioner hashes.
#[derive(Clone)]
pub struct KeyEncoding {
    pub format: Format,
    pub fields: Vec<Field>,
}

impl KeyEncoding {
    /// The encoding that the plan declares for the nearest source or repartition above `at`.
    pub fn declared(plan: &Checked, at: usize) -> KeyEncoding {
        let node = &plan.nodes[at];
        let (format, fields) = match &node.kind {
            NodeKind::Plan(NodeOp::Source(s)) => (&s.key_format, &s.key[..]),
            NodeKind::Move { by, key_format, .. } => (key_format, &node.schema.key_fields()[..*by]),
            _ => return KeyEncoding::declared(plan, node.inputs[0].node),
        };
        KeyEncoding { format: format.clone(), fields: fields.to_vec() }
    }

    pub fn encoder(&self) -> Result<Box<dyn Encoder>> {
        Ok(Box::new(NullableKeyEncoder(self.format.encoder(&self.fields)?)))
    }

    /// The record key of a table's row whose key columns are all null.
    pub fn null_key(&self) -> Result<Vec<u8>> {
        match encode_null_key(&self.format, &self.fields) {
            Err(e) if e.code == Code::INVALID_ARG => Ok(NULL_KEY.to_vec()),
            encoded => encoded,
        }
    }

    /// Equal for encodings that give the same bytes.
    pub fn fingerprint(&self) -> String {
        let format = match &self.format {
            // The registry's address may change, and may hold a password.
            Format::Registered(_) => "registry".to_owned(),
            format => serde_json::to_string(format).unwrap_or_default(),
        };
        let nameless = matches!(
            self.format,
            Format::Raw | Format::Text | Format::Int64 | Format::Int32 | Format::Double
        );
        let names: Vec<&str> =
            self.fields.iter().filter(|_| !nameless).map(|f| f.name.as_str()).collect();
        super::short_name(&format!("{format} {}", names.join(",")))
    }
}

/// Encodes the null key as no bytes if the schema rejects it, like Avro's with a required field.
struct NullableKeyEncoder(Box<dyn Encoder>);

impl Encoder for NullableKeyEncoder {
    fn encode(&mut self, key: &[ArrayRef], out: &mut Vec<u8>, ends: &mut Vec<usize>) -> Result<()> {
        let (bytes, rows) = (out.len(), ends.len());
        match self.0.encode(key, out, ends) {
            Err(e) if e.code == Code::INVALID_ARG && key.iter().any(|c| c.null_count() > 0) => {}
            encoded => return encoded,
        }
        out.truncate(bytes);
        ends.truncate(rows);
        for row in 0..key[0].len() {
            if key.iter().all(|column| column.is_null(row)) {
                ends.push(out.len());
            } else {
                let single: Vec<_> = key.iter().map(|column| column.slice(row, 1)).collect();
                self.0.encode(&single, out, ends)?;
            }
        }
        Ok(())
    }
}

/// Inputs that must be copartitioned, and the operators that need it.
pub struct KeyGroup {
    pub nodes: Vec<usize>,
    pub sources: Vec<usize>,
    pub repartitions: Vec<usize>,
    /// One for the whole group: formats such as JSON include the column names, which may differ.
    pub encoding: KeyEncoding,
    /// An operator keeps state for the null key, so records without a key must meet too.
    pub groups_nulls: bool,
}

pub fn key_groups(plan: &Checked) -> Vec<KeyGroup> {
    let mut sets = DisjointSets::new(plan.nodes.len());
    let mut keyed = BTreeSet::new();
    for (at, node) in plan.nodes.iter().enumerate().rev().filter(|(_, n)| n.shape != Kind::Global) {
        let local = |input: &usize| plan.nodes[*input].shape != Kind::Global;
        let inputs: Vec<usize> = node.inputs.iter().map(|e| e.node).filter(local).collect();
        match node.kind {
            NodeKind::Move { .. } => {
                keyed.insert(at);
                continue;
            }
            NodeKind::ForeignResolve { left, .. } => sets.union(at, left),
            NodeKind::Plan(NodeOp::Join(_)) if inputs.len() == 2 => {}
            _ if node.store.is_some() || keyed.contains(&at) => {}
            _ => continue,
        }

        keyed.insert(at);
        for input in inputs.into_iter().filter(|input| plan.nodes[*input].located.is_some()) {
            keyed.insert(input);
            sets.union(at, input);
        }
    }

    let (sets, mut groups) = (sets.finish(), BTreeMap::<usize, Vec<usize>>::new());
    keyed.into_iter().for_each(|at| groups.entry(sets[at]).or_default().push(at));
    let group = |nodes: Vec<usize>| {
        let such = |is: fn(&NodeKind) -> bool| -> Vec<usize> {
            nodes.iter().copied().filter(|at| is(&plan.nodes[*at].kind)).collect()
        };
        let sources = such(|kind| matches!(kind, NodeKind::Plan(NodeOp::Source(_))));
        let repartitions = such(|kind| matches!(kind, NodeKind::Move { .. }));
        // A source stays the reference when it is repartitioned.
        let of_source =
            |at: usize| matches!(plan.plan.nodes[plan.nodes[at].origin].op, NodeOp::Source(_));
        let reference =
            *sources.iter().chain(&repartitions).min_by_key(|at| (!of_source(**at), **at))?;
        Some(KeyGroup {
            groups_nulls: nodes.iter().any(|at| groups_nulls(plan, *at)),
            encoding: KeyEncoding::declared(plan, reference),
            nodes,
            sources,
            repartitions,
        })
    };
    groups.into_values().filter_map(group).collect()
}

/// Whether the node needs all rows with a null key in one task.
fn groups_nulls(plan: &Checked, at: usize) -> bool {
    let node = &plan.nodes[at];
    // The nodes that the planner inserts for a join have that join as their origin.
    let is_null_safe = !plan.plan.nodes[node.origin].join_rules.null_safe.is_empty();
    let NodeKind::Plan(op) = &node.kind else { return is_null_safe };
    match op {
        NodeOp::Aggregate(_) | NodeOp::ToTable => plan.rules(at) == Rules::Standard,
        NodeOp::Rank(_) | NodeOp::Over(_) => true,
        NodeOp::Source(_)
        | NodeOp::DeadLetters
        | NodeOp::Late
        | NodeOp::Filter { .. }
        | NodeOp::Select { .. }
        | NodeOp::SelectKey { .. }
        | NodeOp::Explode { .. }
        | NodeOp::Map { .. }
        | NodeOp::Process { .. }
        | NodeOp::Foreach { .. }
        | NodeOp::Merge
        | NodeOp::ToStream
        | NodeOp::Join(_)
        | NodeOp::Repartition { .. }
        | NodeOp::Sink(_)
        | NodeOp::UnboundedJoin(_)
        | NodeOp::Unnest(_)
        | NodeOp::AssignWindows { .. }
        | NodeOp::ProcessingTime { .. }
        | NodeOp::ClockFilter(_)
        | NodeOp::Marker
        | NodeOp::Unsupported { .. } => is_null_safe,
    }
}
