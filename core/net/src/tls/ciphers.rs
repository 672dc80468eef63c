//! `ssl.cipher.suites`: Java's list of IANA names, or OpenSSL's cipher string (`ciphers(1)`).

use super::legacy::Role;
use tokio_rustls::rustls::SupportedCipherSuite as Suite;

/// Selects from `all`. As in OpenSSL, TLS 1.3 keeps its suites unless the list names some of them.
/// As in Kafka, a server's list of IANA names is exact.
pub(super) fn select(list: &[String], all: &[Suite], role: Role) -> Result<Vec<Suite>, String> {
    let text = list.join(":");
    let rules: Vec<&str> = text.split([':', ',', ' ']).filter(|rule| !rule.is_empty()).collect();
    let (mut selected, mut banned) = (Vec::new(), Vec::new());
    for rule in &rules {
        // @STRENGTH and @SECLEVEL are ignored.
        let pattern = rule.trim_start_matches(['!', '-', '+']).split('@').next().unwrap_or("");
        for suite in all.iter().filter(|s| pattern.split('+').all(|word| matches(**s, word))) {
            let position = selected.iter().position(|s| s == suite);
            match (rule.as_bytes()[0], position) {
                (b'!', _) => banned.push(*suite),
                (b'-', Some(_)) => selected.retain(|s| s != suite),
                (b'+', Some(index)) => selected[index..].rotate_left(1),
                (b'-' | b'+', None) | (_, Some(_)) => {}
                (_, None) => selected.push(*suite),
            }
        }
    }
    selected.retain(|suite| !banned.contains(suite));
    if selected.is_empty() {
        let supported: Vec<String> = all.iter().map(|suite| iana_name(*suite)).collect();
        return Err(format!(
            "ssl.cipher.suites={text} selects no supported cipher suite: remove the property, or \
             choose from {}",
            supported.join(", ")
        ));
    }
    let exact = matches!(role, Role::Server) && rules.iter().all(|rule| rule.starts_with("TLS_"));
    if !exact && selected.iter().all(|suite| suite.tls13().is_none()) {
        let tls13 = all.iter().filter(|s| s.tls13().is_some() && !banned.contains(s));
        selected.splice(0..0, tls13.copied());
    }
    Ok(selected)
}

fn iana_name(suite: Suite) -> String {
    format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
}

/// Whether `word` is the suite's name, or one of OpenSSL's aliases that includes it.
fn matches(suite: Suite, word: &str) -> bool {
    let name = normalize(&iana_name(suite));
    let part = match word {
        // Every supported TLS 1.2 suite is an AEAD with ECDHE.
        "ALL" | "DEFAULT" | "HIGH" | "TLSv1.2" | "ECDH" | "ECDHE" | "EECDH" | "kECDHE"
        | "kEECDH" => "ECDHE",
        "AES" | "AESGCM" | "FIPS" => "AES",
        "ECDSA" | "aECDSA" => "ECDSA",
        "aRSA" => "RSA",
        "AES128" | "AES256" | "CHACHA20" => word,
        // OpenSSL omits the hash from its ChaCha20 names.
        _ => return [normalize(word), normalize(word) + "SHA256"].contains(&name),
    };
    suite.tls13().is_none() && name.contains(part)
}

/// Removes what Java, OpenSSL and rustls spell differently.
fn normalize(cipher: &str) -> String {
    let name = cipher.to_ascii_uppercase().replace(['-', '_'], "").replace("WITH", "");
    name.trim_start_matches("TLS13").trim_start_matches("TLS").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of TLS 1.3 and TLS 1.2 suites.
    fn count(list: &str, role: Role) -> (usize, usize) {
        let all = select(&[list.into()], &crate::tls::provider().cipher_suites, role).unwrap();
        let tls13 = all.iter().filter(|suite| suite.tls13().is_some()).count();
        (tls13, all.len() - tls13)
    }

    #[test]
    fn cipher_strings_select_as_in_openssl() {
        for (list, expected) in [
            ("HIGH:!aNULL:!MD5:!RSA", (3, 6)),
            ("DEFAULT@SECLEVEL=2", (3, 6)),
            ("ECDHE+AESGCM:@STRENGTH", (3, 4)),
            ("!AES128:ALL:+aRSA", (3, 4)),
            ("ALL:-AES:AES256+ECDSA", (3, 3)),
            ("ECDHE-RSA-CHACHA20-POLY1305:AES128-SHA", (3, 1)),
            ("TLS_AES_256_GCM_SHA384", (1, 0)),
        ] {
            assert_eq!(count(list, Role::Client), expected, "{list}");
            assert_eq!(count(list, Role::Server), expected, "{list}");
        }
        let java = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
        assert_eq!((count(java, Role::Client), count(java, Role::Server)), ((3, 1), (0, 1)));
    }
}
