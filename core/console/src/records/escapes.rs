//! Resolves the escapes in JSON text, without parsing its numbers. Python writes `é` as `\u00e9`.

use wellhead_formats::format::check_json;

/// Replaces the escapes of the selected characters. None unless the text is JSON with an escape.
pub fn unescape(json: &str, is_selected: fn(char) -> bool) -> Option<String> {
    if !json.contains('\\') || check_json(json).is_err() {
        return None;
    }
    let (mut text, mut rest) = (String::with_capacity(json.len()), json);
    while let Some(at) = rest.find('\\') {
        text.push_str(&rest[..at]);
        let (character, length) = escape(&rest[at..])?;
        match character.filter(|c| is_selected(*c)) {
            Some(character) => text.push(character),
            None => text.push_str(rest.get(at..at + length)?),
        }
        rest = rest.get(at + length..)?;
    }
    Some(text + rest)
}

/// The character and the length of a leading escape. A lone surrogate has no character.
fn escape(text: &str) -> Option<(Option<char>, usize)> {
    let character = match *text.as_bytes().get(1)? {
        b'u' => {
            let unit =
                |at| u16::from_str_radix(text.get(at..at + 6)?.strip_prefix("\\u")?, 16).ok();
            let character = char::decode_utf16([0, 6].into_iter().map_while(unit)).next()?.ok();
            return Some((character, 6 * character.map_or(1, char::len_utf16)));
        }
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        other => other.into(),
    };
    Some((Some(character), 2))
}
