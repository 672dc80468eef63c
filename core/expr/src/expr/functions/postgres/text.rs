//! Strings, regular expressions, bytes and arrays. A pattern is the result of `_pg_pattern`.

use super::{Function, INVALID, Missing, Missing::Cast, NULL, Row, function};
use crate::failures::FailureKind;
use crate::limits::result_bytes_max;
use crate::postgres::pattern::{self, Captures};
use crate::postgres::text;
use base64::prelude::{BASE64_STANDARD, Engine};
use sha2::{Digest, Sha224, Sha384};
use std::ops::Range;

const BASE64_LINE_BYTES: usize = 57;

pub(super) const TABLE: &[Function] = &[
    // Positions before the first character count, but select nothing.
    function!("_pg_substring"(Text, Int, Int), INVALID, |r| {
        let (start, count) = (r.int(1), Some(r.int(2)).filter(|count| *count >= 0)?);
        let [from, to] = [start, start.saturating_add(count)].map(|at| (at.max(1) - 1) as usize);
        Some(r.text(0).chars().take(to).skip(from).collect::<String>())
    }),
    // The assignment to a varchar(n), which may only drop spaces.
    function!("_pg_varchar"(Text, Int), Missing::Failure(FailureKind::Conversion), |r| {
        let end = r.text(0).char_indices().nth(r.int(1).try_into().ok()?).map(|(at, _)| at);
        let (kept, rest) = r.text(0).split_at(end.unwrap_or(r.text(0).len()));
        rest.bytes().all(|b| b == b' ').then(|| kept.to_owned())
    }),
    function!("_pg_format"(Text, Texts), INVALID, |r| text::format(r.text(0), &r.texts(1))),
    function!("_pg_split"(Text, Text), NULL, |r| {
        let parts: Vec<&str> = match (r.text(0), r.text(1)) {
            ("", _) => Vec::new(),
            (whole, "") => vec![whole],
            (whole, separator) => whole.split(separator).collect(),
        };
        Some(parts.into_iter().map(|part| Some(part.to_owned())).collect::<Vec<_>>())
    }),
    function!("_pg_uuid"(Text), Cast("uuid"), |r| text::parse_uuid(r.text(0)).map(text::of_uuid)),
    function!("_pg_bytes"(Text), Cast("bytea"), |r| text::parse_bytes(r.text(0))),
    function!("_pg_base64"(Bytes), NULL, |r| {
        let line = |bytes: &[u8]| {
            BASE64_STANDARD.encode(bytes) + if bytes.len() == BASE64_LINE_BYTES { "\n" } else { "" }
        };
        Some(r.bytes(0).chunks(BASE64_LINE_BYTES).map(line).collect::<String>())
    }),
    function!("_pg_pattern"(Text, Text), INVALID, |r| pattern::translate(r.text(0), r.text(1))),
    function!("_pg_similar"(Text), INVALID, |r| pattern::of_similar(r.text(0))),
    function!("_pg_regexp_like"(Text, Text), NULL, |r| {
        Some(pattern::compile(r.text(1))?.is_match(r.text(0)))
    }),
    function!("_pg_regexp_match"(Text, Text), NULL, |r| {
        pattern::compile(r.text(1))?.matches(r.text(0), Some(0)).next().map(|found| groups(&found))
    }),
    // An empty match at either end, or where the previous one has ended, does not split.
    function!("_pg_regexp_split"(Text, Text), NULL, |r| {
        let (whole, mut parts, mut start) = (r.text(0), Vec::new(), 0);
        for found in pattern::compile(r.text(1))?.matches(whole, Some(0)) {
            let range = found.get(0)?.range();
            if range.end > start && range.start < whole.len() {
                parts.push(Some(whole[start..range.start].to_owned()));
                start = range.end;
            }
        }
        parts.push(Some(whole[start..].to_owned()));
        Some(parts)
    }),
    // Each match is the text of an array.
    function!("_pg_regexp_matches"(Text, Text), NULL, |r| {
        let array = |found: Captures<'_>| {
            let groups = groups(&found);
            Some(text::of_array(&groups.iter().map(Option::as_deref).collect::<Vec<_>>()))
        };
        Some(
            pattern::compile(r.text(1))?.matches(r.text(0), Some(0)).map(array).collect::<Vec<_>>(),
        )
    }),
    function!("_pg_regexp_replace"(Text, Text, Text, Bool), INVALID, |r| {
        replace(r, Some(0), 0, if r.bool(3) { usize::MAX } else { 1 })
    }),
    // These start at a position, and take the number of a match and of its group. 0 is the whole.
    function!("_pg_regexp_count"(Text, Text, Int), INVALID, |r| {
        let regex = pattern::compile(r.text(1))?;
        Some(regex.matches(r.text(0), byte_at(r.text(0), r.int(2))?).count() as i64)
    }),
    // The last argument asks for the position after the match.
    function!("_pg_regexp_instr"(Text, Text, Int, Int, Int, Int), INVALID, |r| {
        let is_end = Some(r.int(5)).filter(|option| matches!(option, 0 | 1))? == 1;
        let Some(found) = nth_match(r)? else { return Some(0) };
        let at = if is_end { found.end } else { found.start };
        Some(r.text(0)[..at].chars().count() as i64 + 1)
    }),
    // A list of one text, which is null without a match.
    function!("_pg_regexp_substr"(Text, Text, Int, Int, Int), INVALID, |r| {
        Some(vec![nth_match(r)?.map(|found| r.text(0)[found].to_owned())])
    }),
    // The number 0 replaces all matches.
    function!("_pg_regexp_replace_from"(Text, Text, Text, Int, Int), INVALID, |r| {
        let (skipped, count) = match usize::try_from(r.int(4)).ok()? {
            0 => (0, usize::MAX),
            nth => (nth - 1, 1),
        };
        replace(r, byte_at(r.text(0), r.int(3))?, skipped, count)
    }),
    function!("_pg_array"(Text), Cast("array"), |r| text::parse_array(r.text(0))),
    function!("_pg_array_text"(Texts), NULL, |r| Some(text::of_array(&r.texts(0)))),
    function!("_pg_arrays_text"(Texts), INVALID, |r| text::of_arrays(&r.texts(0))),
    function!("_pg_row_text"(Texts), NULL, |r| Some(text::of_row(&r.texts(0)))),
    function!("_pg_sha224"(Bytes), NULL, |r| Some(Sha224::digest(r.bytes(0)).to_vec())),
    function!("_pg_sha384"(Bytes), NULL, |r| Some(Sha384::digest(r.bytes(0)).to_vec())),
    function!("_pg_get_byte"(Bytes, Int), INVALID, |r| {
        r.bytes(0).get(usize::try_from(r.int(1)).ok()?).map(|byte| i64::from(*byte))
    }),
    function!("_pg_set_byte"(Bytes, Int, Int), INVALID, |r| {
        let mut bytes = r.bytes(0).to_vec();
        *bytes.get_mut(usize::try_from(r.int(1)).ok()?)? = r.int(2) as u8;
        Some(bytes)
    }),
    function!("_pg_escape"(Bytes), NULL, |r| {
        let escape = |byte: &u8| match byte {
            b'\\' => "\\\\".to_owned(),
            0 | 128.. => format!("\\{byte:03o}"),
            _ => char::from(*byte).to_string(),
        };
        Some(r.bytes(0).iter().map(escape).collect::<String>())
    }),
    // The index from 0 of a subscript.
    function!("_pg_index"(Int), NULL, |r| r.int(0).checked_sub(1).filter(|at| *at >= 0)),
    // Unlike `greatest`, it is null if an argument is.
    function!("_pg_at_least"(Int, Int), NULL, |r| Some(r.int(0).max(r.int(1)))),
];

