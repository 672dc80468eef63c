//! PostgreSQL's text forms of floats, booleans, arrays, bytes and UUIDs, and `format`.

use data_encoding::HEXLOWER_PERMISSIVE;

/// The shortest text that reads back as the same float.
pub fn of_float(x: f64) -> String {
    if x.is_infinite() {
        return if x > 0.0 { "Infinity" } else { "-Infinity" }.to_owned();
    }
    let scientific = format!("{x:e}");
    match scientific.split_once('e').and_then(|(digits, e)| Some((digits, e.parse::<i32>().ok()?)))
    {
        Some((digits, exponent @ (..-4 | 15..))) => format!("{digits}e{exponent:+03}"),
        _ => x.to_string(),
    }
}

pub fn parse_bool(text: &str) -> Option<bool> {
    let text = text.trim().to_ascii_lowercase();
    let abbreviates = |word: &&str| word.starts_with(&text) && !text.is_empty() && text != "o";
    let is_true = ["true", "yes", "on", "1"].iter().any(abbreviates);
    (is_true || ["false", "no", "off", "0"].iter().any(abbreviates)).then_some(is_true)
}

/// `{1,"a b",NULL}`.
pub fn of_array(elements: &[Option<&str>]) -> String {
    let write = |element: Option<&str>| match element {
        None => "NULL".to_owned(),
        Some(text)
            if text.is_empty()
                || text.eq_ignore_ascii_case("null")
                || text.contains(|c: char| c.is_ascii_whitespace() || "{},\"\\".contains(c)) =>
        {
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
        }
        Some(text) => text.to_owned(),
    };
    format!("{{{}}}", elements.iter().copied().map(write).collect::<Vec<_>>().join(","))
}

/// The inverse of [`of_array`], for one dimension.
pub fn parse_array(text: &str) -> Option<Vec<Option<String>>> {
    let inner = text.trim().strip_prefix('{')?.strip_suffix('}')?.trim();
    let (mut elements, mut rest) = (Vec::new(), inner);
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix('"') {
            let (mut element, mut chars) = (String::new(), quoted.chars());
            loop {
                match chars.next()? {
                    '"' => break,
                    '\\' => element.push(chars.next()?),
                    other => element.push(other),
                }
            }
            rest = chars.as_str().trim_start();
            elements.push(Some(element));
        } else {
            let bare;
            (bare, rest) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
            let bare =
                Some(bare.trim()).filter(|b| !b.is_empty() && !b.contains(['{', '"', '\\']))?;
            elements.push((!bare.eq_ignore_ascii_case("null")).then(|| bare.to_owned()));
        }
        if !rest.is_empty() {
            rest = Some(rest.strip_prefix(',')?.trim_start()).filter(|next| !next.is_empty())?;
        }
    }
    Some(elements)
}

/// `\x00ff`, or a text in which a backslash precedes another one or three octal digits.
pub fn parse_bytes(text: &str) -> Option<Vec<u8>> {
    if let Some(digits) = text.strip_prefix("\\x") {
        return HEXLOWER_PERMISSIVE.decode(digits.replace(' ', "").as_bytes()).ok();
    }

    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    loop {
        let (byte, length) = match *rest {
            [] => return Some(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', ..] => {
                ((a - b'0') * 64 + (b - b'0') * 8 + (c - b'0'), 4)
            }
            [b'\\', ..] => return None,
            [byte, ..] => (byte, 1),
        };
        bytes.push(byte);
        rest = &rest[length..];
    }
}

pub fn parse_uuid(text: &str) -> Option<u128> {
    let digits = text.trim_start_matches('{').trim_end_matches('}').replace('-', "");
    let is_valid = digits.len() == 32 && digits.bytes().all(|b| b.is_ascii_hexdigit());
    is_valid.then(|| u128::from_str_radix(&digits, 16).ok())?
}

/// Whether it is a UUID as a table stores it.
pub fn is_canonical_uuid(text: &str) -> bool {
    parse_uuid(text).is_some_and(|uuid| of_uuid(uuid) == text)
}

pub fn of_uuid(uuid: u128) -> String {
    let hex = format!("{uuid:032x}");
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

/// Replaces `%s` and `%L`, which may have a position and a width, as in `%2$-10s`.
pub fn format(template: &str, args: &[Option<&str>]) -> Option<String> {
    let (mut out, mut rest, mut next) = (String::new(), template, 0);
    while let Some((literal, after)) = rest.split_once('%') {
        out.push_str(literal);
        let (mut options, tail) = after.split_at(after.find(['s', 'L', '%'])?);
        rest = &tail[1..];
        if tail.starts_with('%') {
            options.is_empty().then(|| out.push('%'))?;
            continue;
        }

        if let Some((position, others)) = options.split_once('$') {
            (next, options) = (position.parse::<usize>().ok()?.checked_sub(1)?, others);
        }
        let value = match (tail.starts_with('L'), *args.get(next)?) {
            (false, value) => value.unwrap_or_default().to_owned(),
            (true, None) => "NULL".to_owned(),
            (true, Some(value)) => {
                let prefix = if value.contains('\\') { "E" } else { "" };
                format!("{prefix}'{}'", value.replace('\\', "\\\\").replace('\'', "''"))
            }
        };
        next += 1;
        let width: i16 = if matches!(options, "" | "-") { 0 } else { options.parse().ok()? };
        let padding =
            " ".repeat(usize::from(width.unsigned_abs()).saturating_sub(value.chars().count()));
        out.extend(if width < 0 { [value, padding] } else { [padding, value] });
        (out.len() <= crate::limits::result_bytes_max()).then_some(())?;
    }
    Some(out + rest)
}
