//! Translates PostgreSQL's regular expressions and SIMILAR TO patterns for `fancy-regex`, which
//! backtracks only for back references, lookarounds and the longest alternative.

use crate::failures::{self, FailureKind};
use fancy_regex::{Regex, RegexBuilder};
use std::cell::RefCell;
use std::rc::Rc;

/// Asks for the longest alternative, as in PostgreSQL. In the plans of release 0.5.0, which lack
/// this flag, the first one wins.
pub const LONGEST_FLAG: char = '|';
/// Begins the translation of such a pattern.
const LONGEST: &str = "(?#longest)";

pub type Captures<'t> = fancy_regex::Captures<'t, str>;

pub struct Pattern {
    first: Regex,
    longest: Option<Regex>,
}

thread_local! {
    /// Most calls have one pattern for all rows.
    static LAST: RefCell<Option<Rc<Pattern>>> = const { RefCell::new(None) };
}

/// Compiles a result of [`translate`].
pub fn compile(pattern: &str) -> Option<Rc<Pattern>> {
    let build = |is_longest| {
        let mut builder = RegexBuilder::new(pattern);
        builder.delegate_size_limit(1 << 20).leftmost_longest(is_longest).build().ok()
    };
    LAST.with_borrow_mut(|last| {
        if last.as_ref().is_none_or(|known| known.first.as_str() != pattern) {
            let longest = if pattern.starts_with(LONGEST) { Some(build(true)?) } else { None };
            *last = Some(Rc::new(Pattern { first: build(false)?, longest }));
        }
        last.clone()
    })
}

/// Whether the engine's own functions accept a result of [`translate`].
pub fn is_plain(pattern: &str) -> bool {
    regex::Regex::new(pattern).is_ok()
}

/// Whether a pattern seems to have a lazy quantifier.
pub fn is_lazy(pattern: &str) -> bool {
    ["*?", "+?", "??", "}?"].iter().any(|lazy| pattern.contains(lazy))
}

/// None if the pattern or a flag is invalid.
pub fn translate(pattern: &str, flags: &str) -> Option<String> {
    let (mut case, mut lines, mut spaces, mut mark) = ("", "s", "", "");

    for flag in flags.chars() {
        match flag {
            'g' => {}
            'i' => case = "i",
            'c' => case = "",
            'n' | 'm' => lines = "m",
            's' => lines = "s",
            'w' => lines = "ms",
            'p' => lines = "-s",
            'x' => spaces = "x",
            't' => spaces = "",
            LONGEST_FLAG if pattern.contains('|') && !is_lazy(pattern) => mark = LONGEST,
            LONGEST_FLAG => {}
            _ => return None,
        }
    }

    let mut out = format!("{mark}(?{case}{spaces}{lines})");
    let mut chars = pattern.chars().peekable();
    let mut in_class = false;
    while let Some(c) = chars.next() {
        match c {
            '\\' if !in_class && chars.peek().is_some_and(|next| matches!(next, '1'..='9')) => {
                out.extend(['\\', chars.next()?]);
                // Further digits would make it an octal escape.
                chars.peek().is_none_or(|next| !next.is_ascii_digit()).then_some(())?;
            }
            '\\' => out.push_str(&escape(chars.next()?)?),
            ' ' | '#' if in_class && !spaces.is_empty() => out.extend(['\\', c]),
            '[' if in_class && chars.peek() == Some(&':') => {
                let name: String = chars.by_ref().take_while(|c| *c != ']').collect();
                out.push_str(&class(name.trim_matches(':')));
            }
            '[' | '&' | '~' if in_class => out.extend(['\\', c]),
            '[' => {
                in_class = true;
                out.push('[');
                out.extend(chars.next_if_eq(&'^'));
                out.extend(chars.next_if_eq(&']').map(|_| "\\]"));
            }
            '{' if !in_class && !chars.peek().is_some_and(char::is_ascii_digit) => {
                out.push_str("\\{");
            }
            _ => {
                in_class &= c != ']';
                out.push(c);
            }
        }
    }
    compile(&out).map(|_| out)
}

