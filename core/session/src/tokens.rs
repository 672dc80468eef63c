//! The tokens of a statement, for decisions that precede binding.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use wellhead_expr::expr::text::valid_tokens;

/// Without whitespace and comments. They end at an invalid token, which the parser reports.
pub fn tokenize(text: &str) -> Vec<TokenWithSpan> {
    let (mut tokens, _) = valid_tokens(text);
    tokens.retain(|t| !matches!(t.token, Token::Whitespace(_)));
    tokens
}

/// Whether the token is one of these keywords, which are separated by spaces.
pub fn is_any(token: &Token, keywords: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none()
        && keywords.split(' ').any(|keyword| word.value.eq_ignore_ascii_case(keyword)))
}
