//! Parses scripts for the cluster's catalog, which has statements that an application lacks: sinks,
//! pipelines, PAUSE, RESUME, SKIP, REPLAY and OWNER TO.

use super::cursor::{TokenCursor, is_word, offset};
use crate::syntax::{CreateQuery, CreateSink, RecoveryAction, Statement};
use sqlparser::tokenizer::Token;
use wellhead_base::Result;

impl TokenCursor<'_> {
    pub fn cluster_statement(&mut self) -> Result<Statement> {
        if let Some(statement) = self.pipeline_statement()? {
            return Ok(statement);
        } else if let Some(statement) = self.alter_owner()? {
            return Ok(statement);
        } else if self.postgres.is_some()
            && let Some(statement) = self.postgres_statement()?
        {
            return Ok(statement);
        }

        let replace = self.accept_all(&["CREATE", "OR", "REPLACE", "SINK"]);
        if replace || self.accept_all(&["CREATE", "SINK"]) {
            let if_not_exists = self.accept_all(&["IF", "NOT", "EXISTS"]);
            let name = self.name("a sink")?;
            self.expect("FROM")?;
            let (from, with) = (self.name("a stream or table")?, self.options()?);
            let sink = CreateSink { name, replace, if_not_exists, from, with };
            return Ok(Statement::CreateSink(sink));
        }

        if self.accept_all(&["DROP", "SINK"]) {
            let if_exists = self.accept_all(&["IF", "EXISTS"]);
            return Ok(Statement::DropSink { name: self.name("a sink")?, if_exists });
        }
        if self.accept_all(&["SHOW", "SINKS"]) || self.accept_all(&["LIST", "SINKS"]) {
            return Ok(Statement::ShowSinks);
        }

        if self.accept("PAUSE") {
            return self.query_name().map(Statement::Pause);
        }
        if self.accept("RESUME") {
            return self.query_name().map(Statement::Resume);
        }
        if self.accept("REPLAY") {
            return Ok(Statement::Recover {
                name: self.query_name()?,
                action: RecoveryAction::Replay,
            });
        }

        if self.accept("SKIP") {
            let Token::SingleQuotedString(record) = self.peek().clone() else {
                return Err(self.unexpected("a record such as 'orders-0@17'"));
            };
            self.p.next_token();
            self.expect("IN")?;
            return Ok(Statement::Recover {
                name: self.query_name()?,
                action: RecoveryAction::Skip(record),
            });
        }

        let is_last = matches!(self.p.peek_nth_token_ref(2).token, Token::SemiColon | Token::EOF);
        if (is_last || is_word(self.peek_second(), "QUERY")) && self.accept("EXPLAIN") {
            return self.query_name().map(Statement::ExplainStored);
        }
        if self.accept_all(&["EXPLAIN", "SCRIPT"]) {
            let rest = self.rest_of_script();
            return Ok(Statement::ExplainScript(self.with_clause(&rest)));
        }
        let changes = ["CREATE", "INSERT"].iter().any(|word| is_word(self.peek_second(), word));
        if changes && self.accept("EXPLAIN") {
            return Ok(Statement::DryRun(Box::new(self.cluster_statement()?)));
        }
        self.one_off_query()?.map_or_else(|| self.statement(), Ok)
    }

    /// None for any other statement.
    fn alter_owner(&mut self) -> Result<Option<Statement>> {
        const KINDS: [&str; 7] =
            ["table", "materialized view", "view", "stream", "sink", "query", "pipeline"];
        let token = |at: usize| &self.p.peek_nth_token_ref(at).token;
        // OWNER follows ALTER MATERIALIZED VIEW IF EXISTS schema.name at the latest.
        let mut ahead = (2..=8).take_while(|at| *token(*at) != Token::SemiColon);
        let sets_owner = self.at_word("ALTER")
            && ahead.any(|at| is_word(token(at), "OWNER") && is_word(token(at + 1), "TO"));
        if !(sets_owner && self.accept("ALTER")) {
            return Ok(None);
        }
        let words = |kind: &'static str| kind.split(' ').collect::<Vec<_>>();
        let Some(kind) = KINDS.into_iter().find(|kind| self.accept_all(&words(kind))) else {
            let kinds = KINDS.join(", ").to_uppercase();
            return Err(self.unexpected(format!("only these have an owner: {kinds}")));
        };
        let if_exists = self.accept_all(&["IF", "EXISTS"]);
        let name = self.name(&format!("a {kind}"))?;
        ["OWNER", "TO"].iter().try_for_each(|word| self.expect(word))?;
        let is_caller =
            ["CURRENT_USER", "CURRENT_ROLE", "SESSION_USER"].iter().any(|word| self.accept(word));
        let owner = if is_caller { None } else { Some(self.word("a user")?) };
        Ok(Some(Statement::AlterOwner { kind, name, if_exists, owner }))
    }

    pub fn named_insert(&mut self, replace: bool) -> Result<Statement> {
        let if_not_exists = self.accept_all(&["IF", "NOT", "EXISTS"]);
        let (name, with) = (self.name("a query")?, self.options()?);
        ["AS", "INSERT", "INTO"].iter().try_for_each(|word| self.expect(word))?;
        let insert = Statement::Insert { into: self.name("a stream")?, query: self.query()? };
        let query = CreateQuery { name, replace, if_not_exists, with };
        Ok(Statement::NamedInsert(query, Box::new(insert)))
    }

    pub fn rest_of_script(&mut self) -> String {
        let start = offset(&self.script, self.location());
        while self.p.next_token().token != Token::EOF {}
        let blanked = |(at, c)| if at < start && c != '\n' { ' ' } else { c };
        self.script.char_indices().map(blanked).collect()
    }

    fn query_name(&mut self) -> Result<String> {
        self.accept_before_name(&["QUERY", "SINK"]);
        self.name("a query")
    }
}
