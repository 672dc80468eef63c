//! Prevents CSV injection (CWE-1236): an apostrophe before a field keeps a spreadsheet from
//! evaluating it. This works on encoded lines, so it covers the header and every column type.

/// A CSV line with its formulas escaped.
pub fn escape(mut line: &[u8], delimiter: char) -> Vec<u8> {
    let mut buffer = [0; 4];
    let delimiter = delimiter.encode_utf8(&mut buffer).as_bytes();
    let mut out = Vec::with_capacity(line.len());
    loop {
        let mut quoted = false;
        let end = (0..line.len()).find(|at| {
            quoted ^= line[*at] == b'"';
            !quoted && line[*at..].starts_with(delimiter)
        });
        let field = &line[..end.unwrap_or(line.len())];
        let (quote, value) = field.split_at(usize::from(field.starts_with(b"\"")));
        out.extend_from_slice(quote);
        if is_formula(&String::from_utf8_lossy(value)) {
            out.push(b'\'');
        }
        out.extend_from_slice(value);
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
