//! SASL PLAIN (RFC 4616). It sends the password in clear text, so it needs TLS.

use crate::Secret;

/// A user name and a password, both non-empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlainCredentials {
    pub user: String,
    pub password: Secret,
}

pub fn write(user: &str, password: &str) -> Vec<u8> {
    format!("\0{user}\0{password}").into_bytes()
}

/// Parses the client's message. Errors never quote it.
pub fn read(bytes: &[u8]) -> Result<PlainCredentials, &'static str> {
    let text = std::str::from_utf8(bytes).map_err(|_| "the PLAIN message is not valid UTF-8")?;
    let mut parts = text.split('\0');
    let (Some(authzid), Some(user), Some(password), None) =
        (parts.next(), parts.next(), parts.next(), parts.next())
    else {
        return Err("a PLAIN message needs three fields: authorization id, user name and password");
    };
    if user.is_empty() || password.is_empty() {
        return Err("the PLAIN message has an empty user name or password");
    }
    if !authzid.is_empty() && authzid != user {
        return Err("the authorization id must match the user name");
    }
    Ok(PlainCredentials { user: user.to_owned(), password: Secret(password.to_owned()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_input_round_trips_and_invalid_input_is_rejected() {
        let words = read(&write("ann", "pass word")).unwrap();
        assert_eq!((words.user.as_str(), words.password.0.as_str()), ("ann", "pass word"));
        assert!(read(b"ann\0ann\0x").is_ok());
        for bad in
            [&b""[..], b"\0ann", b"\0\0x", b"\0ann\0", b"bob\0ann\0x", b"\0a\0b\0c", b"\0\xff\0x"]
        {
            assert!(read(bad).is_err(), "{bad:?}");
        }
        assert!(!format!("{words:?}").contains("pass word"));
    }
}
