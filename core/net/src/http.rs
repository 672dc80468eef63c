//! One question by HTTP, as a client: a connection, a request, its answer. For what stands beside a
//! cluster: a schema registry, an identity provider.
//!
//! Owns: addresses, and HTTP/1.1 as far as a short answer needs it. An answer's length is bounded
//! here, and nothing is allocated that did not come.

use crate::tls;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;
use wellhead_auth::basic;

/// The longest wait for a connection, and for the next bytes of an answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// The longest answer.
const BYTES_MAX: u64 = 16 << 20;
const HEAD_LINES_MAX: usize = 200;

/// Where somebody answers.
#[derive(Clone)]
pub struct Place {
    encrypted: bool,
    host: String,
    port: u16,
    /// What stands before each path.
    prefix: String,
    /// `Authorization`, from a name and a password in the address.
    login: Option<String>,
}
impl std::fmt::Debug for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}{}", self.host, self.port, self.prefix)
    }
}

/// What is sent. The body's type stands among the headers.
#[derive(Debug, Default)]
pub struct Question<'a> {
    pub method: &'a str,
    /// Behind the address's own path.
    pub path: &'a str,
    pub headers: &'a [(&'a str, &'a str)],
    pub body: &'a str,
}

pub struct Said {
    pub status: u16,
    pub body: Vec<u8>,
}

impl Place {
    /// The error says what is wrong with the address, and has no part of it.
    pub fn parse(url: &str) -> Result<Place, &'static str> {
        const FORM: &str = "write http://HOST:PORT or https://HOST";
        let (scheme, rest) = url.split_once("://").ok_or(FORM)?;
        let encrypted = scheme.eq_ignore_ascii_case("https");
        if !encrypted && !scheme.eq_ignore_ascii_case("http") {
            return Err(FORM);
        }
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (login, place) = match authority.rsplit_once('@') {
            Some((login, place)) => (Some(basic::write(&decoded(login))), place),
            None => (None, authority),
        };
        let (host, port) = match place.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => {
                (host, port.parse().map_err(|_| "its port is no number up to 65535")?)
            }
            _ => (place, if encrypted { 443 } else { 80 }),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let odd = |c: char| c.is_whitespace() || c.is_control();
        if host.is_empty() || host.contains(odd) || path.contains(odd) || path.contains('#') {
            return Err(FORM);
        }
        Ok(Place {
            encrypted,
            host: host.to_owned(),
            port,
            prefix: path.trim_end_matches('/').to_owned(),
            login,
        })
    }

    /// Whether others on the way can read what is sent.
    pub fn is_plain(&self) -> bool {
        !self.encrypted
    }
    pub fn has_query(&self) -> bool {
        self.prefix.contains('?')
    }

    /// The answer, or why there is none. Waits. `trusted` says whose certificates are believed; by
    /// default whom this machine trusts.
    pub fn ask(
        &self,
        question: &Question<'_>,
        trusted: Option<&tls::Client>,
    ) -> Result<Said, String> {
        let host =
            if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() };
        let Question { method, path, body, .. } = question;
        let path = format!("{}{path}", self.prefix);
        let slash = if path.starts_with('/') { "" } else { "/" };
        let mut request = format!(
            "{method} {slash}{path} HTTP/1.1\r\nHost: {host}:{}\r\nConnection: \
             close\r\nUser-Agent: wellhead\r\n",
            self.port
        );
        let own = self.login.as_deref().map(|l| ("Authorization", l));
        for (name, value) in question.headers.iter().copied().chain(own) {
            if value.contains(['\r', '\n']) {
                return Err(format!("a line ends within {name}"));
            }
            request.extend([name, ": ", value, "\r\n"]);
        }
        let length = body.len().to_string();
        request.extend(["Content-Length: ", &length, "\r\n\r\n", body]);
        let stream = self.connect()?;
        if self.encrypted {
            let stream = tls::over(stream, &self.host, trusted)?;
            exchange(stream, &request).map_err(|e| tls::told(&e))
        } else {
            exchange(stream, &request).map_err(|e| e.to_string())
        }
    }
    fn connect(&self) -> Result<TcpStream, String> {
        let all = (self.host.as_str(), self.port)
            .to_socket_addrs()
            .map_err(|e| format!("its name cannot be resolved ({e})"))?;
        let mut why = "its name has no address".to_owned();
        for at in all {
            let ready = TcpStream::connect_timeout(&at, PATIENCE).and_then(|s| {
                s.set_read_timeout(Some(PATIENCE))?;
                s.set_write_timeout(Some(PATIENCE))?;
                Ok(s)
            });
            match ready {
                Ok(s) => return Ok(s),
                Err(e) => why = e.to_string(),
            }
        }
        Err(why)
    }
}

/// An address without its login.
pub fn shown(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").map_or(("", url), |(s, r)| (s, r));
    let end = rest.find('/').unwrap_or(rest.len());
    let place = rest[..end].rsplit_once('@').map_or(&rest[..end], |(_, place)| place);
    let between = if scheme.is_empty() { "" } else { "://" };
    format!("{scheme}{between}{place}{}", &rest[end..])
}

