//! Options of an operator for which the exhaustive plan types have no field.
//!
//! Programs depend on the node ids of the statements that release 0.3 accepted, so the options of
//! those are a *tag* at the end of a node's name. Any other extension is a *marker* node before the
//! operator's first input: a filter that calls [`MARKER`], which release 0.3 rejects. Neither
//! changes a physical node, store name or lineage.

use super::{
    Checked, JoinRules, Kind, Node, NodeId, NodeKind, NodeOp, OverFunction, Plan, Rules,
    UnboundedJoin,
};
use crate::expr::{Expr, Scalar};
use serde::{Deserialize, Serialize};
use wellhead_base::{Error, Result};

const MARKER: &str = "requires_wellhead_0_4";
/// Separates a node's name from its tag. go/streams/builder.go has it too.
const TAG_SEPARATOR: &str = "#sql:";
/// The tag of [`Extension::Standard`].
const STANDARD_TAG: &str = "standard";
/// Like `STANDARD_TAG`, for a lookup FOR SYSTEM_TIME AS OF PROCTIME().
const PROCTIME_TAG: &str = "proctime";
/// Begins the tag of a source, and is followed by the indexes of its DATE columns.
const DATES_TAG: &str = "dates=";
const NEW_AGGREGATES: [&str; 5] = ["mode", "bit_and", "bit_or", "bit_xor", "single_value"];

/// Each extension gives its operator [`Rules::Standard`].
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Extension {
    /// Without it, the plan is that of release 0.3 for the same statement.
    Standard,
    /// The plan is wrong without it.
    Required,
    Join(JoinRules),
    /// The topic of a sink keeps replaced rows for this long.
    HistoryMs(i64),
}

impl super::Source {
    /// Whether it is a table without a key, whose last record is its only row.
    #[doc(hidden)]
    pub fn is_single_row(&self) -> bool {
        self.kind == super::SourceKind::Table && self.key.is_empty()
    }
}

impl Node {
    /// The name that the program gave it.
    pub fn label(&self) -> Option<&str> {
        let name = self.name.as_deref()?;
        match name.split_once(TAG_SEPARATOR) {
            Some((label, _)) => Some(label).filter(|label| !label.is_empty()),
            None => Some(name),
        }
    }

    pub fn set_label(&mut self, label: &str) {
        let tag = self.tag().map(|tag| format!("{TAG_SEPARATOR}{tag}")).unwrap_or_default();
        self.name = Some(format!("{label}{tag}"));
    }

    fn tag(&self) -> Option<&str> {
        Some(self.name.as_deref()?.split_once(TAG_SEPARATOR)?.1)
    }

    fn is_standard(&self) -> bool {
        matches!(self.tag(), Some(STANDARD_TAG | PROCTIME_TAG))
    }

    fn marker_text(&self) -> Option<&str> {
        let NodeOp::Filter { when: Expr::Call { name, args } } = &self.op else { return None };
        match (&args[..], &self.inputs[..]) {
            ([Expr::Lit(Scalar::String(text))], [_]) if name == MARKER => Some(text),
            _ => None,
        }
    }

    /// The extension, if the node is a marker. Fails for an unknown extension or tag.
    pub(super) fn as_extension(&self) -> Result<Option<Extension>> {
        let unknown = |what: String| {
            Error::invalid_arg(format!("the plan needs a later version of Wellhead: {what}"))
        };
        if let Some(tag) =
            self.tag().filter(|tag| !self.is_standard() && !tag.starts_with(DATES_TAG))
        {
            return Err(unknown(format!("unknown tag {tag}")));
        }
        self.marker_text().map(serde_json::from_str).transpose().map_err(|e| unknown(e.to_string()))
    }
}

impl Plan {
    /// Like `push`, for a node of a SQL statement.
    #[doc(hidden)]
    pub fn push_standard(&mut self, op: NodeOp, inputs: Vec<NodeId>) -> NodeId {
        let has_rules = match &op {
            NodeOp::Aggregate(_) | NodeOp::ToTable => true,
            NodeOp::Join(_) | NodeOp::UnboundedJoin(_) => true,
            NodeOp::Rank(rank) => rank.limit.is_none(),
            _ => false,
        };
        if inputs.first().is_some_and(|input| has_rules || !self.follows_marker(*input)) {
            self.push_extended(op, inputs, &Extension::Standard)
        } else {
            self.push(op, inputs)
        }
    }

