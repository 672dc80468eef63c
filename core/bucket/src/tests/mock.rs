//! An HTTP server with persistent connections, and enough of S3 for a bucket.

use data_encoding::BASE64;
use md5::{Digest, Md5};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub struct Server {
    pub url: String,
    pub connections: Arc<AtomicUsize>,
}

pub struct Request<'a> {
    pub method: String,
    pub target: String,
    headers: BTreeMap<String, String>,
    pub stream: &'a mut BufReader<TcpStream>,
}

pub struct Response {
    status: u16,
    headers: String,
    body: Vec<u8>,
}

impl Request<'_> {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    /// The server closes the connection after a request whose body was not read.
    pub fn body(&mut self) -> Vec<u8> {
        if self.header("expect") == "100-continue" {
            self.stream.get_mut().write_all(b"HTTP/1.1 100 Continue\r\n\r\n").unwrap();
        }
        let length = self.headers.remove("content-length").map_or(0, |n| n.parse().unwrap());
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body).unwrap();
        body
    }

    fn parameter(&self, name: &str) -> Option<String> {
        let mut pairs = self.target.split_once('?')?.1.split('&');
        Some(pairs.find_map(|p| p.strip_prefix(name)?.strip_prefix('='))?.replace("%2F", "/"))
    }
}

pub fn response(status: u16, body: impl Into<Vec<u8>>) -> Response {
    Response { status, headers: String::new(), body: body.into() }
}

pub fn error(status: u16, code: &str) -> Response {
    response(
        status,
        format!("<Error><Code>{code}</Code><Message>No</Message><T>SECRET</T></Error>"),
    )
}

pub fn serve(handler: impl Fn(&mut Request<'_>) -> Response + Send + Sync + 'static) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (handler, connections) = (Arc::new(handler), Arc::new(AtomicUsize::new(0)));
    let server = Server { url, connections: connections.clone() };
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            connections.fetch_add(1, Ordering::SeqCst);
            let handler = handler.clone();
            std::thread::spawn(move || serve_connection(stream, &*handler));
        }
    });
    server
}

fn serve_connection(
    stream: TcpStream,
    handler: &dyn Fn(&mut Request<'_>) -> Response,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    loop {
        let lines = (&mut stream).lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let Some(first) = head.first() else { return Ok(()) };
        let words: Vec<&str> = first.split(' ').collect();
        let headers = head[1..].iter().filter_map(|line| line.split_once(": "));
        let mut request = Request {
            method: words[0].into(),
            target: words[1].into(),
            headers: headers.map(|(name, value)| (name.to_lowercase(), value.into())).collect(),
            stream: &mut stream,
        };
        let Response { status, headers, body } = handler(&mut request);
        let has_unread_body = !["", "0"].contains(&request.header("content-length"));
        let length = body.len();
        let head = format!("HTTP/1.1 {status} X\r\nETag: 1\r\n{headers}Content-Length: {length}");
        stream.get_mut().write_all(&[head.as_bytes(), b"\r\n\r\n", &body].concat())?;
        if has_unread_body {
            return Ok(());
        }
    }
}

/// The objects of the bucket named `bucket`.
#[derive(Default)]
pub struct Objects(pub Mutex<BTreeMap<String, Vec<u8>>>);

impl Objects {
    pub fn handle(&self, request: &mut Request<'_>) -> Response {
        let body = request.body();
        if let Some(prefix) = request.parameter("prefix") {
            return self
                .list(&prefix, &request.parameter("continuation-token").unwrap_or_default());
        }
        let (mut objects, key) = (self.0.lock(), request.target.strip_prefix("/bucket/").unwrap());
        match (&*request.method, objects.get(key)) {
            ("PUT", _) if request.header("content-md5") != BASE64.encode(&Md5::digest(&body)) => {
                error(400, "BadDigest")
            }
            ("PUT", Some(_)) if request.header("if-none-match") == "*" => {
                error(412, "PreconditionFailed")
            }
            ("PUT", _) => {
                objects.insert(key.into(), body);
                response(200, "")
            }
            ("DELETE", _) => {
                objects.remove(key);
                response(204, "")
            }
            (_, Some(object)) => read(object, request.header("range")),
            (_, None) => error(404, "NoSuchKey"),
        }
    }

    fn list(&self, prefix: &str, after: &str) -> Response {
        const PAGE: usize = 1000;
        let objects = self.0.lock();
        let below = objects.keys().filter_map(|key| key.strip_prefix(prefix));
        let children: BTreeSet<&str> =
            below.map(|rest| rest.split_inclusive('/').next().unwrap_or_default()).collect();
        let remaining = children.into_iter().filter(|child| after.is_empty() || *child > after);
        let mut xml = String::new();
        for (index, child) in remaining.take(PAGE).enumerate() {
            let _ = if child.ends_with('/') {
                write!(xml, "<CommonPrefixes><Prefix>{prefix}{child}</Prefix></CommonPrefixes>")
            } else {
                let metadata = "<Size>0</Size><LastModified>2026-01-01T00:00:00Z</LastModified>";
                write!(xml, "<Contents><Key>{prefix}{child}</Key>{metadata}</Contents>")
            };
            if index + 1 == PAGE {
                let _ = write!(xml, "<NextContinuationToken>{child}</NextContinuationToken>");
            }
        }
        response(200, format!("<ListBucketResult>{xml}</ListBucketResult>"))
    }
}

/// Like S3, ignores a range that it cannot parse.
fn read(object: &[u8], range: &str) -> Response {
    let parse = || {
        let (first, last) = range.strip_prefix("bytes=")?.split_once('-')?;
        Some((first.parse::<i64>().ok()? as usize, last.parse::<i64>().ok()? as usize))
    };
    match parse() {
        None => response(200, object),
        Some((first, _)) if first >= object.len() => error(416, "InvalidRange"),
        Some((first, last)) => {
            let last = last.min(object.len() - 1);
            let headers = format!("Content-Range: bytes {first}-{last}/{}\r\n", object.len());
            Response { headers, ..response(206, &object[first..=last]) }
        }
    }
}
