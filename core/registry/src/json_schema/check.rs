//! Whether values that one schema allows are allowed by another. Owns: which parts are compared
//! with each other, circles, combined schemas. Objects and arrays have files of their own.
//!
//! A pair of nodes is compared once and its differences, told from the pair on, are kept. A pair
//! that is met again within itself is taken to fit; if it then does not, all is compared again with
//! that known, until nothing changes.

use super::said::say;
use super::{Decimal, How, Id, JsonSchema, Node, Number, Shape, Text, matching};
use crate::budget::{Budget, NODE_BYTES};
use crate::model::Fingerprint;
use crate::sides::Sides;
use std::collections::{BTreeSet, HashMap, HashSet};

/// Differences of one pair that are kept: what is used twice, on each of many levels, doubles them.
const CLASHES_MAX: usize = 200;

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

/// A kind and its place.
type Clash = (&'static str, Vec<String>);

pub(super) struct Checker<'a> {
    pub old: &'a JsonSchema,
    pub new: &'a JsonSchema,
    pub budget: &'a Budget,
    lenient: bool,
    known: HashMap<Pair, Vec<Clash>>,
    /// Pairs that did not fit in earlier rounds.
    before: HashMap<Pair, Vec<Clash>>,
    open: HashSet<Pair>,
    /// A circle was taken to fit.
    hoped: bool,
    place: Vec<String>,
    pub found: Vec<Clash>,
}

/// A node of the old schema and one of the new; the other way round within `not`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Pair {
    old: Id,
    new: Id,
    turned: bool,
}

impl JsonSchema {
    /// Why this schema does not allow all that `writer` does; nothing where it does.
    pub fn clashes(
        &self,
        writer: &JsonSchema,
        lenient: bool,
        sides: Sides,
        budget: &Budget,
    ) -> Vec<String> {
        let mut before = HashMap::new();
        let found = loop {
            let mut checker = Checker {
                old: writer,
                new: self,
                budget,
                lenient,
                known: HashMap::new(),
                before,
                open: HashSet::new(),
                hoped: false,
                place: Vec::new(),
                found: Vec::new(),
            };
            checker.nodes(writer.root, self.root, false);
            before = checker.before;
            let count = before.len();
            before.extend(checker.known.into_iter().filter(|(_, c)| !c.is_empty()));
            if !checker.hoped || before.len() == count {
                break checker.found;
            }
        };
        found
            .into_iter()
            .map(|(kind, at)| say(kind, &format!("#/{}", at.join("/")), sides))
            .collect()
    }

