//! The operators and functions of `jsonb`. They also take a `json`, and those that select a part
//! of it keep that part's text.

use super::super::{self as engine, Typed, physical};
use super::functions::Definition;
use super::functions::Parameter::{Any, Array, Bool, Int, Json, More, Text, Texts};
use super::time::is_timestamp;
use super::{Target, each, json_text, kernel, list_of};
use crate::Postgres;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, call, lit};
use wellhead_expr::logical::SqlType;

const JSON: SqlType = SqlType::Json;

/// The name of a function also stands for that with `json`, unless `json_text` defines that.
pub(super) const DEFINITIONS: &[Definition] = &[
    (&["->"], &[Json, Text], |_, a| select("member", a)),
    (&["->"], &[Json, Int], |_, a| select("element", a)),
    (&["->>"], &[Json, Any], |pg, a| Ok(as_text(pg.call("->", a)?))),
    (&["#>"], &[Json, Texts], |_, a| select("path", a)),
    (&["#>>"], &[Json, Texts], |pg, a| Ok(as_text(pg.call("#>", a)?))),
    (&["jsonb_extract_path"], &[Json, Text, More], |pg, a| pg.call("#>", with_path(pg, a)?)),
    (&["jsonb_extract_path_text"], &[Json, Text, More], |pg, a| pg.call("#>>", with_path(pg, a)?)),
    (&["@>", "jsonb_contains"], &[Json, Json], |_, a| physical::call("_pg_json_contains", a)),
    (&["<@"], &[Any, Any], |pg, a| pg.call("@>", a.into_iter().rev().collect())),
    (&["jsonb_contained"], &[Json, Json], |pg, a| pg.call("<@", a)),
    (&["?", "jsonb_exists"], &[Json, Text], |pg, mut a| {
        let is_given = physical::call("is_not_null", vec![a[1].clone()])?;
        a = with_path(pg, a)?;
        engine::case(vec![(is_given, has(a, true)?)], None)
    }),
    (&["?|", "jsonb_exists_any"], &[Json, Texts], |_, a| has(a, false)),
    (&["?&", "jsonb_exists_all"], &[Json, Texts], |_, a| has(a, true)),
    (&["jsonb_concat"], &[Json, Json], |_, a| physical::call("_pg_json_concat", a)),
    (&["_json_delete", "jsonb_delete"], &[Json, Text], |pg, a| {
        physical::call("_pg_json_remove", with_path(pg, a)?)
    }),
    (&["_json_delete"], &[Json, Texts], |_, a| physical::call("_pg_json_remove", a)),
    (&["_json_delete"], &[Json, Int], |pg, a| pg.call("#-", with_path(pg, a)?)),
    (&["#-", "jsonb_delete_path"], &[Json, Texts], |_, a| {
        physical::call("_pg_json_remove_path", a)
    }),
    (&["jsonb_set"], &[Json, Texts, Json], |pg, mut a| {
        a.push(engine::literal(true.into()));
        pg.call("jsonb_set", a)
    }),
    (&["jsonb_set"], &[Json, Texts, Json, Bool], |_, a| physical::call("_pg_json_set", a)),
    (&["jsonb_insert"], &[Json, Texts, Json], |pg, mut a| {
        a.push(engine::literal(false.into()));
        pg.call("jsonb_insert", a)
    }),
    (&["jsonb_insert"], &[Json, Texts, Json, Bool], |_, a| physical::call("_pg_json_insert", a)),
    (&["jsonb_object"], &[Texts], |pg, mut a| {
        physical::call("_pg_json_object", vec![each(a.remove(0), &|text| pg.to_json(text, &JSON))?])
    }),
    (&["jsonb_object"], &[Texts, Texts], |_, a| physical::call("_pg_json_zip", a)),
    (&["jsonb_strip_nulls"], &[Json], |_, a| select("strip_nulls", a)),
    (&["jsonb_pretty"], &[Json], |_, a| physical::call("_pg_json_pretty", a)),
    (&["jsonb_typeof"], &[Json], |_, a| physical::call("_pg_json_typeof", a)),
    (&["jsonb_array_length"], &[Json], |_, a| {
        physical::call("cardinality", vec![physical::call("_pg_json_elements", a)?])
    }),
    (&["to_jsonb"], &[Any], |pg, mut a| pg.to_json(a.remove(0), &JSON)),
    (&["jsonb_build_array VARIADIC"], &[Array], |pg, mut a| pg.to_json(a.remove(0), &JSON)),
    (&["jsonb_build_object VARIADIC"], &[Array], |pg, mut a| {
        physical::call("_pg_json_object", vec![each(a.remove(0), &|v| pg.to_json(v, &JSON))?])
    }),
    (&["jsonb_extract_path VARIADIC"], &[Json, Texts], |pg, a| pg.call("#>", a)),
    (&["jsonb_extract_path_text VARIADIC"], &[Json, Texts], |pg, a| pg.call("#>>", a)),
    (&["jsonb_build_array"], &[More], |pg, a| {
        Ok(kernel("_pg_json_array", [pg.json_list(a, &JSON)?], JSON))
    }),
    (&["jsonb_build_object"], &[More], |pg, a| {
        check_pairs(&a)?;
        Ok(kernel("_pg_json_object", [pg.json_list(a, &JSON)?], JSON))
    }),
    (&["row"], &[More], |_, a| {
        let named = |(value, n): (Typed, u32)| [engine::literal(format!("f{n}").into()), value];
        engine::call("named_struct", a.into_iter().zip(1..).flat_map(named).collect())
    }),
    (&["_pairs_to_jsonb"], &[Any], |_, a| {
        physical::call("_pg_json_object", vec![physical::call("flatten", a)?])
    }),
    // These return the rows of a set-returning function as a list.
    (&["_jsonb_object_keys"], &[Json], |_, a| select("keys", a)),
    (&["_jsonb_array_elements"], &[Json], |_, a| select("elements", a)),
    (&["_jsonb_array_elements_text"], &[Json], |_, a| {
        each(select("elements", a)?, &|element| Ok(as_text(element)))
    }),
    // The names and types of the columns follow the value.
    (&["_jsonb_to_record"], &[Json, More], |pg, a| {
        let row = record(pg, a[0].clone(), &a[1..])?;
        let has_keys = physical::call("_pg_json_keys", vec![a[0].clone()])?;
        let is_object = physical::call("is_not_null", vec![has_keys])?;
        let row = engine::case(vec![(is_object, row)], None)?;
        Ok(kernel("make_array", [row.expr], list_of(row.ty)))
    }),
    (&["_jsonb_to_recordset"], &[Json, More], |pg, a| {
        let mut objects = physical::call("_pg_json_objects", vec![a[0].clone()])?;
        if a[0].ty != JSON {
            let are_objects = physical::call("is_not_null", vec![objects])?;
            objects =
                engine::case(vec![(are_objects, select("elements", a[..1].to_vec())?)], None)?;
        }
        each(objects, &|object| record(pg, object, &a[1..]))
    }),
    (&["_jsonb_each"], &[Json], |pg, a| members(pg, a, |value| value)),
    (&["_jsonb_each_text"], &[Json], |pg, a| members(pg, a, as_text)),
];

