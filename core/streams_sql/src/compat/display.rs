//! Formats statements as SQL that parses back to the same statements. The alternate form has the
//! physical types of columns: release 0.3.0 recorded hashes of that text.

use super::statement::{TYPES, declared_types};
use super::{Column, From, Item, Join, Query, Statement, Windowed};
use crate::expr::{Scalar, ident};
use crate::logical_types::type_of;
use crate::plan::{Emit, How, Window};
use crate::{Options, Show};
use std::fmt::{self, Display, Formatter};
use wellhead_sql::parse::is_clause_keyword;
use wellhead_sql::syntax::{Part, option};

/// A name as an identifier.
struct Name<'a>(&'a str);
impl Display for Name<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if is_clause_keyword(self.0) { write!(f, "\"{}\"", self.0) } else { ident(self.0, f) }
    }
}

fn with(options: &Options, f: &mut Formatter<'_>) -> fmt::Result {
    let options: Vec<_> =
        options.iter().filter(|(n, _)| n != TYPES && !option::ALL.contains(&n.as_str())).collect();
    for (i, (name, value)) in options.iter().enumerate() {
        write!(f, "{}{} = {value}", if i == 0 { " WITH (" } else { ", " }, Name(name))?;
    }
    if options.is_empty() { Ok(()) } else { f.write_str(")") }
}
fn list<T: Display>(items: &[T], f: &mut Formatter<'_>) -> fmt::Result {
    for (i, item) in items.iter().enumerate() {
        write!(f, "{}{item}", if i == 0 { "" } else { ", " })?;
    }
    Ok(())
}

fn logical_columns(columns: &[Column], with: &Options) -> Vec<String> {
    let types = declared_types(with);
    let column = |c: &Column| {
        let ty = type_of(&types, &crate::types::Field::new(&c.name, c.ty.clone()));
        format!("{} {ty}{}", Name(&c.name), if c.key { " KEY" } else { "" })
    };
    columns.iter().map(column).collect()
}

impl Display for Statement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let not = |b: &bool| if *b { "IF NOT EXISTS " } else { "" };
        match self {
            Statement::Create { kind, name, if_not_exists, columns, with: options } => {
                let text = |option: &str| match options.iter().find(|(n, _)| n == option) {
                    Some((_, Scalar::String(text))) => Some(text.trim_start()),
                    _ => None,
                };
                let (not, name) = (not(if_not_exists), Name(name));
                if let (Some(query), None) = (text(option::QUERY), text(option::COLUMNS)) {
                    return write!(f, "CREATE VIEW {not}{name} AS {query}");
                }
                write!(f, "CREATE {kind} {not}{name} (")?;
                match text(option::COLUMNS) {
                    Some(written) => f.write_str(written)?,
                    None if f.alternate() => list(columns, f)?,
                    None => list(&logical_columns(columns, options), f)?,
                }
                f.write_str(")")?;
                with(options, f)
            }

            Statement::CreateAs { kind, name, if_not_exists, with: options, query } => {
                let is_view = options.iter().any(|(name, _)| name == option::MATERIALIZED);
                let kind: &dyn Display = if is_view { &"MATERIALIZED VIEW" } else { kind };
                write!(f, "CREATE {kind} {}{}", not(if_not_exists), Name(name))?;
                with(options, f)?;
                write!(f, " AS {query}")
            }
            Statement::Replace(s) => {
                let text = if f.alternate() { format!("{s:#}") } else { s.to_string() };
                write!(f, "CREATE OR REPLACE{}", text.strip_prefix("CREATE").unwrap_or(&text))
            }

            Statement::Insert { into, query } => write!(f, "INSERT INTO {} {query}", Name(into)),
            Statement::Values { into, columns, rows } => {
                write!(f, "INSERT INTO {}", Name(into))?;
                if let Some(columns) = columns {
                    f.write_str(" (")?;
                    list(&columns.iter().map(|c| Name(c)).collect::<Vec<_>>(), f)?;
                    f.write_str(")")?;
                }
                for (i, row) in rows.iter().enumerate() {
                    f.write_str(if i == 0 { " VALUES (" } else { ", (" })?;
                    list(row, f)?;
                    f.write_str(")")?;
                }
                Ok(())
            }

            Statement::Select(q) => write!(f, "{q}"),
            Statement::Ask(q) => f.write_str(&q.text),
            Statement::Explain(q) => write!(f, "EXPLAIN {q}"),
            Statement::Show(what) => f.write_str(match what {
                Show::Streams => "SHOW STREAMS",
                Show::Tables => "SHOW TABLES",
                Show::Topics => "SHOW TOPICS",
                Show::Queries => "SHOW QUERIES",
            }),

            Statement::Describe(name) => write!(f, "DESCRIBE {}", Name(name)),
            Statement::Terminate(name) => write!(f, "TERMINATE {}", Name(name)),
            Statement::Drop { kind, name, if_exists, delete_topic } => {
                write!(
                    f,
                    "DROP {kind} {}{}",
                    if *if_exists { "IF EXISTS " } else { "" },
                    Name(name)
                )?;
                f.write_str(if *delete_topic { " DELETE TOPIC" } else { "" })
            }
        }
    }
}

