//! Protobuf schemas: parsing from `.proto` text or a descriptor, Confluent's canonical text, and
//! compatibility.
//!
//! The parser is our own, because these libraries cannot read all that a registry may hold. Only
//! the first was run on Confluent's texts in `vectors/`.
//!
//! - `protox-parse` 0.10 rejects a `bytes` default without quotes, list-valued options, an empty
//!   `oneof`, defaults in proto3 and field number 0. It returns `{...}` option values unparsed,
//!   with their numbers respelled.
//! - `proto-parser` 1.14 recurses without a limit, and drops the brackets of extension names.
//! - `tree-sitter-proto` 0.6 rejects list-valued options.

mod check;
mod descriptor;
mod descriptor_set;
mod encode;
mod names;
mod normalize;
mod options;
mod read;
mod token;
mod validate;
mod write;

use crate::budget::{Budget, NODE_BYTES};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use names::SymbolTable;

/// Limits message nesting, because this module recurses over untrusted input.
const NESTED_MAX: usize = 50;
/// `max` in ranges of numbers.
const NUMBER_MAX: i32 = 536_870_911;

/// A Protobuf file with its imports.
#[derive(Debug)]
pub struct Proto {
    file: File,
    /// By import name.
    imported: Vec<(String, File)>,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct File {
    syntax: Option<String>,
    package: Option<String>,
    imports: Vec<String>,
    public_imports: Vec<String>,
    options: Vec<ProtoOption>,
    messages: Vec<Message>,
    enums: Vec<Enum>,
    extends: Vec<Extend>,
    services: Vec<Service>,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Message {
    name: String,
    reserved: Vec<Vec<Span>>,
    options: Vec<ProtoOption>,
    fields: Vec<Field>,
    oneofs: Vec<Oneof>,
    groups: Vec<Group>,
    extensions: Vec<(Vec<Span>, Vec<ProtoOption>)>,
    extends: Vec<Extend>,
    messages: Vec<Message>,
    enums: Vec<Enum>,
}

#[derive(Debug, Clone, PartialEq)]
enum Span {
    Name(String),
    One(i32),
    /// Inclusive at both ends.
    Range(i32, i32),
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Field {
    label: Option<Label>,
    kind: FieldType,
    name: String,
    number: i32,
    options: Vec<ProtoOption>,
    default: Option<String>,
    json_name: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Label {
    Required,
    Optional,
    Repeated,
}
impl Label {
    fn name(self) -> &'static str {
        match self {
            Label::Required => "required",
            Label::Optional => "optional",
            Label::Repeated => "repeated",
        }
    }
}

/// A field's type as written: a scalar, an unresolved name, or a map.
#[derive(Debug, Clone, PartialEq)]
enum FieldType {
    Of(String),
    Map(String, String),
}
impl Default for FieldType {
    fn default() -> FieldType {
        FieldType::Of(String::new())
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Oneof {
    name: String,
    options: Vec<ProtoOption>,
    fields: Vec<Field>,
    groups: Vec<Group>,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Group {
    label: Option<Label>,
    name: String,
    number: i32,
    fields: Vec<Field>,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Enum {
    name: String,
    reserved: Vec<Vec<Span>>,
    options: Vec<ProtoOption>,
    constants: Vec<EnumValue>,
}
#[derive(Debug, Clone, Default, PartialEq)]
struct EnumValue {
    name: String,
    number: i32,
    options: Vec<ProtoOption>,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Extend {
    name: String,
    fields: Vec<Field>,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Service {
    name: String,
    options: Vec<ProtoOption>,
    methods: Vec<Method>,
}
#[derive(Debug, Clone, Default, PartialEq)]
struct Method {
    name: String,
    /// The `stream` flag and type of the request, then of the response.
    types: [(bool, String); 2],
    options: Vec<ProtoOption>,
}

/// An option and its value.
#[derive(Debug, Clone, PartialEq)]
struct ProtoOption {
    name: String,
    /// A custom option, whose name is in parentheses.
    custom: bool,
    value: Value,
}

#[derive(Debug, Clone, PartialEq)]
enum Value {
    Text(String),
    /// A number, boolean or enum value.
    Word(String),
    Map(Vec<(String, Value)>),
    List(Vec<Value>),
    /// An assignment to a subfield: `(name).field = value`.
    Member(Box<ProtoOption>),
}

impl ProtoOption {
    fn builtin(name: &str, value: Value) -> ProtoOption {
        ProtoOption { name: name.to_owned(), custom: false, value }
    }
}

const SCALAR_TYPES: [&str; 15] = [
    "double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32",
    "fixed64", "sfixed32", "sfixed64", "bool", "string", "bytes",
];

/// Whether a schema is a base64 descriptor. Every `.proto` declaration ends with a character
/// outside the base64 alphabet, so this is unambiguous.
pub fn is_descriptor(text: &str) -> bool {
    let text = text.trim().as_bytes();
    !text.is_empty() && text.iter().all(|b| b.is_ascii_alphanumeric() || b"+/=".contains(b))
}

/// A file from its text or descriptor.
fn read(text: &str, budget: &Budget) -> Result<File, String> {
    if is_descriptor(text)
        && let Ok(bytes) = STANDARD.decode(text.trim())
    {
        // Two bytes of a descriptor can declare a message.
        budget.allocate(NODE_BYTES * bytes.len())?;
        return descriptor::read(&bytes, budget);
    }
    read::read(text, budget)
}

impl Proto {
    pub fn read(
        text: &str,
        references: &[(String, String)],
        budget: &Budget,
    ) -> Result<Proto, String> {
        let file = read(text, budget)?;
        let import = |(name, text): &(String, String)| {
            Ok((name.clone(), read(text, budget).map_err(|e| format!("{name}: {e}"))?))
        };
        let schema =
            Proto { file, imported: references.iter().map(import).collect::<Result<_, String>>()? };
        // Check that every type name resolves.
        budget.scoped(|| normalize::file(&schema.file, &SymbolTable::of(&schema, budget)))?;
        budget.check()?;
        Ok(schema)
    }
    pub fn canonical(&self) -> String {
        write::file(&self.file)
    }
    pub fn normalized(&self, budget: &Budget) -> Result<String, String> {
        Ok(write::file(&normalize::file(&self.file, &SymbolTable::of(self, budget))?))
    }
    pub fn formatted(&self, form: &str, budget: &Budget) -> Result<String, String> {
        match form {
            "serialized" => {
                Ok(STANDARD.encode(encode::file(&self.file, &SymbolTable::of(self, budget))?))
            }
            "ignore_extensions" => Ok(write::file(&normalize::without_extensions(&self.file))),
            _ => Ok(self.canonical()),
        }
    }
    pub fn field_names(&self) -> Vec<&str> {
        let fields = self
            .file
            .messages
            .first()
            .into_iter()
            .flat_map(|m| m.fields.iter().chain(m.oneofs.iter().flat_map(|o| &o.fields)));
        fields.map(|f| &*f.name).collect()
    }
}