/// Calls the kernel for the type of the first argument, which any JSON in the result has too.
fn select(part: &str, args: Vec<Typed>) -> Result<Typed> {
    if args[0].ty == JSON {
        return physical::call(&format!("_pg_json_{part}"), args);
    }
    let value = physical::call(&format!("_pg_raw_json_{part}"), args)?;
    let ty = value.ty.map_scalars(&|ty| if *ty == JSON { SqlType::PgJson } else { ty.clone() });
    Ok(value.with_type(ty))
}

fn as_text(json: Typed) -> Typed {
    let name = if json.ty == JSON { "_pg_json_text" } else { "_pg_raw_json_text" };
    kernel(name, [json.expr], SqlType::String)
}

pub(super) fn check_pairs(args: &[Typed]) -> Result<()> {
    if args.len() % 2 == 1 {
        let why = "an object needs a value for each key";
        return Err(Error::sql(SqlState::InvalidParameterValue, why));
    }
    Ok(())
}

/// A JSON value, and the other arguments as one array of text.
fn with_path(pg: &Postgres, mut args: Vec<Typed>) -> Result<Vec<Typed>> {
    let steps = args.split_off(1).into_iter().map(|step| Ok(pg.text(step)?.expr));
    let path = call("make_array", steps.collect::<Result<Vec<_>>>()?);
    args.push(Typed::new(path, list_of(SqlType::String)));
    Ok(args)
}

fn has(mut args: Vec<Typed>, needs_all: bool) -> Result<Typed> {
    args.push(engine::literal(needs_all.into()));
    physical::call("_pg_json_has", args)
}

