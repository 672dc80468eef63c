//! Normalizes other SQL dialects before planning. It rewrites equivalent forms (`FROM orders`,
//! `read_csv('a.csv')`), rejects forms whose meaning differs between databases, and balances long
//! chains of conditions.

use crate::nodes::{args, binary, called, text_of};
use crate::walk::{AstVisitor, ExprVisitor, walk, walk_items};
use sqlparser::ast::{
    BinaryOperator, CopyLegacyCsvOption, CopyLegacyOption, CopyOption, CopySource, Expr,
    FunctionArg, FunctionArgExpr, Ident, LimitClause, ObjectName, Query, Select, SelectItem,
    SetExpr, SetOperator, SetQuantifier, Spanned, Statement, TableFactor, TopQuantity, Value,
    WildcardAdditionalOptions,
};
use sqlparser::parser::Parser;
use std::ops::ControlFlow;
use wellhead_base::{Error, Result};
use wellhead_streams::sql::{Dialect, Position};

/// The names of file-reading functions in other SQL dialects.
const READERS: [&str; 8] = [
    "read_csv",
    "read_csv_auto",
    "read_parquet",
    "parquet_scan",
    "read_json",
    "read_json_auto",
    "read_ndjson",
    "read_ndjson_auto",
];

/// Extensions that mark `name.ext` as a file instead of `schema.table`.
const FILES: [&str; 8] = ["csv", "tsv", "json", "jsonl", "ndjson", "parquet", "avro", "gz"];

pub fn normalize(tree: &mut Statement) -> Result<()> {
    // `COPY orders TO 'file'` copies the whole table.
    if let Statement::Copy { source: source @ CopySource::Table { .. }, .. } = tree
        && let CopySource::Table { table_name, columns } = &*source
    {
        let columns = if columns.is_empty() {
            "*".to_owned()
        } else {
            columns.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
        };
        let query = Parser::new(&Dialect)
            .try_with_sql(&format!("SELECT {columns} FROM {table_name}"))
            .and_then(|mut p| p.parse_query());
        *source = CopySource::Query(query.map_err(|e| Error::invalid_arg(e.to_string()))?);
    }
    if let Statement::Copy { options, legacy_options, .. } = tree {
        for option in legacy_options.drain(..) {
            options.push(copy_option(option)?);
        }
    }
    match walk(tree, &mut DialectRewriter) {
        ControlFlow::Break(e) => Err(e),
        ControlFlow::Continue(()) => Ok(()),
    }
}

fn number(n: u64) -> Expr {
    Expr::Value(Value::Number(n.to_string(), false).into())
}

