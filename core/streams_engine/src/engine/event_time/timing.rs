//! What a plan implies for event time: which nodes share a watermark, which operators follow it,
//! how long each holds rows back, and where rows must be merged in order. Computed once per plan.
//!
//! A *domain* is the nodes of one subtopology that share a watermark. A *clock* is the domains that
//! repartitions connect. Both are identified by their lowest node. The table side of a lookup has
//! its own clock, and so has the output of an operator that may reorder or restamp rows.

use crate::engine::short_name;
use crate::plan::properties::{Lifetime, WindowBound, lifetime, ranks_by_arrival};
use crate::plan::{Checked, Emit, How, Kind, NodeKind, NodeOp, Over, Rank, UnboundedJoin, Window};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;

/// Disjoint sets, each identified by its lowest member.
pub(crate) struct DisjointSets(Vec<usize>);

impl DisjointSets {
    pub fn new(len: usize) -> DisjointSets {
        DisjointSets((0..len).collect())
    }

    pub fn union(&mut self, a: usize, b: usize) {
        let (low, high) = (self.0[a].min(self.0[b]), self.0[a].max(self.0[b]));
        self.0.iter_mut().filter(|set| **set == high).for_each(|set| *set = low);
    }

    pub fn finish(self) -> Vec<usize> {
        self.0
    }
}

/// When an operator begins to treat a row as late.
#[derive(Clone, Copy)]
pub(crate) struct Lateness {
    size: i64,
    advance: i64,
    pub grace: i64,
}

impl Lateness {
    /// The lowest watermark at which a row of this time misses a window or a join partner.
    pub fn deadline(self, time: i64) -> i64 {
        let first = (time.saturating_sub(self.size).div_euclid(self.advance) + 1)
            .saturating_mul(self.advance);
        first.saturating_add(self.size).saturating_add(self.grace)
    }

    /// The watermark at which the last window of a row of this time closes.
    pub fn last_close(self, time: i64) -> i64 {
        (time - time % self.advance).saturating_add(self.size).saturating_add(self.grace)
    }
}

/// An operator whose time is its domain's watermark, and not only that of the rows that reach it.
pub(crate) struct WatermarkListener {
    pub node: usize,
    /// It emits when time passes.
    pub waits: bool,
    /// How far it stays behind the watermark, where no grace period can express that.
    pub delay: i64,
    /// Its final windows, if no other operator depends on their time.
    pub local_windows: Option<Lateness>,
    pub is_repartitioned: bool,
}

#[derive(Default)]
pub(crate) struct WatermarkDomain {
    pub listeners: Vec<WatermarkListener>,
    /// The domains that repartition into it.
    pub upstream: Vec<usize>,
    /// Its nodes that restamp rows.
    pub restamps: bool,
}

#[derive(Default)]
pub(crate) struct EventClock {
    /// Identifies it in commits. Unrelated edits of the topology keep it.
    pub name: String,
    pub sources: BTreeSet<usize>,
    pub lateness: Vec<Lateness>,
    /// Time must reach tasks that get no rows.
    pub waits: bool,
    /// Rows are held back before a repartition, so caught-up partitions advance without delay.
    pub eager: bool,
    /// The windows and joins that would drop rows if its time jumped ahead.
    pub drops_late_rows: Vec<Lateness>,
    pub idle_after_ms: Option<i64>,
}

#[derive(Clone, Default)]
pub(crate) struct NodeTiming {
    pub domain: usize,
    pub clock: usize,
    /// Something downstream needs the watermark of its output.
    pub timed: bool,
    /// Its output begins a new clock.
    pub restamps: bool,
    /// How far its input may be behind the watermark without being late.
    pub input_lag: i64,
    /// Of an operator that uses event time.
    pub lateness: Option<Lateness>,
    /// A repartition whose senders may still hold rows when they are caught up.
    pub held: bool,
    /// An input waits only for inputs of its own level or below. A repartition that depends on its
    /// own subtopology has a higher level, as the others would wait for it for ever.
    pub level: usize,
    /// Its rows reach one join or window by two paths, so they go one timestamp at a time.
    pub forks: bool,
    /// Of a source: the filters and projections that run before its rows are queued.
    pub pushed_down: Vec<usize>,
    /// Itself and all nodes whose rows reach it.
    pub ancestors: BTreeSet<usize>,
}

