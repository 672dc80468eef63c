//! Protobuf compatibility (Confluent's `SchemaDiff`). Fields match by number, scalar types by wire
//! encoding, and oneof fields by their previous membership.

use super::names::{SymbolTable, Type, map_entry_types};
use super::{Field, FieldType, Label, Message, Proto};
use crate::budget::{Budget, PAIR_STEPS};
use crate::direction::Direction;
use std::collections::BTreeSet;
use std::collections::{BTreeMap, HashSet};

const INCOMPATIBILITIES_MAX: usize = 500;

/// Templates by error type. `{r}` is the reader, `{w}` the writer and `{at}` the path.
const DESCRIPTIONS: [(&str, &str); 11] = [
    (
        "PACKAGE_CHANGED",
        "The package at '{at}' in the {r} schema does not match the package in the {w} schema",
    ),
    (
        "MESSAGE_REMOVED",
        "The {r} schema is missing a MESSAGE type at path '{at}' in the {w} schema",
    ),
    (
        "FIELD_KIND_CHANGED",
        "The type of a field at path '{at}' in the {r} schema does not match the {w} schema",
    ),
    (
        "FIELD_SCALAR_KIND_CHANGED",
        "The kind of a SCALAR field at path '{at}' in the {r} schema does not match its kind in \
         the {w} schema",
    ),
    (
        "FIELD_NAMED_TYPE_CHANGED",
        "The type of a MESSAGE field at path '{at}' in the {r} schema does not match its type in \
         the {w} schema",
    ),
    (
        "FIELD_NUMERIC_LABEL_CHANGED",
        "The label for a NUMERIC field at path '{at}' in the {r} schema does not match its label \
         in the {w} schema",
    ),
    (
        "REQUIRED_FIELD_ADDED",
        "A required field  at path '{at}' in the {r} schema is missing in the {w} schema",
    ),
    (
        "REQUIRED_FIELD_REMOVED",
        "The {r} schema is missing a required field at path: '{at}' in the {w} schema",
    ),
    (
        "ONEOF_FIELD_REMOVED",
        "The {r} schema is missing a oneof field at path '{at}' in the {w} schema",
    ),
    (
        "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
        "Multiple fields in the oneof at path '{at}' in the {r} schema are outside a oneof in the \
         {w} schema",
    ),
    (
        "FIELD_MOVED_TO_EXISTING_ONEOF",
        "A field in the oneof at path '{at}' in the {r} schema is outside an existing oneof in \
         the {w} schema",
    ),
];

/// One value for each of the two schemas.
#[derive(Debug, Clone, Copy)]
struct Pair<T> {
    old: T,
    new: T,
}

struct Checker<'a> {
    names: Pair<SymbolTable<'a>>,
    packages: Pair<&'a str>,
    /// The enclosing messages.
    scope: Vec<String>,
    path: Vec<String>,
    /// The addresses of message pairs that were already compared.
    seen: HashSet<(usize, usize)>,
    found: Vec<(&'static str, String)>,
    depth: usize,
    budget: &'a Budget,
}

impl Proto {
    /// Lists the reasons why this schema cannot read data written with `writer`.
    pub fn incompatibilities(
        &self,
        writer: &Proto,
        direction: Direction,
        budget: &Budget,
    ) -> Vec<String> {
        let package = |s: &'_ Proto| s.file.package.clone().unwrap_or_default();
        let packages = [package(writer), package(self)];
        let mut checker = Checker {
            names: Pair {
                old: SymbolTable::of(writer, budget),
                new: SymbolTable::of(self, budget),
            },
            packages: Pair { old: &packages[0], new: &packages[1] },
            scope: Vec::new(),
            path: Vec::new(),
            seen: HashSet::new(),
            found: Vec::new(),
            depth: 0,
            budget,
        };
        if packages[0] != packages[1] {
            checker.report("PACKAGE_CHANGED");
        }
        checker.messages(&writer.file.messages, &self.file.messages);
        let describe = |(kind, at): (&str, String)| {
            let description = DESCRIPTIONS
                .iter()
                .find(|(k, _)| *k == kind)
                .map_or("", |(_, description)| description);
            let description = description
                .replace("{r}", direction.reader)
                .replace("{w}", direction.writer)
                .replace("{at}", &at);
            format!("{{errorType:\"{kind}\", description:\"{description}\"}}")
        };
        checker.found.into_iter().map(describe).collect()
    }
}