struct DialectRewriter;
impl AstVisitor for DialectRewriter {
    /// `FETCH FIRST 2 ROWS ONLY` and `SELECT TOP 2` are `LIMIT 2`.
    fn pre_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        if let Some(op) = multiset_operator(&q.body) {
            let why = format!(
                "{op} ALL is not supported: number equal rows on both sides, as row_number() \
                 OVER (PARTITION BY a, b) AS n, and use {op}"
            );
            return ControlFlow::Break(Error::invalid_arg(why));
        }
        balance_unions(&mut q.body);
        let fetch = q
            .fetch
            .take_if(|f| !f.with_ties && !f.percent)
            .map(|f| f.quantity.unwrap_or_else(|| number(1)));
        let top = match &mut *q.body {
            SetExpr::Select(s) => {
                s.top.take_if(|t| !t.with_ties && !t.percent).and_then(|t| t.quantity)
            }
            _ => None,
        };
        let top = top.map(|t| match t {
            TopQuantity::Constant(n) => number(n),
            TopQuantity::Expr(e) => e,
        });
        let both = fetch.is_some() && top.is_some();
        let Some(n) = fetch.or(top) else { return ControlFlow::Continue(()) };
        match q.limit_clause.get_or_insert(LimitClause::LimitOffset {
            limit: None,
            offset: None,
            limit_by: Vec::new(),
        }) {
            LimitClause::LimitOffset { limit, .. } if limit.is_none() && !both => *limit = Some(n),
            _ => return ControlFlow::Break(Error::invalid_arg("a query can have only one LIMIT")),
        }
        ControlFlow::Continue(())
    }
    /// A bare `FROM orders` selects all columns.
    fn pre_visit_select(&mut self, s: &mut Select) -> ControlFlow<Error> {
        if s.projection.is_empty() {
            s.projection.push(SelectItem::Wildcard(WildcardAdditionalOptions::default()));
        }
        let mut windows = false;
        let _ = walk_items(
            &mut s.projection,
            &mut ExprVisitor(|e: &mut Expr| {
                windows |= matches!(e, Expr::Function(f) if f.over.is_some());
            }),
        );
        if let (true, Some(where_), [one]) = (windows, &mut s.selection, s.from.as_slice())
            && one.joins.is_empty()
        {
            hide_equivalence(where_);
        }
        ControlFlow::Continue(())
    }
    fn pre_visit_table_factor(&mut self, t: &mut TableFactor) -> ControlFlow<Error> {
        let TableFactor::Table { name, args: given, .. } = t else {
            return ControlFlow::Continue(());
        };
        if given.is_none() {
            // `FROM orders.csv`, where others want apostrophes too.
            let parts: Vec<&Ident> = name.0.iter().filter_map(|p| p.as_ident()).collect();
            if let [_, .., last] = parts.as_slice()
                && FILES.iter().any(|e| last.value.eq_ignore_ascii_case(e))
            {
                let (at, file) = (
                    parts[0].span,
                    parts.iter().map(|i| i.value.as_str()).collect::<Vec<_>>().join("."),
                );
                *name = ObjectName::from(vec![Ident::with_quote_and_span('\'', at, file)]);
            }
            return ControlFlow::Continue(());
        }
        let called = name.to_string().to_ascii_lowercase();
        if !READERS.contains(&called.as_str()) {
            return ControlFlow::Continue(());
        }
        let file = given.as_ref().and_then(|g| match g.args.as_slice() {
            [FunctionArg::Unnamed(FunctionArgExpr::Expr(e))] if g.settings.is_none() => text_of(e),
            _ => None,
        });
        let Some(file) = file else {
            let why = format!(
                "{called} takes only the file name, and detects the format: SELECT ... FROM \
                 'name.csv'"
            );
            return ControlFlow::Break(Error::invalid_arg(why));
        };
        *name = ObjectName::from(vec![Ident::with_quote('\'', file)]);
        *given = None;
        ControlFlow::Continue(())
    }
    fn pre_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
        balance(e);
        // `INTERVAL 7 DAY` is `INTERVAL '7' DAY`, also in the frame of a window.
        if let Expr::Interval(i) = e
            && let Expr::Value(v) = &mut *i.value
            && let Value::Number(n, _) = &v.value
        {
            v.value = Value::SingleQuotedString(n.clone());
        }
        let no = match e {
            Expr::BinaryOp { op: BinaryOperator::BitwiseXor, .. } => {
                "a ^ b is a power in some databases and XOR in others: write pow(a, b)"
            }
            Expr::SimilarTo { .. } => {
                "databases read the pattern of SIMILAR TO differently: write regexp_matches(text, \
                 'pattern')"
            }
            Expr::Function(f)
                if called(f).is_some_and(|n| n == "to_char")
                    && args(f)
                        .get(1)
                        .and_then(|p| text_of(p))
                        .is_some_and(|p| !p.contains('%')) =>
            {
                "a time pattern uses % specifiers: strftime(time, '%Y-%m-%d %H:%M:%S')"
            }
            _ => return ControlFlow::Continue(()),
        };
        let at = e.span().start;
        ControlFlow::Break(
            Position { line: at.line, column: at.column }.annotate(&Error::invalid_arg(no)),
        )
    }
}