/// Subtopologies that repartitions connect.
pub(crate) struct Component {
    /// Upstream first.
    pub subtopologies: Vec<usize>,
    /// It has a repartition behind which the order of rows matters.
    pub paced: bool,
    pub cyclic: bool,
}

pub(crate) struct Timing {
    /// The plan with each grace period extended by the lag of the operator's input.
    pub plan: Checked,
    pub nodes: Vec<NodeTiming>,
    pub domains: BTreeMap<usize, WatermarkDomain>,
    pub clocks: BTreeMap<usize, EventClock>,
    pub components: Vec<Component>,
    /// Per subtopology: results here or downstream depend on the order of rows.
    pub ordered: Vec<bool>,
    /// No final result depends on how the partitions are merged.
    pub may_reorder: bool,
    /// Per subtopology: its rows wait for other partitions, whose end offsets must be current.
    pub probed: Vec<bool>,
    /// An expression may read `_topic`, `_partition` or `_offset`, or a lookup the offsets.
    pub reads_origin: bool,
}

pub(crate) fn is_repartition(plan: &Checked, at: usize) -> bool {
    matches!(plan.nodes[at].kind, NodeKind::Move { .. })
}

pub(crate) fn op(plan: &Checked, at: usize) -> Option<&NodeOp> {
    if let NodeKind::Plan(op) = &plan.nodes[at].kind { Some(op) } else { None }
}

/// The shape of the right side, if the node joins a stream.
pub(super) fn stream_join(plan: &Checked, at: usize) -> Option<Kind> {
    let n = &plan.nodes[at];
    (matches!(op(plan, at), Some(NodeOp::Join(_))) && n.shape == Kind::Stream)
        .then(|| plan.nodes[n.inputs[1].node].shape)
}

/// The inputs that give the node its event time.
pub(super) fn time_inputs(plan: &Checked, at: usize) -> impl Iterator<Item = usize> {
    let lookup = stream_join(plan, at).is_some_and(|right| right != Kind::Stream);
    plan.nodes[at].inputs.iter().take(if lookup { 1 } else { usize::MAX }).map(|e| e.node)
}

/// The windows with which the state of a ranking or an unbounded join ends.
fn state_windows(plan: &Checked, at: usize) -> Option<WindowBound> {
    if let Lifetime::Window { bound, .. } = lifetime(&plan.nodes, at)? { Some(bound) } else { None }
}

/// Whether an aggregate emits all of a window's results before the watermark passes its close.
/// One that emits changes does so if a later operator drops its state of the window then.
fn closes_windows(plan: &Checked, at: usize) -> bool {
    let Some(NodeOp::Aggregate(a)) = op(plan, at) else { return false };
    let mut readers = (at..plan.nodes.len()).filter_map(|reader| state_windows(plan, reader));
    a.emit == Emit::Final || readers.any(|windows| windows.producers.contains(&at))
}

/// None for an operator without event time; otherwise whether it emits when time passes.
pub(crate) fn waits(plan: &Checked, at: usize) -> Option<bool> {
    match (op(plan, at)?, stream_join(plan, at)) {
        (NodeOp::Aggregate(a), _) => a.window.map(|_| closes_windows(plan, at)),
        (NodeOp::Rank(rank), _) if rank.emit_final => Some(true),
        (NodeOp::Over(over), _) if !over.order.is_empty() => Some(true),
        (NodeOp::Join(j), Some(Kind::Stream)) => Some(j.how != How::Inner),
        (NodeOp::Join(j), Some(Kind::Table)) => j.grace_ms.map(|_| true),
        (NodeOp::Process { .. }, _) => Some(true),
        _ => (lifetime(&plan.nodes, at)? != Lifetime::Unbounded).then_some(false),
    }
}

/// Whether even rows that are not late must arrive in the same order in every run.
fn depends_on_arrival(plan: &Checked, at: usize) -> bool {
    let Some(op) = op(plan, at) else { return false };
    match op {
        NodeOp::Over(over) => over.order.len() < 2,
        NodeOp::Rank(rank) => {
            ranks_by_arrival(&plan.nodes, at, rank)
                || matches!(lifetime(&plan.nodes, at), Some(Lifetime::Ttl { .. }))
        }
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
        | NodeOp::Aggregate(_)
        | NodeOp::ToTable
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
        | NodeOp::Unsupported { .. } => false,
    }
}

