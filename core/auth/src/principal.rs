//! Kafka's principals: `User:ann`.

use std::fmt;
use std::sync::Arc;

/// A client's identity (Kafka's `KafkaPrincipal`). Cheap to clone.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Principal {
    text: Arc<str>,
    /// Where the type ends.
    colon: usize,
    /// The client authenticated with a delegation token, so it may not create further tokens.
    pub token_authenticated: bool,
}

impl Principal {
    /// The principal of an unauthenticated client.
    pub fn anonymous() -> Principal {
        Principal::user("ANONYMOUS")
    }
    pub fn user(name: &str) -> Principal {
        Principal::of("User", name)
    }
    pub fn of(kind: &str, name: &str) -> Principal {
        Principal {
            text: format!("{kind}:{name}").into(),
            colon: kind.len(),
            token_authenticated: false,
        }
    }
    /// Reads `TYPE:NAME`; the name may have further colons.
    pub fn parse(text: &str) -> Option<Principal> {
        let colon = text.find(':').filter(|at| *at > 0)?;
        Some(Principal { text: text.into(), colon, token_authenticated: false })
    }
    pub fn kind(&self) -> &str {
        &self.text[..self.colon]
    }
    pub fn name(&self) -> &str {
        &self.text[self.colon + 1..]
    }
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
impl fmt::Debug for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_has_a_type_and_a_name() {
        let p = Principal::parse("User:CN=a:b,O=c").unwrap();
        assert_eq!(
            (p.kind(), p.name(), p.to_string().as_str()),
            ("User", "CN=a:b,O=c", "User:CN=a:b,O=c")
        );
        assert_eq!(Principal::parse("User:ANONYMOUS"), Some(Principal::anonymous()));
        for bad in ["", "ann", ":ann"] {
            assert_eq!(Principal::parse(bad), None, "{bad}");
        }
    }
}
