//! System functions, each expanded to an expression that the engine can compute.

use super::casts::{Object, Type, needs_constant};
use super::expressions::{Facts, Known, is_catalog_schema};
use super::objects::OWNER;
use super::queries::Rewriter;
use super::rows::{C_COLLATION, DEFAULT_COLLATION, all_types};
use super::syntax::{
    RESERVED, array, array_text, literal, lookup, parse_name, quote_ident, split_name, verbatim,
};
use crate::types::{Base, PgType};
use sqlparser::ast::{Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments};
use wellhead_base::{Error, Result};

/// The functions that take no parentheses.
pub const KEYWORDS: [&str; 6] =
    ["current_catalog", "current_role", "current_schema", "current_user", "session_user", "user"];

/// The other functions whose names do not begin with `pg_`.
pub const UNPREFIXED: [&str; 13] = [
    "col_description",
    "current_database",
    "current_schemas",
    "current_setting",
    "format_type",
    "generate_subscripts",
    "obj_description",
    "parse_ident",
    "quote_ident",
    "set_config",
    "to_regclass",
    "to_regtype",
    "version",
];

struct Argument {
    sql: Expr,
    facts: Facts,
}

impl Argument {
    fn is_parameter(&self) -> bool {
        matches!(self.facts.known, Known::Parameter(_))
    }
}

/// An expression and its type, or None if the function is not a system function.
type Expansion = Result<Option<(String, Type)>>;