fn needs_order(plan: &Checked, at: usize) -> bool {
    let n = &plan.nodes[at];
    match &n.kind {
        // After a crash, the unmatched rows that were emitted must be deleted again.
        NodeKind::Plan(NodeOp::UnboundedJoin(join)) if join.how != How::Inner => true,
        NodeKind::Materialize if is_repartition(plan, n.inputs[0].node) => true,
        _ => depends_on_order(plan, at),
    }
}

fn depends_on_order(plan: &Checked, at: usize) -> bool {
    const COMMUTATIVE: [&str; 7] = ["count", "sum", "min", "max", "mean", "avg", "count_distinct"];
    let n = &plan.nodes[at];
    waits(plan, at).is_some()
        || depends_on_arrival(plan, at)
        || plan.is_versioned_aggregate(at)
        || stream_join(plan, at) == Some(Kind::Table)
        || match &n.kind {
            NodeKind::Plan(NodeOp::Aggregate(a)) => {
                let mut functions = a.columns.iter().map(|(_, g)| g.function.as_str());
                // Lists keep the order that the releases gave them: batch by batch, as they arrive.
                !functions.clone().any(|f| matches!(f, "collect" | "string_agg"))
                    && functions.any(|f| !COMMUTATIVE.contains(&f))
            }
            NodeKind::Plan(NodeOp::ToTable) => true,
            _ => false,
        }
}

fn restamps(plan: &Checked, at: usize) -> bool {
    match op(plan, at) {
        Some(NodeOp::Aggregate(a)) => a.emit == Emit::Changes && !closes_windows(plan, at),
        Some(NodeOp::ProcessingTime { column }) => column.is_none(),
        Some(NodeOp::Map { .. } | NodeOp::Process { .. } | NodeOp::DeadLetters | NodeOp::Late) => {
            true
        }
        _ => false,
    }
}

/// Whether an input row may leave no output row.
fn discards_rows(plan: &Checked, at: usize) -> bool {
    match op(plan, at) {
        Some(NodeOp::Join(join)) => {
            join.how == How::Inner || stream_join(plan, at) == Some(Kind::Stream)
        }
        Some(NodeOp::Unnest(unnest)) => !unnest.outer,
        Some(NodeOp::Over(over)) => over.limit.is_some(),
        Some(
            NodeOp::Filter { .. }
            | NodeOp::ClockFilter(_)
            | NodeOp::Explode { .. }
            | NodeOp::Rank(_)
            | NodeOp::UnboundedJoin(_),
        ) => true,
        _ => false,
    }
}

/// The filters and UNNESTs, with the projections before them, that all rows of a source pass first.
fn leading_filters(plan: &Checked, source: usize) -> Vec<usize> {
    let (mut chain, mut len) = (Vec::new(), 0);
    loop {
        let last = *chain.last().unwrap_or(&source);
        let mut readers = (last..plan.nodes.len())
            .filter(|at| plan.nodes[*at].inputs.iter().any(|e| e.node == last && e.port == 0));
        let (Some(next), None) = (readers.next(), readers.next()) else { break };
        match op(plan, next) {
            Some(NodeOp::Filter { .. } | NodeOp::Explode { .. } | NodeOp::Unnest(_)) => {
                len = chain.len() + 1;
            }
            Some(NodeOp::Select { .. } | NodeOp::SelectKey { .. }) => {}
            _ => break,
        }
        chain.push(next);
    }
    chain.truncate(len);
    chain
}

/// The size and the advance of a node's fixed windows, else one millisecond.
fn grid(plan: &Checked, at: usize) -> (i64, i64) {
    match op(plan, at) {
        Some(NodeOp::Aggregate(a)) => a.window.and_then(Window::grid),
        _ => state_windows(plan, at).map(|windows| (windows.size_ms, windows.advance_ms)),
    }
    .unwrap_or((1, 1))
}

/// How long after a window's end a node may still emit rows of that window.
fn window_lag(plan: &Checked, nodes: &[NodeTiming], at: usize) -> i64 {
    let grace_ms = match op(plan, at) {
        Some(NodeOp::Aggregate(a)) => a.grace_ms,
        Some(NodeOp::Rank(rank)) => rank.grace_ms,
        Some(NodeOp::UnboundedJoin(join)) => join.grace_ms,
        _ => 0,
    };
    grace_ms.saturating_add(input_lag(plan, nodes, at))
}