impl Display for Column {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}{}", Name(&self.name), self.ty, if self.key { " KEY" } else { "" })
    }
}
impl Display for Item {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Item::All(None) => f.write_str("*"),
            Item::All(Some(of)) => write!(f, "{}.*", Name(of)),
            Item::Expr { expr, name: None } => write!(f, "{expr}"),
            Item::Expr { expr, name: Some(n) } => write!(f, "{expr} AS {}", Name(n)),
        }
    }
}
impl Display for From {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Name(&self.name))?;
        self.alias.as_ref().map_or(Ok(()), |a| write!(f, " AS {}", Name(a)))
    }
}
impl Query {
    /// The text of the clauses that the public fields describe. A missing one is empty.
    pub(super) fn clauses(&self) -> [(Part, String); 5] {
        let clause = |keyword: &str, parts: Vec<String>| {
            if parts.is_empty() { String::new() } else { format!("{keyword} {}", parts.join(", ")) }
        };
        let joins: String = self.joins.iter().map(Join::to_string).collect();
        let groups = self
            .group_by
            .iter()
            .map(ToString::to_string)
            .chain(self.window.iter().map(ToString::to_string));
        [
            (Part::Select, clause("SELECT", self.items.iter().map(Item::to_string).collect())),
            (Part::From, format!(" FROM {}{joins}", self.from)),
            (Part::Where, clause(" WHERE", self.filter.iter().map(ToString::to_string).collect())),
            (Part::GroupBy, clause(" GROUP BY", groups.collect())),
            (
                Part::Having,
                clause(" HAVING", self.having.iter().map(ToString::to_string).collect()),
            ),
        ]
    }
}
impl Display for Query {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if let Some(text) = self.places.text() {
            return f.write_str(text);
        }
        self.clauses().iter().try_for_each(|(_, text)| f.write_str(text))?;
        f.write_str(match self.emit {
            None => "",
            Some(Emit::Final) => " EMIT FINAL",
            Some(Emit::Changes) => " EMIT CHANGES",
            Some(Emit::Every) => " EMIT EVERY",
        })?;
        self.limit.map_or(Ok(()), |n| write!(f, " LIMIT {n}"))
    }
}
impl Display for Join {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let word = match self.how {
            How::Inner => "JOIN",
            How::Left => "LEFT JOIN",
            How::Outer => "FULL OUTER JOIN",
        };
        write!(f, " {word} {}", self.with)?;
        match self.within {
            None => {}
            Some((before, after)) if before == after => write!(f, " WITHIN '{before} ms'")?,
            Some((before, after)) => write!(f, " WITHIN ('{before} ms', '{after} ms')")?,
        }
        if let Some(g) = self.grace_ms {
            write!(f, " GRACE '{g} ms'")?;
        }
        for (i, (left, right)) in self.on.iter().enumerate() {
            write!(f, " {} {left} = {right}", if i == 0 { "ON" } else { "AND" })?;
        }
        Ok(())
    }
}
impl Display for Windowed {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (word, size) = match self.window {
            Window::Tumbling { size_ms } => ("TUMBLE", size_ms),
            Window::Hopping { size_ms, .. } => ("HOP", size_ms),
            Window::Sliding { size_ms } => ("SLIDE", size_ms),
            Window::Session { gap_ms } => ("SESSION", gap_ms),
        };
        write!(f, "{word}(")?;
        if let Some(t) = &self.time {
            write!(f, "{}, ", Name(t))?;
        }
        write!(f, "'{size} ms'")?;
        if let Window::Hopping { advance_ms, .. } = self.window {
            write!(f, ", '{advance_ms} ms'")?;
        }
        f.write_str(")")?;
        self.grace_ms.map_or(Ok(()), |g| write!(f, " GRACE '{g} ms'"))
    }
}
