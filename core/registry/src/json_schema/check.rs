//! JSON Schema compatibility (Confluent's `SchemaDiff`): whether the reader accepts every value
//! that the writer does. Objects and arrays have their own modules.
//!
//! Each pair of nodes is compared once, and its result is memoized with relative paths. A pair that
//! recurs within itself is assumed compatible. If that proves wrong, the comparison repeats with
//! this knowledge until it reaches a fixed point.

use super::messages::describe;
use super::{Combinator, Decimal, JsonSchema, Node, NodeId, Number, Shape, Text, matching};
use crate::budget::{Budget, NODE_BYTES};
use crate::direction::Direction;
use crate::model::Fingerprint;
use std::collections::{BTreeSet, HashMap, HashSet};

/// The limit per pair of nodes. A node used twice on each level doubles the count per level.
const INCOMPATIBILITIES_MAX: usize = 200;

/// Differences that the policy LENIENT allows.
const LENIENT: [&str; 9] = [
    "ADDITIONAL_PROPERTIES_NARROWED",
    "ADDITIONAL_PROPERTIES_REMOVED",
    "UNEVALUATED_PROPERTIES_NARROWED",
    "UNEVALUATED_PROPERTIES_REMOVED",
    "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
    "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
];

/// The error type and its path.
type Incompatibility = (&'static str, Vec<String>);

pub(super) struct Checker<'a> {
    pub old: &'a JsonSchema,
    pub new: &'a JsonSchema,
    pub budget: &'a Budget,
    lenient: bool,
    memo: HashMap<Pair, Vec<Incompatibility>>,
    /// Pairs found incompatible in earlier rounds.
    failed_pairs: HashMap<Pair, Vec<Incompatibility>>,
    in_progress: HashSet<Pair>,
    /// Whether this round assumed a cycle to be compatible.
    assumed_cycle: bool,
    path: Vec<String>,
    pub found: Vec<Incompatibility>,
}

/// A node of each schema. Inside `not`, the schemas swap roles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Pair {
    old: NodeId,
    new: NodeId,
    negated: bool,
}

impl JsonSchema {
    /// Lists the reasons why this schema rejects values that `writer` accepts.
    pub fn incompatibilities(
        &self,
        writer: &JsonSchema,
        lenient: bool,
        direction: Direction,
        budget: &Budget,
    ) -> Vec<String> {
        let mut failed_pairs = HashMap::new();
        let found = loop {
            let mut checker = Checker {
                old: writer,
                new: self,
                budget,
                lenient,
                memo: HashMap::new(),
                failed_pairs,
                in_progress: HashSet::new(),
                assumed_cycle: false,
                path: Vec::new(),
                found: Vec::new(),
            };
            checker.nodes(writer.root, self.root, false);
            failed_pairs = checker.failed_pairs;
            let count = failed_pairs.len();
            failed_pairs.extend(checker.memo.into_iter().filter(|(_, c)| !c.is_empty()));
            if !checker.assumed_cycle || failed_pairs.len() == count {
                break checker.found;
            }
        };
        found
            .into_iter()
            .map(|(kind, at)| describe(kind, &format!("#/{}", at.join("/")), direction))
            .collect()
    }

    pub(super) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id]
    }
    /// Follows references to the final node.
    fn target(&self, id: NodeId, budget: &Budget) -> NodeId {
        let mut at = id;
        // References may form a cycle, so the node count bounds the walk.
        for _ in 0..self.nodes.len() {
            match self.nodes[at].shape {
                Shape::Reference(next) if budget.spend(1).is_ok() => at = next,
                _ => return at,
            }
        }
        at
    }
}

impl<'a> Checker<'a> {
    pub fn report(&mut self, kind: &'static str) {
        if !(self.lenient && LENIENT.contains(&kind)) {
            self.rebase(&[(kind, Vec::new())]);
        }
    }
    pub fn report_at(&mut self, path: &str, kind: &'static str) {
        self.within(path, |c| c.report(kind));
    }
    pub fn within<T>(&mut self, path: &str, f: impl FnOnce(&mut Self) -> T) -> T {
        self.path.push(path.to_owned());
        let out = f(self);
        self.path.pop();
        out
    }
    /// Returns the incompatibilities that `f` finds, without reporting them.
    pub fn capture(&mut self, f: impl FnOnce(&mut Self)) -> Vec<Incompatibility> {
        let rest = std::mem::take(&mut self.found);
        f(self);
        std::mem::replace(&mut self.found, rest)
    }

    /// The writer and the reader, swapped inside `not`.
    pub fn schemas(&self, negated: bool) -> (&'a JsonSchema, &'a JsonSchema) {
        if negated { (self.new, self.old) } else { (self.old, self.new) }
    }

    pub fn optional_nodes(&mut self, old: Option<NodeId>, new: Option<NodeId>, negated: bool) {
        match (old, new) {
            (Some(old), Some(new)) => self.nodes(old, new, negated),
            (None, Some(_)) => self.report("SCHEMA_ADDED"),
            (_, None) => {}
        }
    }