/// How far the rows that reach `reader` may be behind the watermark.
fn input_lag(plan: &Checked, nodes: &[NodeTiming], reader: usize) -> i64 {
    if let Some(windows) = state_windows(plan, reader) {
        return windows.producers.iter().map(|at| window_lag(plan, nodes, *at)).fold(0, i64::max);
    }

    let (size, advance) = grid(plan, reader);
    let mut lags: Vec<i64> = Vec::new();
    let of_inputs =
        |lags: &[i64], at| time_inputs(plan, at).map(|input| lags[input]).max().unwrap_or(0);

    for (at, node) in nodes.iter().enumerate().take(reader) {
        let own = match op(plan, at) {
            // Its rows have the last millisecond of their window.
            Some(NodeOp::Rank(rank)) if rank.emit_final => Some(rank.grace_ms),
            Some(NodeOp::Over(over)) if !over.order.is_empty() => Some(over.grace_ms),
            Some(NodeOp::Aggregate(a)) if closes_windows(plan, at) => match a.window {
                // Each inner window lies within the reader's, and closes no later.
                Some(Window::Tumbling { size_ms })
                    if size % size_ms == 0 && advance % size_ms == 0 =>
                {
                    Some(a.grace_ms)
                }
                Some(
                    Window::Tumbling { size_ms: span }
                    | Window::Hopping { size_ms: span, .. }
                    | Window::Sliding { size_ms: span }
                    | Window::Session { gap_ms: span },
                ) => Some(span.saturating_add(a.grace_ms)),
                None => None,
            },
            Some(NodeOp::Join(j)) if waits(plan, at).is_some() => {
                let span = match j.how {
                    // The next window closes only after the watermark has passed the grace period.
                    _ if stream_join(plan, at) == Some(Kind::Table) => {
                        j.grace_ms.unwrap_or(0).min(1)
                    }
                    How::Inner => 0,
                    How::Left => j.after_ms,
                    How::Outer => j.after_ms.max(j.before_ms),
                };
                Some(span.saturating_add(j.grace_ms.unwrap_or(0)))
            }
            _ => None,
        };
        lags.push(own.map_or(of_inputs(&lags, at), |own| own.saturating_add(node.input_lag)));
    }
    of_inputs(&lags, reader)
}

/// Per subtopology: itself and those whose rows reach it.
pub fn upstream_subtopologies(plan: &Checked) -> Vec<BTreeSet<usize>> {
    let mut out: Vec<BTreeSet<usize>> =
        (0..plan.subtopologies.len()).map(|s| BTreeSet::from([s])).collect();
    // A chain of repartitions needs a pass for each link.
    for _ in 0..out.len() {
        for n in plan.nodes.iter().filter(|n| matches!(n.kind, NodeKind::Move { .. })) {
            let above = out[plan.nodes[n.inputs[0].node].subtopology].clone();
            out[n.subtopology].extend(above);
        }
    }
    out
}

impl Timing {
    pub fn new(plan: &Checked, partitions: &[i32]) -> Timing {
        let feeding = upstream_subtopologies(plan);
        let mut ordered = vec![false; feeding.len()];
        for at in (0..plan.nodes.len()).filter(|at| needs_order(plan, *at)) {
            feeding[plan.nodes[at].subtopology].iter().for_each(|s| ordered[*s] = true);
        }
        let text = plan.plan.to_json();
        let mut timing = Timing {
            plan: plan.clone(),
            nodes: vec![NodeTiming::default(); plan.nodes.len()],
            domains: BTreeMap::new(),
            clocks: BTreeMap::new(),
            components: Vec::new(),
            ordered,
            may_reorder: !(0..plan.nodes.len()).any(|at| depends_on_order(plan, at)),
            probed: plan.subtopologies.iter().map(|s| s.sources.len() > 1).collect(),
            reads_origin: ["\"_topic", "\"_partition", "\"_offset"]
                .iter()
                .any(|c| text.contains(c)),
        };
        timing.connect_nodes(plan);
        timing.connect_subtopologies(plan, &feeding);
        timing.describe_clocks(plan);
        for (source, _) in plan.sources() {
            if timing.needs_pushdown(plan, partitions, source) {
                timing.nodes[source].pushed_down = leading_filters(plan, source);
            }
        }
        for at in 0..plan.nodes.len() {
            if waits(plan, at).is_some() || stream_join(plan, at) == Some(Kind::Table) {
                timing.add_operator(plan, partitions, at);
            }
            if depends_on_arrival(plan, at) {
                timing.fix_arrival_order(plan, at);
            }
        }
        timing
    }

