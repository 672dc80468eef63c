//! PostgreSQL's system functions.

use super::naming::function_name;
use super::system::constant_text;
use super::{Binder, RowScope};
use crate::SqlType;
use crate::syntax::{Query, arguments_of};
use crate::system::names::{array_text, parse_name};
use crate::system::objects::{Constraint, TableObject};
use crate::system::rows::{C_COLLATION, DEFAULT_COLLATION};
use crate::system::types::Base::{self, Bool, Bpchar, Int4, Name, Numeric, Oid, Text, Varchar};
use crate::system::types::{ObjectKind, PgType, SystemType, all_types, target};
use crate::system::{Login, System};
use crate::typing::postgres::{Modifier, Target};
use crate::typing::{self, Typed};
use sqlparser::ast::{self, Expr as E, SelectItem};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::Scalar;
use wellhead_expr::postgres::identifier;

/// They take no parentheses.
const KEYWORDS: [&str; 6] =
    ["current_catalog", "current_role", "current_schema", "current_user", "session_user", "user"];
/// The functions and types that [`FUNCTIONS`] lacks.
#[rustfmt::skip]
const OTHER_WORDS: [&str; 13] = [
    "current_setting", "set_config", "to_regclass", "to_regtype", "parse_ident",
    "generate_subscripts", "_pg_expandarray",
    "regclass", "regtype", "regnamespace", "regproc", "int2vector", "oidvector",
];

/// What a definition reads besides its arguments. Each follows them, as `_3` after two.
#[derive(Clone, Copy)]
enum Extra {
    Constant(fn(&System) -> String),
    /// It fails on a connection without a login.
    OfLogin(fn(&Login) -> String),
    /// The text for the object id in the first argument, or null.
    ById(fn(&System) -> Vec<(u32, String)>),
}

use Extra::{ById, Constant, OfLogin};

/// The names, the parameters, the type of the result, and the definition.
type Function =
    (&'static [&'static str], &'static [Base], &'static str, &'static str, &'static [Extra]);

const IS_AMONG: &str = "nullif(_1 = ANY (CAST(_2 AS bigint[])), false)";

