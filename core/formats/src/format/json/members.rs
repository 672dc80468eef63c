//! Which member of a JSON object fills each declared field, at any depth.
//!
//! A field reads the member with its exact name. Without one, it reads a member whose name differs
//! only in case or in the underscores between words, unless that is the name of another field:
//! `total_cents` reads `TotalCents`. Without that too, it has its default, or else is null.

use super::{append, check, children};
use crate::format::{FieldDefault, SourceSchema};
use wellhead_base::{Error, Result};
use wellhead_expr::decode::{Column, text};
use wellhead_expr::types::{Field, Type};

/// The declared fields of a record, or of the structs in a column.
#[derive(Debug, Default)]
pub(crate) struct Members(Vec<Member>);

#[derive(Debug)]
pub(crate) struct Member {
    pub name: String,
    folded: String,
    /// Well-formed JSON that fits the field's type.
    pub default: Option<Box<[u8]>>,
    pub nested: Members,
}

impl Members {
    /// All columns of a source, because those that a query does not read still claim their names.
    pub fn of(source: &SourceSchema) -> Result<Members> {
        let fields = [&source.key[..], &source.fields].concat();
        let mut members = Members::new(&fields);
        for FieldDefault { path, json } in &source.defaults {
            members.set_default(&fields, path, json.trim().as_bytes()).map_err(|why| {
                Error::invalid_arg(format!(
                    "topic {}: cannot use the default {json} of \"{}\": {why}. Change the default \
                     or the type",
                    source.topic,
                    path.join(".")
                ))
            })?;
        }
        Ok(members)
    }

    fn new(fields: &[Field]) -> Members {
        let member = |field: &Field| {
            let mut folded = String::new();
            fold(&field.name, &mut folded);
            let nested = Members::new(struct_fields(&field.ty));
            Member { name: field.name.clone(), folded, default: None, nested }
        };
        Members(fields.iter().map(member).collect())
    }

    fn set_default(
        &mut self,
        fields: &[Field],
        path: &[String],
        json: &[u8],
    ) -> Result<(), String> {
        let found = path.first().and_then(|name| fields.iter().position(|f| f.name == *name));
        let at = found.ok_or("no such field is declared")?;
        let (member, ty) = (&mut self.0[at], &fields[at].ty);
        if path.len() > 1 {
            return member.nested.set_default(struct_fields(ty), &path[1..], json);
        }
        check(json)?;
        append(json, &mut Column::new(ty, 1))?;
        member.default = Some(json.into());
        Ok(())
    }

    pub fn get(&self, name: &str) -> Option<&Member> {
        self.0.iter().find(|member| member.name == name)
    }

    /// The field that reads a member of another spelling, unless the object has its exact name too.
    pub fn similar(&self, name: &str, scratch: &mut String) -> Option<&Member> {
        fold(name, scratch);
        self.0.iter().find(|member| member.folded == *scratch).filter(|_| self.get(name).is_none())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Appends a well-formed value to a column whose structs have these fields.
    pub fn append(&self, json: &[u8], column: &mut Column) -> Result<(), String> {
        match (column.ty(), json[0]) {
            _ if self.is_empty() => return append(json, column),
            (Type::Struct(_), b'{') => return self.append_struct(json, column),
            (Type::List(_), b'[') => {
                children(json, |_, element| self.append(element, column.elements()))?;
            }
            (Type::Map(..), b'{') => children(json, |name, entry| {
                column.entry(|key, value| {
                    text::read(name, key)?;
                    self.append(entry, value)
                })
            })?,
            _ => return append(json, column),
        }
        Ok(column.list()?)
    }

    fn append_struct(&self, json: &[u8], column: &mut Column) -> Result<(), String> {
        // Each value of a field replaces the previous one.
        let mut set = |member: &Member, json: &[u8]| {
            let field = column.struct_field(member.name.as_bytes());
            field.map_or(Ok(()), |field| member.nested.append(json, field))
        };
        for member in &self.0 {
            member.default.as_ref().map_or(Ok(()), |default| set(member, default))?;
        }

        let (mut similar, mut scratch) = (Vec::new(), String::new());
        children(json, |name, value| {
            if let Some(member) = self.get(name) {
                return set(member, value);
            }
            similar.extend(self.similar(name, &mut scratch).map(|member| (member, value)));
            Ok(())
        })?;
        if !similar.is_empty() {
            children(json, |name, _| {
                similar.retain(|(member, _)| member.name != name);
                Ok(())
            })?;
        }
        // The first of several spellings wins, as at the top level.
        for (member, value) in similar.into_iter().rev() {
            set(member, value).map_err(|why| format!("field \"{}\": {why}", member.name))?;
        }
        column.end_struct();
        Ok(())
    }
}

/// The fields of a struct, also inside lists and maps.
fn struct_fields(ty: &Type) -> &[Field] {
    match ty {
        Type::Struct(fields) => fields,
        Type::List(element) | Type::Map(_, element) => struct_fields(element),
        _ => &[],
    }
}

/// Whether a member with one of these names can fill a field with the other.
pub fn is_same_member(a: &str, b: &str) -> bool {
    let [a, b] = [a, b].map(|name| {
        let mut folded = String::new();
        fold(name, &mut folded);
        folded
    });
    a == b
}

/// Lowers the case, and removes the underscores between words. `_id` remains different from `id`,
/// and `x_1_1` from `x_11`.
fn fold(name: &str, to: &mut String) {
    to.clear();
    for c in name.chars() {
        if c.is_alphabetic() && to.ends_with('_') && to.bytes().any(|b| b != b'_') {
            to.pop();
        }
        if c.is_ascii() { to.push(c.to_ascii_lowercase()) } else { to.extend(c.to_lowercase()) }
    }
}
