//! Matches Avro schemas with nested and logical column types.

use super::schema::{COLUMNS_MAX, Id, Node, Schema};
use wellhead_expr::types::nested::DEPTH_MAX;
use wellhead_expr::types::{Field, Type};

impl Schema {
    /// Whether the decoder can read this node into a column of type `ty`.
    pub(super) fn can_read(&self, id: Id, ty: &Type) -> bool {
        if self.logical.get(&id).is_some_and(|logical| logical.converts_to(ty)) {
            return true;
        }
        match (self.node(id), ty) {
            (Node::Union(branches), _) => branches.iter().all(|b| self.can_read(*b, ty)),
            (Node::Array(of), Type::List(ty)) | (Node::Map(of), Type::Map(_, ty)) => {
                self.can_read(*of, ty)
            }
            // Connect's converters write a map with other keys than strings as an array of entries.
            (Node::Array(of), Type::Map(key, value)) => match self.node(*of) {
                Node::Record(entry) => {
                    self.can_read_field(entry, "key", key)
                        && self.can_read_field(entry, "value", value)
                }
                _ => false,
            },
            (Node::Record(fields), Type::Struct(members)) => {
                members.iter().all(|m| self.can_read_field(fields, &m.name, &m.ty))
            }
            _ => self.fits(id, ty),
        }
    }
    fn can_read_field(&self, fields: &[(String, Id)], name: &str, ty: &Type) -> bool {
        fields.iter().any(|(n, id)| n == name && self.can_read(*id, ty))
    }

    /// The columns with nested and logical types: those of the root record, or of its field
    /// `within`. None if that is not a record.
    pub fn typed_fields(&self, within: Option<&str>) -> Option<Vec<Field>> {
        let mut fields = self.record(self.root)?;
        if let Some(within) = within {
            fields = self.record(fields.iter().find(|(name, _)| name == within)?.1)?;
        }
        Some(fields.iter().map(|(name, id)| Field::new(name, self.typed_column(*id))).collect())
    }

    /// Recursive and very large types are json.
    pub(super) fn typed_column(&self, id: Id) -> Type {
        let mut budget = COLUMNS_MAX;
        self.typed(id, 0, &mut budget).unwrap_or_else(|| self.column(id))
    }
    fn typed(&self, id: Id, depth: usize, budget: &mut usize) -> Option<Type> {
        *budget = budget.checked_sub(1).filter(|_| depth < DEPTH_MAX)?;
        let id = self.nullable(id).0;
        if let Some(logical) = self.logical.get(&id) {
            return Some(logical.column());
        }
        let mut inner = |id: &Id| self.typed(*id, depth + 1, budget);
        Some(match self.node(id) {
            Node::Array(of) => Type::List(Box::new(inner(of)?)),
            Node::Map(of) => Type::Map(Box::new(Type::String), Box::new(inner(of)?)),
            Node::Record(fields) if !fields.is_empty() => {
                let members = fields.iter().map(|(name, id)| Some(Field::new(name, inner(id)?)));
                Type::Struct(members.collect::<Option<_>>()?)
            }
            _ => self.column(id),
        })
    }

    /// The inferred columns of a topic that hold raw values, with the types that convert them.
    pub fn unconverted(&self) -> Vec<Field> {
        let convertible = |column: Field| {
            let step = |id, name| Some(self.record(id)?.iter().find(|(n, _)| n == name)?.1);
            let id = column.name.split('.').try_fold(self.root, step)?;
            let ty = self.logical.get(&self.nullable(id).0)?.column();
            (ty != column.ty && column.ty != Type::String).then_some(Field { ty, ..column })
        };
        self.fields("value").unwrap_or_default().into_iter().filter_map(convertible).collect()
    }
}
