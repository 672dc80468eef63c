//! A query that goes on: SELECT with its joins, groups and windows. Words that SQL has not (EMIT,
//! WITHIN, GRACE, TUMBLE...) are read here.

use super::super::{From, Item, Join, Place, Places, Query, Windowed};
use super::cursor::{Text, placed};
use super::scope::Scope;
use crate::agg::aggregate_in;
use crate::expr::Expr;
use crate::expr::text::{Reader, Tree};
use crate::plan::{Emit, How, Window};
use sqlparser::tokenizer::Token;
use std::cell::RefCell;
use wellhead_base::{Error, Result};

/// What a query that goes on cannot do, and what does it.
const NEVER: [(&str, &str); 6] = [
    ("ORDER", "a stream has no end, so it cannot be sorted"),
    ("UNION", "INSERT INTO the same stream from several queries"),
    ("INTERSECT", "JOIN finds what is in both"),
    ("EXCEPT", "a LEFT JOIN finds what is not in the other"),
    ("OFFSET", "WHERE _offset >= n begins there"),
    ("QUALIFY", "GROUP BY with a window keeps one row of each"),
];

enum Raw {
    All(Option<String>),
    Expr(Tree, Option<String>),
}

/// A query as it is written. Names mean something only when the streams are known, which come later
/// in the text.
struct Clauses {
    items: Vec<Raw>,
    from: From,
    joins: Vec<(Join, Tree)>,
    filter: Option<Tree>,
    group_by: Vec<Tree>,
    window: Option<Windowed>,
    having: Option<Tree>,
    emit: Option<Emit>,
    limit: Option<u64>,
    places: Places,
}

