//! Selects and merges the message types of registry schemas.
//!
//! Protobuf identifies fields by number, so one table with the fields of all versions decodes every
//! version.

use super::descriptor::{DescriptorSet, FieldDef, Kind, Message};
use super::wire::put_varint;
use wellhead_base::{Error, Result};

impl DescriptorSet {
    /// The full name of the message that is read.
    pub fn name(&self) -> &str {
        &self.messages[self.root].name
    }
    /// Selects `message`, or else the last file's only message that no other contains, or else its
    /// first message.
    pub fn from_file(descriptors: &[u8], message: Option<&str>) -> Result<DescriptorSet> {
        if let Some(message) = message {
            return DescriptorSet::parse(descriptors, message);
        }
        let (mut set, last) = DescriptorSet::tables(descriptors)?;
        let own = || (last..set.messages.len()).filter(|i| set.messages[*i].indexes.len() == 1);
        let within = |i: usize| {
            let others = set.messages.iter().enumerate().filter(|(at, _)| *at != i);
            others.flat_map(|(_, m)| &m.fields).any(|f| f.kind.message() == Some(i))
        };
        let mut outer = own().filter(|i| !within(*i));
        let only = outer.next().filter(|_| outer.next().is_none());
        let first = own().min_by_key(|i| set.messages[*i].indexes.clone());
        let root = only
            .or(first)
            .ok_or_else(|| Error::invalid_arg("the Protobuf schema has no message"))?;
        set.root = root;
        Ok(set)
    }
    /// Every message of the last file.
    pub fn all_messages(descriptors: &[u8]) -> Result<Vec<DescriptorSet>> {
        let (set, last) = DescriptorSet::tables(descriptors)?;
        let is = |i: &usize| !set.messages[*i].map_entry;
        Ok((last..set.messages.len())
            .filter(is)
            .map(|root| DescriptorSet { root, ..set.clone() })
            .collect())
    }
    /// Adds the fields that only an older version has.
    pub fn merge_older(mut self, older: DescriptorSet) -> DescriptorSet {
        let mut at = Vec::with_capacity(older.messages.len());
        for m in &older.messages {
            let here = self.messages.iter().position(|n| n.name == m.name);
            at.push(here.unwrap_or_else(|| {
                self.messages.push(Message { fields: Vec::new(), ..m.clone() });
                self.messages.len() - 1
            }));
        }
        let enums = self.enums.len();
        self.enums.extend(older.enums);
        for (m, to) in older.messages.into_iter().zip(&at) {
            let fields = &mut self.messages[*to].fields;
            for f in m.fields {
                if fields.iter().any(|here| here.number == f.number || here.name == f.name) {
                    continue;
                }
                let kind = match f.kind {
                    Kind::Enum(e) => Kind::Enum(e + enums),
                    Kind::Message(m) => Kind::Message(at[m]),
                    Kind::Group(m) => Kind::Group(at[m]),
                    plain => plain,
                };
                // The old oneof index may refer to another oneof in this version.
                fields.push(FieldDef { kind, oneof: None, ..f });
            }
            fields.sort_by_key(|f| f.number);
        }
        self
    }
    /// Wraps the root in a message with the single field `value`.
    pub fn into_wrapper(mut self) -> DescriptorSet {
        let field = FieldDef {
            name: "value".to_owned(),
            number: 1,
            kind: Kind::Message(self.root),
            repeated: false,
            required: false,
            presence: true,
            packed: false,
            oneof: None,
        };
        self.messages.push(Message { fields: vec![field], ..Message::default() });
        self.root = self.messages.len() - 1;
        self
    }
}

/// Wraps a payload to match `DescriptorSet::into_wrapper`.
pub fn wrapped(message: &[u8]) -> Vec<u8> {
    let mut out = vec![1 << 3 | 2];
    put_varint(message.len() as u64, &mut out);
    out.extend_from_slice(message);
    out
}
