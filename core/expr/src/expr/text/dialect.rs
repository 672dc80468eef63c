//! The SQL dialect of expressions, continuous queries and one-off queries.
//!
//! It is sqlparser's generic grammar, so that a clause of another database parses and can be
//! refused by name. It reserves fewer words, since `user`, `offset` and `end` are common columns.

use super::{depth, postgres};
use sqlparser::ast::Expr;
use sqlparser::dialect::{Dialect, GenericDialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::{Keyword as K, RESERVED_FOR_COLUMN_ALIAS, RESERVED_FOR_TABLE_ALIAS};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;
use std::any::TypeId;

#[derive(Debug)]
pub struct Sql;

/// The same with PostgreSQL's operators and precedence.
#[derive(Debug)]
struct PostgresSql;

#[doc(hidden)]
pub fn grammar(is_postgres: bool) -> &'static dyn Dialect {
    if is_postgres { &PostgresSql } else { &Sql }
}

macro_rules! enable {
    ($($feature:ident)*) => { $(fn $feature(&self) -> bool { true })* };
}

/// The methods that both grammars have.
macro_rules! shared {
    () => {
        fn dialect(&self) -> TypeId {
            TypeId::of::<GenericDialect>()
        }
        fn is_delimited_identifier_start(&self, c: char) -> bool {
            c == '"' || c == '`'
        }
        fn is_identifier_start(&self, c: char) -> bool {
            c.is_alphabetic() || c == '_'
        }
        fn is_identifier_part(&self, c: char) -> bool {
            c.is_alphanumeric() || c == '_'
        }

        /// The parser asks this after a comma of the select list, to detect a trailing comma.
        fn is_column_alias(&self, word: &K, p: &mut Parser<'_>) -> bool {
            match word {
                K::FROM => false,
                K::UNION => !matches!(next_keyword(p), K::ALL | K::SELECT),
                _ => true,
            }
        }
        fn is_select_item_alias(&self, explicit: bool, word: &K, p: &mut Parser<'_>) -> bool {
            let ends_item = p.peek_token_ref().token == Token::Comma || next_keyword(p) == K::FROM;
            explicit
                || !RESERVED_FOR_COLUMN_ALIAS.contains(word)
                || (ends_item && !matches!(word, K::FROM | K::UNION | K::EXCEPT | K::INTERSECT))
        }
        fn is_table_alias(&self, word: &K, p: &mut Parser<'_>) -> bool {
            #[rustfmt::skip]
            const NOUNS: [K; 18] = [
                K::ANALYZE, K::CLUSTER, K::CONNECT, K::DISTRIBUTE, K::END, K::EXPLAIN, K::FORMAT,
                K::OPEN, K::OUTPUT, K::PIVOT, K::RETURNING, K::SAMPLE, K::SET, K::SETTINGS, K::SORT,
                K::START, K::TOP, K::VIEW,
            ];
            const AFTER_TABLE: [K; 9] = [
                K::ON, K::JOIN, K::INNER, K::LEFT, K::FULL, K::WHERE, K::GROUP, K::HAVING, K::LIMIT,
            ];
            let ends_table =
                p.peek_token_ref().token == Token::EOF || AFTER_TABLE.contains(&next_keyword(p));
            !RESERVED_FOR_TABLE_ALIAS.contains(word) || (ends_table && NOUNS.contains(word))
        }

        enable! {
            allow_extract_custom
            allow_extract_single_quotes
            support_map_literal_syntax
            supports_aliased_function_args
            supports_array_join_syntax
            supports_array_typedef_with_brackets
            supports_bitwise_shift_operators
            supports_comma_separated_trim
            supports_connect_by
            supports_cte_without_as
            supports_data_type_signed_suffix
            supports_dictionary_syntax
            supports_empty_projections
            supports_extract_comma_syntax
            supports_filter_during_aggregation
            supports_from_first_select
            supports_group_by_expr
            supports_group_by_with_modifier
            supports_in_empty_list
            supports_interpolate
            supports_interval_options
            supports_limit_by
            supports_limit_comma
            supports_named_fn_args_with_assignment_operator
            supports_numeric_literal_underscores
            supports_parens_around_table_factor
            supports_prewhere
            supports_projection_trailing_commas
            supports_select_format
            supports_select_item_multi_column_alias
            supports_select_wildcard_except
            supports_select_wildcard_exclude
            supports_select_wildcard_ilike
            supports_select_wildcard_rename
            supports_select_wildcard_replace
            supports_settings
            supports_string_escape_constant
            supports_struct_literal
            supports_try_convert
            supports_values_as_table_factor
            supports_window_clause_named_window_reference
            supports_window_function_null_treatment_arg
            supports_with_fill
        }
    };
}

impl Dialect for Sql {
    shared!();

    /// The generic grammar reads these columns as functions or constructors.
    fn parse_prefix(&self, p: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        let after = &p.peek_nth_token_ref(1).token;
        let column = match next_keyword(p) {
            K::USER | K::CURRENT_USER | K::SESSION_USER | K::CURRENT_CATALOG => {
                *after != Token::LParen
            }
            K::STRUCT => !matches!(after, Token::LParen | Token::Lt),
            _ => false,
        };
        column.then(|| p.parse_identifier().map(Expr::Identifier))
    }
    /// As in PostgreSQL, `||` binds less tightly than arithmetic. It also follows `->` and `->>`.
    fn get_next_precedence(&self, p: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        let other = self.prec_value(Precedence::PgOther);
        let is_of = matches!(&p.peek_nth_token_ref(1).token, Token::Word(w) if w.keyword == K::OF);
        Some(Ok(match &p.peek_token_ref().token {
            Token::StringConcat => other,
            Token::Arrow | Token::LongArrow => other + 1,
            Token::Word(w) if w.keyword == K::MEMBER && !is_of => self.prec_unknown(),
            _ => return None,
        }))
    }
}

impl Dialect for PostgresSql {
    shared!();

    fn parse_prefix(&self, p: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        depth::disjunction(p).or_else(|| postgres::prefix(p)).or_else(|| Sql.parse_prefix(p))
    }
    fn parse_infix(
        &self,
        p: &mut Parser<'_>,
        left: &Expr,
        _: u8,
    ) -> Option<Result<Expr, ParserError>> {
        postgres::infix(p, left)
    }
    fn prec_value(&self, of: Precedence) -> u8 {
        PostgreSqlDialect {}.prec_value(of)
    }
    fn get_next_precedence(&self, p: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        if postgres::is_other_operator(&p.peek_token_ref().token) {
            return Some(Ok(self.prec_value(Precedence::PgOther)));
        }
        Sql.get_next_precedence(p)
    }
}

fn next_keyword(p: &Parser<'_>) -> K {
    match &p.peek_token_ref().token {
        Token::Word(w) => w.keyword,
        _ => K::NoKeyword,
    }
}
