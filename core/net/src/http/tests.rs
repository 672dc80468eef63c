//! The HTTP client against scripted servers.

use super::*;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

/// Answers every request with `response`. Returns the address and the requests' headers.
fn serve(response: &str) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (response, (sender, requests)) = (response.to_owned(), channel());
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let lines = BufReader::new(&client).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|l| !l.is_empty()).collect();
            let _ = sender.send(head.join("\n"));
            let _ = client.write_all(response.as_bytes());
        }
    });
    (address, requests)
}

fn call(method: &str, address: &str, path: &str) -> Result<String, String> {
    let request = HttpRequest { method, path, ..HttpRequest::default() };
    let response = HttpEndpoint::parse(&format!("http://{address}"))?.request(&request, None)?;
    Ok(String::from_utf8(response.body).unwrap())
}

fn redirect(target: &str) -> String {
    serve(&format!("HTTP/1.1 301 Moved\r\nLocation: {target}\r\nContent-Length: 0\r\n\r\n")).0
}

#[test]
fn urls() {
    let a = HttpEndpoint::parse("http://me:p%40ss@registry:8081/api/").unwrap();
    assert_eq!((a.host(), a.port(), a.is_plain()), ("registry", 8081, true));
    assert_eq!(a.authorization.as_deref(), Some("Basic bWU6cEBzcw=="));
    assert_eq!(format!("{a:?}"), "http://registry:8081/api/");
    let a = HttpEndpoint::parse("HTTPS://[::1]").unwrap();
    assert_eq!((a.host(), a.port(), a.is_plain()), ("::1", 443, false));
    for (url, expected) in [
        ("registry:8081", "http://HOST"),
        ("http://r:port", "port"),
        ("http://r:70000", "port"),
        ("http://", "http://HOST"),
        ("http://a/b c", "http://HOST"),
        ("ftp://a", "http://HOST"),
    ] {
        assert!(HttpEndpoint::parse(url).expect_err(url).contains(expected), "{url}");
    }
    assert_eq!(redact_url("http://a:b/?@c:1/x?key=k"), "http://c:1/x");
    assert_eq!(encoded(":.ctx:a/b é"), "%3A.ctx%3Aa%2Fb%20%C3%A9");
}

#[test]
fn a_url_is_requested_as_written() {
    let (address, requests) = serve(OK);
    for (base, path, expected) in [
        ("/o/token/", "", "/o/token/"),
        ("/keys?next=/", "", "/keys?next=/"),
        ("?p=b2c", "", "/?p=b2c"),
        ("/api/", "/subjects", "/api/subjects"),
        ("", "/subjects", "/subjects"),
    ] {
        call("GET", &format!("{address}{base}"), path).unwrap();
        assert_eq!(requests.recv().unwrap().split(' ').nth(1), Some(expected));
    }
}

#[test]
fn only_a_get_follows_redirects_and_it_drops_credentials() {
    let (target, requests) = serve(OK);
    let moved = format!("ann:pw@{}", redirect(&format!("http://{target}/new")));
    assert_eq!(call("GET", &moved, "").unwrap(), "ok");
    assert!(!requests.recv().unwrap().contains("Basic"));
    assert!(call("POST", &moved, "").unwrap_err().contains(&format!("{target}/new")));
    assert_eq!(call("GET", &redirect("/again"), "").unwrap_err(), "more than 5 redirects");
}

#[test]
fn a_proxy_is_asked_for_a_tunnel() {
    let (proxy, requests) = serve("HTTP/1.1 403 Forbidden\r\n\r\n");
    let (target, _) = serve(OK);
    let request = HttpRequest { method: "GET", ..HttpRequest::default() };
    let place = HttpEndpoint::parse(&format!("https://{target}")).unwrap();
    let refused = place.send(&request, None, Proxy::new(&proxy).ok());
    assert!(refused.is_err_and(|e| e.message().contains("403")));
    assert!(requests.recv().unwrap().starts_with(&format!("CONNECT {target}")));
}

