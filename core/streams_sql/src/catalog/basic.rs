//! Recognizes the queries that releases up to 0.3 could express. In an application, such a query
//! keeps the column names of those releases, because the names of its stores are hashes of them.

use crate::expr::text::{ExprConverter, SourceText};
use crate::expr::{Expr, PROCTIME, Scalar, lit};
use sqlparser::ast::{self, JoinConstraint, JoinOperator as J, SelectItem, TableFactor};
use wellhead_sql::plan::arguments;
use wellhead_sql::syntax::{self, Annotations, Query, UnboundNames};

pub(super) fn is_basic(whole: &Query) -> bool {
    let clauses = &whole.annotations;
    if clauses.state_ttl_ms.is_some() || !clauses.versions.is_empty() {
        return false;
    }
    let ast::Statement::Query(outermost) = &*whole.tree else { return true };

    let (mut query, mut may_limit) = (outermost, whole.written_row_limit().is_some());
    loop {
        let mut ctes = query.with.iter().flat_map(|with| &with.cte_tables);
        if query.order_by.is_some()
            || query.fetch.is_some()
            || !std::mem::take(&mut may_limit) && query.limit_clause.is_some()
            || ctes.any(|cte| clauses.mentions(&cte.alias.name.value) != 1)
        {
            return false;
        }
        match &*query.body {
            ast::SetExpr::Query(inner) => query = inner,
            ast::SetExpr::Select(select) => {
                return Check { clauses, qualifiers: Vec::new() }.select(select);
            }
            _ => return false,
        }
    }
}

struct Check<'a> {
    clauses: &'a Annotations,
    qualifiers: Vec<String>,
}

impl Check<'_> {
    fn select(mut self, select: &ast::Select) -> bool {
        let ([from], ast::GroupByExpr::Expressions(groups, _)) =
            (&select.from[..], &select.group_by)
        else {
            return false;
        };
        matches!(select.distinct, None | Some(ast::Distinct::All))
            && select.top.is_none()
            && select.qualify.is_none()
            && select.distribute_by.is_empty()
            && self.table(&from.relation)
            && from.joins.iter().all(|join| self.table(&join.relation))
            && from.joins.iter().all(|join| self.join(join))
            && select.projection.iter().all(|item| self.item(item))
            && select.selection.iter().chain(&select.having).all(|e| self.expr(e).is_some())
            && groups.iter().all(|e| self.group(e))
    }

    fn table(&mut self, factor: &TableFactor) -> bool {
        let TableFactor::Table { name, alias, args: None, .. } = factor else { return false };
        let qualifier = alias.as_ref().map(|alias| alias.name.value.clone());
        self.qualifiers.push(qualifier.unwrap_or_else(|| syntax::dotted(name)));
        name.0.len() == 1 && alias.as_ref().is_none_or(|alias| alias.columns.is_empty())
    }

    fn join(&self, join: &ast::Join) -> bool {
        let (J::Join(on)
        | J::Inner(on)
        | J::CrossJoin(on)
        | J::Left(on)
        | J::LeftOuter(on)
        | J::FullOuter(on)) = &join.join_operator
        else {
            return false;
        };
        let more = self.clauses.join_at(syntax::table_position(&join.relation));
        if more.is_some_and(|more| more.ttl_ms.is_some() || more.is_asof) {
            return false;
        }

        let mut has_equality = matches!(on, JoinConstraint::Using(names) if !names.is_empty());
        let JoinConstraint::On(on) = on else { return has_equality };
        let are_plain = syntax::conjuncts(on).into_iter().all(|part| match part {
            ast::Expr::BinaryOp { left, op: ast::BinaryOperator::Eq, right } => {
                has_equality = true;
                self.expr(left).and(self.expr(right)).is_some()
            }
            other => self.expr(other) == Some(lit(true)),
        });
        are_plain && has_equality
    }

    fn item(&self, item: &SelectItem) -> bool {
        match item {
            SelectItem::UnnamedExpr(expr)
            | SelectItem::ExprWithAlias { expr, .. }
            | SelectItem::ExprWithAliases { expr, .. } => self.expr(expr).is_some(),
            SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
                *options == ast::WildcardAdditionalOptions::default()
            }
        }
    }

    fn group(&self, e: &ast::Expr) -> bool {
        let Some((window, _)) = self.clauses.window_of(e) else { return self.expr(e).is_some() };
        let time = syntax::arguments_of(window).ok().and_then(|all| all.first().copied());
        time.is_none_or(|time| match self.expr(time) {
            Some(Expr::Lit(Scalar::Int(_)) | Expr::Col(_)) => true,
            other => other.is_some_and(|e| arguments(&e, PROCTIME).is_some()),
        })
    }

    fn expr(&self, tree: &ast::Expr) -> Option<Expr> {
        ExprConverter::new(SourceText(""), &UnboundNames(&self.qualifiers)).subexpr(tree).ok()
    }
}