fn escape(c: char) -> Option<String> {
    let text = match c {
        'y' => "\\b",
        'Y' => "\\B",
        'm' => "\\b{start}",
        'M' => "\\b{end}",
        'b' => "\\x08",
        'B' => "\\\\",
        'Z' => "\\z",
        'd' => "[0-9]",
        'D' => "[^0-9]",
        's' | 'S' | 'w' | 'W' | 'A' | 'f' | 'n' | 'r' | 't' | 'v' | 'u' => {
            return Some(format!("\\{c}"));
        }
        _ if c.is_alphanumeric() => return None,
        _ => return Some(regex::escape(&c.to_string())),
    };
    Some(text.to_owned())
}

/// The crate's own classes have only ASCII.
fn class(name: &str) -> String {
    match name {
        "alpha" | "upper" | "lower" => format!("\\p{{{name}}}"),
        "alnum" => "\\p{alpha}0-9".to_owned(),
        _ => format!("[:{name}:]"),
    }
}

/// The regular expression of a SIMILAR TO pattern, in PostgreSQL's syntax.
pub fn of_similar(pattern: &str) -> Option<String> {
    let (mut out, mut chars, mut in_class) = ("^(?:".to_owned(), pattern.chars(), false);
    while let Some(c) = chars.next() {
        match c {
            // It marks the part that `substring` would return.
            '\\' if chars.as_str().starts_with('"') && !in_class => {
                chars.next();
                out.push_str(")(?:");
            }
            '\\' => out.extend(['\\', chars.next()?]),
            '%' if !in_class => out.push_str(".*"),
            '_' if !in_class => out.push('.'),
            '.' | '^' | '$' if !in_class => out.extend(['\\', c]),
            _ => {
                in_class = c == '[' || in_class && c != ']';
                out.push(c);
            }
        }
    }
    Some(out + ")$")
}

/// Appends the replacement of a match. `\1` is a group, and `\&` the whole match.
pub fn expand(replacement: &str, found: &Captures<'_>, out: &mut String) {
    let mut chars = replacement.chars().peekable();
    while let Some(c) = chars.next() {
        match chars.next_if(|next| c == '\\' && matches!(next, '1'..='9' | '&' | '\\')) {
            None | Some('\\') => out.push(c),
            Some(group) => {
                let group = group.to_digit(10).unwrap_or(0) as usize;
                out.push_str(found.get(group).map_or("", |part| part.as_str()));
            }
        }
    }
}

impl Pattern {
    pub fn has_groups(&self) -> bool {
        self.first.captures_len() > 1
    }

    pub fn is_match(&self, text: &str) -> bool {
        self.first.is_match(text).unwrap_or_else(|_| Pattern::give_up())
    }

    /// The matches from a byte offset on. There may be an empty one where the previous has ended.
    pub fn matches<'t>(
        &self,
        text: &'t str,
        mut from: Option<usize>,
    ) -> impl Iterator<Item = Captures<'t>> {
        std::iter::from_fn(move || {
            let found = self.find(text, from?).unwrap_or_else(|_| Pattern::give_up())?;
            let range = found.get(0)?.range();
            let after_next = text[range.end..].chars().next().map(|c| range.end + c.len_utf8());
            from = if range.is_empty() { after_next } else { Some(range.end) };
            Some(found)
        })
    }

    fn find<'t>(&self, text: &'t str, from: usize) -> fancy_regex::Result<Option<Captures<'t>>> {
        let first = self.first.captures_from_pos(text, from)?;
        match (&self.longest, first.as_ref().and_then(|found| found.get(0))) {
            (Some(longest), Some(whole)) if whole.end() < text.len() => {
                longest.captures_from_pos(text, whole.start())
            }
            _ => Ok(first),
        }
    }

    fn give_up<T: Default>() -> T {
        let example = || "a regular expression that backtracks too often".to_owned();
        failures::report(FailureKind::InvalidArgument, 1, &example);
        T::default()
    }
}