    /// Like `push_standard`, for a node that `with_released_rules` must not change.
    pub fn push_required(&mut self, op: NodeOp, inputs: Vec<NodeId>) -> NodeId {
        self.push_extended(op, inputs, &Extension::Required)
    }

    /// Like `push_standard`, for a lookup that asks for processing time.
    pub fn push_proctime(&mut self, op: NodeOp, inputs: Vec<NodeId>) -> NodeId {
        self.push_tagged(op, inputs, PROCTIME_TAG)
    }

    pub fn push_sink(&mut self, sink: super::Sink, input: NodeId, history_ms: Option<i64>) {
        let (op, inputs) = (NodeOp::Sink(sink), vec![input]);
        match history_ms {
            Some(ms) => self.push_extended(op, inputs, &Extension::HistoryMs(ms)),
            None => self.push_standard(op, inputs),
        };
    }

    /// See [`Extension::HistoryMs`].
    pub fn history_ms(&self, topic: &str) -> Option<i64> {
        let writes = |node: &&Node| matches!(&node.op, NodeOp::Sink(sink) if sink.topic == topic);
        self.nodes.iter().filter(writes).find_map(|sink| {
            match self.first_input(sink)?.as_extension() {
                Ok(Some(Extension::HistoryMs(ms))) => Some(ms),
                _ => None,
            }
        })
    }

    pub fn push_join(
        &mut self,
        join: UnboundedJoin,
        rules: JoinRules,
        inputs: [NodeId; 2],
    ) -> NodeId {
        let extension = if rules == JoinRules::default() {
            Extension::Standard
        } else {
            Extension::Join(rules)
        };
        self.push_extended(NodeOp::UnboundedJoin(join), inputs.into(), &extension)
    }

    fn push_extended(
        &mut self,
        op: NodeOp,
        mut inputs: Vec<NodeId>,
        extension: &Extension,
    ) -> NodeId {
        if *extension == Extension::Standard {
            return self.push_tagged(op, inputs, STANDARD_TAG);
        }
        inputs[0] = self.push_marker(inputs[0], extension);
        self.push(op, inputs)
    }

    fn push_tagged(&mut self, op: NodeOp, inputs: Vec<NodeId>, tag: &str) -> NodeId {
        self.nodes.push(Node { op, inputs, name: Some(format!("{TAG_SEPARATOR}{tag}")) });
        self.nodes.len() - 1
    }

    /// Adds a source that truncates the timestamp columns at these indexes to their dates.
    pub fn push_source(&mut self, source: super::Source, dates: &[usize]) -> NodeId {
        if dates.is_empty() {
            return self.push(NodeOp::Source(source), Vec::new());
        }
        let indexes: Vec<_> = dates.iter().map(usize::to_string).collect();
        let tag = format!("{DATES_TAG}{}", indexes.join(","));
        self.push_tagged(NodeOp::Source(source), Vec::new(), &tag)
    }

    /// The plan as a cluster stores it. Release 0.3 would take a tag for the name of a store, so a
    /// last marker makes it reject the plan.
    pub(super) fn with_guard(&self) -> Plan {
        let mut plan = self.clone();
        if let Some(tagged) = self.nodes.iter().rposition(|node| node.tag().is_some()) {
            plan.push_marker(tagged, &Extension::Standard);
        }
        plan
    }

    pub(super) fn without_guard(mut self) -> Plan {
        self.nodes.pop_if(|last| matches!(last.as_extension(), Ok(Some(Extension::Standard))));
        self
    }

    /// The node through which SQL reads `input`. A table source without a key needs a marker.
    pub fn push_scan(&mut self, input: NodeId) -> NodeId {
        match &self.nodes[input].op {
            NodeOp::Source(s) if s.is_single_row() => self.push_marker(input, &Extension::Required),
            _ => input,
        }
    }

    fn push_marker(&mut self, input: NodeId, extension: &Extension) -> NodeId {
        let text = serde_json::to_string(extension).expect("a plan is plain data");
        let when =
            Expr::Call { name: MARKER.to_owned(), args: vec![Expr::Lit(Scalar::String(text))] };
        self.push(NodeOp::Filter { when }, vec![input])
    }

    pub(super) fn precedes_marker(&self, id: NodeId) -> bool {
        self.nodes.iter().any(|node| node.inputs == [id] && node.marker_text().is_some())
    }

