//! The catalog's types, and casts to and from them.

use super::expressions::{Facts, Known};
use super::objects::SCHEMAS;
use super::queries::Rewriter;
use super::relations::{RELATIONS, Relation};
use super::rows::{all_types, type_name};
use super::syntax::{literal, lookup, parse_name, quote_ident, verbatim};
use crate::types::{Base, PgType};
use sqlparser::ast::{DataType, Expr};
use wellhead_base::{Error, Result, SqlState};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Type {
    /// Only the engine knows it.
    #[default]
    Unknown,
    Plain(PgType),
    /// An object id that prints as the object's name.
    Reference(Object),
    /// `regproc`, which is held as the function's name.
    Procedure,
    /// `int2vector` or `oidvector`: an array that counts from 0 and prints with spaces.
    Vector(Base),
    /// A row of `_pg_expandarray`, which is held as its field `x`.
    Element,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Object {
    Class,
    Type,
    Schema,
}

impl From<Base> for Type {
    fn from(base: Base) -> Type {
        Type::Plain(base.into())
    }
}

impl Type {
    /// Takes a name in `pg_type` or in SQL, in lower case and without modifiers.
    pub fn named(name: &str) -> Option<Type> {
        let element = name.trim_end_matches("[]");
        let plain = match element {
            "int" => "int4",
            "decimal" => "numeric",
            "float" => "float8",
            other => other,
        };
        Some(match name {
            "regclass" => Type::Reference(Object::Class),
            "regtype" => Type::Reference(Object::Type),
            "regnamespace" => Type::Reference(Object::Schema),
            "regproc" => Type::Procedure,
            "int2vector" => Type::Vector(Base::Int2),
            "oidvector" => Type::Vector(Base::Oid),
            _ => {
                let ty =
                    all_types().find(|ty| type_name(*ty) == plain || ty.sql_name() == plain)?;
                Type::Plain(if element == name { ty } else { PgType::array_of(ty.base) })
            }
        })
    }

    /// The type in which the engine holds its values.
    pub fn engine_name(self) -> String {
        match self {
            Type::Plain(ty) => ty.widest().sql_name(),
            Type::Reference(_) | Type::Element => "bigint".to_owned(),
            Type::Vector(_) => "bigint[]".to_owned(),
            Type::Procedure | Type::Unknown => "text".to_owned(),
        }
    }

    pub fn is_text(self) -> bool {
        matches!(self, Type::Plain(ty) if ty.widest() == Base::Text.into())
    }
}

impl Rewriter<'_> {
    /// Rewrites a cast of `operand`, which is rewritten already. None if it needs no change.
    pub fn cast(
        &mut self,
        operand: &Expr,
        from: Facts,
        target: &DataType,
    ) -> Result<(Option<Expr>, Facts)> {
        let written = target.to_string().to_ascii_lowercase();
        let name = written.trim_start_matches("pg_catalog.");
        // Without quotes, `char` is `character(1)`.
        let ty = Type::named(name).filter(|_| !name.starts_with("char[") && name != "char");
        let ty = ty.unwrap_or_default();
        self.declare_parameter(&from, if let Type::Plain(ty) = ty { Some(ty) } else { None });

        let is_text = ty.is_text() && ty != Base::Char.into();
        let known = match &from.known {
            Known::Null | Known::Parameter(_) => from.known.clone(),
            Known::Literal(_) if is_text && !matches!(from.ty, Type::Reference(_)) => {
                from.known.clone()
            }
            _ => Known::Nothing,
        };

        let cast = |name: &str| format!("CAST({operand} AS {name})");
        let sql = match (ty, &from.known) {
            (Type::Reference(object), _) => self.reference(object, operand, &from, false)?,
            (Type::Procedure, Known::Literal(name)) => {
                literal(name.trim_start_matches("pg_catalog."))
            }
            (Type::Procedure, _) if from.ty != ty => return Err(needs_constant(name)),
            _ if matches!(from.ty, Type::Reference(_) | Type::Vector(_))
                && (is_text || name.contains("char")) =>
            {
                let text = self.text_of(operand, from.ty)?;
                if is_text { text } else { format!("CAST({text} AS {name})") }
            }
            (
                Type::Plain(PgType { base: Base::Oid | Base::Name | Base::Char, .. })
                | Type::Procedure
                | Type::Vector(_),
                _,
            ) => cast(&ty.engine_name()),
            _ if name != written => cast(name),
            _ => return Ok((None, Facts { ty, known })),
        };
        self.uses_catalog = true;
        Ok((Some(verbatim(sql)?), Facts { ty, known }))
    }

    /// The id of the object that `operand` names.
    pub fn reference(
        &mut self,
        object: Object,
        operand: &Expr,
        from: &Facts,
        may_be_missing: bool,
    ) -> Result<String> {
        self.declare_parameter(from, Some(Base::Text.into()));
        let id = match &from.known {
            Known::Literal(name) => match self.find_object(object, name)? {
                Some(oid) => oid.to_string(),
                None if may_be_missing => "NULL".to_owned(),
                None => {
                    let (kind, list) = match object {
                        Object::Class => ("table", "pg_class"),
                        Object::Type => ("type", "pg_type"),
                        Object::Schema => ("schema", "pg_namespace"),
                    };
                    return Err(Error::sql(
                        SqlState::UndefinedObject,
                        format!("there is no {kind} {name}: {list} lists those that exist"),
                    ));
                }
            },
            Known::Null => "NULL".to_owned(),
            Known::Parameter(_) => format!("CAST({operand} AS text)"),
            _ if from.ty.is_text() => return Err(needs_constant("a cast of a name to its id")),
            _ => operand.to_string(),
        };
        Ok(format!("CAST({id} AS bigint)"))
    }

    /// The text that PostgreSQL prints for a value.
    pub fn text_of(&self, value: &Expr, ty: Type) -> Result<String> {
        let mut names = vec![(0, "-".to_owned())];
        match ty {
            Type::Reference(Object::Class) => {
                names.extend(self.objects.classes()?.map(|(oid, name)| (oid, quote_ident(name))));
                names.extend(RELATIONS.iter().map(|r| (r.oid, r.name.to_owned())));
            }
            Type::Reference(Object::Type) => {
                names.extend(all_types().map(|ty| (ty.oid(), ty.sql_name())));
            }
            Type::Reference(Object::Schema) => {
                names.extend(SCHEMAS.map(|(oid, name)| (oid, name.to_owned())));
            }
            _ => return Ok(format!("array_to_string({value}, ' ')")),
        }
        Ok(format!("coalesce({}, CAST({value} AS text))", lookup(&value.to_string(), names)))
    }

    fn find_object(&self, object: Object, text: &str) -> Result<Option<u32>> {
        if let Ok(oid) = text.parse() {
            return Ok(Some(oid));
        }
        if object == Object::Type {
            let name = text.trim().to_ascii_lowercase();
            let name = name.trim_start_matches("pg_catalog.");
            let name = match name.split_once('(').zip(name.split_once(')')) {
                Some(((before, _), (_, after))) => format!("{}{after}", before.trim_end()),
                None => name.to_owned(),
            };
            let ty = Type::named(if name == "char" { "bpchar" } else { &name });
            return Ok(if let Some(Type::Plain(ty)) = ty { Some(ty.oid()) } else { None });
        }

        let parts = parse_name(text)?;
        let (schema, name) = match &parts[..] {
            [name] => (None, name),
            [.., schema, name] => (Some(schema.as_str()), name),
            [] => return Ok(None),
        };
        if object == Object::Schema {
            return Ok(SCHEMAS.iter().find(|schema| schema.1 == name).map(|schema| schema.0));
        }
        Ok(match (Relation::find(schema, name), schema) {
            (Some(relation), _) => Some(relation.oid),
            (_, None | Some("public")) => {
                self.objects.classes()?.find(|class| class.1 == name).map(|class| class.0)
            }
            _ => None,
        })
    }
}

pub fn needs_constant(what: &str) -> Error {
    Error::sql(
        SqlState::FeatureNotSupported,
        format!("{what} is supported only for constants: pass a literal"),
    )
}