fn decoded(text: &str) -> Vec<u8> {
    percent_decode_str(text).collect()
}

/// A part of a path, or a value of a form.
pub fn encoded(text: &str) -> String {
    /// All but what RFC 3986 calls unreserved.
    const ENCODED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}

fn exchange(mut stream: impl Read + Write, request: &str) -> std::io::Result<Said> {
    stream.write_all(request.as_bytes())?;
    stream.flush()?;
    answer(BufReader::new(stream.take(BYTES_MAX)))
}

fn answer(mut from: impl BufRead) -> std::io::Result<Said> {
    // An alert of TLS.
    if from.fill_buf()?.starts_with(&[0x15, 0x03]) {
        return Err(bad("it speaks TLS: write https://"));
    }
    let first = line(&mut from)?;
    let status = first
        .strip_prefix("HTTP/1.")
        .and_then(|r| r.split(' ').nth(1))
        .and_then(|s| s.parse().ok());
    let status: u16 = status.ok_or_else(|| bad("what answers there does not speak HTTP"))?;
    let (mut length, mut chunked) = (None, false);
    for n in 0.. {
        let header = line(&mut from)?;
        if header.is_empty() {
            break;
        }
        if n == HEAD_LINES_MAX {
            return Err(bad("its answer's head has no end"));
        }
        let Some((name, value)) = header.split_once(':') else { continue };
        match name.trim().to_ascii_lowercase().as_str() {
            "content-length" => length = value.trim().parse::<u64>().ok(),
            "transfer-encoding" => chunked = value.to_ascii_lowercase().contains("chunked"),
            _ => {}
        }
    }
    let mut body = Vec::new();
    if chunked {
        loop {
            let size = line(&mut from)?;
            let size = size.split(';').next().unwrap_or_default().trim();
            let size =
                u64::from_str_radix(size, 16).map_err(|_| bad("its answer is broken off"))?;
            if size == 0 {
                break;
            }
            exactly(&mut from, size, &mut body)?;
            line(&mut from)?;
        }
    } else if let Some(length) = length {
        exactly(&mut from, length, &mut body)?;
    } else if status != 204 {
        from.read_to_end(&mut body)?;
    }
    Ok(Said { status, body })
}

fn bad(why: impl Into<String>) -> std::io::Error {
    std::io::Error::other(why.into())
}

fn exactly(from: &mut impl BufRead, length: u64, to: &mut Vec<u8>) -> std::io::Result<()> {
    let got = from.by_ref().take(length).read_to_end(to)?;
    if got as u64 == length {
        Ok(())
    } else {
        Err(bad(format!("its answer is broken off, or longer than {BYTES_MAX} bytes")))
    }
}

fn line(from: &mut impl BufRead) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    from.take(64 << 10).read_until(b'\n', &mut bytes)?;
    if bytes.pop() != Some(b'\n') {
        return Err(bad("its answer is broken off"));
    }
    Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        let a = Place::parse("http://me:p%40ss@registry:8081/api/").expect("an address");
        assert_eq!(
            (a.host.as_str(), a.port, a.prefix.as_str(), a.encrypted),
            ("registry", 8081, "/api", false)
        );
        assert_eq!(a.login.as_deref(), Some("Basic bWU6cEBzcw=="));
        assert!(!format!("{a:?}").contains("bWU6"));
        let a = Place::parse("HTTPS://[::1]").expect("an address");
        assert_eq!((a.host.as_str(), a.port, a.encrypted), ("::1", 443, true));
        for (url, says) in [
            ("registry:8081", "http://HOST"),
            ("http://r:port", "port"),
            ("http://", "http://HOST"),
            ("ftp://a", "http://HOST"),
        ] {
            assert!(Place::parse(url).expect_err(url).contains(says), "{url}");
        }
        assert_eq!(decoded("%+5%4%zz%41"), b"%+5%4%zzA", "only two digits are a byte");
        assert_eq!(shown("http://a:b@c:1/x"), "http://c:1/x");
        assert_eq!(encoded(":.ctx:a/b é"), "%3A.ctx%3Aa%2Fb%20%C3%A9");
    }

    #[test]
    fn answers_as_servers_give_them() {
        let said = |text: &str| {
            answer(text.as_bytes()).map(|s| (s.status, String::from_utf8(s.body).expect("text")))
        };
        let all = (200, "{\"a\": 1}".to_owned());
        for text in [
            "HTTP/1.1 200 OK\r\ncontent-length: 8\r\n\r\n{\"a\": 1}more",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3;x\r\n{\"a\r\n5\r\n\": \
             1}\r\n0\r\n\r\n",
            "HTTP/1.0 200 OK\n\n{\"a\": 1}",
        ] {
            assert_eq!(said(text).expect(text), all);
        }
        assert_eq!(said("HTTP/1.1 204 No Content\r\n\r\n").expect("no body"), (204, String::new()));
        for broken in [
            "",
            "SSH-2.0\r\n",
            "HTTP/1.1 200 OK\r\n",
            "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{}",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nffffffffffffffff\r\n{}",
        ] {
            assert!(said(broken).is_err(), "{broken:?}");
        }
    }
}
