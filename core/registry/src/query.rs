//! Parses a request target into path segments and query parameters.

use crate::error::{RegistryResult, bad_request};
use percent_encoding::percent_decode_str;

/// Decoded query parameters.
#[derive(Debug, Default)]
pub struct Query(Vec<(String, String)>);

/// Decodes `%xx`, and with `plus` also `+` as a space.
pub fn percent_decode(text: &str, plus: bool) -> RegistryResult<String> {
    let has_digits = |after: &str| after.bytes().take_while(u8::is_ascii_hexdigit).nth(1).is_some();
    if !text.split('%').skip(1).all(has_digits) {
        return Err(bad_request(format!(
            "\"{text}\" has a % that is not followed by two hex digits"
        )));
    }
    let text = text.replace('+', if plus { " " } else { "+" });
    String::from_utf8(percent_decode_str(&text).collect())
        .map_err(|_| bad_request("the URL is not UTF-8"))
}

/// Returns the path segments and the query.
pub fn parse_target(target: &str) -> RegistryResult<(Vec<String>, Query)> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let path = path.trim_matches('/');
    let parts = path
        .split('/')
        .filter(|_| !path.is_empty())
        .map(|p| percent_decode(p, false))
        .collect::<RegistryResult<_>>()?;
    let pairs = query.split('&').filter(|p| !p.is_empty()).map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        Ok((percent_decode(name, true)?, percent_decode(value, true)?))
    });
    Ok((parts, Query(pairs.collect::<RegistryResult<_>>()?)))
}

impl Query {
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(n, _)| n == name).map(|(_, v)| &**v)
    }
    pub fn get<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.all(name).next()
    }
    /// Returns an empty string for an absent parameter.
    pub fn text<'a>(&'a self, name: &'a str) -> &'a str {
        self.get(name).unwrap_or("")
    }
    pub fn is(&self, name: &str) -> bool {
        self.text(name).eq_ignore_ascii_case("true")
    }
    /// Applies `offset` and `limit`. A limit that is not positive is ignored.
    pub fn page<T>(&self, items: impl Iterator<Item = T>, most: usize) -> Vec<T> {
        let number = |name| self.text(name).parse::<usize>().ok();
        let limit = number("limit").filter(|l| *l > 0).unwrap_or(most).min(most);
        items.skip(number("offset").unwrap_or(0)).take(limit).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_split_before_decoding() {
        let (parts, query) = parse_target(
            "/subjects/a%2Fb%20c+d/versions/?deleted=TRUE&key=a+b&key=%C3%A9&offset=1",
        )
        .unwrap();
        assert_eq!(parts, ["subjects", "a/b c+d", "versions"]);
        assert!(query.is("deleted") && !query.is("force"));
        assert_eq!(query.all("key").collect::<Vec<_>>(), ["a b", "é"]);
        assert_eq!(query.page(0..5, 3), [1, 2, 3]);
        assert_eq!(parse_target("/").unwrap().0, Vec::<String>::new());
        for bad in ["/%", "/%2", "/%zz", "/%ff", "/?a=%+1"] {
            assert_eq!(parse_target(bad).unwrap_err().status, 400, "{bad}");
        }
    }
}