/// Finds a set operator with ALL whose duplicate counts the engine would ignore.
fn multiset_operator(body: &SetExpr) -> Option<SetOperator> {
    let SetExpr::SetOperation { op, set_quantifier, left, right } = body else { return None };
    let all = matches!(set_quantifier, SetQuantifier::All | SetQuantifier::AllByName)
        && *op != SetOperator::Union;
    if all { Some(*op) } else { multiset_operator(left).or_else(|| multiset_operator(right)) }
}

/// `COPY ... TO 'file' CSV HEADER` means `(FORMAT csv, HEADER)`.
fn copy_option(option: CopyLegacyOption) -> Result<CopyOption> {
    Ok(match option {
        CopyLegacyOption::Delimiter(c) => CopyOption::Delimiter(c),
        CopyLegacyOption::Null(text) => CopyOption::Null(text),
        CopyLegacyOption::Header => CopyOption::Header(true),
        CopyLegacyOption::Csv(more) if more.iter().all(|o| *o == CopyLegacyCsvOption::Header) => {
            CopyOption::Format(Ident::new("csv"))
        }
        other => {
            return Err(Error::invalid_arg(format!(
                "{other} is not supported in COPY: its options are FORMAT, HEADER, DELIMITER, \
                 NULL and ESCAPE_FORMULAS, in parentheses"
            )));
        }
    })
}

/// Keeps `a + b = a` a condition. The engine would take both sides for the same column when it
/// sorts for a window, and then miss the order that it wanted.
fn hide_equivalence(e: &mut Expr) {
    match e {
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            hide_equivalence(left);
            hide_equivalence(right);
        }
        Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => {
            let value = |e: &Expr| matches!(e, Expr::Value(_));
            let column = |e: &Expr| matches!(e, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
            if !(value(left) || value(right) || column(left) && column(right)) {
                *e = Expr::IsTrue(Box::new(Expr::Nested(Box::new(e.clone()))));
            }
        }
        _ => {}
    }
}

/// The longest chain of conditions that stays as it was read.
const CHAIN: usize = 32;

/// Rebalances a chain `a OR b OR c ...` into an equivalent shallow tree, since the planner visits
/// the subtree of every node.
fn balance(e: &mut Expr) {
    let Expr::BinaryOp { op: op @ (BinaryOperator::And | BinaryOperator::Or), .. } = &*e else {
        return;
    };
    let op = op.clone();
    let (mut length, mut at) = (1, &*e);
    while let Expr::BinaryOp { left, op: o, .. } = at
        && *o == op
    {
        (length, at) = (length + 1, left);
    }
    if length <= CHAIN {
        return;
    }
    let mut parts = Vec::with_capacity(length);
    let mut rest = std::mem::replace(e, Expr::Value(Value::Null.into()));
    while let Expr::BinaryOp { left, op: o, right } = rest {
        if o != op {
            rest = Expr::BinaryOp { left, op: o, right };
            break;
        }
        parts.push(*right);
        rest = *left;
    }
    parts.push(rest);
    *e = balanced(parts, |left, right| binary(left, op.clone(), right));
}

/// The same for a chain of UNION, or of UNION ALL.
fn balance_unions(body: &mut SetExpr) {
    let SetExpr::SetOperation { op: op @ SetOperator::Union, set_quantifier, .. } = *body else {
        return;
    };
    let (mut parts, mut first) = (Vec::new(), &*body);
    while let SetExpr::SetOperation { op: SetOperator::Union, set_quantifier: q, left, right } =
        first
        && *q == set_quantifier
    {
        parts.push(&**right);
        first = left;
    }
    parts.push(first);
    if parts.len() > CHAIN {
        *body =
            balanced(parts.into_iter().cloned().collect(), |left, right| SetExpr::SetOperation {
                op,
                set_quantifier,
                left: Box::new(left),
                right: Box::new(right),
            });
    }
}

