//! Kafka's `ssl.principal.mapping.rules`: how the subject of a client's certificate becomes a name.
//!
//! Each rule is `RULE:PATTERN/REPLACEMENT/`, optionally followed by `L` or `U`, or `DEFAULT`. The
//! first rule that matches the whole subject applies. An empty list means `DEFAULT`.

use regex_lite::Regex;

#[derive(Debug, Clone)]
enum Rule {
    Default,
    Replace { pattern: Regex, with: String, case: Option<char> },
}

#[derive(Debug, Clone, Default)]
pub struct PrincipalMapper(Vec<Rule>);

impl PrincipalMapper {
    /// Reads a list; commas within a rule belong to it.
    pub fn parse(text: &str) -> Result<PrincipalMapper, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            if let Some(after) = rest.strip_prefix("DEFAULT") {
                rules.push(Rule::Default);
                rest = after;
            } else if let Some(body) = rest.strip_prefix("RULE:") {
                let (pattern, after) =
                    until_slash(body).ok_or_else(|| format!("no / ends the pattern of {rest}"))?;
                let (with, after) = until_slash(after)
                    .ok_or_else(|| format!("no / ends the replacement of {rest}"))?;
                let case = after.chars().next().filter(|c| matches!(c, 'L' | 'U'));
                let pattern = Regex::new(&format!("^(?:{pattern})$"))
                    .map_err(|e| format!("{pattern}: {e}"))?;
                // Java writes $1, and takes one digit where the group with two is not there.
                rules.push(Rule::Replace { pattern, with: with.replace("\\/", "/"), case });
                rest = &after[usize::from(case.is_some())..];
            } else {
                return Err(format!("expected RULE:PATTERN/REPLACEMENT/ or DEFAULT, not {rest}"));
            }
            rest = rest.trim_start();
            if !rest.is_empty() {
                rest = rest
                    .strip_prefix(',')
                    .ok_or_else(|| format!("expected a comma before {rest}"))?
                    .trim_start();
            }
        }
        Ok(PrincipalMapper(rules))
    }

    /// The user name, or None if no rule matches: such a client must be refused.
    pub fn apply(&self, subject: &str) -> Option<String> {
        for rule in &self.0 {
            match rule {
                Rule::Default => return Some(subject.to_owned()),
                Rule::Replace { pattern, with, case } => {
                    let Some(groups) = pattern.captures(subject) else { continue };
                    let mut name = String::new();
                    let mut chars = with.chars().peekable();
                    while let Some(c) = chars.next() {
                        match (c, chars.peek().and_then(|d| d.to_digit(10))) {
                            ('$', Some(n)) => {
                                chars.next();
                                name.push_str(groups.get(n as usize).map_or("", |g| g.as_str()));
                            }
                            _ => name.push(c),
                        }
                    }
                    return Some(match case {
                        Some('L') => name.to_lowercase(),
                        Some(_) => name.to_uppercase(),
                        None => name,
                    });
                }
            }
        }
        self.0.is_empty().then(|| subject.to_owned())
    }
}

/// Splits at the next unescaped slash.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut escaped = false;
    for (at, c) in text.char_indices() {
        match c {
            '/' if !escaped => return Some((&text[..at], &text[at + 1..])),
            '\\' => escaped = !escaped,
            _ => escaped = false,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of Kafka's documentation.
    #[test]
    fn subjects_map_to_names_as_kafka_documents() {
        let rules = PrincipalMapper::parse(
            "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L,\
             RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L, DEFAULT",
        )
        .unwrap();
        for (subject, name) in [
            (
                "CN=serviceuser,OU=ServiceUsers,O=Unknown,L=Unknown,ST=Unknown,C=Unknown",
                "serviceuser",
            ),
            ("CN=adminUser,OU=Admin,O=Unknown,L=Unknown,ST=Unknown,C=Unknown", "adminuser@admin"),
            ("O=x,cn=Foo.Bar", "foo.bar"),
            ("O=x", "O=x"),
        ] {
            assert_eq!(rules.apply(subject).unwrap(), name);
        }
        assert_eq!(PrincipalMapper::default().apply("CN=a").unwrap(), "CN=a");
        assert_eq!(PrincipalMapper::parse("").unwrap().apply("CN=a").unwrap(), "CN=a");
        assert_eq!(
            PrincipalMapper::parse("RULE:CN=(.*),OU=x/$1/").unwrap().apply("CN=a,OU=y"),
            None
        );
        for bad in ["CN=a", "RULE:a", "RULE:a/b", "RULE:(/b/", "DEFAULT DEFAULT"] {
            assert!(PrincipalMapper::parse(bad).is_err(), "{bad}");
        }
    }
}
