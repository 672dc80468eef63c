//! Parses `sasl.jaas.config`, such as `PlainLoginModule required username="a" password="b";`.

use crate::Secret;
use std::collections::BTreeMap;

/// One login module with its options.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LoginModule {
    /// The class without its package.
    pub class: String,
    options: BTreeMap<String, Secret>,
}

impl LoginModule {
    pub fn get(&self, option: &str) -> Option<&str> {
        self.options.get(option).map(|s| s.0.as_str())
    }
    /// The SASL extensions: `extension_NAME="VALUE"`.
    pub fn extensions(&self) -> impl Iterator<Item = (&str, &str)> {
        self.options
            .iter()
            .filter_map(|(k, v)| k.strip_prefix("extension_").map(|name| (name, v.0.as_str())))
    }
    /// Names and passwords of `user_NAME="PASSWORD"`.
    pub fn users(&self) -> impl Iterator<Item = (&str, &str)> {
        self.options
            .iter()
            .filter_map(|(k, v)| k.strip_prefix("user_").map(|user| (user, v.0.as_str())))
    }
}

/// Parses one entry. Errors never quote a value, which may be a password.
pub fn parse(text: &str) -> Result<LoginModule, String> {
    let mut rest = text.trim().trim_end_matches(';').trim_end();
    let mut word = || {
        let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
        let (word, after) = rest.split_at(end);
        rest = after.trim_start();
        word
    };
    let (class, flag) = (word(), word());
    if class.is_empty()
        || !["required", "requisite", "sufficient", "optional"]
            .contains(&flag.to_ascii_lowercase().as_str())
    {
        return Err("expected MODULE required OPTION=\"VALUE\" ...;".into());
    }
    let mut options = BTreeMap::new();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=').ok_or("an option has no value")?;
        let after = after.trim_start();
        let (value, after) = match after.chars().next().filter(|c| matches!(c, '"' | '\'')) {
            Some(quote) => quoted(&after[1..], quote)
                .ok_or_else(|| format!("the value of {} has no closing quote", name.trim()))?,
            None => {
                let end = after.find(char::is_whitespace).unwrap_or(after.len());
                (after[..end].to_owned(), &after[end..])
            }
        };
        options.insert(name.trim().to_owned(), Secret(value));
        rest = after.trim_start();
    }
    let class = class.rsplit('.').next().unwrap_or(class).to_owned();
    Ok(LoginModule { class, options })
}

/// The text up to the closing quote, and what follows it.
fn quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let mut out = String::new();
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            '\\' => out.push(chars.next()?.1),
            c if c == quote => return Some((out, &text[at + c.len_utf8()..])),
            c => out.push(c),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_kafkas_documentation_are_read() {
        let m = parse(
            "org.apache.kafka.common.security.plain.PlainLoginModule required \\\n username=\"admin\" password=\"admin-secret\" \
             user_admin=\"admin-secret\" user_alice='a \\'b' ;"
                .replace("\\\n", "")
                .as_str(),
        )
        .unwrap();
        assert_eq!((m.class.as_str(), m.get("username")), ("PlainLoginModule", Some("admin")));
        assert_eq!(m.users().collect::<Vec<_>>(), [("admin", "admin-secret"), ("alice", "a 'b")]);
        assert!(!format!("{m:?}").contains("admin-secret"));
        assert_eq!(parse("a.ScramLoginModule required;").unwrap().class, "ScramLoginModule");
        for bad in ["", "a.B", "a.B perhaps x=1;", "a.B required x", "a.B required x=\"y;"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