    pub fn nodes(&mut self, old: NodeId, new: NodeId, negated: bool) {
        let (from, to) = self.schemas(negated);
        let budget = self.budget;
        let pair = Pair { old: from.target(old, budget), new: to.target(new, budget), negated };
        if budget.descend(self.in_progress.len()).is_err() {
            return;
        }
        if !self.memo.contains_key(&pair) {
            if !self.in_progress.insert(pair) {
                // A cycle.
                match self.failed_pairs.get(&pair) {
                    Some(incompatibilities) => self.rebase(&incompatibilities.clone()),
                    None => self.assumed_cycle = true,
                }
                return;
            }
            let path = std::mem::take(&mut self.path);
            let steps = steps(from.node(pair.old)) + steps(to.node(pair.new));
            let affordable = budget.spend(steps).and(budget.allocate(NODE_BYTES)).is_ok();
            let incompatibilities =
                if affordable { self.capture(|c| c.compare(pair)) } else { Vec::new() };
            self.path = path;
            self.in_progress.remove(&pair);
            self.memo.insert(pair, incompatibilities);
        }
        let incompatibilities = self.memo.get(&pair).cloned().unwrap_or_default();
        self.rebase(&incompatibilities);
    }
    fn rebase(&mut self, incompatibilities: &[Incompatibility]) {
        for (kind, at) in incompatibilities {
            let bytes: usize = self.path.iter().chain(at).map(|p| NODE_BYTES / 2 + p.len()).sum();
            if self.budget.allocate(size_of::<Incompatibility>() + bytes).is_ok()
                && self.found.len() < INCOMPATIBILITIES_MAX
            {
                self.found.push((*kind, [&self.path[..], at].concat()));
            }
        }
    }

    pub fn is_compatible(&mut self, old: NodeId, new: NodeId, negated: bool) -> bool {
        let (from, to) = self.schemas(negated);
        // Long lists of constants are common, and need no table of pairs.
        if let (Shape::Const(was), Shape::Const(is)) = (&from.node(old).shape, &to.node(new).shape)
        {
            return self.budget.spend(1).is_ok() && was == is;
        }
        self.capture(|c| c.nodes(old, new, negated)).is_empty()
    }

    fn compare(&mut self, pair: Pair) {
        let Pair { old, new, negated } = pair;
        let (from, to) = self.schemas(negated);
        let (was, is) = (from.node(old), to.node(new));
        let fits = match (&was.shape, &is.shape) {
            (Shape::Combined(..), Shape::Combined(..)) => false,
            (_, Shape::Combined(how, all)) if all.len() == 1 || *how != Combinator::All => {
                all.iter().any(|one| self.is_compatible(old, *one, negated))
            }
            (Shape::Combined(how, all), _) if all.len() == 1 || *how == Combinator::All => {
                all.iter().any(|one| self.is_compatible(*one, new, negated))
            }
            _ => false,
        };
        if fits {
            return;
        }

        match (&was.shape, &is.shape) {
            (Shape::Nothing, _) | (_, Shape::Any) => {}
            (Shape::Text(was), Shape::Text(is)) => self.strings(was, is),
            (Shape::Number(was), Shape::Number(is)) => self.numbers(was, is),
            (Shape::Const(was), Shape::Const(is)) => {
                if was != is {
                    self.report_at("const", "ENUM_ARRAY_CHANGED");
                }
            }
            (Shape::Enum(was), Shape::Enum(is)) => self.enums(was, is),
            (Shape::Combined(how, was), Shape::Combined(now, is)) => {
                self.combined((*how, was), (*now, is), negated);
            }
            (Shape::Not(was), Shape::Not(is)) => {
                if !self.within("not", |c| c.is_compatible(*is, *was, !negated)) {
                    self.report_at("not", "NOT_TYPE_EXTENDED");
                }
            }
            (Shape::Object(was), Shape::Object(is)) => self.objects(was, is, negated),
            (Shape::Array(was), Shape::Array(is)) => self.arrays(was, is, negated),
            (was_shape, is_shape) => {
                let same = std::mem::discriminant(was_shape) == std::mem::discriminant(is_shape);
                let bytes = was.connect_bytes && is.connect_bytes;
                if !same && !bytes {
                    self.report("TYPE_CHANGED");
                }
            }
        }
    }

