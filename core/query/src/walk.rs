//! The AST visitor, as a trait object. sqlparser's generic visitor is compiled again for every
//! implementing type, which is slow.

use sqlparser::ast::{
    Expr, OrderBy, Query, Select, SelectItem, Statement, TableFactor, VisitMut, VisitorMut,
};
use std::ops::ControlFlow;
use wellhead_base::Error;

/// A visitor that may modify the AST.
pub trait AstVisitor {
    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        ControlFlow::Continue(())
    }
    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        ControlFlow::Continue(())
    }
    fn pre_visit_select(&mut self, _: &mut Select) -> ControlFlow<Error> {
        ControlFlow::Continue(())
    }
    fn pre_visit_table_factor(&mut self, _: &mut TableFactor) -> ControlFlow<Error> {
        ControlFlow::Continue(())
    }
    fn pre_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
        ControlFlow::Continue(())
    }
    fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
        ControlFlow::Continue(())
    }
}

struct Walk<'a>(&'a mut dyn AstVisitor);
impl VisitorMut for Walk<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        self.0.pre_visit_query(q)
    }
    fn post_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        self.0.post_visit_query(q)
    }
    fn pre_visit_select(&mut self, s: &mut Select) -> ControlFlow<Error> {
        self.0.pre_visit_select(s)
    }
    fn pre_visit_table_factor(&mut self, t: &mut TableFactor) -> ControlFlow<Error> {
        self.0.pre_visit_table_factor(t)
    }
    fn pre_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
        self.0.pre_visit_expr(e)
    }
    fn post_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
        self.0.post_visit_expr(e)
    }
}

pub fn walk(tree: &mut Statement, visitor: &mut dyn AstVisitor) -> ControlFlow<Error> {
    tree.visit(&mut Walk(visitor))
}
pub fn walk_expr(e: &mut Expr, visitor: &mut dyn AstVisitor) -> ControlFlow<Error> {
    e.visit(&mut Walk(visitor))
}
pub fn walk_items(items: &mut Vec<SelectItem>, visitor: &mut dyn AstVisitor) -> ControlFlow<Error> {
    items.visit(&mut Walk(visitor))
}

/// Looks at expressions alone, the inner ones first.
pub struct ExprVisitor<F>(pub F);
impl<F: FnMut(&mut Expr)> AstVisitor for ExprVisitor<F> {
    fn post_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
        (self.0)(e);
        ControlFlow::Continue(())
    }
}

/// Like [`ExprVisitor`], but skips subqueries, which have their own scope.
pub struct ScopeVisitor<F> {
    depth: usize,
    visit: F,
}
impl<F: FnMut(&mut Expr)> ScopeVisitor<F> {
    pub fn new(visit: F) -> Self {
        ScopeVisitor { depth: 0, visit }
    }
}
impl<F: FnMut(&mut Expr)> AstVisitor for ScopeVisitor<F> {
    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.depth += 1;
        ControlFlow::Continue(())
    }
    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }
    fn post_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
        if self.depth == 0 {
            (self.visit)(e);
        }
        ControlFlow::Continue(())
    }
}

/// Visits the expressions of a SELECT and its ORDER BY, inner ones first, but not its subqueries'.
pub(crate) fn visit_own_expressions(
    select: &mut Select,
    order: &mut Option<OrderBy>,
    visit: &mut dyn FnMut(&mut Expr),
) {
    let mut own = ScopeVisitor::new(visit);
    let _ = (select.visit(&mut Walk(&mut own)), order.visit(&mut Walk(&mut own)));
}
