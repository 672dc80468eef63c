//! PostgreSQL's text forms of floats, booleans, arrays, bytes and UUIDs, and `format`.

use data_encoding::HEXLOWER_PERMISSIVE;

/// The shortest text that reads back as the same float.
pub fn of_float(x: f64) -> String {
    with_exponent_from(15, x)
}

/// Likewise for a `real`.
pub fn of_real(x: f64) -> String {
    with_exponent_from(6, real(x as f32))
}

/// The float that has the digits of `x`, so that a record has 1.1 and not 1.100000023841858.
pub fn real(x: f32) -> f64 {
    zmij::Buffer::new().format(x).parse().expect("it is the text of a float")
}

fn with_exponent_from(least: i32, x: f64) -> String {
    if x.is_infinite() {
        return if x > 0.0 { "Infinity" } else { "-Infinity" }.to_owned();
    }
    let scientific = format!("{x:e}");
    match scientific.split_once('e').and_then(|(digits, e)| Some((digits, e.parse::<i32>().ok()?)))
    {
        Some((digits, exponent)) if !(-4..least).contains(&exponent) => {
            format!("{digits}e{exponent:+03}")
        }
        _ => x.to_string(),
    }
}

/// None also for a number that is too large or too small for the type.
pub fn parse_float<T: std::str::FromStr + Into<f64> + Copy>(text: &str) -> Option<T> {
    let x: T = text.trim().parse().ok()?;
    let mantissa = text.split(['e', 'E']).next()?;
    let is_lost = x.into().is_infinite() || x.into() == 0.0;
    (!is_lost || !mantissa.contains(|c| matches!(c, '1'..='9'))).then_some(x)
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

/// `{{1,2},{3,4}}`, from the texts of arrays. None if one is null or empty.
pub fn of_arrays(arrays: &[Option<&str>]) -> Option<String> {
    let all = arrays.iter().map(|array| array.filter(|text| *text != "{}"));
    Some(format!("{{{}}}", all.collect::<Option<Vec<_>>>()?.join(",")))
}

/// `(1,"a b",)`, whose last field is null.
pub fn of_row(fields: &[Option<&str>]) -> String {
    let write = |field: Option<&str>| match field {
        None => String::new(),
        Some(text)
            if text.is_empty()
                || text.contains(|c: char| c.is_ascii_whitespace() || "(),\"\\".contains(c)) =>
        {
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\""))
        }
        Some(text) => text.to_owned(),
    };
    format!("({})", fields.iter().copied().map(write).collect::<Vec<_>>().join(","))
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
            let bare = Some(bare.trim())
                .filter(|b| !b.is_empty() && !b.contains(['{', '}', '"', '\\']))?;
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

/// Replaces `%s`, `%I` and `%L`, which may have a position and a width, as in `%2$-10s`. The width
/// `*` is an argument too.
pub fn format(template: &str, args: &[Option<&str>]) -> Option<String> {
    let (mut out, mut rest, mut next) = (String::new(), template, 0);
    let mut argument = |position: &str| {
        if let Some(number) = position.strip_suffix('$') {
            next = number.parse::<usize>().ok()?.checked_sub(1)?;
        } else if !position.is_empty() {
            return None;
        }
        next += 1;
        args.get(next - 1).copied()
    };

    while let Some((literal, after)) = rest.split_once('%') {
        out.push_str(literal);
        let (options, tail) = after.split_at(after.find(['s', 'I', 'L', '%'])?);
        rest = &tail[1..];
        if tail.starts_with('%') {
            options.is_empty().then(|| out.push('%'))?;
            continue;
        }

        let has_position = options.split('*').next()?.contains('$');
        let (position, options) =
            options.split_at(if has_position { options.find('$')? + 1 } else { 0 });
        let width: i16 = match options.trim_start_matches('-') {
            "" => 0,
            width if width.starts_with('*') => {
                argument(&width[1..])?.unwrap_or("0").parse().ok()?
            }
            width => width.parse().ok()?,
        };
        let value = match (&tail[..1], argument(position)?) {
            ("s", value) => value.unwrap_or_default().to_owned(),
            ("I", value) => super::identifier::quote(value?),
            (_, None) => "NULL".to_owned(),
            (_, Some(value)) => {
                let prefix = if value.contains('\\') { "E" } else { "" };
                format!("{prefix}'{}'", value.replace('\\', "\\\\").replace('\'', "''"))
            }
        };

        let padding =
            " ".repeat(usize::from(width.unsigned_abs()).saturating_sub(value.chars().count()));
        let is_left_aligned = width < 0 || options.starts_with('-');
        out.extend(if is_left_aligned { [value, padding] } else { [padding, value] });
        (out.len() <= crate::limits::result_bytes_max()).then_some(())?;
    }
    Some(out + rest)
}
