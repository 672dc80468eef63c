//! Translates PostgreSQL's regular expressions and SIMILAR TO patterns for the `regex` crate.

use regex::{Captures, Regex, RegexBuilder};
use std::cell::RefCell;
use std::rc::Rc;

thread_local! {
    /// Most calls have one pattern for all rows.
    static LAST: RefCell<Option<Rc<Regex>>> = const { RefCell::new(None) };
}

/// Compiles a result of [`translate`].
pub fn compile(pattern: &str) -> Option<Rc<Regex>> {
    LAST.with_borrow_mut(|last| {
        if last.as_ref().is_none_or(|regex| regex.as_str() != pattern) {
            *last = Some(Rc::new(RegexBuilder::new(pattern).size_limit(1 << 20).build().ok()?));
        }
        last.clone()
    })
}

/// None if the pattern is invalid, or has a back reference or a lookaround.
pub fn translate(pattern: &str, flags: &str) -> Option<String> {
    let (mut case, mut lines) = ("", "s");
    for flag in flags.chars() {
        match flag {
            'g' => {}
            'i' => case = "i",
            'c' => case = "",
            'n' | 'm' => lines = "m",
            's' => lines = "s",
            _ => return None,
        }
    }

    let (mut out, mut chars) = (format!("(?{case}{lines})"), pattern.chars().peekable());
    let mut in_class = false;
    while let Some(c) = chars.next() {
        match c {
            '\\' => out.push_str(&escape(chars.next()?)?),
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

/// Unlike `captures_iter`, it also finds an empty match where the previous one has ended.
pub fn matches<'t>(regex: &Regex, text: &'t str) -> impl Iterator<Item = Captures<'t>> {
    matches_from(regex, text, Some(0))
}

/// The matches from a byte offset on.
pub fn matches_from<'t>(
    regex: &Regex,
    text: &'t str,
    mut from: Option<usize>,
) -> impl Iterator<Item = Captures<'t>> {
    std::iter::from_fn(move || {
        let found = regex.captures_at(text, from?)?;
        let (whole, end) = found.get(0).map(|whole| (whole, whole.end()))?;
        let after_next = text[end..].chars().next().map(|c| end + c.len_utf8());
        from = if whole.is_empty() { after_next } else { Some(end) };
        Some(found)
    })
}
