//! The rules on names and numbers that `validateFields=true` enforces, as `protoc` does.

use super::{Enum, FieldType, Message, NUMBER_MAX, Proto, ProtoOption, SCALAR_TYPES, Span, Value};
use crate::budget::Budget;
use std::collections::HashSet;
use std::fmt::Display;
use std::hash::Hash;

type Valid = Result<(), String>;

impl Proto {
    pub fn validate(&self, budget: &Budget) -> Valid {
        let validator = Validator { proto3: self.file.syntax.as_deref() == Some("proto3"), budget };
        validator.scope(
            &self.file.messages,
            &self.file.enums,
            self.file.services.iter().map(|s| &s.name).collect(),
        )
    }
}

struct Validator<'a> {
    proto3: bool,
    budget: &'a Budget,
}

impl Validator<'_> {
    fn scope(&self, messages: &[Message], enums: &[Enum], others: Vec<&String>) -> Valid {
        let types = messages.iter().map(|m| &m.name).chain(enums.iter().map(|e| &e.name));
        unique("name", types.chain(others))?;
        for e in enums {
            self.enumeration(e).map_err(|why| format!("enum {}: {why}", e.name))?;
        }
        messages
            .iter()
            .try_for_each(|m| self.message(m).map_err(|why| format!("message {}: {why}", m.name)))
    }

    fn message(&self, m: &Message) -> Valid {
        let fields = m.fields.iter().chain(m.oneofs.iter().flat_map(|o| &o.fields));
        for field in fields.clone() {
            if let FieldType::Map(key, _) = &field.kind
                && (!SCALAR_TYPES.contains(&&**key)
                    || ["float", "double", "bytes"].contains(&&**key))
            {
                return Err(format!("the map {} cannot have keys of type {key}", field.name));
            }
        }
        let groups = m.groups.iter().chain(m.oneofs.iter().flat_map(|o| &o.groups));
        for g in groups.clone() {
            self.message(&Message { fields: g.fields.clone(), ..Message::default() })?;
        }
        let members =
            fields.map(|f| (&f.name, f.number)).chain(groups.map(|g| (&g.name, g.number)));
        unique("field number", members.clone().map(|(_, number)| number))?;
        for (name, number) in members.clone() {
            if !(1..=NUMBER_MAX).contains(&number) || (19_000..20_000).contains(&number) {
                return Err(format!("the field {name} cannot have the number {number}"));
            }
            self.unreserved(name, number, &m.reserved)?;
        }
        self.scope(&m.messages, &m.enums, members.map(|(name, _)| name).collect())
    }

    fn enumeration(&self, e: &Enum) -> Valid {
        let first = e.constants.first().ok_or("it has no values")?;
        if self.proto3 && first.number != 0 {
            return Err("the first value must be zero in proto3".into());
        }
        unique("name", e.constants.iter().map(|c| &c.name))?;
        if !e.options.contains(&ProtoOption::builtin("allow_alias", Value::Word("true".into()))) {
            unique("number", e.constants.iter().map(|c| c.number))?;
        }
        e.constants.iter().try_for_each(|c| self.unreserved(&c.name, c.number, &e.reserved))
    }

    fn unreserved(&self, name: &str, number: i32, reserved: &[Vec<Span>]) -> Valid {
        for span in reserved.iter().flatten() {
            self.budget.spend(1)?;
            let taken = match span {
                Span::Name(other) => other == name,
                Span::One(other) => *other == number,
                Span::Range(first, last) => (*first..=*last).contains(&number),
            };
            if taken {
                return Err(format!("{name} = {number} uses a reserved name or number"));
            }
        }
        Ok(())
    }
}

fn unique<T: Copy + Display + Eq + Hash>(what: &str, mut items: impl Iterator<Item = T>) -> Valid {
    let mut seen = HashSet::new();
    items
        .find(|item| !seen.insert(*item))
        .map_or(Ok(()), |item| Err(format!("the {what} {item} is used twice")))
}