impl Rewriter<'_> {
    pub fn function(&mut self, function: &mut Function) -> Result<(Option<Expr>, Facts)> {
        let (schema, name) = split_name(&function.name);
        if schema.is_none() && function.args == FunctionArguments::None {
            return self.keyword(&name);
        }
        if schema.as_deref().is_some_and(is_catalog_schema) {
            self.uses_catalog = true;
            function.name.0.drain(..function.name.0.len() - 1);
        }

        let facts = self.all_in(&mut function.args)?;
        self.all_in(&mut function.filter)?;
        self.all_in(&mut function.over)?;
        self.all_in(&mut function.within_group)?;

        let is_plain = function.name.0.len() == 1 && function.over.is_none();
        if is_plain
            && let Some(arguments) = arguments(&function.args, &facts)
            && let Some(expansion) = self.expand(&name, &arguments)?
        {
            return self.expanded(expansion);
        }
        Ok((None, self.engine_function(&name, &facts)))
    }

    pub fn keyword(&mut self, name: &str) -> Result<(Option<Expr>, Facts)> {
        // The engine does not reserve `user`, so a user's table may have such a column.
        if !KEYWORDS.contains(&name) || name == "user" && self.may_have_column(name) {
            return Ok((None, Facts::default()));
        }
        let value = match name {
            "current_catalog" => self.objects.context.database(),
            "current_schema" => "public",
            _ => self.objects.context.user(),
        };
        self.expanded((text(value), Base::Name.into()))
    }

    fn expanded(&mut self, (sql, ty): (String, Type)) -> Result<(Option<Expr>, Facts)> {
        self.uses_catalog = true;
        let known = if sql.starts_with("CAST(NULL AS ") { Known::Null } else { Known::Nothing };
        Ok((Some(verbatim(sql)?), Facts { ty, known }))
    }

    /// The result of one of the engine's functions, where it has one of the catalog's types.
    fn engine_function(&mut self, name: &str, arguments: &[Facts]) -> Facts {
        let first = arguments.first().map_or(Type::Unknown, |facts| facts.ty);
        let is_aggregate = ["array_agg", "max", "min", "string_agg"].contains(&name);
        self.aggregates += usize::from(is_aggregate);
        Facts::of(match (name, first) {
            ("coalesce", _) => Facts::one_of(arguments).ty,
            ("max" | "min" | "nullif", _) => first,
            ("array" | "array_agg", Type::Plain(ty)) => Type::Plain(PgType::array_of(ty.base)),
            ("unnest", Type::Plain(PgType { base, .. }) | Type::Vector(base)) => base.into(),
            ("array_to_string" | "string_agg", _) => Base::Text.into(),
            ("array_length" | "array_lower" | "array_upper", _) => Base::Int4.into(),
            ("json_build_object", _) => Base::Json.into(),
            ("generate_series", _) => Type::Unknown,
            _ => {
                self.unchecked_names += 1;
                Type::Unknown
            }
        })
    }

    fn expand(&mut self, name: &str, arguments: &[Argument]) -> Expansion {
        if let Some(expansion) = self.session_function(name, arguments)? {
            return Ok(Some(expansion));
        }
        if let Some(expansion) = self.object_function(name, arguments)? {
            return Ok(Some(expansion));
        }
        self.value_function(name, arguments)
    }

    fn session_function(&mut self, name: &str, arguments: &[Argument]) -> Expansion {
        let context = self.objects.context;
        let (sql, base) = match (name, arguments) {
            ("version", []) => {
                let version = env!("CARGO_PKG_VERSION");
                (text(&format!("PostgreSQL 15.0 (Wellhead {version})")), Base::Text)
            }
            ("current_database", []) => (text(context.database()), Base::Name),
            ("current_schema", []) => (text("public"), Base::Name),
            ("current_schemas", [Argument { sql, .. }]) => {
                let sql = format!(
                    "CASE CAST({sql} AS boolean) WHEN true THEN ARRAY['pg_catalog', 'public'] \
                     WHEN false THEN ARRAY['public'] END"
                );
                return Ok(Some((sql, Type::Plain(PgType::array_of(Base::Name)))));
            }
            ("pg_backend_pid", []) => {
                (format!("CAST({} AS bigint)", context.connection_id()), Base::Int4)
            }
            ("pg_advisory_unlock_all", []) => (text(""), Base::Text),
            ("pg_is_in_recovery", []) => ("false".to_owned(), Base::Bool),
            ("pg_client_encoding", []) => (text("UTF8"), Base::Name),
            ("current_setting", [setting, options @ ..]) if options.len() <= 1 => {
                let may_be_missing =
                    options.first().map(|flag| self.flag(name, flag)).transpose()?;
                let setting = self.constant(name, setting, Base::Text)?;
                let sql = match setting.map(|setting| context.setting(setting)) {
                    Some(Ok(value)) => text(&value),
                    Some(Err(error)) if may_be_missing != Some(true) => return Err(error),
                    _ => null("text"),
                };
                (sql, Base::Text)
            }
            ("set_config", [setting, value, is_local]) => {
                (self.set_config(setting, value, is_local)?, Base::Text)
            }
            _ => return Ok(None),
        };
        Ok(Some((sql, base.into())))
    }

    fn set_config(
        &mut self,
        name: &Argument,
        value: &Argument,
        local: &Argument,
    ) -> Result<String> {
        let is_null = [name, value].iter().any(|argument| argument.facts.known == Known::Null);
        if is_null || self.is_conditional {
            return Err(Error::invalid_arg(
                "set_config needs a name and a value, and must be an item of a SELECT without \
                 FROM or WHERE: use SET or RESET",
            ));
        }

        let name = self.constant("set_config", name, Base::Text)?;
        let value = self.constant("set_config", value, Base::Text)?;
        let is_local = self.flag("set_config", local)?;
        let Some((name, value)) = name.zip(value) else { return Ok(null("text")) };
        self.settings.push((name.to_owned(), value.to_owned(), is_local));
        Ok(text(value))
    }

    /// The functions that take or give an object id.
    fn object_function(&mut self, name: &str, arguments: &[Argument]) -> Expansion {
        let [Argument { sql, facts }, rest @ ..] = arguments else { return Ok(None) };
        let oid = format!("CAST({sql} AS bigint)");
        // A column of the catalog refers to an object that exists.
        let exists = |oids: Vec<u32>| match sql {
            Expr::CompoundIdentifier(_) if facts.ty == Base::Oid.into() => {
                format!("nullif({oid} <> 0, false)")
            }
            _ => {
                let oids = array(oids.iter().map(|oid| Some(oid.to_string())), "bigint");
                format!("nullif({oid} = ANY ({oids}), false)")
            }
        };

        let (sql, base) = match (name, rest) {
            ("to_regclass" | "to_regtype", []) => {
                let object = if name == "to_regclass" { Object::Class } else { Object::Type };
                let sql = self.reference(object, sql, facts, true)?;
                return Ok(Some((sql, Type::Reference(object))));
            }
            ("pg_table_is_visible", []) => {
                (exists(self.objects.classes()?.map(|class| class.0).collect()), Base::Bool)
            }
            ("pg_type_is_visible", []) => {
                (exists(all_types().map(PgType::oid).collect()), Base::Bool)
            }
            ("pg_collation_is_visible", []) => {
                (exists(vec![DEFAULT_COLLATION, C_COLLATION]), Base::Bool)
            }
            ("pg_is_other_temp_schema" | "pg_relation_is_publishable", []) => {
                (format!("({oid} < 0)"), Base::Bool)
            }
            ("pg_get_userbyid", []) => {
                let user = literal(self.objects.context.user());
                let unknown = format!("'unknown (OID=' || CAST({oid} AS text) || ')'");
                (format!("CASE {oid} WHEN {OWNER} THEN {user} ELSE {unknown} END"), Base::Name)
            }
            ("pg_encoding_to_char", []) => {
                (format!("CASE WHEN {oid} = 6 THEN 'UTF8' WHEN {oid} <> 6 THEN '' END"), Base::Name)
            }
            ("format_type", [modifier]) => (format_type(&oid, &modifier.sql), Base::Text),
            // The catalog holds expressions as text.
            ("pg_get_expr", [_] | [_, _]) => (format!("CAST({sql} AS text)"), Base::Text),
            ("pg_get_constraintdef", [] | [_]) => (self.constraint_definition(&oid)?, Base::Text),
            ("pg_get_indexdef", [] | [_, _]) => (self.index_definition(&oid, rest)?, Base::Text),
            // There are no comments, sequences or extended statistics.
            ("obj_description", [] | [_])
            | ("col_description" | "shobj_description" | "pg_get_serial_sequence", [_])
            | ("pg_get_statisticsobjdef_columns", []) => (null("text"), Base::Text),
            _ => return Ok(None),
        };

        // An expansion may omit an argument, and with it the evidence of a placeholder's type.
        let signature = match name {
            "pg_get_serial_sequence" => [Base::Text; 3],
            "obj_description" | "shobj_description" => [Base::Oid, Base::Name, Base::Name],
            "pg_get_constraintdef" => [Base::Oid, Base::Bool, Base::Bool],
            "pg_get_expr" => [Base::Text, Base::Oid, Base::Bool],
            _ => [Base::Oid, Base::Int4, Base::Bool],
        };
        for (argument, base) in arguments.iter().zip(signature) {
            self.declare_parameter(&argument.facts, Some(base.into()));
        }
        Ok(Some((sql, base.into())))
    }

    fn constraint_definition(&self, oid: &str) -> Result<String> {
        let keys = self.objects.keys()?.map(|(_, key)| (key, "PRIMARY KEY"));
        let checks = self.objects.tables()?.iter().flat_map(|object| &object.checks);
        let all = keys.chain(checks.map(|check| (check, "CHECK")));
        Ok(lookup(oid, all.map(|(c, kind)| (c.oid, format!("{kind} ({})", c.body)))))
    }

    /// `options` are empty, or a column's number and whether to omit the schema.
    fn index_definition(&self, oid: &str, options: &[Argument]) -> Result<String> {
        let is_pretty = matches!(options, [_, pretty] if is_true(&pretty.facts.known));
        let schema = if is_pretty { "" } else { "public." };
        let whole = self.objects.keys()?.map(|(object, key)| {
            let (index, table) = (quote_ident(&key.name), quote_ident(&object.table.name));
            let target = format!("{schema}{table} USING btree ({})", key.body);
            (key.oid, format!("CREATE UNIQUE INDEX {index} ON {target}"))
        });
        let whole = lookup(oid, whole);
        let Some(Argument { sql: number, .. }) = options.first() else { return Ok(whole) };

        let columns = self.objects.keys()?.map(|(object, key)| {
            let names = object.table.key.iter().map(|name| Some(quote_ident(name)));
            (key.oid, array_text(names))
        });
        let column = format!("(CAST({} AS text[]))[{number}]", lookup(oid, columns));
        Ok(format!("CASE WHEN ({number}) = 0 THEN {whole} ELSE {column} END"))
    }

    /// The functions of texts and arrays that the engine lacks.
    fn value_function(&mut self, name: &str, arguments: &[Argument]) -> Expansion {
        Ok(Some(match (name, arguments) {
            ("quote_ident", [Argument { sql, .. }]) => {
                let name = format!("CAST({sql} AS text)");
                let reserved = literal(&format!("^({})$", RESERVED.replace(' ', "|")));
                let sql = format!(
                    "CASE WHEN {name} ~ '^[a-z_][a-z0-9_]*$' AND {name} !~ {reserved} THEN {name} \
                     ELSE '\"' || replace({name}, '\"', '\"\"') || '\"' END"
                );
                (sql, Base::Text.into())
            }
            ("parse_ident", [argument]) => {
                let sql = match self.constant(name, argument, Base::Text)? {
                    Some(text) => array(parse_name(text)?.into_iter().map(Some), "text"),
                    None => null("text[]"),
                };
                (sql, Type::Plain(PgType::array_of(Base::Text)))
            }
            ("generate_subscripts", [Argument { sql, facts }, dimension]) => {
                let first = i32::from(!matches!(facts.ty, Type::Vector(_)));
                self.declare_parameter(&dimension.facts, Some(Base::Int4.into()));
                let count =
                    format!("CASE WHEN ({}) = 1 THEN cardinality({sql}) END", dimension.sql);
                (format!("generate_series({first}, {count} - {})", 1 - first), Base::Int4.into())
            }
            ("array_lower" | "array_upper", [Argument { sql, facts }, dimension])
                if matches!(facts.ty, Type::Vector(_)) =>
            {
                (format!("({name}({sql}, {}) - 1)", dimension.sql), Base::Int4.into())
            }
            // The engine rejects a null key, which a placeholder is while a query is described.
            ("json_build_object", _) if arguments.iter().step_by(2).any(Argument::is_parameter) => {
                let values: Vec<_> = arguments.iter().map(|a| a.sql.to_string()).collect();
                (format!("json_build_array({})", values.join(", ")), Base::Json.into())
            }
            ("_pg_expandarray", [array]) => (format!("unnest({})", array.sql), Type::Element),
            _ => return Ok(None),
        }))
    }

    /// None for a null or a placeholder.
    fn constant<'v>(
        &mut self,
        function: &str,
        argument: &'v Argument,
        ty: Base,
    ) -> Result<Option<&'v str>> {
        self.declare_parameter(&argument.facts, Some(ty.into()));
        match &argument.facts.known {
            Known::Literal(value) => Ok(Some(value)),
            Known::Null | Known::Parameter(_) => Ok(None),
            _ => Err(needs_constant(function)),
        }
    }

    fn flag(&mut self, function: &str, argument: &Argument) -> Result<bool> {
        self.constant(function, argument, Base::Bool)?;
        Ok(is_true(&argument.facts.known))
    }
}