/// A field's wire type.
enum Shape {
    /// A group of wire-compatible scalar types.
    Scalar(&'static str),
    Map(String, String),
    /// A message by its full name, if it is known.
    Message(Option<String>),
}

impl Pair<&str> {
    fn scopes(self, scope: &[String]) -> Pair<String> {
        let full = |package: &str| {
            let parts = Some(package)
                .filter(|p| !p.is_empty())
                .into_iter()
                .chain(scope.iter().map(|s| &**s));
            parts.collect::<Vec<_>>().join(".")
        };
        Pair { old: full(self.old), new: full(self.new) }
    }
}

fn shape(names: &SymbolTable<'_>, scope: &str, kind: &FieldType) -> Shape {
    let name = match kind {
        FieldType::Map(key, value) => return Shape::Map(key.clone(), value.clone()),
        FieldType::Of(name) => name,
    };
    let group = match &**name {
        "int32" | "int64" | "uint32" | "uint64" | "bool" => "number",
        "sint32" | "sint64" => "signed",
        "string" | "bytes" => "bytes",
        "fixed32" | "sfixed32" => "fixed32",
        "fixed64" | "sfixed64" => "fixed64",
        "float" => "float",
        "double" => "double",
        _ => {
            let full = names.resolve(scope, name);
            return match full.as_ref().and_then(|f| names.get(f)) {
                Some(Type::Enum | Type::WellKnown { number: true }) => Shape::Scalar("number"),
                Some(Type::Message(m)) if let Some((key, value)) = map_entry_types(m) => {
                    Shape::Map(key, value)
                }
                _ => Shape::Message(full),
            };
        }
    };
    Shape::Scalar(group)
}

/// A message's fields by their numbers, each with the oneof that it is in.
fn by_number(m: &Message) -> BTreeMap<i32, (&Field, Option<&str>)> {
    let plain = m.fields.iter().map(|f| (f.number, (f, None)));
    let within =
        m.oneofs.iter().flat_map(|o| o.fields.iter().map(|f| (f.number, (f, Some(&*o.name)))));
    plain.chain(within).collect::<BTreeMap<_, _>>()
}

impl<'a> Checker<'a> {
    fn report(&mut self, kind: &'static str) {
        if self.found.len() < INCOMPATIBILITIES_MAX
            && self.budget.allocate(4 * self.path.iter().map(String::len).sum::<usize>()).is_ok()
        {
            self.found.push((kind, format!("#/{}", self.path.join("/"))));
        }
    }
    fn within<T>(&mut self, segments: &[&str], f: impl FnOnce(&mut Self) -> T) -> T {
        self.path.extend(segments.iter().map(|p| (*p).to_owned()));
        let out = f(self);
        self.path.truncate(self.path.len() - segments.len());
        out
    }

    fn messages(&mut self, old: &'a [Message], new: &'a [Message]) {
        let by_name = new.iter().map(|m| (&*m.name, m)).collect::<BTreeMap<_, _>>();
        for message in old {
            self.scope.push(message.name.clone());
            self.within(&[&message.name], |c| match by_name.get(&*message.name) {
                Some(new) => c.message(message, new),
                None if map_entry_types(message).is_none() => c.report("MESSAGE_REMOVED"),
                None => {}
            });
            self.scope.pop();
        }
    }

    fn message(&mut self, old: &'a Message, new: &'a Message) {
        if !self.seen.insert((std::ptr::from_ref(old).addr(), std::ptr::from_ref(new).addr())) {
            return;
        }

        let (before, after) = (by_number(old), by_number(new));
        let members = before.len() + after.len() + old.messages.len() + new.messages.len();
        let names = self.scope.iter().chain(old.oneofs.iter().chain(&new.oneofs).map(|o| &o.name));
        let path_bytes = names.map(String::len).max().unwrap_or(0)
            + self.packages.old.len()
            + self.packages.new.len();
        let steps = members * (PAIR_STEPS + self.scope.len() * path_bytes / 64);
        if self.budget.descend(self.depth).and(self.budget.spend(steps)).is_err() {
            return;
        }

        self.depth += 1;
        self.oneofs(new, &before);

        // Removing a whole oneof is allowed.
        let left = before.iter().filter(|(n, _)| after.contains_key(n));
        let left = left.filter_map(|(_, (_, o))| *o).collect::<BTreeSet<_>>();
        let new_oneofs = new.oneofs.iter().map(|o| &*o.name).collect::<BTreeSet<_>>();
        let numbers = before.keys().chain(after.keys()).copied().collect::<BTreeSet<_>>();
        for number in numbers {
            let segment = number.to_string();
            match (before.get(&number), after.get(&number)) {
                (Some((_, Some(oneof))), None)
                    if (left.contains(oneof) || new_oneofs.contains(oneof)) =>
                {
                    self.within(&[oneof, &segment], |c| c.report("ONEOF_FIELD_REMOVED"));
                }
                (Some((field, None)), None) if field.label == Some(Label::Required) => {
                    self.within(&[&segment], |c| c.report("REQUIRED_FIELD_REMOVED"));
                }
                (None, Some((field, None))) if field.label == Some(Label::Required) => {
                    self.within(&[&segment], |c| c.report("REQUIRED_FIELD_ADDED"));
                }
                (Some((old, _)), Some((new, oneof))) => {
                    let segments: Vec<&str> = oneof.iter().copied().chain([&*segment]).collect();
                    let labels = Pair { old: old.label, new: new.label };
                    self.within(&segments, |c| c.kinds(&old.kind, &new.kind, labels));
                }
                _ => {}
            }
        }

        self.messages(&old.messages, &new.messages);
        self.depth -= 1;
    }

