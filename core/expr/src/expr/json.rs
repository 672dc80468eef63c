//! JSON path lookup (`$.a.b[0]`) that skips other values without parsing them.
//!
//! The input is not validated. Malformed JSON gives an arbitrary result, but never a panic.

use std::borrow::Cow;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PathStep {
    Key(String),
    /// A negative index counts from the end.
    Index(i64),
}

/// Parses `$.a.b[0]`, `$['a b']` or `$."a b"`. The `$` is optional, and a quote inside brackets is
/// doubled. Errors include the byte offset.
pub(crate) fn parse_path(path: &str) -> Result<Vec<PathStep>, String> {
    let mut steps = Vec::new();
    let b = path.as_bytes();
    let mut i = usize::from(path.starts_with('$'));
    // The first step needs no dot where there is no `$`.
    let mut bare = i == 0;

    while i < b.len() {
        if b[i] == b'[' {
            let end = closing(b, i)
                .ok_or_else(|| format!("the [ at byte {i} of '{path}' is not closed"))?;
            let inner = path[i + 1..end].trim();
            let quoted = |q: char| inner.len() >= 2 && inner.starts_with(q) && inner.ends_with(q);
            steps.push(if quoted('\'') || quoted('"') {
                let q = &inner[..1];
                PathStep::Key(inner[1..inner.len() - 1].replace(&q.repeat(2), q))
            } else {
                PathStep::Index(inner.parse().map_err(|_| {
                    format!(
                        "'{inner}' at byte {} of '{path}' is neither a number nor in quotes",
                        i + 1
                    )
                })?)
            });
            i = end + 1;
        } else {
            if b[i] == b'.' {
                i += 1;
            } else if !bare {
                return Err(format!("expected . or [ at byte {i} of the path '{path}'"));
            }

            if b.get(i) == Some(&b'"') {
                let end = b[i + 1..]
                    .iter()
                    .position(|c| *c == b'"')
                    .ok_or_else(|| format!("the quote at byte {i} of '{path}' is not closed"))?;
                steps.push(PathStep::Key(path[i + 1..i + 1 + end].to_owned()));
                i += end + 2;
            } else {
                let end =
                    b[i..].iter().position(|c| matches!(c, b'.' | b'[')).map_or(b.len(), |n| i + n);
                if end == i {
                    return Err(format!("there is an empty step at byte {i} of '{path}'"));
                }
                steps.push(PathStep::Key(path[i..end].to_owned()));
                i = end;
            }
        }
        bare = false;
    }

    Ok(steps)
}
fn closing(b: &[u8], open: usize) -> Option<usize> {
    let mut quote = None;
    for (i, c) in b.iter().enumerate().skip(open + 1) {
        match quote {
            Some(q) if q == *c => quote = None,
            Some(_) => {}
            None if matches!(c, b'\'' | b'"') => quote = Some(*c),
            None if *c == b']' => return Some(i),
            None => {}
        }
    }
    None
}
/// The inverse of [`parse_path`].
pub(crate) fn path_text(steps: &[PathStep]) -> String {
    let mut out = "$".to_owned();
    for s in steps {
        match s {
            PathStep::Index(i) => out.extend(["[", &i.to_string(), "]"]),
            PathStep::Key(k)
                if !k.is_empty() && k.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'_') =>
            {
                out.extend([".", k]);
            }
            PathStep::Key(k) => out.extend(["[\"", &k.replace('"', "\"\""), "\"]"]),
        }
    }
    out
}

/// The text of the value at the path.
pub(crate) fn find<'a>(json: &'a str, path: &[PathStep]) -> Option<&'a str> {
    let b = json.as_bytes();
    let mut at = skip_whitespace(b, 0);
    for step in path {
        at = match step {
            PathStep::Key(k) => find_field(b, at, k)?,
            PathStep::Index(i) => element(b, at, *i)?,
        };
    }
    let end = skip(b, at)?;
    (end > at).then(|| &json[at..end])
}

/// The length of a JSON array.
pub(crate) fn length(json: &str) -> Option<i64> {
    let b = json.as_bytes();
    let start = skip_whitespace(b, 0);
    if b.get(start) != Some(&b'[') {
        return None;
    }
    let mut i = skip_whitespace(b, start + 1);
    if b.get(i) == Some(&b']') {
        return Some(0);
    }
    let mut n = 0;
    loop {
        i = skip_whitespace(b, skip(b, i)?);
        n += 1;
        match b.get(i)? {
            b',' => i = skip_whitespace(b, i + 1),
            b']' => return Some(n),
            _ => return None,
        }
    }
}

