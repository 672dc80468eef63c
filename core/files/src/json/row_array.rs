//! Finds the array of rows in a file that is a single object, such as "features" or
//! "result.records" in an API response.

/// Common names of the row array in API responses. An array with another name must make up most of
/// the text.
pub const NAMES: &[&str] = &["features", "records", "results", "data", "rows", "value"];

/// The nesting limit of JSON. Deeper brackets are only counted.
const DEPTH_MAX: usize = 128;

/// An array within an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowArray {
    /// The names that lead there, with dots between.
    pub path: String,
    /// The number of those names.
    pub depth: usize,
    /// Where its bracket is.
    pub at: usize,
}

/// A bracket that is not closed yet.
struct OpenBracket {
    array: bool,
    at: usize,
    /// Of an object: where the name of its present member lies.
    name: (usize, usize),
    /// Of an array: objects in it so far.
    objects: usize,
    /// It lies in an array itself.
    deep: bool,
}

/// Finds the array of a person's choice or, without one, the longest one of objects that may be a
/// table.
pub fn find(head: &str, declared: Option<&str>) -> Option<RowArray> {
    let bytes = head.as_bytes();
    let mut open: Vec<OpenBracket> = Vec::new();
    let (mut best, mut end, mut last, mut at) = (None, bytes.len(), (0, 0), 0);

    let mut take = |array: &OpenBracket, outer: &[OpenBracket], end: usize| {
        let bytes = end - array.at;
        let longest = best.as_ref().is_none_or(|(most, _, _)| *most < bytes);
        if !array.array || array.deep || outer.is_empty() || !longest {
            return;
        }
        let names = || outer.iter().map(|o| &head[o.name.0..o.name.1]);
        let wanted = match declared {
            Some(path) => {
                names().flat_map(|n| ".".bytes().chain(n.bytes())).skip(1).eq(path.bytes())
            }
            None if names().next_back().is_some_and(|n| NAMES.contains(&n)) => array.objects > 0,
            None => array.objects > 1 && bytes * 2 > end,
        };
        if wanted {
            best = Some((bytes, names().collect::<Vec<_>>(), array.at));
        }
    };

    let mut excess_depth = 0usize;
    while at < bytes.len() {
        match bytes[at] {
            b'"' => {
                let from = at + 1;
                at = from;
                while bytes.get(at).is_some_and(|b| *b != b'"') {
                    at += if bytes[at] == b'\\' { 2 } else { 1 };
                }
                last = (from, at);
            }
            b'{' | b'[' if open.len() == DEPTH_MAX => excess_depth += 1,
            b'}' | b']' if excess_depth > 0 => excess_depth -= 1,
            b':' => {
                if let Some(o) = open.last_mut() {
                    o.name = last;
                }
            }
            b @ (b'{' | b'[') => {
                let deep = open.last().is_some_and(|o| o.array || o.deep);
                if let Some(o) = open.last_mut() {
                    o.objects += usize::from(b == b'{');
                }
                open.push(OpenBracket { array: b == b'[', at, name: (0, 0), objects: 0, deep });
            }
            b'}' | b']' => {
                let closed = open.pop()?;
                take(&closed, &open, at);
                if open.is_empty() {
                    end = at + 1;
                    break;
                }
            }
            _ => {}
        }
        at += 1;
    }

    // Values still open continue past the end of the sample.
    while let Some(cut) = open.pop() {
        take(&cut, &open, bytes.len());
    }
    let alone = bytes[end..].trim_ascii().is_empty();
    best.filter(|_| alone).map(|(_, names, at)| RowArray {
        path: names.join("."),
        depth: names.len(),
        at,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_within_an_object() {
        for (text, declared, want) in [
            (r#"{"type":"x","features":[{"a":1},{"a":"]}"}]}"#, None, Some("features")),
            (
                r#"{"help":"\"","result":{"fields":[{"id":"a"},{"id":"b"}],"records":[{"a":1,"b":2},{"a":2,"b":3}, {"a":3"#,
                None,
                Some("result.records"),
            ),
            (r#"{"meta":{"n":2},"data":[[1,2],[3,4]]}"#, None, None),
            (r#"{"meta":{"n":2},"data":[[1,2],[3,4]]}"#, Some("data"), Some("data")),
            (r#"{"count":1,"next":null,"results":[{"a":1}]}"#, None, Some("results")),
            (r#"{"id":1,"tags":["a","b"]}"#, None, None),
            (r#"{"id":1,"items":[{"p":1}]}"#, None, None),
            (
                r#"{"id":1,"text":"as long as everything else together, and more","items":[{},{}]}"#,
                None,
                None,
            ),
            ("{\"id\":1,\"items\":[{\"p\":1},{\"p\":2}]}\n{\"id\":2}", None, None),
            (r#"[{"a":[{"b":1},{"b":2}]}]"#, None, None),
            ("}", None, None),
            ("\"\\", None, None),
        ] {
            let found = find(text, declared);
            assert_eq!(found.as_ref().map(|w| w.path.as_str()), want, "{text}");
            assert!(found.is_none_or(|w| text.as_bytes()[w.at] == b'['));
        }
    }
}
