//! Parses a `FileDescriptorSet` into message and enum tables, and maps a message to columns.

use super::wire::RawMessage;
use std::collections::HashMap;
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type, nearest};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Double,
    Float,
    /// int32, int64, uint32 and uint64, whose varint is the value.
    Int {
        signed: bool,
        wide: bool,
    },
    /// sint32 and sint64.
    Zigzag {
        wide: bool,
    },
    /// fixed32, fixed64, sfixed32 and sfixed64.
    Fixed {
        signed: bool,
        wide: bool,
    },
    Bool,
    String,
    Bytes,
    Enum(usize),
    Message(usize),
    Group(usize),
}
impl Kind {
    pub fn wire_type(self) -> u8 {
        match self {
            Kind::Int { .. } | Kind::Zigzag { .. } | Kind::Bool | Kind::Enum(_) => 0,
            Kind::Double | Kind::Fixed { wide: true, .. } => 1,
            Kind::String | Kind::Bytes | Kind::Message(_) => 2,
            Kind::Group(_) => 3,
            Kind::Float | Kind::Fixed { wide: false, .. } => 5,
        }
    }
    pub fn message(self) -> Option<usize> {
        match self {
            Kind::Message(m) | Kind::Group(m) => Some(m),
            _ => None,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct FieldDef {
    pub name: String,
    pub number: u32,
    pub kind: Kind,
    pub repeated: bool,
    pub required: bool,
    /// Explicit presence: an absent field differs from zero.
    pub presence: bool,
    /// The repeated field uses packed encoding.
    pub packed: bool,
    pub oneof: Option<u32>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Message {
    pub name: String,
    /// Sorted by field number.
    pub fields: Vec<FieldDef>,
    pub map_entry: bool,
    /// Confluent's message indexes: the path from the file to this message's declaration.
    pub indexes: Vec<u32>,
}
impl Message {
    pub fn field(&self, number: u32) -> Option<&FieldDef> {
        self.fields.binary_search_by_key(&number, |f| f.number).ok().map(|i| &self.fields[i])
    }
}

/// The messages and enums of a schema. The indices in `Kind` refer to these tables.
#[derive(Clone)]
pub(crate) struct DescriptorSet {
    pub(super) messages: Vec<Message>,
    pub(super) enums: Vec<Vec<(i32, String)>>,
    /// The message that is read and written.
    pub(super) root: usize,
}

const COLUMNS_MAX: usize = 4096;
const NESTED_MAX: usize = 64;

/// Fails with the reason why the descriptors are invalid.
type Read<T> = std::result::Result<T, String>;

struct Builder<'a> {
    messages: Vec<(Message, RawMessage<'a>, Features)>,
    enums: Vec<Vec<(i32, String)>>,
    names: HashMap<String, (bool, usize)>,
}
/// The encoding features of a file, message or field. Unset features are inherited.
#[derive(Clone, Copy)]
struct Features {
    /// Implicit presence: an absent field reads as zero.
    implicit: bool,
    required: bool,
    packed: bool,
    /// Messages are written as groups.
    delimited: bool,
}
impl Features {
    /// A file's defaults. Editions are like proto3, but with explicit presence.
    fn of_file(file: &RawMessage) -> Read<Features> {
        let proto3 = file.text(12)? == "proto3";
        let packed = proto3 || file.text(12)? == "editions";
        Features { implicit: proto3, required: false, packed, delimited: false }.with(file, 8, 50)
    }
    /// Applies a declaration's overrides. `options` and `features` are the field numbers that lead
    /// to them.
    fn with(mut self, declared: &RawMessage, options: u32, features: u32) -> Read<Features> {
        // Options may occur several times, and the last value wins.
        for o in declared.all(options) {
            for f in RawMessage::of(o)?.all(features) {
                let f = RawMessage::of(f)?;
                if let Some(presence @ 1..=3) = f.number(1) {
                    (self.implicit, self.required) = (presence == 2, presence == 3);
                }
                if let Some(encoding @ 1..=2) = f.number(3) {
                    self.packed = encoding == 1;
                }
                if let Some(encoding @ 1..=2) = f.number(5) {
                    self.delimited = encoding == 2;
                }
            }
        }
        Ok(self)
    }
}

impl DescriptorSet {
    /// Parses all messages. Also returns the index of the last file's first message.
    pub(super) fn tables(descriptors: &[u8]) -> Result<(DescriptorSet, usize)> {
        Builder::read(descriptors)
            .map_err(|why| Error::invalid_arg(format!("invalid Protobuf descriptors: {why}")))
    }
    /// `message` is a full name (`shop.v1.Order`) or an unambiguous simple name.
    pub fn parse(descriptors: &[u8], message: &str) -> Result<DescriptorSet> {
        let DescriptorSet { messages, enums, .. } = DescriptorSet::tables(descriptors)?.0;
        let wanted = message.trim_start_matches('.');
        let short: Vec<usize> = (0..messages.len())
            .filter(|i| messages[*i].name.rsplit('.').next() == Some(wanted))
            .collect();
        let root = match (messages.iter().position(|m| m.name == wanted), &short[..]) {
            (Some(i), _) => i,
            (None, [one]) => *one,
            _ => {
                let names: Vec<&str> =
                    messages.iter().filter(|m| !m.map_entry).map(|m| m.name.as_str()).collect();
                let near =
                    nearest(wanted, &names).map_or_default(|n| format!("; did you mean \"{n}\"?"));
                return Err(Error::invalid_arg(format!(
                    "the descriptors have no message \"{wanted}\" among {}{near}",
                    names.join(", ")
                )));
            }
        };
        Ok(DescriptorSet { messages, enums, root })
    }
    pub(super) fn is_timestamp(&self, kind: Kind) -> bool {
        kind.message().is_some_and(|m| self.messages[m].name == "google.protobuf.Timestamp")
    }
    /// The value field of a wrapper type such as `google.protobuf.StringValue`, or of
    /// `google.type.Decimal`.
    pub(super) fn wrapped(&self, kind: Kind) -> Option<&FieldDef> {
        let m = &self.messages[kind.message()?];
        if m.name == "google.type.Decimal" {
            return m.field(1).filter(|f| !f.repeated && f.kind == Kind::String);
        }
        let of = m.name.strip_prefix("google.protobuf.")?.strip_suffix("Value")?;
        let known =
            ["Double", "Float", "Int64", "UInt64", "Int32", "UInt32", "Bool", "String", "Bytes"]
                .contains(&of);
        m.field(1).filter(|f| known && !f.repeated && f.kind.message().is_none())
    }
    pub(super) fn is_map(&self, f: &FieldDef) -> bool {
        f.repeated && f.kind.message().is_some_and(|m| self.messages[m].map_entry)
    }
    /// The singular message that dotted names can refer into.
    pub(super) fn nested_message(&self, f: &FieldDef) -> Option<usize> {
        f.kind.message().filter(|_| !f.repeated && !self.is_timestamp(f.kind))
    }
    pub(super) fn column(&self, f: &FieldDef) -> Type {
        let one = match f.kind {
            Kind::Double | Kind::Float => Type::Float,
            Kind::Int { .. } | Kind::Zigzag { .. } | Kind::Fixed { .. } => Type::Int,
            Kind::Bool => Type::Bool,
            Kind::String | Kind::Enum(_) => Type::String,
            Kind::Bytes => Type::Bytes,
            Kind::Message(_) | Kind::Group(_) if self.is_timestamp(f.kind) => Type::Timestamp,
            Kind::Message(_) | Kind::Group(_) => Type::Json,
        };
        if f.repeated && !self.is_map(f) { Type::List(Box::new(one)) } else { one }
    }
    /// The key and value fields of a map.
    pub(super) fn entry(&self, f: &FieldDef) -> Option<(&FieldDef, &FieldDef)> {
        let entry = &self.messages[f.kind.message().filter(|_| self.is_map(f))?];
        entry.field(1).zip(entry.field(2)).filter(|(k, v)| k.name == "key" && v.name == "value")
    }
    /// A field's type for an error about `declared`, with messages spelled out as deep as that is.
    pub(super) fn describe(&self, f: &FieldDef, declared: &Type) -> Type {
        let declared = match declared {
            Type::List(of) => of,
            other => other,
        };
        if let (Type::Map(_, of), Some((key, value))) = (declared, self.entry(f)) {
            return Type::Map(Box::new(self.column(key)), Box::new(self.describe(value, of)));
        }
        let (Type::Struct(members), Some(message)) = (declared, f.kind.message()) else {
            return self.column(f);
        };
        let member = |f: &FieldDef| {
            let declared = members.iter().find(|m| m.name == f.name);
            Field::new(
                &f.name,
                declared.map_or_else(|| self.column(f), |m| self.describe(f, &m.ty)),
            )
        };
        let one = Type::Struct(self.messages[message].fields.iter().map(member).collect());
        if f.repeated { Type::List(Box::new(one)) } else { one }
    }
    pub(super) fn fits(&self, f: &FieldDef, ty: &Type) -> bool {
        if self.column(f) == *ty {
            return true;
        }
        let of = match ty {
            Type::List(of) if f.repeated && !self.is_map(f) => of,
            Type::Map(key, value) => {
                return self
                    .entry(f)
                    .is_some_and(|(k, v)| self.fits(k, key) && self.fits(v, value));
            }
            _ if f.repeated => return false,
            ty => ty,
        };
        if let (Type::Struct(members), Some(message)) = (of, f.kind.message()) {
            let fields = &self.messages[message].fields;
            return members
                .iter()
                .all(|m| fields.iter().any(|f| f.name == m.name && self.fits(f, &m.ty)));
        }
        match f.kind {
            Kind::Int { .. } | Kind::Zigzag { .. } | Kind::Fixed { .. } => {
                matches!(of, Type::Int | Type::Float | Type::Timestamp | Type::Micros { .. })
            }
            _ if matches!(of, Type::Micros { .. })
                && (f.kind == Kind::String || self.is_timestamp(f.kind)) =>
            {
                true
            }
            Kind::String => {
                matches!(of, Type::String | Type::Bytes | Type::Json | Type::Decimal { .. })
            }
            Kind::Enum(_) => matches!(of, Type::String | Type::Int),
            Kind::Message(_) => self.wrapped(f.kind).is_some_and(|inner| self.fits(inner, of)),
            _ => false,
        }
    }
    /// Infers the columns. Nested messages get dotted names, and a recursive message is json.
    pub fn fields(&self) -> Result<Vec<Field>> {
        let mut out = Vec::new();
        self.flatten(self.root, "", &mut vec![self.root], &mut out)?;
        Ok(out)
    }
    fn flatten(
        &self,
        message: usize,
        prefix: &str,
        around: &mut Vec<usize>,
        out: &mut Vec<Field>,
    ) -> Result<()> {
        for f in &self.messages[message].fields {
            let name = format!("{prefix}{}", f.name);
            match self.nested_message(f) {
                Some(m) if !around.contains(&m) && !self.messages[m].fields.is_empty() => {
                    around.push(m);
                    self.flatten(m, &format!("{name}."), around, out)?;
                    around.pop();
                }
                _ => out.push(Field::new(name, self.column(f))),
            }
            if out.len() > COLUMNS_MAX {
                return Err(Error::invalid_arg(format!(
                    "the Protobuf message has more than {COLUMNS_MAX} columns; declare the \
                     ones you need"
                )));
            }
        }
        Ok(())
    }
    pub(super) fn unknown_field(&self, name: &str) -> Result<Error> {
        let known = self.fields()?;
        let names: Vec<&str> = known.iter().map(|f| f.name.as_str()).collect();
        let near = nearest(name, &names).map_or_default(|n| format!("; did you mean \"{n}\"?"));
        let message = &self.messages[self.root].name;
        Ok(Error::invalid_arg(format!(
            "{message} has no field \"{name}\" among {}{near}",
            names.join(", ")
        )))
    }
}

impl<'a> Builder<'a> {
    fn read(descriptors: &'a [u8]) -> Read<(DescriptorSet, usize)> {
        let mut b = Builder { messages: Vec::new(), enums: Vec::new(), names: HashMap::new() };
        let mut last = 0;
        for file in RawMessage::of(descriptors)?.messages(1) {
            let file = file?;
            last = b.messages.len();
            b.scope(&file, &file.text(2)?, (4, 5), Features::of_file(&file)?, &[])?;
        }
        let messages = (0..b.messages.len()).map(|i| b.message(i)).collect::<Read<_>>()?;
        Ok((DescriptorSet { messages, enums: b.enums, root: 0 }, last))
    }
    /// Collects the declarations of a file or message. `messages` and `enums` are their field
    /// numbers.
    fn scope(
        &mut self,
        parts: &RawMessage<'a>,
        within: &str,
        (messages, enums): (u32, u32),
        features: Features,
        indexes: &[u32],
    ) -> Read<()> {
        if indexes.len() > NESTED_MAX {
            return Err("message declarations are nested too deep".into());
        }

        let full = |name: String| if within.is_empty() { name } else { format!("{within}.{name}") };
        for e in parts.all(enums) {
            let e = RawMessage::of(e)?;
            let mut values = Vec::new();
            for v in e.all(2) {
                let v = RawMessage::of(v)?;
                values.push((v.number(2).unwrap_or(0) as i32, v.text(1)?));
            }
            self.names.insert(full(e.text(1)?), (false, self.enums.len()));
            self.enums.push(values);
        }

        for (i, m) in parts.all(messages).enumerate() {
            let m = RawMessage::of(m)?;
            let indexes = [indexes, &[i as u32]].concat();
            let name = full(m.text(1)?);
            let options = m.message(7)?;
            let features = features.with(&m, 7, 12)?;
            self.scope(&m, &name, (3, 4), features, &indexes)?;
            if self.names.insert(name.clone(), (true, self.messages.len())).is_some() {
                return Err(format!("\"{name}\" is defined twice"));
            }
            let map_entry = options.number(7) == Some(1);
            self.messages.push((
                Message { name, fields: Vec::new(), map_entry, indexes },
                m,
                features,
            ));
        }
        Ok(())
    }
    /// Resolves a message's fields, after all type names have been collected.
    fn message(&self, i: usize) -> Read<Message> {
        let (m, parts, features) = &self.messages[i];
        let mut fields = Vec::new();
        for f in parts.all(2) {
            let f = self
                .field(&RawMessage::of(f)?, *features, m.map_entry)
                .map_err(|e| format!("\"{}\": {e}", m.name))?;
            fields.push(f);
        }
        fields.sort_by_key(|f| f.number);
        if fields.windows(2).any(|w| w[0].number == w[1].number) {
            return Err(format!("\"{}\" has two fields with the same number", m.name));
        }
        let names: std::collections::HashSet<&str> =
            fields.iter().map(|f| f.name.as_str()).collect();
        if names.len() < fields.len() {
            return Err(format!("\"{}\" has two fields with the same name", m.name));
        }
        Ok(Message {
            name: m.name.clone(),
            fields,
            map_entry: m.map_entry,
            indexes: m.indexes.clone(),
        })
    }
    fn field(&self, f: &RawMessage, features: Features, of_map: bool) -> Read<FieldDef> {
        let features = features.with(f, 8, 21)?;
        let name = f.text(1)?;
        let of = |message: bool| {
            let ty = f.text(6)?;
            let found = self
                .names
                .get(ty.trim_start_matches('.'))
                .filter(|(m, _)| *m == message)
                .map(|(_, i)| *i);
            found.ok_or_else(|| {
                format!(
                    "field \"{name}\": there is no \"{ty}\" (run protoc with --include_imports)"
                )
            })
        };

        let number =
            f.number(3).and_then(|n| u32::try_from(n).ok()).filter(|n| (1..1 << 29).contains(n));
        let kind = match f.number(5) {
            Some(1) => Kind::Double,
            Some(2) => Kind::Float,
            Some(3) => Kind::Int { signed: true, wide: true },
            Some(4) => Kind::Int { signed: false, wide: true },
            Some(5) => Kind::Int { signed: true, wide: false },
            Some(6) => Kind::Fixed { signed: false, wide: true },
            Some(7) => Kind::Fixed { signed: false, wide: false },
            Some(8) => Kind::Bool,
            Some(9) => Kind::String,
            Some(10) => Kind::Group(of(true)?),
            Some(11) => {
                let m = of(true)?;
                // Map entries and their values are always length-prefixed.
                if features.delimited && !of_map && !self.messages[m].0.map_entry {
                    Kind::Group(m)
                } else {
                    Kind::Message(m)
                }
            }
            Some(12) => Kind::Bytes,
            Some(13) => Kind::Int { signed: false, wide: false },
            Some(14) => Kind::Enum(of(false)?),
            Some(15) => Kind::Fixed { signed: true, wide: false },
            Some(16) => Kind::Fixed { signed: true, wide: true },
            Some(17) => Kind::Zigzag { wide: false },
            Some(18) => Kind::Zigzag { wide: true },
            other => {
                return Err(format!("field \"{name}\" has the unknown type {other:?}"));
            }
        };

        let repeated = f.number(4) == Some(3);
        let number = number.ok_or_else(|| format!("field \"{name}\" has no valid number"))?;
        let packed = f.message(8)?.number(2);
        // proto3's `optional` is a synthetic oneof.
        let oneof = f.number(9).and_then(|n| u32::try_from(n).ok());
        let presence =
            !repeated && (!features.implicit || oneof.is_some() || kind.message().is_some());
        let packable = kind.wire_type() != 2 && kind.message().is_none();
        Ok(FieldDef {
            name,
            number,
            kind,
            repeated,
            required: !repeated && (f.number(4) == Some(2) || features.required && oneof.is_none()),
            presence,
            packed: repeated && packable && packed.map_or(features.packed, |p| p == 1),
            oneof,
        })
    }
}
