//! Parses CREATE PIPELINE and DROP PIPELINE.

use super::cursor::{TokenCursor, is_word};
use crate::syntax::{CreatePipeline, Parsed, Statement, option};
use sqlparser::tokenizer::Token;
use wellhead_base::Result;

const CREATE: [&[&str]; 2] = [&["CREATE", "PIPELINE"], &["CREATE", "OR", "REPLACE", "PIPELINE"]];

impl TokenCursor<'_> {
    pub fn pipeline_statement(&mut self) -> Result<Option<Statement>> {
        if self.accept_all(&["DROP", "PIPELINE"]) {
            let if_exists = self.accept_all(&["IF", "EXISTS"]);
            let name = self.name("a pipeline")?;
            // It always deletes its topics.
            self.accept_all(&["DELETE", "TOPIC"]);
            let cascade = !self.accept("RESTRICT") && self.accept("CASCADE");
            return Ok(Some(Statement::DropPipeline { name, if_exists, cascade }));
        }
        let replace = self.accept_all(CREATE[1]);
        if !replace && !self.accept_all(CREATE[0]) {
            return Ok(None);
        }

        let if_not_exists = self.accept_all(&["IF", "NOT", "EXISTS"]);
        let (name, with) = (self.name("a pipeline")?, self.options()?);
        ["AS", "BEGIN"].iter().try_for_each(|word| self.expect(word))?;
        let mut statements = Vec::new();
        while statements.is_empty() || !self.accept("END") {
            statements.push(self.pipeline_member()?);
        }
        let pipeline = CreatePipeline { name, replace, if_not_exists, with, statements };
        Ok(Some(Statement::CreatePipeline(pipeline)))
    }

    /// It may have OR REPLACE, so that a script of separate queries can be pasted.
    fn pipeline_member(&mut self) -> Result<Parsed> {
        let (position, start) = (self.position(), self.location());
        let refused = |t: &Self| {
            let why = "a pipeline has only CREATE MATERIALIZED VIEW, CREATE VIEW, and CREATE TABLE \
                       or STREAM with AS SELECT: put other statements outside it";
            t.source.error(start, why)
        };
        if self.at_end() {
            return Err(self.unexpected("expected a statement of the pipeline, or END"));
        }
        let mut is_other = !self.accept("CREATE");
        let kind = &self.p.peek_nth_token_ref(if self.at_word("OR") { 2 } else { 0 }).token;
        is_other |= ["SINK", "QUERY", "PIPELINE"].iter().any(|word| is_word(kind, word));
        if is_other {
            return Err(refused(self));
        }

        let statement = self.create().map_err(|e| position.annotate(&e))?.body().clone();
        if let Statement::Create { with, .. } = &statement
            && !matches!(&with[..], [(only, _)] if only == option::QUERY)
        {
            return Err(refused(self));
        }
        if !self.accept_token(&Token::SemiColon) {
            return Err(self.unexpected("expected a semicolon after each statement of a pipeline"));
        }
        while self.accept_token(&Token::SemiColon) {}
        Ok(Parsed { statement, text: String::new(), position })
    }
}

/// Whether the tokens end between the BEGIN and the END of a pipeline.
pub(super) fn ends_in_pipeline(tokens: &[&Token]) -> bool {
    let mut is_open = false;
    for statement in tokens.split(|token| **token == Token::SemiColon) {
        let has = |words: &[&str]| {
            let mut windows = statement.windows(words.len());
            windows.any(|found| found.iter().zip(words).all(|(token, word)| is_word(token, word)))
        };
        is_open &= !statement.first().is_some_and(|first| is_word(first, "END"));
        is_open |= CREATE.iter().any(|words| has(words)) && has(&["AS", "BEGIN"]);
    }
    is_open
}

#[cfg(test)]
mod tests {
    use crate::parse::{Grammar, is_complete, parse_script};
    use crate::syntax::Statement;

    const HEAD: &str = "CREATE OR REPLACE PIPELINE p WITH (memory = '9 MiB') AS BEGIN";
    const TABLE: &str = "CREATE TABLE t AS SELECT k, CASE WHEN n > 0 THEN 1 END AS x FROM s;";

    #[test]
    fn a_pipeline_is_one_statement() {
        let text = format!("{HEAD} {TABLE} CREATE OR REPLACE VIEW v AS SELECT k FROM t; END");
        let script = parse_script(&format!("{text}; DROP PIPELINE p"), Grammar::Cluster).unwrap();
        let Statement::CreatePipeline(pipeline) = &script[0].statement else { panic!() };
        let names: Vec<_> =
            pipeline.statements.iter().map(|s| s.statement.created_name()).collect();
        assert_eq!((names, script.len()), (vec![Some("t"), Some("v")], 2));
        assert_eq!(script[0].text, format!("{text}\nUSING DIALECT postgres"));

        assert!(!is_complete(&format!("{HEAD} {TABLE}")));
        assert!(is_complete(&format!("{text};")) && is_complete("CREATE PIPELINE p;"));
    }

    #[test]
    fn other_statements_are_refused() {
        for (body, expected) in [
            ("END", "a pipeline has only CREATE"),
            ("CREATE STREAM s (n int); END", "a pipeline has only CREATE"),
            ("CREATE SINK s FROM t; END", "a pipeline has only CREATE"),
            ("INSERT INTO s SELECT * FROM t; END", "a pipeline has only CREATE"),
            ("CREATE VIEW v AS SELECT k FROM t END", "expected a semicolon"),
            (TABLE, "or END"),
        ] {
            let e = parse_script(&format!("{HEAD} {body}"), Grammar::Cluster).unwrap_err();
            assert!(e.message().contains(expected), "{body}: {e}");
        }
        let e = parse_script(&format!("{HEAD} {TABLE} END"), Grammar::Application).unwrap_err();
        assert!(e.message().contains("run it on a connection"), "{e}");
    }
}
