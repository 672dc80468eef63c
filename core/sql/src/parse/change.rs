//! Parses the statements that change or drop the rows of a table.

use super::cursor::{TokenCursor, is_word};
use crate::syntax::{Action, Change, Kind, NewRows, OnConflict, Query, Statement, Update, Value};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};
use wellhead_base::{Result, SqlState};

type Assignments = Vec<(String, Value)>;
type Tokens = Vec<TokenWithSpan>;

impl TokenCursor<'_> {
    /// None for any other statement.
    pub fn postgres_statement(&mut self) -> Result<Option<Statement>> {
        let with = self.with_clause_of_change();
        let change = if self.at_word("INSERT") && !self.has_emit() {
            self.insert(with)?
        } else if self.accept("UPDATE") {
            self.update(with)?
        } else if self.accept_all(&["DELETE", "FROM"]) {
            self.delete(with)?
        } else if self.accept("TRUNCATE") {
            self.accept_before_name(&["TABLE"]);
            self.delete(with)?
        } else if self.at_table_copy() {
            self.table_copy()?
        } else if self.accept_all(&["ALTER", "TABLE"]) {
            return self.add_column().map(Some);
        } else {
            return self.drop_relation();
        };
        Ok(Some(Statement::Change(Box::new(change))))
    }

    /// Takes the WITH clause of an INSERT, UPDATE or DELETE, which its query gets.
    fn with_clause_of_change(&mut self) -> Tokens {
        if !self.at_word("WITH") || self.has_emit() {
            return Vec::new();
        }
        let start = self.p.index();
        let changes: [&[&str]; 3] = [&["INSERT", "INTO"], &["UPDATE"], &["DELETE", "FROM"]];
        let with = self.tokens_until(&[&changes[..], &[&["SELECT"]]].concat());
        let is_whole = with.last().is_some_and(|last| last.token == Token::RParen);
        if is_whole && changes.iter().any(|words| self.at_words(words)) {
            return with;
        }
        while self.p.index() > start {
            self.p.prev_token();
        }
        Vec::new()
    }

    /// Whether `CREATE TABLE [IF NOT EXISTS] name AS` and a query without EMIT follow.
    fn at_table_copy(&mut self) -> bool {
        let name_at =
            if self.at_words(&["CREATE", "TABLE", "IF", "NOT", "EXISTS"]) { 5 } else { 2 };
        self.at_words(&["CREATE", "TABLE"])
            && is_word(&self.p.peek_nth_token_ref(name_at + 1).token, "AS")
            && !self.has_emit()
    }

    fn table_copy(&mut self) -> Result<Change> {
        self.accept_all(&["CREATE", "TABLE"]);
        let if_not_exists = self.accept_all(&["IF", "NOT", "EXISTS"]);
        let table = self.name("a table")?;
        self.expect("AS")?;
        let tokens = self.tokens_until(&[]);
        let action = Action::Create { if_not_exists, rows: self.query_of(tokens)? };
        self.change((table.clone(), table), action)
    }

    fn insert(&mut self, with: Tokens) -> Result<Change> {
        ["INSERT", "INTO"].iter().try_for_each(|word| self.expect(word))?;
        let table = self.name("a table")?;
        let alias = if self.accept("AS") { self.name("an alias")? } else { table.clone() };
        let is_query = ["SELECT", "WITH", "VALUES"].iter().any(|w| is_word(self.peek_second(), w));
        let mut columns = None;
        if *self.peek() == Token::LParen && !is_query {
            columns = Some(self.column_names()?);
        }

        let rows = if self.accept_all(&["DEFAULT", "VALUES"]) {
            columns = Some(Vec::new());
            NewRows::Values(vec![Vec::new()])
        } else if !self.has_subquery_in_values() && self.accept("VALUES") {
            NewRows::Values(self.separated(&mut Self::row_of_values)?)
        } else {
            let tokens = self.tokens_until(&[&["ON", "CONFLICT"], &["RETURNING"]]);
            NewRows::Query(Box::new(self.query_of([with, tokens].concat())?))
        };
        let on_conflict =
            self.accept_all(&["ON", "CONFLICT"]).then(|| self.on_conflict()).transpose()?;
        self.change((table, alias), Action::Insert { columns, rows, on_conflict })
    }

    /// Such rows are a query, since only a query can read tables.
    fn has_subquery_in_values(&self) -> bool {
        let rest = (self.p.index()..).map(|at| &self.p.token_at(at).token);
        let is_end = |token: &&Token| {
            matches!(token, Token::EOF | Token::SemiColon)
                || ["CONFLICT", "RETURNING"].iter().any(|word| is_word(token, word))
        };
        rest.take_while(|token| !is_end(token)).any(|token| is_word(token, "SELECT"))
    }

    pub fn separated<T>(&mut self, item: &mut dyn FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.accept_token(&Token::Comma) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn column_names(&mut self) -> Result<Vec<String>> {
        self.expect_token(&Token::LParen)?;
        let names = self.separated(&mut |t| t.word("a column"))?;
        self.expect_token(&Token::RParen).map(|()| names)
    }

    fn row_of_values(&mut self) -> Result<Vec<Value>> {
        self.expect_token(&Token::LParen)?;
        let values = self.separated(&mut Self::value)?;
        self.expect_token(&Token::RParen).map(|()| values)
    }

    fn value(&mut self) -> Result<Value> {
        Ok(if self.accept("DEFAULT") { None } else { Some(self.parse_expr()?.e) })
    }

    fn on_conflict(&mut self) -> Result<OnConflict> {
        let mut columns = Vec::new();
        if *self.peek() == Token::LParen {
            columns =
                self.column_names().map_err(|e| e.with_state(SqlState::InvalidColumnReference))?;
            // It selects among partial indexes, and the key is not one.
            self.accept("WHERE").then(|| self.parse_expr()).transpose()?;
        } else if self.accept_all(&["ON", "CONSTRAINT"]) {
            // The key is the only constraint that can have a conflict.
            self.word("a constraint")?;
        }

        if self.accept_all(&["DO", "NOTHING"]) {
            return Ok(OnConflict { columns, assignments: Vec::new(), filter: None });
        }
        ["DO", "UPDATE", "SET"].iter().try_for_each(|word| self.expect(word))?;
        let assignments = self.assignments()?.0;
        let filter = self.accept("WHERE").then(|| self.parse_expr()).transpose()?;
        Ok(OnConflict { columns, assignments, filter: filter.map(|filter| filter.e) })
    }

    /// Parses `a = 1, (b, c) = (2, 3)`, and returns the tokens of each value too.
    fn assignments(&mut self) -> Result<(Assignments, Vec<Tokens>)> {
        let (mut assignments, mut tokens) = (Vec::new(), Vec::new());
        self.separated(&mut |t| {
            let is_row = *t.peek() == Token::LParen;
            let columns = if is_row { t.column_names()? } else { vec![t.word("a column")?] };
            if *t.peek() == Token::LBracket {
                let why = "a part of a column cannot be assigned: use jsonb_set, or slices and ||";
                return Err(t.unsupported(why));
            }

            t.expect_token(&Token::Eq)?;
            if is_row && is_word(t.peek_second(), "SELECT") {
                return Err(
                    t.unsupported("a subquery can give only one column: use UPDATE ... FROM")
                );
            }
            if is_row {
                t.accept("ROW");
            }
            for (nth, column) in columns.into_iter().enumerate() {
                if is_row {
                    t.expect_token(if nth == 0 { &Token::LParen } else { &Token::Comma })?;
                }
                let (start, value) = (t.p.index(), t.value()?);
                tokens.push(if value.is_some() { t.tokens_since(start) } else { words("NULL") });
                assignments.push((column, value));
            }
            if is_row { t.expect_token(&Token::RParen) } else { Ok(()) }
        })?;
        Ok((assignments, tokens))
    }

    /// Parses `table [[AS] alias]`, and returns its tokens too.
    fn target(&mut self) -> Result<((String, String), Tokens)> {
        let (start, table) = (self.p.index(), self.name("a table")?);
        let ends = ["SET", "USING", "WHERE", "RETURNING"].iter().any(|word| self.at_word(word));
        let has_alias = self.accept("AS") || !ends && matches!(self.peek(), Token::Word(_));
        let alias = if has_alias { self.name("an alias")? } else { table.clone() };
        Ok(((table, alias), self.tokens_since(start)))
    }

    fn update(&mut self, with: Tokens) -> Result<Change> {
        let (names, target) = self.target()?;
        self.check_not_hidden(&names.0, &with)?;
        self.expect("SET")?;
        let (assignments, values) = self.assignments()?;
        let update = self.matching_rows(with, target, "FROM", assignments, values)?;
        self.change(names, Action::Update(update))
    }

    fn delete(&mut self, with: Tokens) -> Result<Change> {
        let (names, target) = self.target()?;
        self.check_not_hidden(&names.0, &with)?;
        let update = self.matching_rows(with, target, "USING", Vec::new(), Vec::new())?;
        self.change(names, Action::Update(update))
    }

    /// The query that finds the rows would read a WITH query of the table's name instead.
    fn check_not_hidden(&self, table: &str, with: &[TokenWithSpan]) -> Result<()> {
        let mut depth = 0;
        for TokenWithSpan { token, .. } in with {
            depth += i32::from(*token == Token::LParen) - i32::from(*token == Token::RParen);
            if matches!(token, Token::Word(name) if depth == 0 && name.value.eq_ignore_ascii_case(table))
            {
                return Err(self.unsupported("a WITH query has the name of the table: rename it"));
            }
        }
        Ok(())
    }

    /// Parses the rest of UPDATE or DELETE, and makes a query of its tokens, which keep their
    /// positions. `keyword` precedes the other tables.
    fn matching_rows(
        &mut self,
        with: Tokens,
        target: Tokens,
        keyword: &str,
        assignments: Assignments,
        values: Vec<Tokens>,
    ) -> Result<Box<Update>> {
        let is_word = |t: &&TokenWithSpan| matches!(t.token, Token::Word(_));
        let alias = target.iter().rfind(is_word).cloned().expect("a table has a name");
        let (mut from, reads_others) = ([words("FROM"), target].concat(), self.accept(keyword));
        if reads_others {
            from.extend([words(","), self.tokens_until(&[&["WHERE"], &["RETURNING"]])].concat());
        }
        let start = self.p.index();
        let filter = self.accept("WHERE").then(|| self.parse_expr()).transpose()?;
        from.extend(self.tokens_since(start));

        let select = TokenWithSpan::new(Token::make_keyword("SELECT"), alias.span);
        let old = [with, vec![select, alias], words(". *")].concat();
        let mut all = old.clone();
        for (nth, value) in values.into_iter().enumerate() {
            all.extend([words(", ("), value, words(&format!(") AS _value{nth}"))].concat());
        }
        let (rows, old_rows) = ([all, from.clone()].concat(), [old, from].concat());
        let filter = filter.map(|filter| filter.e).filter(|_| !reads_others);
        let (rows, old_rows) = (self.query_of(rows)?, self.query_of(old_rows)?);
        Ok(Box::new(Update { assignments, filter, rows, old_rows, reads_others }))
    }

    fn change(&mut self, (table, alias): (String, String), action: Action) -> Result<Change> {
        let mut returning = Vec::new();
        if self.accept("RETURNING") {
            returning = self.separated(&mut |t| {
                let item = t.p.parse_select_item();
                t.parsed(item)
            })?;
        }
        let (action, returning) = (action.into(), returning.into());
        Ok(Change { table, alias, action, returning, text: self.annotations() })
    }

    pub fn tokens_since(&self, start: usize) -> Tokens {
        (start..self.p.index()).map(|at| self.p.token_at(at).clone()).collect()
    }

    /// Takes the tokens up to the first of these phrases outside of brackets.
    fn tokens_until(&mut self, phrases: &[&[&str]]) -> Tokens {
        let (mut tokens, mut depth) = (Vec::new(), 0);
        while !self.at_end() && (depth > 0 || !phrases.iter().any(|words| self.at_words(words))) {
            depth +=
                i32::from(*self.peek() == Token::LParen) - i32::from(*self.peek() == Token::RParen);
            tokens.push(self.p.next_token());
        }
        tokens
    }

    fn query_of(&self, tokens: Tokens) -> Result<Query> {
        let mut query = self.with_tokens(tokens).whole_query()?;
        // A topic's undeclared columns are found by the words of this text.
        self.text(self.start.0, self.location()).clone_into(&mut query.text);
        Ok(query)
    }

    fn add_column(&mut self) -> Result<Statement> {
        let table = self.name("a table")?;
        if !self.accept("ADD") {
            return Err(self.unexpected(
                "ALTER TABLE can only ADD COLUMN or set OWNER TO: use CREATE OR REPLACE TABLE",
            ));
        }
        self.accept("COLUMN");
        let if_not_exists = self.accept_all(&["IF", "NOT", "EXISTS"]);
        let (start, column) = (self.location(), self.word("a column")?);
        self.data_type()?;
        let definition = self.text_since(start).to_owned();
        if !self.at_end() {
            return Err(self.unexpected(
                "a new column cannot have a default or a constraint, since the stored rows would \
                 lack it: add it plain, and fill it with UPDATE",
            ));
        }
        Ok(Statement::AddColumn { table, column, definition, if_not_exists })
    }

    fn drop_relation(&mut self) -> Result<Option<Statement>> {
        let is_relation = !["SINK", "QUERY"].iter().any(|word| is_word(self.peek_second(), word));
        if !self.at_word("DROP") || !is_relation {
            return Ok(None);
        }
        let is_plain_view = is_word(self.peek_second(), "VIEW");
        let drop = self.statement()?;
        let Statement::Drop { kind, name, if_exists, delete_topic } = drop else {
            unreachable!("it starts with DROP")
        };
        if !delete_topic && self.accept_all(&["KEEP", "TOPIC"]) {
            return Ok(Some(Statement::Drop { kind, name, if_exists, delete_topic }));
        }
        let cascade = !self.accept("RESTRICT") && self.accept("CASCADE");
        let kind = if kind == Kind::GlobalTable { Kind::Table } else { kind };
        Ok(Some(Statement::DropWithData {
            is_plain_view,
            kind,
            name,
            if_exists,
            delete_topic,
            cascade,
        }))
    }
}

/// Tokens without a position.
pub(super) fn words(text: &str) -> Tokens {
    let tokens = wellhead_expr::expr::text::tokenize(text).expect("they are valid");
    tokens.into_iter().map(|t| TokenWithSpan::new(t.token, Span::empty())).collect()
}
