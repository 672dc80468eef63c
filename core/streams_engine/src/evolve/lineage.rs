//! Column lineage: what each node's rows and columns are, in terms of the source topics.
//!
//! The descriptions are recorded and compared as text. A change to how one is written makes every
//! affected application rebuild its state, so `tests.rs` pins them.

use crate::agg;
use crate::expr::{Expr, functions};
use crate::format::Format;
use crate::plan::{
    Agg, Aggregate, Checked, CheckedNode, FrameBound, HAS_SIDE, Join, JoinRules, Kind, Matches,
    NodeKind, NodeOp, OrderBy, OverFunction, Source, UnboundedJoin, WINDOW_END, WINDOW_START,
    WindowFrame,
};
use crate::types::Type;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Longer descriptions are replaced by their hash: nesting could grow them exponentially.
const DESCRIPTION_BYTES_MAX: usize = 160;

const WALL_CLOCK: &str = "proctime()";

/// Functions whose result does not change when their arguments are widened.
const WIDTH_INDEPENDENT: [&str; 17] = [
    "+",
    "-",
    "*",
    "=",
    "!=",
    "<",
    "<=",
    ">",
    ">=",
    "abs",
    "between",
    "coalesce",
    "greatest",
    "in",
    "is_not_null",
    "is_null",
    "least",
];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Column {
    pub name: String,
    #[serde(rename = "type")]
    pub ty: Type,
    /// How it is computed from the source topics. Columns of equal origin are the same column.
    pub origin: String,
}

/// The lineage of one node's output.
#[derive(Clone, Default)]
pub struct Lineage {
    /// The topics and stateful operators that produce the rows. It includes filters on tables: a
    /// retraction must pass the same filter as the row that it retracts.
    pub rows: String,
    /// Steps that may be edited without touching state; an edit then applies to new rows only.
    pub steps: BTreeSet<String>,
    /// The origin of the event time.
    pub time: String,
    /// What decides a key's partition. Empty: the source topic does.
    pub placement: String,
    pub columns: Vec<Column>,
}

/// Whether stored values of one type can be converted to the other.
pub fn widens(from: &Type, to: &Type) -> bool {
    match (from, to) {
        (Type::Int, Type::Float) => true,
        (Type::List(from), Type::List(to)) => widens(from, to),
        _ => from.fits(to),
    }
}

/// The lineage of every node, by its number.
pub fn trace(plan: &Checked) -> Vec<Lineage> {
    trace_with(plan, &|_, _, _| {})
}

/// Adds to a node's lineage, given that of its inputs.
type Refinement<'a> = dyn Fn(&CheckedNode, &[Lineage], &mut Lineage) + 'a;

pub fn trace_with(plan: &Checked, refine: &Refinement<'_>) -> Vec<Lineage> {
    fn visit(
        plan: &Checked,
        at: usize,
        refine: &Refinement<'_>,
        all: &mut [Option<Lineage>],
    ) -> Lineage {
        if let Some(known) = &all[at] {
            return known.clone();
        }
        let inputs: Vec<_> =
            logical_inputs(plan, at).into_iter().map(|n| visit(plan, n, refine, all)).collect();
        let mut lineage = Lineage::of(plan, &plan.nodes[at], &inputs);
        refine(&plan.nodes[at], &inputs, &mut lineage);
        let Lineage { columns, rows, time, .. } = &mut lineage;
        columns.iter_mut().map(|c| &mut c.origin).chain([rows, time]).for_each(shorten);
        all[at].insert(lineage).clone()
    }
    let mut all = vec![None; plan.nodes.len()];
    (0..plan.nodes.len()).map(|at| visit(plan, at, refine, &mut all)).collect()
}