    pub(super) fn node(&self, id: Id) -> &Node {
        &self.nodes[id]
    }
    /// What a node is once references are followed.
    fn target(&self, id: Id, budget: &Budget) -> Id {
        let mut at = id;
        // A reference to a reference may lead back; the number of nodes bounds the way.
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
    pub fn clash(&mut self, kind: &'static str) {
        if !(self.lenient && LENIENT.contains(&kind)) {
            self.rebase(&[(kind, Vec::new())]);
        }
    }
    pub fn clash_at(&mut self, place: &str, kind: &'static str) {
        self.within(place, |c| c.clash(kind));
    }
    pub fn within<T>(&mut self, place: &str, f: impl FnOnce(&mut Self) -> T) -> T {
        self.place.push(place.to_owned());
        let out = f(self);
        self.place.pop();
        out
    }
    /// What `f` finds, apart from the rest.
    pub fn apart(&mut self, f: impl FnOnce(&mut Self)) -> Vec<Clash> {
        let rest = std::mem::take(&mut self.found);
        f(self);
        std::mem::replace(&mut self.found, rest)
    }

    /// The two schemas, of which `not` exchanges the roles.
    pub fn schemas(&self, turned: bool) -> (&'a JsonSchema, &'a JsonSchema) {
        if turned { (self.new, self.old) } else { (self.old, self.new) }
    }

    pub fn maybe(&mut self, old: Option<Id>, new: Option<Id>, turned: bool) {
        match (old, new) {
            (Some(old), Some(new)) => self.nodes(old, new, turned),
            (None, Some(_)) => self.clash("SCHEMA_ADDED"),
            (_, None) => {}
        }
    }

    pub fn nodes(&mut self, old: Id, new: Id, turned: bool) {
        let (from, to) = self.schemas(turned);
        let budget = self.budget;
        let pair = Pair { old: from.target(old, budget), new: to.target(new, budget), turned };
        if budget.descend(self.open.len()).is_err() {
            return;
        }
        if !self.known.contains_key(&pair) {
            if !self.open.insert(pair) {
                // Round the circle.
                match self.before.get(&pair) {
                    Some(clashes) => self.rebase(&clashes.clone()),
                    None => self.hoped = true,
                }
                return;
            }
            let place = std::mem::take(&mut self.place);
            let steps = steps(from.node(pair.old)) + steps(to.node(pair.new));
            let affordable = budget.spend(steps).and(budget.allocate(NODE_BYTES)).is_ok();
            let clashes = if affordable { self.apart(|c| c.compare(pair)) } else { Vec::new() };
            self.place = place;
            self.open.remove(&pair);
            self.known.insert(pair, clashes);
        }
        let clashes = self.known.get(&pair).cloned().unwrap_or_default();
        self.rebase(&clashes);
    }
    fn rebase(&mut self, clashes: &[Clash]) {
        for (kind, at) in clashes {
            let bytes: usize = self.place.iter().chain(at).map(|p| NODE_BYTES / 2 + p.len()).sum();
            if self.budget.allocate(size_of::<Clash>() + bytes).is_ok()
                && self.found.len() < CLASHES_MAX
            {
                self.found.push((*kind, [&self.place[..], at].concat()));
            }
        }
    }

    pub fn fits(&mut self, old: Id, new: Id, turned: bool) -> bool {
        let (from, to) = self.schemas(turned);
        // Long lists of constants are common, and need no table of pairs.
        if let (Shape::Const(was), Shape::Const(is)) = (&from.node(old).shape, &to.node(new).shape)
        {
            return self.budget.spend(1).is_ok() && was == is;
        }
        self.apart(|c| c.nodes(old, new, turned)).is_empty()
    }

    fn compare(&mut self, pair: Pair) {
        let Pair { old, new, turned } = pair;
        let (from, to) = self.schemas(turned);
        let (was, is) = (from.node(old), to.node(new));
        let fits = match (&was.shape, &is.shape) {
            (Shape::Combined(..), Shape::Combined(..)) => false,
            (_, Shape::Combined(how, all)) if all.len() == 1 || *how != How::All => {
                all.iter().any(|one| self.fits(old, *one, turned))
            }
            (Shape::Combined(how, all), _) if all.len() == 1 || *how == How::All => {
                all.iter().any(|one| self.fits(*one, new, turned))
            }
            _ => false,
        };
        if fits {
            return;
        }
        match (&was.shape, &is.shape) {
            (Shape::Nothing, _) | (_, Shape::Any) => {}
            (Shape::Text(was), Shape::Text(is)) => self.texts(was, is),
            (Shape::Number(was), Shape::Number(is)) => self.numbers(was, is),
            (Shape::Const(was), Shape::Const(is)) => {
                if was != is {
                    self.clash_at("const", "ENUM_ARRAY_CHANGED");
                }
            }
            (Shape::Enum(was), Shape::Enum(is)) => self.enums(was, is),
            (Shape::Combined(how, was), Shape::Combined(now, is)) => {
                self.combined((*how, was), (*now, is), turned);
            }
            (Shape::Not(was), Shape::Not(is)) => {
                if !self.within("not", |c| c.fits(*is, *was, !turned)) {
                    self.clash_at("not", "NOT_TYPE_EXTENDED");
                }
            }
            (Shape::Object(was), Shape::Object(is)) => self.objects(was, is, turned),
            (Shape::Array(was), Shape::Array(is)) => self.arrays(was, is, turned),
            (was_shape, is_shape) => {
                let same = std::mem::discriminant(was_shape) == std::mem::discriminant(is_shape);
                let bytes = was.connect_bytes && is.connect_bytes;
                if !same && !bytes {
                    self.clash("TYPE_CHANGED");
                }
            }
        }
    }

    /// A limit that came, or that now lets less through; `kinds` say so.
    pub fn limit(
        &mut self,
        place: &str,
        was: Option<Decimal>,
        is: Option<Decimal>,
        kinds: [&'static str; 2],
    ) {
        let upper = kinds[1].ends_with("DECREASED");
        match (was, is) {
            (None, Some(_)) => self.clash_at(place, kinds[0]),
            (Some(was), Some(is)) if if upper { is < was } else { is > was } => {
                self.clash_at(place, kinds[1]);
            }
            _ => {}
        }
    }

    fn texts(&mut self, was: &Text, is: &Text) {
        let ([least, most], [new_least, new_most]) = (was.length, is.length);
        self.limit("maxLength", most, new_most, ["MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"]);
        self.limit("minLength", least, new_least, ["MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"]);
        match (&was.pattern, &is.pattern) {
            (None, Some(_)) => self.clash_at("pattern", "PATTERN_ADDED"),
            (Some(was), Some(is)) if was != is => self.clash_at("pattern", "PATTERN_CHANGED"),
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
        for ((place, kinds), (was, is)) in LIMITS.iter().zip(was.limits.iter().zip(is.limits)) {
            self.limit(place, *was, is, *kinds);
        }
        match (&was.multiple_of, &is.multiple_of) {
            (None, Some(_)) => self.clash_at("multipleOf", "MULTIPLE_OF_ADDED"),
            (Some(was), Some(is))
                // Whoever was a multiple of the old one has to be one of the new one.
                if !divides(is, was) => {
                    let kind = if divides(was, is) {
                        "MULTIPLE_OF_EXPANDED"
                    } else {
                        "MULTIPLE_OF_CHANGED"
                    };
                    self.clash_at("multipleOf", kind);
                }
            _ => {}
        }
        if is.integer && !was.integer {
            self.clash("TYPE_NARROWED");
        }
    }

    fn enums(&mut self, was: &BTreeSet<Fingerprint>, is: &BTreeSet<Fingerprint>) {
        if !was.is_subset(is) {
            let kind = if is.is_subset(was) { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
            self.clash_at("enum", kind);
        }
    }

    fn combined(&mut self, (how, was): (How, &[Id]), (now, is): (How, &[Id]), turned: bool) {
        let (single, single_now) = (was.len() == 1, is.len() == 1);
        let widened = now == How::Any
            || single && (single_now || now == How::One)
            || single_now && how == How::All;
        if how != now && !widened {
            return self.clash("COMBINED_TYPE_CHANGED");
        }
        if was.len() < is.len() && now == How::All {
            self.clash("PRODUCT_TYPE_EXTENDED");
        }
        if was.len() > is.len() && how != How::All {
            self.clash("SUM_TYPE_NARROWED");
        }
        // Each of the fewer ones needs a partner of its own.
        let (from, to) = self.schemas(turned);
        let unchanged: HashMap<_, _> = is
            .iter()
            .enumerate()
            .filter_map(|(i, id)| Some((to.node(*id).fingerprint?, i)))
            .collect();
        let hint = |id: &Id| unchanged.get(&from.node(*id).fingerprint?).copied();
        let hints: Vec<_> = was.iter().map(hint).collect();
        let fits = |old: usize, new: usize| {
            self.budget.check().ok().map(|()| self.fits(was[old], is[new], turned))
        };
        if matching::is_complete(&hints, is.len(), fits) != Some(true) {
            self.clash("COMBINED_TYPE_SUBSCHEMAS_CHANGED");
        }
    }
}

/// Whether `large` is a multiple of `small`, both as JSON writes numbers.
fn divides(small: &str, large: &str) -> bool {
    /// Digits and how many of them stand behind the point.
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
            let names = o.properties.keys().chain(o.needs.keys()).chain(o.needs_schema.keys());
            names.chain(&o.required).chain(o.needs.values().flatten()).map(text).sum()
        }
        Shape::Array(array) => 2 * array.first.len(),
        Shape::Combined(_, branches) => branches.len(),
        Shape::Enum(values) => values.len(),
        Shape::Text(Text { pattern: Some(t), .. })
        | Shape::Number(Number { multiple_of: Some(t), .. }) => t.len(),
        _ => 0,
    }
}
