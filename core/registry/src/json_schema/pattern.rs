//! The regular expressions of `pattern` and `patternProperties`, matched in linear time.

use crate::budget::Budget;
use regex_automata::nfa::thompson::{Config, WhichCaptures, pikevm::PikeVM};
use regex_syntax::ast::{Ast, Error, ErrorKind, parse::Parser};
use std::cell::OnceCell;

/// A pattern that compiles to more than this is not evaluated.
const COMPILED_BYTES_MAX: usize = 8 << 20;
/// The estimated size of the syntax tree per byte of a pattern, and of one Unicode class.
const SYNTAX_BYTES: usize = 256;
const CLASS_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub struct Pattern {
    source: String,
    /// Expressions that must match (`true`) or must not. Compiled on first use.
    compiled: OnceCell<Option<Vec<(bool, PikeVM)>>>,
}

impl Pattern {
    pub fn new(source: String) -> Pattern {
        Pattern { source, compiled: OnceCell::new() }
    }

    /// `None` if the pattern cannot be evaluated, for example because of a backreference.
    pub fn matches(&self, name: &str, budget: &Budget) -> Option<bool> {
        for (expected, regex) in self.compiled.get_or_init(|| self.compile(budget)).as_ref()? {
            budget.spend(8 + regex.get_nfa().states().len() * (1 + name.len()) / 8).ok()?;
            if regex.is_match(&mut regex.create_cache(), name) != *expected {
                return Some(false);
            }
        }
        Some(true)
    }

    /// Each lookahead right after a leading `^` becomes an expression of its own.
    fn compile(&self, budget: &Budget) -> Option<Vec<(bool, PikeVM)>> {
        let mut rest = ascii_classes(&self.source);
        let mut parts = Vec::new();
        while rest.starts_with("^(?=") || rest.starts_with("^(?!") {
            // The group ends at the first parenthesis that closes nothing inside it.
            let error = parse(&without_lookaround(&rest[4..]), budget)?.err()?;
            let end = 4 + error.span().start.offset;
            if *error.kind() != ErrorKind::GroupUnopened {
                return None;
            }
            parts.push((rest.starts_with("^(?="), format!("^(?:{})", &rest[4..end])));
            // A quantifier or an alternative after it would make the lookahead optional.
            let after = parse(&without_lookaround(&rest[end + 1..]), budget)?.ok()?;
            if matches!(after, Ast::Alternation(_)) {
                return None;
            }
            rest.replace_range(1..=end, "");
        }
        parts.push((true, rest));
        let compile = |(expected, source): (bool, String)| {
            parse(&source, budget)?.ok()?;
            let classes = source.matches(['\\', '[']).count();
            budget.scoped(|| budget.allocate(CLASS_BYTES * classes)).ok()?;
            let config = Config::new()
                .nfa_size_limit(Some(COMPILED_BYTES_MAX))
                .which_captures(WhichCaptures::Implicit);
            let regex = PikeVM::builder().thompson(config).build(&source).ok();
            let bytes = regex.as_ref().map_or(COMPILED_BYTES_MAX, |r| r.get_nfa().memory_usage());
            budget.allocate(bytes).and(budget.spend(bytes / 4)).ok()?;
            Some((expected, regex?))
        };
        parts.into_iter().map(compile).collect()
    }
}

/// Rejects what is malformed in every dialect. Syntax that only Java or ECMA-262 has is accepted.
pub fn validate(source: &str, budget: &Budget) -> Result<(), String> {
    let Some(Err(error)) = parse(&without_lookaround(&ascii_classes(source)), budget) else {
        return budget.check();
    };
    let rest = &error.pattern()[error.span().start.offset..];
    let malformed = match error.kind() {
        // ECMA-262 has no nested classes, and allows literal braces.
        ErrorKind::ClassUnclosed => !rest.replace(":]]", "").contains(']'),
        ErrorKind::RepetitionMissing => !rest.starts_with('{'),
        ErrorKind::ClassRangeInvalid
        | ErrorKind::EscapeUnexpectedEof
        | ErrorKind::GroupUnclosed
        | ErrorKind::GroupUnopened
        | ErrorKind::RepetitionCountInvalid => true,
        _ => false,
    };
    if malformed {
        return Err(format!(
            "the pattern \"{source}\" is not a regular expression: {}",
            error.kind()
        ));
    }
    Ok(())
}

/// `None` if the budget is exhausted.
fn parse(source: &str, budget: &Budget) -> Option<Result<Ast, Error>> {
    budget.scoped(|| budget.allocate(SYNTAX_BYTES * source.len())).ok()?;
    Some(Parser::new().parse(source))
}

/// Replaces lookaround with ordinary groups of the same length, for syntax checks.
fn without_lookaround(source: &str) -> String {
    source
        .replace("(?=", "(?:")
        .replace("(?!", "(?:")
        .replace("(?<=", "(?i:")
        .replace("(?<!", "(?i:")
}

/// Gives escapes the meaning that they have in Java: `\d`, `\w` and `\s` match only ASCII.
fn ascii_classes(source: &str) -> String {
    let (mut out, mut chars) = (String::new(), source.chars());
    while let Some(c) = chars.next() {
        match if c == '\\' { chars.next() } else { None } {
            Some('d') => out += "[[:digit:]]",
            Some('D') => out += "[[:^digit:]]",
            Some('w') => out += "[[:word:]]",
            Some('W') => out += "[[:^word:]]",
            Some('s') => out += "[[:space:]]",
            Some('S') => out += "[[:^space:]]",
            Some(literal @ ('<' | '>')) => out.push(literal),
            // As in `[_-\w]`, where the hyphen is no range.
            None if c == '-'
                && [r"\d", r"\w", r"\s"].iter().any(|e| chars.as_str().starts_with(e)) =>
            {
                out += r"\-";
            }
            escaped => out.extend([c].into_iter().chain(escaped)),
        }
    }
    out
}