/// A node's inputs. For each part of a foreign-key join these are the two tables, and late rows
/// also have the input of the operator that rejected them.
pub fn logical_inputs(plan: &Checked, at: usize) -> Vec<usize> {
    let node = &plan.nodes[at];
    match node.kind {
        NodeKind::ForeignLeft { .. }
        | NodeKind::ForeignRight { .. }
        | NodeKind::ForeignResolve { .. } => {
            let side = |part: &CheckedNode| match part.kind {
                NodeKind::ForeignLeft { .. } => Some(part.inputs[0].node),
                NodeKind::ForeignRight { .. } => Some(part.inputs[1].node),
                _ => None,
            };
            plan.nodes.iter().filter(|part| part.origin == node.origin).filter_map(side).collect()
        }
        NodeKind::Plan(NodeOp::Late) => {
            let operator = node.inputs[0].node;
            vec![operator, plan.nodes[operator].inputs[0].node]
        }
        _ => node.inputs.iter().map(|edge| edge.node).collect(),
    }
}

impl Lineage {
    fn of(plan: &Checked, node: &CheckedNode, inputs: &[Lineage]) -> Lineage {
        let none = Lineage::default();
        let input = inputs.first().unwrap_or(&none);
        let mut out = input.clone();
        out.inherit(node, input);
        match (&node.kind, &plan.plan.nodes[node.origin].op) {
            (NodeKind::Materialize, _) => {}
            (NodeKind::Move { by, key_format, .. }, op) => {
                // The runtime may repartition a source. That is not part of the topology.
                let from = &plan.nodes[node.inputs[0].node].kind;
                if !matches!(from, NodeKind::Plan(NodeOp::Source(_)))
                    || matches!(op, NodeOp::Repartition { .. })
                {
                    out.placement = placement(&out.columns[..*by], key_format);
                }
            }
            (NodeKind::Plan(op), _) | (_, op) => out.apply(plan, node, op, inputs),
        }
        out
    }

    /// Gives each column of the node the origin of the input's column of that name.
    fn inherit(&mut self, node: &CheckedNode, input: &Lineage) {
        let column = |f: &crate::types::Field| Column {
            name: f.name.clone(),
            ty: f.ty.clone(),
            origin: input.origin(&f.name),
        };
        self.columns = node.schema.fields().iter().map(column).collect();
    }

    fn apply(&mut self, plan: &Checked, node: &CheckedNode, op: &NodeOp, inputs: &[Lineage]) {
        match op {
            NodeOp::Marker | NodeOp::Unsupported { .. } => unreachable!("it has no physical node"),
            NodeOp::Source(source) => self.source(source),
            NodeOp::Filter { when } if node.shape == Kind::Table => {
                self.rows = format!("filter({}; {})", self.rows, inputs[0].expr(when));
            }
            NodeOp::Filter { when } => self.step(format!("filter {}", inputs[0].expr(when))),
            NodeOp::Select { columns, .. } | NodeOp::SelectKey { columns } => {
                columns.iter().for_each(|(name, e)| self.define(name, inputs[0].expr(e)));
            }
            NodeOp::Explode { column } => self.explode(column),
            NodeOp::Unnest(unnest) => {
                unnest.columns.iter().for_each(|column| self.explode(column));
                if node.shape == Kind::Table {
                    let lists: Vec<String> =
                        unnest.columns.iter().map(|c| self.origin(c)).collect();
                    self.rows =
                        format!("unnest({}; {}; {})", self.rows, lists.join(", "), unnest.outer);
                }
                if let Some(name) = &unnest.ordinality {
                    self.define(name, format!("ordinality({})", self.origin(&unnest.columns[0])));
                }
            }

            // User functions are opaque: their columns are identified by name.
            NodeOp::Map { function, .. } => self.step(format!("map {function}")),
            NodeOp::Process { function, .. } => {
                self.rows = format!("process({})", self.rows);
                self.step(format!("process {function}"));
            }
            NodeOp::DeadLetters | NodeOp::Late => {
                if let NodeKind::Plan(NodeOp::Aggregate(_)) = plan.nodes[node.inputs[0].node].kind {
                    self.inherit(node, &inputs[1]);
                }
                self.rows = format!("{}({})", op.word(), self.rows);
            }
            NodeOp::ToTable => self.rows = format!("table({}; {})", self.rows, self.key(node)),
            NodeOp::Merge => self.merge(inputs),

            NodeOp::Rank(rank) => {
                let options = json(&(rank.function, rank.limit, rank.emit_final));
                self.partitioned(&format!("rank {options}"), &rank.by, &rank.order, &inputs[0]);
                // The position and the rank, whatever their names.
                for (i, column) in self.columns.iter_mut().enumerate() {
                    if inputs[0].columns.iter().all(|c| c.name != column.name) {
                        let what = if i < node.schema.key_len() { "position" } else { "rank" };
                        column.origin = format!("{what}({})", self.rows);
                    }
                }
                self.window_functions(&rank.columns, &inputs[0]);
            }
            NodeOp::Over(over) => {
                let operator = format!("over {}", json(&over.limit));
                self.partitioned(&operator, &over.by, &over.order, &inputs[0]);
                self.window_functions(&over.columns, &inputs[0]);
            }
            NodeOp::UnboundedJoin(join) => {
                self.unbounded_join(node, join, &inputs[0], &inputs[1]);
                self.join_rules(plan.plan.nodes[node.origin].join_rules.clone(), inputs);
            }
            NodeOp::ClockFilter(filter) => {
                let exempt = filter.exempt.as_ref().map_or(String::new(), |e| inputs[0].expr(e));
                let (value, symbol) = (inputs[0].expr(&filter.value), filter.comparison.symbol());
                self.rows = format!(
                    "clock_filter({}; {value} {symbol} {}; {exempt})",
                    self.rows, filter.bound
                );
            }

            NodeOp::AssignWindows { window } => {
                self.rows = format!("windows({}; {})", self.rows, json(window));
                for bound in [WINDOW_START, WINDOW_END] {
                    self.define(bound, format!("{bound}({})", self.time));
                }
            }
            NodeOp::ProcessingTime { column: Some(name) } => self.define(name, WALL_CLOCK.into()),
            NodeOp::ProcessingTime { column: None } => self.time = WALL_CLOCK.into(),
            NodeOp::Aggregate(aggregate) => self.aggregate(node, aggregate, &inputs[0]),
            NodeOp::Join(join) => self.join(node, join, &inputs[0], &inputs[1]),
            NodeOp::Foreach { .. }
            | NodeOp::ToStream
            | NodeOp::Repartition { .. }
            | NodeOp::Sink(_) => {}
        }
    }

