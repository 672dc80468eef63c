//! One-off queries: a SELECT without EMIT, as a standard SQL tree for a batch engine.
//!
//! GRACE has no effect here, because a one-off query sees every row and none is late.

use super::Position;
use sqlparser::ast;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_sql::syntax::{self, Annotations, RelationName};

/// The window functions in a one-off query's AST. Their arguments are an optional time column (by
/// default the record timestamp) and lengths in milliseconds.
pub const WINDOWS: [&str; 4] = ["TUMBLE", "HOP", "SESSION", "SLIDE"];

/// A parsed one-off query (a pull query in ksqlDB), with its source text.
#[derive(Clone, Debug, PartialEq)]
pub struct OneOffQuery {
    pub text: String,
    pub tree: Box<ast::Statement>,
    pub place: Position,
    /// Whether only the columns are requested: `DESCRIBE 'orders.csv'`, `DESCRIBE SELECT ...`.
    pub describes: bool,
    /// COPY writes text so that a spreadsheet does not evaluate it.
    pub escape_formulas: bool,
    annotations: Arc<Annotations>,
    relations: Vec<RelationName>,
}
impl OneOffQuery {
    pub(super) fn of(query: syntax::Query, describes: bool) -> OneOffQuery {
        let syntax::Query { tree, annotations, text, position, relations } = query;
        OneOffQuery {
            text,
            tree: Box::new(Arc::unwrap_or_clone(tree)),
            place: position,
            describes,
            escape_formulas: annotations.escape_formulas,
            annotations: Arc::new(annotations),
            relations,
        }
    }
    /// The streams, tables, views and files that its text names.
    #[doc(hidden)]
    pub fn relations(&self) -> Vec<RelationName> {
        self.relations.clone()
    }
    /// How often the query has this word, ignoring case.
    #[doc(hidden)]
    pub fn mentions(&self, word: &str) -> usize {
        self.annotations.mentions(word)
    }
    /// A function like `read_csv` that the query mentions.
    #[doc(hidden)]
    pub fn file_reader(&self) -> Option<&'static str> {
        syntax::READERS.into_iter().find(|name| self.mentions(name) > 0)
    }
    /// False if it was written on a connection with another time zone.
    #[doc(hidden)]
    pub fn is_in_utc(&self) -> bool {
        self.annotations.postgres.as_ref().is_none_or(wellhead_sql::Postgres::is_utc)
    }
    /// Whether the statement is an EXPLAIN.
    pub fn explains(&self) -> bool {
        matches!(*self.tree, ast::Statement::Explain { .. })
    }
}

/// A parsed query as the input of a batch engine.
pub fn one_off_query(query: &syntax::Query, describes: bool) -> Result<OneOffQuery> {
    wellhead_sql::with_large_stack(|| Ok(OneOffQuery::of(query.clone(), describes)))
}

/// Copying a deep tree needs a large stack.
impl From<&OneOffQuery> for syntax::Query {
    fn from(q: &OneOffQuery) -> syntax::Query {
        let (tree, annotations) = (q.tree.clone().into(), (*q.annotations).clone());
        let (text, relations) = (q.text.clone(), q.relations());
        syntax::Query { tree, annotations, text, position: q.place, relations }
    }
}

#[cfg(test)]
mod tests {
    use wellhead_sql::parse::Grammar;
    use wellhead_sql::syntax::Statement;

    fn parse(text: &str) -> wellhead_base::Result<Statement> {
        Ok(wellhead_sql::parse::parse_script(text, Grammar::Cluster)?.remove(0).statement)
    }

    fn tree(text: &str) -> (String, Vec<(i64, i64)>) {
        let Statement::OneOff { query, .. } = parse(text).expect(text) else { panic!("{text}") };
        (query.tree.to_string(), query.annotations.joins.iter().filter_map(|j| j.within).collect())
    }

