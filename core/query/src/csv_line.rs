//! Edits the fields of an encoded CSV line, so it covers the header and every column type.

/// Prevents CSV injection (CWE-1236): an apostrophe before a field keeps a spreadsheet from
/// evaluating it.
pub fn escape_formulas(line: &[u8], delimiter: char) -> Vec<u8> {
    rewrite(line, delimiter, &|field, out| {
        let (quote, value) = field.split_at(usize::from(field.starts_with(b"\"")));
        out.extend_from_slice(quote);
        if is_formula(&String::from_utf8_lossy(value)) {
            out.push(b'\'');
        }
        out.extend_from_slice(value);
    })
}

/// Quotes the fields that a reader of files would trim or take for a null, other than `null`.
pub(crate) fn quote_fragile(line: &[u8], delimiter: char, null: &str) -> Vec<u8> {
    let is_padding = |c: char| c.is_whitespace() || matches!(c, '\0' | '\u{feff}');
    rewrite(line, delimiter, &|field, out| {
        let text = String::from_utf8_lossy(field);
        let is_fragile =
            text.starts_with(is_padding) || text.ends_with(is_padding) || text == "\\N";
        let quote: &[u8] = if is_fragile && text != null { b"\"" } else { b"" };
        [quote, field, quote].iter().for_each(|part| out.extend_from_slice(part));
    })
}

fn rewrite(mut line: &[u8], delimiter: char, write: &dyn Fn(&[u8], &mut Vec<u8>)) -> Vec<u8> {
    let mut buffer = [0; 4];
    let delimiter = delimiter.encode_utf8(&mut buffer).as_bytes();
    let mut out = Vec::with_capacity(line.len());
    loop {
        let mut quoted = false;
        let end = (0..line.len()).find(|at| {
            quoted ^= line[*at] == b'"';
            !quoted && line[*at..].starts_with(delimiter)
        });
        write(&line[..end.unwrap_or(line.len())], &mut out);
        let Some(end) = end else { return out };
        out.extend_from_slice(delimiter);
        line = &line[end + delimiter.len()..];
    }
}

fn is_formula(value: &str) -> bool {
    const STARTS: [char; 8] = ['=', '+', '-', '@', '\u{ff1d}', '\u{ff0b}', '\u{ff0d}', '\u{ff20}'];
    let negative_number = value.starts_with('-') && value.parse().is_ok_and(f64::is_finite);
    value.starts_with(['\t', '\r', '\n'])
        || value.trim_start().starts_with(STARTS) && !negative_number
}