impl Text<'_> {
    pub fn query(&mut self) -> Result<Query> {
        let Clauses {
            items,
            from,
            joins,
            filter,
            group_by,
            window,
            having,
            emit,
            limit,
            mut places,
        } = self.clauses()?;
        let sources: Vec<&From> =
            std::iter::once(&from).chain(joins.iter().map(|j| &j.0.with)).collect();
        for (i, s) in sources.iter().enumerate().skip(1) {
            if sources[..i].iter().any(|t| t.shown() == s.shown()) {
                let e = Error::invalid_arg(format!(
                    "two streams of the query are called {}: give one an alias",
                    s.shown()
                ));
                return Err(places.joins[i - 1].of(&e));
            }
        }
        let scope = Scope { sources: &sources, seen: RefCell::default() };
        let reader = Reader::new(self.source, &scope);
        let items = items
            .into_iter()
            .map(|i| match i {
                Raw::All(of) => Ok(Item::All(of)),
                Raw::Expr(e, name) => Ok(Item::Expr { expr: reader.expr(&e)?, name }),
            })
            .collect::<Result<Vec<_>>>()?;
        let one = |e: &Option<Tree>| e.as_ref().map(|e| reader.expr(e)).transpose();
        let filter = one(&filter)?;
        if let Some(e) = filter.as_ref().and_then(aggregate_in) {
            let e = Error::invalid_arg(format!(
                "{e} is an aggregate: conditions on those stand in HAVING, not in WHERE"
            ));
            return Err(places.filter.of(&e));
        }
        let group_by = group_by.iter().map(|e| reader.expr(e)).collect::<Result<Vec<_>>>()?;
        if let Some((at, e)) =
            places.groups.iter().zip(&group_by).find_map(|(at, e)| Some((at, aggregate_in(e)?)))
        {
            return Err(
                at.of(&Error::invalid_arg(format!("{e} is an aggregate and cannot be grouped by")))
            );
        }
        let having = one(&having)?;
        let on = |(j, on): &(Join, Tree)| {
            equal(&reader.expr(on)?, j.with.shown()).map_err(|e| placed(on.at).of(&e))
        };
        let on: Vec<Vec<(Expr, Expr)>> = joins.iter().map(on).collect::<Result<_>>()?;
        let joins =
            joins.iter().map(|j| j.0.clone()).zip(on).map(|(j, on)| Join { on, ..j }).collect();
        places.names.extend(scope.seen.take());
        Ok(Query {
            items,
            from: from.clone(),
            joins,
            filter,
            group_by,
            window,
            having,
            emit,
            limit,
            places,
        })
    }
    fn clauses(&mut self) -> Result<Clauses> {
        self.wants("SELECT")?;
        if self.sees("DISTINCT") {
            return Err(self.unexpected(
                "SELECT DISTINCT never ends over a stream: GROUP BY the columns, with count(*)",
            ));
        }
        let mut places = Places::default();
        let items = self.items(&mut places)?;
        self.wants("FROM")?;
        let at = self.place();
        let from = self.from()?;
        places.names.push((from.name.clone(), at));
        let mut joins = Vec::new();
        while let Some(how) = self.join_word()? {
            let at = self.place();
            places.joins.push(at);
            joins.push(self.join(how)?);
            places.names.push((joins.last().expect("it was just read").0.with.name.clone(), at));
        }
        let filter = self.condition("WHERE", &mut places.filter)?;
        let (group_by, window) = self.groups(&mut places)?;
        let having = self.condition("HAVING", &mut places.having)?;
        let (mut emit, mut limit) = (self.emit()?, None);
        places.limit = self.place();
        if self.takes("LIMIT") {
            limit = Some(self.count("LIMIT")?);
            emit = emit.or(self.emit()?);
        }
        for (word, why) in NEVER {
            if self.sees(word) {
                return Err(
                    self.unexpected(format!("there is no {word} in a query that goes on: {why}"))
                );
            }
        }
        Ok(Clauses { items, from, joins, filter, group_by, window, having, emit, limit, places })
    }
    fn items(&mut self, places: &mut Places) -> Result<Vec<Raw>> {
        let mut items = Vec::new();
        loop {
            places.items.push(self.place());
            items.push(self.item()?);
            if !self.takes_token(&Token::Comma) {
                break;
            }
        }
        Ok(items)
    }
    /// What stands behind a word, if that comes next, and where.
    fn condition(&mut self, word: &str, at: &mut Place) -> Result<Option<Tree>> {
        if !self.takes(word) {
            return Ok(None);
        }
        *at = self.place();
        self.tree().map(Some)
    }
    /// WINDOW and GROUP BY; the window may stand in either.
    fn groups(&mut self, places: &mut Places) -> Result<(Vec<Tree>, Option<Windowed>)> {
        let mut group_by = Vec::new();
        let mut window = None;
        if self.takes("WINDOW") {
            places.window = self.place();
            window = Some(self.window()?);
        }
        if self.takes("GROUP") {
            self.wants("BY")?;
            loop {
                let at = self.place();
                if ["TUMBLE", "HOP", "SESSION", "SLIDE"]
                    .iter()
                    .any(|w| self.sees_then(w, &Token::LParen))
                {
                    if window.is_some() {
                        return Err(self.unexpected("a query has one window"));
                    }
                    places.window = at;
                    window = Some(self.window()?);
                } else {
                    places.groups.push(at);
                    group_by.push(self.tree()?);
                }
                if !self.takes_token(&Token::Comma) {
                    break;
                }
            }
        }
        Ok((group_by, window))
    }
    fn item(&mut self) -> Result<Raw> {
        if self.takes_token(&Token::Mul) {
            return Ok(Raw::All(None));
        }
        if let [Token::Word(w), Token::Period, Token::Mul] = &self.p.peek_tokens::<3>() {
            (0..3).for_each(|_| self.p.advance_token());
            return Ok(Raw::All(Some(w.value.clone())));
        }
        let e = self.tree()?;
        Ok(Raw::Expr(e, self.alias("the column")?))
    }
    fn from(&mut self) -> Result<From> {
        if *self.next() == Token::LParen {
            return Err(self.unexpected(
                "a query inside a query: CREATE STREAM ... AS SELECT it first, and name it here",
            ));
        }
        let name = self.name("a stream or table")?;
        let alias = self.alias("the stream")?;
        if *self.next() == Token::Comma {
            return Err(self.unexpected("streams are joined by JOIN ... ON, not by a comma"));
        }
        Ok(From { name, alias })
    }

    fn join_word(&mut self) -> Result<Option<How>> {
        if self.takes("JOIN") {
            return Ok(Some(How::Inner));
        }
        let how = if self.takes("INNER") {
            How::Inner
        } else if self.takes("LEFT") {
            How::Left
        } else if self.takes("FULL") {
            How::Outer
        } else if self.sees("RIGHT") || self.sees("CROSS") {
            return Err(self.unexpected(
                "a join is JOIN, LEFT JOIN or FULL OUTER JOIN: turn the sides of a right join \
                 round",
            ));
        } else {
            return Ok(None);
        };
        if how != How::Inner {
            self.takes("OUTER");
        }
        self.wants("JOIN")?;
        Ok(Some(how))
    }
    fn join(&mut self, how: How) -> Result<(Join, Tree)> {
        let with = self.from()?;
        let mut within = None;
        let mut grace_ms = None;
        if self.takes("WITHIN") {
            within = Some(if self.takes_token(&Token::LParen) {
                let before = self.duration("WITHIN")?;
                self.wants_token(&Token::Comma)?;
                let after = self.duration("WITHIN")?;
                self.wants_token(&Token::RParen)?;
                (before, after)
            } else {
                let d = self.duration("WITHIN")?;
                (d, d)
            });
        }
        if self.takes("GRACE") {
            self.takes("PERIOD");
            grace_ms = Some(self.duration("GRACE")?);
        }
        self.wants("ON")?;
        let on = self.tree()?;
        Ok((Join { how, with, within, grace_ms, on: Vec::new() }, on))
    }

    fn window(&mut self) -> Result<Windowed> {
        let word = self.name("a window")?.to_ascii_uppercase();
        self.wants_token(&Token::LParen)?;
        let next = self.second().clone();
        let time = match self.next() {
            Token::Word(w) if next == Token::Comma && !w.value.eq_ignore_ascii_case("INTERVAL") => {
                Some(w.value.clone())
            }
            _ => None,
        };
        if time.is_some() {
            self.p.advance_token();
            self.p.advance_token();
        }
        let size_ms = self.duration(&word)?;
        let window = match word.as_str() {
            "TUMBLE" | "TUMBLING" => Window::Tumbling { size_ms },
            "SESSION" => Window::Session { gap_ms: size_ms },
            "SLIDE" | "SLIDING" => Window::Sliding { size_ms },
            "HOP" | "HOPPING" => {
                if !self.takes_token(&Token::Comma) {
                    return Err(self.unexpected(
                        "HOP('10s', '2s') has two lengths: of the window, and from one to the next",
                    ));
                }
                Window::Hopping { size_ms, advance_ms: self.duration(&word)? }
            }
            _ => {
                return Err(
                    self.unexpected(format!("{word} is no window: TUMBLE, HOP, SESSION or SLIDE"))
                );
            }
        };
        self.wants_token(&Token::RParen)?;
        let grace_ms = if self.takes("GRACE") {
            self.takes("PERIOD");
            Some(self.duration("GRACE")?)
        } else {
            None
        };
        Ok(Windowed { window, time, grace_ms })
    }
    fn emit(&mut self) -> Result<Option<Emit>> {
        if !self.takes("EMIT") {
            return Ok(None);
        }
        for (word, emit) in
            [("FINAL", Emit::Final), ("CHANGES", Emit::Changes), ("EVERY", Emit::Every)]
        {
            if self.takes(word) {
                return Ok(Some(emit));
            }
        }
        Err(self.unexpected("after EMIT stands FINAL, CHANGES or EVERY"))
    }
}