    fn connect_nodes(&mut self, plan: &Checked) {
        let len = plan.nodes.len();
        let (mut domains, mut clocks) = (DisjointSets::new(len), DisjointSets::new(len));
        for at in (0..len).rev() {
            let node = &mut self.nodes[at];
            node.restamps = restamps(plan, at);
            let needs_time = waits(plan, at).is_some()
                || is_repartition(plan, at) && self.ordered[plan.nodes[at].subtopology];
            node.timed |= needs_time && !node.restamps;
            let passes_time = node.timed && !node.restamps;
            for input in time_inputs(plan, at) {
                self.nodes[input].timed |= needs_time || passes_time;
                if passes_time {
                    clocks.union(at, input);
                    if !is_repartition(plan, at) {
                        domains.union(at, input);
                    }
                }
            }
        }
        for (at, sets) in domains.finish().into_iter().zip(clocks.finish()).enumerate() {
            (self.nodes[at].domain, self.nodes[at].clock) = sets;
            self.nodes[at].ancestors = plan.ancestors([at]);
            if waits(plan, at).is_some() {
                self.nodes[at].input_lag = input_lag(plan, &self.nodes, at);
            }
        }
    }

    fn connect_subtopologies(&mut self, plan: &Checked, feeding: &[BTreeSet<usize>]) {
        let mut sets = DisjointSets::new(feeding.len());
        let repartitions: Vec<usize> =
            (0..plan.nodes.len()).filter(|at| is_repartition(plan, *at)).collect();
        for &at in &repartitions {
            let n = &plan.nodes[at];
            let from = plan.nodes[n.inputs[0].node].subtopology;
            sets.union(from, n.subtopology);
            if feeding[from].contains(&n.subtopology) {
                self.nodes[at].level = at;
            }
        }
        let sets = sets.finish();
        for set in sets.iter().collect_btree::<BTreeSet<_>>() {
            let mut subtopologies: Vec<usize> =
                (0..sets.len()).filter(|s| sets[*s] == *set).collect();
            subtopologies.sort_by_key(|s| feeding[*s].len());
            let mut ordered_repartitions = repartitions.iter().filter(|at| {
                let to = plan.nodes[**at].subtopology;
                sets[to] == *set && self.ordered[to]
            });
            let paced = ordered_repartitions.clone().next().is_some();
            let cyclic = ordered_repartitions.any(|at| self.nodes[*at].level > 0);
            subtopologies.iter().for_each(|s| self.probed[*s] |= paced && self.ordered[*s]);
            self.components.push(Component { subtopologies, paced, cyclic });
        }
    }

    fn describe_clocks(&mut self, plan: &Checked) {
        for (at, node) in self.nodes.iter().enumerate().filter(|(_, n)| n.timed) {
            let domain = self.domains.entry(node.domain).or_default();
            domain.restamps |= node.restamps;
            if is_repartition(plan, at) {
                domain.upstream.push(self.nodes[plan.nodes[at].inputs[0].node].domain);
            }
            let clock = self.clocks.entry(node.clock).or_default();
            for (source, s) in plan.sources().filter(|(s, _)| node.ancestors.contains(s)) {
                clock.idle_after_ms = clock.idle_after_ms.max(s.idle_after_ms);
                if source == at || node.restamps {
                    clock.sources.insert(source);
                }
            }
        }
        let mut seen: BTreeMap<String, u32> = BTreeMap::new();
        for (id, clock) in &mut self.clocks {
            let sources = plan.sources().filter(|(at, _)| clock.sources.contains(at));
            let mut parts: Vec<String> = sources
                .map(|(_, s)| format!("{}:{}", s.topic, s.time.as_deref().unwrap_or_default()))
                .collect();
            parts.sort();
            parts.extend(op(plan, *id).map(|op| op.word().to_owned()));
            let text = parts.join(",");
            let nth = seen.entry(text.clone()).and_modify(|n| *n += 1).or_default();
            clock.name = short_name(&format!("{text},{nth}"));
        }
    }