/// The offset of a character, which counts from 1. Inside, None is beyond the end.
#[allow(clippy::option_option)]
fn byte_at(text: &str, position: i64) -> Option<Option<usize>> {
    let before = usize::try_from(position).ok()?.checked_sub(1)?;
    Some(text.char_indices().map(|(at, _)| at).chain([text.len()]).nth(before))
}

/// None for invalid arguments. Inside, None is no match.
#[allow(clippy::option_option)]
fn nth_match(r: Row<'_>) -> Option<Option<Range<usize>>> {
    let regex = pattern::compile(r.text(1))?;
    let skipped = usize::try_from(r.int(3)).ok()?.checked_sub(1)?;
    let group = usize::try_from(r.int(4)).ok()?;
    // A pattern without groups is its own first group.
    let group = if group == 1 && !regex.has_groups() { 0 } else { group };

    let mut matches = regex.matches(r.text(0), byte_at(r.text(0), r.int(2))?);
    Some(matches.nth(skipped).and_then(|found| Some(found.get(group)?.range())))
}

/// Takes a text, a pattern and a replacement.
fn replace(r: Row<'_>, from: Option<usize>, skipped: usize, count: usize) -> Option<String> {
    let (regex, whole) = (pattern::compile(r.text(1))?, r.text(0));
    let (mut out, mut copied) = (String::new(), 0);
    for found in regex.matches(whole, from).skip(skipped).take(count) {
        let range = found.get(0)?.range();
        out.push_str(&whole[copied..range.start]);
        pattern::expand(r.text(2), &found, &mut out);
        copied = (out.len() <= result_bytes_max()).then_some(range.end)?;
    }
    Some(out + &whole[copied..])
}

/// The groups of a match, or the whole match if the pattern has none.
fn groups(found: &Captures<'_>) -> Vec<Option<String>> {
    let groups = found.iter().skip(usize::from(found.len() > 1));
    groups.map(|group| Some(group?.as_str().to_owned())).collect()
}