#[rustfmt::skip]
const FUNCTIONS: &[Function] = &[
    (&["version"], &[], "text", "_1", &[Constant(version)]),
    (&["current_database", "current_catalog"], &[], "name", "_1", &[Constant(database)]),
    (&["current_schema"], &[], "name", "'public'", &[]),
    (&["current_schemas"], &[Bool], "name[]",
        "CASE _1 WHEN true THEN ARRAY['pg_catalog', 'public'] WHEN false THEN ARRAY['public'] END",
        &[]),
    (&["current_user", "current_role", "session_user", "user"], &[], "name", "_1",
        &[OfLogin(|login| login.user.clone())]),
    (&["pg_backend_pid"], &[], "int4", "_1", &[OfLogin(|login| login.id.to_string())]),
    (&["pg_advisory_unlock_all"], &[], "text", "''", &[]),
    (&["pg_is_in_recovery"], &[], "bool", "false", &[]),
    (&["pg_client_encoding"], &[], "name", "'UTF8'", &[]),
    (&["pg_encoding_to_char"], &[Int4], "name",
        "CASE WHEN _1 = 6 THEN 'UTF8' WHEN _1 <> 6 THEN '' END", &[]),

    (&["pg_table_is_visible"], &[Oid], "bool", IS_AMONG,
        &[Constant(|system| ids(system.classes().map(|(oid, _)| oid)))]),
    (&["pg_type_is_visible"], &[Oid], "bool", IS_AMONG,
        &[Constant(|_| ids(all_types().map(PgType::oid)))]),
    (&["pg_collation_is_visible"], &[Oid], "bool", IS_AMONG,
        &[Constant(|_| ids([DEFAULT_COLLATION, C_COLLATION].into_iter()))]),
    (&["pg_is_other_temp_schema", "pg_relation_is_publishable"], &[Oid], "bool", "_1 < 0", &[]),
    (&["pg_get_userbyid"], &[Oid], "name",
        "CASE _1 WHEN 10 THEN _2 ELSE 'unknown (OID=' || CAST(_1 AS text) || ')' END",
        &[Constant(|system| system.user().to_owned())]),
    (&["format_type"], &[Oid, Int4], "text",
        "CASE WHEN _1 IS NOT NULL THEN replace(coalesce(_3, '???'), '%', \
         CASE WHEN _2 >= 0 THEN '(' || CASE \
         WHEN _1 IN (1700, 1231) THEN concat((_2 - 4) / 65536, ',', (_2 - 4) % 65536) \
         WHEN _1 IN (1042, 1014, 1043, 1015) THEN CAST(_2 - 4 AS text) \
         ELSE CAST(_2 AS text) END || ')' ELSE '' END) END",
        &[ById(type_templates)]),
    // The catalog holds expressions as text.
    (&["pg_get_expr"], &[Text, Oid], "text", "_1", &[]),
    (&["pg_get_expr"], &[Text, Oid, Bool], "text", "_1", &[]),
    (&["pg_get_constraintdef"], &[Oid], "text", "_2", &[ById(constraint_definitions)]),
    (&["pg_get_constraintdef"], &[Oid, Bool], "text", "_3", &[ById(constraint_definitions)]),
    (&["pg_get_indexdef"], &[Oid], "text", "_2", &[ById(|s| index_definitions(s, "public."))]),
    (&["pg_get_indexdef"], &[Oid, Int4, Bool], "text",
        "CASE WHEN _2 <> 0 THEN (CAST(_6 AS text[]))[_2] WHEN _3 THEN _4 ELSE _5 END",
        &[ById(|s| index_definitions(s, "")), ById(|s| index_definitions(s, "public.")),
          ById(index_columns)]),
    // There are no comments, sequences or extended statistics.
    (&["obj_description", "pg_get_statisticsobjdef_columns"], &[Oid], "text", "NULL", &[]),
    (&["obj_description", "shobj_description"], &[Oid, Name], "text", "NULL", &[]),
    (&["col_description"], &[Oid, Int4], "text", "NULL", &[]),
    (&["pg_get_serial_sequence"], &[Text, Text], "text", "NULL", &[]),
];

/// Whether a query with this word needs the catalog.
pub fn is_system_word(word: &str) -> bool {
    let functions = FUNCTIONS.iter().flat_map(|function| function.0);
    functions.chain(&OTHER_WORDS).any(|known| known.eq_ignore_ascii_case(word))
}

