//! The logical plan: a list of nodes, each of which reads earlier ones.
//!
//! Invariant: a node has the same id as in the plan's JSON, because programs keep node ids.

use crate::stored::StoredPlan;
use crate::{JoinRules, NodeOp, Rules, Sink, Source, UnboundedJoin};
use serde::{Deserialize, Serialize};

pub type NodeId = usize;

/// The logical plan (topology), which all language bindings and SQL build.
///
/// As JSON it is `{"nodes":[{"op":{"source":{...}},"inputs":[]}, ...]}`. A node's inputs are the
/// indexes of earlier nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredPlan", into = "StoredPlan")]
pub struct Plan {
    #[doc(hidden)]
    pub nodes: Vec<Node>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    pub op: NodeOp,
    pub inputs: Vec<NodeId>,
    /// Names the node's store and internal topics. The default is a hash of its definition.
    pub name: Option<String>,
    /// The rules that the node asks for. [`Plan::rules`] has those in effect.
    pub rules: Rules,
    /// Of a lookup: it is FOR SYSTEM_TIME AS OF PROCTIME().
    pub is_proctime: bool,
    /// Of a source: the indexes of the timestamp columns that it truncates to their dates.
    pub date_columns: Vec<usize>,
    /// Of an unbounded join. Any but the default needs a marker as the first input.
    pub join_rules: JoinRules,
    /// Of a sink: how long its topic keeps replaced rows. It needs a marker as the input.
    pub history_ms: Option<i64>,
}

impl Node {
    pub fn new(op: NodeOp, inputs: Vec<NodeId>) -> Node {
        Node {
            op,
            inputs,
            name: None,
            rules: Rules::KafkaStreams,
            is_proctime: false,
            date_columns: Vec::new(),
            join_rules: JoinRules::default(),
            history_ms: None,
        }
    }

    pub(crate) fn is_marker(&self) -> bool {
        matches!(self.op, NodeOp::Marker)
    }
}

impl Plan {
    /// Appends a node and returns its id.
    pub fn push(&mut self, op: NodeOp, inputs: Vec<NodeId>) -> NodeId {
        self.add(Node::new(op, inputs))
    }

    /// Like `push`, for a node of a SQL statement.
    pub fn push_standard(&mut self, op: NodeOp, inputs: Vec<NodeId>) -> NodeId {
        let has_rules = match &op {
            NodeOp::Aggregate(_) | NodeOp::ToTable => true,
            NodeOp::Join(_) | NodeOp::UnboundedJoin(_) => true,
            NodeOp::Rank(rank) => rank.limit.is_none(),
            _ => false,
        };
        if inputs.first().is_some_and(|input| has_rules || !self.follows_sql(*input)) {
            self.add(Node { rules: Rules::Standard, ..Node::new(op, inputs) })
        } else {
            self.push(op, inputs)
        }
    }

    /// Like `push_standard`, for a node that is wrong under any other rules.
    pub fn push_required(&mut self, op: NodeOp, inputs: Vec<NodeId>) -> NodeId {
        self.add_after_marker(Node::new(op, inputs))
    }

    /// Like `push_standard`, for a lookup that asks for processing time.
    pub fn push_proctime(&mut self, op: NodeOp, inputs: Vec<NodeId>) -> NodeId {
        self.add(Node { rules: Rules::Standard, is_proctime: true, ..Node::new(op, inputs) })
    }

    pub fn push_sink(&mut self, sink: Sink, input: NodeId, history_ms: Option<i64>) {
        let (op, inputs) = (NodeOp::Sink(sink), vec![input]);
        match history_ms {
            Some(_) => self.add_after_marker(Node { history_ms, ..Node::new(op, inputs) }),
            None => self.push_standard(op, inputs),
        };
    }

    pub fn push_join(
        &mut self,
        join: UnboundedJoin,
        join_rules: JoinRules,
        inputs: [NodeId; 2],
    ) -> NodeId {
        let (op, inputs) = (NodeOp::UnboundedJoin(join), inputs.into());
        if join_rules == JoinRules::default() {
            self.push_standard(op, inputs)
        } else {
            self.add_after_marker(Node { join_rules, ..Node::new(op, inputs) })
        }
    }

    pub fn push_source(&mut self, source: Source, date_columns: &[usize]) -> NodeId {
        let node = Node::new(NodeOp::Source(source), Vec::new());
        self.add(Node { date_columns: date_columns.to_vec(), ..node })
    }

    /// The node through which SQL reads `input`. A table source without a key needs a marker.
    pub fn push_scan(&mut self, input: NodeId) -> NodeId {
        match &self.nodes[input].op {
            NodeOp::Source(s) if s.is_single_row() => self.push(NodeOp::Marker, vec![input]),
            _ => input,
        }
    }

    fn add(&mut self, node: Node) -> NodeId {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    fn add_after_marker(&mut self, mut node: Node) -> NodeId {
        node.inputs[0] = self.push(NodeOp::Marker, vec![node.inputs[0]]);
        self.add(node)
    }

    /// The plan as release 0.3 made it of the same statements, for tests of stored plans.
    #[doc(hidden)]
    pub fn with_released_rules(&self) -> Plan {
        let untagged = |node: &Node| Node {
            rules: Rules::KafkaStreams,
            is_proctime: false,
            date_columns: Vec::new(),
            ..node.clone()
        };
        Plan { nodes: self.nodes.iter().map(untagged).collect() }
    }

    /// How long a sink's topic keeps replaced rows.
    pub fn history_ms(&self, topic: &str) -> Option<i64> {
        let writes = |node: &&Node| matches!(&node.op, NodeOp::Sink(sink) if sink.topic == topic);
        self.nodes.iter().filter(writes).find_map(|sink| sink.history_ms)
    }

    pub(super) fn precedes_marker(&self, id: NodeId) -> bool {
        self.nodes.iter().any(|node| node.inputs == [id] && node.is_marker())
    }

    /// Whether the node belongs to a SQL statement, or reads the result of one.
    pub fn follows_sql(&self, id: NodeId) -> bool {
        let mut path =
            std::iter::successors(self.nodes.get(id), |n| self.first_input(n)).take(id + 1);
        path.any(|node| node.rules == Rules::Standard || node.is_marker())
    }

    fn first_input(&self, node: &Node) -> Option<&Node> {
        self.nodes.get(*node.inputs.first()?)
    }

    /// The rules that are in effect for a node.
    pub fn rules(&self, id: NodeId) -> Rules {
        let node = &self.nodes[id];
        if self.first_input(node).is_some_and(Node::is_marker) {
            Rules::Standard
        } else {
            node.rules
        }
    }

    /// Whether a node's rows reach a SQL statement.
    pub(super) fn feeds_sql(&self, id: NodeId) -> bool {
        let mut reached = vec![false; self.nodes.len()];
        (id..self.nodes.len()).any(|at| {
            reached[at] = at == id || self.nodes[at].inputs.iter().any(|input| reached[*input]);
            reached[at] && self.follows_sql(at)
        })
    }
}
