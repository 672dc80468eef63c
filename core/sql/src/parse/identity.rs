//! Whether a statement repeats a stored one.

use super::parse_stored;
use crate::syntax::{Query, Statement};
use crate::with_large_stack;
use sqlparser::ast::{self, VisitMut, VisitorMut};
use sqlparser::tokenizer::Token;
use std::convert::Infallible;
use std::ops::ControlFlow;
use wellhead_expr::expr::text::significant_tokens;

/// Whether two definitions differ only in layout, OR REPLACE and IF NOT EXISTS.
pub fn is_same_definition(a: &str, b: &str) -> bool {
    let normalize = |text| canonical(&parse_stored(text).ok()?.statement);
    normalize(a).is_some_and(|a| Some(a) == normalize(b))
}

/// A text that equal definitions share. It is compared in memory, and never stored.
fn canonical(statement: &Statement) -> Option<String> {
    Some(match statement.body() {
        Statement::Create { kind, name, columns, with, .. } => {
            format!("{kind} {name:?} {columns:?} {with:?}")
        }
        Statement::CreateAs { kind, name, with, query, .. } => {
            format!("{kind} {name:?} {with:?} AS {}", canonical_query(query)?)
        }
        Statement::Insert { into, query } => format!("INSERT {into:?} {}", canonical_query(query)?),
        Statement::CreateSink(sink) => format!("SINK {:?} {:?}", sink.from, sink.with),
        Statement::CreatePipeline(pipeline) => {
            let members = pipeline.statements.iter().map(|member| canonical(&member.statement));
            format!("PIPELINE {:?} {:?}", pipeline.with, members.collect::<Option<Vec<_>>>()?)
        }
        _ => return None,
    })
}

/// The tree keeps the case of names, which may become those of columns. Only the tokens have the
/// streaming clauses.
fn canonical_query(query: &Query) -> Option<String> {
    let word = |token: Token| match token {
        Token::Word(word) => word.value.to_lowercase(),
        other => format!("{other:?}"),
    };
    let words: Vec<_> =
        significant_tokens(&query.text).into_iter().map(|t| word(t.token)).collect();
    let tree = with_large_stack(|| {
        let mut tree = (*query.tree).clone();
        let ControlFlow::Continue(()) = tree.visit(&mut LowercaseFunctions);
        Ok(tree.to_string())
    });
    Some(format!("{} {words:?} {:?}", tree.ok()?, query.annotations.postgres))
}

struct LowercaseFunctions;

impl VisitorMut for LowercaseFunctions {
    type Break = Infallible;

    fn pre_visit_expr(&mut self, e: &mut ast::Expr) -> ControlFlow<Infallible> {
        if let ast::Expr::Function(call) = e {
            call.name = vec![ast::Ident::new(call.name.to_string().to_lowercase())].into();
        }
        ControlFlow::Continue(())
    }
}