    /// Whether the node belongs to a SQL statement, or reads the result of one.
    pub fn follows_marker(&self, id: NodeId) -> bool {
        let mut path =
            std::iter::successors(self.nodes.get(id), |n| self.first_input(n)).take(id + 1);
        path.any(|node| node.is_standard() || node.marker_text().is_some())
    }

    fn first_input(&self, node: &Node) -> Option<&Node> {
        self.nodes.get(*node.inputs.first()?)
    }

    pub(super) fn rules(&self, id: NodeId) -> Rules {
        let node = &self.nodes[id];
        let has_marker = self.first_input(node).and_then(Node::marker_text).is_some();
        if has_marker || node.is_standard() { Rules::Standard } else { Rules::KafkaStreams }
    }

    pub fn join_rules(&self, id: NodeId) -> JoinRules {
        match self.first_input(&self.nodes[id]).map(Node::as_extension) {
            Some(Ok(Some(Extension::Join(rules)))) => rules,
            _ => JoinRules::default(),
        }
    }

    /// Whether a node's rows reach a SQL statement.
    fn feeds_sql(&self, id: NodeId) -> bool {
        let mut reached = vec![false; self.nodes.len()];
        (id..self.nodes.len()).any(|at| {
            reached[at] = at == id || self.nodes[at].inputs.iter().any(|input| reached[*input]);
            reached[at] && self.follows_marker(at)
        })
    }

    /// Whether release 0.3 would reject the plan.
    #[doc(hidden)]
    pub fn has_extensions(&self) -> bool {
        self.nodes.iter().any(|node| node.tag().or(node.marker_text()).is_some())
            || self.has_new_operators()
    }

    /// Whether it has an aggregate, a window function or an UNNEST that release 0.3 lacks.
    pub fn has_new_operators(&self) -> bool {
        let Ok(checked) = self.check() else { return true };
        let is_new = |agg: &super::Agg| NEW_AGGREGATES.contains(&agg.function.as_str());
        self.nodes.iter().zip(&checked.of_plan).any(|(node, at)| match &node.op {
            NodeOp::Unnest(_) => checked.nodes[*at].shape == Kind::Table,
            NodeOp::Aggregate(a) => a.columns.iter().any(|(_, agg)| is_new(agg)),
            NodeOp::Rank(super::Rank { columns, .. })
            | NodeOp::Over(super::Over { columns, .. }) => {
                columns.iter().any(|(_, function)| match function {
                    OverFunction::Aggregate { agg, .. } => is_new(agg),
                    other => !other.is_incremental(),
                })
            }
            _ => false,
        })
    }

    /// The plan with the rules of release 0.3, where its statements have a meaning with them.
    #[doc(hidden)]
    pub fn with_released_rules(&self) -> Plan {
        let mut plan = self.clone();
        plan.nodes.iter_mut().for_each(|node| node.name = node.label().map(str::to_owned));
        plan
    }
}

impl Checked {
    /// See [`Plan::push_proctime`].
    pub fn is_proctime(&self, join: usize) -> bool {
        self.plan.nodes[self.nodes[join].origin].tag() == Some(PROCTIME_TAG)
    }

    /// See [`Plan::push_source`].
    pub fn date_columns(&self, source: usize) -> Vec<usize> {
        let node = &self.nodes[source];
        let list = self.plan.nodes[node.origin].tag().and_then(|tag| tag.strip_prefix(DATES_TAG));
        let indexes = list.unwrap_or_default().split(',').filter_map(|index| index.parse().ok());
        let type_of = |at: usize| node.schema.fields().get(at).map(|field| &field.ty);
        indexes.filter(|at| type_of(*at) == Some(&crate::types::Type::Timestamp)).collect()
    }

    /// The rules of a physical node. A table source, and a materialization that the checker
    /// inserted, have those of their readers.
    pub fn rules(&self, at: usize) -> Rules {
        let node = &self.nodes[at];
        let serves_readers = node.shape == Kind::Table
            && matches!(node.kind, NodeKind::Materialize | NodeKind::Plan(NodeOp::Source(_)))
            && !matches!(self.plan.nodes[node.origin].op, NodeOp::ToTable);
        if serves_readers && self.plan.feeds_sql(node.origin) {
            return Rules::Standard;
        }
        self.plan.rules(node.origin)
    }
}
