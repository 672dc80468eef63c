//! Resolves the spellings that apply only where no column has the name: ksqlDB's pseudo-columns,
//! and a qualifier in another case.

use super::{Block, Relation};
use crate::expr::{Expr, Scalar, call, col};
use crate::plan::{WINDOW_END, WINDOW_START};
use crate::sql::extensions::{arguments, rewrite};
use crate::sql::{Item, names};
use wellhead_base::Result;

/// ksqlDB's pseudo-columns, and ours.
pub const SYNONYMS: [(&str, &str); 5] = [
    ("ROWTIME", "_timestamp"),
    ("ROWPARTITION", "_partition"),
    ("ROWOFFSET", "_offset"),
    ("WINDOWSTART", WINDOW_START),
    ("WINDOWEND", WINDOW_END),
];

pub(super) fn resolve(block: &mut Block) -> Result<()> {
    let q = &mut block.q;
    let qualifiers: Vec<String> = q.tables().map(|(from, _)| from.qualifier().to_owned()).collect();
    let mut columns: Vec<String> =
        block.inputs.iter().flatten().flat_map(Relation::columns).map(|(name, _)| name).collect();
    columns.extend(q.tables().flat_map(|(_, table)| table.columns.clone()));
    let is_column =
        |name: &str| !names::matching(name, columns.iter().map(String::as_str)).is_empty();
    let qualifier = |name: &str| {
        names::find(name, qualifiers.iter().map(String::as_str)).map(|i| &qualifiers[i])
    };
    let pseudo_column = |written: &str, aliases: &[String]| {
        let name = written.rsplit('.').next()?;
        let (_, ours) = SYNONYMS.iter().find(|(theirs, _)| theirs.eq_ignore_ascii_case(name))?;
        let prefix =
            if ours.starts_with('_') || is_column(ours) { written.strip_suffix(name)? } else { "" };
        let is_alias = aliases.iter().any(|alias| alias.eq_ignore_ascii_case(written));
        (!is_column(name) && !is_column(written) && !is_alias).then(|| format!("{prefix}{ours}"))
    };
    // The parser takes `O.id` for a member of the column O, unless O is exactly a qualifier.
    let qualified = |e: &Expr| {
        let [Expr::Col(of), Expr::Lit(Scalar::String(path))] = arguments(e, "json_get")? else {
            return None;
        };
        let (of, path) = (qualifier(of).filter(|_| !is_column(of))?, path.strip_prefix("$.")?);
        let (name, rest) = path.split_at(path.find(['.', '[']).unwrap_or(path.len()));
        let column = col(format!("{of}.{name}"));
        Some(if rest.is_empty() {
            column
        } else {
            call("json_get", [column, format!("${rest}").into()])
        })
    };
    for e in q.expressions_mut() {
        *e = rewrite(e, &mut |e| Ok(qualified(e)))?;
    }

    let replace = |e: &Expr, aliases: &[String]| {
        rewrite(e, &mut |e| {
            Ok(if let Expr::Col(name) = e { pseudo_column(name, aliases).map(col) } else { None })
        })
    };
    let mut aliases = Vec::new();
    for item in &mut q.items {
        match item {
            Item::All(of) => *of = of.as_ref().map(|of| qualifier(of).unwrap_or(of).clone()),
            Item::Expr { expr, name } => {
                if let Expr::Col(written) = expr
                    && pseudo_column(written, &[]).is_some()
                {
                    *name = name.take().or_else(|| written.rsplit('.').next().map(str::to_owned));
                } else {
                    aliases.extend(name.clone());
                }
                *expr = replace(expr, &[])?;
            }
        }
    }
    for e in q.expressions_mut() {
        *e = replace(e, &aliases)?;
    }
    let functions =
        q.places.extensions.tables.iter_mut().filter_map(|t| Some(&mut t.window.as_mut()?.time));
    for time in functions.chain(q.window.as_mut().and_then(|w| w.time.as_mut())) {
        if let Some(ours) = pseudo_column(time, &[]) {
            *time = ours;
        }
    }
    Ok(())
}