    /// Reports fields that could be set together before and now exclude each other.
    fn oneofs(&mut self, new: &Message, before: &BTreeMap<i32, (&Field, Option<&str>)>) {
        for oneof in &new.oneofs {
            let origins = oneof
                .fields
                .iter()
                .filter_map(|f| before.get(&f.number).map(|(_, o)| o.ok_or(f.number)));
            let groups = origins.into_iter().collect::<BTreeSet<_>>();
            if groups.len() > 1 {
                let single = groups.iter().filter(|g| g.is_err()).count();
                let kind = if single > 1 {
                    "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
                } else {
                    "FIELD_MOVED_TO_EXISTING_ONEOF"
                };
                self.within(&[&oneof.name], |c| c.report(kind));
            }
        }
    }

    fn kinds(&mut self, old: &FieldType, new: &FieldType, labels: Pair<Option<Label>>) {
        let scopes = self.packages.scopes(&self.scope);
        let shapes = |old, new| Pair {
            old: shape(&self.names.old, &scopes.old, old),
            new: shape(&self.names.new, &scopes.new, new),
        };
        let pairs = match shapes(old, new) {
            Pair { old: Shape::Map(key, value), new: Shape::Map(new_key, new_value) } => {
                vec![
                    (FieldType::Of(key), FieldType::Of(new_key)),
                    (FieldType::Of(value), FieldType::Of(new_value)),
                ]
            }
            pair => return self.shapes(pair, old == new, labels),
        };
        let pairs: Vec<_> = pairs.iter().map(|(old, new)| (shapes(old, new), old == new)).collect();
        for (pair, same) in pairs {
            self.shapes(pair, same, Pair { old: None, new: None });
        }
    }

    /// Maps cannot be nested, so two maps never reach this function.
    fn shapes(&mut self, pair: Pair<Shape>, same: bool, labels: Pair<Option<Label>>) {
        match (pair.old, pair.new) {
            (Shape::Scalar(was), Shape::Scalar(is)) if was != is => {
                self.report("FIELD_SCALAR_KIND_CHANGED");
            }
            (Shape::Scalar(group), Shape::Scalar(_)) => {
                let changed =
                    labels.old.is_some() && labels.new.is_some() && labels.old != labels.new;
                if changed && group != "bytes" {
                    self.report("FIELD_NUMERIC_LABEL_CHANGED");
                }
            }
            (Shape::Message(Some(was)), Shape::Message(Some(is))) => self.named(&was, &is),
            (Shape::Message(_), Shape::Message(_)) => {
                if !same {
                    self.report("FIELD_NAMED_TYPE_CHANGED");
                }
            }
            _ => self.report("FIELD_KIND_CHANGED"),
        }
    }

    /// Compares imported messages. Local messages are compared at their declarations.
    fn named(&mut self, was: &str, is: &str) {
        let (old, new) = (self.names.old.declaration(was), self.names.new.declaration(is));
        let local = |full: &str, package: &str| {
            full.strip_prefix(&format!("{package}.")).unwrap_or(full).to_owned()
        };
        let (Some(old), Some(new)) = (old, new) else {
            if was != is {
                self.report("FIELD_NAMED_TYPE_CHANGED");
            }
            return;
        };
        let name = local(was, old.package);
        if name != local(is, new.package) {
            return self.report("FIELD_NAMED_TYPE_CHANGED");
        }
        let (Type::Message(before), Type::Message(after)) = (old.kind, new.kind) else { return };
        if !old.imported && !new.imported {
            return;
        }
        let count = self.found.len();
        let parts: Vec<String> = name.split('.').map(str::to_owned).collect();
        let path = std::mem::replace(&mut self.path, parts.clone());
        let scope = std::mem::replace(&mut self.scope, parts);
        let packages =
            std::mem::replace(&mut self.packages, Pair { old: old.package, new: new.package });
        self.message(before, after);
        (self.path, self.scope, self.packages) = (path, scope, packages);
        if self.found.len() > count {
            self.report("FIELD_NAMED_TYPE_CHANGED");
        }
    }
}
