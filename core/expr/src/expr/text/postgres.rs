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
    if is_column_called_interval(p) {
        return Some(p.parse_identifier().map(Expr::Identifier));
    }

    let (op, precedence) = match p.peek_token_ref().token {
        Token::Minus => (UnaryOperator::Minus, Precedence::AtTz),
        Token::Tilde => (UnaryOperator::BitwiseNot, Precedence::PgOther),
        _ => return None,
    };
    p.advance_token();
    let operand = p.parse_subexpr(PostgreSqlDialect {}.prec_value(precedence));
    Some(operand.map(|operand| Expr::UnaryOp { op, expr: Box::new(operand) }))
}

fn is_column_called_interval(p: &Parser<'_>) -> bool {
    use {Keyword as K, Token as T};
    matches!(&p.peek_token_ref().token, T::Word(word) if word.keyword == K::INTERVAL)
        && match &p.peek_nth_token_ref(1).token {
            T::Word(next) => {
                matches!(
                    next.keyword,
                    K::FROM | K::AS | K::IS | K::IN | K::ASC | K::DESC | K::ORDER
                )
            }
            next => matches!(
                next,
                T::Comma | T::RParen | T::DoubleColon | T::Eq | T::Neq | T::SemiColon | T::EOF
            ),
        }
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
/// `OPERATOR(...)` around a symbol, and respells what sqlparser lacks. A `?` that is no placeholder
/// is an operator.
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
            // A text continues after a line break. sqlparser would take it for an alias.
            (
                [.., TokenWithSpan { token: Token::SingleQuotedString(start), span }],
                Token::SingleQuotedString(rest),
            ) => {
                if span.end.line < next.span.start.line {
                    let whole = Token::SingleQuotedString(format!("{start}{rest}"));
                    next = TokenWithSpan::new(whole, span.union(&next.span));
                    out.pop();
                } else {
                    next.token = Token::Char('\'');
                }
            }
            (_, Token::Placeholder(text)) if text == "?" => next.token = Token::Question,
            _ => {}
        }
        if let Some((replaced, tokens)) = respelled(&out, &next.token) {
            out.truncate(out.len() - replaced);
            out.extend(tokens.into_iter().map(|token| TokenWithSpan::new(token, next.span)));
            continue;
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

/// The tokens that stand for `next` and for this many before it.
fn respelled(before: &[TokenWithSpan], next: &Token) -> Option<(usize, Vec<Token>)> {
    use Keyword as K;
    let keyword = |token: &Token| if let Token::Word(w) = token { w.keyword } else { K::NoKeyword };
    let back = |n: usize| before.iter().nth_back(n).map_or(&Token::EOF, |t| &t.token);
    let word = Token::make_keyword;

    Some(match (back(1), keyword(back(0)), keyword(next)) {
        (_, K::USING, _) if *next == Token::Lt => (1, vec![word("ASC")]),
        (_, K::USING, _) if *next == Token::Gt => (1, vec![word("DESC")]),
        (_, K::UNION | K::ALL | K::EXCEPT | K::INTERSECT, K::TABLE) => {
            (0, vec![word("SELECT"), Token::Mul, word("FROM")])
        }
        (Token::Word(first), K::NO, _)
            if first.keyword == K::EXCLUDE && next.to_string().eq_ignore_ascii_case("OTHERS") =>
        {
            (2, Vec::new())
        }
        (Token::LParen, K::BOTH | K::LEADING | K::TRAILING, K::FROM) => {
            (0, vec![Token::SingleQuotedString(" ".to_owned()), next.clone()])
        }
        (Token::DoubleColon, K::INTERVAL, K::PRECEDING | K::FOLLOWING)
            if matches!(back(2), Token::SingleQuotedString(_)) =>
        {
            (2, vec![next.clone()])
        }
        // It becomes a named argument.
        (_, K::VARIADIC, _)
            if matches!(back(1), Token::LParen | Token::Comma)
                && matches!(
                    next,
                    Token::Word(_) | Token::SingleQuotedString(_) | Token::Placeholder(_)
                ) =>
        {
            (0, vec![Token::Assignment, next.clone()])
        }
        _ => return None,
    })
}

/// PostgreSQL's token for two adjacent ones of the classic dialect.
fn joined(first: &Token, second: &Token) -> Option<Token> {
    match (first, second) {
        (Token::Question, Token::Pipe) => Some(Token::QuestionPipe),
        (Token::Question, Token::Ampersand) => Some(Token::QuestionAnd),
        _ => None,
    }
}
