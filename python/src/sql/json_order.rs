//! Sorts and aggregates json by value in an engine that sees it as text.
//!
//! The statement is rewritten before it is planned, so this covers expressions over the columns of
//! tables and files, but not the output of a subquery.

use super::{Writer, call, cast, dotted, sql_type};
use sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
    OrderByExpr, OrderByKind, Query, SelectItem, SetExpr, Value, WindowType,
};
use wellhead::streams::Type;
use wellhead::streams::expr::json_order::argument_type;

/// Separates a sort key from its value. It is a Unicode noncharacter.
const SEPARATOR: &str = "\u{fdd0}";

impl Writer {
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
            let key = call("json_sort_key", vec![arg.clone()]);
            *arg = concat(concat(key, separator.clone()), Expr::Nested(Box::new(arg.clone())));
            let last = Expr::value(Value::Number("-1".to_owned(), false));
            *e = call("split_part", vec![e.clone(), separator, last]);
            return;
        }
    }

    fn by_sort_keys(&mut self, keys: &mut [OrderByExpr]) {
        for key in keys.iter_mut().filter(|key| self.is_json(&key.expr)) {
            key.expr = call("json_sort_key", vec![key.expr.clone()]);
        }
    }

    fn sort_key_of_text(&mut self, text: Expr) -> Expr {
        const NAME: &str = "wellhead_sort_key";
        // The keys of strings start with "b".
        let key = wellhead::streams::expr::Expr::parse("coalesce(json_sort_key(x), 'b' || x)");
        let key = serde_json::to_string(&key.expect("a valid expression")).expect("it serializes");
        if self.made.iter().all(|(name, ..)| name != NAME) {
            let columns = vec![("x".to_owned(), "string".to_owned())];
            self.made.push((NAME.to_owned(), key, columns, "string".to_owned()));
        }
        call(NAME, vec![text])
    }

    fn is_json(&mut self, e: &Expr) -> bool {
        let registered = self.made.len();
        let found = self.typed(e).is_some_and(|(ty, _)| ty == Type::Json);
        self.made.truncate(registered);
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
