//! Default column names: `sum(x)` is `sum_x`, as in a continuous query.

use super::from::Relation;
use crate::nodes::{args, called};
use sqlparser::ast::{DuplicateTreatment, Expr, FunctionArguments, Ident, Select, SelectItem};
use wellhead_streams::agg;
use wellhead_streams::expr::functions;

/// The scalar functions of streams for which one-off queries run DataFusion's implementation. It
/// supports more types and arguments, and released queries depend on it and on its column names.
#[rustfmt::skip]
pub const NATIVE: &[&str] = &[
    "array_append", "array_avg", "array_cat", "array_concat", "array_distinct", "array_except",
    "array_intersect", "array_join", "array_length", "array_max", "array_min", "array_position",
    "array_prepend", "array_remove_all", "array_reverse", "array_slice", "array_sort", "array_sum",
    "array_to_string", "array_union", "arrays_overlap", "cardinality", "date_format", "flatten",
    "generate_series", "make_array", "map", "map_entries", "map_keys", "map_values",
    "named_struct", "row",
];

/// Gives each column a name of its own.
pub fn names(s: &mut Select, relations: &[Relation]) {
    let mut taken: Vec<String> = Vec::new();
    for (place, item) in s.projection.iter_mut().enumerate() {
        let SelectItem::UnnamedExpr(e) = item else {
            if let SelectItem::ExprWithAlias { alias, .. } = item {
                taken.push(alias.value.clone());
            }
            continue;
        };
        let given = default_name(e, place, relations);
        let own = match e {
            Expr::Identifier(i) => i.value.clone(),
            Expr::CompoundIdentifier(parts) => {
                parts.last().map(|p| p.value.clone()).unwrap_or_default()
            }
            _ => String::new(),
        };
        let wanted = given.clone().unwrap_or_else(|| own.clone());
        let mut name = wanted.clone();
        if taken.contains(&name)
            && let Expr::CompoundIdentifier(parts) = e
            && given.is_none()
        {
            name = format!("{}_{own}", parts[0].value);
        }
        let mut n = 1;
        while taken.contains(&name) {
            name = format!("{wanted}_{n}");
            n += 1;
        }
        taken.push(name.clone());
        if given.is_some() || name != own {
            *item =
                SelectItem::ExprWithAlias { expr: e.clone(), alias: Ident::with_quote('"', name) };
        }
    }
}

/// The name of an unaliased expression; `None` for a column, which keeps its name.
fn default_name(e: &Expr, place: usize, relations: &[Relation]) -> Option<String> {
    match e {
        Expr::Identifier(_) => None,
        Expr::CompoundIdentifier(parts)
            if parts.len() == 2
                && relations.iter().any(|r| r.qualifier.value == parts[0].value) =>
        {
            None
        }
        Expr::Function(f) => {
            let name = called(f)?;
            if agg::resolve_name(&name).is_none()
                && functions::lookup(&name).is_some()
                && !NATIVE.contains(&name.as_str())
            {
                return Some(format!("col{place}"));
            }
            let distinct = matches!(&f.args, FunctionArguments::List(l)
                if matches!(l.duplicate_treatment, Some(DuplicateTreatment::Distinct)));
            let name = match agg::resolve_name(&name) {
                Some("count") if distinct => "count_distinct",
                // Released queries get this column name.
                Some(_) if name == "percentile_cont" => &name,
                Some(known) => agg::family(known),
                None => &name,
            };
            Some(match args(f).first() {
                Some(Expr::Identifier(c)) => format!("{name}_{}", c.value),
                Some(Expr::CompoundIdentifier(parts)) => format!("{name}_{}", parts.last()?.value),
                _ => name.to_owned(),
            })
        }
        _ => Some(format!("col{place}")),
    }
}
