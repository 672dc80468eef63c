//! Bounds the depth of a syntax tree before it is parsed.
//!
//! The tree of `a + b + c` is as deep as it is long, and is dropped recursively. The items of a
//! list and the branches of a CASE lie side by side, and a long OR is parsed as a balanced tree, so
//! each of their parts counts separately.

use sqlparser::ast::{BinaryOperator, Expr};
use sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

/// The maximum length of an expression.
pub const TOKENS_MAX: usize = 4000;
/// A text with at most this many ORs has the parser's own chains.
const CHAINED_ORS_MAX: usize = 100;
/// Follows each OR of a text with more. The tokenizer never returns it.
static MARK: Token = Token::Placeholder(String::new());

fn keyword(token: &Token) -> Option<Keyword> {
    if let Token::Word(word) = token { Some(word.keyword) } else { None }
}

/// Leaves the operands of OR to [`disjunction`], if there are many.
pub(super) fn mark_disjunctions(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_or = |t: &TokenWithSpan| keyword(&t.token) == Some(Keyword::OR);
    if tokens.iter().filter(|t| is_or(t)).count() <= CHAINED_ORS_MAX {
        return tokens;
    }

    let mut marked: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for next in tokens.into_iter().filter(|t| !matches!(t.token, Token::Whitespace(_))) {
        let is_operator = is_or(&next)
            && marked.last().is_some_and(|last| {
                last.token != Token::Period && keyword(&last.token) != Some(Keyword::CREATE)
            });
        let end = Span::new(next.span.end, next.span.end);
        marked.push(next);
        if is_operator {
            marked.push(TokenWithSpan::new(MARK.clone(), end));
        }
    }
    marked
}

/// Parses all remaining operands of a marked OR, as its right side. None without a mark.
pub(super) fn disjunction(p: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    if !p.consume_token(&MARK) {
        return None;
    }

    let mut operands = Vec::new();
    loop {
        match p.parse_subexpr(PostgreSqlDialect {}.prec_value(Precedence::Or)) {
            Ok(operand) => operands.push(operand),
            Err(e) => return Some(Err(e)),
        }
        if !p.parse_keyword(Keyword::OR) {
            return Some(Ok(balanced(operands)));
        }
        _ = p.consume_token(&MARK);
    }
}

fn balanced(mut operands: Vec<Expr>) -> Expr {
    if operands.len() == 1 {
        return operands.remove(0);
    }
    let right = Box::new(balanced(operands.split_off(operands.len() / 2)));
    Expr::BinaryOp { left: Box::new(balanced(operands)), op: BinaryOperator::Or, right }
}

/// The counts for one pair of brackets, or for one CASE.
#[derive(Default)]
struct Level {
    opener: Opener,
    /// The depth of what precedes a CASE. It still counts, since the END may go unrecognized.
    outer: usize,
    /// The tokens of the current item.
    tokens: usize,
    /// The deepest bracket of the current item.
    within: usize,
    /// The deepest earlier item.
    before: usize,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Opener {
    #[default]
    Bracket,
    /// That of `OPERATOR(+)`, which an operand follows.
    Operator,
    Case,
}

impl Level {
    fn depth(&self) -> usize {
        self.before.max(self.tokens + self.within)
    }

    fn end_item(&mut self) {
        self.before = self.depth();
        self.tokens = 0;
        self.within = 0;
    }
}

#[derive(Default)]
struct Levels {
    around: Vec<Level>,
    current: Level,
}

impl Levels {
    fn open(&mut self, opener: Opener) {
        self.current.tokens += 1;
        let outer =
            if opener == Opener::Case { self.current.outer + self.current.tokens } else { 0 };
        let inner = Level { opener, outer, ..Level::default() };
        self.around.push(std::mem::replace(&mut self.current, inner));
    }

    fn close(&mut self) -> Opener {
        let inner = std::mem::replace(&mut self.current, self.around.pop().unwrap_or_default());
        self.current.within = self.current.within.max(inner.depth());
        inner.opener
    }

    fn is_in_case(&self) -> bool {
        self.current.opener == Opener::Case
    }