    /// Reports `kinds[0]` if a limit was added, and `kinds[1]` if it was tightened.
    pub fn limit(
        &mut self,
        path: &str,
        was: Option<Decimal>,
        is: Option<Decimal>,
        kinds: [&'static str; 2],
    ) {
        let upper = kinds[1].ends_with("DECREASED");
        match (was, is) {
            (None, Some(_)) => self.report_at(path, kinds[0]),
            (Some(was), Some(is)) if if upper { is < was } else { is > was } => {
                self.report_at(path, kinds[1]);
            }
            _ => {}
        }
    }

    fn strings(&mut self, was: &Text, is: &Text) {
        let ([least, most], [new_least, new_most]) = (was.length, is.length);
        self.limit("maxLength", most, new_most, ["MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"]);
        self.limit("minLength", least, new_least, ["MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"]);
        match (&was.pattern, &is.pattern) {
            (None, Some(_)) => self.report_at("pattern", "PATTERN_ADDED"),
            (Some(was), Some(is)) if was != is => self.report_at("pattern", "PATTERN_CHANGED"),
            _ => {}
        }
    }

    fn numbers(&mut self, was: &Number, is: &Number) {
        const LIMITS: [(&str, [&str; 2]); 4] = [
            ("minimum", ["MINIMUM_ADDED", "MINIMUM_INCREASED"]),
            ("maximum", ["MAXIMUM_ADDED", "MAXIMUM_DECREASED"]),
            ("exclusiveMinimum", ["EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED"]),
            ("exclusiveMaximum", ["EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED"]),
        ];
        for ((path, kinds), (was, is)) in LIMITS.iter().zip(was.limits.iter().zip(is.limits)) {
            self.limit(path, *was, is, *kinds);
        }
        match (&was.multiple_of, &is.multiple_of) {
            (None, Some(_)) => self.report_at("multipleOf", "MULTIPLE_OF_ADDED"),
            (Some(was), Some(is))
                // Every multiple of the old divisor must be a multiple of the new one.
                if !divides(is, was) => {
                    let kind = if divides(was, is) {
                        "MULTIPLE_OF_EXPANDED"
                    } else {
                        "MULTIPLE_OF_CHANGED"
                    };
                    self.report_at("multipleOf", kind);
                }
            _ => {}
        }
        if is.integer && !was.integer {
            self.report("TYPE_NARROWED");
        }
    }

    fn enums(&mut self, was: &BTreeSet<Fingerprint>, is: &BTreeSet<Fingerprint>) {
        if !was.is_subset(is) {
            let kind = if is.is_subset(was) { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
            self.report_at("enum", kind);
        }
    }

    fn combined(
        &mut self,
        (how, was): (Combinator, &[NodeId]),
        (now, is): (Combinator, &[NodeId]),
        negated: bool,
    ) {
        let (single, single_now) = (was.len() == 1, is.len() == 1);
        let widened = now == Combinator::Any
            || single && (single_now || now == Combinator::One)
            || single_now && how == Combinator::All;
        if how != now && !widened {
            return self.report("COMBINED_TYPE_CHANGED");
        }
        if was.len() < is.len() && now == Combinator::All {
            self.report("PRODUCT_TYPE_EXTENDED");
        }
        if was.len() > is.len() && how != Combinator::All {
            self.report("SUM_TYPE_NARROWED");
        }
        // Each branch of the shorter list must match a different branch of the other.
        let (from, to) = self.schemas(negated);
        let unchanged: HashMap<_, _> = is
            .iter()
            .enumerate()
            .filter_map(|(i, id)| Some((to.node(*id).fingerprint?, i)))
            .collect();
        let hint = |id: &NodeId| unchanged.get(&from.node(*id).fingerprint?).copied();
        let hints: Vec<_> = was.iter().map(hint).collect();
        let fits = |old: usize, new: usize| {
            self.budget.check().ok().map(|()| self.is_compatible(was[old], is[new], negated))
        };
        if matching::is_complete(&hints, is.len(), fits) != Some(true) {
            self.report("COMBINED_TYPE_SUBSCHEMAS_CHANGED");
        }
    }
}

/// Whether `large` is a multiple of `small`, both as JSON writes numbers.
fn divides(small: &str, large: &str) -> bool {
    /// The unscaled digits and the scale.
    fn parts(text: &str) -> Option<(i128, i32)> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let fraction = fraction.trim_end_matches('0');
        let exponent: i32 = exponent.parse().ok()?;
        let digits = format!("{whole}{fraction}").parse().ok()?;
        Some((digits, i32::try_from(fraction.len()).ok()?.checked_sub(exponent)?))
    }
    let exact = || {
        let ((a, below), (b, behind)) = (parts(small)?, parts(large)?);
        let scale = below.max(behind);
        let raise = |n: i128, by: i32| n.checked_mul(10i128.checked_pow(u32::try_from(by).ok()?)?);
        raise(b, scale.checked_sub(behind)?)?.checked_rem(raise(a, scale.checked_sub(below)?)?)
    };
    exact() == Some(0)
}

/// The cost of comparing a node, without its subschemas.
fn steps(node: &Node) -> usize {
    let text = |text: &String| 2 + text.len() / 16;
    match &node.shape {
        Shape::Object(o) => {
            let names = o
                .properties
                .keys()
                .chain(o.dependent_required.keys())
                .chain(o.dependent_schemas.keys());
            names.chain(&o.required).chain(o.dependent_required.values().flatten()).map(text).sum()
        }
        Shape::Array(array) => 2 * array.prefix_items.len(),
        Shape::Combined(_, branches) => branches.len(),
        Shape::Enum(values) => values.len(),
        Shape::Text(Text { pattern: Some(t), .. })
        | Shape::Number(Number { multiple_of: Some(t), .. }) => t.len(),
        _ => 0,
    }
}
