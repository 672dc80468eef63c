//! The functions that build a `json`. They keep the order of keys, and have PostgreSQL's spaces.

use super::super::{self as engine, Typed, physical};
use super::functions::Definition;
use super::functions::Parameter::{Any, Array, Bool, More, Texts};
use super::json::check_pairs;
use super::{each, kernel};
use crate::Postgres;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar, lit};
use wellhead_expr::logical::SqlType;

const JSON: SqlType = SqlType::PgJson;

pub(super) const DEFINITIONS: &[Definition] = &[
    (&["to_json", "row_to_json", "array_to_json"], &[Any], |pg, mut a| {
        pg.to_json(a.remove(0), &JSON)
    }),
    (&["row_to_json", "array_to_json"], &[Any, Bool], |pg, mut a| match a[1].expr {
        Expr::Lit(Scalar::Bool(has_lines)) => {
            container(pg, a.remove(0), if has_lines { ",\n " } else { "," })
        }
        _ => Err(Error::sql(SqlState::FeatureNotSupported, "the layout must be true or false")),
    }),
    (&["json_build_array"], &[More], |pg, a| Ok(array(pg.json_list(a, &JSON)?, ", "))),
    (&["json_build_array VARIADIC"], &[Array], |pg, mut a| container(pg, a.remove(0), ", ")),
    (&["json_build_object"], &[More], |pg, a| {
        check_pairs(&a)?;
        Ok(object(pg.json_list(a, &JSON)?, [", ", " : ", ""]))
    }),
    (&["json_build_object VARIADIC"], &[Array], of_pairs),
    (&["json_object"], &[Texts], of_pairs),
    (&["json_object"], &[Texts, Texts], |pg, a| {
        let count = physical::call("cardinality", vec![a[0].clone()])?;
        let positions = physical::call("generate_series", vec![engine::literal(1.into()), count])?;
        let pairs = each(positions, &|at| {
            let pair = a.iter().map(|list| pg.subscript(list.clone(), at.clone()));
            pg.call("make_array", pair.collect::<Result<_>>()?)
        })?;
        let are_paired = physical::call("is_not_null", vec![physical::call("_pg_json_zip", a)?])?;
        let object = of_pairs(pg, vec![physical::call("flatten", vec![pairs])?])?;
        engine::case(vec![(are_paired, object)], None)
    }),
    // The results of json_agg and json_object_agg.
    (&["_rows_to_json"], &[Array], |pg, mut a| {
        let has_lines = matches!(&a[0].ty, SqlType::List(of) if of.physical().is_nested());
        container(pg, a.remove(0), if has_lines { ", \n " } else { ", " })
    }),
    (&["_pairs_to_json"], &[Any], |_, a| {
        Ok(object(physical::call("flatten", a)?.expr, [", ", " : ", " "]))
    }),
];

/// Converts a row or an array. `comma` separates its own parts, but not those within them.
pub(super) fn container(pg: &Postgres, value: Typed, comma: &str) -> Result<Typed> {
    if !matches!(value.ty, SqlType::Struct(_)) {
        return Ok(array(each(value, &|element| pg.to_json(element, &JSON))?.expr, comma));
    }
    pg.of_fields(value, &|fields| {
        let pairs = fields.into_iter().flat_map(<[Typed; 2]>::from).collect();
        Ok(object(pg.json_list(pairs, &JSON)?, [comma, ":", ""]))
    })
}

/// Keys and values alternate in an array.
fn of_pairs(pg: &Postgres, mut args: Vec<Typed>) -> Result<Typed> {
    let pairs = each(args.remove(0), &|element| pg.to_json(element, &JSON))?;
    Ok(object(pairs.expr, [", ", " : ", ""]))
}

fn array(elements: Expr, comma: &str) -> Typed {
    kernel("_pg_raw_json_array", [elements, lit(comma)], JSON)
}

fn object(pairs: Expr, [comma, colon, margin]: [&str; 3]) -> Typed {
    kernel("_pg_raw_json_object", [pairs, lit(comma), lit(colon), lit(margin)], JSON)
}