    #[test]
    fn streaming_clauses_are_extracted() {
        for (text, want) in [
            (
                "SELECT count(*) FROM s GROUP BY k, TUMBLE(at, '1 day') GRACE '5s'",
                "SELECT count(*) FROM s GROUP BY k, TUMBLE(at, 86400000)",
            ),
            (
                "SELECT 1 FROM s GROUP BY TUMBLING(INTERVAL '10' SECOND)",
                "SELECT 1 FROM s GROUP BY TUMBLE(10000)",
            ),
            (
                "SELECT 1 FROM s WINDOW HOPPING (SIZE 10 SECONDS, ADVANCE BY 2 SECONDS)",
                "SELECT 1 FROM s GROUP BY HOP(10000, 2000)",
            ),
            (
                "SELECT 1 FROM s GROUP BY HOP(s.at, 10 SECONDS, 2 SECONDS)",
                "SELECT 1 FROM s GROUP BY HOP(s.at, 10000, 2000)",
            ),
            (
                "SELECT 1 FROM s WINDOW SESSION('5s') GROUP BY k",
                "SELECT 1 FROM s GROUP BY SESSION(5000), k",
            ),
            (
                "SELECT 1 FROM s WINDOW SLIDE('5s') HAVING true",
                "SELECT 1 FROM s GROUP BY SLIDE(5000) HAVING true",
            ),
            ("SELECT 1 FROM s WINDOW SLIDE('5s')", "SELECT 1 FROM s GROUP BY SLIDE(5000)"),
            (
                "SELECT sum(x) OVER w FROM s WINDOW w AS (ORDER BY x)",
                "SELECT sum(x) OVER w FROM s WINDOW w AS (ORDER BY x)",
            ),
        ] {
            assert_eq!(tree(text).0, want, "{text}");
        }

        let (text, within) = tree(
            "SELECT 1 FROM a JOIN b WITHIN '10s' GRACE '1s' ON a.x = b.x LEFT JOIN c AS d WITHIN \
             ('1s', '2s') ON a.x = d.x",
        );
        assert_eq!(text, "SELECT 1 FROM a JOIN b ON a.x = b.x LEFT JOIN c AS d ON a.x = d.x");
        assert_eq!(within, [(10_000, 10_000), (1_000, 2_000)]);
    }

    #[test]
    fn queries_without_emit_are_one_off() {
        let is = |text: &str| matches!(parse(text).unwrap(), Statement::OneOff { .. });
        for text in [
            "SELECT a FROM s ORDER BY a",
            "(SELECT 1) UNION (SELECT 2)",
            "WITH x AS (SELECT 1 AS emit) SELECT emit FROM x",
            "VALUES (1)",
            "COPY (SELECT 1) TO 'a.csv'",
            "EXPLAIN SELECT 1",
            "SELECT a FROM 'orders.csv'",
            "DESCRIBE 'orders.csv'",
            "DESC SELECT 1",
        ] {
            assert!(is(text), "{text}");
        }
        for text in [
            "SELECT a FROM s EMIT CHANGES",
            "EXPLAIN SELECT a FROM s EMIT CHANGES",
            "SHOW TOPICS",
            "DESCRIBE s",
        ] {
            assert!(!is(text), "{text}");
        }
    }

    #[test]
    fn error_positions_are_relative_to_the_script() {
        for (text, part) in [
            ("SHOW TOPICS;\nSELECT n FORM later", "line 2, column 15"),
            ("SELECT 1 FROM s GROUP BY HOP('5s')", "two lengths"),
            ("SELECT 1 FROM s GROUP BY TUMBLE(at)", "takes a duration"),
            ("SELECT 1 FROM s GROUP BY TUMBLE('5 parsecs')", "not a unit"),
            ("SELECT 1 FROM s GROUP BY TUMBLE('0s')", "not zero"),
        ] {
            let e = parse(text).expect_err(text);
            assert!(e.message().contains(part), "{text}: {}", e.message());
        }
    }
}