    fn source(&mut self, source: &Source) {
        // The name of a column that is the record's whole key or value is only a label.
        for (i, column) in self.columns.iter_mut().enumerate() {
            let (part, format) = if i < source.key.len() {
                ("key", &source.key_format)
            } else {
                ("value", &source.format)
            };
            column.origin = if is_scalar(format) {
                format!("{}:{part}", source.topic)
            } else {
                format!("{}.{}", source.topic, format.origin(&column.name))
            };
        }
        self.rows.clone_from(&source.topic);
        self.time =
            source.time.as_ref().map_or_else(|| "_timestamp".to_owned(), |t| self.origin(t));
    }

    fn explode(&mut self, column: &str) {
        let origin = format!("explode({})", self.origin(column));
        self.step(origin.clone());
        self.define(column, origin);
    }

    fn merge(&mut self, inputs: &[Lineage]) {
        let merged = |part: &dyn Fn(&Lineage) -> String| {
            let mut parts: Vec<String> = inputs.iter().map(part).collect();
            parts.sort_unstable();
            format!("merge({})", parts.join(", "))
        };
        self.rows = merged(&|input| input.rows.clone());
        self.time = merged(&|input| input.time.clone());
        for column in &mut self.columns {
            column.origin = merged(&|input| input.origin(&column.name));
        }
        self.steps.extend(inputs.iter().flat_map(|input| input.steps.iter().cloned()));
    }

    fn aggregate(&mut self, node: &CheckedNode, aggregate: &Aggregate, input: &Lineage) {
        let window = aggregate.window.map(|w| format!("; {} of {}", json(&w), self.time));
        self.rows =
            format!("aggregate({}; {}{})", self.rows, self.key(node), window.unwrap_or_default());
        for (column, (_, a)) in
            self.columns[node.schema.key_len()..].iter_mut().zip(&aggregate.columns)
        {
            column.origin = input.aggregated(a);
            // These results are rounded to their type, so a wider one has other values.
            if let ("mean" | "median", Type::Decimal { scale, .. }) =
                (a.function.as_str(), &column.ty)
            {
                column.origin = format!("round({}, {scale})", column.origin);
            }
        }
    }

