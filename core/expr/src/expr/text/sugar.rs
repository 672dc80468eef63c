//! Rewrites expression syntax that sqlparser lacks into plain calls and subscripts. It works on
//! tokens, so that both query engines accept it.
//!
//! | written | parsed as |
//! |---|---|
//! | `address->city`, in the classic dialect | `address['city']` |
//! | `transform(l, x -> x + 1)`, or with `=>` | `transform(l, _lambda('x', x + 1))` |
//! | `STRUCT(a := 1)` | `named_struct('a', 1)` |
//! | `MAP('a' := 1)`, `MAP['a', 1]` | `map_of('a', 1)` |
//! | `timestampadd(DAY, 1, t)` | `timestampadd('DAY', 1, t)` |

use crate::expr::datetime::{unit_millis, unit_months};
use crate::expr::{functions, lambda};
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// An open bracket.
#[derive(Default)]
struct Bracket {
    /// The canonical name of the function before it.
    function: String,
    /// The positions in the output of that name and of the bracket.
    name_at: usize,
    at: usize,
    /// The number of commas so far.
    argument: usize,
    in_lambda: bool,
}

pub(super) fn desugar(tokens: Vec<TokenWithSpan>, is_postgres: bool) -> Vec<TokenWithSpan> {
    let mut out: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let (mut open, mut current) = (Vec::new(), Bracket::default());
    // The position in `out` of the last token that is not whitespace.
    let mut last = 0;
    let mut rest = &tokens[..];

    while let [next, after @ ..] = rest {
        rest = after;
        let spanned = |token| TokenWithSpan::new(token, next.span);
        let mut token = next.token.clone();
        if matches!(token, Token::Comma | Token::RParen) && std::mem::take(&mut current.in_lambda) {
            out.push(spanned(Token::RParen));
        }

        match (&next.token, current.function.as_str()) {
            (Token::Whitespace(_), _) => {
                out.push(next.clone());
                continue;
            }
            (Token::LParen | Token::LBracket | Token::LBrace, _) => {
                let name = out.get(last).and_then(|t| word(&t.token)).unwrap_or_default();
                let function = match name.to_ascii_lowercase() {
                    name if name.is_empty() || name == "map" => name,
                    name if token == Token::LParen => functions::canonical(&name).to_owned(),
                    _ => String::new(),
                };
                let inner =
                    Bracket { function, name_at: last, at: out.len(), ..Bracket::default() };
                open.push(std::mem::replace(&mut current, inner));
            }

            (Token::RParen | Token::RBracket | Token::RBrace, function) => {
                // With one item, this is a subscript of a column named `map`.
                if token == Token::RBracket && function == "map" && current.argument > 0 {
                    out[current.name_at].token = Token::make_word("map_of", None);
                    out[current.at].token = Token::LParen;
                    token = Token::RParen;
                }
                current = open.pop().unwrap_or_default();
            }

            (Token::Assignment, "map") => {
                out[current.name_at].token = Token::make_word("map_of", None);
                token = Token::Comma;
            }
            (Token::Assignment, "struct") => {
                out[current.name_at].token = Token::make_word("named_struct", None);
                quote(&mut out[last].token);
                token = Token::Comma;
            }

            (Token::Comma, function) => {
                current.argument += 1;
                let takes_unit = matches!(function, "timestampadd" | "timestampdiff" | "date_diff");
                let is_unit = |w| unit_months(w).is_some() || unit_millis(w).is_ok();
                if takes_unit
                    && current.argument == 1
                    && word(&out[last].token).is_some_and(is_unit)
                {
                    quote(&mut out[last].token);
                }

                // With two arguments, `reduce` is the aggregate.
                let function = if function == "reduce" { "array_reduce" } else { function };
                if lambda::position(function).is_some_and(|first| current.argument >= first)
                    && let Some((parameters, body)) = lambda_head(rest)
                {
                    out[current.name_at].token = Token::make_word(function, None);
                    let name = Token::make_word(lambda::LAMBDA, None);
                    out.extend([Token::Comma, name, Token::LParen].map(spanned));
                    out.extend(parameters.into_iter().map(spanned));
                    (rest, current.in_lambda) = (body, true);
                }
            }

            (Token::Arrow, _) if !is_postgres => {
                let mut ahead = rest;
                if let Some(field) = advance(&mut ahead).and_then(word) {
                    let field = Token::SingleQuotedString(field.to_owned());
                    out.extend([Token::LBracket, field].map(spanned));
                    (rest, token) = (ahead, Token::RBracket);
                }
            }
            _ => {}
        }

        last = out.len();
        out.push(spanned(token));
    }
    out
}

/// Reads `x ->` or `(x, y) ->`. Returns the parameters as a list of strings, and what follows.
fn lambda_head(mut rest: &[TokenWithSpan]) -> Option<(Vec<Token>, &[TokenWithSpan])> {
    let string = |token| Some(Token::SingleQuotedString(word(token)?.to_owned()));
    let mut parameters = Vec::new();
    match advance(&mut rest)? {
        Token::LParen => loop {
            parameters.push(string(advance(&mut rest)?)?);
            match advance(&mut rest)? {
                Token::Comma => parameters.push(Token::Comma),
                Token::RParen => break,
                _ => return None,
            }
        },
        one => parameters.push(string(one)?),
    }
    matches!(advance(&mut rest)?, Token::Arrow | Token::RArrow).then_some((parameters, rest))
}

/// Takes the next token that is not whitespace.
fn advance<'a>(rest: &mut &'a [TokenWithSpan]) -> Option<&'a Token> {
    let at = rest.iter().position(|t| !matches!(t.token, Token::Whitespace(_)))?;
    let token = &rest[at].token;
    *rest = &rest[at + 1..];
    Some(token)
}

fn word(token: &Token) -> Option<&str> {
    if let Token::Word(w) = token { Some(&w.value) } else { None }
}

/// Turns a word into a string.
fn quote(token: &mut Token) {
    if let Some(text) = word(token) {
        *token = Token::SingleQuotedString(text.to_owned());
    }
}