    /// The nodes before an operator that share the clock of its input.
    fn path_to(&self, plan: &Checked, at: usize) -> Vec<usize> {
        let clock = self.nodes[plan.nodes[at].inputs[0].node].clock;
        let above = self.nodes[at].ancestors.range(..at).copied();
        above.filter(|n| self.nodes[*n].clock == clock).collect()
    }

    /// Whether the rows of several tasks are merged on their way to an operator.
    fn merges_senders(&self, plan: &Checked, partitions: &[i32], at: usize) -> bool {
        let repartitions = self.path_to(plan, at).into_iter().filter(|n| is_repartition(plan, *n));
        let senders = |n: usize| partitions[plan.nodes[plan.nodes[n].inputs[0].node].subtopology];
        repartitions.map(senders).sum::<i32>() > 1
    }

    /// Whether a source's watermark decides which rows are late, and nothing else depends on it.
    fn needs_pushdown(&self, plan: &Checked, partitions: &[i32], source: usize) -> bool {
        let clock = self.nodes[source].clock;
        let mut related = (0..plan.nodes.len()).filter(|at| {
            self.nodes[*at].clock == clock || self.nodes[*at].ancestors.contains(&source)
        });
        plan.nodes[source].shape == Kind::Stream
            && self.clocks.get(&clock).is_some_and(|clock| clock.idle_after_ms.is_none())
            && related.clone().all(|at| {
                waits(plan, at) != Some(true)
                    && stream_join(plan, at) != Some(Kind::Table)
                    && !depends_on_arrival(plan, at)
            })
            && related
                .any(|at| waits(plan, at).is_some() && self.merges_senders(plan, partitions, at))
    }

    /// See [`WatermarkListener::local_windows`].
    fn local_windows(&self, plan: &Checked, at: usize) -> Option<Lateness> {
        let Some(NodeOp::Aggregate(a)) = op(plan, at) else { return None };
        let is_timed = |n: usize| waits(plan, n).is_some();
        let mut above = self.nodes[at].ancestors.range(..at);
        let mut below =
            (at + 1..plan.nodes.len()).filter(|n| self.nodes[*n].ancestors.contains(&at));
        let is_repartitioned = above.clone().any(|n| is_repartition(plan, *n));
        if above.any(|n| is_timed(*n) || is_repartitioned && self.nodes[*n].restamps)
            || below.any(is_timed)
        {
            return None;
        }
        let (size, advance) = match a.window? {
            Window::Sliding { size_ms: span } | Window::Session { gap_ms: span } => {
                (span.saturating_add(1), 1)
            }
            window => window.grid()?,
        };
        Some(Lateness { size, advance, grace: a.grace_ms })
    }