    fn join(&mut self, node: &CheckedNode, join: &Join, left: &Lineage, right: &Lineage) {
        let on: Vec<String> = match &join.on {
            Some(on) => on.iter().map(|e| left.expr(e)).collect(),
            None => vec![self.key(node)],
        };
        self.rows = format!("join({}, {}; {})", left.rows, right.rows, on.join(", "));
        let how = json(&join.how).replace('"', "");
        if node.shape == Kind::Table || !matches!(node.kind, NodeKind::Plan(_)) {
            self.rows = format!("{how} {}", self.rows);
        } else {
            self.step(format!("{how} join with {}", right.rows));
        }
        self.add_right_side(left.columns.len(), left, right);
    }

    fn unbounded_join(
        &mut self,
        node: &CheckedNode,
        join: &UnboundedJoin,
        left: &Lineage,
        right: &Lineage,
    ) {
        let how = json(&join.how).replace('"', "");
        self.rows =
            format!("{how} unbounded_join({}, {}; {})", left.rows, right.rows, self.key(node));
        self.add_right_side(
            left.columns.len() + usize::from(node.shape == Kind::Table),
            left,
            right,
        );
        if let Some(condition) = &join.condition {
            self.rows = format!("{} on {}", self.rows, self.expr(condition));
        }
    }

    fn join_rules(&mut self, mut rules: JoinRules, inputs: &[Lineage]) {
        if let Matches::AsOf { left, right, .. } = &mut rules.matches {
            for (column, input) in [left, right].into_iter().zip(inputs) {
                *column = input.typed(&Expr::Col(column.clone()));
            }
        }
        if rules != JoinRules::default() {
            self.rows = format!("{} {}", self.rows, json(&rules));
        }
    }

    fn partitioned(&mut self, operator: &str, by: &[String], order: &[OrderBy], input: &Lineage) {
        let by: Vec<String> = by.iter().map(|name| input.origin(name)).collect();
        let key = |key: &OrderBy| {
            format!("{} {}", input.typed(&key.expr), json(&(key.descending, key.nulls_first)))
        };
        let order: Vec<String> = order.iter().map(key).collect();
        self.rows = format!("{operator}({}; {}; {})", self.rows, by.join(", "), order.join(", "));
    }

    fn window_functions(&mut self, columns: &[(String, OverFunction)], input: &Lineage) {
        for (name, function) in columns {
            let call = match function {
                OverFunction::Lag { offset, .. } => format!("lag {offset}"),
                OverFunction::Aggregate { agg, frame } => input.aggregated(agg) + &json(frame),
                OverFunction::Framed { agg, frame } => input.aggregated(agg) + &frame_shape(frame),
                OverFunction::NthValue { n, ignore_nulls, frame, .. } => {
                    format!("nth_value {n} {ignore_nulls} {}", frame_shape(frame))
                }
                ranking => json(ranking),
            };
            // With their types, because these states are never widened.
            let arguments = function.expressions().into_iter().flat_map(|e| {
                let (value, modifiers) = agg::Modifiers::split(e);
                modifiers.order_by.into_iter().map(|key| key.expr).chain([value.clone()])
            });
            let arguments: Vec<String> = arguments.map(|e| input.typed(&e)).collect();
            self.define(name, format!("{call}({}; {})", arguments.join(", "), self.rows));
        }
    }

    /// `first` is the position of the right side's first value column.
    fn add_right_side(&mut self, first: usize, left: &Lineage, right: &Lineage) {
        self.steps.extend(right.steps.iter().cloned());
        if left.time != right.time {
            self.time = format!("{}, {}", left.time, right.time);
        }
        // The right side's values follow the left side's columns, perhaps renamed.
        let added = self.columns.iter_mut().skip(first);
        let (markers, values): (Vec<_>, Vec<_>) =
            added.partition(|c| HAS_SIDE.contains(&c.name.as_str()));
        for marker in markers {
            marker.origin = format!("{}({})", marker.name, self.rows);
        }
        for (column, of) in values.into_iter().rev().zip(right.columns.iter().rev()) {
            column.origin = format!("right({})", of.origin);
        }
    }

