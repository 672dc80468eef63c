//! Converts a public [`Query`] to the private tree. The clauses that a program constructed or
//! edited are written as SQL, and replace those of the parsed text.

use super::query::{FieldReader, PROCTIME_COLUMN};
use super::{Item, Query};
use crate::expr::{Expr, col};
use crate::plan::Emit;
use sqlparser::ast;
use wellhead_base::Result;
use wellhead_sql::plan::{self as bound, rewrite};
use wellhead_sql::syntax::{self, Part};
use wellhead_sql::{parse_query, with_large_stack};

impl Query {
    /// The query with all of its edits.
    pub(super) fn to_syntax(&self) -> Result<syntax::Query> {
        let mut query = self.syntax()?;
        let modes = [bound::Emit::Every, bound::Emit::Changes, bound::Emit::Final];
        let annotations = &mut query.annotations;
        annotations.emit = modes.into_iter().find(|mode| Some(Emit::from(*mode)) == self.emit);
        annotations.row_limit = self.limit;
        annotations.constant_groups = self.places.constant_groups;
        annotations.is_generated = self.places.parsed.is_none();
        annotations.is_basic = Some(self.is_basic());
        Ok(query)
    }

    /// The query with its edits, other than those of EMIT and LIMIT.
    fn syntax(&self) -> Result<syntax::Query> {
        let Some(parsed) = &self.places.parsed else {
            return parse_query(&self.clauses_as_written(&[]).map(|(_, text)| text).join(" "));
        };
        let (old, new) = (parsed.fields.clauses(), self.clauses());
        if old == new {
            return Ok(parsed.syntax.clone());
        }
        with_large_stack(|| {
            let mut reader = FieldReader::new(&parsed.syntax);
            reader.query();
            let mut clauses = outermost_clauses(&parsed.syntax);
            for (nth, (part, text)) in
                self.clauses_as_written(&reader.expressions).into_iter().enumerate()
            {
                if old[nth] == new[nth] {
                    continue;
                }
                if part == Part::From && !reader.has_plain_inputs {
                    let added = self.joins.iter().skip(parsed.fields.joins.len());
                    if let Some((_, from)) = clauses.iter_mut().find(|(own, _)| *own == part) {
                        from.extend(added.map(|join| format!("\n{join}")));
                    }
                    continue;
                }
                replace_clause(&mut clauses, part, text);
            }
            let query =
                parse_query(&clauses.into_iter().map(|(_, text)| text + " ").collect::<String>())?;
            if reader.has_plain_inputs {
                return Ok(query);
            }
            super::input_edits::apply(query, &parsed.fields, self)
        })
    }

    /// Like `clauses`, with the written form of the parsed expressions. Their public form has
    /// lost dates, intervals and subqueries.
    fn clauses_as_written(&self, parsed: &[(Expr, &ast::Expr)]) -> [(Part, String); 5] {
        let mut q = self.clone();
        let mut all: Vec<&mut Expr> =
            q.filter.iter_mut().chain(&mut q.having).chain(&mut q.group_by).collect();
        all.extend(q.joins.iter_mut().flat_map(|join| &mut join.on).flat_map(|(a, b)| [a, b]));
        all.extend(q.items.iter_mut().filter_map(|item| match item {
            Item::Expr { expr, .. } => Some(expr),
            Item::All(_) => None,
        }));
        let placeholder = |nth: usize| col(format!("\0{nth}"));
        let mut texts = vec![(col(PROCTIME_COLUMN), PROCTIME_COLUMN.to_owned())];
        for e in all {
            rewrite(e, &mut |part| {
                let (_, tree) =
                    parsed.iter().find(|(e, _)| e == part && !matches!(e, Expr::Lit(_)))?;
                texts.push((placeholder(texts.len()), format!("({tree})")));
                Some(placeholder(texts.len() - 1))
            });
        }
        let restore =
            |text: String, (e, written): &(Expr, String)| text.replace(&e.to_string(), written);
        q.clauses().map(|(part, text)| (part, texts.iter().fold(text, restore)))
    }
}

/// The clauses of the SELECT that the public fields describe. A UNION is its input.
fn outermost_clauses(query: &syntax::Query) -> Vec<(Part, String)> {
    let mut clauses: Vec<_> =
        query.clauses().into_iter().map(|(part, text)| (part, text.to_owned())).collect();
    if query.rows().is_ok_and(|rows| rows.body.as_select().is_none()) {
        let ends_statement = |(_, text): &(Part, String)| {
            ["EMIT", "STATE", "ORDER", "LIMIT"]
                .iter()
                .any(|w| text.to_ascii_uppercase().starts_with(w))
        };
        let end = clauses.iter().position(ends_statement).unwrap_or(clauses.len());
        let rows: String = clauses.drain(..end).map(|(_, text)| text).collect();
        let from = (Part::From, format!("FROM ({rows}) AS \"UNION\""));
        clauses.splice(
            ..0,
            [(Part::Other, String::new()), (Part::Select, "SELECT *".to_owned()), from],
        );
    }
    clauses
}

/// The first of `clauses` is the text before SELECT.
fn replace_clause(clauses: &mut Vec<(Part, String)>, part: Part, mut text: String) {
    for (_, old) in clauses.extract_if(.., |(own, _)| *own == part) {
        let second =
            old.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|w| !w.is_empty()).nth(1);
        if part == Part::Select && second.is_some_and(|word| word.eq_ignore_ascii_case("DISTINCT"))
        {
            text = text.replacen("SELECT", "SELECT DISTINCT", 1);
        }
    }
    let earlier = clauses.iter().rposition(|(own, _)| *own < part);
    clauses.insert(earlier.unwrap_or(0) + 1, (part, text));
}