impl Binder<'_> {
    /// No keyword is reserved, so a column of that name precedes it.
    pub fn system_keyword(&mut self, name: &ast::Ident) -> Result<Option<Typed>> {
        let keyword = name.value.to_ascii_lowercase();
        if name.quote_style.is_some()
            || !KEYWORDS.contains(&keyword.as_str())
            || self.column(&[&name.value]).is_ok()
            || self.block().qualifier(&name.value).is_some()
        {
            return Ok(None);
        }
        self.defined_function(&keyword, &[])
    }

    /// None for any other function.
    pub fn system_function(&mut self, call: &ast::Function) -> Result<Option<Typed>> {
        let name = function_name(call);
        let Ok(args) = arguments_of(call) else { return Ok(None) };
        let is_vector = |value: &Typed| matches!(value.system_type, Some(SystemType::Vector(_)));

        Ok(Some(match (name.as_str(), &args[..]) {
            _ if call.over.is_some() => return Ok(None),
            ("current_setting", [_] | [_, _]) => self.current_setting(&args)?,
            ("set_config", [_, _, _]) => self.set_config(&args)?,
            ("to_regclass" | "to_regtype", [_]) => {
                let kind = if name == "to_regclass" { ObjectKind::Class } else { ObjectKind::Type };
                let object = self.arguments(&args, &[Text])?.remove(0);
                self.object_id(kind, &object, true)?
            }
            ("parse_ident", [_]) => {
                let text = constant_text(&name, &self.arguments(&args, &[Text])?[0])?;
                let parts = text.map(|text| parse_name(&text)).transpose()?;
                let list = parts.map(|parts| array_text(parts.iter().map(Some)));
                self.template("CAST(_1 AS text[])", vec![text_or_null(list)])?
            }
            ("generate_subscripts", [array, dimension]) => {
                let mut values = vec![self.expr(array)?];
                values.extend(self.arguments(&[dimension], &[Int4])?);
                let first = i32::from(!is_vector(&values[0]));
                let last = format!("CASE WHEN _2 = 1 THEN cardinality(_1) END - {}", 1 - first);
                self.template(&format!("generate_series({first}, {last})"), values)?
            }
            ("array_lower" | "array_upper", [array, _])
                if self.whole_column(array).is_some_and(|c| is_vector(&c.value)) =>
            {
                let values = self.exprs(&args)?;
                self.template(&format!("{name}(_1, _2) - 1"), values)?
            }
            ("_pg_expandarray", [_]) => {
                let array = self.exprs(&args)?;
                self.template("unnest(_1)", array)?.with_system_type(Some(SystemType::Element))
            }
            _ => return self.defined_function(&name, &args),
        }))
    }

    fn defined_function(&mut self, name: &str, args: &[&E]) -> Result<Option<Typed>> {
        let is_called = |f: &&Function| f.0.contains(&name) && f.1.len() == args.len();
        let Some((_, parameters, result, definition, extras)) = FUNCTIONS.iter().find(is_called)
        else {
            return Ok(None);
        };
        let (system, pg) = self.system().expect("the caller has checked that");

        let mut values = self.arguments(args, parameters)?;
        for extra in *extras {
            let value = match extra {
                Constant(text) => typing::literal(text(system).into()),
                OfLogin(text) => typing::literal(text(self.login(name)?).into()),
                ById(entries) => self.looked_up(&values[0], &entries(system))?,
            };
            values.push(value);
        }

        let result = SystemType::named(result).expect("the type exists");
        let value = pg.convert(self.template(definition, values)?, &result.sql_type())?;
        Ok(Some(value.with_system_type(Some(result))))
    }

    /// Binds arguments as the types of their parameters.
    fn arguments(&mut self, written: &[&E], parameters: &[Base]) -> Result<Vec<Typed>> {
        let mut values = Vec::new();
        for (e, base) in written.iter().zip(parameters) {
            let ty = target((*base).into()).ty;
            if let Some(types) = self.parameters {
                types.expect(e, &Target { ty: ty.clone(), modifier: Modifier::Named(*base) });
            }

            let mut value = self.expr(e)?;
            if ty == SqlType::String {
                value = self.printed(value)?;
            }
            values.push(Typed::new(self.convert(value, &ty)?, ty));
        }
        Ok(values)
    }

    fn login(&self, function: &str) -> Result<&Login> {
        self.system().and_then(|(system, _)| system.login.as_deref()).ok_or_else(|| {
            if function == "user" {
                return Error::sql(SqlState::UndefinedColumn, "there is no column \"user\"");
            }
            let why = format!("{function} needs a session of PostgreSQL's protocol");
            Error::sql(SqlState::FeatureNotSupported, why)
        })
    }

    fn current_setting(&mut self, written: &[&E]) -> Result<Typed> {
        let values = self.arguments(written, &[Text, Bool])?;
        let texts = values.iter().map(|value| constant_text("current_setting", value));
        let texts = texts.collect::<Result<Vec<_>>>()?;

        let settings = &self.login("current_setting")?.settings;
        let found = texts[0].as_ref().map(|name| (name, settings.get(&name.to_lowercase())));
        if let Some((name, None)) = found
            && texts.get(1).is_none_or(|may_be_missing| may_be_missing.as_deref() == Some("false"))
        {
            return Err(Error::sql(
                SqlState::UndefinedObject,
                format!("there is no setting {name}"),
            ));
        }
        let value = text_or_null(found.and_then(|(_, value)| value.cloned()));
        self.template("CAST(_1 AS text)", vec![value])
    }

    /// Its value is the new one. The session makes the change; see [`setting_changes`].
    fn set_config(&mut self, written: &[&E]) -> Result<Typed> {
        self.login("set_config")?;
        Ok(self.arguments(written, &[Text, Text, Bool])?.remove(1))
    }
}