/// Visits the keys of an object in valid JSON. Returns None for other values.
pub(crate) fn keys(json: &str, visit: &mut dyn FnMut(&str)) -> Option<()> {
    let members = json.trim_start().strip_prefix('{')?;
    let b = members.as_bytes();
    let after_delimiter = |i| skip_whitespace(b, skip_whitespace(b, i) + 1);
    let mut i = skip_whitespace(b, 0);
    while b.get(i) == Some(&b'"') {
        let end = skip_string(b, i)?;
        visit(&text(&members[i..end])?);
        i = after_delimiter(skip(b, after_delimiter(end))?);
    }
    Some(())
}

fn skip_whitespace(b: &[u8], mut i: usize) -> usize {
    while b.get(i).is_some_and(|c| matches!(c, b' ' | b'\n' | b'\r' | b'\t')) {
        i += 1;
    }
    i
}
/// The offset after the string that starts at `i`.
fn skip_string(b: &[u8], i: usize) -> Option<usize> {
    let mut i = i + 1;
    loop {
        match b.get(i)? {
            b'"' => return Some(i + 1),
            b'\\' => i += 2,
            _ => i += 1,
        }
    }
}
/// The offset after the value at `i`. Counting brackets is sufficient for valid JSON.
pub(crate) fn skip(b: &[u8], i: usize) -> Option<usize> {
    match b.get(i)? {
        b'"' => skip_string(b, i),
        b'{' | b'[' => {
            let (mut depth, mut i) = (0usize, i);
            loop {
                match b.get(i)? {
                    b'"' => {
                        i = skip_string(b, i)?;
                        continue;
                    }
                    b'{' | b'[' => depth += 1,
                    b'}' | b']' => {
                        depth -= 1;
                        if depth == 0 {
                            return Some(i + 1);
                        }
                    }
                    _ => {}
                }
                i += 1;
            }
        }
        _ => Some(
            b[i..]
                .iter()
                .position(|c| matches!(c, b',' | b'}' | b']' | b' ' | b'\n' | b'\r' | b'\t'))
                .map_or(b.len(), |n| i + n),
        ),
    }
}
/// The offset of a field's value. The last duplicate wins, so the whole object is scanned.
fn find_field(b: &[u8], at: usize, key: &str) -> Option<usize> {
    if b.get(at) != Some(&b'{') {
        return None;
    }
    let (mut found, mut i) = (None, skip_whitespace(b, at + 1));
    while b.get(i) == Some(&b'"') {
        let Some(end) = skip_string(b, i) else { break };
        let name = &b[i + 1..end - 1];
        let same = name == key.as_bytes()
            || (name.contains(&b'\\')
                && std::str::from_utf8(&b[i..end])
                    .is_ok_and(|s| text(s).is_some_and(|t| t == key)));
        i = skip_whitespace(b, end);
        if b.get(i) != Some(&b':') {
            break;
        }
        i = skip_whitespace(b, i + 1);
        if same {
            found = Some(i);
        }
        let Some(end) = skip(b, i) else { break };
        i = skip_whitespace(b, end);
        if b.get(i) != Some(&b',') {
            break;
        }
        i = skip_whitespace(b, i + 1);
    }
    found
}
fn element(b: &[u8], at: usize, index: i64) -> Option<usize> {
    let starts = |stop: Option<i64>| -> Option<(i64, usize)> {
        if b.get(at) != Some(&b'[') {
            return None;
        }
        let mut i = skip_whitespace(b, at + 1);
        if b.get(i) == Some(&b']') {
            return Some((0, i));
        }
        let mut n = 0;
        loop {
            if stop == Some(n) {
                return Some((n, i));
            }
            i = skip_whitespace(b, skip(b, i)?);
            n += 1;
            if b.get(i) != Some(&b',') {
                return Some((n, i));
            }
            i = skip_whitespace(b, i + 1);
        }
    };
    let index = if index < 0 { starts(None)?.0 + index } else { index };
    if index < 0 {
        return None;
    }
    let (n, i) = starts(Some(index))?;
    (n == index && b.get(i).is_some_and(|c| !matches!(c, b']' | b','))).then_some(i)
}

/// A JSON value as plain text: strings are unquoted, null is `None`, and others are unchanged.
pub(crate) fn text(value: &str) -> Option<Cow<'_, str>> {
    let v = value.trim_ascii();
    match v.as_bytes().first()? {
        b'n' if v == "null" => None,
        b'"' => {
            let inner = v.get(1..v.len() - 1).filter(|_| v.len() >= 2 && v.ends_with('"'))?;
            if inner.contains('\\') {
                serde_json::from_str(v).ok().map(Cow::Owned)
            } else {
                Some(Cow::Borrowed(inner))
            }
        }
        _ => Some(Cow::Borrowed(v)),
    }
}
/// Appends a JSON string literal.
pub(crate) fn quote(s: &str, out: &mut String) {
    out.push('"');
    for c in s.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c if (c as u32) < 0x20 => out.extend([
                "\\u00",
                if c as u32 >= 0x10 { "1" } else { "0" },
                &format!("{:x}", c as u32 & 15),
            ]),
            c => out.push(c),
        }
    }
    out.push('"');
}
