//! Where the tokens and operators of the dialect `postgres` differ from the classic ones.

use sqlparser::ast::{BinaryOperator, Expr, UnaryOperator};
use sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

type Parsed = Result<Expr, ParserError>;

/// Whether it is one of the operators that share the precedence of `||`.
pub(super) fn is_other_operator(token: &Token) -> bool {
    use Token as T;
    matches!(token, T::StringConcat | T::Arrow | T::LongArrow | T::HashArrow | T::HashLongArrow)
        || matches!(token, T::AtArrow | T::ArrowAt | T::HashMinus | T::Overlap | T::CaretAt)
        || matches!(token, T::Sharp | T::ShiftLeft | T::ShiftRight | T::Question)
        || matches!(token, T::QuestionPipe | T::QuestionAnd)
        || matches!(token, T::Tilde | T::TildeAsterisk)
        || matches!(token, T::ExclamationMarkTilde | T::ExclamationMarkTildeAsterisk)
}

/// A sign binds more tightly than `^`.
pub(super) fn prefix(p: &mut Parser<'_>) -> Option<Parsed> {
    let (op, precedence) = match p.peek_token_ref().token {
        Token::Minus => (UnaryOperator::Minus, Precedence::AtTz),
        Token::Tilde => (UnaryOperator::BitwiseNot, Precedence::PgOther),
        _ => return None,
    };
    p.advance_token();
    let operand = p.parse_subexpr(PostgreSqlDialect {}.prec_value(precedence));
    Some(operand.map(|operand| Expr::UnaryOp { op, expr: Box::new(operand) }))
}

pub(super) fn infix(p: &mut Parser<'_>, left: &Expr) -> Option<Parsed> {
    let op = match p.peek_token_ref().token {
        Token::Sharp => BinaryOperator::PGBitwiseXor,
        Token::QuestionPipe => BinaryOperator::QuestionPipe,
        Token::QuestionAnd => BinaryOperator::QuestionAnd,
        _ => return None,
    };
    p.advance_token();
    let right = p.parse_subexpr(PostgreSqlDialect {}.prec_value(Precedence::PgOther));
    Some(right.map(|right| Expr::BinaryOp {
        left: Box::new(left.clone()),
        op,
        right: right.into(),
    }))
}

/// Removes the schemas `public` and `pg_catalog`, the hint MATERIALIZED of a WITH query, and the
/// `OPERATOR(...)` around a symbol. A `?` that is no placeholder is an operator.
pub(super) fn simplify(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is =
        |t: &TokenWithSpan, word: Keyword| matches!(&t.token, Token::Word(w) if w.keyword == word);
    let mut out: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for mut next in tokens.into_iter().filter(|t| !matches!(t.token, Token::Whitespace(_))) {
        match (&out[..], &next.token) {
            ([before @ .., TokenWithSpan { token: Token::Word(schema), .. }], Token::Period)
                if ["public", "pg_catalog"]
                    .iter()
                    .any(|s| schema.value.eq_ignore_ascii_case(s))
                    && before.last().is_none_or(|t| t.token != Token::Period) =>
            {
                out.pop();
                continue;
            }
            ([.., word, hint], Token::LParen) if is(hint, Keyword::MATERIALIZED) => {
                let words = 1 + usize::from(is(word, Keyword::NOT));
                out.truncate(out.len() - words);
            }
            ([.., word, TokenWithSpan { token: Token::LParen, .. }, symbol], Token::RParen)
                if is(word, Keyword::OPERATOR) && !matches!(symbol.token, Token::Word(_)) =>
            {
                next = symbol.clone();
                out.truncate(out.len() - 3);
            }
            // sqlparser would drop the precision of `interval(0) 'text'`, which a cast keeps.
            ([.., word, open, _, close], Token::SingleQuotedString(_))
                if is(word, Keyword::INTERVAL)
                    && (&open.token, &close.token) == (&Token::LParen, &Token::RParen) =>
            {
                let cast = TokenWithSpan::new(Token::DoubleColon, next.span);
                let at = out.len() - 4;
                out.splice(at..at, [next, cast]);
                continue;
            }
            (_, Token::Placeholder(text)) if text == "?" => next.token = Token::Question,
            _ => {}
        }
        let adjacent = out.last().filter(|last| last.span.end == next.span.start);
        if let Some(token) = adjacent.and_then(|last| joined(&last.token, &next.token)) {
            let first = out.pop().expect("it is adjacent");
            next = TokenWithSpan::new(token, first.span.union(&next.span));
        }
        out.push(next);
    }
    out
}

/// PostgreSQL's token for two adjacent ones of the classic dialect.
fn joined(first: &Token, second: &Token) -> Option<Token> {
    match (first, second) {
        (Token::Question, Token::Pipe) => Some(Token::QuestionPipe),
        (Token::Question, Token::Ampersand) => Some(Token::QuestionAnd),
        _ => None,
    }
}