/// Joins operands, which are given from right to left, into a tree of logarithmic depth.
fn balanced<T>(mut parts: Vec<T>, join: impl Fn(T, T) -> T) -> T {
    parts.reverse();
    while parts.len() > 1 {
        let mut pairs = parts.into_iter();
        parts = std::iter::from_fn(|| {
            let left = pairs.next()?;
            Some(match pairs.next() {
                Some(right) => join(left, right),
                None => left,
            })
        })
        .collect();
    }
    parts.remove(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_streams::sql::{Statement as Ours, parse_script};

    fn settled(text: &str) -> String {
        let Ours::Ask(q) = parse_script(text).unwrap().remove(0).0 else {
            panic!("{text} is no question")
        };
        let mut tree = (*q.tree).clone();
        normalize(&mut tree).map_or_else(|e| e.message().to_owned(), |()| tree.to_string())
    }

    #[test]
    fn other_dialects_are_accepted_or_explained() {
        assert_eq!(settled("SELECT * FROM read_csv('a.csv') t"), "SELECT * FROM 'a.csv' t");
        assert_eq!(
            settled("SELECT user.name, user FROM orders.csv"),
            "SELECT user.name, user FROM 'orders.csv'"
        );
        assert_eq!(settled("SELECT user.tags[1] FROM t"), "SELECT user.tags[1] FROM t");
        assert_eq!(
            settled("COPY 'a.csv' (x) TO 'b.csv'"),
            "COPY (SELECT x FROM 'a.csv') TO 'b.csv'"
        );
        assert_eq!(
            settled("SELECT sum(a) OVER () FROM t WHERE a + b = a AND a = 1"),
            "SELECT sum(a) OVER () FROM t WHERE (a + b = a) IS TRUE AND a = 1"
        );
        assert_eq!(settled("SELECT TOP 2 a FROM t"), "SELECT a FROM t LIMIT 2");
        assert_eq!(
            settled("SELECT a FROM t OFFSET 1 ROWS FETCH NEXT 3 ROWS ONLY"),
            "SELECT a FROM t LIMIT 3 OFFSET 1 ROWS"
        );
        assert_eq!(
            settled("SELECT at + INTERVAL 7 DAY FROM t"),
            "SELECT at + INTERVAL '7' DAY FROM t"
        );
        for (text, part) in [
            ("SELECT 2 ^ 3", "pow(a, b)"),
            ("SELECT a FROM t WHERE a SIMILAR TO 'x%'", "regexp_matches"),
            ("SELECT to_char(at, 'YYYY') FROM t", "strftime"),
            ("SELECT * FROM read_csv('a.csv', header = true)", "only the file name"),
            ("SELECT a FROM t EXCEPT ALL SELECT a FROM u", "EXCEPT ALL is not supported"),
        ] {
            assert!(settled(text).contains(part), "{text}: {}", settled(text));
        }
        let second = settled("SELECT a FROM t\nWHERE a SIMILAR TO 'x%'");
        assert!(second.ends_with("(line 2, column 7)"), "{second}");
    }

    #[test]
    fn long_chains_are_balanced() {
        let chain: Vec<String> = (0..100).map(|i| format!("a = {i}")).collect();
        let question = format!("SELECT a FROM t WHERE {}", chain.join(" OR "));
        // Nothing changes its place.
        assert_eq!(settled(&question), question);
        let Ours::Ask(q) = parse_script(&question).unwrap().remove(0).0 else {
            panic!("it is a question")
        };
        let mut tree = (*q.tree).clone();
        normalize(&mut tree).unwrap();
        let (mut depth, mut deepest) = (0, 0);
        struct Depth<'a>(&'a mut usize, &'a mut usize);
        impl AstVisitor for Depth<'_> {
            fn pre_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
                *self.0 += 1;
                *self.1 = (*self.1).max(*self.0);
                ControlFlow::Continue(())
            }
            fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
                *self.0 -= 1;
                ControlFlow::Continue(())
            }
        }
        let _ = walk(&mut tree, &mut Depth(&mut depth, &mut deepest));
        assert!(deepest < 12, "{deepest}");
    }
}