/// What the calls of `set_config` in a query ask for: a name, a value, and whether that ends with
/// the transaction. Fails unless each call is evaluated exactly once.
pub fn setting_changes(query: &Query) -> Result<Vec<(String, String, bool)>> {
    let text = &query.annotations;
    let count = text.mentions("set_config");
    if count == 0 {
        return Ok(Vec::new());
    }
    let refused = || {
        let why = "set_config needs a name and a value, and must be an item of a SELECT without \
                   FROM or WHERE: use SET or RESET";
        Error::sql(SqlState::FeatureNotSupported, why)
    };

    let ast::Statement::Query(tree) = &*query.tree else { return Err(refused()) };
    let select = tree.body.as_select().filter(|s| s.from.is_empty() && s.selection.is_none());
    let mut changes = Vec::new();
    for item in select.iter().flat_map(|select| &select.projection) {
        if let SelectItem::UnnamedExpr(E::Function(call))
        | SelectItem::ExprWithAlias { expr: E::Function(call), .. } = item
            && function_name(call) == "set_config"
        {
            let constant = |e| constant_text("set_config", &RowScope::default().bind(e, text)?);
            let args = arguments_of(call)?.into_iter().map(constant).collect::<Result<Vec<_>>>()?;
            let [Some(name), Some(value), is_local] = &args[..] else { return Err(refused()) };
            let is_local = is_local.as_deref().and_then(wellhead_expr::postgres::text::parse_bool);
            changes.push((name.clone(), value.clone(), is_local == Some(true)));
        }
    }
    if changes.len() == count { Ok(changes) } else { Err(refused()) }
}

fn text_or_null(text: Option<String>) -> Typed {
    typing::literal(text.map_or(Scalar::Null, Scalar::String))
}

fn version(_: &System) -> String {
    format!("PostgreSQL 15.0 (Wellhead {})", env!("CARGO_PKG_VERSION"))
}

fn database(system: &System) -> String {
    system.database().to_owned()
}

fn ids(oids: impl Iterator<Item = u32>) -> String {
    array_text(oids.map(|oid| Some(oid.to_string())))
}

/// The name of each type, in which `%` marks the place of the modifier.
fn type_templates(_: &System) -> Vec<(u32, String)> {
    let template = |ty: PgType| match ty.base {
        Bpchar | Varchar | Numeric if ty.is_array => ty.sql_name().replace('[', "%["),
        Bpchar | Varchar | Numeric => ty.sql_name() + "%",
        _ => ty.sql_name().replace(" with", "% with"),
    };
    all_types().map(|ty| (ty.oid(), template(ty))).chain([(0, "-".to_owned())]).collect()
}

fn constraint_definitions(system: &System) -> Vec<(u32, String)> {
    let keys = system.keys().map(|(_, key)| (key, "PRIMARY KEY"));
    let checks = system.tables.iter().flat_map(|object| &object.checks);
    let all = keys.chain(checks.map(|check| (check, "CHECK")));
    all.map(|(constraint, kind)| (constraint.oid, format!("{kind} ({})", constraint.body)))
        .collect()
}

fn index_definitions(system: &System, schema: &str) -> Vec<(u32, String)> {
    let definition = |(object, key): (&TableObject, &Constraint)| {
        let (index, table) = (identifier::quote(&key.name), identifier::quote(&object.table.name));
        let text =
            format!("CREATE UNIQUE INDEX {index} ON {schema}{table} USING btree ({})", key.body);
        (key.oid, text)
    };
    system.keys().map(definition).collect()
}

fn index_columns(system: &System) -> Vec<(u32, String)> {
    let names = |object: &TableObject| {
        array_text(object.table.key.iter().map(|name| Some(identifier::quote(name))))
    };
    system.keys().map(|(object, key)| (key.oid, names(object))).collect()
}
