//! A registry for tests: our own machine behind a socket of this process.

use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use wellhead_registry::{Request, State};

pub(crate) struct Mock {
    at: SocketAddr,
    state: Arc<Mutex<State>>,
    over: Arc<AtomicBool>,
    asked: Arc<AtomicUsize>,
}

fn decide(state: &Mutex<State>, method: &str, target: &str, body: &[u8]) -> (u16, String) {
    let mut state = state.lock().expect("no panic");
    let decision = state.decide(Request { method, target, body }, "test");
    for r in decision.records {
        state
            .replay(r.key.as_bytes(), r.value.as_deref().map(str::as_bytes), 0)
            .expect("a record of its own");
    }
    (decision.response.status, decision.response.body)
}

fn serve(stream: TcpStream, state: &Mutex<State>) -> std::io::Result<()> {
    let mut from = BufReader::new(stream.try_clone()?);
    let mut first = String::new();
    from.read_line(&mut first)?;
    let mut length = 0;
    loop {
        let mut header = String::new();
        if from.read_line(&mut header)? == 0 || header.trim().is_empty() {
            break;
        }
        if let Some(n) = header.to_ascii_lowercase().strip_prefix("content-length:") {
            length = n.trim().parse().unwrap_or(0);
        }
    }
    let mut body = vec![0; length];
    from.read_exact(&mut body)?;
    let mut words = first.split(' ');
    let (method, target) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let (status, said) = decide(state, method, target, &body);
    let mut stream = stream;
    write!(stream, "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{said}", said.len())
}

impl Mock {
    pub fn new() -> Mock {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let mock = Mock {
            at: listener.local_addr().expect("an address"),
            state: Arc::default(),
            over: Arc::default(),
            asked: Arc::default(),
        };
        let (state, over, asked) = (mock.state.clone(), mock.over.clone(), mock.asked.clone());
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                if over.load(Ordering::Acquire) {
                    break;
                }
                asked.fetch_add(1, Ordering::Relaxed);
                let _ = serve(stream, &state);
            }
        });
        mock
    }
    pub fn url(&self) -> String {
        format!("http://{}", self.at)
    }
    /// How many requests came.
    pub fn asked(&self) -> usize {
        self.asked.load(Ordering::Relaxed)
    }
    /// What a client would do; the id.
    pub fn register(&self, subject: &str, schema: &Value) -> u32 {
        let (status, said) = decide(
            &self.state,
            "POST",
            &format!("/subjects/{subject}/versions"),
            schema.to_string().as_bytes(),
        );
        assert_eq!(status, 200, "{said}");
        let said: Value = serde_json::from_str(&said).expect("JSON");
        said["id"].as_u64().expect("an id") as u32
    }
    pub fn get(&self, path: &str) -> Value {
        serde_json::from_str(&decide(&self.state, "GET", path, b"").1).expect("JSON")
    }
    /// So that it can be restored.
    pub fn delete(&self, subject: &str, version: u32) {
        let path = format!("/subjects/{subject}/versions/{version}");
        assert_eq!(decide(&self.state, "DELETE", &path, b"").0, 200);
    }
    /// Any change is taken from now on.
    pub fn takes_everything(&self) {
        assert_eq!(decide(&self.state, "PUT", "/config", br#"{"compatibility":"NONE"}"#).0, 200);
    }
}

impl Drop for Mock {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Release);
        let _ = TcpStream::connect(self.at);
    }
}
