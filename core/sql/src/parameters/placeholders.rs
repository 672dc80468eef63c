//! Finds the placeholders of a script, and what a literal would mean in their place.

use crate::Position;
use crate::parse::{Grammar, is_any};
use crate::syntax::READERS;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::ops::Range;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::text::significant_tokens;

/// The statements whose placeholders the binder can read, unless they have EMIT.
const BOUND_STATEMENTS: &str = "SELECT WITH VALUES FROM TABLE INSERT UPDATE DELETE COPY";
/// The calls whose arguments the parser reads, and the words after which it reads a length.
const PARSED_CALLS: &str = "TUMBLE TUMBLING HOP HOPPING SESSION SLIDE SLIDING CUMULATE WITHIN WITH \
                            TUMBLE_START TUMBLE_END TUMBLE_ROWTIME HOP_START HOP_END HOP_ROWTIME \
                            SESSION_START SESSION_END SESSION_ROWTIME";
const BEFORE_LENGTH: &str = "WITHIN GRACE PERIOD TTL";
/// After any other word, a `?` that an operand follows is an operator.
const BEFORE_OPERAND: &str = "SELECT DISTINCT ALL FROM JOIN ON WHERE BY HAVING QUALIFY LIMIT OFFSET \
                              FIRST NEXT TOP AND OR NOT IN BETWEEN SYMMETRIC LIKE ILIKE TO ESCAPE \
                              CASE WHEN THEN ELSE FOR OF AS PLACING BOTH LEADING TRAILING INTERVAL \
                              ZONE ROWS RANGE GROUPS RETURNING DEFAULT WITHIN GRACE TTL SKIP INTO \
                              TABLE STREAM VIEW DESCRIBE UPDATE";

pub struct Placeholder {
    /// Without `$`. That of a `?` is its number.
    pub name: String,
    pub position: Position,
    pub bytes: Range<usize>,
    pub context: Context,
    /// Its statement cannot be parsed or stored without its value.
    pub needs_literal: bool,
}

#[derive(Clone, Copy)]
pub enum Context {
    /// The grammar would read an integer as a position in the select list.
    Ordinal,
    /// After IN.
    InList,
    /// It may accept only a bare literal, as for LIMIT or a window's size.
    Literal,
    /// Parentheses keep the literal apart from the tokens around it.
    Expression,
}

/// What the commas separate at one depth of parentheses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum List {
    Names,
    Ordinals,
    Expressions,
    /// Of a function, where FROM starts no clause.
    Arguments,
    /// Of a window or of options.
    Parsed,
}

/// Skips each `?` that is an operator of JSON. Fails for one in the place of a name.
pub fn find(script: &str, grammar: Grammar) -> Result<Vec<Placeholder>> {
    if !script.contains(['?', '$']) {
        return Ok(Vec::new());
    }

    let (tokens, mut found, mut unnumbered) = (significant_tokens(script), Vec::new(), 0);
    let token = |i: usize| tokens.get(i).map_or(&Token::EOF, |t| &t.token);
    let (mut list, mut outer, mut starts_item) = (List::Expressions, Vec::new(), false);
    let (mut position, mut rest) = (Position::START, script.chars());
    let mut is_bound = is_bound_statement(&tokens);
    // EXPLAIN SCRIPT sends the rest of the script as text.
    let mut is_explained = false;

    for (i, current) in tokens.iter().enumerate() {
        let previous = token(i.wrapping_sub(1));
        is_explained |= is_any(previous, "EXPLAIN") && is_any(&current.token, "SCRIPT");
        if let Token::Placeholder(text) = &current.token
            && !(text == "?"
                && (grammar == Grammar::Protocol || is_operator(previous, token(i + 1))))
        {
            let at = current.span.start;
            while (position.line, position.column) < (at.line, at.column)
                && let Some(passed) = rest.next()
            {
                position = position.after(passed.encode_utf8(&mut [0; 4]));
            }
            unnumbered += usize::from(text == "?");
            if unnumbered != 0 && unnumbered != found.len() + 1 {
                let why = "a script cannot mix the placeholders ? and $: use one style";
                return Err(position.annotate(&Error::sql(SqlState::SyntaxError, why)));
            }

            let start = script.len() - rest.as_str().len();
            let is_apart = |other: usize| {
                tokens.get(other).is_none_or(|t| {
                    is_punctuation(&t.token) || t.span.end != at && t.span.start != current.span.end
                })
            };
            let name = if text == "?" { unnumbered.to_string() } else { text[1..].to_owned() };
            let is_file = is_any(previous, "TO") && !is_any(token(i.wrapping_sub(2)), "SIMILAR");
            if list == List::Names && starts_item || is_file || precedes_name(previous) {
                let why =
                    format!("the parameter ${name} is a value, and cannot be a name or a file");
                return Err(position.annotate(&Error::sql(SqlState::SyntaxError, why)));
            }

            let context = match list {
                List::Ordinals if starts_item => Context::Ordinal,
                _ if is_apart(i.wrapping_sub(1)) && is_apart(i + 1) => context_after(previous),
                _ => Context::Expression,
            };
            let needs_literal =
                !is_bound || list == List::Parsed || is_any(previous, BEFORE_LENGTH);
            let bytes = start..start + text.len();
            found.push(Placeholder { name, position, bytes, context, needs_literal });
        }

        (list, starts_item) = match &current.token {
            Token::LParen | Token::LBracket | Token::LBrace => {
                outer.push(list);
                if starts_item && matches!(list, List::Names | List::Ordinals) {
                    (list, true)
                } else if is_any(previous, "USING EXCLUDE")
                    || list == List::Names
                        && is_any(previous, "TUMBLE HOP CUMULATE SESSION")
                        && matches!(token(i + 1), Token::Placeholder(_))
                {
                    (List::Names, true)
                } else if is_any(previous, PARSED_CALLS)
                    || READERS.iter().any(|reader| is_any(previous, reader))
                {
                    (List::Parsed, false)
                } else if is_any(previous, "EXTRACT SUBSTRING SUBSTR TRIM OVERLAY") {
                    (List::Arguments, false)
                } else {
                    (List::Expressions, false)
                }
            }
            Token::RParen | Token::RBracket | Token::RBrace => (outer.pop().unwrap_or(list), false),
            Token::Comma => (list, true),
            Token::SemiColon => {
                is_bound = !is_explained && is_bound_statement(&tokens[i + 1..]);
                (List::Expressions, false)
            }
            word => list_after(word, previous, list).map_or((list, false), |new| (new, true)),
        };
    }
    Ok(found)
}

