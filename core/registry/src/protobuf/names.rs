//! The symbol table of a Protobuf schema, and scoped name resolution.

use super::{
    Enum, Extend, FieldType, File, Label, Message, Proto, ProtoOption, SCALAR_TYPES, Value,
};
use crate::budget::{Budget, NODE_BYTES};
use std::collections::HashMap;

/// The kind of a named type.
#[derive(Debug, Clone, Copy)]
pub enum Type<'a> {
    Message(&'a Message),
    Enum,
    /// A well-known type of Google or Confluent. `number` is true for an enum.
    WellKnown {
        number: bool,
    },
}

/// The types of a file and its imports, by full name without the leading dot.
pub struct SymbolTable<'a> {
    types: HashMap<String, Declaration<'a>>,
    /// The label of each extension field, by its full name.
    extensions: HashMap<String, Option<Label>>,
    pub budget: &'a Budget,
}

/// A type and where it is declared.
#[derive(Debug, Clone, Copy)]
pub struct Declaration<'a> {
    pub kind: Type<'a>,
    pub package: &'a str,
    pub imported: bool,
}

/// All other well-known types are messages.
const WELL_KNOWN_ENUMS: [&str; 8] = [
    "google.protobuf.NullValue",
    "google.protobuf.Syntax",
    "google.protobuf.Field.Kind",
    "google.protobuf.Field.Cardinality",
    "google.type.CalendarPeriod",
    "google.type.DayOfWeek",
    "google.type.Month",
    "google.protobuf.Edition",
];
const WELL_KNOWN_PACKAGES: [&str; 3] = ["google.protobuf.", "google.type.", "confluent."];

/// Prefixes a name with its scope, which may be empty.
fn qualify(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

impl<'a> SymbolTable<'a> {
    pub fn of(schema: &'a Proto, budget: &'a Budget) -> SymbolTable<'a> {
        let mut names = SymbolTable { types: HashMap::new(), extensions: HashMap::new(), budget };
        for (_, file) in &schema.imported {
            names.add(file, true);
        }
        names.add(&schema.file, false);
        names
    }

    fn add(&mut self, file: &'a File, imported: bool) {
        let package = file.package.as_deref().unwrap_or("");
        self.add_all((package, imported), package, &file.messages, &file.enums, &file.extends);
    }
    fn add_all(
        &mut self,
        from: (&'a str, bool),
        scope: &str,
        messages: &'a [Message],
        enums: &'a [Enum],
        extends: &[Extend],
    ) {
        let extensions = extends.iter().flat_map(|e| &e.fields);
        let count = messages.len() + enums.len() + extensions.clone().count();
        if self.budget.allocate(count * (NODE_BYTES + scope.len())).is_err() {
            return;
        }
        self.extensions.extend(extensions.map(|f| (qualify(scope, &f.name), f.label)));
        let declare = |kind| Declaration { kind, package: from.0, imported: from.1 };
        for m in messages {
            let name = qualify(scope, &m.name);
            self.add_all(from, &name, &m.messages, &m.enums, &m.extends);
            self.types.insert(name, declare(Type::Message(m)));
        }
        for e in enums {
            self.types.insert(qualify(scope, &e.name), declare(Type::Enum));
        }
    }

    pub fn get(&self, full: &str) -> Option<Type<'a>> {
        if let Some(Declaration { kind: Type::Message(m), .. }) = self.types.get(full) {
            // Callers scan the message to see whether it is a map entry.
            self.budget.spend((m.options.len() + m.fields.len()) / 16).ok()?;
        }
        let known = || {
            WELL_KNOWN_PACKAGES
                .iter()
                .any(|k| full.starts_with(k))
                .then(|| Type::WellKnown { number: WELL_KNOWN_ENUMS.contains(&full) })
        };
        self.types.get(full).map(|p| p.kind).or_else(known)
    }
    pub fn declaration(&self, full: &str) -> Option<Declaration<'a>> {
        self.types.get(full).copied()
    }

    /// Resolves a name to the innermost declared type. Well-known types are recognized only by
    /// prefix, so inside their packages any name would match. They therefore come last, outermost
    /// first.
    pub fn resolve(&self, scope: &str, name: &str) -> Option<String> {
        let mut known = None;
        for full in self.candidates(scope, name) {
            match self.get(&full) {
                Some(Type::WellKnown { .. }) => known = Some(full),
                Some(_) => return Some(full),
                None => {}
            }
        }
        known
    }

    /// The full name of an extension. As in Confluent's normal form it has no leading dot, unless
    /// it would then mean another extension. An undeclared name is taken to be fully qualified.
    pub fn extension_name(&self, scope: &str, name: &str) -> String {
        let resolve =
            |name: &str| self.candidates(scope, name).find(|n| self.extensions.contains_key(n));
        let full = resolve(name).unwrap_or_else(|| name.trim_prefix('.').into());
        let is_shadowed = resolve(&full).is_some_and(|other| other != full);
        if is_shadowed || full.is_empty() { format!(".{full}") } else { full }
    }

    /// Whether a custom option is declared to have a single value.
    pub fn is_singular_option(&self, scope: &str, name: &str) -> bool {
        let label = self.candidates(scope, name).find_map(|full| self.extensions.get(&full));
        label.map_or(name.trim_start_matches('.').starts_with("confluent."), |l| {
            *l != Some(Label::Repeated)
        })
    }

    /// The full names that `name` can mean, from the innermost scope outwards.
    fn candidates(&self, scope: &str, name: &str) -> impl Iterator<Item = String> {
        let (scope, name) = name.strip_prefix('.').map_or((scope, name), |full| ("", full));
        let outer = scope.rmatch_indices('.').map(|(dot, _)| &scope[..dot]);
        std::iter::once(scope)
            .chain(outer)
            .chain([""])
            .map(move |scope| qualify(scope, name))
            .take_while(|full| self.budget.allocate(2 * full.len()).is_ok())
    }

    /// Fully qualifies a type, with a leading dot. A map entry message becomes a map.
    pub fn full(&self, scope: &str, kind: &FieldType) -> Result<FieldType, String> {
        self.budget.allocate(kind.text().len())?;
        let named = |name: &String| match name {
            plain if SCALAR_TYPES.contains(&&**plain) => Ok(plain.clone()),
            name => self
                .resolve(scope, name)
                .map(|f| format!(".{f}"))
                .ok_or_else(|| format!("Could not resolve type: {name}")),
        };
        match kind {
            FieldType::Map(key, value) => Ok(FieldType::Map(key.clone(), named(value)?)),
            FieldType::Of(name) => {
                let name = named(name)?;
                match self.get(name.trim_start_matches('.')) {
                    Some(Type::Message(m)) if !SCALAR_TYPES.contains(&&*name) => {
                        match map_entry_types(m) {
                            Some((key, value)) => {
                                self.full(&name[1..], &FieldType::Map(key, value))
                            }
                            None => Ok(FieldType::Of(name)),
                        }
                    }
                    _ => Ok(FieldType::Of(name)),
                }
            }
        }
    }
}

/// The key and value types, if the message is a map entry.
pub fn map_entry_types(message: &Message) -> Option<(String, String)> {
    let marked = |o: &ProtoOption| o.name == "map_entry" && o.value == Value::Word("true".into());
    if !message.options.iter().any(marked) {
        return None;
    }
    let of = |number| match &message.fields.iter().find(|f| f.number == number)?.kind {
        FieldType::Of(name) => Some(name.clone()),
        FieldType::Map(..) => None,
    };
    Some((of(1)?, of(2)?))
}