#[test]
fn responses_are_complete_and_bounded() {
    let get = |response: &str| call("GET", &serve(response).0, "");
    for response in [
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nokmore",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;x\r\no\r\n1\r\nk\r\n0\r\n\r\n",
        "HTTP/1.0 200 OK\n\nok",
    ] {
        assert_eq!(get(response).expect(response), "ok");
    }
    assert_eq!(get("HTTP/1.1 204 No Content\r\n\r\n").unwrap(), "");
    for broken in [
        "",
        "SSH-2.0\r\n",
        "HTTP/1.1 200 OK\r\n",
        "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{}",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nffffffffffffffff\r\n{}",
    ] {
        assert!(get(broken).is_err(), "{broken:?}");
    }
    assert!(get("\x15\x03\x03\0\x02\x02\x32").unwrap_err().contains("https://"));
    let huge = format!("HTTP/1.0 200 OK\r\n\r\n{}", "x".repeat(17 << 20));
    assert!(get(&huge).unwrap_err().contains("limit of 16777216 bytes"));
}

#[cfg(feature = "tls")]
#[test]
fn only_tls_failures_have_the_code_ssl() {
    use std::io::Read;
    let settings = tls::ClientSettings { skip_verification: true, ..Default::default() };
    let client = tls::Client::new(&settings).unwrap();
    let code = |url: String| {
        let request = HttpRequest { method: "GET", ..HttpRequest::default() };
        HttpEndpoint::parse(&url).unwrap().execute(&request, Some(&client)).err().map(|e| e.code)
    };
    let plaintext = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = plaintext.local_addr().unwrap();
    std::thread::spawn(move || {
        let (mut socket, _) = plaintext.accept().unwrap();
        socket.write_all(OK.as_bytes()).unwrap();
        let _ = socket.read_to_end(&mut Vec::new());
    });
    assert_eq!(code(format!("https://{address}")), Some(Code::SSL));
    assert_eq!(code(format!("http://{}", serve("not HTTP\r\n\r\n").0)), Some(Code::TRANSPORT));
}

#[cfg(feature = "tls")]
#[test]
fn an_https_connection_is_reused_until_the_server_closes_it() {
    use tokio_rustls::rustls::{ServerConnection, StreamOwned};
    let pem = tls::generate_certificate(&["127.0.0.1".into()]).unwrap().identity;
    let settings = tls::ServerSettings {
        identity: tls::identity(pem.as_bytes(), None, None).unwrap(),
        client_auth: tls::ClientAuth::None,
        ca_certificates: Vec::new(),
        protocols: tls::ProtocolOptions::default(),
    };
    let server = tls::Server::new(&settings).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    // Each response is its connection's number. TLS ends with the second, but TCP stays open.
    std::thread::spawn(move || {
        let mut open = Vec::new();
        for (number, socket) in listener.incoming().flatten().enumerate() {
            let mut tls =
                StreamOwned::new(ServerConnection::new(server.0.clone()).unwrap(), socket);
            for is_last in [false, true] {
                BufReader::new(&mut tls).lines().map_while(Result::ok).find(String::is_empty);
                let response = format!("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n{number}");
                tls.conn.writer().write_all(response.as_bytes()).unwrap();
                if is_last {
                    tls.conn.send_close_notify();
                }
                let _ = tls.flush();
            }
            open.push(tls);
        }
    });
    let settings = tls::ClientSettings { skip_verification: true, ..Default::default() };
    let endpoint = HttpEndpoint::parse(&url).unwrap();
    let client = HttpClient::new(endpoint, tls::Client::new(&settings).ok(), TOTAL_TIMEOUT);
    let get = |_| client.execute(Request::get(&url).body(&[][..]).unwrap()).unwrap().into_body();
    assert_eq!((0..4).flat_map(get).collect::<Vec<u8>>(), b"0011");
}
