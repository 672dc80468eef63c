//! Names of stores and internal topics: the user's name, or a hash of the operator's definition,
//! key and source topics. Upstream stateless operators are excluded, so adding a filter keeps every
//! name.
//!
//! The hashed text must never change.

use super::{NodeId, NodeOp, Over, Plan, Rank, Window};
use crate::agg::{Agg, Modifiers, family};
use std::collections::{HashMap, HashSet};

pub(super) struct StoreNames {
    content: Vec<String>,
    explicit: Vec<Option<String>>,
    operators: Vec<&'static str>,
    taken: HashSet<String>,
    /// How often each base name was requested.
    occurrences: HashMap<String, usize>,
}

impl StoreNames {
    pub fn of(plan: &Plan) -> StoreNames {
        let mut content: Vec<String> = Vec::new();
        for node in &plan.nodes {
            let of = |i: usize| {
                node.inputs.get(i).and_then(|n| content.get(*n)).cloned().unwrap_or_default()
            };
            let all = || (0..node.inputs.len()).map(of).collect::<Vec<_>>().join(",");
            let text = match &node.op {
                NodeOp::Source(s) => s.topic.clone(),
                NodeOp::DeadLetters | NodeOp::Late => format!("{}({})", node.op.word(), of(0)),
                NodeOp::Filter { .. }
                | NodeOp::Select { .. }
                | NodeOp::Explode { .. }
                | NodeOp::Unnest(_)
                | NodeOp::Map { .. }
                | NodeOp::Foreach { .. }
                | NodeOp::ToStream
                | NodeOp::AssignWindows { .. }
                | NodeOp::ProcessingTime { .. }
                | NodeOp::Marker
                | NodeOp::Unsupported { .. }
                | NodeOp::Sink(_) => of(0),
                NodeOp::SelectKey { columns } => {
                    let list: Vec<String> = columns
                        .iter()
                        .map(|(n, e)| format!("{n}={}", legacy_spelling(&e.to_string())))
                        .collect();
                    format!("key({};{})", list.join(","), of(0))
                }

                NodeOp::Rank(Rank { by, order, .. }) | NodeOp::Over(Over { by, order, .. }) => {
                    let order: Vec<String> = order.iter().map(ToString::to_string).collect();
                    format!("{}({};{};{})", node.op.word(), by.join(","), order.join(","), of(0))
                }
                NodeOp::UnboundedJoin(_) => format!("unbounded_join({})", all()),
                NodeOp::ClockFilter(filter) => format!("clock_filter({filter};{})", of(0)),
                NodeOp::Merge => format!("merge({})", all()),
                NodeOp::ToTable | NodeOp::Repartition { .. } => {
                    format!("{}({})", node.op.word(), of(0))
                }
                NodeOp::Process { function, .. } => format!("process({function};{})", of(0)),
                NodeOp::Aggregate(a) => {
                    let columns: Vec<String> = a
                        .columns
                        .iter()
                        .map(|(n, g)| {
                            let json = serde_json::to_string(&g.for_naming()).unwrap_or_default();
                            format!("{n}={}", legacy_spelling(&json))
                        })
                        .collect();
                    format!(
                        "aggregate({};{};{};{})",
                        a.by.join(","),
                        a.window.map_or("None".into(), |w| format!("Some({})", window_text(w))),
                        columns.join(","),
                        of(0)
                    )
                }
                NodeOp::Join(j) => {
                    let on: Vec<String> =
                        j.on.iter().flatten().map(|e| legacy_spelling(&e.to_string())).collect();
                    format!("join({};{};{};{})", on.join(","), j.before_ms, j.after_ms, all())
                }
            };
            content.push(text);
        }

        let explicit: Vec<Option<String>> = plan.nodes.iter().map(|n| n.name.clone()).collect();
        let operators = plan.nodes.iter().map(|n| n.op.word()).collect();
        StoreNames {
            content,
            explicit,
            operators,
            taken: HashSet::new(),
            occurrences: HashMap::new(),
        }
    }

    /// A unique name for a store or topic of node `id`. `what` distinguishes several of one node.
    pub fn store(&mut self, id: NodeId, what: &str) -> String {
        let base = match &self.explicit[id] {
            Some(name) if what == self.operators[id] || what == "table" => name.clone(),
            Some(name) => format!("{name}-{what}"),
            None => format!(
                "{what}-{:010x}",
                hash(&format!("{what} {}", self.content[id])) & 0xff_ffff_ffff
            ),
        };
        let n = self.occurrences.entry(base.clone()).or_insert(0);
        loop {
            *n += 1;
            let name = if *n == 1 { base.clone() } else { format!("{base}-{n}") };
            if self.taken.insert(name.clone()) {
                return name;
            }
        }
    }
}

/// A window in the hashed text, and in the description that manifests store.
pub(super) fn window_text(window: Window) -> String {
    match window {
        Window::Tumbling { size_ms } => format!("Tumbling {{ size_ms: {size_ms} }}"),
        Window::Hopping { size_ms, advance_ms } => {
            format!("Hopping {{ size_ms: {size_ms}, advance_ms: {advance_ms} }}")
        }
        Window::Sliding { size_ms } => format!("Sliding {{ size_ms: {size_ms} }}"),
        Window::Session { gap_ms } => format!("Session {{ gap_ms: {gap_ms} }}"),
    }
}

/// Spells an expression as the first release did, in which `strip` was named `trim`.
fn legacy_spelling(text: &str) -> String {
    text.replace("strip(", "trim(").replace("\"name\":\"strip\"", "\"name\":\"trim\"")
}

/// FNV-1a of 64 bits: names outlive versions, so the hash is one that never changes.
fn hash(text: &str) -> u64 {
    wellhead_base::fnv::hash(&[text.as_bytes()])
}

impl Agg {
    /// The form from which names are derived. Releases 1 and 2 did not distinguish a function's
    /// variants, or IGNORE NULLS, and the state of their applications must be found again.
    pub(crate) fn for_naming(&self) -> Agg {
        let arg = self.arg.as_ref().map(Modifiers::split).map(|(value, modifiers)| {
            Modifiers { ignore_nulls: false, ..modifiers }.wrap(value.clone())
        });
        Agg {
            function: family(&self.function).to_owned(),
            arg,
            param: self.state_param(),
            ..self.clone()
        }
    }

    /// The parameter, unless it has the digits of a mean or a sum, on which no state depends.
    #[doc(hidden)]
    pub fn state_param(&self) -> Option<f64> {
        let takes_digits = self.function.starts_with("mean") || self.function == "sum";
        self.param.filter(|digits| !(takes_digits && *digits >= 1.0))
    }
}
