//! Sorts and aggregates json by value in an engine that sees it as text.
//!
//! The statement is rewritten before it is planned, so this covers expressions over the columns of
//! tables and files, and their aliases in outer queries.

use super::{ExprRewriter, call, cast, dotted, sql_type};
use sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
    OrderByExpr, OrderByKind, Query, Select, SelectItem, SetExpr, Statement, Value, WindowType,
};
use std::ops::ControlFlow;
use wellhead::streams::Type;
use wellhead::streams::expr::json_order::argument_type;
use wellhead_base::Error;
use wellhead_query::walk::{AstVisitor, walk};

/// Separates a sort key from its value. It is a Unicode noncharacter.
const SEPARATOR: &str = "\u{fdd0}";

/// The aliased select items of a statement.
struct Aliases(Vec<(String, Expr)>);

impl AstVisitor for Aliases {
    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { expr, alias } = item {
                self.0.push((alias.value.clone(), expr.clone()));
            }
        }
        ControlFlow::Continue(())
    }
}

/// The name of a column, without its table.
fn column_name(e: &Expr) -> Option<&String> {
    match e {
        Expr::Identifier(name) => Some(&name.value),
        Expr::CompoundIdentifier(parts) if parts.len() == 2 => Some(&parts[1].value),
        _ => None,
    }
}

impl ExprRewriter {
    /// Finds the aliases that stand for json everywhere in the statement.
    pub(super) fn find_json_aliases(&mut self, statement: &mut Statement) {
        let mut aliases = Aliases(Vec::new());
        let _ = walk(statement, &mut aliases);
        let mut others = Vec::new();
        for (alias, expr) in aliases.0 {
            let value = extreme_of(&expr).unwrap_or(&expr);
            match self.type_of(value) {
                Some(Type::Json) if !self.known.contains_key(&alias) => {
                    self.json_aliases.insert(alias);
                }
                None if column_name(value) == Some(&alias) => {}
                _ => others.push(alias),
            }
        }
        self.json_aliases.retain(|alias| !others.contains(alias));
    }

    fn is_json_alias(&mut self, e: &Expr) -> bool {
        column_name(e).is_some_and(|name| self.json_aliases.contains(name))
            && self.type_of(e).is_none()
    }

    pub(super) fn compare_json_aliases(&mut self, e: &mut Expr) {
        use BinaryOperator::{Gt, GtEq, Lt, LtEq};
        if let Expr::BinaryOp { left, op: Lt | LtEq | Gt | GtEq, right } = e
            && self.is_json_alias(left)
            && self.is_json_alias(right)
        {
            (**left, **right) = (self.sort_key(left), self.sort_key(right));
        }
    }

    fn sort_key(&mut self, json: &Expr) -> Expr {
        if self.is_json_alias(json) {
            self.sort_key_of_text(json.clone())
        } else {
            call("json_sort_key", vec![json.clone()])
        }
    }

    pub(super) fn order_json_by_value(&mut self, query: &mut Query) {
        let Some(OrderByKind::Expressions(keys)) = query.order_by.as_mut().map(|o| &mut o.kind)
        else {
            return;
        };
        let SetExpr::Select(select) = &*query.body else { return };
        for key in keys {
            let sorted = selected(&key.expr, &select.projection).unwrap_or(&key.expr).clone();
            // SELECT DISTINCT can sort only by its output columns.
            let alias = select.projection.iter().find_map(|item| match item {
                SelectItem::ExprWithAlias { expr, alias } if *expr == sorted => Some(alias.clone()),
                _ => None,
            });
            if self.is_json(extreme_of(&sorted).unwrap_or(&sorted)) {
                // After grouping only the value's text is left, in which a string has no quotes.
                key.expr = self.sort_key_of_text(alias.map_or(sorted, Expr::Identifier));
            } else if let Some(alias) = alias.filter(|_| select.distinct.is_some()) {
                key.expr = Expr::Identifier(alias);
            }
        }
    }