/// `a.x = b.y AND ...` as pairs, the joined stream's column second.
fn equal(on: &Expr, right: &str) -> Result<Vec<(Expr, Expr)>> {
    let parts = match on {
        Expr::Call { name, args } if name == "and" => args.as_slice(),
        _ => std::slice::from_ref(on),
    };
    let of_right = |e: &Expr| {
        e.columns().iter().all(|c| c.strip_prefix(right).is_some_and(|r| r.starts_with('.')))
    };
    let of_left = |e: &Expr| {
        !e.columns().iter().any(|c| c.strip_prefix(right).is_some_and(|r| r.starts_with('.')))
    };
    parts
        .iter()
        .map(|p| match p {
            Expr::Call { name, args } if name == "=" && args.len() == 2 => {
                match (of_left(&args[0]), of_right(&args[1])) {
                    (true, true) => Ok((args[0].clone(), args[1].clone())),
                    _ if of_left(&args[1]) && of_right(&args[0]) => {
                        Ok((args[1].clone(), args[0].clone()))
                    }
                    _ => Err(Error::invalid_arg(format!(
                        "{p}: one side has to be of {right}, written {right}.column, and the other \
                         not"
                    ))),
                }
            }
            _ => Err(Error::invalid_arg(format!(
                "a join is ON a.x = b.y, with AND between several; {p} is something else"
            ))),
        })
        .collect()
}
