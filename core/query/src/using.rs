//! Merges the columns of `FULL JOIN ... USING (id)` with `coalesce`. DataFusion would take the left
//! side's column, which is null for unmatched right rows.

use crate::nodes::call;
use crate::walk::{AstVisitor, ScopeVisitor, walk_expr, walk_items};
use sqlparser::ast::{
    ExcludeSelectItem, Expr, GroupByExpr, Ident, JoinConstraint, JoinOperator, ObjectName, OrderBy,
    OrderByKind, Select, SelectItem, SelectItemQualifiedWildcardKind, WildcardAdditionalOptions,
};
use wellhead_base::{Error, Result};

/// `sides` are the names of what FROM reads, in their order.
pub fn merge_columns(s: &mut Select, order: &mut Option<OrderBy>, sides: &[Ident]) -> Result<()> {
    let shared = shared(s, sides)?;
    if shared.is_empty() {
        return Ok(());
    }
    in_order_by(order, &s.projection, &shared);
    in_projection(s, sides, &shared);
    let mut names = column_merger(&shared);
    let mut others: Vec<&mut Expr> = s.selection.iter_mut().chain(&mut s.having).collect();
    if let GroupByExpr::Expressions(groups, _) = &mut s.group_by {
        others.extend(groups);
    }
    for e in others {
        let _ = walk_expr(e, &mut names);
    }
    Ok(())
}

/// The columns that outer joins share, each with the expression that has the value of any side.
fn shared(s: &Select, sides: &[Ident]) -> Result<Vec<(Ident, Expr)>> {
    let [from] = s.from.as_slice() else { return Ok(Vec::new()) };
    if sides.len() != from.joins.len() + 1 {
        return Ok(Vec::new());
    }
    let mut shared: Vec<(Ident, Expr)> = Vec::new();
    for (i, join) in from.joins.iter().enumerate() {
        let (outer, constraint) = match &join.join_operator {
            JoinOperator::Right(c) | JoinOperator::RightOuter(c) | JoinOperator::FullOuter(c) => {
                (true, c)
            }
            JoinOperator::Join(c)
            | JoinOperator::Inner(c)
            | JoinOperator::Left(c)
            | JoinOperator::LeftOuter(c) => (false, c),
            _ => continue,
        };
        if outer && matches!(constraint, JoinConstraint::Natural) {
            return Err(Error::invalid_arg(
                "a NATURAL outer join is not supported: write FULL JOIN b USING (id)",
            ));
        }
        let JoinConstraint::Using(names) = constraint else { continue };
        for name in names.iter().filter_map(|n| n.0.last()).filter_map(|p| p.as_ident()) {
            let side = |of: &Ident| Expr::CompoundIdentifier(vec![of.clone(), name.clone()]);
            let known = shared.iter().position(|(n, _)| n.value == name.value);
            let left = known.map_or_else(|| side(&sides[0]), |at| shared[at].1.clone());
            if outer {
                let both = call("coalesce", vec![left, side(&sides[i + 1])]);
                match known {
                    Some(at) => shared[at].1 = both,
                    None => shared.push((name.clone(), both)),
                }
            }
        }
    }
    Ok(shared)
}

/// In ORDER BY, a selected column of that name takes precedence.
fn in_order_by(order: &mut Option<OrderBy>, projection: &[SelectItem], shared: &[(Ident, Expr)]) {
    let selected = |i: &Ident| {
        projection.iter().any(|p| match p {
            SelectItem::Wildcard(_) => true,
            SelectItem::UnnamedExpr(Expr::Identifier(n))
            | SelectItem::ExprWithAlias { alias: n, .. } => n.value == i.value,
            _ => false,
        })
    };
    if let Some(OrderBy { kind: OrderByKind::Expressions(list), .. }) = order {
        for o in list {
            if let Expr::Identifier(i) = &o.expr
                && !selected(i)
                && let Some((_, both)) = shared.iter().find(|(n, _)| n.value == i.value)
            {
                o.expr = both.clone();
            }
        }
    }
}

/// `*` has them first, and the others behind.
fn in_projection(s: &mut Select, sides: &[Ident], shared: &[(Ident, Expr)]) {
    let (mut items, mut names) = (Vec::new(), column_merger(shared));
    for item in std::mem::take(&mut s.projection) {
        match item {
            SelectItem::Wildcard(o) if o == WildcardAdditionalOptions::default() => {
                items.extend(
                    shared.iter().map(|(n, e)| SelectItem::ExprWithAlias {
                        expr: e.clone(),
                        alias: n.clone(),
                    }),
                );
                let but: Vec<ObjectName> =
                    shared.iter().map(|(n, _)| ObjectName::from(vec![n.clone()])).collect();
                // By their names, as the engine finds a column of several ambiguous otherwise.
                items.extend(sides.iter().map(|side| {
                    let of = SelectItemQualifiedWildcardKind::ObjectName(ObjectName::from(vec![
                        side.clone(),
                    ]));
                    SelectItem::QualifiedWildcard(
                        of,
                        WildcardAdditionalOptions {
                            opt_exclude: Some(ExcludeSelectItem::Multiple(but.clone())),
                            ..o.clone()
                        },
                    )
                }));
            }
            SelectItem::UnnamedExpr(Expr::Identifier(i)) => match shared
                .iter()
                .find(|(n, _)| n.value == i.value)
            {
                Some((_, e)) => items.push(SelectItem::ExprWithAlias { expr: e.clone(), alias: i }),
                None => items.push(SelectItem::UnnamedExpr(Expr::Identifier(i))),
            },
            mut other => {
                let mut one = vec![other];
                let _ = walk_items(&mut one, &mut names);
                other = one.remove(0);
                items.push(other);
            }
        }
    }
    s.projection = items;
}

/// Replaces each shared column with its `coalesce`.
fn column_merger(shared: &[(Ident, Expr)]) -> impl AstVisitor {
    ScopeVisitor::new(move |e| {
        if let Expr::Identifier(i) = e
            && let Some((_, both)) = shared.iter().find(|(n, _)| n.value == i.value)
        {
            *e = both.clone();
        }
    })
}