/// None unless all arguments are expressions without names.
fn arguments(arguments: &FunctionArguments, facts: &[Facts]) -> Option<Vec<Argument>> {
    let FunctionArguments::List(list) = arguments else { return None };
    let argument = |(index, argument): (usize, &FunctionArg)| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(sql)) => {
            Some(Argument { sql: sql.clone(), facts: facts.get(index)?.clone() })
        }
        _ => None,
    };
    list.args.iter().enumerate().map(argument).collect()
}

fn format_type(oid: &str, modifier: &Expr) -> String {
    // `%` marks the place of the modifier.
    let template = |ty: PgType| match ty.base {
        Base::Bpchar | Base::Varchar | Base::Numeric => {
            ty.sql_name().replace('[', "%[") + if ty.is_array { "" } else { "%" }
        }
        _ => ty.sql_name().replace(" with", "% with"),
    };
    let templates = all_types().map(|ty| (ty.oid(), template(ty)));
    let template = lookup(oid, templates.chain([(0, "-".to_owned())]));

    let (modifier, size) =
        (format!("CAST({modifier} AS bigint)"), format!("(CAST({modifier} AS bigint) - 4)"));
    let is = |base: Base| {
        let definition = base.definition();
        format!("{oid} IN ({}, {})", definition.oid, definition.array_oid)
    };
    let (numeric, bpchar, varchar) = (is(Base::Numeric), is(Base::Bpchar), is(Base::Varchar));
    let inner = format!(
        "CASE WHEN {numeric} THEN concat({size} / 65536, ',', {size} % 65536) \
         WHEN {bpchar} OR {varchar} THEN CAST({size} AS text) ELSE CAST({modifier} AS text) END"
    );
    format!(
        "CASE WHEN {oid} IS NOT NULL THEN replace(coalesce({template}, '???'), '%', \
         CASE WHEN {modifier} >= 0 THEN '(' || {inner} || ')' ELSE '' END) END"
    )
}

fn is_true(known: &Known) -> bool {
    let is_true = |text: &str| ["t", "true", "on", "yes", "y", "1"].contains(&text);
    matches!(known, Known::Literal(text) if is_true(&text.to_ascii_lowercase()))
}

fn text(value: &str) -> String {
    format!("CAST({} AS text)", literal(value))
}

fn null(ty: &str) -> String {
    format!("CAST(NULL AS {ty})")
}