/// The keys and values of an object, as a list of rows.
fn members(pg: &Postgres, args: Vec<Typed>, convert: fn(Typed) -> Typed) -> Result<Typed> {
    let row = |key: Typed, value: Typed| {
        let value = convert(value);
        let ty = SqlType::Struct(vec![("key".into(), key.ty), ("value".into(), value.ty)]);
        Ok(kernel("named_struct", [lit("key"), key.expr, lit("value"), value.expr], ty))
    };
    let keys = select("keys", args.clone())?;
    if args[0].ty == JSON {
        return each(keys, &|key| row(key.clone(), pg.call("->", vec![args[0].clone(), key])?));
    }

    // A key may be repeated.
    let values = select("values", args)?;
    let count = physical::call("cardinality", vec![keys.clone()])?;
    let positions = physical::call("generate_series", vec![engine::literal(1.into()), count])?;
    each(positions, &|at| {
        row(pg.subscript(keys.clone(), at.clone())?, pg.subscript(values.clone(), at)?)
    })
}

/// Converts the members of an object to the columns whose names and types alternate in `columns`.
fn record(pg: &Postgres, object: Typed, columns: &[Typed]) -> Result<Typed> {
    let mut members = Vec::new();
    let mut args = Vec::new();
    for column in columns.chunks(2) {
        let [Some(name), Some(ty)] = [0, 1].map(|at| column.get(at).and_then(Typed::text)) else {
            return Err(needs_columns());
        };
        let member = pg.call("->", vec![object.clone(), column[0].clone()])?;
        let value = of_member(pg, member, &Target::parse(ty)?)?;
        members.push((name.to_owned(), value.ty));
        args.extend([lit(name), value.expr]);
    }

    if members.is_empty() {
        return Err(needs_columns());
    }
    Ok(Typed::new(call("named_struct", args), SqlType::Struct(members)))
}

fn needs_columns() -> Error {
    let why = "a function that returns records needs their columns, as in AS t (id integer)";
    Error::sql(SqlState::SyntaxError, why)
}

/// JSON's null becomes SQL's.
fn of_member(pg: &Postgres, member: Typed, target: &Target) -> Result<Typed> {
    let text = as_text(member.clone());
    let is_given = physical::call("is_not_null", vec![text.clone()])?;
    let given = engine::case(vec![(is_given, member)], None)?;
    match &target.ty {
        ty if ty.is_json() => pg.convert(given, ty),
        SqlType::List(of) if !of.physical().is_nested() => {
            let element = Target { ty: (**of).clone(), modifier: target.modifier };
            let elements = select("elements", vec![given])?;
            let value = |json| {
                if of.is_json() { pg.convert(json, of) } else { pg.assign(as_text(json), &element) }
            };
            each(elements, &value)
        }
        _ => pg.assign(text, target),
    }
}

impl Postgres {
    pub(super) fn json_list(&self, values: Vec<Typed>, ty: &SqlType) -> Result<Expr> {
        let values = values.into_iter().map(|value| Ok(self.to_json(value, ty)?.expr));
        Ok(call("make_array", values.collect::<Result<Vec<_>>>()?))
    }

    /// Converts a value to `jsonb` or to `json`.
    pub(super) fn to_json(&self, value: Typed, to: &SqlType) -> Result<Typed> {
        let quoted = |text: Typed| kernel("_pg_json_string", [text.expr], JSON);
        let parse = if *to == JSON { "_pg_json" } else { "_pg_raw_json" };
        let json = match &value.ty {
            ty if ty == to => value,
            SqlType::Null => super::null(&JSON),
            SqlType::Float | SqlType::Real => {
                // NaN and the infinities become strings.
                let text = self.text(value)?;
                let number = engine::casts::uncounted(kernel(parse, [text.expr.clone()], JSON));
                kernel("coalesce", [number.expr, quoted(text).expr], JSON)
            }
            &super::types::FIXED_NUMERIC | SqlType::Json | SqlType::PgJson => {
                kernel(parse, [self.text(value)?.expr], JSON)
            }
            ty if ty.is_numeric() || matches!(ty, SqlType::Bool | SqlType::Map(..)) => {
                Typed::new(value.expr.cast(JSON.physical()), JSON)
            }
            SqlType::List(_) | SqlType::Struct(_) if *to != JSON => {
                json_text::container(self, value, ",")?
            }
            SqlType::List(_) => {
                let elements = each(value, &|element| self.to_json(element, to))?;
                kernel("_pg_json_array", [elements.expr], JSON)
            }
            SqlType::Struct(_) => self.of_fields(value, &|fields| {
                let pairs = fields.into_iter().flat_map(<[Typed; 2]>::from);
                self.call("jsonb_build_object", pairs.collect())
            })?,
            ty if is_timestamp(ty) && *ty != SqlType::Date => {
                quoted(self.print_timestamp(value, true))
            }
            _ => quoted(self.text(value)?),
        };
        Ok(json.with_type(to.clone()))
    }
}