    pub(super) fn aggregate_json_by_value(&mut self, e: &mut Expr) {
        let Expr::Function(f) = e else { return };
        if let Some(WindowType::WindowSpec(window)) = &mut f.over {
            self.by_sort_keys(&mut window.order_by);
        }
        let FunctionArguments::List(list) = &mut f.args else { return };
        for clause in &mut list.clauses {
            if let FunctionArgumentClause::OrderBy(keys) = clause {
                self.by_sort_keys(keys);
            }
        }
        let Some(reads) = argument_type(&dotted(&f.name).to_ascii_lowercase()) else { return };
        let args = list.args.iter_mut().filter_map(|arg| match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(arg)) => Some(arg),
            _ => None,
        });
        for arg in args.chain(f.within_group.iter_mut().map(|key| &mut key.expr)) {
            if !self.is_json(arg) {
                continue;
            }
            if reads != Type::Json {
                *arg = cast(arg.clone(), sql_type(&reads).expect("a scalar type"));
                continue;
            }
            let separator = Expr::value(Value::SingleQuotedString(SEPARATOR.to_owned()));
            let concat = |a, b| Expr::BinaryOp {
                left: Box::new(a),
                op: BinaryOperator::StringConcat,
                right: Box::new(b),
            };
            let key = self.sort_key(arg);
            *arg = concat(concat(key, separator.clone()), Expr::Nested(Box::new(arg.clone())));
            let last = Expr::value(Value::Number("-1".to_owned(), false));
            *e = call("split_part", vec![e.clone(), separator, last]);
            return;
        }
    }

    fn by_sort_keys(&mut self, keys: &mut [OrderByExpr]) {
        for key in keys {
            if self.is_json(&key.expr) {
                key.expr = self.sort_key(&key.expr);
            }
        }
    }

    fn sort_key_of_text(&mut self, text: Expr) -> Expr {
        const NAME: &str = "wellhead_sort_key";
        // The keys of strings start with "b".
        let key = wellhead::streams::expr::Expr::parse("coalesce(json_sort_key(x), 'b' || x)");
        let key = serde_json::to_string(&key.expect("a valid expression")).expect("it serializes");
        if self.udfs.iter().all(|(name, ..)| name != NAME) {
            let columns = vec![("x".to_owned(), "string".to_owned())];
            self.udfs.push((NAME.to_owned(), key, columns, "string".to_owned()));
        }
        call(NAME, vec![text])
    }

    fn is_json(&mut self, e: &Expr) -> bool {
        self.is_json_alias(e) || self.type_of(e) == Some(Type::Json)
    }

    fn type_of(&mut self, e: &Expr) -> Option<Type> {
        let registered = self.udfs.len();
        let found = self.typed(e).map(|(ty, _)| ty);
        self.udfs.truncate(registered);
        found
    }
}

/// The selected expression that a sort key names by alias or position.
fn selected<'a>(key: &Expr, items: &'a [SelectItem]) -> Option<&'a Expr> {
    let named = |(i, item): (usize, &'a SelectItem)| match (item, key) {
        (SelectItem::ExprWithAlias { expr, alias }, Expr::Identifier(name)) => {
            (alias.value == name.value).then_some(expr)
        }
        (
            SelectItem::ExprWithAlias { expr, .. } | SelectItem::UnnamedExpr(expr),
            Expr::Value(n),
        ) => {
            let has_star = items[..i].iter().any(|item| {
                matches!(item, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..))
            });
            (!has_star && n.to_string() == (i + 1).to_string()).then_some(expr)
        }
        _ => None,
    };
    items.iter().enumerate().find_map(named)
}

/// The argument of `min` or `max`.
fn extreme_of(e: &Expr) -> Option<&Expr> {
    let Expr::Function(f) = e else { return None };
    let FunctionArguments::List(list) = &f.args else { return None };
    let [FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))] = &list.args[..] else { return None };
    (argument_type(&dotted(&f.name).to_ascii_lowercase()) == Some(Type::Json)).then_some(arg)
}