/// Gives each `?` among a script's tokens its number, and a list after IN its parentheses.
pub fn prepare_tokens(tokens: Vec<TokenWithSpan>, all: &[Placeholder]) -> Vec<TokenWithSpan> {
    if all.is_empty() {
        return tokens;
    }
    let mut prepared = Vec::with_capacity(tokens.len());
    for TokenWithSpan { token, span } in tokens {
        let at = (span.start.line, span.start.column);
        let found = matches!(token, Token::Placeholder(_))
            .then(|| all.binary_search_by_key(&at, |p| (p.position.line, p.position.column)).ok());
        let Some(Placeholder { name, context, .. }) = found.flatten().map(|at| &all[at]) else {
            prepared.push(TokenWithSpan { token, span });
            continue;
        };

        let named = Token::Placeholder(format!("${name}"));
        let replacement = match context {
            Context::InList => vec![Token::LParen, named, Token::RParen],
            _ => vec![named],
        };
        prepared.extend(replacement.into_iter().map(|token| TokenWithSpan { token, span }));
    }
    prepared
}

/// Whether the statement at the start of these tokens is a query or a change that ends.
fn is_bound_statement(tokens: &[TokenWithSpan]) -> bool {
    let statement = tokens.split(|t| t.token == Token::SemiColon).next().unwrap_or_default();
    let mut words = statement.iter().map(|t| &t.token);
    let is_bound = match words.next() {
        Some(first) if is_any(first, "EXPLAIN DESCRIBE DESC") => {
            words.next().is_some_and(|second| is_any(second, "SELECT WITH VALUES FROM"))
        }
        first => first.is_some_and(|t| *t == Token::LParen || is_any(t, BOUND_STATEMENTS)),
    };
    let emits = |[a, b]: &[TokenWithSpan; 2]| {
        is_any(&a.token, "EMIT") && is_any(&b.token, "CHANGES FINAL EVERY")
    };
    is_bound && !statement.array_windows().any(emits)
}

/// Whether a `?` between these tokens is, or begins, `?`, `?|` or `?&`.
fn is_operator(previous: &Token, next: &Token) -> bool {
    use Token::{Ampersand, LParen, Pipe, Placeholder, RBracket, RParen, SingleQuotedString, Word};
    let follows_value = match previous {
        Word(_) => !is_any(previous, BEFORE_OPERAND),
        Placeholder(name) => name != "?",
        _ => matches!(previous, RParen | RBracket | SingleQuotedString(_)),
    };
    match next {
        SingleQuotedString(_) => true,
        Placeholder(name) if name != "?" => true,
        // These are followed by a value, as in `DATE ?` and `SIZE ? SECONDS`, or else are columns.
        Word(_) if is_any(previous, "DATE TIME TIMESTAMP TIMESTAMPTZ SIZE PERIOD RETENTION") => {
            false
        }
        Word(_) | LParen | Placeholder(_) | Pipe | Ampersand => follows_value,
        _ => false,
    }
}

fn precedes_name(token: &Token) -> bool {
    is_any(token, "AS INTO TABLE STREAM VIEW DESCRIBE") || *token == Token::Period
}

/// The list that a keyword starts.
fn list_after(word: &Token, previous: &Token, current: List) -> Option<List> {
    if *previous == Token::Period {
        None
    } else if is_any(word, "SELECT VALUES WHERE HAVING QUALIFY LIMIT") {
        Some(List::Expressions)
    } else if is_any(word, "BY") && is_any(previous, "GROUP ORDER PARTITION") {
        Some(List::Ordinals)
    } else {
        let is_clause = current != List::Arguments && !is_any(previous, "DISTINCT");
        (is_clause && is_any(word, "FROM JOIN")).then_some(List::Names)
    }
}

fn context_after(previous: &Token) -> Context {
    let before_literal = "LIMIT OFFSET FIRST NEXT INTERVAL WITHIN GRACE TTL SIZE PERIOD ESCAPE \
                          LIKE ILIKE ZONE DATE TIME TIMESTAMP";
    if is_any(previous, "IN") {
        Context::InList
    } else if is_any(previous, before_literal)
        || matches!(previous, Token::Comma | Token::LParen | Token::LBracket | Token::Eq)
    {
        Context::Literal
    } else {
        Context::Expression
    }
}

/// Such a token never merges with an adjacent literal.
fn is_punctuation(token: &Token) -> bool {
    use Token::{Comma, Eq, LBracket, LParen, RBracket, RParen, SemiColon};
    matches!(token, Comma | Eq | LBracket | LParen | RBracket | RParen | SemiColon)
}