    fn add_operator(&mut self, plan: &Checked, partitions: &[i32], at: usize) {
        let input = self.nodes[plan.nodes[at].inputs[0].node].clone();
        let lag = self.nodes[at].input_lag;
        let adjusted = &mut self.plan.nodes[at];
        let grace = match &mut adjusted.kind {
            NodeKind::Plan(NodeOp::Aggregate(a)) => Some(&mut a.grace_ms),
            NodeKind::Plan(
                NodeOp::Rank(Rank { grace_ms, .. })
                | NodeOp::Over(Over { grace_ms, .. })
                | NodeOp::UnboundedJoin(UnboundedJoin { grace_ms, .. }),
            ) => Some(grace_ms),
            NodeKind::Plan(NodeOp::Join(j)) if waits(plan, at).is_some() => {
                Some(j.grace_ms.get_or_insert(0))
            }
            _ => None,
        }
        .map(|grace| {
            *grace = grace.saturating_add(lag);
            *grace
        });
        if let Some(ms) = adjusted.store.as_mut().and_then(|s| s.retention_ms.as_mut()) {
            *ms = ms.saturating_add(lag);
        }

        let above: Vec<usize> = self.nodes[at].ancestors.range(..at).copied().collect();
        let (size, advance) = grid(plan, at);
        // An operator that buffers no rows consults the watermark only for its TTL.
        let tolerance = match (op(&self.plan, at), lifetime(&plan.nodes, at)) {
            (Some(NodeOp::Over(over)), _) if over.delay_ms() > 0 => 0,
            (_, Some(Lifetime::Ttl { ttl_ms })) => ttl_ms,
            (_, Some(Lifetime::Unbounded)) => i64::MAX,
            _ => 0,
        };
        let lateness =
            Lateness { size, advance, grace: grace.unwrap_or(0).saturating_add(tolerance) };
        let Some(waits) = waits(plan, at) else {
            // A row that is out of order must meet the same table in every run.
            self.fix_arrival_order(plan, at);
            return;
        };

        self.nodes[at].lateness = Some(lateness);
        above.iter().chain([&at]).for_each(|node| self.mark_forks(plan, *node));
        let (path, merges) = (self.path_to(plan, at), self.merges_senders(plan, partitions, at));
        let local_windows = self.local_windows(plan, at);
        for (id, clock) in &mut self.clocks {
            // A function usually keeps the timestamps that it gets.
            if above.iter().any(|node| self.nodes[*node].clock == *id) {
                clock.drops_late_rows.extend(grace.map(|grace| Lateness { size, advance, grace }));
            }
        }

        let clock = self.clocks.entry(input.clock).or_default();
        for &node in path.iter().filter(|n| is_repartition(plan, **n)) {
            let from = plan.nodes[node].inputs[0].node;
            let holds =
                self.nodes[from].ancestors.iter().any(|n| self::waits(plan, *n) == Some(true));
            clock.eager |= holds;
            // Such a sender advances only at rest, so waiting for it could stall the receiver.
            let may_stall = path.iter().any(|n| {
                self.nodes[*n].restamps
                    && !plan.subtopologies[plan.nodes[*n].subtopology].moves.is_empty()
            });
            self.nodes[node].held |= holds && !may_stall;
        }

        let needs_watermark = waits || clock.idle_after_ms.is_some();
        if !needs_watermark && !merges {
            clock.waits |= clock.eager;
            return;
        }
        clock.waits |= needs_watermark || clock.eager;
        let sees_every_row = path.iter().all(|n| {
            self.nodes[*n].restamps
                || matches!(op(plan, *n), Some(NodeOp::Source(_) | NodeOp::Select { .. }))
        });
        if grace.is_some() && !sees_every_row {
            clock.lateness.push(lateness);
        }

        // The watermark includes discarded rows, so the operator keeps the time of its own rows.
        let is_pushed_down =
            |n: &usize| path.iter().any(|s| self.nodes[*s].pushed_down.contains(n));
        if !needs_watermark
            && !depends_on_arrival(plan, at)
            && path.iter().any(|n| discards_rows(plan, *n) && !is_pushed_down(n))
        {
            return;
        }
        let listener = WatermarkListener {
            node: at,
            waits,
            delay: if grace.is_some() { 0 } else { lag },
            is_repartitioned: path.iter().any(|n| is_repartition(plan, *n)),
            local_windows: local_windows.filter(|_| clock.idle_after_ms.is_none()),
        };
        self.domains.entry(input.domain).or_default().listeners.push(listener);
    }

    /// Sends each out-of-order row with its exact watermark, by which repartitions merge rows.
    fn fix_arrival_order(&mut self, plan: &Checked, at: usize) {
        for node in self.nodes[at].ancestors.iter().filter(|n| is_repartition(plan, **n)) {
            let clock = self.clocks.entry(self.nodes[*node].clock).or_default();
            clock.lateness.push(Lateness { size: 1, advance: 1, grace: 0 });
        }
    }

    /// Marks the nodes whose rows reach `at` through more than one of its inputs.
    fn mark_forks(&mut self, plan: &Checked, at: usize) {
        let mut seen = BTreeSet::new();
        let timed = plan.nodes[at].shape == Kind::Stream || waits(plan, at).is_some();
        for input in time_inputs(plan, at).filter(|_| timed) {
            for node in self.nodes[input].ancestors.clone() {
                let local = plan.nodes[node].subtopology == plan.nodes[at].subtopology;
                self.nodes[node].forks |= !seen.insert(node) && local;
            }
        }
    }
}
