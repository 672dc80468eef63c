//! Splits a checked plan into subtopologies at its repartitions.

use super::Checker;
use crate::format::Format;
use crate::{Checked, CheckedNode, Edge, Kind, NodeKind, NodeOp, SourceKind, Subtopology};
use std::collections::{BTreeMap, BTreeSet};

impl Checker<'_> {
    pub(super) fn finish(self) -> Checked {
        let (plan, subtopologies) = (self.plan.clone(), Vec::new());
        let mut checked = Checked { plan, nodes: self.nodes, subtopologies, of_plan: self.of_plan };
        checked.split_subtopologies();
        checked
    }
}

impl Checked {
    /// Repartitions the output of node `from` by its key, for one reader or for all. Later nodes
    /// are renumbered.
    pub fn insert_repartition(
        &mut self,
        from: usize,
        reader: Option<usize>,
        topic: String,
        key_format: Option<Format>,
    ) {
        let edge = Edge { node: from, port: 0 };
        let renumber = |node: &mut usize| *node += usize::from(*node > from);
        for (at, node) in self.nodes.iter_mut().enumerate() {
            for input in &mut node.inputs {
                renumber(&mut input.node);
                if *input == edge && reader.is_none_or(|reader| reader == at) {
                    input.node = from + 1;
                    // The source's partitions are no longer those of the table.
                    node.store.iter_mut().for_each(|store| store.source = None);
                }
            }
            if let NodeKind::ForeignResolve { left, .. } = &mut node.kind {
                renumber(left);
            }
        }
        self.of_plan.iter_mut().for_each(renumber);
        let input = self.nodes[from].clone();
        let by = input.located.unwrap_or(input.schema.key_len());
        let key_format = key_format
            .unwrap_or_else(|| super::default_key_format(&input.schema.key_fields()[..by]));
        let kind = NodeKind::Move { by, topic, key_format, partitions: None };
        self.nodes.insert(from + 1, CheckedNode { kind, inputs: vec![edge], store: None, ..input });
        self.split_subtopologies();
    }

    /// Nodes that are connected without a repartition form one subtopology.
    fn split_subtopologies(&mut self) {
        let mut group = self.connected();
        let mut numbers: BTreeMap<usize, usize> = BTreeMap::new();
        let mut subtopologies: Vec<Subtopology> = Vec::new();
        for at in 0..self.nodes.len() {
            if self.nodes[at].shape == Kind::Global {
                continue;
            }
            let r = root(&mut group, at);
            let n = *numbers.entry(r).or_insert_with(|| {
                subtopologies.push(Subtopology::default());
                subtopologies.len() - 1
            });
            self.nodes[at].subtopology = n;
            subtopologies[n].nodes.push(at);
            match &self.nodes[at].kind {
                NodeKind::Plan(NodeOp::Source(s)) => {
                    subtopologies[n].sources.insert(s.topic.clone());
                }
                NodeKind::Move { topic, .. } => {
                    subtopologies[n].moves.insert(topic.clone());
                }
                _ => {}
            }
        }

        for at in 0..self.nodes.len() {
            let joins = matches!(
                self.nodes[at].kind,
                NodeKind::Plan(NodeOp::Join(_) | NodeOp::UnboundedJoin(_))
                    | NodeKind::ForeignRight { .. }
                    | NodeKind::ForeignResolve { .. }
            );
            if joins {
                let mut topics = BTreeSet::new();
                for e in self.nodes[at].inputs.clone() {
                    self.source_topics(e.node, &mut topics);
                }
                let n = self.nodes[at].subtopology;
                subtopologies[n].copartitioned.extend(topics);
            }
        }

        self.subtopologies = subtopologies;
    }

    /// The parent array of a union-find over connected nodes; see `root`.
    fn connected(&self) -> Vec<usize> {
        let mut group: Vec<usize> = (0..self.nodes.len()).collect();
        for at in 0..self.nodes.len() {
            let mut neighbors: Vec<usize> = Vec::new();
            if !matches!(self.nodes[at].kind, NodeKind::Move { .. }) {
                neighbors.extend(self.nodes[at].inputs.iter().map(|e| e.node).filter(|n| {
                    self.nodes[*n].shape != Kind::Global || self.nodes[at].shape == Kind::Global
                }));
            }
            if let NodeKind::ForeignResolve { left, .. } = &self.nodes[at].kind {
                neighbors.push(*left);
            }
            for n in neighbors {
                let (a, b) = (root(&mut group, at), root(&mut group, n));
                group[a.max(b)] = a.min(b);
            }
        }
        group
    }

    /// The topics whose records reach a node without a repartition.
    fn source_topics(&self, at: usize, out: &mut BTreeSet<String>) {
        let n = &self.nodes[at];
        match &n.kind {
            NodeKind::Plan(NodeOp::Source(s)) if s.kind != SourceKind::Global => {
                out.insert(s.topic.clone());
            }
            NodeKind::Move { .. } => {}
            _ => n.inputs.iter().for_each(|e| self.source_topics(e.node, out)),
        }
    }
}

fn root(group: &mut [usize], mut n: usize) -> usize {
    while group[n] != n {
        group[n] = group[group[n]];
        n = group[n];
    }
    n
}