    fn step(&mut self, mut step: String) {
        shorten(&mut step);
        self.steps.insert(step);
    }

    fn define(&mut self, name: &str, origin: String) {
        if let Some(column) = self.columns.iter_mut().find(|c| c.name == name) {
            column.origin = origin;
        }
    }

    fn key(&self, node: &CheckedNode) -> String {
        let key = self.columns[..node.schema.key_len()].iter();
        key.map(|c| c.origin.as_str()).collect::<Vec<_>>().join(", ")
    }

    pub fn origin(&self, name: &str) -> String {
        match self.columns.iter().find(|c| c.name == name) {
            Some(column) => column.origin.clone(),
            None if name == "_timestamp" => self.time.clone(),
            None => name.to_owned(),
        }
    }

    /// The origin of an aggregate over these rows.
    pub fn aggregated(&self, a: &Agg) -> String {
        let mut parts: Vec<String> = a.arg.iter().map(|e| self.expr(e)).collect();
        parts.extend(a.state_param().map(|p| p.to_string()));
        parts.extend(a.reduce.as_ref().map(ToString::to_string));
        parts.extend(agg::uses_event_time(a).then(|| self.time.clone()));
        let mut origin = format!("{}({})", a.function, parts.join(", "));
        shorten(&mut origin);
        origin
    }

    fn type_of(&self, e: &Expr) -> Option<Type> {
        let fields = self.columns.iter().map(|c| crate::types::Field::new(&c.name, c.ty.clone()));
        let schema = crate::types::Schema::new(fields.collect(), 0).ok()?;
        Some(crate::expr::Bound::new(e, &schema).ok()?.ty().clone())
    }

    fn typed(&self, e: &Expr) -> String {
        match self.type_of(e) {
            Some(ty) if !matches!(e, Expr::Lit(_)) => format!("{}::{ty}", self.expr(e)),
            _ => self.expr(e),
        }
    }

    fn expr(&self, e: &Expr) -> String {
        match e {
            Expr::Col(name) => self.origin(name),
            Expr::Lit(value) => value.to_string(),
            Expr::Cast { expr, to } if self.type_of(expr).is_some_and(|ty| widens(&ty, to)) => {
                self.expr(expr)
            }
            Expr::Cast { expr, to } => format!("cast({}, {to})", self.typed(expr)),
            Expr::Call { name, args } if name == functions::TRY && args.len() == 1 => {
                self.expr(&args[0])
            }
            Expr::Call { name, args } => {
                let (name, args) = functions::checked_call(e).unwrap_or((name, args));
                let name = functions::canonical(name);
                let plain = WIDTH_INDEPENDENT.contains(&name) || agg::Modifiers::parse(e).is_some();
                let args = args.iter().map(|a| if plain { self.expr(a) } else { self.typed(a) });
                format!("{name}({})", args.collect::<Vec<_>>().join(", "))
            }
            Expr::Case { when, otherwise } => {
                let parts = when.iter().flat_map(|(c, t)| [c, t]).chain(otherwise.as_deref());
                format!("case({})", parts.map(|p| self.expr(p)).collect::<Vec<_>>().join(", "))
            }
        }
    }
}

/// A frame without its expressions, whose column names may change.
fn frame_shape(frame: &WindowFrame) -> String {
    let bounds =
        [&frame.start, &frame.end].map(|b| (!matches!(b, FrameBound::Value(_))).then_some(b));
    json(&(bounds, frame.exclude))
}

fn is_scalar(format: &Format) -> bool {
    matches!(format, Format::Raw | Format::Text | Format::Int64 | Format::Int32 | Format::Double)
}

/// A repartition hashes the encoded key. In JSON that includes the names of its columns.
fn placement(key: &[Column], format: &Format) -> String {
    let names = key.iter().filter(|_| !is_scalar(format)).map(|c| c.name.as_str());
    format!("hash({})", names.collect::<Vec<_>>().join(", "))
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("a plan is plain data")
}

fn shorten(text: &mut String) {
    if text.len() > DESCRIPTION_BYTES_MAX {
        *text = format!("#{:016x}", wellhead_base::fnv::hash(&[text.as_bytes()]));
    }
}