    fn close_cases(&mut self) {
        while self.is_in_case() {
            self.close();
        }
    }
}

/// The index of the token at which a tree might become deeper than [`TOKENS_MAX`].
///
/// WHEN and END can name columns, so they only count as keywords where an operand has surely ended.
pub(super) fn too_deep(tokens: &[TokenWithSpan]) -> Option<usize> {
    let mut levels = Levels::default();
    let mut previous = &Token::EOF;
    let mut follows_operand = false;

    for (index, TokenWithSpan { token, .. }) in tokens.iter().enumerate() {
        let is_in_branch = follows_operand && levels.is_in_case();
        let mut is_operand = false;
        match (token, keyword(token)) {
            (Token::Whitespace(_), _) => continue,
            (Token::SemiColon, _) => levels = Levels::default(),
            (Token::Comma, _) => {
                levels.close_cases();
                levels.current.end_item();
            }
            (Token::LParen, _) if keyword(previous) == Some(Keyword::OPERATOR) => {
                levels.open(Opener::Operator);
            }
            (Token::LParen | Token::LBracket | Token::LBrace, _) => levels.open(Opener::Bracket),
            (Token::RParen | Token::RBracket | Token::RBrace, _) => {
                levels.close_cases();
                is_operand = levels.close() != Opener::Operator;
            }
            (_, Some(Keyword::CASE)) => levels.open(Opener::Case),
            (_, Some(Keyword::WHEN)) if is_in_branch => levels.current.end_item(),
            (_, Some(Keyword::END)) if is_in_branch => {
                levels.close();
                is_operand = true;
            }
            _ if *token == MARK => levels.current.end_item(),
            _ => {
                levels.current.tokens += 1;
                is_operand = ends_operand(previous, token);
            }
        }

        let Level { outer, tokens, within, .. } = levels.current;
        if outer + tokens + within > TOKENS_MAX {
            return Some(index);
        }
        previous = token;
        follows_operand = is_operand;
    }
    None
}

fn ends_operand(previous: &Token, token: &Token) -> bool {
    match token {
        Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_) => true,
        Token::Word(word) => {
            matches!(previous, Token::Period | Token::DoubleColon)
                || [Keyword::NoKeyword, Keyword::NULL, Keyword::TRUE, Keyword::FALSE]
                    .contains(&word.keyword)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::super::{parser_of_tokens, tokenize};
    use super::*;

    fn parse(text: &str) -> Result<Expr, String> {
        let parser = parser_of_tokens(text, tokenize(text).unwrap(), true);
        Ok(parser.map_err(|e| e.message().to_owned())?.parse_expr().unwrap())
    }

    fn depth(e: &Expr) -> usize {
        let Expr::BinaryOp { left, right, .. } = e else { return 0 };
        1 + depth(left).max(depth(right))
    }

    #[test]
    fn a_long_or_is_a_balanced_tree_with_its_operands_in_order() {
        let operands: Vec<_> = (0..4097).map(|n| format!("a = {n} AND NOT b")).collect();
        let text = operands.join(" OR ");
        let tree = parse(&text).unwrap();

        assert_eq!(depth(&tree), 1 + 12 + 2);
        assert_eq!(tree.to_string(), text);
    }

    #[test]
    fn the_branches_of_a_case_count_separately() {
        let branches = "WHEN a = 1 OR b THEN t.end WHEN c THEN NULL ".repeat(2000);
        let Ok(Expr::Case { conditions, .. }) = parse(&format!("CASE {branches} END")) else {
            panic!("it is refused")
        };
        assert_eq!(conditions.len(), 4000);
    }

    #[test]
    fn keywords_do_not_hide_a_long_chain() {
        for link in [
            "CASE WHEN a OR b THEN 1 WHEN c THEN 2 END",
            "CASE WHEN a OR b THEN 1 WHEN c THEN value END",
            "CASE WHEN t.end OR end OR a OPERATOR(+) end OR b THEN 1 END",
            "t.case + t.when + when",
            "t.or",
        ] {
            let refusal = parse(&format!("{link} + ").repeat(2001)).unwrap_err();
            assert!(refusal.contains("at most 4000 tokens"), "{link}: {refusal}");
        }
    }
}
